"""Times `floor.c`, which reads each request and sends a response of the size that the request names."""

import contextlib
import struct
import time
from collections.abc import Iterator
from dataclasses import dataclass

from compat import nodes
from compat.benchmarks import floor
from compat.benchmarks.rules import CPU, Round

from .clients import REQUEST_BYTES, REQUESTS, RESPONSE_BYTES, Connection, Traffic

# Enough for about 300 small exchanges. The floor has no background work to wait for.
ROUND_SECONDS = 0.005
LENGTHS = struct.Struct(">II")


@dataclass(frozen=True)
class Baseline:
    connection: Connection
    pid: int

    def floor(self, traffic: Traffic, operations: int) -> Round:
        """Returns the CPU time for one operation's share of the traffic, in exchanges of the average size."""
        count = traffic[REQUESTS]
        each = self.exchange_seconds(traffic[REQUEST_BYTES] // count, traffic[RESPONSE_BYTES] // count)
        return Round({CPU: each * count / operations})

    def reference(self) -> Round:
        """Returns the CPU time of the smallest exchange, which changes only with the speed of the machine."""
        return Round({CPU: self.exchange_seconds(4, 4)})

    def exchange_seconds(self, request_bytes: int, response_bytes: int) -> float:
        request = LENGTHS.pack(request_bytes, response_bytes) + bytes(request_bytes - 4)

        def exchange() -> None:
            self.connection.send_frame(request)
            self.connection.receive()

        # The first exchange finds cold caches, and may have to enlarge the socket buffers.
        exchange()
        count, before, end = 0, nodes.cpu_seconds(self.pid), time.monotonic() + ROUND_SECONDS
        while not count or time.monotonic() < end:
            exchange()
            count += 1
        # The clock of a process that has not slept since may not have advanced.
        return max(nodes.cpu_seconds(self.pid) - before, 1e-9) / count


@contextlib.contextmanager
def started() -> Iterator[Baseline]:
    with floor.server("respond") as (address, pid), contextlib.closing(Connection(address, Traffic())) as connection:
        yield Baseline(connection, pid)
