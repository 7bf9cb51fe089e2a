"""Tests `ottla restore`: stock clients must read the same from the source and from the restored topic.

The targets are a node of Ottla, three nodes, and Apache Kafka. A proxy stops the command at a chosen request, so that a
case can kill it, or act before it continues. `--figures` measures instead (figures.py).
"""

from argparse import ArgumentParser

from compat.runner import Suite
from compat.suites.schema_registry import python


def options(parser: ArgumentParser) -> None:
    parser.add_argument(
        "--figures", action="store_true", help="instead: measure the rate and memory for 100 MB and 1 GB"
    )


COMMAND = Suite(
    "`ottla restore` into Ottla and Apache Kafka: exact records, and no duplicates after a kill at each step",
    options,
    jobs=3,
    python=python,
)
