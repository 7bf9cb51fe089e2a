"""One list of operations that shows a broker's topic settings, and the recorded results of older Kafka releases.

The `older-kafka` suite runs the list on Kafka, and the `as-version` suite on `ottla --as-version`.
"""

import io
import json
import socket
import struct
import time
from collections.abc import Iterable, Mapping

from compat import bench_loads, cache
from compat.waiting import Timeout
from tooling.probe import call, connect, crc32c, string

RECORDED = cache.COMPAT / "releases" / "topic-rules.json"
# 3.7 changed the rule for min.insync.replicas, and 4.0 removed settings and changed a default.
PATCHES = ["2.8.2", "3.6.2", "3.7.2", "3.9.2", "4.0.2"]
PRODUCE, CREATE_TOPICS, DESCRIBE_CONFIGS, ALTER_CONFIGS, INCREMENTAL_ALTER_CONFIGS = 0, 19, 32, 33, 44
TOPIC_RESOURCE = b"\x02"
# UNKNOWN_TOPIC_OR_PARTITION, LEADER_NOT_AVAILABLE and NOT_LEADER_OR_FOLLOWER, which a new topic returns for a moment.
NOT_READY = (3, 5, 6)
DAY_MS = 86_400_000
UNLIMITED = 2**63 - 1
TIMEOUT = Timeout()

Settings = Mapping[str, object]
Results = dict[str, str]

