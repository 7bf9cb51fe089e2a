"""Compatibility levels and the rest of the configuration. The crate ottla-schema has the tests of each rule."""

from compat.harness import same

from .stage import avro, has, json_schema, proto


def closed(**properties):
    return json_schema({"type": "object", "properties": properties, "additionalProperties": False})


NUMBER, TEXT = {"type": "number"}, {"type": "string"}
# The old schema, the new one, whether the new reads the old's data, and whether the old reads the new's.
CHANGES = [
    (avro(price="int"), avro(price="int", note=("string", "")), True, True),
    (avro(price="int"), avro(price="long"), True, False),
    (avro(price="int", note="string"), avro(price="int"), True, False),
    (avro(price="int"), avro(price="int", note="string"), False, True),
    (avro(price="int"), avro(price="string"), False, False),
    (proto("message A { int32 price = 1; }"), proto("message A { int64 cost = 1; bytes note = 2; }"), True, True),
    (proto("message A {}"), proto("message A {} message B {}"), True, False),
    (proto("message A {} message B {}"), proto("message A {}"), False, True),
    (proto("message A { int32 price = 1; }"), proto("message A { string price = 1; }"), False, False),
    (closed(price=NUMBER), closed(price=NUMBER | {"title": "Price"}), True, True),
    (closed(price=NUMBER), closed(price=NUMBER, note=TEXT), True, False),
    (json_schema({"type": "object"}), json_schema({"type": "object", "properties": {"note": TEXT}}), False, True),
    (closed(price=NUMBER), closed(price=TEXT), False, False),
    ({"schema": '"string"'}, json_schema(TEXT), False, False),
]


def expect(registry, subject, body, is_allowed):
    """The compatibility check and the registration must agree."""
    answer = registry.call(f"POST /compatibility/subjects/{subject}/versions?verbose=True", body)
    same((subject, answer["is_compatible"], bool(answer["messages"])), (subject, is_allowed, not is_allowed))
    if is_allowed:
        registry.register(subject, body)
    else:
        registry.refuses(40901, f"POST /subjects/{subject}/versions", body)


def test_each_level_with_each_type(stage):
    registry = stage.registry()
    for level in ("NONE", "BACKWARD", "FORWARD", "FULL"):
        registry.level(level)
        for number, (old, new, backward, forward) in enumerate(CHANGES):
            registry.register(subject := f"{level}-{number}", old)
            allowed = {"NONE": True, "BACKWARD": backward, "FORWARD": forward, "FULL": backward and forward}
            expect(registry, subject, new, allowed[level])


def test_transitive_levels_look_at_all_live_versions(stage):
    registry = stage.registry()
    # Adjacent schemas are compatible in both directions, but the first and the last are incompatible.
    for kind, (first, second, third) in {
        "avro": [avro(a=("int", 0)), avro(), avro(a=("string", ""))],
        "proto": [proto(f"message A {{ {field} }}") for field in ("int32 a = 1;", "", "string a = 1;")],
    }.items():
        for level in ("BACKWARD", "FORWARD", "FULL"):
            for own in (level, f"{level}_TRANSITIVE"):
                registry.level(own, subject := f"{kind}-{own}")
                registry.register(subject, first)
                registry.register(subject, second)
                expect(registry, subject, third, own == level)
            registry.call(f"DELETE /subjects/{subject}/versions/1")
            expect(registry, subject, third, True)


def test_the_check_takes_a_version(stage):
    registry = stage.registry()
    check = "POST /compatibility/subjects/s/versions"
    has(registry.call(f"{check}/latest", avro(a="int")), is_compatible=True)
    registry.register("s", avro(a="int"))
    registry.register("s", avro(a="double"))
    for version, verdict in {"1": True, "2": False, "latest": False, "-1": False}.items():
        has(registry.call(f"{check}/{version}?normalize=False&verbose=False", avro(a="long")), is_compatible=verdict)
    registry.refuses(40402, f"{check}/3", avro(a="long"))
    registry.refuses(42202, f"{check}/0", avro(a="long"))
    registry.refuses(42201, f"{check}/1", {"schema": "{"})
    same(registry.get("/subjects/s/versions"), [1, 2])


def test_a_refusal_names_the_field(stage):
    registry = stage.registry()
    for number in (4, 8, 12):
        old, new, _, _ = CHANGES[number]
        registry.register(f"s{number}", old)
        registry.refuses(40901, f"POST /subjects/s{number}/versions", new, "price", "BACKWARD")


def test_a_level_is_set_and_removed(stage):
    registry = stage.registry()
    registry.register("s", avro())
    registry.refuses(40408, "GET /config/s")
    registry.refuses(40408, "GET /config/unknown?defaultToGlobal=False")
    registry.refuses(42203, "PUT /config", {"compatibility": "SIDEWAYS"}, "SIDEWAYS", "FULL_TRANSITIVE")
    registry.level("FULL")
    has(registry.get("/config/s?defaultToGlobal=true"), compatibilityLevel="FULL", compatibility=None)
    registry.level("NONE", "s")
    registry.call("PUT /config/s", {"normalize": True})
    has(registry.get("/config/s"), compatibilityLevel="NONE", normalize=True)
    has(registry.call("DELETE /config/s"), compatibilityLevel="NONE")
    registry.refuses(40408, "GET /config/s")
    has(registry.call("DELETE /config"), compatibilityLevel="FULL")
    has(registry.get("/config"), compatibilityLevel="BACKWARD")


def test_an_alias_leads_to_another_subject(stage):
    registry = stage.registry()
    registry.register("orders", avro(a="int"))
    has(registry.call("PUT /config/old", {"alias": "orders"}), alias="orders")
    has(registry.get("/subjects/old/versions/latest"), subject="orders", id=1)
    registry.register("old", avro(a="long"))
    same(registry.get("/subjects/orders/versions"), [1, 2])
    has(registry.get("/config/old"), alias="orders")


def test_a_compatibility_group_compares_only_its_own_versions(stage):
    registry = stage.registry()
    registry.call("PUT /config/s", {"compatibility": "BACKWARD", "compatibilityGroup": "major"})
    for kind, major, is_allowed in [("int", "1", True), ("string", "1", False), ("string", "2", True)]:
        expect(registry, "s", avro(a=kind) | {"metadata": {"properties": {"major": major}}}, is_allowed)
    # Without metadata a schema inherits the latest group. Without the property it is in a group of its own.
    expect(registry, "s", avro(a="boolean"), False)
    expect(registry, "s", avro(a="boolean") | {"metadata": {"properties": {"owner": "billing"}}}, True)


def test_a_lenient_policy_lets_an_open_model_gain_a_property(stage):
    registry = stage.registry()
    old, new, _, _ = CHANGES[11]
    registry.register("s", old)
    expect(registry, "s", new, False)
    registry.call("PUT /config/s", {"compatibilityPolicy": "LENIENT"})
    expect(registry, "s", new, True)
