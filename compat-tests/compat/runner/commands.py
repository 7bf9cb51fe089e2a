"""Discovers the suites, and gives each the same options."""

import importlib
import os
import pkgutil
import shlex
from argparse import ArgumentParser, ArgumentTypeError, Namespace, RawDescriptionHelpFormatter
from collections.abc import Callable
from types import ModuleType

from compat import suites
from compat.harness import KAFKA, OTTLA

from . import supervisor
from .declarations import Suite, Tool


def add_all(add_parser: Callable[..., ArgumentParser]) -> dict[str, ModuleType]:
    """Adds a subcommand for each suite, and returns their packages by the command's name."""
    folders = (found.name for found in pkgutil.iter_modules(suites.__path__) if found.ispkg)
    packages = [importlib.import_module(f"{suites.__name__}.{folder}") for folder in folders]
    for package in packages:
        texts = {"help": package.COMMAND.help, "description": package.__doc__}
        add_options(add_parser(name_of(package), formatter_class=RawDescriptionHelpFormatter, **texts), package.COMMAND)
    return {name_of(package): package for package in packages}


def start(package: ModuleType, options: Namespace, arguments: list[str]) -> int:
    if isinstance(package.COMMAND, Tool):
        return package.COMMAND.main(options)
    return supervisor.supervise(name_of(package), package.COMMAND, options, [package.__name__, *arguments])


def name_of(package: ModuleType) -> str:
    return package.__name__.rpartition(".")[2].replace("_", "-")


def add_options(parser: ArgumentParser, command: Suite | Tool) -> None:
    if isinstance(command, Suite):
        add_selection(parser)
        add = parser.add_argument
        add("--list", action="store_true", help="print the names of the cases, and run nothing")
        add("--jobs", type=positive, default=command.jobs, metavar="N", help="parallel cases; default: %(default)s")
        add("--cpu-load", action="store_true", help="keep every core busy meanwhile, to expose timing failures")
        if command.has_target:
            add("--target", choices=[OTTLA, KAFKA], default=OTTLA, help="the broker; `kafka` validates the cases")
    if command.options:
        command.options(parser)


def add_selection(parser: ArgumentParser) -> None:
    add = parser.add_argument
    add("--only", action="extend", nargs="+", default=[], metavar="CASE", help="a name, or a regular expression")
    add("--repeat", type=positive, default=1, metavar="N", help="run the cases N times; every failure counts")


def positive(text: str) -> int:
    if not text.isdecimal() or int(text) < 1:
        raise ArgumentTypeError(f"{text} must be an integer of at least 1")
    return int(text)


def without_selection(name: str, arguments: list[str]) -> str:
    """Returns this run's command without `--only` and `--repeat`, so that a failed case can add its own name."""
    parser = ArgumentParser(add_help=False, allow_abbrev=False)
    add_selection(parser)
    variables = [
        f"{key}={shlex.quote(os.environ[key])}" for key in ("OTTLA_TEST_SIZE", "OTTLA_SEED") if key in os.environ
    ]
    return " ".join([*variables, shlex.join(["scripts/compat", name, *parser.parse_known_args(arguments)[1]])])
