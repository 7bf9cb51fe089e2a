"""Sends traffic to the pods with librdkafka."""

import contextlib
import itertools
import threading
import time
import uuid
from collections.abc import Iterator
from typing import Any

from confluent_kafka import Consumer, Producer

from .kubernetes import TIMEOUT_SECONDS, until

Settings = dict[str, Any]
QUIET = {"log_level": 0}


def write(settings: Settings, topic: str, values: list[bytes]) -> list[str]:
    """Returns the errors of the rejected records."""
    errors: list[Any] = []
    producer = Producer({**QUIET, **settings, "acks": "all"})
    for value in values:
        producer.produce(topic, value, on_delivery=lambda error, _: errors.append(error))
    assert producer.flush(TIMEOUT_SECONDS) == 0, f"records for {topic} got no answer"
    return [error.name() for error in errors if error]


def read(settings: Settings, topic: str, count: int) -> list[bytes]:
    """Reads at least `count` records from the start of a topic, in a new consumer group."""
    values: list[bytes] = []
    consumer = Consumer({**QUIET, **settings, "group.id": str(uuid.uuid4()), "auto.offset.reset": "earliest"})

    def has_all() -> bool:
        values.extend(message.value() or b"" for message in consumer.consume(100_000, 0.5) if not message.error())
        return len(values) >= count

    with contextlib.closing(consumer):
        consumer.subscribe([topic])
        until(f"{count} records of {topic}", has_all)
    return values


def round_trip(settings: Settings, topic: str) -> None:
    values = [str(number).encode() for number in range(100)]
    errors = write({**settings, "sticky.partitioning.linger.ms": 0}, topic, values)
    assert not errors, errors
    assert sorted(read(settings, topic, len(values))) == sorted(values), f"{topic} has other records"


def brokers(settings: Settings) -> dict[int, str]:
    """Returns the advertised broker addresses."""
    found = Producer({**QUIET, **settings}).list_topics(timeout=TIMEOUT_SECONDS).brokers
    return {number: f"{broker.host}:{broker.port}" for number, broker in found.items()}


def refusal(settings: Settings, expected: str) -> None:
    """Waits until a client that connects is given an error with this text."""
    errors: list[Any] = []
    producer = Producer({**QUIET, **settings, "error_cb": errors.append})

    def is_refused() -> bool:
        producer.poll(0.5)
        return any(expected in error.str() for error in errors)

    try:
        until(f"the error {expected!r}", is_refused)
    except AssertionError as failure:
        raise AssertionError(f"{failure}; the last ones: {errors[-3:]}") from None


@contextlib.contextmanager
def nothing_lost(settings: Settings, topic: str) -> Iterator[None]:
    """Produces to a new topic with acks=all during the block. Each record must be acknowledged and stored once."""
    answers: list[Any] = []
    sent: list[bytes] = []
    stop = threading.Event()
    timeouts = {"message.timeout.ms": TIMEOUT_SECONDS * 1000, "reconnect.backoff.max.ms": 1000}
    producer = Producer({**QUIET, **settings, **timeouts, "enable.idempotence": True})

    def produce() -> None:
        for number in itertools.takewhile(lambda _: not stop.is_set(), itertools.count()):
            sent.append(str(number).encode())
            producer.produce(topic, sent[-1], key=sent[-1], on_delivery=lambda error, _: answers.append(error))
            producer.poll(0)
            time.sleep(0.02)

    thread = threading.Thread(target=produce)
    thread.start()
    try:
        until("the first acknowledgement", lambda: answers)
        yield
        before = len(sent)
        until("records from after the change", lambda: len(sent) > before + 20)
    finally:
        stop.set()
        thread.join()
    assert producer.flush(TIMEOUT_SECONDS) == 0 and not any(answers), {str(error) for error in answers}
    assert sorted(read(settings, topic, len(sent))) == sorted(sent), "records are lost, or there twice"
