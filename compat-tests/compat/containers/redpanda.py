"""Services written for Redpanda: `redpanda start`, and the rpk commands of health checks and init containers."""

import json

from . import usage
from .contract import STARTED, create, expect_refusal, mounted, start
from .engine import IMAGE, Container, podman

SECURITY = "asks for authentication or TLS"
AUTO_CREATE = "auto_create_topics_enabled"
CONFIGS = "kafka-configs --bootstrap-server localhost:9092"
HEALTH = "curl -fs localhost:9644/v1/cluster/health_overview"


def health_checks_pass_on_the_configured_ports() -> None:
    registry = "--schema-registry-addr in://0.0.0.0:8081,out://0.0.0.0:18081"
    node = start("redpanda start", "--smp 1", "--kafka-addr", "in://0.0.0.0:7092", registry)
    node.wait_for("its health", node.is_healthy)
    node.shell("rpk cluster health | grep -E 'Healthy:.+true'; rpk cluster health --watch --exit-when-healthy")
    assert "0* localhost 7092" in " ".join(node.shell("rpk cluster info").split())
    assert node.shell("curl -fs localhost:9644/v1/status/ready") == '{"status":"ready"}'
    for port in (8081, 18081):
        assert node.shell(f"curl -fs localhost:{port}/subjects") == "[]"
    assert "localhost:9 failed" in node.shell("! rpk cluster health --brokers localhost:9 2>&1")
    usage.write_and_read("localhost:7092", node)
    assert node.stop() == 0


def topics_are_created_with_their_settings() -> None:
    shell = start("redpanda", "start", "--set", "redpanda.default_topic_partitions=4").shell
    created = shell("rpk topic create a b -p 2 -r 1 -c cleanup.policy=compact -c redpanda.remote.write=false")
    assert created.split() == ["TOPIC", "STATUS", "a", "OK", "b", "OK"], created
    assert "cleanup.policy=compact" in shell("kafka-topics --bootstrap-server localhost:9092 --describe --topic b")
    assert "TOPIC_ALREADY_EXISTS" in shell("! rpk topic create a")
    shell("rpk topic create --if-not-exists a c; rpk topic create --dry d")
    assert " ".join(shell("rpk topic list").split()).endswith("a 2 1 b 2 1 c 4 1")
    assert "kafka-console-consumer" in shell("! rpk topic consume a 2>&1")
    assert SECURITY in shell("! rpk topic list -X tls.enabled=true 2>&1")


def rpk_describes_and_changes_topics() -> None:
    shell = start("redpanda", "start").shell
    assert "Ottla" in shell("rpk version")
    assert "UNKNOWN_TOPIC_OR_PARTITION" in shell("! rpk topic describe a 2>&1")
    shell("rpk topic create a b -c retention.bytes=5")
    shell("echo x | kafka-console-producer --bootstrap-server localhost:9092 --topic a")
    shell("rpk topic add-partitions a -n 10")
    shell("rpk topic alter-config a -s retention.ms=7 -d retention.bytes --append cleanup.policy=compact")
    assert shell("rpk topic describe a").startswith(
        "SUMMARY\n=======\nNAME        a\nPARTITIONS  11\nREPLICAS    1\n\nCONFIGS\n"
    )
    partitions = rows(shell("rpk topic describe -p a"))
    assert partitions[1:] == [f"{index} 0 0 [0] 0 {int(index == 0)}" for index in range(11)], partitions

    assert "INVALID_CONFIG" in shell("! rpk topic alter-config a --set retention.ms=soon")
    assert "a UNCHANGED" in rows(shell("rpk topic alter-config a --set redpanda.remote.read=true"))
    configs = rows(shell("rpk topic alter-config a --dry --set retention.ms=8; rpk topic describe a -c"))
    own = [row for row in configs if "DYNAMIC" in row]
    assert own == ["cleanup.policy delete,compact DYNAMIC_TOPIC_CONFIG", "retention.ms 7 DYNAMIC_TOPIC_CONFIG"], own

    assert rows(shell("rpk topic list b"))[1:] == ["b 1 1"]
    assert "UNKNOWN_TOPIC_OR_PARTITION" in shell("rpk topic delete b; rpk topic delete b")
    assert rows(shell("rpk topic list b"))[1:] == ["b 0 0"]
    assert "was not deleted" in shell("rpk topic delete _schemas 2>&1")


