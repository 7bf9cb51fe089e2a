"""A security setting that is not applied prevents startup."""

from compat.runner import Case

from .stage import APACHE, BITNAMI, CONFLUENT, KRAFT, ZOOKEEPER, Container

MOUNTED = "/mnt/shared/config/server.properties"
WRITTEN = "/opt/kafka/config/server.properties"
REDPANDA = "rpk redpanda start"
FLAVOURS = [(APACHE, []), (APACHE, KRAFT), (CONFLUENT, KRAFT), (APACHE, ZOOKEEPER), (APACHE, BITNAMI), (REDPANDA, [])]
PLAIN = (
    'org.apache.kafka.common.security.plain.PlainLoginModule required username="a" password="secret" user_a="secret";'
)
JAAS = f"KafkaServer {{ {PLAIN} }};"
SASL = [
    "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
    "KAFKA_INTER_BROKER_LISTENER_NAME=PLAINTEXT",
    "KAFKA_SASL_ENABLED_MECHANISMS=PLAIN",
    "KAFKA_SASL_MECHANISM_INTER_BROKER_PROTOCOL=PLAIN",
]
ACLS = "KAFKA_AUTHORIZER_CLASS_NAME=org.apache.kafka.metadata.authorizer.StandardAuthorizer"
USERS = ["KAFKA_CLIENT_USERS=shop", "KAFKA_CLIENT_PASSWORDS=secret"]


def test_an_unread_file_prevents_startup_in_every_flavour(case: Case) -> None:
    text = f"num.partitions=2\nlistener.name.a.plain.sasl.jaas.config={PLAIN}\n"
    for file in (WRITTEN, "/etc/kafka/server.properties", "/opt/bitnami/kafka/config/kraft/server.properties"):
        container = Container(case)
        container.write(file, text)
        for command, variables in FLAVOURS:
            startup = container.run(*variables, command=command)
            startup.expect_rejection(f"{file} is not read, and its line 2")
            assert "secret" not in startup.output and container.path(file).read_text() == text


def test_the_file_of_another_image_prevents_startup(case: Case) -> None:
    bitnamis = "/bitnami/kafka/config/server.properties"
    for file, command, variables in (
        (bitnamis, APACHE, KRAFT),
        (bitnamis, CONFLUENT, ZOOKEEPER),
        (bitnamis, REDPANDA, []),
        (MOUNTED, REDPANDA, []),
        (MOUNTED, "/opt/bitnami/scripts/kafka/run.sh", BITNAMI),
    ):
        container = Container(case)
        container.write(file, "listeners=SASL_SSL://:9092")
        container.run(*variables, command=command).expect_rejection(f"{file} is not read")


def test_only_lines_that_protect_access_or_data_count(case: Case) -> None:
    container, file = Container(case), "/etc/kafka/server.properties"
    for line in (
        "listeners=A://:9092,\\\n  SSL://:9093",
        "listener.security.protocol.map: PLAINTEXT:SSL,SSL:SSL",
        "authorizer.class.name = kafka.security.authorizer.AclAuthorizer\r\n",
        "log.retention.hours=-1",
        "log.retention.bytes=1000",
        "log.dir=/data",
        "log.dirs=/data",
    ):
        container.write(file, line)
        container.run().expect_rejection(f"{file} is not read")
    container.write(
        file, "#ssl.client.auth=required\nbroker.rack=lossless\nlog.retention.hours=168\nlog.retention.ms=1"
    )
    container.run("KAFKA_LOG_RETENTION_MS=1").expect_success()


def test_a_byte_order_mark_hides_no_setting(case: Case) -> None:
    container = Container(case)
    container.write(MOUNTED, "\ufeffbroker.rack=zürich\n")
    assert container.run(*KRAFT).setting("broker.rack") == r"z\u00fcrich"
    container.write(MOUNTED, "\ufefflisteners=SSL://:9092\n")
    container.run(*KRAFT).expect_rejection("every listener is PLAINTEXT")
    container.path(MOUNTED).write_text("broker.rack=a\n", encoding="utf-16")
    container.run(*KRAFT).expect_rejection(f"{MOUNTED} has a NUL byte")
    container.path(MOUNTED).unlink()
    container.write("/etc/kafka/server.properties", "\ufefflog.dirs=/data\n")
    container.run().expect_rejection("is not read, and its line 1")


def test_a_byte_order_mark_is_no_part_of_a_password(case: Case) -> None:
    container = Container(case)
    container.write("/etc/kafka/secrets/password", "\ufeffsecret\n")
    container.write(MOUNTED, "num.partitions=2\n")
    container.run(*KRAFT, "KAFKA_SSL_KEY_CREDENTIALS=password").expect_success()
    assert "\nssl.key.password=secret\n" in container.path(WRITTEN).read_text()


