"""`ottla balance` on a cluster of Ottla or of Apache Kafka: the copies that it plans, faults, and permissions.

Each case has its own cluster. A broker may lag behind the controller, so cases poll for the state they expect.

The plans for 240 replicas must have 60, 0 and 60 copies. Under load, the command is interrupted, superseded and killed,
and brokers are killed. No acknowledged record may be lost, and only the user's own throttles may remain. The command
must name any missing permission.
"""

import contextlib
import itertools
import json
import re
import signal
import subprocess
from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from pathlib import Path

from . import cache, clients, nodes, summary
from .harness import IS_GATE, KAFKA, OTTLA, TIMEOUT_SECONDS, Case, CheckedCluster, Node, Settings, chosen, run_case
from .transactions import programs
from .waiting import Timeout, until

INCOMPLETE, TAKEN_OVER = 3, 4
# A machine stall must not fence a broker, because that would change the plan.
NO_FENCING = {"broker.session.timeout.ms": "120000"}
# This timeout fences a killed broker soon, but tolerates a stall of ten seconds.
QUICK_FENCING = {"broker.session.timeout.ms": "15000"}
# However low the throttle, a follower still completes a fetch about every 11 s. Small fetches make the copy of a `bulk`
# partition take ten minutes, so it is still running when a case interrupts it.
SMALL_FETCHES = {"replica.fetch.max.bytes": "16384", "log.cleaner.backoff.ms": "500"}
BULK = "--num-records 6000 --record-size 1000 --throughput -1"
SLOWLY = ["--execute", "--stall-timeout", "3600", "--max-moves-per-broker", "20"]
COMPACTION = "--config cleanup.policy=compact --config segment.ms=3000 --config min.cleanable.dirty.ratio=0.01"
PARTITION = r"Topic: (\S+)\s+Partition: (\d+)\s+Leader: (\S+)\s+Replicas: (\S+)\s+Isr: ([\d,]*)"


@dataclass(frozen=True)
class Partition:
    leader: str
    replicas: list[str]
    isr: list[str]


class Run:
    """An `ottla balance` process that runs in the background."""

    def __init__(self, command: list[str], output: Path) -> None:
        self.output = output
        with open(output, "wb") as file:
            self.process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=file, stderr=file)

    def text(self) -> str:
        return self.output.read_text()

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()


class BalanceCluster(CheckedCluster):
    # Most polls start a tool, so long waits poll rarely.
    timeout = Timeout(TIMEOUT_SECONDS, 2)

    def __init__(self, case: Case, count: int, settings: Settings, controllers: int = 0) -> None:
        super().__init__(
            case, [case.target] * count, [case.target] * controllers, {**nodes.CLUSTER_SETTINGS, **settings}
        )
        self.runs: list[Run] = []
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

    def begin(self, *words: str) -> Run:
        self.runs.append(Run(self.command("balance", words), self.directory / f"balance-{len(self.runs)}.out"))
        self.stack.callback(self.runs[-1].kill)
        return self.runs[-1]

    def expect_exit(self, what: str, run: Run, code: int, *said: str) -> None:
        self.wait(f"{what} does not end", lambda: run.process.poll() is not None, run.text)
        is_good = run.process.returncode == code and all(part in run.text() for part in said)
        self.case.check(what, is_good, f"exit code {run.process.returncode}\n{run.text()}")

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