def rows(table: str) -> list[str]:
    return [" ".join(line.split()) for line in table.splitlines()]


def rpk_settings_take_effect_and_survive_a_restart() -> None:
    node = start("redpanda", "start")
    assert node.shell("rpk cluster config get log_retention_ms") == "604800000"
    assert "Successfully" in node.shell(f"rpk cluster config set {AUTO_CREATE} false")
    node.shell("rpk cluster config set log_retention_ms=null kafka_batch_max_bytes=5000000")
    assert not creates_on_first_use(node)
    assert node.stop() == 0
    podman("start", node.name)
    node.wait_for_line(STARTED, times=2)
    assert node.shell(f"rpk cluster config get {AUTO_CREATE}") == "false"
    assert not creates_on_first_use(node)
    node.shell(f"rpk cluster config set {AUTO_CREATE} ''")
    assert creates_on_first_use(node)
    configs = rows(node.shell("rpk topic describe -c misspelt"))
    assert {"retention.ms -1 DEFAULT_CONFIG", "max.message.bytes 5000000 DEFAULT_CONFIG"} <= set(configs), configs


def creates_on_first_use(node: Container) -> bool:
    produce = "echo x | kafka-console-producer --bootstrap-server localhost:9092 --topic misspelt"
    output = node.shell(f"{produce} --max-block-ms 3000 2>&1 || true")
    exists = "misspelt" in node.shell("rpk topic list").split()
    assert exists or "not present in metadata" in output, output
    return exists


def rpk_reports_no_change_that_did_not_happen() -> None:
    shell = start("redpanda", "start").shell
    shell(f"{CONFIGS} --alter --broker 0 --add-config message.max.bytes=2000000")
    for arguments, exit_code, text in [
        ("enable_metrics_reporter false", 0, "was not changed"),
        ("default_topic_partitions 1", 0, "is already 1"),
        (f"{AUTO_CREATE}=false default_topic_partitions=3", 1, "--set default_topic_partitions=3"),
        (f"{AUTO_CREATE} maybe", 1, "true or false"),
        ("log_retention_ms soon", 1, "rejected"),
        ("kafka_batch_max_bytes 3000000", 1, "still uses message.max.bytes=2000000"),
        ("enable_sasl true", 1, SECURITY),
    ]:
        output = shell(f"set +e; rpk cluster config set {arguments} 2>&1; echo $?")
        assert text in output and "Successfully" not in output and output.endswith(f"\n{exit_code}"), output
    assert shell(f"rpk cluster config get {AUTO_CREATE}") == "true"


def rpk_extensions_are_absent_from_a_kafka_node() -> None:
    node = start(env=["OTTLA_ADMIN_LISTENER=9644"])
    assert "nothing was changed" in node.shell(f"! rpk cluster config set {AUTO_CREATE} false 2>&1")
    node.shell(f"{CONFIGS} --alter --broker-defaults --add-config redpanda.{AUTO_CREATE}=false")
    assert creates_on_first_use(node)
    assert "the available paths are" in node.shell("curl -s localhost:9644/v1/brokers")


def rpk_and_the_health_reports_cover_every_node() -> None:
    first = start("redpanda", "start")
    flags = '--node-id 1 --seeds "localhost:33145" --rpc-addr :33146 --kafka-addr :9192 --schema-registry-addr :8181'
    flags += " --pandaproxy-addr :8182 --set admin.port=9744"
    second = Container(podman("run", "--detach", f"--network=container:{first.name}", IMAGE, "redpanda start", flags))
    second.wait_for_line(STARTED)
    second.shell(f"rpk cluster config set {AUTO_CREATE} false")
    assert not creates_on_first_use(first)
    first.shell("rpk topic create single -p 2; rpk topic create double -r 2")
    first.wait_for(
        "all offsets",
        lambda: all(row.endswith("] 0 0") for row in rows(first.shell("rpk topic describe -p single"))[1:]),
    )
    assert '"is_healthy": true' in first.shell(HEALTH)

    assert second.stop() == 0
    first.wait_for("the stopped node", lambda: json.loads(first.shell(HEALTH))["nodes_down"] == [1])
    health = json.loads(first.shell(HEALTH))
    assert (health["is_healthy"], health["all_nodes"], health["leaderless_count"]) == (False, [0, 1], 1), health
    assert health["under_replicated_partitions"] == ["kafka/double/0"], health
    brokers = json.loads(first.shell("curl -fs localhost:9644/v1/brokers"))
    assert [(broker["node_id"], broker["is_alive"]) for broker in brokers] == [(0, True), (1, False)]


