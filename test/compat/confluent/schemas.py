"""Writes a person to each topic with confluent-kafka's serializers, or prints the people written by all clients.

Usage: schemas.py write|read BOOTSTRAP REGISTRY
"""
import sys

from confluent_kafka import Consumer, Producer
from confluent_kafka.schema_registry import SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import descriptor_pb2, descriptor_pool, message_factory

ACTION, BOOTSTRAP, REGISTRY = sys.argv[1:]
CLIENTS = 3
AVRO = '{"type":"record","name":"Person","namespace":"compat","fields":[{"name":"name","type":"string"},{"name":"age","type":"int"}]}'
JSON = '{"title":"Person","type":"object","properties":{"name":{"type":"string"},"age":{"type":"integer"}},"required":["name","age"]}'

file = descriptor_pb2.FileDescriptorProto(name="person.proto", package="compat", syntax="proto3")
message = file.message_type.add(name="Person")
for number, (name, kind) in enumerate({"name": "TYPE_STRING", "age": "TYPE_INT32"}.items(), 1):
    message.field.add(name=name, number=number, type=kind, label="LABEL_OPTIONAL")
pool = descriptor_pool.Default()
pool.Add(file)
Person = message_factory.GetMessageClass(pool.FindMessageTypeByName("compat.Person"))

registry = SchemaRegistryClient({"url": REGISTRY})
person = {"name": "Python", "age": 35}
FORMATS = {
    "avro": (person, AvroSerializer(registry, AVRO), AvroDeserializer(registry)),
    "json": (person, JSONSerializer(JSON, registry), JSONDeserializer(None, schema_registry_client=registry)),
    "protobuf": (Person(**person), ProtobufSerializer(Person, registry, {"use.deprecated.format": False}),
                 ProtobufDeserializer(Person, {"use.deprecated.format": False}, registry)),
}


def read(topic, deserialize):
    consumer = Consumer({"bootstrap.servers": BOOTSTRAP, "group.id": "python", "auto.offset.reset": "earliest"})
    consumer.subscribe([topic])
    people = []
    while len(people) < CLIENTS:
        record = consumer.poll(1)
        if record is not None:
            assert record.error() is None, record.error()
            value = deserialize(record.value(), SerializationContext(topic, MessageField.VALUE))
            people.append((value.name, value.age) if isinstance(value, Person) else (value["name"], value["age"]))
    consumer.close()
    return people


for format, (value, serialize, deserialize) in FORMATS.items():
    topic = "people-" + format
    if ACTION == "write":
        producer = Producer({"bootstrap.servers": BOOTSTRAP})
        producer.produce(topic, serialize(value, SerializationContext(topic, MessageField.VALUE)))
        assert producer.flush(30) == 0
    else:
        for name, age in sorted(read(topic, deserialize)):
            print(format, name, age)
