"""The state of each partition, and librdkafka's settings for reading partitions back while nodes fail."""

import socket
import struct
from dataclasses import dataclass
from typing import Any

Partition = tuple[str, int]
REQUEST_SECONDS = 10
CLIENT = {"log_level": 0, "reconnect.backoff.ms": 20, "reconnect.backoff.max.ms": 200, "retry.backoff.ms": 50}
CONSUMER = {"group.id": "unused", "enable.auto.commit": False, "enable.partition.eof": True, "fetch.wait.max.ms": 50}


@dataclass(frozen=True)
class PartitionState:
    leader: int
    replicas: list[int]
    isr: list[int]
    offline_replicas: list[int]


def request_metadata(address: str) -> dict[Partition, PartitionState]:
    """Sends Metadata v5 for all topics, because librdkafka does not expose `offline_replicas`."""
    host, port = address.split(":")
    request = struct.pack(">hhihi?", 3, 5, 0, -1, -1, False)
    with socket.create_connection((host, int(port)), REQUEST_SECONDS) as connection, connection.makefile("rb") as file:

        def take(form: str) -> Any:
            """Reads the fields, and returns the last one."""
            return struct.unpack(f">{form}", file.read(struct.calcsize(f">{form}")))[-1]

        def text() -> str:
            return file.read(max(take("h"), 0)).decode()

        def ids() -> list[int]:
            return [take("i") for _ in range(take("i"))]

        connection.sendall(struct.pack(">i", len(request)) + request)
        for _ in range(take("iiii")):  # Size, correlation id, throttle time, brokers.
            take("i"), text(), take("i"), text()
        text()  # The cluster id.
        states = {}
        for _ in range(take("ii")):  # Controller id, topics.
            _, topic = take("h"), text()
            for _ in range(take("?i")):  # Whether it is internal, partitions.
                index = take("hi")
                states[topic, index] = PartitionState(take("i"), ids(), ids(), ids())
        return states
