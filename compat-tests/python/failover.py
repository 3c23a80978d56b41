"""Producers and consumers of librdkafka that report what they see. harness/failover.go describes the commands."""

import os
import sys
import threading
import time
from collections import deque
from functools import partial

from confluent_kafka import OFFSET_END, Consumer, KafkaError, KafkaException, Message, Producer, TopicPartition


class Client:
    def __init__(self, name: str, command: str, args: list[str]) -> None:
        self.name, self.topic = name, args[1]
        self.partitions = [int(partition) for partition in args[2].split(",")]
        self.settings = {"bootstrap.servers": args[0], **dict(setting.split("=") for setting in args[4:])}
        self.events: deque[str] = deque()
        self.stopped = False
        threading.Thread(target=self.produce if command == "produce" else self.consume, args=[args[3]]).start()

    def note(self, kind: str, partition: int = -1, number: int = 0, text: str = "") -> None:
        self.events.append(f"{time.time_ns() // 1_000_000}\t{kind}\t{partition}\t{number}\t{text}")

    def delivered(self, partition: int, number: int, error: KafkaError | None, _: Message) -> None:
        self.note("failed" if error else "acked", partition, number, error.name() if error else "")

    def produce(self, every_ms: str) -> None:
        producer, number = Producer(self.settings), 0
        while not self.stopped:
            for partition in self.partitions:
                value = f"{self.name} {partition} {number}"
                self.note("sent", partition, number, value)
                try:
                    producer.produce(self.topic, value, partition=partition, on_delivery=partial(self.delivered, partition, number))
                except (BufferError, KafkaException) as error:
                    self.note("failed", partition, number, str(error))
            number += 1
            until = time.monotonic() + int(every_ms) / 1000
            while (left := until - time.monotonic()) > 0:
                producer.poll(max(left, 0.001))
        producer.flush()
        self.note("stopped")

    def consume(self, group: str) -> None:
        if group == "-":
            consumer = Consumer({**self.settings, "group.id": "unused", "enable.auto.commit": False})
            consumer.assign([TopicPartition(self.topic, partition, OFFSET_END) for partition in self.partitions])
        else:
            consumer = Consumer({**self.settings, "group.id": group})
            consumer.subscribe([self.topic], on_assign=lambda *_: self.note("assigned"))
        while True:
            if (record := consumer.poll(0.5)) is None:
                continue
            if record.error():
                self.note("error", text=record.error().name())
            else:
                self.note("read", record.partition(), record.offset(), record.value().decode())


def main() -> None:
    clients: dict[str, Client] = {}
    for line in sys.stdin:
        number, name, command, *args = line.rstrip("\n").split("\t")
        if command in ("produce", "consume"):
            clients[name] = Client(name, command, args)
        elif command == "events":
            while clients[name].events:
                print(number, clients[name].events.popleft(), sep="\t")
        elif command == "stop":
            clients[name].stopped = True
        else:
            raise ValueError(f"unknown command: {command}")
        print(number, ".", sep="\t", flush=True)
    os._exit(0)  # clients may be waiting for a lost broker


main()
