"""Passes a `Release` to each case that runs on Kubernetes."""

from compat.runner import Run, Test

from . import is_local
from .release import Release
from .stage import tests_of


def tests(_: Run) -> list[Test]:
    return tests_of(__package__, is_local, Release, authorization="AlwaysAllow")
