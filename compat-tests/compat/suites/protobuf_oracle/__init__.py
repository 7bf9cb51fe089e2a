"""Compares our Protobuf code with protoc and Python's runtime on generated schemas (compat-tests/protobuf).

For 1,000 seeded pairs and Google's published files, our descriptors must equal protoc's. protoc must also compile our
printed text to the same descriptors, unless a map entry is declared explicitly. For pairs that we consider compatible,
Python must read the writer's generated records with their values. Our JSON for those records must equal Python's.
"""

from argparse import ArgumentParser
from pathlib import Path

from compat.runner import Suite


def options(parser: ArgumentParser) -> None:
    parser.add_argument("--cases", type=int, default=1000, help="how many pairs; default: %(default)s")
    parser.add_argument("--seed", type=int, default=1, help="default: %(default)s")
    parser.add_argument(
        "--program", type=Path, help="the example protobuf_oracle of ottla-schema; default: it is built"
    )


COMMAND = Suite("our Protobuf beside protoc and Python's runtime, on random pairs of schemas", options=options)
