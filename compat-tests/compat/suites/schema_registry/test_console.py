"""Tests the console producers and consumers for schemas. `schema-clients` tests them with other clients."""

from compat.harness import same

from . import console
from .console import Properties, consume, printed, produce, refused
from .stage import RegistryNodes, avro, compact, reference
from .test_security import PLAIN, certificates, secured

STRINGS = "org.apache.kafka.common.serialization.String"
STRATEGIES = "io.confluent.kafka.serializers.subject"
NOTE = avro("Note", id="int", text=(["null", "string"], None))["schema"]


def test_avro_with_keys_headers_and_tombstones(stage: RegistryNodes) -> None:
    node = stage.node("--ephemeral")
    file = stage.directory() / "note.avsc"
    file.write_text(NOTE, encoding="utf-16")
    schemas: Properties = {"key.schema": '"long"', "value.schema.file": file}
    parts: Properties = {"parse.key": "true", "key.separator": "|", "parse.headers": "true", "null.marker": "-"}
    lines = '\ufeffh:x\t7|{"text":{"string":"é"},"id":1}\r\n-\t8|-\n\n'
    printed(produce(node, "AVRO", "t", lines, schemas | parts))
    same(node.registry.get("/subjects"), ["t-key", "t-value"])
    shown: Properties = {f"print.{column}": "true" for column in ("key", "offset", "headers", "schema.ids")}
    shown |= {"headers.deserializer": f"{STRINGS}Deserializer", "schema.id.separator": "#"}
    same(
        printed(consume(node, "AVRO", "t", 2, shown)),
        ['Offset:0\th:x\t7#1\t{"id":1,"text":{"string":"é"}}#2', "Offset:1\tNO_HEADERS\t8#1\tnull#null"],
    )
    plain: Properties = {"parse.key": "true", "key.serializer": f"{STRINGS}Serializer", "value.schema.id": 2}
    plain |= {"value.subject.name.strategy": f"{STRATEGIES}.TopicRecordNameStrategy"}
    printed(produce(node, "AVRO", "u", 'k\t{"id":2,"text":null}\n', plain))
    same(node.registry.get("/subjects/u-Note/versions/1")["id"], 2)
    keys: Properties = {"print.key": "true", "key.deserializer": f"{STRINGS}Deserializer"}
    same(printed(consume(node, "AVRO", "u", 1, keys)), ['k\t{"id":2,"text":null}'])


def test_protobuf_and_json_schema_with_references(stage: RegistryNodes) -> None:
    node = stage.node("--ephemeral")
    node.registry.register("p", {"schemaType": "PROTOBUF", "schema": 'syntax = "proto3"; message P { int64 n = 1; }'})
    text = 'syntax = "proto3"; import "p.proto"; message A {} message B { P the_p = 1; string s = 2; }'
    of_b: Properties = {"value.schema": text, "value.schema.full.name": "B"}
    of_b["value.refs"] = compact([reference("p.proto", "p")])
    printed(produce(node, "PROTOBUF", "b", '{"the_p":{"n":5}}\n', of_b))
    same(printed(consume(node, "PROTOBUF", "b", 1, {})), ['{"theP":{"n":"5"},"s":""}'])
    refused(consume(node, "AVRO", "b", 1, {}), "has the type PROTOBUF")

    positive: Properties = {"value.schema": compact({"properties": {"n": {"minimum": 1}}})}
    refused(produce(node, "JSON", "j", '{ "n": 1.50 }\n{"n":0}\n{"n":2}\n', positive), "#/n", "minimum")
    unchecked: Properties = {"json.fail.invalid.schema": "false"}
    printed(produce(node, "JSON", "j", '{"n":-1}\n', positive | unchecked))
    same(printed(consume(node, "JSON", "j", 2, unchecked)), ['{"n":1.50}', '{"n":-1}'])
    refused(consume(node, "JSON", "j", 2, {}), "minimum")


