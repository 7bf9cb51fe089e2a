"""Clusters with GSSAPI between brokers and controllers. The suite's own client has a listener without it."""

import re
import time
from pathlib import Path

from compat import harness, nodes
from compat.harness import KAFKA, OTTLA
from compat.secured.stage import AUTHORIZER, Settings, Unexpected, said

from .realm import NAME, Realm
from .stage import Stage, unique, with_keytab

TOPIC = "orders"
# Such a short lifetime is safe on a slow machine: a node replaces an expired ticket, and the allowed clock skew makes
# brokers accept it for five more minutes.
TICKET_SECONDS = 4


class KerberosCluster(harness.Cluster):
    """A cluster whose nodes authenticate as `service`/localhost. Only that user may replicate and vote."""

    def __init__(self, stage: Stage, service: str, keytab: Path, brokers: list[str], controllers: list[str]) -> None:
        self.stage = stage
        self.values: list[str] = []
        login = with_keytab(f"{service}/localhost@{NAME}", keytab)
        super().__init__(brokers, controllers, settings(service, login, len(brokers)))
        options = stage.native.java_options
        for node in self.nodes:
            node.voters = str(node.voters).replace("127.0.0.1", "localhost")
            node.flags, node.variables = [*node.flags, *options], {"KAFKA_OPTS": " ".join(options)}
            bound = {"CONTROLLER": node.controller} if node in self.controllers else {}
            if node in self.brokers:
                bound |= {"PLAINTEXT": node.bootstrap, "BROKERS": f"127.0.0.1:{nodes.free_ports(1)[0]}"}
            listeners = ",".join(f"{name}://{address}" for name, address in bound.items())
            node.settings["listeners"] = listeners
            node.settings["advertised.listeners"] = listeners.replace("127.0.0.1", "localhost")

    def create(self, topic: str, replicas: str) -> None:
        words = ("--create", "--if-not-exists", "--topic", topic, "--replica-assignment", replicas)
        self.stage.native.until(r"\A(Created.*\n)?\Z", "kafka-topics", self.bootstrap, {}, *words)

    def wait_in_sync(self, topic: str, *ids: int) -> None:
        def in_sync() -> bool:
            ran = self.stage.native.run("kafka-topics", self.bootstrap, {}, "--describe", "--topic", topic)
            found = re.search(r"Leader: \d\s.*Isr: (\S+)", ran.out)
            return bool(found and sorted(map(int, found[1].split(","))) == sorted(ids))

        self.wait(f"the replicas {ids} of {topic} are in sync", in_sync)

    def write(self, topic: str, value: str) -> None:
        """Produces with acks=all, and checks that all records so far can be read."""
        written = self.stage.native.produce(self.bootstrap, {}, topic, [value])
        self.values.append(value)
        where = ("--topic", topic, "--partition", "0", "--offset", "earliest", "--max-messages", str(len(self.values)))
        if written.exit != 0:
            raise Unexpected(said(written) + self.tails())
        read = self.stage.native.must("kafka-console-consumer", self.bootstrap, {}, *where)
        if read.splitlines() != self.values:
            raise Unexpected(f"{read!r} instead of {self.values}")

    def restart(self, id: int) -> None:
        """Restarts a node after it has left the ISR, so that rejoining proves that it has authenticated."""
        self.take_down(id)
        self.start(self.node(id))
        self.wait_in_sync(TOPIC, 1, 2, 3)

    def take_down(self, id: int) -> None:
        self.node(id).kill()
        self.wait_in_sync(TOPIC, *{1, 2, 3} - {id})


def settings(service: str, login: str, brokers: int) -> Settings:
    return {
        **AUTHORIZER,
        "super.users": f"User:{service};User:ANONYMOUS",
        "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,BROKERS:SASL_PLAINTEXT,CONTROLLER:SASL_PLAINTEXT",
        "inter.broker.listener.name": "BROKERS",
        "sasl.kerberos.service.name": service,
        "sasl.kerberos.min.time.before.relogin": "1000",
        "listener.name.brokers.gssapi.sasl.jaas.config": login,
        "listener.name.controller.gssapi.sasl.jaas.config": login,
        "min.insync.replicas": "2",
        "default.replication.factor": str(brokers),
        # A two-broker cluster must not change leaders, because the old leader could not get a ticket to fetch with
        # while the KDC is down.
        "broker.session.timeout.ms": "3000" if brokers == 3 else "120000",
        "broker.heartbeat.interval.ms": "500",
    }


def logins(realm: Realm, principal: str) -> int:
    """Returns how many ticket-granting tickets the KDC has issued to the principal."""
    return len(re.findall(rf"AS_REQ .* ISSUE: .* {principal}@", realm.log.read_text()))


def test_through_faults(stage: Stage) -> None:
    service = unique("brief")
    realm, principal = stage.realms.home, f"{service}/localhost"
    keytab = realm.add(principal, "-maxlife", f"{TICKET_SECONDS} seconds", "-maxrenewlife", "0 seconds")
    with KerberosCluster(stage, service, keytab, [OTTLA] * 3, []) as cluster:
        with stage.case("cluster: three nodes replicate"):
            cluster.create(TOPIC, "1:2:3")
            cluster.wait_in_sync(TOPIC, 1, 2, 3)
            cluster.write(TOPIC, "first")
        with stage.case("cluster: the leader restarts after the first tickets have expired"):
            # The tickets have expired after this, however slow the machine is.
            time.sleep(TICKET_SECONDS)
            logins_before = logins(realm, principal)
            cluster.restart(1)
            cluster.write(TOPIC, "after the tickets have expired")
            # The restarted node accounts for one login, so a second one must come from a node that kept running.
            cluster.wait("a running node logs in again", lambda: logins(realm, principal) > logins_before + 1)
        with stage.case("cluster: a node starts while the KDC is down, says so, and joins when the KDC is back"):
            cluster.take_down(3)
            with realm.down():
                cluster.node(3).launch()
                cluster.wait("the node names the KDC", lambda: f"127.0.0.1:{realm.port}" in cluster.node(3).logged())
            cluster.wait_in_sync(TOPIC, 1, 2, 3)
            cluster.write(TOPIC, "after the KDC was down")
        with stage.case("cluster: the nodes log in with new keys, without the old ones"):
            realm.rotate(principal, keytab)
            realm.admin("ktremove", "-k", keytab, principal, "old")
            cluster.restart(2)
            cluster.write(TOPIC, "after a rotation")
        alarms = [line for node in cluster.nodes for line in node.lines("panicked|is Denied operation")]
        stage.report.check("cluster: no node panics or is denied anything", not alarms, alarms[:5])


def test_mixed_under_ottla(stage: Stage) -> None:
    mixed(stage, OTTLA)


def test_mixed_under_kafka(stage: Stage) -> None:
    mixed(stage, KAFKA)


def mixed(stage: Stage, controller: str) -> None:
    service = unique(f"under-{controller}")
    keytab = stage.realms.home.add(f"{service}/localhost")
    with KerberosCluster(stage, service, keytab, [OTTLA, KAFKA], [controller]) as cluster:
        for topic, replicas in (("kafka-follows-ottla", "1:2"), ("ottla-follows-kafka", "2:1")):
            with stage.case(f"cluster: under a controller of {controller}: {topic}"):
                cluster.values = []
                cluster.create(topic, replicas)
                cluster.wait_in_sync(topic, 1, 2)
                cluster.write(topic, "on both")
                with stage.realms.home.down():
                    cluster.write(topic, "while the KDC is down")
