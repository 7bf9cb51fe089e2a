"""Measures the CPU time and the memory that a node needs to load a seed. $OTTLA_BIN selects the binary.

Records have 190 random hexadecimal digits and 7 headers, and each file has 10,000 of them. In a copy, the partitions
follow each other and keep their offsets. Otherwise the records have no partition, and the node must sort them.
Memory is resident memory without mapped files, such as the binary.
"""

import json
import random
import re
import time
from dataclasses import dataclass
from pathlib import Path

from compat import nodes
from compat.harness import Process, same
from compat.runner import Case
from compat.waiting import Timeout

RECORDS_PER_FILE = 10_000
IDLE_SECONDS = 10


@dataclass(frozen=True)
class Shape:
    records: int
    partitions: int
    is_copy: bool
    value_bytes: int = 190


@dataclass(frozen=True)
class Usage:
    cpu_seconds: float
    peak_mib: float
    remaining_mib: float


def show(shape: Shape, case: Case) -> None:
    usage = measure(Process(case.directory(), [], {}), shape, IDLE_SECONDS)
    print(
        f"{shape.records:,} records in {shape.partitions:,} partitions, {case.name}: "
        f"{usage.cpu_seconds:.1f} s of CPU time, "
        f"{usage.peak_mib:.0f} MiB at the peak, {usage.remaining_mib:.0f} MiB after {IDLE_SECONDS} s",
        flush=True,
    )


def measure(broker: Process, shape: Shape, idle_seconds: float) -> Usage:
    """Starts `broker` with a new seed, checks the number of its records, and kills it."""
    write_seed(broker.home, shape)
    broker.words += ["--port=0", "--ephemeral", "--seed=seed.yaml"]
    broker.timeout = Timeout(1800, 0.05)
    try:
        running = broker.start().running
        assert running
        cpu_seconds = nodes.cpu_seconds(running.pid)
        time.sleep(idle_seconds)
        status = Path(f"/proc/{running.pid}/status").read_text()
        ends = broker.tool("kafka-get-offsets --topic t").split()
        same(sum(int(line.rpartition(":")[2]) for line in ends), shape.records)
    except AssertionError as error:
        error.add_note(broker.log()[-2000:])
        raise
    finally:
        broker.kill()
    mib = {name: int(kib) / 1024 for name, kib in re.findall(r"(\w+):\s+(\d+) kB", status)}
    return Usage(cpu_seconds, mib["VmHWM"] - mib["RssFile"], mib["RssAnon"])


def write_seed(home: Path, shape: Shape) -> None:
    generator = random.Random(1)
    headers = json.dumps([{"key": f"header-{it}", "value": "v" * 20} for it in range(7)], separators=(",", ":"))
    per_partition = -(-shape.records // shape.partitions)

    def line(number: int) -> str:
        partition, offset = divmod(number, per_partition)
        position = f'"partition":{partition},"offset":{offset},' if shape.is_copy else ""
        return f'{{{position}"value":"{generator.randbytes(shape.value_bytes // 2).hex()}","headers":{headers}}}\n'

    files = {f"{first}.jsonl": first for first in range(0, shape.records, RECORDS_PER_FILE)}
    for name, first in files.items():
        (home / name).write_text("".join(map(line, range(first, min(first + RECORDS_PER_FILE, shape.records)))))
    topic = {"name": "t", "partitions": shape.partitions, "keep_offsets": shape.is_copy, "records_file": list(files)}
    (home / "seed.yaml").write_text(json.dumps({"topics": [topic]}))
