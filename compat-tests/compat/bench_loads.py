"""Many clients from one thread: they repeat one Produce, or walk a log and throw its records away."""

import contextlib
import functools
import selectors
import socket
import struct
from collections.abc import Generator, Iterable, Iterator

from . import process
from .process import call, string

PATIENCE_SECONDS = 120
FETCH_BYTES = 1 << 20
# A client yields each request, and is given the answer from behind its correlation id. That is valid until it yields again.
Client = Generator[bytes, memoryview, None]


def frame(key: int, version: int, body: bytes) -> bytes:
    head = struct.pack(">hhi", key, version, 7) + string("bench")
    return struct.pack(">i", len(head) + len(body)) + head + body


def varint(value: int) -> bytes:
    return bytes([value]) if value < 128 else bytes([value & 127 | 128]) + varint(value >> 7)


@functools.cache
def batch(records: int, size: int) -> bytes:
    """No time of creation, so that it never is too old."""
    each = [b"\0\0" + varint(2 * number) + b"\1" + varint(2 * size) + bytes(size) + b"\0" for number in range(records)]
    body = struct.pack(">hiqqqhii", 0, records - 1, -1, -1, -1, -1, -1, records) + b"".join(varint(2 * len(record)) + record for record in each)
    return struct.pack(">qiibI", 0, 9 + len(body), -1, 2, process.crc32c(body)) + body


class Connection:
    """One request at a time."""

    def __init__(self, sock: socket.socket, client: Client) -> None:
        sock.setblocking(False)
        self.sock, self.client = sock, client
        self.unsent = memoryview(next(client))
        self.answer, self.received = memoryview(bytearray(256)), 0

    def send(self) -> int:
        """What it waits for afterwards."""
        with contextlib.suppress(BlockingIOError):
            self.unsent = self.unsent[self.sock.send(self.unsent):]
        return selectors.EVENT_WRITE if self.unsent else selectors.EVENT_READ

    def receive(self) -> int:
        """The same; nothing when its client has ended."""
        count = self.sock.recv_into(self.answer[self.received:])
        assert count, "the broker has closed a connection"
        self.received += count
        length = 4 + int.from_bytes(self.answer[:4]) if self.received >= 4 else len(self.answer)
        if length > len(self.answer):
            self.answer = memoryview(bytearray(self.answer[:self.received]) + bytes(2 * length))
        if self.received < length:
            return selectors.EVENT_READ
        self.received = 0
        try:
            self.unsent = memoryview(self.client.send(self.answer[8:length]))
        except StopIteration:
            return 0
        return self.send()


def run(clients: Iterable[tuple[socket.socket, Client]]) -> None:
    """Until all have ended."""
    with selectors.DefaultSelector() as selector:
        for sock, client in clients:
            selector.register(sock, selectors.EVENT_WRITE, Connection(sock, client))
        while selector.get_map():
            ready = selector.select(PATIENCE_SECONDS)
            assert ready, "the clients wait in vain"
            for key, _ in ready:
                wanted = key.data.send() if key.events == selectors.EVENT_WRITE else key.data.receive()
                if not wanted:
                    selector.unregister(key.fileobj)
                elif wanted != key.events:
                    selector.modify(key.fileobj, wanted, key.data)


@contextlib.contextmanager
def connected(address: str, count: int) -> Iterator[list[socket.socket]]:
    """Each has been served once."""
    with contextlib.ExitStack() as held:
        socks = []
        for _ in range(count):
            socks.append(held.enter_context(process.connect(address, PATIENCE_SECONDS)))
            call(socks[-1], 18, 0, b"")
        yield socks


def produce(socks: list[socket.socket], topic: str, records: bytes, requests: int) -> None:
    """Produce v7 with acks=all, so many times on each connection."""
    request = frame(0, 7, struct.pack(">hhii", -1, -1, PATIENCE_SECONDS * 1000, 1) + string(topic) + struct.pack(">iii", 1, 0, len(records)) + records)
    error_at = 4 + len(string(topic)) + 8

    def producer() -> Client:
        for _ in range(requests):
            answer = yield request
            assert answer[error_at:error_at + 2] == b"\0\0", bytes(answer)

    run((sock, producer()) for sock in socks)


def consume(socks: list[socket.socket], topic_id: bytes, end: int) -> None:
    """Fetch v15 without a session: each reads from offset 0 to `end`."""
    def consumer() -> Client:
        offset = 0
        while offset < end:
            partition = struct.pack(">iiqiqi", 0, -1, offset, -1, -1, FETCH_BYTES)
            answer = yield frame(1, 15, b"\0" + struct.pack(">iiibii", 500, 1, FETCH_BYTES, 0, 0, -1) + b"\2" + topic_id + b"\2" + partition + b"\0\0\1\1\0")
            assert answer[33:35] == b"\0\0", bytes(answer[:64])
            at = next(at for at in range(64, 69) if answer[at] < 128) + 1
            last, records_end = None, len(answer) - 3
            while at + 12 <= records_end and (behind := at + 12 + int.from_bytes(answer[at + 8:at + 12])) <= records_end:
                last, at = at, behind
            assert last is not None, f"nothing at offset {offset}"
            offset = int.from_bytes(answer[last:last + 8]) + int.from_bytes(answer[last + 23:last + 27]) + 1

    run((sock, consumer()) for sock in socks)
