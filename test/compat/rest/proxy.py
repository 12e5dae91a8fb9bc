"""Writes records through the REST Proxy v2 API, and reads them with two successive consumers in the same group."""
import asyncio, base64, sys

from kafka_bridge_client import KafkaBridgeConsumer, KafkaBridgeProducer

url = sys.argv[1]
producer = KafkaBridgeProducer(url, timeout=30)


async def copy(numbers):
    assert producer.sends("orders", [{"key": f"key {n}", "value": b"\xff%d" % n} for n in numbers], binary=True)
    consumer = KafkaBridgeConsumer("orders", bootstrap_server=url + "/", group_id="billing", consumer_name="one", auto_offset_reset="earliest",
                                   enable_auto_commit=False, sleep_interval_seconds=0, proxy="confluent")
    got = []
    async with consumer:
        while len(got) < len(numbers):
            got += await consumer.poll_records(max_bytes=500, timeout=1000)
        await consumer.commit()
    got = sorted((base64.b64decode(r["key"]), base64.b64decode(r["value"])) for r in got)
    assert got == sorted((b"key %d" % n, b"\xff%d" % n) for n in numbers), got


asyncio.run(copy(range(200)))
asyncio.run(copy(range(200, 300)))
