"""Builds a program, runs it under `ottla run`, and checks the outcome. The suite `chaos-clients` uses this too."""

import contextlib
import json
import os
import re
import subprocess
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any, NamedTuple

from compat import cache, clients, nodes
from compat.first_use import Command
from compat.runner import CannotRun, Case, Run
from compat.support.client_process import ClientProcess

FOLDER = cache.COMPAT / "chaos"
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
    def of(seed: int) -> Variant:
        return Variant("classic" if seed % 2 else "consumer", 3 if seed % 8 in (3, 6) else 1)


class Bug(NamedTuple):
    source: Path
    # A pattern for the program's own failure message.
    message: str
    # The effect that the report must name, if the broker can see one.
    effect: str | None


@dataclass
class Outcome:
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


def seeds_of(run: Run) -> range:
    return range(run.options.first_seed, run.options.first_seed + run.options.seeds)


@contextlib.contextmanager
def built(build: Callable[[], Command]) -> Iterator[Command]:
    """A shared fixture, so that a failed build is not repeated for every seed."""
    try:
        command = build()
    except clients.Unavailable as why:
        raise CannotRun(str(why)) from None
    yield command


def ottla_run(case: Case, flags: list[str], command: Command, **variables: str) -> Outcome:
    home, begin = case.directory(), time.monotonic()
    line: Command = [nodes.ottla_binary(), "run", *flags, "--log=broker.log", "sh", "-c", SAVE_REPORT, "sh", *command]
    environment = {"PATH": os.environ["PATH"], "TMPDIR": str(home), "XDG_STATE_HOME": str(home), **variables}
    program = case.enter(ClientProcess(line, home / "output", cwd=home, env=environment))
    note = ""
    try:
        program.process.wait(TIMEOUT_SECONDS)
    except subprocess.TimeoutExpired:
        program.kill()
        note = f"`ottla run` was killed after {TIMEOUT_SECONDS} seconds.\n"
    seconds, saved = time.monotonic() - begin, home / "report.json"
    chaos = json.loads(saved.read_text()) if saved.exists() else {}
    return Outcome(program.process.returncode, seconds, program.output() + note, chaos)


def check(case: Case, what: str, outcome: Outcome, failure: str | None) -> None:
    shown = "\n".join(line[:400] for line in outcome.output.splitlines()[-SHOWN_LINES:])
    # `ottla run` has printed the report of a failed command.
    report = "" if outcome.code else outcome.chaos.get("text", "")
    case.check(what, not failure, f"{failure}\n{shown}\n{report}")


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
