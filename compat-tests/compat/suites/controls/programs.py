"""Runs one process per client library, which holds the clients of all cases and runs their steps concurrently.

A step is a line of JSON with `id`, `step`, `client` and its arguments. The response has that `id`, and `result` or
`error`. An error begins with its name and a colon. The client classes below define the available steps.
"""

import contextlib
import itertools
import json
import subprocess
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import Future
from typing import Any, NamedTuple

from compat import clients, first_use
from compat.waiting import Timeout

# This timeout only guards against hangs. Every timeout that a case triggers by advancing the clock is longer.
TIMEOUT_SECONDS = 60
DEADLINE = Timeout(TIMEOUT_SECONDS, 0.01)
until = DEADLINE.until
COMMANDS: dict[str, Callable[[], first_use.Command]] = {
    "java": lambda: first_use.java(clients.CLIENTS / "java" / "Controlled.java"),
    "librdkafka": lambda: [clients.python("librdkafka")[0], clients.CLIENTS / "librdkafka" / "controlled.py"],
    "franz-go": lambda: clients.go("franz-go", "controlled"),
}


class Refused(Exception):
    """The client library returned an error for a step."""


class Program:
    def __init__(self, library: str, process: subprocess.Popen[str]) -> None:
        self.library, self.process = library, process
        self.numbers = itertools.count()
        self.pending: dict[int, Future[Any]] = {}
        self.input = threading.Lock()
        threading.Thread(target=self.listen, daemon=True).start()

    def listen(self) -> None:
        assert self.process.stdout
        for answer in map(json.loads, self.process.stdout):
            future = self.pending.pop(answer["id"])
            if "error" in answer:
                future.set_exception(Refused(answer["error"]))
            else:
                future.set_result(answer["result"])
        for future in list(self.pending.values()):
            future.set_exception(RuntimeError(f"the process of {self.library} has ended"))

    def begin(self, **step: object) -> Future[Any]:
        with self.input:
            number = next(self.numbers)
            future = self.pending[number] = Future()
            print(json.dumps({"id": number, **step}), file=self.process.stdin, flush=True)
        return future


@contextlib.contextmanager
def running(library: str, commands: dict[str, Callable[[], first_use.Command]] = COMMANDS) -> Iterator[Program]:
    # Use a separate session: Linux divides CPU time between sessions, and each node of a cluster has its own.
    process = subprocess.Popen(
        commands[library](), stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, start_new_session=True
    )
    try:
        yield Program(library, process)
    finally:
        process.kill()
        process.wait()


def name_of(error: object) -> str:
    return str(error).partition(":")[0]


class Client:
    def __init__(self, program: Program, kind: str, **settings: object) -> None:
        self.program, self.name, self.is_open = program, f"{kind}-{next(program.numbers)}", True
        self.ask(kind, **settings)

    def begin(self, step: str, **arguments: object) -> Future[Any]:
        return self.program.begin(step=step, client=self.name, **arguments)

    def ask(self, step: str, **arguments: object) -> Any:
        return self.begin(step, **arguments).result(TIMEOUT_SECONDS + 5)

    def refusal(self, step: str, **arguments: object) -> str | None:
        """Runs a step, and returns the name of its error, or None if it succeeds."""
        try:
            self.ask(step, **arguments)
        except Refused as error:
            return name_of(error)
        return None

    def close(self, wait_ms: int = TIMEOUT_SECONDS * 1000) -> Future[Any]:
        self.is_open = False
        return self.begin("close", wait_ms=wait_ms)


class Admin(Client):
    def topics(self) -> list[str]:
        return sorted(self.ask("topics"))

    def offset(self, which: str, topic: str, partition: int = 0) -> int:
        """Returns the log start, last stable or end offset. `which` is `start`, `stable` or `end`."""
        return int(self.ask("offset", which=which, topic=topic, partition=partition))

    def committed(self, group: str, topic: str, partition: int = 0) -> int | None:
        offset: int | None = self.ask("committed", group=group, topic=topic, partition=partition)
        return offset


def record(
    topic: str, value: str | None, partition: int = 0, key: str | None = None, timestamp: int | None = None
) -> dict[str, object]:
    return {"topic": topic, "partition": partition, "key": key, "value": value, "timestamp": timestamp}


class Producer(Client):
    """A producer. It also supports the steps begin, commit and abort."""

    def send(self, *records: dict[str, object]) -> list[int | str | None]:
        """Returns the offset or the error name of each record."""
        return [name_of(each) if isinstance(each, str) else each for each in self.ask("send", records=records)]

    def write(self, topic: str, *values: str) -> list[int | str | None]:
        return self.send(*(record(topic, value) for value in values))


class Record(NamedTuple):
    partition: int
    offset: int
    key: str | None
    value: str | None
    timestamp: int
    deliveries: int


class Consumer(Client):
    """A consumer that stores polled records and events, such as `revoked 0`. It also supports the step commit."""

    def __init__(self, program: Program, kind: str, **settings: object) -> None:
        super().__init__(program, kind, **settings)
        self.records: list[Record] = []
        self.events: list[str] = []
        self.errors: list[str] = []

    def poll(self) -> None:
        try:
            polled = self.ask("poll")
        except Refused as error:
            polled = {"records": [], "events": [], "errors": [error]}
        self.records += [Record(*fields) for fields in polled["records"]]
        self.events += polled["events"]
        self.errors += map(name_of, polled.get("errors", []))

    def poll_until(self, holds: Callable[[], object]) -> None:
        def polled() -> object:
            if not holds():
                self.poll()
            return holds()

        until(
            "the consumer has only",
            polled,
            lambda: f"records {self.records}, events {self.events}, errors {set(self.errors)}",
        )

    def read_to(self, value: str) -> list[Record]:
        """Waits for a record with this value, and returns the unread records."""
        self.poll_until(lambda: any(each.value == value for each in self.records))
        records, self.records = self.records, []
        return records

    def values_to(self, value: str) -> list[str | None]:
        return [each.value for each in self.read_to(value)]

    def events_to(self, *wanted: str) -> list[str]:
        """Waits for these events, and returns the unread events."""
        self.poll_until(lambda: set(wanted) <= set(self.events))
        events, self.events = self.events, []
        return events