def test_a_mounted_file_is_not_overwritten(case: Case) -> None:
    container = Container(case)
    container.write(WRITTEN, "num.partitions=2")
    container.mount(WRITTEN)
    container.run(*ZOOKEEPER).expect_rejection("would be overwritten")
    assert container.path(WRITTEN).read_text() == "num.partitions=2"


def test_a_secured_container_restarts_with_its_generated_file(case: Case) -> None:
    container, login = Container(case), "KAFKA_LISTENER_NAME_PLAINTEXT_PLAIN_SASL_JAAS_CONFIG"
    for password in ("first", "second"):
        container.run(*KRAFT, *SASL, f"{login}={PLAIN.replace('secret', password)}").expect_success()
    # Earlier releases did not mark the file.
    container.write(WRITTEN, container.path(WRITTEN).read_text().partition("# Written")[0])
    container.run(*KRAFT, *SASL, f"{login}={PLAIN.replace('secret', 'second')}").expect_success()
    container = Container(case)
    for _ in range(2):
        container.run(*BITNAMI, *SASL, *USERS).expect_success()


def test_the_unmarked_file_of_an_earlier_release_allows_another_password(case: Case) -> None:
    container, login = Container(case), "KAFKA_LISTENER_NAME_PLAINTEXT_PLAIN_SASL_JAAS_CONFIG"
    container.run(*KRAFT, *SASL, f"{login}={PLAIN} ").expect_success()
    unmarked = container.path(WRITTEN).read_text().partition("# Written")[0]
    for value in (f"{PLAIN} ", PLAIN.replace("secret", "changed")):
        container.write(WRITTEN, unmarked)
        container.run(*KRAFT, *SASL, f"{login}={value}").expect_success()
    for text in ("listeners=SASL_SSL://:9092", "log.retention.bytes=1000", "ssl.client.auth=required"):
        container.write(WRITTEN, text)
        container.run(*KRAFT, "KAFKA_SSL_CLIENT_AUTH=").expect_rejection(f"{WRITTEN} is not read")
        assert container.path(WRITTEN).read_text() == text


def test_the_command_ottla_is_checked_if_it_starts_a_node_without_a_file(case: Case) -> None:
    container, ottla = Container(case), "/usr/lib/ottla/entrypoint ottla"
    container.run(command=ottla).expect_success()
    container.run(*USERS, command=ottla).expect_rejection("KAFKA_CLIENT_USERS is Bitnami's")
    container.run("REDPANDA_ENABLE_SASL=true", command=ottla).expect_rejection("REDPANDA_ENABLE_SASL asks for")
    container.write(MOUNTED, "listeners=SASL_SSL://:9092")
    container.write("/mnt/seed.yaml", "")
    for arguments in ("", "--ui --port 9092", "--seed /mnt/seed.yaml"):
        container.run(command=f"{ottla} {arguments}").expect_rejection(f"{MOUNTED} is not read")
    for arguments in (MOUNTED, f"--ui {MOUNTED}", "--version", "--help", "doctor", "kafka-topics --list"):
        assert container.run(*USERS, command=f"{ottla} {arguments}").output == f"ottla {arguments}\n"


def test_variables_that_are_not_applied_prevent_startup(case: Case) -> None:
    container = Container(case)
    for variables, text in (
        ([*KRAFT, *USERS], "KAFKA_CLIENT_USERS is Bitnami's"),
        ([*ZOOKEEPER, "KAFKA_TLS_CLIENT_AUTH=required"], "KAFKA_TLS_CLIENT_AUTH is Bitnami's"),
        ([*KRAFT, "KAFKA_CFG_LISTENERS=SSL://:9092"], "KAFKA_LISTENERS would override it"),
        ([*KRAFT, "KAFKA_CFG_LOG_RETENTION_MS=-1"], "Data could be lost"),
        ([*KRAFT, "ALLOW_PLAINTEXT_LISTENER=no"], "The listener PLAINTEXT is PLAINTEXT"),
        ([*KRAFT, "RP_BOOTSTRAP_USER=admin:secret"], "RP_BOOTSTRAP_USER asks for"),
        ([*BITNAMI, "REDPANDA_ENABLE_SASL=true"], "REDPANDA_ENABLE_SASL asks for"),
        ([*KRAFT, "REDPANDA_KAFKA_ADDRESS=0.0.0.0:9092|sasl"], "REDPANDA_KAFKA_ADDRESS asks for"),
        ([*ZOOKEEPER, "CUSTOM_INIT_SCRIPT=true"], "CUSTOM_INIT_SCRIPT is not run"),
        ([*ZOOKEEPER, "KAFKA_ADVERTISED_PROTOCOL_NAME=SSL"], "without its authentication"),
        (["KAFKA_SASL_ENABLED_MECHANISMS=PLAIN"], "every listener is PLAINTEXT"),
        ([*KRAFT, "KAFKA_SSL_KEYSTORE_FILENAME=store"], "every listener is PLAINTEXT"),
        ([*ZOOKEEPER, "KAFKA_SSL_CLIENT_AUTH=required"], "every listener is PLAINTEXT"),
        (["OTTLA_SCHEMA_REGISTRY=8081", "SCHEMA_REGISTRY_AUTHENTICATION_METHOD=BASIC"], "registry does not read it"),
        ([*BITNAMI, ACLS, "KAFKA_CFG_SUPER_USERS=User:a", "KAFKA_SUPER_USERS=User:b"], "would override it"),
        ([*BITNAMI, "ALLOW_PLAINTEXT_LISTENER=no"], "The listener PLAINTEXT is PLAINTEXT"),
        ([*BITNAMI, "KAFKA_TLS_CLIENT_AUTH=required"], "no listener would use it"),
        ([*BITNAMI, "KAFKA_INTER_BROKER_USER=a"], "no listener would use them: KAFKA_INTER_BROKER_USER"),
    ):
        startup = container.run(*variables)
        startup.expect_rejection(text)
        assert "secret" not in startup.output
    container.run(*USERS, command=REDPANDA).expect_rejection("KAFKA_CLIENT_USERS is Bitnami's")


