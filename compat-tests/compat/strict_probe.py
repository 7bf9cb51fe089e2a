"""Finds out whether a development node is in strict mode."""

import socket
import struct

TIMEOUT_SECONDS = 120
METADATA, DESCRIBE_CONFIGS, BROKER = 3, 32, 4
DELAY = "group.initial.rebalance.delay.ms"


def is_strict(address: str) -> bool:
    """Returns whether the node has Kafka's initial rebalance delay instead of none."""
    host, _, port = address.rpartition(":")
    with socket.create_connection((host, int(port)), TIMEOUT_SECONDS) as node, node.makefile("rb") as stream:

        def call(api: int, body: bytes) -> bytes:
            request = struct.pack(">hhi", api, 1, 1) + string("probe") + body
            node.sendall(struct.pack(">i", len(request)) + request)
            return stream.read(int.from_bytes(stream.read(4), "big"))

        # A broker's id precedes its host and port.
        brokers = call(METADATA, struct.pack(">i", 0))
        node_id = int.from_bytes(brokers[: brokers.index(string(host) + struct.pack(">i", int(port)))][-4:], "big")
        resource = struct.pack(">ib", 1, BROKER) + string(str(node_id))
        described = call(DESCRIBE_CONFIGS, resource + struct.pack(">i", 1) + string(DELAY) + b"\0")
    value = described.partition(string(DELAY))[2]
    assert value.startswith((string("0"), string("3000"))), described
    return value.startswith(string("3000"))


def string(text: str) -> bytes:
    return struct.pack(">h", len(text.encode())) + text.encode()
