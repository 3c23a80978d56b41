"""Writes to topics with schema validation, with librdkafka and Confluent's serializers.

usage: validation.py valid BOOTSTRAP URL,URL...   writes valid records with ever new schemas until standard input ends
       validation.py damaged BOOTSTRAP URL        compares the broker's verdicts on damaged records with those of the deserializers
       validation.py numbers BOOTSTRAP TOPIC      writes 1,000 records of which number 500 is invalid, and then 100 more,
                                                  and prints the acknowledged numbers
"""

import collections
import functools
import itertools
import json
import random
import select
import sys
from collections.abc import Callable
from datetime import datetime, timezone
from decimal import Decimal
from typing import Any, NamedTuple

from confluent_kafka import KafkaError, Message, Producer
from confluent_kafka.schema_registry import (
    Rule, RuleKind, RuleMode, RuleParams, RuleSet, Schema, SchemaReference, SchemaRegistryClient, header_schema_id_serializer,
)
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.schema_registry.rules.encryption.encrypt_executor import EncryptionExecutor, FieldEncryptionExecutor
from confluent_kafka.schema_registry.rules.encryption.localkms.local_driver import LocalKmsDriver
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import descriptor_pb2, descriptor_pool, message_factory


class Writer(NamedTuple):
    topic: str
    serialize: Callable[..., Any]
    value: Any


def avro_record(name: str, doc: str = "", **fields: Any) -> dict[str, Any]:
    return {"type": "record", "name": name, "doc": doc, "fields": [{"name": field, "type": kind} for field, kind in fields.items()]}


def orders(client: SchemaRegistryClient, version: int) -> list[Writer]:
    """The schema id of every second version is in a header."""
    conf = {"schema.id.serializer": header_schema_id_serializer} if version % 2 == 0 else {}
    value = {"city": "Köln", "at": "2027-01-03T09:00:00", "lines": [{"count": n, "price": 19.99} for n in (1, 200, 70000)]}
    avro = avro_record("Order", str(version), city=["null", "string"], at="string",
                       lines={"type": "array", "items": avro_record("Line", count="int", price="double")})
    line = {"required": ["count"], "additionalProperties": False, "properties": {"count": {"type": "integer", "minimum": 1}, "price": {"type": "number"}}}
    json_schema = {"title": f"Order{version}", "type": "object", "required": ["city"], "properties": {
        "city": {"maxLength": 4}, "at": {"format": "date-time", "pattern": "^[0-9]{4}-"}, "lines": {"items": line}}}

    file = descriptor_pb2.FileDescriptorProto(name="order.proto", syntax="proto3")
    line_message, order = file.message_type.add(name="Line"), file.message_type.add(name="Order")
    line_message.field.add(name="count", number=1, type="TYPE_INT32", label="LABEL_OPTIONAL")
    line_message.field.add(name="price", number=2, type="TYPE_DOUBLE", label="LABEL_OPTIONAL")
    order.field.add(name="city", number=1, type="TYPE_STRING", label="LABEL_OPTIONAL")
    order.field.add(name="lines", number=2, type="TYPE_MESSAGE", label="LABEL_REPEATED", type_name=".Line")
    order.field.add(name="at", number=2 + version, type="TYPE_STRING", label="LABEL_OPTIONAL")
    pool = descriptor_pool.DescriptorPool()
    pool.AddSerializedFile(file.SerializeToString())
    order_class = message_factory.GetMessageClass(pool.FindMessageTypeByName("Order"))
    return [
        Writer("python-avro", AvroSerializer(client, json.dumps(avro), conf=conf), value),
        Writer("python-json", JSONSerializer(json.dumps(json_schema), client, conf=conf), value),
        Writer("python-protobuf", ProtobufSerializer(order_class, client, conf=conf), order_class(**value)),
    ]


def change_events(client: SchemaRegistryClient, version: int) -> Writer:
    """An envelope in Debezium's style, which refers to the schemas of its row and its source."""
    total = {"type": "bytes", "logicalType": "decimal", "precision": 9, "scale": 2, "connect.name": "org.apache.kafka.connect.data.Decimal"}
    row = avro_record("shop.orders.Value", str(version), id="int", total=["null", total], at={"type": "long", "logicalType": "timestamp-micros"})
    source = avro_record("io.debezium.connector.postgresql.Source", table="string", lsn=["null", "long"])
    references = []
    for part in row, source:
        registered = client.register_schema_full_response(part["name"], Schema(json.dumps(part)))
        references.append(SchemaReference(part["name"], part["name"], registered.version))
    envelope = avro_record("shop.orders.Envelope", before=["null", row["name"]], after=["null", row["name"]], source=source["name"], op="string")
    after = {"id": 1, "total": Decimal("19.99"), "at": datetime.now(timezone.utc)}
    value = {"before": None, "after": after, "source": {"table": "orders", "lsn": 1 << 40}, "op": "c"}
    return Writer("python-debezium", AvroSerializer(client, Schema(json.dumps(envelope), "AVRO", references)), value)


