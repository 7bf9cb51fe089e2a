"""The grammar of compat-tests/differential/*.runs: what is run, and how it is compared (docs/dev/testing.md).

A file is a scenario of its own: it begins with a new node, and is recorded and compared alone.
"""

import re
import shlex
import tomllib
from dataclasses import dataclass, field
from pathlib import Path

from . import cache, tools

DATA = cache.COMPAT / "differential"
MODIFIERS = {"bare", "unordered", "advertised", "quiet"}
CONTROLS = {"node", "cluster", "halt", "restart"}


@dataclass
class Step:
    where: str
    kind: str  # run, start, stop, file, let, until, node, cluster, halt, restart
    words: list
    line: str
    stdin: str = ""
    name: str = ""
    modifiers: set = field(default_factory=set)
    pattern: str = ""
    difference: str = ""

    def title(self):
        return f"{self.where} {' '.join(self.words)}"

    def compared(self):
        return self.kind in ("run", "until", "stop") and "quiet" not in self.modifiers


@dataclass
class Difference:
    """A reason why runs that name it differ. What is `pending` is to go away, the rest stays."""

    name: str
    pending: bool
    reason: str


def unescape(text):
    return text.encode().decode("unicode_escape").encode("latin-1").decode("utf-8")


def differences() -> dict[str, Difference]:
    entries = tomllib.loads((DATA / "differences.toml").read_text())
    return {entry["name"]: Difference(entry["name"], entry.get("pending", False), entry["reason"])
            for entry in entries.get("difference", [])}


def excluded() -> dict[str, str]:
    """Scripts that are not run, each with its reason."""
    return tomllib.loads((DATA / "differences.toml").read_text())["excluded"]


def parse(path: Path) -> list[Step]:
    """
    kafka-x --arg …                 a run; `--bootstrap-server` is added
    MODIFIER… kafka-x …             bare: nothing is added; unordered: lines are compared sorted; quiet: the outcome is not compared;
                                    advertised: rows of APIs that Ottla does not advertise are not compared
    kafka-x … <<< "a\\nb"           with standard input
    until "regex" kafka-x …         repeated until the output matches (for 60 s), then compared
    start NAME kafka-x …            stays under way; `stop NAME` ends it as SIGTERM would, and its outcome is compared;
                                    `until "regex" stop NAME`: as soon as it has printed that
    differs NAME kafka-x …          differs, for the reason NAME of differences.toml; that it does is checked
    file NAME "content"             writes a file; $DIR/NAME is its path
    let NAME "regex"                keeps group 1 of the last output as $NAME
    files DIRECTORY                 lists what is in it
    quiet transact …                writes a transaction (compat-tests/tools/Transact.java)
    quiet streams-member …          a heartbeat in a streams group (compat-tests/tools/StreamsMember.java)
    node KEY=VALUE …                first line of a file: settings of its node; `static`: its voters are in the configuration
    node release:4.3                formatted with the levels of that release
    node kafka-only                 needs what Ottla does not serve: only the suite `native` runs it, on Apache Kafka
    cluster KEY=VALUE …             instead: three nodes; `apart`: a fourth is the controller, so that all but one may stop
    halt / restart                  the node is stopped (its directory stays) / stopped and started again; of a cluster, `halt 2`
    """
    steps: list[Step] = []
    tool_of: dict[str, str] = {}
    for number, line in enumerate(path.read_text().splitlines(), 1):
        line = line.strip()
        if not line or line.startswith("#"):
            continue
        where = f"{path.stem}:{number}"
        whole, stdin = line, ""
        if " <<< " in line:
            line, _, text = line.rpartition(" <<< ")
            stdin = unescape(shlex.split(text)[0])
        words = shlex.split(line)
        step = Step(where, "run", words, whole, stdin)
        if words[0] == "file":
            step.kind, step.name, step.pattern = "file", words[1], unescape(words[2])
        elif words[0] == "let":
            step.kind, step.name, step.pattern = "let", words[1], words[2]
        elif words[0] in CONTROLS:
            step.kind = words[0]
            if step.kind in ("node", "cluster") and steps:
                raise SystemExit(f"{where}: `{step.kind}` stands first in a file")
        else:
            while words and (words[0] in MODIFIERS or words[0] in ("start", "until", "stop", "differs")):
                word = words.pop(0)
                if word == "differs":
                    step.difference = words.pop(0)
                    # Not part of what is recorded: whether Ottla differs is no matter of Kafka's.
                    step.line = step.line.replace(f"differs {step.difference} ", "", 1)
                elif word in ("start", "stop"):
                    step.kind, step.name = word, words.pop(0)
                elif word == "until":
                    step.kind, step.pattern = "until", words.pop(0)
                else:
                    step.modifiers.add(word)
            if step.kind == "stop":
                words[:] = [tool_of[step.name], "stopped"]
            elif not words or words[0] not in (*tools.CLASSES, *tools.FIXTURES, "files"):
                raise SystemExit(f"{where}: {' '.join(words)} is not a tool")
            if step.kind == "start":
                tool_of[step.name] = words[0]
        steps.append(step)
    return steps


def files(only=None) -> dict[str, list[Step]]:
    """The steps of each file, by its stem."""
    known = sorted(DATA.glob("*.runs"))
    unknown = set(only or []) - {path.stem for path in known}
    if unknown:
        raise SystemExit(f"no such file in {DATA}: {', '.join(sorted(unknown))}")
    return {path.stem: parse(path) for path in known if not only or path.stem in only}


def files_for(target: str, only: list[str] | None = None) -> dict[str, list[Step]]:
    """Those that can run on this broker."""
    return {name: steps for name, steps in files(only).items() if target == "kafka" or not machine(steps).kafka_only}


@dataclass
class Machine:
    """What a file runs on: its first line."""

    is_cluster: bool
    settings: dict[str, str]
    static_quorum: bool
    controller_apart: bool
    # What a single node is formatted with as `--release-version`.
    release: str | None
    kafka_only: bool


def machine(steps) -> Machine:
    first = steps[0] if steps and steps[0].kind in ("node", "cluster") else None
    words = set(first.words[1:]) if first else set()
    marks = {word for word in words if "=" not in word}
    release = next((mark.removeprefix("release:") for mark in marks if mark.startswith("release:")), None)
    if first and marks - {"static", "apart", "kafka-only", f"release:{release}"}:
        raise SystemExit(f"{first.where}: what is {' '.join(sorted(marks))}?")
    return Machine(first is not None and first.kind == "cluster", dict(word.split("=", 1) for word in words - marks),
                   "static" in marks, "apart" in marks, release, "kafka-only" in marks)
