"""The fixture of a case: clusters, topics to copy, and runs of `ottla restore` that can be stopped at a request."""

import itertools
import re
import socket
import threading
from collections.abc import Sequence
from pathlib import Path

from confluent_kafka import Producer, TopicPartition
from confluent_kafka.admin import NewTopic

from compat import nodes
from compat.harness import KAFKA, Node, Settings, same
from compat.suites.copy.proxy import Proxy
from compat.suites.copy.source import write
from compat.suites.copy.stage import same_items
from compat.suites.schema_registry.stage import TIMEOUT_SECONDS, RegistryNodes
from compat.support.client_process import ClientProcess
from compat.support.frames import api_key, frames
from compat.support.reader import TIMEOUT, Client, Record, results

PRODUCE, OFFSET_COMMIT, CREATE_TOPICS, ALTER_CONFIGS = 0, 8, 19, 44
CHANGES = (PRODUCE, OFFSET_COMMIT, CREATE_TOPICS, ALTER_CONFIGS)
# A broker then forgets a producer with old timestamps between two of its batches.
QUICK_EXPIRY = {"producer.id.expiration.check.interval.ms": 20}
# The settings that a restore changes while it writes.
HELD = ["cleanup.policy", "retention.ms", "retention.bytes", "message.timestamp.type", "max.message.bytes"]
NUMBERS = itertools.count()
UNCHANGED = "Nothing was changed"


def kafka() -> Node:
    return Node(KAFKA, {"offsets.topic.num.partitions": 1, "transaction.state.log.num.partitions": 1, **QUICK_EXPIRY})


def contents(records: Sequence[Record]) -> list[object]:
    """Leaves out what a restore may change: the topic's name, the offsets and the type of the timestamps."""
    return [(it.partition, it.timestamp[1], it.key, it.value, it.headers) for it in records]


class Command(ClientProcess):
    def ends_with(self, code: int, *patterns: str) -> None:
        assert self.process.wait(TIMEOUT_SECONDS) == code, self.output()
        assert all(re.search(it, self.output()) for it in patterns), f"expected {patterns} in: {self.output()}"


class Gate(Proxy):
    """Holds back the request of these APIs that has this number, counted from 0."""

    def __init__(self, bootstrap: str, number: int, apis: Sequence[int] = (PRODUCE,), delay: float = 0) -> None:
        super().__init__(bootstrap, delay, self.hold)
        self.number, self.apis, self.counter = number, apis, itertools.count()
        self.held: tuple[int, bytes] | None = None
        self.opened = threading.Event()

    def hold(self, broker: int, request: bytes) -> bytes | None:
        if api_key(request) not in self.apis or next(self.counter) != self.number:
            return request
        self.held = broker, request
        while not self.opened.wait(0.01):
            if self.closed.is_set():
                return None
        return request

    def stops(self, command: Command) -> tuple[int, bytes] | None:
        """Returns the broker and the request, or None if the command ends before it."""
        TIMEOUT.until("the request", lambda: self.held or command.process.poll() is not None, command.tail)
        return self.held

    def deliver(self) -> None:
        """Sends the request of a killed command to its broker, and waits for the response."""
        assert self.held
        with socket.create_connection(("127.0.0.1", self.brokers[self.held[0]].port), TIMEOUT.seconds) as broker:
            broker.sendall(self.held[1])
            next(frames(broker))


class Site(Client):
    """A cluster. Its topics have unique names, because cases may share it."""

    def __init__(self, stage: Stage, bootstrap: str, replicas: int = 1) -> None:
        super().__init__(bootstrap)
        self.stage, self.replicas = stage, replicas
        self.committed_only = Client(bootstrap, "read_committed")

    def topics(self) -> set[str]:
        return set(self.admin.list_topics(timeout=TIMEOUT.seconds).topics)

    def create(self, partitions: int = 2, config: Settings | None = None) -> str:
        name = f"topic-{next(NUMBERS)}"
        results(self.admin.create_topics([NewTopic(name, partitions, self.replicas, config=config or {})]))
        TIMEOUT.until("the topic", lambda: name in self.topics())
        return name

    def filled(self, config: Settings | None = None, timestamp: int = 0) -> str:
        """Makes a topic of six batches for a restore, with gaps in its offsets, and a group of the same name."""
        name = self.create(config=config)
        producer = Producer(self.settings | {"transactional.id": name})
        producer.init_transactions(TIMEOUT.seconds)
        for number, outcome in enumerate(("aborted", "committed") * 2):
            producer.begin_transaction()
            for partition in range(2):
                records = [{"key": f"{outcome} {number} {n}", "value": "x" * 100_000} for n in range(6)]
                write(producer, name, ({**it, "timestamp": timestamp} for it in records), partition)
            (producer.abort_transaction if outcome == "aborted" else producer.commit_transaction)(TIMEOUT.seconds)
        TIMEOUT.until("the markers", lambda: set(self.committed_only.watermarks(name).values()) == {(0, 28)})
        with self.consumer(name) as consumer:
            consumer.commit(offsets=[TopicPartition(name, 0, 9), TopicPartition(name, 1, 15)], asynchronous=False)
        return name

    def copy(self, line: str) -> Path:
        directory = self.stage.directory() / "copy"
        self.stage.run(f"copy --bootstrap-server {self.bootstrap} {line} --to {directory}").ends_with(0)
        return directory

    def restore(self, copy: Path, line: str = "", through: Proxy | None = None) -> Command:
        return self.stage.run(
            f"restore {copy} --bootstrap-server {through.address if through else self.bootstrap} {line}"
        )

    def tool(self, line: str) -> str:
        command = self.stage.run(f"{line} --bootstrap-server {self.bootstrap}")
        command.ends_with(0)
        return command.output()

    def knows_a_producer(self, topic: str, partition: int) -> bool:
        line = f"describe-producers --topic {topic} --partition {partition}"
        command = self.stage.run(f"kafka-transactions --bootstrap-server {self.bootstrap} {line}")
        command.ends_with(0, "ProducerId")
        return bool(re.search(r"(?m)^\d", command.output()))

    def compare(self, restored: str, original: str) -> None:
        """Compares with a topic of `filled`. The restored one is read uncommitted, where any duplicate would show."""
        same_items(contents(self.records(restored)), contents(self.committed_only.records(original)))
        same_items(
            contents(self.records(restored, original)), contents(self.committed_only.records(original, original))
        )
        same(*([self.config(name)[key] for key in HELD] for name in (restored, original)))


class Stage(RegistryNodes):
    def run(self, line: str) -> Command:
        return self.stack.enter_context(
            Command([nodes.ottla_binary(), *line.split()], self.directory() / "log", env={})
        )

    def one_node(self) -> Site:
        return Site(self, self.plain().start().bootstrap)

    def forgetful_node(self) -> Site:
        """Unlike Kafka, Ottla counts a producer's expiration from its last write too."""
        return Site(self, self.plain(settings={"producer.id.expiration.ms": 1, **QUICK_EXPIRY}).start().bootstrap)

    def three_nodes(self) -> Site:
        self.cluster = f"--dir={self.directory() / 'cluster'}"
        few = [f"--override={topic}.num.partitions=1" for topic in ("offsets.topic", "transaction.state.log")]
        return Site(self, self.process("cluster", self.cluster, *few).start().bootstrap, replicas=3)

    def kafka(self) -> Site:
        return Site(self, self.case.run.shared(kafka).bootstrap)
