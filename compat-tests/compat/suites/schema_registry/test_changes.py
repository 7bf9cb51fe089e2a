"""Registering, references, deleting, modes, and the stored forms."""

import json

from compat.harness import same

from .stage import RegistryNodes, avro, compact, has, json_schema, proto, reference

A, B, C = avro(a="int"), avro(a="long"), avro(a="double")
INCOMPATIBLE = avro(a="boolean")
CUSTOMER = avro("Customer", name="string")
ORDER = avro(references=[reference("Customer", "customers")], customer="Customer")


def test_a_schema_has_one_id_in_all_subjects(stage):
    registry = stage.registry()
    calls = [("s", A), ("s", A), ("s", B), ("t", B), ("t", C), ("s", A)]
    # The last schema is incompatible with the latest version, but is accepted because it is already registered.
    same([registry.register(subject, body, "?normalize=False") for subject, body in calls], [1, 1, 2, 2, 3, 1])
    registry.refuses(40901, "POST /subjects/s/versions", INCOMPATIBLE)
    same(registry.get("/subjects/s/versions"), [1, 2])
    same(registry.register("u", INCOMPATIBLE), 4)


def test_soft_deleted_versions_count_but_are_not_compared(stage):
    registry = stage.registry()
    registry.register("s", A)
    registry.call("DELETE /subjects/s")
    has(registry.call("POST /subjects/s/versions", INCOMPATIBLE), id=2, version=2)
    registry.call("DELETE /subjects/s/versions/2")
    has(registry.call("POST /subjects/s/versions", A), id=1, version=3)
    same(registry.get("/subjects/s/versions?deleted=true"), [2, 3])


def test_metadata_and_rules_are_kept_and_make_another_schema(stage):
    registry = stage.registry()
    metadata = {"properties": {"owner": "billing"}}
    rule = {"name": "positive", "kind": "CONDITION", "mode": "WRITE", "type": "CEL", "expr": "message.a > 0"}
    ids = [
        registry.register("s", A | more) for more in ({}, {"metadata": metadata}, {"ruleSet": {"domainRules": [rule]}})
    ]
    same(ids, [1, 2, 3])
    has(registry.get("/schemas/ids/2")["metadata"], **metadata)
    has(registry.get("/subjects/s/versions/3")["ruleSet"]["domainRules"][0], **rule)


def test_a_version_is_deleted_in_two_steps(stage):
    registry = stage.registry()
    for body in (A, B, C):
        registry.register("s", body)
    registry.refuses(40407, "DELETE /subjects/s/versions/1?permanent=true")
    same(registry.call("DELETE /subjects/s/versions/1?permanent=False"), 1)
    registry.refuses(40406, "DELETE /subjects/s/versions/1")
    registry.refuses(40402, "GET /subjects/s/versions/1")
    has(registry.get("/schemas/ids/1"), **A)
    same(registry.call("DELETE /subjects/s/versions/1?permanent=True"), 1)
    registry.refuses(40403, "GET /schemas/ids/1")
    registry.refuses(40402, "DELETE /subjects/s/versions/1?permanent=true")
    same(registry.call("DELETE /subjects/s/versions/latest"), 3)
    has(registry.get("/subjects/s/versions/latest"), version=2)
    registry.refuses(40401, "DELETE /subjects/nothing/versions/1")
    registry.refuses(42202, "DELETE /subjects/s/versions/0")


def test_a_subject_is_deleted_in_two_steps(stage):
    registry = stage.registry()
    for subject, body in [("s", A), ("s", B), ("t", A)]:
        registry.register(subject, body)
    registry.level("NONE", "s")
    registry.refuses(40405, "DELETE /subjects/s?permanent=true")
    same(registry.call("DELETE /subjects/s"), [1, 2])
    registry.refuses(40404, "DELETE /subjects/s")
    has(registry.get("/schemas/ids/2"), **B)
    has(registry.get("/config/s"), compatibilityLevel="NONE")
    same(registry.call("DELETE /subjects/s?permanent=true"), [1, 2])
    registry.refuses(40401, "DELETE /subjects/s")
    registry.refuses(40408, "GET /config/s")
    registry.refuses(40403, "GET /schemas/ids/2")
    has(registry.get("/schemas/ids/1"), **A)
    has(registry.call("POST /subjects/s/versions", C), id=3, version=1)


def test_a_subject_that_refers_to_itself_is_deleted_as_a_whole(stage: RegistryNodes) -> None:
    registry = stage.registry()
    registry.level("NONE")
    for body in (CUSTOMER, ORDER):
        registry.register("customers", body)
    registry.refuses(42206, "DELETE /subjects/customers/versions/1")
    for query in ("", "?permanent=true"):
        same(registry.call(f"DELETE /subjects/customers{query}"), [1, 2])


