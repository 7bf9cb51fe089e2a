"""Moving leaders and replicas, between nodes and between log directories."""

import itertools

from compat import waiting

from .. import fixtures
from ..clients import Request, items
from ..fixtures import Topic
from ..servers import CLUSTER, SECURED
from ..stage import Rows, Stage, Step

ROWS = Rows(CLUSTER)


def reassignment(topic: Topic, replicas: list[int]) -> Request:
    listed = [{"Name": topic.name, "Partitions": topic.each("PartitionIndex", Replicas=replicas)}]
    return Request("AlterPartitionReassignments", Topics=listed)


def has_everywhere(stage: Stage, topic: Topic, **wanted: object) -> bool:
    """Whether node 1 reports these fields for all partitions."""
    partitions = items(stage.call("Metadata", Topics=[{"Name": topic.name}]), "Topics.Partitions")
    return all(partition[name] == value for partition in partitions for name, value in wanted.items())


@ROWS.add("ElectLeaders: of N partitions, until they have moved", 5)
def elect_leaders(stage: Stage) -> Step:
    topic = fixtures.own_topic(stage, stage.size, 1, 2, 3)
    fixtures.fill(stage, [topic])
    request = Request("ElectLeaders", TopicPartitions=[{"Topic": topic.name, "Partitions": topic.partitions}])
    orders = itertools.cycle([[2, 1, 3], [1, 2, 3]])

    def step() -> None:
        replicas = next(orders)
        stage.connection.call(reassignment(topic, replicas))
        waiting.until("the new order of replicas", lambda: has_everywhere(stage, topic, ReplicaNodes=replicas))
        stage.timed(request, is_done=lambda: has_everywhere(stage, topic, LeaderId=replicas[0]))

    return step


@ROWS.add("AlterPartitionReassignments: a second replica of N partitions, until it is in sync", 5)
def add_replicas(stage: Stage) -> Step:
    topic = fixtures.own_topic(stage, stage.size, 1, min_insync_replicas="1")
    fixtures.fill(stage, [topic])

    def step() -> None:
        stage.timed(reassignment(topic, [1, 2]), is_done=lambda: has_everywhere(stage, topic, IsrNodes=[1, 2]))
        stage.connection.call(reassignment(topic, [1]))
        waiting.until("the replicas are removed", lambda: len(fixtures.folders(stage, [topic.name])) == stage.size)

    return step


@ROWS.add("AlterReplicaLogDirs: N partitions, until they have moved", 3, SECURED)
def move_between_directories(stage: Stage) -> Step:
    topic = fixtures.own_topic(stage, stage.size)
    fixtures.fill(stage, [topic])
    targets = itertools.cycle(sorted(stage.server.members[0].directory.glob("data*")))

    def step() -> None:
        target = next(targets)
        moved = {target / f"{topic.name}-{index}" for index in topic.partitions}
        listed = [{"Path": str(target), "Topics": [{"Name": topic.name, "Partitions": topic.partitions}]}]
        request = Request("AlterReplicaLogDirs", Dirs=listed)
        stage.timed(request, is_done=lambda: set(fixtures.folders(stage, [topic.name])) == moved)

    return step
