"""Checks each effect of the test controls with stock clients in three languages.

A case is written once, and runs with each library on a broker of its own. It calls the controls by plain HTTP. Effects
that are guaranteed when a control returns are checked once, without polling.

The clients are Java, librdkafka and franz-go, on one node and on three. `--client` and `--only` select cases. The suite
prints the median duration of a reset. In the gate, the libraries take turns, except in cases marked `every_library`.
"""

import contextlib
import itertools
import re
import statistics
import subprocess
import time
import traceback
from concurrent.futures import ThreadPoolExecutor

from .. import nodes, summary
from ..harness import IS_GATE
from . import clock, cluster, faults, groups, programs, reset, stage

__all__ = ["clock", "cluster", "faults", "groups", "main", "reset"]

# How many cases run in parallel, by node count. They mostly wait for heartbeats and polls.
PARALLELISM = {1: 6, 3: 3}
RESETS = 3 if IS_GATE else 9


def main(libraries: list[str] | None, only: str) -> int:
    report = summary.Report("controls")
    with contextlib.ExitStack() as stack:
        started = [stack.enter_context(programs.running(name)) for name in libraries or programs.COMMANDS]
        pools = {count: ThreadPoolExecutor(threads) for count, threads in PARALLELISM.items()}
        for pool in pools.values():
            stack.callback(pool.shutdown, cancel_futures=True)
        runs = {
            f"{program.library} {case.name}": pools[case.nodes].submit(run, case, program)
            for case, sampled in zip(stage.CASES, itertools.cycle(started))
            if re.search(only, case.name)
            for program in ([sampled] if IS_GATE and not case.every_library else started)
        }
        for name, future in runs.items():
            error = future.exception()
            report.check(name, not error, "".join(traceback.format_exception(error)) if error else "")
        if not only:
            a_command_of_ottla_run_has_the_controls(report)
            print(f"  a reset of three topics and a group takes {reset_ms(started[-1]):.1f} ms (median of {RESETS})")
    return report.close()


def run(case: stage.Case, program: programs.Program) -> None:
    with (
        stage.broker(case.nodes, case.settings()) as broker,
        contextlib.closing(stage.ControlledBroker(broker, program)) as own,
    ):
        case.run(own)


def a_command_of_ottla_run_has_the_controls(report: summary.Report) -> None:
    script = """
        echo book | "$0" kafka-console-producer --bootstrap-server "$KAFKA_BOOTSTRAP_SERVERS" --topic orders
        "$0" kafka-topics --bootstrap-server "$KAFKA_BOOTSTRAP_SERVERS" --list
        curl -sSf --noproxy '*' -o /dev/null "$OTTLA_ADMIN_URL/control/reset" -d '{}'
        echo reset
        "$0" kafka-topics --bootstrap-server "$KAFKA_BOOTSTRAP_SERVERS" --list
    """
    ottla = str(nodes.ottla_binary())
    for count in ("1", "3"):
        command = [ottla, "run", "--test-controls", "--nodes", count, "--", "sh", "-ec", script, ottla]
        done = subprocess.run(command, capture_output=True, text=True, timeout=120, check=False)
        is_good = done.returncode == 0 and done.stdout.split() == ["orders", "reset"]
        report.check(f"ottla run --test-controls --nodes {count}", is_good, done)


def reset_ms(program: programs.Program) -> float:
    times = []
    with stage.broker(settings={"offsets.topic.num.partitions": 50}) as broker:
        for _ in range(RESETS):
            with contextlib.closing(stage.ControlledBroker(broker, program)) as own:
                for topic in "abc":
                    own.create(topic, partitions=3)
                own.producer().send(*(programs.record(topic, "first") for topic in "abc"))
                own.commit_to("a", "group", "first")
            begin = time.monotonic()
            broker.post("reset")
            times.append((time.monotonic() - begin) * 1000)
    return statistics.median(times)
