use super::*;
use ottla_broker::boot::{Options, configuration};

fn translate(flags: &str, variable: &str, yaml: &str) -> Result<Node, Error> {
    let arguments: Vec<String> = flags.split_whitespace().map(str::to_owned).collect();
    let environment = Vec::from_iter(variable.split_once('=').map(|(name, value)| (name.to_owned(), value.to_owned())));
    let mut settings = Settings::default();
    settings.add_yaml("test", "", yaml)?;
    Node::new(Inputs {
        line: &CommandLine::parse(&arguments),
        environment: &environment,
        settings,
        is_local: |_| false,
    })
}

/// Asserts that the configuration is valid, and has these space-separated properties.
fn assert_properties(node: &Node, expected: &str) {
    for property in expected.split(' ') {
        assert!(node.overrides.iter().any(|it| it == property), "{property} is not in {:?}", node.overrides);
    }
    let config = configuration(&Options { overrides: node.overrides.clone(), ..Options::default() });
    assert_eq!(config.err().map(|error| error.message), None);
}

#[test]
fn defaults_are_redpandas_ports() {
    let node = translate("--overprovisioned --smp 1 --check=false", "", "").unwrap();
    assert_properties(&node, "node.id=0 advertised.listeners=PLAINTEXT://localhost:9092");
    assert_eq!(node.schema_registries, ["0.0.0.0:8081"]);
    assert_eq!((node.admin_listener.as_str(), node.warnings.len()), ("0.0.0.0:9644", 0));
}

#[test]
fn listeners_are_paired_by_name() {
    let flags = "--kafka-addr out://0.0.0.0:19092,in://[::] --advertise-kafka-addr in://bus --advertise-rpc-addr bus";
    let node = translate(flags, "", "").unwrap();
    assert_properties(&node, "advertised.listeners=OUT://localhost:19092,IN://bus:9092 inter.broker.listener.name=IN");
    assert_eq!(node.local_address, "localhost:19092");
}

#[test]
fn flags_override_variables_which_override_files() {
    let yaml = "redpanda:\n  advertised_kafka_api:\n    - address: file\n      port: 1\n";
    let variable = "REDPANDA_ADVERTISE_KAFKA_ADDRESS=variable:1";
    for (flags, variable, host) in
        [("", "", "file"), ("", variable, "variable"), ("--advertise-kafka-addr flag:1", variable, "flag")]
    {
        assert_properties(
            &translate(flags, variable, yaml).unwrap(),
            &format!("advertised.listeners=PLAINTEXT://{host}:1"),
        );
    }
}

#[test]
fn only_the_first_seed_is_a_controller() {
    let node = |host| translate(&format!("--seeds bus-1,bus-2 --advertise-rpc-addr {host}"), "", "");
    assert_properties(&node("bus-1").unwrap(), "controller.quorum.voters=0@bus-1:33145");
    assert_properties(
        &node("bus-2").unwrap(),
        "process.roles=broker node.id=2 controller.quorum.bootstrap.servers=bus-1:33145",
    );
    assert!(node("other").unwrap_err().to_string().contains("--node-id"));
}

#[test]
fn internal_topics_are_replicated_to_the_known_nodes() {
    for (seeds, host, replicas, min_isr) in [
        ("bus-1", "bus-1", 1, 1),
        ("bus-1", "bus-2", 2, 1),
        ("bus-1,bus-2,bus-3", "bus-1", 3, 2),
        ("bus-1,bus-2,bus-3", "bus-4", 3, 2),
    ] {
        let node = translate(&format!("--seeds {seeds} --advertise-rpc-addr {host}"), "", "").unwrap();
        let expected = format!("offsets.topic.replication.factor={replicas} transaction.state.log.min.isr={min_isr}");
        assert_properties(&node, &expected);
    }
    let node = translate("", "KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR=3", "").unwrap();
    assert!(!node.overrides.iter().any(|it| it.starts_with("offsets.topic.replication.factor=")));
}

#[test]
fn settings_are_translated_or_reported() {
    let flags = "--set redpanda.default_topic_partitions=4 --set redpanda.enable_sasl=false";
    let node = translate(flags, "", "auto_create_topics_enabled: false\ncloud_storage_disable_tls: true").unwrap();
    assert_properties(&node, "num.partitions=4 auto.create.topics.enable=false");
    assert_eq!(node.warnings, ["These Redpanda settings have no effect: cloud_storage_disable_tls, enable_sasl."]);
}

#[test]
fn null_removes_a_retention_limit() {
    let node = translate("--set redpanda.retention_bytes=null", "", "retention_bytes: 1\nlog_retention_ms: ~").unwrap();
    assert_properties(&node, "log.retention.bytes=-1 log.retention.ms=-1");
}

#[test]
fn authentication_and_tls_are_rejected_from_every_source() {
    for (flags, variable, yaml) in [
        ("--set redpanda.enable_sasl=true", "", ""),
        ("--set=redpanda.kafka_api_tls[0].enabled=true", "", ""),
        (r#"--set redpanda.kafka_api=[{"port":9092,"authentication_method":"sasl"}]"#, "", ""),
        ("--set redpanda={enable_sasl:true}", "", ""),
        ("--kafka-addr in://0.0.0.0:9092|sasl", "", ""),
        ("--schema-registry-addr 0.0.0.0:8081|http_basic", "", ""),
        ("-X pass=secret", "", ""),
        ("", "RP_BOOTSTRAP_USER=admin:secret", ""),
        ("", "KAFKA_LISTENERS=SASL_SSL://:9092", ""),
        ("", "KAFKA_SSL_CLIENT_AUTH=required", ""),
        ("", "KAFKA_OPTS=-Djava.security.auth.login.config=/secret", ""),
        ("--kafka-addr sasl_ssl://0.0.0.0:9092", "", ""),
        ("", "", "kafka_enable_authorization: true"),
        ("", "", "redpanda:\n  admin_api_tls:\n    - enabled: true"),
    ] {
        let error = translate(flags, variable, yaml).unwrap_err();
        assert!(matches!(error, Error::Security(_)) && !error.to_string().contains("secret"), "{error}");
    }
}

#[test]
fn invalid_input_is_named_in_the_error() {
    for (flags, yaml, expected) in [
        ("--kafka-addr host:port", "", "\"host:port\" for --kafka-addr"),
        ("--kafka-addr --smp 1", "", "\"\" for --kafka-addr"),
        ("--kafka-adr host", "", "--kafka-adr is not supported"),
        ("--set rack", "", "KEY=VALUE"),
        ("", "a: &on true\nenable_sasl: *on", "aliases"),
    ] {
        let message = translate(flags, "", yaml).unwrap_err().to_string();
        assert!(message.contains(expected), "{message}");
    }
}
