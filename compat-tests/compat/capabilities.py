"""Checks what this machine allows by trying it. A `why_no_…` function returns None, or the reason with the remedy.

Pass the result to `Report.cannot_run`. As a program, this module checks namespaces for tests/suites.toml.
"""

import functools
import os
import subprocess
import sys
import tempfile
from pathlib import Path

AS_ROOT = "Run this suite as root on Linux, or in a privileged container"
ALLOW_NAMESPACES = (
    "Allow user namespaces (on Ubuntu: sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0), "
    "or run as root on Linux."
)


def in_namespaces(*options: str) -> list[str]:
    """Returns the prefix that runs a command as root and as process 1 of new PID and mount namespaces."""
    as_root = [] if os.geteuid() == 0 else ["--map-root-user"]
    return ["unshare", *as_root, *options, "--pid", "--kill-child", "--mount-proc"]


@functools.cache
def why_no_namespaces() -> str | None:
    error = error_of(*in_namespaces("--net"), "mount", "--bind", "/etc/hosts", "/etc/hosts")
    return error and f"Cannot create namespaces ({error}). {ALLOW_NAMESPACES}"


@functools.cache
def why_no_mounts() -> str | None:
    with tempfile.TemporaryDirectory(prefix="ottla-mount-") as folder:
        error = error_of("mount", "-t", "tmpfs", "-o", "size=1m", "ottla-compat", folder) or error_of("umount", folder)
        return error and f"Cannot mount a small disk ({error.replace(f'{folder}: ', '')}). {AS_ROOT}."


@functools.cache
def why_no_virtual_network() -> str | None:
    name = f"ottla-{os.getpid()}-probe"
    if not (error := error_of("ip", "netns", "add", name)):
        add_link = ["ip", "netns", "exec", name, "ip", "link", "add", "type"]
        error = error_of(*add_link, "bridge") or error_of(*add_link, "veth")
        error_of("ip", "netns", "del", name)
    return error and f"Cannot create a virtual network ({error}). {AS_ROOT}, with iproute2 installed."


def why_no_proc() -> str | None:
    try:
        Path("/proc/self/status").read_bytes()
    except OSError:
        return "Cannot inspect processes without /proc. Run this suite on Linux."
    return None


def error_of(*command: str) -> str | None:
    """Runs a command, and returns the first line of its error message if it fails."""
    try:
        done = subprocess.run(command, input="", capture_output=True, errors="replace", check=False)
    except OSError as error:
        return f"{command[0]}: {error.strerror}"
    if done.returncode == 0:
        return None
    return done.stderr.strip().partition("\n")[0].rstrip(".") or f"{command[0]}: exit code {done.returncode}"


if __name__ == "__main__":
    sys.exit(why_no_namespaces())
