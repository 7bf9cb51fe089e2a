"""The load during a migration: numbered records from librdkafka, and the bank workload of `transactions`."""

import contextlib
import json
import random
from collections.abc import Iterator
from typing import TextIO

from compat import cache, clients, transactions
from compat.secured.stage import Settings
from compat.transactions import programs
from compat.transactions.bank import Bank
from compat.transactions.history import COPIES, LEDGER, Producer
from compat.transactions.workers import Copier, Teller, Worker

from . import replicas
from .stage import MigratingCluster

PLAIN, COMPACTED = "plain", "compacted"
COMPACTION = "--config cleanup.policy=compact --config segment.ms=3000 --config min.cleanable.dirty.ratio=0.01"
# Progress requires this many new acknowledgements per partition, which is more than can already be in flight
# (UNANSWERED_MAX in counter.py).
RECORDS = 60
# The Java client's default request, session and transaction timeouts.
TIMEOUTS_MS = ["30000", "45000", "60000"]
JAVA, PYTHON, GO = programs.LIBRARIES[:3]


class Patient(Worker):
    """A worker with typical application timeouts. It keeps its producer unless that reports an error."""

    def launch(self) -> programs.Client:
        command = [*self.library.command(), self.shared.bootstrap, *TIMEOUTS_MS]
        return programs.Client(self.name, command, self.shared.log)

    def needs_new_epoch(self, producer: Producer) -> bool:
        return False


class PatientTeller(Patient, Teller):
    pass


class PatientCopier(Patient, Copier):
    pass


class Load:
    def __init__(self, stage: MigratingCluster, counter: programs.Client, bank: Bank | None) -> None:
        self.stage, self.counter, self.bank = stage, counter, bank

    def wait_for_progress(self) -> None:
        """Waits until every client has an acknowledgement for something sent after this call."""
        before = self.progress()
        self.stage.wait(
            "records are not acknowledged",
            lambda: all(now >= then + RECORDS for now, then in zip(self.progress(), before, strict=True)),
        )
        if self.bank:
            self.bank.goes_on()

    def wait_for_consumer(self) -> None:
        """Waits until the consumer in counter.py has received every record acknowledged so far."""
        ends = self.progress()
        self.stage.wait(
            "a consumer makes no progress",
            lambda: all(int(at) >= end for at, end in zip(self.counter.ask("positions"), ends, strict=False)),
        )

    def progress(self) -> list[int]:
        return list(map(int, self.counter.ask("progress")))

    def gap_ms(self) -> int:
        """Returns the longest wait for an acknowledgement since the previous call."""
        return int(self.counter.ask("gap")[0])

    def check_no_restart(self) -> None:
        assert self.bank
        producers, errors = self.bank.history.producers, self.bank.history.errors
        is_kept = len(producers) == len(self.bank.hired) and not errors
        self.stage.case.check("no client gets an error or restarts", is_kept, errors[:5] or producers)

    def judge(self, *others: str) -> None:
        """Stops the load and the brokers, and checks the results. Replicas of the topics `others` are compared too."""
        stage, case = self.stage, self.stage.case
        self.wait_for_progress()
        for rule, faults in json.loads(" ".join(self.counter.ask("judge", seconds=600))).items():
            case.check(rule, not faults, faults[:5])
        if self.bank:
            self.bank.settle()
            transactions.judge(case.report, case.name, self.bank.history)
        stage.wait_until_in_sync()
        replicas.compare_internal(stage)
        replicas.compare(stage, [PLAIN, *others, *([LEDGER, COPIES] if self.bank else [])], 3, [COMPACTED])


@contextlib.contextmanager
def running(stage: MigratingCluster, client: Settings | None = None, with_bank: bool = False) -> Iterator[Load]:
    """Creates the topics and runs the load during a `with` block. `client` holds extra librdkafka settings."""
    stage.place(PLAIN, "1:2:3,2:3:1,3:1:2")
    stage.place(COMPACTED, "1:3:2,2:1:3,3:2:1", COMPACTION)
    settings = json.dumps({"bootstrap.servers": stage.bootstrap, **(client or {})})
    command = [clients.python("librdkafka")[0], cache.COMPAT / "live-move" / "counter.py", settings]
    with contextlib.ExitStack() as stack:
        log = stack.enter_context(open(stage.directory / "clients.log", "a", buffering=1))
        counter = programs.Client("counter", command, log)
        stack.callback(counter.kill)
        load = Load(stage, counter, stack.enter_context(banking(stage, log)) if with_bank else None)
        load.wait_for_progress()
        yield load


@contextlib.contextmanager
def banking(stage: MigratingCluster, log: TextIO) -> Iterator[Bank]:
    # Python runs no copier, because librdkafka can hang in send_offsets_to_transaction when a coordinator leaves, even
    # with Kafka.
    with contextlib.closing(Bank(stage, log, random.Random(1), [JAVA, GO])) as bank:
        bank.audit("create")
        bank.audit("follow")
        for library in (JAVA, PYTHON, GO):
            bank.hire(PatientTeller, library)
        for library in (JAVA, GO):
            bank.hire(PatientCopier, library)
        yield bank
