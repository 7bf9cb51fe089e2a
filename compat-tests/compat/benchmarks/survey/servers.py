"""The nodes on which the rows run, and their CPU time."""

import contextlib
import re
import resource
import tempfile
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path

from compat import nodes
from compat.benchmarks import brokers
from compat.harness import Cluster, Node, Process
from compat.secured.stage import jaas

from .clients import Connection, Traffic

USER, PASSWORD, MECHANISM = "survey", "survey-secret", "SCRAM-SHA-512"
# Each change of a group computes its assignment at once. Otherwise most heartbeats would skip that work.
SETTINGS = brokers.SHORT_WAITS | {
    "group.consumer.assignment.interval.ms": "0",
    "group.share.assignment.interval.ms": "0",
    "group.streams.assignment.interval.ms": "0",
    "group.streams.initial.rebalance.delay.ms": "0",
}
# The list of compiler threads is read only once, so the JVM must not add any.
FIXED_COMPILERS = "-XX:-UseDynamicNumberOfCompilerThreads"


@dataclass
class Server:
    """Either `members` that run from a server.properties, or one `ottla` command line."""

    members: list[Node] = field(default_factory=list)
    command: Process | None = None
    # The nodes that `ottla cluster` has started.
    child_pids: list[int] = field(default_factory=list)
    # The ids of the JIT compiler threads, by process.
    compilers: dict[int, list[str]] = field(default_factory=dict)
    sasl_address: str = ""
    registry_url: str = ""
    # What rows have created for each other, by its name and size.
    fixtures: dict[tuple[str, int], object] = field(default_factory=dict)
    traffic: Traffic = field(default_factory=Traffic)

    @property
    def process(self) -> Process:
        assert self.command
        return self.command

    @property
    def address(self) -> str:
        return self.command.bootstrap if self.command else self.members[0].bootstrap

    def connect(self, address: str = "") -> contextlib.closing[Connection]:
        return contextlib.closing(Connection(address or self.address, self.traffic))

    def cpu_seconds(self) -> float:
        """Excludes JIT compilers. Includes the processes that have ended, such as a tool or a stopped node."""
        pids = [member.pid for member in self.members] + self.child_pids
        if self.command and self.command.running:
            pids.append(self.command.running.pid)
        ended = resource.getrusage(resource.RUSAGE_CHILDREN)
        while True:
            compiled, total = self.compiler_seconds(), sum(map(nodes.cpu_seconds, pids))
            # A timer tick between the two readings would add milliseconds of a compiler to only one of them.
            if self.compiler_seconds() == compiled:
                return total - compiled + ended.ru_utime + ended.ru_stime

    def compiler_seconds(self) -> float:
        return sum(brokers.thread_seconds(pid, id) for pid, threads in self.compilers.items() for id in threads)


@dataclass(frozen=True)
class Setup:
    # Takes Ottla's binary, or None for Apache Kafka.
    started: Callable[[Path | None], contextlib.AbstractContextManager[Server]]
    # Kafka cannot run these rows. Ottla starts quickly and needs no warm-up, so each of them gets a new server.
    is_ottla_only: bool = False


@contextlib.contextmanager
def from_properties(binary: Path | None, count: int = 1, is_secured: bool = False) -> Iterator[Server]:
    kind, options = brokers.node_options(binary, SETTINGS | (nodes.CLUSTER_SETTINGS if count > 1 else {}))
    if not binary:
        options["flags"] = [*options["flags"], FIXED_COMPILERS]
    running = Cluster([kind] * count, [], **options) if count > 1 else Node(kind, **options)
    server = Server(running.nodes if isinstance(running, Cluster) else [running])
    if is_secured:
        secure(server)
    with running:
        server.compilers = {member.pid: list(brokers.compiler_seconds(member.pid)) for member in server.members}
        try:
            yield server
        finally:
            for member in server.members:
                member.kill()


def secure(server: Server) -> None:
    """Adds an authorizer, a SCRAM listener, delegation tokens, a second log directory and Ottla's registry."""
    (node,) = server.members
    server.sasl_address, registry = (f"127.0.0.1:{port}" for port in nodes.free_ports(2))
    server.registry_url, node.variables["OTTLA_SCHEMA_REGISTRY"] = f"http://{registry}", registry
    node.settings |= {
        "listeners": f"PLAINTEXT://{node.bootstrap},SASL://{server.sasl_address},CONTROLLER://{node.controller}",
        "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,SASL:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
        "sasl.enabled.mechanisms": MECHANISM,
        f"listener.name.sasl.{MECHANISM.lower()}.sasl.jaas.config": jaas(MECHANISM),
        "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "super.users": "User:ANONYMOUS",
        "allow.everyone.if.no.acl.found": "true",
        "delegation.token.secret.key": PASSWORD,
        "log.dirs": "$DATA,$DATA-2",
    }


@contextlib.contextmanager
def from_command(words: str, binary: Path | None) -> Iterator[Server]:
    with tempfile.TemporaryDirectory(prefix="ottla-survey-", ignore_cleanup_errors=True) as home:
        process = Process(Path(home), words.split(), {"OTTLA_CLUSTER_DIR": f"{home}/cluster"})
        process.binary = binary
        try:
            server = Server(command=process.start())
            if words.startswith("cluster"):
                server.child_pids = list(map(int, re.findall(r":\d+\s+(\d+)", process.ottla("cluster", "status"))))
                assert server.child_pids, "`ottla cluster status` names no process"
            if "--schema-registry-file" in words:
                server.registry_url = process.file("registry")
            yield server
        finally:
            process.kill()


def ottla(words: str) -> Setup:
    return Setup(partial(from_command, f"{words} --port 0 --stop-with-parent"), is_ottla_only=True)


SINGLE = Setup(from_properties)
SECURED = Setup(partial(from_properties, is_secured=True))
CLUSTER = Setup(partial(from_properties, count=3))
SECURED_OTTLA = Setup(SECURED.started, is_ottla_only=True)
TEMPORARY = ottla("--ephemeral")
PERSISTENT = ottla("")
WITH_HTTP = ottla("--ephemeral --ui --admin-file admin --schema-registry 0 --schema-registry-file registry")
WITH_CONTROLS = ottla("--ephemeral --test-controls --admin-file admin")
CLUSTER_WITH_CONTROLS = ottla("cluster --test-controls --admin-file admin")
