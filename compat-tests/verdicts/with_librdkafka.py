"""Naive programs for librdkafka, through confluent-kafka. See compat/suites/verdicts for the rules."""

import time
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from confluent_kafka import Consumer, ConsumerGroupTopicPartitions, KafkaException, Producer, TopicPartition, admin
from naive import BOOTSTRAP, NAME, main, program, received

CONFIG = {"bootstrap.servers": BOOTSTRAP}


def create_topic(partitions: int = 1) -> Any:
    client = admin.AdminClient(CONFIG)
    client.create_topics([admin.NewTopic(NAME, partitions, 1)])[NAME].result()
    return client


def new_consumer(settings: dict[str, str] | None = None) -> Any:
    return Consumer({**CONFIG, "group.id": NAME, "auto.offset.reset": "earliest", **(settings or {})})


def produce(partition: int = -1) -> None:
    errors = []
    producer = Producer(CONFIG)
    producer.produce(NAME, b"hello", partition=partition, on_delivery=lambda error, _: errors.append(error))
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
def poll_once_after_assign() -> None:
    consumer = new_consumer()
    consumer.assign([TopicPartition("orders", 0)])
    assert consumer.poll(1.0), "the poll returned no record"
    consumer.close()


@program
def poll_once_with_consumer_protocol() -> None:
    consumer = new_consumer({"group.protocol": "consumer"})
    consumer.subscribe(["orders"])
    assert consumer.poll(1.0), "the poll returned no record"
    consumer.close()


@program
def committed_within_a_second() -> None:
    consumer = new_consumer()
    assert consumer.committed([TopicPartition("orders", 0)], timeout=1)[0].offset < 0, "a new group has an offset"
    consumer.close()


@program
def seek_after_one_poll() -> None:
    consumer = new_consumer()
    consumer.subscribe(["orders"])
    consumer.poll(1.0)
    assert consumer.assignment(), "there is no partition to seek in"
    consumer.seek(TopicPartition("orders", 0, 0))
    consumer.close()


@program
def latest_after_a_sleep() -> None:
    create_topic()
    consumer = new_consumer({"auto.offset.reset": "latest"})
    consumer.subscribe([NAME])
    with ThreadPoolExecutor() as service:
        message = service.submit(consumer.poll, 6.0)
        time.sleep(2)
        produce()
    assert message.result(), "the record was skipped"
    consumer.close()


@program
def workers_share_records() -> None:
    def work(start_seconds: float) -> list[object]:
        time.sleep(start_seconds)
        consumer, mine = new_consumer(), list[object]()
        consumer.subscribe([NAME])
        while len(done) < 2:
            if message := consumer.poll(0.1):
                mine.append(message)
                done.append(message)
        consumer.close()
        return mine

    create_topic(2)
    produce(0)
    produce(1)
    done: list[object] = []
    with ThreadPoolExecutor() as workers:
        assert all(workers.map(work, [0, 0.3])), "one worker got all records"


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
def offsets_are_sorted() -> None:
    client, consumer = create_topic(6), new_consumer()
    produce()
    consumer.commit(offsets=[TopicPartition(NAME, index, 0) for index in range(6)], asynchronous=False)
    listed = client.list_consumer_group_offsets([ConsumerGroupTopicPartitions(NAME)])[NAME].result()
    assert [it.partition for it in listed.topic_partitions] == list(range(6)), "the partitions are not sorted"


@program
def create_with_schema_validation() -> None:
    client = admin.AdminClient(CONFIG)
    topic = admin.NewTopic(NAME, 1, 1, config={"confluent.value.schema.validation": "true"})
    failure = client.create_topics([topic])[NAME].exception()
    assert not failure, failure.args[0].name()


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
