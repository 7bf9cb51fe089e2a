"""Sends single requests to a node without a client library, and measures an idle node's memory."""

import os
import re
import socket
import struct
import subprocess
import tempfile
import time
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

# This limit is for two cores. An optimised binary uses about a quarter of it.
IDLE_ANONYMOUS_MIB_MAX = 10
UNKNOWN_TOPIC_OR_PARTITION = 3


def connect(address: str, seconds: float = 60) -> socket.socket:
    host, port = address.split(",")[0].rsplit(":", 1)
    sock = socket.create_connection((host.strip("[]"), int(port)), seconds)
    sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    return sock


def string(text: str) -> bytes:
    return struct.pack(">h", len(text)) + text.encode()


def call(sock: socket.socket, key: int, version: int, body: bytes) -> bytes:
    frame = struct.pack(">hhi", key, version, 7) + string("probe") + body
    sock.sendall(struct.pack(">i", len(frame)) + frame)

    def exactly(count: int) -> bytes:
        data = b""
        while len(data) < count:
            more = sock.recv(count - len(data))
            if not more:
                raise ConnectionError("closed")
            data += more
        return data

    answer = exactly(struct.unpack(">i", exactly(4))[0])
    assert answer[:4] == struct.pack(">i", 7), "another correlation id"
    return answer[4:]


def metadata(sock: socket.socket, topic: str) -> int:
    """Sends Metadata v4 with auto-creation, and returns the topic's error code."""
    answer = call(sock, 3, 4, struct.pack(">i", 1) + string(topic) + b"\x01")
    at = 4  # throttle time
    brokers = struct.unpack_from(">i", answer, at)[0]
    at += 4
    for _ in range(brokers):
        at += 4
        at += 2 + struct.unpack_from(">h", answer, at)[0] + 4
        rack = struct.unpack_from(">h", answer, at)[0]
        at += 2 + max(rack, 0)
    at += 2 + max(struct.unpack_from(">h", answer, at)[0], 0) + 4  # cluster id, controller
    return int(struct.unpack_from(">h", answer, at + 4)[0])


def create_topic(sock: socket.socket, topic: str) -> None:
    """Sends CreateTopics v4 with the default numbers of partitions and replicas."""
    answer = call(
        sock, 19, 4, struct.pack(">i", 1) + string(topic) + struct.pack(">ihiii?", -1, -1, 0, 0, 60_000, False)
    )
    (error,) = struct.unpack_from(">h", answer, 8 + len(string(topic)))
    assert error == 0, f"CreateTopics returned error {error} for {topic}"


def auto_creates(sock: socket.socket, topic: str) -> bool:
    """Retries while the topic is unknown, as clients do, because the request that creates it gets an error."""
    deadline = time.monotonic() + 60
    while (error := metadata(sock, topic)) == UNKNOWN_TOPIC_OR_PARTITION and time.monotonic() < deadline:
        time.sleep(0.01)
    return error == 0


CRC_TABLE: list[int] = []
for byte in range(256):
    value = byte
    for _ in range(8):
        value = value >> 1 ^ (0x82F63B78 if value & 1 else 0)
    CRC_TABLE.append(value)


def crc32c(data: bytes) -> int:
    crc = 0xFFFFFFFF
    for byte in data:
        crc = crc >> 8 ^ CRC_TABLE[(crc ^ byte) & 255]
    return crc ^ 0xFFFFFFFF


def batch(value: bytes) -> bytes:
    # The attributes, the deltas, a null key, the value, and no headers.
    record = b"\x00\x00\x00\x01" + bytes([len(value) << 1]) + value + b"\x00"
    record = bytes([len(record) << 1]) + record
    now = int(time.time() * 1000)
    body = struct.pack(">hiqqqhii", 0, 0, now, now, -1, -1, -1, 1) + record
    return struct.pack(">qiib", 0, 9 + len(body), -1, 2) + struct.pack(">I", crc32c(body)) + body


def produce(sock: socket.socket, topic: str, value: bytes = b"first") -> int:
    """Sends Produce v7 with acks=-1, and returns the partition's error code."""
    data = batch(value)
    body = struct.pack(">hhii", -1, -1, 5000, 1) + string(topic) + struct.pack(">iii", 1, 0, len(data)) + data
    answer = call(sock, 0, 7, body)
    return int(struct.unpack_from(">h", answer, 4 + 2 + len(topic) + 4 + 4)[0])


@dataclass
class Memory:
    """A process's memory. `resident_mib` is mostly pages of the binary, so it varies with the build and page cache."""

    resident_mib: float
    anonymous_mib: float

    def __str__(self) -> str:
        return f"{self.resident_mib:.1f} MiB resident, {self.anonymous_mib:.1f} MiB of it anonymous"


def memory(pid: int) -> Memory:
    status = Path(f"/proc/{pid}/status").read_text()
    kib = dict(re.findall(r"(\w+):\s+(\d+) kB", status))
    return Memory(int(kib["VmRSS"]) / 1024, int(kib["RssAnon"]) / 1024)


def idle_memory(binary: Path, environment: Mapping[str, str] = os.environ) -> Memory:
    """The memory of a new node after one record."""
    with tempfile.TemporaryDirectory(prefix="ottla-idle-") as scratch, Path(scratch, "log").open("wb") as output:
        ready, log = Path(scratch, "ready"), Path(scratch, "log")
        command = [str(binary), "--override", "listeners=PLAINTEXT://127.0.0.1:0", "--ready-file", str(ready)]
        env = {name: value for name, value in environment.items() if not name.startswith("KAFKA_")}
        env["TMPDIR"] = env["XDG_STATE_HOME"] = scratch
        with subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=output, stderr=output, env=env) as node:
            try:
                deadline = time.monotonic() + 60
                while not ready.exists():
                    if node.poll() is not None or time.monotonic() > deadline:
                        raise RuntimeError(f"the node is not ready (exit code {node.poll()}): {log.read_text()[-600:]}")
                    time.sleep(0.001)
                with connect(ready.read_text().strip(), 60) as sock:
                    assert auto_creates(sock, "t") and produce(sock, "t") == 0, log.read_text()[-500:]
                time.sleep(1)
                return memory(node.pid)
            finally:
                node.kill()
