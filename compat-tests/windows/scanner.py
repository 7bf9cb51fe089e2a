"""Acts as a virus scanner on Windows: repeatedly holds all files below a directory for a moment.

It shares nothing where it can. A file that the broker has open is held so that it cannot be renamed or deleted.
Each round prints the names of the files that it holds.
"""

import contextlib
import importlib
import os
import sys
import time

winapi = importlib.import_module("_winapi")
SHARE_NOTHING, SHARE_READ_WRITE = 0, 3
HOLD_SECONDS, PAUSE_SECONDS = 0.1, 0.25


def hold(path: str) -> int | None:
    for sharing in (SHARE_NOTHING, SHARE_READ_WRITE):
        with contextlib.suppress(OSError):
            return int(winapi.CreateFile(path, winapi.GENERIC_READ, sharing, 0, winapi.OPEN_EXISTING, 0, 0))
    return None


while True:
    paths = [os.path.join(folder, name) for folder, _, names in os.walk(sys.argv[1]) for name in names]
    handles = {path: handle for path in paths if (handle := hold(path))}
    print("holding", *sorted({os.path.basename(path) for path in handles}), flush=True)
    time.sleep(HOLD_SECONDS)
    for handle in handles.values():
        winapi.CloseHandle(handle)
    time.sleep(PAUSE_SECONDS)
