"""Gives each case a `Job`."""

from compat.runner import Run, Test, discover

from . import stage


def tests(_: Run) -> list[Test]:
    return discover(__package__, stage.job)
