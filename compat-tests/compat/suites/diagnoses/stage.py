"""The drivers and brokers of the suite `diagnoses`.

A driver (compat-tests/diagnoses) is a process that holds named clients of one library. It reads one step per line, and
prints `ok WORDS…` or `error TEXT`. A client's name is also its client id.

    producer NAME SETTING=VALUE…
    send NAME TOPIC COUNT BYTES           writes the keys key-0, key-1, …, and waits for the acknowledgements
    begin NAME, commit NAME               of a transaction
    consumer NAME TOPIC SETTING=VALUE…    a group member that polls in the background
    state NAME                            the number of its partitions, then PARTITION:OFFSET of each record it has got
    close NAME
    clear                                 closes all clients at once. Only Java has it, whose process serves many cases

Settings use the Java client's names. The drivers add two: `timeout.ms` is the time after which a send fails, and
`on.record` makes a consumer `seek` back to each record, or `stall` for twice as long as its group allows.
"""

import base64
import contextlib
import functools
import json
import os
import queue
import re
import subprocess
import tempfile
from collections.abc import Callable, Collection, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from compat import cache, clients, first_use, harness, nodes
from compat.transactions import programs
from compat.waiting import Timeout

DRIVERS = cache.COMPAT / "diagnoses"
DEADLINE = Timeout(40, 0.2)
TOPIC, GROUP = "orders", "billing"
SETTINGS = {
    # Members of consumer groups learn of a change with their next heartbeat, whose interval the broker sets.
    "group.consumer.heartbeat.interval.ms": "200",
    "group.consumer.min.heartbeat.interval.ms": "200",
    # Fifty partitions each would take most of a case's CPU time.
    "offsets.topic.num.partitions": "1",
    "transaction.state.log.num.partitions": "1",
}
# The command of `ottla run`. It prints the addresses, and exits with the code that it reads.
HOLDER = ["sh", "-c", 'echo "$KAFKA_BOOTSTRAP_SERVERS $OTTLA_ADMIN_URL"; read -r code; exit "${code:-1}"']
Settings = dict[str, str]
Diagnosis = dict[str, Any]


def franz_go() -> first_use.Command:
    """Builds the Go driver in the Go module of the other suites, which pins franz-go, and returns its command."""
    module, source = clients.CLIENTS / "franz-go", DRIVERS / "driver.go"

    def build(folder: Path) -> None:
        env = os.environ | cache.GO_VARIABLES
        cache.command(["go", "build", "-o", folder / "driver", source], tries=3, cwd=module, env=env)

    return [cache.ensure("diagnoses-franz-go", [module / "go.mod", module / "go.sum", source], build) / "driver"]


LIBRARIES: dict[str, Callable[[], first_use.Command]] = {
    "java": lambda: first_use.java(DRIVERS / "Driver.java"),
    "librdkafka": lambda: [clients.python("librdkafka")[0], DRIVERS / "driver.py"],
    "franz-go": franz_go,
    "kafkajs": lambda: [*clients.node_js("kafkajs")[:-1], DRIVERS / "driver.js"],
}


class Drivers:
    """Starts drivers, and keeps JVMs for later cases: their startup costs more CPU time than a case."""

    def __init__(self, log: Path) -> None:
        self.log = log.open("w", buffering=1)
        self.command = functools.cache(lambda library: LIBRARIES[library]())
        self.idle_jvms: queue.SimpleQueue[programs.Client] = queue.SimpleQueue()

    @contextlib.contextmanager
    def borrowed(self, library: str) -> Iterator[programs.Client]:
        driver, is_kept = None, False
        if library == "java":
            with contextlib.suppress(queue.Empty):
                driver = self.idle_jvms.get_nowait()
        driver = driver or programs.Client(library, self.command(library), self.log)
        try:
            yield driver
            if library == "java" and driver.process.poll() is None:
                driver.ask("clear", seconds=DEADLINE.seconds)
                self.idle_jvms.put(driver)
                is_kept = True
        finally:
            if not is_kept:
                driver.kill()

    def close(self) -> None:
        while not self.idle_jvms.empty():
            self.idle_jvms.get().kill()
        self.log.close()


