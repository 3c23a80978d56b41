"""A member of a consumer group that uses kafka-python.

It prints the events that Kafka's VerifiableConsumer prints: see
harness/member.go.

    kafka_python_member.py BROKER TOPIC GROUP ASSIGNOR
"""

import signal
import sys

from kafka import KafkaConsumer
from kafka.consumer.subscription_state import ConsumerRebalanceListener
from kafka.coordinator.assignors.abstract import AbstractPartitionAssignor
from kafka.coordinator.assignors.cooperative_sticky import CooperativeStickyAssignor
from kafka.coordinator.assignors.range import RangePartitionAssignor
from kafka.coordinator.assignors.roundrobin import RoundRobinPartitionAssignor
from kafka.coordinator.assignors.sticky.sticky_assignor import StickyPartitionAssignor
from kafka.errors import KafkaError
from kafka.structs import OffsetAndMetadata, TopicPartition
from member import Speaker, say, say_polled

ASSIGNORS = {
    "range": RangePartitionAssignor,
    "roundrobin": RoundRobinPartitionAssignor,
    "sticky": StickyPartitionAssignor,
    "cooperative-sticky": CooperativeStickyAssignor,
}


class Listener(Speaker, ConsumerRebalanceListener):
    def __init__(self, assignor: AbstractPartitionAssignor) -> None:
        self.assignor = assignor

    def on_partitions_lost(self, lost: set[TopicPartition]) -> None:
        # The cooperative assignor would claim the lost partitions, and could get them before their new owners have revoked them.
        self.assignor.member_assignment = None
        super().on_partitions_lost(lost)


def main():
    broker, topic, group, assignor_name = sys.argv[1:]
    assignor = ASSIGNORS[assignor_name]()
    consumer = KafkaConsumer(
        bootstrap_servers=broker, group_id=group, auto_offset_reset="earliest", enable_auto_commit=False,
        session_timeout_ms=10000, heartbeat_interval_ms=500, metadata_max_age_ms=1000, reconnect_backoff_max_ms=500,
        partition_assignment_strategy=[assignor],
    )
    stop = []
    signal.signal(signal.SIGTERM, lambda *_: stop.append(True))
    consumer.subscribe([topic], listener=Listener(assignor))
    while not stop:
        try:
            polled = consumer.poll(200)
        except KafkaError as e:
            print(repr(e), file=sys.stderr)
            continue
        if not polled:
            continue
        say_polled(polled)
        try:
            consumer.commit({p: OffsetAndMetadata(rs[-1].offset + 1, "", -1) for p, rs in polled.items()})
        except KafkaError as e:
            print(repr(e), file=sys.stderr)
    consumer.close()
    say("shutdown_complete", partitions=[])


main()
