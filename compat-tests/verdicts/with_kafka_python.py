"""Naive programs for kafka-python. See compat/suites/verdicts for the rules."""

from kafka.admin import KafkaAdminClient
from kafka.consumer import KafkaConsumer
from kafka.producer import KafkaProducer
from naive import BOOTSTRAP, NAME, main, program, received


def produce() -> None:
    producer = KafkaProducer(bootstrap_servers=BOOTSTRAP)
    producer.send(NAME, b"hello").get(timeout=60)
    producer.close()


def list_offsets() -> None:
    admin = KafkaAdminClient(bootstrap_servers=BOOTSTRAP)
    assert not admin.list_group_offsets([NAME])[NAME], "a new group has offsets"


@program
def first_group() -> None:
    consumer = KafkaConsumer("orders", bootstrap_servers=BOOTSTRAP, group_id=NAME, auto_offset_reset="earliest")
    received(next(consumer).value)
    consumer.close()


@program
def first_group_offsets() -> None:
    list_offsets()


@program
def offsets_of_new_group() -> None:
    list_offsets()


@program
def read_until_idle() -> None:
    group = {"group_id": NAME, "auto_offset_reset": "earliest"}
    consumer = KafkaConsumer("orders", bootstrap_servers=BOOTSTRAP, consumer_timeout_ms=2000, **group)
    assert list(consumer), "the job read nothing"
    consumer.close()


@program
def produce_to_missing_topic() -> None:
    produce()


@program
def partitions_of_missing_topic() -> None:
    consumer = KafkaConsumer(bootstrap_servers=BOOTSTRAP)
    assert consumer.partitions_for_topic(NAME), "the topic has no partitions"


@program
def create_then_produce() -> None:
    KafkaAdminClient(bootstrap_servers=BOOTSTRAP).create_topics([NAME])
    produce()


@program
def delete_then_create() -> None:
    admin = KafkaAdminClient(bootstrap_servers=BOOTSTRAP)
    admin.create_topics([NAME])
    admin.delete_topics([NAME])
    admin.create_topics([NAME])


main()
