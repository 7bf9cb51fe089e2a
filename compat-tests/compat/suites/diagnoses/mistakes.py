"""The scenarios that make one mistake on one node."""

import re
import signal
import socket

from compat import nodes
from compat.harness import same
from compat.secured import stores

from .stage import DEADLINE, GROUP, TOPIC, App, DiagnosedBroker, Settings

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
