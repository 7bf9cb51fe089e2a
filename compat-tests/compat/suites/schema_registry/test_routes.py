"""Tests each route's responses and parameters, and unusual requests that real clients send."""

import base64
import contextlib
import hashlib
import json
import struct
import uuid

from compat.harness import same

from .stage import MEDIA_TYPE, RegistryNodes, avro, compact, has, json_schema, proto, reference

FIRST, SECOND = avro(item="string"), avro(item="string", count=("int", 1))


def filled(stage):
    """Returns a registry with schema ids 1 to 4. The subject `copy` reuses id 1, and `gone` is soft-deleted."""
    registry = stage.registry()
    for subject, body in [
        ("orders-value", FIRST),
        ("orders-value", SECOND),
        ("orders-key", json_schema({"type": "string"})),
        ("copy", FIRST),
        ("gone", proto("message Gone {}")),
    ]:
        registry.register(subject, body)
    registry.call("DELETE /subjects/gone")
    return registry


def test_an_empty_registry_answers_and_makes_no_topic(stage):
    node = stage.node()
    for path, answer in {
        "/": {},
        "/subjects": [],
        "/subjects/": [],
        "/schemas": [],
        "/contexts": ["."],
        "/associations/resources/-/orders?resourceType=topic&associationType=value": [],
    }.items():
        same(node.registry.get(path), answer)
    same(sorted(node.registry.get("/schemas/types")), ["AVRO", "JSON", "PROTOBUF"])
    has(node.registry.get("/config"), compatibilityLevel="BACKWARD")
    has(node.registry.get("/mode"), mode="READWRITE")
    assert node.registry.get("/v1/metadata/version")["version"]
    cluster = node.registry.get("/v1/metadata/id")["scope"]["clusters"]["kafka-cluster"]
    same(node.ottla("kafka-cluster", "cluster-id", "--bootstrap-server", node.bootstrap).split()[-1], cluster)
    same(node.tool("kafka-topics --list").split(), [])


def test_subjects_and_versions_are_listed(stage):
    registry = filled(stage)
    registry.register("orders-value", avro(count=("int", 1)))
    registry.call("DELETE /subjects/orders-value/versions/2")
    for path, answer in {
        "/subjects": ["copy", "orders-key", "orders-value"],
        "/subjects?subjectPrefix=orders-": ["orders-key", "orders-value"],
        "/subjects?subjectPrefix=:*:": ["copy", "orders-key", "orders-value"],
        "/subjects?deleted=true": ["copy", "gone", "orders-key", "orders-value"],
        "/subjects?deleted=True": ["copy", "gone", "orders-key", "orders-value"],
        "/subjects?deleted=False&deletedOnly=False&offset=0&limit=-1": ["copy", "orders-key", "orders-value"],
        "/subjects?deletedOnly=true": ["gone"],
        "/subjects?offset=1&limit=1": ["orders-key"],
        "/subjects?offset=9": [],
        "/subjects/orders-value/versions": [1, 3],
        "/subjects/orders-value/versions?deleted=true": [1, 2, 3],
        "/subjects/orders-value/versions?deletedOnly=true": [2],
        "/subjects/orders-value/versions?deleted=true&offset=1&limit=1": [2],
        "/subjects/gone/versions?deleted=true": [1],
    }.items():
        same((path, registry.get(path)), (path, answer))
    registry.refuses(40401, "GET /subjects/nothing/versions", None, "nothing")
    registry.refuses(40401, "GET /subjects/gone/versions")


def test_a_version_is_read(stage):
    registry = filled(stage)
    for version in ("2", "latest", "-1"):
        found = registry.get(f"/subjects/orders-value/versions/{version}")
        has(found, subject="orders-value", version=2, id=2, **SECOND)
        assert found.get("schemaType", "AVRO") == "AVRO" and not {"references", "metadata", "ruleSet"} & set(found)
        same(registry.text(f"/subjects/orders-value/versions/{version}/schema"), SECOND["schema"])
    has(registry.get("/subjects/orders-key/versions/1"), schemaType="JSON", id=3)
    has(registry.get("/subjects/gone/versions/1?deleted=true"), schemaType="PROTOBUF", id=4)
    for tail in ("", "/schema", "/referencedby"):
        registry.refuses(40401, f"GET /subjects/nothing/versions/1{tail}")
        registry.refuses(40402, f"GET /subjects/orders-value/versions/3{tail}", None, "3")
    registry.refuses(40401, "GET /subjects/gone/versions/latest")
    for version in ("0", "-2", "first", "2147483648"):
        registry.refuses(42202, f"GET /subjects/orders-value/versions/{version}", None, version)


