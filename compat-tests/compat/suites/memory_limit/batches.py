"""Builds record batches in each codec."""

import gzip
import struct
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass

import cramjam
import crc32c
import lz4.frame
import zstandard

from compat.bench_loads import varint

# A key and a value.
Record = tuple[bytes, bytes]
SNAPPY_HEADER = b"\x82SNAPPY\0" + struct.pack(">ii", 1, 1)
SNAPPY_BLOCK_BYTES = 32 << 10


@dataclass(frozen=True)
class Codec:
    # The value of `compression.type`.
    name: str
    id: int
    compress: Callable[[bytes], bytes]
    # How much a large batch holds before compression.
    large_bytes: int = 200_000_000


def snappy_raw(data: bytes) -> bytes:
    return bytes(cramjam.snappy.compress_raw(data))


def snappy_framed(data: bytes) -> bytes:
    blocks = (snappy_raw(data[at : at + SNAPPY_BLOCK_BYTES]) for at in range(0, len(data), SNAPPY_BLOCK_BYTES))
    return SNAPPY_HEADER + b"".join(struct.pack(">i", len(block)) + block for block in blocks)


def zstd(data: bytes, window_log: int = 21) -> bytes:
    """Streams as Java's producer does, so that the frame declares its window and not its size."""
    parameters = zstandard.ZstdCompressionParameters.from_level(3, window_log=window_log)
    stream = zstandard.ZstdCompressor(compression_params=parameters).compressobj()
    return bytes(stream.compress(data) + stream.flush())


CODECS = {
    # A request needs its full size in memory.
    "none": Codec("none", 0, bytes, large_bytes=8_000_000),
    "gzip": Codec("gzip", 1, gzip.compress),
    "snappy-framed": Codec("snappy", 2, snappy_framed),
    # A raw block cannot be streamed, so a node rejects one above a quarter of its limit.
    "snappy-raw": Codec("snappy", 2, snappy_raw, large_bytes=24_000_000),
    "lz4": Codec("lz4", 3, lambda data: bytes(lz4.frame.compress(data, block_linked=False, store_size=False))),
    "zstd": Codec("zstd", 4, zstd),
}
ZSTD_WINDOW_OF_128_MIB = Codec("zstd", 4, lambda data: zstd(data, window_log=27))


def now_ms() -> int:
    return int(time.time() * 1000)


class Batch:
    """Records that are compressed once, and can be sent with any timestamp. They are a millisecond apart."""

    def __init__(self, codec: Codec, records: Sequence[Record]) -> None:
        self.codec, self.records = codec, records
        parts = []
        for index, (key, value) in enumerate(records):
            head = b"\0" + 2 * varint(2 * index) + varint(2 * len(key)) + key + varint(2 * len(value))
            parts += [varint(2 * (len(head) + len(value) + 1)), head, value, b"\0"]
        self.payload = codec.compress(b"".join(parts))

    def encode(self, first_ms: int) -> bytes:
        last = len(self.records) - 1
        header = struct.pack(">hiqqqhii", self.codec.id, last, first_ms, first_ms + last, -1, -1, -1, last + 1)
        checked = header + self.payload
        return struct.pack(">qiibI", 0, 9 + len(checked), -1, 2, crc32c.crc32c(checked)) + checked
