"""The fixture of the suite: a cluster with topics and load, the steps of a round, and the checks after them."""

import contextlib
import os
import shutil
import signal
import subprocess
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from random import Random
from typing import Any

from confluent_kafka import KafkaException
from confluent_kafka.admin import AlterConfigOpType, ConfigEntry, ConfigResource, NewTopic

from compat import nodes
from compat.harness import OTTLA, Cluster
from compat.support import segments
from compat.waiting import Timeout

from .faults import AIMED_FAULTS, FAULTS
from .load import LEDGER, NUMBERS, STATE, TIERED, TIMEOUT_SECONDS, Load
from .plan import Step

OFFSETS, TRANSACTIONS, REMOTE_METADATA = "__consumer_offsets", "__transaction_state", "__remote_log_metadata"
DAMAGED = "ottla_damaged_replicas"
CHECKED = "ottla_log_checked_bytes_total"
SEGMENT_BYTES = "internal.segment.bytes"
SETTINGS = {
    "auto.create.topics.enable": "false",
    "auto.leader.rebalance.enable": "false",
    "broker.heartbeat.interval.ms": "500",
    "replica.fetch.backoff.ms": "100",
    "replica.high.watermark.checkpoint.interval.ms": "2000",
    "offsets.topic.num.partitions": "1",
    "transaction.state.log.num.partitions": "1",
    "log.cleaner.backoff.ms": "500",
    "log.cleaner.dedupe.buffer.size": "4000000",
    "log.index.size.max.bytes": "4096",
    "log.index.interval.bytes": "2048",
    "log.initial.task.delay.ms": "100",
}
TIERED_SETTINGS = {
    "rlmm.config.remote.log.metadata.topic.num.partitions": "1",
    "remote.log.manager.task.interval.ms": "500",
    "log.retention.check.interval.ms": "500",
}
# Each broker is the preferred leader of some partitions, and each order of the two others occurs.
ASSIGNMENTS = {NUMBERS: [[1, 2, 3], [2, 1, 3], [3, 2, 1]], LEDGER: [[2, 3, 1]], STATE: [[3, 1, 2]], TIERED: [[1, 3, 2]]}
CONFIGS = {
    STATE: {"cleanup.policy": "compact", "min.cleanable.dirty.ratio": "0.3"},
    TIERED: {"remote.storage.enable": "true", "local.retention.bytes": "24000"},
}


def wait_until_resolved(find_problem: Callable[[], object]) -> None:
    """Waits until `find_problem` returns a false value. A timeout reports the last problem that it returned."""
    problem: object = None

    def is_resolved() -> bool:
        nonlocal problem
        problem = find_problem()
        return not problem

    Timeout(TIMEOUT_SECONDS, 1).until("unresolved:", is_resolved, lambda: problem)