def copies(case: Case) -> None:
    """Checks that balancing moves 60 of 240 replicas to a fourth broker, and that draining it moves them back."""
    with BalanceCluster(case, 4, NO_FENCING) as stage:
        for number in range(4):
            stage.place(f"topic-{number}", on_three(20, number))
        stage.configure("brokers --entity-default", "leader.replication.throttled.rate=987654321")
        users = {("brokers in the cluster", "leader", "987654321")}
        stage.expect_equal("the user's default rate is set", stage.throttles, users)
        stage.catch_up()
        before = stage.partitions()
        stage.expect_output("a new broker takes 60 copies", "", 0, "Plan: 60 copies")
        case.check("without --execute nothing changes", (stage.partitions(), stage.throttles()) == (before, users))
        stage.balance("--execute makes the copies", "--execute", 0, "60 of 60 moves done", "Done.")
        stage.expect_equal(
            "replicas and leaders are even", lambda: stage.replicas() + stage.leaders(), [60] * 4 + [20] * 4
        )
        stage.catch_up()
        stage.expect_equal("only the user's rate is left", stage.throttles, users)
        stage.expect_output(
            "a balanced cluster needs no copies", "", 0, "Plan: 0 copies (0 B) in 0 moves, 0 new leaders."
        )
        stage.expect_output(
            "a drain that cannot be complete says so", "--drain 3 --drain 4", INCOMPLETE, "cannot be drained"
        )
        stage.expect_output("a broker that does not exist is refused", "--drain 9 --execute", 1, "names no broker")
        plan = stage.directory / "plan.json"
        stage.expect_output(
            "a drain takes 60 copies", f"--drain 4 --reassignment-json-file {plan}", 0, "Plan: 60 copies"
        )
        words = ["--bootstrap-server", stage.bootstrap, "--execute", "--reassignment-json-file", str(plan)]
        java = stage.node(1).java("org.apache.kafka.tools.reassign.ReassignPartitionsCommand")
        cache.command(
            [*(java if case.target == KAFKA else [nodes.ottla_binary(), "kafka-reassign-partitions"]), *words]
        )
        stage.catch_up()
        stage.balance("someone else's moves are waited for", "--drain 4 --execute", 0, "Broker 4 has 0 replicas.")
        stage.expect_equal("the file drains the broker", stage.replicas, [80, 80, 80, 0])


def in_two_racks(case: Case, settings: Settings) -> BalanceCluster:
    """Brokers 1 and 2 share one rack, and brokers 3 and 4 the other."""
    stage = BalanceCluster(case, 4, settings)
    for node, rack in zip(stage.brokers, "aabb", strict=True):
        node.settings = {**node.settings, "broker.rack": rack}
    return stage


def placement(case: Case) -> None:
    """A new broker gets data. A drain moves nothing else, and reduces racks only if it is allowed to."""
    with in_two_racks(case, QUICK_FENCING) as stage:
        for topic in ("busy-a", "busy-b", "idle-a", "idle-b"):
            stage.place(topic, [[1, 3]])
        for topic in ("busy-a", "busy-b"):
            stage.tool(f"kafka-producer-perf-test --topic {topic} {BULK}")
        stage.catch_up()
        plan = stage.directory / "plan.json"
        stage.expect_output("two new brokers take 4 copies", f"--reassignment-json-file {plan}", 0, "Plan: 4 copies")
        moves = json.loads(plan.read_text())["partitions"]
        busy = Counter(id for it in moves if it["topic"].startswith("busy") for id in it["replicas"])
        case.check("each gets one of the two partitions with data", (busy[2], busy[4]) == (1, 1), moves)
        stage.expect_output("a drain copies only the broker's replicas", "--drain 3", 0, "Plan: 4 copies")
        stage.expect_output("--rebalance also balances the other rack", "--drain 3 --rebalance", 0, "Plan: 6 copies")

        stage.node(4).kill()
        stage.expect_output(
            "a drain that would lose a rack says so", "--drain 3", INCOMPLETE, "it would span fewer racks"
        )
        stage.catch_up()
        stage.balance("that drain is not executed", "--drain 3 --execute", INCOMPLETE, "fewer racks", "Not complete.")
        case.check("nothing has moved", stage.replicas() == [4, 0, 4, 0], stage.replicas())
        stage.balance(
            "--allow-fewer-racks allows that drain",
            "--drain 3 --execute --allow-fewer-racks",
            0,
            "Too few racks",
            "Done.",
        )
        stage.expect_equal("the broker is empty", stage.replicas, [4, 4, 0, 0])


