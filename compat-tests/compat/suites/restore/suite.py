"""Lists the cases, or with `--figures` the measurements."""

from compat.runner import Run, Test, discover

from . import figures
from .stage import Stage


def tests(run: Run) -> list[Test]:
    if run.options.figures:
        return figures.tests()
    return discover(__package__, Stage, first=["interruptions", "records"])
