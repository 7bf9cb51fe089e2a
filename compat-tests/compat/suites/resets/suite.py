"""Runs each kind of reset with each library, on the brokers of the suite `controls`."""

import itertools
import time
from collections import Counter
from collections.abc import Callable
from contextlib import AbstractContextManager, closing
from functools import partial

from compat import clients, first_use
from compat.harness import same
from compat.runner import Case, Run, Test
from compat.suites.controls import programs, stage
from compat.suites.controls.programs import Client, Program, until

COMMANDS: dict[str, Callable[[], first_use.Command]] = {
    "java": lambda: first_use.java(clients.CLIENTS / "java" / "Running.java"),
    "librdkafka": lambda: [clients.python("librdkafka")[0], clients.CLIENTS / "librdkafka" / "running.py"],
    "franz-go": lambda: clients.go("franz-go", "running"),
    "kafkajs": lambda: [*clients.node_js("kafkajs")[:-1], clients.CLIENTS / "kafkajs" / "running.js"],
}
TOPIC = "orders"
PARTITIONS = 3
HEARTBEAT_MS = 500
SETTINGS: dict[str, object] = {
    "auto.create.topics.enable": "true",
    "offsets.topic.num.partitions": 3,
    "group.consumer.heartbeat.interval.ms": HEARTBEAT_MS,
}
RESET_SECONDS: list[float] = []


class Application:
    def __init__(self, broker: stage.ControlledProcess, program: Program) -> None:
        self.broker = broker
        broker.tool(f"kafka-topics --create --topic {TOPIC} --partitions {PARTITIONS}")
        broker.wait_for_topic(TOPIC)
        client = partial(Client, program, bootstrap=broker.bootstrap)
        self.producers = [client("producer", transactional_id=name) for name in (None, "teller")]
        self.rounds = itertools.count()
        self.groups: dict[str, list[Client]] = {}
        self.expected: dict[str, Counter[str]] = {}
        self.listener = partial(client, "listener", topic=TOPIC, heartbeat_ms=HEARTBEAT_MS)
        self.protocols = ["classic"] if program.library == "kafkajs" else ["classic", "consumer"]

    def listen(self) -> None:
        """Starts the listeners, and waits until their groups are stable."""
        for protocol, start in itertools.product(self.protocols, ("earliest", "latest")):
            group = f"{protocol}-{start}"
            # The `earliest` groups have one member, because a second member's join could redeliver records, as on any
            # broker.
            count = 2 if start == "latest" else 1
            if count > 1:
                # On any broker, librdkafka keeps fetching a partition that is revoked while it looks up the offset.
                # With these offsets the members' first join needs no lookup. No snapshot has them, so a restore does.
                offsets = f"--reset-offsets --to-latest --topic {TOPIC} --execute"
                self.broker.tool(f"kafka-consumer-groups --group {group} {offsets}")
            self.groups[group] = [self.listener(group=group, protocol=protocol, start=start) for _ in range(count)]
            self.expected[group] = Counter()
        for group, members in self.groups.items():
            until(f"{group} is not stable", partial(self.is_stable, group, len(members)))

    def is_stable(self, group: str, count: int) -> bool:
        if group not in self.broker.tool("kafka-consumer-groups --list").split():
            return False
        state = self.broker.tool(f"kafka-consumer-groups --describe --state --group {group}")
        return state.split()[-2:] == ["Stable", str(count)]

    def send(self) -> list[str]:
        """Sends a round of records. Sizes vary, so a stale position may be before or after the new end offset."""
        number = next(self.rounds)
        sent = []
        for index, producer in enumerate(self.producers):
            values = [f"round {number} producer {index} record {each}" for each in range((4, 12, 7)[number % 3])]
            producer.ask("send", topic=TOPIC, values=values)
            sent += values
        return sent

    def expect(self, values: list[str], start: str = "") -> None:
        for group, expected in self.expected.items():
            if group.endswith(start):
                expected.update(values)

    def check(self) -> None:
        """Compares all that was ever received, so a late duplicate fails the next round."""
        for group in self.groups:
            until(f"{group} lacks", partial(self.has_all, group), partial(self.lacking, group))
            same((group, self.received(group) - self.expected[group]), (group, Counter()))

    def received(self, group: str) -> Counter[str]:
        return Counter(value for member in self.groups[group] for value in member.ask("received"))

    def lacking(self, group: str) -> Counter[str]:
        return self.expected[group] - self.received(group)

    def has_all(self, group: str) -> bool:
        return not self.lacking(group)

    def test(self, **reset: object) -> None:
        """Resets, and at once sends records that every group must get."""
        begin = time.monotonic()
        self.broker.post("reset", 1, **reset)
        RESET_SECONDS.append(time.monotonic() - begin)
        self.expect(self.send())
        self.check()

    def close(self) -> None:
        for client in itertools.chain(self.producers, *self.groups.values()):
            client.close(wait_ms=0)


def plain(application: Application) -> None:
    application.listen()
    for _ in range(3):
        application.test()


def keeping_topics(application: Application) -> None:
    application.listen()
    for _ in range(3):
        application.test(keep_topics=True)


def restoring(application: Application) -> None:
    """No group has an offset in the snapshot, so each uses its `auto.offset.reset` every time."""
    seed = application.send()
    application.broker.post("snapshots", name="seeded")
    application.listen()
    application.expect(seed, "earliest")
    application.check()
    for _ in range(3):
        application.expect(seed, "earliest")
        application.test(snapshot="seeded")


def after_new_leaders(application: Application) -> None:
    """Resets after leader changes, because clients ignore metadata with a lower leader epoch than they have seen."""
    application.broker.post("snapshots", name="empty")
    application.listen()
    application.test(keep_topics=True)
    resets: list[dict[str, object]] = [{"snapshot": "empty"}, {"keep_topics": True}, {}]
    for reset in resets:
        for partition in range(PARTITIONS):
            for _ in range(2):
                application.broker.post("leader", topic=TOPIC, partition=partition)
        application.expect(application.send())
        application.check()
        application.test(**reset)


CASES: list[tuple[Callable[[Application], None], int]] = [
    *itertools.product((plain, keeping_topics, restoring), (1, 3)),
    (after_new_leaders, 3),
]


def tests(run: Run) -> list[Test]:
    run.at_end(print_times)
    return [
        Test(f"{library} {steps.__name__} on {nodes}", partial(play, steps, nodes, library))
        for library in dict.fromkeys(run.options.client or COMMANDS)
        for steps, nodes in CASES
    ]


def play(steps: Callable[[Application], None], nodes: int, library: str, case: Case) -> None:
    program = case.run.shared(running, library)
    broker = case.enter(stage.broker(case.directory(), nodes, SETTINGS))
    steps(case.enter(closing(Application(broker, program))))


def running(library: str) -> AbstractContextManager[Program]:
    return programs.running(library, COMMANDS)


def print_times() -> None:
    if times := sorted(RESET_SECONDS):
        print(f"  a reset takes {times[len(times) // 2]:.1f} s (median of {len(times)}), at most {times[-1]:.1f} s")
