"""Compares Avro's Java library (compat-tests/avro) with ours (src/schema/examples/avro_oracle.rs).

A case is a line of JSON with a `reader` and a `writer` schema, each a `text` with the texts of its `references`. For
each schema, a result has either `invalid` or its `stored` and `resolved` forms. For a valid pair, it also lists the
violated compatibility `rules`. Java encodes a random record with the writer schema as `payload`, and both
implementations report how they `decoded` it.

The suite uses Avro 1.12.1 and 10,000 seeded pairs, or 100,000 at full size. Java is configured to skip the validation
of defaults and to allow hyphens in namespaces. It evaluates each schema after printing and reparsing it. The normalized
form is not compared.
"""

from argparse import ArgumentParser

from compat.runner import Suite


def options(parser: ArgumentParser) -> None:
    parser.add_argument("--cases", type=int, default=10_000, help="how many pairs; default: %(default)s")
    parser.add_argument("--seed", type=int, default=1, help="default: %(default)s")


COMMAND = Suite("Avro's Java library and ours judge the same random pairs of schemas", options=options)
