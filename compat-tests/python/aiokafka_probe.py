"""Producers and consumers of aiokafka that report what they see. harness/failover.go describes the commands."""

import asyncio
from functools import partial

import probe
from aiokafka import AIOKafkaConsumer, AIOKafkaProducer
from aiokafka.errors import KafkaError


class Client(probe.Client):
    """Each client has an event loop of its own, as it would have in a process of its own."""

    def produce(self, every_ms: str) -> None:
        asyncio.run(self.send_steadily(int(every_ms) / 1000))

    def consume(self, group: str) -> None:
        asyncio.run(self.read(group))

    def delivered(self, partition: int, number: int, result: asyncio.Future) -> None:
        self.note_result(partition, number, result.exception())

    async def send_steadily(self, every: float) -> None:
        async with AIOKafkaProducer(**self.keywords()) as producer:
            number = 0
            while not self.stopped:
                for partition, value in self.announce(number):
                    try:
                        result = await producer.send(self.topic, value, partition=partition)
                        result.add_done_callback(partial(self.delivered, partition, number))
                    except KafkaError as error:
                        self.note_result(partition, number, error)
                number += 1
                await asyncio.sleep(every)
        self.note("stopped")

    async def read(self, group: str) -> None:
        consumer = AIOKafkaConsumer(group_id=group, **self.keywords())
        consumer.subscribe(**self.subscription())
        async with consumer:
            while True:
                try:
                    self.apply_pause(consumer)
                    for records in (await consumer.getmany(timeout_ms=probe.POLL_SECONDS * 1000)).values():
                        for record in records:
                            self.note("read", record.partition, record.offset, record.value.decode())
                            await asyncio.sleep(self.work_seconds)  # the heartbeats need the event loop
                except KafkaError as error:
                    self.note("fatal", text=repr(error))
                    await asyncio.sleep(probe.POLL_SECONDS)


probe.serve(Client)
