"""Aborts the transaction that the last run has left open. With a topic, it then leaves one open there."""

import os
import sys

from confluent_kafka import Producer

producer = Producer({"bootstrap.servers": os.environ["BOOTSTRAP"], "transactional.id": "empty-batches"})
producer.init_transactions()
for topic in sys.argv[1:]:
    producer.begin_transaction()
    producer.produce(topic, key="aborted", value="aborted")
    producer.flush()
