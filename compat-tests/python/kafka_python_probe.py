"""Producers and consumers of kafka-python 2 or 3 that report what they see. harness/failover.go describes the commands."""

import time
from functools import partial

import probe
from kafka import KafkaConsumer, KafkaProducer
from kafka.errors import KafkaError


class Client(probe.Client):
    def succeeded(self, partition: int, number: int, _metadata: object) -> None:
        self.note_result(partition, number, None)

    def produce(self, every_ms: str) -> None:
        producer, number = KafkaProducer(**self.keywords()), 0
        while not self.stopped:
            for partition, value in self.announce(number):
                try:
                    result = producer.send(self.topic, value, partition=partition)
                    result.add_callback(partial(self.succeeded, partition, number))
                    result.add_errback(partial(self.note_result, partition, number))
                except KafkaError as error:
                    self.note_result(partition, number, error)
            number += 1
            time.sleep(int(every_ms) / 1000)
        producer.close()
        self.note("stopped")

    def consume(self, group: str) -> None:
        consumer = KafkaConsumer(group_id=group, **self.keywords())
        consumer.subscribe(**self.subscription())
        while True:
            try:
                self.apply_pause(consumer)
                for records in consumer.poll(probe.POLL_SECONDS * 1000).values():
                    for record in records:
                        self.process(record.partition, record.offset, record.value)
            except KafkaError as error:
                self.note("fatal", text=repr(error))
                time.sleep(probe.POLL_SECONDS)


probe.serve(Client)
