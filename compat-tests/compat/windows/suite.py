"""Starts Wine, and runs the `test_…` functions of the `test_…` modules one at a time."""

import importlib
import re
import shutil
import signal
import subprocess
import sys
import time
import traceback
from collections.abc import Callable
from pathlib import Path

from .. import cache, summary
from . import wine
from .stage import TARGET, WineSandbox

MODULES = ["process", "paths", "clients", "storage", "features", "run", "cluster", "packages", "build"]


def main(exe: str, only: str) -> int:
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    chosen = {name: case for name, case in cases().items() if re.search(only, name)}
    if not chosen:
        raise SystemExit("\n".join([f"--only {only} matches none of these cases:", *cases()]))
    built, report = Path(exe or build()).absolute(), summary.Report("windows")
    with wine.running() as server:
        # Alone in its folder, the binary cannot depend on a DLL that was built next to it.
        installed = server.drive_c / "Program Files" / "Ottla" / "ottla.exe"
        installed.parent.mkdir(parents=True)
        shutil.copy(built, installed)
        for name, case in chosen.items():
            begin = time.monotonic()
            failure = run(case, WineSandbox(server, installed, built))
            report.check(name, not failure, failure)
            print(f"  {name}: {time.monotonic() - begin:.0f} s", flush=True)
    return report.close()


def build() -> str:
    command = [str(cache.ROOT / "scripts" / "release"), "--target", TARGET]
    return subprocess.check_output(command, text=True).splitlines()[-1]


def cases() -> dict[str, Callable[[WineSandbox], None]]:
    return {
        f"{module}: {name.removeprefix('test_')}": case
        for module in MODULES
        for name, case in vars(importlib.import_module(f"{__package__}.test_{module}")).items()
        if name.startswith("test_")
    }


def run(case: Callable[[WineSandbox], None], stage: WineSandbox) -> str:
    """Returns the description of a failure, or an empty string."""
    try:
        with stage:
            case(stage)
    # A failed download or build raises SystemExit, and must not end the other cases.
    except (Exception, SystemExit) as error:
        return "".join(traceback.format_exception(error)[2:])
    return ""


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
