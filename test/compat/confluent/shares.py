"""Tests librdkafka's share consumer (KIP-932) through confluent-kafka for Python."""
import collections
import sys
import threading
import time

from confluent_kafka import AcknowledgeType, Producer, ShareConsumer
from confluent_kafka.admin import AdminClient, AlterConfigOpType, ConfigEntry, ConfigResource, NewTopic, ResourceType

CONF = {"bootstrap.servers": sys.argv[1]}
DELIVERY_LIMIT = 3
admin = AdminClient(CONF)


def equal(got, want):
    assert got == want, f"got {got!r}, want {want!r}"


def create(name, partitions, **config):
    """Creates a topic, and configures a share group with the same name."""
    print("---", name, flush=True)
    admin.create_topics([NewTopic(name, partitions, -1, config=config)])[name].result()
    settings = {"share.auto.offset.reset": "earliest", "share.delivery.count.limit": str(DELIVERY_LIMIT)}
    group = ConfigResource(ResourceType.GROUP, name, incremental_configs=[
        ConfigEntry(key, value, incremental_operation=AlterConfigOpType.SET) for key, value in settings.items()])
    admin.incremental_alter_configs([group])[group].result()


def produce(topic, numbers, codec="none", headers=None):
    producer = Producer({**CONF, "compression.type": codec, "batch.num.messages": 20, "enable.idempotence": True})
    for n in numbers:
        producer.produce(topic, key=str(n), value=f"value {n}" * 20, headers=headers)
    equal(producer.flush(30), 0)


def join(name, mode):
    consumer = ShareConsumer({**CONF, "group.id": name, "share.acknowledgement.mode": mode})
    consumer.subscribe([name])
    return consumer


def poll(consumer):
    """Returns the next records as (number, message) pairs."""
    records = []
    for m in consumer.poll(0.3):
        assert m.error() is None, m.error()
        equal(m.value().decode(), f"value {int(m.key())}" * 20)
        records.append((int(m.key()), m))
    return records


def commit(consumer):
    equal([e for e in consumer.commit_sync(30).values() if e is not None], [])


def receive(consumer, count, handle):
    """Passes count records to handle, and then checks that no more arrive."""
    deadline = time.time() + 60
    while count > 0:
        assert time.time() < deadline, f"{count} deliveries are missing"
        for n, m in poll(consumer):
            handle(n, m)
            count -= 1
        commit(consumer)
    equal((count, poll(consumer), poll(consumer)), (0, [], []))


def implicit():
    """Three members share one partition, and each record is delivered to exactly one member."""
    create("implicit", 1)
    codecs, got, errors = ["none", "gzip", "snappy", "lz4", "zstd"], [], []
    for i, codec in enumerate(codecs):
        produce("implicit", range(1000 * i, 1000 * (i + 1)), codec)
    total, deadline = 1000 * len(codecs), time.time() + 60

    def work():
        try:
            with join("implicit", "implicit") as consumer:
                while len(got) < total and time.time() < deadline:
                    got.extend(n for n, _ in poll(consumer))
                    commit(consumer)
        except Exception as e:
            errors.append(e)

    workers = [threading.Thread(target=work) for _ in range(3)]
    for w in workers:
        w.start()
    for w in workers:
        w.join()
    equal(errors, [])
    equal(sorted(got), list(range(total)))


def explicit():
    """Only released records are redelivered, and only up to the delivery limit."""
    create("explicit", 3)
    produce("explicit", range(90))
    answers = [AcknowledgeType.ACCEPT, AcknowledgeType.REJECT, AcknowledgeType.RELEASE]
    counts = collections.defaultdict(list)
    with join("explicit", "explicit") as consumer:
        def handle(n, m):
            counts[n].append(m.delivery_count())
            consumer.acknowledge(m, answers[n % 3])
        receive(consumer, 60 + 30 * DELIVERY_LIMIT, handle)
    equal(dict(counts), {n: list(range(1, DELIVERY_LIMIT + 1)) if n % 3 == 2 else [1] for n in range(90)})


def closing():
    """A member that closes releases the records that it has not acknowledged."""
    create("closing", 1)
    produce("closing", [0])
    with join("closing", "explicit") as consumer:
        deadline = time.time() + 60
        while not poll(consumer):
            assert time.time() < deadline, "the record is missing"
    with join("closing", "implicit") as consumer:
        receive(consumer, 1, lambda n, m: equal((n, m.delivery_count()), (0, 2)))


def timed():
    """The group gets a delayed record when it is due, and never gets an expired one."""
    create("timed", 1, **{"timed.delivery.enable": "true"})
    now, got = int(time.time() * 1000), []
    produce("timed", [0], headers={"deliver-at": str(now + 3000)})
    produce("timed", [1], headers={"expires-at": str(now - 1)})
    produce("timed", [2])
    with join("timed", "implicit") as consumer:
        receive(consumer, 2, lambda n, m: got.append((n, n != 0 or time.time() * 1000 >= now + 3000)))
    equal(sorted(got), [(0, True), (2, True)])


implicit()
explicit()
closing()
if sys.argv[2] == "gregor":
    timed()
