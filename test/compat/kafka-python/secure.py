"""The client for test/compat/secure.sh: kafka-python."""
import logging
import os
import sys

from kafka import KafkaConsumer, KafkaProducer

logging.basicConfig(level=logging.ERROR)
topic = sys.argv[1]
conf = {
    "bootstrap_servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"],
    "bootstrap_timeout_ms": 10000,  # after a failed login, kafka-python retries for this long
    "security_protocol": os.environ["KAFKA_SECURITY_PROTOCOL"],
    "ssl_cafile": os.environ["KAFKA_SSL_CA_LOCATION"],
    "ssl_certfile": os.environ.get("KAFKA_SSL_CERTIFICATE_LOCATION"),
    "ssl_keyfile": os.environ.get("KAFKA_SSL_KEY_LOCATION"),
    "sasl_mechanism": os.environ.get("KAFKA_SASL_MECHANISM"),
    "sasl_plain_username": os.environ.get("KAFKA_SASL_USERNAME"),
    "sasl_plain_password": os.environ.get("KAFKA_SASL_PASSWORD"),
}
producer = KafkaProducer(**conf)
for n in range(5):
    producer.send(topic, str(n + 1).encode()).get(timeout=30)
producer.close()
consumer = KafkaConsumer(topic, group_id="readers", auto_offset_reset="earliest", **conf)
for _ in range(5):
    print(next(consumer).value.decode())
consumer.close()
