"""Processes and the console on Windows. `_unix` has the same names."""

import ctypes
import msvcrt
import os
import signal
import struct
import subprocess
import sys
import tempfile
import time
from contextlib import suppress
from pathlib import Path
from typing import Any, NoReturn

# Type checkers skip the rest of this file on other systems.
assert sys.platform == "win32"

EXECUTABLE = "ottla.exe"
# A child with a hidden console of its own opens no window, and does not receive the test's Ctrl-C.
DETACHED: dict[str, Any] = {"creationflags": subprocess.CREATE_NO_WINDOW}
SERVER_INPUT = subprocess.PIPE
SERVER_VARIABLES = {"OTTLA_STOP_WITH_STDIN": "1"}

_JOB_EXTENDED_LIMIT_INFORMATION = 9
_JOB_SILENT_BREAKAWAY_OK = 0x1000
_JOB_KILL_ON_CLOSE = 0x2000
_PROCESS_TERMINATE = 0x0001
_PROCESS_SET_QUOTA = 0x0100


def variables() -> dict[str, str]:
    """Sockets need SystemRoot. The SYSTEM account takes its temporary directory from SystemTemp instead of TMP."""
    temporary = dict.fromkeys(("TMP", "TEMP", "SYSTEMTEMP"), tempfile.gettempdir())
    return {**temporary, "SYSTEMROOT": os.environ.get("SYSTEMROOT", r"C:\Windows")}


def request_stop(server: subprocess.Popen[str]) -> None:
    """`terminate` would kill the server, and leave its data behind."""
    # The thread that reads the log also closes the pipe, once the server has exited.
    with suppress(OSError, ValueError):
        if server.stdin:
            server.stdin.close()


def replace_process(program: Path, arguments: list[str]) -> NoReturn:
    """Runs the program as a child, because `os.execv` would neither quote its arguments nor wait for it."""
    # The console sends these to the child too, which needs time to stop.
    for number in (signal.SIGINT, signal.SIGBREAK):
        signal.signal(number, lambda *_: None)
    child = subprocess.Popen([str(program), *arguments], close_fds=False)
    _kill_with_this_process(child.pid)
    # Exit codes are unsigned, but Python exits with a signed one.
    sys.exit(ctypes.c_int32(child.wait()).value)


def _kill_with_this_process(process_id: int) -> None:
    """Puts a process in a job whose only handle closes when this process exits. If that fails, it runs without one."""
    kernel = ctypes.WinDLL("kernel32")
    kernel.CreateJobObjectW.restype = kernel.OpenProcess.restype = ctypes.c_void_p
    job = ctypes.c_void_p(kernel.CreateJobObjectW(None, None))
    process = ctypes.c_void_p(kernel.OpenProcess(_PROCESS_TERMINATE | _PROCESS_SET_QUOTA, False, process_id))
    # The 64-bit JOBOBJECT_EXTENDED_LIMIT_INFORMATION, with only LimitFlags set.
    limits = struct.pack("<16xI124x", _JOB_KILL_ON_CLOSE | _JOB_SILENT_BREAKAWAY_OK)
    if kernel.SetInformationJobObject(job, _JOB_EXTENDED_LIMIT_INFORMATION, limits, len(limits)):
        kernel.AssignProcessToJobObject(job, process)


def prompt(text: str, seconds: int, stderr: int) -> bool:
    """Shows the text on the console, and waits for Enter or the timeout. Returns False if there is no console."""
    try:
        Path("CONOUT$").write_text(text, encoding="utf-8", errors="replace")
    except OSError:
        return False
    # In CI or an IDE, the console may be hidden.
    if not os.isatty(stderr):
        os.write(stderr, text.encode(errors="replace"))
    deadline = time.monotonic() + seconds
    while time.monotonic() < deadline:
        if not msvcrt.kbhit():
            time.sleep(0.05)
        elif msvcrt.getwch() in "\r\n":
            break
    return True
