"""Producers and consumers of librdkafka that report what they see. harness/failover.go describes the commands."""

import logging
import time
from functools import partial
from typing import Any

import probe
from confluent_kafka import OFFSET_END, Consumer, KafkaError, KafkaException, Message, Producer, ShareConsumer, TopicPartition


class Client(probe.Client):
    def config(self, more: dict[str, Any]) -> dict[str, Any]:
        return {"bootstrap.servers": self.bootstrap, "logger": logging.getLogger(), "error_cb": self.reported, **self.settings, **more}

    def reported(self, error: KafkaError) -> None:
        """Errors such as _ALL_BROKERS_DOWN count as lines of the log, because they reach only an application that asks for them."""
        self.note("fatal" if error.fatal() else "logged", text=f"{error.name()}: {error.str()}")

    def delivered(self, partition: int, number: int, error: KafkaError | None, _: Message) -> None:
        self.note_result(partition, number, error and error.name())

    def received(self, record: Message) -> None:
        if error := record.error():
            self.note("fatal" if error.fatal() else "error", text=error.name())
        else:
            self.process(record.partition(), record.offset(), record.value())

    def produce(self, every_ms: str) -> None:
        producer, number = Producer(self.config({})), 0
        while not self.stopped:
            for partition, value in self.announce(number):
                try:
                    producer.produce(self.topic, value, partition=partition, on_delivery=partial(self.delivered, partition, number))
                except (BufferError, KafkaException) as error:
                    self.note_result(partition, number, error)
            number += 1
            until = time.monotonic() + int(every_ms) / 1000
            while (left := until - time.monotonic()) > 0:
                producer.poll(max(left, 0.001))
        producer.flush()
        self.note("stopped")

    def consume(self, group: str) -> None:
        if group == "-":
            consumer = Consumer(self.config({"group.id": "unused", "enable.auto.commit": False}))
            consumer.assign([TopicPartition(self.topic, partition, OFFSET_END) for partition in self.partitions])
        else:
            consumer = Consumer(self.config({"group.id": group}))
            consumer.subscribe([self.topic], on_assign=lambda *_: self.note("assigned"))
        paused = None
        while True:
            if (wanted := self.paused_partition) != paused:
                consumer.resume([p for p in consumer.assignment() if p.partition == paused])
                consumer.pause([p for p in consumer.assignment() if p.partition == wanted])
                paused = wanted
            if (record := consumer.poll(probe.POLL_SECONDS)) is not None:
                self.received(record)

    def share(self, group: str) -> None:
        consumer = ShareConsumer(self.config({"group.id": group}))
        consumer.subscribe([self.topic])
        while True:
            try:
                for record in consumer.poll(probe.POLL_SECONDS):
                    self.received(record)
            except KafkaException as error:
                self.note("fatal", text=str(error))
                time.sleep(probe.POLL_SECONDS)


probe.serve(Client)
