"""Variables and tool options that Kafka 4 rejects, but that the images which this one replaces accept."""

from . import usage
from .contract import APACHE, CONFLUENT, KRAFT, ZOOKEEPER, create, expect_refusal, mounted, properties, start
from .engine import Container

HOST_LISTENERS = [
    "KAFKA_LISTENERS=PLAINTEXT://localhost:29092,CONTROLLER://localhost:29093,PLAINTEXT_HOST://0.0.0.0:9092",
    "KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://localhost:29092,PLAINTEXT_HOST://localhost:9092",
]
ROLES, VOTER = "KAFKA_PROCESS_ROLES=broker,controller", "KAFKA_CONTROLLER_QUORUM_VOTERS=1@localhost:29093"
CONNECT = "KAFKA_ZOOKEEPER_CONNECT=localhost:2181"
CONFIGURE = "/etc/confluent/docker/configure"


def empty_entries_of_lists_are_dropped() -> None:
    # Testcontainers for .NET ends the list this way in all of its modes.
    comma = "KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://localhost:9092,"
    for command, env in ((CONFLUENT, ZOOKEEPER), (CONFLUENT, KRAFT), (APACHE, KRAFT)):
        usage.write_and_read("localhost:9092", start(command, env=[*env, comma]))
    lists = [
        "KAFKA_PROCESS_ROLES=broker,,controller",
        "KAFKA_CONTROLLER_QUORUM_VOTERS=1@0.0.0.0:9093,",
        "KAFKA_LISTENERS=,PLAINTEXT://:9092, ,CONTROLLER://:9093,\n",
        "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,",
        "KAFKA_ADVERTISED_LISTENERS=",
        "KAFKA_LOG_CLEANUP_POLICY=compact,",
        "KAFKA_BROKER_RACK=a,,",
    ]
    written = properties(start(env=[*KRAFT, *lists]))
    assert (written["log.cleanup.policy"], written["broker.rack"]) == ("compact", "a,,"), written


def files_for_confluent_local_get_its_defaults() -> None:
    for command, env in (
        (APACHE, ["KAFKA_NODE_ID=1", ROLES, VOTER, *HOST_LISTENERS]),
        (CONFLUENT, [VOTER, *HOST_LISTENERS]),
        (APACHE, [ROLES, HOST_LISTENERS[0]]),
        (APACHE, [ROLES, HOST_LISTENERS[1]]),
        (APACHE, [ROLES]),
        (APACHE, HOST_LISTENERS),
        (APACHE, HOST_LISTENERS[1:]),
    ):
        node = start(command, env=env)
        assert "those of confluent-local count" in node.log(), env
        usage.write_and_read("localhost:9092", node)


def other_files_keep_kafkas_three_replicas() -> None:
    complete = [pair for pair in KRAFT if "REPLICATION_FACTOR" not in pair]
    three = "KAFKA_CONTROLLER_QUORUM_VOTERS=1@localhost:29093,2@localhost:29094,3@localhost:29095"
    for env in (complete, [ROLES, three, *HOST_LISTENERS]):
        container = create("sleep", "1000", env=env)
        container.shell(CONFIGURE)
        assert "offsets.topic.replication.factor" not in properties(container), env


def files_that_expect_guards_get_no_open_listeners() -> None:
    for guard in ("KAFKA_CLIENT_USERS=shop", "KAFKA_SASL_ENABLED_MECHANISMS=PLAIN"):
        container = create("sleep", "1000", env=[ROLES, guard])
        assert guard.partition("=")[0] in container.shell(f"! {CONFIGURE} 2>&1"), guard


def a_missing_variable_does_not_move_the_data() -> None:
    container = create("sleep", "1000", env=[ROLES])
    container.shell("mkdir /tmp/kraft-combined-logs; touch /var/lib/kafka/data/meta.properties")
    container.shell(CONFIGURE)
    assert properties(container)["log.dirs"] == "/var/lib/kafka/data"


