"""Tests of the installed package, with librdkafka as the client."""

import asyncio
import json
import multiprocessing
import os
import signal
import socket
import subprocess
import sys
import time
import urllib.request
from collections.abc import Callable
from datetime import timedelta
from pathlib import Path
from typing import Any

import pytest
from aiokafka import AIOKafkaProducer  # type: ignore[import-untyped]
from confluent_kafka import Consumer, KafkaError, Producer
from confluent_kafka.admin import AdminClient

from gregor_broker import Broker, GregorError
from gregor_broker._process import binary_path

TIMEOUT = 60


def get(url: str) -> Any:
    with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(url, timeout=TIMEOUT) as response:
        return json.load(response)


def topics(broker: Broker) -> dict[str, Any]:
    admin = AdminClient({"bootstrap.servers": broker.bootstrap_servers})
    return dict(admin.list_topics(timeout=TIMEOUT).topics)


def produce(broker: Broker, value: bytes = b"coffee", user: str | None = None) -> int | None:
    return send(Producer(broker.client_config(user)), value)


def send(producer: Producer, value: bytes = b"coffee") -> int | None:
    """Return the code of the error, if there is one."""
    errors: list[KafkaError | None] = []
    producer.produce("orders", value, on_delivery=lambda error, _: errors.append(error))
    assert producer.flush(TIMEOUT) == 0
    return None if errors[0] is None else errors[0].code()


def eventually(condition: Callable[[], object]) -> None:
    """Poll for a change in another process, which sends no event."""
    deadline = time.monotonic() + TIMEOUT
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.02)


def test_addresses(gregor: Broker) -> None:
    assert gregor.addresses == {1: gregor.bootstrap_servers}
    assert get(f"{gregor.schema_registry_url}/subjects") == []
    admin = AdminClient({"bootstrap.servers": gregor.bootstrap_servers})
    assert admin.list_topics(timeout=TIMEOUT).cluster_id == gregor.cluster_id


def test_topics_and_reset(gregor: Broker) -> None:
    gregor.create_topic("orders", 3, configs={"max.message.bytes": 200, "preallocate": False})
    assert len(topics(gregor)["orders"].partitions) == 3
    assert produce(gregor, b"x" * 500) == KafkaError.MSG_SIZE_TOO_LARGE
    with pytest.raises(GregorError, match="already exists"):
        gregor.create_topic("orders")
    with pytest.raises(GregorError, match=r"(?i)replication factor"):
        gregor.create_topic("wide", replication_factor=2)
    gregor.reset()
    assert "orders" not in topics(gregor)


@pytest.mark.gregor(brokers=3, settings={"num.partitions": 2, "auto.create.topics.enable": False})
def test_cluster(gregor: Broker) -> None:
    assert gregor.bootstrap_servers.split(",") == [gregor.addresses[n] for n in (1, 2, 3)]
    gregor.create_topic("orders")
    assert [len(p.replicas) for p in topics(gregor)["orders"].partitions.values()] == [3, 3]
    gregor.move_leader("orders", 1, 2)
    eventually(lambda: topics(gregor)["orders"].partitions[1].leader == 2)
    gregor.move_leader("orders", 1, 3)
    eventually(lambda: topics(gregor)["orders"].partitions[1].leader == 3)


@pytest.mark.gregor(brokers=3)
def test_producer_survives_the_stop_of_its_leader(gregor: Broker) -> None:
    gregor.create_topic("orders")
    gregor.move_leader("orders", 0, 1)
    producer = Producer(gregor.client_config())
    assert send(producer) is None
    gregor.stop_broker(1)
    assert send(producer) is None
    assert sorted(topics(gregor)["orders"].partitions[0].isrs) == [2, 3]
    gregor.start_broker(1)
    gregor.move_leader("orders", 0, 1)
    gregor.restart_broker(1)
    partition = topics(gregor)["orders"].partitions[0]
    assert (partition.leader != 1, len(partition.isrs)) == (True, 3)
    assert send(producer) is None


@pytest.mark.gregor(tls=True, users={"alice": "secret", "bob": "other"}, acls=["alice"])
def test_sasl_ssl_with_acls(gregor: Broker) -> None:
    gregor.create_topic("orders")
    assert gregor.client_config()["security.protocol"] == "SASL_SSL"
    assert produce(gregor) is None
    assert produce(gregor, user="bob") == KafkaError.TOPIC_AUTHORIZATION_FAILED
    with pytest.raises(GregorError, match="without the user"):
        gregor.client_config("carol")
    with pytest.raises(TypeError, match="list of super users"):
        Broker(acls="alice")


@pytest.mark.parametrize("options", [{"users": {"alice": "secret"}}, {"acls": ["CN=client"]}])
def test_both_kinds_of_client_settings(options: dict[str, Any]) -> None:
    async def with_aiokafka(broker: Broker) -> Any:
        async with AIOKafkaProducer(**broker.client_kwargs()) as producer:
            return await producer.send_and_wait("orders", b"tea")

    with Broker(tls=True, **options) as broker:
        assert produce(broker) is None
        assert asyncio.run(with_aiokafka(broker)).offset == 1


def test_fault_ends_with_its_block(gregor: Broker) -> None:
    gregor.create_topic("orders")
    with gregor.inject(api="Produce", topic="orders", partition=0, error=KafkaError.TOPIC_AUTHORIZATION_FAILED) as fault:
        assert produce(gregor) == KafkaError.TOPIC_AUTHORIZATION_FAILED
    assert produce(gregor) is None
    assert fault.hits == 1


