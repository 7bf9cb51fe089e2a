"""Runs a suite's cases in a child process, and removes the processes and files that it leaves, however it ends."""

import contextlib
import ctypes
import os
import shutil
import subprocess
import sys
import tempfile
from argparse import Namespace
from pathlib import Path
from signal import SIGKILL

from compat import summary

from .case import CannotRun, close
from .declarations import Suite

PR_SET_CHILD_SUBREAPER = 36
# After SIGTERM, scripts/test allows 20 seconds.
STOP_SECONDS = 17
# The loop ends by itself if the supervisor is killed.
BUSY_LOOP = "import os, sys\nwhile os.getppid() == int(sys.argv[1]): sum(range(100_000))"


def supervise(name: str, suite: Suite, options: Namespace, arguments: list[str]) -> int:
    command = [str(suite.python() if suite.python else sys.executable), "-B", "-m", "compat.runner", *arguments]
    if options.list:
        return subprocess.call(command)
    home = Path(tempfile.mkdtemp(prefix="ottla-"))
    # Some cases, and apt, run programs as another user.
    home.chmod(0o711)
    os.environ["TMPDIR"] = os.environ["XDG_STATE_HOME"] = tempfile.tempdir = str(home)
    # An interrupted run keeps the files too, because earlier cases may have failed.
    keeps_files = True
    # With this variable, the nodes and clusters of harness.py keep their files after a failure.
    os.environ["OTTLA_KEEP"] = "1"
    adopt_orphans()
    cores = (os.cpu_count() or 1) if options.cpu_load else 0
    load = [subprocess.Popen([sys.executable, "-c", BUSY_LOOP, str(os.getpid())]) for _ in range(cores)]
    try:
        code = suite.isolate(options, command) if suite.isolate else run(command)
        keeps_files = code != 0
        return code if code >= 0 else 128 - code
    except CannotRun as why:
        report = summary.Report(name)
        report.cannot_run(name, str(why))
        return close(report)
    except KeyboardInterrupt:
        return 130
    finally:
        for process in load:
            process.kill()
        kill_descendants()
        if keeps_files and any(home.iterdir()):
            print(f"The remaining files and logs are in {home}", file=sys.stderr)
        else:
            shutil.rmtree(home, ignore_errors=True)


def run(command: list[str]) -> int:
    child = subprocess.Popen(command)
    try:
        # Adopted processes must be waited for too, or a case would find that a stopped broker still exists.
        while (ended := os.wait())[0] != child.pid:
            pass
        child.returncode = os.waitstatus_to_exitcode(ended[1])
        return child.returncode
    finally:
        child.terminate()
        with contextlib.suppress(subprocess.TimeoutExpired):
            child.wait(STOP_SECONDS)
        child.kill()


def adopt_orphans() -> None:
    """On Linux, a descendant whose parent has ended becomes a child of this process, even from another session."""
    if sys.platform == "linux":
        ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, *map(ctypes.c_ulong, (1, 0, 0, 0)))


def kill_descendants() -> None:
    # Each round makes the next generation children of this process.
    while pids := children():
        for pid in pids:
            os.kill(pid, SIGKILL)
        os.wait()


def children() -> list[int]:
    found = []
    for entry in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            if int((entry / "stat").read_bytes().rpartition(b")")[2].split()[1]) == os.getpid():
                found.append(int(entry.name))
    return found
