"""Kafka with Aiven's plugin and Ottla alternate on the same directory, store and server.properties."""

import json

from compat import cache, first_use
from compat.harness import KAFKA, Case

from . import segments, stores
from .stage import MIB, TOPIC, TieredCluster, metadata_topic
from .stores import AivenDirectory, Settings

KEPT = "kept"
PREFIX = "of/a/cluster/"
COMPRESSED = {
    "rsm.config.compression.enabled": "true",
    "rsm.config.custom.metadata.fields.include": "REMOTE_SIZE,OBJECT_PREFIX,OBJECT_KEY",
    "rsm.config.key.prefix": PREFIX,
}


def plain(case: Case) -> None:
    run(case, {}, "")


def compressed(case: Case) -> None:
    run(case, COMPRESSED, PREFIX)


def run(case: Case, settings: Settings, prefix: str) -> None:
    with AivenDirectory() as store, TieredCluster(case, store, [KAFKA], {**metadata_topic(1), **settings}) as stage:
        (node,) = stage.nodes
        stage.create(KEPT, [node])
        fill(stage, "first")
        kafkas = store.objects()

        node.stop()
        node.name = case.target
        stage.start(node)
        take_over(stage, "Ottla's turn", "first", prefix)
        fill(stage, "second")
        ours = {name: size for name, size in store.objects().items() if name not in kafkas}
        compare_objects(stage, store, kafkas, ours)
        stage.delete("first")
        stage.expect("a deleted topic leaves no object", lambda: not stage.objects("first"), store.objects)
        compare_records(stage)

        node.kill()
        node.name = KAFKA
        stage.start(node)
        take_over(stage, "Kafka's turn after a kill", "second", prefix)
        fill(stage, "third")

        node.kill()
        node.name = case.target
        stage.start(node)
        take_over(stage, "Ottla's turn after a kill", "third", prefix)
        stage.delete(KEPT)
        stage.expect("a deleted topic leaves no object of either", lambda: not stage.objects(KEPT), store.objects)


def fill(stage: TieredCluster, topic: str) -> None:
    """Appends to the topic that all turns share, and creates one for the next turn to trim."""
    stage.create(topic, stage.brokers)
    for each in (KEPT, topic):
        stage.write(each, 5)
    for each in (KEPT, topic):
        stage.tiered(each)


def take_over(stage: TieredCluster, when: str, topic: str, prefix: str) -> None:
    stage.read(when, KEPT)
    uploaded = [event for event in stage.events() if event.is_of(topic) and event.start_offset is not None]
    local = sum(file.stat().st_size for file in (stage.nodes[0].data / f"{topic}-0").glob("*.log"))
    # Retain one byte more than the local log and the last remote segment, so exactly two remote segments remain.
    stage.configure(TOPIC, topic, {"retention.bytes": local + uploaded[-1].size + 1})
    staying = [event.start_offset for event in uploaded[-2:]]

    def left() -> list[int]:
        return sorted({segments.start_of(name) for name in stage.objects(topic)})

    stage.expect(f"{when}: retention deletes what the other uploaded", lambda: left() == staying, left)
    stage.store_is_as_recorded(when, prefix)
    stage.read(f"{when}, after retention", topic, staying[0] or 0)


def compare_objects(
    stage: TieredCluster, store: stores.Directory, kafkas: dict[str, int], ours: dict[str, int]
) -> None:
    def shape(value: object) -> object:
        if not isinstance(value, dict):
            return value if isinstance(value, bool) else type(value).__name__
        # Ignore `indexChecksums`, which Ottla adds in a part of the manifest that the plugin does not read.
        fields = {key: item for key, item in value.items() if key != "indexChecksums"}
        return {key: "epochs" if key == "segmentLeaderEpochs" else shape(item) for key, item in fields.items()}

    def shapes(objects: dict[str, int]) -> set[str]:
        manifests = [store.root / name for name in objects if name.endswith(".rsm-manifest") and KEPT in name]
        return {json.dumps(shape(json.loads(path.read_text())), sort_keys=True) for path in manifests}

    def is_compressed(objects: dict[str, int]) -> bool:
        return max(objects.values()) < 0.7 * MIB

    # Kafka's turn uploads segments both with and without a transaction index.
    is_alike = shapes(ours) and shapes(ours) <= shapes(kafkas)
    stage.case.check("manifests have the fields of the plugin's", is_alike, (shapes(ours), shapes(kafkas)))
    stage.case.check("segments are compressed if the plugin's are", is_compressed(ours) == is_compressed(kafkas), ours)


def compare_records(stage: TieredCluster) -> None:
    events = stage.events()
    recoded = cache.command([*first_use.java(stores.DATA / "Recode.java"), *(event.value.hex() for event in events)])
    odd = [
        f"{event.value.hex()} is {line}"
        for event, line in zip(events, recoded.splitlines(), strict=True)
        if not (line.startswith(f"{event.value.hex()} ") and event.id in line and event.state in line)
    ]
    stage.case.check("Kafka's classes decode each record of the metadata, and write the same bytes", not odd, odd[:3])
    states = {event.state for event in events}
    expected = {*segments.STATES, *([] if stage.case.target == KAFKA else [segments.MARKED])}
    stage.case.check("these records have every state", states == expected, states)
