"""Each common mistake, made with Java, librdkafka, franz-go and KafkaJS, gets its diagnosis and no other.

A correct program gets none. Each case has a broker of its own; diagnoses_stage.py has the brokers and the clients.
In the gate, the libraries take turns: each scenario runs once per group protocol, unless it is marked `every_library`.
"""

import contextlib
import re
import signal
import socket
import subprocess
import tempfile
import time
import traceback
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path

from . import nodes, summary
from .diagnoses_stage import DEADLINE, GROUP, LIBRARIES, TOPIC, App, DiagnosedBroker, Drivers, Settings
from .harness import IS_GATE, same
from .secured import stores

# Cases spend most of their time waiting, so many can run at once.
CASES_AT_ONCE = 8
PROTOCOLS = ("classic", "consumer")
DIAGNOSED = 124
# Settings for a producer whose sends cannot succeed.
IMPATIENT = {"timeout.ms": "1000"}
NO_COMMITS = {"enable.auto.commit": "false"}
RETRIES = 3


def started_at_end(stage: DiagnosedBroker) -> None:
    stage.start()
    start_at_end(stage, stage.app())


def start_at_end(stage: DiagnosedBroker, app: App) -> None:
    app.write(7)
    app.consumer("reader", {"auto.offset.reset": "latest"})
    stage.expect("started-at-end", r"\b7\b", topics=TOPIC, groups=GROUP)
    same(app.records("reader"), [])


def topic_nobody_writes(stage: DiagnosedBroker) -> None:
    """Java and KafkaJS auto-create the topic. With the other clients it stays missing."""
    stage.start()
    app = stage.app()
    app.write(3)
    app.consumer("reader", topic="order")
    stage.expect("topic-nobody-writes", r"\border\b", r"\borders\b", topics="order")


def topic_nobody_reads(stage: DiagnosedBroker) -> None:
    stage.start()
    stage.app().write(3, topic="ordres")
    stage.expect("topic-nobody-reads", r"\bordres\b", r"\borders\b", topics="ordres")


def ghost_member(stage: DiagnosedBroker, partitions: int) -> None:
    stage.start(partitions)
    first, second = stage.app(), stage.app()
    second.write(1)
    first.consumer("killed")
    DEADLINE.until("the first member gets all partitions", lambda: first.partitions("killed") == partitions)
    first.driver.kill()
    second.consumer("successor")
    stage.expect("ghost-member", "killed", groups=GROUP)
    same(second.partitions("successor"), 0)


def open_transaction(stage: DiagnosedBroker) -> None:
    stage.start()
    app = stage.app()
    app.producer("till", {"transactional.id": "payer"})
    app.step("begin", "till")
    app.send("till")
    app.write(3)
    app.consumer("reader", {"isolation.level": "read_committed"})
    stage.expect("open-transaction", "payer", topics=TOPIC, transactional_ids="payer")
    same(app.records("reader"), [])


def unreachable_address(stage: DiagnosedBroker) -> None:
    # Bind the port without listening, so that connections are refused and no other process can take it.
    closed = stage.stack.enter_context(socket.socket())
    closed.bind(("127.0.0.1", 0))
    real, advertised = (f"127.0.0.1:{port}" for port in (*nodes.free_ports(1), closed.getsockname()[1]))
    stage.start(settings={"listeners": f"PLAINTEXT://{real}", "advertised.listeners": f"PLAINTEXT://{advertised}"})
    app = stage.app()
    app.producer("shop", IMPATIENT | {"bootstrap.servers": real})
    stage.expect("unreachable-address", re.escape(advertised), meanwhile=lambda: app.failed_send("shop"))


def mixed_partitioners(stage: DiagnosedBroker, other: str) -> None:
    stage.start(6)
    mix_partitioners(stage, other)


def mix_partitioners(stage: DiagnosedBroker, other: str) -> None:
    """Writes the same keys with the `other` partitioner and the default: CRC-32 in librdkafka, otherwise murmur2."""
    stage.app().write(20)
    stage.app("librdkafka").write(20, {"partitioner": other}, name="warehouse")
    hashes = {"murmur2_random": "murmur2", "consistent_random": "CRC-32", "fnv1a_random": "FNV-1a"}
    own = "CRC-32" if stage.library == "librdkafka" else "murmur2"
    stage.expect("mixed-partitioners", own, hashes[other], topics=TOPIC)


