"""Runs the steps from standard input with librdkafka. See compat/suites/diagnoses/stage.py."""

import os
import sys
import threading
import time
from collections.abc import Callable

from confluent_kafka import Consumer, KafkaError, KafkaException, Message, Producer, TopicPartition

STEP_SECONDS = 40
COMMON = {"log_level": "0", "enable.metrics.push": "false"}


def settings_of(name: str, words: tuple[str, ...]) -> dict[str, str]:
    return {**COMMON, "client.id": name, **dict(word.split("=", 1) for word in words)}


class Member:
    def __init__(self, topic: str, settings: dict[str, str]) -> None:
        self.on_record = settings.pop("on.record", "")
        self.timeout_seconds = int(settings.get("max.poll.interval.ms", 0)) / 1000
        self.records: list[str] = []
        self.partitions = 0
        self.closing = threading.Event()
        self.consumer = Consumer({**settings, "fetch.wait.max.ms": 200})
        self.consumer.subscribe([topic])
        self.thread = threading.Thread(target=self.consume)
        self.thread.start()

    def consume(self) -> None:
        while not self.closing.is_set():
            record = self.consumer.poll(0.1)
            # Read the assignment on this thread, because a call from another thread would wait for the polls to end.
            self.partitions = len(self.consumer.assignment())
            if record is None or record.error():
                continue
            self.records.append(f"{record.partition()}:{record.offset()}")
            if self.on_record == "seek":
                time.sleep(0.1)
                self.consumer.seek(TopicPartition(record.topic(), record.partition(), record.offset()))
            elif self.on_record == "stall":
                self.closing.wait(2 * self.timeout_seconds)
        self.consumer.close()


class Driver:
    def __init__(self) -> None:
        self.producers: dict[str, Producer] = {}
        self.members: dict[str, Member] = {}

    def producer(self, name: str, *words: str) -> None:
        settings = settings_of(name, words)
        settings["message.timeout.ms"] = settings.pop("timeout.ms")
        self.producers[name] = Producer(settings)
        if "transactional.id" in settings:
            self.producers[name].init_transactions(STEP_SECONDS)

    def send(self, name: str, topic: str, count: str, size: str) -> None:
        errors: list[KafkaError] = []

        def delivered(error: KafkaError | None, _: Message) -> None:
            if error:
                errors.append(error)

        for number in range(int(count)):
            self.producers[name].produce(topic, bytes(int(size)), f"key-{number}", on_delivery=delivered)
        self.producers[name].flush()
        if errors:
            raise KafkaException(errors[0])

    def begin(self, name: str) -> None:
        self.producers[name].begin_transaction()

    def commit(self, name: str) -> None:
        self.producers[name].commit_transaction(STEP_SECONDS)

    def consumer(self, name: str, topic: str, *words: str) -> None:
        self.members[name] = Member(topic, settings_of(name, words))

    def state(self, name: str) -> list[str]:
        member = self.members[name]
        return [str(member.partitions), *member.records]

    def close(self, name: str) -> None:
        if name in self.producers:
            self.producers.pop(name).close()
        else:
            member = self.members.pop(name)
            member.closing.set()
            member.thread.join()


def main() -> None:
    driver = Driver()
    for verb, *words in map(str.split, sys.stdin):
        step: Callable[..., list[str] | None] = getattr(driver, verb)
        try:
            print("ok", *step(*words) or [], flush=True)
        except KafkaException as error:
            print("error", *str(error).split(), flush=True)
    os._exit(0)  # without waiting for consumers that still run


main()
