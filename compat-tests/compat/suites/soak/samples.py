"""Samples each node's memory, threads, descriptors and disk blocks from /proc and the file system."""

import contextlib
import os
import re
import stat
import threading
import time
from collections import Counter, defaultdict
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from enum import Enum
from pathlib import Path

from compat import harness

MIB = 2**20
BLOCK_BYTES = 512
MEMORY_INTERVAL_SECONDS = 0.02
STATUS = re.compile(rb"VmHWM:\s*(\d+).*?RssAnon:\s*(\d+).*?Threads:\s*(\d+)", re.DOTALL)


class Quantity(Enum):
    MEMORY = "RssAnon MiB"
    DESCRIPTORS = "descriptors"
    THREADS = "threads"
    DISK = "disk MiB"
    DELETED = "deleted, open MiB"
    RESIDENT_PEAK = "VmHWM MiB"


Sample = dict[Quantity, float]


@dataclass
class Phase:
    name: str
    seconds: float = 0
    acknowledged_bytes: int = 0
    # How often each value was seen, by node id and quantity.
    values: dict[tuple[int, Quantity], Counter[float]] = field(default_factory=lambda: defaultdict(Counter))


class Sampler:
    """Adds samples to the last of `phases`. Read their values only after `running` has ended."""

    def __init__(self, nodes: Sequence[harness.Node], phases: list[Phase]) -> None:
        self.nodes, self.phases = nodes, phases
        self.latest: dict[int, Sample] = {node.id: {} for node in nodes}
        self.gap_seconds_max = 0.0
        self.lock = threading.Lock()

    @contextlib.contextmanager
    def running(self, files_interval_seconds: float) -> Iterator[None]:
        has_ended = threading.Event()

        def watch_memory() -> None:
            previous = time.monotonic()
            while not has_ended.wait(MEMORY_INTERVAL_SECONDS):
                self.take(lambda pid, _: read_status(pid))
                now = time.monotonic()
                previous, self.gap_seconds_max = now, max(self.gap_seconds_max, now - previous)

        # Walking the directories takes long enough to miss a peak of memory, so it has its own thread.
        def watch_files() -> None:
            while not has_ended.wait(files_interval_seconds):
                self.take(read_files)

        with ThreadPoolExecutor(2) as pool:
            watchers = [pool.submit(watch_memory), pool.submit(watch_files)]
            try:
                yield
            finally:
                has_ended.set()
            for watcher in watchers:
                watcher.result()

    def complete_phase(self) -> None:
        """Samples the files now if the current phase was too short for a regular sample."""
        if any((node.id, Quantity.DISK) not in self.phases[-1].values for node in self.nodes):
            self.take(read_files)

    def take(self, read: Callable[[int, Path], Sample]) -> None:
        phase = self.phases[-1]
        for node in self.nodes:
            # The node may exit at any moment. The descriptors of an exiting process belong to root.
            with contextlib.suppress(FileNotFoundError, ProcessLookupError, PermissionError):
                sample = read(process.pid, node.data) if (process := node.process) else {}
                with self.lock:
                    self.latest[node.id] |= sample
                    for quantity, value in sample.items():
                        phase.values[node.id, quantity][round(value, 2)] += 1


def read_status(pid: int) -> Sample:
    with open(f"/proc/{pid}/status", "rb", buffering=0) as file:
        found = STATUS.search(file.read())
    if not found:
        raise ProcessLookupError(f"process {pid} has exited")
    peak_kib, memory_kib, threads = map(int, found.groups())
    return {Quantity.RESIDENT_PEAK: peak_kib / 1024, Quantity.MEMORY: memory_kib / 1024, Quantity.THREADS: threads}


def read_files(pid: int, directory: Path) -> Sample:
    deleted = sum(size for _, size in deleted_files(pid))
    return {
        Quantity.DESCRIPTORS: len(os.listdir(f"/proc/{pid}/fd")),
        Quantity.DISK: (used_bytes(str(directory)) + deleted) / MIB,
        Quantity.DELETED: deleted / MIB,
    }


def deleted_files(pid: int) -> list[tuple[str, int]]:
    """Returns the former path and the used bytes of each deleted file that the process has open."""
    files = {}
    for descriptor in os.listdir(f"/proc/{pid}/fd"):
        link = f"/proc/{pid}/fd/{descriptor}"
        with contextlib.suppress(FileNotFoundError):
            if (path := os.readlink(link)).endswith(" (deleted)") and stat.S_ISREG((status := os.stat(link)).st_mode):
                files[status.st_dev, status.st_ino] = path, status.st_blocks * BLOCK_BYTES
    return list(files.values())


def used_bytes(directory: str) -> int:
    total = 0
    with contextlib.suppress(FileNotFoundError), os.scandir(directory) as entries:
        for entry in entries:
            with contextlib.suppress(FileNotFoundError):
                total += entry.stat().st_blocks * BLOCK_BYTES + (used_bytes(entry.path) if entry.is_dir() else 0)
    return total
