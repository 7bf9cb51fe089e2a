"""All pairs are one case, because the checks include how often each outcome occurs."""

import json
import subprocess
from pathlib import Path

from compat import cache, clients, workspace
from compat.runner import Case, Run, Test
from compat.runner.declarations import DEADLINE_SECONDS

FOLDER = cache.COMPAT / "protobuf"
# The outcomes that the generator must cover. Pairs that lose data prove that the value comparison can fail.
EXPECTED = [
    "invalid schemas",
    "of Google's files",
    "compatible pairs",
    "refused pairs that lose data",
    "PACKAGE_CHANGED",
    "MESSAGE_REMOVED",
    "FIELD_KIND_CHANGED",
    "FIELD_SCALAR_KIND_CHANGED",
    "FIELD_NAMED_TYPE_CHANGED",
    "FIELD_NUMERIC_LABEL_CHANGED",
    "REQUIRED_FIELD_ADDED",
    "REQUIRED_FIELD_REMOVED",
    "ONEOF_FIELD_REMOVED",
    "MULTIPLE_FIELDS_MOVED_TO_ONEOF",
    "FIELD_MOVED_TO_EXISTING_ONEOF",
]


def tests(run: Run) -> list[Test]:
    return [Test("pairs", compare, deadline_seconds=DEADLINE_SECONDS + run.options.cases)]


def compare(case: Case) -> None:
    cases, seed = case.options.cases, case.options.seed
    python = clients.virtual_environment("protobuf", FOLDER / "requirements.txt")
    command: list[str | Path] = [
        python,
        "-B",
        FOLDER / "oracle.py",
        case.options.program or workspace.example("protobuf_oracle"),
        str(cases),
        str(seed),
    ]
    # protoc's complaints about the invalid schemas go to stderr.
    done = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)
    if case.report.check("the comparison runs to its end", done.returncode == 0, done.stderr[-3000:]):
        result = json.loads(done.stdout)
        print(f"  seed {seed}: " + "; ".join(f"{count} {kind}" for kind, count in sorted(result["counts"].items())))
        rare = [kind for kind in EXPECTED if not result["counts"].get(kind)]
        case.check("every rule comes up", not rare, f"never: {rare}")
        for name, count in result["checks"].items():
            print(f"  {count} times: {name}")
            case.check(name, name not in result["failures"], result["failures"].get(name))
