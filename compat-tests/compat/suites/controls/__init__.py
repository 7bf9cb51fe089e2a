"""Checks each effect of the test controls with stock clients in three languages.

A case is written once, and runs with each library on a broker of its own. It calls the controls by plain HTTP. Effects
that are guaranteed when a control returns are checked once, without polling.

The clients are Java, librdkafka and franz-go, on one node and on three. `--client` and `--only` select cases. The suite
prints the median duration of a reset. In the gate, the libraries take turns, except in cases marked `every_library`.
"""

from argparse import ArgumentParser

from compat.runner import Suite


def options(parser: ArgumentParser) -> None:
    parser.add_argument("--client", action="append", choices=["java", "librdkafka", "franz-go"], help="default: all")


# A case occupies one job for each of its nodes. The cases mostly wait for heartbeats and polls.
COMMAND = Suite("stock clients of three languages see each effect of the test controls", options, jobs=15)
