"""The fixture of a case: a cluster that keeps deleted topics, and the commands that delete and undelete them."""

import contextlib
import re
from collections.abc import Sequence
from typing import Any

from confluent_kafka import KafkaException
from confluent_kafka.admin import NewTopic

from compat import nodes
from compat.harness import OTTLA, CheckedCluster, Node, Settings
from compat.runner import Case
from compat.suites.copy.proxy import Proxy
from compat.suites.restore.stage import Command
from compat.support.reader import TIMEOUT, Client, results

PARTITIONS = 3
SETTINGS = {
    # The free disk space of this machine must not matter.
    "deleted.topic.free.disk.percent": "0",
    "auto.create.topics.enable": "false",
    "auto.leader.rebalance.enable": "false",
    "offsets.topic.num.partitions": "3",
    "transaction.state.log.num.partitions": "3",
    "broker.heartbeat.interval.ms": "500",
    "broker.session.timeout.ms": "6000",
}


class Stage(contextlib.AbstractContextManager["Stage"]):
    cluster: CheckedCluster

    def __init__(self, case: Case) -> None:
        self.case = case

    def __exit__(self, *_: object) -> None:
        """The case ends whatever was started."""

    def start(self, count: int, own: Settings | None = None, **options: Any) -> None:
        settings = SETTINGS | (nodes.CLUSTER_SETTINGS if count > 1 else {}) | (own or {})
        self.cluster = self.case.enter(CheckedCluster(self.case, [OTTLA] * count, [], settings, **options))

    def client(self) -> Client:
        """Returns a new client, because librdkafka keeps waiting for a broker that it knows as the controller."""
        return Client(",".join(node.bootstrap for node in self.cluster.running()), "read_committed")

    def ottla(self, line: str, through: Proxy | None = None) -> Command:
        name, *words = line.split()
        address = through.address if through else ",".join(node.bootstrap for node in self.cluster.running())
        command = [str(nodes.ottla_binary()), name, "--bootstrap-server", address, *words]
        return self.case.enter(Command(command, self.case.directory() / "log", env={}))

    def undelete(self, line: str, code: int = 0, *patterns: str) -> str:
        command = self.ottla(f"undelete {line}")
        command.ended()
        command.ends_with(code, *patterns)
        return command.output()

    def topics(self) -> Any:
        """Returns the topics that a broker lists, by name."""
        client = self.client()
        return client.admin.list_topics(timeout=TIMEOUT.seconds).topics

    def create(self, topic: str, config: Settings | None = None, replicas: Sequence[int] = ()) -> None:
        """Creates a topic on `replicas`, or on all brokers. These take turns to lead its partitions."""
        client, ids = self.client(), list(replicas or (node.id for node in self.cluster.nodes))
        assignment = [ids[index:] + ids[:index] for index in range(PARTITIONS)]
        new = NewTopic(topic, PARTITIONS, replica_assignment=assignment, config=config or {})
        results(client.admin.create_topics([new]))
        self.wait_until_in_sync(topic)

    def delete(self, topic: str) -> None:
        """Deletes a topic, also while the controller changes."""

        def is_gone() -> bool:
            client = self.client()
            with contextlib.suppress(KafkaException):
                client.admin.delete_topics([topic], request_timeout=10)[topic].result()
            return topic not in self.topics()

        self.cluster.wait(f"the deletion of {topic}", is_gone)

    def wait_until_in_sync(self, topic: str) -> None:
        def is_in_sync() -> bool:
            found = self.topics().get(topic)
            partitions = list(found.partitions.values()) if found else []
            return bool(partitions) and all(it.leader > 0 and len(it.isrs) == len(it.replicas) for it in partitions)

        self.cluster.wait(f"all replicas of {topic} in the ISR", is_in_sync)

    def controller(self) -> Node:
        """Waits for an active controller among the running nodes."""

        def found() -> Node | None:
            command = self.ottla("kafka-metadata-quorum describe --status")
            command.ended()
            leader = re.search(r"LeaderId:\s+(\d+)", command.output())
            return next((it for it in self.cluster.running() if leader and it.id == int(leader[1])), None)

        return self.cluster.wait("an active controller", found)

    def kept_logs(self) -> list[str]:
        return [f"{node.id}: {path.name}" for node in self.cluster.nodes for path in node.data.glob("*.kept*-delete")]
