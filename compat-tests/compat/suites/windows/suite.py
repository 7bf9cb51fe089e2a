"""Lists the cases. They run one at a time, because each ends by killing all programs of the shared Wine server."""

from dataclasses import replace

from compat.runner import Run, Test, discover

from .stage import WineSandbox

MODULES = ["process", "paths", "clients", "storage", "features", "run", "cluster", "packages", "build"]
# Whichever case is first waits for a release build and for Wine's download.
DEADLINE_SECONDS = 2 * 3600


def tests(run: Run) -> list[Test]:
    if (exe := run.options.exe) and not exe.is_file():
        raise SystemExit(f"{exe} is not a file. Give the path of ottla.exe in --exe or OTTLA_WINDOWS_BIN")
    found = discover(__package__, WineSandbox, MODULES)
    return [replace(test, is_alone=True, deadline_seconds=DEADLINE_SECONDS) for test in found]
