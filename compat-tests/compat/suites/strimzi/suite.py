"""Passes a `Kafka` to each case that runs on Kubernetes."""

from compat.runner import Run, Test
from compat.suites.chart.stage import tests_of

from . import is_local
from .resources import Kafka


def tests(_: Run) -> list[Test]:
    return tests_of(__package__, is_local, Kafka, authorization="RBAC")
