"""Runs the programs of compat-tests/chaos under `ottla run --chaos`.

The correct programs must pass every seed, and each run must get a fault. Even seeds use the consumer group protocol
(the streams protocol for Kafka Streams), and two seeds in eight use three nodes. Times are printed relative to one run
of the same variant without chaos, and never fail the suite. They are only meaningful on a machine with idle CPU.

Each planted bug must pass without chaos, and fail for its intended reason within five seeds. The counter of
docs/chaos.md must pass those seeds once the page's diff is applied. Under Kafka's races, an admin client that polls
must pass them too, and each of its first attempts must fail in one of them.

A failed case keeps its directory, with the output, the broker's log and the chaos report.
"""

import json
import os
import re
import shutil
import statistics
import subprocess
import tempfile
import threading
import time
from collections import Counter
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path
from typing import Any, NamedTuple

from . import cache, clients, frameworks, jdk, nodes, summary
from .first_use import Command
from .harness import IS_GATE

FOLDER = cache.COMPAT / "chaos"
PAGE = cache.ROOT / "docs" / "chaos.md"
COUNTER = cache.ROOT / "docs" / "examples" / "chaos" / "counter.py"
FIVE_SEEDS = ["--chaos=1", "--repeat", "5"]
# The programs have their own deadline of 240 seconds. This one ends a hung `ottla run`.
TIMEOUT_SECONDS = 600
SHOWN_LINES = 80
# Saves the report before the broker is removed. With --repeat, the last seed's report remains.
SAVE_REPORT = '"$@"; code=$?; curl -sf --noproxy "*" -m 60 -o report.json "$OTTLA_ADMIN_URL/control/chaos"; exit $code'


class Variant(NamedTuple):
    protocol: str
    nodes: int

    @staticmethod
    def of(seed: int) -> "Variant":
        return Variant("classic" if seed % 2 else "consumer", 3 if seed % 8 in (3, 6) else 1)


class Bug(NamedTuple):
    source: Path
    # A pattern for the program's own failure message.
    message: str
    # The effect that the report must name, if the broker can see one.
    effect: str | None


BUGS = {
    "bug-counter": Bug(COUNTER, r"Counted (5[1-9]|[6-9]\d|\d{3,}) orders instead of 50", "redelivered"),
    "bug-early-commit": Bug(FOLDER / "early_commit.py", r"committed but never shipped: \[", None),
    "bug-retrying-producer": Bug(FOLDER / "retrying_producer.py", r"in the topic more than once: \[", "written-twice"),
}
PROGRAMS: dict[str, Callable[[], Command]] = {
    "streams": lambda: java("StreamsCount"),
    "java": lambda: java("Pipeline"),
    "librdkafka": lambda: python(FOLDER / "pipeline.py"),
    "franz-go": lambda: go("franz-go", FOLDER / "pipeline.go"),
}
# The gate runs each program with both group protocols, and two of them on three nodes.
GATE_SEEDS = {"streams": [1, 2], "java": [2, 3], "librdkafka": [1, 2], "franz-go": [2, 3]}
# The gate's only run without chaos.
GATE_BASELINE = ("franz-go", Variant.of(2))
FIXED_COUNTER = "fixed-counter"
FOUR_GROUPS = "four-groups"
# The number of nodes for each case.
RACES = {"races-one-node": 1, "races-three-nodes": 3}
RACED_STEPS = ["create", "grow", "alter", "delete"]


@dataclass
class Run:
    home: Path
    code: int
    seconds: float
    output: str
    chaos: dict[str, Any]

    def failure(self) -> str | None:
        return f"the exit code is {self.code}" if self.code else None

    def failure_under_chaos(self) -> str | None:
        return self.failure() or (None if self.chaos.get("count") else "no fault was injected")

    def missed(self, bug: Bug) -> str | None:
        if self.code != 1 or not re.search(bug.message, self.output):
            return f"expected exit code 1 and the message /{bug.message}/; the exit code is {self.code}"
        effects = [effect["text"] for effect in self.chaos.get("effects", []) if effect["effect"] == bug.effect]
        if bug.effect and not any(text in self.output for text in effects):
            return f"the printed report does not name the effect {bug.effect}"
        return None if self.chaos.get("count") else "no fault was injected"


