"""Requests in the shape of Kafka's Java client with its defaults. Each response is verified.

Only ids, offsets, sequence numbers and a producer's timestamp vary, and these have a fixed length.
"""

import functools
import socket
import struct
import time

from compat import bench_loads, process
from compat.bench_loads import frame, varint
from compat.benchmarks.wire import NO_TAGS, NULL, array, string
from compat.harness import same
from compat.support.response import Response
from compat.waiting import until

# The key and version of each request.
PRODUCE, FETCH, LIST_OFFSETS, OFFSET_COMMIT, FIND_COORDINATOR = (0, 13), (1, 18), (2, 6), (8, 9), (10, 3)
JOIN_GROUP, SYNC_GROUP, CREATE_TOPICS, INIT_PRODUCER_ID = (11, 9), (14, 5), (19, 7), (22, 5)
MEMBER_ID_REQUIRED = 79
TIMEOUT_MS = 120_000
# The broker's maximum, so that a member needs no heartbeats.
SESSION_TIMEOUT_MS = 1_800_000
BATCH_HEADER_BYTES = 61


def blob(data: bytes) -> bytes:
    return varint(len(data) + 1) + data


def structs(*items: bytes) -> bytes:
    return array(item + NO_TAGS for item in items)


def rest(response: Response) -> bytes:
    return response.data[response.at :]


def send(sock: socket.socket, api: tuple[int, int], body: bytes) -> None:
    sock.sendall(frame(*api, NO_TAGS + body + NO_TAGS))


def receive(sock: socket.socket) -> Response:
    """Only one request is in flight, so the buffer cannot take a part of the next response."""
    with sock.makefile("rb") as stream:
        length = int.from_bytes(stream.read(4))
        data = stream.read(length)
    if not data or len(data) < length:
        raise ConnectionError("the node closed the connection")
    response = Response(data[4:])
    response.tags()
    return response


def call(sock: socket.socket, api: tuple[int, int], body: bytes) -> Response:
    send(sock, api, body)
    return receive(sock)


def call_until(sock: socket.socket, api: tuple[int, int], body: bytes, error: int = 0) -> Response:
    """Retries while a coordinator loads. The response must begin with a throttle time and an error code."""
    errors = []

    def attempt() -> Response | None:
        response = call(sock, api, body)
        errors.append(response.numbers("ih")[1])
        return response if errors[-1] == error else None

    return until(f"API {api[0]} returns error code {error}, and not", attempt, errors.pop)


class Topic:
    """Creates a topic, and waits until node 1, which `sock` is connected to, leads all its partitions."""

    def __init__(self, sock: socket.socket, name: str, partitions: int = 1, replicas: int = 1) -> None:
        self.name, self.partitions = name, range(partitions)
        brokers = array(id.to_bytes(4) for id in range(1, replicas + 1))
        assignments = structs(*(index.to_bytes(4) + brokers for index in self.partitions))
        topic = string(name) + struct.pack(">ih", -1, -1) + assignments + structs()
        response = call(sock, CREATE_TOPICS, structs(topic) + struct.pack(">i?", TIMEOUT_MS, False))
        same((response.numbers("i"), response.varint(), response.string()), ((0,), 2, name))
        self.id = bytes(response.numbers("16B"))
        same((response.numbers("h"), response.string()), ((0,), ""))
        until(f"node 1 leads {name}", lambda: self.errors(sock) == [(0,)] * partitions)

    def errors(self, sock: socket.socket) -> list[tuple[int, ...]]:
        latest = structs(*(struct.pack(">iiq", index, -1, -1) for index in self.partitions))
        response = call(sock, LIST_OFFSETS, struct.pack(">ib", -1, 0) + structs(string(self.name) + latest))
        same((response.numbers("i"), response.varint(), response.string()), ((0,), 2, self.name))
        return response.structs(lambda: response.numbers("4xh20x"))


