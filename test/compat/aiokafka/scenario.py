"""Test program for aiokafka. It checks that every record it reads matches the one it sent."""
import asyncio
import sys
import time

from aiokafka import AIOKafkaConsumer, AIOKafkaProducer, TopicPartition
from aiokafka.admin import AIOKafkaAdminClient, NewPartitions, NewTopic, RecordsToDelete
from aiokafka.admin.config_resource import ConfigResource, ConfigResourceType
from aiokafka.errors import ProducerFenced

BOOTSTRAP = sys.argv[1]
RECORDS = 1000


def step(name):
    print("---", name, flush=True)


def equal(got, want, what="value"):
    assert got == want, f"{what}: got {got!r}, want {want!r}"


async def topics(admin):
    step("topics and their configurations")
    made = await admin.create_topics([NewTopic("topics", 3, 1, topic_configs={"retention.ms": "60000"})])
    equal(made.topic_errors[0][1], 0, "error")
    again = await admin.create_topics([NewTopic("topics", 3, 1)])
    equal(again.topic_errors[0][1], 36, "error")
    await admin.create_partitions({"topics": NewPartitions(5)})
    equal(await admin.list_topics(), ["topics"])
    # Kafka responds before the change has reached all nodes.
    for _ in range(100):
        partitions = (await admin.describe_topics(["topics"]))[0]["partitions"]
        if len(partitions) == 5:
            break
    equal(len(partitions), 5)
    await admin.alter_configs([ConfigResource(ConfigResourceType.TOPIC, "topics", {"max.message.bytes": "5000"})])
    for _ in range(100):
        described = str(await admin.describe_configs([ConfigResource(ConfigResourceType.TOPIC, "topics")]))
        if "'5000'" in described:
            break
    assert "'5000'" in described, described
    await admin.delete_topics(["topics"])


async def create(admin, topic, partitions):
    made = await admin.create_topics([NewTopic(topic, partitions, 1)])
    equal(made.topic_errors[0][1], 0, "error")


async def read(topic, partitions, n):
    tps = [TopicPartition(topic, p) for p in range(partitions)]
    consumer = AIOKafkaConsumer(bootstrap_servers=BOOTSTRAP, auto_offset_reset="earliest")
    await consumer.start()
    consumer.assign(tps)
    records = []
    while len(records) < n:
        batch = await asyncio.wait_for(consumer.getmany(timeout_ms=1000), 20)
        records += [m for ms in batch.values() for m in ms]
    equal(len(records), n, "records of " + topic)
    ends, starts = await consumer.end_offsets(tps), await consumer.beginning_offsets(tps)
    equal(sum(ends.values()) - sum(starts.values()), n, "offsets")
    await consumer.stop()
    return records


