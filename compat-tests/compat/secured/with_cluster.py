"""Clusters in which every listener is secured, and nobody but `admin` and the nodes is a super user."""

import re
import time

from .. import nodes
from . import stores
from .stage import (
    AUTHORIZER,
    PASSWORDS,
    Settings,
    Stage,
    Unexpected,
    add_scram,
    escaped,
    jaas,
    login,
    place,
    prefixed,
    refused,
    said,
)

SCRAM = "SCRAM-SHA-512"
SESSION_SECONDS = 3
OWN = {"username": "broker", "password": PASSWORDS["broker"]}
BY_CERTIFICATE = {"listener.security.protocol.map": "SECURE:SASL_SSL,CONTROLLER:SSL", "listener.name.controller.ssl.client.auth": "required"}
BY_PASSWORD = {"listener.security.protocol.map": "SECURE:SASL_SSL,CONTROLLER:SASL_SSL", "sasl.mechanism.controller.protocol": "PLAIN",
               **prefixed("CONTROLLER", {"sasl.enabled.mechanisms": "PLAIN",
                                         "plain.sasl.jaas.config": jaas("PLAIN", **OWN, user_broker=PASSWORDS["broker"])}),
               "connections.max.reauth.ms": str(SESSION_SECONDS * 1000)}


def secured(stage: Stage, controllers: Settings, roles: list[str], kinds: dict[int, str] | None = None, replicas: int = 3) -> nodes.Cluster:
    settings = {
        **stores.usual().of_broker(), **AUTHORIZER, "super.users": "User:admin;User:broker;User:CN=broker",
        "inter.broker.listener.name": "SECURE", "sasl.enabled.mechanisms": SCRAM, "sasl.mechanism.inter.broker.protocol": SCRAM,
        "listener.name.secure.scram-sha-512.sasl.jaas.config": jaas(SCRAM, **OWN), **controllers,
        "broker.session.timeout.ms": "6000", "broker.heartbeat.interval.ms": "500", "transaction.state.log.num.partitions": "3",
        **dict.fromkeys(("offsets.topic.replication.factor", "transaction.state.log.replication.factor"), str(replicas))}
    cluster = nodes.Cluster(stage.target, len(roles), settings=escaped(settings), kinds=kinds)
    voters = ",".join(f"{node.id}@{node.controller}" for node, role in zip(cluster.nodes, roles, strict=True) if "controller" in role)
    for node, role in zip(cluster.nodes, roles, strict=True):
        node.roles, node.voters, node.format = tuple(role.split(",")), voters, add_scram(("admin", "alice", "mallory", "broker"))
        listeners = {"broker": f"SECURE://{node.bootstrap}", "controller": f"CONTROLLER://{node.controller}"}
        node.settings["listeners"] = ",".join(listeners[name] for name in node.roles)
        place(node, node.bootstrap, node.controller)
    return cluster


def run(stage: Stage) -> None:
    combined = ["broker,controller"] * 3
    for name, controllers, roles, replicas in (("controllers by mTLS", BY_CERTIFICATE, combined, "3:1:2"),
                                               ("controllers by PLAIN, short sessions", BY_PASSWORD, [*combined, "broker"], "4:1:2")):
        with secured(stage, controllers, roles) as cluster:
            use(stage, f"cluster: {name}", cluster, replicas, outlives_sessions=controllers is BY_PASSWORD)
    if stage.is_full and stage.target == "ottla":
        for name, controllers in (("mTLS", BY_CERTIFICATE), ("PLAIN", BY_PASSWORD)):
            with secured(stage, controllers, ["broker", "broker", "controller"], {2: "kafka"}, replicas=2) as cluster:
                mixed(stage, f"cluster: with a broker of Kafka, the controller by {name}", cluster)


def admit(stage: Stage, cluster: nodes.Cluster) -> None:
    first = cluster.node(1).bootstrap
    stage.allow(first, login("admin"), "alice", "--producer", "--consumer", "--topic", "own-", "--group", "own-", "--transactional-id", "own-",
                "--resource-pattern-type", "prefixed")
    brokers = [node for node in cluster.nodes if "broker" in node.roles]
    # A tool asks any broker, so each is asked by itself: it knows of the ACLs once it knows of what came after them.
    for node in brokers:
        stage.native.must("kafka-configs", first, login("admin"), "--alter", "--broker", str(node.id), "--add-config", "max.connections=999")
        stage.native.until("max.connections=999", "kafka-configs", first, login("admin"), "--describe", "--broker", str(node.id))