def rpk_does_not_guess_between_two_clusters() -> None:
    first = start("redpanda start", "--kafka-addr in://:9092,out://:29092")

    def beside(*command: str) -> Container:
        return Container(podman("run", "--detach", f"--network=container:{first.name}", IMAGE, *command))

    init = beside("sleep", "infinity")
    change = "rpk cluster config set log_retention_ms"
    init.shell(f"{change} 1000 -X admin.hosts=localhost")
    flags = "--rpc-addr :33146 --kafka-addr :19092 --schema-registry-addr :8181 --set admin.port=19644"
    second = beside("redpanda start", flags)
    second.wait_for_line(STARTED)
    for container, command in [
        (init, f"{change} 2000 -X admin.hosts=localhost:9644"),
        (init, "rpk topic delete orders -X admin.hosts=localhost:9644"),
        (first, f"{change} 2000 -X admin.hosts=localhost:19644"),
    ]:
        assert "cannot tell which Kafka port" in container.shell(f"! {command} 2>&1"), command
    assert SECURITY in first.shell(f"! {change} 2000 -X admin.hosts=https://localhost:9644 2>&1")
    first.shell(f"{change} 3000 -X admin.hosts=localhost:19644 -X brokers=localhost:19092")
    assert [node.shell("rpk cluster config get log_retention_ms") for node in (first, second)] == ["1000", "3000"]


def data_stays_in_redpandas_volume() -> None:
    volume = ["-v", "redpanda-data:/var/lib/redpanda/data"]
    first = start("redpanda", "start", options=volume)
    first.shell("rpk topic create kept")
    assert first.stop() == 0
    assert "kept" in start(options=volume).shell("rpk topic list").split()
    written_by_redpanda = mounted("/var/lib/redpanda/data", {"redpanda": ""})
    expect_refusal(create("redpanda", "start", options=written_by_redpanda), "contains Redpanda's data")
    has_data = mounted("/var/lib/kafka/data", {"meta.properties": ""})
    elsewhere = create("redpanda", "start", env=["KAFKA_LOG_DIRS=/tmp/new"], options=has_data)
    expect_refusal(elsewhere, "would start without data")


def data_stays_on_a_volume_without_a_mount() -> None:
    node = start("rpk", "redpanda start", "--set redpanda.data_directory=/var/lib/redpanda/data/")
    assert "meta.properties" in node.shell("ls /var/lib/kafka/data").split()


def a_shared_variable_does_not_override_bitnamis_users() -> None:
    env = ["REDPANDA_KAFKA_ADDRESS=localhost:9092", "KAFKA_CLIENT_USERS=app", "KAFKA_CLIENT_PASSWORDS=secret"]
    expect_refusal(create(env=env), "This container is configured as Kafka")


def security_settings_prevent_startup() -> None:
    expect_refusal(create("redpanda start", "--set redpanda.enable_sasl=true"), SECURITY)
    expect_refusal(create(env=["RP_BOOTSTRAP_USER=admin:secret"]), SECURITY)
    files = {".bootstrap.yaml": "enable_sasl: true", "redpanda.yaml": "redpanda: {kafka_api_tls: [{enabled: true}]}"}
    for name, text in files.items():
        expect_refusal(create(options=mounted("/etc/redpanda", {name: text})), SECURITY)


CASES = [
    health_checks_pass_on_the_configured_ports,
    topics_are_created_with_their_settings,
    rpk_describes_and_changes_topics,
    rpk_settings_take_effect_and_survive_a_restart,
    rpk_reports_no_change_that_did_not_happen,
    rpk_extensions_are_absent_from_a_kafka_node,
    rpk_and_the_health_reports_cover_every_node,
    rpk_does_not_guess_between_two_clusters,
    data_stays_in_redpandas_volume,
    data_stays_on_a_volume_without_a_mount,
    a_shared_variable_does_not_override_bitnamis_users,
    security_settings_prevent_startup,
]
