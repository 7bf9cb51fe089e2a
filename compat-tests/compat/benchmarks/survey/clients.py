"""Clients for Kafka's protocol and for HTTP. Sending is separate from decoding, so that only the server is timed."""

import http.client
import json
from collections import Counter
from collections.abc import Collection, Iterator
from typing import Any
from urllib.parse import urlsplit

from compat import process
from compat.bench_loads import PATIENCE_SECONDS, frame
from compat.support.response import Response
from compat.waiting import StepFailed, until

from .codec import Fields, codec, newest_version

# An unknown topic or topic id, a missing leader, a coordinator that is not ready, and a transaction that is ending.
NOT_READY = {3, 100, 5, 6, 14, 15, 16, 51}
# What connections have exchanged. The bytes do not include the length in front of each message.
Traffic = Counter[str]
REQUESTS, REQUEST_BYTES, RESPONSE_BYTES = "requests", "request bytes", "response bytes"


class Request:
    """An encoded request, by default in the newest version. `expected` are error codes that are no failure."""

    def __init__(self, api: str, version: int | None = None, expected: Collection[int] = (), **values: Any) -> None:
        self.api, self.expected = api, {0, *expected}
        self.version = newest_version(api) if version is None else version
        encoder = codec(f"{api}Request", self.version)
        assert encoder.message.api_key is not None
        self.data = frame(encoder.message.api_key, self.version, b"\0" * encoder.is_flexible + encoder.encode(values))

    def decode(self, data: bytes) -> Fields:
        decoder, source = codec(f"{self.api}Response", self.version), Response(data)
        source.numbers("i")
        if decoder.is_flexible and self.api != "ApiVersions":
            source.tags()
        return decoder.decode(source)

    def errors(self, response: Fields) -> set[int]:
        return set(error_codes(response)) - self.expected

    def checked(self, response: Fields) -> Fields:
        if errors := self.errors(response):
            raise StepFailed(f"{self.api} returned the error codes {sorted(errors)}: {response!r:.600}")
        return response


def error_codes(value: object) -> Iterator[int]:
    if isinstance(value, list):
        for item in value:
            yield from error_codes(item)
    elif isinstance(value, dict):
        for name, item in value.items():
            if name.endswith("ErrorCode"):
                yield item
            elif isinstance(item, list | dict):
                yield from error_codes(item)


def items(response: Any, path: str) -> list[Any]:
    """Returns the values at a path such as `Topics.Partitions`, with all lists on the way flattened."""
    found = [response]
    for name in path.split("."):
        values = (each[name] for each in found if each[name] is not None)
        found = [item for value in values for item in (value if isinstance(value, list) else [value])]
    return found


class Connection:
    def __init__(self, address: str, traffic: Traffic) -> None:
        self.traffic = traffic
        self.sock = process.connect(address, PATIENCE_SECONDS)
        self.stream = self.sock.makefile("rb")

    def close(self) -> None:
        self.stream.close()
        self.sock.close()

    def send(self, request: Request) -> None:
        self.send_frame(request.data)

    def send_frame(self, data: bytes) -> None:
        self.sock.sendall(data)
        self.traffic[REQUESTS] += 1
        self.traffic[REQUEST_BYTES] += len(data) - 4

    def receive(self) -> bytes:
        length = int.from_bytes(self.stream.read(4))
        data: bytes = self.stream.read(length)
        if not data or len(data) < length:
            raise ConnectionError("the node closed the connection")
        self.traffic[RESPONSE_BYTES] += length
        return data

    def exchange(self, request: Request) -> bytes:
        self.send(request)
        return self.receive()

    def call(self, request: Request) -> Fields:
        """Sends a request that prepares a measurement, and repeats it while the broker is not ready for it."""
        last: set[int] = set()

        def attempt() -> Fields | None:
            nonlocal last
            response = request.decode(self.exchange(request))
            last = request.errors(response)
            return None if last and last <= NOT_READY else request.checked(response)

        return until(f"{request.api} still returns the error codes", attempt, lambda: last)


class Http:
    """Keeps its connection open, as the clients of a registry do."""

    def __init__(self, url: str, headers: dict[str, str]) -> None:
        self.connection = http.client.HTTPConnection(urlsplit(url).netloc, timeout=PATIENCE_SECONDS)
        self.headers = {"Content-Type": "application/json", **headers}

    def close(self) -> None:
        self.connection.close()

    def exchange(self, line: str, body: object = None) -> bytes:
        """Sends a request such as `GET /subjects`, and requires status 200."""
        method, path = line.split()
        self.connection.request(method, path, None if body is None else json.dumps(body).encode(), self.headers)
        response = self.connection.getresponse()
        data = response.read()
        if response.status != 200:
            raise StepFailed(f"{line} returned status {response.status}: {data!r:.600}")
        return data

    def call(self, line: str, body: object = None) -> Any:
        return json.loads(self.exchange(line, body))
