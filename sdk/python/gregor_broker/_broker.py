"""The broker's addresses, and its routes under /test."""

from __future__ import annotations

import json
import urllib.error
import urllib.request
from collections.abc import Mapping
from datetime import timedelta
from pathlib import Path
from typing import Any

from ._process import TIMEOUT_SECONDS, GregorError, Process

Settings = Mapping[str, str | int | float | bool]


class Broker:
    """An empty broker, or a cluster of several, on free loopback ports.

    The constructor returns when clients can connect. `settings` are broker settings, such as
    `{"num.partitions": 3}`. With `users`, which are passwords by user name, clients need SASL_PLAINTEXT.
    Use the broker as a context manager, or call `stop`.
    """

    def __init__(self, *, brokers: int = 1, settings: Settings | None = None, users: Mapping[str, str] | None = None) -> None:
        if any(":" in name for name in users or {}):
            raise GregorError("the name of a user cannot have a colon")
        logins = [f"--user={name}:{password}" for name, password in (users or {}).items()]
        overrides = [f"--override={key}={value}" for key, value in _as_text(settings).items()]
        self._process = Process([f"--nodes={brokers}", *overrides, *logins])
        self._opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))  # No proxy reaches our loopback.
        ready = self._process.ready
        self.bootstrap_servers: str = ready["bootstrap_servers"]
        """The value for a client's `bootstrap.servers`."""
        self.addresses: Mapping[int, str] = {broker["id"]: broker["address"] for broker in ready["brokers"]}
        """The `host:port` of each broker, by its id. The ids begin at 1."""
        self.schema_registry_url: str = ready.get("schema_registry_url", "")
        self.http_url: str = ready.get("http_url", "")
        """The URL below which `/ui/`, `/metrics` and `/test/` are served."""
        self.cluster_id: str = ready["cluster_id"]
        self.data_dir = Path(ready["data_dir"])
        self.pid: int = ready["pid"]

    def __enter__(self) -> Broker:
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()

    def __repr__(self) -> str:
        return f"<Broker {self.bootstrap_servers}>"

    @property
    def log(self) -> str:
        """The broker's latest warnings and errors."""
        return self._process.log

    def stop(self) -> None:
        """Stop the broker and delete its data. Raise GregorError if the broker had crashed."""
        self._process.stop()

    def create_topic(
        self, name: str, partitions: int | None = None, *, replication_factor: int | None = None, configs: Settings | None = None
    ) -> None:
        """Create a topic. What is left out comes from the broker's settings."""
        topic = {"name": name, "partitions": partitions, "replication_factor": replication_factor, "configs": _as_text(configs)}
        self._request("POST", "topics", topic)

    def reset(self) -> None:
        """Remove all topics, groups, transactions and fault rules. Create new clients afterwards."""
        self._request("POST", "reset")

    def inject(
        self,
        *,
        api: str | None = None,
        client_id: str | None = None,
        group: str | None = None,
        transactional_id: str | None = None,
        topic: str | None = None,
        partition: int | None = None,
        error: str | int | None = None,
        delay: timedelta | str | None = None,
        bytes_per_second: int | None = None,
        close: bool = False,
        silent: bool = False,
        late: bool = False,
        after: int | None = None,
        times: int | None = None,
        chance: float | None = None,
        seed: int | None = None,
    ) -> Fault:
        """Add a fault rule. The arguments are the fields under "Fault rules" in gregor's docs/testing.md."""
        rule = {
            "api": api,
            "client_id": client_id,
            "group": group,
            "transactional_id": transactional_id,
            "topic": topic,
            "partition": partition,
            "error": None if error is None else str(error),
            "delay": _duration(delay),
            "bytes_per_second": bytes_per_second,
            "close": close,
            "silent": silent,
            "late": late,
            "after": after,
            "times": times,
            "chance": chance,
            "seed": seed,
        }
        return Fault(self, self._request("POST", "faults", rule)["id"])

    def clear_faults(self) -> None:
        """Remove all fault rules. Requests that the rules were delaying continue."""
        self._request("DELETE", "faults")

    def move_leader(self, topic: str, partition: int, broker: int) -> None:
        """Make the broker with this id the leader of a partition."""
        self._request("POST", "leader", {"topic": topic, "partition": partition, "broker": broker})

    def expire_member(self, group: str, member_id: str) -> None:
        """Expire the session of a group member."""
        self._request("POST", "expire", {"group": group, "member_id": member_id})

    def _request(self, method: str, route: str, body: Mapping[str, object] | None = None) -> Any:
        data = None if body is None else json.dumps({key: value for key, value in body.items() if value is not None}).encode()
        request = urllib.request.Request(f"{self.http_url}/test/{route}", data, {"Content-Type": "application/json"}, method=method)
        try:
            with self._opener.open(request, timeout=TIMEOUT_SECONDS) as response:
                return json.loads(response.read() or "null")
        except urllib.error.HTTPError as rejection:
            with rejection:
                text = rejection.read().decode(errors="replace")
            reason = json.loads(text)["error"] if rejection.headers.get_content_type() == "application/json" else text.strip()
            raise GregorError(f"{method} /test/{route}: {reason}") from None
        except OSError as error:
            raise GregorError(f"{method} /test/{route}: the broker does not respond: {error}\n{self.log}") from error


class Fault:
    """A fault rule that was added with `Broker.inject`. As a context manager, it ends with the block."""

    def __init__(self, broker: Broker, rule_id: int) -> None:
        self._broker = broker
        self._id = rule_id
        self._final_hits: int | None = None

    def __enter__(self) -> Fault:
        return self

    def __exit__(self, *_: object) -> None:
        self.remove()

    @property
    def hits(self) -> int:
        """How many requests the rule has affected. After `reset` or `clear_faults`, the count is gone."""
        hits = self._current_hits() if self._final_hits is None else self._final_hits
        if hits is None:
            raise GregorError("the fault rule was removed by reset() or clear_faults(); read its hits before that")
        return hits

    def remove(self) -> None:
        """Remove the rule, unless it is gone already. `hits` keeps its last value."""
        if (hits := self._current_hits()) is not None:
            self._final_hits = hits
            self._broker._request("DELETE", f"faults/{self._id}")

    def _current_hits(self) -> int | None:
        return next((rule["hit"] for rule in self._broker._request("GET", "faults") if rule["id"] == self._id), None)


def _as_text(settings: Settings | None) -> dict[str, str]:
    return {key: str(value).lower() if isinstance(value, bool) else str(value) for key, value in (settings or {}).items()}


def _duration(delay: object) -> str | None:
    if isinstance(delay, timedelta):
        return f"{delay.total_seconds():f}s"
    if delay is None or isinstance(delay, str):
        return delay
    # Python's APIs count in seconds and Kafka's in milliseconds, so a plain number is ambiguous.
    raise TypeError(f'delay must be a timedelta or a string such as "250ms", not {delay!r}')
