"""Produces three values and prints them. kafka-python 1.4.2 links the lz4 blocks of the large one."""

import os
import sys

from kafka import KafkaProducer


def main(topic: str) -> None:
    producer = KafkaProducer(bootstrap_servers=os.environ["BOOTSTRAP"], compression_type="lz4", api_version=(1, 0, 0))
    for size in (100, 100_000, 100):
        value = "0123456789" * (size // 10)
        producer.send(topic, value.encode()).get()
        print(value)
    producer.close()


main(sys.argv[1])
