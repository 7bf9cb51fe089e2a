"""Kafka's console tools in one warm JVM (compat-tests/tools/ToolRunner.java): a run takes milliseconds, not seconds.

Runs are answered in the order in which they end, so several may be under way at once (a consumer that stays in
its group while another tool describes the group).
"""

import json
import os
import re
import subprocess
import threading
from concurrent.futures import Future
from concurrent.futures import TimeoutError as RunTimeout
from dataclasses import dataclass
from pathlib import Path

from . import cache, jdk

CLASSES = {
    "kafka-acls": "org.apache.kafka.tools.AclCommand",
    "kafka-broker-api-versions": "org.apache.kafka.tools.BrokerApiVersionsCommand",
    "kafka-client-metrics": "org.apache.kafka.tools.ClientMetricsCommand",
    "kafka-cluster": "org.apache.kafka.tools.ClusterTool",
    "kafka-configs": "org.apache.kafka.tools.ConfigCommand",
    "kafka-console-consumer": "org.apache.kafka.tools.consumer.ConsoleConsumer",
    "kafka-console-producer": "org.apache.kafka.tools.ConsoleProducer",
    "kafka-console-share-consumer": "org.apache.kafka.tools.consumer.ConsoleShareConsumer",
    "kafka-consumer-groups": "org.apache.kafka.tools.consumer.group.ConsumerGroupCommand",
    "kafka-consumer-perf-test": "org.apache.kafka.tools.ConsumerPerformance",
    "kafka-delete-records": "org.apache.kafka.tools.DeleteRecordsCommand",
    "kafka-dump-log": "org.apache.kafka.tools.DumpLogSegments",
    "kafka-e2e-latency": "org.apache.kafka.tools.EndToEndLatency",
    "kafka-features": "org.apache.kafka.tools.FeatureCommand",
    "kafka-get-offsets": "org.apache.kafka.tools.GetOffsetShell",
    "kafka-groups": "org.apache.kafka.tools.GroupsCommand",
    "kafka-leader-election": "org.apache.kafka.tools.LeaderElectionCommand",
    "kafka-log-dirs": "org.apache.kafka.tools.LogDirsCommand",
    "kafka-metadata-quorum": "org.apache.kafka.tools.MetadataQuorumCommand",
    "kafka-metadata-shell": "org.apache.kafka.shell.MetadataShell",
    "kafka-producer-perf-test": "org.apache.kafka.tools.ProducerPerformance",
    "kafka-reassign-partitions": "org.apache.kafka.tools.reassign.ReassignPartitionsCommand",
    "kafka-replica-verification": "org.apache.kafka.tools.ReplicaVerificationTool",
    "kafka-share-consumer-perf-test": "org.apache.kafka.tools.ShareConsumerPerformance",
    "kafka-share-groups": "org.apache.kafka.tools.consumer.group.ShareGroupCommand",
    "kafka-storage": "kafka.tools.StorageTool",
    "kafka-streams-application-reset": "org.apache.kafka.tools.StreamsResetter",
    "kafka-streams-groups": "org.apache.kafka.tools.streams.StreamsGroupCommand",
    "kafka-topics": "org.apache.kafka.tools.TopicCommand",
    "kafka-transactions": "org.apache.kafka.tools.TransactionsCommand",
    "kafka-verifiable-consumer": "org.apache.kafka.tools.VerifiableConsumer",
    "kafka-verifiable-producer": "org.apache.kafka.tools.VerifiableProducer",
    "kafka-verifiable-share-consumer": "org.apache.kafka.tools.VerifiableShareConsumer",
}
# No scripts of Kafka's: they bring about what its scripts can only look at.
FIXTURES = {"transact": "Transact", "streams-member": "StreamsMember"}
LATEST_LEVEL, FORMER_LEVEL = "4.4-IV2", "4.3-IV0"
# What `ottla` does itself, with the same arguments.
OWN = {"kafka-storage": {"format", "info", "version-mapping", "feature-dependencies", "random-uuid"}}


@dataclass
class Outcome:
    exit: object  # an exit code, or "timeout"
    out: str
    err: str


def environment() -> dict[str, str]:
    """Variables of the caller's shell that name configuration keys are no part of a test."""
    return {key: value for key, value in os.environ.items() if not key.startswith("KAFKA_")}


