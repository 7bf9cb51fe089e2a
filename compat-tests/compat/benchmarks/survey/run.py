"""Runs the chosen rows within the time budget. A row fails by an unexpected response, and never by its figures."""

import contextlib
import http.client
import math
import os
import re
import time
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path

from compat import bench, summary
from compat.benchmarks import rules
from compat.benchmarks.results import FLOOR, KAFKA, OTTLA
from compat.benchmarks.rounds import Options, warm_up
from compat.waiting import StepFailed

from . import baseline, report
from .baseline import Baseline
from .clients import Request
from .clock import Clock
from .report import FACTORS, Measurement
from .rows import ROWS
from .servers import Server, Setup
from .stage import Row, Stage, Step

# No row begins after this time, which leaves one of the 15 minutes for the last row and for stopping.
BUDGET_SECONDS = 14 * 60
# A round has this share of `--seconds`.
ROUND_SHARE = 0.035
# Kafka's warm-up gets this part of a row's share of the remaining time.
WARMING_SHARE, WARMING_SECONDS_MAX = 0.6, 10
# Seconds of requests that warm up what all APIs have in common.
FIRST_WARMING_SECONDS = 5
# A row of slow operations has fewer rounds, once it has taken this many shares.
SHARES_MAX = 3
ROW_FAILURES = (StepFailed, AssertionError, OSError, http.client.HTTPException)


@dataclass
class Survey:
    options: Options
    seed: int
    baseline: Baseline
    # How many measurements, each of one row at one size, have not begun.
    left: int
    begin: float = field(default_factory=time.monotonic)
    outcome: summary.Report = field(default_factory=lambda: summary.Report("bench"))
    measured: dict[Row, list[Measurement]] = field(default_factory=dict)

    def seconds_left(self) -> float:
        return self.begin + BUDGET_SECONDS - time.monotonic()

    def run(self, setup: Setup, rows: list[Row]) -> None:
        """All rows run at the usual size first, because some of them list everything that a server holds."""
        with contextlib.ExitStack() as held:
            is_shared = not setup.is_ottla_only and self.seconds_left() > 0
            shared = held.enter_context(self.started(setup)) if is_shared else None
            for factor in FACTORS:
                for row in rows:
                    self.attempt(row, factor * math.ceil(row.usual_size * self.options.scale), shared)
                    self.left -= 1

    @contextlib.contextmanager
    def started(self, setup: Setup) -> Iterator[dict[str, Server]]:
        sides: list[tuple[str, Path | None]] = [it for it in self.options.sides() if it[1] or not setup.is_ottla_only]
        with contextlib.ExitStack() as held:
            servers = {side: held.enter_context(setup.started(binary)) for side, binary in sides}
            if KAFKA in servers:
                with servers[KAFKA].connect() as connection:
                    request = Request("Metadata", Topics=[])
                    warm_up(lambda: connection.exchange(request), FIRST_WARMING_SECONDS * self.options.scale)
            yield servers

    def attempt(self, row: Row, size: int, shared: dict[str, Server] | None) -> None:
        case = f"{row.name}, N = {size}"
        if self.seconds_left() <= 0:
            self.outcome.skip(case, "the time is up; choose this row to measure it")
            return
        try:
            with contextlib.nullcontext(shared) if shared else self.started(row.setup) as servers:
                measurement = self.measure(row, size, servers)
        except ROW_FAILURES as error:
            self.outcome.check(case, False, " ".join([*getattr(error, "__notes__", []), repr(error)]))
            return
        self.outcome.check(case, True)
        self.measured.setdefault(row, []).append(measurement)
        print(f"{time.monotonic() - self.begin:4.0f} s  {case}: {report.progress(measurement)}", flush=True)

    def measure(self, row: Row, size: int, servers: dict[str, Server]) -> Measurement:
        begin, share = time.monotonic(), self.seconds_left() / self.left
        measurement = Measurement(size, {side: [] for side in servers})
        turns: list[tuple[str, Clock, Step]] = []
        with contextlib.ExitStack() as held:
            for side, server in servers.items():
                clock = Clock(server, ROUND_SHARE * self.options.round_seconds)
                stage = held.enter_context(Stage(server, clock, size, self.seed, row.name))
                with blamed(side):
                    step = row.prepare(stage)
                    limit = min(WARMING_SHARE * share, WARMING_SECONDS_MAX * self.options.scale)
                    warming = warm(clock, step, limit if side == KAFKA else 0)
                measurement.is_warm &= side != KAFKA or rules.is_level(warming)
                if not row.setup.is_ottla_only and (untimed := set(row.subjects) - stage.timed_apis):
                    raise StepFailed(f"the row does not time {', '.join(untimed)}")
                turns.append((side, clock, step))
            for _ in range(self.options.rounds):
                for side, clock, step in turns:
                    with blamed(side):
                        measurement.rounds[side].append(clock.round(step))
                    if side == OTTLA:
                        self.add_baseline(row, clock, measurement)
                turns.reverse()
                if time.monotonic() - begin > SHARES_MAX * share:
                    break
        return measurement

    def add_baseline(self, row: Row, clock: Clock, measurement: Measurement) -> None:
        """Directly follows a round of Ottla, because the speed of a machine can change within a second."""
        measurement.reference.append(self.baseline.reference())
        if not row.setup.is_ottla_only:
            measurement.rounds.setdefault(FLOOR, []).append(self.baseline.floor(clock.traffic, clock.operations))


def warm(clock: Clock, step: Step, seconds_max: float) -> list[rules.Round]:
    """Runs uncounted rounds. A JVM looks level between two compilations, so half of the time is a minimum."""
    begin, clock.is_warming = time.monotonic(), True
    rounds = [clock.round(step)]
    while time.monotonic() - begin < (seconds_max / 2 if rules.is_level(rounds) else seconds_max):
        rounds.append(clock.round(step))
    clock.is_warming = False
    return rounds


@contextlib.contextmanager
def blamed(side: str) -> Iterator[None]:
    try:
        yield
    except ROW_FAILURES as error:
        error.add_note(f"{side}:")
        raise


def chosen(patterns: list[re.Pattern[str]]) -> list[Row]:
    for pattern in patterns:
        if not any(pattern.search(row.name) for row in ROWS):
            raise SystemExit("\n".join([f"No row matches {pattern.pattern!r}. The rows are:", *(r.name for r in ROWS)]))
    return [row for row in ROWS if not patterns or any(pattern.search(row.name) for pattern in patterns)]


def main(patterns: list[re.Pattern[str]], seed: int, options: Options) -> int:
    rows, load = chosen(patterns), os.getloadavg()[0]
    bench.allow_all_files()
    with baseline.started() as started:
        survey = Survey(options, seed, started, len(rows) * len(FACTORS))
        try:
            for setup in dict.fromkeys(row.setup for row in rows):
                survey.run(setup, [row for row in rows if row.setup == setup])
        finally:
            print(f"\n{report.tables(survey.measured)}")
    minutes = (time.monotonic() - survey.begin) / 60
    print(f"Seed {seed}; {bench.circumstances(options.rounds, options.scale, minutes, load, 'rounds')}")
    return int(survey.outcome.close())
