"""Runs the fixed cases and the seeded rounds, several clusters in parallel."""

import functools
import itertools
import re
import shlex
import signal
import sys
import time
import traceback
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from random import Random

from .. import summary
from . import cases, plan
from .stage import ENDING, DamagedCluster, staged

# Rounds share a cluster, so that later ones run on repaired segments, old leader epochs and other leftover state.
ROUNDS_PER_CLUSTER = 4
# The clusters spend most of their time waiting, so several can run at once.
PARALLELISM = 3


@dataclass(frozen=True)
class Round:
    name: str
    steps: Callable[[Random, DamagedCluster], list[plan.Step]]
    replay: str


def main(seed: int, first: int, count: int, only: str, is_tiered: bool) -> int:
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    report, pool = summary.Report("damage"), ThreadPoolExecutor(PARALLELISM)
    command = "scripts/compat damage" + " --tiered" * is_tiered
    fixed = [fixed_round(name, command) for name in cases.ROUNDS if re.search(only, name)]
    jobs: list[Callable[[], None]] = [functools.partial(play, report, fixed, True, is_tiered)]
    numbers = [number for number in range(first, first + count) if re.search(only, f"round {number}")]
    for cluster, group in itertools.groupby(numbers, lambda number: (number - 1) // ROUNDS_PER_CLUSTER):
        own = list(group)
        rounds = [seeded_round(seed, own[0], number, command) for number in own]
        jobs.append(functools.partial(play, report, rounds, cluster % 3 > 0, is_tiered))
    jobs += [functools.partial(run, report, name) for name in cases.ALONE if re.search(only, name)]
    try:
        for job in [pool.submit(job) for job in jobs]:
            job.result()
    finally:
        ENDING.set()
        pool.shutdown(cancel_futures=True)
    return report.close()


def fixed_round(name: str, command: str) -> Round:
    return Round(name, lambda *_: [plan.step("write"), *cases.ROUNDS[name]], f"{command} --only {shlex.quote(name)}")


def seeded_round(seed: int, first: int, number: int, command: str) -> Round:
    def steps(draw: Random, stage: DamagedCluster) -> list[plan.Step]:
        return plan.draw_round(draw, stage.partitions, has_controller_apart=len(stage.cluster.nodes) > 3)

    command += f" --only round --seed {seed}"
    replay = f"{command} --first {number} --rounds 1, or with its cluster's earlier rounds: --first {first}"
    return Round(f"round {number} of seed {seed}", steps, f"{replay} --rounds {number - first + 1}")


def play(report: summary.Report, rounds: list[Round], has_controller_apart: bool, is_tiered: bool) -> None:
    """Plays the rounds on one cluster. After a failure, the remaining rounds get a new cluster."""
    while rounds and not ENDING.is_set():
        current = rounds[0]
        try:
            with staged(has_controller_apart=has_controller_apart, is_tiered=is_tiered) as stage:
                while rounds:
                    current, begin = rounds[0], time.monotonic()
                    stage.history, stage.draw = [], Random(f"files of {current.name}")
                    stage.play([*current.steps(Random(current.name), stage), plan.step("heal")])
                    report.check(rounds.pop(0).name, True)
                    print(f"  {current.name}: whole after {time.monotonic() - begin:.0f} s", flush=True)
        except Exception as error:
            report.check(current.name, False, f"{explain(error)}Replay: {current.replay}")
            rounds = rounds[1:]


def run(report: summary.Report, name: str) -> None:
    try:
        cases.ALONE[name]()
    except Exception as error:
        report.check(name, False, explain(error))
    else:
        report.check(name, True)


def explain(error: Exception) -> str:
    return "".join(traceback.format_exception(error, limit=-3))


if __name__ == "__main__":
    seed, first, count = map(int, sys.argv[1:4])
    sys.exit(main(seed, first, count, sys.argv[4], sys.argv[5] == "tiered"))