def test_a_setting_that_would_change_nothing_does_not_prevent_startup(case: Case) -> None:
    leftovers = [
        "KAFKA_CFG_LOG_RETENTION_HOURS=168",
        "KAFKA_CFG_LOG_CLEANUP_POLICY=delete",
        "KAFKA_CFG_ALLOW_EVERYONE_IF_NO_ACL_FOUND=false",
        "KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SSL:SSL",
        "KAFKA_CFG_AUTHORIZER_CLASS_NAME=",
    ]
    clients_log_in = [
        "KAFKA_CFG_LISTENERS=CLIENT://:9094,PLAINTEXT://:9092,CONTROLLER://:9093",
        "KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP=CLIENT:SASL_PLAINTEXT,PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT",
        *USERS,
    ]
    for variables in (
        [*KRAFT, *leftovers],
        [*KRAFT, ACLS, *leftovers],
        [*KRAFT, "KAFKA_TLS_PORT=tcp://192.0.2.1:9093", "KAFKA_TLS_CLIENT_AUTH=none", "REDPANDA_ENABLE_SASL=false"],
        ["KAFKA_TLS_ENABLED=false"],
        [*BITNAMI, "KAFKA_TLS_CLIENT_AUTH=none", "KAFKA_TLS_TYPE=JKS"],
        [*BITNAMI, "KAFKA_CFG_SUPER_USERS=User:a", "KAFKA_SUPER_USERS=User:b"],
        [*BITNAMI, *clients_log_in, "KAFKA_INTER_BROKER_USER=a", "KAFKA_INTER_BROKER_PASSWORD=b"],
    ):
        container = Container(case)
        container.write("/etc/kafka/server.properties", "log.retention.hours = 168\nssl.client.auth: none\n")
        assert container.run(*variables).setting("log.retention.hours") == "168", variables


def test_a_variable_that_the_node_already_satisfies_does_not_prevent_startup(case: Case) -> None:
    authorizer = "AUTHORIZER_CLASS_NAME=kafka.security.authorizer.AclAuthorizer"
    tls = [*KRAFT, "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=PLAINTEXT:SSL,CONTROLLER:PLAINTEXT", SASL[1]]
    for variables in (
        [*ZOOKEEPER, f"KAFKA_{authorizer}", f"KAFKA_CFG_{authorizer}"],
        [*tls, "ALLOW_PLAINTEXT_LISTENER=no"],
        [*BITNAMI, *SASL, *USERS, "ALLOW_PLAINTEXT_LISTENER=no"],
        [*tls, "KAFKA_TLS_CLIENT_AUTH=false"],
        [*tls, "KAFKA_SSL_CLIENT_AUTH=required", "KAFKA_TLS_CLIENT_AUTH=none"],
    ):
        Container(case).run(*variables).expect_success()


def test_redpandas_files_prevent_the_startup_of_kafka(case: Case) -> None:
    container, file = Container(case), "/etc/redpanda/.bootstrap.yaml"
    for text in ("enable_sasl: true", "redpanda:\n  kafka_api_tls:\n    - enabled: true"):
        container.write(file, text)
        for command, variables in ((APACHE, KRAFT), (CONFLUENT, ZOOKEEPER), (APACHE, BITNAMI)):
            container.run(*variables, command=command).expect_rejection(f"{file} asks for authentication")
    container.write(file, "enable_sasl: false\n# kafka_api_tls: on\nrack: a")
    container.run(*KRAFT).expect_success()


