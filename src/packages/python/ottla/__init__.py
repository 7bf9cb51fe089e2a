"""A Kafka broker for tests: `with ottla.Broker() as broker:`, or the pytest fixture `ottla_broker`."""

import os
import secrets
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Iterable, Mapping
from concurrent.futures import Future
from contextlib import AbstractContextManager
from pathlib import Path

from ._chaos import Chaos, NoFaultWarning, choose_chaos
from ._controls import ControlError, Controls, Fault, RecordsTimeout
from ._failure import Server, hold_seconds
from ._records import Produced, Record
from ._strict import is_strict
from ._system import system

__all__ = ["Broker", "Cluster", "ControlError", "Controls", "Fault", "NoFaultWarning", "Produced", "Record",
           "RecordsTimeout", "StartError", "binary"]

_PATIENCE_SECONDS = 60


class StartError(RuntimeError):
    """The broker did not start. The message has its reason."""


def binary() -> str:
    """$OTTLA_BIN, or the binary of this package."""
    return os.environ.get("OTTLA_BIN") or str(Path(__file__).with_name(system.EXECUTABLE))


class Broker(Server, AbstractContextManager["Broker"]):
    """An empty broker on a free port. It serves when the constructor returns, and ends with this process at the latest.

    `settings` has keys of Kafka's server.properties. `as_version`, such as "3.6", keeps to that Kafka's API versions.
    With `schema_registry` it serves a schema registry at `schema_registry_url`, which is otherwise empty.
    It begins with `topics`, such as ["orders", "payments:3"] or {"payments": 3}, and with what the file `seed` declares.
    With `ui` it serves the web UI at `admin_url`.
    `chaos` injects faults: it is True, a seed, or False to ignore $OTTLA_CHAOS. `chaos_only`, such as ["evict"], limits
    the kinds of fault and implies `chaos`.
    With `strict`, clients get Kafka's waits and its known bugs. None follows $OTTLA_STRICT.
    """

    bootstrap_servers: str
    admin_url: str
    schema_registry_url: str

    def __init__(self, settings: Mapping[str, str | float | bool] | None = None, *, as_version: str | None = None,
                 schema_registry: bool = False, topics: Iterable[str] | Mapping[str, int] | None = None,
                 seed: str | os.PathLike[str] | None = None, ui: bool = False,
                 chaos: bool | int | None = None, chaos_only: Iterable[str] | None = None,
                 strict: bool | None = None) -> None:
        chosen = choose_chaos(chaos, chaos_only)
        self._flags = _flags(as_version, topics, seed, ui, chosen, strict)
        self._id, self._directory = _new_directory()
        self._settings = {"listeners": "PLAINTEXT://127.0.0.1:0", **(settings or {})}
        self._lines: list[str] = []
        self._lock = threading.RLock()
        self._janitor: subprocess.Popen[bytes] | None = None
        self._process = _Process(self._flags, self._id, self._settings, self._lines, admin_listener="0",
                                 registry_port="0" if schema_registry else "")
        self.bootstrap_servers = self._process.address
        self.admin_url = "".join(self._process.admin_urls)
        self.schema_registry_url = self._process.registry_url
        super().__init__(self._process.admin_urls, chosen)
        if seed is not None:
            self._skip_existing_records()

    def log(self) -> str:
        """What the broker has logged so far, also before restarts."""
        return "".join(self._lines)

    def kill(self) -> None:
        """Ends the broker as a crash does. Its data stay for `restart`."""
        with self._lock:
            if self._is_stopped:
                raise RuntimeError("the broker is stopped, and its data are removed")
            # A broker that is down cannot remove its data when this process ends. The janitor does so at the end of
            # its input, or at any line but "keep".
            self._janitor = self._janitor or subprocess.Popen(
                [binary(), "janitor", self._id], stdin=subprocess.PIPE,
                stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL, env=_environment(), **system.DETACHED)
            self._silent_nodes.add(1)
            self._is_fault_count_complete = False
            self._process.kill()

    def restart(self) -> None:
        """Kills the broker if it runs, and returns when it serves again, with the same address and data.

        If it cannot start, it is stopped for good.
        """
        with self._lock:
            self.kill()
            port = ["--port", self.bootstrap_servers.rpartition(":")[2]] if ":0" in str(self._settings["listeners"]) else []
            admin_port = self.admin_url.rpartition(":")[2]
            try:
                self._process = _Process([*self._flags, *port], self._id, self._settings, self._lines, admin_port,
                                         registry_port=self.schema_registry_url.rpartition(":")[2])
            except BaseException:
                self.stop()
                raise
            self._silent_nodes.clear()
            if self._janitor:
                self._janitor.communicate(b"keep\n")
                self._janitor = None
            self._complete_start()

    def stop(self) -> None:
        """Ends the broker and removes its data. A second call does nothing."""
        with self._lock:
            if self._is_stopped:
                return
            self._before_stop()
            self._silent_nodes.add(1)
            self._process.stop()
            if self._janitor:
                self._janitor.communicate(b"\n")
            self._is_stopped = True
        self._show_warnings()

    def __exit__(self, *raised: object) -> None:
        try:
            self._before_exit(*raised[1:2])
        finally:
            self.stop()

    def _output(self) -> str:
        return self.log()


