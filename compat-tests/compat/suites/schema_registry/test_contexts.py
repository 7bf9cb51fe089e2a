"""Contexts: each has its own subjects, ids and settings, and no id gives another context's schema."""

from confluent_kafka.schema_registry import SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroDeserializer
from confluent_kafka.serialization import MessageField, SerializationContext

from compat.harness import same

from . import records
from .records import key, schema_record
from .stage import RegistryNodes, avro, has, reference

PERSON, PAYMENT, REFUND = avro("Person", age="int"), avro("Payment", cents="int"), avro("Refund", cents="int")
CONTEXT_KEY = '{"keytype":"CONTEXT","tenant":"default","context":".team","magic":0}'


def test_an_inherited_id_is_found_by_its_subject(stage: RegistryNodes) -> None:
    node = stage.node()
    records.create(node)
    records.write(
        node,
        schema_record("people-value", 1, 1, PERSON),
        (CONTEXT_KEY, {"tenant": "default", "context": ".team"}),
        schema_record(":.team:pay-value", 1, 1, PAYMENT),
        schema_record(":.team:refunds-value", 1, 7, REFUND),
    )
    registry = node.registry
    for path, body in {
        "/schemas/ids/1": PERSON,
        "/schemas/ids/1?subject=people-value": PERSON,
        "/schemas/ids/1?subject=copied-value": PERSON,
        "/schemas/ids/1?subject=pay-value": PAYMENT,
        "/schemas/ids/1?subject=:.team:pay-value": PAYMENT,
        "/schemas/ids/1?subject=:.team:": PAYMENT,
        "/schemas/ids/1?subject=:.team": PAYMENT,
        "/contexts/.team/schemas/ids/1": PAYMENT,
        "/contexts/.team/schemas/ids/1?subject=pay-value": PAYMENT,
        "/contexts/./schemas/ids/1": PERSON,
        "/subjects/pay-value/versions/latest": PAYMENT,
    }.items():
        same((path, registry.get(path)["schema"]), (path, body["schema"]))
    same(registry.get("/schemas/ids/1/subjects?subject=pay-value"), [":.team:pay-value"])
    has(registry.get("/contexts/.team/schemas/ids/1?fetchMaxId=true"), maxId=7)
    has(registry.call("POST /subjects/pay-value", PAYMENT), subject=":.team:pay-value", id=1)
    for query in ("7", "1?subject=:.other:", "1?subject=:.team:people-value"):
        registry.refuses(40403, f"GET /schemas/ids/{query}")
    same([registry.register(subject, avro()) for subject in ("new", ":.team:new", ":.other:new")], [2, 8, 1])
    same(registry.register(":.third:pay-value", REFUND), 1)
    for path in ("/schemas/ids/1?subject=pay-value", "/subjects/pay-value/versions/1"):
        registry.refuses(40490, f"GET {path}", None, ":.team:pay-value", ":.third:pay-value")


def test_lists_are_of_one_context_or_of_all(stage: RegistryNodes) -> None:
    registry = stage.registry()
    registry.register("pay", PERSON)
    registry.register(":.team:pay", PAYMENT)
    guid = registry.call("POST /contexts/.team/subjects/people/versions", PERSON)["guid"]
    for path, answer in {
        "/contexts": [".", ".team"],
        "/contexts?contextPrefix=.t": [".team"],
        "/contexts?offset=1&limit=1": [".team"],
        "/subjects": [":.team:pay", ":.team:people", "pay"],
        "/subjects?subjectPrefix=": ["pay"],
        "/subjects?subjectPrefix=:.:": ["pay"],
        "/subjects?subjectPrefix=:.team:pe": [":.team:people"],
        "/subjects?subjectPrefix=:*:pa": [":.team:pay", "pay"],
        "/contexts/.team/subjects": [":.team:pay", ":.team:people"],
        "/contexts/team/subjects?subjectPrefix=pa": [":.team:pay"],
        f"/schemas/guids/{guid}/ids": [{"context": ".", "id": 1}, {"context": ".team", "id": 2}],
    }.items():
        same((path, registry.get(path)), (path, answer))
    paths = ["/schemas", "/contexts/.team/schemas", "/schemas?subjectPrefix=:*:"]
    same([len(registry.get(path)) for path in paths], [1, 2, 3])


def test_a_context_has_its_own_settings(stage: RegistryNodes) -> None:
    registry = stage.registry()

    def levels() -> list[str]:
        subjects = ("s", ":.team:s", ":.other:s")
        return [registry.get(f"/config/{it}?defaultToGlobal=true")["compatibilityLevel"] for it in subjects]

    registry.level("FULL")
    registry.call("PUT /contexts/.team/config", {"compatibility": "NONE"})
    same(levels(), ["FULL", "NONE", "BACKWARD"])
    registry.level("FORWARD", ":.__GLOBAL:")
    same(levels(), ["FULL", "NONE", "FORWARD"])
    same([registry.register(":.team:s", body) for body in (PERSON, PAYMENT)], [1, 2])
    registry.call("PUT /config/:.team:old", {"alias": "s"})
    has(registry.get("/subjects/:.team:old/versions/2"), subject=":.team:s")
    registry.call("PUT /mode/:.team:", {"mode": "READONLY"})
    registry.refuses(42205, "POST /subjects/:.team:s/versions", REFUND)
    registry.call("PUT /mode/:.copy:", {"mode": "IMPORT"})
    same(registry.register(":.copy:s", REFUND | {"id": 2, "version": 4}), 2)
    same(registry.register("s", REFUND), 1)
    registry.call("PUT /mode/:.team:s", {"mode": "READONLY"})
    registry.call("DELETE /mode/:.team:?recursive=true")
    same(registry.register(":.team:s", REFUND), 3)


