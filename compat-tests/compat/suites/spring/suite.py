"""Gives the cases their short names, such as `boot-3`."""

import contextlib

from compat.runner import Run, Test, discover

from .stage import Stage
from .test_projects import SECONDS_MAX


def tests(run: Run) -> list[Test]:
    seconds = SECONDS_MAX * (1 + run.options.rounds)
    # Maven does not lock its local repository, and `times` needs the machine to itself.
    return [
        Test(test.name.partition(": ")[2].replace("_", "-"), test.steps, is_alone=True, deadline_seconds=seconds)
        for test in discover(__package__, lambda case: contextlib.nullcontext(Stage(case)))
    ]
