"""Measures the lower bound ("floor") of a case: the CPU time of `bench/floor.c`, which only moves bytes."""

import contextlib
import os
import socket
import subprocess
import tempfile
from collections.abc import Callable, Iterator
from pathlib import Path

from compat import cache

from . import memory
from .rules import CPU, Round

BATCH_BYTES = 256 * 1024
# The default socket buffers of Java's producer and of Java's consumer. The kernel sizes those of floor.c.
PRODUCER_BUFFER, CONSUMER_BUFFER = 131_072, 65_536
# The SO_RCVLOWAT of floor.c, so that it wakes up after the same number of received bytes as a node.
LOW_WATER = 128 * 1024


def write(size: int) -> Round:
    with scratch_file() as file, memory.touched(size):
        return moved("receive", file, size, send)


def read(size: int) -> Round:
    with scratch_file() as file:
        moved("receive", file, size, send)
        return moved("send", file, size, receive)


def replay(size: int) -> Round:
    with scratch_file() as file:
        moved("receive", file, size, send)
        memory.evict([file])
        with memory.touched(size):
            return moved("send", file, size, receive)


def send(sock: socket.socket, size: int) -> None:
    batch = memoryview(os.urandom(BATCH_BYTES))
    for at in range(0, size, BATCH_BYTES):
        sock.sendall(batch[: size - at])


def receive(sock: socket.socket, size: int) -> None:
    buffer = bytearray(BATCH_BYTES)
    while count := sock.recv_into(buffer):
        size -= count
    assert size == 0, f"{size} bytes did not arrive"


def moved(verb: str, file: Path, size: int, client: Callable[[socket.socket, int], None]) -> Round:
    """Transfers `size` bytes between `client` and floor.c, and returns the CPU time of floor.c per GB."""
    command = [program(), verb, file]
    with socket.create_server(("127.0.0.1", 0)) as listener, socket.socket() as sock:
        for end in (listener, sock):
            end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, PRODUCER_BUFFER)
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, CONSUMER_BUFFER)
        sock.connect(listener.getsockname())
        with listener.accept()[0] as accepted:
            accepted.setsockopt(socket.SOL_SOCKET, socket.SO_RCVLOWAT, LOW_WATER)
            floor = subprocess.Popen(list(map(str, command)), stdin=accepted.fileno(), stdout=subprocess.PIPE)
        client(sock, size)
    count, cpu = floor.communicate()[0].split()
    assert int(count) == size, f"the floor has moved {int(count)} bytes of {size}"
    return Round({CPU: float(cpu) / (size / 1e9)})


@contextlib.contextmanager
def stream_server() -> Iterator[tuple[str, int]]:
    """Provides the address and pid of floor.c. Its producer must connect before its consumer."""
    with tempfile.TemporaryDirectory(prefix="ottla-bench-") as folder, server("stream", f"{folder}/floor") as started:
        yield started


@contextlib.contextmanager
def server(*arguments: str) -> Iterator[tuple[str, int]]:
    """Runs floor.c on a listening socket, and provides its address and pid."""
    with socket.create_server(("127.0.0.1", 0)) as listener:
        # Accepted sockets inherit the option.
        listener.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        address = f"127.0.0.1:{listener.getsockname()[1]}"
        running = subprocess.Popen([program(), *arguments], stdin=listener.fileno())
    try:
        yield address, running.pid
    finally:
        running.kill()
        running.wait()


@contextlib.contextmanager
def scratch_file() -> Iterator[Path]:
    with tempfile.TemporaryDirectory(prefix="ottla-bench-") as folder:
        yield Path(folder) / "floor"
    os.sync()


def program() -> Path:
    source = cache.COMPAT / "bench" / "floor.c"

    def compile_to(folder: Path) -> None:
        cache.command(["cc", "-O2", "-Wall", "-Wextra", "-Werror", "-o", folder / "floor", source])

    return cache.ensure("bench-floor", [source], compile_to) / "floor"
