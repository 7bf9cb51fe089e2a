//! Tests of the node's configuration as a whole: layers, defaults, validation errors.

use super::*;
use std::path::PathBuf;

fn load(file: Option<&str>, environment: &[(&str, &str)], overrides: &[&str]) -> Result<BrokerConfig, ConfigError> {
    let settings = Settings::load(Sources {
        file: file.map(|text| (PathBuf::from("server.properties"), text.as_bytes())),
        environment: environment.iter().map(|(k, v)| ((*k).to_owned(), (*v).to_owned())).collect(),
        overrides: overrides.iter().map(|s| (*s).to_owned()).collect(),
        port: None,
        default_log_dir: "/tmp/ottla-logs".to_owned(),
    })?;
    BrokerConfig::new(settings)
}

const COMBINED: &str = "\
process.roles=broker,controller
node.id=7
controller.quorum.voters=7@localhost:9093
listeners=INSIDE://:9092,CONTROLLER://:9093
advertised.listeners=INSIDE://kafka.example:9092
listener.security.protocol.map=INSIDE:PLAINTEXT,CONTROLLER:PLAINTEXT
inter.broker.listener.name=INSIDE
controller.listener.names=CONTROLLER
log.dirs=/a, /b
";

#[test]
fn without_a_file_the_built_in_values_apply() {
    let config = load(None, &[], &[]).unwrap();
    assert_eq!((config.node_id, config.roles), (1, broker_config::Roles { broker: true, controller: true }));
    assert_eq!(config.listeners.len(), 1);
    assert_eq!(config.advertised_listeners[0].host.as_deref(), Some("localhost"));
    assert_eq!(config.log_dirs, ["/tmp/ottla-logs"]);
    assert_eq!(config.groups.initial_rebalance_delay_ms, 0);
    assert_eq!(config.groups.offsets_topic_replication_factor, 1);
    assert_eq!(config.sockets.memory_budget_bytes, 256 << 20);
    assert_eq!(config.quorum.election_timeout_ms, None);
    assert_eq!(config.topic_settings, TopicSettings::default());
    assert_eq!(config.notices(), []);
}

#[test]
fn only_a_development_node_has_other_defaults_than_kafka() {
    let of = |file, environment: &[(&str, &str)]| {
        let config = load(file, environment, &[]).unwrap();
        let factors = ["offsets.topic", "transaction.state.log", "share.coordinator.state.topic"]
            .map(|topic| config.values.get(&format!("{topic}.replication.factor")).unwrap().to_text());
        let shown = explain::explain(&config).iter().any(|line| line.to_string().ends_with("a development node"));
        assert_eq!(shown, config.settings.is_development());
        (shown, factors.concat(), config.groups.initial_rebalance_delay_ms)
    };
    let roles = ("KAFKA_PROCESS_ROLES", "broker,controller");
    let declared = (layers::DEVELOPMENT_VARIABLE, "true");
    let cluster = [
        ("KAFKA_CONTROLLER_QUORUM_VOTERS", "1@a:9093,2@b:9093,3@c:9093"),
        ("KAFKA_CONTROLLER_LISTENER_NAMES", "CONTROLLER"),
        ("KAFKA_LISTENERS", "PLAINTEXT://a:9092,CONTROLLER://a:9093"),
    ];
    assert_eq!(of(None, &[]), (true, "111".into(), 0));
    assert_eq!(of(None, &[roles]), (false, "333".into(), 3000));
    assert_eq!(of(None, &[roles, declared]), (true, "111".into(), 0));
    assert_eq!(of(None, &[&cluster[..], &[roles]].concat()), (false, "333".into(), 3000));
    assert_eq!(of(None, &cluster), (true, "333".into(), 0));
    assert_eq!(of(Some(COMBINED), &[]), (false, "333".into(), 3000));
    assert_eq!(of(Some(COMBINED), &[declared]), (true, "333".into(), 0));
    assert_eq!(of(Some(COMBINED), &[declared, ("KAFKA_GROUP_INITIAL_REBALANCE_DELAY_MS", "7")]).2, 7);
}

