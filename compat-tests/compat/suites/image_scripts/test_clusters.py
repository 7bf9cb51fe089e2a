"""Several brokers never become separate clusters, and only a single node gets a single node's defaults."""

from compat.runner import Case

from .stage import APACHE, BITNAMI, CONFLUENT, KRAFT, OWN_ADDRESS, ZOOKEEPER, Container

SEVERAL = "seems to have several brokers"
UNDECIDED = "OTTLA_SINGLE_BROKER="
DELAY = "group.initial.rebalance.delay.ms"
REPLICAS = [f"{topic}.replication.factor" for topic in ("offsets.topic", "transaction.state.log")]
ROLES = "KAFKA_PROCESS_ROLES=broker,controller"


def named(host: str) -> str:
    return f"KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://{host}:9092"


def test_settings_that_need_several_brokers_prevent_startup_with_zookeeper(case: Case) -> None:
    container = Container(case)
    for sign in ("KAFKA_MIN_INSYNC_REPLICAS=2", "KAFKA_DEFAULT_REPLICATION_FACTOR=3"):
        container.run(*ZOOKEEPER, UNDECIDED, sign).expect_rejection(SEVERAL)
        container.run(*ZOOKEEPER, sign).expect_success()


def test_a_scaled_service_with_zookeeper_does_not_start(case: Case) -> None:
    container, configure = Container(case), "/etc/confluent/docker/configure"
    variables = [*ZOOKEEPER, UNDECIDED, named("kafka")]
    container.resolve_names_to(OWN_ADDRESS, "192.0.2.2")
    container.run(*variables, command=configure).expect_rejection("another container is also named kafka")
    for addresses in ([OWN_ADDRESS], ["192.0.2.2", "192.0.2.3"]):
        container.resolve_names_to(*addresses)
        container.run(*variables, command=configure).expect_success()


def test_only_a_node_without_given_roles_has_no_rebalance_delay(case: Case) -> None:
    by_hand = "/etc/confluent/docker/configure; kafka-server-start /etc/kafka/kafka.properties"
    for command, variables, delay in (
        (APACHE, [], "0"),
        (CONFLUENT, [], "0"),
        (by_hand, [], "0"),
        (CONFLUENT, ZOOKEEPER, "0"),
        (APACHE, ["KAFKA_CONTROLLER_QUORUM_VOTERS=1@localhost:29093"], "0"),
        (APACHE, ["ALLOW_PLAINTEXT_LISTENER=yes"], "0"),
        (APACHE, ["OTTLA_STRICT=1"], "3000"),
        (APACHE, ["OTTLA_DEVELOPMENT=false"], "3000"),
        (APACHE, KRAFT, "3000"),
        (APACHE, BITNAMI, "3000"),
        (CONFLUENT, [ROLES], "3000"),
    ):
        assert Container(case).run(*variables, command=command).setting(DELAY) == delay, (command, variables)


def test_a_node_of_a_cluster_has_kafkas_replication_factors(case: Case) -> None:
    voters = "CONTROLLER_QUORUM_VOTERS=1@localhost:9093,2@localhost:9095"
    broker = ["KAFKA_CFG_PROCESS_ROLES=broker", "KAFKA_CFG_NODE_ID=2", "KAFKA_CFG_LISTENERS=PLAINTEXT://:9092"]
    joining = ["KAFKA_CFG_CONTROLLER_QUORUM_BOOTSTRAP_SERVERS=other:9093", *BITNAMI[:-1]]
    for variables, replicas in (
        (BITNAMI, "1"),
        ([*BITNAMI, f"KAFKA_CFG_{voters}"], "3"),
        ([*BITNAMI, *broker], "3"),
        (joining, "3"),
        ([ROLES], "1"),
        ([ROLES, f"KAFKA_{voters}"], "3"),
        ([f"KAFKA_{voters}"], "3"),
        (["KAFKA_PROCESS_ROLES=broker", "KAFKA_NODE_ID=2", named("localhost"), KRAFT[-1]], "3"),
        (KRAFT, "3"),
    ):
        startup = Container(case).run(*variables)
        assert [startup.setting(name) for name in REPLICAS] == [replicas] * 2, variables
