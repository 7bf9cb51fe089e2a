"""Tests configurations that were written for Bitnami's image."""

import tempfile
from pathlib import Path

from .. import nodes
from . import engine, usage
from .contract import KRAFT, STARTED, TOPICS, create, expect_refusal, mounted, properties, start
from .engine import Container, podman

NODE = [
    "KAFKA_CFG_NODE_ID=0",
    "KAFKA_CFG_PROCESS_ROLES=controller,broker",
    "KAFKA_CFG_CONTROLLER_QUORUM_VOTERS=0@localhost:9093",
    "KAFKA_CFG_LISTENERS=CLIENT://:9092,CONTROLLER://:9093",
    "KAFKA_CFG_ADVERTISED_LISTENERS=CLIENT://localhost:9092",
    "KAFKA_CFG_CONTROLLER_LISTENER_NAMES=CONTROLLER",
    "KAFKA_CFG_INTER_BROKER_LISTENER_NAME=CLIENT",
    "KAFKA_CFG_GROUP_INITIAL_REBALANCE_DELAY_MS=0",
]
OPEN = [
    *NODE,
    "KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP=CONTROLLER:PLAINTEXT,CLIENT:PLAINTEXT",
    "ALLOW_PLAINTEXT_LISTENER=yes",
]
SECURED = [
    *NODE,
    "KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP=CONTROLLER:SASL_PLAINTEXT,CLIENT:SASL_SSL",
    "KAFKA_CFG_SASL_MECHANISM_CONTROLLER_PROTOCOL=PLAIN",
    "KAFKA_CONTROLLER_USER=c",
    "KAFKA_CONTROLLER_PASSWORD=c-secret",
    "KAFKA_CFG_SASL_MECHANISM_INTER_BROKER_PROTOCOL=SCRAM-SHA-256",
    "KAFKA_INTER_BROKER_USER=b",
    "KAFKA_INTER_BROKER_PASSWORD=b-secret",
    "KAFKA_CLIENT_USERS=alice,bob",
    "KAFKA_CLIENT_PASSWORDS_FILE=/bitnami/kafka/config/certs/passwords",
    "KAFKA_TLS_TYPE=PEM",
]
SASL = [
    *NODE,
    "KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP=CONTROLLER:PLAINTEXT,CLIENT:SASL_PLAINTEXT,INTERNAL:PLAINTEXT",
    "KAFKA_CLIENT_USERS=shop",
    "KAFKA_CLIENT_PASSWORDS=one",
]


def with_login(
    node: Container, command: str, mechanism: str, user: str, password: str, protocol: str = "SASL_PLAINTEXT"
) -> bool:
    """Whether a console tool succeeds as this user."""
    module = "plain.Plain" if mechanism == "PLAIN" else "scram.Scram"
    client = (
        f"security.protocol={protocol}\nsasl.mechanism={mechanism}\nsasl.jaas.config=org.apache.kafka.common.security."
        f'{module}LoginModule required username="{user}" password="{password}";'
    )
    script = f'printf %s "$0" >client; {command} --command-config client'
    return engine.attempt("podman", "exec", node.name, "sh", "-c", script, client).returncode == 0


def its_variables_paths_and_volume_work() -> None:
    volume = ["-v", "bitnami:/bitnami", "--user=1001"]
    first = start(env=[*OPEN, f"KAFKA_KRAFT_CLUSTER_ID={nodes.CLUSTER_ID}"], options=volume)
    usage.write_and_read("localhost:9092", first)
    first.shell("/opt/bitnami/kafka/bin/kafka-topics.sh --bootstrap-server localhost:9092 --create --topic kept")
    assert nodes.CLUSTER_ID in first.shell("cat /bitnami/kafka/data/meta.properties")
    assert first.stop() == 0
    expect_refusal(create(env=OPEN, options=volume[:2]), "--user 1001")
    edits = (
        "/opt/bitnami/scripts/kafka/setup.sh; "
        "echo broker.rack=edited >>/opt/bitnami/kafka/config/server.properties; exec /run.sh"
    )
    second = start("/entrypoint.sh", "sh", "-ec", edits, env=OPEN, options=volume)
    assert "kept" in second.shell(f"{TOPICS} --list").split() and "broker.rack=edited" in second.log()
    old = start(env=["KAFKA_CFG_ZOOKEEPER_CONNECT=localhost:2181", "KAFKA_BROKER_ID=1", "ALLOW_PLAINTEXT_LISTENER=yes"])
    old.wait_for_line("[KafkaServer id=1] started")


