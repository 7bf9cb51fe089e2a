"""Runs Apache Kafka's own system tests (tests/kafkatest) with ducktape, on one Linux machine. It needs root.

Each test gets a private network without a route to the outside, and each of its nodes has its own namespaces and sshd.
Ducktape and the tests are unchanged. Only the scripts that format and start a broker are replaced, and the commands
that find its process (compat-tests/kafka-system). All clients and tools are Kafka's.

Each test method runs with one of its parameter sets. compat-tests/kafka-system/tests.toml lists the tests that are out
of scope, and the excluded ones, which must fail. Before you exclude a test, run it with `--target kafka`.

A run takes hours on two cores, and needs an optimised binary. Interrupt it at any time, and continue with `--resume`.
"""

import os
from argparse import ArgumentParser
from pathlib import Path

from compat import cache
from compat.runner import Suite

FILES = cache.COMPAT / "kafka-system"


def options(parser: ArgumentParser) -> None:
    add = parser.add_argument
    add(
        "--kafka-source",
        type=Path,
        metavar="DIR",
        default=os.environ.get("OTTLA_KAFKA_SOURCE") or None,
        help="a checkout of Kafka's 4.4 branch (also $OTTLA_KAFKA_SOURCE); default: it is cloned",
    )
    add("--all-parameters", action="store_true", help="every parameter set that needs no Kafka before 4.0")
    add("--resume", action="store_true", help="take the stored results; a failed test runs again only after a change")


COMMAND = Suite(
    "Apache Kafka's own system tests, with ducktape",
    options,
    has_target=True,
    python=lambda: cache.virtual_environment("ducktape", FILES / "requirements.txt", "--no-deps"),
)