#[test]
fn a_development_node_has_short_group_waits_unless_it_is_strict_or_they_are_set() {
    for protocol in ["consumer", "share", "streams"] {
        let waits = |config: BrokerConfig| {
            ["heartbeat", "min.heartbeat", "assignment"]
                .map(|it| config.values.int(&format!("group.{protocol}.{it}.interval.ms")))
        };
        let with = |setting: &str| waits(load(None, &[], &[&format!("group.{protocol}.{setting}")]).unwrap());
        assert_eq!(with("session.timeout.ms=50000"), [100, 100, 0]);
        assert_eq!(with("heartbeat.interval.ms=7000"), [7000, 100, 0]);
        assert_eq!(with("min.heartbeat.interval.ms=1000"), [5000, 1000, 0]);
        assert_eq!(with("min.assignment.interval.ms=500"), [100, 100, 1000]);
        assert_eq!(waits(load(Some(COMBINED), &[], &[]).unwrap()), [5000, 5000, 1000]);
        let strict = load(None, &[], &[]).unwrap().settings.with_strictness(strict::Strictness::strict(None));
        assert_eq!(waits(BrokerConfig::new(strict).unwrap()), [5000, 5000, 1000]);
    }
}

#[test]
fn a_listener_that_is_advertised_on_loopback_stays_there_outside_the_image() {
    let bound = |host: &str, volume| {
        let advertised = format!("PLAINTEXT://{host}:19092");
        let environment = [("KAFKA_ADVERTISED_LISTENERS", &*advertised), (VOLUME_VARIABLE, volume)];
        load(None, &environment, &[]).unwrap().settings.get("listeners").unwrap().value.clone()
    };
    for host in ["localhost", "LocalHost", "kafka.localhost", "127.0.0.1", "127.0.1.1", "[::1]"] {
        assert_eq!(bound(host, ""), format!("PLAINTEXT://{host}:19092"));
        assert_eq!(bound(host, "/volume"), "PLAINTEXT://0.0.0.0:19092");
    }
    for host in ["kafka", "localhost.example", "10.0.0.1"] {
        assert_eq!(bound(host, ""), "PLAINTEXT://0.0.0.0:19092");
    }
}

#[test]
fn with_a_file_missing_keys_have_the_defaults_of_kafka() {
    let config = load(Some(COMBINED), &[], &[]).unwrap();
    assert_eq!(config.node_id, 7);
    assert_eq!(config.groups.initial_rebalance_delay_ms, 3000);
    assert_eq!(config.groups.offsets_topic_replication_factor, 3);
    assert_eq!(config.log_dirs, ["/a", "/b"]);
    assert_eq!(config.metadata_log_dir, "/a");
    let names: Vec<&str> = config.broker_listeners().map(|e| e.listener.as_str()).collect();
    assert_eq!(names, ["INSIDE"]);
    assert_eq!(config.controller_listeners().count(), 1);
    assert_eq!(config.advertised_controller_listeners[0].host.as_deref(), Some("localhost"));
    assert_eq!(config.advertised_listeners[0].host.as_deref(), Some("kafka.example"));
    assert_eq!(config.inter_broker_listener, "INSIDE");
}

#[test]
fn a_map_setting_may_end_in_a_comma_but_a_list_may_not() {
    let maps = [
        "listener.security.protocol.map=INSIDE:PLAINTEXT,CONTROLLER:PLAINTEXT,",
        "max.connections.per.ip.overrides=127.0.0.1:3,",
    ];
    let config = load(Some(COMBINED), &[], &maps).unwrap();
    assert_eq!(config.protocol_map, load(Some(COMBINED), &[], &[]).unwrap().protocol_map);
    assert_eq!(config.sockets.connections_per_ip_overrides, [("127.0.0.1".to_owned(), 3)]);
    assert!(load(Some(COMBINED), &[], &["log.cleanup.policy=delete,"]).is_err());
}

#[test]
fn override_wins_over_environment_over_file() {
    let file = format!("{COMBINED}num.partitions=2\nnum.io.threads=2\nlog.retention.hours=2\n");
    let env = [("KAFKA_NUM_PARTITIONS", "3"), ("KAFKA_LOG_RETENTION_HOURS", "3")];
    let config = load(Some(&file), &env, &["num.partitions=4"]).unwrap();
    assert_eq!(config.topics.num_partitions, 4);
    assert_eq!(
        config.settings.origin("num.partitions").to_string(),
        "on the command line by --override num.partitions=4"
    );
    assert_eq!(config.values.int("log.retention.hours"), 3);
    assert_eq!(
        config.settings.origin("log.retention.hours").to_string(),
        "by the environment variable KAFKA_LOG_RETENTION_HOURS"
    );
    assert_eq!(config.settings.origin("num.io.threads").to_string(), "in server.properties, line 11");
}