def removed_tool_options_work_with_a_warning() -> None:
    shell = start(env=ZOOKEEPER).shell
    output = shell("kafka-topics.sh --zookeeper localhost:2181 --create --topic orders 2>&1")
    assert "Using --bootstrap-server localhost:9092 instead" in output, output
    for other in ("localhost:2181/other", "localhost:2182", "127.0.0.2:2181"):
        assert "OTTLA_BOOTSTRAP_SERVER" in shell(f"! kafka-topics --zookeeper {other} --delete --topic orders 2>&1")
    assert shell("kafka-topics --zookeeper localhost:2181 --list") == "orders"
    shell("cub kafka-ready -z localhost:2181 1 100")
    shell("kafka-configs --zookeeper localhost:2181 --alter --topic orders --add-config retention.ms=-1")
    shell("echo first | kafka-console-producer --broker-list localhost:9092 --topic orders")
    assert shell("kafka-run-class kafka.tools.GetOffsetShell --broker-list localhost:9092") == "orders:0:1"
    consumer = "kafka-console-consumer --bootstrap-server localhost:9092 --from-beginning --max-messages 1"
    assert "first" in shell(f"{consumer} --whitelist 'ord.*'").splitlines()
    outside = shell("! OTTLA_VOLUME= kafka-topics --zookeeper localhost:2181 --list 2>&1")
    assert "zookeeper is not a recognized option" in outside, outside


def zookeeper_option_without_a_broker_names_the_variable() -> None:
    expect_refusal(create("kafka-topics", "--zookeeper", "127.0.0.2:2181", "--list"), "OTTLA_BOOTSTRAP_SERVER")


def configured(container: Container, variables: str) -> dict[str, str]:
    container.shell(f"{variables} {CONFIGURE}")
    return properties(container)


def removed_address_settings_become_listeners() -> None:
    container = create("sleep", "1000", env=[CONNECT])
    host = "KAFKA_ADVERTISED_HOST_NAME=shop"
    placeholders = "KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://_{HOSTNAME_COMMAND}:_{PORT_COMMAND}"
    for variables, bound, advertised in (
        (host, ":9092", "shop:9092"),
        (f"{host} KAFKA_PORT=9093", ":9093", "shop:9093"),
        (f"{host} KAFKA_PORT=tcp://127.0.0.1:1 KAFKA_ADVERTISED_PORT=7092", ":9092", "shop:7092"),
        (f"{host} KAFKA_LISTENERS=PLAINTEXT://0.0.0.0:7092", "0.0.0.0:7092", "shop:7092"),
        (f"{host} KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://other:7092", "0.0.0.0:7092", "other:7092"),
        ("KAFKA_HOST_NAME=::1", "[::1]:9092", "[::1]:9092"),
        ("HOSTNAME_COMMAND='echo shop'", ":9092", "shop:9092"),
        (f"HOSTNAME_COMMAND='echo shop' PORT_COMMAND='echo 7092' {placeholders}", "0.0.0.0:7092", "shop:7092"),
    ):
        written = configured(container, variables)
        assert written["listeners"].startswith(f"PLAINTEXT://{bound},"), (variables, written)
        assert written["advertised.listeners"] == f"PLAINTEXT://{advertised}", (variables, written)
    assert configured(container, "RACK_COMMAND='echo east'")["broker.rack"] == "east"
    assert "Cannot expand" in container.shell(f"! HOSTNAME_COMMAND='false | cat' {placeholders} {CONFIGURE} 2>&1")


def several_brokers_do_not_silently_become_several_clusters() -> None:
    shell = create("sleep", "1000", env=[CONNECT]).shell
    for sign in ("KAFKA_DEFAULT_REPLICATION_FACTOR=3", "KAFKA_MIN_INSYNC_REPLICAS=2"):
        assert "seems to have several brokers" in shell(f"! {sign} {CONFIGURE} 2>&1"), sign
    assert "must be 1, not 3" in shell(f"! KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://localhost:9092 {CONFIGURE} 2>&1")
    for alone in ("KAFKA_BROKER_ID=2", "KAFKA_MIN_INSYNC_REPLICAS=2 OTTLA_SINGLE_BROKER=true"):
        assert "ZooKeeper is not used" in shell(f"{alone} {CONFIGURE} 2>&1"), alone


