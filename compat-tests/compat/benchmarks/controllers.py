"""Three controllers with 1,000,000 partitions: whether they keep their leader through snapshots and broker failures.

The 100 brokers exist only as registrations and heartbeats, so the partitions need no logs. In each round, one of them
has itself fenced, which is the same decision as after its failure.
"""

import contextlib
import os
import statistics
import struct
import threading
import time
import uuid
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from typing import TypeVar

from compat import bench, bench_pages, nodes
from compat.harness import OTTLA, Cluster, Node
from compat.waiting import Timeout

from .wire import NO_TAGS, NULL, array, call, create_topics, string

T = TypeVar("T")
PARTITIONS, PARTITIONS_PER_TOPIC, TOPICS_PER_REQUEST = 1_000_000, 20, 100
BROKERS, FIRST_BROKER_ID, HEARTBEAT_SECONDS = 100, 101, 2
# Kafka's default snapshot interval. It is multiplied by `--scale`, so a small run writes as many snapshots as a full
# one.
BYTES_BETWEEN_SNAPSHOTS = 20 * 2**20
FEATURES = ["metadata", "kraft", "transaction", "group", "eligible.leader.replicas", "share", "streams"]
NOT_LEADER, TIMED_OUT, TOPIC_EXISTS, NOT_CONTROLLER = 6, 7, 36, 41
TIMEOUT = Timeout(seconds=300, pause_seconds_max=0.1)


class NotActiveError(Exception):
    """The controller is not the active one, so the request must go to another."""


class Quorum:
    def __init__(self, members: list[Node]) -> None:
        self.members = members
        self.active = members[0]

    def ask(self, request: Callable[[str], T]) -> T:
        """Calls `request` with the address of one controller after another, until the active one responds."""
        for _ in TIMEOUT.attempts():
            for member in dict.fromkeys([self.active, *self.members]):
                with contextlib.suppress(OSError, NotActiveError):
                    result = request(str(member.controller))
                    self.active = member
                    return result
        raise SystemExit(f"no controller was active for {TIMEOUT.seconds} s")

    def log_lines(self, text: str) -> list[int]:
        """How often each controller has logged `text`."""
        return [member.log.read_text().count(text) for member in self.members]


class SimulatedBroker:
    def __init__(self, quorum: Quorum, broker_id: int, port: int) -> None:
        self.quorum, self.id, self.port = quorum, broker_id, port
        self.has_stopped, self.sending = threading.Event(), threading.Lock()
        self.epoch = quorum.ask(partial(self.register, uuid.uuid4().bytes))
        quorum.ask(self.heartbeat)

    def register(self, unique: bytes, address: str) -> int:
        """Sends BrokerRegistration v4 with `unique` as incarnation and directory id. Returns the broker epoch."""
        listener = string("PLAINTEXT") + string("127.0.0.1") + struct.pack(">Hh", self.port, 0) + NO_TAGS
        features = (string(f"{name}.version") + struct.pack(">hh", 0, 100) + NO_TAGS for name in FEATURES)
        body = struct.pack(">i", self.id) + string(nodes.CLUSTER_ID) + unique + array([listener]) + array(features)
        body += NULL + struct.pack(">?", False) + array([unique]) + struct.pack(">q", -1)
        error, epoch = call(address, 62, 4, body).numbers("4xhq")
        check(error)
        return epoch

    def heartbeat(self, address: str) -> None:
        """Sends BrokerHeartbeat v0 as a caught-up broker. A stopped broker asks to be fenced."""
        with self.sending:
            body = struct.pack(">iqq??", self.id, self.epoch, 2**40, self.has_stopped.is_set(), False)
            check(*call(address, 63, 0, body).numbers("4xh"))

    def run(self) -> None:
        while not self.has_stopped.wait(HEARTBEAT_SECONDS):
            self.quorum.ask(self.heartbeat)

    def fail(self) -> float:
        """Has this broker fenced, and returns the seconds until its partitions' new leaders are committed."""
        begin = time.monotonic()
        self.has_stopped.set()
        self.quorum.ask(self.heartbeat)
        return time.monotonic() - begin


