"""Transactions of four client libraries on a cluster of three, while clients and nodes are killed and held.

Each of $OTTLA_ROUNDS rounds is one fault (faults.py). A cluster serves for some of them; then its history is checked (rules.py). Its
seed is printed, and OTTLA_SEED repeats what is drawn from it (the interleaving is the machine's).
"""

import contextlib
import itertools
import os
import random
import re
import time

from .. import nodes, summary
from ..cluster import Stuck
from . import planted, programs, rules
from .bank import Bank
from .faults import BROKER_SESSION_MS, FAULTS
from .history import NEVER, History

ROUNDS_PER_CLUSTER = 50
SETTINGS = {
    "transaction.state.log.num.partitions": 3,
    # Whoever is silent is missed soon.
    "broker.session.timeout.ms": BROKER_SESSION_MS, "broker.heartbeat.interval.ms": 250,
    "controller.quorum.fetch.timeout.ms": 1000, "controller.quorum.request.timeout.ms": 1000, "request.timeout.ms": 2000,
    "group.min.session.timeout.ms": programs.SESSION_MS,
    "transaction.abort.timed.out.transaction.cleanup.interval.ms": 200,
    # A node that is back leads again, so coordinators also move between nodes that live.
    "leader.imbalance.check.interval.seconds": 5,
    # Transactions span segments, and coordinators load logs that were compacted.
    "log.roll.ms": 5000, "log.cleaner.backoff.ms": 2000, "log.cleaner.min.cleanable.ratio": 0.01,
}


def main(target: str, only: str) -> int:
    names = [name for name in FAULTS if re.search(only, name)]
    if not names:
        raise SystemExit(f"--only {only} matches none of: {', '.join(FAULTS)}")
    report = summary.Report("transactions")
    planted.check(report)
    for library in programs.LIBRARIES:
        library.command()  # built before any clock runs
    rounds = int(os.environ.get("OTTLA_ROUNDS", len(FAULTS)))
    first_seed = int(os.environ.get("OTTLA_SEED", "1"))
    for seed, done in enumerate(range(0, rounds, ROUNDS_PER_CLUSTER), first_seed):
        run_cluster(target, report, seed, names, min(ROUNDS_PER_CLUSTER, rounds - done))
    return report.close()


def run_cluster(target: str, report: summary.Report, seed: int, names: list[str], rounds: int) -> None:
    failed_before = len(report.failed)
    with (nodes.Cluster(target, settings=SETTINGS) as cluster,
          open(cluster.directory / "clients.log", "a", buffering=1) as log,
          contextlib.closing(Bank(cluster, log, random.Random(seed))) as bank):
        print(f"seed {seed}, in {cluster.directory}", flush=True)
        case = f"seed {seed}: everybody makes progress in every round, and no transaction hangs"
        try:
            bank.open()
            run_rounds(bank, names, rounds)
            bank.settle()
        except (Stuck, programs.Gone) as why:
            report.check(case, False, why)
        else:
            report.check(case, True)
            judge(report, f"seed {seed}", bank.history)
        ill = [node.id for node in cluster.nodes if b"panicked" in node.log.read_bytes() or node.process and node.process.poll() is not None]
        report.check(f"seed {seed}: no node panics or ends by itself", not ill, f"nodes {ill}")
        cluster.has_failed = len(report.failed) > failed_before


def run_rounds(bank: Bank, names: list[str], rounds: int) -> None:
    """Every fault comes once before any comes again."""
    drawn = (name for _ in itertools.count() for name in bank.draw.sample(names, len(names)))
    for number, name in enumerate(itertools.islice(drawn, rounds), 1):
        begin = time.monotonic()
        programs.note(bank.shared.log, f"round {number}: {name}")
        try:
            FAULTS[name](bank)
            bank.is_in_sync()
        finally:
            print(f"  round {number}: {name} ({time.monotonic() - begin:.1f} s, version {bank.version})", flush=True)
    bank.goes_on()


def judge(report: summary.Report, case: str, history: History) -> None:
    facts = rules.Facts(history)
    for name, rule in rules.RULES.items():
        found = list(rule(facts))
        report.check(f"{case}: {name}", not found, f"{len(found)} times: {'; '.join(found[:5])}")
    asked = [transaction for transaction in history.transactions if transaction.commit_asked < NEVER]
    unsure = [transaction for transaction in asked if not transaction.is_confirmed]
    print(f"  {len(asked) - len(unsure)} transactions committed, {len(history.transactions) - len(asked)} aborted or abandoned, "
          f"{len(unsure)} unconfirmed (of which {sum(facts.visible(one) > 0 for one in unsure)} took effect); {len(history.final)} records, "
          f"{len(history.offsets_seen)} offsets seen, {len(history.producers)} producers, {len(history.errors)} errors", flush=True)
