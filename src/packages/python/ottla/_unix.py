"""Processes and the terminal on Linux and macOS. `_windows` has the same names."""

import os
import select
import subprocess
import tempfile
from pathlib import Path
from typing import Any, NoReturn

EXECUTABLE = "ottla"
# In a session of its own, a child can still clean up when the whole process group is killed.
DETACHED: dict[str, Any] = {"start_new_session": True}
SERVER_INPUT = subprocess.DEVNULL
SERVER_VARIABLES: dict[str, str] = {}


def variables() -> dict[str, str]:
    return {"TMPDIR": tempfile.gettempdir()}


def request_stop(server: subprocess.Popen[str]) -> None:
    server.terminate()


def replace_process(program: Path, arguments: list[str]) -> NoReturn:
    os.execv(program, ["ottla", *arguments])


def prompt(text: str, seconds: int, _stderr: int) -> bool:
    """Shows the text on the terminal, and waits for Enter or the timeout. Returns False if there is no terminal."""
    try:
        terminal = os.open("/dev/tty", os.O_RDWR)
    except OSError:
        return False
    try:
        os.write(terminal, text.encode(errors="replace"))
        if select.select([terminal], [], [], seconds)[0]:
            os.read(terminal, 4096)
    finally:
        os.close(terminal)
    return True
