"""Starts the source, and runs the `test_…` functions of the `test_…` modules against it."""

import importlib
import re
import signal
import sys
import traceback
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

from .. import clients, summary
from .source import Source, running_source
from .stage import CopyProcesses

MODULES = [
    "records",
    "reading",
    "slow_sources",
    "selection",
    "schemas",
    "masking",
    "mask_topics",
    "mask_connect",
    "leaks",
    "safety",
    "repartition",
    "truncation",
    "msk",
    "registry_login",
]
PARALLELISM = 3


def main(only: str) -> int:
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    chosen = {name: case for name, case in cases().items() if re.search(only, name)}
    if not chosen:
        raise SystemExit("\n".join([f"--only {only} matches none of these cases:", *cases()]))
    report, pool = summary.Report("copy"), ThreadPoolExecutor(PARALLELISM)
    with running_source() as source:
        before = source.state()
        try:
            runs = {name: pool.submit(run, case, source) for name, case in chosen.items()}
            for name, future in runs.items():
                error = future.exception()
                if isinstance(error, FileNotFoundError) and error.filename == "kcat":
                    report.cannot_run(name, clients.NO_KCAT)
                    continue
                report.check(name, not error, "".join(traceback.format_exception(error)[3:]) if error else "")
        finally:
            pool.shutdown(cancel_futures=True)
        after = source.state()
        report.check("the source is unchanged", after == before, f"{after} instead of {before}")
    return report.close()


def cases() -> dict[str, Callable[[CopyProcesses], None]]:
    return {
        f"{module}: {name.removeprefix('test_')}": case
        for module in MODULES
        for name, case in vars(importlib.import_module(f"{__package__}.test_{module}")).items()
        if name.startswith("test_")
    }


def run(case: Callable[[CopyProcesses], None], source: Source) -> None:
    with CopyProcesses(source) as stage:
        case(stage)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1]))
