"""The brokers that scripts/bench compares, and the JVM that loads them (`bench/Clients.java`)."""

import contextlib
import itertools
import os
import shutil
import signal
import subprocess
import time
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from compat import bench, cache, nodes, waiting
from compat.harness import KAFKA, OTTLA, Cluster, Node
from compat.secured import stores

from .rules import Usage

# The young generation is large enough for a whole round, so the clients' GC pauses do not affect p99 latency.
CLIENT_FLAGS = ["-Xms1500m", "-Xmx1500m", "-Xmn1200m", "-XX:+UseSerialGC", "-XX:+AlwaysPreTouch"]
CLASSES = ["Clients", "Target", "Bulk", "Commits", "Crowd", "Shares", "Steady", "Transactions"]
# These shorten the waits between rounds: for the files of a deleted topic to go, and for a share group's assignment.
SHORT_WAITS = {
    "log.segment.delete.delay.ms": "100",
    "log.initial.task.delay.ms": "100",
    "group.share.heartbeat.interval.ms": "1000",
    "group.share.min.heartbeat.interval.ms": "1000",
    # In Kafka, a transaction that follows another at once waits this long. The default is 20, and the minimum is 1.
    "add.partitions.to.txn.retry.backoff.ms": "1",
}
# The keys and values of `bench/Target.java`.
Target = Mapping[str, object]


@dataclass(frozen=True)
class Setup:
    """Cases with the same setup share their brokers."""

    nodes: int = 1
    # Whether the nodes have SHORT_WAITS. A single node then also has a listener with TLS.
    is_for_bulk: bool = False


class Clients:
    def __init__(self, process: subprocess.Popen[str]) -> None:
        self.process = process
        self.names = itertools.count()

    def ask(self, *words: object) -> list[str]:
        assert self.process.stdin and self.process.stdout
        print(*words, sep="\t", file=self.process.stdin, flush=True)
        answer: str = self.process.stdout.readline()
        if not answer:
            raise SystemExit(f"the clients failed in `{' '.join(map(str, words))}`")
        return answer.rstrip("\n").split("\t")


@dataclass
class Broker:
    """One node or a cluster."""

    name: str
    is_kafka: bool
    members: list[Node]
    clients: Clients
    # The client settings for the plaintext listener and for the TLS listener.
    plain: Target
    tls: Target = field(default_factory=dict)
    # The warm-up loads that have already run, for cases that share a warm-up.
    warmed_for: set[str] = field(default_factory=set)
    perf: subprocess.Popen[bytes] | None = None
    # The last known CPU time of each compiler thread. A thread that has ended still counts in its process's time.
    compiler_seconds: dict[str, float] = field(default_factory=dict)
    # The last interval of `measured`.
    seconds: float = 0
    usage: Usage = field(default_factory=Usage)

    def create(self, partitions: int, **more: object) -> Target:
        name = f"topic-{next(self.clients.names)}"
        topic = {**self.plain, "topic": name, "partitions": partitions, "replicas": len(self.members), **more}
        self.clients.ask("create", *pairs(topic))
        return topic

    @contextlib.contextmanager
    def topic(self, partitions: int, **more: object) -> Iterator[Target]:
        """Provides a topic and waits for its deletion afterwards, so cleanup cannot affect the next measurement."""
        topic = self.create(partitions, **more)
        yield topic
        self.clients.ask("delete", *pairs(topic))
        waiting.until(f"{self.name} deletes a topic", lambda: not self.folders(topic))
        os.sync()

    def folders(self, topic: Target) -> list[Path]:
        return [folder for member in self.members for folder in member.data.glob(f"{topic['topic']}-*")]

    def segments(self, topic: Target) -> list[Path]:
        return [file for folder in self.folders(topic) for file in folder.glob("*.log")]

    @contextlib.contextmanager
    def load(self, java_class: str, target: Target) -> Iterator[Load]:
        load = Load(self, next(self.clients.names))
        self.clients.ask("open", load.name, java_class, *pairs(target))
        yield load
        self.clients.ask("close", load.name)

    def cpu_seconds(self) -> float:
        """Returns the CPU time of all nodes, excluding JIT compiler threads, which are idle in a long-running JVM."""
        for member in self.members if self.is_kafka else []:
            self.compiler_seconds |= compiler_seconds(member.pid)
        return sum(nodes.cpu_seconds(member.pid) for member in self.members) - sum(self.compiler_seconds.values())

    @contextlib.contextmanager
    def measured(self) -> Iterator[None]:
        """Sets `seconds` and `usage` to those of the block."""

        def clocks() -> list[float]:
            broker, clients = self.cpu_seconds(), nodes.cpu_seconds(self.clients.process.pid)
            return [time.monotonic(), broker, sum(self.compiler_seconds.values()), clients, idle_seconds()]

        self.tell_perf(b"enable")
        before = clocks()
        yield
        self.seconds, *spent = (now - then for now, then in zip(clocks(), before, strict=True))
        self.tell_perf(b"disable")
        broker, compiler, clients, idle = (each / self.seconds for each in spent)
        # Some kernels sample idle time at timer ticks, which can miss a paced load. The processes' clocks are exact.
        busy = max(1 - idle, (broker + compiler + clients) / (os.cpu_count() or 1))
        self.usage = Usage(broker, compiler, clients, busy)

    def machine_seconds(self) -> float:
        """Returns the CPU time of the whole machine in the last interval of `measured`."""
        return self.usage.machine_busy * (os.cpu_count() or 1) * self.seconds

    @contextlib.contextmanager
    def profiled(self, file: str) -> Iterator[None]:
        """Profiles only the intervals of `measured`."""
        if not shutil.which("perf"):
            raise SystemExit("--perf needs the program perf (Debian's package linux-perf)")
        pids = ",".join(str(member.pid) for member in self.members)
        command = ["perf", "record", "--quiet", "-g", "--delay=-1", "--control=fd:0,1", "-o", file, "-p", pids]
        with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0) as self.perf:
            try:
                yield
            finally:
                self.perf.send_signal(signal.SIGINT)
                self.perf.wait()
        self.perf = None
        print(f"  wrote {file}", flush=True)

    def tell_perf(self, command: bytes) -> None:
        if self.perf:
            assert self.perf.stdin and self.perf.stdout
            with contextlib.suppress(BrokenPipeError):
                self.perf.stdin.write(command + b"\n")
            if b"ack" not in self.perf.stdout.readline():
                raise SystemExit(f"`perf record` ended early, with exit code {self.perf.wait()}")


