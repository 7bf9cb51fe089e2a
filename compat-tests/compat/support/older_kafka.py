"""Runs older Apache Kafka releases from Maven's jars, and queries a broker's API versions."""

import json
import socket
import struct
from pathlib import Path
from typing import TypedDict

from compat import cache, nodes, process
from compat.harness import KAFKA, Node

from .response import Response

FOLDER = cache.COMPAT / "releases"
RECORDED = FOLDER / "recorded.json"
# The last patch of each release.
PATCHES = [
    *["2.8.2", "3.0.2", "3.1.2", "3.2.3", "3.3.2", "3.4.1", "3.5.2", "3.6.2", "3.7.2", "3.8.1", "3.9.2"],
    *["4.0.2", "4.1.2", "4.2.2", "4.3.2"],
]
# KRaft is fit for production from this release on.
FIRST_WITH_KRAFT = (3, 3)
API_VERSIONS = 18
UNSUPPORTED_VERSION = 35
# Minimal requests in versions newer than 2.8, by API key and version. Each starts with its header's empty tagged
# fields.
REQUESTS = {
    (2, 7): b"\x00\xff\xff\xff\xff\x00\x01\x00",  # ListOffsets
    (2, 11): b"\x00\xff\xff\xff\xff\x00\x01\x00\x00\x03\xe8\x00",
    (3, 12): b"\x00\x01\x00\x00\x00",  # Metadata
    (3, 13): b"\x00\x01\x00\x00\x00",
    (16, 5): b"\x00\x01\x01\x00",  # ListGroups
    (28, 6): b"\x00\x02t\x02g" + bytes(14) + b"\x01\x00\x01\x00",  # TxnOffsetCommit
    (35, 5): b"\x00\x01\x00",  # DescribeLogDirs
    (65, 0): b"\x00\x01\x00",  # DescribeTransactions
    (69, 0): b"\x00\x01\x00\x00",  # ConsumerGroupDescribe
    (77, 1): b"\x00\x01\x00\x00",  # ShareGroupDescribe
    (89, 0): b"\x00\x01\x00\x00",  # StreamsGroupDescribe
}


class Answer(TypedDict):
    """An ApiVersions response. Ranges are written "min-max", and APIs are identified by key."""

    apis: dict[str, str]
    supported: dict[str, str]
    finalized: dict[str, int]
    # The APIs that are listed beside UNSUPPORTED_VERSION when ApiVersions itself is too new.
    fallback: dict[str, str]


def jars_of(patch: str) -> Path:
    return cache.maven_jars("kafka-release", FOLDER / "pom.xml", f"-Dkafka.version={patch}")


def recorded() -> dict[str, Answer]:
    answers: dict[str, Answer] = json.loads(RECORDED.read_text())
    return answers


class OlderKafka(Node):
    """One newly formatted node. No setting of the tests changes its APIs or features."""

    def __init__(self, patch: str, directory: Path, settings: dict[str, str] | None = None) -> None:
        super().__init__(KAFKA, settings, directory=directory, static_quorum=True)
        self.jars = jars_of(patch)
        self.has_kraft = tuple(map(int, patch.split("."))) >= FIRST_WITH_KRAFT

    def __exit__(self, *_: object) -> None:
        # A broker cannot stop cleanly while the ZooKeeper in its JVM does.
        self.kill()

    def java(self, *arguments: str | Path) -> list[str]:
        return ["java", *self.flags, "-cp", f"{self.jars}/*", *map(str, arguments)]

    def start(self, seconds: int = 180) -> None:
        if self.has_kraft:
            Node.start(self, seconds)
            return
        port, zookeeper = nodes.free_ports(2)
        self.bootstrap, self.log_from = f"127.0.0.1:{port}", 0
        properties = self.directory / "server.properties"
        own = {"listeners": f"PLAINTEXT://{self.bootstrap}", "zookeeper.connect": f"127.0.0.1:{zookeeper}"}
        lines = {**own, "log.dirs": self.data, **nodes.SETTINGS, **self.settings}
        properties.write_text("".join(f"{key}={value}\n" for key, value in lines.items()))
        self.spawn(self.java(FOLDER / "WithZooKeeper.java", str(zookeeper), self.directory / "zookeeper", properties))
        self.wait_until_served(seconds)

    def serves(self) -> bool:
        return super().serves() if self.has_kraft else "] started" in self.log.read_text()


def settled_answer(address: str) -> Answer:
    """Creates a topic, and then returns the broker's ApiVersions response.

    After forwarding its first request, a KRaft broker lists only the versions that its controller also supports.
    """
    topic = process.string("settled") + struct.pack(">ihii", 1, 1, 0, 0)
    with process.connect(address, 60) as sock:
        process.call(sock, 19, 2, struct.pack(">i", 1) + topic + struct.pack(">ib", 30_000, 0))
    return answer_of(address)


def answer_of(address: str) -> Answer:
    """Queries ApiVersions as a newer client does: first in an unsupported version, then in the newest supported one."""
    with process.connect(address, 60) as sock:
        reply = Response(api_versions(sock, 99))
        error, count = reply.numbers("hi")
        assert error == UNSUPPORTED_VERSION, f"error {error} for ApiVersions v99"
        fallback = ranges([reply.numbers("hhh") for _ in range(count)])
        assert reply.at == len(reply.data), "the reply to ApiVersions v99 is not of version 0"
        reply = Response(api_versions(sock, span(fallback[str(API_VERSIONS)])[1]))
    assert reply.numbers("h") == (0,), "ApiVersions failed in the version that the broker named"
    apis = ranges(reply.structs(lambda: reply.numbers("hhh")))
    reply.numbers("i")  # throttle time
    tagged = reply.tags()
    supported = {name: f"{low}-{high}" for name, (low, high) in features(tagged.get(0))}
    finalized = {name: high for name, (high, _) in features(tagged.get(2))}
    return {"apis": apis, "supported": supported, "finalized": finalized, "fallback": fallback}


def api_versions(sock: socket.socket, version: int) -> bytes:
    """Sends ApiVersions in the layout of v3 and v4: header tags, software name and version, and body tags."""
    return bytes(process.call(sock, API_VERSIONS, version, b"\x00\x06probe\x021\x00"))


def unlisted(answer: Answer) -> list[tuple[int, int]]:
    """Returns the key and version of each of `REQUESTS` that the response does not list."""
    highest = {int(key): span(versions)[1] for key, versions in answer["apis"].items()}
    return [(key, version) for key, version in REQUESTS if version > highest.get(key, -1)]


def refused(address: str) -> list[tuple[int, int]]:
    """Returns the key and version of each of `REQUESTS` that makes the broker close the connection."""
    closed = []
    for (key, version), body in REQUESTS.items():
        with process.connect(address, 60) as sock:
            try:
                process.call(sock, key, version, body)
            except ConnectionError:
                closed.append((key, version))
    return closed


def span(text: str) -> tuple[int, int]:
    low, high = text.split("-")
    return int(low), int(high)


def ranges(rows: list[tuple[int, ...]]) -> dict[str, str]:
    return {str(key): f"{low}-{high}" for key, low, high in sorted(rows)}


def features(field: bytes | None) -> list[tuple[str, tuple[int, ...]]]:
    if field is None:
        return []
    rows = Response(field)
    return sorted(rows.structs(lambda: (rows.string(), rows.numbers("hh"))))