class Cluster(Server, AbstractContextManager["Cluster"]):
    """An empty cluster with the nodes 1, 2, …, each of them broker and controller. It starts and ends as a `Broker` does."""

    bootstrap_servers: str
    admin_urls: list[str]
    # With `schema_registry`, the URL of each node, joined by commas.
    schema_registry_url: str

    def __init__(self, nodes: int = 3, settings: Mapping[str, str | float | bool] | None = None, *,
                 as_version: str | None = None, schema_registry: bool = False,
                 topics: Iterable[str] | Mapping[str, int] | None = None, seed: str | os.PathLike[str] | None = None,
                 ui: bool = False,
                 chaos: bool | int | None = None, chaos_only: Iterable[str] | None = None,
                 strict: bool | None = None) -> None:
        chosen = choose_chaos(chaos, chaos_only)
        identity, self._directory = _new_directory()
        self._process = _Process(["cluster", f"--nodes={nodes}", *_flags(as_version, topics, seed, ui, chosen, strict)],
                                 identity, settings or {}, [], registry_port="0" if schema_registry else "")
        self.bootstrap_servers = self._process.address
        self.admin_urls = list(self._process.admin_urls)
        self.schema_registry_url = self._process.registry_url
        super().__init__(self._process.admin_urls, chosen)
        if seed is not None:
            self._skip_existing_records()

    def log(self, node: int) -> str:
        """What a node has logged so far. `stop` removes it."""
        return (self._directory / f"node-{node}" / "log").read_text(encoding="utf-8", errors="replace")

    def kill(self, node: int) -> None:
        """Ends a node as a crash does."""
        self._ask("kill", node)

    def pause(self, node: int) -> None:
        """Freezes a node: its connections stay open, and it answers nothing."""
        self._ask("pause", node)

    def resume(self, node: int) -> None:
        """Lets a paused node go on."""
        self._ask("resume", node)

    def restart(self, node: int) -> None:
        """Stops a node cleanly if it runs, and starts it. Waits until it serves, unless a majority of the nodes is down."""
        self._ask("restart", node)

    def move_leader(self, topic: str, partition: int, to: int | None = None) -> int:
        """Makes a node the leader of a partition, by default the next in-sync replica. Returns the new leader."""
        return int(self._post("leader", topic=topic, partition=partition, to=to)["to"])

    def move_coordinator(self, *, group: str | None = None, transactional_id: str | None = None, to: int | None = None) -> int:
        """As `move_leader`, for the coordinator of a group or of a transactional id."""
        return int(self._post("coordinator", group=group, transactional_id=transactional_id, to=to)["to"])

    def stop(self) -> None:
        """Ends all nodes and removes their data. A second call does nothing."""
        self._before_stop()
        self._is_stopped = True
        self._silent_nodes.update(range(1, len(self._urls) + 1))
        self._process.stop()
        self._show_warnings()

    def __exit__(self, *raised: object) -> None:
        try:
            self._before_exit(*raised[1:2])
        finally:
            self.stop()

    def _output(self) -> str:
        return self._process.log()

    def _ask(self, action: str, node: int) -> None:
        done = subprocess.run([binary(), "cluster", action, str(node), f"--dir={self._directory}"], stdin=subprocess.DEVNULL,
                              capture_output=True, encoding="utf-8", errors="replace", env=_environment(), check=False,
                              **system.DETACHED)
        if done.returncode:
            raise RuntimeError(done.stderr.strip())
        self._is_fault_count_complete = False
        if action == "pause":
            self._paused_nodes.add(int(node))
        else:
            self._paused_nodes.discard(int(node))
        if action in ("kill", "pause"):
            self._silent_nodes.add(int(node))
        else:
            self._silent_nodes.discard(int(node))
            self._complete_start()


