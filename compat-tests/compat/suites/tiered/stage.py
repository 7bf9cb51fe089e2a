"""The nodes of a case, the client that loads them, and single requests to each. Every topic has one partition."""

import contextlib
import json
from collections.abc import Callable, Iterator, Sequence
from typing import Any

from compat import clients, nodes, replies
from compat.harness import KAFKA, TIMEOUT_SECONDS, Case, CheckedCluster, Node
from compat.transactions import programs
from compat.waiting import StepFailed, Timeout

from . import segments, stores
from .stores import Settings, Store

MIB = 2**20
SETTINGS = {
    "auto.create.topics.enable": "false",
    "auto.leader.rebalance.enable": "false",
    "broker.heartbeat.interval.ms": "500",
    "broker.session.timeout.ms": "4000",
    "offsets.topic.num.partitions": "1",
    "transaction.state.log.num.partitions": "1",
    "log.cleaner.dedupe.buffer.size": "4000000",
    "log.initial.task.delay.ms": "100",
    "log.retention.check.interval.ms": "100",
    "log.segment.delete.delay.ms": "1000",
    "remote.log.manager.task.interval.ms": "100",
}
METADATA = "rlmm.config.remote.log.metadata.topic"
# Local segments are deleted as early as possible.
TIERED = {"remote.storage.enable": "true", "segment.bytes": MIB, "local.retention.bytes": 1, "retention.ms": -1}
EARLIEST, LATEST, LATEST_TIERED = -2, -1, -5
TOPIC, BROKER = 2, 4
READ_COMMITTED = 1
REQUEST_TIMED_OUT, TOPIC_ALREADY_EXISTS = 7, 36
WITNESS = "witness"


