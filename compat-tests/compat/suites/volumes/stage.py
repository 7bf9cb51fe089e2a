"""The fixture of the suite: a cluster, its mounts, and a librdkafka client that remembers what was acknowledged."""

import contextlib
import functools
import itertools
import struct
import subprocess
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator
from pathlib import Path
from typing import Any

from confluent_kafka import OFFSET_BEGINNING, Consumer, ElectionType, KafkaError, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, AlterConfigOpType, ConfigEntry, ConfigResource, NewTopic

from compat import capabilities, jdk, nodes
from compat.harness import KAFKA, Cluster, Node, Settings
from compat.runner import Case
from compat.support.partitions import CLIENT, CONSUMER, REQUEST_SECONDS, Partition, PartitionState, request_metadata
from compat.waiting import StepFailed, Timeout

TIMEOUT = Timeout(60, 0.2)
OFFLINE_DIRECTORIES = "kafka_log_logmanager_offlinelogdirectorycount"
OFFLINE_REPLICAS = "kafka_server_replicamanager_offlinereplicacount"
SETTINGS = {
    "auto.create.topics.enable": "false",
    "auto.leader.rebalance.enable": "false",
    "broker.heartbeat.interval.ms": "500",
    "replica.fetch.backoff.ms": "100",
    "log.cleaner.dedupe.buffer.size": "4000000",
    "log.index.size.max.bytes": "4096",
    "log.segment.delete.delay.ms": "100",
    "offsets.topic.num.partitions": "1",
}
PRODUCER = {"acks": "all", "batch.num.messages": 5, "max.in.flight": 1, "topic.metadata.refresh.interval.ms": 500}
# One write fills two segments of each partition, so it always rolls.
SEGMENT_BYTES, RECORD_BYTES, RECORDS_PER_WRITE = 4096, 200, 40
# Node 1 loses the volume. It leads more than half of the partitions, so each of two directories has a leader.
ASSIGNMENT = [[1, 2, 3], [1, 3, 2], [1, 2, 3], [1, 3, 2], [2, 1, 3], [3, 2, 1]]
# Without these capabilities, file permissions apply to root too.
OVERRIDES = "-dac_override,-dac_read_search"
OBEY_PERMISSIONS = ["setpriv", f"--bounding-set={OVERRIDES}", f"--inh-caps={OVERRIDES}"]


def run(*command: str | Path) -> None:
    if error := capabilities.error_of(*map(str, command)):
        raise StepFailed(f"{' '.join(map(str, command))}: {error}")


def has_exited(node: Node) -> bool:
    return node.process is None or node.process.poll() is not None


