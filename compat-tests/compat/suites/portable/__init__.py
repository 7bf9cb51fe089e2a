"""Tests the macOS variant of src/os on a case-insensitive file system.

It covers stock clients, and topics whose names differ only in case. Run it through `scripts/compat ignore-case`.
"""

from argparse import ArgumentParser
from pathlib import Path

from compat.runner import Suite


def options(parser: ArgumentParser) -> None:
    parser.add_argument("--program", type=Path, help="a binary with the feature `portable`; default: it is built")
    parser.add_argument("--client", action="append", help="a client of scenarios.toml; default: all")


COMMAND = Suite(
    "under ignore-case: macOS's variant of src/os with stock clients, and topics that differ in case", options=options
)
