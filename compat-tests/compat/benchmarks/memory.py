"""Prepares free memory so that growing the page cache costs each broker the same.

A virtual machine may return free memory to its host within seconds. Faulting that memory in again costs more CPU time
than the broker's own work for a write.
"""

import contextlib
import mmap
import os
import threading
from collections.abc import Iterator
from pathlib import Path

from compat import bench

HUGE_PAGE = 2 * 2**20
# This many bytes are freed at the start, so that the writer always finds recently touched memory.
HEAD_START = 32 * HUGE_PAGE


@contextlib.contextmanager
def touched(size: int) -> Iterator[None]:
    """Touches enough memory for a write of this size, and frees it only as fast as the page cache grows."""
    is_over = threading.Event()

    def set_free(memory: mmap.mmap) -> None:
        # The last pages are contiguous, so once freed they merge only with pages that were also touched.
        cached, held = meminfo_bytes("Cached"), float(len(memory) - HEAD_START)
        while held > 0:
            memory.madvise(mmap.MADV_DONTNEED, int(held) // HUGE_PAGE * HUGE_PAGE)
            if is_over.wait(0.02):
                return
            before, cached = cached, meminfo_bytes("Cached")
            held -= 1.25 * max(0, cached - before) + HUGE_PAGE / 8

    with mmap.mmap(-1, size * 3 // 2 + 2 * HEAD_START, mmap.MAP_PRIVATE) as memory:
        touch(memory, mmap.MADV_HUGEPAGE)
        touch_small_pieces(size)
        thread = threading.Thread(target=set_free, args=(memory,))
        thread.start()
        try:
            yield
        finally:
            is_over.set()
            thread.join()


def touch_small_pieces(size_max: int) -> None:
    """Touches the free blocks that are smaller than a huge page, because the kernel allocates from them first."""
    zones = [line.split()[4:] for line in Path("/proc/buddyinfo").read_text().splitlines()]
    pieces = [(int(count), mmap.PAGESIZE << order) for zone in zones for order, count in enumerate(zone)]
    size = sum(count * piece for count, piece in pieces if piece < HUGE_PAGE)
    with mmap.mmap(-1, min(size, size_max) + HUGE_PAGE, mmap.MAP_PRIVATE) as memory:
        touch(memory, mmap.MADV_NOHUGEPAGE)


def touch(memory: mmap.mmap, advice: int) -> None:
    # A kernel without huge pages rejects this madvise call.
    with contextlib.suppress(OSError):
        memory.madvise(advice)
    memory[:: mmap.PAGESIZE] = bytes(-(-len(memory) // mmap.PAGESIZE))


def evict(files: list[Path]) -> None:
    """Evicts files from the page cache. The kernel drops only pages that have been written to disk."""
    for path in files:
        with path.open("rb") as file:
            os.fsync(file)
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


def meminfo_bytes(name: str) -> int:
    return int(Path("/proc/meminfo").read_text().partition(f"\n{name}:")[2].split()[0]) * bench.KIB
