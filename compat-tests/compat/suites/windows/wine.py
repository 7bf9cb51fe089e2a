"""Runs Windows programs under Wine, with a temporary drive C:. Drive Z: is this machine's root directory.

Wine needs the libraries of its own Debian release. So its server runs in a private mount namespace in which the cached
`usr` covers /usr, and each program joins that namespace. Nothing is mounted inside the cache. Other paths, process ids
and the network are the machine's, so this is no sandbox.
"""

import contextlib
import os
import re
import shutil
import signal
import subprocess
import tempfile
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path, PureWindowsPath

from compat import cache
from compat.waiting import until

from . import downloads

# Programs that run inside Wine.
GUESTS = cache.COMPAT / "windows"
LOADER, SERVER = "/usr/lib/wine/wine64", "/usr/lib/wine/wineserver64"
# Without mscoree and mshtml, Wine downloads neither Mono nor Gecko. Without winedbg, a crashed program exits at once.
# The others would use the machine's menus and devices.
DISABLED = "mscoree,mshtml,winedbg.exe,winemenubuilder.exe,winebus.sys,wineusb.sys,winebth.sys"
DISPLAY_DRIVERS = "winex11.drv,winewayland.drv"
# The name is part of %TEMP%, so all temporary paths have a space and a letter outside ASCII.
USER = "Zoë Test"
TEMP = f"users/{USER}/AppData/Local/Temp"


@dataclass(frozen=True)
class Wine:
    """A running Wine server. `home` holds its prefix, which is Wine's word for a registry and a set of drives."""

    home: Path
    server_pid: int

    @property
    def drive_c(self) -> Path:
        return self.home / "prefix" / "drive_c"

    def path(self, path: Path) -> str:
        """Returns the name that a Windows program uses for this file."""
        if path.is_relative_to(self.drive_c):
            return str(PureWindowsPath("C:/", path.relative_to(self.drive_c)))
        return str(PureWindowsPath("Z:", path.absolute()))

    def environment(self, variables: Mapping[str, str]) -> dict[str, str]:
        """Use WINEPATH to add to %PATH%. Do not pass TMPDIR, with which Debian's Wine crashes."""
        return {**variables, **environment(self.home)}

    def programs(self) -> dict[int, str]:
        """Returns the command lines of this server's programs by Linux process id, without Wine's own programs."""
        namespace, found = os.readlink(f"/proc/{self.server_pid}/ns/mnt"), {}
        for process in Path("/proc").glob("[0-9]*"):
            with contextlib.suppress(OSError):
                if os.readlink(process / "ns" / "mnt") == namespace:
                    line = (process / "cmdline").read_text(errors="replace").replace("\0", " ").strip()
                    if line and not line.lower().startswith((SERVER, "c:\\windows\\")):
                        found[int(process.name)] = line
        return found

    def command(self, directory: Path, *words: str | Path) -> list[str]:
        """Returns a Linux command whose process becomes the Windows program. Each `Path` is translated."""
        user = ["--user", "--preserve-credentials"] if os.geteuid() else []
        enter = ["nsenter", f"--target={self.server_pid}", "--mount", *user, "env", f"--chdir={directory}"]
        return [*enter, LOADER, *(self.path(word) if isinstance(word, Path) else word for word in words)]


def environment(home: Path) -> dict[str, str]:
    return {
        "PATH": "/usr/bin",
        "HOME": str(home),
        "USER": USER,
        "LC_ALL": "C.UTF-8",
        "DBUS_SYSTEM_BUS_ADDRESS": "disabled:",
        # Wine can fail to list IPv6 prefixes, which Java does to seed its random numbers.
        "JAVA_TOOL_OPTIONS": "-Djava.net.preferIPv4Stack=true",
        "WINEPREFIX": str(home / "prefix"),
        "WINEDLLOVERRIDES": f"{DISABLED},{DISPLAY_DRIVERS}=d",
        "WINEDEBUG": os.environ.get("WINEDEBUG", "-all,err+module"),
    }


@contextlib.contextmanager
def server(home: Path) -> Iterator[Wine]:
    """On SIGINT the server ends all of its programs and exits. It also gets that signal if this process is killed."""
    unshare = ["unshare", "--mount", "--propagation=private", *(["--map-root-user"] if os.geteuid() else [])]
    script = f'mount --bind -o ro "$0" /usr && exec {SERVER} --foreground --persistent'
    command = [*unshare, "setpriv", "--pdeathsig=INT", "sh", "-c", script, str(downloads.wine_root() / "usr")]
    with subprocess.Popen(command, env=environment(home), stdin=subprocess.DEVNULL, start_new_session=True) as process:
        try:
            # A program that finds no server would start another. The server creates its socket in its own directory.
            socket = f"/proc/{process.pid}/cwd/socket"
            until("Wine's server listens", lambda: process.poll() is not None or os.path.exists(socket))
            if process.returncode is not None:
                raise SystemExit("Wine did not start. It needs x86-64 Linux, and either root or user namespaces")
            wine = Wine(home, process.pid)
            boot(wine)
            yield wine
        finally:
            process.send_signal(signal.SIGINT)
            process.wait()
            remove_socket_directory(home)


def remove_socket_directory(home: Path) -> None:
    """Debian's Wine creates a directory in /tmp for each prefix, records its name there, and never removes it."""
    with contextlib.suppress(OSError):
        if name := re.search(r"wine-\w{6}", (home / "prefix" / "wineserver").read_text()):
            shutil.rmtree(Path("/tmp", name[0]))


def boot(wine: Wine) -> None:
    """The first program starts Wine's services. They inherit its output, so that must not be a pipe."""
    with open(wine.home / "boot.log", "w+") as log:
        command, variables = wine.command(wine.home, "cmd", "/c", "exit"), wine.environment({})
        if subprocess.call(command, env=variables, stdin=subprocess.DEVNULL, stdout=log, stderr=log, timeout=600):
            raise SystemExit(f"Wine cannot run cmd.exe:\n{Path(log.name).read_text()}")


def cached_prefix() -> Path:
    """Returns the registry files and C:\\windows of a new prefix. Its links to the machine's files are left out."""

    def create(folder: Path) -> None:
        with tempfile.TemporaryDirectory(prefix="ottla-wine-") as home:
            prefix = Path(home, "prefix")
            prefix.mkdir()
            with server(Path(home)):
                pass
            for path in [*prefix.glob("*.reg"), prefix / "drive_c" / "windows"]:
                shutil.move(path, folder)

    return cache.ensure("wine-prefix", [downloads.wine_root().name, DISABLED, USER], create)


@contextlib.contextmanager
def running() -> Iterator[Wine]:
    cached = cached_prefix()
    with tempfile.TemporaryDirectory(prefix="ottla-wine-", ignore_cleanup_errors=True) as home:
        prefix = Path(home, "prefix")
        for folder in ("dosdevices", f"drive_c/{TEMP}"):
            (prefix / folder).mkdir(parents=True)
        (prefix / "dosdevices" / "c:").symlink_to("../drive_c")
        (prefix / "dosdevices" / "z:").symlink_to("/")
        (prefix / "drive_c" / "windows").symlink_to(cached / "windows")
        (prefix / ".update-timestamp").write_text("disable\n")
        for registry in cached.glob("*.reg"):
            shutil.copy(registry, prefix)
        with server(Path(home)) as wine:
            yield wine