def built_drivers(libraries: Collection[str]) -> contextlib.closing[Drivers]:
    """Builds the drivers first, so that no compiler runs while a case waits for a diagnosis."""
    drivers = Drivers(Path(tempfile.gettempdir()) / "drivers.log")
    for library in libraries:
        drivers.command(library)
    return contextlib.closing(drivers)


@dataclass
class App:
    """The client application of one case, which runs in a driver process."""

    driver: programs.Client
    bootstrap: str
    protocol: str

    def step(self, *words: object, settings: Settings | None = None) -> list[str]:
        pairs = [f"{key}={value}" for key, value in (settings or {}).items()]
        return self.driver.ask(*words, *pairs, seconds=2 * DEADLINE.seconds)

    def producer(self, name: str, settings: Settings | None = None) -> None:
        usual = {"bootstrap.servers": self.bootstrap, "timeout.ms": str(DEADLINE.seconds * 1000)}
        self.step("producer", name, settings=usual | (settings or {}))

    def send(self, name: str, count: int = 1, topic: str = TOPIC, size: int = 10) -> None:
        self.step("send", name, topic, count, size)

    def failed_send(self, name: str, size: int = 10) -> str:
        """The error of a send that must fail."""
        try:
            self.send(name, size=size)
        except programs.Refused as error:
            return str(error)
        raise AssertionError("the record was acknowledged")

    def write(self, count: int, settings: Settings | None = None, topic: str = TOPIC, name: str = "shop") -> None:
        self.producer(name, settings)
        self.send(name, count, topic)
        self.close(name)

    def consumer(self, name: str, settings: Settings | None = None, topic: str = TOPIC) -> None:
        usual = {"bootstrap.servers": self.bootstrap, "group.id": GROUP, "group.protocol": self.protocol}
        usual["auto.offset.reset"] = "earliest"
        if self.protocol == "classic":
            usual["heartbeat.interval.ms"] = "200"
        self.step("consumer", name, topic, settings=usual | (settings or {}))

    def partitions(self, name: str) -> int:
        return int(self.step("state", name)[0])

    def records(self, name: str) -> list[str]:
        return self.step("state", name)[1:]

    def wait_for_records(self, name: str, count: int) -> None:
        DEADLINE.until(f"{name} gets {count} records", lambda: len(self.records(name)) >= count)

    def close(self, name: str) -> None:
        self.step("close", name)


