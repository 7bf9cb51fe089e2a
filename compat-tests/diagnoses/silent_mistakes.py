"""Usage: silent_mistakes.py NAME. Makes one mistake that raises no error, and then exits like a failed test.

By default the clients keep librdkafka's default client id, so the broker cannot tell them apart by it.
"""

import contextlib
import json
import os
import sys
import time
from typing import Any
from urllib.error import HTTPError
from urllib.request import ProxyHandler, Request, build_opener

from confluent_kafka import (
    OFFSET_END,
    Consumer,
    KafkaError,
    Message,
    Producer,
    ShareConsumer,
    TopicPartition,
)
from confluent_kafka.admin import AdminClient, AlterConfigOpType, ConfigEntry, ConfigResource, NewTopic

# It differs from Python's exit code after an exception.
FAILED = 3
TOPIC, GROUP, PARTITIONS, RECORDS = "orders", "billing", 2, 6
BROKER: dict[str, Any] = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]}
DEADLINE = time.monotonic() + 120


def send(producer: Producer, topic: str = TOPIC, timestamp: int = 0) -> Producer:
    producer.list_topics(topic)
    for number in range(RECORDS):
        producer.produce(topic, b"order", partition=number % PARTITIONS, timestamp=timestamp)
    return producer


def write(topic: str = TOPIC, timestamp: int = 0) -> None:
    send(Producer(BROKER), topic, timestamp).flush()


def consumer(settings: dict[str, Any] | None = None) -> Consumer:
    quick = {"enable.partition.eof": True, "fetch.wait.max.ms": 50, "heartbeat.interval.ms": 200}
    return Consumer({**BROKER, **quick, "group.id": GROUP, "auto.offset.reset": "earliest", **(settings or {})})


def member(settings: dict[str, Any] | None = None) -> Consumer:
    joining = consumer(settings)
    joining.subscribe([TOPIC])
    return joining


def poll(reader: Consumer) -> Message | None:
    assert time.monotonic() < DEADLINE
    return reader.poll(0.05)


def read(reader: Consumer, partitions: int = PARTITIONS, records_min: int = 0) -> list[Message]:
    """Reads until the consumer has reached the end of that many partitions."""
    records: list[Message] = []
    ended: set[int | None] = set()
    while len(ended) < partitions or len(records) < records_min:
        if (message := poll(reader)) is None:
            continue
        if (error := message.error()) is None:
            records.append(message)
        elif error.code() == KafkaError._PARTITION_EOF:
            ended.add(message.partition())
    return records


def expect(count: int, reader: Consumer, partitions: int = PARTITIONS) -> None:
    assert len(read(reader, partitions, count)) == count
    reader.close()


def reused_group() -> None:
    write()
    expect(RECORDS, member())
    expect(0, member())


def no_group_at_end() -> None:
    write()
    reader = consumer()
    reader.assign([TopicPartition(TOPIC, index, OFFSET_END) for index in range(PARTITIONS)])
    expect(0, reader)


def topic_prefix() -> None:
    write(f"dev.{TOPIC}")
    expect(0, member())


def never_flushed(client_id: str = "rdkafka") -> None:
    producer = send(Producer({**BROKER, "client.id": client_id, "linger.ms": 200_000}))
    expect(0, member())
    assert len(producer) == RECORDS


def never_flushed_with_own_id() -> None:
    never_flushed("shop")


