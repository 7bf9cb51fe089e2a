"""Installs the built packages outside the checkout, and checks that each starts a broker that librdkafka can use.

The workflows run this on macOS too, so it must not depend on Linux. The suite `packages` is more thorough.

`--only` also takes scenarios of librdkafka. They limit what the case `python` runs, and deselect no package.
"""

from argparse import ArgumentParser
from pathlib import Path

from compat.runner import Suite


def options(parser: ArgumentParser) -> None:
    parser.add_argument("directory", type=Path, help="has the packages")


COMMAND = Suite("built packages for this machine, also a Mac, serve a stock client", options=options)
