"""Lists a case for each cluster: the fixed sequences, each group of seeded rounds, and the losses."""

import functools
import itertools
import re
import shlex
from collections.abc import Callable
from dataclasses import dataclass
from random import Random

from compat.runner import Case, Run, Test, discover
from compat.runner.declarations import DEADLINE_SECONDS

from . import plan, sequences
from .stage import DamagedCluster, staged

# Rounds share a cluster, so that later ones run on repaired segments, old leader epochs and other leftover state.
ROUNDS_PER_CLUSTER = 4


@dataclass(frozen=True)
class Round:
    name: str
    steps: Callable[[Random, DamagedCluster], list[plan.Step]]
    replay: str


def tests(run: Run) -> list[Test]:
    options = run.options
    command = "scripts/compat damage" + " --tiered" * options.tiered

    def is_selected(name: str, case_name: str) -> bool:
        return not options.only or any(it == case_name or re.search(it, name) for it in options.only)

    found = []
    name = "fixed sequences"
    if rounds := [fixed_round(it, command) for it in sequences.ROUNDS if is_selected(it, name)]:
        found.append(on_one_cluster(name, rounds, has_controller_apart=True))
    every = range(options.first, options.first + options.rounds)
    for cluster, group in itertools.groupby(every, lambda number: (number - 1) // ROUNDS_PER_CLUSTER):
        numbers = list(group)
        name = f"rounds {numbers[0]} to {numbers[-1]}"
        if own := [number for number in numbers if is_selected(f"round {number}", name)]:
            rounds = [seeded_round(options.seed, own[0], number, command) for number in own]
            found.append(on_one_cluster(name, rounds, has_controller_apart=cluster % 3 > 0))
    for test in discover("compat.suites.damage"):
        name = test.name.partition(": ")[2].replace("_", " ")
        if is_selected(name, name):
            found.append(Test(name, test.steps))
    if not found:
        raise SystemExit(f"--only {shlex.join(options.only)} matches no round, sequence or case")
    # The runner knows only the names of cases, so it must not apply the patterns again.
    options.only = []
    return found


def on_one_cluster(name: str, rounds: list[Round], *, has_controller_apart: bool) -> Test:
    steps = functools.partial(play, rounds, has_controller_apart)
    return Test(name, steps, deadline_seconds=DEADLINE_SECONDS * len(rounds))


def fixed_round(name: str, command: str) -> Round:
    return Round(
        name, lambda *_: [plan.step("write"), *sequences.ROUNDS[name]], f"{command} --only {shlex.quote(name)}"
    )


def seeded_round(seed: int, first: int, number: int, command: str) -> Round:
    def steps(draw: Random, stage: DamagedCluster) -> list[plan.Step]:
        return plan.draw_round(draw, stage.partitions, has_controller_apart=len(stage.cluster.nodes) > 3)

    command += f" --only round --seed {seed}"
    replay = f"{command} --first {number} --rounds 1, or with its cluster's earlier rounds: --first {first}"
    return Round(f"round {number} of seed {seed}", steps, f"{replay} --rounds {number - first + 1}")


def play(rounds: list[Round], has_controller_apart: bool, case: Case) -> None:
    """Plays the rounds on one cluster. After a failure, the remaining rounds get a new cluster."""
    while rounds:
        current = rounds[0]
        try:
            with staged(has_controller_apart=has_controller_apart, is_tiered=case.options.tiered) as stage:
                while rounds:
                    current = rounds[0]
                    stage.history, stage.draw = [], Random(f"files of {current.name}")
                    stage.play([*current.steps(Random(current.name), stage), plan.step("heal")])
                    case.check(current.name, True)
                    rounds = rounds[1:]
        except Exception:
            case.report_exception(current.name, f"Replay: {current.replay}")
            rounds = rounds[1:]