def users_and_certificates_guard_the_node() -> None:
    with tempfile.TemporaryDirectory() as scratch:
        engine.run(
            "openssl",
            "req",
            "-x509",
            "-newkey",
            "rsa:2048",
            "-nodes",
            "-subj",
            "/CN=localhost",
            "-addext",
            "subjectAltName=DNS:localhost",
            "-addext",
            "basicConstraints=CA:FALSE",
            "-keyout",
            f"{scratch}/key",
            "-out",
            f"{scratch}/pem",
        )
        key, certificate = Path(scratch, "key").read_text(), Path(scratch, "pem").read_text()
    files = {
        "kafka.keystore.key": key,
        "kafka.keystore.pem": certificate,
        "kafka.truststore.pem": certificate,
        "passwords": 'a-secret,b"\\$&\n',
    }
    node = start(env=SECURED, options=mounted("/bitnami/kafka/config/certs", files))
    # The client has no trust store, so it uses the image's CA certificates.
    podman(
        "exec",
        "--user=0",
        node.name,
        "sh",
        "-c",
        "cat /bitnami/kafka/config/certs/kafka.truststore.pem >>/etc/ssl/certs/ca-certificates.crt",
    )

    def logs_in(mechanism: str, user: str, password: str) -> bool:
        return with_login(node, f"{TOPICS} --list", mechanism, user, password, "SASL_SSL")

    for mechanism in ("PLAIN", "SCRAM-SHA-512"):
        assert logs_in(mechanism, "bob", r'b\\"\\\\$&') and not logs_in(mechanism, "user", "bitnami"), mechanism
    assert properties(node, "/opt/bitnami/kafka/config/server.properties")["ssl.client.auth"] == "required"
    assert "-secret" not in node.log()


def a_leftover_is_a_warning_and_a_guard_is_never_passed_over() -> None:
    log = start(env=[*KRAFT, "KAFKA_CFG_NUM_PARTITIONS=3"]).log()
    assert "have no effect: KAFKA_CFG_NUM_PARTITIONS" in log and "num.partitions=3" not in log
    for env, sentence in (
        ([*KRAFT, "KAFKA_CFG_AUTHORIZER_CLASS_NAME=x"], "rename it to KAFKA_AUTHORIZER_CLASS_NAME"),
        ([*OPEN, "KAFKA_TLS_CLIENT_AUTH=required"], "no listener would use it"),
        (["KAFKA_CLIENT_USERS=alice"], "no listener would use them: KAFKA_CLIENT_USERS"),
        ([*OPEN, "ALLOW_PLAINTEXT_LISTENER=no"], "The listener CLIENT is PLAINTEXT"),
        (
            [*SECURED, "KAFKA_CLIENT_PASSWORDS_FILE=", "KAFKA_CLIENT_PASSWORDS=a,b"],
            "certs/kafka.keystore.key is not a file",
        ),
    ):
        expect_refusal(create(env=env), sentence)
    own_file = mounted("/bitnami/kafka/config", {"server.properties": "listeners=SASL_SSL://:9092"})
    expect_refusal(create(env=OPEN, options=own_file), "Set listeners and security in one place")


