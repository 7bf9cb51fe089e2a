"""Runs the selected cases inside the suite's namespaces, and prints the table."""

import dataclasses
import functools
import json
import re
import sys
import time
import traceback
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

from .. import cache, recorded, summary
from ..harness import IS_GATE, KAFKA, OTTLA, Case
from . import RECORD, console, healthy, losses
from .losses import Result, Row
from .stage import CannotRun

RECORDING = cache.COMPAT / "volumes" / "kafka.json"
# Ottla's clusters spend most of their time waiting. Kafka's need the CPU.
PARALLELISM = {OTTLA: 4, KAFKA: 1}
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


def main(mode: str, only: str) -> int:
    target = OTTLA if mode == OTTLA else KAFKA
    report = summary.Report("volumes")
    results: dict[str, Result] = {}

    def play(row: Row, case: Case) -> None:
        results[row.name] = losses.play(case, row)
        if target == KAFKA:
            case.check("it runs to its end", results[row.name].acknowledged, "no record was acknowledged")
        if mode == RECORD:
            add_to_recording(results)

    cases: dict[str, Callable[[Case], None]] = {row.name: functools.partial(play, row) for row in losses.ROWS}
    if target == OTTLA:
        cases |= {**losses.CASES, **healthy.CASES, **console.CASES}
        assert cases.keys() >= GATE, f"the gate names unknown cases: {GATE - cases.keys()}"
    names = [name for name in cases if (name in GATE if IS_GATE and not only else re.search(only, name))]
    if not names:
        raise SystemExit(f"--only {only} matches none of: {', '.join(cases)}")
    with ThreadPoolExecutor(PARALLELISM[target]) as pool:
        list(pool.map(lambda name: run(Case(name, target, report), cases[name]), names))
    if results:
        if target == OTTLA:
            version, of_kafka = read_recording()
            columns = {"Ottla": results, f"Apache Kafka {version}, recorded": of_kafka}
        else:
            columns = {f"Apache Kafka {recorded.kafka_version()}": results}
        print(table([name for name in names if name in results], columns), flush=True)
    return report.close()


def run(case: Case, steps: Callable[[Case], None]) -> None:
    begin = time.monotonic()
    try:
        steps(case)
    except CannotRun as why:
        case.report.cannot_run(case.name, str(why))
        return
    # `cache.command` reports a failure with SystemExit.
    except (Exception, SystemExit):
        case.check("it runs to its end", False, traceback.format_exc())
    print(f"  {case.name}: {time.monotonic() - begin:.0f} s", flush=True)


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
    return "\n".join(" | ".join(map(str.ljust, line, widths)).rstrip() for line in lines)


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