class Producer:
    """An idempotent producer with acks=all. Each request has one batch for every partition of the topic."""

    def __init__(self, sock: socket.socket, topic: Topic, records: int, value_bytes: int) -> None:
        self.sock, self.topic, self.records, self.offset = sock, topic, records, 0
        id, epoch = call_until(sock, INIT_PRODUCER_ID, NULL + struct.pack(">iqh", 2**31 - 1, -1, -1)).numbers("qh")
        now_ms = int(time.time() * 1000)
        self.before_sequence = struct.pack(">hiqqqh", 0, records - 1, now_ms, now_ms, id, epoch)
        self.after_sequence = records.to_bytes(4) + bench_loads.batch(records, value_bytes)[BATCH_HEADER_BYTES:]
        self.crc = functools.cache(self.compute_crc)

    def body(self, sequence: int) -> bytes:
        return self.before_sequence + sequence.to_bytes(4) + self.after_sequence

    def compute_crc(self, sequence: int) -> int:
        """A CRC is slow in Python. It is affine in the bits of its input, so most follow from earlier ones."""
        lowest_bit = sequence & -sequence
        if sequence == lowest_bit:
            return int(process.crc32c(self.body(sequence)))
        return self.crc(sequence ^ lowest_bit) ^ self.crc(lowest_bit) ^ self.crc(0)

    def batch(self, base_offset: int, leader_epoch: int) -> bytes:
        body = self.body(self.offset)
        return struct.pack(">qiibI", base_offset, 9 + len(body), leader_epoch, 2, self.crc(self.offset)) + body

    def produce(self) -> bytes:
        """Returns the batch as the log must have it."""
        sent, stored = blob(self.batch(0, -1)), self.batch(self.offset, 0)
        batches = structs(*(index.to_bytes(4) + sent for index in self.topic.partitions))
        response = call(self.sock, PRODUCE, NULL + struct.pack(">hi", -1, 30_000) + structs(self.topic.id + batches))
        appended = struct.pack(">hqqq", 0, self.offset, -1, 0) + structs() + NULL
        results = structs(*(index.to_bytes(4) + appended for index in self.topic.partitions))
        same(rest(response), structs(self.topic.id + results) + bytes(4) + NO_TAGS)
        self.offset += self.records
        return stored


class Consumer:
    """Reads partition 0 in an incremental fetch session."""

    def __init__(self, sock: socket.socket, topic: Topic) -> None:
        self.sock, self.topic = sock, topic
        self.session = self.epoch = self.offset = 0
        self.fetch()
        error, self.session = receive(sock).numbers("4xhi")
        assert error == 0 and self.session, f"the node created no fetch session: error code {error}"

    def fetch(self) -> None:
        limits = struct.pack(">iiibii", 500, 1, 50 << 20, 0, self.session, self.epoch)
        partition = struct.pack(">iiqiqi", 0, 0, self.offset, -1, -1, 1 << 20)
        send(self.sock, FETCH, limits + structs(self.topic.id + structs(partition)) + structs() + string(""))
        self.epoch += 1

    def expect(self, batch: bytes, end_offset: int) -> None:
        head = struct.pack(">ihi", 0, 0, self.session)
        found = rest(receive(self.sock))
        if found == head + structs() + NO_TAGS:
            # On a busy machine, the Fetch can expire before the Produce arrives.
            self.fetch()
            found = rest(receive(self.sock))
        partition = struct.pack(">ihqqq", 0, 0, end_offset, end_offset, 0) + NULL + struct.pack(">i", -1) + blob(batch)
        same(found, head + structs(self.topic.id + structs(partition)) + NO_TAGS)
        self.offset = end_offset


class Member:
    """The only member of a classic group, which is assigned partition 0."""

    def __init__(self, sock: socket.socket, topic: Topic) -> None:
        self.sock, self.topic, self.offset = sock, topic, 0
        group, topics = string("counted"), struct.pack(">hi", 0, 1) + process.string(topic.name)
        subscription, assignment = topics + struct.pack(">i", -1), topics + struct.pack(">iii", 1, 0, -1)

        def join(member: bytes, error: int) -> tuple[int, bytes]:
            timeouts = struct.pack(">ii", SESSION_TIMEOUT_MS, TIMEOUT_MS)
            protocols = string("consumer") + structs(string("range") + blob(subscription))
            response = call_until(sock, JOIN_GROUP, group + timeouts + member + NULL + protocols + NULL, error)
            (generation,) = response.numbers("i")
            _type, _name, _leader, _skips = response.string(), response.string(), response.string(), response.varint()
            return generation, string(response.string())

        call_until(sock, FIND_COORDINATOR, group + b"\0")
        _, member = join(string(""), MEMBER_ID_REQUIRED)
        generation, _ = join(member, 0)
        self.identity = group + generation.to_bytes(4) + member + NULL
        assignments = structs(member + blob(assignment))
        call_until(sock, SYNC_GROUP, self.identity + string("consumer") + string("range") + assignments)

    def commit(self) -> None:
        self.offset += 1
        name, partition = string(self.topic.name), struct.pack(">iqi", 0, self.offset, 0) + string("")
        response = call(self.sock, OFFSET_COMMIT, self.identity + structs(name + structs(partition)))
        same(rest(response), bytes(4) + structs(name + structs(struct.pack(">ih", 0, 0))) + NO_TAGS)
