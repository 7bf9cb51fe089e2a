"""Prints the lines and times of compat-tests/package-records/python/test_figures.py."""

import ast
import statistics
from xml.etree import ElementTree

from compat.runner import Case

from .programs import TESTS, pytest
from .stage import run_tests

SOURCE = TESTS / "python" / "test_figures.py"
LATENCY_GOAL_MS = 20


def figures(case: Case) -> None:
    functions = (node for node in ast.parse(SOURCE.read_text()).body if isinstance(node, ast.FunctionDef))
    lines = {function.name: (function.end_lineno or 0) - function.lineno for function in functions}
    for mode, strict in ("default", "0"), ("strict", "1"):
        report = case.directory() / "report.xml"
        options = [f"--junitxml={report}", "-o", "junit_duration_report=call", "-o", "junit_family=xunit1"]
        run_tests(case, [*pytest(), *options, SOURCE], OTTLA_STRICT=strict)
        results = ElementTree.parse(report).getroot()
        for name in "test_with_a_consumer", "test_with_records":
            runs = [1000 * float(it.attrib["time"]) for it in results.iter("testcase") if name in it.attrib["name"]]
            print(f"  {mode}: {name}: {lines[name]} lines, {statistics.median(runs):.0f} ms (median of {len(runs)})")
        times = sorted(1000 * float(it.attrib["value"]) for it in results.iter("property"))
        print(
            f"  {mode}: from a write to the return of records, {len(times)} times: median"
            f" {statistics.median(times):.1f} ms, p99 {times[len(times) * 99 // 100 - 1]:.1f} ms,"
            f" maximum {times[-1]:.1f} ms (goal: under {LATENCY_GOAL_MS} ms)"
        )