def test_a_jaas_file_is_applied_or_rejected(case: Case) -> None:
    container, file = Container(case), "/bitnami/kafka/config/kafka_jaas.conf"
    option = f"KAFKA_OPTS=-Djava.security.auth.login.config={file}"
    container.write(file, JAAS)
    container.run(*KRAFT, *SASL).expect_rejection(f"{file} is not read")
    container.run(*KRAFT, option).expect_rejection("every listener is PLAINTEXT")
    container.run(*KRAFT, *SASL, option).expect_success()
    container.run(*BITNAMI).expect_rejection("every listener is PLAINTEXT")
    container.run(*BITNAMI, *SASL, *USERS).expect_rejection("would ignore the file")
    container.run(*BITNAMI, *SASL).expect_success()


def test_bitnamis_tls_variables_do_not_override_kafkas(case: Case) -> None:
    container = Container(case)
    for name in ("kafka.keystore.jks", "kafka.truststore.jks", "own.jks"):
        container.write(f"/bitnami/kafka/config/certs/{name}", name)
    tls = [*BITNAMI, "KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP=PLAINTEXT:SSL,CONTROLLER:PLAINTEXT", SASL[1]]
    both = ["KAFKA_CFG_SSL_CLIENT_AUTH=required", "KAFKA_TLS_CLIENT_AUTH=none"]
    container.run(*tls, *both).expect_rejection("sets ssl.client.auth to required")
    trusted = "KAFKA_CFG_SSL_TRUSTSTORE_LOCATION=/bitnami/kafka/config/certs"
    container.run(*tls, f"{trusted}/own.jks").expect_rejection("KAFKA_TLS_TRUSTSTORE_FILE")
    assert container.run(*tls, f"{trusted}/kafka.truststore.jks").setting("ssl.client.auth") == "required"


def test_a_controller_may_share_the_variables_of_its_brokers(case: Case) -> None:
    controller = [
        *(variable for variable in BITNAMI if "ADVERTISED" not in variable),
        "KAFKA_CFG_PROCESS_ROLES=controller",
        "KAFKA_CFG_LISTENERS=CONTROLLER://:9093",
        *SASL,
        *USERS,
    ]
    Container(case).run(*controller).expect_success()
    startup = Container(case).run(*controller, "KAFKA_CONTROLLER_USER=a")
    assert startup.exit_code == 0 and "KAFKA_CONTROLLER_USER has no effect" in startup.output, startup.output


def test_zookeeper_mode_keeps_the_listeners_of_a_mounted_file(case: Case) -> None:
    container = Container(case)
    lines = ["listeners=A://:9092,\\", "  B://:9094", "listener.security.protocol.map: A:SSL,B:SASL_SSL"]
    container.write(MOUNTED, "\n".join([*lines, "inter.broker.listener.name=A", "broker.id=1"]))
    startup = container.run(*ZOOKEEPER)
    assert startup.setting("listeners").startswith("A://:9092,B://:9094,"), startup.output
    assert startup.setting("listener.security.protocol.map").endswith(",A:SSL,B:SASL_SSL"), startup.output


def test_a_variable_does_not_open_the_listeners_of_a_mounted_file(case: Case) -> None:
    container = Container(case)
    container.write(MOUNTED, "listeners=SASL_SSL://:9092")
    container.run(*KRAFT).expect_rejection(f"{MOUNTED} configures authentication or TLS")


def test_secrets_are_read_for_a_tls_listener_with_any_name(case: Case) -> None:
    container = Container(case)
    container.write("/etc/kafka/secrets/trusted", "")
    tls = ["KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=PLAINTEXT:SSL,CONTROLLER:PLAINTEXT", SASL[1]]
    startup = container.run(*KRAFT, *tls, "KAFKA_SSL_TRUSTSTORE_FILENAME=trusted")
    assert startup.setting("ssl.truststore.location") == "/etc/kafka/secrets/trusted"


def test_the_schema_registry_rejects_what_would_secure_its_port(case: Case) -> None:
    container, servers = Container(case), "SCHEMA_REGISTRY_KAFKASTORE_BOOTSTRAP_SERVERS=localhost:9092"
    for variable in ("SSL_CLIENT_AUTH=true", "AUTHENTICATION_ROLES=admin", "INTER_INSTANCE_PROTOCOL=https"):
        container.run(servers, f"SCHEMA_REGISTRY_{variable}").expect_rejection("this port has neither")
    harmless = ["SCHEMA_REGISTRY_SSL_CLIENT_AUTH=false", "SCHEMA_REGISTRY_KAFKASTORE_SSL_KEY_PASSWORD=secret"]
    assert "ottla schema-registry" in container.run(servers, *harmless).output
    container.write("/etc/schema-registry/schema-registry.properties", "authentication.method=BASIC")
    container.run(servers).expect_rejection("schema-registry.properties is not read")
