"""What a test does first with a broker: create a topic, produce a record, consume it in a new group.

Each client library has a program that stays up, so that its own start gives a broker no time. For each address on its standard input
it makes new clients. It prints `record VALUE` for what it consumes (it has produced the address), any error, and `idle` when its
clients are closed. Its name is its `client.id`.
"""

import contextlib
import queue
import subprocess
import threading
from collections.abc import Iterator, Sequence
from pathlib import Path

from . import cache, clients, jdk

PATIENCE_SECONDS = 180
# bench_start.py times the Java client, and `jdk.FLAGS` would delay its warm-up.
TIMED_JVM = ["-Xmx256m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-XX:-UsePerfData"]
Command = Sequence[str | Path]


class Program:
    """A process that is talked to in lines."""

    def __init__(self, process: subprocess.Popen[str]) -> None:
        self.process = process
        self.lines: queue.Queue[str | None] = queue.Queue()
        threading.Thread(target=self.listen, daemon=True).start()

    def listen(self) -> None:
        assert self.process.stdout
        with self.process.stdout as lines:
            for line in lines:
                self.lines.put(line.rstrip("\n"))
        self.lines.put(None)

    def tell(self, line: str) -> None:
        print(line, file=self.process.stdin, flush=True)

    def line(self, seconds: float = PATIENCE_SECONDS) -> str:
        with contextlib.suppress(queue.Empty):
            if (line := self.lines.get(timeout=seconds)) is not None:
                return line
        raise RuntimeError(f"no more output (exit code {self.process.poll()}) of …{str(self.process.args)[-200:]}")

    def until_idle(self) -> list[str]:
        return list(iter(self.line, "idle"))


@contextlib.contextmanager
def running(command: Command, env: dict[str, str] | None = None) -> Iterator[Program]:
    process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, env=env)
    try:
        yield Program(process)
    finally:
        process.kill()
        process.wait()


def java(source: Path, flags: Sequence[str] = jdk.FLAGS) -> Command:
    return [*jdk.with_kafka(cache.java_classes(source.stem, [source]), flags=flags), source.stem]


COMMANDS = {
    "java": lambda: java(clients.CLIENTS / "java" / "FirstUse.java", TIMED_JVM),
    "librdkafka": lambda: [clients.python("librdkafka")[0], clients.CLIENTS / "librdkafka" / "first_use.py"],
    "franz-go": lambda: clients.go("franz-go", "first-use"),
}


@contextlib.contextmanager
def programs(*names: str) -> Iterator[dict[str, Program]]:
    with contextlib.ExitStack() as stack:
        started = {name: stack.enter_context(running(COMMANDS[name]())) for name in names}
        for program in started.values():
            program.until_idle()
        yield started


def failures(users: dict[str, Program], bootstrap: str) -> list[str]:
    """All use a broker at the same time. What those said who did not just get their record."""
    for program in users.values():
        program.tell(bootstrap)
    said = {name: program.until_idle() for name, program in users.items()}
    return [f"{name} said {lines}" for name, lines in said.items() if lines != [f"record {bootstrap}"]]
