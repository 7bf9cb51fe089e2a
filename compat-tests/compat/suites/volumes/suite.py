"""Lists the cases, and prints the table of the rows that have run."""

import dataclasses
import functools
import json
from collections.abc import Callable

from compat import cache, recorded
from compat.harness import IS_GATE, KAFKA, OTTLA
from compat.runner import Case, Run, Test

from . import console, healthy, losses
from .losses import Result, Row

RECORDING = cache.COMPAT / "volumes" / "kafka.json"
# Each layout, and each fault that needs no root. None of these cases starts a JVM.
GATE = {
    "unmounted/two-directories/rf1",
    "unwritable/two-directories/rf1",
    "swapped/two-directories/rf3",
    "emptied/only-directory/rf1",
    "mounted-over/metadata-directory/rf1",
    "swapped/two-directories/rf1/rolls",
    "renamed/two-directories/rf1/idle",
    "partition-unwritable",
    "healthy/symbolic-link",
    "healthy/meta-properties-rewritten",
    "healthy/linked-partition",
}


def tests(run: Run) -> list[Test]:
    if run.options.record:
        run.target = KAFKA
    # A complete name is a pattern too, so a row also selects its variants `/rolls` and `/idle`.
    run.options.only = [f"(?:{pattern})" for pattern in run.options.only if pattern]
    results: dict[str, Result] = {}
    run.at_end(lambda: print_results(run.target, results))

    def play(row: Row, case: Case) -> None:
        results[row.name] = losses.play(case, row)
        if run.target == KAFKA:
            case.check("it runs to its end", results[row.name].acknowledged, "no record was acknowledged")
        if run.options.record:
            add_to_recording(results)

    cases: dict[str, Callable[[Case], None]] = {row.name: functools.partial(play, row) for row in losses.ROWS}
    if run.target == OTTLA:
        cases |= {**losses.CASES, **healthy.CASES, **console.CASES}
        assert cases.keys() >= GATE, f"the gate names unknown cases: {GATE - cases.keys()}"
    # Ottla's clusters spend most of their time waiting. Kafka's need the CPU.
    return [
        Test(name, steps, is_default=name in GATE or not IS_GATE, is_alone=run.target == KAFKA)
        for name, steps in cases.items()
    ]


def print_results(target: str, results: dict[str, Result]) -> None:
    if not results:
        return
    if target == OTTLA:
        version, of_kafka = read_recording()
        columns = {"Ottla": results, f"Apache Kafka {version}, recorded": of_kafka}
    else:
        columns = {f"Apache Kafka {recorded.kafka_version()}": results}
    print(table([row.name for row in losses.ROWS if row.name in results], columns), flush=True)


def read_recording() -> tuple[str, dict[str, Result]]:
    """Returns Kafka's version, and its result in each row."""
    recording = json.loads(RECORDING.read_text())
    return recording["version"], {name: Result(**fields) for name, fields in recording["rows"].items()}


def add_to_recording(new: dict[str, Result]) -> None:
    """Keeps the other rows, unless they are of another version of Kafka."""
    version, old = read_recording()
    results = old | new if version == recorded.kafka_version() else new
    names = [row.name for row in losses.ROWS if row.name in results]
    rows = ",\n".join(f'  "{name}": {json.dumps(dataclasses.asdict(results[name]))}' for name in names)
    RECORDING.write_text(f'{{"version": "{recorded.kafka_version()}", "rows": {{\n{rows}\n}}}}\n')


def table(names: list[str], columns: dict[str, dict[str, Result]]) -> str:
    def cells(result: Result | None) -> str:
        if not result:
            return "no result"
        shown_as = result.shown_as if result.recovers else f"{result.shown_as}, no recovery"
        return f"{result.acknowledged:5} {result.lost:5} {result.misplaced:9}  {shown_as}"

    lines = [["", *columns], ["", *["acked  lost misplaced  shown as"] * len(columns)]]
    lines += [[name, *(cells(results.get(name)) for results in columns.values())] for name in names]
    widths = [max(map(len, column)) for column in zip(*lines, strict=True)]
    return "\n".join(" | ".join(map(str.ljust, line, widths, strict=False)).rstrip() for line in lines)
