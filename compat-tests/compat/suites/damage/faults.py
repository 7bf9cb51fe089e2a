"""Faults that corrupt the replica files of a stopped broker. Each returns a description for the report."""

import os
import shutil
import struct
from collections.abc import Callable
from pathlib import Path
from random import Random

from compat.support import segments

PAGE = 4096
Fault = Callable[[Path, Random], str]


def lost_directory(replica: Path, _: Random) -> str:
    shutil.rmtree(replica)
    return "removed"


def lost_first_segment(replica: Path, draw: Random) -> str:
    return remove(segments.files(replica)[0], draw)


def lost_middle_segment(replica: Path, draw: Random) -> str:
    files = segments.files(replica)
    return remove(draw.choice(files[1:-1] or files), draw)


def lost_last_segment(replica: Path, draw: Random) -> str:
    return remove(segments.files(replica)[-1], draw)


def remove(segment: Path, draw: Random) -> str:
    pattern = draw.choice([segment.name, f"{segment.stem}.*"])
    for path in list(segment.parent.glob(pattern)):
        path.unlink()
    return f"removed {pattern}"


def short_segment(replica: Path, draw: Random) -> str:
    segment, batch = any_batch(replica, draw)
    size = draw.choice([batch.start, draw.choice(batch)])
    os.truncate(segment, size)
    return f"cut {segment.name} to {size} bytes"


def emptied_segment(replica: Path, draw: Random) -> str:
    segment, _ = any_batch(replica, draw)
    os.truncate(segment, 0)
    return f"emptied {segment.name}"


def bit_in_payload(replica: Path, draw: Random) -> str:
    segment, batch = any_batch(replica, draw)
    return flip(segment, draw.choice(batch[segments.CHECKED :]), draw.randrange(8))


def bit_in_field(start: int, size: int) -> Fault:
    """Returns a fault that flips a bit in a header field that the CRC does not cover.

    The low byte is chosen more often, because a flip there leaves a plausible value.
    """

    def fault(replica: Path, draw: Random) -> str:
        segment, batch = any_batch(replica, draw)
        byte = draw.choice([size - 1, draw.randrange(size)])
        if start == segments.BASE_OFFSET and segments.is_compacted(replica):
            # Flip only a high byte: in a compacted log, a small offset change is indistinguishable from a gap.
            byte %= 4
        bit = draw.randrange(8)
        if start == segments.LEADER_EPOCH and fits_neighbours(replica, segment, batch, 1 << 8 * (3 - byte) + bit):
            return "left alone: the epoch would fit the batches around it, which no check can find"
        return flip(segment, batch.start + start + byte, bit)

    return fault


def fits_neighbours(replica: Path, segment: Path, batch: range, flipped: int) -> bool:
    """Whether the batch's leader epoch, XORed with `flipped`, is still between those of the adjacent batches."""
    epochs = {}
    for path in segments.files(replica):
        content = path.read_bytes()
        for span in segments.spans(content):
            epochs[path, span.start] = int.from_bytes(content[span.start + segments.LEADER_EPOCH :][:4])
    at, values = list(epochs).index((segment, batch.start)), list(epochs.values())
    return values[max(at - 1, 0)] <= values[at] ^ flipped <= values[min(at + 1, len(values) - 1)]


def raised_in_last_segment(field: struct.Struct, start: int, batch_index: int, by: int) -> Fault:
    """Returns a fault that adds `by` to a header field of a batch in the last segment.

    After a crash that segment may not be synced, so recovery can rely only on its batches.
    """

    def fault(replica: Path, _: Random) -> str:
        segment = segments.files(replica)[-1]
        content = bytearray(segment.read_bytes())
        spans = list(segments.spans(bytes(content)))
        if batch_index == 0 and len(spans) == 1:
            return "left alone: no later batch could show the fault"
        position = spans[batch_index].start + start
        field.pack_into(content, position, field.unpack_from(content, position)[0] + by)
        segment.write_bytes(content)
        return f"added {by} at byte {position} of {segment.name}"

    return fault