def test_an_id_is_read(stage):
    registry = filled(stage)
    has(registry.get("/schemas/ids/1"), **FIRST, maxId=None)
    has(registry.get("/schemas/ids/1?subject=orders-value&fetchMaxId=True"), **FIRST, maxId=4)
    # A consumer names its own topic's subject, also if the record was copied there from another topic.
    has(registry.get("/schemas/ids/1?subject=mirrored-value"), **FIRST)
    has(registry.get("/schemas/ids/4"), schemaType="PROTOBUF")
    same(registry.text("/schemas/ids/2/schema"), SECOND["schema"])
    same(sorted(registry.get("/schemas/ids/1/subjects")), ["copy", "orders-value"])
    same(len(registry.get("/schemas/ids/1/subjects?limit=1")), 1)
    uses = sorted((use["subject"], use["version"]) for use in registry.get("/schemas/ids/1/versions"))
    same(uses, [("copy", 1), ("orders-value", 1)])
    same(registry.get("/schemas/ids/4/subjects"), [])
    same(registry.get("/schemas/ids/4/subjects?deleted=true"), ["gone"])
    same(registry.get("/schemas/ids/4/versions"), [])
    same(registry.get("/schemas/ids/4/versions?deleted=true"), [{"subject": "gone", "version": 1}])
    for tail in ("", "/schema", "/subjects", "/versions"):
        registry.refuses(40403, f"GET /schemas/ids/5{tail}", None, "5")


def test_all_schemas_are_listed(stage):
    registry = filled(stage)
    for query, ids in {
        "": [1, 3, 1, 2],
        "latestOnly=true": [1, 3, 2],
        "deleted=true": [1, 4, 3, 1, 2],
        "subjectPrefix=orders-v": [1, 2],
        "offset=1&limit=2": [3, 1],
    }.items():
        same((query, [found["id"] for found in registry.get(f"/schemas?{query}")]), (query, ids))
    has(registry.get("/schemas")[-1], subject="orders-value", version=2, **SECOND)


def test_a_guid_is_the_md5_of_the_text_and_the_references(stage):
    registry = stage.registry()
    customer = avro("Customer", name="string")
    order = avro(references=[reference("Customer", "customers")], customer="Customer")
    for subject, body, more in [
        ("customers", customer, b""),
        ("orders", order, b"Customercustomers" + struct.pack(">i", 1)),
    ]:
        guid = str(uuid.UUID(bytes=hashlib.md5(body["schema"].encode() + more).digest()))
        has(registry.call(f"POST /subjects/{subject}/versions", body), guid=guid, version=1, **body)
        has(registry.get(f"/subjects/{subject}/versions/1"), guid=guid)
        has(registry.get(f"/schemas/guids/{guid}"), **body)
    registry.refuses(40403, f"GET /schemas/guids/{uuid.UUID(int=1)}")


def test_a_schema_is_looked_up(stage):
    registry = filled(stage)
    spaced = {"schema": json.dumps(json.loads(SECOND["schema"]), indent=2), "schemaType": "AVRO", "references": []}
    found = registry.call("POST /subjects/orders-value?normalize=False&deleted=False", spaced)
    has(found, subject="orders-value", version=2, id=2, **SECOND)
    registry.refuses(40403, "POST /subjects/copy", SECOND)
    registry.refuses(40401, "POST /subjects/nothing", FIRST)
    registry.call("DELETE /subjects/orders-value/versions/1")
    registry.refuses(40403, "POST /subjects/orders-value", FIRST)
    has(registry.call("POST /subjects/orders-value?deleted=True", FIRST), version=1, id=1)


def test_protobuf_is_read_and_registered_as_text_and_as_a_descriptor(stage):
    from google.protobuf.descriptor_pb2 import FileDescriptorProto

    registry = stage.registry()
    text = proto("package shop; message Zebra { Ant ant = 1; } message Ant { repeated sint64 legs = 7; }")
    answer = registry.call("POST /subjects/zoo/versions?format=serialized", text)
    described = FileDescriptorProto.FromString(base64.b64decode(answer["schema"], validate=True))
    same([message.name for message in described.message_type], ["Zebra", "Ant"])
    same((described.package, described.syntax, described.message_type[1].field[0].number), ("shop", "proto3", 7))
    for path in ("/schemas/ids/1", "/subjects/zoo/versions/1", f"/schemas/guids/{answer['guid']}"):
        has(registry.get(f"{path}?format=serialized"), schema=answer["schema"])
    same(registry.text("/schemas/ids/1/schema?format=serialized"), answer["schema"])
    has(registry.call("POST /subjects/zoo?format=serialized", text), schema=answer["schema"])
    descriptor = {"schemaType": "PROTOBUF", "schema": answer["schema"]}
    registry.refuses(40403, "POST /subjects/zoo", descriptor, "Version 1 is the same schema", "normalize=true")
    same(registry.register("zoo", descriptor), 2)
    printed = registry.text(f"/schemas/ids/{registry.register('other', descriptor)}/schema")
    assert 0 < printed.index("message Zebra") < printed.index("message Ant"), printed


