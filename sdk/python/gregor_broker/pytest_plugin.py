"""The fixture `gregor`. pytest finds this module through the package's entry point."""

from collections.abc import Iterator

import pytest

from ._broker import Broker


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line("markers", "gregor(brokers=1, settings={}, users={}, tls=False, acls=None): the options of the gregor fixture")


@pytest.fixture
def gregor(request: pytest.FixtureRequest) -> Iterator[Broker]:
    """An empty Kafka broker for this test. Configure it with `@pytest.mark.gregor(brokers=3, settings={...})`."""
    marker = request.node.get_closest_marker("gregor")
    with Broker(*marker.args, **marker.kwargs) if marker else Broker() as broker:
        yield broker
    request.node.add_report_section("teardown", "gregor log", broker.log)  # pytest shows it if the test failed.