def idle_member(stage: DiagnosedBroker) -> None:
    stage.start()
    app = stage.app()
    app.consumer("first")
    app.consumer("second")
    stage.expect("idle-member", "partition", groups=GROUP)
    DEADLINE.until("one member has the partition", lambda: app.partitions("first") + app.partitions("second") == 1)


def rebalance_loop_by_slow_processing(stage: DiagnosedBroker) -> None:
    stage.start(settings={"group.min.session.timeout.ms": "1000"})
    app = stage.app()
    app.write(1)
    session = {"session.timeout.ms": "1000"} if stage.protocol == "classic" else {}
    app.consumer("slow", NO_COMMITS | session | {"max.poll.interval.ms": "1000", "on.record": "stall"})
    # The consumer also rereads the same record after each rebalance, so `stuck-at-offset` may be reported too.
    stage.expect("rebalance-loop", "slow", groups=GROUP, also=["stuck-at-offset"])


def rebalance_loop_by_pauses(stage: DiagnosedBroker) -> None:
    """The process is paused until its session has expired, as in a long garbage collection."""
    sessions = ["group.min.session", "group.consumer.min.session", "group.consumer.session"]
    stage.start(settings={f"{session}.timeout.ms": "1500" for session in sessions})
    app = stage.app()
    app.consumer("paused", {"session.timeout.ms": "1500"} if stage.protocol == "classic" else {})
    DEADLINE.until("the member gets its partition", lambda: app.partitions("paused"))

    def wait_for(state: str) -> None:
        command = f"kafka-consumer-groups --describe --state --group {GROUP}"
        DEADLINE.until(f"the group is {state}", lambda: state in stage.node.tool(command))

    for _ in range(3):
        # Java's poll throws if the pause interrupts its OffsetFetch. A received record shows that the request is
        # complete.
        received = len(app.records("paused"))
        app.write(1)
        app.wait_for_records("paused", received + 1)
        app.driver.process.send_signal(signal.SIGSTOP)
        wait_for("Empty")
        app.driver.process.send_signal(signal.SIGCONT)
        wait_for("Stable")
    stage.expect("rebalance-loop", "paused", groups=GROUP)


def before_a_poison_record(stage: DiagnosedBroker) -> App:
    """Sets up a group that has committed offset 7, with one more record at that offset."""
    stage.start()
    app = stage.app()
    app.write(7)
    app.consumer("reader")
    app.wait_for_records("reader", 7)
    app.close("reader")
    app.write(1)
    return app


def stuck_by_seeking_back(stage: DiagnosedBroker) -> None:
    app = before_a_poison_record(stage)
    app.consumer("reader", NO_COMMITS | {"on.record": "seek"})
    stage.expect("stuck-at-offset", r"\b7\b", topics=TOPIC, groups=GROUP)
    same(set(app.records("reader")), {"0:7"})


def stuck_by_restarting(stage: DiagnosedBroker) -> None:
    app = before_a_poison_record(stage)
    for _ in range(5):
        app.consumer("reader", NO_COMMITS)
        app.wait_for_records("reader", 1)
        same(app.records("reader"), ["0:7"])
        app.close("reader")
    stage.expect("stuck-at-offset", r"\b7\b", topics=TOPIC, groups=GROUP)


def unsafe_setting(stage: DiagnosedBroker, settings: Settings, fact: str) -> None:
    stage.start()
    app = stage.app()
    app.producer("shop", settings)
    app.send("shop")
    stage.expect("unsafe-producer", fact, "shop", topics=TOPIC)


def producer_for_each_record(stage: DiagnosedBroker) -> None:
    stage.start()
    app = stage.app()
    for _ in range(20):
        app.write(1)
    # Two producers count as one if the broker notices the first one's close only after the second has written.
    stage.expect("unsafe-producer", r"\b[2-9]\d connections", "shop", topics=TOPIC, meanwhile=lambda: app.write(1))


def record_too_large(stage: DiagnosedBroker) -> None:
    stage.start(settings={"message.max.bytes": "10000"})
    app = stage.app()
    app.producer("shop")
    for _ in range(RETRIES):
        error = app.failed_send("shop", size=20_000)
        assert re.search(r"(?i)too.?large", error), error
    size, limit = r"\b20,?\d{3}\b", r"\b10,?000\b"
    stage.expect("record-too-large", size, limit, topics=TOPIC)
    stage.expect_one_log_line(f"{size}.*{limit}|{limit}.*{size}")


