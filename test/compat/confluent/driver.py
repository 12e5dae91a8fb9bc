"""Carries out the commands of test/e2e/operations/drivers_test.go."""

import sys

from confluent_kafka import (
    Consumer,
    KafkaError,
    KafkaException,
    Producer,
    TopicPartition,
)


class Driver:
    def __init__(self, bootstrap):
        self.config = {"bootstrap.servers": bootstrap, "reconnect.backoff.max.ms": 1000}
        self.client = None
        self.consumers = {}

    def producer(self, kind):
        config = {"enable.idempotence": True, "linger.ms": 10000, "message.timeout.ms": 60000}
        if kind != "default":
            config["partitioner"] = "murmur2_random"
        if kind == "transactional":
            config["transactional.id"] = "librdkafka"
        self.client = Producer(self.config | config)
        if kind == "transactional":
            self.client.init_transactions()

    def begin(self):
        self.client.begin_transaction()

    def commit(self):
        self.client.commit_transaction()

    def abort(self):
        self.client.abort_transaction()

    def append(self, topic, key, expected, *values):
        results = {}

        def delivered(error, message):
            if error is None:
                result = f"ok {message.offset()}"
            elif error.code() == KafkaError.INVALID_RECORD:
                result = f"refused {error}"
            else:
                result = f"failed {error}"
            results[message.value().decode()] = result

        headers = {"expected-offset": expected}
        if len(values) > 1:
            headers["append"] = f"{values[0]}:{len(values)}"
        for value in values:
            self.client.produce(topic, value, key, headers=headers, on_delivery=delivered)
        self.client.flush()
        return [results[value] for value in values]

    def read(self, topic, partition, isolation, count):
        name = (topic, partition, isolation)
        if name not in self.consumers:
            config = {
                "group.id": "unused",
                "enable.auto.commit": False,
                "isolation.level": isolation,
                "enable.partition.eof": True,
                "check.crcs": True,
                "fetch.wait.max.ms": 100,
            }
            self.consumers[name] = Consumer(self.config | config)
            self.consumers[name].list_topics(topic)
            self.consumers[name].assign([TopicPartition(topic, int(partition), 0)])
        records = []
        while True:
            m = self.consumers[name].poll()
            if m.error() is None:
                text = f"{m.offset()} {m.timestamp()[1]} {m.key().decode()} {(m.value() or b'').decode()}"
                records.append(text + "".join(f" {k}={v.decode()}" for k, v in m.headers() or []))
            elif m.error().code() != KafkaError._PARTITION_EOF:
                raise KafkaException(m.error())
            elif len(records) >= int(count):
                return records


driver = Driver(sys.argv[1])
for line in sys.stdin:
    command, *arguments = line.split()
    try:
        answer = getattr(driver, command)(*arguments) or ["ok"]
    except KafkaException as e:
        answer = [f"failed {e}"]
    print("\t".join(answer), flush=True)
