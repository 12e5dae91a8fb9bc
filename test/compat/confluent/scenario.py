"""Test program for confluent-kafka for Python. It checks that every record it reads matches the one it sent."""
import sys
import threading
import time

from confluent_kafka import Consumer, KafkaError, KafkaException, Producer, TopicPartition, OFFSET_BEGINNING
from confluent_kafka.admin import (AdminClient, AlterConfigOpType, ConfigEntry, ConfigResource, NewPartitions, NewTopic,
                                   OffsetSpec, ResourceType)

BOOTSTRAP = sys.argv[1]
RECORDS = 1000
CONF = {"bootstrap.servers": BOOTSTRAP}


def step(name):
    print("---", name, flush=True)


def equal(got, want, what="value"):
    assert got == want, f"{what}: got {got!r}, want {want!r}"


def expect_error(code, future):
    try:
        future.result()
    except KafkaException as e:
        equal(e.args[0].code(), code, "error code")
        return
    raise AssertionError(f"the request succeeded, want error {code}")


def wait(futures):
    return {k: f.result() for k, f in futures.items()}


def until(what, condition):
    deadline = time.time() + 30
    while not condition():
        assert time.time() < deadline, f"timed out waiting until {what}"
        time.sleep(0.05)


admin = AdminClient(CONF)


def create(topic, partitions, **config):
    wait(admin.create_topics([NewTopic(topic, partitions, 1, config=config)]))


def topics():
    step("topics and their configurations")
    create("topics", 3, **{"retention.ms": "60000"})
    expect_error(KafkaError.TOPIC_ALREADY_EXISTS, admin.create_topics([NewTopic("topics", 3, 1)])["topics"])
    expect_error(KafkaError.INVALID_REPLICATION_FACTOR, admin.create_topics([NewTopic("wide", 3, 3)])["wide"])
    meta = admin.list_topics()
    equal(list(meta.topics), ["topics"])
    equal(len(meta.topics["topics"].partitions), 3)
    equal(meta.topics["topics"].partitions[0].leader, 0)
    wait(admin.create_partitions([NewPartitions("topics", 5)]))
    # Kafka responds before the change has reached all nodes.
    until("the topic has five partitions", lambda: len(admin.list_topics("topics").topics["topics"].partitions) == 5)
    resource = ConfigResource(ResourceType.TOPIC, "topics", incremental_configs=[
        ConfigEntry("max.message.bytes", "5000", incremental_operation=AlterConfigOpType.SET),
        ConfigEntry("cleanup.policy", "compact", incremental_operation=AlterConfigOpType.APPEND)])
    wait(admin.incremental_alter_configs([resource]))

    def configs():
        return list(wait(admin.describe_configs([ConfigResource(ResourceType.TOPIC, "topics")])).values())[0]

    until("the configuration has changed", lambda: configs()["max.message.bytes"].value == "5000")
    changed = configs()
    equal(changed["cleanup.policy"].value, "delete,compact")
    equal(changed["retention.ms"].value, "60000")
    assert changed["segment.bytes"].is_default
    cluster = admin.describe_cluster().result()
    equal(len(cluster.nodes), 1)
    wait(admin.delete_topics(["topics"]))
    until("the topic is deleted", lambda: not admin.list_topics().topics)


def produce(topic, records, **conf):
    errors = []
    offsets = {}

    def delivered(error, message):
        if error:
            errors.append(error)
        else:
            offsets[message.key()] = message.offset()

    p = Producer({**CONF, **conf})
    for record in records:
        while True:
            try:
                p.produce(topic, on_delivery=delivered, **record)
                break
            except BufferError:
                p.poll(0.1)
    equal(p.flush(30), 0, "records that were not sent")
    equal(errors, [])
    return offsets


def read(topic, partitions, n):
    c = Consumer({**CONF, "group.id": "unused", "enable.partition.eof": True})
    c.assign([TopicPartition(topic, p, OFFSET_BEGINNING) for p in range(partitions)])
    records, ends = [], set()
    deadline = time.time() + 30
    while len(ends) < partitions and time.time() < deadline:
        m = c.poll(1)
        if m is None:
            continue
        if m.error():
            equal(m.error().code(), KafkaError._PARTITION_EOF)
            ends.add(m.partition())
        else:
            records.append(m)
    c.close()
    equal(len(records), n, "records of " + topic)
    return records


