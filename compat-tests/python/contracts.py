"""Has serializers apply the rules of a data contract: one refuses a value, one encrypts a field.

usage: contracts.py URL
"""

import json
import sys
from base64 import b64encode
from urllib.request import Request, urlopen

from confluent_kafka.schema_registry import SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.rules.cel.cel_executor import CelExecutor
from confluent_kafka.schema_registry.rules.encryption.encrypt_executor import FieldEncryptionExecutor
from confluent_kafka.schema_registry.rules.encryption.localkms.local_driver import LocalKmsDriver
from confluent_kafka.schema_registry.rule_registry import RuleRegistry
from confluent_kafka.serialization import MessageField, SerializationContext, SerializationError

url = sys.argv[1]
LocalKmsDriver.register()
# urlopen takes no login in an address.
login, _, address = url.removeprefix("http://").rpartition("@")
headers = {"Authorization": "Basic " + b64encode(login.encode()).decode()} if login else {}


def with_rules(kind, **more):
    """Each has its own executors, so that a consumer has to get the key from the registry."""
    rules = RuleRegistry()
    rules.register_executor(CelExecutor())
    rules.register_executor(FieldEncryptionExecutor())
    return kind(SchemaRegistryClient({"url": url}), rule_conf={"secret": "for this test"}, rule_registry=rules, **more)


fields = [{"name": "total", "type": "int"}, {"name": "mail", "type": "string"}]
key = {"encrypt.kek.name": "orders", "encrypt.kms.type": "local-kms", "encrypt.kms.key.id": "key"}
for subject, params in {"plain": key, "rotating": {**key, "encrypt.dek.expiry.days": "1"}}.items():
    urlopen(Request(f"http://{address}/subjects/{subject}-value/versions", headers=headers), json.dumps({
        "schema": json.dumps({"type": "record", "name": "Order", "fields": fields}),
        "schemaTagsToAdd": [{"schemaEntity": {"entityPath": "Order.mail", "entityType": "sr_field"}, "tags": ["PII"]}],
        "ruleSet": {"domainRules": [
            {"name": "positive", "kind": "CONDITION", "mode": "WRITE", "type": "CEL", "expr": "message.total > 0"},
            {"name": "hide", "type": "ENCRYPT", "tags": ["PII"], "params": params},
        ]},
    }).encode()).close()
    context = SerializationContext(subject, MessageField.VALUE)
    write = with_rules(AvroSerializer, conf={"auto.register.schemas": False, "use.latest.version": True})
    order = {"total": 1, "mail": "someone@example.com"}
    record = write(dict(order), context)
    assert b"example.com" not in record, record
    assert with_rules(AvroDeserializer)(record, context) == order
    try:
        write({**order, "total": 0}, context)
    except SerializationError:
        continue
    sys.exit("a value that the rule forbids was written")
print("served")
