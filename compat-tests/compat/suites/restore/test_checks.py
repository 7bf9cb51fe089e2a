"""What could lose or misread records stops a restore before it changes anything, and names the way to continue."""

import json
import re

from confluent_kafka import Producer

from compat.harness import same
from compat.suites.copy.source import PAST_MS, numbered, write
from compat.suites.schema_registry.stage import avro, reference
from compat.support.reader import TIMEOUT

from .stage import UNCHANGED, Site


def small(site, config=None, records=None):
    """Returns a topic with one partition, and a copy of it."""
    topic = site.create(1, config)
    write(Producer(site.settings), topic, records or [{"key": "k", "value": "v"}])
    return topic, site.copy(f"--topic {topic}")


def test_an_existing_topic_must_be_empty_and_have_the_same_partitions(stage):
    site = stage.one_node()
    topic, copy = small(site, {"segment.ms": "1000000"})
    site.restore(copy).ends_with(1, "other records", "--as", UNCHANGED)
    site.restore(copy, f"--as {site.create(2)}").ends_with(1, "exists with 2 partitions", UNCHANGED)
    empty = site.create(1, {"segment.ms": "2000000"})
    site.restore(copy, f"--as {empty}").ends_with(1, "exists with segment.ms=2000000", "--delete-config", UNCHANGED)
    site.restore(copy, f"--as {empty} --config segment.ms=1000000").ends_with(0)
    same((len(site.records(empty)), site.config(empty)), (1, site.config(topic)))


def test_old_records_expire_only_by_choice(stage):
    site = stage.one_node()
    _, copy = small(site, {"retention.ms": "-1"}, numbered("old", 3))
    seed = copy / "seed.yaml"
    seed.write_text(seed.read_text().replace('"retention.ms":"-1"', '"retention.ms":"60000"'))
    site.restore(copy, "--as kept").ends_with(1, "--config retention.ms=-1", "--allow expiry", UNCHANGED)
    assert "kept" not in site.topics()
    site.restore(copy, "--as kept --config retention.ms=-1").ends_with(0)
    same((len(site.records("kept")), site.config("kept")["retention.ms"]), (3, "-1"))
    site.restore(copy, "--as expiring --allow expiry").ends_with(0, "Retention may delete")
    same(site.config("expiring")["retention.ms"], "60000")


def test_a_setting_for_one_topic_does_not_expire_the_records_of_another(stage):
    source, site = stage.one_node(), stage.one_node()
    old, _ = small(source, {"retention.ms": "-1"}, numbered("old", 3))
    recent, _ = small(source)
    command = site.restore(source.copy(f"--topic {old}|{recent}"), "--config retention.ms=86400000")
    command.ends_with(1, f"topic {old} .* --allow expiry", UNCHANGED)


def test_the_cluster_must_accept_the_replicas_and_settings(stage):
    site = stage.one_node()
    _, copy = small(site)
    seed = copy / "seed.yaml"
    seed.write_text(seed.read_text().replace("replicas: 1", "replicas: 3").replace("config: {}", "config: {odd: 1}"))
    site.restore(copy, "--as new --delete-config odd").ends_with(1, "--replication-factor", UNCHANGED)
    site.restore(copy, "--as new --replication-factor 1").ends_with(1, "odd", "--delete-config", UNCHANGED)
    site.restore(copy, "--as new --replication-factor 1 --delete-config odd").ends_with(0)
    line = f"--as {site.create(1)} --delete-config odd"
    site.restore(copy, line).ends_with(1, "exists with 1 replica, but should have 3", UNCHANGED)
    site.restore(copy, f"{line} --replication-factor 1").ends_with(0)


def test_a_group_with_members_stops_the_restore(stage):
    site = stage.one_node()
    topic = site.filled()
    copy = site.copy(f"--topic {topic} --group {topic}")
    with site.consumer(topic) as consumer:
        consumer.subscribe([topic])
        TIMEOUT.until("the assignment", lambda: consumer.poll(0.05) and consumer.assignment())
        site.restore(copy, "--as new").ends_with(1, "active members", "--no-groups", UNCHANGED)
        site.restore(copy, "--as new --no-groups").ends_with(0)
    same({name for name, _ in site.committed(topic)}, {topic})


