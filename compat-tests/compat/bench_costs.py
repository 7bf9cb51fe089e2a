"""What records cost at Ottla, at Apache Kafka 4.4.0, and at the limit: a program that does only what the kernel asks of a broker (`limit.c`)."""

import contextlib
import mmap
import os
import socket
import statistics
import struct
import subprocess
import threading
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from pathlib import Path

from . import bench, nodes, process, summary
from . import bench_loads as loads
from .bench import KIB, number
from .process import call, string

SETTINGS = {**bench.SETTINGS, "log.segment.delete.delay.ms": "200"}
# What a round produces, for each figure of CPU time.
ROUND_BYTES = 400_000_000
# Records of 100 B that each broker has had before.
WARM_RECORDS = 5_000_000
CONSUMERS, FLUSHERS, FEW_PRODUCERS, MANY_PRODUCERS = 10, 16, 10, 1000
LARGE_RECORDS, LARGE_RECORD_BYTES = 15, 10 * KIB
# With what the many send before, it fits into one segment: else only they would pay for a roll and its sync.
LARGE_ROUND_BYTES = 620_000_000
CROWD, RUSH, RETURN_SECONDS = 10_000, 2000, 10
# Waits are so short that what else the machine does shows: they are measured in short turns, of which a round has the median.
WAIT_TURNS = 3
HUGE_PAGE = 2 * KIB**2
INTRODUCTION = f"""\
Written by `scripts/bench --costs`. The limit is `compat-tests/bench/limit.c`: for a Produce it calls `recv`, checks the CRC, and calls `pwritev` and `send`;
for a Fetch it calls `recv`, `send` and `sendfile`. It has one thread and one log, and hands other requests to a broker whose CPU is not counted. The three take
turns under the same clients, on memory that was touched a moment before. Kafka has had {WARM_RECORDS // 1_000_000} M records and one round to warm up.

- Kafka's tools have their defaults: acks=all, idempotent, one partition, no compression. A round is {ROUND_BYTES // 1_000_000} MB. CPU is the broker process's alone.
- Other clients send raw frames and wait for each answer. The {CONSUMERS} consumers each read the whole log, 1 MiB at a time. The large requests have
  {LARGE_RECORDS} records of {LARGE_RECORD_BYTES // KIB} KiB. Synchronous produces and those of {FLUSHERS} connections have one record of 100 B.
- Connections are measured at a new node in each round. Its memory is taken {RETURN_SECONDS} s after they have closed, or earlier if it is back by then.
"""
Took = Callable[[str, float], None]


@dataclass
class Figure:
    name: str
    unit: str
    # The values of each round, by who was measured.
    rounds: dict[str, list[float]] = field(default_factory=dict)

    def median(self, name: str) -> float:
        return statistics.median(self.rounds[name])

    def row(self) -> list[str]:
        cells = {name: f"{number(self.median(name))} ({number(min(values))}–{number(max(values))})" for name, values in self.rounds.items()}
        return [f"{self.name}, {self.unit}", *(cells.get(name, "") for name in ("ottla", "kafka", "limit")),
                *(number(self.median("ottla") / self.median(name)) if name in cells else "" for name in ("kafka", "limit"))]


def figures() -> dict[str, Figure]:
    return {
        "produce 1 KiB": Figure("CPU in: Kafka's producer, records of 1 KiB", "s/GB"),
        "produce 100 B": Figure("CPU in: Kafka's producer, records of 100 B", "s/GB"),
        "produce rate": Figure("rate of Kafka's producer, records of 1 KiB", "MB/s"),
        "consume": Figure("CPU out: Kafka's consumer", "s/GB"),
        "consumers": Figure(f"CPU out: {CONSUMERS} consumers", "s/GB"),
        "sync p50": Figure("synchronous produce, p50", "µs"),
        "sync p99": Figure("synchronous produce, p99", "µs"),
        "plain rate": Figure(f"{FLUSHERS} connections: acknowledgements", "/s"),
        "flush rate": Figure("the same with `flush.messages=1`", "/s"),
        "flush share": Figure("with ÷ without `flush.messages=1`", "×"),
        "flush p99": Figure("acknowledgement with `flush.messages=1`, p99", "ms"),
        "few producers": Figure(f"CPU in: {FEW_PRODUCERS} producers of large requests", "s/GB"),
        "many producers": Figure(f"CPU in: {MANY_PRODUCERS:,} of them", "s/GB"),
        "producers": Figure(f"{MANY_PRODUCERS:,} ÷ {FEW_PRODUCERS} producers", "×"),
        "rush": Figure(f"{RUSH:,} connections opened at once: the longest wait for an answer", "s"),
        "memory back": Figure(f"memory after {CROWD:,} connections have closed ÷ idle", "×"),
    }