#[test]
fn variables_that_name_no_key_do_no_harm() {
    for variable in [
        "KAFKA_HOME",
        "KAFKA_PORT",
        "KAFKA_OPTS",
        "KAFKA_HEAP_OPTS",
        "KAFKA_VERSION",
        "KAFKA_SERVICE_HOST",
        "KAFKA_",
        "PATH",
    ] {
        assert_eq!(layers::environment_setting(variable), None, "{variable}");
    }
    for (variable, key) in [
        ("KAFKA_LOG_DIRS", "log.dirs"),
        ("KAFKA_KAFKA_METRICS_REPORTERS", "kafka.metrics.reporters"),
        ("KAFKA_LISTENER_NAME_INSIDE_SSL_KEYSTORE_LOCATION", "listener.name.inside.ssl.keystore.location"),
        ("KAFKA_LISTENER_NAME_A___B_SASL_JAAS_CONFIG", "listener.name.a-b.sasl.jaas.config"),
        ("KAFKA_LISTENER_NAME_A__B_PLAIN_SASL_JAAS_CONFIG", "listener.name.a_b.plain.sasl.jaas.config"),
        ("KAFKA_CONFIG_PROVIDERS", "config.providers"),
        ("KAFKA_CONFIG_PROVIDERS_ENV_CLASS", "config.providers.env.class"),
        ("KAFKA_CONFIG_PROVIDERS_FILE_PARAM_ALLOWED_PATHS", "config.providers.file.param.allowed.paths"),
    ] {
        assert_eq!(layers::environment_setting(variable).as_deref(), Some(key));
    }
    assert!(load(None, &[("KAFKA_PORT", "tcp://10.0.0.1:9092")], &[]).is_ok());
}

#[test]
fn a_bad_value_names_key_value_rule_and_place() {
    let file = format!("{COMBINED}num.partitions=many\n");
    assert_eq!(
        load(Some(&file), &[], &[]).unwrap_err().to_string(),
        "Invalid value many for configuration num.partitions: Not a number of type INT (allowed: INT, [1,...]; set in \
         server.properties, line 10)"
    );
    assert_eq!(
        load(None, &[("KAFKA_NUM_PARTITIONS", "0")], &[]).unwrap_err().to_string(),
        "Invalid value 0 for configuration num.partitions: Value must be at least 1 (allowed: INT, [1,...]; set by the \
         environment variable KAFKA_NUM_PARTITIONS)"
    );
    assert_eq!(
        load(None, &[], &["queued.max.request.bytes=5"]).unwrap_err().to_string(),
        "requirement failed: queued.max.request.bytes must be larger or equal to socket.request.max.bytes \
         (queued.max.request.bytes=5 was set on the command line by --override queued.max.request.bytes=5; \
         socket.request.max.bytes=104857600 was set by Ottla's default)"
    );
    assert_eq!(
        load(Some("process.roles=broker\nlisteners=PLAINTEXT://:9092"), &[], &[]).unwrap_err().to_string(),
        "Missing required configuration \"controller.listener.names\" which has no default value."
    );
}

/// The notices logged at startup with this file, these variables and these overrides.
fn logged(file: &str, environment: &[(&str, &str)], overrides: &[&str]) -> Vec<notices::Notice> {
    load(Some(&format!("{COMBINED}{file}")), environment, overrides).unwrap().notices()
}

