"""An exactly-once copier that keeps its clients through errors, as librdkafka's documentation advises.

Arguments: BOOTSTRAP NAME CALL_SECONDS. It copies the topic NAME, which it also fills. Before each call it prints the
monotonic time and the call's name, and after a commit `committed`. The producer's debug log goes to standard error.
See compat/transactions/restarts.py.
"""

import contextlib
import sys
import threading
import time
from collections.abc import Callable
from typing import Any

from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition

BOOTSTRAP, NAME, CALL_SECONDS = sys.argv[1], sys.argv[2], int(sys.argv[3])
RECORD_INTERVAL_SECONDS = 0.2


def feed() -> None:
    producer = Producer({"bootstrap.servers": BOOTSTRAP, "log_level": 0})
    while True:
        producer.produce(NAME, b"record")
        producer.poll(0)
        time.sleep(RECORD_INTERVAL_SECONDS)


def note(step: str) -> None:
    print(time.monotonic(), step, flush=True)


def call(function: Callable[..., Any], *arguments: object) -> Any:
    """Repeats a call until it succeeds, or fails with an error that is not retriable."""
    while True:
        note(function.__name__)
        try:
            return function(*arguments, CALL_SECONDS)
        except KafkaException as error:
            print(f"{function.__name__} failed: {error}", file=sys.stderr, flush=True)
            if not error.args[0].retriable():
                raise


def copy(consumer: Consumer, producer: Producer) -> None:
    note("consume")
    records = [record for record in consumer.consume(500, RECORD_INTERVAL_SECONDS) if not record.error()]
    if not records:
        return
    # The topic has one partition.
    start = TopicPartition(NAME, 0, records[0].offset() or 0)
    end = TopicPartition(NAME, 0, (records[-1].offset() or 0) + 1)
    producer.begin_transaction()
    try:
        for record in records:
            producer.produce(f"{NAME}-copies", record.value())
        call(producer.send_offsets_to_transaction, [end], consumer.consumer_group_metadata())
        call(producer.commit_transaction)
        note("committed")
    except KafkaException as error:
        if error.args[0].fatal():
            raise
        call(producer.abort_transaction)
        # This fails if the partition was revoked. Its next assignment starts at the committed offset.
        with contextlib.suppress(KafkaException):
            consumer.seek(start)


def main() -> None:
    threading.Thread(target=feed, daemon=True).start()
    producer = Producer({"bootstrap.servers": BOOTSTRAP, "transactional.id": NAME, "debug": "broker,eos,protocol"})
    call(producer.init_transactions)
    # The static member of a restarted copier replaces its predecessor at once.
    own = {"group.id": NAME, "group.instance.id": NAME, "enable.auto.commit": False, "auto.offset.reset": "earliest"}
    consumer = Consumer({"bootstrap.servers": BOOTSTRAP, "log_level": 0, **own})
    consumer.subscribe([NAME])
    while True:
        copy(consumer, producer)


main()
