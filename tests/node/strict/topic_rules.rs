//! The topic settings of every release of `--as-version`. The `as-version` suite compares some with real brokers.

use ottla_config::dynamic::DynamicConfigs;
use ottla_config::strict::Strictness;
use ottla_config::{BrokerConfig, Scope, Settings, Sources, TopicOverrides, TopicSettings, describe, table, topic};
use ottla_protocol::generated::releases::RELEASES;

fn config(release: &'static str, overrides: &[&str]) -> BrokerConfig {
    let sources = Sources {
        file: None,
        environment: Default::default(),
        overrides: overrides.iter().map(ToString::to_string).collect(),
        port: None,
        default_log_dir: "/unused".to_owned(),
    };
    BrokerConfig::new(Settings::load(sources).unwrap().with_strictness(Strictness::strict(Some(release)))).unwrap()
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
