"""Runs a command with TMPDIR on a file system that ignores case and preserves it, as that of macOS does by default.

It uses ZFS through FUSE, from Debian's package, in a mount namespace that ends with the command. That needs root. Case
folding in ext4 and XFS needs kernel support, exFAT has no links or sparse files, and NTFS-3G does not preserve case.
"""

import fcntl
import os
import shutil
import signal
import subprocess
import sys
import tempfile
from pathlib import Path

from compat import cache
from compat.waiting import Timeout

POOL_BYTES = 32 << 30


def run(command: list[str]) -> int:
    if os.geteuid() != 0 or not Path("/dev/fuse").exists():
        raise SystemExit("a file system that ignores case needs root and /dev/fuse")
    programs = cache.unpacked_debian_package("zfs-fuse") / "sbin"
    # Use /tmp, because TMPDIR may be under /var, which `run_in_namespace` temporarily mounts over.
    with tempfile.TemporaryDirectory(prefix="ottla-caseless-", dir="/tmp") as scratch:
        inside = [sys.executable, "-m", __name__, str(programs), scratch, *command]
        with subprocess.Popen(["unshare", "--mount", "--propagation", "private", *inside]) as child:
            try:
                return child.wait()
            finally:
                child.terminate()


def run_in_namespace(programs: Path, scratch: Path, command: list[str]) -> int:
    pool, folder = scratch / "pool", scratch / "tmp"
    with pool.open("wb") as file:
        file.truncate(POOL_BYTES)
    for name in ("zfs-fuse", "zpool"):
        shutil.copy(programs / name, scratch)
    # zfs-fuse has its socket and its state at fixed places in /var, and would change the kernel's settings.
    cache.command(["mount", "-t", "tmpfs", "ottla-compat", "/var"])
    cache.command(["mount", "--bind", "-o", "ro", "/proc/sys/vm", "/proc/sys/vm"])
    for name in ("lib", "lock", "run"):
        Path("/var", name).mkdir()
    with subprocess.Popen([scratch / "zfs-fuse", "--no-daemon", "--no-kstat-mount"]) as daemon:
        try:
            for _ in Timeout().attempts():
                if daemon.poll() is not None:
                    raise SystemExit("zfs-fuse has ended")
                if subprocess.run([scratch / "zpool", "list"], capture_output=True, check=False).returncode == 0:
                    break
            else:
                raise SystemExit("zfs-fuse has not started")
            options = ["-o", "cachefile=none", "-O", "casesensitivity=insensitive", "-m", folder]
            cache.command([scratch / "zpool", "create", *options, "caseless", pool])
            cache.command(["umount", "--lazy", "/var"])
            check(folder)
            return subprocess.run(command, env={**os.environ, "TMPDIR": str(folder)}, check=False).returncode
        finally:
            daemon.kill()


def check(parent: Path) -> None:
    """Checks that the file system ignores case and otherwise behaves as a node expects."""
    with tempfile.TemporaryDirectory(dir=parent) as scratch:
        folder = Path(scratch)
        (folder / "Old").mkdir()
        with (folder / "Old/File").open("wb") as file:
            file.truncate(1 << 30)
            fcntl.lockf(file, fcntl.LOCK_EX)
            (folder / "Old").rename(folder / "New")
            assert (folder / "nEW/fILE").exists(), f"{parent} does not ignore case"
            assert [path.name for path in (folder / "New").iterdir()] == ["File"], f"{parent} does not preserve case"
            assert (folder / "New/File").stat().st_blocks * 512 < 1 << 20, f"{parent} has no sparse files"
            lock = "import fcntl, sys; fcntl.lockf(open(sys.argv[1], 'a'), fcntl.LOCK_EX | fcntl.LOCK_NB)"
            other = subprocess.run([sys.executable, "-c", lock, folder / "new/file"], capture_output=True, check=False)
            assert b"BlockingIOError" in other.stderr, f"{parent} has no locks"


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    sys.exit(run_in_namespace(Path(sys.argv[1]), Path(sys.argv[2]), sys.argv[3:]))
