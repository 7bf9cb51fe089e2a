"""Starts, stops and monitors brokers for the suites.

`Process` runs an `ottla` command line. `Node` runs Kafka or Ottla from a server.properties, and `Cluster` runs several.
A suite keeps its own steps in a fixture, such as `TieredCluster`, which extends or holds one of these.
This module must not import a suite.
"""

import contextlib
import http.client
import json
import os
import re
import subprocess
import tempfile
import urllib.request
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Self, TypeVar

from . import cache, jdk, nodes, summary
from .waiting import StepFailed, Timeout

KAFKA, OTTLA = "kafka", "ottla"
# Nodes do not inherit the caller's credentials, endpoints or proxies.
NOT_INHERITED = re.compile(r"(?i)(KAFKA|AWS|AZURE|GOOGLE|IDENTITY|MSI)_.*|SERVICE_ACCOUNT|.*_PROXY")
# How long to wait for a cluster to reach an expected state.
TIMEOUT_SECONDS = 180
# The gate runs a fixed sample of checks that are repeated over clients or seeds.
IS_GATE = os.environ.get("OTTLA_TEST_SIZE") == "gate"
Settings = dict[str, str]
T = TypeVar("T")


class Process:
    """Runs `ottla` with the arguments `words` and a ready file. Its directory `home` persists across restarts."""

    timeout = Timeout()
    # A command that executes its remaining arguments, such as one that first sets a resource limit.
    wrapper: Sequence[str] = ()
    # Another build than the one under test.
    binary: Path | None = None

    def __init__(self, home: Path, words: list[str], variables: Settings) -> None:
        self.home, self.words = home, words
        passed_on = ("PATH", "OTTLA_TEST_WAIT_MS_MIN", "OTTLA_TEST_CGROUP_ROOT", "LLVM_PROFILE_FILE")
        inherited = {name: os.environ[name] for name in passed_on if name in os.environ}
        self.variables = {**inherited, "TMPDIR": str(home), "XDG_STATE_HOME": str(home), **variables}
        self.running: subprocess.Popen[bytes] | None = None

    def launch(self) -> Self:
        (self.home / "ready").unlink(missing_ok=True)
        with open(self.home / "log", "ab") as log:
            binary = self.binary or nodes.ottla_binary()
            command = [*self.wrapper, str(binary), *self.words, "--ready-file", str(self.home / "ready")]
            self.running = subprocess.Popen(
                command, cwd=self.home, env=self.variables, stdin=subprocess.DEVNULL, stdout=log, stderr=log
            )
        return self

    def start(self) -> Self:
        return self.launch().ready()

    def ready(self) -> Self:
        running = self.running
        assert running
        self.timeout.until("the ready file", lambda: (self.home / "ready").exists() or running.poll() is not None)
        if running.poll() is not None:
            raise AssertionError(f"it ended with {self.ended()}")
        return self

    def ended(self) -> int:
        """Waits for the process to exit, and returns its exit code."""
        assert self.running
        code = self.running.wait(self.timeout.seconds)
        self.running = None
        return code

    def stop(self) -> None:
        """Sends SIGTERM, and requires exit code 0."""
        if self.running:
            self.running.terminate()
            try:
                same(self.ended(), 0)
            finally:
                self.kill()

    def kill(self) -> None:
        if self.running:
            self.running.kill()
            self.ended()

    def file(self, name: str) -> str:
        return (self.home / name).read_text().strip()

    @property
    def bootstrap(self) -> str:
        return self.file("ready")

    def ottla(self, *words: str | Path) -> str:
        done = subprocess.run(
            [self.binary or nodes.ottla_binary(), *words],
            env=self.variables,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=120,
            check=False,
        )
        assert done.returncode == 0, done
        return done.stdout

    def tool(self, line: str) -> str:
        name, *words = line.split()
        return self.ottla(name, "--bootstrap-server", self.bootstrap, *words)

    def log(self) -> str:
        # A recursive search would fail on partitions that are being removed.
        paths = [self.home / "log", *sorted(self.home.glob("*/node-*/log"))]
        return "".join(path.read_text(errors="replace") for path in paths if path.is_file())


@contextlib.contextmanager
def temporary_process(*words: str) -> Iterator[Process]:
    """Starts `ottla` in a temporary directory, and kills it at the end of the block."""
    # The nodes of a killed `ottla cluster` may still be using the directory.
    with tempfile.TemporaryDirectory(prefix="ottla-process-", ignore_cleanup_errors=True) as home:
        process = Process(Path(home), list(words), {})
        try:
            yield process.start()
        finally:
            process.kill()


