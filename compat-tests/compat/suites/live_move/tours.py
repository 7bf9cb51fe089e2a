"""Migrates entire clusters to Ottla and back under load. Kafka's tools must print the same after each phase."""

import contextlib
import difflib
import re
import shlex
from collections.abc import Iterator

from compat import cache, jdk, nodes, tools
from compat.harness import KAFKA, OTTLA, TIMEOUT_SECONDS, Case
from compat.secured import stores, with_cluster
from compat.secured.stage import PASSWORDS, Settings, add_scram, jaas, login, place, prefixed, said
from compat.support import older_kafka
from compat.waiting import Timeout

from . import load
from .stage import MigratingCluster

# This release's metadata has neither directory ids nor controller registrations.
AGED_KAFKA = "3.6.2"
SETUP_COMMANDS = [
    "kafka-configs --alter --entity-type users --entity-name a --add-config producer_byte_rate=1000000",
    "kafka-configs --alter --entity-type users --entity-name b --add-config SCRAM-SHA-256=[password=secret]",
    "kafka-configs --alter --entity-type brokers --entity-default --add-config log.retention.ms=987654321",
    "kafka-acls --add --allow-principal User:a --operation Read --topic still",
    "kafka-console-consumer --topic still --group still --from-beginning --max-messages 2",
]
# These commands print state that the load does not change, so their output must be the same after each phase.
VIEWS = [
    "kafka-topics --describe",
    "kafka-configs --describe --entity-type users",
    "kafka-configs --describe --entity-type brokers --entity-default",
    "kafka-acls --list",
    "kafka-features describe",
    "kafka-get-offsets --topic still",
    "kafka-consumer-groups --describe --group still",
    "kafka-console-consumer --topic still --partition 0 --offset earliest --max-messages 3",
]


def move(case: Case) -> None:
    with MigratingCluster(case, 3, 3) as stage, touring(stage, with_bank=True) as tour:
        tour.restart_kafka()
        tour.there_and_back()
        tour.load.check_no_restart()


def dynamic(case: Case) -> None:
    with MigratingCluster(case, 3, 3, static_quorum=False) as stage, touring(stage) as tour:
        stage.shows("kafka-features describe", r"kraft\.version.*FinalizedVersionLevel: 1")
        tour.there_and_back()


def combined(case: Case) -> None:
    # With controlled shutdown, the last Kafka node could wait for minutes for a quorum that has already stopped.
    with MigratingCluster(case, 3, 0, {"controlled.shutdown.enable": "false"}) as stage, touring(stage) as tour:
        for node in stage.nodes:
            stage.check(node)
        for kind in (OTTLA, KAFKA):
            tour.move_controllers(kind)


def former(case: Case) -> None:
    with MigratingCluster(case, 3, 3, version=cache.FORMER_KAFKA) as stage, touring(stage) as tour:
        tour.there_and_back()


def aged(case: Case) -> None:
    """Starts from an old Kafka's directories. Feature levels survive the upgrade, and are raised in a mixed cluster."""
    jars = older_kafka.jars_of(AGED_KAFKA)
    old = ["java", *jdk.FLAGS, "-cp", f"{jars}/*"]
    stage = MigratingCluster(case, 3, 3, {"metadata.log.max.snapshot.interval.ms": "10000"})
    for node in stage.nodes:
        cache.command([*old, "kafka.tools.StorageTool", "format", "-t", nodes.CLUSTER_ID, "-c", node.properties])
    stage.install_kafka([*old, "kafka.Kafka"])
    with stage, touring(stage) as tour:
        stage.install_kafka(stage.nodes[0].java("kafka.Kafka"))
        stage.move_controllers(KAFKA)
        tour.roll(KAFKA)
        tour.record_baseline()
        tour.there_and_back()
        stage.move_broker(stage.brokers[0], OTTLA)
        raised = tour.jvm.run("kafka-features", [*stage.at(), "upgrade", "--release-version", "4.4"])
        case.check("the feature levels rise under a broker of Ottla", raised.exit == 0, said(raised))
        tour.load.wait_for_progress()
        stage.move_broker(stage.brokers[0], KAFKA)


def secured(case: Case) -> None:
    """SCRAM between brokers, and PLAIN with short sessions at the controllers, all over TLS."""
    scram = with_cluster.SCRAM
    settings = {
        **stores.usual().of_broker(),
        **with_cluster.BY_PASSWORD,
        **prefixed("SECURE", {"scram-sha-512.sasl.jaas.config": jaas(scram, **with_cluster.OWN)}),
        "super.users": "User:admin;User:broker",
        "inter.broker.listener.name": "SECURE",
        "sasl.enabled.mechanisms": scram,
        "sasl.mechanism.inter.broker.protocol": scram,
        "connections.max.reauth.ms": "20000",
    }
    stage = MigratingCluster(case, 3, 3, settings, login("admin"))
    for node in stage.nodes:
        node.format = add_scram(("admin", "broker"))
        if node in stage.brokers:
            node.settings["listeners"] = f"SECURE://{node.bootstrap}"
        place(node, str(node.bootstrap), str(node.controller))
    client = {
        "security.protocol": "SASL_SSL",
        "ssl.ca.location": str(stores.usual().folder / "ca.crt"),
        "sasl.mechanism": scram,
        "sasl.username": "admin",
        "sasl.password": PASSWORDS["admin"],
    }
    with stage, touring(stage, client) as tour:
        check_tls_of_controller(stage)
        tour.there_and_back()


