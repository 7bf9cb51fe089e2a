"""Transactions in a cluster that has brokers of both Ottla and Apache Kafka.

The requests are the steps of compat-tests/replies/transactions.steps, so that each goes to the broker that is meant.
"""

import contextlib
import itertools
from collections.abc import Iterator
from dataclasses import dataclass

from . import cases, nodes, replies, summary

STEPS = replies.DATA / "transactions.steps"
# Each broker leads one partition of each coordinator, and keeps it on a busy machine.
SETTINGS = {**cases.parse(STEPS).settings, "offsets.topic.num.partitions": 3, "transaction.state.log.num.partitions": 3,
            "broker.session.timeout.ms": 60_000}
GROUP, TRANSACTION = 0, 1
PRODUCED = "/responses/0/partitionResponses/0/errorCode"
FETCHED = "/responses/0/partitions/0"
PARTITION = "/topics/0/partitions/0"
INVALID_PRODUCER_EPOCH, UNSTABLE_OFFSET_COMMIT, TRANSACTION_ABORTABLE = 47, 88, 120
# Versions of Produce, TxnOffsetCommit and EndTxn, by whether the client adds partitions itself.
VERSIONS = {True: (11, 4, 4), False: (12, 5, 5)}


class Unexpected(Exception):
    """A broker did not come to give the reply."""


@dataclass
class Client:
    runner: replies.Runner

    def expect(self, node: nodes.Node, step: str, pointer: str, value: object) -> None:
        """Asks again until then, as clients do: brokers hear of leaders and markers one after the other."""
        reply = self.runner.ask(node, f"{step} until {pointer}={value}")
        if replies.at(reply, pointer) != value:
            raise Unexpected(f"node {node.id} ({node.name}): {step}: {pointer} is not {value} in {reply}")

    def use(self, **words: object) -> None:
        self.runner.corpus.words.update({name: str(value) for name, value in words.items()})

    def key_at(self, node: nodes.Node, kind: int, prefix: str) -> str:
        """A name that this broker is the coordinator of. The three that are tried belong to three partitions."""
        for key in (f"{prefix}-{n}" for n in range(3)):
            found = self.runner.ask(node, f"FindCoordinator@2 {{key:'{key}',keyType:{kind}}} until /errorCode=0")
            if replies.at(found, "/nodeId") == node.id:
                return key
        raise Unexpected(f"node {node.id} coordinates nothing of type {kind}: {found}")


@contextlib.contextmanager
def client() -> Iterator[Client]:
    with replies.WireJvm() as jvm:
        yield Client(replies.Runner(jvm, None, cases.parse(STEPS)))


def with_kafka(report: summary.Report) -> None:
    with nodes.Cluster("ottla", controllers=1, kinds={3: "kafka"}, settings=SETTINGS) as cluster, client() as asking:
        ours, kafka = cluster.node(1), cluster.node(3)
        work(asking, [(ours, kafka), (kafka, ours)], report, "a broker of Apache Kafka among ours")


def work(asking: Client, pairs: list[tuple[nodes.Node, nodes.Node]], report: summary.Report, case: str) -> None:
    """The first of a pair coordinates transactions; the second has their records and offsets."""
    for number, ((coordinator, leader), adds, commits) in enumerate(itertools.product(pairs, (True, False), (True, False))):
        name = (f"{case}: {coordinator.name} {coordinator.id} {'commits' if commits else 'aborts'} at {leader.name} {leader.id}, "
                f"the {'client' if adds else 'broker'} adds partitions")
        try:
            asking.use(id=asking.key_at(coordinator, TRANSACTION, f"id-{number}"), group=asking.key_at(leader, GROUP, f"group-{number}"),
                       topic=f"transacted-{number}", topicId="$UNKNOWN", commit=str(commits).lower())
            asking.runner.ask(leader, f"placed-topic replicas={leader.id},{coordinator.id}")
            transact(asking, coordinator, leader, adds, commits)
        except Unexpected as why:
            report.check(name, False, why)
            return
        report.check(name, True)


def transact(asking: Client, coordinator: nodes.Node, leader: nodes.Node, adds: bool, commits: bool) -> None:
    produce, commit, end = VERSIONS[adds]
    expect = asking.expect
    expect(coordinator, "init@5", "/errorCode", 0)
    expect(leader, f"produce@{produce} epoch=7", PRODUCED, INVALID_PRODUCER_EPOCH)
    if adds:
        expect(leader, f"produce@{produce}", PRODUCED, TRANSACTION_ABORTABLE)
        expect(leader, f"commit-offset@{commit}", f"{PARTITION}/errorCode", TRANSACTION_ABORTABLE)
        expect(coordinator, "add@3", "/resultsByTopicV3AndBelow/0/resultsByPartition/0/partitionErrorCode", 0)
        expect(coordinator, "add-offsets@4", "/errorCode", 0)
    expect(leader, f"produce@{produce}", PRODUCED, 0)
    expect(leader, f"commit-offset@{commit} offset=5", f"{PARTITION}/errorCode", 0)
    expect(leader, "fetch@12", f"{FETCHED}/lastStableOffset", 0)
    expect(leader, "offsets@7", f"{PARTITION}/errorCode", UNSTABLE_OFFSET_COMMIT)
    expect(coordinator, f"end@{end}", "/errorCode", 0)
    expect(coordinator, "describe", "/transactionStates/0/transactionState", "CompleteCommit" if commits else "CompleteAbort")
    # The coordinator's broker follows this partition, and must see the same.
    for replica in (leader, coordinator):
        expect(replica, "fetch@12", f"{FETCHED}/records/1/producerEpoch", 0 if adds else 1)
        expect(replica, "fetch@12", f"{FETCHED}/abortedTransactions/0/firstOffset", None if commits else 0)
    expect(leader, "offsets@7", f"{PARTITION}/errorCode", 0)
    expect(leader, "offsets@7", f"{PARTITION}/committedOffset", 5 if commits else -1)
    expect(leader, f"produce@{produce} sequence=1", PRODUCED, TRANSACTION_ABORTABLE if adds else INVALID_PRODUCER_EPOCH)
