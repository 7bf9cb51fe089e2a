"""Brokers as processes: Apache Kafka 4.4.0 and Ottla, one combined node each or a cluster of them, on free loopback ports or in
network namespaces.

Both are started with the same server.properties (but for ports and directories), so that what differs in a
differential run is the broker and not its configuration. Nothing here waits by sleeping for a guessed time: Kafka
serves when it logs so, Ottla when its ready file exists.
"""

import base64
import contextlib
import fcntl
import functools
import itertools
import os
import random
import re
import shutil
import signal
import socket
import subprocess
import tempfile
import threading
import time
from pathlib import Path

from . import cache, jdk, workspace

# What differs from Kafka's defaults, for both brokers: a single node cannot hold three replicas, and tests do not
# wait three seconds for a second group member that never comes.
SETTINGS = {
    "offsets.topic.replication.factor": "1",
    "transaction.state.log.replication.factor": "1",
    "transaction.state.log.min.isr": "1",
    "share.coordinator.state.topic.replication.factor": "1",
    "share.coordinator.state.topic.min.isr": "1",
    "group.initial.rebalance.delay.ms": "0",
}
# What a cluster has instead of some of these.
CLUSTER_SETTINGS = {
    "default.replication.factor": "3",
    "min.insync.replicas": "2",
    "offsets.topic.replication.factor": "3",
    "offsets.topic.num.partitions": "3",
    "transaction.state.log.replication.factor": "3",
    "transaction.state.log.min.isr": "2",
    "share.coordinator.state.topic.replication.factor": "3",
    "share.coordinator.state.topic.min.isr": "2",
}
# The same cluster for both, so that ids in outputs are equal.
CLUSTER_ID = "b3R0bGEtY29tcGF0LXRlcw"
# Kafka's JVM may start beside the loads of several suites.
START_SECONDS = 180
# bin/kafka-server-start.sh and bin/kafka-run-class.sh of Kafka's distribution.
START_SCRIPT_FLAGS = ["-Xmx1G", "-Xms1G", "-server", "-XX:+UseG1GC", "-XX:MaxGCPauseMillis=20",
                      "-XX:InitiatingHeapOccupancyPercent=35", "-XX:+ExplicitGCInvokesConcurrent",
                      "-Djava.awt.headless=true"]


# File locks do not exclude the threads of one process, and threads that miss the cache together each get a set of their own.
PORT_CLAIMS_LOCK = threading.Lock()


@functools.cache
def port_claims() -> tuple[int, set[int]]:
    """A file in which each process locks a byte for each port that it has drawn, and the ports of this one."""
    return os.open(cache.directory() / "ports.lock", os.O_WRONLY | os.O_CREAT), set()


def claim(port: int) -> bool:
    """Until this process ends. A port is free for seconds while its node starts or is down, and suites run side by side."""
    with PORT_CLAIMS_LOCK:
        file, own = port_claims()
        if port in own:
            return False
        own.add(port)
    try:
        fcntl.lockf(file, fcntl.LOCK_EX | fcntl.LOCK_NB, 1, port)
        with socket.socket() as s:
            # With SO_REUSEADDR this would succeed on a port that `ottla cluster` has reserved.
            s.bind(("127.0.0.1", port))
    except OSError:
        return False
    return True


def free_ports(count: int) -> list[int]:
    """Ports that nobody uses, outside those that the kernel gives away: while a broker is down between two starts, a client that tries
    its port again and again would sooner or later be given that very port, connect to itself, and keep the broker from it.

    Those above come first, because `ottla cluster` draws from those below and does not see the claims."""
    try:
        first, last = map(int, Path("/proc/sys/net/ipv4/ip_local_port_range").read_text().split())
    except OSError:
        first, last = 49_152, 65_535  # IANA's range, which macOS uses
    ports = range(10_000, max(first, 20_000))
    drawn = (random.choice(span) for span in (range(last + 1, 65_500), ports) for _ in span)
    found = list(itertools.islice(filter(claim, drawn), count))
    if len(found) < count:
        raise RuntimeError(f"no port is left from {ports.start} to {ports.stop}")
    return found


def cpu_seconds(pid: int) -> float:
    """User and system time of a process so far, threads that have ended included."""
    # Its CPU clock (clock_getcpuclockid(3)). /proc has the same in ticks of 10 ms, which are charged to whoever runs at the tick.
    return time.clock_gettime(~pid << 3 | 2)