def codec(name):
    step("codec " + name)
    topic = "codec-" + name
    create(topic, 3)
    produce(topic, [dict(key=f"k{i}", value=f"value {i}" + " " * (i % 50), partition=i % 3, timestamp=1000 + i,
                         headers=[("n", str(i)), ("null", None)]) for i in range(RECORDS)],
            **{"compression.type": name, "linger.ms": 5})
    for m in read(topic, 3, RECORDS):
        i = m.offset() * 3 + m.partition()
        equal(m.key(), b"k%d" % i)
        equal(m.value(), b"value %d" % i + b" " * (i % 50))
        equal(m.timestamp()[1], 1000 + i)
        equal(m.headers(), [("n", b"%d" % i), ("null", None)])


def idempotent():
    step("idempotent producer")
    create("once", 1)
    produce("once", [dict(value=str(i)) for i in range(20 * RECORDS)], **{"enable.idempotence": True, "linger.ms": 0})
    equal([m.value() for m in read("once", 1, 20 * RECORDS)], [b"%d" % i for i in range(20 * RECORDS)])


def by_time():
    step("offsets by timestamp, record deletion")
    create("times", 1)
    base = int(time.time() * 1000) - 1_000_000
    produce("times", [dict(value=str(i), timestamp=base + 10 * i) for i in range(RECORDS)], **{"compression.type": "lz4"})
    c = Consumer({**CONF, "group.id": "unused"})
    for i in (0, 1, 499, 999):
        equal(c.offsets_for_times([TopicPartition("times", 0, base + 10 * i - 5)])[0].offset, i)
    equal(c.get_watermark_offsets(TopicPartition("times", 0)), (0, RECORDS))
    tp = TopicPartition("times", 0)
    equal(wait(admin.list_offsets({tp: OffsetSpec.max_timestamp()}))[tp].offset, RECORDS - 1)
    equal(wait(admin.delete_records([TopicPartition("times", 0, 10)]))[tp].low_watermark, 10)
    equal(wait(admin.list_offsets({tp: OffsetSpec.earliest()}))[tp].offset, 10)
    c.close()
    equal(read("times", 1, RECORDS - 10)[0].value(), b"10")


def protocol(strategy):
    """Returns a member's settings. Only the "uniform" strategy uses the consumer protocol (KIP-848)."""
    if strategy == "uniform":
        return {"group.protocol": "consumer", "group.remote.assignor": strategy}
    return {"partition.assignment.strategy": strategy, "heartbeat.interval.ms": 300}


class Member(threading.Thread):
    def __init__(self, name, group, topic, strategy, seen):
        super().__init__(daemon=True, name=name)
        self.seen, self.has, self.stop = seen, set(), False
        self.consumer = Consumer({**CONF, "group.id": group, "auto.offset.reset": "earliest", "enable.auto.commit": False,
                                  **protocol(strategy)})
        self.consumer.subscribe([topic])
        self.start()

    def run(self):
        while not self.stop:
            m = self.consumer.poll(0.1)
            if m is not None and not m.error():
                self.consumer.commit(m, asynchronous=False)
                self.seen.setdefault(m.value(), []).append((self.name, m.partition(), m.offset(), time.time()))
            self.has = {tp.partition for tp in self.consumer.assignment()}
        self.consumer.close()

    def shut_down(self):
        self.stop = True
        self.join()


