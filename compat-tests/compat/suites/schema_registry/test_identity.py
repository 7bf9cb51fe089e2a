"""Tests which texts count as the same schema, and the validation that applies only to new schemas."""

import hashlib
import re
import uuid

from compat.harness import same

from . import records
from .stage import Body, Registry, RegistryNodes, avro, compact, has, proto

EVENTS = "message Deposit { int64 cents = 1; } message Withdrawal { int64 cents = 1; }"
MAP = "map<string, string> labels = 1;"
ENTRY = "message LabelsEntry { option map_entry = true; string key = 1; string value = 2; }"
FIELD = "repeated .Account.LabelsEntry labels = 1;"


def account(*parts: str) -> Body:
    return proto(f"message Account {{ {' '.join(parts)} }}")


def counted_by_java(registry: Registry, schema_id: int) -> list[str]:
    """Returns the nested messages that Java's client counts when it computes message indexes."""
    return re.findall(r"message (\w+)", registry.get(f"/schemas/ids/{schema_id}")["schema"])[1:]


def inherited(stage: RegistryNodes, *stored: records.Record) -> Registry:
    """Starts a registry whose `_schemas` topic has records written by another registry."""
    node = stage.node()
    records.create(node)
    records.write(node, *stored)
    return node.registry


def guid_of(data: bytes) -> str:
    return str(uuid.UUID(bytes=hashlib.md5(data).digest()))


def test_an_id_has_the_message_indexes_of_the_client_that_gets_it(stage: RegistryNodes) -> None:
    registry = stage.registry()
    same(registry.register("s", account(MAP, EVENTS)), 1)
    java = account(FIELD, ENTRY, EVENTS)
    python = {"schemaType": "PROTOBUF", "schema": registry.get("/schemas/ids/1?format=serialized")["schema"]}
    for body in (java, python, account(FIELD, EVENTS, ENTRY)):
        registry.refuses(40403, "POST /subjects/s", body)
    # Only the descriptor has JSON names, so these are different schemas too.
    same([registry.register("s", body) for body in (python, java)], [2, 3])
    for schema_id in (2, 3):
        same(counted_by_java(registry, schema_id), ["LabelsEntry", "Deposit", "Withdrawal"])
    # Java's message indexes skip map entries if the client requests normalization, but include them if only the
    # subject's configuration enables it.
    same(counted_by_java(registry, registry.register("s", java, "?normalize=true")), ["Deposit", "Withdrawal"])
    registry.call("PUT /config/t", {"normalize": True})
    same(counted_by_java(registry, registry.register("t", java)), ["LabelsEntry", "Deposit", "Withdrawal"])


def test_a_schema_is_found_after_java_has_printed_it_anew(stage: RegistryNodes) -> None:
    registry = stage.registry()
    same(registry.register("s", account(EVENTS, MAP)), 1)
    has(registry.call("POST /subjects/s", account(MAP, EVENTS)), id=1)


def test_a_stored_text_is_found_without_being_judged(stage: RegistryNodes) -> None:
    bodies = {
        "unparsable": proto("message A { int32 a = 1; int32 b = 1; }"),
        "default": avro(note=("string", None)),
        "tags": avro(a="int") | {"metadata": {"tags": ["PII"]}},
    }
    numbered = list(enumerate(bodies.items(), 1))
    registry = inherited(stage, *(records.schema_record(name, 1, number, body) for number, (name, body) in numbered))
    for number, (name, body) in numbered:
        for query in ("", "?normalize=true"):
            has(registry.call(f"POST /subjects/{name}{query}", body), id=number, schema=body["schema"])
            same(registry.register(name, body, query), number)
        registry.refuses(400 if name == "tags" else 42201, "POST /subjects/new/versions", body)
    registry.refuses(400, "POST /subjects/tags/versions", avro(a="long"), "metadata.tags", "latest version")
    same(registry.register("tags", avro(a="long") | {"metadata": {}}), 4)


def test_guids_of_schemas_with_metadata_stay(stage: RegistryNodes) -> None:
    body = avro("Meta", n="int") | {"metadata": {"properties": {"owner": "billing"}}}
    encrypted = records.schema_record("secret", 1, 2, avro(a="int"), md5="AAAAAAAAAAAAAAAAAAAABw==")
    registry = inherited(stage, records.schema_record("meta", 1, 1, body), encrypted)
    confluents = "9dd47a0e-2cb1-593c-d603-a8db2a5ed369"
    has(registry.get("/subjects/meta/versions/1"), guid=confluents)
    former = guid_of(f"{body['schema']}\x01{compact(body['metadata'])}".encode())
    for guid in (confluents, former):
        has(registry.get(f"/schemas/guids/{guid}"), **body)
    has(registry.get(f"/schemas/guids/{uuid.UUID(int=7)}"), **avro(a="int"))

    rule = {"type": "CEL", "tags": ["b", "a"], "name": "r", "disabled": True}
    ruled = avro(b="int") | {"ruleSet": {"domainRules": [rule]}}
    hashed = f"{ruled['schema']}\x01rTRANSFORMWRITEREADCELab\x01".encode()
    has(registry.call("POST /subjects/ruled/versions", ruled), guid=guid_of(hashed))


def test_the_order_of_keys_does_not_make_another_schema(stage: RegistryNodes) -> None:
    registry = stage.registry()
    decimal = {"type": "bytes", "logicalType": "decimal"}
    first = avro(a=decimal | {"precision": 9, "scale": 2}) | {"metadata": {"properties": {"a": "1", "b": "2"}}}
    second = avro(a=decimal | {"scale": 2, "precision": 9}) | {"metadata": {"properties": {"b": 2, "a": "1"}}}
    same([registry.register("s", body) for body in (first, second)], [1, 1])
    has(registry.call("POST /subjects/s", second), version=1)
    same(registry.register("t", first | {"metadata": second["metadata"]}), 1)


def test_what_clients_cannot_read_is_refused(stage: RegistryNodes) -> None:
    registry = stage.registry()
    rule = {"name": "r", "type": "CEL"}
    cases: list[tuple[int, Body, str]] = [
        (400, {"metadata": {"properties": {"a": {}}}}, "metadata.properties.a"),
        (400, {"ruleSet": {"domainRules": [rule | {"kind": "condition"}]}}, "CONDITION"),
        (42210, {"ruleSet": {"domainRules": [rule, rule]}}, "another rule"),
        (42210, {"ruleSet": {"migrationRules": [rule]}}, "UPGRADE"),
        (42201, avro(note=("string", None)), "note"),
    ]
    for code, more, word in cases:
        registry.refuses(code, "POST /subjects/s/versions", avro(a="int") | more, word)
    registry.refuses(42201, "POST /compatibility/subjects/s/versions", avro(note=("string", None)), "default")
    same(registry.get("/subjects"), [])
