//! Reports all problems of a rejected configuration at once, where Kafka reports only the first.
//!
//! Invariant: the message begins with the error of [`BrokerConfig::new`], which is Kafka's. It has several lines only
//! for an incomplete file, since a development cluster reports the last line of a node's log.

use super::broker_config::BrokerConfig;
use super::def::Scope;
use super::first_file::{self, Completion, STRUCTURAL};
use super::layers::Settings;
use super::notices::{place, suggested_setting};
use super::parse::explain;
use super::value::{ConfigError, parse_value};
use super::{table, validate};

/// Settings that Kafka dropped together with ZooKeeper, or before. One that ends with a dot is a prefix.
const ZOOKEEPER_SETTINGS: [&str; 13] = [
    "zookeeper.",
    "password.encoder.",
    "broker.id.generation.enable",
    "reserved.broker.max.id",
    "control.plane.listener.name",
    "controlled.shutdown.max.retries",
    "controlled.shutdown.retry.backoff.ms",
    "inter.broker.protocol.version",
    "leader.imbalance.per.broker.percentage",
    "log.message.format.version",
    "log.message.downconversion.enable",
    "log.message.timestamp.difference.max.ms",
    "offsets.commit.required.acks",
];
/// Settings that `listeners` and `advertised.listeners` have replaced.
const LEGACY_ADDRESS_SETTINGS: [&str; 4] = ["host.name", "port", "advertised.host.name", "advertised.port"];

impl BrokerConfig {
    /// As [`BrokerConfig::new`], but the error continues with every other problem, and with what an incomplete file needs.
    pub fn with_all_problems(settings: Settings) -> Result<BrokerConfig, ConfigError> {
        BrokerConfig::new(settings.clone()).map_err(|ConfigError(first)| ConfigError(report(first, &settings)))
    }
}

fn report(first: String, settings: &Settings) -> String {
    let completion = first_file::completion(settings);
    let mut problems = Vec::new();
    if let Some(Completion { missing, .. }) = &completion {
        problems.push(format!("These required settings are missing: {}", missing.join(", ")));
    }
    let errors = errors(settings, completion.as_ref()).into_iter().map(|ConfigError(text)| text);
    problems.extend(errors.filter(|text| !first.starts_with(text)));
    if settings.has_file {
        problems.extend(unknown_settings(settings));
    }
    if problems.is_empty() {
        return first;
    }
    let sentences = [first].into_iter().chain(problems).map(|text| format!("{}.", text.trim_end_matches('.')));
    let mut sentences: Vec<String> = sentences.collect();
    let Some(completion) = completion else { return sentences.join(" Also: ") };
    sentences.push(advice(&completion));
    sentences.join("\n")
}

/// The errors that would remain after `completion`.
fn errors(settings: &Settings, completion: Option<&Completion>) -> Vec<ConfigError> {
    let mut errors = Vec::new();
    let mut fixed = settings.clone();
    let mut can_check_rules = true;
    for def in table::all(Scope::Broker) {
        let Some(setting) = settings.get(def.name) else { continue };
        if let Err(error) = parse_value(def, Some(Some(&setting.value))) {
            errors.push(explain(def, error, settings));
            fixed.remove(def.name);
            can_check_rules &= !STRUCTURAL.contains(&def.name);
        }
    }
    if !can_check_rules {
        return errors;
    }
    for (key, value) in completion.iter().flat_map(|completion| &completion.settings) {
        fixed.set(key, value, settings.origin(key).clone());
    }
    match BrokerConfig::parsed(fixed) {
        Ok(config) => errors.extend(validate::broker(&config).into_iter().chain(config.check_supported().err())),
        Err(error) => errors.push(error),
    }
    errors
}

/// Names the settings of Kafka with ZooKeeper, and mistyped ones, which may be why a required one is missing.
fn unknown_settings(settings: &Settings) -> Vec<String> {
    let is_of_zookeeper =
        |key: &str| ZOOKEEPER_SETTINGS.iter().any(|old| key == *old || (old.ends_with('.') && key.starts_with(old)));
    let (mut of_zookeeper, mut problems) = (Vec::new(), Vec::new());
    for key in settings.unknown_settings() {
        let place = place(key, settings.origin(key));
        if is_of_zookeeper(key) {
            of_zookeeper.push(place);
        } else if LEGACY_ADDRESS_SETTINGS.contains(&key) {
            problems.push(format!(
                "{place} is from the ZooKeeper era and is ignored: use listeners and advertised.listeners"
            ));
        } else if let Some(known) = suggested_setting(key) {
            problems.push(format!("{place} is unknown and is ignored: you may mean {known}"));
        }
    }
    if !of_zookeeper.is_empty() {
        let advice = "Ottla, like Kafka 4, runs without ZooKeeper. If a cluster still uses it, first migrate that to \
                      KRaft with Apache Kafka 3.9. Otherwise remove these ZooKeeper-era settings, which are ignored";
        problems.insert(0, format!("{advice}: {}", of_zookeeper.join(", ")));
    }
    problems
}

