"""Adds up the CPU time, wall time and traffic of the timed parts of a row's round."""

import contextlib
import time
from collections.abc import Callable, Iterator
from typing import TypeVar

from compat import waiting
from compat.benchmarks.rules import CPU, Round, Usage

from .clients import Traffic
from .servers import Server

T = TypeVar("T")
WALL = "wall"
# A running thread's CPU clock advances only at timer ticks, so a shorter pause could miss its work.
QUIET_SECONDS, QUIET_CORES_MAX, QUIET_PAUSES_MAX = 0.005, 0.1, 100


class Clock:
    def __init__(self, server: Server, round_seconds: float) -> None:
        self.server, self.round_seconds = server, round_seconds
        self.cpu = self.wall = 0.0
        self.operations, self.traffic = 0, Traffic()
        # A warm-up skips the waits for background work, so that it fits more operations.
        self.is_warming = False

    def round(self, step: Callable[[], object]) -> Round:
        """Repeats the step for the length of a round, and returns the seconds of one operation."""
        self.cpu, self.wall, self.operations, self.traffic = 0, 0, 0, Traffic()
        begin, compiled = time.monotonic(), self.server.compiler_seconds()
        step()
        while time.monotonic() - begin < self.round_seconds:
            step()
        usage = Usage(compiler_cores=(self.server.compiler_seconds() - compiled) / (time.monotonic() - begin))
        # Without the wait, the clock of a thread that is still running may not have advanced.
        return Round({CPU: max(self.cpu, 1e-9) / self.operations, WALL: self.wall / self.operations}, usage=usage)

    @contextlib.contextmanager
    def operation(self, is_done: Callable[[], object] = lambda: True) -> Iterator[None]:
        """Times the block. Its CPU time includes the background work until `is_done` holds and the server is quiet."""
        exchanged, before, begin = self.server.traffic.copy(), self.cpu_when_quiet(), time.monotonic()
        yield
        self.wall += time.monotonic() - begin
        self.traffic += self.server.traffic - exchanged
        waiting.until("the operation has had its effect", is_done)
        self.cpu += self.cpu_when_quiet() - before
        self.operations += 1

    def repeat(self, work: Callable[[], T]) -> list[T]:
        """Times `work` back to back for a round. Returns its results, without those that equal the one before."""
        with self.operation():
            end, results = time.monotonic() + self.round_seconds, [work()]
            while time.monotonic() < end:
                self.operations += 1
                if (result := work()) != results[-1]:
                    results.append(result)
        return results

    def cpu_when_quiet(self) -> float:
        now = self.server.cpu_seconds()
        for _ in range(0 if self.is_warming else QUIET_PAUSES_MAX):
            time.sleep(QUIET_SECONDS)
            before, now = now, self.server.cpu_seconds()
            if now - before <= QUIET_CORES_MAX * QUIET_SECONDS:
                break
        return now
