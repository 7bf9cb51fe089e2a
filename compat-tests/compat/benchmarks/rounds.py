"""Defines a case of scripts/bench, and alternates the brokers in its rounds."""

import contextlib
import itertools
import time
from collections.abc import Callable
from dataclasses import dataclass, replace
from pathlib import Path

from compat import bench, nodes

from . import brokers as bench_brokers
from . import rules
from .brokers import Broker, Setup
from .flags import DEFAULT_SECONDS
from .results import FLOOR, KAFKA, OTHER_BUILD, OTTLA, Result
from .rules import Round

# A broker has been idle while the other had its turn, so a paced round begins with records that do not count.
LEAD_IN_SECONDS = 0.25


@dataclass(frozen=True)
class Options:
    rounds: int
    seconds: float
    scale: float
    # Another build, which takes Kafka's place.
    against: str | None
    only_ottla: bool
    perf: Path | None

    def sides(self) -> list[tuple[str, Path | None]]:
        """Returns the name and binary of each measured broker, Ottla first. Kafka has no binary."""
        other = (OTHER_BUILD, Path(self.against).resolve()) if self.against else (KAFKA, None)
        return [(OTTLA, nodes.ottla_binary())] + [other] * (not self.only_ottla)

    @property
    def round_seconds(self) -> float:
        return self.seconds * self.scale


# Measures one round.
Turn = Callable[[], Round]


@dataclass(frozen=True)
class Case:
    key: str
    title: str
    setup: Setup
    # The unit of each figure, in the order of the table.
    units: dict[str, str]
    # The goal: the highest acceptable ratio of Ottla's result to Kafka's.
    goals: dict[str, float]
    # Opens the clients, and gives the broker its first load.
    prepared: Callable[[Broker, Options], contextlib.AbstractContextManager[Turn]]
    floor: Callable[[Options], Round] | None = None
    # The time limit for Kafka's warm-up rounds, which grows with `--seconds`. With 0, the case has no such rounds.
    warming_seconds_max: float = 60
    rounds_max: int | None = None
    # Whether the goal for the CPU time is the floor, because Kafka is near it too.
    aims_at_floor: bool = False


def measure(cases: list[Case], options: Options, keep: Callable[[Result], None]) -> None:
    with bench_brokers.started_clients() as clients:
        for setup in dict.fromkeys(case.setup for case in cases):
            with contextlib.ExitStack() as held:
                brokers = [held.enter_context(bench_brokers.started(*side, setup, clients)) for side in options.sides()]
                for case in (case for case in cases if case.setup == setup):
                    profile = f"{options.perf}.{case.key}" if len(cases) > 1 else str(options.perf)
                    keep(take_turns(case, brokers, options, profile))


def take_turns(case: Case, brokers: list[Broker], options: Options, profile: str) -> Result:
    print(f"{case.key}: {case.title}", flush=True)
    result, begin = Result(case.key, case.title, case.units), time.monotonic()
    by_name = {broker.name: broker for broker in brokers}
    turns: dict[str, Turn] = {}

    def take(name: str, note: str = "") -> Round:
        brokers[0].clients.ask("collect")
        taken = turns[name]()
        if name in by_name:
            taken = replace(taken, usage=by_name[name].usage)
        print(f"  {time.monotonic() - begin:4.0f} s  {name + note:<15}", describe(case, taken), flush=True)
        return taken

    with contextlib.ExitStack() as held:
        for broker in brokers:
            prepared_at = time.monotonic()
            turns[broker.name] = held.enter_context(case.prepared(broker, options))
            if broker.is_kafka:
                seconds_max = case.warming_seconds_max * options.round_seconds / DEFAULT_SECONDS
                result.warming = until_level(lambda: take(KAFKA, ", warm-up"), seconds_max)
                result.warming_seconds = time.monotonic() - prepared_at
        if floor := case.floor:
            turns[FLOOR] = lambda: floor(options)
        if options.perf:
            held.enter_context(brokers[0].profiled(profile))
        print(f"  measuring; Ottla's pid: {','.join(str(member.pid) for member in brokers[0].members)}", flush=True)
        names, rounds = list(turns), min(options.rounds, case.rounds_max or options.rounds)
        for order in itertools.islice(itertools.cycle([names, names[::-1]]), rounds):
            for name in order:
                result.rounds.setdefault(name, []).append(take(name))
    return result


def until_level(turn: Turn, seconds_max: float, clock: Callable[[], float] = time.monotonic) -> list[Round]:
    rounds: list[Round] = []
    begin, elapsed = clock(), 0.0
    while elapsed < seconds_max and not rules.is_level(rounds):
        rounds.append(turn())
        elapsed = clock() - begin
    return rounds


def describe(case: Case, taken: Round) -> str:
    parts = [f"{figure} {bench.number(value):>6} {case.units[figure]}" for figure, value in taken.figures.items()]
    if (usage := taken.usage).broker_cores:
        cores = f"broker {usage.broker_cores:.2f}, JIT {usage.compiler_cores:.2f}, clients {usage.client_cores:.2f}"
        parts += [f"cores: {cores}", f"machine {usage.machine_busy:.0%}"]
    if taken.disk_busy is not None:
        parts.append(f"disk {taken.disk_busy:.0%}")
    return "   ".join(parts)


def warm_up(work: Callable[[], object], seconds: float) -> None:
    """Repeats the work for the given time, and at least once."""
    end = time.monotonic() + seconds
    work()
    while time.monotonic() < end:
        work()