def test_masked_partial_and_unfinished_copies(stage):
    site = stage.one_node()
    topic, whole = small(site, records=[{"key": "k", "value": "v"}] * 2)
    copy = site.copy(f"--topic {topic} --mask-all --last 1")
    site.restore(copy, "--as new").ends_with(1, "--allow masked", UNCHANGED)
    site.restore(copy, "--as new --allow masked").ends_with(0, "only a part .* --last")
    # An earlier release wrote no `source`.
    seed = copy / "seed.yaml"
    seed.write_text(re.sub(r"(?m)^( *)source:\n(\1 .*\n)*", "", seed.read_text()))
    site.restore(copy, "--as older").ends_with(1, "--allow masked", UNCHANGED)
    (whole / "seed.yaml").unlink()
    site.restore(whole, "--as other").ends_with(1, "the copy is incomplete", UNCHANGED)


def test_schema_ids_must_mean_the_same(stage):
    def registry(node, item_type):
        node.registry.register("item", avro("Item", name=item_type))
        return node.registry.register("orders", avro(references=[reference("Item", "item")], item="Item"))

    source, other, empty = (stage.node() for _ in range(3))
    id = registry(source, "string")
    same(registry(other, "bytes"), id)
    site = Site(stage, source.bootstrap)
    topic = site.create(1)
    write(Producer(site.settings), topic, [{"value": id.to_bytes(5) + b"\x08lamp"}])
    without = site.copy(f"--topic {topic} --allow-missing schemas")
    copy = site.copy(f"--topic {topic} --schema-registry {source.registry.url}")
    site.restore(without, "--as new").ends_with(1, "not in the copy", "--allow unchecked-schemas", UNCHANGED)
    site.restore(copy, "--as new").ends_with(1, "Add --schema-registry", UNCHANGED)
    for node, message in ((other, f"Schema {id} of the registry differs"), (empty, f"no schema {id}")):
        site.restore(copy, f"--as new --no-schemas --schema-registry {node.registry.url}").ends_with(
            1, message, UNCHANGED
        )
    site.restore(copy, f"--as new --schema-registry {source.registry.url}").ends_with(0)
    site.restore(without, "--as unchecked --allow unchecked-schemas").ends_with(0)


def test_until_restores_a_compacted_topic_of_an_earlier_release(stage):
    """The copy has no `source`. Compaction has removed the value that `lost` had at offset 0."""
    node, copy = stage.plain().start(), stage.directory()
    written = [(1, "kept", "good"), (2, "kept", "bad"), (3, "lost", "bad")]
    lines = [{"partition": 0, "offset": n, "timestamp": PAST_MS + n, "key": k, "value": v} for n, k, v in written]
    (copy / "t.jsonl").write_text("".join(f"{json.dumps(line)}\n" for line in lines))
    config = {"cleanup.policy": "compact", "retention.ms": "-1"}
    topic = {
        "name": "t",
        "partitions": 1,
        "config": config,
        "raw": True,
        "keep_offsets": True,
        "records_file": "t.jsonl",
    }
    (copy / "seed.yaml").write_text(json.dumps({"topics": [topic]}))
    site = Site(stage, node.bootstrap)
    command = site.restore(copy, f"--until {PAST_MS + 2}")
    command.ends_with(0, "missing the original settings", "Leaving out 2 records", "only later records for 1 key")
    command.ends_with(0, r"again, with --until \S+\.002Z")
    same([json.loads(line)["key"] for line in re.findall(r"(?m)^\{.*", command.output())], ["lost"])
    same([(it.key, it.value) for it in site.records("t")], [(b"kept", b"good")])
    same(site.config("t")["cleanup.policy"], "compact")
    TIMEOUT.until("the log of changes", lambda: "ended the restore" in node.log(), node.log)
    same(re.findall(r'"ottla-restore" (\w+) the restore of a copy into topic "t"', node.log()), ["began", "ended"])
