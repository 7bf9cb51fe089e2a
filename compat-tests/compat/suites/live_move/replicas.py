"""Compares the files of a partition's replicas after writes have stopped."""

import struct
from collections import defaultdict
from collections.abc import Collection, Iterator
from functools import partial
from pathlib import Path
from typing import NamedTuple

from compat.support import segments

from .stage import MigratingCluster

# The batch header fields: base offset, length and producer epoch.
HEADER = struct.Struct(">qi39xh8x")
LENGTH_ENDS_AT = 12
METADATA = "__cluster_metadata-0"


class Record(NamedTuple):
    offset: int
    producer_epoch: int
    key: bytes
    value: bytes


def compare(stage: MigratingCluster, topics: Collection[str], copies: int, compacted: Collection[str] = ()) -> None:
    """Checks that replicas are byte-identical. For compacted topics, only each key's last value must match.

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


def compare_internal(stage: MigratingCluster) -> None:
    """Compares the replicas of internal topics up to their current end, because writes to them never stop.

    A metadata log replica may start at a later offset than the others, after a snapshot. The other internal topics are
    never compacted, because no run fills a segment.
    """
    for name in sorted({log.name for node in stage.nodes for log in node.data.glob("__*-[0-9]")}):
        logs = [log for node in stage.nodes if (log := node.data / name).exists()]
        last = max(last_batch(log) for log in logs)
        stage.wait(f"a replica of {name} stays behind", partial(have_reached, logs, last))
        found = [b"".join(batch for base, batch in batches(content(log)) if base <= last) for log in logs]
        longest = max(found, key=len)
        is_equal = all(longest.endswith(one) if name == METADATA else longest == one for one in found)
        stage.case.check(f"the replicas of {name} are equal", len(logs) > 1 and is_equal, list(map(len, found)))


def last_batch(log: Path) -> int:
    return max((base for base, _ in batches(content(log))), default=-1)


def have_reached(logs: list[Path], base_offset: int) -> bool:
    return all(last_batch(log) >= base_offset for log in logs)


def content(log: Path) -> bytes:
    return b"".join(segment.read_bytes() for segment in sorted(log.glob("*.log")))


def last_values(log: Path) -> dict[bytes, bytes]:
    """Returns the newest value of each key, including those in compacted segments that are not yet swapped in."""
    newest: dict[bytes, tuple[int, bytes]] = {}
    for segment in [*log.glob("*.log"), *log.glob("*.log.swap")]:
        for record in records(segment.read_bytes()):
            newest[record.key] = max(newest.get(record.key, (-1, b"")), (record.offset, record.value))
    return {key: value for key, (_, value) in newest.items()}


def batches(data: bytes) -> Iterator[tuple[int, bytes]]:
    """Each complete batch, with its base offset."""
    at = 0
    while at + HEADER.size <= len(data):
        base, length, *_ = HEADER.unpack_from(data, at)
        begin, at = at, at + LENGTH_ENDS_AT + length
        if at <= len(data):
            yield base, data[begin:at]


def records(data: bytes) -> Iterator[Record]:
    """Decodes the records of uncompressed batches."""
    for _, batch in batches(data):
        epoch = HEADER.unpack_from(batch)[-1]
        for offset, key, value in segments.records(batch):
            yield Record(offset, epoch, key or b"", value or b"")
