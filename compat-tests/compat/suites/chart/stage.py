"""Gives each case a namespace on a shared Kubernetes. A suite's `is_local` names the cases that need no Kubernetes."""

import contextlib
import shutil
import subprocess
import tempfile
from argparse import Namespace
from collections.abc import Callable, Iterator
from dataclasses import replace
from pathlib import Path
from typing import Protocol

from compat.containers import engine
from compat.runner import CannotRun, Case, Test, discover, supervisor

from . import kubernetes


class Resources(Protocol):
    def last_lines(self) -> str: ...
    def remove(self) -> None: ...


def isolate(options: Namespace, command: list[str], is_local: Callable[[str], bool]) -> int:
    """Runs the selected local cases, which may download files, and then the others in `kubernetes.isolated`."""
    listed = subprocess.run([*command, "--list"], stdout=subprocess.PIPE, text=True, check=False)
    if listed.returncode:
        return listed.returncode
    names = listed.stdout.splitlines()
    local, others = list(filter(is_local, names)), [name for name in names if not is_local(name)]
    if not others or why_no_kubernetes():
        return supervisor.run(command)
    without_options = command[: command.index("compat.runner") + 2]
    only = [*without_options, f"--repeat={options.repeat}", "--only"]
    code = supervisor.run([*only, *local]) if local else 0
    with tempfile.TemporaryDirectory() as directory:
        engine.build_image(Path(directory, engine.ARCHIVE))
        return kubernetes.isolated([*only, *others], Path(directory)) or code


def why_no_kubernetes() -> str | None:
    return engine.missing() if shutil.which("micromamba") else "there is no micromamba to install Kubernetes with"


def tests_of(
    package: str, is_local: Callable[[str], bool], create: Callable[[str], Resources], authorization: str
) -> list[Test]:
    """A local case takes the `Case`. Any other takes the result of `create`, which gets the name of its namespace."""

    def stage(case: Case) -> contextlib.AbstractContextManager[object]:
        if is_local(case.name):
            return contextlib.nullcontext(case)
        case.run.shared(cluster, authorization)
        return in_namespace(case.name.replace("_", "-")[:20].strip("-"), create)

    # The cases share the files in `kubernetes.STATE`.
    return [replace(test, name=test.name.partition(": ")[2], is_alone=True) for test in discover(package, stage)]


@contextlib.contextmanager
def cluster(authorization: str) -> Iterator[None]:
    """Starts Kubernetes, which ends with this process."""
    if not kubernetes.is_isolated() and (why := why_no_kubernetes()):
        raise CannotRun(why)
    with shown_on_failure(kubernetes.last_lines):
        kubernetes.start(authorization)
    yield


@contextlib.contextmanager
def in_namespace(name: str, create: Callable[[str], Resources]) -> Iterator[Resources]:
    kubernetes.until("the previous repetition's removal", lambda: not kubernetes.succeeds("get", "namespace", name))
    kubernetes.provide_volumes()
    resources = create(name)
    try:
        with shown_on_failure(resources.last_lines):
            yield resources
    finally:
        resources.remove()


@contextlib.contextmanager
def shown_on_failure(logs: Callable[[], str]) -> Iterator[None]:
    try:
        yield
    except Exception as failure:
        failure.add_note(logs())
        raise
