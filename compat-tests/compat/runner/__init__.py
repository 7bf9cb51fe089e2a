"""Runs the cases of the suites in `compat.suites`.

The runner owns discovery, selection, repetition, parallelism, deadlines, cleanup and the closing line. It never retries
a failed case. A suite is a folder with these files:

- `__init__.py` describes the suite, and sets `COMMAND` to a `Suite`, or to a `Tool` if it has no cases. Every call of
  scripts/compat imports this file, so it imports little, and no client library.
- `test_*.py` have the cases as `test_…` functions. Each takes a `Case`, whose methods start nodes and clients.
- `suite.py` is needed only to order or generate cases, or to pass them another fixture. Its function `tests(run)`
  returns the `Test`s. It must start nothing, because `--list` calls it too. A suite that applies patterns of `--only`
  to the steps within a case removes them from `run.options.only`.
- `stage.py` has the suite's own fixture, if there is one.

Reading order: `declarations` and `case` are what a suite uses. `commands` parses the command line, `supervisor` starts
the suite's process and cleans up after it, and `__main__`, `selection` and `execution` run in that process.
"""

from .case import CannotRun, Case, Run, Skipped
from .declarations import Suite, Test, Tool, discover

__all__ = ["CannotRun", "Case", "Run", "Skipped", "Suite", "Test", "Tool", "discover"]
