"""Writes 0, 1, 2 … to each partition of a plain and a compacted topic, and reads the plain one in a group.

Each record's value must equal its offset. The producer uses acks=all. The argument is librdkafka's settings, as JSON.
Each line of standard input is a command, whose response is `ok` followed by:

    progress    how many records of each partition were acknowledged
    gap         the longest wait for an acknowledgement since the last `gap`, in ms
    positions   how far the group has read each partition of the plain topic
    pause S     nothing. From now on, the writer pauses S seconds between records, or its default without S
    judge       after the load has ended: each rule with what breaks it, as JSON
"""

import json
import sys
import threading
import time
from collections.abc import Callable
from functools import partial
from typing import Any

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, Message, Producer, TopicPartition

PLAIN, COMPACTED = "plain", "compacted"
PARTITIONS = [(topic, number) for topic in (PLAIN, COMPACTED) for number in range(3)]
KEYS = 20
PAUSE_SECONDS = 0.02
# The limit of unacknowledged records per partition. A stalled partition neither blocks the others nor builds a backlog
# that would inflate later latencies.
UNANSWERED_MAX = 50
TIMEOUT_SECONDS = 120
SETTINGS: dict[str, Any] = {**json.loads(sys.argv[1]), "reconnect.backoff.max.ms": 1000, "log_level": 3}

ACKNOWLEDGED = "every record is acknowledged, with its offset"
KEPT = "no record is lost, there twice or out of order"
FOLLOWED = "a member of a group gets every record once, in order"
CLEANED = "the compacted topic is cleaned, and keeps the last value of each key"


class Counter:
    def __init__(self) -> None:
        self.sent = dict.fromkeys(PARTITIONS, 0)
        self.answered = dict.fromkeys(PARTITIONS, 0)
        self.followed = [0, 0, 0]
        self.gap_seconds = 0.0
        self.faults: dict[str, list[str]] = {rule: [] for rule in (ACKNOWLEDGED, KEPT, FOLLOWED, CLEANED)}
        self.is_writing = True
        self.pause_seconds = PAUSE_SECONDS
        self.writer = threading.Thread(target=self.write, daemon=True)
        self.writer.start()
        threading.Thread(target=self.follow, daemon=True).start()

    def write(self) -> None:
        # With more requests in flight, a new leader may reject one and find the next out of order. librdkafka then
        # takes a new epoch for all partitions, under which a batch that waits for its retry can be written twice.
        once = {"enable.idempotence": True, "acks": "all", "max.in.flight": 1}
        producer = Producer({**SETTINGS, **once, "message.timeout.ms": 0})
        while self.is_writing:
            for at in PARTITIONS:
                if (number := self.sent[at]) - self.answered[at] < UNANSWERED_MAX:
                    delivered = partial(self.delivered, at, number, time.monotonic())
                    producer.produce(at[0], str(number), str(number % KEYS), at[1], on_delivery=delivered)
                    self.sent[at] += 1
            time.sleep(self.pause_seconds)
            producer.poll(0)
        if left := producer.flush(TIMEOUT_SECONDS):
            self.faults[ACKNOWLEDGED].append(f"{left} records are not acknowledged")

    def delivered(self, at: tuple[str, int], number: int, sent: float, error: KafkaError | None, told: Message) -> None:
        self.answered[at] += 1
        self.gap_seconds = max(self.gap_seconds, time.monotonic() - sent)
        # A broker returns no offset for a duplicate batch unless it still has that batch's metadata.
        if error or told.offset() not in (number, None):
            self.faults[ACKNOWLEDGED].append(f"{number} of {at}: {error or told.offset()}")

    def follow(self) -> None:
        consumer = Consumer({**SETTINGS, "group.id": "counter", "auto.offset.reset": "earliest"})
        consumer.subscribe([PLAIN])
        while True:
            if (record := consumer.poll(1)) is None:
                continue
            if record.error():
                print("the member:", record.error(), file=sys.stderr, flush=True)
                continue
            number = record.partition()
            if not record.offset() == int(record.value()) == self.followed[number]:
                self.faults[FOLLOWED].append(f"{described(record)} where {self.followed[number]} was next")
            self.followed[number] = record.offset() + 1

    def progress(self) -> str:
        return " ".join(map(str, self.answered.values()))

    def positions(self) -> str:
        return " ".join(map(str, self.followed))

    def gap(self) -> str:
        seconds, self.gap_seconds = self.gap_seconds, 0.0
        return f"{seconds * 1000:.0f}"

    def pause(self, seconds: str = "") -> str:
        self.pause_seconds = float(seconds or PAUSE_SECONDS)
        return ""

    def judge(self) -> str:
        self.is_writing = False
        self.writer.join()
        for at, count in self.sent.items():
            offsets = self.read(at)
            needed = range(count) if at[0] == PLAIN else range(count - KEYS, count)
            if offsets[-len(needed) :] != list(needed):
                self.faults[KEPT if at[0] == PLAIN else CLEANED].append(f"{at} has {len(offsets)} of {count} records")
            if at[0] == COMPACTED and not eventually(partial(self.is_cleaned, at)):
                self.faults[CLEANED].append(f"{at} still has all records")
        ends = [self.sent[PLAIN, number] for number in range(3)]
        if not eventually(lambda: self.followed == ends):
            self.faults[FOLLOWED].append(f"it is at {self.followed} of {ends}")
        return json.dumps(self.faults)

    def is_cleaned(self, at: tuple[str, int]) -> bool:
        return len(self.read(at)) < self.sent[at]

    def read(self, at: tuple[str, int]) -> list[int]:
        """Reads a partition with a new consumer, checks each record, and returns the offsets."""
        consumer = Consumer({**SETTINGS, "group.id": "-", "enable.auto.commit": False, "enable.partition.eof": True})
        consumer.assign([TopicPartition(*at, OFFSET_BEGINNING)])
        offsets: list[int] = []
        while (record := consumer.poll(TIMEOUT_SECONDS)) is not None and not record.error():
            offsets.append(record.offset())
            if (int(record.value()), int(record.key())) != (record.offset(), record.offset() % KEYS):
                self.faults[KEPT].append(described(record))
        consumer.close()
        return offsets


def described(record: Message) -> str:
    return f"{record.value()!r} at {record.topic()}:{record.partition()}:{record.offset()}"


def eventually(good: Callable[[], bool]) -> bool:
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while not good():
        if time.monotonic() > deadline:
            return False
        time.sleep(0.2)
    return True


def main() -> None:
    counter = Counter()
    for verb, *words in map(str.split, sys.stdin):
        print("ok", getattr(counter, verb)(*words), flush=True)


main()