class DiagnosedBroker:
    """The broker and the applications of one case. `library` makes the mistake, in the group protocol `protocol`."""

    node: harness.Process
    bootstrap: str
    admin_url: str

    def __init__(self, library: str, protocol: str, home: Path, drivers: Drivers, stack: contextlib.ExitStack) -> None:
        self.library, self.protocol, self.home, self.drivers, self.stack = library, protocol, home, drivers, stack
        self.headers: dict[str, str] = {}

    def start(self, partitions: int = 1, settings: Settings | None = None) -> None:
        """Starts an ephemeral node with the topic `orders`."""
        words = ["--ephemeral", "--diagnoses", "--admin-listener=0", f"--admin-file={self.home / 'admin'}"]
        words += [] if "listeners" in (settings or {}) else ["--port=0"]
        self.node = harness.Process(self.home, [*words, *declared(f"{TOPIC}:{partitions}", settings)], {})
        self.stack.callback(self.node.kill)
        self.node.start()
        self.bootstrap, self.admin_url = self.node.bootstrap, self.node.file("admin")
        self.startup_lines = len(self.node.log().splitlines())

    def start_run(self, topic: str, *options: str) -> None:
        """Starts `ottla run`, whose command lasts until `end_run`."""
        self.run = subprocess.Popen(
            [nodes.ottla_binary(), "run", *options, *declared(topic), "--", *HOLDER],
            env={"PATH": os.environ["PATH"], "TMPDIR": str(self.home), "XDG_STATE_HOME": str(self.home)},
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            text=True,
        )
        self.stack.callback(lambda: self.run.returncode is None and self.end_run(1))
        assert self.run.stdout
        self.bootstrap, _, self.admin_url = self.run.stdout.readline().strip().partition(" ")
        assert self.bootstrap, self.end_run(1)

    def end_run(self, code: int) -> tuple[int, str]:
        """Lets the command exit with this code. Returns the exit code and the standard error of `ottla run`."""
        try:
            _, errors = self.run.communicate(f"{code}\n", timeout=harness.TIMEOUT_SECONDS)
        finally:
            self.run.kill()
        return self.run.returncode, errors

    def app(self, library: str | None = None) -> App:
        """Starts a driver process. It stops before the broker, whose port the next case may reuse."""
        driver = self.stack.enter_context(self.drivers.borrowed(library or self.library))
        return App(driver, self.bootstrap, self.protocol)

    def login(self, user: str, password: str) -> None:
        self.headers["Authorization"] = "Basic " + base64.b64encode(f"{user}:{password}".encode()).decode()

    def http(self, path: str, body: object = None) -> str:
        return harness.http_text(self.admin_url + path, body, self.headers)

    def diagnoses(self) -> list[Diagnosis]:
        response = json.loads(self.http("/diagnoses"))
        assert (response["more"], response["unreached"]) == (0, []), response
        return list(response["diagnoses"])

    def expect(
        self,
        id: str,
        *facts: str,
        also: Collection[str] = (),
        meanwhile: Callable[[], object] = str,
        **subject: str,
    ) -> None:
        """Waits for a diagnosis, and calls `meanwhile` before each poll.

        Its evidence must match each pattern in `facts`. `subject` gives a name that must be among its `topics`,
        `groups` or `transactional_ids`. The only other diagnoses allowed are those in `also`.
        """

        def listed() -> list[Diagnosis] | None:
            meanwhile()
            diagnoses = self.diagnoses()
            return diagnoses if any(each["id"] == id for each in diagnoses) else None

        diagnoses = DEADLINE.until(f"{id} is not among", listed, lambda: [each["text"] for each in self.diagnoses()])
        others = [each["text"] for each in diagnoses if each["id"] not in (id, *also)]
        assert not others, f"wrong advice: {others}"
        found = next(each for each in diagnoses if each["id"] == id)
        for kind, name in subject.items():
            assert name in found["subject"][kind], f"{name} is not among the {kind} of {found}"
        for fact in facts:
            assert re.search(fact, found["evidence"]), f"{fact} is not in the evidence of {found}"
        assert found["advice"] and found["text"] == f"{id}: {found['evidence']} {found['advice']}", found

    def expect_one_log_line(self, cause: str) -> None:
        """Checks that the cause is logged once despite the client's retries, and that no other line repeats."""

        def lines() -> list[str]:
            written = self.node.log().splitlines()[self.startup_lines :]
            # The audit log has the changes that have set the scene.
            return [line for line in written if not line.endswith("(kafka.audit.logger)")]

        def with_cause() -> list[str]:
            return [line for line in lines() if re.search(cause, line)]

        DEADLINE.until(f"no line of the log matches {cause}:", with_cause, lines)
        assert len(with_cause()) == 1, with_cause()
        without_numbers = [re.sub(r"\d+", "", line) for line in lines()]
        assert len(set(without_numbers)) == len(without_numbers), "\n".join(lines())


def declared(topic: str, settings: Settings | None = None) -> list[str]:
    return [f"--topic={topic}", *harness.overrides(SETTINGS | (settings or {}))]
