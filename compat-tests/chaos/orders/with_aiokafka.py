"""The order service with aiokafka."""

import asyncio

from aiokafka import AIOKafkaConsumer, AIOKafkaProducer, TopicPartition
from service import BATCHES, BOOTSTRAP, PARTITIONS, POLL_MS, Handler, log, main


async def write() -> None:
    async with AIOKafkaProducer(bootstrap_servers=BOOTSTRAP) as producer:
        for batch in BATCHES:
            await asyncio.gather(*[await producer.send("orders", b"%d" % order, b"%d" % order) for order in batch])


async def consume(handler: Handler) -> None:
    async with AIOKafkaConsumer(
        "orders", bootstrap_servers=BOOTSTRAP, group_id=handler.group, auto_offset_reset="earliest"
    ) as consumer:
        while not handler.is_done():
            for records in (await consumer.getmany(timeout_ms=POLL_MS)).values():
                for record in records:
                    handler.process(record.partition, record.offset, record.value)
        log("stopping the consumer")


async def transact() -> None:
    async with AIOKafkaProducer(bootstrap_servers=BOOTSTRAP, transactional_id="copier") as producer:
        for batch in BATCHES:
            async with producer.transaction():
                for order in batch:
                    await producer.send("results", b"%d" % order, partition=order % PARTITIONS)
                await producer.send_offsets_to_transaction({TopicPartition("orders", 0): batch.stop}, "copier")


main(
    lambda handler: asyncio.run(consume(handler)),
    write=lambda: asyncio.run(write()),
    transact=lambda: asyncio.run(transact()),
)
