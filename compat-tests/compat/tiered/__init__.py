"""Tiered storage: in MinIO and in a directory, beside Apache Kafka with Aiven's plugin, and by turns with it.

Each case has nodes and a store of its own. With the target `kafka` every node is Kafka and every store a directory,
which shows that a case is sound; what only Ottla promises is left out then.
"""

from collections.abc import Callable

from .. import summary
from ..harness import KAFKA, Case, chosen, run_case
from . import answers, clouds, failing, joining, quotas, starting, turns, wrong_store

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
    names = chosen(only or list(CASES if is_full else GATE), CASES)
    report = summary.Report("tiered")
    for name in names:
        if target == KAFKA and name in ONLY_OTTLA:
            report.skip(name, "Kafka does not promise this")
        else:
            run_case(Case(name, target, report), CASES[name])
    return report.close()