def lost_target(case: Case) -> None:
    """The only other broker of a rack dies in the middle of a drain. The partition stays in both racks."""
    with in_two_racks(case, QUICK_FENCING | SMALL_FETCHES) as stage:
        stage.place("bulk", [[1, 3]])
        stage.tool(f"kafka-producer-perf-test --topic bulk {BULK}")
        stage.catch_up()
        run = stage.begin("--drain", "3", "--execute", "--throttle", "1024", "--stall-timeout", "20")
        stage.wait("a copy to broker 4", lambda: stage.replicas() == [1, 0, 1, 1], run.text)
        stage.node(4).kill()
        # A copy into the wrong rack would take an hour at this rate, so the case does not wait for its end.
        stage.wait("the next plan", lambda: run.process.poll() is not None or stage.replicas()[1] > 0, run.text)
        run.kill()
        stage.expect_exit("the drain stops", run, INCOMPLETE, "1 running move cancelled", "cannot be drained of bulk-0")
        stage.catch_up()
        case.check("the partition keeps its replicas", stage.replicas() == [1, 0, 1, 0], stage.replicas())
        case.check("no throttle is left", not stage.throttles(), stage.throttles())

        stage.start(stage.node(4))
        stage.expect_output("the drain is possible when the broker is back", "--drain 3", 0, "Plan: 1 copy")
        stage.catch_up()
        stage.balance("a second run completes it", "--drain 3 --execute --no-throttle", 0, "Done.")
        stage.expect_equal("the partition is in both racks", stage.replicas, [1, 0, 0, 1])


def faults(case: Case) -> None:
    """Under load, the command is interrupted, superseded and killed, and brokers are killed."""
    with BalanceCluster(case, 4, QUICK_FENCING | SMALL_FETCHES) as stage, contextlib.ExitStack() as stack:
        for topic, count, options in [
            ("bulk", 6, ""),
            ("doomed", 4, ""),
            ("plain", 3, ""),
            ("compacted", 3, COMPACTION),
        ]:
            stage.place(topic, on_three(count), options)
        stage.place("starred", on_three(4))
        # New partitions get as many replicas as partition 0 has, which is one more while it moves.
        stage.place("growing", [[1, 2]])
        for topic in ("bulk", "doomed"):
            stage.tool(f"kafka-producer-perf-test --topic {topic} {BULK}")
        stage.configure("brokers --entity-name 1", "leader.replication.throttled.rate=123456789")
        stage.configure("topics --entity-name bulk", "follower.replication.throttled.replicas=[0:1,0:4]")
        stage.configure("topics --entity-name starred", "follower.replication.throttled.replicas=*")
        users = {
            ("broker 1", "leader", "123456789"),
            ("topic bulk", "follower", "0:1,0:4"),
            ("topic starred", "follower", "*"),
        }
        stage.expect_equal("the user's throttles are set", stage.throttles, users)
        counter = stack.enter_context(counting(stage))

        interrupt(stage, counter, users, signal.SIGINT)
        interrupt(stage, counter, users, signal.SIGTERM)
        supersede_and_kill(stage, counter)
        # With this setting, the killed run's rate would throttle the copies even though they are no longer listed.
        stage.configure("topics --entity-name bulk", "leader.replication.throttled.replicas=*")
        users.add(("topic bulk", "leader", "*"))
        stage.catch_up()
        with full_load(stage, counter):
            stage.balance("a run after kill -9 finishes", "--execute --no-throttle", 0, "Taking over", "Done.")
        stage.expect_equal("it leaves only the user's throttles", stage.throttles, users)
        stage.expect_equal("replicas and leaders are even", lambda: is_even_or_balanced_again(stage), True)

        stage.wait_until_in_sync()
        with full_load(stage, counter):
            stage.node(4).kill()
        stage.balance("a killed broker is drained", "--drain 4 --execute", 0, "Broker 4 has 0 replicas.")
        stage.expect_equal("the killed broker has no replicas", lambda: stage.replicas()[3], 0)
        stage.start(stage.node(4))
        stage.expect_equal("the broker restarts without a leftover throttle", stage.throttles, users)

        verdict = json.loads(" ".join(counter.ask("judge", seconds=600)))
        for rule in ("every record is acknowledged, with its offset", "no record is lost, there twice or out of order"):
            case.check(rule, not verdict[rule], verdict[rule][:5])


