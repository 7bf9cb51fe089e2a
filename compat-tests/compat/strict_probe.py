"""Finds out from a response whether a broker is in strict mode."""

import re
import socket
import struct
import uuid

TIMEOUT_SECONDS = 120
METADATA, UNKNOWN_TOPIC_OR_PARTITION = 3, 3
# The line with which a test package recommends strict mode.
NOTICE = re.compile(r"ottla: .*--strict")


def is_strict(address: str, client_id: str = "probe") -> bool:
    """Triggers the auto-creation of a topic, and returns whether the response has Kafka's error."""
    host, _, port = address.rpartition(":")
    topic = string(f"probe-{uuid.uuid4()}")
    request = struct.pack(">hhi", METADATA, 1, 1) + string(client_id) + struct.pack(">i", 1) + topic
    with socket.create_connection((host, int(port)), TIMEOUT_SECONDS) as broker, broker.makefile("rb") as stream:
        broker.sendall(struct.pack(">i", len(request)) + request)
        response = stream.read(int.from_bytes(stream.read(4), "big"))
    # A topic's error code precedes its name.
    error = int.from_bytes(response[: response.index(topic)][-2:], "big")
    assert error in (0, UNKNOWN_TOPIC_OR_PARTITION), f"Metadata returned error {error}"
    return error == UNKNOWN_TOPIC_OR_PARTITION


def string(text: str) -> bytes:
    return struct.pack(">h", len(text.encode())) + text.encode()
