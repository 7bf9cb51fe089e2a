"""Lists the cases, or with `--figures` the measurements."""

from dataclasses import replace

from compat.harness import IS_GATE
from compat.runner import Run, Test, discover

from . import figures
from .stage import Stage

BY_DEFAULT = ("command:", "faults:", "kills:")
IN_GATE = ("command:", "kills: the_controller_after_the_deletion")


def tests(run: Run) -> list[Test]:
    if run.options.figures:
        return figures.tests()
    found = discover(__package__, Stage, first=["kills"])
    return [replace(it, is_default=it.name.startswith(IN_GATE if IS_GATE else BY_DEFAULT)) for it in found]