def tls_to_plaintext(stage: DiagnosedBroker) -> None:
    stage.start()
    wrong_protocol(stage, {"security.protocol": "SSL"}, "TLS.*PLAINTEXT|PLAINTEXT.*TLS")


def plaintext_to_tls(stage: DiagnosedBroker) -> None:
    address = start_with_listener(stage, "SSL", stores.usual().of_broker())
    wrong_protocol(stage, {"bootstrap.servers": address}, "SSL|TLS")


def plaintext_to_sasl(stage: DiagnosedBroker) -> None:
    users = 'org.apache.kafka.common.security.plain.PlainLoginModule required user_alice="secret";'
    settings = {"sasl.enabled.mechanisms": "PLAIN", "listener.name.sasl_plaintext.plain.sasl.jaas.config": users}
    address = start_with_listener(stage, "SASL_PLAINTEXT", settings)
    stage.login("alice", "secret")
    wrong_protocol(stage, {"bootstrap.servers": address}, "SASL")


def start_with_listener(stage: DiagnosedBroker, protocol: str, settings: Settings) -> str:
    """Returns the address of a second listener."""
    plain, secured = (f"127.0.0.1:{port}" for port in nodes.free_ports(2))
    stage.start(settings=settings | {"listeners": f"PLAINTEXT://{plain},{protocol}://{secured}"})
    return secured


def wrong_protocol(stage: DiagnosedBroker, settings: Settings, cause: str) -> None:
    app = stage.app()
    # Use a new producer for each attempt, because some libraries wait for seconds before they reconnect.
    for _ in range(RETRIES):
        app.producer("shop", IMPATIENT | settings)
        app.failed_send("shop")
        app.close("shop")
    stage.expect("wrong-protocol", cause)
    stage.expect_one_log_line(cause)


def too_few_brokers(stage: DiagnosedBroker) -> None:
    setting = "offsets.topic.replication.factor"
    stage.start(settings={setting: "3"})
    stage.app().consumer("reader")
    stage.expect("too-few-brokers", "__consumer_offsets", f"{setting} is 3")

    def attempts() -> float:
        series = r'(?m)^kafka_network_requestmetrics_requests_total\{.*"FindCoordinator".*\} (\S+)$'
        return sum(map(float, re.findall(series, stage.http("/metrics"))))

    DEADLINE.until("the consumer retries", lambda: attempts() > RETRIES + 1)
    stage.expect_one_log_line(re.escape(f"{setting} is 3"))


def correct_program(stage: DiagnosedBroker) -> None:
    stage.start_run(f"{TOPIC}:4", "--fail-on", "all")
    app, members, committed = stage.app(), ("first", "second"), {"isolation.level": "read_committed"}
    app.producer("till", {"transactional.id": "payer"})
    app.step("begin", "till")
    app.send("till", 20)
    app.step("commit", "till")
    app.close("till")
    for name in members:
        app.consumer(name, committed)
    DEADLINE.until("each member gets two partitions", lambda: all(app.partitions(name) == 2 for name in members))
    app.write(20)
    DEADLINE.until("all records arrive", lambda: len({each for name in members for each in app.records(name)}) == 40)
    for name in members:
        app.close(name)

    app.consumer("first", committed)
    DEADLINE.until("the second run gets all partitions", lambda: app.partitions("first") == 4)
    app.write(1)
    app.wait_for_records("first", 1)
    same(len(app.records("first")), 1)
    app.close("first")
    code, errors = stage.end_run(0)
    assert code == 0 and "diagnoses" not in errors, (code, errors)


def started_at_end_on_three_nodes(stage: DiagnosedBroker) -> None:
    """The leader and the coordinator each have half of the evidence, and a third node is queried."""
    stage.start_run(f"{TOPIC}:1:3", "--nodes", "3", "--test-controls", "--fail-on", "started-at-end")
    app = stage.app()
    # A first group triggers the creation of __consumer_offsets. It has one partition, so all groups share a
    # coordinator.
    app.consumer("pioneer", {"group.id": "other"})
    DEADLINE.until("the first group gets its partition", lambda: app.partitions("pioneer"))
    app.close("pioneer")
    place(stage, "leader", {"topic": TOPIC, "partition": 0}, 2)
    place(stage, "coordinator", {"group": GROUP}, 3)
    start_at_end(stage, app)
    check_run_fails_on(stage, "started-at-end")


def place(stage: DiagnosedBroker, control: str, what: dict[str, object], node: int) -> None:
    assert f'"to":{node}' in stage.http(f"/control/{control}", {**what, "to": node})


