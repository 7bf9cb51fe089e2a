"""Tests how the registry is enabled, and `ottla schema-registry`, which only provides a port."""

import contextlib
import subprocess
import sys

from compat import nodes
from compat.harness import same
from compat.waiting import until

from .stage import TIMEOUT_SECONDS, Registry, avro, has, json_schema, proto


def test_variables_do_what_the_options_do(stage):
    [port] = nodes.free_ports(1)
    variables = {"OTTLA_SCHEMA_REGISTRY": f"127.0.0.1:{port}", "OTTLA_SCHEMA_REGISTRY_FILE": "registry"}
    registry = stage.plain(OTTLA_SCHEMA_COMPATIBILITY="FULL", **variables).start().registry
    same(registry.url, f"http://127.0.0.1:{port}")
    has(registry.get("/config"), compatibilityLevel="FULL")
    registry.register("s", avro(a="int"))
    registry.refuses(40901, "POST /subjects/s/versions", avro(a="long"))
    registry.level("NONE")
    has(registry.get("/config"), compatibilityLevel="NONE")


def test_a_bad_value_stops_the_start(stage):
    taken = stage.registry().url.rpartition(":")[2]
    for value, variables, words in [
        ("many", {}, ["--schema-registry", "many"]),
        (taken, {}, [taken]),
        ("0", {"OTTLA_SCHEMA_COMPATIBILITY": "SIDEWAYS"}, ["OTTLA_SCHEMA_COMPATIBILITY", "SIDEWAYS", "FULL"]),
    ]:
        node = stage.plain("--schema-registry", value, **variables).launch()
        code = node.ended()
        assert code in (1, 2) and all(word in node.log() for word in words), (code, node.log())


def test_ottla_run_names_the_registry(stage):
    script = """
import os, urllib.request
opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
print(*(opener.open(url + "/subjects").read().decode() for url in os.environ["SCHEMA_REGISTRY_URL"].split(",")))
"""
    for count in (1, 3):
        command = [nodes.ottla_binary(), "run", "--nodes", str(count), "--schema-registry", "0", "--"]
        done = subprocess.run([*command, sys.executable, "-c", script], capture_output=True, timeout=TIMEOUT_SECONDS)
        assert done.returncode == 0 and done.stdout.split() == [b"[]"] * count, done


def test_a_port_of_its_own_waits_for_a_broker_without_the_option(stage):
    broker, [port] = stage.plain(), nodes.free_ports(1)
    address = f"127.0.0.1:{broker.words[1]}"
    front = stage.process("schema-registry", "--bootstrap-server", address, "--listen", str(port)).launch()
    registry = Registry(f"http://127.0.0.1:{port}")

    def status():
        with contextlib.suppress(ConnectionError):
            return registry.http("GET /subjects")[0]

    until("the port", status)
    same(status(), 503)
    assert not (front.home / "ready").exists()
    broker.start()
    front.ready()
    same(registry.register("a/b", avro(a="int")), 1)
    registry.refuses(40901, "POST /subjects/a%2Fb/versions", avro(a="string"))
    broker.kill()
    broker.start()
    until("the broker's return", lambda: status() == 200)
    same(registry.get("/subjects?deleted=True"), ["a/b"])


def test_a_port_of_its_own_can_be_strict(stage):
    broker, [port] = stage.plain().start(), nodes.free_ports(1)
    address = f"127.0.0.1:{broker.words[1]}"
    stage.process("schema-registry", "--bootstrap-server", address, "--listen", str(port), "--strict").start()
    registry = Registry(f"http://127.0.0.1:{port}")
    registry.level("FULL")
    registry.call("PUT /config/s", {"normalize": True})
    has(registry.get("/config/s"), compatibilityLevel="BACKWARD")


def test_an_ignored_level_is_logged_once(stage):
    node = stage.node("--ephemeral")
    for _ in range(2):
        same(node.registry.call("PUT /config", {"compatibilityLevel": "NONE"}), {})
    has(node.registry.get("/config"), compatibilityLevel="BACKWARD")
    until("the warning", lambda: "Name the field compatibility instead" in node.log())
    same(node.log().count("Name the field compatibility instead"), 1)


def test_schemas_are_compared_as_confluent_does(stage):
    registry = stage.registry()
    harmless = [
        (json_schema({"const": "a"}), json_schema({"enum": ["a", "b"]})),
        (
            proto("message A { oneof o { int32 a = 1; int32 b = 2; } }"),
            proto("message A { oneof o { int32 a = 1; } int32 b = 2; }"),
        ),
    ]
    for subject, (old, new) in zip("ab", harmless, strict=True):
        registry.register(subject, old)
        has(registry.call(f"POST /compatibility/subjects/{subject}/versions", new), is_compatible=False)
        registry.refuses(40901, f"POST /subjects/{subject}/versions", new, "harmless", "Confluent")
    draft_4_bound = json_schema({"minimum": 0, "exclusiveMinimum": True})
    registry.refuses(42201, "POST /subjects/c/versions", draft_4_bound, "draft 4")
