"""The client for test/compat/secure.sh: confluent-kafka for Python."""
import sys

from confluent_kafka import Consumer, KafkaError, KafkaException, Producer


def fail(error):
    if error.code() != KafkaError._ALL_BROKERS_DOWN:  # it would replace the exception with the cause
        raise KafkaException(error)


def delivered(error, _):
    if error:
        fail(error)


topic = sys.argv[1]
conf = dict(line.split("=", 1) for line in sys.stdin.read().splitlines())
conf["error_cb"] = fail
producer = Producer(conf)
for n in range(5):
    producer.produce(topic, str(n + 1), on_delivery=delivered)
while producer.flush(1):  # re-raises any exception from the callbacks
    pass
consumer = Consumer({**conf, "group.id": "readers", "auto.offset.reset": "earliest"})
consumer.subscribe([topic])
for record in consumer.consume(5):
    print(record.value().decode())
consumer.close()