#[test]
fn unknown_and_ineffective_settings_are_reported() {
    use notices::Notice::{Remark, Warning};
    let file = "nonsense.key=1\nnum.io.threads=4\nnum.network.threads=4\nlistener.name.inside.sasl.oauthbearer.assertion.file=k\n";
    let expected = [
        Warning("These configurations '[nonsense.key]' were supplied but are not used yet.".into()),
        Warning(
            "listener.name.inside.sasl.oauthbearer.assertion.file (set in server.properties, line 13) has no effect yet: \
             tokens are fetched with a client secret only. Check that you can do without this, and remove the setting."
                .into(),
        ),
        Remark(
            "num.io.threads (set in server.properties, line 11), num.network.threads (set in server.properties, line 12) \
             have no effect: there are no such threads: one runtime serves everything."
                .into(),
        ),
    ];
    assert_eq!(logged(file, &[], &[]), expected);
    // The values of Kafka's sample file cause no notices.
    let sample: String = layers::SAMPLE.iter().map(|(key, value)| format!("{key}={value}\n")).collect();
    assert!(sample.contains("num.io.threads=8\n") && sample.contains("transaction.state.log.min.isr=1\n"));
    assert_eq!(logged(&sample, &[], &[]), []);
}

#[test]
fn a_mistyped_setting_is_reported_with_a_suggestion() {
    for (key, known) in [
        ("num.partitons", "num.partitions"),
        ("NUM.PARTITIONS", "num.partitions"),
        ("num_partitions", "num.partitions"),
        ("\"num.partitions\"", "num.partitions"),
        ("auto.create.topic.enable", "auto.create.topics.enable"),
        ("auto.create.topics", "auto.create.topics.enable"),
        ("retention.ms", "log.retention.ms"),
    ] {
        let logged = logged("", &[], &[&format!("{key}=3")]);
        let place = format!("{key} (set on the command line by --override {key}=[hidden])");
        assert_eq!(logged.len(), 1);
        assert_eq!(logged[0].to_string(), format!("{place} is not a broker setting: did you mean {known}?"));
    }
}

#[test]
fn a_setting_with_two_values_in_one_file_is_reported() {
    let logged = logged("num.partitions=2\nbroker.rack=a\nnum.partitions=3\nbroker.rack=a\n", &[], &[]);
    let text = "num.partitions is set in server.properties, line 10, and again further down. Only the last value is used. Remove the others.";
    assert_eq!(logged, [notices::Notice::Warning(text.into())]);
}

#[test]
fn variables_of_other_images_and_mistyped_ones_are_reported() {
    let environment = [
        ("KAFKA_CFG_NODE_ID", "1"),
        ("KAFKA_CFG_LISTENERS", "PLAINTEXT://:9092"),
        ("KAFKA_CREATE_TOPICS", "t:1:1"),
        ("KAFKA_NUM_PARTITONS", "7"),
        ("KAFKA_ADVERTISED_HOST_NAME", "kafka"),
        ("KAFKA_CLUSTER_ID", "x"),
        ("KAFKA_BOOTSTRAP_SERVERS", "kafka:9092"),
        ("KAFKA_CLIENT_USERS", "alice"),
    ];
    let logged: Vec<String> = logged("", &environment, &[]).iter().map(ToString::to_string).collect();
    let expected = [
        "The variable KAFKA_NUM_PARTITONS matches no setting and is ignored. Did you mean KAFKA_NUM_PARTITIONS?",
        "The variable KAFKA_ADVERTISED_HOST_NAME is ignored. Set KAFKA_ADVERTISED_LISTENERS to PLAINTEXT://HOST:PORT instead.",
        "The variable KAFKA_CLUSTER_ID is ignored. Set CLUSTER_ID instead.",
        "These variables are ignored: KAFKA_CFG_NODE_ID, KAFKA_CFG_LISTENERS. Use the names of Apache Kafka's image, such as \
         KAFKA_NODE_ID instead of KAFKA_CFG_NODE_ID.",
        "These variables match no setting and are ignored: KAFKA_BOOTSTRAP_SERVERS, KAFKA_CLIENT_USERS.",
    ];
    assert_eq!(logged, expected);
    // What Kafka's own scripts, its image and Kubernetes set.
    let harmless = [
        "HOME",
        "OPTS",
        "VERSION",
        "PORT",
        "SERVICE_HOST",
        "SERVICE_PORT",
        "PORT_9092_TCP",
        "PORT_9092_TCP_ADDR",
        "HEADLESS_SERVICE_HOST",
        "UI_SERVICE_PORT_HTTP",
        "HEAP_OPTS",
        "JMX_OPTS",
        "JMX_PORT",
        "JMX_HOSTNAME",
        "LOG4J_OPTS",
        "LOG4J_LOGGERS",
        "TOOLS_LOG4J_LOGLEVEL",
        "GC_LOG_OPTS",
        "JVM_PERFORMANCE_OPTS",
        "DEBUG",
        "MODE",
    ];
    let names = harmless.map(|name| format!("KAFKA_{name}"));
    let environment: Vec<(&str, &str)> = names.iter().map(|name| (name.as_str(), "x")).collect();
    assert_eq!(load(None, &environment, &[]).unwrap().notices(), []);
}

