"""Measures what clients see just after a change. `--strict --chaos` injects only what this shows on Apache Kafka."""

from argparse import ArgumentParser, Namespace

from compat.harness import KAFKA, OTTLA
from compat.runner import Tool
from compat.runner.commands import positive


def options(parser: ArgumentParser) -> None:
    parser.add_argument("--target", choices=[OTTLA, KAFKA], default=OTTLA, help="the broker to measure")
    parser.add_argument("--nodes", type=positive, default=1, help="default: 1")
    parser.add_argument("--rounds", type=positive, default=20, help="samples of each case; default: 20")


def main(given: Namespace) -> int:
    from . import measure

    return measure.main(given.target, given.nodes, given.rounds)


COMMAND = Tool("measures which errors and outdated responses clients get just after a change", main, options)
