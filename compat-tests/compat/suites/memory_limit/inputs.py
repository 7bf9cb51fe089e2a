"""The inputs that need the most memory.

Each function prepares the cluster and returns a step. All steps run at once. A step asserts its result, and returns a
few words about it.
"""

import contextlib
import json
import os
import random
import struct
import zlib
from collections.abc import Callable
from http import HTTPStatus
from pathlib import Path

from compat.bench_loads import frame, varint
from compat.harness import TIMEOUT_SECONDS, same
from compat.support import segments
from tooling import probe

from .batches import CODECS, ZSTD_WINDOW_OF_128_MIB, Batch, Record, now_ms
from .stage import MESSAGE_TOO_LARGE, NETWORK_EXCEPTION, NONE, REPLICAS, RETRIABLE, Stage

Step = Callable[[], str]
UNCOMPRESSED = CODECS["none"]
SMALL = [(b"small", b"." * 1000)]
# Ten records of 900 KB in all, which hardly compress.
DENSE = [(b"%d" % key, random.Random(key).randbytes(80_000) + bytes(10_000)) for key in range(10)]
COMPACTED = {"cleanup.policy": "compact", "segment.ms": "30000", "min.cleanable.dirty.ratio": "0.0001"}
LOOKUPS = 600
MANY_PARTITIONS = 200
CORRUPT_NODE = 3
# These would show a mistake in the suite or a bug in the node, and not a limit.
UNCLEAR = {HTTPStatus.FORBIDDEN, HTTPStatus.NOT_FOUND, HTTPStatus.METHOD_NOT_ALLOWED, HTTPStatus.INTERNAL_SERVER_ERROR}


