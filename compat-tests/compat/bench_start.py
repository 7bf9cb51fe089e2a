"""Process start → first record through a new group, beside Apache Kafka, and the figures of a node alone: into docs/dev/benchmarks-start.md."""

import functools
import math
import os
import statistics
import subprocess
import time
from collections import defaultdict
from collections.abc import Callable
from dataclasses import dataclass

from . import bench, bench_pages, cache, first_use, nodes, process

TOOLS = "Ottla's console tools"
EPHEMERAL = "Ottla, ephemeral"
LIBRARIES = ("Java", "librdkafka")
WARMING_RUNS = 10
# Uses the broker at an address, and returns the moment at which it had the record.
Client = Callable[[str], float]

INTRODUCTION = """\
# Start-up

Written by `scripts/bench --start`: the time from the start of a broker's process until a consumer in a new group has the first record.
Each run has a new broker and one client, which begins when the broker says that it is ready. There is no container.
[Performance](../start/performance.md) has the figures of Java and librdkafka with a persistent node and with Kafka, and the size of the binary.

- Both brokers have the same `server.properties`, with `group.initial.rebalance.delay.ms=0` and 50 partitions of `__consumer_offsets`.
- Ottla's time includes formatting its directory. An *ephemeral* node has `--ephemeral`, as in the [test packages](../test/frameworks.md), and
  does not wait for the disk.
- Apache Kafka 4.4.0 is formatted before the clock starts. It has the heap and flags of its start script.
- The console tools are `ottla kafka-topics --create`, `ottla kafka-console-producer` and `ottla kafka-console-consumer`. The starts of
  all three processes count.
- Java and librdkafka create the topic, produce and consume with new clients. Their process is already running, and is warmed up.
"""


@dataclass
class Run:
    ready_ms: float
    record_ms: float
    resident_mib: float


class Ephemeral(nodes.Ottla):
    def launch(self) -> None:
        self.spawn([self.binary, self.properties, "--ephemeral", "--ready-file", self.ready_file], {"TMPDIR": str(self.directory)})


BROKERS: dict[str, Callable[[], nodes.Ottla | nodes.Kafka]] = {
    "Ottla": nodes.Ottla, EPHEMERAL: Ephemeral, "Kafka": lambda: nodes.Kafka(bench.KAFKA_SOCKET_BUFFERS, flags=nodes.START_SCRIPT_FLAGS)}


def main(runs: int, kafka_runs: int, document: bool) -> int:
    if not 0 <= kafka_runs <= runs or not runs:
        raise SystemExit(f"--runs {runs} must be at least 1, and --kafka-runs {kafka_runs} between 0 and that")
    begin, load = time.monotonic(), os.getloadavg()[0]
    table = measure_all(runs, kafka_runs)
    first_ack_ms = statistics.median(process.first_ack(*process.any_port()) for _ in range(runs)) * 1000
    idle, binary_mb = process.idle_memory(), nodes.ottla_binary().stat().st_size / 1e6
    alone = [("process start → first acknowledged record, median", first_ack_ms, "ms"),
             ("resident memory, idle after one record", idle.resident_mib, "MiB"),
             ("its anonymous part; the rest is pages of the binary, which nodes share", idle.anonymous_mib, "MiB")]
    circumstances = f"{bench.machine()}; {(time.monotonic() - begin) / 60:.0f} min; load of the machine before the run {load:.1f}."
    figures_alone = "\n## Ottla without a configuration file\n\n| figure | Ottla |\n|---|---|\n"
    figures_alone += "".join(f"| {name} | {bench.number(value)} {unit} |\n" for name, value, unit in alone)
    print(render(table, circumstances) + figures_alone + f"\nThe binary has {bench.number(binary_mb)} MB.")
    if document:
        others = {(client, broker): runs for (client, broker), runs in table.items() if client not in LIBRARIES or broker == EPHEMERAL}
        (cache.ROOT / "docs" / "dev" / "benchmarks-start.md").write_text(render(others, circumstances) + figures_alone)
        if kafka_runs:
            publish(table, binary_mb, circumstances)
    return 0