class Node(nodes.Node):
    """A node with one directory and one server.properties. Use it as a context manager, or as part of a `Cluster`.

    `name` is KAFKA or OTTLA and selects the program. It may change between restarts.
    `binary` and `has_admin_listener` apply to Ottla, and the JVM `flags` and `version` apply to Kafka.
    """

    bootstrap: str
    controller: str

    def __init__(
        self,
        name: str,
        settings: Mapping[str, object] | None = None,
        *,
        id: int = 1,
        directory: Path | None = None,
        static_quorum: bool = False,
        binary: str | Path | None = None,
        has_admin_listener: bool = True,
        flags: Sequence[str] = jdk.FLAGS,
        version: str | None = None,
    ) -> None:
        self.name = name
        super().__init__(settings, directory, static_quorum, id)  # type: ignore[no-untyped-call]
        self.directory.mkdir(exist_ok=True)
        self.binary, self.has_admin_listener = binary, has_admin_listener
        self.flags, self.version = flags, version
        self.variables: Settings = {}
        self.bootstrap, self.controller, self.admin = (f"127.0.0.1:{port}" for port in nodes.free_ports(3))
        self.ready_file = self.directory / "ready"

    def java(self, *arguments: str | Path) -> list[str]:
        """Returns the command that runs a class from Kafka's jars."""
        return [*jdk.with_kafka(log_level="info", flags=self.flags, version=self.version), *map(str, arguments)]

    def ottla(self) -> str:
        return str(self.binary or nodes.ottla_binary())

    def prepare(self) -> None:
        self.properties = self.write_properties(self.bootstrap, self.controller)
        if self.name == OTTLA and not (self.voters or self.format):
            self.format_single(self.ottla())
        elif not (self.data / "meta.properties").exists():
            program = self.java("kafka.tools.StorageTool") if self.name == KAFKA else [self.ottla()]
            options = self.format or self.initial_voters()
            cache.command([*program, "format", "-t", nodes.CLUSTER_ID, "-c", self.properties, *options])

    def launch(self) -> None:
        command: Sequence[object]
        if self.name == KAFKA:
            command = self.java("kafka.Kafka", self.properties)
        else:
            admin = ["--admin-listener", self.admin] if self.has_admin_listener else []
            command = [self.ottla(), self.properties, "--ready-file", self.ready_file, *admin]
            command += ["--strict"] if self.strict else []
        inherited = {name: value for name, value in os.environ.items() if not NOT_INHERITED.fullmatch(name)}
        self.run(command, inherited | self.variables)

    def run(self, command: Sequence[object], environment: Settings) -> None:
        """Launches the command. If it is not given the ready file, readiness is detected from the log."""
        self.log_from = self.log.stat().st_size if self.log.exists() else 0
        self.ready_file.unlink(missing_ok=True)
        self.has_ready_file = self.ready_file in command
        self.spawn(command, environment)

    def serves(self) -> bool:
        return self.ready_file.exists() if self.has_ready_file else "Kafka Server started" in self.logged()

    def logged(self) -> str:
        """Returns the log since the last startup."""
        return str(self.log.read_bytes()[self.log_from :].decode(errors="replace"))

    def lines(self, pattern: str) -> list[str]:
        """Returns the matching log lines, including those from before a restart."""
        text = self.log.read_text(errors="replace") if self.log.exists() else ""
        return [line for line in text.splitlines() if re.search(pattern, line)]

    def store_warnings(self) -> list[str]:
        return self.lines(r"(?i)\] WARN .*remote storage")

    def segments(self, topic: str) -> list[int]:
        """The base offsets of the local segments of partition 0."""
        with contextlib.suppress(FileNotFoundError):
            return sorted(int(name[:20]) for name in os.listdir(self.data / f"{topic}-0") if name.endswith(".log"))
        return []

    def local_start(self, topic: str) -> int:
        return min(self.segments(topic), default=-1)

    def epochs(self, topic: str) -> list[str]:
        """Each leader epoch with its first offset."""
        return (self.data / f"{topic}-0" / "leader-epoch-checkpoint").read_text().rstrip().splitlines()[2:]

    def get(self, path: str) -> tuple[int, str]:
        """Sends a GET request to Ottla's admin listener."""
        with contextlib.closing(http.client.HTTPConnection(self.admin, timeout=TIMEOUT_SECONDS)) as connection:
            connection.request("GET", path)
            response = connection.getresponse()
            return response.status, response.read().decode()

    def metric(self, series: str) -> float | None:
        found = re.search(rf"(?m)^{re.escape(series)} (\S+)$", self.get("/metrics")[1])
        return float(found[1]) if found else None

    def topic_metric(self, name: str, topic: str) -> float:
        """Returns a series of BrokerTopicMetrics, or 0 if it is absent."""
        return self.metric(f'kafka_server_brokertopicmetrics_{name}{{topic="{topic}"}}') or 0


