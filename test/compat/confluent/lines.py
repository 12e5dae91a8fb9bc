"""Writes each line of its input, KEY TAB VALUE, with librdkafka as soon as it arrives. See test/fault/slownodes."""

import sys

from confluent_kafka import Producer

BOOTSTRAP, TOPIC = sys.argv[1:]

producer = Producer({"bootstrap.servers": BOOTSTRAP, "enable.idempotence": True})
for line in sys.stdin:
    key, value = line.rstrip("\n").split("\t")
    producer.produce(TOPIC, value, key)
    producer.poll(0)
producer.flush()