def cached_bytes() -> int:
    return int(Path("/proc/meminfo").read_text().partition("\nCached:")[2].split()[0]) * KIB


def touch(memory: mmap.mmap, advice: int) -> None:
    with contextlib.suppress(OSError):  # The kernel has no huge pages.
        memory.madvise(advice)
    memory[::mmap.PAGESIZE] = bytes(-(-len(memory) // mmap.PAGESIZE))


def touch_small_pieces() -> None:
    """Free memory in pieces below a huge page is used first."""
    zones = [line.split()[4:] for line in Path("/proc/buddyinfo").read_text().splitlines()]
    size = sum(int(count) * (mmap.PAGESIZE << order) for zone in zones for order, count in enumerate(zone) if mmap.PAGESIZE << order < HUGE_PAGE)
    with mmap.mmap(-1, min(size + HUGE_PAGE, bench.TOUCHED_BYTES), mmap.MAP_PRIVATE) as memory:
        touch(memory, mmap.MADV_NOHUGEPAGE)


@contextlib.contextmanager
def touched_memory(size: int) -> Iterator[None]:
    """While so much is written. A virtual machine may hand free memory to its host within seconds, and its next use then costs more than all that a
    broker does. So memory is touched, and set free only as fast as the page cache grows."""
    is_over = threading.Event()

    def set_free(memory: mmap.mmap) -> None:
        # From the end: those pages lie side by side, and what they merge with when they are free was touched too.
        cached, held = cached_bytes(), len(memory) - 16.0 * HUGE_PAGE
        while held > 0:
            memory.madvise(mmap.MADV_DONTNEED, int(held) // HUGE_PAGE * HUGE_PAGE)
            if is_over.wait(0.02):
                return
            before, cached = cached, cached_bytes()
            held -= 1.25 * max(0, cached - before) + HUGE_PAGE / 8

    with mmap.mmap(-1, 2 * size + 64 * HUGE_PAGE, mmap.MAP_PRIVATE) as memory:
        touch(memory, mmap.MADV_HUGEPAGE)
        touch_small_pieces()
        thread = threading.Thread(target=set_free, args=(memory,))
        thread.start()
        try:
            yield
        finally:
            is_over.set()
            thread.join()


@dataclass
class Served:
    """A new topic of one partition, and the process that has its records."""
    bootstrap: str
    pid: int
    topic: str
    topic_id: bytes

    def cpu_per_gb(self, work: Callable[[], object], size: int) -> float:
        before = nodes.cpu_seconds(self.pid)
        work()
        return (nodes.cpu_seconds(self.pid) - before) / (size / 1e9)

    def cpu_per_gb_in(self, work: Callable[[], object], size: int) -> float:
        with touched_memory(size):
            return self.cpu_per_gb(work, size)

    def latencies(self, command: str, *counts: int) -> list[float]:
        return [float(line) for line in bench.java("Latency", command, *self.bootstrap.rsplit(":", 1), self.topic, *counts).split()]


class Broker:
    """Who is measured."""

    def __init__(self, name: str, node: nodes.Node) -> None:
        self.name, self.node, self.topics = name, node, 0

    @contextlib.contextmanager
    def served(self, flushes: bool = False) -> Iterator[Served]:
        self.topics += 1
        name = f"topic-{self.topics}".encode()
        configs = b"\2\x0fflush.messages\x021\0" if flushes else b"\1"
        timeout = struct.pack(">i", loads.PATIENCE_SECONDS * 1000)
        with process.connect(self.node.bootstrap, loads.PATIENCE_SECONDS) as sock:
            # CreateTopics v7 tells the id.
            answer = call(sock, 19, 7, b"\0\2" + bytes([len(name) + 1]) + name + struct.pack(">ih", 1, 1) + b"\1" + configs + b"\0" + timeout + b"\0\0")
            topic_id, error = struct.unpack_from(">16sh", answer, 7 + len(name))
            assert error == 0, answer
            # ListOffsets v1 is answered once the partition is led.
            deadline = time.monotonic() + loads.PATIENCE_SECONDS
            while call(sock, 2, 1, struct.pack(">ii", -1, 1) + string(name.decode()) + struct.pack(">iiq", 1, 0, -1))[-18:-16] != b"\0\0":
                assert time.monotonic() < deadline, self.node.tail()
                time.sleep(0.01)
            yield Served(self.node.bootstrap, self.node.pid, name.decode(), topic_id)
            assert call(sock, 20, 1, struct.pack(">i", 1) + string(name.decode()) + timeout)[-2:] == b"\0\0", "it was not deleted"
        # Removing it would be counted as part of what comes next.
        while any(self.node.data.glob(f"{name.decode()}-0*")):
            assert time.monotonic() < deadline + loads.PATIENCE_SECONDS, "it was not removed"
            time.sleep(0.01)


class Limit(Broker):
    """`node` advertises `listener`. Each topic has a process of its own there."""

    def __init__(self, node: nodes.Node, listener: socket.socket) -> None:
        super().__init__("limit", node)
        self.listener = listener

    @contextlib.contextmanager
    def served(self, flushes: bool = False) -> Iterator[Served]:
        file = self.node.directory / "limit.log"
        command = [bench.program("limit"), self.node.bootstrap.rsplit(":", 1)[1], file, *["sync"] * flushes]
        with super().served() as behind, subprocess.Popen(command, stdin=self.listener.fileno()) as limit:
            try:
                yield Served(f"127.0.0.1:{self.listener.getsockname()[1]}", limit.pid, behind.topic, behind.topic_id)
            finally:
                limit.kill()
                file.unlink(missing_ok=True)


@contextlib.contextmanager
def limit() -> Iterator[Limit]:
    with socket.create_server(("127.0.0.1", 0), backlog=RUSH) as listener:
        node = nodes.Ottla(settings={**SETTINGS, "advertised.listeners": f"PLAINTEXT://127.0.0.1:{listener.getsockname()[1]}"})
        node.prepare()
        own = node.bootstrap
        with node:
            node.bootstrap = own
            yield Limit(node, listener)


def tools(broker: Broker, scale: float, took: Took) -> None:
    size = int(ROUND_BYTES * scale)
    with broker.served() as served:
        records, rates = size // KIB, []
        took("produce 1 KiB", served.cpu_per_gb_in(lambda: rates.append(bench.produce(served, served.topic, records, KIB)), size))
        took("produce rate", rates[0] / 1e6)
        took("consume", served.cpu_per_gb(lambda: bench.consume(served, served.topic, records), size))
        with loads.connected(served.bootstrap, CONSUMERS) as socks:
            took("consumers", served.cpu_per_gb(lambda: loads.consume(socks, served.topic_id, records), CONSUMERS * size))
    with broker.served() as served:
        took("produce 100 B", served.cpu_per_gb_in(lambda: bench.produce(served, served.topic, size // 100, 100), size))


def large_requests(broker: Broker, scale: float, took: Took) -> None:
    batch = loads.batch(LARGE_RECORDS, LARGE_RECORD_BYTES)

    def cost(producers: int) -> float:
        requests = max(1, int(LARGE_ROUND_BYTES * scale) // len(batch) // producers)
        with broker.served() as served, loads.connected(served.bootstrap, producers) as socks:
            # TCP begins slowly.
            loads.produce(socks, served.topic, batch, 2)
            return served.cpu_per_gb_in(lambda: loads.produce(socks, served.topic, batch, requests), producers * requests * len(batch))

    few, many = cost(FEW_PRODUCERS), cost(max(1, int(MANY_PRODUCERS * scale)))
    took("few producers", few)
    took("many producers", many)
    took("producers", many / few)


def flushes(broker: Broker, scale: float, took: Took) -> None:
    with broker.served() as served:
        plain, *_ = served.latencies("together", FLUSHERS, max(100, int(4000 * scale)))
    with broker.served(flushes=True) as served:
        # Kafka syncs for one after the other.
        rate, *micros = served.latencies("together", FLUSHERS, max(100, int((250 if broker.name == "kafka" else 2000) * scale)))
    took("plain rate", plain)
    took("flush rate", rate)
    took("flush share", rate / plain)
    took("flush p99", statistics.quantiles(micros, n=100)[-1] / 1000)


def waits(brokers: list[Broker], scale: float, into: Callable[[str], Took]) -> None:
    with contextlib.ExitStack() as held:
        topics = [held.enter_context(broker.served()) for broker in brokers]
        turns = [[statistics.quantiles(served.latencies("sync", max(1000, int(10_000 * scale))), n=100) for served in topics]
                 for _ in range(WAIT_TURNS if scale >= 1 else 1)]
    for broker, own in zip(brokers, zip(*turns)):
        for percent in (50, 99):
            into(broker.name)(f"sync p{percent}", statistics.median(turn[percent - 1] for turn in own))


def connections(node: nodes.Node, scale: float, took: Took) -> None:
    with node:
        time.sleep(1)
        idle = node.resident_bytes()
        took("rush", loads.longest_wait_seconds(node.bootstrap, max(1, int(RUSH * scale))))
        with loads.connected(node.bootstrap, int(CROWD * scale)):
            pass
        deadline = time.monotonic() + RETURN_SECONDS
        while (resident := node.resident_bytes()) > 2 * idle and time.monotonic() < deadline:
            time.sleep(0.5)
        took("memory back", resident / idle)


def measure(rounds: int, scale: float, against: str | None) -> dict[str, Figure]:
    table, begin = figures(), time.monotonic()

    def into(name: str) -> Took:
        def took(key: str, value: float) -> None:
            table[key].rounds.setdefault(name, []).append(value)
            print(f"  {time.monotonic() - begin:6.0f} s  {name:<6} {key:<18} {value:10.3f} {table[key].unit}", flush=True)
        return took

    # Small pieces of free memory stay with the machine once they were touched.
    bench.touch_memory(int(8 * ROUND_BYTES * scale))
    other = nodes.Ottla(settings=SETTINGS, binary=against) if against else nodes.Kafka(settings=SETTINGS, flags=nodes.START_SCRIPT_FLAGS)
    with other as reference, nodes.Ottla(settings=SETTINGS) as tried, limit() as least:
        brokers = [Broker("ottla", tried), Broker("kafka", reference), least]
        if scale >= 1 and not against:
            print("kafka warms up", flush=True)
            with brokers[1].served() as served:
                bench.produce(served, served.topic, WARM_RECORDS, 100)
            for step in (tools, large_requests, flushes):
                step(brokers[1], scale, lambda *_: None)
        for count in range(rounds):
            print(f"costs, round {count + 1} of {rounds}", flush=True)
            for step in (tools, large_requests, flushes):
                for broker in brokers:
                    step(broker, scale, into(broker.name))
            waits(brokers, scale, into)
            connections(bench.ottla(), scale, into("ottla"))
            brokers.append(brokers.pop(0))
    return table


def main(rounds: int, scale: float, document: bool, against: str | None) -> int:
    """`against` is another build to compare with instead of Kafka."""
    report, load, begin = summary.Report("bench"), os.getloadavg()[0], time.monotonic()
    bench.allow_all_files()
    table, other = measure(rounds, scale, against), against or "Kafka"
    rows = [["figure", "Ottla", other, "the limit", f"Ottla ÷ {other}", "Ottla ÷ the limit"], ["---"] * 6,
            *(figure.row() for figure in table.values())]
    section = "\n".join([INTRODUCTION, bench.circumstances(rounds, scale, (time.monotonic() - begin) / 60, load, "rounds"), "",
                         *(f"| {' | '.join(row)} |" for row in rows), "", "The figures are medians, with the lowest and the highest round in brackets.", ""])
    print(section)
    if document and not against:
        bench.write_section(bench.COSTS_HEADING, section)
    for figure in table.values():
        report.check(f"{figure.name} was measured", figure.rounds and all(len(values) == rounds for values in figure.rounds.values()), figure.rounds)
    return report.close()
