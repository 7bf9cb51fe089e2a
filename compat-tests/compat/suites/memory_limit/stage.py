"""The fixture of the suite: three nodes in cgroups, raw requests to them, and steady clients."""

import contextlib
import itertools
import struct
import threading
import urllib.error
from collections import Counter, defaultdict
from collections.abc import Callable, Iterator, Sequence
from typing import Any

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

from compat import nodes
from compat.harness import OTTLA, TIMEOUT_SECONDS, Case, CheckedCluster, Node, Settings, http_text
from compat.support.partitions import CLIENT, CONSUMER, Partition, PartitionState, request_metadata
from tooling import probe

from . import cgroups
from .batches import Batch, Codec, Record, now_ms

NONE, MESSAGE_TOO_LARGE = 0, 10
# A node that waits too long for its disk closes the connections of clients, which count that as this error.
NETWORK_EXCEPTION = 13
# Also UNKNOWN_TOPIC_OR_PARTITION, LEADER_NOT_AVAILABLE, NOT_LEADER_OR_FOLLOWER, REQUEST_TIMED_OUT, both kinds of
# NOT_ENOUGH_REPLICAS, and KAFKA_STORAGE_ERROR.
RETRIABLE = {NETWORK_EXCEPTION, 3, 5, 6, 7, 19, 20, 56}
SETTINGS = {
    "auto.create.topics.enable": "false",
    "auto.leader.rebalance.enable": "false",
    "log.cleaner.backoff.ms": "500",
    # Snappy compresses by a factor of 21 at most.
    "message.max.bytes": str(16 << 20),
}
# Node 1 leads, so that all inputs meet in one process.
REPLICAS = [1, 2, 3]
STEADY_REPLICAS = [[1, 2, 3], [2, 3, 1], [3, 1, 2]]
STEADY_RECORDS_PER_TICK, TICK_SECONDS = 5, 0.01


class Stage:
    def __init__(self, cluster: CheckedCluster, codec: Codec, limit_bytes: int) -> None:
        self.cluster, self.codec, self.limit_bytes = cluster, codec, limit_bytes
        self.client = CLIENT | {"bootstrap.servers": cluster.bootstrap}
        # The records that must be readable, by offset.
        self.acknowledged: dict[Partition, dict[int, Record]] = defaultdict(dict)
        # How many requests were retried, by error code.
        self.retried: Counter[int] = Counter()
        self.groups: dict[int, cgroups.Cgroup] = {}
        self.anonymous_peak_mib = dict.fromkeys(REPLICAS, 0.0)

    def create(self, topic: str, config: Settings, assignment: Sequence[list[int]] = (REPLICAS,)) -> None:
        admin = AdminClient(self.client)
        new = NewTopic(topic, len(assignment), replica_assignment=list(assignment), config=config)
        admin.create_topics([new], request_timeout=TIMEOUT_SECONDS)[topic].result()

    def states(self) -> dict[Partition, PartitionState]:
        try:
            return request_metadata(self.cluster.node(1).bootstrap)
        except ConnectionError, struct.error:
            return {}

    def leader(self, topic: str, index: int = 0) -> Node:
        def find() -> Node | None:
            state = self.states().get((topic, index))
            return self.cluster.node(state.leader) if state and state.leader > 0 else None

        return self.cluster.wait(f"a leader of {topic}", find)

    def is_in_sync(self) -> bool:
        states = self.states().values()
        return bool(states) and all(len(it.isr) == len(it.replicas) for it in states)

    def produce(self, topic: str, batch: Batch, partitions: int = 1, first_ms: int | None = None) -> set[int]:
        """Sends the batch to each partition in one request, retries as a producer does, and returns the error codes."""
        data = batch.encode(first_ms or now_ms())
        errors: dict[int, int] = {}

        def is_settled() -> bool:
            unsettled = [index for index in range(partitions) if index not in errors or errors[index] in RETRIABLE]
            for index, error, offset in request_produce(self.leader(topic, unsettled[0]), topic, unsettled, data):
                errors[index] = error
                if error == NONE:
                    self.acknowledged[topic, index].update(enumerate(batch.records, offset))
            self.retried.update(RETRIABLE.intersection(errors.values()))
            return RETRIABLE.isdisjoint(errors.values())

        self.cluster.wait(f"a final response from {topic}", is_settled, lambda: set(errors.values()))
        return set(errors.values())

    def register(self, subject: str, kind: str, schema: str) -> tuple[int, str]:
        address = self.cluster.node(1).variables["OTTLA_SCHEMA_REGISTRY"]
        return post(f"http://{address}/subjects/{subject}/versions", {"schemaType": kind, "schema": schema})

    def web_ui(self, query: str, body: object) -> tuple[int, str]:
        return post(f"http://{self.cluster.node(1).admin}/api/{query}", body)

    def count_lost(self) -> dict[Partition, int]:
        """Reads everything back, and counts the acknowledged records that are missing or changed."""
        missing = {partition: dict(records) for partition, records in self.acknowledged.items()}
        unfinished = set(missing)

        def is_finished() -> bool:
            while message := consumer.poll(0.1):
                partition = message.topic(), message.partition()
                if not message.error():
                    if missing[partition].get(message.offset()) == (message.key(), message.value()):
                        del missing[partition][message.offset()]
                elif message.error().code() == KafkaError._PARTITION_EOF:
                    unfinished.discard(partition)
            return not unfinished

        large = {"receive.message.max.bytes": 1 << 30, "check.crcs": True, "fetch.queue.backoff.ms": 10}
        with contextlib.closing(Consumer(self.client | CONSUMER | large)) as consumer:
            consumer.assign([TopicPartition(*partition, OFFSET_BEGINNING) for partition in missing])
            self.cluster.wait("the end of each partition", is_finished, lambda: sorted(unfinished)[:10])
        return {partition: len(records) for partition, records in missing.items() if records}

    def sample_memory(self) -> None:
        for node in self.cluster.nodes:
            # A node that has just ended has no status, or no memory in it.
            with contextlib.suppress(OSError, KeyError):
                if process := node.process:
                    mib = probe.memory(process.pid).anonymous_mib
                    self.anonymous_peak_mib[node.id] = max(self.anonymous_peak_mib[node.id], mib)


