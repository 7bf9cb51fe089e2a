"""Calls a function in private network, mount and PID namespaces, with its own /etc/hosts.

The manual's host names and fixed ports are available there, and no process or mount outlives the function.
"""

import fcntl
import os
import pkgutil
import socket
import struct
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

from compat import cache, capabilities, nodes
from compat.runner import CannotRun, Case


def call(hosts: str, function: Callable[[str, Path], None], case: Case) -> None:
    """Calls a module's `function` in a new process, with the name of the case and a new directory."""
    if why := capabilities.why_no_namespaces():
        raise CannotRun(why)
    home = case.directory()
    (home / "hosts").write_text(hosts)
    python = [*capabilities.in_namespaces("--net"), sys.executable, "-B", "-m", __name__]
    program = case.client(
        [*python, f"{function.__module__}:{function.__name__}", case.name, home],
        cwd=cache.COMPAT,
        env={**os.environ, "OTTLA_BIN": str(nodes.ottla_binary().resolve())},
    )
    assert program.process.wait() == 0, program.output()
    print(program.output(), end="", flush=True)


def inside(function: str, name: str, home: Path) -> None:
    if os.readlink("/proc/self") != "1":
        raise SystemExit("these cases mount over /etc/hosts and stop every node that they see: use scripts/compat")
    bring_up_loopback()
    subprocess.run(["mount", "--bind", home / "hosts", "/etc/hosts"], check=True)
    pkgutil.resolve_name(function)(name, home)


def bring_up_loopback() -> None:
    """Brings up the loopback interface with an ioctl, because not every machine has the `ip` command."""
    set_flags, up = 0x8914, 1
    with socket.socket() as any_socket:
        fcntl.ioctl(any_socket, set_flags, struct.pack("16sH22x", b"lo", up))


if __name__ == "__main__":
    inside(sys.argv[1], sys.argv[2], Path(sys.argv[3]))
