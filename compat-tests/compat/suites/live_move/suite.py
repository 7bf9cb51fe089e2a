"""Lists the cases by their short names."""

from collections.abc import Callable, Iterator

from compat.runner import Case, Run, Test

from . import forwarding, full_disk, lost_log, retries, snapshot, soak, tours, under_kafka

GATE = "under-kafka"
# Some cases restart six JVMs several times.
DEADLINE_SECONDS = 3600
CASES: dict[str, Callable[[Case], None]] = {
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
}


def tests(run: Run) -> Iterator[Test]:
    is_full = run.options.full
    for name, steps in CASES.items():
        yield Test(name, steps, is_default=is_full or name == GATE, deadline_seconds=DEADLINE_SECONDS)
    yield Test("soak", soak.run, is_default=is_full, deadline_seconds=DEADLINE_SECONDS + run.options.seconds)