class Cluster(nodes.Cluster):
    """Use as a context manager. Each of `brokers` and `controllers` is KAFKA or OTTLA, and ids are counted from 1.

    Without `controllers`, the brokers are the controllers too. `node_options` are passed to each `Node`.
    `disks` maps node ids to the size of a tmpfs for their data, which needs root.
    """

    timeout = Timeout(TIMEOUT_SECONDS, 0.05)
    nodes: list[Node]  # type: ignore[assignment]

    def __init__(
        self,
        brokers: Sequence[str],
        controllers: Sequence[str],
        settings: Settings,
        disks: dict[int, str] | None = None,
        static_quorum: bool = True,
        **node_options: Any,
    ) -> None:
        # The base class gets no nodes, because its nodes cannot change their program.
        super().__init__("nodes", count=0, disks=disks)  # type: ignore[no-untyped-call]
        kinds = enumerate([*brokers, *controllers], 1)
        self.nodes = [
            Node(kind, settings, id=id, directory=self.directory / f"node-{id}", **node_options) for id, kind in kinds
        ]
        self.brokers = self.nodes[: len(brokers)]
        self.controllers = self.nodes[len(brokers) :] or self.nodes
        self.bootstrap = ",".join(str(node.bootstrap) for node in self.brokers)
        for node in self.nodes:
            if controllers:
                node.roles = ("broker",) if node in self.brokers else ("controller",)  # type: ignore[assignment]
            node.voters = ",".join(f"{voter.id}@{voter.controller}" for voter in self.controllers)
            node.static_quorum = static_quorum
            node.properties = node.write_properties(node.bootstrap, node.controller)

    def __exit__(self, kind: type[BaseException] | None, *_: object) -> None:
        super().__exit__(kind)  # type: ignore[no-untyped-call]
        # A failed case keeps its logs, but must leave no mount.
        for id in self.disks:
            if self.node(id).data.is_mount():
                cache.command(["umount", self.node(id).data])

    def node(self, id: int) -> Node:
        return self.nodes[id - 1]

    def start(self, *starting: Node) -> None:
        nodes.together(*(node.prepare for node in starting))
        for node in starting:
            node.launch()
        for node in starting:
            node.wait_until_served(TIMEOUT_SECONDS)

    def wait_until_served(self, seconds: int = TIMEOUT_SECONDS) -> None:
        for node in self.nodes:
            if node.process:
                node.wait_until_served(seconds)

    def running(self) -> list[Node]:
        return [node for node in self.brokers if node.process]

    def check_processes(self) -> None:
        for node in self.nodes:
            if node.process and node.process.poll() is not None:
                raise StepFailed(
                    f"node {node.id} ({node.name}) ended with code {node.process.returncode}:\n{node.tail()}"
                )

    def wait(self, what: str, holds: Callable[[], T | None], shown: Callable[[], object] = str) -> T:
        """Polls until `holds` returns a true value, and returns that value. Fails at once if a node has exited."""

        def watched() -> T | None:
            if not (result := holds()):
                self.check_processes()
            return result

        return self.timeout.until(what, watched, lambda: f"{shown()}{self.tails()}")

    def tails(self) -> str:
        return "".join(f"\nnode {node.id} ({node.name}):\n{node.tail(5)}" for node in self.nodes)


@dataclass
class Case:
    name: str
    target: str
    report: summary.Report

    def check(self, what: str, good: object, why: object = "") -> None:
        self.report.check(f"{self.name}: {what}", good, why)


class CheckedCluster(Cluster):
    """A cluster that checks its logs for errors on exit. With OTTLA_KEEP, a failed case keeps its files."""

    # Matches a panic in Ottla, and Kafka's message for a request or a metadata record that it cannot read.
    alarming = r"panicked|Error parsing request header|Encountered .* fault"

    def __init__(
        self, case: Case, brokers: Sequence[str], controllers: Sequence[str], settings: Settings, **options: Any
    ) -> None:
        super().__init__(brokers, controllers, settings, **options)
        self.case = case
        # Holds the case's clients and tools, which must end before the nodes.
        self.stack = contextlib.ExitStack()

    def __enter__(self) -> Self:
        self.failed_before = len(self.case.report.failed)
        super().__enter__()  # type: ignore[no-untyped-call]
        return self

    def __exit__(self, kind: type[BaseException] | None, *_: object) -> None:
        self.stack.close()
        for node in self.nodes:
            node.kill()
        alarms = [f"node {node.id}: {line}" for node in self.nodes for line in node.lines(self.alarming)]
        self.case.check("no node panics, or gets what it cannot read", not alarms, "\n".join(alarms[:5]))
        self.has_failed = len(self.case.report.failed) > self.failed_before
        if (kind or self.has_failed) and os.environ.get("OTTLA_KEEP"):
            print(f"  kept: {self.directory}", flush=True)
        super().__exit__(kind)


def overrides(settings: Mapping[str, object]) -> list[str]:
    return [f"--override={key}={value}" for key, value in settings.items()]


def http_text(url: str, body: object = None, headers: Settings | None = None) -> str:
    """Sends a GET, or a POST with `body` as JSON, without the user's proxy. An error status raises `HTTPError`."""
    data = None if body is None else json.dumps(body).encode()
    request = urllib.request.Request(url, data, {"Content-Type": "application/json", **(headers or {})})
    with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=TIMEOUT_SECONDS) as reply:
        return str(reply.read().decode())


def same(found: object, wanted: object) -> None:
    assert found == wanted, f"{found!r:.1500} instead of {wanted!r:.1500}"