def mixed_partitioners_on_three_nodes(stage: DiagnosedBroker) -> None:
    stage.start_run(f"{TOPIC}:6:3", "--nodes", "3", "--diagnoses", "--fail-on", "all")
    mix_partitioners(stage, "murmur2_random")
    check_run_fails_on(stage, "mixed-partitioners")


def fail_on_its_id(stage: DiagnosedBroker, ids: str = "idle-member,unsafe-producer") -> None:
    stage.start_run(TOPIC, "--fail-on", ids)
    stage.app().write(1, {"acks": "1"})
    check_run_fails_on(stage, "unsafe-producer")


def check_run_fails_on(stage: DiagnosedBroker, id: str) -> None:
    code, errors = stage.end_run(0)
    assert code == DIAGNOSED and f"ottla: diagnoses:\n  {id}: " in errors, (code, errors)


def fail_on_another_id(stage: DiagnosedBroker, ids: str = "idle-member") -> None:
    stage.start_run(TOPIC, "--fail-on", ids)
    stage.app().write(1, {"acks": "1"})
    code, errors = stage.end_run(0)
    assert code == 0, (code, errors)


def fail_on_an_unknown_id(stage: DiagnosedBroker) -> None:
    trace = stage.home / "ran"
    command: list[str | Path] = [nodes.ottla_binary(), "run", "--fail-on", "idle-members", "--", "touch", trace]
    done = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=DEADLINE.seconds)
    assert done.returncode not in (0, DIAGNOSED) and "idle-members" in done.stderr and not trace.exists(), done


def failed_command(stage: DiagnosedBroker, options: Sequence[str] = ()) -> None:
    stage.start_run(TOPIC, *options)
    stage.app().write(1, {"acks": "1"})
    code, errors = stage.end_run(7)
    assert code == 7 and "ottla: diagnoses:\n  unsafe-producer: " in errors, (code, errors)


@dataclass(frozen=True)
class Scenario:
    name: str
    play: Callable[[DiagnosedBroker], None]
    concerns_groups: bool = False
    libraries: Sequence[str] = tuple(LIBRARIES)
    # The libraries that cannot make the mistake, with the reason.
    impossible: dict[str, str] = field(default_factory=dict)
    every_library: bool = False


ONE = ["librdkafka"]
WITH_MURMUR2 = ["java", "franz-go", "kafkajs"]
# The slow ones come first, so that none runs alone at the end.
SCENARIOS = [
    Scenario(
        "rebalance-loop by slow processing",
        rebalance_loop_by_slow_processing,
        concerns_groups=True,
        impossible={"franz-go": "it sends heartbeats however long the processing takes"},
    ),
    Scenario("rebalance-loop by pauses", rebalance_loop_by_pauses, concerns_groups=True),
    Scenario("started-at-end on three nodes", started_at_end_on_three_nodes, concerns_groups=True, libraries=ONE),
    Scenario("mixed-partitioners on three nodes", mixed_partitioners_on_three_nodes, libraries=ONE),
    Scenario("a correct program", correct_program, concerns_groups=True, every_library=True),
    Scenario("unreachable-address", unreachable_address),
    Scenario("open-transaction", open_transaction, concerns_groups=True),
    Scenario("ghost-member with two partitions", partial(ghost_member, partitions=2), concerns_groups=True),
    Scenario("ghost-member with one partition", partial(ghost_member, partitions=1), True, libraries=ONE),
    Scenario("stuck-at-offset by seeking back", stuck_by_seeking_back, concerns_groups=True),
    Scenario("stuck-at-offset by restarting", stuck_by_restarting, concerns_groups=True),
    Scenario("too-few-brokers", too_few_brokers, concerns_groups=True),
    Scenario("wrong-protocol, TLS to plaintext", tls_to_plaintext),
    Scenario("wrong-protocol, plaintext to TLS", plaintext_to_tls),
    Scenario("wrong-protocol, plaintext to SASL", plaintext_to_sasl),
    Scenario("idle-member", idle_member, concerns_groups=True),
    Scenario("started-at-end", started_at_end, concerns_groups=True),
    Scenario("topic-nobody-writes", topic_nobody_writes, concerns_groups=True, every_library=True),
    Scenario("topic-nobody-reads", topic_nobody_reads),
    Scenario("mixed-partitioners, CRC-32", partial(mixed_partitioners, other="consistent_random"), False, WITH_MURMUR2),
    Scenario("mixed-partitioners, murmur2", partial(mixed_partitioners, other="murmur2_random"), libraries=ONE),
    Scenario("mixed-partitioners, FNV-1a", partial(mixed_partitioners, other="fnv1a_random")),
    Scenario("unsafe-producer with acks=0", partial(unsafe_setting, settings={"acks": "0"}, fact="acks=0")),
    Scenario("unsafe-producer with acks=1", partial(unsafe_setting, settings={"acks": "1"}, fact="acks=1")),
    Scenario(
        "unsafe-producer without idempotence",
        partial(unsafe_setting, settings={"enable.idempotence": "false"}, fact="idempoten"),
        impossible=dict.fromkeys(["librdkafka", "kafkajs"], "idempotence is off by default"),
    ),
    Scenario("unsafe-producer for each record", producer_for_each_record),
    Scenario("record-too-large", record_too_large),
    Scenario("--fail-on its id", fail_on_its_id, libraries=ONE),
    Scenario("--fail-on another id", fail_on_another_id, libraries=ONE),
    Scenario("--fail-on excludes its id", partial(fail_on_another_id, ids="all,-unsafe-producer"), libraries=ONE),
    Scenario("--fail-on excludes another id", partial(fail_on_its_id, ids="-idle-member"), libraries=ONE),
    Scenario("--fail-on an unknown id", fail_on_an_unknown_id, libraries=ONE),
    Scenario("--fail-on after a failed command", partial(failed_command, options=["--fail-on=all"]), libraries=ONE),
    Scenario("a failed command shows diagnoses", failed_command, libraries=ONE),
]


