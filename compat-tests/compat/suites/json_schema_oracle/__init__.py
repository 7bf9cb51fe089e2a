"""Wherever we call two JSON Schemas compatible, Python's `jsonschema` finds no document that only the writer accepts.

Our verdicts come from src/schema/examples/json_schema_oracle.rs. The pairs that we call incompatible are searched as
well, to show that the search can find counterexamples.

The suite uses 10,000 seeded pairs. Two of Confluent's rules allow the reader to reject a document, and are counted
separately: a required property with a default, and a `oneOf` with two matching branches. Confluent's own results are
not compared.
"""

from argparse import ArgumentParser

from compat.runner import Suite


def options(parser: ArgumentParser) -> None:
    parser.add_argument("--cases", type=int, default=10_000, help="how many pairs; default: %(default)s")
    parser.add_argument("--seed", type=int, default=1, help="default: %(default)s")


COMMAND = Suite("JSON Schemas that we call compatible accept the same random documents", options=options)
