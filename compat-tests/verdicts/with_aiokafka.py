"""Naive programs for aiokafka. See compat/suites/verdicts for the rules."""

from aiokafka import AIOKafkaConsumer, AIOKafkaProducer
from aiokafka.admin import AIOKafkaAdminClient, NewTopic
from naive import BOOTSTRAP, NAME, main, program, received

GROUP = {"bootstrap_servers": BOOTSTRAP, "group_id": NAME, "auto_offset_reset": "earliest"}


async def produce() -> None:
    async with AIOKafkaProducer(bootstrap_servers=BOOTSTRAP) as producer:
        await producer.send_and_wait(NAME, b"hello")


@program
async def first_group() -> None:
    async with AIOKafkaConsumer("orders", **GROUP) as consumer:
        received((await consumer.getone()).value)


@program
async def offsets_of_new_group() -> None:
    admin = AIOKafkaAdminClient(bootstrap_servers=BOOTSTRAP)
    await admin.start()
    assert not await admin.list_consumer_group_offsets(NAME), "a new group has offsets"
    await admin.close()


@program
async def first_transaction() -> None:
    async with AIOKafkaProducer(bootstrap_servers=BOOTSTRAP, transactional_id=NAME) as producer:
        for _ in range(2):
            async with producer.transaction():
                await producer.send_and_wait("events", b"hello")


@program
async def produce_to_missing_topic() -> None:
    await produce()


@program
async def subscribe_to_missing_topic() -> None:
    async with AIOKafkaConsumer(NAME, **GROUP) as consumer:
        await produce()
        received((await consumer.getone()).value)


@program
async def create_then_list() -> None:
    admin = AIOKafkaAdminClient(bootstrap_servers=BOOTSTRAP)
    await admin.start()
    await admin.create_topics([NewTopic(NAME, 1, 1)])
    assert NAME in await admin.list_topics(), "the new topic is not listed"
    await admin.close()


main()