def unread_security_settings_prevent_startup() -> None:
    directory = mounted("/opt/kafka/config", {"server.properties": "num.partitions=2"})[1].partition(":")[0]
    own_file = ["-v", f"{directory}/server.properties:/opt/kafka/config/server.properties"]
    expect_refusal(create(env=ZOOKEEPER, options=own_file), "would be overwritten")
    shell = create("sleep", "1000", env=ZOOKEEPER).shell
    for directory in ("/opt/kafka/config", "/opt/bitnami/kafka/config"):
        file, line = f"{directory}/server.properties", "listeners=SSL://:9092"
        assert "server.properties is not read" in shell(f"echo {line} >{file}; ! {CONFIGURE} 2>&1"), file
        assert shell(f"cat {file}; rm {file}") == line


def an_unwritable_data_directory_is_explained() -> None:
    node = create(env=[CONNECT, "ALLOW_PLAINTEXT_LISTENER=yes"], options=mounted("/bitnami/kafka", {}))
    expect_refusal(node, "User 1000 cannot write to /bitnami/kafka,")


def wurstmeisters_volume_outlives_the_container() -> None:
    volume = ["-v", "wurstmeister-data:/kafka"]
    first = start("start-kafka.sh", env=[CONNECT, "KAFKA_ADVERTISED_HOST_NAME=localhost"], options=volume)
    topic, value = usage.write_and_read("localhost:9092", first)
    producer = "kafka-producer-perf-test --bootstrap-server localhost:9092 --topic t --record-size 1 --throughput -1"
    assert "1 records sent" in first.shell(f"{producer} --num-records 1 --transactional-id one")
    assert first.stop() == 0
    usage.read_again("localhost:9092", start(env=[*ZOOKEEPER, "KAFKA_BROKER_ID=-1"], options=volume), topic, value)
    read_only = create("sleep", "1000", env=[CONNECT], options=mounted("/kafka", {}))
    assert "cannot write to /kafka" in read_only.shell(f"! {CONFIGURE} 2>&1")


def removed_security_names_are_translated() -> None:
    authorizer = "KAFKA_AUTHORIZER_CLASS_NAME=kafka.security.auth.SimpleAclAuthorizer"
    key = "KAFKA_DELEGATION_TOKEN_MASTER_KEY=old-secret"
    node = start(env=[*ZOOKEEPER, authorizer, key, "KAFKA_ALLOW_EVERYONE_IF_NO_ACL_FOUND=true"])
    topic = "--bootstrap-server localhost:9092 --topic orders"
    node.shell(f"kafka-acls {topic} --add --allow-principal User:shop --operation Read")
    node.wait_for("the ACL", lambda: "User:shop" in node.shell(f"kafka-acls {topic} --list"))
    assert properties(node)["delegation.token.secret.key"] == "old-secret"
    assert "old-secret" not in node.log()
    assert configured(node, "KAFKA_DELEGATION_TOKEN_SECRET_KEY=new")["delegation.token.secret.key"] == "new"


def a_format_appended_to_ensure_keeps_the_stored_id() -> None:
    container = create("sleep", "1000", env=KRAFT)
    ensure, file = "/etc/confluent/docker/ensure", "/etc/kafka/kafka.properties"
    container.shell(f"{CONFIGURE}; echo 'kafka-storage format \"$@\"' >>{ensure}; {ensure} -g -t first -c {file}")
    for options in (f"--ignore-formatted -t second -c {file}", f"--config={file} --cluster-id=second -g"):
        assert "cluster id first, so second is ignored" in container.shell(f"{ensure} {options} 2>&1"), options
    for strict in (ensure, f"CLUSTER_ID=second {ensure} -g", "kafka-storage format -g"):
        assert "Invalid cluster.id" in container.shell(f"! {strict} -t second -c {file} 2>&1"), strict
    assert properties(container, "/var/lib/kafka/data/meta.properties")["cluster.id"] == "first"


CASES = [
    removed_address_settings_become_listeners,
    several_brokers_do_not_silently_become_several_clusters,
    unread_security_settings_prevent_startup,
    an_unwritable_data_directory_is_explained,
    wurstmeisters_volume_outlives_the_container,
    removed_security_names_are_translated,
    a_format_appended_to_ensure_keeps_the_stored_id,
    removed_tool_options_work_with_a_warning,
    zookeeper_option_without_a_broker_names_the_variable,
    files_that_expect_guards_get_no_open_listeners,
    a_missing_variable_does_not_move_the_data,
    empty_entries_of_lists_are_dropped,
    files_for_confluent_local_get_its_defaults,
    other_files_keep_kafkas_three_replicas,
]
