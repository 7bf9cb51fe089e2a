"""Produces with librdkafka, and compares what consumers receive with what was acknowledged."""

import contextlib
import itertools
import time
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from typing import Any

from confluent_kafka import Consumer, KafkaError, KafkaException, Producer, TopicPartition
from confluent_kafka.admin import AdminClient

TIMEOUT_SECONDS = 120
NUMBERS, LEDGER, STATE, TIERED = "numbers", "ledger", "state", "tiered"
Partition = tuple[str, int]
Record = tuple[bytes | None, bytes | None]
CLIENT = {"log_level": 0, "reconnect.backoff.ms": 20, "reconnect.backoff.max.ms": 200, "retry.backoff.ms": 20}
PRODUCER = {
    "enable.idempotence": True,
    # With more in flight, librdkafka can write a batch twice when leaders change, with Apache Kafka too.
    "max.in.flight": 1,
    "batch.num.messages": 6,
    "linger.ms": 1,
}
CONSUMER = {
    "enable.auto.commit": False,
    "enable.partition.eof": True,
    "auto.offset.reset": "error",
    "isolation.level": "read_committed",
    # The broker must detect corruption, because by default this client does not.
    "check.crcs": False,
    "fetch.wait.max.ms": 100,
    "fetch.error.backoff.ms": 100,
}


@dataclass
class Reading:
    records: dict[Partition, list[tuple[int, Record]]]
    unfinished: set[Partition]
    errors: set[str] = field(default_factory=set)