#[test]
fn an_advertised_port_without_a_listener_is_reported() {
    let moved = ["listeners=INSIDE://:19092,CONTROLLER://:9093"];
    let text = "advertised.listeners (set in server.properties, line 5) directs clients of INSIDE to port 9092, where this node does not \
                listen (listeners was set on the command line by --override listeners=INSIDE://:19092,CONTROLLER://:9093). \
                Clients cannot connect unless that port is forwarded. Set advertised.listeners together with listeners.";
    assert_eq!(logged("", &[], &moved), [notices::Notice::Warning(text.into())]);
    // A user who sets both is assumed to forward the port on purpose.
    assert_eq!(logged("", &[], &[moved[0], "advertised.listeners=INSIDE://kafka.example:9092"]), []);
}

#[test]
fn suspicious_directory_names_are_reported() {
    for dir in ["~/logs", "$HOME/logs", "\"/data/kafka\"", "/data/kafka # ssd", "/a;/b", "C:kafkalogs", "data"] {
        let logged = logged("", &[], &[&format!("log.dirs={dir}")]);
        assert_eq!(logged.len(), 1, "{dir}");
        assert!(logged[0].to_string().contains(&format!("names the directory {dir:?}, which is used literally")));
    }
    assert_eq!(logged("", &[], &["log.dirs=/mnt/disk-1/kafka.logs_0,/b"]), []);
}

#[test]
fn a_file_that_sets_nothing_is_rejected_with_that_reason() {
    for file in [&b""[..], b"# process.roles=broker\n"] {
        let file = Some((PathBuf::from("s.properties"), file));
        let settings = Settings::load(Sources { file, ..Sources::default() }).unwrap();
        let text = BrokerConfig::new(settings).unwrap_err().to_string();
        assert!(text.starts_with("Missing required configuration"), "{text}");
        assert!(text.contains("(s.properties sets nothing"), "{text}");
    }
}

#[test]
fn a_file_is_latin_1_unless_it_has_a_byte_order_mark() {
    let rack = |file: &[u8]| {
        let file = Some((PathBuf::from("s.properties"), file));
        Settings::load(Sources { file, ..Sources::default() }).map(|it| it.get("broker.rack").unwrap().value.clone())
    };
    let marked = "\u{feff}broker.rack=zürich\r\n";
    let utf16: Vec<u8> = marked.encode_utf16().flat_map(u16::to_le_bytes).collect();
    for file in [&b"broker.rack=z\xfcrich"[..], marked.as_bytes(), &utf16] {
        assert_eq!(rack(file).unwrap(), "zürich");
    }
    let text = rack(&utf16[2..]).unwrap_err().to_string();
    assert!(text.starts_with("s.properties is not a properties file: line 1 has a NUL byte"), "{text}");
}

#[test]
fn a_listener_of_ones_own_replaces_the_address_of_the_sample() {
    let config = load(None, &[], &["listeners=PLAINTEXT://127.0.0.1:0"]).unwrap();
    assert_eq!(config.advertised_with_ports(|_| Some(41_000))[0].port, 41_000);
    let both = [
        ("KAFKA_LISTENERS", "A://:1"),
        ("KAFKA_ADVERTISED_LISTENERS", "A://h:2"),
        ("KAFKA_LISTENER_SECURITY_PROTOCOL_MAP", "A:PLAINTEXT"),
        ("KAFKA_INTER_BROKER_LISTENER_NAME", "A"),
    ];
    assert_eq!(load(None, &both, &[]).unwrap().advertised_listeners[0].port, 2);
}

