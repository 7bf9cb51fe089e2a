"""Tests ottla.exe under Wine, with stock clients on Linux and with the test packages inside Wine.

Wine is not Windows. It renames directories that contain open files, and says nothing about durability or speed. The
Rust storage tests enforce the stricter file rules. wine.py runs Windows programs, stage.py is the fixture, the `test_…`
modules have the cases, and compat-tests/windows has programs that run inside Wine.
"""

import os
from argparse import ArgumentParser
from pathlib import Path

from compat.runner import Suite


def options(parser: ArgumentParser) -> None:
    parser.add_argument(
        "--exe",
        type=Path,
        default=os.environ.get("OTTLA_WINDOWS_BIN") or None,
        metavar="PATH",
        help="that binary (also $OTTLA_WINDOWS_BIN); default: scripts/release builds it",
    )


def python() -> Path:
    from compat import clients

    return Path(clients.python("librdkafka")[0])


COMMAND = Suite(
    "ottla.exe under Wine: stock clients, crashes, open files, a cluster, the packages", options, python=python
)