class Stage:
    """One node or three, each a broker and a controller. Every topic has a replica on each node."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster, self.node = cluster, cluster.node(1)
        self.home: Path = self.node.directory
        self.client = CLIENT | {"bootstrap.servers": cluster.bootstrap}
        self.acknowledged: dict[Partition, set[bytes]] = defaultdict(set)
        self.topics: set[str] = set()
        self.numbers = itertools.count()
        self.admin: Any = None

    # Directories and nodes.

    def folder(self, name: str) -> Path:
        path = self.home / name
        path.mkdir(parents=True)
        return path

    def disk(self, name: str) -> Path:
        """Returns the root of a new file system."""
        path = self.folder(name)
        run("mount", "-t", "tmpfs", "-o", "mode=755", "ottla-compat", path)
        return path

    def start(self) -> None:
        self.cluster.start(*self.cluster.nodes)
        self.admin = AdminClient(self.client)

    def restart(self) -> None:
        """Starts node 1 without formatting, which would hide a missing meta.properties."""
        self.node.launch()
        self.node.wait_until_served()
        self.admin = AdminClient(self.client)

    def is_down(self) -> bool:
        return all(map(has_exited, self.cluster.nodes))

    def doctor(self) -> subprocess.CompletedProcess[str]:
        command = [self.node.ottla(), "doctor", "--bootstrap-server", self.cluster.bootstrap]
        return subprocess.run(command, capture_output=True, text=True, timeout=5 * TIMEOUT.seconds, check=False)

    def warnings(self) -> str:
        lines = self.node.lines(r"\b(WARN|ERROR|FATAL)\b|panicked")
        shown = lines if len(lines) <= 8 else [*lines[:4], "...", *lines[-4:]]
        return "".join(f"\n    {line[:400]}" for line in shown)

    # Topics.

    def create(self, topic: str, segment_bytes: int = SEGMENT_BYTES) -> None:
        """Returns when the topic exists, or when no node is left to create it."""
        count = len(self.cluster.nodes)
        assignment = [[id for id in replicas if id <= count] for replicas in ASSIGNMENT]
        config = {"internal.segment.bytes": str(segment_bytes)}
        new = NewTopic(topic, len(assignment), replica_assignment=assignment, config=config)
        errors = []

        def is_settled() -> bool:
            response = self.admin.create_topics([new], request_timeout=REQUEST_SECONDS)[topic]
            TIMEOUT.until("a response to CreateTopics", lambda: response.done() or self.is_down())
            if response.done():
                error = response.exception()
                if not error or error.args[0].code() == KafkaError.TOPIC_ALREADY_EXISTS:
                    self.topics.add(topic)
                else:
                    errors.append(error)
                    # librdkafka keeps waiting for the broker that it knows as the controller, which may have stopped.
                    self.admin = AdminClient(self.client)
            return topic in self.topics or self.is_down()

        TIMEOUT.until(f"the creation of {topic}", is_settled, lambda: errors[-3:])

    def delete(self, topic: str) -> None:
        self.admin.delete_topics([topic], request_timeout=TIMEOUT.seconds)[topic].result()
        self.topics.remove(topic)
        for partition in partitions_of([topic]):
            self.acknowledged.pop(partition, None)

    def change_metadata(self, topic: str) -> None:
        """Requests a harmless change, and does not wait for the response."""
        value = str(10**9 + next(self.numbers))
        entry = ConfigEntry("retention.ms", value, incremental_operation=AlterConfigOpType.SET)
        self.admin.incremental_alter_configs([ConfigResource("topic", topic, incremental_configs=[entry])])

    def states(self) -> dict[Partition, PartitionState]:
        """Returns the metadata of the first node that responds, or nothing."""
        for node in self.cluster.nodes:
            with contextlib.suppress(OSError, struct.error):
                return request_metadata(node.bootstrap)
        return {}

    def out_of_sync(self) -> list[Partition]:
        states = self.states()
        in_sync = {key for key, state in states.items() if state.leader > 0 and len(state.isr) == len(state.replicas)}
        return sorted(set(partitions_of(self.topics)) - in_sync)

    def wait_until_in_sync(self) -> None:
        TIMEOUT.until("all replicas are in sync", lambda: not self.out_of_sync(), self.out_of_sync)

    def elect_preferred_leaders(self) -> None:
        def are_elected() -> bool:
            others = [key for key, state in self.states().items() if state.leader != state.replicas[0]]
            if others:
                partitions = [TopicPartition(*key) for key in others]
                self.admin.elect_leaders(ElectionType.PREFERRED, partitions).exception(2 * TIMEOUT.seconds)
            return not others

        TIMEOUT.until("the preferred leaders lead", are_elected, self.states)

    # Records.

    def write(
        self, partitions: Iterable[Partition], is_hopeless: Callable[[Partition], bool] = lambda _: False
    ) -> list[Partition]:
        """Produces with acks=all, and returns the partitions that have not acknowledged every record."""
        producer = Producer(self.client | PRODUCER)
        waiting = dict.fromkeys(partitions, RECORDS_PER_WRITE)

        def on_delivery(partition: Partition, value: bytes, error: object, _: object) -> None:
            if not error:
                self.acknowledged[partition].add(value)
                waiting[partition] -= 1

        def is_finished() -> bool:
            producer.poll(0)
            return self.is_down() or all(not count or is_hopeless(key) for key, count in waiting.items())

        for topic, index in waiting:
            for _ in range(RECORDS_PER_WRITE):
                value = (b"%09d" % next(self.numbers)).ljust(RECORD_BYTES, b".")
                delivered = functools.partial(on_delivery, (topic, index), value)
                producer.produce(topic, value, partition=index, on_delivery=delivered)
        TIMEOUT.eventually(is_finished)
        producer.purge()
        producer.poll(0)
        return [partition for partition, count in waiting.items() if count]

    def fill(self, *topics: str) -> None:
        """Writes to topics that must accept every record."""
        if rejecting := self.write(partitions_of(topics)):
            raise StepFailed(f"records were not acknowledged in {rejecting}")

    def read(self, partitions: Iterable[Partition]) -> dict[Partition, list[bytes]]:
        """Returns the values of each partition. If its end is not reached, those that could be read."""
        values: dict[Partition, list[bytes]] = {partition: [] for partition in partitions}
        unfinished = set(values)

        def is_finished() -> bool:
            while messages := consumer.consume(1000, 0):
                for message in messages:
                    if not message.error():
                        values[message.topic(), message.partition()].append(message.value())
                    elif message.error().code() == KafkaError._PARTITION_EOF:
                        unfinished.discard((message.topic(), message.partition()))
            return not unfinished or self.is_down()

        with contextlib.closing(Consumer(self.client | CONSUMER)) as consumer:
            consumer.assign([TopicPartition(*partition, OFFSET_BEGINNING) for partition in values])
            TIMEOUT.eventually(is_finished)
        return values

    def count_lost(self, acknowledged: dict[Partition, set[bytes]]) -> int:
        """Returns how many of these records a consumer cannot read."""
        states = self.states()
        found = self.read(key for key in acknowledged if key in states and states[key].leader > 0)
        return sum(len(values.difference(found.get(key, []))) for key, values in acknowledged.items())


@contextlib.contextmanager
def staged(case: Case, count: int, settings: Settings | None = None) -> Iterator[Stage]:
    """Yields a cluster that is not formatted yet, so that the case can arrange its directories."""
    defaults = (nodes.CLUSTER_SETTINGS if count > 1 else {}) | SETTINGS
    flags = [*jdk.FLAGS, "-Xmx256m"] if case.target == KAFKA else []
    cluster = Cluster([case.target] * count, [], defaults | (settings or {}), flags=flags)
    for node in cluster.nodes:
        node.host = OBEY_PERMISSIONS
    stage = Stage(cluster)
    case.directories.append(cluster.directory)
    try:
        yield stage
    except Exception as error:
        error.add_note(stage.warnings())
        raise
    finally:
        stage.admin = None
        for node in cluster.nodes:
            node.kill()
        unmount_all_below(cluster.directory)


def unmount_all_below(directory: Path) -> None:
    for line in reversed(Path("/proc/self/mounts").read_text().splitlines()):
        point = Path(line.split()[1].replace(r"\040", " "))
        if point.is_relative_to(directory.resolve()):
            run("umount", "--lazy", point)


def partitions_of(topics: Iterable[str]) -> list[Partition]:
    return [(topic, index) for topic in topics for index in range(len(ASSIGNMENT))]
