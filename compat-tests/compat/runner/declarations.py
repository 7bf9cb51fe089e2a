"""What a suite declares: its command, and its cases."""

import functools
import importlib
import pkgutil
from argparse import ArgumentParser, Namespace
from collections.abc import Callable, Sequence
from contextlib import AbstractContextManager, nullcontext
from dataclasses import KW_ONLY, dataclass
from pathlib import Path
from typing import Any

from .case import Case

# A deadline only ends a hang. It includes the downloads and builds of a first run, on a busy machine.
DEADLINE_SECONDS = 1200


@dataclass(frozen=True)
class Suite:
    help: str
    # Adds the suite's own options. Cases find their values in `run.options`.
    options: Callable[[ArgumentParser], object] | None = None
    # Whether `--target kafka` runs the cases on Apache Kafka.
    has_target: bool = False
    # The default of `--jobs`.
    jobs: int = 1
    # Returns the interpreter of a virtual environment, if the cases import a client library.
    python: Callable[[], Path] | None = None
    # Runs the given command, which runs the cases, in namespaces or another environment, and returns its exit code.
    # It must pass on $PYTHONPATH, and may raise `CannotRun`. `--list` does not call it.
    isolate: Callable[[Namespace, list[str]], int] | None = None


@dataclass(frozen=True)
class Tool:
    """A command without cases, such as a measurement. `main` returns the exit code."""

    help: str
    main: Callable[[Namespace], int]
    options: Callable[[ArgumentParser], object] | None = None


@dataclass(frozen=True)
class Test:
    """A case before it runs. Cases start in the order in which the suite lists them."""

    name: str
    steps: Callable[[Case], object]
    _: KW_ONLY
    # A second name for `--only`, which the variants of a case share, such as its seeds or clients.
    family: str = ""
    # Whether the case runs without `--only`.
    is_default: bool = True
    # Whether the case waits for the earlier ones, and the later ones wait for it.
    is_alone: bool = False
    # How many of the `--jobs` the case occupies.
    weight: int = 1
    deadline_seconds: float = DEADLINE_SECONDS


def discover(
    package: str, stage: Callable[[Case], AbstractContextManager[Any]] = nullcontext, first: Sequence[str] = ()
) -> list[Test]:
    """Returns a case `MODULE: NAME` for each function `test_NAME` in the package's `test_MODULE` files.

    The function's argument is the fixture that `stage` makes, by default the `Case` itself. The modules in `first`
    start first, which suits slow ones, and the others follow in alphabetical order.
    """

    def steps(function: Callable[[Any], object], case: Case) -> None:
        function(case.enter(stage(case)))

    files = pkgutil.iter_modules(importlib.import_module(package).__path__)
    found = sorted(file.name.removeprefix("test_") for file in files if file.name.startswith("test_"))
    return [
        Test(f"{module}: {name.removeprefix('test_')}", functools.partial(steps, function))
        for module in dict.fromkeys([*first, *found])
        for name, function in vars(importlib.import_module(f"{package}.test_{module}")).items()
        if name.startswith("test_") and callable(function)
    ]
