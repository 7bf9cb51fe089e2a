"""Raw requests for the benchmarks of large clusters, where a client's own retries would hide what is measured."""

import struct
from collections.abc import Iterable

from compat import process
from compat.bench_loads import PATIENCE_SECONDS, frame, varint
from compat.support.response import Response

NO_TAGS = NULL = b"\0"


def string(text: str) -> bytes:
    return varint(len(text) + 1) + text.encode()


def array(items: Iterable[bytes]) -> bytes:
    listed = list(items)
    return varint(len(listed) + 1) + b"".join(listed)


def call(address: str, key: int, version: int, body: bytes) -> Response:
    """Sends one request of a flexible version on a new connection. Raises OSError if the node does not respond."""
    with process.connect(address, PATIENCE_SECONDS) as sock, sock.makefile("rb") as stream:
        sock.sendall(frame(key, version, NO_TAGS + body + NO_TAGS))
        length = int.from_bytes(stream.read(4))
        data = stream.read(length)
    if not data or len(data) < length:
        raise ConnectionError(f"{address} closed the connection")
    response = Response(data[4:])
    response.tags()
    return response


def create_topics(address: str, names: list[str], partitions: int) -> set[int]:
    """Creates topics with three replicas by CreateTopics v5, and returns the error codes."""
    topics = (string(name) + struct.pack(">ih", partitions, 3) + array([]) + array([]) + NO_TAGS for name in names)
    response = call(address, 19, 5, array(topics) + struct.pack(">i?", PATIENCE_SECONDS * 1000, False))

    def error_of_topic() -> int:
        _name, (error,), _message = response.string(), response.numbers("h"), response.string()
        response.numbers("ih")
        response.structs(lambda: (response.string(), response.string(), response.numbers("3x")))
        return error

    response.numbers("i")
    return set(response.structs(error_of_topic))