def check_tls_of_controller(stage: MigratingCluster) -> None:
    """`ottla check` must report a trust store that would prevent a quorum, and any startup warnings."""
    stranger = stores.Stores(stage.directory)
    stranger.issue("other", "/CN=Other CA", None, stores.AUTHORITY)
    stranger.keytool("-importcert", "-file", "other.crt", "-keystore", "trust.p12", "-storetype", "PKCS12")
    check = [nodes.ottla_binary(), "check", stage.controllers[0].properties]
    override = ["--override", f"ssl.truststore.location={stage.directory / 'trust.p12'}"]
    ran = tools.own(["env", "KAFKA_OPTS=-Djavax.net.ssl.keyStore=unused", *check, *override], "", TIMEOUT_SECONDS)
    for line in ("obstacle: Listener CONTROLLER: .* does not accept the key store", "differs: Java's option"):
        stage.case.check(f"`ottla check` prints {line}", ran.exit == 1 and re.search(line, ran.out), said(ran))


@contextlib.contextmanager
def touring(stage: MigratingCluster, client: Settings | None = None, with_bank: bool = False) -> Iterator[Tour]:
    stage.place("still", "1:2:3", "--config retention.ms=-1")
    stage.write("still", ["one", "two", "three"])
    for command in SETUP_COMMANDS:
        stage.tool(command)
    with tools.ToolJvm() as jvm, load.running(stage, client, with_bank) as running:
        yield Tour(stage, running, jvm)
        running.judge()


class Tour:
    def __init__(self, stage: MigratingCluster, running: load.Load, jvm: tools.ToolJvm) -> None:
        self.stage, self.load, self.jvm = stage, running, jvm
        self.record_baseline()

    def record_baseline(self) -> None:
        """Records the output that the tools must print after each phase."""
        self.stage.wait("not every partition has its first replica as leader", self.is_balanced)
        self.before = self.view()

    def restart_kafka(self) -> None:
        """Restarts Kafka without migrating, as a baseline."""
        with self.phase("Kafka's own rolling restart of brokers"):
            self.roll(KAFKA)
        with self.phase("Kafka's own rolling restart of controllers"):
            for node in self.stage.controllers:
                self.stage.stop([node])
                self.stage.start_as([node], KAFKA)
                self.stage.wait_for_quorum()

    def there_and_back(self) -> None:
        for node in self.stage.nodes:
            self.stage.check(node)
        with self.phase("brokers to ottla"):
            self.roll(OTTLA)
        self.move_controllers(OTTLA)
        self.move_controllers(KAFKA)
        with self.phase("brokers to kafka"):
            self.roll(KAFKA)

    def roll(self, kind: str) -> None:
        for node in self.stage.brokers:
            self.stage.move_broker(node, kind)
            self.load.wait_for_progress()

    def move_controllers(self, kind: str) -> None:
        with self.phase(f"controllers to {kind}"):
            print(f"  the controllers were away for {self.stage.move_controllers(kind):.1f} s", flush=True)

    @contextlib.contextmanager
    def phase(self, name: str) -> Iterator[None]:
        self.load.gap_ms()
        yield
        self.load.wait_for_progress()
        print(f"  {name}: the longest gap was {self.load.gap_ms()} ms", flush=True)
        # Check that the controllers can still create a topic, and that the brokers learn of it.
        self.stage.place("probe", "1:2:3")
        self.stage.write("probe", [name])
        self.stage.tool("kafka-topics --delete --topic probe")
        for _ in Timeout(TIMEOUT_SECONDS).attempts():
            if (now := self.view()) == self.before:
                break
            self.stage.wait_until_in_sync()
        changes = "\n".join(difflib.unified_diff(self.before, now, lineterm="", n=0))
        self.stage.case.check(f"{name}: Kafka's tools print what they did before", now == self.before, changes)

    def is_balanced(self) -> bool:
        self.stage.wait_until_in_sync()
        pairs = re.findall(r"Leader: (\S+)\s+Replicas: (\d+)", self.stage.tool("kafka-topics --describe"))
        return all(leader == first for leader, first in pairs)

    def view(self) -> list[str]:
        lines = []
        for tool, *words in map(shlex.split, VIEWS):
            ran = self.jvm.run(tool, [*self.stage.at(), *words])
            if ran.exit != 0 or not ran.out.strip():
                raise RuntimeError(f"{tool} {' '.join(words)}: {said(ran)}")
            lines += [f"{tool}: {line}" for line in sorted(settled(ran.out).splitlines())]
        return lines


def settled(output: str) -> str:
    """Removes what may vary: the ISR order, the metadata offset, and the feature levels that a binary supports."""
    output = re.sub(r"(?<=Isr: )[\d,]+", lambda isr: ",".join(sorted(isr[0].split(","))), output)
    # Kafka lists a user's mechanisms in the order of a hash map.
    output = re.sub(r"(?<= are )SCRAM.*", lambda found: ", ".join(sorted(found[0].split(", "))), output)
    return re.sub(r"[ \t]*(Epoch|SupportedM..Version): \S+", "", output)
