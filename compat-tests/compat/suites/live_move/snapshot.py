"""A new broker joins a controller of Kafka that has trimmed its log. Then Kafka's broker starts on its snapshots."""

from compat.harness import KAFKA, OTTLA, Case, Node

from .stage import MigratingCluster

SETTINGS = {
    "metadata.log.max.record.bytes.between.snapshots": "2000",
    "metadata.log.segment.ms": "2000",
    "metadata.max.retention.bytes": "1",
}


def run(case: Case) -> None:
    with MigratingCluster(case, 2, 1, SETTINGS, absent=[2]) as stage:
        kafka, ours = stage.brokers
        [controller] = stage.controllers
        stage.place("early", "1", "--config retention.ms=123456789")
        # Kafka looks once a minute for segments to remove.
        stage.wait("the controller does not trim its log", lambda: offsets(controller, "log")[0] > 0)

        stage.start_as([ours], OTTLA)
        stage.place("late", "2", "--config min.insync.replicas=1")
        stage.write("late", ["one"])
        fetched = offsets(controller, "log")[-1]
        stage.wait("the broker writes no snapshot", lambda: offsets(ours, "checkpoint")[-1] > fetched)
        stage.wait("the broker does not trim its log", lambda: offsets(ours, "log")[0] > fetched)
        # From here on, requests go only to the new broker.
        stage.stop([kafka])
        check_broker_state(stage, "from the controller's snapshot")

        stage.stop([ours])
        stage.start_as([ours], OTTLA)
        check_broker_state(stage, "from its own snapshot")
        stage.stop([ours])
        written = offsets(ours, "checkpoint")
        stage.start_as([ours], KAFKA)
        loaded = [offset for offset in written if f"handleLoadSnapshot({offset:020}" in ours.logged()]
        case.check("Kafka's broker loads a snapshot that it finds", loaded, f"none of {written}")
        check_broker_state(stage, "as Kafka")


def offsets(node: Node, suffix: str) -> list[int]:
    """Returns the base offsets of the node's metadata segments, or the end offsets of its snapshots."""
    return sorted(int(file.name[:20]) for file in (node.data / "__cluster_metadata-0").glob(f"*.{suffix}")) or [0]


def check_broker_state(stage: MigratingCluster, how: str) -> None:
    stage.shows("kafka-configs --describe --topic early", "retention.ms=123456789")
    found = stage.read("late")
    stage.case.check(f"the broker serves {how}", found == ["one"], found)
