"""Streams, Connect and MirrorMaker of Apache Kafka on the broker under test (compat-tests/frameworks/Frameworks.java checks
what they leave in it). Then each crashes in its exactly-once mode, and so do Spring and Flink (compat-tests/frameworks/exactly-once).
"""

import json
import os
import re
import subprocess
import tempfile
import time
import urllib.error
import urllib.request
from collections.abc import Callable
from pathlib import Path

from . import cache, jdk, nodes, summary

JAVA = ["java", *jdk.FLAGS, "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn"]
FOLDER = cache.COMPAT / "frameworks"
FULL = os.environ.get("OTTLA_FRAMEWORKS") == "full"
# A transaction whose producer never comes back is aborted within a second of its time-out, not within ten.
SETTINGS = {"transaction.abort.timed.out.transaction.cleanup.interval.ms": "1000"}
STREAMS_GROUPS = {"group.streams.num.standby.replicas": "1", "group.streams.initial.rebalance.delay.ms": "500",
                  "group.streams.heartbeat.interval.ms": "500", "group.streams.min.heartbeat.interval.ms": "500",
                  "group.streams.session.timeout.ms": "6000", "group.streams.min.session.timeout.ms": "6000"}
Parts = dict[str, Callable[[], None]]


def jars() -> Path:
    return cache.maven_jars("frameworks", FOLDER / "pom.xml")


def connect_jars() -> Path:
    return cache.maven_jars("connect", FOLDER / "connect.pom.xml")


def compiled(name: str, libraries: Path, sources: list[Path]) -> Path:
    def compile_to(folder: Path) -> None:
        cache.command([*cache.JAVAC, "-cp", f"{libraries}/*", "-d", folder, *sources])

    return cache.ensure(f"{name}-classes", [libraries.name, *sources], compile_to)


def classes() -> Path:
    return compiled("frameworks", jars(), [*sorted(FOLDER.glob("*.java")), *sorted(FOLDER.glob("exactly-once/*.java"))])


def streams_jars() -> str:
    """A class path that begins with Kafka's jars, so that the class archive applies."""
    return f"{cache.classpath()}:{jars()}/*"


def application(name: str) -> str:
    """The class path of the application in a folder of exactly-once, with the jars of its own pom.xml."""
    folder = FOLDER / "exactly-once" / name
    libraries = cache.maven_jars(name, folder / "pom.xml")
    return f"{compiled(name, libraries, sorted(folder.glob('*.java')))}:{libraries}/*"


def java(report, prefix, *args, directory=None, seconds=480, main="Frameworks"):
    """Runs a main class; each of its lines is a case. What it unpacks (RocksDB's library) goes to `directory`."""
    temporary = tempfile.gettempdir() if directory is None else directory
    done = subprocess.run([*jdk.with_kafka(classes(), jars() / "*", log_level="warn"), f"-Djava.io.tmpdir={temporary}",
                           main, *map(str, args)], stdin=subprocess.DEVNULL,
                          capture_output=True, check=False, text=True, timeout=seconds)
    for line in done.stdout.splitlines():
        name, found, why = line.partition(" fail ")
        report.check(prefix + (name if found else line.removesuffix(" ok")), not found, why)
    report.check(f"{prefix}{args[0]} runs to its end", done.returncode == 0, done.stderr[-8000:])


class Process:
    """A Java process of Connect's or MirrorMaker's, with its log in a file. Use as a context manager; SIGTERM ends it."""

    def __init__(self, directory, main, properties):
        file = directory / f"{main.rpartition('.')[2]}.properties"
        file.write_text("".join(f"{key}={value}\n" for key, value in properties.items()))
        self.args, self.log = [*JAVA, "-cp", f"{connect_jars()}/*", main, str(file)], file.with_suffix(".log")

    def __enter__(self):
        with open(self.log, "ab") as log:
            self.process = subprocess.Popen(self.args, stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True)
        return self

    def __exit__(self, *_):
        self.process.terminate()
        try:
            self.process.wait(30)
        except subprocess.TimeoutExpired:
            self.process.kill()
            self.process.wait()

    def tail(self):
        return "\n".join(self.log.read_text(errors="replace").splitlines()[-25:])


