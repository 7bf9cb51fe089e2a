"""What a snapshot contains, and how connected clients continue after it is restored."""

import base64
import json
import threading
from concurrent.futures import ThreadPoolExecutor

from compat import nodes
from compat.harness import same

from .faults import PROTOCOLS, a_successor_commits_alone, open_transaction
from .programs import record, until
from .reset import creating_topics
from .stage import HOUR, ControlledBroker, case

TOO_LARGE = {"java": "MESSAGE_TOO_LARGE", "librdkafka": "MSG_SIZE_TOO_LARGE", "franz-go": "MESSAGE_TOO_LARGE"}


@case()
def a_snapshot_has_records_offsets_and_configuration(stage: ControlledBroker) -> None:
    broker, producer = stage.broker, stage.producer()
    stage.create("prices", cleanup_policy="compact", segment_ms=HOUR)
    producer.send(*(record("prices", value, key=key) for key, value in ("a1", "b2", "a3", ("b", None), "c4")))
    broker.advance(2 * HOUR)
    stage.create("orders", partitions=2, max_message_bytes=500)
    producer.write("orders", "deleted", "kept")
    stage.commit_to("orders", "billing", "kept")
    producer.write("orders", "unread")
    producer.send(record("orders", "second partition", 1))
    cut = {"version": 1, "partitions": [{"topic": "orders", "partition": 0, "offset": 1}]}
    (broker.home / "cut.json").write_text(json.dumps(cut))
    broker.tool(f"kafka-delete-records --offset-json-file {broker.home}/cut.json")
    stage.create("ledger")
    teller = open_transaction(stage, "ledger")
    same(broker.http("POST", "snapshots", {"name": "seeded"})[0], 409)
    teller.ask("abort")
    a_successor_commits_alone(stage, "ledger")

    def contents() -> list[list[object]]:
        return [
            [*stage.read("prices", "4")],
            [*stage.read("orders", "unread")],
            [*stage.read("orders", "second partition", partition=1)],
            [*stage.read("ledger", "committed")],
            [*stage.read("ledger", "committed", "read_committed")],
        ]

    before = contents()
    same([len(records) for records in before], [3, 2, 1, 2, 1])
    broker.post("snapshots", name="seeded")
    for _ in range(2):
        stage.create("later")
        writer = stage.producer(idempotent=False)
        same(writer.write("orders", "large" * 200), [TOO_LARGE[stage.library]])
        same(writer.write("orders", "later"), [3])
        member = stage.consumer("orders", "billing")
        same({*member.values_to("later")} - {"second partition"}, {"unread", "later"})
        member.ask("commit")
        member.close().result()
        broker.post("reset", snapshot="seeded")
        same([topic for topic in stage.admin.topics() if not topic.startswith("__")], ["ledger", "orders", "prices"])
        same([stage.admin.offset(which, "orders") for which in ("start", "end")], [1, 3])
        same(stage.admin.offset("stable", "ledger"), 4)
        same(stage.admin.committed("billing", "orders"), 2)
        same(contents(), before)
    same([each["name"] for each in broker.call("GET", "snapshots")["snapshots"]], ["seeded"])
    broker.call("DELETE", "snapshots/seeded")
    same(broker.http("POST", "reset", {"snapshot": "seeded"})[0], 404)
    same(stage.admin.offset("end", "orders"), 3)


@case("plain", "idempotent", every_library=True)
def a_connected_producer_writes_behind_a_snapshot(stage: ControlledBroker, kind: str) -> None:
    stage.create("orders")
    producer = stage.producer(idempotent=kind == "idempotent")
    producer.write("orders", "seed")
    stage.broker.post("snapshots", name="seeded")
    for turn in range(3):
        values = [f"{turn} first", f"{turn} second"]
        same([producer.write("orders", value)[0] for value in values], [1, 2])
        same(stage.values("orders", values[-1]), ["seed", *values])
        stage.broker.post("reset", snapshot="seeded")


