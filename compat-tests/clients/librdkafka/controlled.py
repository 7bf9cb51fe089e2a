"""Runs the steps from standard input concurrently. See compat/suites/controls/programs.py."""

import contextlib
import json
import logging
import os
import sys
import threading
from functools import partial
from typing import Any

from confluent_kafka import (
    Consumer,
    IsolationLevel,
    KafkaError,
    KafkaException,
    Message,
    Producer,
    ShareConsumer,
    TopicPartition,
)
from confluent_kafka.admin import AdminClient, NewTopic, OffsetSpec

Step = dict[str, Any]
STEP_SECONDS = 60
POLL_SECONDS = 0.1


def settings(step: Step) -> dict[str, Any]:
    return {
        "bootstrap.servers": step["bootstrap"],
        "client.id": step["client_id"],
        "enable.metrics.push": False,
        "log_level": 0,
        "retry.backoff.ms": 20,
        "retry.backoff.max.ms": 100,
        "reconnect.backoff.ms": 20,
        "reconnect.backoff.max.ms": 100,
    }


def name_of(error: KafkaError) -> str:
    return f"{error.name()}: {error.str()}"


def shown(message: Message, deliveries: int = 0) -> list[object]:
    if message.error():
        raise KafkaException(message.error())
    key, value = (None if field is None else field.decode() for field in (message.key(), message.value()))
    return [message.partition(), message.offset(), key, value, message.timestamp()[1], deliveries]


class Administrator:
    def __init__(self, step: Step) -> None:
        self.settings = settings(step)
        self.admin = AdminClient(self.settings)

    def create(self, step: Step) -> None:
        topic = NewTopic(step["topic"], step["partitions"], config=step["configs"])
        self.admin.create_topics([topic])[step["topic"]].result()

    def topics(self, _: Step) -> list[str]:
        return list(self.admin.list_topics(timeout=STEP_SECONDS).topics)

    def offset(self, step: Step) -> object:
        spec = OffsetSpec.earliest() if step["which"] == "start" else OffsetSpec.latest()
        level = IsolationLevel.READ_COMMITTED if step["which"] == "stable" else IsolationLevel.READ_UNCOMMITTED
        partition = TopicPartition(step["topic"], step["partition"])
        # Use a new client, because this call relies on cached leaders and does not retry after a leader change.
        admin = AdminClient(self.settings)
        [future] = admin.list_offsets({partition: spec}, isolation_level=level).values()
        return future.result().offset

    def committed(self, step: Step) -> object:
        # The admin client's own call crashes the process when the coordinator has moved.
        with contextlib.closing(Consumer(self.settings | {"group.id": step["group"]})) as consumer:
            [partition] = consumer.committed([TopicPartition(step["topic"], step["partition"])], STEP_SECONDS)
        if partition.error:
            raise KafkaException(partition.error)
        return partition.offset if partition.offset >= 0 else None

    def close(self, _: Step) -> None:
        del self.admin


class Writer:
    def __init__(self, step: Step) -> None:
        # Records wait for the flush, so those of a step share a request where the library allows it.
        own = {"linger.ms": 60_000, "enable.idempotence": step["idempotent"]}
        # Some cases provoke fatal errors, and librdkafka logs those at every log level.
        own["logger"] = logging.Logger("unread", logging.CRITICAL + 1)
        if not step["retries"]:
            own["retries"] = 0
        if step["transactional_id"]:
            own |= {"transactional.id": step["transactional_id"], "transaction.timeout.ms": step["timeout_ms"]}
        self.producer = Producer(settings(step) | own)
        if step["transactional_id"]:
            self.producer.init_transactions(STEP_SECONDS)

    def send(self, step: Step) -> list[object]:
        outcomes: list[object] = ["no outcome"] * len(step["records"])

        def delivered(index: int, error: KafkaError | None, message: Message) -> None:
            outcomes[index] = name_of(error) if error else message.offset()

        for index, record in enumerate(step["records"]):
            # Otherwise the library looks for a new topic only once a second.
            self.producer.list_topics(record["topic"], STEP_SECONDS)
            self.producer.produce(
                **record | {"timestamp": record["timestamp"] or 0}, on_delivery=partial(delivered, index)
            )
        self.producer.flush(STEP_SECONDS)
        return outcomes

    def begin(self, _: Step) -> None:
        self.producer.begin_transaction()

    def commit(self, _: Step) -> None:
        self.producer.commit_transaction(STEP_SECONDS)

    def abort(self, _: Step) -> None:
        self.producer.abort_transaction(STEP_SECONDS)

    def close(self, _: Step) -> None:
        self.producer.purge()


