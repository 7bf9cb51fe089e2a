"""Starts the nodes of a case, and runs the doctor and the console tools against them."""

import contextlib
import json
import shlex
import subprocess
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from compat import nodes
from compat.harness import Cluster, Process
from compat.runner import Case
from compat.waiting import Timeout

# The consumers of this suite never commit, so a short interval is enough. A busy machine needs the long timeout.
QUICK = "--interval 1 --timeout 30"
SMALL = {"offsets.topic.num.partitions": "2", "transaction.state.log.num.partitions": "2"}
# Each poll starts a tool, so long waits poll rarely.
DEADLINE = Timeout(pause_seconds_max=3)


@dataclass
class Result:
    code: int
    report: dict[str, Any]

    def outcome(self) -> tuple[int, list[str]]:
        """Returns the exit code and the distinct ids of the doctor's own findings, in report order."""
        return self.code, list(dict.fromkeys(it["id"] for it in self.report["findings"] if it["source"] == "doctor"))

    def finding(self, id: str) -> dict[str, Any]:
        found: list[dict[str, Any]] = [it for it in self.report["findings"] if it["id"] == id]
        assert found, f"no {id} in {self.report}"
        return found[0]

    def gaps(self) -> str:
        return "\n".join(f"{it['check']}: {it['reason']}" for it in self.report["not_checked"])


class User:
    """Runs commands against one cluster."""

    def __init__(self, bootstrap: str, config: Path | None = None) -> None:
        self.options = ["--bootstrap-server", bootstrap, *(["--command-config", str(config)] if config else [])]

    def command(self, line: str) -> list[str]:
        name, *words = shlex.split(line)
        return [str(nodes.ottla_binary()), name, *self.options, *words]

    def run(self, line: str, given: str = "") -> subprocess.CompletedProcess[str]:
        return subprocess.run(self.command(line), input=given, capture_output=True, text=True, timeout=200, check=False)

    def tool(self, line: str, given: str = "") -> str:
        done = self.run(line, given)
        assert done.returncode == 0, done
        return done.stdout

    @contextlib.contextmanager
    def running(self, line: str) -> Iterator[None]:
        null = subprocess.DEVNULL
        with subprocess.Popen(self.command(line), stdin=null, stdout=null, stderr=null) as process:
            try:
                yield
            finally:
                process.kill()

    def doctor(self, options: str = QUICK) -> Result:
        done = self.run(f"doctor --json {options}")
        assert done.stdout, done
        return Result(done.returncode, json.loads(done.stdout))

    def expect(self, code: int, ids: list[str], options: str = QUICK) -> Result:
        """Waits until the doctor has this outcome."""
        seen: list[Result] = []

        def matches() -> bool:
            seen[:] = [self.doctor(options)]
            return seen[0].outcome() == (code, ids)

        DEADLINE.until(f"exit code {code} with {ids}", matches, lambda: seen)
        return seen[0]

    def fill(self, topic: str, group: str, committed: int) -> None:
        """Creates a topic of one partition with ten records, and a group with an offset in it."""
        self.tool(f"kafka-topics --create --topic {topic} --partitions 1")
        self.tool(f"kafka-console-producer --topic {topic}", "record\n" * 10)
        self.tool(
            f"kafka-consumer-groups --group {group} --topic {topic} --reset-offsets --to-offset {committed} --execute"
        )

    def consumer(self, topic: str, group: str, options: str = "") -> contextlib.AbstractContextManager[None]:
        """Runs a group member that never commits, for the duration of a `with` block."""
        properties = "--command-property enable.auto.commit=false"
        return self.running(f"kafka-console-consumer --topic {topic} --group {group} {properties} {options}")

    def open_transaction(self, topic: str, id: str) -> contextlib.AbstractContextManager[None]:
        load = "--num-records 100000 --record-size 10 --throughput 5"
        transaction = f"--transactional-id {id} --transaction-duration-ms 800000"
        timeout = "--command-property transaction.timeout.ms=800000"
        return self.running(f"kafka-producer-perf-test --topic {topic} {load} {transaction} {timeout}")


def started(case: Case, line: str) -> Process:
    """Starts `ottla`, which must stop cleanly at the end of the case."""
    process = case.process(*line.split())
    case.stack.callback(process.stop)
    return process


def single(kind: str, settings: dict[str, str]) -> Cluster:
    return Cluster([kind], [], SMALL | settings)


def follow(finding: dict[str, Any]) -> None:
    """Runs the command in a finding's advice."""
    _, *words = shlex.split(finding["advice"].split("`")[1])
    done = subprocess.run([nodes.ottla_binary(), *words], capture_output=True, text=True, timeout=200, check=False)
    assert done.returncode == 0, done