@contextlib.contextmanager
def counting(stage: BalanceCluster) -> Iterator[programs.Client]:
    """Writes numbers to `plain` and `compacted`, with acks=all."""
    python = clients.python("librdkafka")[0]
    command = [python, cache.COMPAT / "live-move" / "counter.py", json.dumps({"bootstrap.servers": stage.bootstrap})]
    with open(stage.directory / "clients.log", "a", buffering=1) as log:
        counter = programs.Client("counter", command, log)
        try:
            with full_load(stage, counter):
                stage.wait("records are acknowledged", lambda: min(map(int, counter.ask("progress"))) > 20)
            stage.wait("the topic of offsets", lambda: ("__consumer_offsets", "0") in stage.partitions())
            yield counter
        finally:
            counter.kill()


@contextlib.contextmanager
def full_load(stage: BalanceCluster, counter: programs.Client) -> Iterator[None]:
    """Writes at the full rate during the block. Afterwards the gate writes slowly, to save CPU time."""

    def acknowledged() -> int:
        return sum(map(int, counter.ask("progress")))

    counter.ask("pause")
    before = acknowledged()
    stage.wait("the load speeds up", lambda: acknowledged() > before + 30)
    yield
    if IS_GATE:
        counter.ask("pause", 0.4)


def begin_slowly(stage: BalanceCluster, rate: int = 1024) -> Run:
    """Returns once the run has taken over the reassignment and a partition of `bulk` is being copied."""
    stage.catch_up()
    run = stage.begin(*SLOWLY, "--throttle", str(rate))
    stage.wait(
        "a copy of bulk",
        lambda: " running, " in run.text() and any(name.startswith("bulk-") for name in stage.moving()),
        run.text,
    )
    rates = {("brokers in the cluster", side, f"00{rate}") for side in ("leader", "follower")}
    stage.expect_equal("the rate is set", lambda: rates - stage.throttles(), set())
    return run


def interrupt(
    stage: BalanceCluster, counter: programs.Client, users: set[tuple[str, str, str]], sent: signal.Signals
) -> None:
    def bulk() -> dict[str, set[str]]:
        return {index: set(it.replicas) for (topic, index), it in stage.partitions().items() if topic == "bulk"}

    before = bulk()
    run = begin_slowly(stage)
    stage.catch_up()
    lists = [value for owner, side, value in stage.throttles() if (owner, side) == ("topic bulk", "follower")]
    is_new_only = lists and re.fullmatch(r"0:1,0:4(,00\d:004)+", lists[0])
    stage.case.check("only new replicas are added to the user's list", is_new_only, lists)
    with full_load(stage, counter):
        run.process.send_signal(sent)
        if sent == signal.SIGTERM:
            # Send the signal a second time, as the `timeout` command does.
            until("the signal arrives", lambda: "Stopping" in run.text(), run.text)
            run.process.send_signal(sent)
        stage.expect_exit(f"{sent.name} ends it", run, 128 + sent, "moves cancelled", "Interrupted.")
    stage.catch_up()
    stage.expect_equal("the interrupted run's moves are cancelled", lambda: (stage.moving(), bulk()), ([], before))
    stage.expect_equal("its throttles are gone", stage.throttles, users)


