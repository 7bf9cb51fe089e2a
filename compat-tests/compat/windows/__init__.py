"""Tests ottla.exe under Wine, with stock clients on Linux and with the test packages inside Wine.

Wine is not Windows. It renames directories that contain open files, and says nothing about durability or speed. The
Rust storage tests enforce the stricter file rules. wine.py runs Windows programs, stage.py is the fixture, the `test_…`
modules have the cases, and compat-tests/windows has programs that run inside Wine.
With OTTLA_KEEP, a failed case keeps its files.
"""

import os
from pathlib import Path
from typing import NoReturn

from .. import clients


def main(exe: Path | None, only: str) -> NoReturn:
    if exe and not exe.is_file():
        raise SystemExit(f"{exe} is not a file. Give the path of ottla.exe in --exe or OTTLA_WINDOWS_BIN")
    # The cases import confluent-kafka. Replace this process, so that signals reach the one that must stop Wine.
    python = str(clients.python("librdkafka")[0])
    os.execv(python, [python, "-B", "-m", f"{__name__}.suite", str(exe or ""), only])