def with_directory_id(voter):
    """id@host:port with an id for its directory, the same in every cluster."""
    id = int(voter.partition("@")[0])
    return f"{voter}:{base64.urlsafe_b64encode(b'directory-of-%03d' % id).decode().rstrip('=')}"


class Node:
    """A broker process with a directory of its own. Use as a context manager; `bootstrap` is its address."""

    name = "?"
    # Whether an Ottla node starts with --strict.
    strict = False

    def __init__(self, settings=None, directory=None, static_quorum=False, id=1):
        self.static_quorum = static_quorum
        self.id = id
        # Of a cluster's node: what it is, controller.quorum.voters, and the words before a command that run it on the node's host.
        self.roles, self.voters, self.host = ("broker", "controller"), None, []
        # What `format` is told of the voters; by default that there is this one.
        self.format = None
        self.settings = dict(settings or {})
        self.owns_directory = directory is None
        self.directory = Path(directory or tempfile.mkdtemp(prefix=f"ottla-compat-{self.name}-"))
        self.data = self.directory / "data"
        self.log = self.directory / "node.log"
        self.process = None
        self.bootstrap = self.controller = None

    def __enter__(self):
        self.start()
        return self

    def __exit__(self, kind, *_):
        self.stop()
        if self.owns_directory and not (kind and os.environ.get("OTTLA_KEEP")):
            shutil.rmtree(self.directory, ignore_errors=True)

    def write_properties(self, broker, controller):
        properties = self.directory / "server.properties"
        voters = self.voters or f"{self.id}@{controller}"
        quorum = ({"controller.quorum.voters": voters} if self.static_quorum
                  else {"controller.quorum.bootstrap.servers": re.sub(r"\d+@", "", voters)})
        listeners = {"broker": f"PLAINTEXT://{broker}", "controller": f"CONTROLLER://{controller}"}
        lines = {"process.roles": ",".join(self.roles), "node.id": str(self.id),
                 "listeners": ",".join(listeners[role] for role in self.roles),
                 **quorum,
                 "log.dirs": str(self.data), "controller.listener.names": "CONTROLLER",
                 "listener.security.protocol.map": "CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT",
                 **SETTINGS, **self.settings}
        # $BROKER in a setting is the address of the broker's listener, $DATA the usual log directory.
        text = "".join(f"{key}={value}\n" for key, value in lines.items())
        properties.write_text(text.replace("$BROKER", broker).replace("$DATA", str(self.data)))
        return properties

    def initial_voters(self):
        """Options of `format` that say who they are, where a controller's configuration does not."""
        if self.static_quorum or "controller" not in self.roles:
            return []
        return ["--initial-controllers", ",".join(map(with_directory_id, self.voters.split(",")))] if self.voters else ["--standalone"]

    def format_single(self, ottla: str | Path) -> None:
        """Formats a new single node as a cluster with its own id. If that fails, the node reports the same cause when it starts."""
        if not any(self.directory.glob("*/meta.properties")):
            id = base64.urlsafe_b64encode(b"o" + os.urandom(15)).decode().rstrip("=")
            subprocess.run([ottla, "format", "-t", id, "-c", self.directory / "server.properties", *self.initial_voters()], capture_output=True)

    def prepare(self) -> None:
        """Addresses, properties and directory, unless they are there."""
        raise NotImplementedError

    def start(self, seconds=START_SECONDS):
        self.prepare()
        self.launch()
        self.wait_until_served(seconds)

    @contextlib.contextmanager
    def directory_only(self):
        """For a caller that starts the node itself: it is stopped and its directory removed at the end."""
        try:
            yield self
        finally:
            self.__exit__(None)

    def spawn(self, args, env=None):
        with open(self.log, "ab") as log:
            self.process = subprocess.Popen([*self.host, *map(str, args)], stdin=subprocess.DEVNULL, stdout=log,
                                            stderr=subprocess.STDOUT, env=env, start_new_session=True)

    def wait_until_served(self, seconds=START_SECONDS):
        deadline = time.monotonic() + seconds
        while not self.serves():
            if self.process.poll() is not None:
                raise RuntimeError(f"{self.name} ended with code {self.process.returncode}:\n{self.tail()}")
            if time.monotonic() > deadline:
                self.kill()
                raise RuntimeError(f"{self.name} did not serve within {seconds} s:\n{self.tail()}")
            time.sleep(0.01)

    def tail(self, lines=25):
        return "\n".join(self.log.read_text(errors="replace").splitlines()[-lines:]) if self.log.exists() else ""

    @property
    def pid(self):
        return self.process.pid

    def stop(self, seconds=60):
        """SIGTERM; returns the exit code and how long it took."""
        if self.process is None:
            return None, 0.0
        begin = time.monotonic()
        if self.process.poll() is None:
            self.process.send_signal(signal.SIGTERM)
            try:
                self.process.wait(seconds)
            except subprocess.TimeoutExpired:
                self.kill()
                raise RuntimeError(f"{self.name} did not stop within {seconds} s of SIGTERM:\n{self.tail()}")
        code, self.process = self.process.returncode, None
        return code, time.monotonic() - begin

    def kill(self):
        """SIGKILL: what a crash does."""
        if self.process is not None:
            self.process.kill()
            self.process.wait()
            self.process = None

    def cpu_seconds(self):
        return cpu_seconds(self.pid)

    def resident_bytes(self):
        for line in Path(f"/proc/{self.pid}/status").read_text().splitlines():
            if line.startswith("VmRSS:"):
                return int(line.split()[1]) * 1024
        raise RuntimeError("no VmRSS")