def flip(segment: Path, position: int, bit: int) -> str:
    with segment.open("r+b") as file:
        [byte] = os.pread(file.fileno(), 1, position)
        os.pwrite(file.fileno(), bytes([byte ^ 1 << bit]), position)
    return f"flipped bit {bit} of byte {position} in {segment.name}"


def zeroed_page(replica: Path, draw: Random) -> str:
    segment, batch = any_batch(replica, draw)
    start = batch.start // PAGE * PAGE
    with segment.open("r+b") as file:
        os.pwrite(file.fileno(), bytes(min(PAGE, segment.stat().st_size - start)), start)
    return f"zeroed the page at byte {start} of {segment.name}"


def lost_txnindex(replica: Path, draw: Random) -> str:
    indexes = [path for path in sorted(replica.glob("0*.txnindex")) if path.stat().st_size]
    if not indexes:
        return bit_in_payload(replica, draw)
    index = draw.choice(indexes)
    index.unlink()
    return f"removed {index.name}"


def bit_in_any_file(replica: Path, draw: Random) -> str:
    """Flips a bit in a random file other than a segment. Each file type is equally likely.

    meta.properties is excluded because, as in Kafka, a node does not start if it is corrupt.
    """
    listed = [path for path in sorted([*replica.iterdir(), *replica.parent.iterdir()]) if path.is_file()]
    listed = [path for path in listed if path.stat().st_size and path.suffix not in (".log", ".properties")]
    kind = draw.choice(sorted({path.suffix or path.name for path in listed}))
    path = draw.choice([path for path in listed if kind in (path.suffix, path.name)])
    size = len(path.read_bytes().rstrip(b" \t\n")) or 1
    # Prefer the last entry, which matters most, and the low bits, which usually turn a digit into another digit.
    position = size - 1 - draw.randrange(draw.choice([min(size, 12), size]))
    return flip(path, position, draw.randrange(draw.choice([3, 8])))


def bit_in_last_segment(replica: Path, _: Random) -> str:
    return flip(segments.files(replica)[-1], segments.HEADER.size + 2, 0)


def any_batch(replica: Path, draw: Random) -> tuple[Path, range]:
    """Picks a random batch. The last segment is chosen more often, because startup treats it specially."""
    files = segments.files(replica)
    segment = files[-1] if draw.random() < 0.3 else draw.choice(files)
    spans = [span for span in segments.spans(segment.read_bytes()) if len(span) >= segments.HEADER.size]
    return segment, draw.choice(spans)


FAULTS: dict[str, Fault] = {
    "lost directory": lost_directory,
    "lost first segment": lost_first_segment,
    "lost middle segment": lost_middle_segment,
    "lost last segment": lost_last_segment,
    "short segment": short_segment,
    "emptied segment": emptied_segment,
    "bit in a payload": bit_in_payload,
    "bit in the last segment": bit_in_last_segment,
    "bit in a base offset": bit_in_field(segments.BASE_OFFSET, 8),
    "bit in a length": bit_in_field(segments.LENGTH, 4),
    "bit in a leader epoch": bit_in_field(segments.LEADER_EPOCH, 4),
    "zeroed page": zeroed_page,
    "lost .txnindex": lost_txnindex,
    "bit in any file": bit_in_any_file,
}
# Only fixed cases use these.
AIMED_FAULTS: dict[str, Fault] = {
    "first offset too high": raised_in_last_segment(struct.Struct(">q"), segments.BASE_OFFSET, 0, 2),
    "last offset too high": raised_in_last_segment(struct.Struct(">q"), segments.BASE_OFFSET, -1, 64),
    "first epoch too high": raised_in_last_segment(struct.Struct(">i"), segments.LEADER_EPOCH, 0, 1),
    "last epoch too high": raised_in_last_segment(struct.Struct(">i"), segments.LEADER_EPOCH, -1, 1 << 15),
}
