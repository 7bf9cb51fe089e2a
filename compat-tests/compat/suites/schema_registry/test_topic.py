"""Tests `_schemas`: our records, another registry's records, and what survives compaction and restarts."""

import contextlib
import socket
import struct

from compat.harness import same
from compat.waiting import until

from . import records
from .records import key, schema_record
from .stage import TIMEOUT_SECONDS, avro, has, json_schema, reference

A, B, C = avro(a="int"), avro(a="long"), avro(a="double")
DAY_MS = 86_400_000


def test_changes_are_records_in_confluents_format(stage):
    node = stage.node()
    registry, seen = node.registry, []

    def wrote(line, body=None):
        registry.call(line, body)
        new = records.read(node)[len(seen) :]
        seen.extend(new)
        return dict(new)

    first = '{"keytype":"SCHEMA","subject":"s","version":1,"magic":1}'
    [(name, value)] = wrote("POST /subjects/s/versions", json_schema({})).items()
    same(name, first)
    has(value, subject="s", version=1, id=1, schemaType="JSON", schema="{}", deleted=False)
    same(wrote("POST /subjects/s/versions", json_schema({})), {})
    user = json_schema({"$ref": "s"}, reference("s", "s"))
    has(wrote("POST /subjects/t/versions", user)[key("SCHEMA", "t", 1)], references=[reference("s", "s")])
    has(wrote("DELETE /subjects/t")['{"keytype":"DELETE_SUBJECT","subject":"t","magic":0}'], subject="t", version=1)
    same(wrote("DELETE /subjects/t?permanent=true")[key("SCHEMA", "t", 1)], None)
    has(wrote("DELETE /subjects/s/versions/1")[first], id=1, schema="{}", deleted=True)
    same(wrote("POST /subjects/s/versions", json_schema({}))[first], None)
    config = '{"keytype":"CONFIG","subject":"s","magic":0}'
    has(wrote("PUT /config/s", {"compatibility": "FULL"})[config], compatibilityLevel="FULL")
    same(wrote("DELETE /config/s"), {config: None})
    has(wrote("PUT /config", {"compatibility": "NONE"})[key("CONFIG", None)], compatibilityLevel="NONE")
    has(wrote("PUT /mode/s", {"mode": "READONLY"})['{"keytype":"MODE","subject":"s","magic":0}'], mode="READONLY")
    described = node.tool("kafka-topics --describe --topic _schemas")
    assert "PartitionCount: 1\t" in described and "cleanup.policy=compact" in described, described


def test_another_registrys_topic_is_read_also_while_the_node_runs(stage):
    node = stage.node()
    records.create(node)
    user = avro("User", [reference("Order", "orders")], order="Order")
    foreign = [
        ('{"keytype":"NOOP","magic":0}', None),
        schema_record("orders", 1, 21, A, md5="AAAAAAAAAAAAAAAAAAAAAA==", offset=1, ts=1, future={"unknown": True}),
        schema_record("orders", 2, 22, B, references=[]),
        schema_record("users", 1, 23, user),
        schema_record("soft", 1, 24, json_schema({})),
        (key("DELETE_SUBJECT", "soft"), {"subject": "soft", "version": 1}),
        schema_record("hard", 1, 40, C),
        (key("SCHEMA", "hard", 1), None),
        schema_record("cleared", 1, 25, avro(), deleted=True),
        (key("CLEAR_SUBJECT", "cleared"), {"subject": "cleared"}),
        ('{"keytype":"CONFIG","magic":0}', {"compatibilityLevel": "FORWARD"}),
        (key("CONFIG", None), {"subject": None, "compatibilityLevel": "FULL"}),
        (key("CONFIG", "orders"), {"subject": "orders", "compatibilityLevel": "NONE"}),
        (key("MODE", "users"), {"subject": "users", "mode": "READONLY"}),
        ('{"keytype":"CONTEXT","tenant":"default","context":".other","magic":0}', {"context": ".other"}),
        ('{"keytype":"ASSOC","resourceName":"orders","magic":0}', {"subject": "orders"}),
        # Each context has its own id sequence.
        schema_record(":.other:orders", 1, 21, avro("Elsewhere")),
        ("no JSON", b"\xff"),
    ]
    records.write(node, *foreign)
    for _ in range(2):
        registry = node.registry
        same(registry.get("/subjects"), [":.other:orders", "orders", "users"])
        same(registry.get("/subjects?deletedOnly=true"), ["soft"])
        has(registry.get("/schemas/ids/21"), **A)
        same(registry.get("/subjects/orders/versions/1/referencedby"), [23])
        registry.refuses(40403, "GET /schemas/ids/40")
        has(registry.get("/config"), compatibilityLevel="FULL")
        has(registry.get("/config/orders"), compatibilityLevel="NONE")
        has(registry.get("/mode/users"), mode="READONLY")
        same(registry.register("orders", B), 22)
        node.stop()
        node.start()
    has(node.registry.call("POST /subjects/orders/versions", avro(a="string")), id=41, version=3)
    records.write(node, schema_record("orders", 4, 50, avro(a="bytes")))
    has(node.registry.call("POST /subjects/orders/versions", avro(a="boolean")), id=51, version=5)


