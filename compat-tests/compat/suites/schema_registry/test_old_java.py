"""Confluent's Java clients before 6.2 reject unknown fields. These cases replay their requests, and those of others."""

import hashlib
import uuid

from compat.harness import same

from .stage import Body, avro, has, proto, reference

JAVA = {"User-Agent": "Java/11.0.20", "Accept": "text/html, image/gif, image/jpeg, *; q=.2, */*; q=.2"}
VERSION = {"subject", "version", "id", "schema"}


def computed_guid(version: Body) -> str:
    """The GUID that an 8.x client assumes for a response without a GUID, metadata and rules."""
    data = version["schema"].encode()
    for it in version.get("references", []):
        data += (it["name"] + it["subject"]).encode() + it["version"].to_bytes(4, "big")
    return str(uuid.UUID(bytes=hashlib.md5(data, usedforsecurity=False).digest()))


def test_an_old_client_gets_only_the_fields_that_it_knows(stage):
    old = stage.registry().sending(**JAVA)
    for base in ("", "/contexts/.team"):
        for _ in range(2):
            same(old.call(f"POST {base}/subjects/s/versions", avro(a="int") | {"version": 0, "id": -1}), {"id": 1})
        for line, body, fields in [
            ("GET /schemas/ids/1", None, {"schema"}),
            ("GET /schemas/ids/1?fetchMaxId=true", None, {"schema", "maxId"}),
            ("GET /subjects/s/versions/latest", None, VERSION),
            ("POST /subjects/s?deleted=false", avro(a="int"), VERSION),
            ("POST /compatibility/subjects/s/versions/latest", avro(a="string"), {"is_compatible"}),
            ("PUT /config/s", {"compatibility": "FULL"}, {"compatibility"}),
            ("GET /config/s", None, {"compatibilityLevel"}),
            ("PUT /mode/s", {"mode": "READWRITE"}, {"mode"}),
            ("GET /mode/s", None, {"mode"}),
        ]:
            same((line, set(old.call(line.replace(" ", f" {base}"), body))), (line, fields))
        same([set(one) for one in old.get(f"{base}/schemas")], [VERSION])
        old.refuses(409, f"POST {base}/subjects/s/versions", avro(a="string"))
        old.call(f"DELETE {base}/subjects/s")
        same(set(old.get(f"{base}/subjects/s/versions/1?deleted=true")), VERSION)


def test_an_old_client_gets_the_type_and_the_references(stage):
    old = stage.registry().sending(**JAVA)
    old.register(":.team:b", proto("message B {}"))
    body = proto('import "b.proto"; message A { B b = 1; }', reference("b.proto", "b"))
    same(old.call("POST /subjects/:.team:a/versions", body), {"id": 2})
    references = [reference("b.proto", ":.team:b")]
    has(old.call("POST /subjects/:.team:a", body), schemaType="PROTOBUF", references=references, guid=None)
    same(set(old.get("/contexts/.team/subjects/a/versions/1")), VERSION | {"schemaType", "references"})


def test_an_early_8_x_client_gets_or_computes_the_right_guid(stage):
    registry = stage.registry()
    java = registry.sending(**JAVA)
    for context in ("", ":.team:"):
        registry.register(f"{context}b", proto("message B {}"))
        registry.register(f"{context}a", proto('import "b.proto"; message A { B b = 1; }', reference("b.proto", "b")))
    registry.register("ruled", avro() | {"ruleSet": {"encodingRules": [{"name": "r", "type": "ENCRYPT_PAYLOAD"}]}})
    for subject in ("subjects/a", "subjects/b", "subjects/:.team:a", "contexts/.team/subjects/a", "subjects/ruled"):
        path = f"/{subject}/versions/latest"
        version = java.get(path)
        same((path, version.get("guid") or computed_guid(version)), (path, registry.get(path)["guid"]))


def test_newer_clients_keep_their_fields(stage):
    registry = stage.registry()
    java = registry.sending(**JAVA)
    body = avro() | {"metadata": {"properties": {"a": "b"}}, "ruleSet": {"domainRules": [{"name": "r", "type": "CEL"}]}}
    full = registry.call("POST /subjects/s/versions", body)
    for client in (
        java.sending(Confluent_Accept_Unknown_Properties="true"),
        java.sending(Accept="application/json"),
        java.sending(User_Agent="Java-http-client/21"),
        registry.sending(User_Agent="curl/8.5.0", Accept="*/*"),
    ):
        same(client.call("POST /subjects/s/versions", body), full)
        same(client.get("/subjects/s/versions/latest"), full)
    # Confluent's 7.x clients send the same headers as the old ones.
    same(java.call("POST /subjects/s/versions?normalize=false", body), full)
    same(java.call("POST /subjects/s?normalize=false&deleted=false", body), full)
    has(java.get("/schemas/ids/1?fetchMaxId=false&subject=s"), guid=full["guid"])
    has(java.get(f"/schemas/guids/{full['guid']}"), guid=full["guid"])
    for path in ("/schemas/ids/1?fetchMaxId=false", "/subjects/s/versions/latest"):
        has(java.get(path), metadata=full["metadata"], ruleSet=full["ruleSet"])
