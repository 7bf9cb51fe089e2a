"""Tests the controls in a three-node `ottla cluster`. A call to any node applies to all."""

import re
import struct
from concurrent.futures import ThreadPoolExecutor

from compat import process
from compat.harness import same
from tooling import probe

from .faults import FENCED, PROTOCOLS, open_transaction
from .programs import TIMEOUT_SECONDS, Admin, record, until
from .stage import DAY, HOUR, TIMEOUT, ControlledBroker, case

NODES = (1, 2, 3)
UNKNOWN_TOPIC_OR_PARTITION = 3


def leaders(stage: ControlledBroker, topic: str) -> list[int]:
    described = stage.broker.tool(f"kafka-topics --describe --topic {topic}")
    return [int(leader) for leader in re.findall(r"Leader: (\d+)", described)]


def to_each(topic: str, value: str) -> list[dict[str, object]]:
    return [record(topic, value, partition) for partition in range(3)]


def offsets(stage: ControlledBroker, which: str, topic: str) -> list[int]:
    return [stage.admin.offset(which, topic, partition) for partition in range(3)]


@case(nodes=3)
def clients_follow_a_leader_that_moves(stage: ControlledBroker) -> None:
    stage.create("orders")
    producer = stage.producer()
    same(producer.write("orders", "first"), [0])
    consumer = stage.consumer("orders")
    consumer.read_to("first")
    [leader] = leaders(stage, "orders")
    for turn, node in enumerate(NODES, 1):
        target = {"to": leader % 3 + 1} if turn > 1 else {}
        moved = stage.broker.post("leader", node, topic="orders", partition=0, **target)
        assert moved["from"] == leader != moved["to"] == target.get("to", moved["to"]), (leader, target, moved)
        leader = moved["to"]
        same(leaders(stage, "orders"), [leader])
        same(producer.write("orders", f"move {turn}"), [turn])
        same(consumer.values_to(f"move {turn}"), [f"move {turn}"])


def no_fencing() -> dict[str, object]:
    return {"broker.session.timeout.ms": TIMEOUT}


@case(nodes=3, settings=no_fencing)
def a_leader_moves_before_a_paused_node_is_waited_for(stage: ControlledBroker) -> None:
    broker = stage.broker
    [active] = map(int, re.findall(r"LeaderId:\s+(\d+)", broker.tool("kafka-metadata-quorum describe --status")))
    to, paused = (node for node in NODES if node != active)
    broker.tool(f"kafka-topics --create --topic orders --replica-assignment {active}:{to}")
    broker.wait_for_topic("orders")
    broker.cluster("pause", paused)
    address = broker.bootstrap.split(",")[active - 1]
    with ThreadPoolExecutor() as pool, process.connect(address, TIMEOUT_SECONDS) as connection:

        def has_moved() -> bool:
            # Metadata v0 ends with the leader, then two replicas and two in-sync replicas, each pair after its count.
            answer = probe.call(connection, 3, 0, struct.pack(">ih6s", 1, 6, b"orders"))
            return int.from_bytes(answer[-28:-24], "big") == to

        moving = pool.submit(broker.post, "leader", active, topic="orders", partition=0)
        try:
            until("the leader has not moved", has_moved)
        finally:
            broker.cluster("resume", paused)
        same(moving.result(), {"from": active, "to": to})


@case(*PROTOCOLS, nodes=3)
def a_member_follows_its_coordinator(stage: ControlledBroker, protocol: str) -> None:
    stage.create("orders")
    producer = stage.producer()
    producer.write("orders", "first")
    consumer = stage.consumer("orders", "billing", protocol)
    consumer.events_to("assigned 0")
    consumer.read_to("first")
    for node in NODES:
        moved = stage.broker.post("coordinator", node, group="billing")
        assert moved["from"] != moved["to"], moved
        same(leaders(stage, "__consumer_offsets"), [moved["to"]])
        producer.write("orders", f"move {node}")
        same(consumer.values_to(f"move {node}"), [f"move {node}"])
        # librdkafka does not retry a commit that went to the previous coordinator.
        until("the commit is refused:", lambda: not consumer.refusal("commit"), lambda: consumer.refusal("commit"))
        same(stage.admin.committed("billing", "orders"), node + 1)
    same(consumer.events, [])
    stage.broker.post("rebalance", moved["from"], group="billing")
    same(consumer.events_to("assigned 0"), ["revoked 0", "assigned 0"])


@case(nodes=3)
def a_transaction_outlives_a_move_of_its_coordinator_but_not_a_fence(stage: ControlledBroker) -> None:
    stage.create("orders")
    producer = open_transaction(stage, "orders")
    moved = stage.broker.post("coordinator", transactional_id="tx")
    assert moved["from"] != moved["to"], moved
    same(leaders(stage, "__transaction_state"), [moved["to"]])
    producer.ask("commit")
    same(stage.values("orders", "pending", "read_committed"), ["pending"])
    producer.ask("begin")
    same(producer.write("orders", "fenced"), [2])
    stage.broker.post("fence", moved["from"], transactional_id="tx")
    same(stage.admin.offset("stable", "orders"), 4)
    assert (error := producer.refusal("commit")) in FENCED, error


