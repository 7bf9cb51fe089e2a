"""Measures a copy from Apache Kafka beside Kafka's kafka-consumer-perf-test, and the startup from its seed.

Records are 1,000 random letters, uncompressed, in three partitions. Both readers use PLAINTEXT and a warm page cache.
They alternate, and the medians are printed. The copy's time includes its startup and syncing its files. Kafka's tool
discards the records. Its rate is given for the whole process, and for fetching alone.

Another figure copies many small partitions through a proxy that delays each response and counts round trips.
The last ones compare copies without masks, with `--mask-all`, and with `--mask` and its search, for text and for
orders of 12 fields in JSON and Avro. They also give the records' megabytes per CPU second.

On two cores shared with Kafka 4.4.0, a release build copies 1 GB at 235 MB/s in 62 MiB. That is 1.38 times the rate of
Kafka's tool, or 0.86 times its fetching alone. 18 MiB in 600 partitions take about 20 consecutive round trips.
The trained release for Linux copies 72 MB of text, 47 MB of JSON or 31 MB of Avro in a CPU second with `--mask` and its
search. With `--mask-all` it copies 141, 34 and 20 MB, and without masks 404, 240 and 235 MB.
"""

import itertools
import json
import random
import re
import resource
import shutil
import subprocess
import time
from collections.abc import Callable
from functools import partial
from pathlib import Path
from statistics import median

from confluent_kafka import Producer
from confluent_kafka.admin import NewTopic

from compat import cache, nodes
from compat.bench_loads import varint
from compat.harness import KAFKA, Node, Process, same, temporary_process
from compat.runner import Case, Test
from compat.suites.schema_registry.stage import Body, Registry, avro
from compat.support.reader import Client, results
from compat.waiting import Timeout

from .proxy import Proxy

SIZES = {"100 MB": 10**8, "1 GB": 10**9}
RECORD_BYTES = 1000
ROUNDS = 3
MASKED_RECORDS = 300_000
TOPIC_NUMBERS = itertools.count()
TIMEOUT = Timeout(600, 0.01)


def tests() -> list[Test]:
    steps = {name: partial(measure, size) for name, size in SIZES.items()}
    named = [*steps.items(), ("600 partitions behind 50 ms", partial(measure_distant, 0.05))]
    named += [(f"masks {kind}", partial(measure_masks, kind)) for kind in ("text", "JSON", "Avro")]
    return [Test(name, each, is_alone=True, deadline_seconds=3600) for name, each in named]


def kafka() -> Node:
    return Node(KAFKA, {"num.partitions": 3, "offsets.topic.num.partitions": 1}, flags=nodes.START_SCRIPT_FLAGS)


def measure_distant(delay_seconds: float, case: Case) -> None:
    print(case.name, flush=True)
    client, home = Client(case.run.shared(kafka).bootstrap), case.directory()
    prefix = f"distant-{next(TOPIC_NUMBERS)}"
    topics, count, value = [f"{prefix}-{number}" for number in range(6)], 300, b"x" * 100
    results(client.admin.create_topics([NewTopic(name, 100, 1) for name in topics]))
    TIMEOUT.until("the topics", lambda: set(topics) <= set(client.admin.list_topics(timeout=TIMEOUT.seconds).topics))
    partitions = client.partitions(f"{prefix}-.*")
    producer = Producer(client.settings | {"queue.buffering.max.messages": count * len(partitions)})
    for topic, index in partitions:
        for _ in range(count):
            producer.produce(topic, value, partition=index)
    same(producer.flush(TIMEOUT.seconds), 0)
    for option, each in (("", count), ("--last 100", 100)):
        with Proxy(client.bootstrap, delay=delay_seconds) as proxy:
            seconds, peak = copy(f"--bootstrap-server {proxy.address} --topic {prefix}-.* {option}", home / "copy")
        records = sum(path.read_bytes().count(b"\n") for path in home.glob("copy/topics/*.jsonl"))
        same(records, each * len(partitions))
        print(
            f"  {option or 'all records'}: {proxy.round_trips} consecutive round trips, "
            f"{records * len(value) / 1e6 / seconds:.2f} MB/s ({seconds:.2f} s), peak memory {peak:.0f} MiB",
            flush=True,
        )


