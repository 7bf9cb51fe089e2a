"""The fixture of a case: its own broker or cluster, the controls over HTTP, and the clients of one library."""

import contextlib
import json
import subprocess
from collections.abc import Callable, Iterator
from concurrent.futures import wait
from dataclasses import dataclass, field
from http.client import HTTPConnection
from pathlib import Path
from typing import Any, TypeVar

from compat.harness import Process, overrides
from tooling import probe

from .programs import DEADLINE, TIMEOUT_SECONDS, Admin, Client, Consumer, Producer, Program, Record, until

MINUTE = 60_000
HOUR = 60 * MINUTE
DAY = 24 * HOUR
# The session and transaction timeout. No case runs this long, so only advancing the clock triggers it.
TIMEOUT = 10 * MINUTE
SHARE_LOCK = 4 * MINUTE
SETTINGS = {
    "auto.create.topics.enable": "false",
    "auto.leader.rebalance.enable": "false",
    "offsets.topic.num.partitions": 1,
    "transaction.state.log.num.partitions": 1,
    "share.coordinator.state.topic.num.partitions": 1,
    "group.initial.rebalance.delay.ms": 0,
    "group.share.record.lock.duration.ms": SHARE_LOCK,
    "group.share.max.record.lock.duration.ms": SHARE_LOCK,
    **{
        f"group.{kind}.{key}": value
        for kind in ("consumer", "share")
        for key, value in {
            "assignment.interval.ms": 0,
            "heartbeat.interval.ms": 100,
            "min.heartbeat.interval.ms": 100,
            "session.timeout.ms": TIMEOUT,
            "max.session.timeout.ms": TIMEOUT,
        }.items()
    },
}
C = TypeVar("C", bound=Client)


class ControlledProcess(Process):
    """`ottla` or `ottla cluster` with the controls on. Nodes are counted from 1."""

    timeout = DEADLINE

    def __init__(self, home: Path, words: list[str]) -> None:
        super().__init__(home, words, {})
        self.headers: dict[str, str] = {}
        self.silent: set[int] = set()

    def http(self, method: str, path: str, body: object = None, node: int = 1) -> tuple[int, Any]:
        address = self.file("admin").split(",")[node - 1].removeprefix("http://")
        with contextlib.closing(HTTPConnection(address, timeout=TIMEOUT_SECONDS)) as connection:
            connection.request(method, f"/control/{path}", None if body is None else json.dumps(body), self.headers)
            response = connection.getresponse()
            return response.status, json.load(response)

    def call(self, method: str, path: str, body: object = None, node: int = 1) -> Any:
        status, answer = self.http(method, path, body, node)
        assert status == 200, f"{method} {path} {body}: {status} {answer}"
        return answer

    def post(self, path: str, node: int = 1, **body: object) -> Any:
        return self.call("POST", path, body, node)

    def fault(self, api: str, **fields: object) -> int:
        return int(self.call("POST", "faults", {"api": api, **fields})["id"])

    def listed(self, fault: int, node: int = 1) -> tuple[int, bool]:
        """Returns the fault's hit count, and whether it is active."""
        [found] = (each for each in self.call("GET", "faults", node=node)["faults"] if each["id"] == fault)
        return found["hits"], found["active"]

    def advance(self, ms: int) -> Any:
        return self.post("clock", advance_ms=ms)

    def cluster(self, action: str, node: int) -> None:
        [directory] = self.home.glob("ottla-cluster-*")
        self.ottla("cluster", action, str(node), "--dir", directory)
        self.silent = self.silent | {node} if action in ("kill", "pause") else self.silent - {node}

    def wait_for_topic(self, topic: str) -> None:
        """Waits until every running node has the topic. Only the node that was asked to create it has it at once."""

        def has_topic(address: str) -> bool:
            with probe.connect(address, TIMEOUT_SECONDS) as connection:
                return probe.metadata(connection, topic) == 0

        addresses = self.bootstrap.split(",")
        running = [address for node, address in enumerate(addresses, 1) if node not in self.silent]
        if len(addresses) > 1:
            until(f"a node lacks {topic}", lambda: all(map(has_topic, running)))


@contextlib.contextmanager
def broker(home: Path, count: int = 1, settings: dict[str, object] | None = None) -> Iterator[ControlledProcess]:
    own = settings or {}
    if count > 1:
        words = ["cluster", "--nodes", str(count)]
    else:
        words = ["--admin-listener", "0"] if "listeners" in own else ["--port", "0"]
    words += ["--ephemeral", "--test-controls", "--admin-file", f"{home}/admin"]
    words += overrides(SETTINGS | own)
    started = ControlledProcess(home, words)
    try:
        yield started.start()
        assert started.running and started.running.poll() is None and "panicked" not in started.log()
        # Remaining faults and delayed responses must not prevent a clean shutdown.
        started.stop()
    except Exception as error:
        error.add_note(f"The end of the log:\n{started.log()[-3000:]}")
        raise
    finally:
        with contextlib.suppress(AssertionError, subprocess.TimeoutExpired):
            started.stop()


