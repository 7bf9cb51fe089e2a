"""Tests `ottla undelete` with stock clients: on three nodes under exactly-once load, with Kafka, and during an upgrade.

The gate runs the cases of the command and one kill. `--only releases` runs Kafka and the last release, which it builds
once. `--figures` measures instead (figures.py).
"""

from argparse import ArgumentParser

from compat.runner import Suite
from compat.suites.schema_registry import python


def options(parser: ArgumentParser) -> None:
    parser.add_argument(
        "--figures", action="store_true", help="instead: measure the time and memory for 100 MB and 1 GB"
    )


COMMAND = Suite(
    "`ottla undelete` under exactly-once load, with a kill at each step, and its data under Kafka and the last release",
    options,
    jobs=2,
    python=python,
)
