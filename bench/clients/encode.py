"""Produces the JSON lines of standard input with Confluent's Avro serializer. Arguments: brokers, registry, topic."""
import json
import sys

from confluent_kafka import Producer
from confluent_kafka.schema_registry import SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroSerializer
from confluent_kafka.serialization import MessageField, SerializationContext

brokers, url, topic = sys.argv[1:]
registry = SchemaRegistryClient({"url": url})
serialize = AvroSerializer(registry, registry.get_latest_version(topic + "-value").schema)
context = SerializationContext(topic, MessageField.VALUE)
producer = Producer({"bootstrap.servers": brokers, "queue.buffering.max.messages": 0})
for line in sys.stdin:
    producer.produce(topic, serialize(json.loads(line), context))
sys.exit(producer.flush(60))