def test_names_of_subjects_are_percent_encoded(stage):
    registry = stage.registry()
    names = {"a/b.proto": "a%2Fb.proto", "urn:x:y": "urn%3Ax%3Ay", "é +%?": "%C3%A9%20%2B%25%3F"}
    for name, encoded in names.items():
        registry.register(name, FIRST)
        has(registry.get(f"/subjects/{encoded}/versions/1"), subject=name)
        same(registry.get(f"/subjects?subjectPrefix={encoded}"), [name])
    for name in ("a%00b", "a%0Ab", "__GLOBAL", ":.team:", ":.__GLOBAL:s", ":.a::.b:s", ":.team:__ottla_highest_id"):
        registry.refuses(42208, f"POST /subjects/{name}/versions", FIRST)
    same(registry.get("/subjects"), sorted(names))


def test_media_types_and_a_connection_that_stays(stage):
    registry = stage.registry()
    for kind in (
        MEDIA_TYPE,
        "application/vnd.schemaregistry+json",
        "application/json",
        "application/json; charset=utf-8",
    ):
        status, headers, _ = registry.sending(Content_Type=kind, Accept=kind).http("POST /subjects/s/versions", FIRST)
        assert status == 200 and headers.get_content_type() in (kind.split(";")[0], MEDIA_TYPE), (status, headers)
    with contextlib.closing(registry.connection()) as connection:
        connection.connect()
        first = connection.sock
        # An iterator is sent in chunks, as Java's HttpURLConnection can.
        sent = compact(SECOND).encode()
        for body, status in [(iter([sent[:9], sent[9:]]), 200), (b'{"schema":"no"}', 422), (sent, 200)]:
            connection.request("POST", "/subjects/s/versions", body, {"Content-Type": MEDIA_TYPE})
            response = connection.getresponse()
            same((response.status, response.read()[:1], connection.sock), (status, b"{", first))


def test_bad_requests_get_errors_in_json(stage):
    registry = stage.registry()
    registry.refuses(404, "GET /nothing")
    registry.refuses(405, "PUT /subjects", {})
    registry.refuses(400, "POST /subjects/s/versions", b"{")
    for body in (
        {},
        {"schema": ""},
        {"schema": "{"},
        avro(item="Unknown"),
        {"schema": '"int"', "schemaType": "XML"},
        proto("message {"),
        proto('import "missing.proto"; message A { Missing field = 1; }'),
        {"schema": "{", "schemaType": "JSON"},
    ):
        registry.refuses(42201, "POST /subjects/s/versions", body)
    same(registry.get("/subjects?deleted=true"), [])


def test_what_is_not_honoured_is_refused(stage: RegistryNodes) -> None:
    registry = filled(stage)
    for path in ("/schemas?ruleType=CEL", "/schemas/ids/1?findTags=PII", "/schemas/ids/4?format=ignore_extensions"):
        registry.refuses(400, f"GET {path}", None, *path.split("?")[1].split("="))
    for name, value in {"schemaTagsToAdd": [{"tags": ["PII"]}], "propagateSchemaTags": True}.items():
        registry.refuses(400, "POST /subjects/copy/versions", FIRST | {name: value}, name)
    # Clients send disabled options explicitly, add their parameters to every route, and reuse responses as requests.
    same(len(registry.get("/schemas?aliases=false&ruleType=&normalize=true")), 4)
    same(registry.register("copy", FIRST | {"schemaTagsToAdd": [], "propagateSchemaTags": False}), 1)
    same(registry.register("copy", registry.get("/subjects/copy/versions/1")), 1)
    # Parameters that Confluent's server does not know are ignored. `name` is from kafkajs, `includeSubjects` from
    # Karapace.
    for query in ("name=Order", "includeSubjects=True", "format=unknown"):
        has(registry.get(f"/schemas/ids/1?{query}"), **FIRST)
    same(registry.register("copy", FIRST | {"compatibility": "FULL"}), 1)