class _Process:
    """One run of the binary. It serves when the constructor returns, and appends its output to `lines`."""

    def __init__(self, words: list[str], identity: str, settings: Mapping[str, object], lines: list[str],
                 admin_listener: str | None = None, registry_port: str = "") -> None:
        admin_file = Path(tempfile.gettempdir(), f"ottla-{identity}", "admin")
        self._env = {**_environment(), "OTTLA_TEST_CONTROLS": "1", "OTTLA_ADMIN_FILE": str(admin_file)}
        self._env.update(system.SERVER_VARIABLES, OTTLA_REPORT_DIR=str(admin_file.parent))
        self._env["OTTLA_UI"] = "1" if hold_seconds() else os.environ.get("OTTLA_UI", "")
        if admin_listener:  # A cluster chooses its admin ports itself.
            self._env["OTTLA_ADMIN_LISTENER"] = admin_listener
        ready_file = Path(tempfile.gettempdir(), f"ottla-{identity}.ready")
        command = [binary(), *words, "--ephemeral", f"--ephemeral-id={identity}", "--stop-with-parent", f"--ready-file={ready_file}"]
        command += [f"--override={key}={value}" for key, value in settings.items()]
        registry_file = admin_file.with_name("schema-registry")
        self._env["OTTLA_SCHEMA_REGISTRY_FILE"] = str(registry_file)  # The seed can enable the registry too.
        if registry_port:
            command.append(f"--schema-registry={registry_port}")
        self._lines = lines
        spawned: Future[subprocess.Popen[str]] = Future()
        self._parent = threading.Thread(target=self._run, args=(command, spawned), name="ottla", daemon=True)
        self._parent.start()
        self._process = spawned.result()
        try:
            self.address = self._wait_for(ready_file)
            self.admin_urls = admin_file.read_text(encoding="utf-8").strip().split(",")
            self.registry_url = registry_file.read_text(encoding="utf-8").strip() if registry_file.exists() else ""
        except BaseException:
            self.stop()
            raise

    def log(self) -> str:
        return "".join(self._lines)

    def kill(self) -> None:
        self._process.kill()
        self._parent.join(_PATIENCE_SECONDS)
        self._process.wait()

    def stop(self) -> None:
        system.request_stop(self._process)
        self._parent.join(_PATIENCE_SECONDS)
        self.kill()

    def _run(self, command: list[str], spawned: Future[subprocess.Popen[str]]) -> None:
        """For --stop-with-parent the parent is a thread, so this one lives as long as the broker."""
        try:
            process = subprocess.Popen(command, stdin=system.SERVER_INPUT, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                                       encoding="utf-8", errors="replace", env=self._env, **system.DETACHED)
        except (OSError, ValueError) as error:
            spawned.set_exception(StartError(f"{command[0]} cannot be run (OTTLA_BIN names the binary): {error}"))
            return
        spawned.set_result(process)
        with process:
            while process.stdout and (line := process.stdout.readline()):
                self._lines.append(line)

    def _wait_for(self, ready_file: Path) -> str:
        deadline = time.monotonic() + _PATIENCE_SECONDS
        while (address := _take(ready_file)) is None:
            if not self._parent.is_alive():
                raise StartError(f"ottla ended with exit code {self._process.returncode}:\n{self.log()}")
            if time.monotonic() > deadline:
                raise StartError(f"ottla did not serve within {_PATIENCE_SECONDS} s:\n{self.log()}")
            time.sleep(0.001)
        return address


def _take(ready_file: Path) -> str | None:
    """Reads and removes the file. Returns None if it is missing or, on Windows, still in use by another process."""
    try:
        address = ready_file.read_text(encoding="utf-8").strip()
        # A killed broker would leave it behind, and the next start would seem ready at once.
        ready_file.unlink()
    except OSError:
        return None
    return address


def _new_directory() -> tuple[str, Path]:
    """An --ephemeral-id and its directory. It is short, because a cluster has a socket there, whose path has a limit."""
    identity = secrets.token_hex(8)
    return identity, Path(tempfile.gettempdir(), f"ottla-{identity}")


def _flags(as_version: str | None, topics: Iterable[str] | Mapping[str, int] | None, seed: str | os.PathLike[str] | None,
           ui: bool, chaos: Chaos | None, strict: bool | None) -> list[str]:
    if isinstance(topics, Mapping):
        topics = [f"{name}:{partitions}" for name, partitions in topics.items()]
    flags = [f"--topic={topic}" for topic in ([topics] if isinstance(topics, str) else topics or [])]
    if as_version is not None:
        flags.append(f"--as-version={as_version}")
    if seed is not None:
        # A restart may find another working directory.
        flags.append(f"--seed={Path(seed).absolute()}")
    if chaos:
        flags += chaos.flags()
    if is_strict(strict):
        flags.append("--strict")
    return [*flags, "--ui"] if ui else flags


def _environment() -> dict[str, str]:
    """KAFKA_* of the application under test would configure the broker."""
    env = {key: os.environ[key] for key in ("OTTLA_LOG", "TZ") if key in os.environ}
    return {**env, **system.variables(), "PATH": os.environ.get("PATH", os.defpath)}


def _main() -> None:
    """The command `ottla`. It ignores $OTTLA_BIN, which may name this very command."""
    system.replace_process(Path(__file__).with_name(system.EXECUTABLE), sys.argv[1:])
