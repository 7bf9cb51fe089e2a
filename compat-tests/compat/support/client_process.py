"""A client, a tool or another program that runs in the background of a case."""

import contextlib
import os
import re
import signal
import subprocess
from collections.abc import Sequence
from pathlib import Path
from typing import Any, Self

from compat.waiting import StepFailed, Timeout


class ClientProcess:
    """Starts a program in its own process group, which is killed at the end of the `with` block.

    Its output goes to `log`, and its input is empty, unless the `options` for `subprocess.Popen` say otherwise.
    """

    timeout = Timeout()

    def __init__(self, command: Sequence[str | os.PathLike[str]], log: Path, **options: Any) -> None:
        self.name, self.log = Path(command[0]).name, log
        with log.open("ab") as output:
            options = {"stdin": subprocess.DEVNULL, "stdout": output, "stderr": output, **options}
            self.process: subprocess.Popen[Any] = subprocess.Popen(command, start_new_session=True, **options)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        # Closing the input flushes it, which fails once the program has ended.
        with contextlib.suppress(BrokenPipeError), self.process:
            self.kill()

    def output(self) -> str:
        return self.log.read_text(errors="replace")

    def wait_for(self, pattern: str, start: int = 0) -> re.Match[str]:
        """Waits until the output from `start` on matches. Fails at once if the program ends without a match."""

        def found() -> re.Match[str] | None:
            code = self.process.poll()
            if not (match := re.search(pattern, self.output()[start:])) and code is not None:
                raise StepFailed(f"{self.name} ended with code {code} before it printed {pattern!r}:{self.tail()}")
            return match

        return self.timeout.until(f"{self.name} prints {pattern!r}", found, self.tail)

    def ended(self) -> int:
        """Waits for the program to exit, and returns its exit code."""
        self.timeout.until(f"{self.name} ends", lambda: self.process.poll() is not None, self.tail)
        return self.process.wait()

    def kill(self) -> None:
        # Once a process has been waited for, its id may belong to another.
        if self.process.returncode is None:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(self.process.pid, signal.SIGKILL)
            self.process.wait()

    def tail(self) -> str:
        return f"\n{self.output()[-3000:]}"