# Each value is tried in CreateTopics, AlterConfigs and IncrementalAlterConfigs.
VALUES: dict[str, list[object]] = {
    "cleanup.policy": ["compact,delete", "none"],
    "compression.gzip.level": [5, 10],
    "compression.lz4.level": [5],
    "compression.zstd.level": [5],
    "errors.deadletterqueue.group.enable": ["true"],
    "flush.messages": [-1, 0, 1],
    "internal.segment.bytes": [10_000],
    "local.retention.ms": [1000],
    "max.decompressed.message.bytes": [1000],
    "message.downconversion.enable": ["false", "maybe"],
    "message.format.version": ["0.11.0.2", "2.8", "2.8.1", "2.8-IV1", "2.9", "3.0-IV1", "3.9", "two"],
    "message.timestamp.after.max.ms": [1000],
    "message.timestamp.before.max.ms": [1000],
    "message.timestamp.difference.max.ms": [-1, 1000],
    "no.such.setting": [1],
    "remote.copy.lag.ms": [0],
    "remote.log.copy.disable": ["true"],
    "remote.storage.enable": ["false"],
    "segment.bytes": [13, 14, 10_000, 1 << 20],
}
DIFFERENCE = "message.timestamp.difference.max.ms"
# Each of `WRITES` is tried on a topic with each of these configurations.
TOPICS: list[Settings] = [
    {},
    {"min.insync.replicas": 2},
    {"segment.bytes": 10_000},
    {"flush.messages": 0},
    {"message.format.version": "2.8"},
    {DIFFERENCE: DAY_MS // 2},
    {DIFFERENCE: DAY_MS // 2, "message.timestamp.type": "LogAppendTime"},
    {DIFFERENCE: DAY_MS // 2, "message.timestamp.before.max.ms": 2 * DAY_MS},
    {DIFFERENCE: DAY_MS // 2, "message.timestamp.after.max.ms": UNLIMITED},
    {"message.timestamp.after.max.ms": DAY_MS // 2},
]
WRITES = {
    "acks=1": {"acks": 1},
    "acks=all": {},
    "yesterday": {"days": -1},
    "tomorrow": {"days": 1},
    "20 kB": {"size": 20_000},
}


class Client:
    """Sends single requests in versions that every release has. Methods return the error code, unless they say more."""

    def __init__(self, sock: socket.socket) -> None:
        self.sock = sock

    def create(self, topic: str, settings: Settings, replicas: int = 1) -> int:
        entry = string(topic) + struct.pack(">ihi", 1, replicas, 0) + pairs(settings)
        response = self.ask(CREATE_TOPICS, 2, array([entry]) + struct.pack(">i?", 60_000, False))
        response.seek(8 + len(string(topic)))
        return number(response, 2)

    def replace(self, topic: str, settings: Settings) -> int:
        return self.alter(ALTER_CONFIGS, topic, pairs(settings))

    def set(self, topic: str, settings: Settings) -> int:
        return self.alter(INCREMENTAL_ALTER_CONFIGS, topic, pairs(settings, operation=b"\0"))

    def delete(self, topic: str, name: str) -> int:
        return self.alter(INCREMENTAL_ALTER_CONFIGS, topic, pairs({name: ""}, operation=b"\1"))

    def alter(self, key: int, topic: str, changes: bytes) -> int:
        response = self.ask(key, 0, array([TOPIC_RESOURCE + string(topic) + changes]) + b"\0")
        response.seek(8)
        return number(response, 2)

    def describe(self, topic: str) -> Results:
        """Returns the value, source and type of each setting."""
        request = array([TOPIC_RESOURCE + string(topic) + struct.pack(">i", -1)]) + b"\0\0"
        error, response = self.when_ready(DESCRIBE_CONFIGS, 3, request, 8)
        message = text(response)
        assert error == 0, f"DescribeConfigs of {topic} returned error {error}: {message}"
        response.read(1 + len(string(topic)))
        described = {}
        for _ in range(number(response, 4)):
            name, value = text(response), text(response)
            _read_only, source, _sensitive, _synonyms, kind = struct.unpack(">?b?ib", response.read(8))
            text(response)  # documentation
            described[name] = f"{value} (source {source}, type {kind})"
        return described

    def produce(self, topic: str, acks: int = -1, days: int = 0, size: int = 10) -> int:
        batch = bytearray(bench_loads.batch(1, size))
        crc_at, attributes_at, timestamps_at = 17, 21, 27
        timestamp = int(time.time() * 1000) + days * DAY_MS
        struct.pack_into(">qq", batch, timestamps_at, timestamp, timestamp)
        struct.pack_into(">I", batch, crc_at, crc32c(bytes(batch[attributes_at:])))
        partition = struct.pack(">ii", 0, len(batch)) + batch
        request = struct.pack(">hhi", -1, acks, 60_000) + array([string(topic) + array([partition])])
        return self.when_ready(PRODUCE, 7, request, 12 + len(string(topic)))[0]

    def when_ready(self, key: int, version: int, request: bytes, error_at: int) -> tuple[int, io.BytesIO]:
        """Repeats a request while its topic is not ready. Returns the error code, and the rest of the response."""

        def attempt() -> tuple[int, io.BytesIO] | None:
            response = self.ask(key, version, request)
            response.seek(error_at)
            error = number(response, 2)
            return None if error in NOT_READY else (error, response)

        return TIMEOUT.until("a new topic is not ready", attempt)

    def ask(self, key: int, version: int, request: bytes) -> io.BytesIO:
        return io.BytesIO(call(self.sock, key, version, request))


def results_of(address: str) -> Results:
    """Runs the operations on a new broker, and returns the result of each."""
    with connect(address) as sock:
        client = Client(sock)
        for topic in ("replaced", "changed"):
            assert client.create(topic, {}) == 0
            defaults = client.describe(topic)
        results = {f"default of {name}": value for name, value in sorted(defaults.items())}
        for name, values in VALUES.items():
            for index, value in enumerate(values):
                topic, settings = f"{name}-{index}", {name: value}
                error = client.create(topic, settings)
                created = f"error {error}" if error else client.describe(topic)[name]
                altered = f"alter {client.replace('replaced', settings)}, incremental {client.set('changed', settings)}"
                results[f"{name}={value}"] = f"create {created}, {altered}"
        for index, configuration in enumerate(TOPICS):
            topic = f"written-{index}"
            error = client.create(topic, configuration)
            writes = (f"{name} {client.produce(topic, **write)}" for name, write in WRITES.items())
            results[f"produce with {configuration}"] = f"create error {error}" if error else ", ".join(writes)
        return results


def recorded() -> dict[str, Results]:
    results: dict[str, Results] = json.loads(RECORDED.read_text())
    return results


def record(results: dict[str, Results]) -> None:
    RECORDED.write_text(json.dumps(results, indent=2) + "\n")


def differences(found: Results, wanted: Results) -> list[str]:
    names = sorted(name for name in found | wanted if found.get(name) != wanted.get(name))
    return [f"{name}: {found.get(name)}, but expected {wanted.get(name)}" for name in names]


def pairs(settings: Settings, operation: bytes = b"") -> bytes:
    return array(string(name) + operation + string(str(value)) for name, value in settings.items())


def array(items: Iterable[bytes]) -> bytes:
    listed = list(items)
    return struct.pack(">i", len(listed)) + b"".join(listed)


def number(response: io.BytesIO, size: int) -> int:
    return int.from_bytes(response.read(size), "big", signed=True)


def text(response: io.BytesIO) -> str:
    size = number(response, 2)
    return response.read(size).decode() if size >= 0 else "null"
