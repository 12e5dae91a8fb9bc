"""Runs a producer with timestamps in seconds, and one with a wrong password. See cases.sh."""

import os
import time
from pathlib import Path
from threading import Thread

from confluent_kafka import Producer


def produce(name: str, password: str, units_per_second: int) -> None:
    producer = Producer(
        {
            "bootstrap.servers": f"127.0.0.1:{os.environ['SASL_PORT']}",
            "client.id": name,
            "security.protocol": "SASL_SSL",
            "ssl.ca.location": "ca.pem",
            "sasl.mechanism": "SCRAM-SHA-512",
            "sasl.username": "alice",
            "sasl.password": password,
        }
    )
    while True:
        if Path("corrected").exists():
            producer.set_sasl_credentials("alice", "secret")
            units_per_second = 1000
        producer.produce(name, value=b"v", timestamp=int(time.time() * units_per_second))
        producer.poll(0)
        time.sleep(1)


Thread(target=produce, args=("by-seconds-rdkafka", "secret", 1)).start()
produce("by-password-rdkafka", "outdated", 1000)