def until(report, case, condition, seconds=60, tail=lambda: ""):
    """A case: `condition` comes true. It says what is the matter by raising, or returning something false."""
    deadline, last = time.monotonic() + seconds, None
    while time.monotonic() < deadline:
        try:
            if condition():
                return report.check(case, True)
            last = "not yet"
        except (OSError, AssertionError, urllib.error.URLError) as error:
            last = error
        time.sleep(0.1)
    return report.check(case, False, f"{last}\n{tail()}")


def connect(report, node, directory):
    [port] = nodes.free_ports(1)
    properties = {
        "bootstrap.servers": node.bootstrap, "group.id": "connect-cluster", "listeners": f"http://127.0.0.1:{port}",
        "key.converter": "org.apache.kafka.connect.storage.StringConverter", "value.converter": "org.apache.kafka.connect.storage.StringConverter",
        "config.storage.topic": "connect-configs", "offset.storage.topic": "connect-offsets", "status.storage.topic": "connect-status",
        "config.storage.replication.factor": 1, "offset.storage.replication.factor": 1, "status.storage.replication.factor": 1,
        "offset.flush.interval.ms": 500, "scheduled.rebalance.max.delay.ms": 0, "plugin.discovery": "service_load",
        "consumer.auto.offset.reset": "earliest", "offset.storage.partitions": 5,
    }
    source, sink = directory / "source.txt", directory / "sink.txt"
    lines = [f"line {i}" for i in range(1500)]

    def rest(method, path, body=None):
        request = urllib.request.Request(f"http://127.0.0.1:{port}{path}", method=method, headers={"Content-Type": "application/json"},
                                         data=None if body is None else json.dumps(body).encode())
        with urllib.request.urlopen(request, timeout=30) as answer:
            text = answer.read()
            return json.loads(text) if text else None

    def runs(name):
        status = rest("GET", f"/connectors/{name}/status")
        states = [status["connector"]["state"], *(task["state"] for task in status["tasks"])]
        assert "FAILED" not in states, status
        return states == ["RUNNING", "RUNNING"]

    def stored():
        return [entry["offset"]["position"] for entry in rest("GET", "/connectors/from-file/offsets")["offsets"]]

    def sunk(count):
        return sink.read_text().splitlines() == lines[:count]

    source.write_text("".join(f"{line}\n" for line in lines[:1000]))
    worker = Process(directory, "org.apache.kafka.connect.cli.ConnectDistributed", properties)
    with worker:
        if not until(report, "connect: a worker joins its group", lambda: rest("GET", "/connectors") == [], tail=worker.tail):
            return
        rest("PUT", "/connectors/from-file/config", {"connector.class": "FileStreamSource", "tasks.max": "1", "file": str(source), "topic": "connect-lines"})
        rest("PUT", "/connectors/to-file/config", {"connector.class": "FileStreamSink", "tasks.max": "1", "file": str(sink), "topics": "connect-lines"})
        for name in ("from-file", "to-file"):
            until(report, f"connect: {name} runs", lambda: runs(name), tail=worker.tail)
        until(report, "connect: every line comes through, once, in order", lambda: sunk(1000), tail=worker.tail)
        until(report, "connect: the source's offsets are stored", lambda: stored() == [source.stat().st_size], tail=worker.tail)
    source.write_text("".join(f"{line}\n" for line in lines))
    with worker:
        until(report, "connect: a worker that starts anew finds its connectors", lambda: set(rest("GET", "/connectors")) == {"from-file", "to-file"}, tail=worker.tail)
        until(report, "connect: and goes on where it was", lambda: sunk(1500), tail=worker.tail)
        rest("PUT", "/connectors/to-file/stop")
        until(report, "connect: a sink is stopped", lambda: rest("GET", "/connectors/to-file/status")["connector"]["state"] == "STOPPED")
        until(report, "connect: the offsets of its group are deleted",
              lambda: "successfully" in rest("DELETE", "/connectors/to-file/offsets")["message"], seconds=20)
        report.check("connect: and none is left", rest("GET", "/connectors/to-file/offsets") == {"offsets": []}, "some are")
        rest("DELETE", "/connectors/from-file")
        until(report, "connect: a connector is deleted", lambda: rest("GET", "/connectors") == ["to-file"])