async def codec(admin, name):
    step(f"codec {name}")
    topic = f"codec-{name}"
    await create(admin, topic, 3)
    async with AIOKafkaProducer(bootstrap_servers=BOOTSTRAP, compression_type=name, linger_ms=5, acks="all") as producer:
        sent = [await producer.send(topic, key=b"k%d" % i, value=b"value %d" % i + b" " * (i % 50), partition=i % 3,
                                    timestamp_ms=1000 + i, headers=[("n", b"%d" % i)]) for i in range(RECORDS)]
        for i, f in enumerate(sent):
            equal((await f).offset, i // 3, "offset")
    for m in await read(topic, 3, RECORDS):
        i = m.offset * 3 + m.partition
        equal((m.key, m.value, m.timestamp), (b"k%d" % i, b"value %d" % i + b" " * (i % 50), 1000 + i))
        equal(list(m.headers), [("n", b"%d" % i)])


async def idempotent(admin):
    step("idempotent producer")
    await create(admin, "once", 1)
    async with AIOKafkaProducer(bootstrap_servers=BOOTSTRAP, enable_idempotence=True) as producer:
        for f in [await producer.send("once", b"%d" % i) for i in range(5 * RECORDS)]:
            await f
    equal([m.value for m in await read("once", 1, 5 * RECORDS)], [b"%d" % i for i in range(5 * RECORDS)])


async def by_time(admin):
    step("offsets by timestamp, record deletion")
    await create(admin, "times", 1)
    tp = TopicPartition("times", 0)
    base = int(time.time() * 1000) - 1_000_000
    # The default, acks=1, is answered before the high watermark has passed the record, and lookups stop there.
    async with AIOKafkaProducer(bootstrap_servers=BOOTSTRAP, compression_type="gzip", linger_ms=50, acks="all") as producer:
        sent = [await producer.send("times", b"%d" % i, partition=0, timestamp_ms=base + 10 * i) for i in range(RECORDS)]
        await asyncio.gather(*sent)
    consumer = AIOKafkaConsumer(bootstrap_servers=BOOTSTRAP)
    await consumer.start()
    for i in (0, 1, 499, 999):
        found = (await consumer.offsets_for_times({tp: base + 10 * i - 5}))[tp]
        equal((found.offset, found.timestamp), (i, base + 10 * i))
    await consumer.stop()
    equal((await admin.delete_records({tp: RecordsToDelete(before_offset=10)}))[tp], 10, "low watermark")
    equal((await read("times", 1, RECORDS - 10))[0].value, b"10")


class Member:
    def __init__(self, seen):
        self.seen = seen
        self.consumer = AIOKafkaConsumer("group", bootstrap_servers=BOOTSTRAP, group_id="g", auto_offset_reset="earliest",
                                         enable_auto_commit=False, heartbeat_interval_ms=300)

    async def start(self):
        await self.consumer.start()
        self.running = True
        self.task = asyncio.create_task(self.run())

    async def run(self):
        while self.running:
            for ms in (await self.consumer.getmany(timeout_ms=100)).values():
                await self.consumer.commit()
                for m in ms:
                    self.seen[m.value] = self.seen.get(m.value, 0) + 1

    async def stop(self):
        self.running = False
        await self.task
        await self.consumer.stop()

    def has(self):
        return {tp.partition for tp in self.consumer.assignment()}


async def until(what, condition):
    deadline = time.time() + 30
    while not condition():
        assert time.time() < deadline, f"timed out waiting until {what}"
        await asyncio.sleep(0.05)


async def group(admin):
    step("group with two members")
    await create(admin, "group", 4)
    seen = {}
    async with AIOKafkaProducer(bootstrap_servers=BOOTSTRAP) as producer:
        async def send(start, end):
            for i in range(start, end):
                await producer.send("group", b"%d" % i, partition=i % 4)
            await producer.flush()

        one, two = Member(seen), Member(seen)
        await one.start()
        await until("the first member has all partitions", lambda: len(one.has()) == 4)
        await two.start()
        await until("each member has half of the partitions", lambda: len(one.has()) == 2 and len(two.has()) == 2 and len(one.has() | two.has()) == 4)
        await send(0, RECORDS)
        await until("all records are read", lambda: len(seen) == RECORDS)
        described = str(await admin.describe_consumer_groups(["g"]))
        assert "Stable" in described, described
        await two.stop()
        await until("the first member has all partitions again", lambda: len(one.has()) == 4)
        await send(RECORDS, 2 * RECORDS)
        await until("all records are read", lambda: len(seen) == 2 * RECORDS)
        await one.stop()
    equal(set(seen.values()), {1}, "number of reads of each record")
    offsets = await admin.list_consumer_group_offsets("g")
    equal(sorted(o.offset for o in offsets.values()), [RECORDS // 2] * 4)
    assert ("g", "consumer") in await admin.list_consumer_groups()


async def transactions(admin):
    step("transactions")
    await create(admin, "transactions", 3)
    await create(admin, "source", 1)
    want, tp = [], TopicPartition("source", 0)
    conf = dict(bootstrap_servers=BOOTSTRAP, transactional_id="t", transaction_timeout_ms=10000)
    async with AIOKafkaProducer(**conf) as producer:
        for n in range(60):
            await producer.begin_transaction()
            values = [b"%d %d" % (n, i) for i in range(10)]
            for i, value in enumerate(values):
                await producer.send("transactions", value, partition=i % 3)
            await producer.send_offsets_to_transaction({tp: n + 1}, "t")
            if n % 3:
                await producer.commit_transaction()
                want += values
            else:
                await producer.abort_transaction()
        await producer.begin_transaction()
        await producer.send_and_wait("transactions", b"open", partition=0)
        async with AIOKafkaProducer(**conf) as successor:  # aborts the transaction
            async with successor.transaction():
                await successor.send("transactions", b"successor", partition=0)
        want.append(b"successor")
        try:
            await producer.commit_transaction()
            raise AssertionError("the fenced producer committed")
        except ProducerFenced:
            pass
    offsets = await admin.list_consumer_group_offsets("t")
    equal(offsets[tp].offset, 60, "committed offset")
    consumer = AIOKafkaConsumer(bootstrap_servers=BOOTSTRAP, isolation_level="read_committed", enable_auto_commit=False)
    await consumer.start()
    consumer.assign([TopicPartition("transactions", p) for p in range(3)])
    await consumer.seek_to_beginning()
    got, deadline = [], time.time() + 20
    while len(got) < len(want) and time.time() < deadline:
        for ms in (await consumer.getmany(timeout_ms=200)).values():
            got += [m.value for m in ms]
    for ms in (await consumer.getmany(timeout_ms=300)).values():
        got += [m.value for m in ms]
    await consumer.stop()
    equal(sorted(got), sorted(want), "committed records")


async def main():
    admin = AIOKafkaAdminClient(bootstrap_servers=BOOTSTRAP)
    await admin.start()
    await topics(admin)
    for one in (None, "gzip", "snappy", "lz4", "zstd"):
        await codec(admin, one)
    await idempotent(admin)
    await by_time(admin)
    await group(admin)
    await transactions(admin)
    await admin.close()
    print("passed")


asyncio.run(main())