class ControlledBroker:
    def __init__(self, broker: ControlledProcess, program: Program) -> None:
        self.broker, self.program, self.library = broker, program, program.library
        self.clients: list[Client] = []
        self.admin = self.client(Admin, "admin", "admin")

    def client(self, make: type[C], kind: str, client_id: str, **settings: object) -> C:
        client = make(self.program, kind, bootstrap=self.broker.bootstrap, client_id=client_id, **settings)
        self.clients.append(client)
        return client

    def close(self) -> None:
        wait([client.close(wait_ms=0) for client in self.clients if client.is_open], TIMEOUT_SECONDS)

    def create(self, topic: str, partitions: int = 1, **configs: object) -> None:
        """Creates a topic. Write `_` for `.` in the names of settings."""
        dotted = {key.replace("_", "."): str(value) for key, value in configs.items()}
        self.admin.ask("create", topic=topic, partitions=partitions, configs=dotted)
        self.broker.wait_for_topic(topic)

    def producer(
        self,
        client_id: str = "producer",
        *,
        idempotent: bool = True,
        retries: bool = True,
        transactional_id: str | None = None,
    ) -> Producer:
        return self.client(
            Producer,
            "producer",
            client_id,
            idempotent=idempotent and retries,
            retries=retries,
            transactional_id=transactional_id,
            timeout_ms=TIMEOUT,
        )

    def consumer(
        self,
        topic: str,
        group: str | None = None,
        protocol: str = "classic",
        *,
        client_id: str = "consumer",
        partition: int = 0,
        isolation: str = "read_uncommitted",
    ) -> Consumer:
        """Creates a consumer. Without a group, it reads `partition` from the start."""
        return self.client(
            Consumer,
            "consumer",
            client_id,
            topic=topic,
            group=group,
            protocol=protocol,
            partition=partition,
            isolation=isolation,
            timeout_ms=TIMEOUT,
        )

    def share_consumer(self, topic: str, group: str) -> Consumer:
        self.broker.tool(f"kafka-configs --alter --group {group} --add-config share.auto.offset.reset=earliest")
        return self.client(Consumer, "share_consumer", "consumer", topic=topic, group=group)

    def member(self, topic: str, group: str, protocol: str) -> Consumer:
        return self.share_consumer(topic, group) if protocol == "share" else self.consumer(topic, group, protocol)

    def read(self, topic: str, last: str, isolation: str = "read_uncommitted", partition: int = 0) -> list[Record]:
        """Returns the records that a new consumer reads, up to the value `last`."""
        consumer = self.consumer(topic, client_id="reader", partition=partition, isolation=isolation)
        records = consumer.read_to(last)
        # Wait for the close: an open librdkafka consumer looks for a coordinator, which would recreate
        # __consumer_offsets after a reset.
        wait([consumer.close(wait_ms=0)], TIMEOUT_SECONDS)
        return records

    def values(self, topic: str, last: str, isolation: str = "read_uncommitted") -> list[str | None]:
        return [record.value for record in self.read(topic, last, isolation)]

    def commit_to(self, topic: str, group: str, last: str) -> None:
        """A member joins, reads up to the value `last`, commits, and leaves."""
        consumer = self.consumer(topic, group)
        consumer.read_to(last)
        consumer.ask("commit")
        consumer.close().result(TIMEOUT_SECONDS)


@dataclass(frozen=True)
class Scenario:
    name: str
    run: Callable[[ControlledBroker], None]
    nodes: int = 1
    settings: Callable[[], dict[str, object]] = field(default=dict)
    every_library: bool = False


SCENARIOS: list[Scenario] = []
F = TypeVar("F", bound=Callable[..., None])


def case(
    *variants: str, nodes: int = 1, settings: Callable[[], dict[str, object]] = dict, every_library: bool = False
) -> Callable[[F], F]:
    """Registers a scenario. With variants, it runs once per variant, passed as the second argument.

    Set `every_library` if the outcome depends on what a library has cached, so that the gate does not sample the case.
    """

    def register(function: F) -> F:
        def add(*variant: str) -> None:
            name = " ".join([function.__name__, *variant])
            SCENARIOS.append(Scenario(name, lambda stage: function(stage, *variant), nodes, settings, every_library))

        each_variant: list[tuple[str, ...]] = [(each,) for each in variants]
        for variant in each_variant or [()]:
            add(*variant)
        return function

    return register
