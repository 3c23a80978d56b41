"""Copies random records of each format with gregor copy, and compares what Confluent's deserializers read at both ends.

usage: copies.py SOURCE-URL TARGET-URL SOURCE-BOOTSTRAP TARGET-BOOTSTRAP GREGOR SEED
"""

import json
import random
import struct
import subprocess
import sys
import time
import uuid

from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic
from confluent_kafka.schema_registry import SchemaRegistryClient, header_schema_id_serializer
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import descriptor_pb2, descriptor_pool, message_factory

source_url, target_url, source, target, gregor, seed = sys.argv[1:]
chance = random.Random(seed)
source_registry, target_registry = SchemaRegistryClient({"url": source_url}), SchemaRegistryClient({"url": target_url})
for registry in source_registry, target_registry:
    registry.set_compatibility(level="NONE")
NAMES, KEY, VALUE = ["id", "net", "tax", "total", "note"], MessageField.KEY, MessageField.VALUE
Field = descriptor_pb2.FieldDescriptorProto


class Version:
    """A schema with some of a few fields in any order, so that a wrong schema often reads a record without an error."""

    def __init__(self, language):
        self.language, self.fields = language, chance.sample(NAMES, chance.randint(2, len(NAMES)))
        file = descriptor_pb2.FileDescriptorProto(name="order.proto", package="shop", syntax="proto3")
        for i in range(chance.randint(0, 2)):  # they change the message indexes
            file.message_type.add(name=f"Other{i}")
        message = file.message_type.add(name="Order")
        for number, name in enumerate(self.fields, 1):
            message.field.add(name=name, number=number, type=Field.TYPE_STRING if name == "note" else Field.TYPE_INT64, label=Field.LABEL_OPTIONAL)
        pool = descriptor_pool.DescriptorPool()
        pool.Add(file)
        self.message = message_factory.GetMessageClass(pool.FindMessageTypeByName("shop.Order"))

    def datum(self):
        """It takes at least six bytes, because the deserializers reject less even if a header has the id."""
        return {name: chance.choice(["one tea", "Köln am Rhein"]) if name == "note" else chance.choice([-1, 1]) * chance.randrange(2**21, 2**chance.choice([22, 63]))
                for name in self.fields}

    def serialize(self, registry, datum, context, in_header=False):
        conf = {"schema.id.serializer": header_schema_id_serializer} if in_header else {}
        if self.language == "protobuf":
            return ProtobufSerializer(self.message, registry, conf)(self.message(**datum), context)
        if self.language == "avro":
            schema = {"type": "record", "name": "Order", "fields": [{"name": n, "type": "string" if n == "note" else "long"} for n in self.fields]}
            return AvroSerializer(registry, json.dumps(schema), conf=conf)(datum, context)
        properties = {n: {"type": "string" if n == "note" else "integer"} for n in self.fields}
        schema = {"title": "Order", "type": "object", "properties": properties, "required": self.fields, "additionalProperties": False}
        return JSONSerializer(json.dumps(schema), registry, conf=conf)(datum, context)

    def deserialize(self, registry, data, context):
        if self.language == "avro":
            return AvroDeserializer(registry)(data, context)
        if self.language == "json":
            return JSONDeserializer(None, schema_registry_client=registry)(data, context)
        message = ProtobufDeserializer(self.message, {}, registry)(data, context)
        # This deserializer takes the fields from the class, so the registered schema is compared too.
        guid = dict(context.headers).get(f"__{context.field}_schema_id")
        path = f"guids/{uuid.UUID(bytes=guid[1:17])}" if guid else f"ids/{struct.unpack('>i', data[1:5])[0]}"
        return {name: getattr(message, name) for name in self.fields}, registry._rest_client.get("schemas/" + path)["schema"]


class Binary:
    """Longs, which begin like schema ids that the source has."""

    def datum(self):
        return struct.pack(">q", chance.randint(2**24, 2**27))

    def serialize(self, registry, datum, context, in_header=False):
        return datum

    def deserialize(self, registry, data, context):
        return data