def check_options(seeds: range, jobs: int) -> None:
    if not seeds or seeds.start < 1 or jobs < 1:
        given = f"{seeds.stop - seeds.start}, {seeds.start} and {jobs}"
        raise SystemExit(f"--seeds, --first-seed and --jobs are {given}, but each must be at least 1")


def main(seeds: range, only: str, jobs: int) -> int:
    check_options(seeds, jobs)
    known = [*PROGRAMS, *BUGS, *RACES, FIXED_COUNTER, FOUR_GROUPS]
    if not (names := [name for name in known if re.search(only, name)]):
        raise SystemExit(f"--only {only} matches none of: {', '.join(known)}")
    stage = ChaosRunner({name: build() for name, build in PROGRAMS.items() if name in names})
    # Alternating the programs keeps the JVMs from all starting at once.
    cases = [(name, seed) for seed in seeds for name in stage.commands if not IS_GATE or seed in GATE_SEEDS[name]]
    variants = dict.fromkeys((name, Variant.of(seed)) for name, seed in cases)
    pool = ThreadPoolExecutor(jobs)
    try:
        others = [pool.submit(stage.planted_bug, name) for name in names if name in BUGS]
        others += [pool.submit(stage.races, name) for name in names if name in RACES]
        if FIXED_COUNTER in names:
            others.append(pool.submit(stage.fixed_counter))
        if FOUR_GROUPS in names:
            # Every third seed from the last. Of the first three, that is the one with three nodes.
            others += [pool.submit(stage.four_groups, seed) for seed in seeds[::-3]]
        plain = {each: pool.submit(stage.correct, *each) for each in variants if not IS_GATE or each == GATE_BASELINE}
        runs = {(name, seed): pool.submit(stage.correct, name, Variant.of(seed), seed) for name, seed in cases}
        for other in others:
            other.result()
        for name in stage.commands:
            baselines = {variant: run.result() for (program, variant), run in plain.items() if program == name}
            print_figures(
                name, {seed: run.result() for (program, seed), run in runs.items() if program == name}, baselines
            )
    finally:
        pool.shutdown(cancel_futures=True)
    return stage.report.close()


class ChaosRunner:
    """Runs cases from several threads, and reports each failure as soon as it happens."""

    def __init__(self, commands: dict[str, Command], suite: str = "chaos") -> None:
        self.commands, self.report, self.lock = commands, summary.Report(suite), threading.Lock()

    def correct(self, name: str, variant: Variant, seed: int | None = None) -> Run:
        flags = [f"--nodes={variant.nodes}", f"--chaos={seed}" if seed else "--test-controls"]
        run = ottla_run(flags, [*self.commands[name], variant.protocol])
        failure = run.failure_under_chaos() if seed else run.failure()
        self.record(f"{name} {variant.protocol} {' '.join(flags)}", run, failure)
        return run

    def planted_bug(self, name: str) -> None:
        bug = BUGS[name]
        run = ottla_run(["--test-controls"], python(bug.source))
        self.record(f"{name} passes without chaos", run, run.failure())
        run = ottla_run(FIVE_SEEDS, python(bug.source))
        self.record(f"{name} is found within five seeds", run, run.missed(bug))
        if not run.missed(bug):
            print(f"  {name}: found by seed {run.chaos['seed']}", flush=True)

    def fixed_counter(self) -> None:
        run = ottla_run(FIVE_SEEDS, python("-c", fixed_counter_source()))
        self.record(f"{FIXED_COUNTER} passes five seeds", run, run.failure_under_chaos())

    def four_groups(self, seed: int) -> None:
        protocol, count = Variant.of(seed)
        flags = [f"--nodes={count}", f"--chaos={seed}", "--topic=earliest:3", "--topic=latest:3"]
        run = ottla_run(flags, python(FOLDER / "four_groups.py", protocol))
        failure = run.failure_under_chaos() or run.chaos["spared_text"]
        self.record(f"{FOUR_GROUPS} are all hit, and skip no record: {protocol} {' '.join(flags)}", run, failure)

    def races(self, name: str) -> None:
        flags = ["--strict", "--chaos-only=races", f"--nodes={RACES[name]}", *FIVE_SEEDS]
        run = ottla_run(flags, python(FOLDER / "polling_admin.py"))
        missed = [step for step in RACED_STEPS if f"too early: {step}" not in run.output]
        failure = run.failure() or (f"no seed delayed these steps: {', '.join(missed)}" if missed else None)
        self.record(f"{name}: polling passes five seeds, and single attempts do not", run, failure)

    def record(self, case: str, run: Run, failure: str | None) -> None:
        shown = "\n".join(line[:400] for line in run.output.splitlines()[-SHOWN_LINES:])
        # `ottla run` has printed the report of a failed command.
        report = "" if run.code else run.chaos.get("text", "")
        with self.lock:
            self.report.check(case, not failure, f"{failure}\n{shown}\n{report}\n  kept: {run.home}")
        if not failure:
            shutil.rmtree(run.home)


