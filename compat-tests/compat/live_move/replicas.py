"""Compares the files of a partition's replicas, once nobody writes."""

import struct
from collections import defaultdict
from collections.abc import Collection
from pathlib import Path

from .stage import Stage

# Of a batch: base offset, length, and after the rest of the header the count of records.
HEADER = struct.Struct(">qi45xi")
LENGTH_ENDS_AT = 12


def compare(stage: Stage, topics: Collection[str], copies: int, compacted: Collection[str] = ()) -> None:
    """Every replica has the same bytes. Cleaners work each at its own pace, so there the last value of each key counts.

    The brokers are killed first, so that no file changes. All that was acknowledged is in their files by then.
    """
    for node in stage.brokers:
        node.kill()
    for topic in [*topics, *compacted]:
        partitions: dict[str, list[object]] = defaultdict(list)
        for node in stage.brokers:
            for log in node.data.glob(f"{topic}-[0-9]"):
                partitions[log.name].append(last_values(log) if topic in compacted else content(log))
        differ = [
            name
            for name, found in partitions.items()
            if len(found) != copies or not found[0] or any(other != found[0] for other in found)
        ]
        stage.case.check(f"the replicas of `{topic}` are equal", partitions and not differ, differ)


def content(log: Path) -> bytes:
    return b"".join(segment.read_bytes() for segment in sorted(log.glob("*.log")))


def last_values(log: Path) -> dict[bytes, bytes]:
    """Of batches without compression. A cleaned segment may be about to replace others: the newest record counts."""
    newest: dict[bytes, tuple[int, bytes]] = {}
    for segment in [*log.glob("*.log"), *log.glob("*.log.swap")]:
        data, batch = segment.read_bytes(), 0
        while batch < len(data):
            base, length, count = HEADER.unpack_from(data, batch)
            record = batch + HEADER.size
            for _ in range(count):
                size, at = varint(data, record)
                record = at + size
                _, at = varint(data, at + 1)
                delta, at = varint(data, at)
                key, at = sized(data, at)
                newest[key] = max(newest.get(key, (-1, b"")), (base + delta, sized(data, at)[0]))
            batch += LENGTH_ENDS_AT + length
    return {key: value for key, (_, value) in newest.items()}


def sized(data: bytes, at: int) -> tuple[bytes, int]:
    size, at = varint(data, at)
    return data[at : at + size], at + size


def varint(data: bytes, at: int) -> tuple[int, int]:
    """The number, and where it ends."""
    value = shift = 0
    while True:
        value |= (data[at] & 0x7F) << shift
        at, shift = at + 1, shift + 7
        if data[at - 1] < 0x80:
            return (value >> 1) ^ -(value & 1), at
