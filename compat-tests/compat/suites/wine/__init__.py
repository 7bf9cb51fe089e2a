"""Runs one Windows program with the caller's variables, under the Wine of the suite `windows`.

Linux keeps only the low 8 bits of its exit code. Drive Z: is this machine's root directory, so this is no sandbox.
"""

import os
import subprocess
from argparse import PARSER, ArgumentParser, Namespace
from pathlib import Path

from compat.runner import Tool


def options(parser: ArgumentParser) -> None:
    parser.add_argument("command", nargs=PARSER, metavar="-- PROGRAM")


def main(given: Namespace) -> int:
    from compat.suites.windows import downloads
    from compat.suites.windows.wine import GUESTS, running

    name, *arguments = given.command[1:] if given.command[0] == "--" else given.command
    known = {"python.exe": downloads.python, "node.exe": downloads.node, "java.exe": downloads.java}
    program: str | Path = Path(name) if Path(name).is_file() else known[name]() if name in known else name
    left_out = ("PATH", "TMPDIR", "PYTHONPATH", "LD_LIBRARY_PATH", "DISPLAY", "WAYLAND_DISPLAY", "XDG_RUNTIME_DIR")
    variables = {key: value for key, value in os.environ.items() if key not in left_out}
    with running() as wine:
        # Node.js cannot use Linux pipes.
        parent = [downloads.python(), GUESTS / "parent.py"] if Path(name).name == "node.exe" else []
        return subprocess.call(wine.command(Path.cwd(), *parent, program, *arguments), env=wine.environment(variables))


COMMAND = Tool("runs a Windows program under Wine: a file, cmd, python.exe, node.exe or java.exe", main, options)
