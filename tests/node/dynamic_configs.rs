//! Dynamic settings of brokers, groups, client metrics and loggers: how they are described, validated and applied.

use crate::harness::client::Client;
use crate::harness::fixture::*;
use kafka_protocol::messages::alter_configs_request::{
    AlterConfigsResource as LegacyResource, AlterableConfig as LegacyConfig,
};
use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::describe_configs_response::DescribeConfigsResourceResult;
use kafka_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use kafka_protocol::messages::*;

const TOPIC: i8 = 2;
const BROKER: i8 = 4;
const LOGGER: i8 = 8;
const METRICS: i8 = 16;
const GROUP: i8 = 32;

const SET: i8 = 0;
const DELETE: i8 = 1;
const APPEND: i8 = 2;
const SUBTRACT: i8 = 3;

type Change<'a> = (&'a str, i8, Option<&'a str>);

fn alter_request(kind: i8, name: &str, changes: &[Change<'_>]) -> IncrementalAlterConfigsRequest {
    let configs = changes.iter().map(|(key, op, value)| {
        AlterableConfig::default().with_name(s(key)).with_config_operation(*op).with_value(value.map(s))
    });
    let resource = AlterConfigsResource::default()
        .with_resource_type(kind)
        .with_resource_name(s(name))
        .with_configs(configs.collect());
    IncrementalAlterConfigsRequest::default().with_resources(vec![resource])
}

fn alter(client: &mut Client, kind: i8, name: &str, changes: &[Change<'_>]) -> (i16, String) {
    let result = client.call(&alter_request(kind, name, changes), 1).responses.remove(0);
    (result.error_code, result.error_message.map(|m| m.to_string()).unwrap_or_default())
}

fn set(client: &mut Client, kind: i8, name: &str, key: &str, value: &str) {
    assert_eq!(alter(client, kind, name, &[(key, SET, Some(value))]), (0, String::new()), "{key}={value}");
}

pub(crate) fn set_for_all_brokers(client: &mut Client, key: &str, value: &str) {
    set(client, BROKER, "", key, value);
}

fn unset(client: &mut Client, kind: i8, name: &str, key: &str) {
    assert_eq!(alter(client, kind, name, &[(key, DELETE, None)]), (0, String::new()), "{key}");
}

/// Replaces all settings of a resource with AlterConfigs.
fn replace(client: &mut Client, kind: i8, name: &str, configs: &[(&str, Option<&str>)]) -> (i16, String) {
    let configs = configs.iter().map(|(key, value)| LegacyConfig::default().with_name(s(key)).with_value(value.map(s)));
    let resource =
        LegacyResource::default().with_resource_type(kind).with_resource_name(s(name)).with_configs(configs.collect());
    let request = AlterConfigsRequest::default().with_resources(vec![resource]);
    let result = client.call(&request, 2).responses.remove(0);
    (result.error_code, result.error_message.map(|m| m.to_string()).unwrap_or_default())
}

fn describe(client: &mut Client, kind: i8, name: &str) -> Vec<DescribeConfigsResourceResult> {
    let resource = DescribeConfigsResource::default().with_resource_type(kind).with_resource_name(s(name));
    let resource = resource.with_configuration_keys(None);
    let request = DescribeConfigsRequest::default().with_resources(vec![resource]).with_include_synonyms(true);
    let result = client.call(&request, 4).results.remove(0);
    assert_eq!(result.error_code, 0, "{:?}", result.error_message);
    result.configs
}

/// Describes a setting. Returns its value, its source, and the (name, value, source) of each synonym.
fn shown(client: &mut Client, kind: i8, name: &str, key: &str) -> (Option<String>, i8, Vec<(String, String, i8)>) {
    let all = describe(client, kind, name);
    let entry = all.iter().find(|c| c.name.as_str() == key).unwrap_or_else(|| panic!("{key} is not shown"));
    let text = |value: &Option<kafka_protocol::protocol::StrBytes>| value.as_ref().map(|v| v.to_string());
    let synonyms = entry.synonyms.iter().map(|s| (s.name.to_string(), text(&s.value).unwrap_or_default(), s.source));
    (text(&entry.value), entry.config_source, synonyms.collect())
}

fn set_settings(client: &mut Client, kind: i8, name: &str) -> Vec<(String, Option<String>)> {
    let dynamic = |source| if kind == TOPIC { source == 1 } else { matches!(source, 2 | 3 | 7 | 8) };
    let mut keys: Vec<_> = describe(client, kind, name)
        .into_iter()
        .filter(|c| dynamic(c.config_source))
        .map(|c| (c.name.to_string(), c.value.map(|v| v.to_string())))
        .collect();
    keys.sort();
    keys
}

fn own(name: &str, value: &str, source: i8) -> (String, String, i8) {
    (name.to_owned(), value.to_owned(), source)
}

fn list(client: &mut Client, version: i16, types: &[i8]) -> (i16, Vec<(i8, String)>) {
    let request = ListConfigResourcesRequest::default().with_resource_types(types.to_vec());
    let response = client.call(&request, version);
    let resources =
        response.config_resources.into_iter().map(|r| (r.resource_type, r.resource_name.to_string())).collect();
    (response.error_code, resources)
}

#[test]
fn a_brokers_own_value_wins_over_that_of_all_brokers_and_both_over_the_file() {
    let broker = Broker::with(&["log.retention.bytes=500"]);
    let mut client = broker.connect();
    let key = "log.retention.bytes";
    let file = [own(key, "500", 4), own(key, "-1", 5)];
    assert_eq!(shown(&mut client, BROKER, "1", key), (Some("500".into()), 4, file.to_vec()));
    set(&mut client, BROKER, "", key, "600");
    let cluster = [&[own(key, "600", 3)][..], &file].concat();
    assert_eq!(shown(&mut client, BROKER, "1", key), (Some("600".into()), 3, cluster.clone()));
    assert_eq!(shown(&mut client, BROKER, "", key), (Some("600".into()), 3, vec![own(key, "600", 3)]));
    set(&mut client, BROKER, "1", key, "700");
    let both = [&[own(key, "700", 2)][..], &cluster].concat();
    assert_eq!(shown(&mut client, BROKER, "1", key), (Some("700".into()), 2, both));
    // A topic inherits the value under the topic-level name.
    create(&mut client, "t", 1, &[]);
    assert_eq!(shown(&mut client, TOPIC, "t", "retention.bytes").0, Some("700".into()));
    unset(&mut client, BROKER, "1", key);
    unset(&mut client, BROKER, "", key);
    assert_eq!(shown(&mut client, BROKER, "1", key), (Some("500".into()), 4, file.to_vec()));
}

#[test]
fn a_unit_that_is_set_dynamically_replaces_those_of_the_file() {
    let broker = Broker::with(&["log.retention.hours=2", "log.retention.minutes=3"]);
    let mut client = broker.connect();
    create(&mut client, "t", 1, &[]);
    assert_eq!(shown(&mut client, TOPIC, "t", "retention.ms").0, Some("180000".into()));
    set(&mut client, BROKER, "", "log.retention.ms", "1000");
    assert_eq!(shown(&mut client, TOPIC, "t", "retention.ms").0, Some("1000".into()));
    unset(&mut client, BROKER, "", "log.retention.ms");
    assert_eq!(shown(&mut client, TOPIC, "t", "retention.ms").0, Some("180000".into()));
}

#[test]
fn invalid_broker_settings_get_kafkas_errors() {
    let broker = Broker::start();
    let mut client = broker.connect();
    let wrapped = |text: &str| {
        format!(
            "Invalid value org.apache.kafka.common.config.ConfigException: {text} for configuration Invalid dynamic configuration"
        )
    };
    let threads = |key: &str, value: &str, why: &str| {
        wrapped(&format!("Dynamic thread count update validation failed for {key}={value}, {why}"))
    };
    let cases: &[(&str, Change<'_>, i16, String)] = &[
        ("1", ("num.partitions", SET, Some("2")), 42, "Cannot update these configs dynamically: [num.partitions]".into()),
        (
            "1",
            ("ssl.key.password", SET, Some("x")),
            42,
            "These security configs can be dynamically updated only per-listener using the listener prefix: [ssl.key.password]".into(),
        ),
        (
            "",
            ("listener.security.protocol.map", SET, Some("PLAINTEXT:PLAINTEXT")),
            42,
            "Cannot update these configs at default cluster level, broker id must be specified: [listener.security.protocol.map]".into(),
        ),
        (
            "1",
            ("log.retention.ms", SET, Some("soon")),
            42,
            "Invalid value soon for configuration log.retention.ms: Not a number of type LONG".into(),
        ),
        ("1", ("num.io.threads", SET, Some("17")), 42, threads("num.io.threads", "17", "value should not be greater than double the current value 8")),
        ("1", ("num.io.threads", SET, Some("3")), 42, threads("num.io.threads", "3", "value should be at least half the current value 8")),
        (
            "1",
            ("num.network.threads", SET, Some("99")),
            42,
            threads("num.network.threads", "99", "value should not be greater than double the current value 3"),
        ),
        (
            "1",
            ("log.cleaner.threads", SET, Some("3")),
            42,
            wrapped("Log cleaner threads cannot be increased to more than double the current value 1"),
        ),
        (
            "1",
            ("principal.builder.class", SET, Some("no.such.Class")),
            42,
            "Invalid value no.such.Class for configuration principal.builder.class: Class no.such.Class could not be found.".into(),
        ),
        ("1", ("max.connections", SET, Some("0")), 42, wrapped("Invalid max.connections 0")),
        ("1", ("retention.ms", APPEND, Some("0")), 40, "Unknown config name: retention.ms".into()),
        (
            "1",
            ("log.retention.ms", APPEND, Some("0")),
            40,
            "Config value append is not allowed for config key: log.retention.ms".into(),
        ),
        (
            "1",
            ("log.retention.ms", SUBTRACT, Some("0")),
            40,
            "Config value subtract is not allowed for config key: log.retention.ms".into(),
        ),
        ("1", ("log.retention.ms", 9, Some("0")), 42, "Unknown operations type 9".into()),
        ("1", ("log.retention.ms", SET, None), 42, "Null value not supported for : log.retention.ms".into()),
        ("7", ("log.retention.ms", SET, Some("1")), 42, "Unexpected broker id, expected 1, but received 7".into()),
        ("x", ("log.retention.ms", SET, Some("1")), 42, "Node id must be an integer, but it is: x".into()),
        (
            "1",
            ("min.insync.replicas", SET, Some("1")),
            40,
            "Broker-level min.insync.replicas cannot be altered while ELR is enabled.".into(),
        ),
    ];
    for (name, change, code, text) in cases {
        assert_eq!(alter(&mut client, BROKER, name, &[*change]), (*code, text.clone()), "{change:?}");
    }
    assert_eq!(set_settings(&mut client, BROKER, "1"), [("min.insync.replicas".to_owned(), Some("1".to_owned()))]);
    // An unknown setting is stored, and described as sensitive.
    set(&mut client, BROKER, "1", "no.such.key", "x");
    assert_eq!(shown(&mut client, BROKER, "1", "no.such.key").0, None);
    unset(&mut client, BROKER, "1", "no.such.key");
}

#[test]
fn a_change_that_is_only_validated_changes_nothing() {
    let broker = Broker::start();
    let mut client = broker.connect();
    let key = "log.index.interval.bytes";
    let request = alter_request(BROKER, "1", &[(key, SET, Some("5000"))]).with_validate_only(true);
    assert_eq!(client.call(&request, 1).responses[0].error_code, 0);
    assert_eq!(shown(&mut client, BROKER, "1", key).1, 5);
    let request = alter_request(BROKER, "1", &[(key, SET, Some("x"))]).with_validate_only(true);
    assert_eq!(client.call(&request, 1).responses[0].error_code, 42);
}

#[test]
fn legacy_alter_configs_replaces_all_settings() {
    let broker = Broker::with(&[]);
    let mut client = broker.connect();
    create(&mut client, "t", 1, &[("retention.ms", "5"), ("flush.ms", "6")]);
    assert_eq!(replace(&mut client, TOPIC, "t", &[("flush.ms", Some("7"))]), (0, String::new()));
    assert_eq!(set_settings(&mut client, TOPIC, "t"), [("flush.ms".to_owned(), Some("7".to_owned()))]);
    set(&mut client, BROKER, "1", "log.retention.ms", "5000");
    assert_eq!(replace(&mut client, BROKER, "1", &[("log.segment.bytes", Some("2000000"))]).0, 0);
    assert_eq!(shown(&mut client, BROKER, "1", "log.retention.ms").0, None);
    assert_eq!(shown(&mut client, BROKER, "1", "log.segment.bytes").0, Some("2000000".into()));
    let returned = [
        replace(&mut client, TOPIC, "t", &[("flush.ms", None)]),
        replace(&mut client, TOPIC, "t", &[("flush.ms", Some("1")), ("flush.ms", Some("2"))]),
        replace(&mut client, TOPIC, "t", &[("no.such", Some("1"))]),
        replace(&mut client, TOPIC, "gone", &[("flush.ms", Some("1"))]),
        replace(&mut client, BROKER, "1", &[("num.partitions", Some("1"))]),
        replace(&mut client, LOGGER, "1", &[("root", Some("INFO"))]),
        replace(&mut client, 0, "1", &[]),
    ];
    let expected = [
        (42, "Null value not supported for : flush.ms"),
        (42, "Error due to duplicate config keys"),
        (40, "Unknown topic config name: no.such"),
        (3, "The topic 'gone' does not exist."),
        (42, "Cannot update these configs dynamically: [num.partitions]"),
        (42, "Unknown resource type 8"),
        (42, "Unknown resource type 0"),
    ];
    for (returned, (code, text)) in returned.iter().zip(expected) {
        assert_eq!((returned.0, returned.1.as_str()), (code, text));
    }
    assert_eq!(set_settings(&mut client, TOPIC, "t"), [("flush.ms".to_owned(), Some("7".to_owned()))]);
}

#[test]
fn groups_and_client_metrics_keep_what_is_set() {
    let broker = Broker::start();
    let mut client = broker.connect();
    let (group, sub) = (unique("group"), unique("sub"));
    let key = "consumer.session.timeout.ms";
    set(&mut client, GROUP, &group, key, "50000");
    let synonyms = vec![own(key, "50000", 8), own("group.consumer.session.timeout.ms", "45000", 5)];
    assert_eq!(shown(&mut client, GROUP, &group, key), (Some("50000".into()), 8, synonyms));
    set(&mut client, METRICS, &sub, "interval.ms", "5000");
    assert_eq!(
        shown(&mut client, METRICS, &sub, "interval.ms"),
        (Some("5000".into()), 7, vec![own("interval.ms", "5000", 7)])
    );
    set(&mut client, METRICS, &sub, "metrics", "a.,b.");
    assert_eq!(shown(&mut client, METRICS, &sub, "metrics").0, Some("a.,b.".into()));
    // Kafka's controller does not know that this is a list.
    for (op, what) in [(APPEND, "APPEND"), (SUBTRACT, "SUBTRACT")] {
        let text = format!("Can't {what} to key metrics because its type is not LIST.");
        assert_eq!(alter(&mut client, METRICS, &sub, &[("metrics", op, Some("c."))]), (40, text));
    }
    let rejected = [
        (GROUP, "", key, "50000", 42, "Default group resources are not allowed."),
        (
            GROUP,
            group.as_str(),
            key,
            "1",
            40,
            "consumer.session.timeout.ms must be in the range 45000 to 60000 inclusive.",
        ),
        (GROUP, group.as_str(), "no.such", "1", 40, "Unknown group config name: no.such"),
        (METRICS, sub.as_str(), "no.such", "1", 42, "Unknown client metrics configuration: no.such"),
    ];
    for (kind, name, key, value, code, text) in rejected {
        assert_eq!(alter(&mut client, kind, name, &[(key, SET, Some(value))]), (code, text.to_owned()));
    }
}

#[test]
fn resources_with_configurations_are_listed() {
    let broker = Broker::start();
    let mut client = broker.connect();
    let (topic, group, sub) = (unique("topic"), unique("group"), unique("sub"));
    create(&mut client, &topic, 1, &[]);
    set(&mut client, GROUP, &group, "consumer.session.timeout.ms", "50000");
    set(&mut client, METRICS, &sub, "interval.ms", "5000");
    let (code, all) = list(&mut client, 1, &[]);
    assert_eq!(code, 0);
    for expected in [(TOPIC, &topic), (GROUP, &group), (METRICS, &sub)] {
        assert!(all.contains(&(expected.0, expected.1.clone())), "{all:?}");
    }
    for kind in [BROKER, LOGGER] {
        assert!(all.contains(&(kind, "1".to_owned())), "{all:?}");
    }
    assert_eq!(list(&mut client, 1, &[BROKER]), (0, vec![(BROKER, "1".to_owned())]));
    assert_eq!(list(&mut client, 1, &[BROKER, 99]), (35, vec![]));
    // The first version knows client metrics only, and names no types.
    let (_, subs) = list(&mut client, 0, &[]);
    assert!(subs.contains(&(METRICS, sub.clone())) && subs.iter().all(|(kind, _)| *kind == METRICS));
    // Without a configuration there is no such resource.
    unset(&mut client, GROUP, &group, "consumer.session.timeout.ms");
    unset(&mut client, METRICS, &sub, "interval.ms");
    assert!(!list(&mut client, 1, &[GROUP]).1.contains(&(GROUP, group)));
    assert!(!list(&mut client, 0, &[]).1.contains(&(METRICS, sub)));
}

#[test]
fn levels_of_loggers_are_shown_and_altered() {
    let broker = Broker::start();
    let mut client = broker.connect();
    let logger = "org.apache.kafka.server.logger.LoggingController";
    set(&mut client, LOGGER, "1", logger, "TRACE");
    assert_eq!(shown(&mut client, LOGGER, "1", logger), (Some("TRACE".into()), 6, vec![]));
    let root = shown(&mut client, LOGGER, "1", "root");
    assert_eq!(root.1, 6);
    unset(&mut client, LOGGER, "1", logger);
    assert_eq!(shown(&mut client, LOGGER, "1", logger).0, root.0);
    let cases: &[(&str, Change<'_>, i16, &str)] = &[
        ("1", ("no.such", SET, Some("INFO")), 40, "Logger no.such does not exist!"),
        (
            "1",
            ("root", SET, Some("loud")),
            40,
            "Cannot set the log level of root to loud as it is not a supported log level. Valid log levels are DEBUG, ERROR, FATAL, INFO, TRACE, WARN",
        ),
        ("1", ("root", DELETE, None), 42, "Removing the log level of the root logger is not allowed"),
        ("1", ("root", APPEND, Some("INFO")), 42, "APPEND operation is not allowed for the BROKER_LOGGER resource"),
        ("7", ("root", SET, Some("INFO")), 42, "Unexpected node id. Expected 1, but received 7"),
        ("", ("root", SET, Some("INFO")), 42, "Node id must be an integer, but it is: "),
    ];
    for (name, change, code, text) in cases {
        assert_eq!(alter(&mut client, LOGGER, name, &[*change]), (*code, (*text).to_owned()));
    }
}

#[test]
fn a_topic_without_a_value_of_its_own_follows_the_brokers_at_once() {
    let broker = Broker::with(&[]);
    let mut client = broker.connect();
    create(&mut client, "follows", 1, &[]);
    create(&mut client, "stays", 1, &[("max.message.bytes", "100000")]);
    let big = batch(&[&"x".repeat(500)]);
    let codes = |client: &mut Client| ["follows", "stays"].map(|t| produce(client, t, big.clone()).error_code);
    assert_eq!(codes(&mut client), [0, 0]);
    set(&mut client, BROKER, "", "message.max.bytes", "300");
    assert_eq!(codes(&mut client), [10, 0]);
    // The per-broker value overrides the cluster-wide default.
    set(&mut client, BROKER, "1", "message.max.bytes", "1000");
    assert_eq!(codes(&mut client), [0, 0]);
    unset(&mut client, BROKER, "1", "message.max.bytes");
    assert_eq!(codes(&mut client), [10, 0]);
    unset(&mut client, BROKER, "", "message.max.bytes");
    assert_eq!(codes(&mut client), [0, 0]);
}

#[test]
fn dynamic_configuration_is_there_after_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    let broker = Broker::on(dir.path(), &[]);
    let mut client = broker.connect();
    create(&mut client, "t", 1, &[]);
    set(&mut client, BROKER, "", "message.max.bytes", "300");
    set(&mut client, BROKER, "1", "max.connections.per.ip", "3");
    broker.stop();
    let broker = Broker::on(dir.path(), &[]);
    let mut client = broker.connect();
    assert_eq!(produce(&mut client, "t", batch(&[&"x".repeat(500)])).error_code, 10);
    assert_eq!(shown(&mut client, BROKER, "1", "max.connections.per.ip").0, Some("3".into()));
    let _others = [broker.connect(), broker.connect()];
    assert!(broker.connect().is_closed());
}

#[test]
fn the_other_dynamic_values_stay_in_force_when_one_becomes_invalid() {
    let dir = tempfile::tempdir().unwrap();
    let [a, b] = ["a", "b"].map(|name| dir.path().join(name).display().to_string());
    let broker = Broker::on(dir.path(), &[&format!("log.dirs={a},{b}")]);
    let mut client = broker.connect();
    set(&mut client, BROKER, "", "log.retention.ms", "-1");
    set(&mut client, BROKER, "1", "cordoned.log.dirs", &b);
    create(&mut client, "t", 1, &[]);
    broker.stop();
    let broker = Broker::on(dir.path(), &[&format!("log.dirs={a}")]);
    let mut client = broker.connect();
    assert_eq!(shown(&mut client, TOPIC, "t", "retention.ms").0, Some("-1".into()));
    let node = broker.node().unwrap().node();
    assert_eq!(node.replicas.settings("t", &node.metadata.image()).retention_ms, -1);
}

#[test]
fn the_connection_limit_per_address_is_dynamic() {
    let broker = Broker::with(&[]);
    let mut client = broker.connect();
    let mut second = broker.connect();
    assert_eq!(second.call(&ApiVersionsRequest::default(), 0).error_code, 0);
    set(&mut client, BROKER, "1", "max.connections.per.ip", "2");
    assert!(broker.connect().is_closed());
    set(&mut client, BROKER, "1", "max.connections.per.ip.overrides", "127.0.0.1:3");
    let mut third = broker.connect();
    assert_eq!(third.call(&ApiVersionsRequest::default(), 0).error_code, 0);
    assert!(broker.connect().is_closed());
    unset(&mut client, BROKER, "1", "max.connections.per.ip");
    unset(&mut client, BROKER, "1", "max.connections.per.ip.overrides");
    assert_eq!(broker.connect().call(&ApiVersionsRequest::default(), 0).error_code, 0);
}

#[test]
fn a_dynamic_map_may_end_in_a_comma() {
    let broker = Broker::with(&[]);
    let mut client = broker.connect();
    set(&mut client, BROKER, "1", "max.connections.per.ip.overrides", "127.0.0.1:1,");
    assert!(broker.connect().is_closed());
}

#[test]
fn the_controllers_connection_limit_is_dynamic() {
    let broker = Broker::with(&[]);
    let mut first = broker.connect_to_controller();
    assert_eq!(first.call(&ApiVersionsRequest::default(), 0).error_code, 0);
    set(&mut broker.connect(), BROKER, "1", "max.connections.per.ip", "1");
    assert!(broker.connect_to_controller().is_closed());
}

#[test]
fn lowering_the_connection_limit_closes_the_longest_idle_connections() {
    let broker = Broker::with(&[]);
    let mut client = broker.connect();
    let mut idle = broker.connect();
    assert_eq!(idle.call(&ApiVersionsRequest::default(), 0).error_code, 0);
    set(&mut client, BROKER, "1", "max.connections", "1");
    assert!(idle.is_closed());
    // A new connection now waits for a free slot.
    let mut waiting = broker.connect();
    waiting.send(&ApiVersionsRequest::default(), 0);
    set(&mut client, BROKER, "1", "listener.name.plaintext.max.connections", "1");
    set(&mut client, BROKER, "1", "max.connections", "5");
    unset(&mut client, BROKER, "1", "listener.name.plaintext.max.connections");
    assert_eq!(waiting.receive::<ApiVersionsRequest>(0).error_code, 0);
}

#[test]
fn connections_come_no_faster_than_their_rate() {
    let broker = Broker::with(&["quota.window.num=2"]);
    let mut client = broker.connect();
    for key in ["max.connection.creation.rate", "listener.name.plaintext.max.connection.creation.rate"] {
        set(&mut client, BROKER, "1", key, "1");
        let start = std::time::Instant::now();
        for _ in 0..2 {
            assert_eq!(broker.connect().call(&ApiVersionsRequest::default(), 0).error_code, 0);
        }
        // The second connection within a one-second window has to wait for a full window.
        assert!(start.elapsed().as_millis() >= 1_000, "{key}: {:?}", start.elapsed());
        unset(&mut client, BROKER, "1", key);
    }
}

#[test]
fn a_cordoned_directory_gets_no_new_partitions() {
    let dirs = tempfile::tempdir().unwrap();
    let [a, b] = ["a", "b"].map(|name| dirs.path().join(name).display().to_string());
    let broker = Broker::with(&[&format!("log.dirs={a},{b}"), &format!("metadata.log.dir={a}")]);
    let mut client = broker.connect();
    let partitions_in = |dir: &str, topic: &str| {
        let entries = std::fs::read_dir(dir).unwrap().map(|e| e.unwrap().file_name().into_string().unwrap());
        entries.filter(|name| name.starts_with(topic)).count()
    };
    set(&mut client, BROKER, "1", "cordoned.log.dirs", &a);
    create(&mut client, "one", 5, &[]);
    assert_eq!((partitions_in(&a, "one-"), partitions_in(&b, "one-")), (0, 5));
    assert_eq!(alter(&mut client, BROKER, "1", &[("cordoned.log.dirs", APPEND, Some(&b))]), (0, String::new()));
    let returned = "All brokers are currently fenced, or have all their log directories cordoned.";
    wait_for("the controller's update", || {
        let request = create_request(&unique("refused"), 1, &[]).with_validate_only(true);
        let result = client.call(&request, 7).topics.remove(0);
        result.error_message.as_ref().is_some_and(|text| text.contains(returned))
    });
    unset(&mut client, BROKER, "1", "cordoned.log.dirs");
    wait_for("the controller's update", || client.call(&create_request("two", 6, &[]), 7).topics[0].error_code == 0);
    assert!(partitions_in(&a, "two-") > 0);
    let missing = alter(&mut client, BROKER, "1", &[("cordoned.log.dirs", SET, Some("/elsewhere"))]);
    let text = "requirement failed: All entries in cordoned.log.dirs must be present in log.dirs or log.dir. Missing entries : /elsewhere";
    assert_eq!(missing, (42, text.to_owned()));
}

#[test]
fn idle_producers_expire_by_the_updated_setting() {
    let broker = Broker::with(&["producer.id.expiration.check.interval.ms=20", "log.initial.task.delay.ms=1"]);
    let mut client = broker.connect();
    create(&mut client, "t", 1, &[]);
    let (id, epoch) = producer_id(&mut client);
    assert_eq!(produce(&mut client, "t", sequenced(id, epoch, 0, 1)).error_code, 0);
    assert_eq!(produce(&mut client, "t", sequenced(id, epoch, 50, 1)).error_code, 45);
    set(&mut client, BROKER, "", "producer.id.expiration.ms", "1");
    // Any sequence number is accepted from an unknown producer.
    wait_for("producer expiry", || produce(&mut client, "t", sequenced(id, epoch, 50, 1)).error_code == 0);
}

#[test]
fn listeners_are_added_and_removed_while_the_node_runs() {
    let dir = tempfile::tempdir().unwrap();
    let broker = Broker::on(dir.path(), &[]);
    let mut client = broker.connect();
    let address = reserved_address();
    let map = "CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,EXTRA:PLAINTEXT,OTHER:PLAINTEXT,SECURE:SSL";
    set(&mut client, BROKER, "1", "listener.security.protocol.map", map);
    let with = |extra: &str| format!("PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0{extra}");
    set(&mut client, BROKER, "1", "listeners", &with(&format!(",EXTRA://{address}")));
    let mut extra = Client::connect(address);
    assert_eq!(extra.call(&ApiVersionsRequest::default(), 0).error_code, 0);
    // A different listener takes over the port.
    set(&mut client, BROKER, "1", "listeners", &with(&format!(",OTHER://{address}")));
    assert!(extra.is_closed());
    let mut extra = Client::connect(address);
    assert_eq!(extra.call(&ApiVersionsRequest::default(), 0).error_code, 0);
    // The added listener survives a restart.
    drop((client, extra));
    broker.stop();
    let broker = Broker::on(dir.path(), &[]);
    let mut client = broker.connect();
    let mut extra = Client::connect(address);
    assert_eq!(extra.call(&ApiVersionsRequest::default(), 0).error_code, 0);
    let rejected = alter(&mut client, BROKER, "1", &[("listeners", SET, Some(&with(",SECURE://127.0.0.1:0")))]);
    assert_eq!(rejected.0, 42);
    assert!(rejected.1.contains("TLS needs a key"), "{}", rejected.1);
    unset(&mut client, BROKER, "1", "listeners");
    assert!(extra.is_closed());
    wait_for("the listener's end", || std::net::TcpStream::connect(address).is_err());
    assert_eq!(client.call(&ApiVersionsRequest::default(), 0).error_code, 0);
}

#[test]
fn large_alterations_are_decided_quickly() {
    let broker = Broker::with(&[]);
    let mut client = broker.connect();
    create(&mut client, "t", 1, &[]);
    // With quadratic complexity these requests would exceed the controller's timeout of 30 seconds.
    let mut alter_absent_topics = |count: usize, changes: &[Change<'_>], error_code: i16| {
        let resources = (0..count).flat_map(|i| alter_request(TOPIC, &format!("absent{i}"), changes).resources);
        let request = IncrementalAlterConfigsRequest::default().with_resources(resources.collect());
        let responses = client.call(&request, 1).responses;
        assert_eq!(responses.len(), count);
        for response in responses {
            assert_eq!(response.error_code, error_code, "{:?}", response.error_message);
        }
    };
    // All settings of a topic are validated before its existence is checked, which is slow in an unoptimised build.
    alter_absent_topics(ottla_seed_runner::size(1_000, 20_000), &[], 3);
    // This change is rejected before that validation, so the gate can afford the full count.
    alter_absent_topics(20_000, &[("key", APPEND, Some("x"))], 40);
    let keys: Vec<String> = (0..20_000).map(|i| format!("key{i}")).collect();
    let changes: Vec<Change<'_>> = keys.iter().map(|key| (key.as_str(), DELETE, None)).collect();
    assert_eq!(alter(&mut client, TOPIC, "t", &changes).0, 0);
}
