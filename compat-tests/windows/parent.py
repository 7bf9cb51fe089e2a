"""Runs a command on Windows with Windows pipes, and relays its input and output.

Usage: python.exe parent.py [--print-exit-code] COMMAND...
The input line `terminate` is not relayed. It calls TerminateProcess on the command.
"""

import contextlib
import os
import subprocess
import sys
import threading
from typing import IO


def relay_input(child: subprocess.Popen[bytes]) -> None:
    assert child.stdin
    with contextlib.suppress(OSError), child.stdin:
        for line in sys.stdin.buffer:
            if line == b"terminate\n":
                child.kill()
            else:
                child.stdin.write(line)


def relay_output(source: IO[bytes], descriptor: int) -> None:
    while data := source.read(4096):
        os.write(descriptor, data)


def main() -> None:
    prints_code, pipe = sys.argv[1] == "--print-exit-code", subprocess.PIPE
    child = subprocess.Popen(sys.argv[2 if prints_code else 1 :], bufsize=0, stdin=pipe, stdout=pipe, stderr=pipe)
    outputs = [threading.Thread(target=relay_output, args=pair) for pair in ((child.stdout, 1), (child.stderr, 2))]
    for thread in (threading.Thread(target=relay_input, args=[child]), *outputs):
        thread.start()
    code = child.wait()
    for thread in outputs:
        thread.join()
    if prints_code:
        print(f"exit code {code:#x}", flush=True)
    # A normal exit would wait for the thread that reads the input.
    os._exit(min(code, 255))


main()
