"""The settings defaultMetadata, overrideMetadata and validateFields."""

from compat.harness import same

from . import records
from .stage import Body, avro, has, json_schema, proto
from .test_identity import inherited


def reserving(names: str) -> Body:
    return {"metadata": {"properties": {"confluent:reserved": names}}}


def test_defaults_and_overrides_are_merged_into_a_new_version(stage):
    registry = stage.registry()
    defaults = {"tags": {"a": ["OLD"]}, "properties": {"owner": "nobody", "tier": "3"}, "sensitive": ["tier"]}
    registry.call("PUT /config", {"defaultMetadata": defaults})
    registry.call("PUT /config/s", {"overrideMetadata": {"properties": {"zone": "eu", "confluent:version": "9"}}})
    has(registry.get("/config/s?defaultToGlobal=true"), defaultMetadata=defaults)
    own: Body = {"tags": {"a": ["PII"]}, "properties": {"owner": "shop", "zone": "us"}, "sensitive": ["owner"]}
    merged = own | {"properties": {"owner": "shop", "tier": "3", "zone": "eu"}, "sensitive": ["owner", "tier"]}
    for body in (avro(a="int") | {"metadata": own}, avro(a="int")):
        for line in ("POST /subjects/s/versions", "POST /subjects/s/versions", "POST /subjects/s"):
            has(registry.call(line, body), version=1, metadata=merged)
    has(registry.call("POST /subjects/s/versions", avro(a="long")), version=2, metadata=merged)
    registry.call("PUT /config/exempt", {"defaultMetadata": {}})
    has(registry.call("POST /subjects/exempt/versions", avro()), metadata=None)
    registry.call("PUT /mode/imported", {"mode": "IMPORT"})
    has(registry.call("POST /subjects/imported/versions", avro("Other") | {"id": 50}), id=50, metadata=None)


def test_a_registered_schema_gets_new_defaults_once(stage):
    registry = stage.registry()
    registry.register("s", avro())
    registry.call("PUT /config", {"defaultMetadata": {"properties": {"owner": "shop"}}})
    has(registry.call("POST /subjects/s", avro()), version=1)
    registry.call("PUT /mode", {"mode": "READONLY"})
    registry.refuses(42205, "POST /subjects/s/versions", avro(), "read-only")
    registry.call("PUT /mode", {"mode": "READWRITE"})
    same([registry.register("s", avro()) for _ in range(2)], [2, 2])
    has(registry.get("/schemas/ids/1"), metadata=None)


def test_a_stored_version_with_the_defaults_is_found_in_another_layout(stage):
    first = {"schema": '{"type":"string","a":1,"b":2}'}
    stored = [
        first,
        {"schema": '{"type":"string","b":2,"a":1}', "metadata": {"properties": {"owner": "shop"}}},
        {"schema": '"string"', "metadata": {"properties": {"owner": "billing"}}},
    ]
    registry = inherited(stage, *(records.schema_record("s", at, at, body) for at, body in enumerate(stored, 1)))
    registry.call("PUT /config", {"defaultMetadata": {"properties": {"owner": "shop"}}})
    same(registry.register("s", first), 2)


def test_reserved_fields_stay_unused_and_reserved(stage):
    registry = stage.registry()
    registry.call("PUT /config", {"compatibility": "NONE", "validateFields": True})
    registry.call("PUT /config/exempt", {"validateFields": False})
    for body in (avro(fax="int"), proto("message M { int32 fax = 1; }"), json_schema({"properties": {"fax": {}}})):
        registry.refuses(40901, "POST /subjects/s/versions", body | reserving("telex, fax"), "reserved field fax")
        registry.register("exempt", body | reserving("fax"))
    registry.refuses(42201, "POST /subjects/s/versions", json_schema({"properties": {"$$a": {}}}), "$$a")
    registry.register("s", avro() | reserving("fax"))
    registry.refuses(40901, "POST /subjects/s/versions", avro(fax="int"), "reserved field fax")
    registry.refuses(40901, "POST /subjects/s/versions", avro() | reserving("telex"), "fax removed")
    registry.register("s", avro() | reserving("fax,telex"))
    registry.call("PUT /config/new", {"overrideMetadata": reserving("fax")["metadata"]})
    has(registry.call("POST /compatibility/subjects/new/versions", avro(fax="int")), is_compatible=False)


def test_invalid_settings_are_rejected(stage):
    registry = stage.registry()
    registry.refuses(42203, "PUT /config", {"validateFields": "yes"}, "validateFields", "true or false")
    registry.refuses(400, "PUT /config", {"defaultMetadata": {"tags": 1}}, "defaultMetadata.tags")
    registry.refuses(42209, "PUT /config", {"overrideMetadata": {"properties": {"a": "x" * 70_000}}}, "65536")
    same(registry.get("/config"), {"compatibilityLevel": "BACKWARD"})
