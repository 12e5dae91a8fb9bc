"""The driver for kafka-python. ../old/cases.sh describes its only command, consume."""

import os
import sys

from kafka import KafkaConsumer

topic, count = sys.argv[2], int(sys.argv[3])
consumer = KafkaConsumer(topic, bootstrap_servers=os.environ["BOOTSTRAP"], group_id=topic, auto_offset_reset="earliest")
for _ in range(count):
    record = next(consumer)
    print(record.offset, record.timestamp, (record.value or b"").decode())
consumer.close()  # commits
