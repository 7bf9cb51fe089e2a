"""Orders the cases, and adds the measurements."""

from dataclasses import replace

from compat.runner import Run, Test, discover

from . import figures
from .stage import RegistryNodes

# These start first, so that none runs alone at the end.
SLOW_MODULES = ["cluster", "clients", "validation", "security", "console", "topic", "contexts", "limits", "options"]
# In a test build this case takes seconds of CPU time, so in parallel with others it can exceed the registry's timeout.
ALONE = "limits: a_comparison_that_takes_too_many_steps_is_refused"


def tests(_: Run) -> list[Test]:
    found = {test.name: test for test in discover(__package__, RegistryNodes, SLOW_MODULES)}
    alone = replace(found.pop(ALONE), is_alone=True)
    return [*found.values(), alone, Test("figures", figures.show, is_alone=True)]
