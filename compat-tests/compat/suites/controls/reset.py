"""Resets, on one node.

Cases with the variant `deletion` delete the topic instead, for comparison. The suite `resets` has clients that poll
without a pause.
"""

from compat.harness import same

from .faults import PROTOCOLS, a_successor_commits_alone, open_transaction
from .programs import TIMEOUT_SECONDS, Client, Producer, until
from .stage import DAY, HOUR, ControlledBroker, case

WAYS = ("reset", "deletion")


@case()
def a_reset_leaves_nothing(stage: ControlledBroker) -> None:
    broker = stage.broker
    stage.create("orders", partitions=2, max_message_bytes=500)
    stage.producer().write("orders", "old")
    stage.commit_to("orders", "billing", "old")
    # A connected producer may look for its coordinator at any time, which recreates __transaction_state.
    open_transaction(stage, "orders").close(wait_ms=0).result(TIMEOUT_SECONDS)
    broker.fault("Produce", error="INVALID_RECORD")
    broker.advance(1000)
    assert "Ongoing" in broker.tool("kafka-transactions list")
    broker.post("reset")
    same(stage.admin.topics(), [])
    same((broker.call("GET", "faults")["faults"], broker.call("GET", "clock")["ahead_ms"]), ([], 0))
    same(broker.tool("kafka-consumer-groups --list").split(), [])
    same(broker.tool("kafka-transactions list").splitlines()[1:], [])
    stage.create("orders")
    same(stage.admin.committed("billing", "orders"), None)
    same(stage.producer().write("orders", "new" * 500), [0])
    same(stage.consumer("orders", "billing").values_to("new" * 500), ["new" * 500])


@case()
def time_runs_as_usual_after_the_clock_was_set_back(stage: ControlledBroker) -> None:
    for _ in range(2):
        stage.create("orders", retention_ms=2 * HOUR)
        producer = open_transaction(stage, "orders")
        stage.broker.advance(HOUR)
        same((stage.admin.offset("start", "orders"), stage.admin.offset("stable", "orders")), (0, 2))
        stage.broker.advance(30 * DAY)
        same(stage.admin.offset("start", "orders"), 2)
        producer.close()
        stage.broker.post("reset")


def wipe(stage: ControlledBroker, way: str) -> None:
    if way == "reset":
        stage.broker.post("reset")
    else:
        stage.broker.tool("kafka-topics --delete --topic orders")


def purge_deleted_topic(stage: ControlledBroker, client: Client, way: str) -> None:
    """Purges a deleted topic from a franz-go client, which would otherwise reject the recreated topic."""
    if stage.library == "franz-go" and way == "deletion":
        if isinstance(client, Producer):
            [refusal] = client.write("orders", "refused")
            if refusal == "UNKNOWN_TOPIC_OR_PARTITION":
                # The request that auto-creates a topic gets this error, and the topic appears a moment later.
                until("the topics are", lambda: "orders" in stage.admin.topics(), stage.admin.topics)
            else:
                same(refusal, "UNKNOWN_TOPIC_ID")
        client.ask("purge", topic="orders")


def a_producer_goes_on(stage: ControlledBroker, producer: Producer, way: str) -> None:
    stage.create("orders")
    for turn in range(3):
        values = [f"{turn} first", f"{turn} second"]
        same([producer.write("orders", value)[0] for value in values], [0, 1])
        same(stage.values("orders", values[-1]), values)
        wipe(stage, way)
        stage.create("orders")
        purge_deleted_topic(stage, producer, way)


@case(*WAYS, every_library=True)
def a_connected_producer_goes_on(stage: ControlledBroker, way: str) -> None:
    a_producer_goes_on(stage, stage.producer(idempotent=False), way)


@case(*WAYS, every_library=True)
def a_connected_idempotent_producer_goes_on(stage: ControlledBroker, way: str) -> None:
    a_producer_goes_on(stage, stage.producer(), way)


def creating_topics() -> dict[str, object]:
    return {"auto.create.topics.enable": "true"}


@case(*WAYS, settings=creating_topics, every_library=True)
def a_connected_producer_creates_its_topic_again(stage: ControlledBroker, way: str) -> None:
    producer = stage.producer()
    same(producer.write("orders", "old"), [0])
    wipe(stage, way)
    purge_deleted_topic(stage, producer, way)
    same(producer.write("orders", "new"), [0])


@case()
def an_open_transaction_cannot_be_committed(stage: ControlledBroker) -> None:
    stage.create("orders")
    producer = open_transaction(stage, "orders")
    stage.broker.post("reset")
    stage.create("orders")
    assert producer.refusal("commit"), "it committed a transaction whose records are gone"
    a_successor_commits_alone(stage, "orders")


@case()
def a_transactional_producer_is_told_that_its_id_has_expired(stage: ControlledBroker) -> None:
    stage.create("orders", retention_ms=-1)
    producer = open_transaction(stage, "orders")
    producer.ask("commit")
    stage.read("orders", "pending", "read_committed")
    stage.broker.advance(8 * DAY)
    stage.create("other")
    producer.ask("begin")
    producer.write("other", "refused")
    same(producer.refusal("commit"), "INVALID_PRODUCER_ID_MAPPING")
    a_successor_commits_alone(stage, "other")


@case(*WAYS, every_library=True)
def a_consumer_without_a_group_starts_over_if_its_position_is_beyond_the_end(stage: ControlledBroker, way: str) -> None:
    stage.create("orders")
    stage.producer().write("orders", "old", "older")
    consumer = stage.consumer("orders")
    consumer.read_to("older")
    wipe(stage, way)
    stage.create("orders")
    stage.producer().write("orders", "new")
    if stage.library == "franz-go" and way == "deletion":
        consumer.poll_until(lambda: "UNKNOWN_TOPIC_ID" in consumer.errors)
        # Purging a topic also drops its partition assignment, so the client reads all partitions from now on.
        purge_deleted_topic(stage, consumer, way)
    same(consumer.values_to("new"), ["new"])


@case(*PROTOCOLS, every_library=True)
def a_connected_member_joins_again_and_reads_from_the_start(stage: ControlledBroker, protocol: str) -> None:
    stage.create("orders")
    stage.producer().write("orders", "old", "older")
    consumer = stage.consumer("orders", "billing", protocol)
    consumer.events_to("assigned 0")
    consumer.read_to("older")
    consumer.ask("commit")
    stage.broker.post("reset")
    stage.create("orders")
    consumer.events_to("assigned 0")
    stage.producer().write("orders", "a", "b", "c")
    same(consumer.values_to("c"), ["a", "b", "c"])


@case(every_library=True)
def a_connected_share_consumer_joins_again(stage: ControlledBroker) -> None:
    stage.create("orders")
    stage.producer().write("orders", "old")
    consumer = stage.share_consumer("orders", "workers")
    consumer.read_to("old")
    consumer.ask("commit")
    stage.broker.post("reset")
    stage.broker.tool("kafka-configs --alter --group workers --add-config share.auto.offset.reset=earliest")
    stage.create("orders")
    stage.producer().write("orders", "new")
    same(consumer.values_to("new"), ["new"])