class Load:
    def __init__(self, bootstrap: str, numbered: list[Partition]) -> None:
        self.settings = {**CLIENT, "bootstrap.servers": bootstrap}
        self.numbered, self.numbers = numbered, itertools.count()
        self.acknowledged: dict[Partition, dict[int, Record]] = {}
        self.committed_offsets: dict[str, int] = {}

    def admin(self) -> Any:
        return AdminClient(self.settings)

    def value(self) -> bytes:
        return b"%09d " % next(self.numbers) * 20

    def write_numbers(self, count: int = 90) -> None:
        producer = Producer(self.settings | PRODUCER)
        producer.list_topics(timeout=TIMEOUT_SECONDS)
        records = [(partition, (None, self.value())) for partition in self.numbered for _ in range(count)]
        self.remember(send(producer, records))

    def write_transactions(self) -> None:
        """Commits three transactions and aborts two. A last one stays open until a new producer aborts it."""
        producer = self.fence()
        group = f"group-{next(self.numbers)}"
        with self.consumer(group) as consumer:
            for offset, outcome in enumerate(["commit", "abort", "commit", "commit", "abort", "open"], 1):
                producer.begin_transaction()
                sent = send(producer, [((LEDGER, 0), (None, self.value())) for _ in range(15)] + self.changes())
                offsets = [TopicPartition(NUMBERS, 0, offset, "padding " * 50)]
                producer.send_offsets_to_transaction(offsets, consumer.consumer_group_metadata(), TIMEOUT_SECONDS)
                if outcome == "commit":
                    producer.commit_transaction(TIMEOUT_SECONDS)
                    self.remember(sent)
                    self.committed_offsets[group] = offset
                elif outcome == "abort":
                    producer.abort_transaction(TIMEOUT_SECONDS)

    def changes(self) -> list[tuple[Partition, Record]]:
        """Returns a transaction's records for the compacted topic: new keys, and updates and deletes of older keys."""
        new = len(self.acknowledged.get((STATE, 0), {}))
        written = [(b"key %d" % max(0, new + step), self.value()) for step in (*range(10), -8, -19, -30)]
        deleted = [(b"key %d" % max(0, new + step), None) for step in (-13, -44)]
        return [((STATE, 0), record) for record in [*written, *deleted]]

    def fence(self) -> Any:
        own = {"transactional.id": "writer", "transaction.timeout.ms": 900_000}
        producer = Producer(self.settings | PRODUCER | own)
        producer.list_topics(timeout=TIMEOUT_SECONDS)
        producer.init_transactions(TIMEOUT_SECONDS)
        return producer

    def remember(self, messages: list[Any]) -> None:
        for message in messages:
            log = self.acknowledged.setdefault((message.topic(), message.partition()), {})
            assert message.offset() not in log, f"{message.topic()} gave offset {message.offset()} to a second record"
            log[message.offset()] = (message.key(), message.value())

    @contextlib.contextmanager
    def consumer(self, group: str) -> Iterator[Any]:
        with contextlib.closing(Consumer(self.settings | CONSUMER | {"group.id": group})) as consumer:
            yield consumer

    def read(self, seconds: float, partitions: list[Partition] | None = None) -> Reading:
        """Reads from offset 0 for a limited time. Whatever arrives must be correct and have no gaps."""
        partitions = partitions or list(self.acknowledged)
        reading = Reading({partition: [] for partition in partitions}, set(partitions))
        deadline = time.monotonic() + seconds
        with self.consumer("reader") as consumer:
            consumer.assign([TopicPartition(*partition, 0) for partition in partitions])
            while reading.unfinished and time.monotonic() < deadline:
                if (message := consumer.poll(0.05)) is None:
                    continue
                partition = (message.topic(), message.partition())
                if not message.error():
                    reading.records[partition].append((message.offset(), (message.key(), message.value())))
                elif message.error().code() == KafkaError._PARTITION_EOF:
                    reading.unfinished.discard(partition)
                else:
                    reading.errors.add(f"{partition}: {message.error().name()}: {message.error().str()}")
        for partition, records in reading.records.items():
            self.check(partition, records)
        return reading

    def check(self, partition: Partition, records: list[tuple[int, Record]]) -> None:
        offsets = [offset for offset, _ in records]
        assert offsets == sorted(set(offsets)), f"{partition}: offsets repeat or go back: {offsets}"
        for offset, record in records:
            wanted = self.acknowledged[partition].get(offset, "an aborted record, or none")
            assert record == wanted, f"{partition} has {record} at offset {offset}, instead of {wanted}"
        skipped = [offset for offset in self.unread(partition, records) if offset < max(offsets, default=0)]
        assert not skipped, f"{partition}: a consumer skipped {len(skipped)} records, {skipped[0]} to {skipped[-1]}"

    def unread(self, partition: Partition, records: list[tuple[int, Record]]) -> list[int]:
        """Returns the offsets that compaction must keep but that are missing from `records`.

        These include tombstones, because none expires during the suite.
        """
        log = self.acknowledged[partition]
        kept = {key or offset: offset for offset, (key, _) in sorted(log.items())}
        return sorted(set(kept.values()) - {offset for offset, _ in records})

    def lacks(self) -> str:
        """Reports records that a consumer is missing. A new leader's high watermark can lag, so callers retry."""
        reading = self.read(10)
        for partition, records in reading.records.items():
            if unread := self.unread(partition, records):
                return f"{partition} lacks {len(unread)} records from offset {unread[0]} on; errors: {reading.errors}"
        return ""

    def check_offsets(self) -> str:
        """Asserts each group's committed offset. Returns an error to retry on if a coordinator is moving or loading."""
        for group, wanted in self.committed_offsets.items():
            with self.consumer(group) as consumer:
                try:
                    [found] = consumer.committed([TopicPartition(NUMBERS, 0)], TIMEOUT_SECONDS)
                except KafkaException as error:
                    return str(error)
            if found.error:
                return str(found.error)
            assert found.offset == wanted, f"{group} has {found} instead of offset {wanted}"
        return ""


def send(producer: Any, records: Sequence[tuple[Partition, Record]]) -> list[Any]:
    reports: list[tuple[Any, Any]] = []
    for (topic, partition), (key, value) in records:
        producer.produce(topic, value, key, partition, on_delivery=lambda *report: reports.append(report))
    unsent = producer.flush(TIMEOUT_SECONDS)
    errors = {str(error) for error, _ in reports if error}
    assert not unsent and not errors, f"{unsent} records were not acknowledged; errors: {errors}"
    return [message for _, message in reports]
