"""The built-in tools and the optional features, each once."""

import json
import re
import signal
import urllib.parse

from compat import nodes
from compat.harness import http_text
from compat.secured import stores
from compat.support import records

from .stage import TIMEOUT, WineSandbox, with_parent

SEED = """\
schemas:
  - subject: orders-value
    schema: {type: record, name: Order, fields: [{name: item, type: string}]}
topics:
  - name: orders
    records_file: records/orders.jsonl
  - name: aux
    records: [{key: a, value: b}]
  - name: con.x
    records: [{key: c, value: d}]
"""


def test_built_in_tools(stage: WineSandbox) -> None:
    broker = stage.broker(settings=nodes.SETTINGS)
    assert "Created topic con.x" in stage.tool(broker, "kafka-topics --create --topic con.x")
    topic = ["--bootstrap-server", broker.bootstrap, "--topic", "con.x"]
    producer = stage.start(*with_parent(stage.exe, "kafka-console-producer", *topic))
    producer.tell("first\r\nGrüße 数据\r")
    producer.finish()
    assert broker.client().read("con.x") == ["first", "Grüße 数据"]

    consumer = stage.start(stage.exe, "kafka-console-consumer", *topic, "--group", "g", "--from-beginning")
    consumer.wait_for("first\nGrüße 数据\n")
    consumer.process.send_signal(signal.SIGINT)
    consumer.ended()
    assert "Processed a total of 2 messages" in consumer.output()
    assert re.search(r"con.x +0 +2 +2 +0", stage.tool(broker, "kafka-consumer-groups --describe --group g"))

    segment = stage.data / "con.x-0" / f"{0:020}.log"
    assert "payload: first" in stage.ottla("kafka-dump-log", "--print-data-log", "--files", segment)
    assert stage.tool(broker, "doctor")
    broker.stop()


def test_linked_tools(stage: WineSandbox) -> None:
    broker = stage.broker("--topic=orders")
    folder = stage.home / "my tools"
    for _ in range(2):
        stage.ottla("tools", "--link", folder)
    stage.variables["WINEPATH"] = stage.wine.path(folder)
    for name in ("kafka-topics", "kafka-topics.bat"):
        command = ["cmd", "/c", name, "--bootstrap-server", broker.bootstrap]
        assert stage.start(*command, "--list").finish().split() == ["orders"]
        assert "already exists" in stage.start(*command, "--create", "--topic", "orders").finish(1)


def test_schema_registry_survives_a_kill(stage: WineSandbox) -> None:
    (port,) = nodes.free_ports(1)
    broker = stage.broker(f"--schema-registry={port}")
    schemas = {"AVRO": '"string"', "JSON": '{"type":"string"}', "PROTOBUF": 'syntax = "proto3"; message M {}'}
    urls = {kind: f"http://127.0.0.1:{port}/subjects/{kind}/versions" for kind in schemas}
    ids = [
        json.loads(http_text(urls[kind], {"schemaType": kind, "schema": text}))["id"] for kind, text in schemas.items()
    ]
    broker.kill()
    broker = stage.broker(f"--schema-registry={port}")
    assert [json.loads(http_text(f"{url}/1"))["id"] for url in urls.values()] == ids == [1, 2, 3]
    broker.stop()


def test_web_ui_and_metrics(stage: WineSandbox) -> None:
    broker = stage.broker("--ui")
    broker.client().round_trip()
    assert "<script" in http_text(f"{broker.admin_url}/")
    assert '"orders"' in http_text(f"{broker.admin_url}/api/topics", {})
    metrics = dict(re.findall(r"(?m)^(\w\S+) (\S+)$", http_text(f"{broker.admin_url}/metrics")))
    assert float(metrics['kafka_server_brokertopicmetrics_messagesin_total{topic="orders"}']) == 2
    for name in ("process_resident_memory_bytes", "process_cpu_seconds_total"):
        assert float(metrics[name]) > 0, name
    broker.stop()


def test_snapshot_reset_and_restore(stage: WineSandbox) -> None:
    broker = stage.serve(stage.exe, "--ephemeral", "--port=0", "--test-controls", "--stop-with-stdin")
    broker.client().round_trip("con.x")
    http_text(f"{broker.admin_url}/control/snapshots", {"name": "aux"})
    http_text(f"{broker.admin_url}/control/reset", {})
    broker.client().round_trip("con.x")
    broker.client().write("con.x", ["after the snapshot"])
    http_text(f"{broker.admin_url}/control/reset", {"snapshot": "aux"})
    assert broker.client().read("con.x") == ["first", "second"]
    broker.stop()
    stage.wait_for_no_leftovers()


