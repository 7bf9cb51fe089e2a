"""Runs each `test_…` function in its own namespaces. Its argument is the directory for its machines."""

import pkgutil
import subprocess
from functools import partial
from pathlib import Path

from compat import nodes
from compat.runner import Run, Test, discover
from compat.support import private_hosts

from .stage import HOSTS


def tests(_: Run) -> list[Test]:
    hosts = "127.0.0.1 localhost\n" + "".join(f"127.0.1.{node} {host}\n" for node, host in enumerate(HOSTS, 1))
    return [Test(test.name, partial(private_hosts.call, hosts, inside)) for test in discover(__package__)]


def inside(name: str, home: Path) -> None:
    subprocess.run([nodes.ottla_binary(), "tools", "--link", home / "bin"], check=True)
    (home / "bin" / "ottla").symlink_to(nodes.ottla_binary())
    module, function = name.split(": ")
    pkgutil.resolve_name(f"{__package__}.test_{module}:test_{function}")(home)
