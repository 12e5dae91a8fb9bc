"""Writes and reads a topic with librdkafka. See test/e2e/operations/trash_clients_test.go."""

import os
import sys
import threading
from typing import Any

from confluent_kafka import Consumer, KafkaException, Producer

BOOTSTRAP, TOPIC = sys.argv[1:]
stopping = threading.Event()


def say(*words: object) -> None:
    os.write(1, (" ".join(map(str, words)) + "\n").encode())


def produce(name: str, chosen: dict[str, str]) -> None:
    def report(error: Any, record: Any) -> None:
        if error is None:
            say("acked", name, record.value().decode(), record.partition())
        else:
            say("failed", name, record.value().decode(), error)

    producer = Producer({"bootstrap.servers": BOOTSTRAP, **chosen})
    count = 0
    while not stopping.wait(0.05):
        value = f"{name}:{count}"
        count += 1
        try:
            producer.produce(TOPIC, value, value, on_delivery=report)
        except KafkaException as error:
            say("failed", name, value, error)
        producer.poll(0)
    producer.flush()


def consume(group: str, chosen: dict[str, str]) -> None:
    consumer = Consumer({"bootstrap.servers": BOOTSTRAP, "group.id": group, **chosen})
    consumer.subscribe([TOPIC])
    while True:
        record = consumer.poll(1)
        if record is not None and record.error() is None:
            say("read", group, record.value().decode(), record.partition())


def start(job: Any, name: str, chosen: dict[str, str]) -> threading.Thread:
    thread = threading.Thread(target=job, args=(name, chosen))
    thread.start()
    return thread


threading.excepthook = lambda failure: say("crashed librdkafka -", failure.exc_value)
producers = [
    start(produce, "librdkafka-idempotent", {"enable.idempotence": "true"}),
    start(produce, "librdkafka-plain", {}),
]
start(consume, "librdkafka-classic", {})
start(consume, "librdkafka-cooperative", {"partition.assignment.strategy": "cooperative-sticky"})
start(consume, "librdkafka-consumer", {"group.protocol": "consumer"})
sys.stdin.readline()
stopping.set()
for running in producers:
    running.join()
say("flushed librdkafka -")
