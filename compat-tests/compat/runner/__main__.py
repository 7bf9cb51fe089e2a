"""The process of a suite, which supervisor.py starts. Its arguments are the suite's package and options."""

import contextlib
import importlib
import os
import signal
import sys
import traceback
from argparse import ArgumentParser

from . import commands, execution, selection
from .case import Run, close

STOP_SIGNALS = (signal.SIGINT, signal.SIGTERM)


class CasesFailed(Exception):
    """Ends the shared fixtures after a failure, so that they keep their logs."""


def main(package_name: str, *arguments: str) -> int:
    package, parser = importlib.import_module(package_name), ArgumentParser()
    commands.add_options(parser, package.COMMAND)
    run = Run(commands.name_of(package), parser.parse_args(arguments))
    known = selection.all_tests(package_name, run)
    tests = selection.select(known, run.options.only)
    run.selected = [test.name for test in tests]
    if run.options.list:
        for test in tests if run.options.only else known:
            print(test.name if test.is_default else f"{test.name}  (needs --only)")
        return 0
    for number in STOP_SIGNALS:
        signal.signal(number, interrupt)
    try:
        with contextlib.suppress(CasesFailed), run.stack:
            for _ in range(run.options.repeat):
                execution.run_all(run, tests, commands.without_selection(run.name, list(arguments)))
            if run.report.failed:
                raise CasesFailed
    except KeyboardInterrupt:
        run.report.check(run.name, False, "the run was interrupted")
    except Exception, SystemExit:
        run.report.check("the end of the shared fixtures", False, traceback.format_exc())
    return close(run.report)


def interrupt(*_: object) -> None:
    # A signal for the process group arrives a second time from the supervisor, and must not interrupt the cleanup.
    for number in STOP_SIGNALS:
        signal.signal(number, lambda *_: None)
    raise KeyboardInterrupt


if __name__ == "__main__":
    code = main(*sys.argv[1:])
    sys.stdout.flush()
    # An ordinary exit would wait for the threads of abandoned cases.
    os._exit(code)