def group(strategy):
    step("group with two members, " + strategy)
    topic, name = "group-" + strategy, "g-" + strategy
    create(topic, 4)
    seen = {}
    one = Member("one", name, topic, strategy, seen)
    until("the first member has all partitions", lambda: len(one.has) == 4)
    two = Member("two", name, topic, strategy, seen)
    until("each member has half of the partitions", lambda: len(one.has) == 2 and len(two.has) == 2 and len(one.has | two.has) == 4)
    produce(topic, [dict(value=str(i), partition=i % 4) for i in range(RECORDS)])
    until("all records are read", lambda: len(seen) == RECORDS)
    described = wait(admin.describe_consumer_groups([name]))[name]
    equal(described.state.name, "STABLE")
    equal(described.partition_assignor, strategy)
    equal(len(described.members), 2)
    expect_error(KafkaError.NON_EMPTY_GROUP, admin.delete_consumer_groups([name])[name])
    two.shut_down()
    until("the first member has all partitions again", lambda: len(one.has) == 4)
    produce(topic, [dict(value=str(i), partition=i % 4) for i in range(RECORDS, 2 * RECORDS)])
    until("all records are read", lambda: len(seen) == 2 * RECORDS)
    one.shut_down()
    # If this check fails, the members, offsets and times in its output show whether the record is in the log twice or
    # was read twice.
    equal({value: by for value, by in seen.items() if len(by) > 1}, {}, "duplicate reads")
    c = Consumer({**CONF, "group.id": name})
    equal([p.offset for p in c.committed([TopicPartition(topic, p) for p in range(4)])], [RECORDS // 2] * 4)
    c.close()
    assert name in [g.group_id for g in admin.list_consumer_groups().result().valid]
    wait(admin.delete_consumer_groups([name]))
    expect_error(KafkaError.GROUP_ID_NOT_FOUND, admin.delete_consumer_groups([name])[name])


def transactions():
    step("transactions")
    create("source", 3)
    create("target", 3)
    produce("source", [dict(value=str(i), partition=i % 3) for i in range(RECORDS)])
    # Copy the records. Every third transaction is aborted, and a new producer aborts the fifth.
    conf = {**CONF, "transactional.id": "copier", "linger.ms": 1}
    producer = Producer(conf)
    producer.init_transactions(30)
    consumer = Consumer({**CONF, "group.id": "copier", "auto.offset.reset": "earliest", "enable.auto.commit": False,
                         "isolation.level": "read_committed"})
    consumer.assign([TopicPartition("source", p, 0) for p in range(3)])
    position, copied, n = {0: 0, 1: 0, 2: 0}, 0, 0
    while copied < RECORDS:
        n += 1
        messages = [m for m in consumer.consume(37, 5) if not m.error()]
        assert messages, f"only {copied} records"
        producer.begin_transaction()
        after = dict(position)
        for m in messages:
            producer.produce("target", m.value(), partition=m.partition())
            after[m.partition()] = m.offset() + 1
        producer.send_offsets_to_transaction([TopicPartition("source", p, o) for p, o in after.items()],
                                             consumer.consumer_group_metadata())
        if n % 3 and n != 5:
            producer.commit_transaction()
            position, copied = after, copied + len(messages)
            continue
        if n % 3 == 0:
            producer.abort_transaction()
        else:
            producer.flush()
            successor = Producer(conf)
            successor.init_transactions(30)  # aborts the transaction
            try:
                producer.commit_transaction()
                raise AssertionError("the fenced producer committed")
            except KafkaException as e:
                assert e.args[0].fatal(), e
                equal(e.args[0].code(), KafkaError._FENCED)
            producer = successor
        for tp in consumer.committed([TopicPartition("source", p) for p in range(3)]):
            equal(max(tp.offset, 0), position[tp.partition], "committed offset")
            consumer.seek(TopicPartition("source", tp.partition, position[tp.partition]))
    equal([tp.offset for tp in consumer.committed([TopicPartition("source", p) for p in range(3)])], [334, 333, 333])
    consumer.close()
    got = [(m.partition(), m.value()) for m in sorted(read("target", 3, RECORDS), key=lambda m: m.offset())]
    for p in range(3):
        equal([v for q, v in got if q == p], [b"%d" % i for i in range(p, RECORDS, 3)])


topics()
for one in ("none", "gzip", "snappy", "lz4", "zstd"):
    codec(one)
idempotent()
by_time()
group("range")
group("cooperative-sticky")
group("uniform")
transactions()
print("passed")