class SteadyClients:
    """A librdkafka producer with acks=all, and a consumer of its records."""

    TOPIC = "steady"

    def __init__(self, stage: Stage) -> None:
        self.stage = stage
        stage.create(self.TOPIC, {}, STEADY_REPLICAS)
        self.producer = Producer(stage.client | {"enable.idempotence": True, "compression.type": stage.codec.name})
        self.consumer = Consumer(stage.client | CONSUMER | {"enable.partition.eof": False})
        self.consumer.assign([TopicPartition(self.TOPIC, it, OFFSET_BEGINNING) for it in range(len(STEADY_REPLICAS))])
        self.numbers = itertools.count()
        self.errors: set[str] = set()
        self.unread: set[bytes] = set()
        # The latencies of the records that are sent from `measured_from_ms` on.
        self.measured_from_ms = float("inf")
        self.produce_ms: list[int] = []
        self.end_to_end_ms: list[int] = []

    def tick(self) -> None:
        for number in itertools.islice(self.numbers, STEADY_RECORDS_PER_TICK):
            key = b"%d" % number
            self.unread.add(key)
            self.producer.produce(self.TOPIC, key.ljust(1000, b"."), key, on_delivery=self.on_delivery)
        self.poll()

    def poll(self) -> bool:
        """Returns whether every record has been acknowledged and consumed."""
        self.producer.poll(0)
        for message in self.consumer.consume(1000, 0):
            if message.error():
                self.errors.add(message.error().name())
            else:
                self.unread.discard(message.key())
                self.measure(message, self.end_to_end_ms)
        return not self.unread and not len(self.producer)

    def on_delivery(self, error: Any, message: Any) -> None:
        if error:
            self.errors.add(error.name())
            self.unread.discard(message.key())
        else:
            self.stage.acknowledged[self.TOPIC, message.partition()][message.offset()] = message.key(), message.value()
            self.measure(message, self.produce_ms)

    def measure(self, message: Any, latencies_ms: list[int]) -> None:
        if (sent_ms := message.timestamp()[1]) >= self.measured_from_ms:
            latencies_ms.append(now_ms() - sent_ms)

    def close(self) -> None:
        self.producer.purge()
        self.producer.flush(0)
        self.consumer.close()


@contextlib.contextmanager
def staged(case: Case, codec: Codec, limit_bytes: int) -> Iterator[Stage]:
    cluster = CheckedCluster(case, [OTTLA] * len(REPLICAS), [], nodes.CLUSTER_SETTINGS | SETTINGS)
    stage = Stage(cluster, codec, limit_bytes)
    with contextlib.ExitStack() as stack:
        for node, port in zip(cluster.nodes, nodes.free_ports(len(REPLICAS)), strict=True):
            stage.groups[node.id] = stack.enter_context(cgroups.limited(str(node.id), limit_bytes))
            node.host = stage.groups[node.id].wrapper()
            # Unlike in other suites, the node has to find its cgroup.
            node.variables["OTTLA_TEST_CGROUP_ROOT"] = "/"
            node.variables |= {"OTTLA_UI_WRITE": "1", "OTTLA_SCHEMA_REGISTRY": f"127.0.0.1:{port}"}
        with cluster, repeating(stage.sample_memory):
            yield stage


@contextlib.contextmanager
def repeating(step: Callable[[], None]) -> Iterator[None]:
    """Runs `step` once per tick on another thread. If it fails, the block fails at its end."""
    stopped = threading.Event()
    failures: list[Exception] = []

    def repeat() -> None:
        try:
            while not stopped.wait(TICK_SECONDS):
                step()
        except Exception as failure:
            failures.append(failure)

    thread = threading.Thread(target=repeat)
    thread.start()
    try:
        yield
    finally:
        stopped.set()
        thread.join()
    if failures:
        raise failures[0]


def request_produce(node: Node, topic: str, partitions: list[int], data: bytes) -> list[tuple[int, int, int]]:
    """Sends Produce v7 with acks=all, and returns each partition with its error code and base offset."""
    head = struct.pack(">hhii", -1, -1, 30_000, 1) + probe.string(topic) + struct.pack(">i", len(partitions))
    body = head + b"".join(struct.pack(">ii", index, len(data)) + data for index in partitions)
    try:
        with probe.connect(node.bootstrap, TIMEOUT_SECONDS) as connection:
            response = probe.call(connection, 0, 7, body)
    except ConnectionError:
        return [(index, NETWORK_EXCEPTION, -1) for index in partitions]
    return list(struct.iter_unpack(">ihq16x", response[4 + len(probe.string(topic)) + 4 : -4]))


def post(url: str, body: object) -> tuple[int, str]:
    try:
        return 200, http_text(url, body)
    except urllib.error.HTTPError as error:
        return error.code, error.read().decode()
