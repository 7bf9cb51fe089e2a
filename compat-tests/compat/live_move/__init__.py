"""A running cluster of Apache Kafka becomes Ottla and goes back, by the commands of docs/migrate.md.

Each case has a cluster of its own. With the target `kafka` every node that would become Ottla starts as Kafka again,
which shows that a case is sound.
"""

from collections.abc import Callable
from functools import partial

from .. import summary
from ..harness import Case, chosen, run_case
from . import forwarding, full_disk, lost_log, retries, snapshot, soak, tours, under_kafka

GATE = "under-kafka"


def cases(seconds: float) -> dict[str, Callable[[Case], None]]:
    return {
        GATE: under_kafka.run,
        "move": tours.move,
        "forwarding": forwarding.run,
        "dynamic": tours.dynamic,
        "combined": tours.combined,
        "former": tours.former,
        "aged": tours.aged,
        "secured": tours.secured,
        "snapshot": snapshot.run,
        "lost-log": lost_log.run,
        "full-disk": full_disk.run,
        "retries": retries.run,
        "soak": partial(soak.run, seconds=seconds),
    }


def main(target: str, only: list[str] | None, is_full: bool, seconds: float) -> int:
    known = cases(seconds)
    names = chosen(only or (list(known) if is_full else [GATE]), known)
    report = summary.Report("live-move")
    for name in names:
        run_case(Case(name, target, report), known[name])
    return report.close()
