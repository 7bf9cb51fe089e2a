"""Tiered storage: in MinIO and in a directory, beside Apache Kafka with Aiven's plugin, and by turns with it.

Each case has nodes and a store of its own. With the target `kafka` every node is Kafka and every store a directory,
which shows that a case is sound; what only Ottla promises is left out then.
"""

import time
from collections.abc import Callable

from .. import summary
from ..cluster import Stuck
from ..transactions import programs
from . import answers, clouds, failing, joining, quotas, starting, turns, wrong_store
from .node import KAFKA
from .stage import Case

GATE: dict[str, Callable[[Case], None]] = {
    "refusals": starting.refusals,
    "one-setting": starting.one_setting,
    "wrong-store": wrong_store.run,
    "quotas": quotas.run,
    "minio": failing.run,
}
CASES = {
    **GATE,
    "last-tiered": joining.last_tiered,
    "replies": answers.run,
    "turns": turns.plain,
    "turns-compressed": turns.compressed,
    "mixed": joining.mixed,
    "azure": clouds.azure,
    "gcs": clouds.gcs,
}
ONLY_OTTLA = {"refusals", "one-setting", "wrong-store", "azure", "gcs"}


def main(target: str, only: list[str] | None, is_full: bool) -> int:
    names = only or list(CASES if is_full else GATE)
    if unknown := [name for name in names if name not in CASES]:
        raise SystemExit(f"--only {unknown[0]} is none of: {', '.join(CASES)}")
    report = summary.Report("tiered")
    for name in names:
        if target == KAFKA and name in ONLY_OTTLA:
            report.skip(name, "Kafka does not promise this")
            continue
        case, begin = Case(name, target, report), time.monotonic()
        print(name, flush=True)
        try:
            CASES[name](case)
        # A node that does not start or stop raises RuntimeError.
        except (Stuck, programs.Gone, programs.Refused, RuntimeError) as why:
            case.check("it comes to its end", False, why)
        print(f"  {time.monotonic() - begin:.0f} s", flush=True)
    return report.close()
