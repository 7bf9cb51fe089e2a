"""Splits a connection into Kafka requests or responses, for proxies. A frame includes its size."""

import socket
from collections.abc import Iterator


def frames(source: socket.socket) -> Iterator[bytes]:
    while size := source.recv(4, socket.MSG_WAITALL):
        yield size + source.recv(int.from_bytes(size), socket.MSG_WAITALL)


def api_key(request: bytes) -> int:
    return int.from_bytes(request[4:6])
