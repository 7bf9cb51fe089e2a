"""Makes a change, and repeats one request from the moment of the response until it shows the change.

The result is a table, not a verdict. In a cluster, the first node gets the change and the last one gets the request.
"""

import contextlib
import itertools
import os
import statistics
import time
from collections import Counter
from collections.abc import Callable, Sequence
from functools import partial
from typing import NamedTuple

from compat import harness
from compat.waiting import Timeout

from .probe import ERRORS, OK, TIMEOUT_MS, Probe

UNKNOWN, TOO_LARGE, DENIED, EXISTS = (ERRORS[code] for code in (3, 10, 29, 36))
POLL_SECONDS = 0.001
SETTINGS = {
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "allow.everyone.if.no.acl.found": "true",
    # Kafka's controllers serve only super users until they have a quorum, and the probes must not be super users.
    "super.users": "User:node",
    "listener.security.protocol.map": "CONTROLLER:SASL_PLAINTEXT,PLAINTEXT:PLAINTEXT",
    "sasl.enabled.mechanisms": "PLAIN",
    "sasl.mechanism.controller.protocol": "PLAIN",
    "listener.name.controller.plain.sasl.jaas.config": "org.apache.kafka.common.security.plain.PlainLoginModule "
    'required username="node" password="node" user_node="node";',
    "offsets.topic.num.partitions": "50",
    "transaction.state.log.num.partitions": "50",
}
GROUP, TRANSACTION = 0, 1
USER = "ANONYMOUS"


class Step(NamedTuple):
    """A request for a topic, which is repeated until it gets the `final` response."""

    request: Callable[[str], str]
    final: str = OK


class Sample(NamedTuple):
    # The responses before the final one, without repetitions.
    early: tuple[str, ...]
    # When the first request that got the final response was sent.
    ms: float


def main(target: str, count: int, rounds: int) -> int:
    with harness.Cluster([target] * count, [], SETTINGS) as cluster, contextlib.ExitStack() as stack:
        probes = {node.id: stack.enter_context(contextlib.closing(Probe(node.bootstrap))) for node in cluster.nodes}
        print("| change, request | too early | median ms | longest ms | early responses |\n|---|---|---|---|---|")
        coordinator = measure_coordinators(probes)
        topics = (f"race-{number}" for number in itertools.count())
        for title, steps in cases(probes[1], probes[count], count, coordinator).items():
            show(title, [[poll(step, topic) for step in steps][-1] for topic in itertools.islice(topics, rounds)])
    print(f"Nodes: {count}. Cores: {os.cpu_count()}. Load average: {os.getloadavg()[0]:.0f}.")
    return 0


def measure_coordinators(probes: dict[int, Probe]) -> Probe:
    """A cluster loads its coordinators once, so each has one sample. Returns the transaction coordinator."""
    first = probes[1]
    poll(Step(partial(first.find_coordinator, key_type=GROUP)), "id")
    show("first FindCoordinator, OffsetFetch", [poll(Step(probes[first.coordinator].fetch_offsets), "id")])
    poll(Step(partial(first.find_coordinator, key_type=TRANSACTION)), "id")
    show("first FindCoordinator, InitProducerId", [poll(Step(probes[first.coordinator].init_producer), "id")])
    return probes[first.coordinator]


def cases(admin: Probe, client: Probe, leader: int, coordinator: Probe) -> dict[str, list[Step]]:
    """The last step of each case is measured."""
    create, produce = Step(partial(admin.create_topic, leader=leader)), Step(client.produce)
    ready, limit = [create, produce], Step(partial(admin.set_size_limit, value="20"))
    grown = [*ready, Step(partial(admin.add_partition, leader=leader))]
    deleted = [*ready, Step(admin.delete_topic)]
    raised = [*ready, limit, Step(client.produce, TOO_LARGE), Step(partial(admin.set_size_limit, value="2000"))]
    denied = [*ready, Step(partial(admin.create_acl, user="other")), Step(client.produce, DENIED)]
    allowed = [*denied, Step(partial(admin.create_acl, user=USER))]
    revoked = [*allowed, produce, Step(partial(admin.delete_acl, user=USER))]
    describe_acl, add = partial(client.describe_acl, user=USER), Step(partial(coordinator.add_to_transaction, "id"))
    # In a cluster, another node may lead an auto-created topic.
    auto_created = {"auto-creation and Metadata, Produce": [Step(partial(client.metadata, auto_create=True)), produce]}
    return {
        "CreateTopics, Metadata": [create, Step(client.metadata)],
        "CreateTopics, DescribeConfigs": [create, Step(client.describe_size_limit)],
        "CreateTopics, Produce": ready,
        "CreateTopics, ListOffsets": [create, Step(client.list_offsets)],
        "CreateTopics, CreateTopics": [create, Step(create.request, EXISTS)],
        "CreateTopics, IncrementalAlterConfigs": [create, limit],
        "CreateTopics and Metadata, ListOffsets": [create, Step(client.metadata), Step(client.list_offsets)],
        "CreateTopics and Metadata, Produce": [create, Step(client.metadata), produce],
        "CreateTopics and Metadata, Fetch": [create, Step(client.metadata), Step(client.fetch)],
        **(auto_created if admin is client else {}),
        "CreatePartitions, Metadata": [*grown, Step(partial(client.metadata, partitions=2))],
        "CreatePartitions, Produce": [*grown, Step(partial(client.produce, index=1))],
        "IncrementalAlterConfigs, DescribeConfigs": [*raised, Step(partial(client.describe_size_limit, value="2000"))],
        "a higher size limit, Produce": [*raised, produce],
        "CreateAcls, DescribeAcls": [*allowed, Step(describe_acl)],
        "CreateAcls, Produce": [*allowed, produce],
        "DeleteAcls, DescribeAcls": [*revoked, Step(describe_acl, "no ACL")],
        "DeleteTopics, Metadata": [*deleted, Step(client.metadata, UNKNOWN)],
        "DeleteTopics, DescribeConfigs": [*deleted, Step(client.describe_size_limit, UNKNOWN)],
        "DeleteTopics, Produce": [*deleted, Step(client.produce, UNKNOWN)],
        "DeleteTopics, CreateTopics": [*deleted, create],
        "EndTxn, AddPartitionsToTxn": [*ready, add, Step(lambda _: coordinator.commit("id")), add],
    }


def poll(step: Step, name: str) -> Sample:
    early: dict[str, None] = {}
    begin = time.monotonic()
    for _ in Timeout(TIMEOUT_MS // 1000, POLL_SECONDS).attempts():
        ms = (time.monotonic() - begin) * 1000
        if (response := step.request(name)) == step.final:
            return Sample(tuple(early), ms)
        early[response] = None
    raise SystemExit(f"{name}: expected {step.final} within {TIMEOUT_MS} ms, but got only {', '.join(early)}")


def show(title: str, samples: Sequence[Sample]) -> None:
    times = [sample.ms for sample in samples if sample.early]
    seen = Counter(" then ".join(sample.early) for sample in samples if sample.early)
    figures = f"{statistics.median(times):.0f} | {max(times):.0f}" if times else " | "
    responses = ", ".join(f"{text} ({count})" for text, count in seen.most_common())
    print(f"| {title} | {len(times)}/{len(samples)} | {figures} | {responses} |", flush=True)
