"""The fixture of a case: a directory on drive C:, and the Windows programs that the case has started."""

import contextlib
import os
import re
import shutil
import signal
import subprocess
import tempfile
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Self, TypeVar

from compat import cache, harness, holders
from compat.runner import Case
from compat.support.client_process import ClientProcess

from . import downloads
from .client import TIMEOUT, Client
from .wine import GUESTS, TEMP, Wine, running

TARGET = "x86_64-pc-windows-gnu"
# Creating files is slow under Wine.
SMALL_INTERNAL_TOPICS = {"offsets.topic.num.partitions": 2, "transaction.state.log.num.partitions": 2}
Word = str | Path


class Program(ClientProcess):
    """A Windows program. Its standard input is a pipe, and both outputs go to `log`."""

    timeout = TIMEOUT

    def tell(self, line: str) -> None:
        assert self.process.stdin
        self.process.stdin.write(f"{line}\n".encode())

    def finish(self, code: int = 0) -> str:
        """Closes standard input, requires this exit code, and returns the output."""
        assert self.process.stdin
        self.process.stdin.close()
        assert self.ended() == code, f"exit code {self.process.returncode} instead of {code}"
        return self.output()

    def kill(self) -> None:
        """Spares the program's children, because cases check that they end by themselves."""
        self.process.kill()
        self.ended()


class ServingProgram(Program):
    """A node or an `ottla cluster` that is ready."""

    bootstrap: str
    admin_url: str

    def client(self) -> Client:
        return Client(self.bootstrap)

    def stop(self) -> None:
        """Requires that no log directory has failed, and that the end of standard input stops it."""
        for url in self.admin_url.split(","):
            assert "\nkafka_log_logmanager_offlinelogdirectorycount 0.0\n" in harness.http_text(f"{url}/metrics")
        self.finish()


P = TypeVar("P", bound=Program)


class WineSandbox:
    """`exe` is the binary on drive C:, and `built` is the file that it was copied from."""

    def __init__(self, case: Case) -> None:
        self.case = case
        self.wine, self.exe, self.built = case.run.shared(installation, case.options.exe)
        self.home = Path(tempfile.mkdtemp(prefix="case ", dir=self.wine.drive_c))
        self.data, self.temp = self.home / "data", self.wine.drive_c / TEMP
        self.variables = {"PYTHONUTF8": "1"}
        self.started: list[Program] = []

    def __enter__(self) -> Self:
        return self

    def __exit__(self, _kind: object, error: BaseException | None, _traceback: object) -> None:
        for program in self.started:
            program.kill()
        TIMEOUT.until("the remaining programs are killed", lambda: not self.kill_programs())
        if error:
            self.explain(error)
        panics = [line for program in self.started for line in re.findall(r".*panicked.*\n.*", program.output())]
        if error or panics:
            shutil.copytree(self.home, self.case.directory(), symlinks=True, dirs_exist_ok=True)
        for folder in (self.home, self.temp):
            shutil.rmtree(folder)
        self.temp.mkdir()
        assert error or not panics, panics

    def kill_programs(self) -> int:
        programs = self.wine.programs()
        for pid in programs:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)
        return len(programs)

    def explain(self, error: BaseException) -> None:
        logs = [program.log for program in self.started]
        for log in dict.fromkeys([*logs[:1], *logs[-2:], *sorted(self.home.glob("*/node-*/log"))]):
            lines = log.read_text(errors="replace").splitlines()
            warnings = [line for line in lines[:-10] if re.search("WARN|ERROR|panicked", line)]
            error.add_note("\n  ".join([f"{log.relative_to(self.home)}:", *warnings[:8], *lines[-10:]]))

    def write(self, name: str, text: str) -> Path:
        """Writes a text file with Windows line endings."""
        path = self.home / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text, newline="\r\n")
        return path

    def start(self, *words: Word) -> Program:
        return self.start_as(Program, *words)

    def start_as(self, kind: type[P], *words: Word) -> P:
        log = self.home / f"program-{len(self.started) + 1}.txt"
        command, env = self.wine.command(self.home, *words), self.wine.environment(self.variables)
        self.started.append(program := kind(command, log, bufsize=0, env=env, stdin=subprocess.PIPE))
        return program

    def ottla(self, *words: Word, code: int = 0) -> str:
        return self.start(self.exe, *words).finish(code)

    def tool(self, broker: ServingProgram, line: str) -> str:
        name, *words = line.split()
        return self.ottla(name, "--bootstrap-server", broker.bootstrap, *words)

    def serve(self, *words: Word) -> ServingProgram:
        """Starts the command line of a node or a cluster, and waits until it is ready."""
        ready, admin = (self.home / f"{name}-{len(self.started) + 1}" for name in ("ready", "admin"))
        flags: list[Word] = ["--ready-file", ready, "--admin-listener", "0", "--admin-file", admin]
        program = self.start_as(ServingProgram, *words, *flags)
        TIMEOUT.until("the ready file", lambda: ready.exists() or program.process.poll() is not None)
        assert ready.exists(), f"exit code {program.process.returncode} during startup"
        program.bootstrap, program.admin_url = ready.read_text().strip(), admin.read_text().strip()
        return program

    def node_command(self, settings: Mapping[str, object] | None = None, port: int = 0) -> list[Word]:
        merged = {"log.dirs": self.wine.path(self.data), **SMALL_INTERNAL_TOPICS, **(settings or {})}
        return [self.exe, f"--port={port}", *harness.overrides(merged)]

    def broker(self, *flags: Word, settings: Mapping[str, object] | None = None, port: int = 0) -> ServingProgram:
        return self.serve(*self.node_command(settings, port), "--stop-with-stdin", *flags)

    def stopped_cleanly(self) -> bool:
        return (self.data / ".kafka_cleanshutdown").exists()

    def wait_for_no_programs(self) -> None:
        TIMEOUT.until("all programs have exited", lambda: not self.wine.programs(), self.wine.programs)

    def wait_for_no_leftovers(self) -> None:
        self.wait_for_no_programs()
        TIMEOUT.until("%TEMP% is empty", lambda: not os.listdir(self.temp), lambda: list(self.temp.rglob("*"))[:10])


@contextlib.contextmanager
def installation(exe: Path | None) -> Iterator[tuple[Wine, Path, Path]]:
    """Starts Wine. Yields it with the binary on drive C:, and the file that this was copied from."""
    release = [str(cache.ROOT / "scripts" / "release"), "--target", TARGET]
    built = Path(exe or subprocess.check_output(release, text=True).splitlines()[-1]).absolute()
    with running() as wine:
        # Alone in its folder, the binary cannot depend on a DLL that was built next to it.
        installed = wine.drive_c / "Program Files" / "Ottla" / "ottla.exe"
        installed.parent.mkdir(parents=True)
        shutil.copy(built, installed)
        yield wine, installed, built


def wait_until_down(addresses: str) -> None:
    """Wine reports the end of a killed process before Linux has closed its sockets."""

    def are_down() -> bool:
        try:
            return all(holders.is_down(address) for address in addresses.split(","))
        except ConnectionResetError:
            return False

    TIMEOUT.until(f"nothing listens on {addresses}", are_down)


def with_parent(*words: Word) -> list[Word]:
    """Gives a command a Windows parent process and Windows pipes. See compat-tests/windows/parent.py."""
    return [downloads.python(), GUESTS / "parent.py", *words]