@dataclass(frozen=True)
class Case:
    scenario: Scenario
    library: str
    protocol: str

    @property
    def name(self) -> str:
        protocol = f", {self.protocol} protocol" if self.scenario.concerns_groups else ""
        return f"{self.scenario.name}: {self.library}{protocol}"

    @property
    def reason_to_skip(self) -> str | None:
        if (self.library, self.protocol) == ("kafkajs", "consumer"):
            return "it has only the classic protocol"
        return self.scenario.impossible.get(self.library)

    def run(self, scratch: str, drivers: Drivers) -> tuple[str | None, float]:
        """Returns the failure or None, and the duration in seconds."""
        begin, home = time.monotonic(), Path(tempfile.mkdtemp(dir=scratch))
        try:
            with contextlib.ExitStack() as stack:
                self.scenario.play(DiagnosedBroker(self.library, self.protocol, home, drivers, stack))
        except Exception:
            log = (home / "log").read_text().splitlines()[-8:] if (home / "log").exists() else []
            return "\n".join([traceback.format_exc(-3, chain=False), *log]), time.monotonic() - begin
        return None, time.monotonic() - begin


def all_cases() -> Iterator[Case]:
    turns = Counter[tuple[str, str]]()
    for scenario in SCENARIOS:
        for protocol in PROTOCOLS if scenario.concerns_groups else PROTOCOLS[:1]:
            cases = [Case(scenario, library, protocol) for library in scenario.libraries]
            if IS_GATE and not scenario.every_library:
                possible = [case for case in cases if not case.reason_to_skip]
                cases = [min(possible, key=lambda case: turns[case.library, case.protocol])]
                turns[cases[0].library, protocol] += 1
            yield from cases


def main(only: list[str] | None) -> int:
    chosen = [case for case in all_cases() if not only or any(part in case.name for part in only)]
    if not chosen:
        raise SystemExit(f"--only matches no case; the scenarios are: {'; '.join(each.name for each in SCENARIOS)}")
    report = summary.Report("diagnoses")
    for case in chosen:
        if case.reason_to_skip:
            report.skip(case.name, case.reason_to_skip)
    cases = [case for case in chosen if not case.reason_to_skip]
    with (
        tempfile.TemporaryDirectory(prefix="ottla-diagnoses-", ignore_cleanup_errors=True) as scratch,
        contextlib.closing(Drivers(Path(scratch) / "drivers.log")) as drivers,
        ThreadPoolExecutor(CASES_AT_ONCE) as pool,
    ):
        for library in {case.library for case in cases}:
            drivers.command(library)  # It is built before any deadline runs.
        for case, (failure, seconds) in zip(cases, pool.map(lambda it: it.run(scratch, drivers), cases), strict=True):
            report.check(case.name, failure is None, failure)
            print(f"  {case.name}: {seconds:.1f} s", flush=True)
    return int(report.close())
