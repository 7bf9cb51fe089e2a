"""Runs the `test_…` functions of the `test_…` modules in parallel, and then prints the measurements."""

import importlib
import re
import signal
import sys
import traceback
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor, wait

from .. import summary
from . import figures
from .stage import RegistryNodes

# The slowest modules come first, so that none runs alone at the end.
MODULES = [
    "cluster",
    "clients",
    "validation",
    "security",
    "console",
    "topic",
    "contexts",
    "limits",
    "options",
    "levels",
    "identity",
    "changes",
    "routes",
    "metadata",
    "old_java",
]
PARALLELISM = 4
# In a test build this case takes seconds of CPU time, so in parallel with others it can exceed the registry's timeout.
ALONE = "limits: a_comparison_that_takes_too_many_steps_is_refused"


def main(only: str) -> int:
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    report, pool = summary.Report("schema-registry"), ThreadPoolExecutor(PARALLELISM)
    try:
        chosen = {name: case for name, case in cases().items() if re.search(only, name)}
        runs = {name: pool.submit(run, case) for name, case in chosen.items() if name != ALONE}
        if ALONE in chosen:
            wait(runs.values())
            runs[ALONE] = pool.submit(run, chosen[ALONE])
        for name, future in runs.items():
            error = future.exception()
            report.check(name, not error, "".join(traceback.format_exception(error)[3:]) if error else "")
    finally:
        pool.shutdown(cancel_futures=True)
    if re.search(only, "figures"):
        run(figures.show)
        report.check("figures", True)
    return report.close()


def cases() -> dict[str, Callable[[RegistryNodes], None]]:
    return {
        f"{module}: {name.removeprefix('test_')}": case
        for module in MODULES
        for name, case in vars(importlib.import_module(f"{__package__}.test_{module}")).items()
        if name.startswith("test_")
    }


def run(case: Callable[[RegistryNodes], None]) -> None:
    with RegistryNodes() as stage:
        case(stage)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1]))
