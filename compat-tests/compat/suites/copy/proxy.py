"""A loopback proxy for the plaintext brokers of a cluster. It counts round trips, and lets a case act between them."""

import contextlib
import socket
import threading
from collections.abc import Callable
from typing import Self

from compat.support.frames import api_key, frames
from compat.support.reader import TIMEOUT, Client

FETCH, LIST_OFFSETS, METADATA, FIND_COORDINATOR = 1, 2, 3, 10
# Gets a broker's id and a request. Returns the request to forward, or None to leave it without a response.
Hook = Callable[[int, bytes], bytes | None]


class Proxy:
    def __init__(self, bootstrap: str, delay: float = 0, hook: Hook = lambda _, request: request) -> None:
        self.delay, self.hook = delay, hook
        self.brokers = Client(bootstrap).admin.list_topics(timeout=TIMEOUT.seconds).brokers
        self.listeners = {id: socket.create_server(("127.0.0.1", 0)) for id in sorted(self.brokers)}
        self.ports = {id: listener.getsockname()[1] for id, listener in self.listeners.items()}
        self.address = ",".join(f"127.0.0.1:{port}" for port in self.ports.values())
        # The longest chain of requests in which each was sent after the response to the one before.
        self.round_trips = 0
        self.fetched_bytes = 0
        self.lock, self.closed = threading.Lock(), threading.Event()

    def __enter__(self) -> Self:
        for id in self.listeners:
            threading.Thread(target=self.accept, args=[id], daemon=True).start()
        return self

    def __exit__(self, *_: object) -> None:
        self.closed.set()
        for listener in self.listeners.values():
            with listener, contextlib.suppress(OSError):
                listener.shutdown(socket.SHUT_RDWR)

    def accept(self, id: int) -> None:
        with contextlib.suppress(OSError):
            while True:
                threading.Thread(target=self.serve, args=[id, self.listeners[id].accept()[0]], daemon=True).start()

    def serve(self, id: int, client: socket.socket) -> None:
        with contextlib.suppress(OSError, StopIteration), client, contextlib.ExitStack() as stack:
            broker = None
            for request in frames(client):
                depth = self.round_trips + 1
                if not (forwarded := self.hook(id, request)):
                    continue
                broker = broker or stack.enter_context(socket.create_connection(("127.0.0.1", self.brokers[id].port)))
                broker.sendall(forwarded)
                response = next(frames(broker))
                if api_key(request) in (METADATA, FIND_COORDINATOR):
                    response = self.with_own_ports(response)
                self.closed.wait(self.delay)
                with self.lock:
                    self.round_trips = max(self.round_trips, depth)
                    self.fetched_bytes += len(response) if api_key(request) == FETCH else 0
                client.sendall(response)

    def with_own_ports(self, response: bytes) -> bytes:
        for id, broker in self.brokers.items():
            host = broker.host.encode()
            response = response.replace(host + broker.port.to_bytes(4), host + self.ports[id].to_bytes(4))
        return response
