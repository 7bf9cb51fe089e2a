"""Tests the Linux arm64 binary under qemu with a stock client.

This covers the processor-specific code in checksums, codecs and cryptography. qemu keeps its host's memory ordering, so
arm64's weaker ordering is not tested.
"""

from argparse import ArgumentParser
from pathlib import Path

from compat.runner import Suite


def options(parser: ArgumentParser) -> None:
    parser.add_argument("--program", type=Path, help="that binary; default: scripts/release builds it")


COMMAND = Suite(
    "the binary for Linux on arm64 under qemu: a stock client, TLS, codecs, restarts, three nodes", options=options
)
