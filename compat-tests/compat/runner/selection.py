"""Finds a suite's cases, and applies `--only`."""

import importlib
import importlib.util
import re
from collections import Counter

from .case import Run
from .declarations import Test, discover


def all_tests(package: str, run: Run) -> list[Test]:
    has_own_list = importlib.util.find_spec(f"{package}.suite")
    tests = list(importlib.import_module(f"{package}.suite").tests(run)) if has_own_list else discover(package)
    if repeated := [name for name, count in Counter(test.name for test in tests).items() if count > 1]:
        raise SystemExit(f"{run.name} has several cases named {repeated[0]!r}")
    return tests


def select(tests: list[Test], only: list[str]) -> list[Test]:
    if not any(only):
        return [test for test in tests if test.is_default]
    chosen = {name for pattern in only for name in matching(pattern, tests)}
    return [test for test in tests if test.name in chosen]


def matching(pattern: str, tests: list[Test]) -> list[str]:
    """A complete name selects only that case. Any other text is a regular expression, which must match something."""
    names = [test.name for test in tests]
    if pattern in names:
        return [pattern]
    try:
        found = [it.name for it in tests if re.search(pattern, it.name) or re.search(pattern, it.family or it.name)]
    except re.error as error:
        raise SystemExit(f"--only {pattern} is neither the name of a case nor a regular expression: {error}") from None
    if not found:
        raise SystemExit("\n".join([f"--only {pattern} matches none of these cases:", *names]))
    return found