@case(settings=creating_topics)
@case("of three nodes", nodes=3, settings=creating_topics)
def resets_amid_writes_restore_the_snapshot(stage: ControlledBroker, _: str = "") -> None:
    """A request that is served halfway through a reset would create the topic empty, with one partition."""
    stage.create("orders", partitions=2)
    producer = stage.producer()
    producer.send(record("orders", "seed", 0), record("orders", "untouched", 1))
    stage.broker.post("snapshots", name="seeded")
    outcomes: list[int | str | None] = []
    is_done = threading.Event()

    def write() -> None:
        while not is_done.is_set():
            [outcome] = producer.write("orders", "traffic")
            outcomes.append(outcome)

    with ThreadPoolExecutor(1) as thread:
        writing = thread.submit(write)
        try:
            for _turn in range(5):
                stage.broker.post("reset", snapshot="seeded")
                outcomes.clear()
                until(
                    "the outcomes are",
                    lambda: writing.done() or sum(isinstance(each, int) for each in outcomes) > 2,
                    lambda: outcomes,
                )
                same(stage.read("orders", "traffic")[0].value, "seed")
                same(stage.admin.offset("end", "orders", 1), 1)
        finally:
            is_done.set()
        writing.result()


@case(*PROTOCOLS, every_library=True)
def a_connected_member_returns_to_the_offsets_of_a_snapshot(stage: ControlledBroker, protocol: str) -> None:
    stage.create("orders")
    producer, consumer = stage.producer(), stage.consumer("orders", "billing", protocol)
    producer.write("orders", "done")
    consumer.events_to("assigned 0")
    consumer.read_to("done")
    consumer.ask("commit")
    producer.write("orders", "to do")
    stage.broker.post("snapshots", name="seeded")
    for _ in range(2):
        same(consumer.values_to("to do"), ["to do"])
        consumer.ask("commit")
        stage.broker.post("reset", snapshot="seeded")
        same(stage.admin.committed("billing", "orders"), 1)
        consumer.events_to("assigned 0")


@case()
def a_share_group_returns_to_its_start_offset(stage: ControlledBroker) -> None:
    stage.create("jobs")
    producer, consumer = stage.producer(), stage.share_consumer("jobs", "workers")
    producer.write("jobs", "done")
    consumer.read_to("done")
    consumer.ask("commit")
    consumer.close().result()
    producer.write("jobs", "to do")
    stage.broker.post("snapshots", name="seeded")
    for _ in range(2):
        consumer = stage.share_consumer("jobs", "workers")
        same(consumer.values_to("to do"), ["to do"])
        consumer.ask("commit")
        consumer.close().result()
        stage.broker.post("reset", snapshot="seeded")


def with_authorizer() -> dict[str, object]:
    """Returns settings with an authorizer. Clients are anonymous; the SASL listener defines the controls' user."""
    plain, sasl, controller = nodes.free_ports(3)
    return {
        "listeners": f"PLAINTEXT://127.0.0.1:{plain},SASL_PLAINTEXT://127.0.0.1:{sasl},CONTROLLER://127.0.0.1:{controller}",
        "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
        "sasl.enabled.mechanisms": "PLAIN",
        "listener.name.sasl_plaintext.plain.sasl.jaas.config": (
            'org.apache.kafka.common.security.plain.PlainLoginModule required user_tester="made-up";'
        ),
        "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "allow.everyone.if.no.acl.found": "true",
    }


@case(settings=with_authorizer)
def acls_quotas_users_and_broker_configuration_go_and_come_back(stage: ControlledBroker) -> None:
    broker = stage.broker
    broker.headers["Authorization"] = f"Basic {base64.b64encode(b'tester:made-up').decode()}"
    entities = {
        "--entity-type brokers --entity-default": "message.max.bytes=500",
        "--entity-type clients --entity-name slow": "producer_byte_rate=1000",
        "--entity-type users --entity-name alice": "SCRAM-SHA-256=[password=made-up]",
    }

    def seen() -> list[object]:
        producer = stage.producer(idempotent=False)
        listed = "".join(
            broker.tool(f"kafka-configs --describe {entity.split(' --entity-name')[0]}") for entity in entities
        )
        outcomes = [*producer.write("closed", "value"), *producer.write("orders", "large" * 200)]
        return [*outcomes, *(name in listed for name in ("message.max.bytes", "slow", "alice"))]

    for topic in ("closed", "orders"):
        stage.create(topic)
    for entity, config in entities.items():
        broker.tool(f"kafka-configs --alter {entity} --add-config {config}")
    broker.tool("kafka-acls --add --allow-principal User:ANONYMOUS --operation Describe --topic closed")
    broker.post("snapshots", name="strict")
    broker.post("reset")
    for topic in ("closed", "orders"):
        stage.create(topic)
    same(seen(), [0, 0, False, False, False])
    broker.post("reset", snapshot="strict")
    same(seen(), ["TOPIC_AUTHORIZATION_FAILED", TOO_LARGE[stage.library], True, True, True])