@case(nodes=3)
def a_fault_holds_on_every_node_and_spares_replication(stage: ControlledBroker) -> None:
    stage.create("orders", partitions=3, min_insync_replicas=3)
    producer = stage.producer(idempotent=False)
    same(producer.send(*to_each("orders", "first")), [0, 0, 0])
    same(sorted(leaders(stage, "orders")), [*NODES])
    fetches = stage.broker.fault("Fetch", disconnect=True)
    writes = stage.broker.fault("Produce", error="INVALID_RECORD", times=1)
    same(producer.send(*to_each("orders", "refused")), ["INVALID_RECORD"] * 3)
    same(producer.send(*to_each("orders", "replicated")), [1, 1, 1])
    for node in NODES:
        same([stage.broker.listed(fetches, node), stage.broker.listed(writes, node)], [(0, True), (3, False)])
    stage.broker.call("DELETE", "faults", node=3)
    for partition in range(3):
        same(len(stage.read("orders", "replicated", partition=partition)), 2)


@case(nodes=3)
def the_clock_advances_on_every_node_and_spares_the_cluster(stage: ControlledBroker) -> None:
    stage.create("orders", partitions=3, retention_ms=2 * HOUR)
    stage.create("ledger", retention_ms=-1)
    producer = stage.producer()
    same(producer.send(*to_each("orders", "old")), [0, 0, 0])
    stage.commit_to("orders", "billing", "old")
    open_transaction(stage, "ledger")
    before = stage.broker.tool("kafka-topics --describe")
    stage.broker.post("clock", 2, advance_ms=2 * TIMEOUT)
    same((stage.admin.offset("stable", "ledger"), offsets(stage, "start", "orders")), (2, [0, 0, 0]))
    assert any(stage.admin.committed("billing", "orders", partition) for partition in range(3))
    stage.broker.post("clock", 3, advance_ms=8 * DAY)
    same(offsets(stage, "start", "orders"), [1, 1, 1])
    same([stage.admin.committed("billing", "orders", partition) for partition in range(3)], [None] * 3)
    same(stage.broker.tool("kafka-topics --describe"), before)
    # Records with real-clock timestamps must get their full retention time, even after a follower becomes the leader.
    same(producer.send(*to_each("orders", "new")), [1, 1, 1])
    stage.broker.post("leader", topic="orders", partition=0)
    stage.broker.advance(HOUR)
    same(stage.values("orders", "new"), ["new"])
    stage.broker.advance(2 * HOUR)
    same(offsets(stage, "start", "orders"), [2, 2, 2])


@case(nodes=3)
def a_reset_and_a_snapshot_reach_every_replica(stage: ControlledBroker) -> None:
    stage.create("orders", partitions=3)
    producer = stage.producer()
    producer.write("orders", "done")
    stage.commit_to("orders", "billing", "done")
    aborting = open_transaction(stage, "orders")
    aborting.ask("abort")
    # A connected producer may look for its coordinator after the reset, which recreates __transaction_state.
    aborting.close().result(TIMEOUT_SECONDS)
    producer.send(*to_each("orders", "seed"))
    until(
        "the stable offsets are",
        lambda: offsets(stage, "stable", "orders") == [4, 1, 1],
        lambda: offsets(stage, "stable", "orders"),
    )
    stage.broker.post("snapshots", 1, name="seeded")
    producer.send(*to_each("orders", "later"))
    stage.broker.post("reset", 2)
    same(stage.admin.topics(), [])
    stage.broker.post("reset", 3, snapshot="seeded")
    same((offsets(stage, "end", "orders"), stage.admin.committed("billing", "orders")), ([4, 1, 1], 1))
    for _ in NODES:
        same(stage.values("orders", "seed", "read_committed"), ["done", "seed"])
        stage.broker.post("leader", topic="orders", partition=0)
    same(stage.producer().send(*to_each("orders", "new")), [4, 1, 1])


def quick_heartbeats() -> dict[str, object]:
    """Sessions keep their default length, so a node that stalls for a few seconds is not fenced."""
    # With a shorter interval, heartbeats time out on a busy machine, and the cluster does not become ready.
    return {"broker.heartbeat.interval.ms": 750}


def quick_fencing() -> dict[str, object]:
    """Shortens the broker session to less than the ten seconds that a reset waits for a dead node to be fenced.

    If a node has no followers, only the expiry of its session reveals that it is dead.
    """
    return quick_heartbeats() | {"broker.session.timeout.ms": 3000}


@case(nodes=3, settings=quick_fencing)
def topics_are_kept_although_their_only_replica_is_down(stage: ControlledBroker) -> None:
    broker = stage.broker
    broker.tool("kafka-topics --create --topic orders --replica-assignment 1,2,3")
    broker.wait_for_topic("orders")
    same(stage.producer(idempotent=False).send(*to_each("orders", "old")), [0, 0, 0])
    broker.cluster("kill", 3)
    same(broker.post("reset", keep_topics=True)["unreached"], [3])
    # Only node 3 knows the end offset of its partition, so that partition restarts at offset 0.
    same(stage.producer(idempotent=False).send(*to_each("orders", "new")), [1, 1, 0])