def shared_group() -> None:
    services = [member(), member()]
    while any(len(service.assignment()) != 1 for service in services):
        for service in services:
            poll(service)
    write()
    for service in services:
        read(service, 0, RECORDS // 2)
        service.commit(asynchronous=False)


def commits_own_offset() -> None:
    write()
    reader = member({"enable.auto.commit": False})
    for record in read(reader):
        reader.commit(offsets=[TopicPartition(TOPIC, record.partition(), record.offset())], asynchronous=False)
    reader.close()


def never_commits() -> None:
    write()
    expect(RECORDS, member({"enable.auto.commit": False}))


def members_with_own_offsets() -> None:
    """These members never ask for their committed offsets."""
    write()
    starts = [TopicPartition(TOPIC, index, 0) for index in range(PARTITIONS)]
    for protocol in ("classic", "consumer"):
        reader = Consumer({**BROKER, "group.id": protocol, "group.protocol": protocol, "enable.partition.eof": True})
        assign = Consumer.assign if protocol == "classic" else Consumer.incremental_assign
        reader.subscribe([TOPIC], on_assign=lambda it, given, assign=assign: assign(it, starts if given else []))
        expect(RECORDS, reader)


def only_partition_0() -> None:
    write()
    reader = consumer()
    # Without an offset, librdkafka can stall if a new cluster responds to its OffsetFetch with NOT_COORDINATOR.
    reader.assign([TopicPartition(TOPIC, 0, 0)])
    expect(RECORDS // PARTITIONS, reader, 1)


def in_transaction() -> Producer:
    producer = Producer({**BROKER, "transactional.id": "checkout"})
    producer.init_transactions()
    producer.begin_transaction()
    return producer


def reads_aborted() -> None:
    producer = send(in_transaction())
    producer.flush()
    producer.abort_transaction()
    # The next producer has to wait for the markers.
    in_transaction()
    expect(RECORDS, member({"isolation.level": "read_uncommitted"}))


def timestamps_in_seconds() -> None:
    write(timestamp=int(time.time()))
    expect(RECORDS, member())


def correct_with_cleanup() -> None:
    producer = send(in_transaction())
    producer.commit_transaction()
    reader = member({"enable.auto.commit": False})
    read(reader, records_min=RECORDS)
    producer.begin_transaction()
    producer.send_offsets_to_transaction(reader.position(reader.assignment()), reader.consumer_group_metadata())
    producer.commit_transaction()
    in_transaction()
    reader.close()
    admin = AdminClient(BROKER)
    admin.delete_consumer_groups([GROUP])[GROUP].result()
    admin.delete_topics([TOPIC])[TOPIC].result()


def share_group() -> None:
    admin = AdminClient(BROKER)
    earliest = ConfigEntry("share.auto.offset.reset", "earliest", incremental_operation=AlterConfigOpType.SET)
    group = ConfigResource("group", GROUP, incremental_configs=[earliest])
    admin.incremental_alter_configs([group])[group].result()
    write()
    reader = ShareConsumer({**BROKER, "group.id": GROUP})
    reader.subscribe([TOPIC])
    count = 0
    while count < RECORDS:
        assert time.monotonic() < DEADLINE
        count += len(reader.poll(0.05))
    reader.commit_sync()
    reader.close()


def hundred_topics() -> None:
    only_partition_0()
    admin, producer = AdminClient(BROKER), Producer(BROKER)
    for topic, created in admin.create_topics([NewTopic(f"other-{number}") for number in range(99)]).items():
        created.result()
        send(producer, topic)
    producer.flush()


def gives_up_before_assignment() -> None:
    write("auto-created")
    reader, admin = member(), AdminClient(BROKER)
    while GROUP not in [it.group_id for it in admin.list_consumer_groups().result().valid]:
        poll(reader)
    # Closing the consumer would wait for its JoinGroup response.
    os._exit(FAILED)


def swallows_rejected_schema() -> None:
    subject = f"{os.environ['SCHEMA_REGISTRY_URL'].split(',')[0]}/subjects/{TOPIC}-value"
    for path, avro_type in (("", "int"), ("/versions", "int"), ("/versions", "string")):
        body = json.dumps({"schema": json.dumps(avro_type)}).encode()
        request = Request(subject + path, body, {"Content-Type": "application/json"})
        with contextlib.suppress(HTTPError):
            build_opener(ProxyHandler({})).open(request, timeout=120).close()


def no_client() -> None:
    """The application has the address of another broker."""


if __name__ == "__main__":
    globals()[sys.argv[1]]()
    sys.exit(FAILED)