class Kafka(Node):
    name = "kafka"

    def __init__(self, settings=None, directory=None, flags=None, static_quorum=False, id=1, version: str | None = None):
        super().__init__(settings, directory, static_quorum, id)
        self.flags = flags or jdk.FLAGS
        self.version = version

    def adopt(self, node):
        """Serves the directory of a stopped node, under its addresses."""
        self.bootstrap, self.controller = node.bootstrap, node.controller
        self.properties = self.write_properties(self.bootstrap, self.controller)

    def java(self, *args):
        return [*jdk.with_kafka(log_level="info", flags=self.flags, version=self.version), *args]

    def prepare(self):
        # Ports are drawn once: a restart must find the voter where the quorum says it is.
        if self.bootstrap is None:
            self.bootstrap, self.controller = (f"127.0.0.1:{port}" for port in free_ports(2))
            self.properties = self.write_properties(self.bootstrap, self.controller)
        if not (self.data / "meta.properties").exists():
            cache.command(self.java("kafka.tools.StorageTool", "format", "-t", CLUSTER_ID, "-c", self.properties,
                                    *(self.format or self.initial_voters())))

    def launch(self):
        self.log_from = self.log.stat().st_size if self.log.exists() else 0
        self.spawn(self.java("kafka.Kafka", self.properties))

    def serves(self):
        with open(self.log, "rb") as log:
            log.seek(self.log_from)
            return b"Kafka Server started" in log.read()


class Ottla(Node):
    name = "ottla"

    def __init__(self, settings=None, directory=None, binary=None, static_quorum=False, id=1):
        super().__init__(settings, directory, static_quorum, id)
        self.binary = binary or ottla_binary()

    def prepare(self):
        # Drawn once, for restarts and for a handover to Apache Kafka.
        if self.bootstrap is None:
            self.bootstrap = f"127.0.0.1:{free_ports(1)[0]}"
        if self.controller is None:
            self.controller = f"127.0.0.1:{free_ports(1)[0]}"
        self.properties = self.write_properties(self.bootstrap, self.controller)
        if self.voters or self.format:
            if not (self.data / "meta.properties").exists():
                cache.command([self.binary, "format", "-t", CLUSTER_ID, "-c", self.properties, *(self.format or self.initial_voters())])
        else:
            self.format_single(self.binary)
        self.ready_file = self.directory / "ready"
        self.ready_file.unlink(missing_ok=True)

    def launch(self):
        # Variables like KAFKA_HEAP_OPTS of the caller's shell are no part of a test.
        env = {k: v for k, v in os.environ.items() if not k.startswith("KAFKA_")}
        self.spawn([self.binary, self.properties, "--ready-file", self.ready_file, *(["--strict"] if self.strict else [])], env)

    def announced(self):
        """The address in the ready file, LookupError before there is one."""
        if not self.ready_file.exists():
            raise LookupError("not ready")
        return self.ready_file.read_text().strip()

    def serves(self):
        return self.ready_file.exists()

    def wait_until_served(self, seconds=START_SECONDS):
        super().wait_until_served(seconds)
        self.bootstrap = self.announced()


