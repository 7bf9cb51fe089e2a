"""Ottla's console producer and consumer as processes: signals, pipes, a group shared with Java's consumer, and a leader that is killed.

What they print for each option is a matter of the suite `native`.
"""

import contextlib
import itertools
import os
import re
import signal
import subprocess
import threading
import time
from collections.abc import Callable, Iterator
from pathlib import Path

from . import nodes, summary, tools

# For anything that should take a moment.
SECONDS = 120
IN_TURN = "partitioner.class=org.apache.kafka.clients.producer.RoundRobinPartitioner"


class Console:
    """Ottla's tools at one cluster. No word of a command line has a blank."""

    def __init__(self, program: Path, bootstrap: str) -> None:
        self.program, self.bootstrap = program, bootstrap

    def words(self, line: str) -> list[str]:
        return [*line.split(), "--bootstrap-server", self.bootstrap]

    @contextlib.contextmanager
    def started(self, line: str) -> Iterator[subprocess.Popen[str]]:
        """It is killed when its time is over, so that no read of its output waits for ever."""
        pipe = subprocess.PIPE
        with subprocess.Popen([self.program, *self.words(line)], stdin=pipe, stdout=pipe, stderr=pipe, text=True) as process:
            limit = threading.Timer(SECONDS, process.kill)
            limit.start()
            try:
                yield process
            finally:
                limit.cancel()
                process.kill()

    def run(self, line: str, stdin: str = "") -> str:
        with self.started(line) as process:
            return process.communicate(stdin)[0]

    def topic(self, name: str, partitions: int = 1, records: int = 0) -> None:
        self.run(f"kafka-topics --create --topic {name} --partitions {partitions}")
        self.produce(name, records)

    def produce(self, topic: str, records: int) -> None:
        self.run(f"kafka-console-producer --topic {topic} --request-timeout-ms 60000 --command-property {IN_TURN}", numbers(records))

    def shares(self, group: str) -> list[str]:
        """How many partitions each member has."""
        return re.findall(r" (\d+) *$", self.run(f"kafka-consumer-groups --describe --members --group {group}"), re.MULTILINE)


def numbers(count: int) -> str:
    return "".join(f"{number}\n" for number in range(count))


def wait_until(what: str, holds: Callable[[], object]) -> None:
    deadline = time.monotonic() + SECONDS
    while not holds():
        if time.monotonic() > deadline:
            raise TimeoutError(f"waited in vain until {what}")
        time.sleep(0.1)


def stopped_consumer(console: Console, report: summary.Report, how: signal.Signals) -> None:
    name = f"consumer-{how.name}"
    console.topic(name, records=3)
    line = f"kafka-console-consumer --topic {name} --group {name} --from-beginning --command-property auto.commit.interval.ms=1000000"
    with console.started(line) as consumer:
        assert consumer.stdout
        read = "".join(itertools.islice(consumer.stdout, 3))
        consumer.send_signal(how)
        ending = (read, consumer.communicate()[1].splitlines()[-1], consumer.returncode)
    report.check(f"{how.name}: a consumer ends as Java's", ending == (numbers(3), "Processed a total of 3 messages", 128 + how), ending)
    described = console.run(f"kafka-consumer-groups --describe --group {name}")
    report.check(f"{how.name}: it has committed and left", re.search(r" 0 +3 +3 +0 +- ", described), described)


def stopped_producer(console: Console, report: summary.Report, how: signal.Signals) -> None:
    name = f"producer-{how.name}"
    console.topic(name)
    with console.started(f"kafka-console-producer --topic {name} --timeout 1000000 --command-property max.request.size=100") as producer:
        assert producer.stdin and producer.stderr
        # The complaint about the second line shows that the first one lingers.
        print("kept\n" + "x" * 100, file=producer.stdin, flush=True)
        complained = any("RecordTooLargeException" in line for line in producer.stderr)
        producer.send_signal(how)
        ending = (complained, producer.wait(), console.run(f"kafka-get-offsets --topic {name}"))
    report.check(f"{how.name}: a producer sends what lingers", ending == (True, 128 + how, f"{name}:0:1\n"), ending)


def closed_pipe(console: Console, report: summary.Report) -> None:
    console.topic("piped")
    with console.started("kafka-console-consumer --topic piped --from-beginning") as consumer:
        assert consumer.stdout and consumer.stderr
        consumer.stdout.close()
        console.produce("piped", 1)
        said = consumer.stderr.read()
        report.check("a consumer ends when nobody reads", consumer.wait() == 0 and "Unable to write to standard out" in said, said)


def reader_like_head(console: Console, report: summary.Report) -> None:
    """All records fit into the pipe, so no write fails."""
    console.topic("headed", records=100)
    with console.started("kafka-console-consumer --topic headed --group headed --from-beginning") as consumer:
        assert consumer.stdout and consumer.stderr
        read = os.read(consumer.stdout.fileno(), len(numbers(5))).decode()
        consumer.stdout.close()
        ending = (read, "Unable to write to standard out" in consumer.stderr.read(), consumer.wait())
    report.check("a consumer that waits for records ends when its reader has gone", ending == (numbers(5), True, 0), ending)
    rest = console.run("kafka-console-consumer --topic headed --group headed --max-messages 1")
    report.check("its group goes on with the first record that was left in the pipe", rest == "5\n", rest)