def metadata_topic(replicas: int) -> Settings:
    """Returns settings for a small metadata topic. With Kafka's defaults it needs three brokers and is slow."""
    values = {"num.partitions": 3, "replication.factor": replicas, "min.isr": (replicas + 1) // 2}
    return {f"{METADATA}.{key}": str(value) for key, value in values.items()}


class TieredCluster(CheckedCluster):
    """The cluster of a case. Each of `kinds` is a combined node, unless `apart` adds a dedicated controller."""

    # A poll opens connections to several nodes, so long waits poll rarely.
    timeout = Timeout(TIMEOUT_SECONDS, 2)

    def __init__(self, case: Case, store: Store, kinds: Sequence[str], settings: Settings, apart: str = "") -> None:
        shared = nodes.CLUSTER_SETTINGS if len(kinds) == 3 else {}
        super().__init__(case, kinds, [apart] if apart else [], {**shared, **SETTINGS, **store.settings(), **settings})
        self.store = store
        self.client: programs.Client | None = None

    def prepare(self) -> None:
        self.wire = self.stack.enter_context(replies.WireJvm())
        super().prepare()  # type: ignore[no-untyped-call]

    # ---- Waiting ----

    def expect(self, what: str, condition: Callable[[], object], shown: Callable[[], object] = str) -> None:
        """Waits for the condition, and records it as a passed check."""
        self.wait(f"expected that {what}:", condition, shown)
        self.case.check(what, True)

    def tiered(self, topic: str) -> int:
        """Waits until the leader keeps only its active segment locally, and returns that segment's base offset."""

        def base() -> int:
            local = self.leader(topic).segments(topic)
            return local[0] if len(local) == 1 and self.offset(topic, LATEST_TIERED) == local[0] - 1 else 0

        return self.wait(f"{topic} is not tiered:", base, lambda: self.leader(topic).segments(topic))

    def let_retention_run(self) -> None:
        """Waits until retention has run twice on every broker, so that everything eligible has been deleted."""
        self.create(WITNESS, self.running(), {"retention.ms": 1})
        records = {"batches": [{"records": [["k", "v"]]}]}
        topics = [{"name": WITNESS, "partitionData": [{"index": 0, "records": records}]}]
        body = {"acks": -1, "timeoutMs": 10_000, "topicData": topics}

        def end() -> int:
            answer = self.ask(self.leader(WITNESS), "Produce", 9, body)
            return int(answer["responses"][0]["partitionResponses"][0]["baseOffset"]) + 1

        def is_gone(offset: int) -> Callable[[], bool]:
            return lambda: all(node.local_start(WITNESS) >= offset for node in self.running())

        for _ in range(2):
            self.wait("retention does not run", is_gone(self.wait("a record is not written", end)))

    # ---- Requests ----

    def ask(self, node: Node, api: str, version: int, body: dict[str, Any]) -> Any:
        self.wire.ask({"op": "target", "address": node.bootstrap, "controller": node.controller})
        self.wire.ask({"op": "send", "api": api, "version": version, "body": json.dumps(body)}, api)
        answer = self.wire.ask({"op": "receive"}, api)
        if "reply" not in answer:
            raise StepFailed(f"node {node.id} ({node.name}) has no reply to {api} {body}: {answer}\n{node.tail()}")
        return answer["reply"]

    def change(self, api: str, version: int, body: dict[str, Any], pointer: str, *good: int) -> None:
        """Retries until the error code is 0 or `good`, because the controller may be changing."""
        answers: list[object] = [None]

        def is_done() -> bool:
            answers[0] = self.ask(self.running()[0], api, version, body)
            return replies.at(answers[0], f"{pointer}/errorCode") in (0, *good)

        self.wait(f"{api} is refused:", is_done, lambda: answers[0])

    def create(self, topic: str, replicas: Sequence[Node], configs: dict[str, Any] = TIERED) -> None:
        new = {
            "name": topic,
            "numPartitions": -1,
            "replicationFactor": -1,
            "assignments": [{"partitionIndex": 0, "brokerIds": [node.id for node in replicas]}],
            "configs": [{"name": key, "value": str(value)} for key, value in configs.items()],
        }
        self.change("CreateTopics", 7, {"topics": [new], "timeoutMs": 10_000}, "/topics/0", TOPIC_ALREADY_EXISTS)
        self.in_sync(topic, replicas)

    def delete(self, topic: str) -> None:
        unknown_topic = 3
        self.change("DeleteTopics", 5, {"topicNames": [topic], "timeoutMs": 10_000}, "/responses/0", unknown_topic)

    def configure(self, kind: int, name: str, configs: dict[str, Any]) -> None:
        values = [{"name": key, "value": str(value)} for key, value in configs.items()]
        resource = {"resourceType": kind, "resourceName": name, "configs": values}
        self.change("IncrementalAlterConfigs", 1, {"resources": [resource]}, "/responses/0")

    def place(self, topic: str, replicas: Sequence[Node]) -> None:
        """Reassigns the topic to `replicas`, and waits until all are in sync and the first is the leader."""
        partition = {"partitionIndex": 0, "replicas": [node.id for node in replicas]}
        moves = {"timeoutMs": 10_000, "topics": [{"name": topic, "partitions": [partition]}]}
        self.change("AlterPartitionReassignments", 0, moves, "/responses/0/partitions/0")
        self.in_sync(topic, replicas)

        def leads() -> bool:
            election = {"timeoutMs": 10_000, "topicPartitions": [{"topic": topic, "partitions": [0]}]}
            self.ask(replicas[0], "ElectLeaders", 2, election)
            return self.leader(topic) is replicas[0]

        self.wait(f"node {replicas[0].id} does not lead {topic}", leads)

    def partitions(self, node: Node, topic: str) -> Any:
        body = {"topics": [{"name": topic}], "allowAutoTopicCreation": False}
        return self.ask(node, "Metadata", 9, body)["topics"][0]["partitions"]

    def in_sync(self, topic: str, replicas: Sequence[Node]) -> None:
        def known() -> list[list[int]]:
            views = [self.partitions(node, topic) for node in self.running()]
            return [sorted(view[0]["isrNodes"]) if view else [] for view in views]

        ids = sorted(node.id for node in replicas)
        self.wait(f"the ISR of {topic} is not {ids}, but", lambda: all(isr == ids for isr in known()), known)
        self.leader(topic)

    def leader(self, topic: str) -> Node:
        def serving() -> Node | None:
            return next((node for node in self.running() if self.listed(node, topic, LATEST)["errorCode"] == 0), None)

        return self.wait(f"nobody leads {topic}", serving)

    def listed(self, node: Node, topic: str, timestamp: int, timeout_ms: int = 10_000) -> Any:
        topics = [{"name": topic, "partitions": [{"partitionIndex": 0, "timestamp": timestamp}]}]
        answer = self.ask(node, "ListOffsets", 11, {"replicaId": -1, "timeoutMs": timeout_ms, "topics": topics})
        return answer["topics"][0]["partitions"][0]

    def offset(self, topic: str, timestamp: int) -> int:
        def answered() -> Any:
            answer = self.listed(self.leader(topic), topic, timestamp)
            return answer["errorCode"] == 0 and answer

        return int(self.wait(f"{topic} has no offset for {timestamp}", answered)["offset"])

    def fetch(self, topic: str, offset: int, isolation_level: int = 0) -> tuple[int, list[Any]]:
        """Fetches from the leader, and returns the error code and the batches."""

        def of_leader() -> Any:
            partition = {"partition": 0, "fetchOffset": offset, "partitionMaxBytes": MIB}
            topics = [{"topic": topic, "partitions": [partition]}]
            body = {"replicaId": -1, "maxBytes": MIB, "isolationLevel": isolation_level, "topics": topics}
            answer = self.ask(self.leader(topic), "Fetch", 12, body)["responses"][0]["partitions"][0]
            not_leader = 6
            return answer["errorCode"] != not_leader and answer

        answer = self.wait(f"{topic} has no stable leader", of_leader)
        return answer["errorCode"], answer.get("records", [])

    # ---- The load ----

    def load(self, *words: object) -> Any:
        """Sends one command to compat-tests/tiered/load.py."""
        if not self.client:
            log = self.stack.enter_context(open(self.directory / "clients.log", "a", buffering=1))  # noqa: SIM115
            self.client = programs.Client(
                "load", [clients.python("librdkafka")[0], stores.DATA / "load.py", self.bootstrap], log
            )
            self.stack.callback(self.client.kill)
        return json.loads(" ".join(self.client.ask(*words, seconds=3 * TIMEOUT_SECONDS)))

    def write(self, topic: str, mib: float) -> None:
        self.load("write", topic, mib)

    def span(self, topic: str, joining: Node) -> None:
        """Writes a transaction longer than a segment, so that a joining replica finds its start only in the store.

        The transaction is aborted unless that replica is Kafka. Kafka 4.4.0 deletes the producer snapshot that it has
        fetched, and would show the aborted records as committed.
        """
        self.load("span", topic, "commit" if joining.name == KAFKA else "abort")

    @contextlib.contextmanager
    def writing(self, topic: str) -> Iterator[None]:
        self.load("start", topic)
        self.wait_for_progress()
        yield
        self.wait_for_progress()
        self.load("stop")

    def wait_for_progress(self) -> None:
        """Waits until a transaction that began after this call has ended."""
        before = self.load("rounds")
        self.wait("no transaction ends", lambda: self.load("rounds") >= before + 2)

    @contextlib.contextmanager
    def reading(self, when: str, topic: str, offset: int = 0) -> Iterator[None]:
        """Starts consumers before the block. After the block, waits for them and checks what they read."""
        self.load("open", topic, offset)
        yield
        self.judge(when)

    def judge(self, when: str) -> None:
        for rule, faults in self.load("judge").items():
            self.case.check(f"{when}: {rule}", not faults, faults[:3])

    def read(self, when: str, topic: str, offset: int = 0) -> None:
        """Reads from the start of the topic, which must be at this offset."""
        if self.leader(topic).name == KAFKA:
            # Kafka returns errors until it has read its remote log metadata.
            self.wait(f"Kafka does not read {topic}", lambda: self.fetch(topic, offset)[1])
        with self.reading(when, topic, offset):
            self.case.check(f"{when}: {topic} begins at {offset}", (at := self.offset(topic, EARLIEST)) == offset, at)

    # ---- The store ----

    def objects(self, topic: str) -> dict[str, int]:
        return {name: size for name, size in self.store.objects().items() if segments.topic_of(name) == topic}

    def events(self) -> list[segments.Event]:
        return [segments.decode(bytes.fromhex(value)) for value in self.load("values", segments.TOPIC)]

    def store_is_as_recorded(self, when: str, prefix: str = "") -> None:
        def odd() -> set[str]:
            return {prefix + name for name in segments.objects(self.events())} ^ set(self.store.objects())

        self.expect(
            f"{when}: the store has the objects of the finished segments, and no others", lambda: not odd(), odd
        )
