"""Adds the cases of the suite `installed`, with the gathered packages."""

from functools import partial

from compat.runner import Case, Run, Test, discover
from compat.suites.installed.suite import INSTALLS, check_package

from .stage import release_of


def tests(_: Run) -> list[Test]:
    return [*discover(__package__), *(Test(f"installed: {name}", partial(installed, name)) for name in INSTALLS)]


def installed(name: str, case: Case) -> None:
    check_package(release_of(case).out, ["headers"], name, case)