def ottla_binary() -> Path:
    """$OTTLA_BIN, or the newest binary of this checkout."""
    if os.environ.get("OTTLA_BIN"):
        return Path(os.environ["OTTLA_BIN"]).absolute()
    return workspace.newest_binary()


def node(name: str, **options) -> Node:
    return {"kafka": Kafka, "ottla": Ottla}[name](**options)


class Cluster:
    """Nodes 1 to `count` of one kind (but for those that `kinds` names), each broker and controller. With
    `controllers` these are brokers alone, and so many more nodes are the controllers. Use as a context manager.

    `hosts` (network.Network) has each in a network namespace of its own; without it all are on loopback. `disks` names nodes whose
    data are on a file system of their own, in memory, and its bytes: that needs root."""

    def __init__(self, name, count=3, controllers=0, settings=None, hosts=None, disks=None, kinds=None, static_quorum=True, **options):
        self.disks = disks or {}
        # Whether something was found that ended nothing: for OTTLA_KEEP.
        self.has_failed = False
        self.directory = Path(tempfile.mkdtemp(prefix=f"ottla-compat-{name}-cluster-"))
        ports = [] if hosts else free_ports(2 * (count + controllers))
        self.nodes = []
        for id in range(1, count + controllers + 1):
            directory = self.directory / f"node-{id}"
            directory.mkdir()
            member = node((kinds or {}).get(id, name), settings={**CLUSTER_SETTINGS, **(settings or {})}, directory=directory,
                          static_quorum=static_quorum, id=id, **options)
            if controllers:
                member.roles = ("broker",) if id <= count else ("controller",)
            if hosts:
                member.host = hosts.command(id)
                member.bootstrap, member.controller = f"{hosts.address(id)}:9092", f"{hosts.address(id)}:9093"
            else:
                member.bootstrap, member.controller = (f"127.0.0.1:{ports.pop()}" for _ in range(2))
            self.nodes.append(member)
        for member in self.nodes:
            member.voters = ",".join(f"{other.id}@{other.controller}" for other in self.nodes if "controller" in other.roles)
            member.properties = member.write_properties(member.bootstrap, member.controller)
        self.bootstrap = ",".join(member.bootstrap for member in self.nodes if "broker" in member.roles)

    def __enter__(self):
        try:
            for id, size in self.disks.items():
                self.node(id).data.mkdir()
                cache.command(["mount", "-t", "tmpfs", "-o", f"size={size}", "ottla-compat", self.node(id).data])
            self.prepare()
            self.launch()
            self.wait_until_served()
        except BaseException as error:
            self.__exit__(type(error))
            raise
        return self

    def prepare(self):
        together(*(member.prepare for member in self.nodes))

    def launch(self):
        for member in self.nodes:
            member.launch()

    def wait_until_served(self, seconds=START_SECONDS):
        """None serves before a majority is there."""
        for member in self.nodes:
            member.wait_until_served(seconds)

    @contextlib.contextmanager
    def directory_only(self):
        """For a caller that starts the nodes itself."""
        try:
            yield self
        finally:
            self.__exit__(None)

    def __exit__(self, kind, *_):
        """A test that wants to see a clean stop asks for it: here the nodes are only cleared away."""
        for member in self.nodes:
            member.kill()
        if not ((kind or self.has_failed) and os.environ.get("OTTLA_KEEP")):
            for id in self.disks:
                if os.path.ismount(self.node(id).data):
                    cache.command(["umount", self.node(id).data])
            shutil.rmtree(self.directory, ignore_errors=True)

    def node(self, id):
        return self.nodes[id - 1]

    def cpu_seconds(self):
        return sum(member.cpu_seconds() for member in self.nodes)

    def resident_bytes(self):
        return sum(member.resident_bytes() for member in self.nodes)


def together(*calls):
    """Runs calls side by side, returns their results in order; the first exception is raised after all have ended."""
    results, errors = [None] * len(calls), []

    def work(index, call):
        try:
            results[index] = call()
        except BaseException as error:  # handed to the caller below
            errors.append(error)

    threads = [threading.Thread(target=work, args=(i, c)) for i, c in enumerate(calls)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    if errors:
        raise errors[0]
    return results
