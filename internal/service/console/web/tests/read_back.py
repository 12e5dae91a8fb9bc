"""Reads two topics with Confluent's deserializers, and compares the values with those that values.spec.ts has typed.

Usage: read_back.py BOOTSTRAP REGISTRY
"""

import sys
from datetime import UTC, date, datetime, time, timedelta
from decimal import Decimal
from uuid import UUID

from confluent_kafka import OFFSET_BEGINNING, Consumer, TopicPartition
from confluent_kafka.schema_registry import SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroDeserializer
from confluent_kafka.schema_registry.confluent.types import decimal_pb2
from confluent_kafka.schema_registry.protobuf import (
    ProtobufDeserializer,
    protobuf_to_decimal,
)
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import (
    descriptor_pb2,
    descriptor_pool,
    duration_pb2,
    message_factory,
    timestamp_pb2,
)
from google.type import date_pb2, timeofday_pb2

ID = UUID("123e4567-e89b-12d3-a456-426614174000")
NANOS = 1709213400_123456789

# The deserializer has no Python type for some logical types. It returns their stored values.
AVRO = {
    "fee": Decimal("2.50"),
    "total": Decimal("-12345678901234567890123456789.123456789"),
    "price": Decimal("-0.01"),
    "rate": b"\x04\x09\xc4\x06",  # 2 bytes, 2500, and the scale 3
    "day": date(2024, 2, 29),
    "clockMillis": time(13, 30, 0, 123000),
    "clockMicros": time(23, 59, 59, 999999),
    "atMillis": datetime(2024, 2, 29, 13, 30, 0, 123000, UTC),
    "atMicros": datetime(1969, 12, 31, 23, 59, 59, 999999, UTC),
    "atNanos": NANOS,
    "localMillis": datetime.fromisoformat("2024-02-29T13:30:00.123"),
    "localMicros": datetime.fromisoformat("2024-02-29T13:30:00.123456"),
    "localNanos": NANOS,
    "id": ID,
    "shortId": ID,
    "term": timedelta(days=14 * 30 + 3, seconds=4.5),  # it counts 30 days a month
    "refund": Decimal("0.10"),
    "parts": {"tax": [Decimal("0.19"), None]},
}


def payment_class() -> type:
    """Returns the class that protoc would generate for the schema in values.spec.ts."""
    file = descriptor_pb2.FileDescriptorProto(name="payment.proto", syntax="proto3")
    message = file.message_type.add(name="Payment")
    fields = {
        "fee": decimal_pb2.Decimal,
        "at": timestamp_pb2.Timestamp,
        "took": duration_pb2.Duration,
        "day": date_pb2.Date,
        "clock": timeofday_pb2.TimeOfDay,
    }
    for number, (name, kind) in enumerate(fields.items(), 1):
        file.dependency.append(kind.DESCRIPTOR.file.name)
        message.field.add(name=name, number=number, type_name="." + kind.DESCRIPTOR.full_name)
    pool = descriptor_pool.Default()
    pool.Add(file)
    return message_factory.GetMessageClass(pool.FindMessageTypeByName("Payment"))


def first_value(bootstrap: str, topic: str) -> tuple[bytes, SerializationContext]:
    consumer = Consumer({"bootstrap.servers": bootstrap, "group.id": "python", "log_level": 3})
    consumer.assign([TopicPartition(topic, 0, OFFSET_BEGINNING)])
    record = consumer.poll(60)
    consumer.close()
    return record.value(), SerializationContext(topic, MessageField.VALUE)


def main(bootstrap: str, url: str) -> None:
    registry = SchemaRegistryClient({"url": url})
    got = AvroDeserializer(registry)(*first_value(bootstrap, "avro"))
    for name, want in AVRO.items():
        assert repr(got[name]) == repr(want), (name, got[name], want)  # repr shows the scale of a decimal
    got = ProtobufDeserializer(payment_class(), {}, registry)(*first_value(bootstrap, "protobuf"))
    assert repr(protobuf_to_decimal(got.fee)) == repr(Decimal("-2.50")), got
    assert got.at.ToNanoseconds() == NANOS, got
    assert got.took.ToTimedelta() == timedelta(seconds=1.5), got
    assert got.day == date_pb2.Date(year=2024, month=2, day=29), got
    assert got.clock == timeofday_pb2.TimeOfDay(hours=13, minutes=30, nanos=500_000_000), got
    print(f"{len(AVRO)} Avro and {len(got.ListFields())} Protobuf fields are equal")


if __name__ == "__main__":
    main(*sys.argv[1:])
