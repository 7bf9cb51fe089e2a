"""Tests `ottla copy`: stock clients must read the same from Apache Kafka and from a broker that has loaded the copy.

All cases share one source, which they only read (source.py). Its schema registry is Ottla's, because Confluent's server
is not available to the tests. Each case makes its own copy, as a SASL user who may only read. TLS is tested with Ottla
as the source. `--figures` measures instead (figures.py).
"""

from argparse import ArgumentParser

from compat.runner import Suite
from compat.suites.schema_registry import python


def options(parser: ArgumentParser) -> None:
    parser.add_argument(
        "--figures", action="store_true", help="instead: measure the rate and memory for 100 MB and 1 GB"
    )


COMMAND = Suite(
    "`ottla copy` from Apache Kafka: stock clients read the same from the source and the seed",
    options,
    jobs=3,
    python=python,
)
