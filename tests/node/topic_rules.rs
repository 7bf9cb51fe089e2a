//! Which topic settings a node has, also with each release of `--as-version`. The `as-version` suite compares some with
//! real brokers.

use crate::harness::fixture::*;
use ottla_broker::boot::Options;
use ottla_config::dynamic::DynamicConfigs;
use ottla_config::layers::DEVELOPMENT_VARIABLE;
use ottla_config::strict::Strictness;
use ottla_config::{BrokerConfig, Scope, Settings, Sources, TopicOverrides, TopicSettings, describe, table, topic};
use ottla_protocol::generated::releases::RELEASES;
use ottla_server::testing::state::as_version;

const NOT_ENOUGH_REPLICAS: i16 = 19;
const INVALID_CONFIG: i16 = 40;

fn config(release: &'static str, overrides: &[&str]) -> BrokerConfig {
    let sources = Sources {
        file: None,
        environment: Default::default(),
        overrides: overrides.iter().map(ToString::to_string).collect(),
        port: None,
        default_log_dir: "/unused".to_owned(),
    };
    BrokerConfig::new(Settings::load(sources).unwrap().with_strictness(Strictness::of_release(Some(release)))).unwrap()
}

fn overrides(pairs: &[(&str, &str)]) -> TopicOverrides {
    pairs.iter().map(|(name, value)| (name.to_string(), value.to_string())).collect()
}

#[test]
fn every_release_has_valid_defaults_and_the_current_types() {
    for release in RELEASES {
        let rules = config(release.name, &[]).topic_defaults.rules();
        assert!(rules.find("retention.ms").is_some(), "{} is missing from the table", release.name);
        for def in rules.all() {
            // Typed getters panic on another type.
            assert!(table::find(Scope::Topic, def.name).is_none_or(|current| current.ty == def.ty), "{def:?}");
            assert_eq!(def.default_text().map_or(Ok(()), |text| rules.check(def.name, text)), Ok(()));
        }
    }
}

/// Another default of a retention setting would delete records when a directory is opened as another release.
#[test]
fn only_the_default_timestamp_limit_differs_in_effect() {
    for release in RELEASES {
        let limit = if release.name < "4.0" { i64::MAX } else { 3_600_000 };
        let wanted = TopicSettings { message_timestamp_after_max_ms: limit, ..TopicSettings::default() };
        assert_eq!(config(release.name, &[]).topic_settings, wanted, "{}", release.name);
    }
}

#[test]
fn a_broker_setting_overrides_the_default_of_the_release() {
    let config = config("3.6", &["log.message.timestamp.after.max.ms=5"]);
    assert_eq!(config.topic_settings.message_timestamp_after_max_ms, 5);
}

#[test]
fn create_topics_returns_the_settings_of_the_release() {
    let none = TopicOverrides::new();
    let entries = describe::created_topic(&config("3.6", &[]), DynamicConfigs { broker: &none, cluster: &none }, &none);
    let value = |name| entries.iter().find(|entry| entry.name == name).and_then(|entry| entry.value.as_deref());
    assert_eq!(value("message.format.version"), Some("3.0-IV1"));
    assert_eq!(value("message.timestamp.after.max.ms"), Some("9223372036854775807"));
    assert_eq!(value("compression.zstd.level"), None);
}

#[test]
fn a_stored_setting_of_a_newer_release_applies_but_cannot_be_set() {
    let defaults = config("2.8", &[]).topic_defaults;
    let stored = overrides(&[("remote.storage.enable", "true"), ("remote.log.copy.disable", "true")]);
    assert_eq!(TopicSettings::resolve(&stored, &defaults).unwrap().tiering.map(|it| it.copies), Some(false));
    assert_eq!(topic::validate(&stored, &stored, &defaults, true), Ok(()));
    let error = topic::validate(&TopicOverrides::new(), &stored, &defaults, true).unwrap_err();
    assert_eq!(error.0, "Unknown topic config name: remote.log.copy.disable");
}

#[test]
fn an_older_release_has_its_rules_without_strict_mode() {
    let dir = tempfile::tempdir().unwrap();
    let broker =
        Broker::of(Options { as_version: as_version::parse("3.6").unwrap(), ..Broker::options(dir.path(), &[]) });
    let client = &mut broker.connect();
    let newer = create_request("t", 1, &[("compression.zstd.level", "5")]);
    assert_eq!(client.call(&newer, 7).topics[0].error_code, INVALID_CONFIG);
    create(client, "t", 1, &[("min.insync.replicas", "2")]);
    let errors = [1, -1].map(|acks| {
        client.call(&produce_request("t", 0, batch(&["v"]), acks), 9).responses[0].partition_responses[0].error_code
    });
    assert_eq!(errors, [0, NOT_ENOUGH_REPLICAS]);
}

#[test]
fn a_development_node_has_the_settings_of_schema_validation_only_with_a_registry() {
    for (is_development, has_registry, error) in [(true, false, INVALID_CONFIG), (true, true, 0), (false, false, 0)] {
        let dir = tempfile::tempdir().unwrap();
        let mut options = Broker::options(dir.path(), &[]);
        options.environment.push((DEVELOPMENT_VARIABLE.into(), is_development.to_string()));
        options.schema_registry = has_registry.then(|| "0".into());
        let broker = Broker::of(options);
        let request = create_request("t", 1, &[("confluent.value.schema.validation", "true")]);
        assert_eq!(broker.connect().call(&request, 7).topics[0].error_code, error, "{is_development} {has_registry}");
    }
}