def test_version_minus_one_makes_an_earlier_schema_the_latest(stage: RegistryNodes) -> None:
    registry = stage.registry()
    registry.level("NONE")
    owned = {"metadata": {"properties": {"owner": "billing"}}}
    for body in (A, B):
        registry.register("s", body | owned)
    for _ in range(2):
        has(registry.call("POST /subjects/s/versions", A | owned | {"version": -1}), version=3, id=3)
    has(registry.get("/subjects/s/versions/latest"), **A)
    answer = registry.call("POST /subjects/s/versions", C)
    same(answer["metadata"]["properties"], {"owner": "billing", "confluent:version": "4"})


def test_references_of_each_type_hold_their_version(stage):
    registry = stage.registry()
    for name, inner, outer in [
        ("Customer", CUSTOMER, avro(customer="Customer")),
        ("c.proto", proto("message C {}"), proto('import "c.proto"; message Order { C customer = 1; }')),
        ("c.json", json_schema({"type": "string"}), json_schema({"items": {"$ref": "c.json"}})),
    ]:
        references, user = [reference(name, name)], f"uses-{name}"
        registry.refuses(42201, f"POST /subjects/{user}/versions", outer | {"references": references}, name)
        registry.register(name, inner)
        registry.refuses(42201, f"POST /subjects/{user}/versions", outer | {"references": [reference(name, name, 2)]})
        same(registry.get(f"/subjects/{name}/versions/1/referencedby"), [])
        used_by = registry.register(user, outer | {"references": [reference(name, name, -1)]})
        has(registry.get(f"/schemas/ids/{used_by}"), references=references)
        same(registry.register(user, outer | {"references": references}), used_by)
        same(registry.get(f"/subjects/{name}/versions/latest/referencedby"), [used_by])
        registry.refuses(42206, f"DELETE /subjects/{name}/versions/1")
        registry.refuses(42206, f"DELETE /subjects/{name}")
        for line in (f"{user}", f"{user}?permanent=true", f"{name}", f"{name}?permanent=true"):
            same(registry.call(f"DELETE /subjects/{line}"), [1])


def test_references_are_followed_and_compared(stage):
    registry = stage.registry()
    registry.level("NONE", "customers")
    registry.register("customers", CUSTOMER)
    registry.register("customers", avro("Customer", name="int"))
    registry.register("orders", ORDER)
    registry.register("bills", avro("Bill", [reference("Order", "orders")], order="Order"))
    changed = ORDER | {"references": [reference("Customer", "customers", 2)]}
    registry.refuses(40901, "POST /subjects/orders/versions", changed, "name")


def test_avro_with_its_references_written_out_is_found(stage):
    registry = stage.registry()
    registry.register("customers", CUSTOMER)
    registry.register("orders", ORDER)
    written_out = avro(customer=json.loads(CUSTOMER["schema"]))
    has(registry.call("POST /subjects/orders", written_out), id=2, version=1)
    same(registry.register("orders", written_out), 2)


def test_the_usual_imports_of_protobuf_need_no_reference(stage):
    types = {
        "google/protobuf/timestamp": "google.protobuf.Timestamp",
        "google/type/money": "google.type.Money",
        "confluent/type/decimal": "confluent.type.Decimal",
    }
    imports = " ".join(f'import "{path}.proto";' for path in [*types, "confluent/meta"])
    fields = " ".join(f"{name} f{number} = {number};" for number, name in enumerate(types.values(), 1))
    tagged = 'string card = 9 [(confluent.field_meta) = { tags: ["PII"] }];'
    registry = stage.registry()
    same(registry.register("s", proto(f"{imports} message Bill {{ {fields} {tagged} }}")), 1)
    serialized = {"schemaType": "PROTOBUF", "schema": registry.get("/schemas/ids/1?format=serialized")["schema"]}
    assert "PII" in registry.text(f"/schemas/ids/{registry.register('t', serialized)}/schema")