def encrypted(client: SchemaRegistryClient, version: int) -> Writer:
    """Takes turns with Avro and JSON, and with a field and the payload."""
    card = {"type": "string", "confluent:tags": ["PII"]}
    params = RuleParams({"encrypt.kek.name": "k", "encrypt.kms.type": "local-kms", "encrypt.kms.key.id": "test"})
    whole, is_json = version & 1, version & 2
    rule = Rule("secret", None, RuleKind.TRANSFORM, RuleMode.WRITEREAD, "ENCRYPT_PAYLOAD" if whole else "ENCRYPT", ["PII"], params, None, None, None, False)
    rules = RuleSet([], [], [rule]) if whole else RuleSet([], [rule])
    options: dict[str, Any] = {"conf": {"auto.register.schemas": False, "use.latest.version": True}, "rule_conf": {"secret": "only-for-tests"}}
    if is_json:
        text = json.dumps({"title": f"Card{version}", "type": "object", "properties": {"card": card}})
    else:
        text = json.dumps({"type": "record", "name": "Card", "doc": str(version), "fields": [{"name": "card", **card}]})
    client.register_schema("python-encrypted-value", Schema(text, "JSON" if is_json else "AVRO", [], None, rules))
    for executor in FieldEncryptionExecutor, EncryptionExecutor:  # An executor stays with its first client.
        executor.register()
    serializer = JSONSerializer(text, client, **options) if is_json else AvroSerializer(client, text, **options)
    return Writer("python-encrypted", serializer, {"card": "4000123412341234"})


def write_valid(bootstrap: str, urls: str) -> None:
    LocalKmsDriver.register()
    errors: list[KafkaError | None] = []
    producer = Producer({"bootstrap.servers": bootstrap, "enable.idempotence": True, "compression.type": "zstd", "log_level": 0})
    for version, url in enumerate(itertools.cycle(urls.split(",")), 1):
        if select.select([sys.stdin], [], [], 0.5)[0]:
            break
        client = SchemaRegistryClient({"url": url, "max.retries": 0})
        try:
            for topic, serialize, value in 10 * [encrypted(client, version), change_events(client, version), *orders(client, version)]:
                headers: list[Any] = []
                data = serialize(value.copy() if isinstance(value, dict) else value, SerializationContext(topic, MessageField.VALUE, headers))
                producer.produce(topic, data, headers=headers, on_delivery=lambda error, _: errors.append(error))
        except Exception as e:  # The test waits for records in each topic, so a lasting error fails it.
            print("trying the next broker:", repr(e), file=sys.stderr)
    if producer.flush(120) or any(errors):
        raise SystemExit(f"records have failed: { {str(error) for error in errors if error} }")


def write_damaged(bootstrap: str, url: str) -> None:
    client, draw = SchemaRegistryClient({"url": url}), random.Random(1)
    producer = Producer({"bootstrap.servers": bootstrap, "batch.num.messages": 1})
    writers = orders(client, 1)
    readers = [AvroDeserializer(client), JSONDeserializer(None, schema_registry_client=client), ProtobufDeserializer(type(writers[2].value))]
    outcomes: collections.Counter[str] = collections.Counter()

    def count(consumer: str, error: KafkaError | None, _: Message) -> None:
        outcomes[f"the consumer {consumer}, and the broker {'rejects' if error else 'accepts'}"] += 1

    for (topic, serialize, value), read in zip(writers, readers):
        context = SerializationContext(topic, MessageField.VALUE)
        valid = serialize(value, context)
        for _ in range(1500):
            at = draw.randrange(7, len(valid))
            damaged = valid[:at] + draw.randbytes(draw.randrange(2)) + valid[at + draw.choice([0, 1, 1, len(valid)]):]
            try:
                read(damaged, context)
                consumer = "reads"
            except Exception:
                consumer = "fails"
            producer.produce(topic, damaged, on_delivery=functools.partial(count, consumer))
    producer.flush()
    print(json.dumps(outcomes))


def write_numbers(bootstrap: str, topic: str) -> None:
    def report(error: KafkaError | None, message: Message) -> None:
        if not error:
            print(int(message.value()))

    producer = Producer({"bootstrap.servers": bootstrap, "enable.idempotence": True, "batch.size": 16384})
    for numbers in range(1000), range(1000, 1100):
        for number in numbers:
            producer.produce(topic, ("null" if number == 500 else str(number)) + " " * 1000, on_delivery=report)
        producer.flush()


{"valid": write_valid, "damaged": write_damaged, "numbers": write_numbers}[sys.argv[1]](*sys.argv[2:])