@dataclass(frozen=True)
class Load:
    broker: Broker
    name: int

    def ask(self, *words: object) -> list[str]:
        return self.broker.clients.ask("ask", self.name, *words)

    def counted(self, *words: object) -> list[float]:
        """Returns the broker's CPU seconds during the command, followed by the command's result."""
        with self.broker.measured():
            answer = self.ask(*words)
        return [self.broker.usage.broker_cores * self.broker.seconds, *map(float, answer)]


def idle_seconds() -> float:
    """Returns how long the average core has been idle, including waits for the disk."""
    idle, iowait = bench.ticks()[3:5]
    return (idle + iowait) / os.sysconf("SC_CLK_TCK") / (os.cpu_count() or 1)


def compiler_seconds(pid: int) -> dict[str, float]:
    """Returns the CPU time of each compiler thread of a JVM, by thread id."""
    seconds = {}
    for thread in Path(f"/proc/{pid}/task").iterdir():
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            if (thread / "comm").read_text().startswith(("C1 Compiler", "C2 Compiler")):
                seconds[thread.name] = thread_seconds(pid, thread.name)
    return seconds


def thread_seconds(pid: int, thread: str) -> float:
    return int(Path(f"/proc/{pid}/task/{thread}/schedstat").read_text().split()[0]) / 1e9


def pairs(target: Target) -> list[str]:
    return [f"{key}={value}" for key, value in target.items()]


@contextlib.contextmanager
def started_clients() -> Iterator[Clients]:
    classes = cache.java_classes("bench-clients", [cache.COMPAT / "bench" / f"{name}.java" for name in CLASSES])
    quiet = "-Dorg.slf4j.simpleLogger.defaultLogLevel=error"
    command = ["java", *CLIENT_FLAGS, quiet, "-cp", cache.classpath(classes), "Clients"]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
        try:
            yield Clients(process)
        finally:
            process.kill()


@contextlib.contextmanager
def started(name: str, binary: Path | None, setup: Setup, clients: Clients) -> Iterator[Broker]:
    settings = SHORT_WAITS if setup.is_for_bulk else {}
    kind, options = node_options(binary, nodes.CLUSTER_SETTINGS | settings if setup.nodes > 1 else settings)
    running = Cluster([kind] * setup.nodes, [], **options) if setup.nodes > 1 else Node(kind, **options)
    members = running.nodes if isinstance(running, Cluster) else [running]
    tls = add_tls_listener(members[0]) if setup.is_for_bulk and setup.nodes == 1 else {}
    with running:
        try:
            yield Broker(name, not binary, members, clients, {"bootstrap.servers": running.bootstrap}, tls)
        finally:
            # A clean stop would sync thousands of partitions that nobody reads again.
            for member in members:
                member.kill()


def node_options(binary: Path | None, settings: dict[str, str]) -> tuple[str, dict[str, Any]]:
    """Returns the implementation and keyword arguments for a node or cluster. No binary means Apache Kafka."""
    if binary:
        return OTTLA, {"binary": binary, "has_admin_listener": False, "settings": settings}
    return KAFKA, {"flags": nodes.START_SCRIPT_FLAGS, "settings": settings | bench.KAFKA_SOCKET_BUFFERS}


def add_tls_listener(node: Node) -> Target:
    """Returns the settings of a client with TLS. Protocol and cipher are left to the defaults of both ends."""
    plain, tls, controller = (f"127.0.0.1:{port}" for port in nodes.free_ports(3))
    node.settings |= stores.usual().of_broker()
    node.settings["listeners"] = f"PLAINTEXT://{plain},SSL://{tls},CONTROLLER://{controller}"
    node.settings["listener.security.protocol.map"] = "PLAINTEXT:PLAINTEXT,SSL:SSL,CONTROLLER:PLAINTEXT"
    node.bootstrap, node.controller = plain, controller
    return {"bootstrap.servers": tls, "security.protocol": "SSL", **stores.usual().of_client()}