#[test]
fn a_listener_advertised_in_the_environment_is_bound_unless_listeners_are_set() {
    let bound = |environment: &[(&str, &str)], overrides: &[&str]| {
        let listeners = load(None, environment, overrides).unwrap().listeners;
        let text = |e: &Endpoint| format!("{}://{}:{}", e.listener, e.host.as_deref().unwrap_or_default(), e.port);
        listeners.iter().map(text).collect::<Vec<_>>().join(",")
    };
    let advertised = ("KAFKA_ADVERTISED_LISTENERS", "PLAINTEXT://kafka:9092,OUTSIDE://[::1]:19092");
    let protocols = ("KAFKA_LISTENER_SECURITY_PROTOCOL_MAP", "PLAINTEXT:PLAINTEXT,OUTSIDE:PLAINTEXT");
    assert_eq!(bound(&[advertised, protocols], &[]), "PLAINTEXT://0.0.0.0:9092,OUTSIDE://::1:19092");
    let own = "PLAINTEXT://127.0.0.1:1,OUTSIDE://127.0.0.1:2";
    assert_eq!(bound(&[("KAFKA_LISTENERS", own), advertised, protocols], &[]), own);
    assert_eq!(bound(&[advertised, protocols, ("KAFKA_LISTENERS", own)], &[]), own);
    assert_eq!(bound(&[advertised, protocols], &[&format!("listeners={own}")]), own);
    assert_eq!(bound(&[], &["advertised.listeners=PLAINTEXT://kafka:19092"]), "PLAINTEXT://localhost:9092");
}

#[test]
fn port_flag_changes_the_first_client_listener_and_its_advertised_port() {
    let ports_of = |port: u16, file: Option<&str>, environment: &[(&str, &str)]| {
        let sources = Sources {
            file: file.map(|file| (PathBuf::from("f"), file.as_bytes())),
            environment: environment.iter().map(|(k, v)| ((*k).to_owned(), (*v).to_owned())).collect(),
            port: Some(port),
            default_log_dir: "/d".into(),
            ..Sources::default()
        };
        let config = BrokerConfig::new(Settings::load(sources).unwrap()).unwrap();
        let ports = |endpoints: &[Endpoint]| endpoints.iter().map(|e| e.port).collect::<Vec<_>>();
        (ports(&config.listeners), ports(&config.advertised_listeners))
    };
    let ports = |file: Option<&str>, environment: &[(&str, &str)]| ports_of(7, file, environment);
    assert_eq!(ports(None, &[]), (vec![7], vec![7]));
    assert_eq!(ports(Some(COMBINED), &[]), (vec![7, 9093], vec![7]));
    assert_eq!(ports(None, &[("KAFKA_ADVERTISED_LISTENERS", "PLAINTEXT://localhost:9092")]), (vec![7], vec![7]));
    // An advertised port that differs from the node's own is assumed to be forwarded.
    let forwarded = COMBINED.replace("kafka.example:9092", "kafka.example:19092");
    assert_eq!(ports(Some(&forwarded), &[]), (vec![7, 9093], vec![19092]));
    // A port that has not been chosen yet cannot be a forwarding target.
    assert_eq!(ports_of(0, Some(&forwarded), &[]), (vec![0, 9093], vec![0]));
    let two = COMBINED
        .replace("INSIDE://:9092", "INSIDE://:9092,OUTSIDE://:9094")
        .replace("INSIDE://kafka.example:9092", "OUTSIDE://kafka.example:9094,inside://kafka.example:9092");
    let two = two.replace("INSIDE:PLAINTEXT", "INSIDE:PLAINTEXT,OUTSIDE:PLAINTEXT");
    assert_eq!(ports(Some(&two), &[]), (vec![7, 9094, 9093], vec![9094, 7]));
}

#[test]
fn a_debug_format_shows_no_secret() {
    let overrides = ["ssl.key.password=hunter2", "listener.name.x.plain.sasl.jaas.config=hunter2"];
    let shown = format!("{:?}", load(None, &[], &overrides).unwrap());
    assert!(shown.contains("ssl.key.password") && !shown.contains("hunter2"));
}

#[test]
fn a_topology_description_plugin_is_rejected_with_its_name() {
    let key = "group.streams.topology.description.plugin.class=com.example.Mine";
    let text = load(None, &[], &[key]).unwrap().check_supported().unwrap_err().to_string();
    assert!(text.contains("cannot load its Java class") && text.contains(key), "{text}");
}