def main(rounds: int, scale: float) -> int:
    load, begin = os.getloadavg()[0], time.monotonic()
    topics = [f"team.service.events-{n}" for n in range(max(1, int(PARTITIONS * scale) // PARTITIONS_PER_TOPIC))]
    settings = {"metadata.log.max.record.bytes.between.snapshots": str(max(1, int(BYTES_BETWEEN_SNAPSHOTS * scale)))}
    with Cluster([], [OTTLA] * 3, nodes.CLUSTER_SETTINGS | settings, has_admin_listener=False) as cluster:
        quorum = Quorum(cluster.nodes)
        with simulated_brokers(quorum, max(rounds + 3, int(BROKERS * scale))) as brokers:
            figures = measure(quorum, topics, brokers[:rounds])
    header = [f"{len(topics) * PARTITIONS_PER_TOPIC:,} partitions, {len(brokers)} simulated brokers", "Ottla"]
    print(bench_pages.lines([header, ["---", "--:"], *([name, str(value)] for name, value in figures.items())]))
    print(bench.circumstances(rounds, scale, (time.monotonic() - begin) / 60, load, "rounds"))
    return 0


@contextlib.contextmanager
def simulated_brokers(quorum: Quorum, count: int) -> Iterator[list[SimulatedBroker]]:
    (port,) = nodes.free_ports(1)
    brokers, running = [], []
    with ThreadPoolExecutor(count) as pool:
        try:
            for broker_id in range(FIRST_BROKER_ID, FIRST_BROKER_ID + count):
                brokers.append(SimulatedBroker(quorum, broker_id, port))
                running.append(pool.submit(brokers[-1].run))
            yield brokers
        finally:
            for broker in brokers:
                broker.has_stopped.set()
    for heartbeats in running:
        heartbeats.result()


def measure(quorum: Quorum, topics: list[str], victims: list[SimulatedBroker]) -> dict[str, object]:
    first_epoch, begin = quorum.ask(leader_epoch), time.monotonic()
    for at in range(0, len(topics), TOPICS_PER_REQUEST):
        quorum.ask(partial(create, topics[at : at + TOPICS_PER_REQUEST]))
    creation_seconds, created_epoch = time.monotonic() - begin, quorum.ask(leader_epoch)
    fence_seconds = []
    for victim in victims:
        fence_seconds.append(victim.fail())
        # Followers replay the change after the response. Wait, so that any election which this causes is counted.
        time.sleep(HEARTBEAT_SECONDS)
    return {
        "creating the partitions, s": bench.number(creation_seconds),
        "elections meanwhile (goal: 0)": created_epoch - first_epoch,
        "fencing a broker, median, s": bench.number(statistics.median(fence_seconds)),
        "elections while brokers were fenced (goal: 0)": quorum.ask(leader_epoch) - created_epoch,
        "brokers fenced despite their heartbeats (goal: 0)": sum(quorum.log_lines("its session has timed out")),
        "snapshots of a controller, at least": min(quorum.log_lines("Generated the snapshot")),
        "resident memory of a controller, at most, MiB": max(it.resident_bytes() for it in quorum.members) // 2**20,
    }


def create(names: list[str], address: str) -> None:
    # A request that is repeated after an election may have been carried out already.
    for error in create_topics(address, names, PARTITIONS_PER_TOPIC) - {TOPIC_EXISTS}:
        check(error)


def leader_epoch(address: str) -> int:
    """Reads the quorum's leader epoch with DescribeQuorum v0."""
    topic = string("__cluster_metadata") + array([struct.pack(">i", 0) + NO_TAGS]) + NO_TAGS
    response = call(address, 55, 0, array([topic]))
    check(*response.numbers("h"))
    _topics, _name, _partitions = response.varint(), response.string(), response.varint()
    _index, error, _leader, epoch = response.numbers("ihii")
    check(error)
    return epoch


def check(error: int) -> None:
    if error in (NOT_LEADER, TIMED_OUT, NOT_CONTROLLER):
        raise NotActiveError
    assert not error, f"the controller responded with error {error}"
