"""The driver for confluent-kafka 1.x. cases.sh describes its commands."""

import os
import sys

from confluent_kafka import Consumer, KafkaException, Message, Producer

CONFIG = {"bootstrap.servers": os.environ["BOOTSTRAP"]}


def check(record: Message) -> None:
    if record.error():
        raise KafkaException(record.error())


def produce(topic: str, codec: str, *times: str) -> None:
    batching = {"batch.num.messages": len(times), "linger.ms": 10000}
    producer = Producer({**CONFIG, **batching, "compression.codec": codec})
    for time in times:
        producer.produce(topic, time * 20, timestamp=int(time), on_delivery=lambda _, record: check(record))
    producer.flush()


def consume(topic: str, count: str) -> None:
    consumer = Consumer({**CONFIG, "group.id": topic, "auto.offset.reset": "earliest"})
    consumer.subscribe([topic])
    for _ in range(int(count)):
        record = consumer.poll()
        check(record)
        print(record.offset(), record.timestamp()[1], (record.value() or b"").decode())
    consumer.close()  # commits


if sys.argv[1] == "produce":
    produce(*sys.argv[2:])
else:
    consume(*sys.argv[2:])