def test_a_reference_stays_in_its_context_unless_it_names_another(stage: RegistryNodes) -> None:
    registry = stage.registry()
    registry.register("part", PERSON)
    registry.register(":.team:part", PAYMENT)
    near, far = (avro(references=[reference("Payment", it)], part="Payment") for it in ("part", ":.team:part"))
    same(registry.register(":.team:orders", near), 2)
    same(registry.register("bills", far), 2)
    registry.refuses(42201, "POST /subjects/other/versions", near)
    has(registry.get("/contexts/.team/schemas/ids/2"), **near)
    for path in ("/schemas/ids/2?subject=orders", "/contexts/.team/schemas/ids/2?referenceFormat=qualified"):
        has(registry.get(path), **far)
    has(registry.call("POST /subjects/orders", far), subject=":.team:orders", id=2)
    registry.call("DELETE /subjects/:.team:orders")
    registry.refuses(42206, "DELETE /subjects/:.team:part", None, "bills")
    same(registry.call("DELETE /subjects/part"), [1])
    outward = avro(references=[reference("Person", ":.:part")], part="Person")
    registry.refuses(42208, "POST /subjects/:.team:other/versions", outward, "default context")


def test_a_guid_leads_to_the_references_of_its_own_context(stage: RegistryNodes) -> None:
    registry = stage.registry()
    registry.register("part", avro("Payment", age="int"))
    registry.register(":.team:part", PAYMENT)
    near, far = (avro(references=[reference("Payment", it)], part="Payment") for it in ("part", ":.team:part"))
    path = "/schemas/guids/" + registry.call("POST /subjects/:.team:orders/versions", near)["guid"]
    has(registry.get(path), **far)
    registry.register(":.other:part", avro("Payment", euros="int"))
    registry.register(":.other:orders", near)
    registry.refuses(40490, f"GET {path}", None, ":.team:orders", ":.other:orders")
    has(registry.get(f"/contexts/.team{path}"), **near)
    same(len(registry.get(f"{path}/ids")), 2)
    own = avro("Bill", references=[reference("Payment", "part")], part="Payment")
    guid = registry.call("POST /subjects/bills/versions", own)["guid"]
    registry.refuses(40490, f"GET /contexts/.team/schemas/guids/{guid}", None, "default context")


def test_a_client_finds_the_references_of_references_in_their_context(stage: RegistryNodes) -> None:
    registry = stage.registry()
    registry.register("inner", avro("Payment", age="int"))
    registry.register(":.team:inner", PAYMENT)
    middle = avro("Line", references=[reference("Payment", "inner")], payment="Payment")
    registry.register(":.team:middle", middle)
    number = registry.register(":.team:pay-value", avro(references=[reference("Line", "middle")], line="Line"))
    for base in ("", "/contexts/.team"):
        read = AvroDeserializer(SchemaRegistryClient({"url": registry.url + base}))
        record = read(bytes([0, 0, 0, 0, number, 84]), SerializationContext("pay", MessageField.VALUE))
        same(record, {"line": {"payment": {"cents": 42}}})
    served = registry.get(f"/schemas/ids/{number}?subject=:.team:pay-value")
    has(served, references=[reference("Line", ":.team:middle")])
    has(registry.get("/contexts/.team/subjects/middle/versions/1"), **middle)


def test_an_empty_context_is_deleted_and_keeps_its_highest_id(stage: RegistryNodes) -> None:
    node = stage.controlled()
    registry = node.registry
    registry.register(":.team:pay", PAYMENT)
    written = records.read(node)
    same(written[0], (CONTEXT_KEY, {"tenant": "default", "context": ".team"}))
    same(written[1][0], key("SCHEMA", ":.team:pay", 1))
    node.control("snapshots", name="seeded")
    for query in ("", "?permanent=true"):
        registry.refuses(42211, "DELETE /contexts/.team", None, ":.team:pay")
        registry.call(f"DELETE /subjects/:.team:pay{query}")
    same(registry.get("/contexts"), [".", ".team"])
    same(registry.http("DELETE /contexts/:.team:")[0], 204)
    same(records.read(node)[-1], (CONTEXT_KEY, None))
    same(registry.get("/contexts"), ["."])
    same(registry.register(":.team:pay", REFUND), 2)
    node.control("reset", snapshot="seeded")
    has(registry.get("/contexts/.team/schemas/ids/1"), **PAYMENT)
    node.control("reset")
    same(registry.get("/contexts"), ["."])