def spare_users_prevent_startup_unless_clients_log_in() -> None:
    spare = [
        "KAFKA_CFG_LISTENERS=CLIENT://:9092,INTERNAL://:9094,CONTROLLER://:9093,",
        "KAFKA_CFG_ADVERTISED_LISTENERS=CLIENT://localhost:9092,INTERNAL://localhost:9094",
        "KAFKA_CFG_INTER_BROKER_LISTENER_NAME=INTERNAL",
        "KAFKA_INTER_BROKER_USER=node",
        "KAFKA_INTER_BROKER_PASSWORD=two",
    ]
    absent_file = "KAFKA_OPTS=-Djava.security.auth.login.config=/opt/bitnami/kafka/config/kafka_jaas.conf"
    for env in (spare, [*spare[:3], absent_file]):
        node = start(env=[*SASL, *env])
        for user, password, is_let_in in (("shop", "one", True), ("shop", "two", False), ("node", "two", False)):
            assert with_login(node, f"{TOPICS} --list", "PLAIN", user, password) == is_let_in, (user, password)
    only_nodes = [
        "KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP=CONTROLLER:PLAINTEXT,CLIENT:PLAINTEXT,INTERNAL:SSL",
        "KAFKA_CFG_SSL_KEYSTORE_LOCATION=/absent",
    ]
    controller = ["KAFKA_CFG_PROCESS_ROLES=controller", "KAFKA_CFG_LISTENERS=CONTROLLER://:9093"]
    for env in (
        [*OPEN, *spare[-2:]],
        [*SASL, *spare[:3], *only_nodes],
        [*controller, "KAFKA_CONTROLLER_USER=node", "KAFKA_CONTROLLER_PASSWORD=two"],
    ):
        expect_refusal(create(env=env), "no listener would use them")


def a_single_node_needs_no_user_for_nodes() -> None:
    transaction = (
        "kafka-producer-perf-test --bootstrap-server localhost:9092 --topic t --num-records 1 --record-size 1 "
        "--throughput -1 --transactional-id one"
    )
    controllers = [
        "KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP=CONTROLLER:SASL_PLAINTEXT,CLIENT:SASL_PLAINTEXT",
        "KAFKA_CFG_SASL_MECHANISM_CONTROLLER_PROTOCOL=PLAIN",
    ]
    for mechanism in ("PLAIN", "SCRAM-SHA-256"):
        env = [*SASL, *controllers, f"KAFKA_CFG_SASL_MECHANISM_INTER_BROKER_PROTOCOL={mechanism}"]
        node = start(env=env)
        # The second startup generates another password, which would not match the SCRAM credential.
        podman("restart", node.name)
        node.wait_for_line(STARTED, times=2)
        assert with_login(node, transaction, mechanism, "shop", "one")
        committed = "kafka-console-consumer --bootstrap-server localhost:9092 --topic t --from-beginning"
        committed += " --isolation-level read_committed --max-messages 1"
        assert with_login(node, committed, mechanism, "shop", "one")
        written = properties(node, "/opt/bitnami/kafka/config/server.properties")
        assert written["sasl.mechanism.inter.broker.protocol"] == "PLAIN"
        assert not with_login(node, f"{TOPICS} --list", mechanism, "inter_broker_user", "bitnami")
    voters = "KAFKA_CFG_CONTROLLER_QUORUM_VOTERS=0@localhost:9093,1@localhost:9095"
    scram_only = "KAFKA_CFG_SASL_ENABLED_MECHANISMS=SCRAM-SHA-256"
    for more in ([voters], [scram_only], ["KAFKA_CLIENT_USERS=", "KAFKA_CLIENT_PASSWORDS="]):
        expect_refusal(create(env=[*env, *more]), "_PASSWORD are needed")


CASES = [
    spare_users_prevent_startup_unless_clients_log_in,
    a_single_node_needs_no_user_for_nodes,
    its_variables_paths_and_volume_work,
    users_and_certificates_guard_the_node,
    a_leftover_is_a_warning_and_a_guard_is_never_passed_over,
]
