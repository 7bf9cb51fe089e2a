"""The write that is meant to be limited by the disk. Its time runs until all data has been synced.

Java's producer would be the limit on a small machine, so the client repeats requests that it has encoded beforehand.
"""

import contextlib
import functools
import os
import shutil
import struct
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path

from compat import bench_loads, process

from . import full_speed, memory
from .brokers import Broker
from .full_speed import PARTITIONS, RECORD_BYTES, SETUP
from .rounds import Case, Options, Turn
from .rules import RATE, Round

KEY = "write-disk"
# A round has this many bytes per second of `--seconds`.
BYTES, BYTES_MAX = 2_500_000_000, 12_000_000_000
ROUNDS_MAX, BATCH_RECORDS = 3, 128
# Both brokers sync a segment in the background when it is full. Small segments keep the disk busy from the beginning.
SEGMENT_BYTES = 32 * 2**20


def case(options: Options) -> Case:
    title = f"write {round_bytes(options) / 1e9:.2g} GB, until it is on disk"
    return Case(KEY, title, SETUP, {RATE: "MB/s"}, {}, prepared, warming_seconds_max=0, rounds_max=ROUNDS_MAX)


def round_bytes(options: Options) -> int:
    return min(BYTES_MAX, int(BYTES * options.round_seconds))


def check_space(options: Options) -> None:
    folder, needed = tempfile.gettempdir(), 1.5 * round_bytes(options)
    if (free := shutil.disk_usage(folder).free) < needed:
        raise SystemExit(f"{KEY} needs {needed / 1e9:.1f} GB, but {folder} has {free / 1e9:.1f} GB free. Set TMPDIR.")


@contextlib.contextmanager
def prepared(broker: Broker, options: Options) -> Iterator[Turn]:
    full_speed.warm_with_small_requests(broker, options, is_tls=False)
    write(broker, round_bytes(options) // 10)
    yield lambda: write(broker, round_bytes(options))


def write(broker: Broker, wanted_bytes: int) -> Round:
    requests = max(1, wanted_bytes // (PARTITIONS * BATCH_RECORDS * RECORD_BYTES))
    size, node = requests * PARTITIONS * BATCH_RECORDS * RECORD_BYTES, broker.members[0]
    with (
        broker.topic(PARTITIONS, segment_bytes=SEGMENT_BYTES) as topic,
        bench_loads.connected(node.bootstrap, PARTITIONS) as socks,
    ):
        os.sync()
        with memory.touched(min(size, memory.meminfo_bytes("MemAvailable") // 3)), broker.measured():
            begin, busy_before = time.monotonic(), busy_seconds(node.data)
            bench_loads.run((sock, producer(str(topic["topic"]), at, requests)) for at, sock in enumerate(socks))
            os.sync()
            seconds, busy = time.monotonic() - begin, busy_seconds(node.data) - busy_before
        stored = sum(segment.stat().st_size for segment in broker.segments(topic))
        assert stored >= size, f"{broker.name} has stored {stored:,} of {size:,} bytes"
    return Round({RATE: size / 1e6 / seconds}, disk_busy=busy / seconds)


def producer(topic: str, partition: int, requests: int) -> bench_loads.Client:
    """Sends Produce v7 with acks=all, and verifies the offset of each batch."""
    name = process.string(topic)
    head = struct.pack(">hhii", -1, -1, bench_loads.PATIENCE_SECONDS * 1000, 1) + name
    request = bench_loads.frame(0, 7, head + struct.pack(">iii", 1, partition, len(batch())) + batch())
    for sent in range(requests):
        response = yield request
        found = struct.unpack_from(">ihq", response, 4 + len(name) + 4)
        assert found == (partition, 0, sent * BATCH_RECORDS), f"partition, error and offset of batch {sent}: {found}"


@functools.cache
def batch() -> bytes:
    """Returns a batch with random values, because a virtual disk may skip zeros."""
    crc_at, body_at = 17, 21
    first, *others = bench_loads.batch(BATCH_RECORDS, RECORD_BYTES).split(bytes(RECORD_BYTES))
    body = first[body_at:] + b"".join(os.urandom(RECORD_BYTES) + part for part in others)
    return first[:crc_at] + struct.pack(">I", process.crc32c(body)) + body


def busy_seconds(folder: Path) -> float:
    """Returns how long the folder's disk has had requests in flight, or 0 if it has no block device."""
    device = folder.stat().st_dev
    stat = Path(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}/stat")
    return int(stat.read_text().split()[9]) / 1000 if stat.exists() else 0