def order(rng: random.Random, number: int) -> Body:
    customer = rng.randrange(50_000)
    return {
        "id": f"ORDER-{number:08}",
        "customer": 1_000_000 + customer,
        "email": f"user{customer}@mail.test",
        "name": f"Customer {customer}",
        "street": f"{customer % 200} Main Street",
        "country": rng.choice(["CZ", "DE", "US"]),
        "status": rng.choice(["new", "paid", "sent"]),
        "sku": f"SKU-{rng.randrange(2000)}",
        "count": rng.randrange(1, 10),
        "cents": rng.randrange(100, 20_000),
        "created": 1_772_366_400_000 + 17 * number,
        "note": rng.randbytes(60).hex(),
    }


def order_encoder(kind: str, topic: str, registry: Registry) -> Callable[[Body], bytes]:
    if kind == "text":
        return lambda it: (it["note"] * 9)[:RECORD_BYTES].encode()
    if kind == "JSON":
        return lambda it: json.dumps(it).encode()
    types = {name: "long" if isinstance(it, int) else "string" for name, it in order(random.Random(), 0).items()}
    prefix = registry.register(f"{topic}-value", avro("Order", None, **types)).to_bytes(5)
    return lambda it: prefix + b"".join(map(avro_value, it.values()))


def avro_value(value: int | str) -> bytes:
    """Encodes a string, or a number that is not negative."""
    if isinstance(value, str):
        return avro_value(len(value.encode())) + value.encode()
    return varint(2 * value)


def measure_masks(kind: str, case: Case) -> None:
    print(case.name, flush=True)
    client, directory = Client(case.run.shared(kafka).bootstrap), case.directory() / "copy"
    topic, rng, size = f"masked-{next(TOPIC_NUMBERS)}", random.Random(1), 0
    results(client.admin.create_topics([NewTopic(topic, 3, 1)]))
    with temporary_process("--ephemeral", "--port=0", "--schema-registry=0", "--schema-registry-file=registry") as node:
        registry = Registry(node.file("registry"))
        encode = order_encoder(kind, topic, registry)
        producer = Producer(client.settings | {"queue.buffering.max.messages": MASKED_RECORDS})
        for number in range(MASKED_RECORDS):
            record = order(rng, number)
            value = encode(record)
            size += len(value)
            producer.produce(topic, value, record["id"])
        same(producer.flush(TIMEOUT.seconds), 0)
        source = f"--bootstrap-server {client.bootstrap} --topic {topic} --schema-registry {registry.url}"
        # The first copy warms up the broker's JVM.
        copy(source, directory)
        mask_all = f"--mask-all --keep-names {' '.join(record)}" if kind == "JSON" else "--mask-all"
        for masks in ("", mask_all, "--mask @key" if kind == "text" else "--mask email"):
            before = children_cpu_seconds()
            seconds, peaks = zip(*(copy(f"{source} {masks}", directory) for _ in range(ROUNDS)), strict=True)
            cpu_seconds = (children_cpu_seconds() - before) / ROUNDS
            same(sum(path.read_bytes().count(b"\n") for path in directory.glob("topics/*.jsonl")), MASKED_RECORDS)
            print(
                f"  {masks or 'without masks'}: {size / 1e6 / median(seconds):.0f} MB/s, "
                f"{size / 1e6 / cpu_seconds:.0f} MB per CPU second, peak memory {max(peaks):.0f} MiB",
                flush=True,
            )