def test_tls_and_scram(stage: WineSandbox) -> None:
    keys, (plain, secure) = stores.usual(), nodes.free_ports(2)
    module = "org.apache.kafka.common.security.scram.ScramLoginModule"
    settings = {
        "listeners": f"PLAINTEXT://127.0.0.1:{plain},SASL_SSL://127.0.0.1:{secure}",
        "advertised.listeners": f"PLAINTEXT://127.0.0.1:{plain},SASL_SSL://localhost:{secure}",
        "sasl.enabled.mechanisms": "SCRAM-SHA-256",
        "listener.name.sasl_ssl.scram-sha-256.sasl.jaas.config": f"{module} required;",
        **keys.store("keystore", "broker.p12"),
        "ssl.keystore.location": stage.wine.path(keys.folder / "broker.p12"),
    }
    broker = stage.broker("--topic=orders", settings=settings, port=plain)
    stage.tool(broker, "kafka-configs --alter --user alice --add-config SCRAM-SHA-256=[password=secret]")
    common = {"security.protocol": "SASL_SSL", "sasl.mechanism": "SCRAM-SHA-256"}
    login = {"sasl.username": "alice", "sasl.password": "secret", "ssl.ca.location": str(keys.folder / "ca.crt")}
    client = records.Client({"bootstrap.servers": f"127.0.0.1:{secure}", **common, **login})
    client.write("orders", records.numbered("secured"))
    assert client.read("orders") == records.numbered("secured")

    trust = {**keys.of_client(), "ssl.truststore.location": stage.wine.path(keys.folder / "trust.p12")}
    for password, code, expected in (("secret", 0, "orders"), ("wrong", 1, "Authentication failed")):
        jaas = {"sasl.jaas.config": f'{module} required username="alice" password="{password}";'}
        text = "".join(f"{key}={value}\n" for key, value in (common | trust | jaas).items())
        file = stage.write("client.properties", text.replace("\\", "\\\\"))
        options = ["--bootstrap-server", f"localhost:{secure}", "--command-config", file]
        assert expected in stage.ottla("kafka-topics", *options, "--list", code=code)
    broker.stop()


def test_tiering_to_a_directory(stage: WineSandbox) -> None:
    store = stage.home / "remote store"
    path = urllib.parse.quote(stage.wine.path(store).replace("\\", "/"), safe="/:")
    intervals = ["log.initial.task.delay.ms", "log.retention.check.interval.ms", "remote.log.manager.task.interval.ms"]
    settings = {"rsm.config.storage.url": f"file:///{path}", **dict.fromkeys(intervals, 200)}
    broker, values = stage.broker(settings=settings), records.numbered("tiered", 10_000)
    config = {"remote.storage.enable": "true", "segment.bytes": 1 << 20, "local.retention.bytes": 1}
    broker.client().create("con.x", config)
    broker.client().write("con.x", values)
    TIMEOUT.until("the first segment is only remote", lambda: not (stage.data / "con.x-0" / f"{0:020}.log").exists())
    segments = list(store.rglob("*.log"))
    assert segments
    broker.stop()
    broker = stage.broker(settings=settings)
    assert broker.client().read("con.x") == values
    broker.client().delete("con.x")
    TIMEOUT.until("the remote segments are deleted", lambda: not any(segment.exists() for segment in segments))
    broker.stop()


def test_seed_and_copy(stage: WineSandbox) -> None:
    (port,) = nodes.free_ports(1)
    stage.write("my seed/records/orders.jsonl", '{"value": {"item": "lamp"}}\n{"value": {"item": "desk"}}\n')
    source = stage.broker(f"--schema-registry={port}", "--seed", stage.write("my seed/seed.yaml", SEED))
    topics = "orders|aux|con.x"
    seeded = source.client().records(topics)
    assert len(seeded) == 4, seeded
    stage.tool(source, f"copy --schema-registry http://127.0.0.1:{port} --topic {topics} --to slice")
    copy = stage.serve(stage.exe, "--ephemeral", "--port=0", "--seed", stage.home / "slice" / "seed.yaml")
    assert copy.client().records(topics) == seeded
    assert "\\" not in (stage.home / "slice" / "seed.yaml").read_text().replace('\\"', ""), "Linux cannot load it"
