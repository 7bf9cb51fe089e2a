"""Figures: from the start of a container's process to the first record that a new group reads, beside Apache Kafka.

Both get the same image, configuration and native tools, and a data directory on the disk. For Kafka the machine's JDK and Kafka's jars
are mounted, and stand behind the names `kafka-storage` and `kafka-server-start`. The clock is read inside (startup.sh).
"""

import shlex
import shutil
import statistics
import tempfile
import time
from pathlib import Path

from .. import cache, nodes
from . import engine

STEPS = ["engine", "serves", "first record"]


def main(runs: int) -> int:
    print("Milliseconds. engine: from `podman run` to the container's process. serves, first record: from that process on.")
    # One run of Kafka takes as long as ten of Ottla, with the engine.
    for name, options, count in (("Ottla", [], runs), ("Apache Kafka", kafka_mounts(), max(runs // 10, 1))):
        print(f"\n{name:<14}" + "".join(f"{step:>14}" for step in STEPS))
        rows = []
        for number in range(1, count + 1):
            rows.append(measure(options))
            print_row(str(number), rows[-1])
        columns = [sorted(column) for column in zip(*rows)]
        print_row("least", [column[0] for column in columns])
        print_row("median", [statistics.median(column) for column in columns])
        print_row("most", [column[-1] for column in columns])
    return 0


def print_row(title: str, seconds: list[float]) -> None:
    print(f"{title:<14}" + "".join(f"{value * 1000:>14.1f}" for value in seconds), flush=True)


def measure(options: list[str]) -> list[float]:
    script = Path(__file__).with_suffix(".sh").read_text()
    with tempfile.TemporaryDirectory(dir=Path.cwd()) as data:
        Path(data).chmod(0o777)
        asked = time.time()
        times = engine.podman("run", "--rm", "--no-healthcheck", "-p", "9092:9092", "-v", f"{data}:/tmp/kraft-combined-logs", *options,
                              "--env=KAFKA_GROUP_INITIAL_REBALANCE_DELAY_MS=0", engine.IMAGE, "bash", "-c", script)
    began, served, read = map(float, times.split())
    return [began - asked, served - began, read - began]


def kafka_mounts() -> list[str]:
    java = Path(shutil.which("java") or "java").resolve()
    scripts = Path("kafka-scripts").absolute()
    scripts.mkdir()
    for name, words in (("kafka-storage", ["-Xmx256M", "kafka.tools.StorageTool"]),
                        ("kafka-server-start", [*nodes.START_SCRIPT_FLAGS, "kafka.Kafka"])):
        command = [str(java), "-Dorg.slf4j.simpleLogger.defaultLogLevel=info", "-cp", "/opt/kafka/libs/*", *words]
        (scripts / name).write_text(f'#!/bin/bash\nexec {shlex.join(command)} "$@"\n')
        (scripts / name).chmod(0o755)
    # The JDK, what Debian keeps of it in /etc, and the C library.
    same = [java.parents[1], *Path("/etc").glob("java*"), *Path("/").glob("lib*"), *Path("/usr/lib").glob("*-linux-gnu")]
    mounts = {scripts: "/usr/local/bin", cache.kafka_jars()[0].parent: "/opt/kafka/libs", **{path: str(path) for path in same}}
    return [f"--volume={source}:{target}:ro" for source, target in mounts.items()]