def test_read_only_forbids_changes(stage):
    registry = stage.registry()
    registry.register("s", A)
    registry.refuses(40409, "GET /mode/s")
    registry.refuses(42204, "PUT /mode", {"mode": "SIDEWAYS"}, "SIDEWAYS", "READONLY")
    has(registry.call("PUT /mode", {"mode": "READONLY"}), mode="READONLY")
    has(registry.get("/mode/s?defaultToGlobal=true"), mode="READONLY")
    for line, body in [
        ("POST /subjects/s/versions", B),
        ("DELETE /subjects/s", None),
        ("DELETE /subjects/s/versions/1", None),
        ("PUT /config/s", {"compatibility": "NONE"}),
    ]:
        registry.refuses(42205, line, body)
    # Registering an existing schema must still succeed, because serializers do that at every startup.
    same(registry.register("s", A), 1)
    has(registry.call("PUT /mode/s", {"mode": "READWRITE"}), mode="READWRITE")
    has(registry.get("/mode/s"), mode="READWRITE")
    same(registry.register("s", B), 2)
    has(registry.call("DELETE /mode/s"), mode="READWRITE")
    registry.refuses(42205, "POST /subjects/s/versions", C)


def test_import_takes_ids_and_versions_and_checks_no_compatibility(stage):
    registry = stage.registry()
    registry.refuses(42205, "POST /subjects/s/versions", A | {"id": 100, "version": 5})
    registry.call("PUT /mode", {"mode": "IMPORT"})
    has(registry.call("POST /subjects/s/versions", A | {"id": 100, "version": 5}), id=100, version=5)
    has(registry.call("POST /subjects/s/versions", INCOMPATIBLE | {"id": 7, "version": 6}), id=7, version=6)
    same(registry.register("t", A | {"id": 100, "version": 1}), 100)
    registry.refuses(42205, "POST /subjects/u/versions", B | {"id": 100, "version": 1}, "100")
    registry.refuses(42207, "POST /subjects/s/versions", A | {"id": 99, "version": 5}, "100")
    registry.call("PUT /mode", {"mode": "READWRITE"})
    same(registry.get("/subjects/s/versions"), [5, 6])
    has(registry.get("/schemas/ids/100"), **A)
    same(registry.register("t", B), 101)
    for path in ("/mode", "/mode/s"):
        registry.refuses(42205, f"PUT {path}", {"mode": "IMPORT"})
    has(registry.call("PUT /mode/new", {"mode": "IMPORT"}), mode="IMPORT")
    has(registry.call("PUT /mode/s?force=True", {"mode": "IMPORT"}), mode="IMPORT")


def test_stored_forms_keep_what_is_no_space(stage):
    registry = stage.registry()
    field = {"default": 1, "doc": "pieces", "type": {"type": "int"}, "name": "count"}
    record = {"fields": [field], "team": "shop", "name": "shop.Order", "type": "record"}
    stored = '{"type":"record","name":"Order","namespace":"shop","fields":[{"name":"count","type":"int","doc":"pieces","default":1}],"team":"shop"}'  # noqa: E501
    same(registry.text(f"/schemas/ids/{registry.register('a', {'schema': json.dumps(record)})}/schema"), stored)
    document = {"type": "object", "description": "two  spaces"}
    spaced = {"schemaType": "JSON", "schema": json.dumps(document, indent=1)}
    same(registry.text(f"/schemas/ids/{registry.register('j', spaced)}/schema"), compact(document))
    texts = ["message A{int32 b=1;}", "\n// a comment\nmessage A {\n\tint32 b = 1;\n}"]
    same([registry.register("p", proto(text)) for text in texts], [3, 3])


def test_normalize_makes_one_schema_of_two(stage):
    registry = stage.registry()
    for name in "ab":
        registry.register(name, json_schema({"title": name}))
    both, document = [reference("a", "a"), reference("b", "b")], {"anyOf": [{"$ref": "a"}, {"$ref": "b"}]}
    pairs = {
        "avro": [{"schema": '{"type":"int","x":1,"y":2}'}, {"schema": '{"type":"int","y":2,"x":1}'}],
        "json": [json_schema({"type": "string", "title": "t"}), json_schema({"title": "t", "type": "string"})],
        "proto": [proto("message A { int32 b = 2; int32 a = 1; }"), proto("message A { int32 a = 1; int32 b = 2; }")],
        "references": [json_schema(document, *both[::-1]), json_schema(document, *both)],
    }
    for name, pair in pairs.items():
        # The order of Avro attributes does not affect a schema's identity.
        same(len({registry.register(f"plain-{name}", body) for body in pair}), 1 if name == "avro" else 2)
        [normal] = {registry.register(name, body, "?normalize=true") for body in pair}
        has(registry.call(f"POST /subjects/{name}?normalize=True", pair[0]), id=normal, version=1)
        registry.call(f"PUT /config/set-{name}", {"normalize": True})
        same({registry.register(f"set-{name}", body) for body in pair}, {normal})
