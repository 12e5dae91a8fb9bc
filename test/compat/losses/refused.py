"""Runs producers that make mistakes, and ignore their errors. See cases.sh."""

import os
import sys
import time
from pathlib import Path
from threading import Thread

from confluent_kafka import KafkaException, Producer


def produce(mistake: str, acks: str) -> None:
    name = f"{mistake}-rdkafka-{acks}"
    producer = Producer({"bootstrap.servers": os.environ["BOOTSTRAP"], "client.id": name, "acks": acks})
    while True:
        corrected = Path("corrected").exists()
        timestamp = int(time.time() * 1000) + (7_200_000 if mistake == "future" else 0)
        key = None if mistake == "keyless" and not corrected else b"k"
        value = None if mistake == "schemaless" and corrected else b"x" * 2000
        try:
            producer.produce(name, key=key, value=value, timestamp=timestamp)
        except KafkaException as e:
            print(name, e, flush=True)
        producer.poll(0)
        time.sleep(1)


for argument in sys.argv[1:]:
    for setting in ("all", "0"):
        Thread(target=produce, args=(argument, setting)).start()
