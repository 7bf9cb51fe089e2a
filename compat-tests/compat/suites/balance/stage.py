"""The fixture of the suite: a cluster, the console tools that inspect it, and runs of `ottla balance`."""

import itertools
import re
import subprocess
from collections import Counter
from collections.abc import Callable, Iterable
from dataclasses import dataclass

from compat import nodes
from compat.harness import TIMEOUT_SECONDS, CheckedCluster, Settings
from compat.runner import Case
from compat.support.client_process import ClientProcess
from compat.waiting import Timeout

INCOMPLETE, TAKEN_OVER = 3, 4
# A machine stall must not fence a broker, because that would change the plan.
NO_FENCING = {"broker.session.timeout.ms": "120000"}
# This timeout fences a killed broker soon, but tolerates a stall of ten seconds.
QUICK_FENCING = {"broker.session.timeout.ms": "15000"}
# However low the throttle, a follower still completes a fetch about every 11 s. Small fetches make the copy of a `bulk`
# partition take ten minutes, so it is still running when a case interrupts it.
SMALL_FETCHES = {"replica.fetch.max.bytes": "16384", "log.cleaner.backoff.ms": "500"}
BULK = "--num-records 6000 --record-size 1000 --throughput -1"
PARTITION = r"Topic: (\S+)\s+Partition: (\d+)\s+Leader: (\S+)\s+Replicas: (\S+)\s+Isr: ([\d,]*)"


@dataclass(frozen=True)
class Partition:
    leader: str
    replicas: list[str]
    isr: list[str]


class BalanceCluster(CheckedCluster):
    # Most polls start a tool, so long waits poll rarely.
    timeout = Timeout(TIMEOUT_SECONDS, 2)

    def __init__(self, case: Case, count: int, settings: Settings, controllers: int = 0) -> None:
        super().__init__(
            case, [case.target] * count, [case.target] * controllers, {**nodes.CLUSTER_SETTINGS, **settings}
        )
        self.runs = itertools.count()
        self.marks = itertools.count(1_000_000)

    def command(self, name: str, words: Iterable[str]) -> list[str]:
        addresses = ",".join(str(node.bootstrap) for node in self.running())
        # Disable the disk usage limit, because the test machine's disk may be nearly full.
        room = ["--max-disk-percent", "100"] if name == "balance" else []
        return [str(nodes.ottla_binary()), name, "--bootstrap-server", addresses, *room, *words]

    def attempt(self, line: str) -> subprocess.CompletedProcess[str]:
        name, *words = line.split()
        command = self.command(name, words)
        return subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)

    def tool(self, line: str) -> str:
        """Repeats the tool until it succeeds."""
        attempts: list[subprocess.CompletedProcess[str]] = []

        def succeeds() -> bool:
            attempts.append(self.attempt(line))
            return attempts[-1].returncode == 0

        self.wait(line, succeeds, lambda: attempts[-1])
        return attempts[-1].stdout

    def begin(self, *words: str) -> ClientProcess:
        log = self.directory / f"balance-{next(self.runs)}.out"
        return self.stack.enter_context(ClientProcess(self.command("balance", words), log))

    def expect_exit(self, what: str, run: ClientProcess, code: int, *said: str) -> None:
        self.wait(f"{what} does not end", lambda: run.process.poll() is not None, run.output)
        is_good = run.process.returncode == code and all(part in run.output() for part in said)
        self.case.check(what, is_good, f"exit code {run.process.returncode}\n{run.output()}")

    def balance(self, what: str, words: str, code: int, *said: str) -> None:
        self.expect_exit(what, self.begin(*words.split()), code, *said)

    def expect_output(self, what: str, words: str, code: int, said: str) -> None:
        """Retries a read-only run until its output matches, because brokers may not have the latest metadata yet."""
        attempts: list[subprocess.CompletedProcess[str]] = []

        def is_said() -> bool:
            attempts.append(done := self.attempt(f"balance {words}"))
            return done.returncode == code and said in done.stdout + done.stderr

        self.case.check(what, self.timeout.eventually(is_said), attempts[-1])
        if plan := re.search(r"(?m)^Plan: .*", attempts[-1].stdout):
            print(f"  {what}. {plan[0]}", flush=True)

    def expect_equal(self, what: str, found: Callable[[], object], wanted: object) -> None:
        is_good = self.timeout.eventually(lambda: found() == wanted)
        self.case.check(what, is_good, "" if is_good else f"{found()} instead of {wanted}")

    def place(self, topic: str, lists: Iterable[Iterable[int]], options: str = "") -> None:
        assignment = ",".join(":".join(map(str, replicas)) for replicas in lists)
        self.tool(f"kafka-topics --create --if-not-exists --topic {topic} --replica-assignment {assignment} {options}")
        self.wait(f"the topic {topic}", lambda: (topic, "0") in self.partitions())

    def partitions(self) -> dict[tuple[str, str], Partition]:
        found = re.findall(PARTITION, self.tool("kafka-topics --describe"))
        return {
            (topic, index): Partition(leader, replicas.split(","), isr.split(","))
            for topic, index, leader, replicas, isr in found
        }

    def replicas(self) -> list[int]:
        counts = Counter(id for it in self.partitions().values() for id in it.replicas)
        return [counts[str(node.id)] for node in self.brokers]

    def leaders(self) -> list[int]:
        counts = Counter(it.leader for it in self.partitions().values())
        return [counts[str(node.id)] for node in self.brokers]

    def wait_until_in_sync(self) -> None:
        self.wait("all in sync", lambda: all(set(it.isr) == set(it.replicas) for it in self.partitions().values()))

    def moving(self) -> list[str]:
        return re.findall(r"(?m)^(\S+): replicas: ", self.tool("kafka-reassign-partitions --list"))

    def throttles(self) -> set[tuple[str, str, str]]:
        """Returns each throttle rate and throttled replica list that is set, with its broker or topic."""
        each = (f"brokers --entity-name {node.id}" for node in self.running())
        found, owner = set(), ""
        for entity in ("topics", "brokers --entity-default", *each):
            for line in self.tool(f"kafka-configs --describe --entity-type {entity}").splitlines():
                if head := re.match(r"\w+ configs for (.*) are:", line):
                    owner = head[1]
                elif entry := re.match(r"\s+(\w+)\.replication\.throttled\.\w+=(\S*) ", line):
                    found.add((owner, entry[1], entry[2]))
        return found

    def configure(self, entity: str, setting: str) -> None:
        self.tool(f"kafka-configs --alter --entity-type {entity} --add-config {setting}")

    def catch_up(self) -> None:
        """Waits until all brokers have current metadata, by changing a harmless setting and polling each for it."""
        mark = f"max.connections.per.ip={next(self.marks)}"
        self.configure("brokers --entity-default", mark)
        lines = [f"kafka-configs --describe --all --entity-type brokers --entity-name {it.id}" for it in self.running()]

        def all_show_it() -> bool:
            lines[:] = itertools.dropwhile(lambda line: mark in self.tool(line), lines)
            return not lines

        self.wait(f"all brokers show {mark}", all_show_it)


def on_three(count: int, first: int = 0) -> list[list[int]]:
    """Returns replica lists for `count` partitions, rotating over brokers 1 to 3."""
    return [[1 + (first + index + step) % 3 for step in range(3)] for index in range(count)]
