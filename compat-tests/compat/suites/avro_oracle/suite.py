"""All pairs are one case, because the checks include how often each outcome occurs."""

import json
import subprocess
from collections import Counter, defaultdict
from collections.abc import Iterator
from pathlib import Path

from compat import cache, workspace
from compat.runner import Case, Run, Test
from compat.runner.declarations import DEADLINE_SECONDS

from .pairs import Generator, Json

SOURCES = cache.COMPAT / "avro"
RULES = [
    "NAME_MISMATCH",
    "FIXED_SIZE_MISMATCH",
    "MISSING_ENUM_SYMBOLS",
    "READER_FIELD_MISSING_DEFAULT_VALUE",
    "TYPE_MISMATCH",
    "MISSING_UNION_BRANCH",
]


def tests(run: Run) -> list[Test]:
    return [Test("pairs", compare, deadline_seconds=DEADLINE_SECONDS + run.options.cases)]


def compare(case: Case) -> None:
    cases, seed = case.options.cases, case.options.seed
    counts: Counter[str] = Counter()
    unequal: dict[str, list[str]] = defaultdict(list)
    for pair, javas, ours in answers(case.directory(), cases, seed):
        counts.update(kinds(javas))
        expected, found = aspects(javas), aspects(ours)
        # A difference that results from an earlier one is not counted again.
        if aspect := next((name for name in expected if expected[name] != found[name]), None):
            unequal[aspect].append(f"case {json.dumps(pair)}\nJava {json.dumps(javas)}\nours {json.dumps(ours)}")
    verdicts = ["compatible", "incompatible", "invalid"]
    print(f"  seed {seed}: " + ", ".join(f"{counts[kind]} {kind}" for kind in [*verdicts, "records"]))
    print(f"  {counts['unstable']} with a schema that Java prints differently the second time", flush=True)
    for kind, share in [*((kind, 0.1) for kind in [*verdicts, "records"]), *((rule, 0.002) for rule in RULES)]:
        case.check(f"enough cases: {kind}", counts[kind] > share * cases, f"only {counts[kind]}")
    for aspect in aspects({"reader": {}, "writer": {}}):
        shortest = "\n\n".join(sorted(unequal[aspect], key=len)[:3])
        case.check(f"as in Java: {aspect}", not unequal[aspect], f"{len(unequal[aspect])} differ\n{shortest}")


def answers(scratch: Path, count: int, seed: int) -> Iterator[tuple[Json, Json, Json]]:
    """Returns each case with Java's result and ours."""
    cases, javas, with_payloads, ours = (scratch / name for name in ("cases", "javas", "with-payloads", "ours"))
    generator = Generator(seed)
    with cases.open("w") as file:
        file.writelines(json.dumps(generator.pair()) + "\n" for _ in range(count))
    cache.command(["java", "-Xmx256m", "-XX:+UseSerialGC", "-cp", classpath(), "AvroOracle", cases, javas])
    with with_payloads.open("w") as file:
        for case, answer in zip(lines(cases), lines(javas), strict=True):
            file.write(json.dumps({**case, "payload": answer.get("payload")}) + "\n")
    program = [workspace.example("avro_oracle")]
    with with_payloads.open() as questions, ours.open("w") as file:
        subprocess.run(program, cwd=cache.ROOT, stdin=questions, stdout=file, check=True)
    return zip(lines(cases), lines(javas), lines(ours), strict=True)


def classpath() -> str:
    jars = f"{cache.maven_jars('avro', SOURCES / 'pom.xml')}/*"
    sources = sorted(SOURCES.glob("*.java"))

    def compile_to(folder: Path) -> None:
        cache.command([*cache.JAVAC, "-cp", jars, "-d", folder, *sources])

    return f"{cache.ensure('avro-oracle', [SOURCES / 'pom.xml', *sources], compile_to)}:{jars}"


def lines(path: Path) -> Iterator[Json]:
    with path.open("rb") as file:
        yield from map(json.loads, file)


def kinds(answer: Json) -> Iterator[str]:
    yield "invalid" if "rules" not in answer else "incompatible" if answer["rules"] else "compatible"
    yield from answer.get("rules", [])
    if "payload" in answer:
        yield "records"
    if any(answer[side].get("is_stable") is False for side in ("reader", "writer")):
        yield "unstable"


def aspects(answer: Json) -> dict[str, Json]:
    sides = [answer["reader"], answer["writer"]]
    return {
        "validity": ["invalid" in side for side in sides],
        "stored form": [side.get("stored") for side in sides],
        "resolved form": [side.get("resolved") for side in sides],
        "verdict": answer.get("rules") == [],
        "names of the rules": answer.get("rules"),
        "decoded record": json.dumps(json.loads(answer["decoded"])) if "decoded" in answer else None,
    }
