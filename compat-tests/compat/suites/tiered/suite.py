"""Lists the cases by their short names."""

from collections.abc import Callable

from compat.harness import KAFKA
from compat.runner import Case, Run, Skipped, Test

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


def tests(run: Run) -> list[Test]:
    return [Test(name, play, is_default=run.options.full or name in GATE, deadline_seconds=1800) for name in CASES]


def play(case: Case) -> None:
    if case.target == KAFKA and case.name in ONLY_OTTLA:
        raise Skipped("Kafka does not promise this")
    CASES[case.name](case)