def full_disk(console: Console, report: summary.Report, tool: str, reset: str) -> None:
    console.topic(tool, records=3)
    console.run(f"{reset} --reset-offsets --group {tool} --topic {tool} --to-earliest --execute")
    line = f"{tool} --topic {tool} --group {tool} --max-messages 3"
    with open("/dev/full", "w") as full:
        said = subprocess.run([console.program, *console.words(line)], stdout=full, stderr=subprocess.PIPE, text=True, timeout=SECONDS,
                              check=True).stderr
    ending = ("Unable to write to standard out" in said, console.run(line))
    report.check(f"{tool}: what could not be written stays for the group", ending == (True, numbers(3)), ending)


def stopped_share_consumer(console: Console, report: summary.Report) -> None:
    console.topic("shared", records=3)
    console.run("kafka-share-groups --reset-offsets --group shared --topic shared --to-earliest --execute")
    with console.started("kafka-console-share-consumer --topic shared --group shared") as consumer:
        assert consumer.stdout
        read = "".join(itertools.islice(consumer.stdout, 3))
        consumer.terminate()
        ending = (read, consumer.communicate()[1].splitlines()[-1], consumer.returncode)
    report.check("a share consumer ends as Java's", ending == (numbers(3), "Processed a total of 3 messages", 143), ending)
    state = console.run("kafka-share-groups --describe --group shared --state")
    console.produce("shared", 1)
    after = console.run("kafka-console-share-consumer --topic shared --group shared --max-messages 1 --formatter-property print.offset=true")
    report.check("it has acknowledged and left", "Empty" in state and after == "Offset:3\t0\n", state + after)


def classic(assignor: str) -> list[str]:
    return ["heartbeat.interval.ms=100", f"partition.assignment.strategy=org.apache.kafka.clients.consumer.{assignor}Assignor"]


def shared_group(console: Console, jvm: tools.ToolJvm, report: summary.Report, kind: str, leader: str) -> None:
    """Who comes first leads. `kind` is an assignor of the classic protocol, `new`, or `mixed`: only Ottla's member has the new protocol."""
    name, new = f"{kind}-{leader}", ["group.protocol=consumer"]
    console.topic(name, partitions=4)
    properties = {"new": (new, new), "mixed": (classic("Range"), new)}.get(kind, (classic(kind), classic(kind)))
    of_java, of_ottla = (f"--topic {name} --group {name} --from-beginning --max-messages 4" + "".join(f" --command-property {it}" for it in own)
                         for own in properties)
    with contextlib.ExitStack() as stack:
        for who in sorted(["java", "ottla"], key=lambda who: who != leader):
            if who == "java":
                _, theirs = jvm.start("kafka-console-consumer", console.words(of_java))
            else:
                ours = stack.enter_context(console.started(f"kafka-console-consumer {of_ottla}"))
            wait_until(f"{name} has a leader", lambda: set(console.shares(name)) - {"0"})
        wait_until(f"each member of {name} has two partitions", lambda: console.shares(name) == ["2", "2"])
        console.produce(name, 8)
        read = ours.communicate()[0] + theirs.result(SECONDS).out
    report.check(f"a group with Java's consumer reads each record once: {name} leads", sorted(read.split()) == numbers(8).split(), read)


def killed_leader(program: Path, target: str, report: summary.Report) -> None:
    count = 3000
    with nodes.Cluster(target) as cluster:
        console = Console(program, ",".join(node.bootstrap for node in cluster.nodes))
        console.run("kafka-topics --create --topic moved --replica-assignment 2:1:3 --config min.insync.replicas=2")
        # A broker that does not know the topic yet refuses, and the group would then begin at the end.
        reset = "kafka-share-groups --reset-offsets --group moved --topic moved --to-earliest --execute"
        wait_until("the share group begins at 0", lambda: re.search(r"moved +moved +0 +0\b", console.run(reset)))
        with console.started(f"kafka-console-consumer --topic moved --partition 0 --offset 0 --max-messages {count}") as consumer, \
                console.started("kafka-console-share-consumer --topic moved --group moved") as sharer, \
                console.started(f"kafka-producer-perf-test --topic moved --payload-monotonic --num-records {count} --throughput 1000"):
            assert consumer.stdout and sharer.stdout
            first = consumer.stdout.readline()
            shared = {sharer.stdout.readline()}
            cluster.node(2).kill()
            read = first + consumer.stdout.read()
            while len(shared) < count and (line := sharer.stdout.readline()):
                shared.add(line)
        report.check("a share consumer follows to the new leader", shared == set(numbers(count).splitlines(True)), f"{len(shared)} were read")
        report.check("a killed leader costs no record and repeats none", read == numbers(count), f"{len(read.split())} were read")


def main(target: str, program: Path | None) -> int:
    program, report = (program or nodes.ottla_binary()).absolute(), summary.Report("consoles")
    quick = {"group.consumer.heartbeat.interval.ms": 100, "group.consumer.min.heartbeat.interval.ms": 100, "group.consumer.assignment.interval.ms": 0}
    quick |= {f"share.coordinator.state.topic.{key}": 1 for key in ("num.partitions", "replication.factor", "min.isr")}
    with nodes.node(target, settings=quick) as node, tools.ToolJvm() as jvm:
        console = Console(program, node.bootstrap)
        for how in (signal.SIGINT, signal.SIGTERM):
            stopped_consumer(console, report, how)
            stopped_producer(console, report, how)
        closed_pipe(console, report)
        reader_like_head(console, report)
        full_disk(console, report, "kafka-console-consumer", "kafka-consumer-groups")
        full_disk(console, report, "kafka-console-share-consumer", "kafka-share-groups")
        stopped_share_consumer(console, report)
        for kind, leader in itertools.product(["Range", "CooperativeSticky", "new", "mixed"], ["java", "ottla"]):
            shared_group(console, jvm, report, kind, leader)
    killed_leader(program, target, report)
    return report.close()