#[test]
fn a_security_setting_is_rejected_unless_its_class_is_built_in() {
    let check = |overrides: &[&str]| load(None, &[], overrides).unwrap().check_supported().map_err(|e| e.to_string());
    let standard = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer";
    for key in [
        "authorizer.class.name=com.example.Mine",
        "create.topic.policy.class.name=com.example.Mine",
        "alter.config.policy.class.name=com.example.Mine",
        "client.quota.callback.class=com.example.Mine",
    ] {
        let text = check(&[key]).unwrap_err();
        assert!(
            text.starts_with(&format!(
                "{} is set to enforce a policy on the cluster, but ",
                key.split_once('=').unwrap().0
            )),
            "{text}"
        );
        assert!(text.contains(&format!("by --override {key}")), "{text}");
        // Following the error's advice fixes the problem.
        let name = key.split_once('=').unwrap().0;
        assert!(text.contains(&format!("To start without it: --override {name}= (")), "{text}");
        assert_eq!(check(&[key, &format!("{name}=")]), Ok(()));
    }
    let policies =
        ["create.topic.policy.class.name=com.example.Mine", "alter.config.policy.class.name=com.example.Mine"];
    let text = check(&policies).unwrap_err();
    assert!(
        text.contains("--override alter.config.policy.class.name= --override create.topic.policy.class.name= ("),
        "{text}"
    );
    assert_eq!(check(&[standard, "super.users=User:admin"]), Ok(()));
    assert!(check(&["authorizer.class.name=com.example.Mine", "super.users=User:ANONYMOUS"]).is_err());
    assert_eq!(check(&[standard, "super.users=User:admin; User:ANONYMOUS"]), Ok(()));
    assert_eq!(check(&[standard, "allow.everyone.if.no.acl.found=true"]), Ok(()));
    assert_eq!(check(&["authorizer.class.name=", "principal.builder.class=com.example.Mine"]), Ok(()));
    let image =
        [("KAFKA_AUTHORIZER_CLASS_NAME", standard.split_once('=').unwrap().1), ("KAFKA_SUPER_USERS", "User:ANONYMOUS")];
    assert_eq!(load(None, &image, &[]).unwrap().check_supported().map_err(|e| e.to_string()), Ok(()));
}

#[test]
fn topic_overrides_are_checked_with_the_texts_of_kafka() {
    let config = load(None, &[], &[]).unwrap();
    let check = |pairs: &[(&str, &str)]| {
        let new = pairs.iter().map(|(k, v)| ((*k).to_owned(), (*v).to_owned())).collect();
        topic::validate(&TopicOverrides::new(), &new, &config.topic_defaults, false).map_err(|e| e.to_string())
    };
    assert_eq!(check(&[("segment.bytes", "1048576"), ("cleanup.policy", "")]), Ok(()));
    assert_eq!(check(&[("nope", "1")]), Err("Unknown topic config name: nope".into()));
    assert_eq!(
        check(&[("min.compaction.lag.ms", "2"), ("max.compaction.lag.ms", "1")]),
        Err("conflict topic config setting min.compaction.lag.ms (2) > max.compaction.lag.ms (1)".into())
    );
    assert_eq!(
        check(&[("remote.storage.enable", "true")]),
        Err("Tiered Storage functionality is disabled in the broker. Topic cannot be configured with remote log storage.".into())
    );
}

#[test]
fn topic_defaults_follow_the_broker_in_the_units_of_topics() {
    let config = load(None, &[], &["log.retention.minutes=2", "log.roll.hours=1", "message.max.bytes=5"]).unwrap();
    let settings = &config.topic_settings;
    assert_eq!((settings.retention_ms, settings.segment_ms, settings.max_message_bytes), (120_000, 3_600_000, 5));
    let overrides = TopicOverrides::from([
        ("retention.ms".to_owned(), "-1".to_owned()),
        ("cleanup.policy".to_owned(), "compact, delete".to_owned()),
    ]);
    let settings = TopicSettings::resolve(&overrides, &config.topic_defaults).unwrap();
    assert_eq!((settings.retention_ms, settings.compact, settings.delete), (-1, true, true));
}

