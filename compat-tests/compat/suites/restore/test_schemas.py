"""A restore imports the copy's schemas with their ids and settings, and replaces nothing in the registry."""

import re
import tarfile

from confluent_kafka import Producer

from compat import cache
from compat.harness import same
from compat.suites.copy import orders
from compat.suites.copy.source import running_source, write
from compat.suites.schema_registry.stage import avro, proto

from .stage import UNCHANGED, Site


def with_registry(stage, *words):
    node = stage.node(*words)
    return Site(stage, node.bootstrap), node.registry, f"--schema-registry {node.registry.url}"


def versions(registry):
    listed = registry.get("/schemas?deleted=true&subjectPrefix=:*:")
    live = {(it["subject"], it["version"]) for it in registry.get("/schemas?subjectPrefix=:*:")}
    return sorted(
        (it["subject"], it["version"], it["id"], it["guid"], (it["subject"], it["version"]) in live) for it in listed
    )


def record(id):
    return {"value": b"\0" + id.to_bytes(4) + b"\x08lamp"}


def test_stock_deserializers_read_all_formats_from_an_empty_registry(stage):
    source = stage.case.run.shared(running_source, stage.case.run)
    copy = Site(stage, source.bootstrap).copy(f"--topic orders-.*|evolved --schema-registry {source.registry.url}")
    site, registry, option = with_registry(stage)
    site.restore(copy, f"{option} --topic evolved").ends_with(0, "Imported 2 schema versions")
    site.restore(copy, option).ends_with(0, "Imported 6 schema versions")
    same(orders.decoded(registry.url, site.records("orders-.*")), orders.ORDERS * 3)
    same(versions(registry), [it for it in versions(source.registry) if it[0] != "unrelated-value"])
    assert registry.register("evolved-value", avro(item="string", more=("int", 0))) > 100_020


def test_a_copy_of_all_topics_has_the_whole_registry(stage):
    seed = stage.directory() / "seed.yaml"
    # A seed stores Protobuf in another layout than an import does.
    text = proto("message A { string a = 1; message B {} }")["schema"]
    seed.write_text(f"schemas: [{{subject: seeded, type: PROTOBUF, schema: '{text}'}}]")
    source, old, option = with_registry(stage, "--seed", str(seed))
    topic = source.create(1)
    write(Producer(source.settings), topic, [record(old.register(f"{topic}-value", avro(item="string")))])
    old.register("without-topic", avro(other="long"))
    old.register(":.team:own", avro(third="int"))
    settings = {"": "FULL_TRANSITIVE", "without-topic": "NONE", ":.team:": "FORWARD"}
    for scope, level in settings.items():
        old.level(level, scope)
    old.call("PUT /config", {"normalize": True})
    line = f"copy --bootstrap-server {source.bootstrap} --topic .* --to {stage.directory()}"
    stage.run(line).ends_with(1, "_schemas holds the schemas", "Add --schema-registry")
    copy = source.copy(f"--topic .* {option}")

    site, new, option = with_registry(stage)
    site.restore(copy, option).ends_with(0, "Imported 4 schema versions")
    site.restore(copy, option).ends_with(0, "already restored")
    same(versions(new), versions(old))
    for path in ("/config", "/config/without-topic", "/config/:.team:", f"/mode/{topic}-value?defaultToGlobal=true"):
        same(new.get(path), old.get(path))
    new.refuses(40408, f"GET /config/{topic}-value")
    seeded = stage.node("--seed", str(copy / "seed.yaml")).registry
    same(seeded.get(f"/config/{topic}-value")["compatibilityLevel"], "FULL_TRANSITIVE")


def test_a_registry_in_use_keeps_its_settings_and_schemas(stage):
    source, old, option = with_registry(stage)
    topic = source.create(1)
    old.register("filler", avro(filler="int"))
    write(Producer(source.settings), topic, [record(old.register(f"{topic}-value", avro(item="string")))])
    old.level("FULL")
    copy, whole = (source.copy(f"--topic {it} {option}") for it in (topic, ".*"))

    site, new, option = with_registry(stage)
    new.register("theirs", avro(theirs="long"))
    site.restore(whole, option).ends_with(1, "Schema 1 of the registry differs", UNCHANGED)
    new.call("PUT /mode", {"mode": "READONLY"})
    site.restore(copy, option).ends_with(1, "READONLY mode", "PUT /mode", UNCHANGED)
    new.call("PUT /mode", {"mode": "READWRITE"})
    # This is how a killed run leaves the subject.
    new.call(f"PUT /mode/{topic}-value", {"mode": "IMPORT"})
    site.restore(copy, option).ends_with(0, "settings of the registry stay", "Imported 1 schema version")
    same([new.get(it)["compatibilityLevel"] for it in ("/config", f"/config/{topic}-value")], ["BACKWARD", "FULL"])
    same(new.get(f"/mode/{topic}-value?defaultToGlobal=true"), {"mode": "READWRITE"})
    site.restore(whole, f"{option} --as again --no-schemas").ends_with(0)
    same(new.get("/subjects"), ["theirs", f"{topic}-value"])


def test_dead_letters_and_numbers_hide_no_real_gap(stage):
    source, old, option = with_registry(stage)
    topic, numbers = source.create(1), source.create(1)
    producer = Producer(source.settings)
    write(producer, topic, [record(old.register(f"{topic}-value", avro(item="string"))), record(99)])
    write(producer, numbers, [{"value": (1_800_000_000_000 + n).to_bytes(8)} for n in range(3)])
    source.copy(f"--topic {numbers}")
    site, _, into = with_registry(stage)

    def copy(line):
        return stage.run(f"copy --bootstrap-server {source.bootstrap} --topic topic.* {line} --to {stage.directory()}")

    accepted = f"--allow-missing schemas:{topic}:99"
    copy(option).ends_with(1, f"{accepted}\\. No seed")
    copy(accepted).ends_with(1, "Add --schema-registry")
    copy(f"{into} {accepted}").ends_with(1, f"--allow-missing schemas:{topic}:1\\.")
    backup = source.copy(f"--topic topic.* {option} {accepted}")
    site.restore(backup).ends_with(1, "Add --schema-registry", UNCHANGED)
    site.restore(backup, into).ends_with(0, "Imported 1 schema version")


def test_the_copies_of_earlier_releases_restore(stage):
    archives = sorted((cache.ROOT / "tests" / "formats").glob("format-*.tar.gz"), key=lambda it: (len(it.name), it))
    # Format 5 is the first with `ottla copy`.
    assert archives[4:], archives
    for archive in archives[4:]:
        home = stage.directory()
        with tarfile.open(archive) as tar:
            tar.extractall(home, [it for it in tar if it.name.startswith("./seeded-stopped/copy")], filter="data")
        site, registry, option = with_registry(stage)
        command = site.restore(home / "seeded-stopped" / "copy", option)
        command.ends_with(0, "Imported 5 schema versions", "4 records of 2 topics and 1 group", "may be missing groups")
        same(site.config("users")["cleanup.policy"], "compact")
        assert re.search(r"billing +orders +0 +1 +3 +2 ", site.tool("kafka-consumer-groups --describe --group billing"))
        order = registry.get("/subjects/orders-value/versions/latest")
        same((order["id"], order["guid"]), (21, "01020304-0506-0708-090a-0b0c0d0e0f10"))
        same((order["metadata"]["properties"]["owner"], order["ruleSet"]["domainRules"][0]["name"]), ("ann", "named"))
        same(registry.get("/config/orders-value")["compatibilityLevel"], "FULL")