def own(command, stdin="", seconds=25) -> Outcome:
    """A command of Ottla's binary."""
    try:
        ran = subprocess.run([str(word) for word in command], input=stdin, capture_output=True, text=True, timeout=seconds, env=environment())
    except subprocess.TimeoutExpired:
        return Outcome("timeout", "", f"no end within {seconds} s")
    return Outcome(ran.returncode, ran.stdout, ran.stderr)


def listing(directory: Path) -> Outcome:
    """Every file of a directory with its size, and what a text says."""
    if not directory.exists():
        return Outcome(1, "", f"{directory} does not exist\n")
    lines = []
    for path in sorted(directory.rglob("*")):
        name = path.relative_to(directory)
        lines.append(f"{name} {path.stat().st_size}" if path.is_file() else f"{name}/")
        if path.name == "meta.properties":
            # The order of the keys depends on the release of Java. Comments sort first.
            lines += [f"  {line}" for line in sorted(path.read_text().splitlines())]
    return Outcome(0, "".join(f"{line}\n" for line in lines), "")


def runner_classes() -> Path:
    return cache.java_classes("tool-runner", [cache.COMPAT / "tools" / f"{name}.java" for name in ("ToolRunner", *FIXTURES.values())])


class ToolJvm:
    # The tools for which Ottla's run instead.
    native: frozenset[str] = frozenset()

    def __init__(self, *flags):
        self.flags = flags
        self.lock = threading.Lock()
        self.process = None

    def __enter__(self):
        self.launch()
        return self

    def __exit__(self, *_):
        self.close()

    def launch(self):
        classes = runner_classes()
        self.pending, self.last_id = {}, 0
        self.process = subprocess.Popen(
            # Constant identity hashes: tools print sets of enums and of options, whose order would be random.
            [*jdk.with_kafka(classes, log_level="warn"), *self.flags, "-XX:+UnlockExperimentalVMOptions",
             "-XX:hashCode=2", "-XX:+DisplayVMOutputToStderr",
             "--add-opens", "java.base/java.lang=ALL-UNNAMED", "ToolRunner"],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True, encoding="utf-8")
        threading.Thread(target=self.read, args=(self.process, self.pending), daemon=True).start()

    def close(self):
        if self.process:
            self.process.kill()
            self.process.wait()
            self.process = None

    @staticmethod
    def read(process, pending):
        for line in process.stdout:
            answer = json.loads(line)
            pending.pop(answer["id"]).set_result(Outcome(answer["exit"], answer["out"], answer["err"]))
        for future in list(pending.values()):
            if not future.done():
                future.set_exception(RuntimeError("the JVM of the tools ended"))

    def send(self, request):
        self.process.stdin.write(json.dumps(request) + "\n")
        self.process.stdin.flush()

    def start(self, tool, args, stdin=""):
        """Begins a run; returns (id, future of its Outcome)."""
        with self.lock:
            self.last_id += 1
            run, future = self.last_id, Future()
            self.pending[run] = future
            self.send({"op": "start", "id": run, "class": (CLASSES | FIXTURES).get(tool, tool), "args": [str(a) for a in args],
                       "stdin": stdin})
        return run, future

    def stop(self, run, until=""):
        """Ends a run as soon as it has printed what matches `until`."""
        with self.lock:
            self.send({"op": "stop", "id": run, "until": until})

    def run(self, tool, args, stdin="", seconds=120) -> Outcome:
        _, future = self.start(tool, args, stdin)
        try:
            return future.result(seconds)
        except RunTimeout:
            # A run that hangs may hold anything: start afresh.
            self.close()
            self.launch()
            return Outcome("timeout", "", "no end")


def metadata_version(jvm: ToolJvm, bootstrap: str) -> str:
    """The name of the cluster's level, as kafka-features prints it; all that it printed if there is none."""
    ran = jvm.run("kafka-features", ["--bootstrap-server", bootstrap, "describe"])
    found = re.search(r"metadata\.version.*FinalizedVersionLevel: (\S+)", ran.out)
    return found[1] if found else ran.out + ran.err


def move_up(jvm: ToolJvm, bootstrap: str) -> Outcome:
    """Raises every feature to the level of the reference's release."""
    return jvm.run("kafka-features", ["--bootstrap-server", bootstrap, "upgrade", "--release-version", LATEST_LEVEL])
