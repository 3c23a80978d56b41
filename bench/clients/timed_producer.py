"""A producer of the library that the argument names. real_producer.go describes the input and the output."""
import contextlib
import functools
import gc
import itertools
import json
import logging
import sys
import time

import confluent_kafka
import kafka


class Librdkafka:
    def __init__(self, bootstrap, topic, value, settings):
        gc.disable()  # a collection would count as the broker's latency
        self.keys = map(str, itertools.count()) if settings.pop("keys", None) else itertools.repeat(None)
        self.producer = confluent_kafka.Producer({"bootstrap.servers": bootstrap, "log_level": 0, **settings})
        self.produce = functools.partial(self.producer.produce, topic, value)
        for partition in self.producer.list_topics(topic, 60).topics[topic].partitions:
            self.produce(partition=partition)

    def send(self, done):
        self.produce(key=next(self.keys), on_delivery=lambda error, _: done(error and error.name()))

    def poll(self):
        self.producer.poll(0)

    def close(self):
        self.producer.purge()
        self.producer.flush(0)


class KafkaPython:
    def __init__(self, bootstrap, topic, value, settings):
        logging.disable()
        self.producer = kafka.KafkaProducer(bootstrap_servers=bootstrap, **{name: json.loads(v) for name, v in settings.items()})
        self.produce = functools.partial(self.producer.send, topic, value)
        for partition in self.producer.partitions_for(topic):
            self.produce(partition=partition)

    def send(self, done):
        self.produce().add_both(lambda result: done(isinstance(result, Exception) and type(result).__name__))

    def poll(self):
        pass

    def close(self):
        self.producer.flush = lambda timeout: None  # close fails if it cannot flush the backlog
        self.producer.close(0)


def run(client, rate, count_from, until, flush):
    client.producer.flush()
    print(flush=True)
    start, sent, results = time.monotonic_ns(), 0, []
    # poll cannot wait for less than a millisecond. At a high rate, longer pauses leave more CPU to the brokers.
    pause = 0.0003 if rate < 10_000 else 0.002

    def delivered(due, error):
        done = time.monotonic_ns() - start
        if count_from <= done and (flush or done < until):
            results.append(error or done - due)

    while (now := time.monotonic_ns() - start) < until:
        with contextlib.suppress(BufferError):
            for _ in range(min(now * rate // 10**9 + 1 - sent, 1000)):
                client.send(functools.partial(delivered, sent * 10**9 // rate))
                sent += 1
        client.poll()
        time.sleep(pause)
    if flush:
        client.producer.flush()
    client.close()
    return results


library = {"librdkafka": Librdkafka, "kafka-python": KafkaPython}[sys.argv[1]]
for line in sys.stdin:
    words = line.split()
    arguments = *words[:2], bytes(int(words[2])), dict(setting.split("=") for setting in words[7:])
    print(" ".join(map(str, run(library(*arguments), *map(json.loads, words[3:7])))), flush=True)
