"""What the Python order services share. ../count_orders.py describes the steps."""

import os
import select
import sys
from collections.abc import Callable

BOOTSTRAP = os.environ["KAFKA_BOOTSTRAP_SERVERS"]
ORDERS, PARTITIONS, POLL_MS = 50, 3, 300
BATCHES = [range(first, first + 10) for first in range(0, ORDERS, 10)]


class Glance:
    group = "audit"

    def __init__(self) -> None:
        self.seen: set[bytes] = set()

    def process(self, _partition: int, _offset: int, order: bytes) -> None:
        self.seen.add(order)

    def is_done(self) -> bool:
        return len(self.seen) == ORDERS


class Serve:
    group = "billing"

    def process(self, partition: int, offset: int, order: bytes) -> None:
        print("processed", partition, offset, int(order))

    def is_done(self) -> bool:
        return bool(select.select([sys.stdin], [], [], 0)[0])


Handler = Glance | Serve


def main(consume: Callable[[Handler], None], **steps: Callable[[], None]) -> None:
    steps |= {"glance": lambda: consume(Glance()), "serve": lambda: consume(Serve())}
    for step in sys.argv[1:]:
        log(f"step {step}")
        steps[step]()


def log(text: str) -> None:
    print(text, file=sys.stderr)
