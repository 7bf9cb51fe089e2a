"""Compares the registry's verdicts with those that Confluent Schema Registry records for its own tests.

Each example has an old and a new JSON Schema or Protobuf schema, and says whether the change is compatible. The suite
reads them from a checkout, because their license does not allow copying them. Any disagreement fails it.
"""

import os
from argparse import ArgumentParser
from pathlib import Path

from compat.runner import Suite

TAG = "v8.3.1"


def options(parser: ArgumentParser) -> None:
    parser.add_argument(
        "--confluent-source",
        type=Path,
        metavar="DIR",
        default=os.environ.get("OTTLA_CONFLUENT_SOURCE") or None,
        help=f"a checkout of confluentinc/schema-registry at {TAG} (also $OTTLA_CONFLUENT_SOURCE); default: a clone",
    )


COMMAND = Suite("the schema registry gives Confluent's recorded verdicts", options)
