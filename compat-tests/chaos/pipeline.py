"""A correct pipeline with librdkafka. The argument is the group protocol: classic or consumer."""

import faulthandler
import os
import sys
from collections.abc import Callable
from contextlib import closing
from datetime import UTC, datetime

from confluent_kafka import Consumer, KafkaError, KafkaException, Message, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

RECORDS, PARTITIONS, BATCH, DEADLINE_SECONDS, POLL_SECONDS = 50, 3, 10, 240, 0.3
INPUT, OUTPUT, END = "orders", "results", -1
BROKER = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]}
IDEMPOTENT = {**BROKER, "enable.idempotence": True}
# The values of each partition.
Values = list[list[int]]
WANTED = [list(range(partition, RECORDS, PARTITIONS)) for partition in range(PARTITIONS)]


def main(protocol: str) -> None:
    prepare(Producer(IDEMPOTENT))
    expect("processed", consume(protocol))
    copy(protocol)
    expect("copied", read(OUTPUT))


def log(text: str) -> None:
    print(datetime.now(UTC).isoformat(), text, file=sys.stderr)


def expect(what: str, found: Values) -> None:
    if found != WANTED:
        sys.exit(f"The {what} records are {found} instead of {WANTED}.")


def prepare(producer: Producer) -> None:
    """Sets the deadline, creates the topics and writes the input."""
    faulthandler.dump_traceback_later(DEADLINE_SECONDS, exit=True)
    log("creating topics")
    admin = AdminClient(BROKER)
    for topic in (INPUT, OUTPUT):
        # The admin client leaves retries to the application.
        while error := admin.create_topics([NewTopic(topic, PARTITIONS)])[topic].exception():
            if error.args[0].code() == KafkaError.TOPIC_ALREADY_EXISTS:
                break
            if error.args[0].code() not in (KafkaError._TRANSPORT, KafkaError.NOT_CONTROLLER):
                raise error
    log("producing")
    for first in range(0, RECORDS, BATCH):
        send(producer, INPUT, [(number % PARTITIONS, number) for number in range(first, first + BATCH)])


def send(producer: Producer, topic: str, records: list[tuple[int, int]]) -> None:
    errors = []
    for partition, number in records:
        producer.produce(topic, str(number), partition=partition, on_delivery=lambda error, _: errors.append(error))
    producer.flush()
    if any(errors):
        sys.exit(f"Records were not written to {topic}: {errors}.")


def consume(protocol: str) -> Values:
    """Processes at least once. It deduplicates by offset, so a record that was written twice still fails the test."""
    log("consuming")
    values: list[dict[int, int]] = [{} for _ in range(PARTITIONS)]
    with closing(new_consumer("billing", protocol)) as consumer:
        consumer.subscribe([INPUT])
        while not caught_up(consumer):
            if record := poll(consumer):
                values[record.partition()].setdefault(record.offset(), int(record.value()))
            commit(consumer)
    return [list(by_offset.values()) for by_offset in values]


def copy(protocol: str) -> None:
    log("copying in transactions")
    producer = Producer({**BROKER, "transactional.id": "copier"})
    retry(producer.init_transactions)
    offsets: dict[int, int] = {}
    with closing(new_consumer("copier", protocol)) as consumer:
        consumer.subscribe([INPUT])
        while sum(offsets.values()) < RECORDS:
            if not (record := poll(consumer)):
                continue
            partition, offset = record.partition(), record.offset()
            producer.begin_transaction()
            try:
                producer.produce(OUTPUT, record.value(), partition=partition)
                position = [TopicPartition(INPUT, partition, offset + 1)]
                retry(producer.send_offsets_to_transaction, position, consumer.consumer_group_metadata())
                retry(producer.commit_transaction)
                offsets[partition] = offset + 1
            except KafkaException as error:
                if not error.args[0].txn_requires_abort():
                    raise
                log(f"Aborting the transaction: {error}")
                retry(producer.abort_transaction)
                consumer.seek(TopicPartition(INPUT, partition, offset))


def retry(call: Callable[..., None], *arguments: object) -> None:
    while True:
        try:
            return call(*arguments)
        except KafkaException as error:
            if not error.args[0].retriable():
                raise
            log(f"Retrying {call.__name__}: {error}")


def read(topic: str) -> Values:
    """Returns the committed values. An END record is appended first, so that a trailing duplicate is read too."""
    log(f"reading {topic}")
    send(Producer(IDEMPOTENT), topic, [(partition, END) for partition in range(PARTITIONS)])
    values: Values = [[] for _ in range(PARTITIONS)]
    with closing(new_consumer("reader", "classic")) as consumer:
        consumer.assign([TopicPartition(topic, partition, 0) for partition in range(PARTITIONS)])
        while not all(END in numbers for numbers in values):
            if record := poll(consumer):
                values[record.partition()].append(int(record.value()))
    return [numbers[:-1] for numbers in values]


def new_consumer(group: str, protocol: str) -> Consumer:
    """In librdkafka, read_committed is the default."""
    offsets = {"auto.offset.reset": "earliest", "enable.auto.commit": False}
    return Consumer({**BROKER, **offsets, "group.id": group, "group.protocol": protocol})


def poll(consumer: Consumer) -> Message | None:
    record = consumer.poll(POLL_SECONDS)
    if record is None or not record.error():
        return record
    if record.error().fatal():
        raise KafkaException(record.error())
    log(f"Polling continues after an error: {record.error()}")
    return None


def commit(consumer: Consumer) -> bool:
    try:
        consumer.commit(asynchronous=False)
    except KafkaException as error:
        if error.args[0].code() != KafkaError._NO_OFFSET:
            log(f"The commit failed, and polling continues: {error}")
        return False
    return True


def caught_up(consumer: Consumer) -> bool:
    """Asks the broker, because a commit that failed may have been stored."""
    try:
        offsets = consumer.committed([TopicPartition(INPUT, partition) for partition in range(PARTITIONS)])
    except KafkaException as error:
        log(f"Cannot read the committed offsets yet: {error}")
        return False
    return all(each.offset >= len(WANTED[each.partition]) for each in offsets)


if __name__ == "__main__":
    main(sys.argv[1])
