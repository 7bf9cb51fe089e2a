"""A client that shows what stock clients hide: the error code, the message, or that the connection was closed."""

import socket
import struct
from typing import Self

from compat.secured.stage import PATIENCE

from .tickets import Ticket

METADATA, SASL_HANDSHAKE, SASL_AUTHENTICATE = 3, 17, 36
NO_LAYER = b"\x01\x00\x00\x00"
CLOSED = "closed"


class Refusal(Exception):
    """The broker rejected a request. The text is CLOSED, or an error code with its message."""


class Connection:
    def __init__(self, address: str) -> None:
        self.socket = socket.create_connection(("127.0.0.1", int(address.rpartition(":")[2])), 2 * PATIENCE)
        self.replies = self.socket.makefile("rb")
        self.session_lifetime_ms = 0

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.replies.close()
        self.socket.close()

    def outcome(self, ticket: Ticket, token: bytes | None = None, choice: bytes = NO_LAYER) -> str:
        """Authenticates. Returns the visible topics, which identify the user, or the authentication error."""
        try:
            if code := int.from_bytes(self.ask(SASL_HANDSHAKE, b"\x00\x06GSSAPI")[:2], "big"):
                return f"error {code} at the handshake"
            offer = self.authenticate(ticket.token() if token is None else token)
            if not ticket.is_offer(offer):
                return f"no signed offer: {offer.hex()}"
            self.authenticate(ticket.choice(choice))
            return f"sees {' '.join(self.topics())}"
        except Refusal as refusal:
            return str(refusal)

    def bare_outcome(self, ticket: Ticket) -> str:
        """Like `outcome`, but with SaslHandshake v0: tokens have no request header, and the last gets no response."""
        try:
            self.ask(SASL_HANDSHAKE, b"\x00\x06GSSAPI", version=0)
            if not ticket.is_offer(offer := self.exchange(ticket.token())):
                return f"no signed offer: {offer.hex()}"
            choice = ticket.choice(NO_LAYER)
            self.socket.sendall(struct.pack(">i", len(choice)) + choice)
            return f"sees {' '.join(self.topics())}"
        except Refusal as refusal:
            return str(refusal)

    def ask(self, key: int, body: bytes, version: int = 1) -> bytes:
        return self.exchange(struct.pack(">hhih", key, version, 0, -1) + body)[4:]

    def exchange(self, frame: bytes) -> bytes:
        try:
            self.socket.sendall(struct.pack(">i", len(frame)) + frame)
            reply = self.replies.read(int.from_bytes(self.replies.read(4), "big"))
        except ConnectionError:
            reply = b""
        if not reply:
            raise Refusal(CLOSED)
        return reply

    def authenticate(self, token: bytes) -> bytes:
        reply = Reader(self.ask(SASL_AUTHENTICATE, struct.pack(">i", len(token)) + token))
        code, message, answer = reply.number(2), reply.text(), reply.take(reply.number(4))
        if code:
            raise Refusal(f"error {code}: {message}")
        self.session_lifetime_ms = reply.number(8)
        return answer

    def topics(self) -> list[str]:
        reply = Reader(self.ask(METADATA, struct.pack(">i", -1)))
        for _ in range(reply.number(4)):
            _id, _host, _port, _rack = reply.number(4), reply.text(), reply.number(4), reply.text()
        _controller = reply.number(4)
        found = []
        for _ in range(reply.number(4)):
            _error, name, _is_internal = reply.number(2), reply.text(), reply.number(1)
            found.append(name)
            for _ in range(reply.number(4)):
                _error_index_and_leader = reply.take(10)
                _replicas, _in_sync = (reply.take(4 * reply.number(4)) for _ in range(2))
        return sorted(found)


class Reader:
    def __init__(self, data: bytes) -> None:
        self.rest = data

    def take(self, count: int) -> bytes:
        taken, self.rest = self.rest[:count], self.rest[count:]
        return taken

    def number(self, size: int) -> int:
        return int.from_bytes(self.take(size), "big", signed=True)

    def text(self) -> str:
        return self.take(max(0, self.number(2))).decode()


def outcome(address: str, ticket: Ticket, token: bytes | None = None, choice: bytes = NO_LAYER) -> str:
    with Connection(address) as connection:
        return connection.outcome(ticket, token, choice)