def test_every_field_of_a_rule_arrives(gregor: Broker) -> None:
    rules: list[dict[str, Any]] = [
        {"api": "OffsetCommit", "client_id": 'a "b" é', "group": "g", "topic": "t", "partition": 0, "close": True, "late": True},
        {"transactional_id": "x", "silent": True, "bytes_per_second": 9, "after": 1, "times": 2, "chance": 0.5, "seed": 7},
    ]
    faults = [gregor.inject(**rule, delay=timedelta(milliseconds=250)) for rule in rules]
    for rule, stored in zip(rules, get(f"{gregor.http_url}/test/faults"), strict=True):
        assert stored.items() >= {**rule, "delay": "250ms"}.items()
    gregor.clear_faults()
    faults[0].remove()
    with pytest.raises(GregorError, match="was removed"):
        _ = faults[0].hits
    with pytest.raises(GregorError, match='"Prodouce"'):
        gregor.inject(api="Prodouce", close=True)


def test_expire_member(gregor: Broker) -> None:
    gregor.create_topic("orders")
    consumer = Consumer({"bootstrap.servers": gregor.bootstrap_servers, "group.id": "clerks", "heartbeat.interval.ms": 100})
    consumer.subscribe(["orders"])
    eventually(lambda: consumer.poll(0) or consumer.assignment())
    first = consumer.memberid()
    assert first
    gregor.expire_member("clerks", first)
    eventually(lambda: consumer.poll(0) or consumer.memberid() != first)
    consumer.close()


def test_environment_is_ignored(monkeypatch: pytest.MonkeyPatch) -> None:
    with socket.socket() as proxy:  # Bound and not listening, so it rejects connections.
        proxy.bind(("127.0.0.1", 0))
        for name in ("no_proxy", "NO_PROXY"):
            monkeypatch.delenv(name, raising=False)
        monkeypatch.setenv("http_proxy", f"http://127.0.0.1:{proxy.getsockname()[1]}")
        monkeypatch.setenv("KAFKA_NUM_PARTITIONS", "5")
        with Broker() as broker:
            broker.create_topic("orders")
            assert len(topics(broker)["orders"].partitions) == 1


def test_failed_start_says_why() -> None:
    with pytest.raises(GregorError, match=r"(?s)failed to start.*num\.partitions"):
        Broker(settings={"num.partitions": "many"})


def test_stop_deletes_the_data() -> None:
    with Broker() as broker:
        assert broker.data_dir.is_dir()
    assert not broker.data_dir.exists()
    broker.stop()
    with pytest.raises(GregorError, match="does not respond"):
        broker.reset()


def test_crash_is_reported() -> None:
    broker = Broker()
    os.kill(broker.pid, signal.SIGKILL)
    with pytest.raises(GregorError, match="exited with status -9"):
        broker.stop()
    assert not broker.data_dir.exists()


@pytest.mark.filterwarnings("ignore:.*fork:DeprecationWarning")
def test_delay_needs_a_unit(gregor: Broker) -> None:
    gregor.inject(api="Produce", delay="5s").remove()
    with pytest.raises(TypeError, match="250ms"):
        gregor.inject(api="Produce", delay=5)  # type: ignore[arg-type]


def test_forked_process_does_not_delay_the_stop() -> None:
    with Broker() as broker:
        fork = multiprocessing.get_context("fork").Process(target=signal.pause, daemon=True)
        fork.start()
    assert not broker.data_dir.exists()
    fork.kill()
    fork.join()


@pytest.mark.parametrize("then", ["pass", "os.fork() or os._exit(len(os.read(0, 1)))"], ids=["alone", "with a fork that lives on"])
def test_broker_ends_with_a_killed_parent(then: str) -> None:
    program = f"import os, gregor_broker; broker = gregor_broker.Broker(); {then}; print(broker.data_dir, flush=True); input()"
    with subprocess.Popen([sys.executable, "-c", program], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as parent:
        assert parent.stdout
        data_dir = Path(parent.stdout.readline().strip())
        assert data_dir.is_absolute()
        parent.kill()
        eventually(lambda: not data_dir.exists())


def test_command() -> None:
    command = Path(sys.executable).with_name("gregor")
    assert subprocess.check_output([command, "version"], text=True).startswith("gregor ")
    assert subprocess.run([command, "no-such-command"], capture_output=True, check=False).returncode != 0


def test_fixture_under_xdist(pytester: pytest.Pytester) -> None:
    pytester.makepyfile("""
        import pytest

        @pytest.mark.parametrize("n", range(4))
        def test_is_empty(gregor, n):
            gregor.create_topic("orders")

        @pytest.mark.gregor(settings={"listener.name.nowhere.ssl.keystore.type": "PEM"})
        def test_fails(gregor):
            assert False
    """)
    result = pytester.runpytest_subprocess("-n", "2")
    result.assert_outcomes(passed=4, failed=1)
    result.stdout.fnmatch_lines(["*Captured gregor log*", "*WRN*nowhere*"])


@pytest.mark.gregor(brokers=2, users={"alice": "se:cret"})
@pytest.mark.parametrize("mechanism", ["PLAIN", "SCRAM-SHA-512"])
def test_users(gregor: Broker, mechanism: str) -> None:
    gregor.create_topic("orders")
    login = {"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": mechanism, "sasl.username": "alice", "sasl.password": "se:cret"}
    producer = Producer({"bootstrap.servers": gregor.bootstrap_servers, **login})
    errors: list[KafkaError | None] = []
    producer.produce("orders", b"coffee", on_delivery=lambda error, _: errors.append(error))
    producer.flush(TIMEOUT)
    assert errors == [None]


def test_binary_without_the_executable_bit(monkeypatch: pytest.MonkeyPatch) -> None:
    binary_path().chmod(0o644)
    with monkeypatch.context() as read_only:
        read_only.setattr(Path, "chmod", lambda *_: None)
        with pytest.raises(GregorError, match="noexec"):
            Broker()
    Broker().stop()