class Reader:
    def __init__(self, step: Step) -> None:
        own = {
            # The library requires a group id, even if the consumer joins no group.
            "group.id": step["group"] or "unused",
            "group.protocol": step["protocol"],
            "auto.offset.reset": "earliest",
            "enable.auto.commit": False,
            "fetch.wait.max.ms": 100,
            "fetch.error.backoff.ms": 50,
            "isolation.level": step["isolation"],
            "max.poll.interval.ms": step["timeout_ms"],
        }
        if step["protocol"] == "classic":
            own |= {"session.timeout.ms": step["timeout_ms"], "heartbeat.interval.ms": 100}
        self.consumer = Consumer(settings(step) | own)
        self.events: list[str] = []
        if step["group"]:
            self.consumer.subscribe(
                [step["topic"]],
                on_assign=partial(self.note, "assigned"),
                on_revoke=partial(self.note, "revoked"),
                on_lost=partial(self.note, "lost"),
            )
        else:
            self.consumer.assign([TopicPartition(step["topic"], step["partition"], -2)])

    def note(self, event: str, _: Consumer, partitions: list[TopicPartition]) -> None:
        self.events += [f"{event} {partition.partition}" for partition in partitions]

    def poll(self, _: Step) -> Step:
        message = self.consumer.poll(POLL_SECONDS)
        records = [] if message is None else [shown(message)]
        events, self.events = self.events, []
        return {"records": records, "events": events}

    def commit(self, _: Step) -> None:
        for partition in self.consumer.commit(asynchronous=False):
            if partition.error:
                raise KafkaException(partition.error)

    def close(self, _: Step) -> None:
        self.consumer.close()


class ShareReader:
    def __init__(self, step: Step) -> None:
        self.consumer = ShareConsumer(settings(step) | {"group.id": step["group"], "fetch.wait.max.ms": 100})
        self.consumer.subscribe([step["topic"]])

    def poll(self, _: Step) -> Step:
        messages = self.consumer.poll(POLL_SECONDS)
        return {"records": [shown(message, message.delivery_count() or 0) for message in messages], "events": []}

    def commit(self, _: Step) -> None:
        self.consumer.commit_sync()

    def close(self, _: Step) -> None:
        self.consumer.close()


KINDS = {"admin": Administrator, "producer": Writer, "consumer": Reader, "share_consumer": ShareReader}
CLIENTS: dict[str, object] = {}
OUTPUT = threading.Lock()


def take(step: Step) -> object:
    if step["step"] in KINDS:
        CLIENTS[step["client"]] = KINDS[step["step"]](step)
        return None
    client = CLIENTS.pop(step["client"]) if step["step"] == "close" else CLIENTS[step["client"]]
    return getattr(client, step["step"])(step)


def answer(step: Step) -> None:
    try:
        outcome = {"result": take(step)}
    except Exception as error:
        # A fatal error between two callbacks is raised as the cause of a SystemError.
        cause = error.__cause__ or error
        outcome = {"error": name_of(cause.args[0]) if isinstance(cause, KafkaException) else repr(cause)}
    with OUTPUT:
        print(json.dumps({"id": step["id"], **outcome}), flush=True)


for line in sys.stdin:
    threading.Thread(target=answer, args=[json.loads(line)]).start()
os._exit(0)  # without waiting for steps that were given up