@case(nodes=3, settings=quick_heartbeats)
def a_killed_node_is_passed_over_and_returns_without_the_old_records(stage: ControlledBroker) -> None:
    broker = stage.broker
    stage.create("orders", partitions=3, retention_ms=HOUR)
    stage.create("kept", partitions=3)
    producer = stage.producer(idempotent=False)
    same(producer.send(*to_each("orders", "old"), *to_each("kept", "old")), [0] * 6)
    broker.cluster("kill", 3)
    same(broker.post("faults", api="Produce", topic="kept", error="INVALID_RECORD")["unreached"], [3])
    same(producer.send(*to_each("kept", "refused")), ["INVALID_RECORD"] * 3)
    # Retention stops at the high watermark, which lags on a new leader until its follower has fetched. Reading the
    # records waits for it to catch up.
    for partition in range(3):
        stage.read("orders", "old", partition=partition)
    same(broker.advance(2 * HOUR)["unreached"], [3])
    same(offsets(stage, "start", "orders"), [1, 1, 1])
    same(broker.http("POST", "snapshots", {"name": "partial"})[0], 503)
    same(broker.post("reset", 2)["unreached"], [3])
    same(stage.admin.topics(), [])
    stage.create("kept", partitions=3)
    same(stage.producer().send(*to_each("kept", "new")), [0, 0, 0])
    broker.cluster("restart", 3)
    node_3_serves_only_what_is_new(stage)


@case(nodes=3, settings=quick_heartbeats)
def a_snapshot_survives_a_crash_and_parts_of_two_are_never_mixed(stage: ControlledBroker) -> None:
    broker = stage.broker
    stage.create("orders", partitions=3)
    stage.producer().send(*to_each("orders", "seed"))
    broker.post("snapshots", name="mixed")
    [part] = broker.home.glob("ottla-cluster-*/node-3/data/ottla-snapshot-mixed.bin")
    older = part.read_bytes()
    broker.post("snapshots", name="mixed")
    broker.post("snapshots", name="seeded")
    stage.producer().send(*to_each("orders", "later"))
    broker.cluster("kill", 3)
    part.write_bytes(older)
    broker.cluster("restart", 3)

    def refusal() -> str:
        return str(broker.http("POST", "reset", {"snapshot": "mixed"}))

    # Retry, because the other nodes skip node 3 until they learn that it is unfenced.
    until("the refusal is", lambda: "nodes 1 and 3 were taken at different times" in refusal(), refusal)
    broker.post("reset", 3, snapshot="seeded")
    same(stage.producer().send(*to_each("orders", "new")), [1, 1, 1])


@case(nodes=3)
def a_fault_hits_only_its_node_and_any_node_lists_the_failure(stage: ControlledBroker) -> None:
    stage.create("orders", partitions=3)
    led_by = leaders(stage, "orders")
    stage.broker.fault("Produce", error="INVALID_RECORD", node=2)
    sent = stage.producer(idempotent=False).send(*to_each("orders", "first"))
    same(sent, ["INVALID_RECORD" if leader == 2 else 0 for leader in led_by])
    failed = stage.broker.call("GET", "requests", node=3)["failed"]
    same({each["node"] for each in failed if each["error"] == "INVALID_RECORD"}, {2})


def node_3_serves_only_what_is_new(stage: ControlledBroker) -> None:
    broker = stage.broker
    move = {"topic": "kept", "partition": 0, "to": 3}
    # The request is rejected until the node is in sync.
    until(
        "the leader does not move:",
        lambda: broker.http("POST", "leader", move, 3)[0] == 200,
        lambda: broker.http("POST", "leader", move, 3),
    )
    same(stage.admin.topics(), ["kept"])
    same(stage.values("kept", "new"), ["new"])


@case(nodes=3, settings=quick_heartbeats)
def a_paused_node_is_passed_over_and_serves_again(stage: ControlledBroker) -> None:
    broker = stage.broker
    stage.create("kept")
    stage.producer().write("kept", "old")
    broker.cluster("pause", 3)
    same(broker.post("reset")["unreached"], [3])
    broker.cluster("resume", 3)
    # Like any broker, the resumed node briefly responds with its state from before the pause.
    with process.connect(broker.bootstrap.split(",")[2], TIMEOUT_SECONDS) as connection:
        until("it has the topic", lambda: process.metadata(connection, "kept") == UNKNOWN_TOPIC_OR_PARTITION)
    until("it is fenced", lambda: "(id: 3 " in broker.tool("kafka-broker-api-versions"))
    stage.admin = stage.client(Admin, "admin", "admin")
    stage.create("kept")
    same(stage.producer().write("kept", "new"), [0])
    node_3_serves_only_what_is_new(stage)
