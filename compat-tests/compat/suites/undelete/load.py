"""An exactly-once producer, and the checks of what it has written.

Each transaction writes the same records to the topic that a case deletes and to a ledger, and commits the same offset
of a group for both. So the ledger shows what the topic must have, also where the producer never learnt the outcome.
After each deletion it uses another group, so that no later commit hides an offset that was lost.
"""

import contextlib
import itertools
import threading
from concurrent.futures import Future, ThreadPoolExecutor
from typing import Any, Self

from confluent_kafka import KafkaException, Producer, TopicPartition

from compat.harness import same
from compat.suites.copy.stage import same_items

from .stage import PARTITIONS, Stage

TOPIC, LEDGER = "orders", "ledger"
CONFIG = {"max.message.bytes": "123456"}
# After this time the application gives up, and a new producer ends the transaction.
CALL_SECONDS = 5
# The partition, the offset and the value of a record.
Place = tuple[int, int, bytes]


class Load:
    def __init__(self, stage: Stage) -> None:
        self.stage, self.numbers, self.done = stage, itertools.count(1), threading.Event()
        self.settings = {
            "bootstrap.servers": stage.cluster.bootstrap,
            "transactional.id": "load",
            "reconnect.backoff.max.ms": 500,
            "log_level": 0,
        }
        # The records in TOPIC of the transactions that are known to be committed.
        self.committed: list[Place] = []
        self.errors: list[str] = []
        self.groups: list[str] = []

    def __enter__(self) -> Self:
        for topic in (TOPIC, LEDGER):
            self.stage.create(topic, CONFIG)
        self.change_group()
        self.pool = ThreadPoolExecutor(1)
        self.running = self.pool.submit(self.run)
        return self

    def __exit__(self, *_: object) -> None:
        self.done.set()
        self.pool.shutdown()

    def change_group(self) -> None:
        self.groups.append(f"billing-{len(self.groups)}")
        with self.stage.client().consumer(self.groups[-1]) as consumer:
            self.group = consumer.consumer_group_metadata()

    def delete_topic(self) -> None:
        self.stage.delete(TOPIC)
        self.change_group()

    def run(self) -> None:
        while not self.done.is_set():
            producer = Producer(self.settings)
            try:
                producer.init_transactions(CALL_SECONDS)
                while not self.done.is_set():
                    self.transact(producer, next(self.numbers))
            except (KafkaException, TimeoutError) as error:
                self.errors.append(repr(error))
                self.done.wait(0.1)

    def transact(self, producer: Any, number: int) -> None:
        places: list[Place] = []

        def delivered(error: object, message: Any) -> None:
            if not error and message.topic() == TOPIC:
                places.append((message.partition(), message.offset(), message.value()))

        producer.begin_transaction()
        for topic, partition in itertools.product((TOPIC, LEDGER), range(PARTITIONS)):
            producer.produce(topic, f"{number}", partition=partition, on_delivery=delivered)
        if producer.flush(CALL_SECONDS):
            raise TimeoutError("the records were not acknowledged")
        offsets = [TopicPartition(topic, 0, number) for topic in (TOPIC, LEDGER)]
        self.send_offsets(producer, offsets)
        # Most of the time is spent here, so that a deletion usually meets an open transaction with pending offsets.
        self.done.wait(0.05)
        if number % 3 == 0:
            producer.abort_transaction(CALL_SECONDS)
        else:
            producer.commit_transaction(CALL_SECONDS)
            self.committed += places

    def send_offsets(self, producer: Any, offsets: list[TopicPartition]) -> None:
        """Has its own thread, because librdkafka ignores the timeout if the group's coordinator has just left.

        That happens with Apache Kafka too, as `compat.transactions.restarts` shows.
        """
        sent: Future[None] = Future()

        def send() -> None:
            try:
                sent.set_result(producer.send_offsets_to_transaction(offsets, self.group, CALL_SECONDS))
            except KafkaException as error:
                sent.set_exception(error)

        threading.Thread(target=send, daemon=True).start()
        sent.result(CALL_SECONDS)

    def continues(self) -> None:
        """Waits for three more commits, between which there is an abort."""
        wanted = len(self.committed) + 3 * PARTITIONS
        self.stage.cluster.wait(
            "more commits", lambda: self.running.done() or len(self.committed) >= wanted, lambda: self.errors[-3:]
        )
        if self.running.done():
            self.running.result()

    def stop(self) -> None:
        self.done.set()
        self.running.result()

        def is_ended() -> bool:
            with contextlib.suppress(KafkaException):
                Producer(self.settings).init_transactions(CALL_SECONDS)
                return True
            return False

        self.stage.cluster.wait("the end of the last transaction", is_ended)

    def verify(self) -> None:
        """Stops the load, and compares the topic with the ledger and with the acknowledgements."""
        self.stop()
        stage, client = self.stage, self.stage.client()
        for topic in (TOPIC, LEDGER):
            stage.wait_until_in_sync(topic)
        stage.cluster.wait("the markers", self.is_stable)
        records = client.records(TOPIC)
        same_items(*([(it.partition, it.value) for it in each] for each in (records, client.records(LEDGER))))
        same(sorted(set(self.committed) - {(it.partition, it.offset, it.value) for it in records}), [])
        for offsets in map(client.committed, self.groups):
            same(offsets.get((TOPIC, 0)), offsets[LEDGER, 0])
        same({key: client.config(TOPIC)[key] for key in CONFIG}, CONFIG)
        stage.cluster.wait("equal replicas", lambda: all(len(self.logs(index)) == 1 for index in range(PARTITIONS)))
        stage.cluster.wait("no kept log is left", lambda: not stage.kept_logs(), stage.kept_logs)

    def is_stable(self) -> bool:
        client = self.stage.client()
        stable = client.watermarks(f"{TOPIC}|{LEDGER}")
        client.isolation = "read_uncommitted"
        return stable == client.watermarks(f"{TOPIC}|{LEDGER}")

    def logs(self, partition: int) -> set[bytes]:
        """Returns the distinct contents of a partition's replicas."""
        folders = [node.data / f"{TOPIC}-{partition}" for node in self.stage.cluster.nodes]
        return {b"".join(path.read_bytes() for path in sorted(folder.glob("*.log"))) for folder in folders}
