"""Prints the first committed records of a topic as Confluent's deserializers read them, in JSON.

Usage: deserialize.py BOOTSTRAP REGISTRY avro|jsonschema|protobuf TOPIC COUNT
"""
import json
import sys
from typing import Any

from confluent_kafka import Consumer
from confluent_kafka.schema_registry import SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroDeserializer
from confluent_kafka.schema_registry.json_schema import JSONDeserializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import descriptor_pb2, json_format, message_factory  # type: ignore[import-untyped]

file = descriptor_pb2.FileDescriptorProto(name="order.proto", syntax="proto3")
file.message_type.add(name="Money").field.add(name="cents", number=1, type="TYPE_INT32")
line = file.message_type.add(name="Order").nested_type.add(name="Line")
line.field.add(name="price", number=1, type="TYPE_MESSAGE", type_name=".Money")
Line = message_factory.GetMessageClass(message_factory.GetMessages([file])["Order"].DESCRIPTOR.nested_types[0])


def show(value: Any) -> Any:
    return json_format.MessageToDict(value) if isinstance(value, Line) else str(value)


def main(bootstrap: str, url: str, kind: str, topic: str, count: str) -> None:
    registry = SchemaRegistryClient({"url": url})
    deserialize = {
        "avro": AvroDeserializer(registry),
        "jsonschema": JSONDeserializer(None, schema_registry_client=registry),
        "protobuf": ProtobufDeserializer(Line, {"use.deprecated.format": False}, registry),
    }[kind]
    consumer = Consumer({"bootstrap.servers": bootstrap, "group.id": "read-" + topic, "auto.offset.reset": "earliest"})
    consumer.subscribe([topic])
    for record in consumer.consume(int(count), timeout=100):
        assert record.error() is None, record.error()
        key = deserialize(record.key(), SerializationContext(topic, MessageField.KEY))
        value = deserialize(record.value(), SerializationContext(topic, MessageField.VALUE))
        print(json.dumps([key, value], default=show, separators=(",", ":")))
    consumer.close()


main(*sys.argv[1:])