def publish(table: dict[tuple[str, str], list[Run]], binary_mb: float, circumstances: str) -> None:
    def medians(client: str, figure: Callable[[Run], float]) -> bench_pages.Pair:
        ours, kafkas = (statistics.median(map(figure, table[client, broker])) for broker in ("Ottla", "Kafka"))
        return ours, kafkas

    ready, memory = medians("Java", lambda run: run.ready_ms), medians("Java", lambda run: run.resident_mib)
    def cells(client: str, figure: Callable[[Run], float]) -> list[str]:
        ours, kafkas = medians(client, figure)
        spreads = [bench_pages.spread([*map(figure, table[client, broker])]) for broker in ("Ottla", "Kafka")]
        return [*spreads, bench_pages.ratio(ours / kafkas)]

    rows = [["until ready, ms", *cells("Java", lambda run: run.ready_ms)]]
    rows += [[f"until a new group has a record, {client}, ms", *cells(client, lambda run: run.record_ms)] for client in LIBRARIES]
    rows += [["resident memory then, MiB", *cells("Java", lambda run: run.resident_mib)], ["size of the binary, MB", bench.number(binary_mb), "", ""]]
    runs = f"{len(table['Java', 'Ottla'])} starts of Ottla and {len(table['Java', 'Kafka'])} of Kafka for each client"
    bench_pages.write_start(rows, f"{runs}; {circumstances}", ready, memory, binary_mb)


def measure_all(runs: int, kafka_runs: int) -> dict[tuple[str, str], list[Run]]:
    table = defaultdict(list)
    # Spread over the whole time, so that a change of the machine's speed meets both.
    with_kafka = {turn * runs // kafka_runs for turn in range(kafka_runs)}
    with first_use.programs("java", "librdkafka") as programs:
        clients: dict[str, Client] = {TOOLS: console_tools, "Java": functools.partial(library, programs["java"]),
                                      "librdkafka": functools.partial(library, programs["librdkafka"])}
        for client in [*clients.values()] * min(runs, WARMING_RUNS):
            measure(Ephemeral(), client)
        for run in range(runs):
            for name, client in clients.items():
                for broker, node in BROKERS.items():
                    if broker != "Kafka" or run in with_kafka:
                        table[name, broker].append(measure(node(), client))
    return table


def measure(node: nodes.Ottla | nodes.Kafka, client: Client) -> Run:
    with node.directory_only():
        node.prepare()
        begin = time.monotonic()
        node.launch()
        while not node.serves():
            waited = time.monotonic() - begin
            assert node.process.poll() is None and waited < first_use.PATIENCE_SECONDS, node.tail()
            time.sleep(max(0.0002, waited / 200))  # exact enough, and no load
        ready = time.monotonic()
        run = Run((ready - begin) * 1000, (client(node.bootstrap) - begin) * 1000, node.resident_bytes() / 2**20)
        node.kill()
        return run


def console_tools(bootstrap: str) -> float:
    binary, where = nodes.ottla_binary(), ["--bootstrap-server", bootstrap, "--topic", "first"]
    # No time limit, with which Python would poll for the end; the tool has its own.
    subprocess.run([binary, "kafka-topics", *where, "--create"], capture_output=True, check=True)
    subprocess.run([binary, "kafka-console-producer", *where], input=b"hello\n", capture_output=True, check=True)
    with subprocess.Popen([binary, "kafka-console-consumer", *where, "--group", "first", "--from-beginning", "--max-messages", "1",
                           "--timeout-ms", "60000"], stdout=subprocess.PIPE, stderr=subprocess.PIPE) as consumer:
        assert consumer.stdout
        line, moment = consumer.stdout.readline(), time.monotonic()
        rest = consumer.communicate()
    assert line == b"hello\n", (line, rest)
    return moment


def library(program: first_use.Program, bootstrap: str) -> float:
    program.tell(bootstrap)
    line, moment = program.line(), time.monotonic()
    assert line == f"record {bootstrap}", line
    program.until_idle()
    return moment


def render(table: dict[tuple[str, str], list[Run]], circumstances: str) -> str:
    out = [INTRODUCTION, circumstances, "",
           "| client | broker | runs | ready, median (ms) | first record, median (ms) | fastest | p90 | slowest | resident memory then (MiB) |",
           "|---" * 9 + "|"]
    for (client, broker), runs in table.items():
        times = sorted(run.record_ms for run in runs)
        figures = [statistics.median(run.ready_ms for run in runs), statistics.median(times), times[0],
                   times[math.ceil(len(times) * 0.9) - 1], times[-1], statistics.median(run.resident_mib for run in runs)]
        out.append(f"| {client} | {broker} | {len(runs)} | {' | '.join(map(bench.number, figures))} |")
    return "\n".join(out) + "\n"
