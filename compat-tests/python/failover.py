"""Producers and consumers of librdkafka that measure their pauses. harness/failover.go describes the commands."""

import os
import sys
import threading
import time
from functools import partial

from confluent_kafka import OFFSET_END, Consumer, KafkaError, Message, Producer, TopicPartition


class Meter:
    """The pauses of one client on one partition."""

    def __init__(self) -> None:
        self.lock = threading.RLock()
        # Since when each record is awaited, by its number. A consumer awaits one record, the next offset.
        self.awaited: dict[int, float] = {}
        self.records = self.errors = 0
        self.longest = 0.0

    def expect(self, number: int) -> None:
        with self.lock:
            self.awaited[number] = time.monotonic()

    def produced(self, number: int, ok: bool) -> None:
        with self.lock:
            self.longest = max(self.longest, time.monotonic() - self.awaited.pop(number))
            self.records += 1
            self.errors += not ok

    def delivered(self, number: int, error: KafkaError | None, _: Message) -> None:
        self.produced(number, error is None)

    def consumed(self, offset: int) -> None:
        with self.lock:
            for expected in list(self.awaited):
                self.produced(expected, expected == offset)
            self.expect(offset + 1)

    def report(self) -> list[int]:
        with self.lock:
            now = time.monotonic()
            current = now - min(self.awaited.values(), default=now)
            return [self.records, self.errors, round(max(self.longest, current) * 1000), round(current * 1000)]


class Client:
    def __init__(self, name: str, command: str, args: list[str]) -> None:
        self.name, self.topic = name, args[1]
        self.meters = {int(partition): Meter() for partition in args[2].split(",")}
        self.settings = {"bootstrap.servers": args[0], **dict(setting.split("=") for setting in args[4:])}
        self.stopped = False
        self.thread = threading.Thread(target=self.produce if command == "produce" else self.consume, args=[args[3]])
        self.thread.start()

    def produce(self, every_ms: str) -> None:
        producer, number = Producer(self.settings), 0
        while not self.stopped:
            for partition, meter in self.meters.items():
                meter.expect(number)
                value = f"{self.name} {partition} {number}"
                producer.produce(self.topic, value, partition=partition, on_delivery=partial(meter.delivered, number))
            number += 1
            until = time.monotonic() + int(every_ms) / 1000
            while (left := until - time.monotonic()) > 0:
                producer.poll(max(left, 0.001))
        producer.flush()

    def consume(self, group: str) -> None:
        if group == "-":
            consumer = Consumer({**self.settings, "group.id": "unused", "enable.auto.commit": False})
            consumer.assign([TopicPartition(self.topic, partition, OFFSET_END) for partition in self.meters])
        else:
            consumer = Consumer({**self.settings, "group.id": group})
            consumer.subscribe([self.topic])
        while not self.stopped:
            record = consumer.poll(0.5)
            if record is not None and not record.error():
                self.meters[record.partition()].consumed(record.offset())


def main() -> None:
    clients: dict[str, Client] = {}
    for line in sys.stdin:
        number, name, command, *args = line.rstrip("\n").split("\t")
        if command in ("produce", "consume"):
            clients[name] = Client(name, command, args)
        elif command == "reset":
            for meter in clients[name].meters.values():
                meter.longest = 0
        elif command == "report":
            for partition, meter in clients[name].meters.items():
                print(number, partition, *meter.report(), sep="\t")
        elif command == "stop":
            clients[name].stopped = True
            clients[name].thread.join()
        else:
            raise ValueError(f"unknown command: {command}")
        print(number, ".", sep="\t", flush=True)
    os._exit(0)  # clients may be waiting for a lost broker


main()
