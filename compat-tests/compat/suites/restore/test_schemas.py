"""A restore imports the copy's schemas with their ids and settings, and replaces nothing in the registry."""

import re
import tarfile
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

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


def denying(stage, registry, denied):
    """Returns the option for a proxy of the registry that denies the requests which match, such as `PUT /mode`."""

    class Handler(BaseHTTPRequestHandler):
        def forward(self):
            line, sent = f"{self.command} {self.path}", self.rfile.read(int(self.headers.get("Content-Length", 0)))
            status, body = 403, b'{"error_code":40301,"message":"denied"}'
            if not re.match(denied, line):
                status, _, body = registry.http(line, sent or None)
            self.send_response_only(status)
            self.end_headers()
            self.wfile.write(body)

    for method in ("GET", "POST", "PUT", "DELETE"):
        setattr(Handler, f"do_{method}", Handler.forward)
    server = stage.stack.enter_context(ThreadingHTTPServer(("127.0.0.1", 0), Handler))
    threading.Thread(target=server.serve_forever, daemon=True).start()
    stage.stack.callback(server.shutdown)
    return f"--schema-registry http://127.0.0.1:{server.server_port}"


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


def test_a_deleted_subject_returns_but_a_subject_in_use_stays_as_it_is(stage):
    site, registry, option = with_registry(stage)
    topic = site.create(1)
    subject = f"/subjects/{topic}-value"
    ids = [registry.register(f"{topic}-value", avro(item="string", more=("int", n))) for n in range(3)]
    write(Producer(site.settings), topic, map(record, ids))
    registry.call(f"DELETE {subject}/versions/3")
    copy = site.copy(f"--topic {topic} {option}")
    registry.call(f"DELETE {subject}/versions/2")
    site.restore(copy, f"{option} --as first").ends_with(0, "Version 2 of subject .* is deleted")
    same(registry.get(f"{subject}/versions"), [1])
    registry.call(f"DELETE {subject}")
    site.restore(copy, f"{option} --as second").ends_with(0, "Imported 2 schema versions")
    same(registry.get(f"{subject}/versions"), [1, 2])

    # The first run ends between the import of the deleted version and its deletion.
    site, registry, option = with_registry(stage)
    site.restore(copy, denying(stage, registry, "DELETE")).ends_with(1, "no topic was changed")
    site.restore(copy, option).ends_with(0)
    same(registry.get(f"{subject}/versions"), [1, 2])
    registry.refuses(40409, f"GET /mode/{topic}-value")


def test_a_user_who_may_only_register_can_follow_the_advice(stage):
    source, old, option = with_registry(stage)
    topic = source.create(1)
    write(Producer(source.settings), topic, [record(old.register(f"{topic}-value", avro(item="string")))])
    old.level("FULL")
    copy = source.copy(f"--topic {topic} {option}")
    site, new, _ = with_registry(stage)
    option = denying(stage, new, r"\w+ /(mode|config)")
    site.restore(copy, option).ends_with(1, "--allow missing-registry-settings", UNCHANGED)
    option += " --allow missing-registry-settings"
    site.restore(copy, option).ends_with(1, "PUT /mode\\?force=true", UNCHANGED)
    new.call("PUT /mode?force=true", {"mode": "IMPORT"})
    site.restore(copy, option).ends_with(0, "Imported 1 schema version")


def test_a_denied_id_is_not_taken_for_a_number(stage):
    source, registry, _ = with_registry(stage)
    topic = source.create(1)
    id = registry.register(f"{topic}-key", {"schema": '"long"'})
    write(Producer(source.settings), topic, [{"key": id.to_bytes(5) + b"\x80\x80\x01", "value": "v"}])
    option = denying(stage, registry, "GET /schemas|GET /subjects/.*-key")
    command = stage.run(f"copy --bootstrap-server {source.bootstrap} --topic {topic} {option} --to {stage.directory()}")
    command.ends_with(1, f"denies access to those ids.*--allow-missing schemas:{topic}:{id}")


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
