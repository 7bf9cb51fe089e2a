"""What the operator does with the pods of a `Kafka`, and what it expects of them."""

import contextlib
import json
import ssl
import subprocess
import urllib.error
import urllib.request
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

from confluent_kafka.admin import AdminClient, ConfigResource

from compat.suites.chart import traffic
from compat.suites.chart.kubernetes import STATE, TIMEOUT_SECONDS, until
from compat.suites.chart.release import admin_page

from .resources import BROKER, CONTROLLER, Kafka, Pool, authority, certificate

BOTH = {BROKER, CONTROLLER}
METADATA = "__cluster_metadata-0"
REPORTER = "io.strimzi.kafka.metrics.prometheus.ServerKafkaMetricsReporter"


def test_three_nodes_serve_and_roll(kafka: Kafka) -> None:
    replicas = {"default.replication.factor": "3", "min.insync.replicas": "2", "num.partitions": "3"}
    pool = Pool(config={**replicas, "offsets.topic.num.partitions": "1"}, has_jmx_exporter=True)
    kafka.create(BOTH, BOTH, BOTH)
    kafka.bind_role()
    for node in range(3):
        kafka.launch(node, pool)
    kafka.await_ready(0, 1, 2)
    kafka.kubectl("exec", "c-p-0", "--", "/opt/kafka/kafka_liveness.sh")

    operator = certificate("cluster-ca", "cluster-operator")
    until("the state RUNNING", lambda: broker_state(kafka, 0, operator) == {"brokerState": 3})
    assert broker_state(kafka, 0, None) is None
    assert broker_state(kafka, 0, certificate("clients-ca", "app")) is None
    until("metrics", lambda: "kafka_server_kafkaserver_brokerstate 3" in (admin_page(kafka.host(0), "/metrics") or ""))

    settings = client(kafka, 0, 1, 2)
    values = broker_config(settings)
    assert values["broker.rack"] == "zone-a", values["broker.rack"]
    assert "EXTERNAL-9094://192.0.2.7:30000" in values["advertised.listeners"], values["advertised.listeners"]

    assert request_level(kafka) == "WARN"
    kafka.configure(0, replace(pool, request_level="ERROR"))
    until("the new level", lambda: request_level(kafka) == "ERROR")

    # Restart each pod with a different user and a new metadata volume. The last user id is typical of OpenShift.
    users = [{"fsGroup": 0}, {"fsGroup": 0, "runAsUser": 1001}, {"fsGroup": 1000680000, "runAsUser": 1000680000}]
    with traffic.nothing_lost(settings, "rolled"):
        for node, security in enumerate(users):
            with following_log(kafka, node) as log:
                kafka.delete(node)
            assert "PENDING_CONTROLLED_SHUTDOWN" in log.read_text() and "shut down completed" in log.read_text()
            kafka.launch(node, replace(pool, volumes=[1, 0], security=security))
            kafka.await_ready(node)
            until("replicas in sync", lambda: admin_page(kafka.host(node), "/in-sync"))  # noqa: B023
            assert [(kafka.directory(node, volume) / METADATA).exists() for volume in (0, 1)] == [False, True]
    owners = [(kafka.directory(node, 1) / "meta.properties").stat().st_uid for node in range(3)]
    assert owners == [1000, 1001, 1000680000], owners


def test_separate_controllers_are_ready_when_they_listen(kafka: Kafka) -> None:
    pool = Pool(config={"metric.reporters": REPORTER, "offsets.topic.replication.factor": "1"})
    kafka.create({CONTROLLER}, {CONTROLLER}, {CONTROLLER}, {BROKER})
    kafka.bind_role()
    for node in (0, 3):
        kafka.launch(node, pool)
    kafka.await_ready(0)
    operator = certificate("cluster-ca", "cluster-operator")
    until("the state STARTING", lambda: broker_state(kafka, 3, operator) == {"brokerState": 1})
    kafka.kubectl("exec", "c-p-3", "--", "sh", "-c", "/opt/kafka/kafka_liveness.sh && ! /opt/kafka/kafka_readiness.sh")
    for node in (1, 2):
        kafka.launch(node, pool)
    kafka.await_ready(1, 2, 3)
    traffic.round_trip(client(kafka, 3), "apart")
    until("metrics", lambda: "kafka_controller_" in (admin_page(kafka.host(0), "/metrics") or ""))