def ottla_run(flags: list[str], command: Command) -> Run:
    home, begin = Path(tempfile.mkdtemp(prefix="ottla-chaos-")), time.monotonic()
    line: Command = [nodes.ottla_binary(), "run", *flags, "--log=broker.log", "sh", "-c", SAVE_REPORT, "sh", *command]
    environment = {"PATH": os.environ["PATH"], "TMPDIR": str(home)}
    with (
        open(home / "output", "wb") as log,
        subprocess.Popen(line, cwd=home, env=environment, stdin=subprocess.DEVNULL, stdout=log, stderr=log) as process,
    ):
        try:
            process.wait(TIMEOUT_SECONDS)
        except subprocess.TimeoutExpired:
            process.kill()
            log.write(f"`ottla run` was killed after {TIMEOUT_SECONDS} seconds.\n".encode())
    seconds, saved = time.monotonic() - begin, home / "report.json"
    chaos = json.loads(saved.read_text()) if saved.exists() else {}
    return Run(home, process.returncode, seconds, (home / "output").read_text(errors="replace"), chaos)


def print_figures(name: str, runs: dict[int, Run], baselines: dict[Variant, Run]) -> None:
    kinds = Counter(fault["kind"] for run in runs.values() for fault in run.chaos.get("faults", []))
    print(f"  {name}: {kinds.total()} faults: {', '.join(f'{count} {kind}' for kind, count in kinds.most_common())}")
    pairs = {seed: (run, baselines[Variant.of(seed)]) for seed, run in runs.items() if Variant.of(seed) in baselines}
    ratios = {seed: run.seconds / plain.seconds for seed, (run, plain) in pairs.items() if run.code == plain.code == 0}
    if ratios:
        slowest = max(ratios, key=ratios.__getitem__)
        run, plain = pairs[slowest]
        print(
            f"  {name}: time relative to no chaos: median {statistics.median(ratios.values()):.1f}, "
            f"maximum {ratios[slowest]:.1f} (seed {slowest}: {run.seconds:.1f} s instead of {plain.seconds:.1f} s)",
            flush=True,
        )


def fixed_counter_source() -> str:
    """Applies the diff in the manual page to the counter."""
    (diff,) = re.findall(r"(?ms)^```diff\n(.*?)^```", PAGE.read_text())
    before, after = ("".join(line[1:] for line in diff.splitlines(True) if line[0] != sign) for sign in "+-")
    assert before in COUNTER.read_text(), f"the diff in {PAGE} does not apply to {COUNTER}"
    return COUNTER.read_text().replace(before, after)


def python(*arguments: str | Path) -> Command:
    return [clients.python("librdkafka")[0], "-B", *arguments]


def go(client: str, *sources: Path) -> Command:
    """Builds the program in the Go module of the other suites, which pins the client."""
    module = clients.CLIENTS / client

    def build(folder: Path) -> None:
        env = os.environ | cache.GO_VARIABLES
        cache.command(["go", "build", "-o", folder / "program", *sources], tries=3, cwd=module, env=env)

    inputs = [module / "go.mod", module / "go.sum", *sources]
    return [cache.ensure(f"chaos-{client}-{sources[0].stem}", inputs, build) / "program"]


def java(main_class: str) -> Command:
    libraries = frameworks.jars()
    classes = frameworks.compiled("chaos-java", libraries, sorted(FOLDER.glob("*.java")))
    return [*jdk.with_kafka(classes, libraries / "*", log_level="warn"), main_class]
