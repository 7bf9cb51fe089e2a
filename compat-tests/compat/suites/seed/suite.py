"""Lists the cases, or with --figures the measurements."""

import math
from functools import partial

from compat.runner import Run, Test, discover

from . import figures


def tests(run: Run) -> list[Test]:
    if not run.options.figures:
        return discover(__package__)
    shape = partial(figures.Shape, run.options.figures, run.options.partitions)
    # The user chooses the size, so no deadline fits.
    return [
        Test(name, partial(figures.show, shape(is_copy)), is_alone=True, deadline_seconds=math.inf)
        for name, is_copy in (("a copy", True), ("unsorted", False))
    ]
