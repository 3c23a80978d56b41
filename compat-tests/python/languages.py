"""Exchanges records with node/languages.js, as JSON with each topic's record in hexadecimal.

usage: languages.py URL produce|consume
"""

import json
import sys

from confluent_kafka.schema_registry import SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import descriptor_pb2, descriptor_pool, message_factory

# message Events { map<string, string> labels = 1; message Paid { int32 cents = 1; } message Refunded { int32 cents = 1; } }
file = descriptor_pb2.FileDescriptorProto(name="events.proto", package="shop", syntax="proto3")
events = file.message_type.add(name="Events")
events.field.add(name="labels", number=1, type=11, label=3, type_name=".shop.Events.LabelsEntry")
entry = events.nested_type.add(name="LabelsEntry", options={"map_entry": True})
entry.field.add(name="key", number=1, type=9, label=1)
entry.field.add(name="value", number=2, type=9, label=1)
for name in "Paid", "Refunded":
    events.nested_type.add(name=name).field.add(name="cents", number=1, type=5, label=1)
pool = descriptor_pool.Default()
pool.Add(file)
Events, Paid = (message_factory.GetMessageClass(pool.FindMessageTypeByName(name)) for name in ("shop.Events", "shop.Events.Paid"))

client = SchemaRegistryClient({"url": sys.argv[1]})
AVRO = '{"type":"record","name":"Order","fields":[{"name":"city","type":"string"}]}'
JSON = '{"title":"Order","type":"object","properties":{"city":{"type":"string"}}}'
cases = {
    "avro": ({"city": "Köln"}, AvroSerializer(client, AVRO), AvroDeserializer(client)),
    "json": ({"city": "Köln"}, JSONSerializer(JSON, client), JSONDeserializer(None, schema_registry_client=client)),
    "protobuf": (Events(labels={"city": "Köln"}), ProtobufSerializer(Events, client), ProtobufDeserializer(Events, {}, client)),
    "nested": (Paid(cents=5), ProtobufSerializer(Paid, client), None),
}

if sys.argv[2] == "produce":
    print(json.dumps({topic: write(value, SerializationContext(topic, MessageField.VALUE)).hex() for topic, (value, write, _) in cases.items()}))
else:
    records = json.load(sys.stdin)
    for topic, (want, _, read) in cases.items():
        if read and (got := read(bytes.fromhex(records[topic]), SerializationContext("node-" + topic, MessageField.VALUE))) != want:
            raise SystemExit(f"{topic}: got {got!r}, want {want!r}")
