"""Cgroups with a memory limit and no swap, under cgroup v1 and v2."""

import contextlib
import os
import re
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from compat.waiting import Timeout

ROOT = Path("/sys/fs/cgroup")


@dataclass(frozen=True)
class Cgroup:
    path: Path
    is_v2: bool

    def wrapper(self) -> list[str]:
        """Returns a command that runs its remaining arguments in this cgroup."""
        return ["sh", "-c", 'echo $$ > "$0" && exec "$@"', str(self.path / "cgroup.procs")]

    def peak_bytes(self) -> int | None:
        """Includes the page cache, so it usually reaches the limit. Cgroup v2 reports it since Linux 5.19."""
        file = self.path / ("memory.peak" if self.is_v2 else "memory.max_usage_in_bytes")
        return int(file.read_text()) if file.exists() else None

    def kills(self) -> int:
        events = (self.path / ("memory.events" if self.is_v2 else "memory.oom_control")).read_text()
        return sum(map(int, re.findall(r"(?m)^oom_kill (\d+)$", events)))


def why_no_cgroups() -> str | None:
    try:
        with limited("probe", 64 << 20):
            return None
    except OSError as error:
        return f"Cannot create a cgroup with a memory limit ({error}). Run this suite as root on Linux."


@contextlib.contextmanager
def limited(name: str, limit_bytes: int) -> Iterator[Cgroup]:
    """Yields a new cgroup, and removes it. Its processes must have ended by then."""
    parent = find_parent()
    group = Cgroup(parent.path / f"ottla-compat-{os.getpid()}-{name}", parent.is_v2)
    group.path.mkdir()
    try:
        (group.path / ("memory.max" if group.is_v2 else "memory.limit_in_bytes")).write_text(str(limit_bytes))
        swap = group.path / ("memory.swap.max" if group.is_v2 else "memory.swappiness")
        if swap.exists():
            swap.write_text("0")
        yield group
    finally:
        Timeout(30).eventually(lambda: not (group.path / "cgroup.procs").read_text())
        group.path.rmdir()


def find_parent() -> Cgroup:
    groups = Path("/proc/self/cgroup").read_text()
    if found := re.search(r"(?m)^\d+:memory:/(.*)$", groups):
        return Cgroup(ROOT / "memory" / found[1], is_v2=False)
    # In v2, only the root can have both processes and children with limits. So the new groups are usually siblings.
    own = Path(groups.rpartition("0::/")[2].strip())
    for path in (own, own.parent):
        if "memory" in (ROOT / path / "cgroup.subtree_control").read_text().split():
            return Cgroup(ROOT / path, is_v2=True)
    raise OSError(f"the memory controller is not enabled in {ROOT / own.parent}")
