"""Parses replica files independently of the broker's code, and checks that a partition's replicas are intact."""

import functools
import struct
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from compat import process

from . import varint

HEADER = struct.Struct(">qiibIhiqqqhii")
# The byte positions of the batch header fields. The CRC covers everything from CHECKED onwards.
BASE_OFFSET, LENGTH, LEADER_EPOCH, CHECKED = 0, 8, 12, 21
TRANSACTIONAL, CONTROL = 0x10, 0x20
ABORT = b"\0\0\0\0"
ABORTED_TRANSACTION = struct.Struct(">hqqqq")
COMPACTED = ("state", "__consumer_offsets", "__transaction_state")
Record = tuple[int, bytes | None, bytes | None]


class ReplicaCorrupt(Exception):
    pass


@dataclass(frozen=True)
class Batch:
    base_offset: int
    end_offset: int
    leader_epoch: int
    attributes: int
    producer_id: int
    count: int
    content: bytes

    @functools.cached_property
    def records(self) -> list[Record]:
        return records(self.content)


def records(batch: bytes) -> list[Record]:
    """Decodes the offset, key and value of each record in an uncompressed batch."""
    base_offset, *_, count = HEADER.unpack_from(batch)
    found, at = [], HEADER.size
    for _ in range(count):
        length, begin = varint.signed(batch, at)
        _, at = varint.signed(batch, begin + 1)
        delta, at = varint.signed(batch, at)
        key, at = sized(batch, at)
        found.append((base_offset + delta, key, sized(batch, at)[0]))
        at = begin + length
    return found


def sized(content: bytes, at: int) -> tuple[bytes | None, int]:
    size, at = varint.signed(content, at)
    return (None, at) if size < 0 else (content[at : at + size], at + size)


def is_compacted(replica: Path) -> bool:
    return replica.name.rpartition("-")[0] in COMPACTED


def files(replica: Path) -> list[Path]:
    """The segments that are not empty."""
    return [path for path in sorted(replica.glob("0*.log")) if path.stat().st_size]


def spans(content: bytes) -> Iterator[range]:
    """Yields the byte range of each batch, according to its length field."""
    at = 0
    while at + HEADER.size <= len(content):
        end = at + max(HEADER.size, LEADER_EPOCH + struct.unpack_from(">i", content, at + LENGTH)[0])
        yield range(at, min(end, len(content)))
        at = end
    if at < len(content):
        yield range(at, len(content))


@functools.lru_cache(maxsize=50_000)
def parse(content: bytes) -> Batch | None:
    if len(content) < HEADER.size:
        return None
    base, length, epoch, magic, crc, attributes, last_delta, _, _, producer_id, _, _, count = HEADER.unpack_from(
        content
    )
    if (length, magic, crc) != (len(content) - LEADER_EPOCH, 2, process.crc32c(content[CHECKED:])):
        return None
    return Batch(base, base + last_delta + 1, epoch, attributes, producer_id, count, content)


def batches(replica: Path) -> list[Batch]:
    found: list[Batch] = []
    for path in files(replica):
        content = path.read_bytes()
        for span in spans(content):
            if not (batch := parse(content[span.start : span.stop])):
                raise ReplicaCorrupt(f"{path} has no valid batch at byte {span.start}")
            if found and (batch.base_offset < found[-1].end_offset or batch.leader_epoch < found[-1].leader_epoch):
                raise ReplicaCorrupt(f"{path}: the offset or the leader epoch goes back at byte {span.start}")
            found.append(batch)
    if not found:
        raise ReplicaCorrupt(f"{replica} has no batch")
    return found


def outcomes(log: list[Batch]) -> tuple[list[Record], set[int]]:
    """Returns the committed records, and the offsets of the markers that abort at least one record."""
    committed: list[Record] = []
    pending: dict[int, list[Record]] = {}
    aborts = set()
    for batch in log:
        if batch.attributes & CONTROL:
            records = pending.pop(batch.producer_id, [])
            if all(key != ABORT for _, key, _ in batch.records):
                committed += records
            elif records:
                aborts.add(batch.base_offset)
        elif batch.attributes & TRANSACTIONAL:
            pending.setdefault(batch.producer_id, []).extend(batch.records)
        else:
            committed += batch.records
    return sorted(committed), aborts


def indexed_aborts(replica: Path) -> set[int]:
    content = b"".join(path.read_bytes() for path in replica.glob("0*.txnindex"))
    if len(content) % ABORTED_TRANSACTION.size:
        raise ReplicaCorrupt(f"{replica} has a torn .txnindex")
    return {last_offset for _, _, _, last_offset, _ in ABORTED_TRANSACTION.iter_unpack(content)}


def compare(replicas: list[Path], *, is_tiered: bool) -> None:
    """Raises ReplicaCorrupt unless the replicas are intact and equal, or OSError if a broker deletes a file."""
    may_have_gaps = is_compacted(replicas[0])
    logs = {replica: batches(replica) for replica in replicas}
    ends = [log[-1].end_offset for log in logs.values()]
    if len(set(ends)) > 1:
        raise ReplicaCorrupt(f"the replicas of {replicas[0].name} end at {ends}")
    seen: dict[int, object] = {}
    latest = []
    for replica, log in logs.items():
        committed, aborts = outcomes(log)
        if missing := aborts - indexed_aborts(replica):
            raise ReplicaCorrupt(f"{replica} has no .txnindex entry for the aborts at {sorted(missing)}")
        latest.append({key: (offset, value) for offset, key, value in committed})
        end_offset = log[0].base_offset if is_tiered else 0
        for batch in log:
            if batch.base_offset != end_offset and not may_have_gaps:
                raise ReplicaCorrupt(f"{replica} lacks the offsets {end_offset} to {batch.base_offset - 1}")
            # Replicas compact independently, but compaction preserves a batch's offsets and leader epoch.
            kept = (batch.end_offset, batch.leader_epoch) if may_have_gaps else batch.content
            if seen.setdefault(batch.base_offset, kept) != kept:
                raise ReplicaCorrupt(f"{replica} differs from another replica at offset {batch.base_offset}")
            end_offset = batch.end_offset
    if may_have_gaps and any(each != latest[0] for each in latest):
        raise ReplicaCorrupt(f"the replicas of {replicas[0].name} differ in the last values of their keys")
