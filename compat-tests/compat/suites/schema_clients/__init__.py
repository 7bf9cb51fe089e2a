"""Six clients in four languages write an order with each type of schema, and each reads what all have written.

This extends the suite `schema-registry`, which runs the same exchange (its languages.py) with the Python client alone.
"""

from argparse import ArgumentParser

from compat.runner import Suite

NAMES = ["confluent-python", "confluent-go", "confluent-node", "kafkajs", "franz-go", "console"]


def options(parser: ArgumentParser) -> None:
    parser.add_argument("--client", action="append", choices=NAMES, help="default: all")


COMMAND = Suite("six clients of the schema registry read what each of them wrote", options)