def test_no_id_returns_after_a_permanent_delete_compaction_and_a_kill(stage):
    node = stage.controlled()
    same([node.registry.register(subject, body) for subject, body in [("kept", A), ("gone", B)]], [1, 2])
    node.registry.call("DELETE /subjects/gone")
    node.registry.call("DELETE /subjects/gone?permanent=true")
    node.tool("kafka-configs --alter --topic _schemas --add-config min.cleanable.dirty.ratio=0")
    # The first compaction removes the schema, and a later one its tombstone.
    for level in ("FULL", "NONE", "FULL"):
        node.registry.level(level)
        node.control("clock", advance_ms=8 * DAY_MS)
    assert key("SCHEMA", "gone", 1) not in dict(records.read(node)), records.read(node)
    node.kill()
    registry = node.start().registry
    same(registry.get("/subjects?deleted=true"), ["kept"])
    registry.refuses(40403, "GET /schemas/ids/2")
    same(registry.register("new", C), 3)


def test_a_reset_empties_the_registry_and_a_snapshot_has_it(stage):
    node = stage.controlled()
    node.registry.register("s", A)
    node.control("snapshots", name="seeded")
    node.registry.level("NONE")
    node.control("reset")
    same(node.registry.get("/subjects"), [])
    has(node.registry.get("/config"), compatibilityLevel="BACKWARD")
    same([node.registry.register("t", body) for body in (B, C)], [2, 3])
    node.control("reset", snapshot="seeded")
    same(node.registry.get("/subjects"), ["s"])
    has(node.registry.get("/schemas/ids/1"), **A)
    same(node.registry.register("s", C), 3)


def test_a_topic_that_would_lose_schemas_is_not_written(stage):
    node = stage.node()
    node.tool("kafka-topics --create --topic _schemas --partitions 1 --config cleanup.policy=delete")
    node.registry.refuses(50001, "POST /subjects/s/versions", A, "cleanup.policy")
    node.tool("kafka-configs --alter --topic _schemas --add-config cleanup.policy=compact")
    same(node.registry.register("s", A), 1)


def test_nothing_is_written_beside_another_registry(stage):
    node = stage.node()
    registry = node.registry
    registry.register("s", A)
    with member_of_a_group(node, "consumers", "connect"):
        same(registry.register("s", B), 2)
    with member_of_a_group(node, "their-group", "sr"):
        before = records.read(node)
        for line, body in [
            ("POST /subjects/s/versions", C),
            ("DELETE /subjects/s", None),
            ("PUT /config", {"compatibility": "NONE"}),
        ]:
            registry.refuses(50001, line, body, "their-group")
        same(registry.register("s", A), 1)
        has(registry.get("/schemas/ids/2"), **B)
        same(records.read(node), before)
    until("a change after the member has left", lambda: registry.http("POST /subjects/s/versions", C)[0] == 200)


@contextlib.contextmanager
def member_of_a_group(node, group, protocol_type):
    """Joins with raw requests, because no stock client uses another protocol type."""

    def string(text):
        return struct.pack(">h", len(text)) + text.encode()

    def ask(api, version, body):
        """Returns the response, starting at its error code."""
        request = struct.pack(">hhi", api, version, 1) + string("other-registry") + body
        connection.sendall(struct.pack(">i", len(request)) + request)
        return stream.read(struct.unpack(">i", stream.read(4))[0])[8:]

    def has_joined():
        nonlocal joined
        timeouts = struct.pack(">ii", 600_000, 600_000)
        protocols = struct.pack(">i", 1) + string("v0") + struct.pack(">i", 2) + b"{}"
        ask(10, 1, string(group) + b"\0")
        joined = ask(11, 3, string(group) + timeouts + string("") + string(protocol_type) + protocols)
        return joined[:2] == b"\0\0"

    host, port = node.bootstrap.split(":")
    with (
        socket.create_connection((host, int(port)), TIMEOUT_SECONDS) as connection,
        connection.makefile("rb") as stream,
    ):
        joined = b""
        until("JoinGroup", has_joined)
        generation, rest = joined[2:6], joined[6 + len(string("v0")) :]
        leader = rest[: 2 + struct.unpack(">h", rest[:2])[0]]
        same(ask(14, 1, string(group) + generation + leader + struct.pack(">i", 0))[:2], b"\0\0")
        yield
        same(ask(13, 1, string(group) + leader), b"\0\0")
