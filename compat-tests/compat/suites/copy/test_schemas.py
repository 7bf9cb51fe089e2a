"""A copy has the source's schema ids, so stock deserializers read it."""

import json

from compat import nodes
from compat.harness import same
from compat.support.reader import Client

from . import orders


def test_confluents_deserializers_read_all_formats_also_after_a_restart_and_a_reset(stage):
    copy = stage.copy(f"--topic orders-.* {stage.with_registry}")
    broker = stage.load(copy, "--test-controls --admin-listener 0 --admin-file admin")

    def check():
        client = Client(broker.bootstrap)
        stage.compare(client, "orders-.*")
        same(orders.decoded(broker.registry.url, client.records("orders-.*")), orders.ORDERS * 3)

    check()
    broker.stop()
    broker.start()
    check()
    broker.control("reset")
    check()


def test_ids_versions_and_references_on_three_nodes(stage):
    seed = stage.copy(f"--topic orders-.* {stage.with_registry}").succeeds().seed
    options = ["--dir=cluster", "--schema-registry=0", "--schema-registry-file=registry"]
    registry = stage.process("cluster", f"--seed={seed}", *options).start().registry
    subjects = ["customer.avsc", "customer.json", "customer.proto", *(f"{topic}-value" for topic in orders.TOPICS)]
    same(registry.get("/subjects"), subjects)
    for subject in subjects:
        # A seed stores Protobuf in its own layout, so the descriptors are compared.
        latest = f"/subjects/{subject}/versions/latest?format=serialized"
        found, wanted = (each.get(latest) for each in (registry, stage.source.registry))
        # `ts` is the time of the registration.
        same(found | {"ts": 0}, wanted | {"ts": 0})
    assert registry.register("new-value", {"schema": '"long"'}) > 100_020


def test_a_deleted_version_stays_deleted_and_readable(stage):
    broker = stage.load(stage.copy(f"--topic evolved {stage.with_registry}"))
    client = Client(broker.bootstrap)
    stage.compare(client, "evolved")
    same(orders.decoded(broker.registry.url, client.records("evolved")[:2]), [{"count": 3}, {"item": "lamp"}])
    same(broker.registry.get("/subjects/evolved-value/versions"), [4])
    same(broker.registry.get("/subjects/evolved-value/versions?deleted=true"), [1, 4])


def test_an_unknown_schema_id_is_copied_only_on_request(stage):
    line = f"--topic unusual {stage.with_registry}"
    stage.copy(line).fails("Topic unusual seems to have schema ids in 1 record.*--allow-missing schemas")
    stage.compare(stage.copied(f"{line} --allow-missing schemas"), "unusual")


def test_a_line_has_each_value_once(stage):
    files = stage.copy(f"--topic orders-.* {stage.with_registry}").succeeds().files()
    lines = [line for name, content in files.items() if name.endswith(".jsonl") for line in content.splitlines()]
    counts = [sum(name.startswith("value") for name in json.loads(line)) for line in lines]
    same(counts, [1] * len(orders.ORDERS) * 3)


def test_a_moved_copy_enables_the_registry_of_ottla_run(stage):
    copy = stage.copy(f"--topic orders-avro {stage.with_registry}").succeeds()
    moved = copy.directory.rename(stage.directory() / "moved")
    script = (
        '"$0" kafka-avro-console-consumer --bootstrap-server "$KAFKA_BOOTSTRAP_SERVERS" --topic orders-avro'
        ' --partition 0 --offset 1 --max-messages 1 --property "schema.registry.url=${SCHEMA_REGISTRY_URL:?}"'
    )
    output = stage.process().ottla("run", "--seed", moved / "seed.yaml", "--", "sh", "-c", script, nodes.ottla_binary())
    same(json.loads(output), orders.ORDERS[1])