def supersede_and_kill(stage: BalanceCluster, counter: programs.Client) -> None:
    first = begin_slowly(stage)
    second = begin_slowly(stage, 2048)
    stage.expect_exit("the earlier of two runs gives way", first, TAKEN_OVER, "has taken over")
    stage.tool("kafka-topics --delete --if-exists --topic doomed")

    def has_grown() -> bool:
        # The tool fails if an earlier attempt succeeded but its response was lost.
        stage.attempt("kafka-topics --alter --topic growing --partitions 4")
        return ("growing", "3") in stage.partitions()

    stage.wait("more partitions", has_grown)
    target = stage.node(4)
    with full_load(stage, counter):
        target.kill()
    stage.wait(
        "the reason for a wait", lambda: "broker 4, which is to get a copy, is down" in second.text(), second.text
    )
    stage.start(target)
    controller = active_controller(stage)
    with full_load(stage, counter):
        controller.kill()
    stage.wait("another controller", lambda: active_controller(stage) is not controller)
    stage.start(controller)
    stage.case.check("the run survives node kills and a topic deletion", second.process.poll() is None, second.text())
    second.kill()
    stage.expect_equal(
        "after kill -9 its moves go on", lambda: any(name.startswith("bulk-") for name in stage.moving()), True
    )


def active_controller(stage: BalanceCluster) -> Node:
    def leader() -> re.Match[str] | None:
        return re.search(r"LeaderId:\s+(\d+)", stage.tool("kafka-metadata-quorum describe --status"))

    return stage.node(int(stage.wait("an active controller", leader)[1]))


def is_even_or_balanced_again(stage: BalanceCluster) -> bool:
    """Whether the cluster is balanced. If not, balances again, because a stall may have fenced a broker last time."""
    if all(max(counts) - min(counts) <= 1 for counts in (stage.replicas(), stage.leaders())):
        return True
    stage.attempt("balance --execute")
    return False


def permissions(case: Case) -> None:
    authorizer = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"
    settings = {
        "authorizer.class.name": authorizer,
        "allow.everyone.if.no.acl.found": "true",
        "min.insync.replicas": "1",
    }
    # Without a super user, a quorum of several Kafka controllers could not elect a leader.
    with BalanceCluster(case, 2, NO_FENCING | settings, controllers=int(case.target == KAFKA)) as stage:
        # This topic has more partitions than the command describes in one request.
        stage.place("large", [[2]] * 6 + [[1]] * 198 + [[2]] * 6)
        stage.place("secret", [[2]])
        stage.tool("kafka-acls --add --allow-principal User:ANONYMOUS --operation All --topic large")
        stage.tool("kafka-acls --add --deny-principal User:ANONYMOUS --operation AlterConfigs --topic large")
        stage.tool("kafka-acls --add --allow-principal User:other --operation All --topic secret")
        stage.expect_output(
            "a drain is rejected if ACLs hide a topic",
            "--drain 2",
            1,
            "is missing the permission Describe on all topics: it cannot see 1 topic",
        )
        stage.tool("kafka-acls --add --allow-principal User:ANONYMOUS --operation All --topic secret")
        stage.catch_up()
        stage.expect_output("with Describe there is a plan", "--drain 2", 0, "Plan: 13 copies")
        stage.expect_output(
            "a missing permission is named", "--drain 2 --execute", 1, "permission AlterConfigs on the topics large"
        )
        case.check("nothing has moved", stage.replicas() == [198, 13], stage.replicas())
        stage.balance("--no-throttle needs no AlterConfigs", "--drain 2 --execute --no-throttle", 0, "13 of 13 moves")
        stage.expect_equal("the broker is empty", stage.replicas, [211, 0])
        stage.configure("brokers --entity-name 2", "cordoned.log.dirs=*")
        stage.expect_output("a cordoned broker gets nothing", "", 0, "Plan: 0 copies")


CASES: dict[str, Callable[[Case], None]] = {
    "copies": copies,
    "placement": placement,
    "lost-target": lost_target,
    "faults": faults,
    "permissions": permissions,
}


def main(target: str, only: list[str] | None, is_full: bool) -> int:
    report = summary.Report("balance")
    for kind in [OTTLA, KAFKA] if is_full else [target]:
        for name in chosen(only or list(CASES), CASES):
            run_case(Case(f"{name} on {kind}", kind, report), CASES[name])
    return report.close()
