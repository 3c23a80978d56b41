"""A librdkafka producer with default settings. realproducer.go describes the input and the output."""
import functools
import sys
import time

from confluent_kafka import Producer


def run(bootstrap, topic, size, rate, count_from, until):
    producer, value, results = Producer({"bootstrap.servers": bootstrap, "log_level": 0}), bytes(size), []
    for partition in producer.list_topics(topic, 60).topics[topic].partitions:
        producer.produce(topic, value, partition=partition)
    producer.flush()
    start, sent = time.monotonic_ns(), 0

    def delivered(due, error, _):
        done = time.monotonic_ns() - start
        if count_from <= done < until:
            results.append(error.name() if error else done - due)

    while (now := time.monotonic_ns() - start) < until:
        while (due := sent * 10**9 // rate) <= now:
            producer.produce(topic, value, on_delivery=functools.partial(delivered, due))
            sent += 1
        producer.poll(0)
        time.sleep(0.0003)  # poll cannot wait for less than a millisecond
    producer.purge()
    producer.flush(0)
    return results


for line in sys.stdin:
    words = line.split()
    print(*run(*words[:2], *map(int, words[2:])), flush=True)