def in_sync(stage: Stage, address: str, topic: str, leader: str, count: int) -> None:
    stage.native.until(rf"Leader: {leader}\s.*Isr: \d(,\d){{{count - 1}}}\s", "kafka-topics", address, login("admin"), "--describe", "--topic", topic)


def holds(stage: Stage, address: str, topic: str, values: list[str]) -> None:
    ran = stage.official.consume(address, login("alice"), topic, len(values), "--isolation-level", "read_committed")
    if ran.out.splitlines() != values:
        raise Unexpected(f"{topic} has not {values}: {said(ran)}")


def write(stage: Stage, address: str, topic: str, values: list[str]) -> None:
    ran = stage.official.produce(address, login("alice"), topic, values)
    if ran.exit != 0:
        raise Unexpected(said(ran))


def creates(stage: Stage, name: str, node: nodes.Node, topic: str, replicas: str) -> None:
    """Any broker may be asked, and hands the request to the controller in an Envelope."""
    words = ["--create", "--topic", topic, "--replica-assignment", replicas]
    with stage.case(f"{name}: CreateTopics is refused to one user and done for another"):
        for _ in range(3):
            ran = stage.official.run("kafka-topics", node.bootstrap, login("mallory"), *words)
            if not refused(ran, "TopicAuthorizationException"):
                raise Unexpected(said(ran))
        stage.official.must("kafka-topics", node.bootstrap, login("alice"), *words)


def use(stage: Stage, name: str, cluster: nodes.Cluster, replicas: str, outlives_sessions: bool) -> None:
    leader, address, topic = cluster.node(int(replicas[0])), cluster.node(1).bootstrap, "own-records"
    admit(stage, cluster)
    creates(stage, name, leader, topic, replicas)
    with stage.case(f"{name}: three replicas take records and a transaction"):
        in_sync(stage, address, topic, str(leader.id), 3)
        write(stage, address, topic, ["first"])
        payload = cluster.directory / "payload"
        payload.write_text("transacted\n")
        stage.official.must("kafka-producer-perf-test", address, login("alice"), "--topic", topic, "--num-records", "2", "--throughput", "-1",
                            "--payload-file", str(payload), "--transactional-id", "own-id", "--transaction-duration-ms", "60000")
        holds(stage, address, topic, ["first", "transacted", "transacted"])
    if outlives_sessions:
        # The sessions that the nodes began with are over after this, however slow the machine is.
        time.sleep(SESSION_SECONDS)
    with stage.case(f"{name}: the leader is killed, another takes records, and it is back in sync"):
        leader.kill()
        in_sync(stage, address, topic, "[12]", 2)
        write(stage, address, topic, ["without"])
        leader.start()
        in_sync(stage, address, topic, r"\d", 3)
        write(stage, address, topic, ["again"])
        holds(stage, address, topic, ["without", "again"])
    denials(stage, name, cluster)


def denials(stage: Stage, name: str, cluster: nodes.Cluster) -> None:
    logs = "".join(node.log.read_text(errors="replace") for node in cluster.nodes)
    denied = set(re.findall(r"Principal = (\S+) is Denied operation", logs))
    stage.report.check(f"{name}: the logs have denials of the user without rights, and none of a node",
                       "User:mallory" in denied and denied <= {"User:mallory", "User:alice"}, denied)


def mixed(stage: Stage, name: str, cluster: nodes.Cluster) -> None:
    admit(stage, cluster)
    ours, kafka = cluster.node(1), cluster.node(2)
    for leader, follower in ((ours, kafka), (kafka, ours)):
        topic = f"own-{leader.name}"
        creates(stage, f"{name}: {topic}", leader, topic, f"{leader.id}:{follower.id}")
        with stage.case(f"{name}: {follower.name} follows {leader.name}"):
            # min.insync.replicas is 2.
            in_sync(stage, leader.bootstrap, topic, str(leader.id), 2)
            write(stage, leader.bootstrap, topic, ["one", "two"])
            holds(stage, leader.bootstrap, topic, ["one", "two"])
    ours.stop()
    stage.official.until(r"\A[^\n]*\bid: 2 [^\n]*\n(\t[^\n]*\n)+\)\n\Z", "kafka-broker-api-versions", kafka.bootstrap, login("admin"))
    creates(stage, f"{name}: through Kafka's broker alone", kafka, "own-forwarded", "2")
    denials(stage, name, cluster)