def repetitive(total_bytes: int, count: int) -> list[Record]:
    """Returns records with at most 1,000 different keys."""
    value = b"." * (total_bytes // count)
    return [(b"%d" % (index % 1000), value) for index in range(count)]


def compaction_of_many_records(stage: Stage) -> Step:
    return compaction(stage, "many-records", repetitive(stage.codec.large_bytes, 10_000))


def compaction_of_a_huge_record(stage: Stage) -> Step:
    # The superseded record makes the cleaner rewrite the batch.
    return compaction(stage, "huge-record", [*SMALL, (b"huge", b"." * stage.codec.large_bytes), *SMALL])


def compaction(stage: Stage, topic: str, records: list[Record]) -> Step:
    stage.create(topic, COMPACTED)
    batch, kept = Batch(stage.codec, records), len(dict(records))

    def step() -> str:
        # The batch is older than `segment.ms`, so the next one rolls its segment.
        same(stage.produce(topic, batch, first_ms=now_ms() - 60_000), {NONE})
        acknowledged = stage.acknowledged[topic, 0]
        latest = {key: offset for offset, (key, _) in acknowledged.items()}
        stage.acknowledged[topic, 0] = {offset: acknowledged[offset] for offset in latest.values()}
        same(stage.produce(topic, Batch(stage.codec, [(b"roll", b".")])), {NONE})

        def counts() -> list[int | None]:
            return [count_records(node.data / f"{topic}-0", max(acknowledged)) for node in stage.cluster.nodes]

        stage.cluster.wait(f"each replica keeps {kept} records", lambda: set(counts()) == {kept}, counts)
        return f"{len(batch.payload):,} bytes, compacted from {len(records)} to {kept} records"

    return step


def count_records(replica: Path, last_offset: int) -> int | None:
    """Counts the records in the batches up to `last_offset`. Returns None while the cleaner replaces a segment."""
    count = 0
    try:
        for content in map(Path.read_bytes, segments.files(replica)):
            complete = (span for span in segments.spans(content) if len(span) >= segments.HEADER.size)
            headers = (segments.HEADER.unpack_from(content, span.start) for span in complete)
            count += sum(header[-1] for header in headers if header[0] <= last_offset)
    except FileNotFoundError:
        return None
    return count


def recompression_at_level_22(stage: Stage) -> Step:
    stage.create("level-22", {"compression.type": "zstd", "compression.zstd.level": "22"})
    # A batch that is in zstd already is not recompressed.
    batches = [Batch(codec, records) for codec in (stage.codec, UNCOMPRESSED) for records in (SMALL, DENSE)]

    def step() -> str:
        same([stage.produce("level-22", batch) for batch in batches], [{NONE}] * len(batches))
        return "accepted"

    return step


def decompression_for_many_partitions(stage: Stage) -> Step:
    stage.create("uncompressed", {"compression.type": "uncompressed"}, [REPLICAS] * MANY_PARTITIONS)
    total_bytes = stage.codec.large_bytes if stage.codec is UNCOMPRESSED else 180_000_000
    batch = Batch(stage.codec, repetitive(total_bytes // MANY_PARTITIONS, 10))

    def step() -> str:
        errors = stage.produce("uncompressed", batch, MANY_PARTITIONS)
        assert errors <= {NONE, MESSAGE_TOO_LARGE}, errors
        accepted = sum(("uncompressed", index) in stage.acknowledged for index in range(MANY_PARTITIONS))
        return f"{accepted} of {MANY_PARTITIONS} partitions accepted it"

    return step


def zstd_window(stage: Stage) -> Step:
    small, large = (Batch(ZSTD_WINDOW_OF_128_MIB, repetitive(size, 1000)) for size in (1_000_000, 200_000_000))
    send_large = needing(stage, "zstd-window", large, 128 << 20)

    def step() -> str:
        same(stage.produce("zstd-window", small), {NONE})
        return send_large()

    return step


def snappy_block(stage: Stage) -> Step:
    size = 150_000_000
    return needing(stage, "snappy-block", Batch(CODECS["snappy-raw"], repetitive(size, 1000)), size)


def needing(stage: Stage, topic: str, batch: Batch, needed_bytes: int) -> Step:
    """Sends a batch whose codec needs so much memory. One batch may have a quarter of the limit."""
    stage.create(topic, {})

    def step() -> str:
        is_too_large = needed_bytes > stage.limit_bytes // 4
        same(stage.produce(topic, batch), {MESSAGE_TOO_LARGE if is_too_large else NONE})
        return "MESSAGE_TOO_LARGE" if is_too_large else "accepted"

    return step


def timestamp_lookups(stage: Stage) -> Step:
    topic, node = "lookups", stage.cluster.node(1)
    stage.create(topic, {"min.insync.replicas": "1"}, [[node.id]])
    batch, first_ms = Batch(stage.codec, DENSE), now_ms() - 600_000
    for index in range(LOOKUPS):
        same(stage.produce(topic, batch, first_ms=first_ms + index * len(DENSE)), {NONE})
    for path in segments.files(node.data / f"{topic}-0"):
        evict(path)
    # The last record of each batch. A record's timestamp is `first_ms` plus its offset.
    offsets = random.Random(1).sample(range(len(DENSE) - 1, LOOKUPS * len(DENSE), len(DENSE)), LOOKUPS)

    def are_found() -> bool:
        try:
            responses = look_up_at_once(node.bootstrap, topic, [first_ms + offset for offset in offsets])
        except ConnectionError, struct.error:
            responses = [(NETWORK_EXCEPTION, -1)] * len(offsets)
        stage.retried.update(error for error, _ in responses if error in RETRIABLE)
        for wanted, (error, found) in zip(offsets.copy(), responses, strict=True):
            if error not in RETRIABLE:
                same((error, found), (NONE, wanted))
                offsets.remove(wanted)
        return not offsets

    def step() -> str:
        stage.cluster.wait("every lookup has its offset", are_found, lambda: f"{len(offsets)} are left")
        return f"{LOOKUPS} offsets found"

    return step


def evict(path: Path) -> None:
    with path.open("rb") as file:
        os.fsync(file.fileno())
        os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


def look_up_at_once(address: str, topic: str, timestamps_ms: list[int]) -> list[tuple[int, int]]:
    """Sends each ListOffsets v1 on a connection of its own, and returns the error codes and offsets."""
    with contextlib.ExitStack() as stack:
        connections = [stack.enter_context(probe.connect(address, TIMEOUT_SECONDS)) for _ in timestamps_ms]
        for connection, ms in zip(connections, timestamps_ms, strict=True):
            body = struct.pack(">ii", -1, 1) + probe.string(topic) + struct.pack(">iiq", 1, 0, ms)
            connection.sendall(frame(2, 1, body))
        streams = [stack.enter_context(connection.makefile("rb")) for connection in connections]
        return [struct.unpack(">h8xq", it.read(int.from_bytes(it.read(4)))[-18:]) for it in streams]


def json_schema_patterns(stage: Stage) -> Step:
    def use(topic: str, patterns: list[str]) -> tuple[int, str]:
        schema = {"type": "object", "properties": {f"p{at}": {"pattern": it} for at, it in enumerate(patterns)}}
        registered = stage.register(f"{topic}-value", "JSON", json.dumps(schema))
        is_registered = registered[0] == HTTPStatus.OK
        return stage.web_ui("write/produce", {"topic": topic, "value": "{}"}) if is_registered else registered

    stage.create("few-patterns", {})
    stage.create("many-patterns", {})
    stage.cluster.wait("an ordinary schema works", lambda: use("few-patterns", ["^[A-Z]+$"])[0] == HTTPStatus.OK)
    return lambda: clear(*use("many-patterns", [rf"\p{{L}}{{150}}{index}" for index in range(1000)]))


def avro_nulls(stage: Stage) -> Step:
    def register() -> str | None:
        status, text = stage.register("nulls-value", "AVRO", json.dumps({"type": "array", "items": "null"}))
        return text if status == HTTPStatus.OK else None

    def write(items: int, count: int) -> None:
        value = struct.pack(">bi", 0, schema_id) + varint(2 * items) + b"\0"
        same(stage.produce("nulls", Batch(stage.codec, [(b"key", value)] * count)), {NONE})

    def list_records() -> tuple[int, str]:
        return stage.web_ui("records", {"topic": "nulls", "limit": 2000, "from": "latest"})

    stage.create("nulls", {})
    schema_id = json.loads(stage.cluster.wait("the schema is registered", register))["id"]
    write(items=3, count=1)
    stage.cluster.wait("a short array is decoded", lambda: "[null,null,null]" in list_records()[1], list_records)
    write(items=3_000_000, count=2000)
    return lambda: clear(*list_records())


def clear(status: int, text: str) -> str:
    """Requires a result, or an error with a reason."""
    assert status not in UNCLEAR and json.loads(text), f"status {status}: {text[:300]}"
    return "status 200" if status == HTTPStatus.OK else f"status {status}: {text[:200]}"


def corrupt_length(stage: Stage) -> Step:
    """Adds 128 MiB to the length of a batch, in a segment that is long enough for that to be plausible."""
    topic, node = "corrupt", stage.cluster.node(CORRUPT_NODE)
    stage.create(topic, {})
    batch = Batch(stage.codec, DENSE)
    for _ in range(150_000_000 // len(batch.payload)):
        same(stage.produce(topic, batch), {NONE})
    stage.cluster.wait("all replicas are in sync", stage.is_in_sync)
    same(node.stop()[0], 0)
    with segments.files(node.data / f"{topic}-0")[0].open("r+b") as segment:
        segment.seek(segments.HEADER.size + len(batch.payload) + segments.LENGTH)
        segment.write(b"\x08")
    stage.cluster.start(node)

    def is_repaired() -> bool:
        return bool(node.metric("ottla_repairs_total")) and node.metric("ottla_damaged_replicas") == 0

    def step() -> str:
        stage.cluster.wait(f"node {node.id} has repaired its replica", is_repaired)
        stage.cluster.wait("the replicas are equal", lambda: len({digest(it.data) for it in stage.cluster.nodes}) == 1)
        return "repaired"

    def digest(data: Path) -> int:
        """A repair may divide the batches among other segments."""
        crc = 0
        for path in segments.files(data / f"{topic}-0"):
            crc = zlib.crc32(path.read_bytes(), crc)
        return crc

    return step


INPUTS: dict[str, Callable[[Stage], Step]] = {
    "many-records": compaction_of_many_records,
    "huge-record": compaction_of_a_huge_record,
    "level-22": recompression_at_level_22,
    "many-partitions": decompression_for_many_partitions,
    "zstd-window": zstd_window,
    "snappy-block": snappy_block,
    "patterns": json_schema_patterns,
    "nulls": avro_nulls,
    "lookups": timestamp_lookups,
    # This is last, so that the check of segments, 5 seconds after the restart, meets the other inputs.
    "corrupt-length": corrupt_length,
}
