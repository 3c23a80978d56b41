"""Writes or reads a record with librdkafka's serializers, for its key and its value.

usage: records.py URL BOOTSTRAP TOPIC avro|protobuf|json write|read JSON

write produces the JSON twice: with the schema's id in the data, and with its GUID in a header.
read fails unless the third record is the JSON.
"""

import json
import sys

from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.schema_registry import SchemaRegistryClient, header_schema_id_serializer
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import descriptor_pb2, descriptor_pool, json_format, message_factory

url, bootstrap, topic, language, action, text = sys.argv[1:]
client = SchemaRegistryClient({"url": url})

AVRO = """{"type": "record", "name": "Order", "fields": [{"name": "id", "type": "int"},
  {"name": "city", "type": ["null", "string"]}, {"name": "prices", "type": {"type": "array", "items": "double"}}]}"""
JSON = '{"title": "Order", "type": "object", "properties": {"id": {"type": "integer"}}, "required": ["id"]}'

# Order is the second message of its file, so that records have real message indexes.
Field = descriptor_pb2.FieldDescriptorProto
file = descriptor_pb2.FileDescriptorProto(name="order.proto", package="shop", syntax="proto3")
file.message_type.add(name="Other")
fields = file.message_type.add(name="Order").field
fields.add(name="id", number=1, type=Field.TYPE_INT32, label=Field.LABEL_OPTIONAL)
fields.add(name="city", number=2, type=Field.TYPE_STRING, label=Field.LABEL_OPTIONAL)
fields.add(name="prices", number=3, type=Field.TYPE_DOUBLE, label=Field.LABEL_REPEATED)
descriptor_pool.Default().Add(file)
Order = message_factory.GetMessageClass(descriptor_pool.Default().FindMessageTypeByName("shop.Order"))

order = json_format.Parse(text, Order()) if language == "protobuf" else json.loads(text)
serializer, deserialize = {
    "avro": (lambda conf: AvroSerializer(client, AVRO, conf=conf), AvroDeserializer(client)),
    "json": (lambda conf: JSONSerializer(JSON, client, conf=conf), JSONDeserializer(None, schema_registry_client=client)),
    "protobuf": (lambda conf: ProtobufSerializer(Order, client, conf), ProtobufDeserializer(Order, {}, client)),
}[language]
PARTS = (MessageField.KEY, MessageField.VALUE)

if action == "write":
    producer = Producer({"bootstrap.servers": bootstrap})
    for conf in ({}, {"schema.id.serializer": header_schema_id_serializer}):
        headers = []
        key, value = (serializer(conf)(order, SerializationContext(topic, part, headers)) for part in PARTS)
        producer.produce(topic, key=key, value=value, headers=headers)
    sys.exit(producer.flush(60))

consumer = Consumer({"bootstrap.servers": bootstrap, "group.id": topic, "enable.auto.commit": False})
consumer.assign([TopicPartition(topic, 0, 2)])
record = consumer.poll(60)
for part, data in zip(PARTS, (record.key(), record.value())):
    got = deserialize(data, SerializationContext(topic, part, record.headers()))
    if got != order:
        sys.exit(f"{part}: got {got!r}, want {order!r}")
consumer.close()