def mirror(report, node, other, directory):
    """Both ways between the broker under test, `a`, and Apache Kafka, `b`."""
    for one in (node, other):
        java(report, f"mirror, {one.name}: ", "fill", one.bootstrap)
    properties = {
        "clusters": "a,b", "a.bootstrap.servers": node.bootstrap, "b.bootstrap.servers": other.bootstrap,
        "a->b.enabled": "true", "b->a.enabled": "true", "topics": "mm-topic", "groups": "mm-group", "replication.factor": 1,
        "checkpoints.topic.replication.factor": 1, "heartbeats.topic.replication.factor": 1, "offset-syncs.topic.replication.factor": 1,
        "config.storage.replication.factor": 1, "offset.storage.replication.factor": 1, "status.storage.replication.factor": 1,
        "sync.group.offsets.enabled": "true", "sync.group.offsets.interval.seconds": 1, "emit.checkpoints.interval.seconds": 1,
        "refresh.topics.interval.seconds": 2, "refresh.groups.interval.seconds": 2, "emit.heartbeats.interval.seconds": 1,
        "sync.topic.configs.interval.seconds": 2, "offset.lag.max": 0, "tasks.max": 1, "scheduled.rebalance.max.delay.ms": 0,
        "plugin.discovery": "service_load", "offset.storage.partitions": 2, "status.storage.partitions": 2,
    }
    with Process(directory, "org.apache.kafka.connect.mirror.MirrorMaker", properties) as maker:
        java(report, "mirror, into Apache Kafka: ", "mirrored", other.bootstrap, "a")
        java(report, "mirror, from Apache Kafka: ", "mirrored", node.bootstrap, "b")
        if report.failed:
            print(maker.tail())


def exactly_once(report: summary.Report, directory: Path, framework: str, libraries: str, source: nodes.Node, sink: nodes.Node) -> None:
    title = framework if source is sink else f"{framework} from {source.name} to {sink.name}"
    java(report, f"{title}, exactly once: ", framework, f"{libraries}:{classes()}", source.bootstrap, sink.bootstrap, *nodes.free_ports(1),
         directory=tempfile.mkdtemp(dir=directory), seconds=900, main="ExactlyOnce")


def parts(report: summary.Report, target: str, node: nodes.Node, directory: Path) -> tuple[Parts, Parts]:
    """Those of the gate, and those that full size adds."""
    def mirror_plainly() -> None:
        with nodes.Kafka({"offsets.topic.num.partitions": "1"}) as other:
            mirror(report, node, other, directory)

    def mirror_exactly_once() -> None:
        with nodes.Kafka() as other:
            for source, sink in ((node, other), (other, node)):
                exactly_once(report, directory, "mirror", f"{connect_jars()}/*", source, sink)

    def on_node(framework: str, libraries: str) -> None:
        exactly_once(report, directory, framework, libraries, node, node)

    # The applications are those of the classic protocol, with the same topics. So they have a node of their own.
    def streams_group() -> None:
        with nodes.node(target, settings=SETTINGS | STREAMS_GROUPS) as own:
            java(report, "streams group: ", "streams-group", own.bootstrap, directory / "group-state", directory=directory)

    def streams_group_exactly_once() -> None:
        with nodes.node(target, settings=SETTINGS | STREAMS_GROUPS) as own:
            exactly_once(report, directory, "streams-group", streams_jars(), own, own)

    return {
        "streams": lambda: java(report, "", "streams", node.bootstrap, directory / "state", directory=directory),
        "streams-group": streams_group,
        "connect": lambda: connect(report, node, directory),
        "mirror": mirror_plainly,
        "streams-exactly-once": lambda: on_node("streams", streams_jars()),
    }, {
        "streams-group-exactly-once": streams_group_exactly_once,
        "connect-exactly-once": lambda: on_node("connect", f"{connect_jars()}/*"),
        "mirror-exactly-once": mirror_exactly_once,
        "spring-exactly-once": lambda: on_node("spring", application("spring")),
        "flink-exactly-once": lambda: on_node("flink", application("flink")),
    }


def main(target: str, only: str = "") -> int:
    report = summary.Report("frameworks")
    with (tempfile.TemporaryDirectory(prefix="ottla-frameworks-", ignore_cleanup_errors=True) as directory,
          nodes.node(target, settings=SETTINGS) as node):
        gate, full = parts(report, target, node, Path(directory))
        for name, part in (gate | full if FULL or only else gate).items():
            if re.search(only, name):
                begin = time.monotonic()
                part()
                print(f"  {name}: {time.monotonic() - begin:.1f} s", flush=True)
    return report.close()
