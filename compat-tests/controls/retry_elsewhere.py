"""Retries an auto-creation on another node, prints the report's failed requests, and fails."""

import json
import os
import socket
import struct
import sys
import time
import urllib.request

FIRST, *_, LAST = os.environ["KAFKA_BOOTSTRAP_SERVERS"].split(",")


def metadata_error(address: str, topic: str) -> int:
    """Sends Metadata v4 for one topic, and allows its creation."""
    name = struct.pack(">h", len(topic)) + topic.encode()
    request = struct.pack(">hhih3si", 3, 4, 1, 3, b"app", 1) + name + b"\x01"
    host, _, port = address.rpartition(":")
    with socket.create_connection((host, int(port)), 120) as connection, connection.makefile("rb") as stream:
        connection.sendall(struct.pack(">i", len(request)) + request)
        response = stream.read(int.from_bytes(stream.read(4)))
    return int.from_bytes(response[: response.rindex(name)][-2:])


assert [metadata_error(FIRST, topic) for topic in ("retried", "abandoned")] == [3, 3]
deadline = time.monotonic() + 120
while metadata_error(LAST, "retried") != 0:
    assert time.monotonic() < deadline
    time.sleep(0.1)
opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
with opener.open(f"{os.environ['OTTLA_ADMIN_URL']}/control/requests", timeout=120) as report:
    print(*(failure["text"] for failure in json.load(report)["failed"]), sep="\n")
sys.exit(1)
