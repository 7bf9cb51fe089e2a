"""Runs each case in a thread, ends it at its deadline, and adds its results to the suite's report."""

import ctypes
import shlex
import shutil
import sys
import threading
import time
import traceback
from collections import deque
from collections.abc import Callable, Sequence

from .case import CannotRun, Case, Run, Skipped
from .declarations import Test

# How long a cancelled case may take for each of the two steps of `cancel`.
CLEANUP_SECONDS = 5
# Cases that take longer print their duration, which shows the progress of a slow suite.
SLOW_SECONDS = 5


class Cancelled(BaseException):
    """Unwinds the thread of a case. It is no `Exception`, so that the case's own handlers let it pass."""


class CaseThread(threading.Thread):
    def __init__(self, test: Test, run: Run, on_end: Callable[[], None]) -> None:
        super().__init__(name=test.name, daemon=True)
        self.test, self.case, self.on_end = test, Case(test.name, run), on_end
        self.begin = time.monotonic()
        self.deadline = self.begin + test.deadline_seconds
        self.has_ended = self.is_cancelled = False

    def run(self) -> None:
        name, report = self.name, self.case.report
        try:
            with self.case.stack:
                self.test.steps(self.case)
            # A case with checks is counted by them, and one with only assertions counts once.
            if not (report.passed or report.failed or report.skipped):
                report.check(name, True)
        except CannotRun as why:
            report.cannot_run(name, str(why))
        except Skipped as why:
            report.skip(name, str(why))
        # A failed download or build raises SystemExit, and must not end the other cases.
        except BaseException:
            if not self.is_cancelled:
                report.check(name, False, traceback.format_exc())
        finally:
            self.has_ended = True
            self.on_end()

    def location(self) -> str:
        frame = sys._current_frames().get(self.ident or 0)
        return "".join(traceback.format_stack(frame)) if frame else ""


def run_all(run: Run, tests: list[Test], command: str) -> None:
    """Runs the cases once. `command` repeats this run, when `--only` and a name are added."""
    waiting, changed = deque(tests), threading.Event()
    running: list[CaseThread] = []
    try:
        while waiting or running:
            while waiting and may_start(waiting[0], [thread.test for thread in running], run.options.jobs):
                running.append(CaseThread(waiting.popleft(), run, changed.set))
                running[-1].start()
            changed.wait(min(threading.TIMEOUT_MAX, min(thread.deadline for thread in running) - time.monotonic()))
            changed.clear()
            for thread in [it for it in running if it.has_ended or time.monotonic() >= it.deadline]:
                if not thread.has_ended:
                    why = f"it did not end within {thread.test.deadline_seconds:g} s, and was here:"
                    thread.case.report.check(thread.name, False, f"{why}\n{thread.location()}")
                    cancel([thread])
                running.remove(thread)
                finish(thread, command)
    except KeyboardInterrupt:
        for thread in running:
            print(f"{thread.name} was interrupted here:\n{thread.location()}", flush=True)
        cancel(running)
        raise


def may_start(test: Test, running: list[Test], jobs: int) -> bool:
    together = [*running, test]
    return not running or (sum(it.weight for it in together) <= jobs and not any(it.is_alone for it in together))


def cancel(threads: list[CaseThread]) -> None:
    """Ends the cases. A thread that survives both steps is abandoned, and the supervisor later kills its processes."""
    for thread in threads:
        thread.is_cancelled = True
        if thread.ident and not thread.has_ended:
            # Python has no other way to interrupt a thread. The exception arrives when a blocking call returns.
            ctypes.pythonapi.PyThreadState_SetAsyncExc(ctypes.c_ulong(thread.ident), ctypes.py_object(Cancelled))
    wait_for(threads)
    blocked = [thread for thread in threads if thread.is_alive()]
    # A blocked thread usually waits for one of its own processes, so ending those wakes it.
    failure = (Cancelled, Cancelled(), None)
    cleanups = [threading.Thread(target=it.case.stack.pop_all().__exit__, args=failure, daemon=True) for it in blocked]
    for cleanup in cleanups:
        cleanup.start()
    wait_for([*cleanups, *blocked])


def wait_for(threads: Sequence[threading.Thread]) -> None:
    deadline = time.monotonic() + CLEANUP_SECONDS
    for thread in filter(threading.Thread.is_alive, threads):
        thread.join(max(0, deadline - time.monotonic()))


def finish(thread: CaseThread, command: str) -> None:
    case, total = thread.case, thread.case.run.report
    total.passed += case.report.passed
    total.failed += case.report.failed
    total.skipped += case.report.skipped
    if (seconds := time.monotonic() - thread.begin) >= SLOW_SECONDS:
        print(f"  {case.name}: {seconds:.0f} s", flush=True)
    if case.report.failed:
        kept = "".join(f"  kept: {directory}\n" for directory in case.directories)
        print(f"{kept}  to repeat: {command} --only {shlex.quote(case.name)}", flush=True)
    else:
        for directory in case.directories:
            shutil.rmtree(directory, ignore_errors=True)
