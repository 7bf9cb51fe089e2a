"""Writes and reads with librdkafka from Linux. Each topic has one partition."""

import contextlib
import itertools
import threading
import time
from collections.abc import Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from typing import Any, Self

from confluent_kafka import OFFSET_BEGINNING, Consumer, Producer, TopicPartition
from confluent_kafka.admin import NewTopic

from compat.support import reader
from compat.waiting import Timeout

TIMEOUT = Timeout(90, 0.1)
QUICK_RETRIES = {"reconnect.backoff.max.ms": 200, "topic.metadata.refresh.interval.ms": 500}
KEYS = 10


class Client(reader.Client):
    def create(self, topic: str, config: Mapping[str, object] | None = None, replicas: int = 1) -> None:
        settings = {key: str(value) for key, value in (config or {}).items()}
        reader.results(self.admin.create_topics([NewTopic(topic, 1, replicas, config=settings)]))

    def delete(self, topic: str) -> None:
        reader.results(self.admin.delete_topics([topic]))

    def write(self, topic: str, values: list[str]) -> None:
        errors = []
        producer = Producer(self.settings | {"max.in.flight": 1, "batch.size": 100_000})
        for value in values:
            producer.produce(topic, value, on_delivery=lambda error, _: errors.append(error))
        assert producer.flush(TIMEOUT.seconds) == 0 and not any(errors), errors[:3]

    def read(self, topic: str) -> list[str]:
        return [(record.value or b"").decode() for record in self.records(topic)]

    def round_trip(self, topic: str = "orders") -> None:
        self.create(topic)
        self.write(topic, ["first", "second"])
        assert self.read(topic) == ["first", "second"]


class Load:
    """Keeps a producer and a consumer busy on a topic, during a `with` block. The consumer often starts over."""

    def __init__(self, client: Client, topic: str, *, idempotent: bool = True) -> None:
        self.client, self.topic, self.idempotent = client, topic, idempotent
        self.acknowledged: list[str] = []
        self.consumed = 0
        self.stopping = threading.Event()

    def __enter__(self) -> Self:
        self.pool = ThreadPoolExecutor()
        self.tasks = [self.pool.submit(self.produce), self.pool.submit(self.consume)]
        return self

    def __exit__(self, kind: object, *_: object) -> None:
        self.stopping.set()
        self.pool.shutdown()
        if not kind:
            for task in self.tasks:
                task.result()

    def rounds(self) -> Iterator[int]:
        return itertools.takewhile(lambda _: not self.stopping.is_set(), itertools.count())

    def produce(self) -> None:
        def delivered(error: object, message: Any) -> None:
            if not error:
                self.acknowledged.append(message.value().decode())

        producer = Producer(self.client.settings | QUICK_RETRIES | {"enable.idempotence": self.idempotent})
        for number in self.rounds():
            if len(producer) < 10 * KEYS:
                for key in range(KEYS):
                    producer.produce(self.topic, f"{number} {key} ".ljust(2000, "x"), str(key), on_delivery=delivered)
            time.sleep(0.02)
            producer.poll(0)

    def consume(self) -> None:
        settings = {"group.id": "unused", "enable.auto.commit": False, "auto.offset.reset": "earliest"}
        with contextlib.closing(Consumer(self.client.settings | QUICK_RETRIES | settings)) as consumer:
            for number in self.rounds():
                if number % 20 == 0:
                    consumer.assign([TopicPartition(self.topic, 0, OFFSET_BEGINNING)])
                self.consumed += sum(not message.error() for message in consumer.consume(10_000, 0.1))

    def wait_for_progress(self) -> None:
        """Waits for more acknowledgements than can have been on their way, and for the consumer."""
        written, read = len(self.acknowledged) + 15 * KEYS, self.consumed

        def has_progressed() -> bool:
            for task in self.tasks:
                if task.done():
                    task.result()
            return len(self.acknowledged) > written and self.consumed > read

        TIMEOUT.until("the load continues", has_progressed, lambda: (len(self.acknowledged), self.consumed))

    def verify(self) -> None:
        """Requires every acknowledged record, once and in order. Unacknowledged records may follow."""
        found, count = self.client.read(self.topic), len(self.acknowledged)
        assert count and found[:count] == self.acknowledged, f"{count} acknowledged and {len(found)} stored differ"