#[test]
fn files_are_read_as_java_reads_properties() {
    let file = "# of C:\\users\n  node.id : 1\nlisteners=PLAINTEXT://:9092,\\\n    CONTROLLER://:9093\n! more\nbroker.rack = r\\u00e9\nbroker.rack=last\\\\x\\";
    let settings = Settings::load(Sources { file: Some((PathBuf::from("f"), file.as_bytes())), ..Sources::default() });
    let settings = settings.unwrap();
    let values: Vec<(&str, &str)> = settings.iter().map(|(key, s)| (key, s.value.as_str())).collect();
    let listeners = ("listeners", "PLAINTEXT://:9092,CONTROLLER://:9093");
    assert_eq!(values, [("broker.rack", "last\\x"), listeners, ("node.id", "1")]);
    let line = |key: &str| settings.origin(key).to_string();
    assert_eq!((line("node.id"), line("listeners")), ("in f, line 2".into(), "in f, line 3".into()));
    assert_eq!(line("broker.rack"), "in f, line 7");
}

/// Returns the effective configuration with these cluster-wide and per-broker dynamic values, and the values that were
/// not applied.
fn in_force(file: &str, cluster: &[(&str, &str)], own: &[(&str, &str)]) -> (BrokerConfig, Vec<String>) {
    let map = |pairs: &[(&str, &str)]| pairs.iter().map(|(k, v)| ((*k).to_owned(), (*v).to_owned())).collect();
    let (cluster, broker) = (map(cluster), map(own));
    let config = load(Some(&format!("{COMBINED}{file}")), &[], &[]).unwrap();
    let dynamic = dynamic::DynamicConfigs { broker: &broker, cluster: &cluster };
    let (config, left_out) = dynamic::effective_config(&config, dynamic);
    (config, left_out.into_iter().map(|left| left.key).collect())
}

#[test]
fn only_the_invalid_dynamic_values_are_ignored() {
    let retention = ("log.retention.ms", "-1");
    // The cordoned directory is no longer in log.dirs.
    let (config, left_out) = in_force("", &[retention], &[("cordoned.log.dirs", "/c"), ("message.max.bytes", "5")]);
    assert_eq!((config.topic_settings.retention_ms, config.topic_settings.max_message_bytes), (-1, 5));
    assert_eq!(left_out, ["cordoned.log.dirs"]);
    assert!(config.values.list("cordoned.log.dirs").is_empty());
    // Three values are invalid, and one of them does not even parse. The two cleaner settings are valid only together.
    let cluster = [retention, ("log.cleaner.threads", "4"), ("log.cleaner.dedupe.buffer.size", "9000000")];
    let own = [("cordoned.log.dirs", "/c"), ("max.connections.per.ip", "0"), ("message.max.bytes", "many")];
    let (config, left_out) = in_force("log.cleaner.dedupe.buffer.size=2000000\n", &cluster, &own);
    assert_eq!((config.topic_settings.retention_ms, config.values.int("log.cleaner.threads")), (-1, 4));
    assert_eq!(left_out, ["message.max.bytes", "cordoned.log.dirs", "max.connections.per.ip"]);
    // The cluster-wide value applies if the per-broker value is invalid.
    let (config, _) = in_force("", &[("max.connections.per.ip", "7")], &[("max.connections.per.ip", "0")]);
    assert_eq!(config.sockets.connections_per_ip_max, 7);
}

#[test]
fn nothing_is_deleted_for_a_dynamic_retention_that_is_not_valid() {
    let kept = |cluster: &[(&str, &str)], own: &[(&str, &str)]| {
        let (config, left_out) = in_force("log.retention.hours=1\nlog.retention.bytes=1\n", cluster, own);
        let settings = &config.topic_settings;
        assert_eq!(left_out.len(), usize::from(settings.retention_ms == -1));
        (settings.retention_ms, settings.retention_bytes)
    };
    assert_eq!(kept(&[("log.retention.ms", "0")], &[]), (-1, -1));
    assert_eq!(kept(&[], &[("log.retention.bytes", "much")]), (-1, -1));
    // A valid per-broker value overrides the invalid cluster-wide one.
    assert_eq!(kept(&[("log.retention.ms", "0")], &[("log.retention.ms", "5")]), (5, 1));
}