def read(bootstrap, url, topic, partitions, written):
    """Returns the records of each key in their order, and fails if a key is in several partitions."""
    consumer = Consumer({"bootstrap.servers": bootstrap, "group.id": topic, "enable.auto.commit": False, "fetch.wait.max.ms": 10})
    assigned = [TopicPartition(topic, p, 0) for p in range(partitions)]
    consumer.assign(assigned)
    count = sum(consumer.get_watermark_offsets(tp)[1] for tp in assigned)
    assert count == len(written), f"{topic} has {count} records, want {len(written)}"
    by_key, places, registry = {}, {}, SchemaRegistryClient({"url": url})  # with nothing in its cache
    for record in consumer.consume(count, 60):
        headers = record.headers()
        index = int(dict(headers)["index"])
        key, value = (None if data is None else version.deserialize(registry, data, SerializationContext(topic, part, headers))
                      for version, part, data in zip(written[index], (KEY, VALUE), (record.key(), record.value())))
        assert places.setdefault(record.key(), record.partition()) == record.partition(), f"{topic}: {key} is in two partitions"
        by_key.setdefault(repr(key), []).append((index, value, record.timestamp(), [h for h in headers if not h[0].endswith("_schema_id")]))
    consumer.close()
    return by_key


def create(bootstrap, topic, partitions):
    admin = AdminClient({"bootstrap.servers": bootstrap})
    admin.create_topics([NewTopic(topic, partitions)])[topic].result()


def play(topic, language, key_language):
    copy, partitions, new_partitions = topic + chance.choice(["", "-copy"]), chance.randint(1, 3), chance.randint(1, 4)
    create(source, topic, partitions)
    create(target, copy, new_partitions)
    for _ in range(chance.randint(1, 3)):  # the target has other schemas under the same ids, also in the same subjects
        other = Version(language)
        other.serialize(target_registry, other.datum(), SerializationContext(chance.choice([copy, "other"]), VALUE, []))
    key_version, versions = Version(key_language) if key_language else Binary(), [Version(language) for _ in range(chance.randint(1, 3))]
    keys, key_in_header, written = [key_version.datum() for _ in range(6)], chance.random() < 0.3, []
    partitioner = chance.choice(["consistent_random", "murmur2_random"])
    producer = Producer({"bootstrap.servers": source, "enable.idempotence": True, "partitioner": partitioner,
                         "compression.type": chance.choice(["none", "gzip", "snappy", "lz4", "zstd"])})
    producer.list_topics(topic, 60)
    for index in range(20):
        version, headers = chance.choice(versions), [("index", str(index)), ("binary", chance.choice([None, b"", b"\xff\x00"]))]
        key = key_version.serialize(source_registry, chance.choice(keys), SerializationContext(topic, KEY, headers), key_in_header)
        value = None
        if chance.random() < 0.9:
            value = version.serialize(source_registry, version.datum(), SerializationContext(topic, VALUE, headers), chance.random() < 0.3)
        producer.produce(topic, value, key, headers=headers, timestamp=int(time.time() * 1000) - chance.randrange(10**8))
        written.append((key_version, version))
    assert producer.flush(60) == 0
    command = [gregor, "copy", topic, copy, "-b", source, "--registry", source_url, "--target-brokers", target, "--target-registry", target_url,
               *([] if key_language else ["--schemas", "value"])]
    first = subprocess.run(command, stderr=subprocess.PIPE, text=True, check=False)
    if first.returncode:  # one partition, or six keys, may not show the partitioner
        assert "several partitioners fit" in first.stderr, first.stderr
        subprocess.run([*command, "--partitioner", partitioner, "--append"], check=True)
    want, got = read(source, source_url, topic, partitions, written), read(target, target_url, copy, new_partitions, written)
    assert got == want, f"{topic}: got {got}, want {want}"


LANGUAGES = ["avro", "protobuf", "json"]
for language, key_language in zip(LANGUAGES * 2, chance.sample(LANGUAGES, 3) + [None] * 3):
    play(f"{language}-{key_language or 'long'}", language, key_language)
