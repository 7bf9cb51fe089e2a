"""All pairs are one case, because the checks include how often each outcome occurs."""

import json
import subprocess
from collections import Counter
from pathlib import Path

from compat import cache, clients, workspace
from compat.runner import Case, Run, Test
from compat.runner.declarations import DEADLINE_SECONDS

from .pairs import Json, Pairs


def tests(run: Run) -> list[Test]:
    return [Test("pairs", compare, deadline_seconds=DEADLINE_SECONDS + run.options.cases)]


def compare(case: Case) -> None:
    cases, seed = case.options.cases, case.options.seed
    generator = Pairs(seed)
    pairs = [generator.pair() for _ in range(cases)]
    python = clients.virtual_environment("json-schema", cache.COMPAT / "json-schema" / "requirements.txt")
    ours = [str(workspace.example("json_schema_oracle"))]
    verdicts = answers(ours, cache.ROOT, pairs)
    searches = answers([str(python), "-B", "-m", f"{__package__}.judge"], cache.COMPAT, pairs)

    counts: Counter[str] = Counter()
    excused: Counter[str] = Counter()
    faults: dict[str, list[Json]] = {"is read": [], "reads itself": [], "accepts the writer's documents": []}
    for pair, verdict, search in zip(pairs, verdicts, searches, strict=True):
        if "invalid" in verdict:
            faults["is read"].append({**pair, **verdict})
            continue
        if not verdict["reads_itself"]:
            faults["reads itself"].append(pair["reader"])
        if verdict["rules"]:
            counts.update({"incompatible": 1, "refuted": "unexplained" in search["refused"]})
        elif pair["reader"] != pair["writer"]:
            counts.update({"compatible": 1, "with documents": search["valid"] > 0, "documents": search["valid"]})
            excused.update(search["refused"].keys() - {"unexplained"})
            if "unexplained" in search["refused"]:
                faults["accepts the writer's documents"].append({**pair, **search})

    print(f"  seed {seed}: {counts['compatible']} pairs differ and are compatible")
    print(f"  {counts['with documents']} of them were tried, with {counts['documents']} documents of their writers")
    for cause, count in sorted(excused.items()):
        print(f"  {count} of them refuse one, as Confluent's rules allow: {cause}")
    print(f"  {counts['incompatible']} are incompatible; a document shows it for {counts['refuted']}", flush=True)
    for what, share in {"compatible": 0.3, "with documents": 0.25, "documents": 2, "refuted": 0.1}.items():
        case.check(f"enough: {what}", counts[what] > share * cases, f"only {counts[what]}")
    for what, found in faults.items():
        shortest = "\n".join(sorted(map(json.dumps, found), key=len)[:5])
        case.check(f"each reader {what}", not found, f"{len(found)} do not\n{shortest}")


def answers(program: list[str], folder: Path, pairs: list[Json]) -> list[Json]:
    lines = "".join(json.dumps(pair) + "\n" for pair in pairs)
    done = subprocess.run(program, cwd=folder, input=lines, stdout=subprocess.PIPE, text=True, check=True)
    return [json.loads(line) for line in done.stdout.splitlines()]
