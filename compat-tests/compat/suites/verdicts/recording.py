"""Records the verdicts of Apache Kafka in compat-tests/verdicts/kafka.json, and loads them.

Kafka runs as one node with its defaults, except that internal topics have one replica, as in its sample configuration.
Each run of a program that is the first to use a coordinator gets a new broker. The other programs share a few brokers,
and so meet both a cold JVM and a warm one, which loses fewer races.
"""

import contextlib
import enum
import itertools
import json
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import asdict, dataclass, field

from compat import harness
from compat.runner import Case

from . import programs
from .programs import Outcome, Program

FILE = programs.FOLDER / "kafka.json"
FIRST_USE_RUNS = 3
SHARED_BROKERS, RUNS_PER_SHARED_BROKER = 2, 6
# A program that uses its own change can lose a rare race, which takes more runs to see.
EXTRA_RUNS_FOR_RACES = 9
CONCURRENT_BROKERS, CONCURRENT_PROGRAMS = 2, 3
Runs = list[tuple[Program, Outcome]]


class Verdict(enum.Enum):
    PASSES = "always passes"
    FAILS = "always fails"
    FLAKY = "is flaky"


@dataclass
class Recorded:
    passes: int = 0
    failures: dict[str, int] = field(default_factory=dict)
    first_record_ms: list[int] = field(default_factory=list)

    @property
    def verdict(self) -> Verdict:
        if not self.failures:
            return Verdict.PASSES
        return Verdict.FLAKY if self.passes else Verdict.FAILS

    def __str__(self) -> str:
        return "; ".join([f"{self.passes} passes", *(f"{n} times {error!r}" for error, n in self.failures.items())])


def load() -> dict[str, Recorded]:
    return {name: Recorded(**fields) for name, fields in json.loads(FILE.read_text()).items()}


def record(pattern: str, case: Case) -> None:
    chosen = programs.matching(pattern)
    groups = [program for program in chosen if program.name.startswith("first-group")]
    transactions = [program for program in chosen if program.name.startswith("first-transaction")]
    secured = [program for program in chosen if program.settings]
    others = [program for program in chosen if program not in groups + transactions + secured]
    pairs = [list(filter(None, pair)) for pair in itertools.zip_longest(groups, transactions)]
    pool = ThreadPoolExecutor(CONCURRENT_BROKERS)
    try:
        jobs = [pool.submit(on_shared_broker, case, batch) for batch in [others, secured] * SHARED_BROKERS if batch]
        jobs += [pool.submit(on_new_broker, case, pair) for pair in pairs * FIRST_USE_RUNS]
        save(case, [run for job in jobs for run in job.result()])
    finally:
        pool.shutdown(cancel_futures=True)


def save(case: Case, runs: Runs) -> None:
    """Adds the runs to the stored counts, so that a rare failure is not forgotten."""
    broken = {program: run for program, run in runs if run.code and not run.error}
    for program, run in broken.items():
        case.report.check(str(program), False, f"it crashed or hung, and was not recorded: {run}")
    entries = load()
    for program, run in runs:
        if program in broken:
            continue
        entry = entries.setdefault(str(program), Recorded())
        if run.error:
            entry.failures[run.error] = entry.failures.get(run.error, 0) + 1
        else:
            entry.passes += 1
        if program.name == "first-group" and run.first_record_ms is not None:
            entry.first_record_ms.append(run.first_record_ms)
    lines = [f'  "{name}": {json.dumps(asdict(entry))}' for name, entry in sorted(entries.items())]
    FILE.write_text("{\n" + ",\n".join(lines) + "\n}\n")


def on_new_broker(case: Case, batch: list[Program]) -> Runs:
    with kafka(case, {}) as bootstrap:
        return [run_once(case, program, bootstrap) for program in batch]


def on_shared_broker(case: Case, batch: list[Program]) -> Runs:
    runs: Runs = []
    racing = [program for program in batch if "-then-" in program.name]
    with (
        kafka(case, batch[0].settings, "--load-coordinator") as bootstrap,
        ThreadPoolExecutor(CONCURRENT_PROGRAMS) as pool,
    ):
        # Two runs of one program never overlap, because it may change the settings of `events`.
        for turn in [batch] * RUNS_PER_SHARED_BROKER + [racing] * EXTRA_RUNS_FOR_RACES:
            runs += pool.map(lambda program: run_once(case, program, bootstrap), turn)
    return runs


def run_once(case: Case, program: Program, bootstrap: str) -> tuple[Program, Outcome]:
    run = programs.run(case, program.command, bootstrap)
    print(f"  {program}: {(run.error or run) if run.code else 'passed'}\n", end="", flush=True)
    return program, run


@contextlib.contextmanager
def kafka(case: Case, settings: harness.Settings, *preparation: str) -> Iterator[str]:
    # The harness would otherwise turn this delay off.
    with harness.Node(harness.KAFKA, {"group.initial.rebalance.delay.ms": 3000, **settings}) as node:
        command = [*programs.python("librdkafka", "prepare.py"), *preparation]
        prepared = programs.run(case, command, node.bootstrap)
        assert prepared.code == 0, str(prepared)
        yield node.bootstrap
        node.kill()
