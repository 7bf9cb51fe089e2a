"""A running cluster of Apache Kafka becomes Ottla and goes back, by the commands of docs/migrate.md.

Each case has a cluster of its own. With the target `kafka` every node that would become Ottla starts as Kafka again,
which shows that a case is sound.
"""

import time
from collections.abc import Callable
from functools import partial

from .. import mixed, summary
from ..cluster import Stuck
from ..transactions import programs
from . import forwarding, full_disk, lost_log, retries, snapshot, soak, tours, under_kafka
from .stage import Case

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
    names = only or (list(known) if is_full else [GATE])
    if unknown := [name for name in names if name not in known]:
        raise SystemExit(f"--only {unknown[0]} is none of: {', '.join(known)}")
    report = summary.Report("live-move")
    for name in names:
        case, begin = Case(name, target, report), time.monotonic()
        print(name, flush=True)
        try:
            known[name](case)
        # A node that does not start or stop raises RuntimeError.
        except (Stuck, mixed.Unexpected, programs.Gone, programs.Refused, RuntimeError) as why:
            case.check("it comes to its end", False, why)
        print(f"  {time.monotonic() - begin:.0f} s", flush=True)
    return report.close()
