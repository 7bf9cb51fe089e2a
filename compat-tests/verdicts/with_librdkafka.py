"""Naive programs for librdkafka, through confluent-kafka. See compat/suites/verdicts for the rules."""

import time
from typing import Any

from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition, admin
from naive import BOOTSTRAP, NAME, main, program, received

CONFIG = {"bootstrap.servers": BOOTSTRAP}


def create_topic() -> Any:
    client = admin.AdminClient(CONFIG)
    client.create_topics([admin.NewTopic(NAME, 1, 1)])[NAME].result()
    return client


def new_consumer() -> Any:
    return Consumer({**CONFIG, "group.id": NAME, "auto.offset.reset": "earliest"})


def produce() -> None:
    errors = []
    producer = Producer(CONFIG)
    producer.produce(NAME, b"hello", on_delivery=lambda error, _: errors.append(error))
    producer.flush()
    if errors != [None]:
        raise KafkaException(*errors)


def consume(topic: str) -> None:
    consumer = new_consumer()
    consumer.subscribe([topic])
    message = consumer.poll()
    if message.error():
        raise KafkaException(message.error())
    received(message.value())
    consumer.close()


@program
def first_group() -> None:
    consume("orders")


@program
def poll_once() -> None:
    consumer = new_consumer()
    consumer.subscribe(["orders"])
    # Kafka delays a group's first rebalance for longer than this.
    assert consumer.poll(1.0), "the poll returned no record"
    consumer.close()


@program
def first_transaction() -> None:
    producer = Producer({**CONFIG, "transactional.id": NAME})
    producer.init_transactions()
    for _ in range(2):
        producer.begin_transaction()
        producer.produce("events", b"hello")
        producer.commit_transaction()


@program
def offsets_after_commit() -> None:
    producer, consumer = Producer({**CONFIG, "transactional.id": NAME}), new_consumer()
    producer.init_transactions()
    for count in range(1, 51):
        producer.begin_transaction()
        producer.produce(NAME, b"hello")
        producer.commit_transaction()
        _, end = consumer.get_watermark_offsets(TopicPartition(NAME, 0), timeout=60)
        # Each transaction has a record and a marker.
        assert end == 2 * count, "the commit is not visible"
    consumer.close()


@program
def produce_to_missing_topic() -> None:
    produce()


@program
def subscribe_to_missing_topic() -> None:
    consume(NAME)


@program
def list_reports_missing_topic() -> None:
    assert Producer(CONFIG).list_topics(NAME).topics[NAME].error, "the missing topic is listed without an error"


@program
def partitions_of_missing_topic() -> None:
    assert Producer(CONFIG).list_topics(NAME).topics[NAME].partitions, "the topic has no partitions"


@program
def create_then_offsets() -> None:
    consumer = new_consumer()
    create_topic()
    assert consumer.get_watermark_offsets(TopicPartition(NAME, 0), timeout=60) == (0, 0), "the topic is not empty"
    consumer.close()


@program
def create_then_list() -> None:
    assert NAME in create_topic().list_topics().topics, "the new topic is not listed"


@program
def topics_are_sorted() -> None:
    client = admin.AdminClient(CONFIG)
    words = ["audit", "customers", "invoices", "orders", "payments", "refunds", "shipments", "stock"]
    for created in client.create_topics([admin.NewTopic(f"{NAME}-{word}", 1, 1) for word in words]).values():
        created.result()
    names = list(client.list_topics().topics)
    assert names == sorted(names), "the topics are not sorted"


@program
def patient_create_then_offsets() -> None:
    consumer = new_consumer()
    create_topic()
    time.sleep(1)
    assert consumer.get_watermark_offsets(TopicPartition(NAME, 0), timeout=60) == (0, 0), "the topic is not empty"
    consumer.close()


@program
def patient_alter_then_describe() -> None:
    client = create_topic()
    entry = admin.ConfigEntry("retention.ms", "3600000", incremental_operation=admin.AlterConfigOpType.SET)
    topic = admin.ConfigResource(admin.ResourceType.TOPIC, NAME, incremental_configs=[entry])
    client.incremental_alter_configs([topic])[topic].result()
    time.sleep(1)
    assert client.describe_configs([topic])[topic].result()[entry.name].value == entry.value, "the value is old"


@program
def patient_delete_then_list() -> None:
    client = create_topic()
    client.delete_topics([NAME])[NAME].result()
    time.sleep(1)
    assert NAME not in client.list_topics().topics, "the deleted topic is still listed"


@program
def acl_create_then_describe() -> None:
    client = admin.AdminClient(CONFIG)
    resource = (admin.ResourceType.TOPIC, NAME, admin.ResourcePatternType.LITERAL)
    entry = ("User:alice", "*", admin.AclOperation.READ, admin.AclPermissionType.ALLOW)
    binding = admin.AclBinding(*resource, *entry)
    client.create_acls([binding])[binding].result()
    assert client.describe_acls(admin.AclBindingFilter(*resource, *entry)).result(), "the new ACL is not listed"


main()
