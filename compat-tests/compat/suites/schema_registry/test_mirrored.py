"""Tests a `_schemas` topic that another registry has written, or that is mirrored from another cluster."""

import subprocess

from confluent_kafka import Producer

from compat import nodes
from compat.harness import same

from . import records
from .records import key, schema_record
from .stage import TIMEOUT_SECONDS, Registry, RegistryNodes, RegistryProcess, avro, compact, has

ORDER, CANARY = avro("Order", cents="long"), avro("Canary", attempt="long")
DAY_MS = 86_400_000
ID_CONFLICT = 40990
WARNING = "has different schemas with the same id"


def produce_with_id_1(node: RegistryProcess, topic: str) -> None:
    node.tool(f"kafka-topics --create --topic {topic} --partitions 1")
    producer = Producer({"bootstrap.servers": node.bootstrap})
    # The last byte is 21 as an Avro long.
    producer.produce(topic, b"\0\0\0\0\1\x2a")
    same(producer.flush(TIMEOUT_SECONDS), 0)


def test_a_deletion_outlasts_compaction_in_the_spelling_of_any_registry(stage: RegistryNodes) -> None:
    node = stage.controlled()
    records.create(node)
    of_karapace = compact({"subject": "old", "version": 1, "magic": 1, "keytype": "SCHEMA"})
    of_redpanda = compact({"keytype": "SCHEMA", "subject": "older", "version": 1, "magic": 1, "seq": 1, "node": 0})
    of_confluent = compact({"keytype": "CONFIG", "magic": 0})
    records.write(
        node,
        (of_karapace, schema_record("old", 1, 1, ORDER)[1]),
        (of_redpanda, schema_record("older", 1, 2, CANARY)[1]),
        (of_confluent, {"compatibilityLevel": "NONE"}),
        # This deletion has missed the spelling of its value.
        (key("SCHEMA", "older", 1), None),
    )
    for line in ("DELETE /subjects/old", "DELETE /subjects/old?permanent=true", "DELETE /config"):
        node.registry.call(line)
    node.tool("kafka-configs --alter --topic _schemas --add-config min.cleanable.dirty.ratio=0")
    # The first compaction removes the values, and a later one their tombstones.
    for level in ("FULL", "NONE", "FULL"):
        node.registry.level(level, "other")
        node.control("clock", advance_ms=8 * DAY_MS)
    kept = {key("DELETE_SUBJECT", "old"), key("CONFIG", "__ottla_highest_id"), key("CONFIG", "other")}
    same(set(dict(records.read(node))), kept)
    node.kill()
    registry = node.start().registry
    same(registry.get("/subjects?deleted=true"), [])
    has(registry.get("/config"), compatibilityLevel="BACKWARD")
    same(registry.register("new", ORDER), 3)


def test_an_id_with_two_schemas_is_an_error_until_one_is_deleted(stage: RegistryNodes) -> None:
    node = stage.controlled()
    registry = node.registry
    same(registry.register("canary-value", CANARY), 1)
    records.write(node, schema_record("orders-value", 1, 1, ORDER))
    named = ("id 1 ", "canary-value", "orders-value")
    registry.refuses(ID_CONFLICT, "GET /schemas/ids/1", None, *named)
    registry.refuses(ID_CONFLICT, "POST /subjects/canary-value/versions", CANARY, *named)
    has(registry.get("/schemas/ids/1?subject=orders-value"), **ORDER)

    admin = Registry(node.file("admin").split(",")[0])
    for topic in ("orders", "copied"):
        produce_with_id_1(node, topic)

    def value_in(topic: str) -> dict[str, str]:
        return dict(admin.call("POST /control/records", {"topic": topic, "count": 1})["records"][0]["value"])

    def copy(topic: str) -> subprocess.CompletedProcess[str]:
        command = [str(nodes.ottla_binary()), "copy", "--bootstrap-server", node.bootstrap, "--topic", topic]
        options = ["--schema-registry", registry.url, "--to", str(stage.directory() / "copy")]
        return subprocess.run(command + options, capture_output=True, text=True, timeout=TIMEOUT_SECONDS, check=False)

    assert "cents" in value_in("orders")["json"], value_in("orders")
    assert all(word in value_in("copied")["decode_error"] for word in named), value_in("copied")
    decided, failed = copy("orders"), copy("copied")
    assert decided.returncode == 0, decided
    assert failed.returncode != 0 and all(word in failed.stderr for word in named), failed

    # Each write of a client makes the registry load the topic again.
    records.write(node, schema_record("users-value", 1, 2, avro("User")))
    has(registry.get("/schemas/ids/2"), **avro("User"))
    [warning] = [line for line in node.log().splitlines() if WARNING in line]
    assert " WARN " in warning and all(word in warning for word in named), warning

    registry.call("DELETE /subjects/canary-value/versions/1")
    registry.call("DELETE /subjects/canary-value/versions/1?permanent=true")
    has(registry.get("/schemas/ids/1"), **ORDER)
    same(registry.register("canary-value", CANARY), 3)


def test_a_read_only_target_serves_the_mirrored_schemas_and_adds_none(stage: RegistryNodes) -> None:
    node = stage.node()
    registry = node.registry
    registry.call("PUT /mode/:.__GLOBAL:", {"mode": "READONLY_OVERRIDE"})
    modes = [(key("MODE", subject), {"mode": "READWRITE"}) for subject in (None, "canary-value")]
    records.write(node, schema_record("orders-value", 1, 1, ORDER), *modes)
    for subject in ("canary-value", ":.team:canary-value"):
        registry.refuses(42205, f"POST /subjects/{subject}/versions", CANARY, "read-only")
    same(registry.register("orders-value", ORDER), 1)
    registry.call("DELETE /mode/:.__GLOBAL:")
    same(registry.register("canary-value", CANARY), 2)
