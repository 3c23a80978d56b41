"""The broker's addresses, and its routes under /test."""

from __future__ import annotations

import json
import ssl
import urllib.error
import urllib.request
from collections.abc import Mapping, Sequence
from datetime import timedelta
from pathlib import Path
from typing import Any

from ._process import TIMEOUT_SECONDS, GregorError, Process

Settings = Mapping[str, str | int | float | bool]


class Broker:
    """An empty broker, or a cluster of several, on free loopback ports.

    The constructor returns when clients can connect. `settings` are broker settings, such as
    `{"num.partitions": 3}`. With `users`, which are passwords by user name, clients need SASL. With `tls`, they need TLS.
    `acls` names the super users, and denies all others what no ACL allows. `client_config` has the matching client settings.
    Use the broker as a context manager, or call `stop`.
    """

    def __init__(
        self,
        *,
        brokers: int = 1,
        settings: Settings | None = None,
        users: Mapping[str, str] | None = None,
        tls: bool = False,
        acls: Sequence[str] | None = None,
    ) -> None:
        self._users = dict(users or {})
        overrides = [f"--override={key}={value}" for key, value in _as_text(settings).items()]
        self._process = Process([f"--nodes={brokers}", *overrides, *_security_flags(self._users, tls, acls)])
        self._opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))  # No proxy reaches our loopback.
        ready = self._process.ready
        self.bootstrap_servers: str = ready["bootstrap_servers"]
        """The value for a client's `bootstrap.servers`."""
        self.addresses: Mapping[int, str] = {broker["id"]: broker["address"] for broker in ready["brokers"]}
        """The `host:port` of each broker, by its id. The ids begin at 1."""
        self.schema_registry_url: str = ready.get("schema_registry_url", "")
        self.http_url: str = ready.get("http_url", "")
        """The URL below which `/ui/`, `/metrics` and `/test/` are served."""
        self.ca_file: str = ready["ca_file"]
        """With `tls`, the PEM file with the certificate that clients must trust."""
        self.client_cert_file: str = ready["client_cert_file"]
        """With `tls`, the PEM file with the certificate and the key of `User:CN=client`."""
        self._protocol: str = ready["security_protocol"]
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

    def client_config(self, user: str | None = None) -> dict[str, Any]:
        """Return the settings for a client of confluent-kafka. It logs in as `user`, by default the first of `users`."""
        config = {"bootstrap.servers": self.bootstrap_servers, "security.protocol": self._protocol}
        if login := self._login(user):
            config["sasl.mechanism"] = "PLAIN"
            config["sasl.username"], config["sasl.password"] = login
        if self.ca_file:
            config["ssl.ca.location"] = self.ca_file
            config["ssl.certificate.location"] = config["ssl.key.location"] = self.client_cert_file
        return config

    def client_kwargs(self, user: str | None = None) -> dict[str, Any]:
        """Return the same as `client_config`, as keyword arguments for a client of aiokafka or kafka-python."""
        kwargs: dict[str, Any] = {"bootstrap_servers": self.bootstrap_servers, "security_protocol": self._protocol}
        if login := self._login(user):
            kwargs["sasl_mechanism"] = "PLAIN"
            kwargs["sasl_plain_username"], kwargs["sasl_plain_password"] = login
        if self.ca_file:
            kwargs["ssl_context"] = ssl.create_default_context(cafile=self.ca_file)
            kwargs["ssl_context"].load_cert_chain(self.client_cert_file)
        return kwargs

    def stop_broker(self, broker: int) -> None:
        """Stop the broker with this id, and return when its partitions have other leaders. The broker keeps its data."""
        self._request("POST", "stop", {"broker": broker})

    def start_broker(self, broker: int) -> None:
        """Start a stopped broker on its port, and return when its replicas are in sync."""
        self._request("POST", "start", {"broker": broker})

    def restart_broker(self, broker: int) -> None:
        """Stop the broker with this id, and start it again."""
        self.stop_broker(broker)
        self.start_broker(broker)

    def create_topic(
        self, name: str, partitions: int | None = None, *, replication_factor: int | None = None, configs: Settings | None = None
    ) -> None:
        """Create a topic. What is left out comes from the broker's settings."""
        topic = {"name": name, "partitions": partitions, "replication_factor": replication_factor, "configs": _as_text(configs)}
        self._request("POST", "topics", topic)

    def reset(self) -> None:
        """Remove all topics, groups, transactions and fault rules, and start stopped brokers. Create new clients afterwards."""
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

    def _login(self, user: str | None) -> tuple[str, str] | None:
        if user is None:
            return next(iter(self._users.items()), None)
        if user not in self._users:
            raise GregorError(f"the broker was started without the user {user!r}")
        return user, self._users[user]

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


def _security_flags(users: Mapping[str, str], tls: bool, acls: object) -> list[str]:
    if any(":" in name for name in users):
        raise GregorError("the name of a user cannot have a colon")
    flags = [f"--user={name}:{password}" for name, password in users.items()]
    if tls:
        flags.append("--tls")
    if acls is not None:
        if isinstance(acls, str) or not isinstance(acls, Sequence):
            raise TypeError(f'acls must be a list of super users such as ["admin"], not {acls!r}')
        flags += [f"--acls={name}" for name in acls or [""]]
    return flags


def _as_text(settings: Settings | None) -> dict[str, str]:
    return {key: str(value).lower() if isinstance(value, bool) else str(value) for key, value in (settings or {}).items()}


def _duration(delay: object) -> str | None:
    if isinstance(delay, timedelta):
        return f"{delay.total_seconds():f}s"
    if delay is None or isinstance(delay, str):
        return delay
    # Python's APIs count in seconds and Kafka's in milliseconds, so a plain number is ambiguous.
    raise TypeError(f'delay must be a timedelta or a string such as "250ms", not {delay!r}')
