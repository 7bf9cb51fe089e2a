"""Passes a `Stage` to each case."""

import contextlib

from compat.runner import Run, Test, discover

from .stage import Stage


def tests(_: Run) -> list[Test]:
    return discover(__package__, lambda case: contextlib.nullcontext(Stage(case)), first=["files"])
