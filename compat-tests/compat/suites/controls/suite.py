"""Makes a case of each registered scenario with each library."""

import contextlib
import itertools
import re
import statistics
import subprocess
import sys
import time
from functools import partial

from compat import cache, clients, nodes
from compat.harness import IS_GATE
from compat.runner import Case, Run, Test

from . import clock, cluster, faults, groups, programs, reset, snapshots, stage

# Importing these modules registers their scenarios.
__all__ = ["clock", "cluster", "faults", "groups", "reset", "snapshots", "tests"]

PROGRAMS = cache.COMPAT / "controls"
RESETS = 3 if IS_GATE else 9


def tests(run: Run) -> list[Test]:
    libraries = libraries_of(run)
    cases = [
        Test(
            f"{library} {scenario.name}", partial(play, scenario, library), family=scenario.name, weight=scenario.nodes
        )
        for scenario, sampled in zip(stage.SCENARIOS, itertools.cycle(libraries))
        for library in ([sampled] if IS_GATE and not scenario.every_library else libraries)
    ]
    commands = [
        Test(f"ottla run --test-controls --nodes {count}", partial(check_ottla_run, count), weight=count)
        for count in (1, 3)
    ]
    commands.append(Test("a cluster's snapshot has the last commit", check_snapshot_after_commit, weight=3))
    commands.append(Test("a retry on another node withdraws an auto-creation's error", check_retry_elsewhere, weight=3))
    return [*interleaved(cases), *commands, Test("the duration of a reset", time_resets, is_alone=True)]


def libraries_of(run: Run) -> list[str]:
    return list(dict.fromkeys(run.options.client or programs.COMMANDS))


def interleaved(cases: list[Test]) -> list[Test]:
    """Spreads the clusters evenly among the single nodes, so that few clusters start at once."""
    by_weight = [[case for case in cases if case.weight == weight] for weight in {case.weight for case in cases}]
    position = {case.name: index / len(alike) for alike in by_weight for index, case in enumerate(alike)}
    return sorted(cases, key=lambda case: position[case.name])


def play(scenario: stage.Scenario, library: str, case: Case) -> None:
    # Wait for all programs, so that no compiler runs beside a scenario.
    started = {name: case.run.shared(programs.running, name) for name in libraries_of(case.run)}
    broker = case.enter(stage.broker(case.directory(), scenario.nodes, scenario.settings()))
    scenario.run(case.enter(contextlib.closing(stage.ControlledBroker(broker, started[library]))))


def check_ottla_run(count: int, _: Case) -> None:
    script = """
        echo book | "$0" kafka-console-producer --bootstrap-server "$KAFKA_BOOTSTRAP_SERVERS" --topic orders
        "$0" kafka-topics --bootstrap-server "$KAFKA_BOOTSTRAP_SERVERS" --list
        curl -sSf --noproxy '*' -o /dev/null "$OTTLA_ADMIN_URL/control/reset" -d '{}'
        echo reset
        "$0" kafka-topics --bootstrap-server "$KAFKA_BOOTSTRAP_SERVERS" --list
    """
    ottla = str(nodes.ottla_binary())
    command = [ottla, "run", "--test-controls", "--nodes", str(count), "--", "sh", "-ec", script, ottla]
    done = subprocess.run(command, capture_output=True, text=True, timeout=120, check=False)
    assert done.returncode == 0 and done.stdout.split() == ["orders", "reset"], done


def check_snapshot_after_commit(_: Case) -> None:
    program = [clients.python("librdkafka")[0], PROGRAMS / "snapshot_after_commit.py"]
    command = [nodes.ottla_binary(), "run", "--test-controls", "--nodes=3", "--", *program]
    done = subprocess.run(command, capture_output=True, text=True, timeout=600, check=False)
    assert done.returncode == 0 and done.stdout.split() == ["7"] * 3, done


def check_retry_elsewhere(_: Case) -> None:
    program = [sys.executable, str(PROGRAMS / "retry_elsewhere.py")]
    command = [str(nodes.ottla_binary()), "run", "--test-controls", "--nodes=3", "--", *program]
    done = subprocess.run(command, capture_output=True, text=True, timeout=600, check=False)
    # The program prints the report of the test controls, and `ottla run` prints its own.
    for report in (done.stdout, done.stderr):
        assert re.findall(r'\(retriable\): topic "(\w+)"', report) == ["abandoned"], done


def time_resets(case: Case) -> None:
    program = case.run.shared(programs.running, libraries_of(case.run)[-1])
    broker = case.enter(stage.broker(case.directory(), settings={"offsets.topic.num.partitions": 50}))
    times = []
    for _ in range(RESETS):
        with contextlib.closing(stage.ControlledBroker(broker, program)) as own:
            for topic in "abc":
                own.create(topic, partitions=3)
            own.producer().send(*(programs.record(topic, "first") for topic in "abc"))
            own.commit_to("a", "group", "first")
        begin = time.monotonic()
        broker.post("reset")
        times.append((time.monotonic() - begin) * 1000)
    print(f"  a reset of three topics and a group takes {statistics.median(times):.1f} ms (median of {RESETS})")