def test_protobuf_message_behind_a_map_entry_stays_itself(stage: RegistryNodes) -> None:
    node = stage.node("--ephemeral")
    text = """syntax = "proto3"; message Account { repeated LabelsEntry labels = 1;
        message LabelsEntry { option map_entry = true; string key = 1; string value = 2; }
        message Deposit { int32 paid = 1; } message Withdrawal { int32 taken = 1; } }"""
    deposit: Properties = {"value.schema": text, "value.schema.full.name": "Account.Deposit"}
    for normalizes in ("false", "true"):
        topic = f"normalized-{normalizes}"
        printed(produce(node, "PROTOBUF", topic, '{"paid":5}\n', deposit | {"normalize.schemas": normalizes}))
        same(printed(consume(node, "PROTOBUF", topic, 1, {})), ['{"paid":5}'])


def test_only_what_is_asked_for_is_registered_or_written(stage: RegistryNodes) -> None:
    node = stage.node("--ephemeral")
    note, line = {"value.schema": NOTE}, '{"id":1,"text":null}\n'
    refused(produce(node, "AVRO", "t", '{"id":1,"text":"bare"}\n', {**note}), "'text'", '{"string": ...}')
    refused(produce(node, "AVRO", "t", line, {}), "Must provide the value schema")
    refused(produce(node, "AVRO", "t", line, {**note, "auto.register": "false"}), "error code: 40401")
    for key, value in [("value.rule.set", "{}"), ("value.schema.id.serializer", "Other"), ("key.serializer", "Own")]:
        refused(produce(node, "AVRO", "t", line, {**note, key: value}), key, value)
    same(node.registry.get("/subjects"), [])

    node.registry.register("t-value", avro("Note", id="long"))
    latest: Properties = {"auto.register.schemas": "false", "use.latest.version": "true"}
    other = avro("Note", id="string")["schema"]
    refused(produce(node, "AVRO", "t", line, latest | {"value.schema": other}), "latest.compatibility.strict")
    printed(produce(node, "AVRO", "t", line, {**latest, **note}))
    same(printed(consume(node, "AVRO", "t", 1, {})), ['{"id":1}'])
    same(node.tool("kafka-get-offsets --topic t"), "t:0:1\n")


def test_group_passes_no_record_that_the_registry_was_not_there_for(stage: RegistryNodes) -> None:
    node = stage.node("--ephemeral")
    printed(produce(node, "AVRO", "t", "1\n", {"value.schema": '"int"'}))
    printed(console.run(node, "kafka-console-producer", ["--topic", "t", "--sync"], {}, "text\n\0\0\0\0c\n"))
    node.registry.level("NONE")
    printed(produce(node, "AVRO", "t", '"two"\n', {"value.schema": '"string"'}))
    skipping = ["--group", "g", "--skip-message-on-error"]
    # Simulate an unreachable registry with the broker's Kafka port, which does not speak HTTP.
    absent: Properties = {"schema.registry.url": f"http://{node.bootstrap}", "max.retries": 0}
    refused(consume(node, "AVRO", "t", 4, absent, *skipping), "Error retrieving Avro schema for id 1")
    done = consume(node, "AVRO", "t", 4, {}, *skipping)
    same(printed(done), ["1", '"two"'])
    assert "Unknown magic byte!" in done.stderr and "error code: 40403" in done.stderr, done


def test_registry_with_tls_and_a_login(stage: RegistryNodes) -> None:
    folder, stores = certificates(stage)
    node, _ = secured(stage, "SASL_SSL", stores | PLAIN)
    trust: Properties = {"schema.registry.ssl.truststore.location": folder / "ca.pem"}
    trust["schema.registry.ssl.truststore.type"] = "PEM"
    login: Properties = {"basic.auth.credentials.source": "USER_INFO", "basic.auth.user.info": "admin:admin:secret"}
    schema: Properties = {"value.schema": '"int"'}
    refused(produce(node, "AVRO", "t", "1\n", schema | login), "java.io.IOException")
    refused(produce(node, "AVRO", "t", "1\n", schema | trust), "error code: 40101")
    printed(produce(node, "AVRO", "t", "1\n", schema | trust | login))
    in_url: Properties = {"schema.registry.url": node.registry.url.replace("://", "://admin:admin%3Asecret@")}
    same(printed(consume(node, "AVRO", "t", 1, trust | in_url)), ["1"])