class DamagedCluster:
    def __init__(self, cluster: Cluster, is_tiered: bool) -> None:
        self.cluster = cluster
        self.brokers = cluster.brokers
        self.topics = [NUMBERS, LEDGER, STATE] + [TIERED] * is_tiered
        self.internal_topics = [OFFSETS, TRANSACTIONS] + [REMOTE_METADATA] * is_tiered
        self.load = Load(cluster.bootstrap, [(NUMBERS, index) for index in range(3)] + [(TIERED, 0)] * is_tiered)
        self.draw = Random(0)
        self.history: list[str] = []

    @property
    def partitions(self) -> list[str]:
        topics = self.topics + self.internal_topics
        return [f"{topic}-{index}" for topic in topics for index in range(3 if topic == NUMBERS else 1)]

    def set_up(self) -> None:
        admin, ids = self.load.admin(), [node.id for node in self.brokers]
        wait_until_resolved(
            lambda: len(admin.list_topics(timeout=TIMEOUT_SECONDS).brokers) < len(ids) and "a broker is unknown"
        )
        topics = [
            NewTopic(
                topic,
                len(ASSIGNMENTS[topic]),
                replica_assignment=[[id for id in replicas if id in ids] for replicas in ASSIGNMENTS[topic]],
                config={SEGMENT_BYTES: "8192", **CONFIGS.get(topic, {})},
            )
            for topic in self.topics
        ]
        for created in admin.create_topics(topics, request_timeout=TIMEOUT_SECONDS).values():
            created.result()
        wait_until_resolved(lambda: self.out_of_sync(self.topics))
        self.load.write_numbers()
        self.load.write_transactions()
        wait_until_resolved(self.out_of_sync)
        small = [ConfigEntry(SEGMENT_BYTES, "2048", incremental_operation=AlterConfigOpType.SET)]
        resources = [ConfigResource("topic", topic, incremental_configs=small) for topic in self.internal_topics]
        for altered in admin.incremental_alter_configs(resources, request_timeout=TIMEOUT_SECONDS).values():
            altered.result()

    def play(self, steps: list[Step]) -> None:
        for step in steps:
            self.history.append(f"{time.strftime('%H:%M:%S')} {step}")
            if outcome := getattr(self, step.action)(*step.arguments):
                self.history[-1] += f": {outcome}"

    # The steps.

    def write(self) -> None:
        """Produces more records, and waits until every running broker has them."""
        wait_until_resolved(self.out_of_sync)
        self.load.write_numbers()
        self.load.write_transactions()
        wait_until_resolved(self.out_of_sync)

    def read(self) -> None:
        self.load.read(1.5)

    def rejoin(self) -> None:
        wait_until_resolved(self.out_of_sync)

    def await_check(self, id: int) -> None:
        """Waits until the background check of a newly started node has read its logs."""
        uncompacted = [name for name in self.partitions if name.startswith((NUMBERS, LEDGER))]
        size = sum(path.stat().st_size for name in uncompacted for path in segments.files(self.replica(id, name)))
        wait_until_resolved(
            lambda: (self.cluster.node(id).metric(CHECKED) or 0) < size and f"node {id} has not checked {size} bytes"
        )

    def prefer(self) -> None:
        """Triggers preferred leader elections. Failures are ignored, as a replica may be down or out of sync."""
        if self.has_quorum() and self.cluster.running():
            self.elect("preferred", "--all-topic-partitions")

    def stop(self, id: int) -> None:
        node = self.cluster.node(id)
        has_served = node.serves()
        code, _ = node.stop(TIMEOUT_SECONDS)
        assert code == 0 or not has_served, f"node {id} stopped with exit code {code}"

    def kill(self, *ids: int) -> None:
        """Kills the nodes so that none of them notices another's failure."""
        self.cluster.check_processes()
        for id in ids:
            os.kill(self.cluster.node(id).pid, signal.SIGSTOP)
        for id in ids:
            self.cluster.node(id).kill()

    def start(self, id: int) -> None:
        self.cluster.node(id).prepare()
        self.cluster.node(id).launch()
        if self.has_quorum():
            self.cluster.wait_until_served()

    def snapshot(self, id: int) -> None:
        """Copies the disk of a running node at one moment."""
        node = self.cluster.node(id)
        os.kill(node.pid, signal.SIGSTOP)
        try:
            # waitid returns only after all of the node's threads have stopped.
            os.waitid(os.P_PID, node.pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT)
            shutil.copytree(node.data, node.directory / "copy")
        finally:
            os.kill(node.pid, signal.SIGCONT)

    def back_up(self, id: int) -> None:
        """Copies the disk after a clean stop."""
        node = self.cluster.node(id)
        self.stop(id)
        shutil.copytree(node.data, node.directory / "copy")
        self.start(id)

    def restore(self, id: int) -> None:
        node = self.cluster.node(id)
        shutil.rmtree(node.data)
        (node.directory / "copy").rename(node.data)

    def replace_disk(self, id: int) -> None:
        shutil.rmtree(self.cluster.node(id).data)

    def damage(self, id: int, partition: str, fault: str) -> str:
        replica = self.replica(id, partition)
        return (FAULTS | AIMED_FAULTS)[fault](replica, self.draw) if segments.files(replica) else "it has no records"

    def heal(self) -> None:
        """Waits for unaided recovery, then elects preferred leaders so that clients also read repaired replicas."""
        wait_until_resolved(lambda: self.out_of_sync() or self.failing_probes() or self.replica_problems())
        self.prefer()
        self.load.fence()
        wait_until_resolved(self.load.lacks)
        wait_until_resolved(self.load.check_offsets)
        wait_until_resolved(lambda: self.replica_problems() or self.out_of_sync())
        for node in self.cluster.nodes:
            assert not node.lines("panicked"), f"node {node.id} panicked"

    # Queries for the steps and the cases.

    def replica(self, id: int, partition: str) -> Path:
        return self.cluster.node(id).data / partition

    def has_quorum(self) -> bool:
        voters = self.cluster.controllers
        return 2 * sum(bool(node.process) for node in voters) > len(voters)

    def elect(self, kind: str, *which: str) -> str:
        tool = ["kafka-leader-election", "--bootstrap-server", str(self.cluster.running()[0].bootstrap)]
        done = subprocess.run(
            [nodes.ottla_binary(), *tool, "--election-type", kind, *which],
            capture_output=True,
            text=True,
            timeout=2 * TIMEOUT_SECONDS,
            check=False,
        )
        return done.stdout + done.stderr

    def metadata(self) -> Any:
        return self.load.admin().list_topics(timeout=TIMEOUT_SECONDS).topics

    def out_of_sync(self, topics: list[str] | None = None) -> str:
        """Describes a partition whose ISR differs from the running brokers. Returns "" if there is none."""
        self.cluster.check_processes()
        running = [node.id for node in self.cluster.running()]
        try:
            known = self.metadata()
        except KafkaException as error:
            return str(error)
        for topic in topics or self.topics + self.internal_topics:
            if topic not in known or not known[topic].partitions:
                return f"{topic} is unknown"
            for index, partition in known[topic].partitions.items():
                if sorted(partition.isrs) != running or partition.leader not in running:
                    return f"{topic}-{index} has leader {partition.leader} and ISR {partition.isrs}"
        return ""

    def replica_problems(self) -> str:
        self.cluster.check_processes()
        faults = []
        for partition in self.partitions:
            topic = partition.rpartition("-")[0]
            replicas = [self.replica(node.id, partition) for node in self.brokers]
            try:
                segments.compare(replicas, is_tiered=topic == TIERED)
            except (segments.ReplicaCorrupt, OSError) as error:
                faults.append(str(error))
        return "\n".join(faults)

    def failing_probes(self) -> list[str]:
        answers = {node.id: node.get("/in-sync") for node in self.brokers}
        failing = [f"/in-sync of node {id}: {text}" for id, (status, text) in answers.items() if status != 200]
        return failing + [
            f"node {id} has damaged replicas" for id in answers if self.cluster.node(id).metric(DAMAGED) != 0
        ]

    def failure_report(self) -> str:
        lines = ["The steps:", *self.history]
        for node in self.cluster.nodes:
            warnings = node.lines(" (WARN|ERROR|FATAL) |panicked")[-8:]
            lines += [f"The last warnings in {node.log}:", *(line[:400] for line in warnings)]
        return "\n  ".join(lines)


@contextlib.contextmanager
def staged(
    *, brokers: int = 3, has_controller_apart: bool = False, is_tiered: bool = False
) -> Iterator[DamagedCluster]:
    settings = (
        nodes.CLUSTER_SETTINGS | SETTINGS | ({} if brokers > 1 else {**nodes.SETTINGS, "min.insync.replicas": "1"})
    )
    cluster = Cluster([OTTLA] * brokers, [OTTLA] * has_controller_apart, settings)
    if is_tiered:
        for node in cluster.nodes:
            node.settings |= {**TIERED_SETTINGS, "rsm.config.storage.url": (cluster.directory / "store").as_uri()}
    stage = DamagedCluster(cluster, is_tiered)
    with cluster:
        try:
            stage.set_up()
            yield stage
        except Exception as error:
            error.add_note(stage.failure_report())
            raise
