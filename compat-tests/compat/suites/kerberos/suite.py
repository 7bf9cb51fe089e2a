"""Lists the cases for each broker. Running them on Apache Kafka validates their expectations."""

from dataclasses import replace
from functools import partial

from compat.harness import KAFKA, OTTLA
from compat.runner import Run, Test, discover

from .stage import Stage, stage_for

ON_A_NODE = ("clients", "tickets", "tools")
ONLY_FULL = ("clients: sarama", "cluster: mixed")


def tests(run: Run) -> list[Test]:
    found = tests_on(run.target)
    if Stage.is_full and run.target != KAFKA:
        found += [replace(test, name=f"{test.name} on kafka") for test in tests_on(KAFKA)]
    return found


def tests_on(target: str) -> list[Test]:
    # The cases share a KDC, which some of them stop.
    return [
        replace(test, is_alone=True)
        for test in discover(__package__, partial(stage_for, target), first=[*ON_A_NODE, "manual"])
        if target == OTTLA or test.name.startswith(ON_A_NODE)
        if Stage.is_full or not test.name.startswith(ONLY_FULL)
    ]
