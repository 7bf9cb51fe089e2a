"""A Kafka broker for tests: `with ottla.Broker() as broker:`, or the pytest fixture `ottla_broker`."""

from __future__ import annotations

import os
import subprocess
import sys
import tempfile
import threading
import time
import uuid
import warnings
from collections.abc import Mapping
from concurrent.futures import Future
from contextlib import AbstractContextManager
from pathlib import Path

__all__ = ["Broker", "StartError", "binary"]

_PATIENCE_SECONDS = 60
# What the broker logs of a key that it does not know.
_UNKNOWN_KEY = ("is no key of a broker", "were supplied but are not used")


class StartError(RuntimeError):
    """The broker did not start. The message has its reason."""


def binary() -> str:
    """$OTTLA_BIN, or the binary of this package."""
    return os.environ.get("OTTLA_BIN") or str(Path(__file__).with_name("ottla"))


class Broker(AbstractContextManager["Broker"]):
    """An empty broker on a free port. It serves when the constructor returns, and ends with this process at the latest.

    `settings` has keys of Kafka's server.properties.
    """

    bootstrap_servers: str

    def __init__(self, settings: Mapping[str, str | float | bool] | None = None) -> None:
        ready_file = Path(tempfile.gettempdir(), f"ottla-{uuid.uuid4()}.ready")
        command = [binary(), "--ephemeral", "--stop-with-parent", f"--ready-file={ready_file}"]
        for key, value in {"listeners": "PLAINTEXT://127.0.0.1:0", **(settings or {})}.items():
            command.append(f"--override={key}={value}")
        self._lines: list[str] = []
        self._unknown_keys: list[str] = []
        spawned: Future[subprocess.Popen[str]] = Future()
        self._parent = threading.Thread(target=self._run, args=(command, spawned), name="ottla", daemon=True)
        self._parent.start()
        self._process = spawned.result()
        try:
            self.bootstrap_servers = self._wait_for(ready_file)
        except BaseException:
            self.stop()
            raise

    def log(self) -> str:
        """What the broker has logged so far."""
        return "".join(self._lines)

    def stop(self) -> None:
        """Ends the broker and removes its data. A second call does nothing."""
        self._process.terminate()
        self._parent.join(_PATIENCE_SECONDS)
        self._process.kill()
        self._process.wait()
        # Not in the thread that reads the log: a warning may be an exception.
        while self._unknown_keys:
            warnings.warn(f"ottla: {self._unknown_keys.pop(0)}", stacklevel=2)

    def __exit__(self, *_: object) -> None:
        self.stop()

    def _run(self, command: list[str], spawned: Future[subprocess.Popen[str]]) -> None:
        """For --stop-with-parent the parent is a thread, so this one lives as long as the broker."""
        # KAFKA_* of the application under test would configure the broker.
        env = {key: os.environ[key] for key in ("OTTLA_LOG", "TZ") if key in os.environ}
        env.update(TMPDIR=tempfile.gettempdir(), PATH=os.environ.get("PATH", os.defpath))
        try:
            # In a session of its own it can still clean up when the whole process group is killed.
            process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                                       encoding="utf-8", errors="replace", env=env, start_new_session=True)
        except (OSError, ValueError) as error:
            spawned.set_exception(StartError(f"{command[0]} cannot be run (OTTLA_BIN names the binary): {error}"))
            return
        spawned.set_result(process)
        with process:
            while process.stdout and (line := process.stdout.readline()):
                self._lines.append(line)
                if any(words in line for words in _UNKNOWN_KEY):
                    self._unknown_keys.append(line.strip())

    def _wait_for(self, ready_file: Path) -> str:
        deadline = time.monotonic() + _PATIENCE_SECONDS
        while not ready_file.exists():
            if not self._parent.is_alive():
                raise StartError(f"ottla ended with exit code {self._process.returncode}:\n{self.log()}")
            if time.monotonic() > deadline:
                raise StartError(f"ottla did not serve within {_PATIENCE_SECONDS} s:\n{self.log()}")
            time.sleep(0.001)
        return ready_file.read_text(encoding="utf-8").strip()


def _main() -> None:
    """The command `ottla`. It ignores $OTTLA_BIN, which may name this very command."""
    os.execv(Path(__file__).with_name("ottla"), ["ottla", *sys.argv[1:]])
