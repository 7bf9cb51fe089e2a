"""Ottla's own console tools, compared with what Kafka's tools printed at Apache Kafka: output and exit code must be equal.

Runs, recordings and normalisers are those of the suite `differential`. compat-tests/differential/native.toml adds what only a JVM
prints, and the runs that differ.
"""

import contextlib
import os
import queue
import tempfile
import time
import tomllib
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, replace
from pathlib import Path

from . import differential, native_tools, nodes, recorded, runs, summary, tools
from .normal import Answer, Normalisers, normal_form, self_test

# Most of the time goes by in runs that wait for a time-out.
WORKERS = 4
# How long a broker may take to learn of a change that the controller has confirmed.
SETTLE_SECONDS = 15
PARTS = {"exit code": "exit", "stdout": "out", "stderr": "err"}
# A broker and a file.
Job = tuple[str, str]


@dataclass
class Row:
    """A run that was compared. Of a declared difference, `got` has Kafka's text in the parts that may differ."""

    step: runs.Step
    expected: Answer
    got: Answer
    problem: str


class Suite:
    def __init__(self, program: Path, native: frozenset[str], verbose: bool) -> None:
        self.program, self.native, self.verbose = program, native, verbose
        data = tomllib.loads((runs.DATA / "native.toml").read_text())
        self.common, self.own = Normalisers.load(), Normalisers(data["normaliser"])
        self.declared = {line: entry for entry in data.get("difference", []) for line in entry["runs"]}
        self.gate_on_kafka: list[str] = data["gate_on_kafka"]
        self.jvms: queue.LifoQueue[tools.ToolJvm] = queue.LifoQueue()

    def replay_all(self, jobs: list[Job], files: dict[str, list[runs.Step]]) -> dict[Job, list[Row]]:
        # One Kafka is enough for a machine.
        pools = {"ottla": ThreadPoolExecutor(WORKERS), "kafka": ThreadPoolExecutor(1)}
        jvms = [tools.ToolJvm() for _ in range(WORKERS + 1)]
        for jvm in jvms:
            self.jvms.put(jvm)
        try:
            begun = {(broker, name): pools[broker].submit(self.replay, broker, name, files[name]) for broker, name in jobs}
            return {job: future.result() for job, future in begun.items()}
        finally:
            for pool in pools.values():
                pool.shutdown(wait=False, cancel_futures=True)
            for jvm in jvms:
                jvm.close()

    def replay(self, target: str, name: str, steps: list[runs.Step]) -> list[Row]:
        """A file on a new node, or cluster."""
        machine, answers, begin = runs.machine(steps), recorded.load(name, steps), time.monotonic()
        # A single node of Ottla has applied a change when it confirms it. Others may need longer than the next tool needs to start.
        patience = SETTLE_SECONDS if target == "kafka" or machine.is_cluster else 0
        rows = []
        with tempfile.TemporaryDirectory(prefix=f"ottla-native-{name}-") as directory, \
                differential.members(target, machine) as members, \
                contextlib.closing(native_tools.NativeTools(self.program, self.native, self.jvms)) as runner:
            lane = differential.Lane(members, runner, Path(directory))
            for step, answer in zip(steps, answers):
                if answer is None or not self.compares(step):
                    lane.run(step)
                    continue
                rows.append(self.settled(lane, step, answer, 0 if step.kind == "stop" else patience))
                if rows[-1].problem:
                    patience = min(patience, 1)  # the file has failed
        print(f"{name} on {target}: {len(rows)} runs in {time.monotonic() - begin:.0f} s", flush=True)
        return rows

    def compares(self, step: runs.Step) -> bool:
        """Kafka's tools too, for they show what Ottla's have done. But not where they differ at Ottla, and not those whose JSON has
        its keys in an order that depends on what their JVM ran before. The suite `differential` has both."""
        tool = step.words[0]
        return step.compared() and (tool in self.native or not (step.difference or tool.startswith("kafka-verifiable-")))

    def settled(self, lane: differential.Lane, step: runs.Step, answer: Answer, patience: float) -> Row:
        """Repeats a run that differs, for `patience` seconds. If that does not help, its first outcome counts."""
        first = last = self.compare(lane, step, answer)
        deadline = time.monotonic() + patience
        while last.problem and time.monotonic() < deadline:
            time.sleep(0.2)
            last = self.compare(lane, step, answer)
        return first if last.problem else last

    def compare(self, lane: differential.Lane, step: runs.Step, answer: Answer) -> Row:
        outcome = lane.run(step)
        if self.verbose:
            print(f"--- {step.title()}\nexit {outcome.exit}\n{outcome.out}\n2> {outcome.err}", flush=True)
        expected = normal_form(step, answer, self.own)
        got = normal_form(step, normal_form(step, outcome, self.common), self.own)
        if step.words[0] in self.native and (difference := self.declared.get(step.line)):
            if got == expected:
                return Row(step, expected, got, "    is equal now: take it out of native.toml")
            if difference.get("says", "") not in got.out + got.err:
                return Row(step, expected, got, f"    does not say {difference['says']!r}: {got}")
            got = replace(got, **{PARTS[part]: getattr(expected, PARTS[part]) for part in difference["in"]})
        return Row(step, expected, got, differential.verdict(step, expected, got))

    def check_itself(self, rows: list[Row], report: summary.Report) -> None:
        """Of all files: the comparison sees, every tool was Ottla's, and nothing is declared in vain."""
        texts = {(row.step.words[0], text) for row in rows for text in row.got.texts() if text}
        self_test(self.own, sorted(texts), report, least=1000)
        differential.blindness([(row.step, row.expected, row.got) for row in rows if not row.problem], report, whole=True)
        missing = set(native_tools.PROMISED) - self.native
        report.check("Ottla has its tools", not missing, f"Kafka's ran in place of {sorted(missing)}")
        lines = {row.step.line for row in rows}
        for line, difference in self.declared.items():
            report.check(f"declared: {line}", line in lines and difference["reason"], "no such run, or no reason")


def main(target: str | None, only: list[str] | None, chosen: list[str] | None, program: Path | None, verbose: bool) -> int:
    program = (program or nodes.ottla_binary()).absolute()
    native = native_tools.names(program)
    if unknown := set(chosen or []) - native:
        raise SystemExit(f"{program} has no tool {', '.join(sorted(unknown))}")
    suite, report = Suite(program, frozenset(chosen or native), verbose), summary.Report("native")
    files = {name: steps for name, steps in runs.files(only).items() if any(step.words[0] in suite.native for step in steps)}
    whole = not only and not chosen
    jobs = [(target or "ottla", name) for name in runs.files_for(target or "ottla", only) if name in files]
    if whole and not target:
        jobs += [("kafka", name) for name in (files if os.environ.get("OTTLA_NATIVE") == "full" else suite.gate_on_kafka)]
    rows = []
    for (broker, _), replayed in suite.replay_all(jobs, files).items():
        rows += replayed
        for row in replayed:
            report.check(f"on {broker}: {row.step.title()}", not row.problem, "\n" + row.problem)
    own = [row for row in rows if row.step.words[0] in suite.native]
    print(f"{len(own)} runs of Ottla's tools; {sum(row.step.line in suite.declared for row in own)} of them differ as declared")
    if whole:
        suite.check_itself(rows, report)
    return report.close()
