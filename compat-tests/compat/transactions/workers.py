"""Tellers and copiers: each is a thread that leads one client process through transactions, and writes down what it is told."""

import math
import random
import threading
import time
from abc import ABC, abstractmethod
from collections import defaultdict
from dataclasses import dataclass, field
from typing import TextIO

from ..harness import IS_GATE
from .history import (
    COPIES,
    LEDGER,
    PARTITIONS,
    History,
    Partition,
    Producer,
    Record,
    Transaction,
    Write,
)
from .programs import (
    REQUEST_MS,
    SESSION_MS,
    TRANSACTION_MS,
    Client,
    Gone,
    Hung,
    Library,
    Refused,
)

ABORTED_SHARE = 0.2
PAUSE_SECONDS_MAX = 0.2
# The gate saves CPU time: a worker that has recovered from a fault pauses this much longer until the others have too.
EXTRA_PAUSE_SECONDS = 0.6 if IS_GATE else 0
# Beyond the libraries' own time limits, within which they report a broker that does not answer.
STEP_SECONDS_MAX = 20


@dataclass
class Shared:
    bootstrap: str
    history: History
    log: TextIO
    # Since when all brokers are known to have transaction.version 2.
    version_2_since: float = 0
    # When the latest wait for everybody's progress began, and whether it is over.
    waiting_since: float = math.inf
    wait_ended: threading.Event = field(default_factory=threading.Event)


class Worker(ABC):
    def __init__(self, shared: Shared, library: Library, name: str, transactional_id: str, seed: float) -> None:
        self.shared, self.library, self.name, self.transactional_id = shared, library, name, transactional_id
        self.draw = random.Random(seed)
        self.client = self.launch()
        # Each is set whenever such a step begins.
        self.steps: dict[str, threading.Event] = defaultdict(threading.Event)
        self.state = "starting"
        self.count = 0
        self.turns_left = math.inf
        # When the last confirmed transaction began to write.
        self.progress = 0.0
        self.initialised = 0.0
        self.has_waited = False
        self.thread = threading.Thread(target=self.run, daemon=True)

    def __str__(self) -> str:
        return f"{self.name} at `{self.state}`"

    def launch(self) -> Client:
        timeouts = map(str, (REQUEST_MS, SESSION_MS, TRANSACTION_MS))
        return Client(self.name, [*self.library.command(), self.shared.bootstrap, *timeouts], self.shared.log)

    def run(self) -> None:
        while self.turns_left == math.inf:
            try:
                self.use(self.open())
            except Refused:
                self.pause()
            except Hung:
                # kafkajs spins for ever when a consumer is closed just as it learns that a broker has left.
                print(f"  {self} hangs, and is started again", flush=True)
                self.client.kill()
                self.client = self.launch()
            except Gone as why:
                self.state = str(why)
                break
        self.client.kill()

    def retire(self, turns: int = 0) -> None:
        """It ends after so many more transactions, or at its first error."""
        self.turns_left = turns

    def open(self) -> Producer:
        return self.initialise()

    def initialise(self, *subscription: str) -> Producer:
        asked = self.initialised = time.monotonic_ns()
        self.step("open", self.transactional_id, *subscription)
        producer = Producer(self.transactional_id, asked, time.monotonic_ns())
        self.shared.history.producers.append(producer)
        self.has_waited = False
        return producer

    def use(self, producer: Producer) -> None:
        while self.turns_left > 0 and not self.needs_new_epoch(producer):
            self.turns_left -= 1
            self.turn(producer)

    def needs_new_epoch(self, producer: Producer) -> bool:
        """A request that a library gave up and sent again may still arrive. Before version 2 no broker can tell it from one of the next
        transaction (KAFKA-17754). A new epoch fences it, so the rules need not excuse anything."""
        return self.has_waited and not (self.library.has_version_2 and self.shared.version_2_since < producer.init_asked)

    @abstractmethod
    def turn(self, producer: Producer) -> None:
        """One transaction, if there is something to do."""

    def begin(self, producer: Producer, group: str | None = None) -> Transaction:
        self.step("begin")
        self.count += 1
        transaction = Transaction(f"{self.name}.{self.count}", producer, group)
        self.shared.history.transactions.append(transaction)
        return transaction

    def send(self, writes: list[Write]) -> None:
        for write in writes:
            write.sent = time.monotonic_ns()
        offsets = self.step("send", *(f"{write.partition}:{write.value}" for write in writes))
        for write, offset in zip(writes, offsets, strict=True):
            write.offset, write.acknowledged = int(offset), time.monotonic_ns()
        self.pause()

    def end(self, transaction: Transaction) -> None:
        if self.draw.random() < ABORTED_SHARE:
            self.step("abort")
            return
        transaction.commit_asked = time.monotonic_ns()
        self.step("commit")
        transaction.is_confirmed = True
        self.progress = transaction.writes[0].sent

    def pause(self) -> None:
        """Within transactions only: faults find them open, and the next begins while the markers of the last are on their way."""
        # A new producer commits once without the extra pause, in case that made its predecessor time out.
        if self.progress >= max(self.shared.waiting_since, self.initialised):
            self.shared.wait_ended.wait(EXTRA_PAUSE_SECONDS)
        time.sleep(self.draw.uniform(0, PAUSE_SECONDS_MAX))

    def step(self, verb: str, *words: str) -> list[str]:
        begin = time.monotonic()
        self.steps[verb].set()
        self.state = verb
        try:
            return self.client.ask(verb, *words, seconds=STEP_SECONDS_MAX)
        except Refused as error:
            self.shared.history.errors.append((self.name, verb, str(error)))
            raise
        finally:
            # Half: a request is also given up with its connection, when an older one times out.
            self.has_waited |= verb != "poll" and time.monotonic() - begin > REQUEST_MS / 2000


class Teller(Worker):
    """Takes money from one account and gives it to others. An account is a partition."""

    def turn(self, producer: Producer) -> None:
        accounts = [Partition(topic, number) for topic in sorted({LEDGER, self.library.source}) for number in range(PARTITIONS)]
        payer = accounts.pop(self.draw.randrange(len(accounts)))
        amounts = [self.draw.randint(1, 999) for _ in range(self.draw.randint(1, 3))]
        transaction = self.begin(producer)
        self.send([transaction.add(payer, -sum(amounts))])
        self.send([transaction.add(self.draw.choice(accounts), amount) for amount in amounts])
        self.end(transaction)


class Copier(Worker):
    """Copies what tellers have committed, in a group that has the name of its library."""

    def open(self) -> Producer:
        self.read_anew()
        return self.initialise(self.library.name, self.library.source)

    def read_anew(self) -> None:
        self.uncopied: list[Record] = []
        self.reading: list[Record] = []
        self.shared.history.readings.append((self.name, self.reading))

    def turn(self, producer: Producer) -> None:
        records = [Record.parse(word, time.monotonic_ns()) for word in self.step("poll")]
        self.reading += records
        self.uncopied += records
        if not self.uncopied:
            return
        transaction = self.begin(producer, self.library.name)
        self.send([transaction.add(Partition(COPIES, record.partition.number), record.value) for record in self.uncopied])
        offsets = {record.partition: record.offset + 1 for record in self.uncopied}
        self.step("offsets", transaction.name, *(f"{partition}:{offset}" for partition, offset in offsets.items()))
        self.pause()
        self.end(transaction)
        if transaction.is_confirmed:
            self.uncopied = []
        elif self.library.rewinds:
            self.read_anew()
