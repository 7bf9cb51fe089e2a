"""Raw requests on an open connection, because a client library's retries would hide what is measured.

Each method returns OK, the name of an error, or a few words for an outdated response.
"""

import socket
import struct
import time

from compat import process

OK = "ok"
ERRORS = {
    0: OK,
    3: "UNKNOWN_TOPIC_OR_PARTITION",
    5: "LEADER_NOT_AVAILABLE",
    6: "NOT_LEADER_OR_FOLLOWER",
    10: "MESSAGE_TOO_LARGE",
    14: "COORDINATOR_LOAD_IN_PROGRESS",
    15: "COORDINATOR_NOT_AVAILABLE",
    16: "NOT_COORDINATOR",
    29: "TOPIC_AUTHORIZATION_FAILED",
    36: "TOPIC_ALREADY_EXISTS",
    51: "CONCURRENT_TRANSACTIONS",
}
TIMEOUT_MS = 120_000
TOPIC, LITERAL, ALL, ALLOW = 2, 3, 2, 3
SETTING = "max.message.bytes"


def pack(layout: str, *values: int | str) -> bytes:
    """Works like `struct.pack`, but `s` is a string with its length."""
    return b"".join(
        struct.pack(">h", len(value)) + value.encode() if isinstance(value, str) else struct.pack(f">{code}", value)
        for code, value in zip(layout, values, strict=True)
    )


def error_at(response: bytes, position: int) -> str:
    (code,) = struct.unpack_from(">h", response, position)
    return ERRORS.get(code, f"error {code}")


def after(response: bytes, topic: str) -> int:
    return response.index(pack("s", topic)) + 2 + len(topic)


class Probe:
    def __init__(self, address: str) -> None:
        host, _, port = address.rpartition(":")
        self.socket = socket.create_connection((host, int(port)), TIMEOUT_MS / 1000)
        self.stream = self.socket.makefile("rb")
        # The producer id and epoch, and the coordinator's node id, from the last responses that had them.
        self.producer, self.coordinator = b"", -1

    def close(self) -> None:
        self.stream.close()
        self.socket.close()

    def call(self, key: int, version: int, body: bytes) -> bytes:
        request = pack("hhis", key, version, 1, "races") + body
        self.socket.sendall(pack("i", len(request)) + request)
        return self.stream.read(int.from_bytes(self.stream.read(4), "big"))[4:]

    def for_topic(self, key: int, version: int, topic: str, body: bytes) -> str:
        response = self.call(key, version, body)
        return error_at(response, after(response, topic))

    def for_partition(self, key: int, version: int, head: bytes, partition: tuple[str, int], tail: bytes) -> str:
        topic, index = partition
        response = self.call(key, version, head + pack("isii", 1, topic, 1, index) + tail)
        return error_at(response, after(response, topic) + 8)

    def create_topic(self, topic: str, leader: int) -> str:
        return self.for_topic(19, 2, topic, pack("isihiiiiiib", 1, topic, -1, -1, 1, 0, 1, leader, 0, TIMEOUT_MS, 0))

    def add_partition(self, topic: str, leader: int) -> str:
        return self.for_topic(37, 0, topic, pack("isiiiiib", 1, topic, 2, 1, 1, leader, TIMEOUT_MS, 0))

    def delete_topic(self, topic: str) -> str:
        return self.for_topic(20, 1, topic, pack("isi", 1, topic, TIMEOUT_MS))

    def metadata(self, topic: str, partitions: int = 1, auto_create: bool = False) -> str:
        response = self.call(3, 4, pack("isb", 1, topic, auto_create))
        error = error_at(response, response.index(pack("s", topic)) - 2)
        (count,) = struct.unpack_from(">i", response, after(response, topic) + 1)
        return "the old partitions" if error == OK and count < partitions else error

    def list_offsets(self, topic: str, index: int = 0) -> str:
        return self.for_partition(2, 1, pack("i", -1), (topic, index), pack("q", -1))

    def fetch(self, topic: str) -> str:
        return self.for_partition(1, 4, pack("iiiib", -1, 0, 0, 1000, 0), (topic, 0), pack("qi", 0, 1000))

    def produce(self, topic: str, index: int = 0) -> str:
        now, empty_record = int(time.time() * 1000), bytes([12, 0, 0, 0, 1, 0, 0])
        checked = pack("hiqqqhii", 0, 0, now, now, -1, -1, -1, 1) + empty_record
        batch = pack("qiibI", 0, 9 + len(checked), -1, 2, process.crc32c(checked)) + checked
        return self.for_partition(0, 3, pack("hhi", -1, -1, TIMEOUT_MS), (topic, index), pack("i", len(batch)) + batch)

    def set_size_limit(self, topic: str, value: str) -> str:
        return error_at(self.call(44, 0, pack("ibsisbsb", 1, TOPIC, topic, 1, SETTING, 0, value, 0)), 8)

    def describe_size_limit(self, topic: str, value: str | None = None) -> str:
        response = self.call(32, 1, pack("ibsisb", 1, TOPIC, topic, 1, SETTING, 0))
        error = error_at(response, 8)
        return "the old value" if error == OK and value and pack("s", value) not in response else error

    def create_acl(self, topic: str, user: str) -> str:
        return error_at(self.call(30, 1, pack("i", 1) + acl(topic, user)), 8)

    def delete_acl(self, topic: str, user: str) -> str:
        return error_at(self.call(31, 1, pack("i", 1) + acl(topic, user)), 8)

    def describe_acl(self, topic: str, user: str) -> str:
        return OK if user.encode() in self.call(29, 1, acl(topic, user)) else "no ACL"

    def find_coordinator(self, key: str, key_type: int) -> str:
        response = self.call(10, 1, pack("sb", key, key_type))
        (message_bytes,) = struct.unpack_from(">h", response, 6)
        (self.coordinator,) = struct.unpack_from(">i", response, 8 + max(0, message_bytes))
        return error_at(response, 4)

    def fetch_offsets(self, group: str) -> str:
        return error_at(self.call(9, 2, pack("si", group, -1)), -2)

    def init_producer(self, transactional_id: str) -> str:
        response = self.call(22, 0, pack("si", transactional_id, TIMEOUT_MS))
        self.producer = response[6:]
        return error_at(response, 4)

    def add_to_transaction(self, transactional_id: str, topic: str) -> str:
        return self.for_partition(24, 0, pack("s", transactional_id) + self.producer, (topic, 0), b"")

    def commit(self, transactional_id: str) -> str:
        return error_at(self.call(26, 0, pack("s", transactional_id) + self.producer + pack("b", 1)), 4)


def acl(topic: str, user: str) -> bytes:
    return pack("bsbssbb", TOPIC, topic, LITERAL, f"User:{user}", "*", ALL, ALLOW)
