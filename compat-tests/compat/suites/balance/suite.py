"""Lists each case for each target, with a name such as `lost-target on ottla`."""

import functools

from compat.harness import KAFKA, OTTLA
from compat.runner import Case, Run, Test, discover


def tests(run: Run) -> list[Test]:
    return [
        Test(f"{test.name.partition(': ')[2].replace('_', '-')} on {target}", functools.partial(play, test, target))
        for target in ([OTTLA, KAFKA] if run.options.full else [run.target])
        for test in discover("compat.suites.balance", first=["plans"])
    ]


def play(test: Test, target: str, case: Case) -> None:
    case.target = target
    test.steps(case)