def children_cpu_seconds() -> float:
    """Counts only the processes that have ended, so no running broker."""
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def measure(size: int, case: Case) -> None:
    print(case.name, flush=True)
    bootstrap, home = case.run.shared(kafka).bootstrap, case.directory()
    topic, count = f"records-{next(TOPIC_NUMBERS)}", size // RECORD_BYTES
    source = f"--bootstrap-server {bootstrap} --topic {topic}"
    Process(home, [], {}).ottla("kafka-topics", "--create", *source.split())
    load = f"--num-records {count} --record-size {RECORD_BYTES} --throughput -1"
    kafka_tool(f"ProducerPerformance {source} {load} --command-property batch.size=262144")
    # The first read warms up the broker's JVM.
    consume(source, count)
    rounds = [(*consume(source, count), *copy(source, home / "copy")) for _ in range(ROUNDS)]
    process, fetching, copying, peaks = zip(*rounds, strict=True)

    def rate(seconds: tuple[float, ...]) -> str:
        return f"{size / 1e6 / median(seconds):.0f} MB/s ({min(seconds):.2f} to {max(seconds):.2f} s)"

    print(f"  ottla copy: {rate(copying)}, peak memory {max(peaks):.0f} MiB")
    for what, seconds in (("whole process", process), ("fetching alone", fetching)):
        ratio = median(seconds) / median(copying)
        print(f"  kafka-consumer-perf-test, {what}: {rate(seconds)}; the copy has {ratio:.2f} times this rate")

    broker = Process(home, ["--port=0", "--seed=copy/seed.yaml", f"--override=log.dirs={home}/data"], {})
    broker.timeout = TIMEOUT
    begin = time.monotonic()
    try:
        running = broker.start().running
        assert running
        print(f"  ottla --seed: {time.monotonic() - begin:.2f} s, peak memory {peak_mib(running.pid):.0f} MiB")
        same(Client(broker.bootstrap).watermarks(topic), Client(bootstrap).watermarks(topic))
        assert sum(path.stat().st_size for path in home.glob(f"data/{topic}-*/*.log")) >= size
    except AssertionError as error:
        error.add_note(broker.log()[-2000:])
        raise
    finally:
        broker.kill()


def kafka_tool(line: str) -> str:
    # The heap size and the collector are those of Kafka's scripts.
    java = ["java", "-Xmx512M", "-XX:+UseG1GC", "-cp", cache.classpath()]
    return cache.command([*java, *f"org.apache.kafka.tools.{line}".split()], timeout=TIMEOUT.seconds)


def consume(source: str, count: int) -> tuple[float, float]:
    """Returns the seconds that the process took, and those that it spent fetching."""
    begin = time.monotonic()
    output = kafka_tool(f"ConsumerPerformance {source} --num-records {count}")
    seconds = time.monotonic() - begin
    names, values = (line.split(", ") for line in re.findall(r"(?m)^(?:start\.time|\d{4}-[-\d :]+), .*", output))
    result = dict(zip(names, values, strict=True))
    same(int(result["data.consumed.in.nMsg"]), count)
    return seconds, int(result["fetch.time.ms"]) / 1000


def copy(source: str, directory: Path) -> tuple[float, float]:
    """Returns the seconds that a copy took, and its peak memory in MiB."""
    shutil.rmtree(directory, ignore_errors=True)
    return timed(f"copy {source} --to {directory}", directory.with_suffix(".log"))


def timed(line: str, log: Path) -> tuple[float, float]:
    """Returns the seconds that a command of `ottla` took, and its peak memory in MiB."""
    command, peak, begin = [str(nodes.ottla_binary()), *line.split()], 0.0, time.monotonic()
    with log.open("wb") as output, subprocess.Popen(command, env={}, stdout=output, stderr=output) as process:

        def has_exited() -> bool:
            # The peak is sampled, because the one that wait4 returns includes this interpreter's memory.
            nonlocal peak
            peak = peak_mib(process.pid) or peak
            return process.poll() is not None

        try:
            TIMEOUT.until("the end of the command", has_exited)
        finally:
            process.kill()
    assert process.returncode == 0, log.read_text()
    return time.monotonic() - begin, peak


def peak_mib(pid: int) -> float:
    """Returns the peak resident memory so far, or 0 for a child that has exited."""
    found = re.search(r"VmHWM:\s+(\d+)", Path(f"/proc/{pid}/status").read_text())
    return int(found[1]) / 1024 if found else 0
