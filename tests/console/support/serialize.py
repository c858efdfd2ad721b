"""Produces orders with the serializers of confluent-kafka. registry.js describes the JSON on stdin."""

import importlib
import json
import sys
import sysconfig
import tempfile
from datetime import datetime
from pathlib import Path

from confluent_kafka import Producer
from confluent_kafka.schema_registry import (
    Schema,
    SchemaReference,
    SchemaRegistryClient,
    header_schema_id_serializer,
    prefix_schema_id_serializer,
)
from confluent_kafka.schema_registry.avro import AvroSerializer
from confluent_kafka.schema_registry.json_schema import JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufSerializer
from confluent_kafka.serialization import (
    IntegerSerializer,
    MessageField,
    SerializationContext,
)
from google.protobuf.json_format import ParseDict
from grpc_tools import protoc

SCHEMAS = Path(__file__).parent / "schemas"


def order_schema(registry, kind, suffix, reference, dialect=None):
    def text(name):
        saved = (SCHEMAS / name).read_text()
        return json.dumps({"$schema": dialect} | json.loads(saved)) if dialect else saved

    subject = f"customer.{suffix}"
    registry.register_schema(subject, Schema(text(subject), kind))
    return Schema(text(f"order.{suffix}"), kind, [SchemaReference(reference, subject, 1)])


def avro_serializer(registry, config):
    def to_dict(order, _context):
        return {**order, "placed_at": datetime.fromisoformat(order["placed_at"])}

    return AvroSerializer(registry, order_schema(registry, "AVRO", "avsc", "shop.Customer"), to_dict, config)


def protobuf_serializer(registry, config):
    with tempfile.TemporaryDirectory() as out:
        paths = [SCHEMAS, Path(protoc.__file__).parent / "_proto", sysconfig.get_path("purelib")]
        options = [*(f"-I{path}" for path in paths), f"--python_out={out}"]
        assert protoc.main(["protoc", *options, "customer.proto", "order.proto"]) == 0
        sys.path.append(out)
        message = importlib.import_module("order_pb2").Order
    serializer = ProtobufSerializer(message, registry, config)
    return lambda order, context: serializer(order and ParseDict(order, message()), context)


def write_schema_id(payload, context, schema_id):
    write = prefix_schema_id_serializer if context.headers is None else header_schema_id_serializer
    return write(payload, context, schema_id)


def main():
    job = json.load(sys.stdin)
    registry = SchemaRegistryClient({"url": job["registry"]})
    config = {"schema.id.serializer": write_schema_id}
    json_schema = order_schema(registry, "JSON", "json", "customer.json", job.get("dialect"))
    serializers = {
        "avro": avro_serializer(registry, config),
        "protobuf": protobuf_serializer(registry, config),
        "json": JSONSerializer(json_schema, registry, conf=config),
    }
    producer = Producer({"bootstrap.servers": job["bootstrap"], "enable.idempotence": True})
    errors = []
    for record in job["records"]:
        topic, key = record["topic"], record.get("key")
        headers = record.get("headers", {})
        context = SerializationContext(topic, MessageField.VALUE, headers if record.get("guidInHeader") else None)
        producer.produce(
            topic,
            key=IntegerSerializer()(key) if isinstance(key, int) else key,
            value=serializers[record["format"]](record["value"], context),
            headers=headers,
            on_delivery=lambda error, _message: errors.append(error),
        )
    assert producer.flush(60) == 0 and not any(errors), errors


if __name__ == "__main__":
    main()
