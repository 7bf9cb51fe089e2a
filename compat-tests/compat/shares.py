"""Java's share consumer gets the deliveries, errors and dead letters that Apache Kafka gives it: on one node, and on three of which one is killed.

The cases are Queues.java and QueueFaults.java in compat-tests/uses.
"""

from . import nodes, summary, uses

SETTINGS = {
    "auto.create.topics.enable": "false",
    "offsets.topic.num.partitions": "1",
    "share.coordinator.state.topic.num.partitions": "1",
    "transaction.state.log.num.partitions": "1",
    # Members have their partitions at once, and a lock can run out within a case.
    "group.share.assignment.interval.ms": "0",
    "group.share.heartbeat.interval.ms": "100",
    "group.share.min.heartbeat.interval.ms": "100",
    "group.share.min.record.lock.duration.ms": "1000",
    # Who takes over finds snapshots and updates, in a log that is pruned.
    "share.coordinator.snapshot.update.records.per.snapshot": "4",
    "share.coordinator.cold.partition.snapshot.interval.ms": "100",
    "share.coordinator.state.topic.prune.interval.ms": "50",
    # Leaders stay where a case has seen them.
    "auto.leader.rebalance.enable": "false",
}
FAULTS = ["coordinator-killed", "leader-killed"]


def main(target: str, only: list[str] | None) -> int:
    report = summary.Report("shares")
    faults, others = [name for name in only or [] if name in FAULTS], [name for name in only or [] if name not in FAULTS]
    if others or not only:
        with nodes.node(target, settings=SETTINGS) as node:
            uses.run([node], "Queues", others, report)
    if faults or not only:
        with nodes.Cluster(target, settings=SETTINGS) as cluster:
            uses.run(cluster.nodes, "QueueFaults", faults, report)
            cluster.has_failed = bool(report.failed)
    return report.close()