def test_refusals_are_shown_and_keep_the_volume(kafka: Kafka) -> None:
    pool = Pool(config={"offsets.topic.replication.factor": "1"}, security={"fsGroup": 0, "runAsUser": 1001})
    kafka.create(BOTH)
    kafka.launch(0, pool)
    kafka.await_refusal(0, "needs a RoleBinding")
    kafka.bind_role()
    kafka.await_ready(0)
    assert not traffic.write(client(kafka, 0), "kept", [b"kept"])
    kafka.delete(0)

    # Without this file the directory looks like Kafka's. Without fsGroup, Kubernetes does not make it accessible to
    # another user.
    (kafka.directory(0, 0) / METADATA / "quorum-state").unlink()
    kafka.launch(0, replace(pool, security={}))
    kafka.await_refusal(0, "Set runAsUser to its owner")
    kafka.delete(0)
    kafka.launch(0, replace(pool, security={"fsGroup": 0}))
    kafka.await_ready(0)
    assert traffic.read(client(kafka, 0), "kept", 1) == [b"kept"]


def client(kafka: Kafka, *nodes: int) -> traffic.Settings:
    public, private = certificate("clients-ca", "app")
    return {
        "bootstrap.servers": ",".join(f"{kafka.host(node)}:9093" for node in nodes),
        "security.protocol": "SSL",
        "ssl.ca.location": str(authority("cluster-ca")[0]),
        "ssl.certificate.location": str(public),
        "ssl.key.location": str(private),
    }


def broker_state(kafka: Kafka, node: int, identity: tuple[Path, Path] | None) -> object:
    """Queries the broker state as the operator does. Returns None if there is no response."""
    context = ssl.create_default_context(cafile=authority("cluster-ca")[0])
    if identity:
        context.load_cert_chain(*identity)
    url = f"https://{kafka.host(node)}.cluster.local:8443/v1/broker-state/"
    try:
        with urllib.request.urlopen(url, context=context, timeout=60) as answer:
            return json.load(answer)
    except urllib.error.HTTPError as error:
        return error.code
    except OSError:
        return None


def broker_config(settings: traffic.Settings) -> dict[str, str]:
    admin = AdminClient({**traffic.QUIET, **settings})
    [answer] = admin.describe_configs([ConfigResource("broker", "0")], request_timeout=TIMEOUT_SECONDS).values()
    return {key: entry.value for key, entry in answer.result().items()}


def request_level(kafka: Kafka) -> str:
    """Returns the request logger's level in pod 0. Annotating the pod makes the kubelet refresh its ConfigMap."""
    version = kafka.get("pod/c-p-0")["metadata"]["resourceVersion"]
    kafka.kubectl("annotate", "--overwrite", "pod/c-p-0", f"seen={version}")
    tool = "kafka-configs --bootstrap-server localhost:9092 --describe --broker-logger 0"
    described = kafka.kubectl("exec", "c-p-0", "--", *tool.split())
    return described.partition("kafka.request.logger=")[2].partition(" ")[0]


@contextlib.contextmanager
def following_log(kafka: Kafka, node: int) -> Iterator[Path]:
    """Captures in a file the log of a pod that terminates during the block."""
    path = STATE / "followed"
    with path.open("w") as file:
        command = ["kubectl", "-n", kafka.namespace, "logs", "--follow", "--container=kafka", f"c-p-{node}"]
        process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=file)
    try:
        until("the pod's log", path.read_text)
        yield path
        process.wait(TIMEOUT_SECONDS)
    finally:
        process.kill()
