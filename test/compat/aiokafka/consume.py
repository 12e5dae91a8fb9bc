"""The driver for aiokafka. ../old/cases.sh describes its only command, consume."""

import asyncio
import os
import sys

from aiokafka import AIOKafkaConsumer


async def consume(topic: str, count: int) -> None:
    servers = os.environ["BOOTSTRAP"]
    async with AIOKafkaConsumer(topic, bootstrap_servers=servers, group_id=topic, auto_offset_reset="earliest") as consumer:
        for _ in range(count):
            record = await consumer.getone()
            print(record.offset, record.timestamp, (record.value or b"").decode())


asyncio.run(consume(sys.argv[2], int(sys.argv[3])))