fn advice(completion: &Completion) -> String {
    let lines: String = completion.settings.iter().map(|(key, value)| format!("\n  {key}={value}")).collect();
    let purpose = match completion.is_single_node {
        true => "To use the file for a single node, set these",
        false => "To use the file, set these with the ids and addresses of your cluster",
    };
    format!(
        "A properties file replaces Ottla's built-in values, and --override does not. To change a few settings, leave \
         the file out: ottla --override KEY=VALUE\n{purpose}, in place of any earlier values:{lines}\n"
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Sources;

    fn load(file: Option<&str>, overrides: &[&str]) -> Result<BrokerConfig, String> {
        let file = file.map(|text| ("s.properties".into(), text.as_bytes()));
        let overrides = overrides.iter().map(|text| (*text).to_owned()).collect();
        let sources = Sources { file, overrides, default_log_dir: "/d".into(), ..Sources::default() };
        BrokerConfig::with_all_problems(Settings::load(sources).unwrap()).map_err(|error| error.0)
    }

    fn rejection(file: &str) -> String {
        load(Some(file), &[]).unwrap_err()
    }

    #[test]
    fn a_first_file_gets_kafkas_error_and_then_all_that_it_needs() {
        let expected = "\
Missing required configuration \"controller.listener.names\" which has no default value.
These required settings are missing: process.roles, controller.listener.names, listeners, controller.quorum.bootstrap.servers.
Ottla, like Kafka 4, runs without ZooKeeper. If a cluster still uses it, first migrate that to KRaft with Apache \
Kafka 3.9. Otherwise remove these ZooKeeper-era settings, which are ignored: \
zookeeper.connect (set in s.properties, line 2).
A properties file replaces Ottla's built-in values, and --override does not. To change a few settings, leave the file out: ottla --override KEY=VALUE
To use the file for a single node, set these, in place of any earlier values:
  process.roles=broker,controller
  controller.listener.names=CONTROLLER
  controller.quorum.bootstrap.servers=localhost:9093
  listeners=PLAINTEXT://localhost:9092,CONTROLLER://localhost:9093
  offsets.topic.replication.factor=1
  share.coordinator.state.topic.replication.factor=1
  share.coordinator.state.topic.min.isr=1
  transaction.state.log.replication.factor=1
  transaction.state.log.min.isr=1
";
        assert_eq!(rejection("broker.id=0\nzookeeper.connect=localhost:2181\n"), expected);
    }

    #[test]
    fn the_suggested_settings_complete_the_file() {
        for file in [
            "",
            "num.partitions=3",
            "broker.id=7\nlisteners=PLAINTEXT://:9093",
            "listeners=PLAINTEXT://:9092,SSL://:9093",
            "listeners=IN://:9092\nlistener.security.protocol.map=IN:PLAINTEXT\ninter.broker.listener.name=IN",
            "listeners=IN://:9092\nlistener.security.protocol.map=IN:PLAINTEXT,\ninter.broker.listener.name=IN",
            "advertised.listeners=PLAINTEXT://kafka:19092",
            "listeners=PLAINTEXT://:9092,CONTROLLER://0.0.0.0:7000",
            "controller.quorum.voters=5@localhost:7000",
            "process.roles=broker,controller\nnode.id=1\ncontroller.listener.names=C\ncontroller.quorum.voters=1@[::1]:1",
            "process.roles=controller",
            "process.roles=broker",
        ] {
            let message = rejection(file);
            assert!(!message.contains("requirement failed") || message.starts_with("requirement failed"), "{message}");
            let lines: Vec<&str> = message.lines().filter(|line| line.starts_with("  ")).collect();
            let config =
                load(Some(&format!("{file}\n{}", lines.join("\n"))), &[]).unwrap_or_else(|why| panic!("{why}"));
            let is_single_node = config.roles.broker && config.roles.controller;
            assert_eq!(message.contains("for a single node"), is_single_node, "{message}");
            assert_eq!(config.groups.offsets_topic_replication_factor == 1, is_single_node, "{message}");
        }
    }

    #[test]
    fn bad_values_broken_rules_plugins_and_typos_are_reported_together() {
        let message = rejection(
            "num.partitions=many\nauto.create.topics.enable=yes\nlog.roll.ms=0\nqueued.max.request.bytes=5\nport=9092\n\
             authorizer.class.name=kafka.security.authorizer.AclAuthorizer\nproces.roles=broker\n",
        );
        assert!(message.starts_with("Invalid value yes for configuration auto.create.topics.enable"), "{message}");
        for part in [
            "Invalid value yes",
            "Invalid value many for configuration num.partitions",
            "log.roll.ms must be greater than or equal to 1",
            "queued.max.request.bytes must be larger",
            "StandardAuthorizer is built in",
            "port (set in s.properties, line 5) is from the ZooKeeper era",
            "you may mean process.roles",
        ] {
            assert_eq!(message.matches(part).count(), 1, "{part} in {message}");
        }
    }

    #[test]
    fn other_errors_stay_on_one_line_and_a_single_one_is_unchanged() {
        let one = load(None, &["num.partitions=0"]).unwrap_err();
        assert!(one.ends_with("set on the command line by --override num.partitions=0)"), "{one}");
        let two = load(None, &["num.partitions=0", "log.roll.ms=0"]).unwrap_err();
        assert!(two.starts_with(&format!("{one}. Also: requirement failed: log.roll.ms")), "{two}");
        assert_eq!(two.lines().count(), 1);
    }

    #[test]
    fn a_rejected_value_is_quoted_without_its_secrets() {
        for setting in ["num.partitions=3 ssl.key.password=hunter2", "listeners=PLAINTEXT://u:hunter2@h:1"] {
            let sources =
                crate::Sources { overrides: vec![setting.into()], default_log_dir: "/d".into(), ..Default::default() };
            let ConfigError(text) = BrokerConfig::with_all_problems(Settings::load(sources).unwrap()).unwrap_err();
            assert!(text.contains("[hidden]") && !text.contains("hunter2"), "{text}");
        }
    }
}
