"""Shows what the running steps of scripts/test are doing, based on their logs.

A terminal gets one status line that is redrawn in place. A file or a pipe gets a line for each step at an interval.
"""

import contextlib
import os
import re
import shutil
import sys
import threading
import time
from collections.abc import Iterator
from pathlib import Path

CRATE = re.compile(r"^ +(?:Compiling|Checking) (\S+) v", re.MULTILINE)
COLOUR = re.compile(r"\x1b\[[\d;]*[A-Za-z]")
ERASE_LINE = "\r\x1b[K"


class Progress:
    """While a step runs, all output must go through `say`, which any thread may call."""

    def __init__(self, interval_seconds: float | None) -> None:
        self.is_terminal = sys.stdout.isatty() and os.environ.get("TERM") != "dumb"
        self.interval_seconds = interval_seconds or (1 if self.is_terminal else 60)
        self.steps: dict[str, tuple[Path, float]] = {}
        self.lock = threading.RLock()
        threading.Thread(target=self.report_periodically, daemon=True).start()

    @contextlib.contextmanager
    def step(self, name: str, log: Path) -> Iterator[None]:
        with self.lock:
            self.steps[name] = log, time.monotonic()
        try:
            yield
        finally:
            with self.lock:
                del self.steps[name]
                self.say()

    def say(self, *lines: str) -> None:
        with self.lock:
            sys.stdout.write((ERASE_LINE if self.is_terminal else "") + "".join(f"{line}\n" for line in lines))
            sys.stdout.flush()

    def report_periodically(self) -> None:
        while True:
            time.sleep(self.interval_seconds)
            with self.lock:
                if self.steps:
                    self.report()

    def report(self) -> None:
        states = [describe(name, log, time.monotonic() - begin) for name, (log, begin) in self.steps.items()]
        if self.is_terminal:
            # A line that wraps cannot be erased.
            width = max(shutil.get_terminal_size().columns // len(states) - 3, 0)
            print(ERASE_LINE + " | ".join(state[:width] for state in states), end="", flush=True)
        else:
            self.say(*(f"  running {state[:110]}" for state in states))


def describe(name: str, log: Path, seconds: float) -> str:
    try:
        text = COLOUR.sub("", log.read_text(errors="replace")).rstrip()
    except OSError:
        text = ""
    activity = text.rpartition("\n")[2]
    if crate := CRATE.match(activity):
        activity = f"crate {len(CRATE.findall(text))}: {crate[1]}"
    return " ".join([name, f"{int(seconds) // 60}:{int(seconds) % 60:02}", *activity.split()])
