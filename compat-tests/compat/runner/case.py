"""The state of a run and of one case, with the fixtures for a node, a cluster and a client process."""

import os
import tempfile
import threading
import traceback
from argparse import Namespace
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import AbstractContextManager, ExitStack
from pathlib import Path
from typing import Any, TypeVar, cast

from compat import harness, summary
from compat.support.client_process import ClientProcess

T = TypeVar("T")


class CannotRun(Exception):
    """This machine is missing a tool or a capability. The message includes the remedy. With CI=true the case fails."""


class Skipped(Exception):
    """The case does not apply on any machine, for example to this target. The message is the reason."""


def close(report: summary.Report) -> int:
    """Prints the closing line, and returns the exit code. Whether a skip fails the run is decided by scripts/test."""
    code = report.close()
    return 0 if report.skipped and not report.failed else code


class Run:
    """One run of a suite. Its `report` takes the checks that belong to no case, such as those of a shared fixture."""

    def __init__(self, name: str, options: Namespace) -> None:
        self.name, self.options = name, options
        self.target: str = getattr(options, "target", harness.OTTLA)
        self.report = summary.Report(name)
        # The names of the cases that will run. They are known once the suite has listed its cases.
        self.selected: list[str] = []
        self.stack = ExitStack()
        self._lock = threading.Lock()
        self._shared: dict[object, tuple[ThreadPoolExecutor, Future[Any]]] = {}

    def shared(self, fixture: Callable[..., AbstractContextManager[T]], *arguments: object) -> T:
        """Enters `fixture(*arguments)` on its first use, and exits it after the last case.

        The arguments must be hashable. If the fixture fails to start, every case that uses it fails.
        """
        key = (fixture, arguments)
        with self._lock:
            if key not in self._shared:
                # The fixture's thread outlives the first case, whose cancellation must not affect the others.
                thread = ThreadPoolExecutor(1)
                self._shared[key] = thread, thread.submit(lambda: self.stack.enter_context(fixture(*arguments)))
        return cast(T, self._shared[key][1].result())

    def at_end(self, action: Callable[[], object]) -> None:
        """Calls `action` before the closing line, also after an interruption, for example to print a table."""
        self.stack.callback(action)


class Case(harness.Case):
    """A running case. It fails if it raises an exception, or if a `check` fails.

    Whatever its methods start ends with the case, in reverse order. After a failure its directories are kept.
    """

    def __init__(self, name: str, run: Run) -> None:
        super().__init__(name, run.target, summary.Report(name))
        self.run, self.options = run, run.options
        self.stack = ExitStack()
        self.directories: list[Path] = []

    def report_exception(self, what: str, advice: str) -> None:
        """Fails the case with the exception that is being handled, for a case that continues with its next step."""
        self.check(what, False, traceback.format_exc() + advice)

    def enter(self, fixture: AbstractContextManager[T]) -> T:
        return self.stack.enter_context(fixture)

    def directory(self) -> Path:
        """Returns a new, empty directory. Its name is short, because the path of a socket is limited."""
        self.directories.append(path := Path(tempfile.mkdtemp(prefix="")))
        return path

    def process(self, *words: str, **variables: str) -> harness.Process:
        """Starts `ottla` with these arguments and environment variables, and waits until it is ready."""
        process = harness.Process(self.directory(), list(words), variables)
        self.stack.callback(process.kill)
        return process.start()

    def node(self, settings: Mapping[str, object] | None = None, kind: str = "", **options: Any) -> harness.Node:
        """Starts a node from a server.properties. `kind` is KAFKA or OTTLA, by default the target."""
        node = harness.Node(kind or self.target, settings, directory=self.directory(), **options)
        self.stack.callback(node.kill)
        node.start()
        return node

    def cluster(self, count: int = 3, settings: harness.Settings | None = None, **options: Any) -> harness.Cluster:
        """Starts `count` nodes of the target, each a broker and a controller. A panic in a log fails the case."""
        return self.enter(harness.CheckedCluster(self, [self.target] * count, [], settings or {}, **options))

    def client(self, command: Sequence[str | os.PathLike[str]], **options: Any) -> ClientProcess:
        """Starts a program. `options` are those of `subprocess.Popen`."""
        return self.enter(ClientProcess(command, self.directory() / "client.log", **options))
