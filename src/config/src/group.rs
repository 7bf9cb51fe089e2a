//! Configuration of groups and of client metrics subscriptions: the checks of `GroupConfig.validate` and
//! `ClientMetricsConfigs.validate`, with Kafka's texts. Pure.

use super::def::Scope;
use super::table;
use super::value::{ConfigError, list_entries};
use super::values::Values;
use ottla_java::pattern::Pattern;
use std::collections::{BTreeMap, BTreeSet};

/// `GroupConfig.validate`: all of a group's overrides after the change, over the broker's defaults and within its
/// bounds.
pub fn validate(overrides: &BTreeMap<String, String>, broker: &Values) -> Result<(), ConfigError> {
    if let Some(name) = overrides.keys().find(|name| table::find(Scope::Group, name).is_none()) {
        return Err(ConfigError(format!("Unknown group config name: {name}")));
    }
    const TAGS: &str = "streams.rack.aware.assignment.tags";
    validate_tags(TAGS, overrides.get(TAGS).map_or("", String::as_str))?;
    let defaults = defaults(broker);
    let values = Values::parse(Scope::Group, |name| {
        let text = overrides.get(name).or_else(|| defaults.get(name));
        text.map(String::as_str)
    })?;
    for key in BOUNDED.iter().filter(|key| overrides.contains_key(**key)) {
        let value = values.int(key);
        let rule = match (bound(broker, key, "min"), bound(broker, key, "max")) {
            (Some(min), Some(max)) if !(min..=max).contains(&value) => {
                format!("in the range {min} to {max} inclusive.")
            }
            (Some(min), None) if value < min => format!("greater than or equal to {min}"),
            (None, Some(max)) if value > max => format!("less than or equal to {max}"),
            _ => continue,
        };
        return Err(ConfigError(format!("{key} must be {rule}")));
    }
    let (assignor, registered) = (values.string(ASSIGNOR), assignors(broker, "streams")?);
    if !registered.contains(&assignor) {
        return Err(ConfigError(format!(
            "{ASSIGNOR} '{assignor}' is not a registered task assignor. Registered assignors are: [{}].",
            registered.join(", ")
        )));
    }
    for protocol in ["consumer", "share", "streams"] {
        let (session, heartbeat) =
            (format!("{protocol}.session.timeout.ms"), format!("{protocol}.heartbeat.interval.ms"));
        if values.int(&session) <= values.int(&heartbeat) {
            return Err(ConfigError(format!("{session} must be greater than {heartbeat}")));
        }
    }
    if values.string("errors.deadletterqueue.topic.name").starts_with("__") {
        return Err(ConfigError(
            "errors.deadletterqueue.topic.name: DLQ topic name must not start with '__'".to_owned(),
        ));
    }
    Ok(())
}

/// The broker's defaults for groups without overrides (`extractGroupConfigMap`).
pub(crate) fn defaults(broker: &Values) -> BTreeMap<&'static str, String> {
    let mut defaults: BTreeMap<_, _> = table::all(Scope::Group)
        .iter()
        .filter_map(|def| Some((def.name, broker.get(def.synonyms.first()?.name)?.to_text())))
        .collect();
    if let Ok([first, ..]) = assignors(broker, "streams").as_deref() {
        defaults.insert(ASSIGNOR, (*first).to_owned());
    }
    defaults
}

const ASSIGNOR: &str = "streams.assignor.name";

/// The names of a broker's assignors for groups of `protocol`. Kafka's own assignors may be given by class name; no
/// other class can be loaded.
pub fn assignors(broker: &Values, protocol: &str) -> Result<Vec<&'static str>, ConfigError> {
    const BUILT_IN: [(&str, &str, &str); 4] = [
        ("consumer", "uniform", "assignor.UniformAssignor"),
        ("consumer", "range", "assignor.RangeAssignor"),
        ("share", "simple", "assignor.SimpleAssignor"),
        ("streams", "sticky", "streams.assignor.StickyTaskAssignor"),
    ];
    let key = format!("group.{protocol}.assignors");
    let mut names = Vec::new();
    for given in broker.list(&key) {
        let given_class = given.strip_prefix("org.apache.kafka.coordinator.group.");
        let found =
            BUILT_IN.iter().find(|(of, name, class)| *of == protocol && (name == given || Some(*class) == given_class));
        let (_, name, _) = found.ok_or_else(|| ConfigError::invalid(&key, given, "Class cannot be found"))?;
        if names.contains(name) && protocol != "share" {
            let text = format!(
                "Assignor name '{name}' is already registered by another configured assignor. Assignor names, whether built-in or \
                 custom, must be unique"
            );
            return Err(ConfigError::invalid(&key, given, text));
        }
        names.push(*name);
    }
    Ok(names)
}

/// Rejects duplicate tags. This checks the raw text, because parsing a list removes duplicates.
pub(super) fn validate_tags(key: &str, text: &str) -> Result<(), ConfigError> {
    let tags = list_entries(text);
    if tags.iter().collect::<BTreeSet<_>>().len() < tags.len() {
        return Err(ConfigError(format!("{key} must not contain duplicate tag keys.")));
    }
    Ok(())
}

/// The group keys that have bounds in the broker's configuration. The order is Kafka's, and decides which of two errors
/// is reported.
const BOUNDED: &[&str] = &[
    "consumer.heartbeat.interval.ms",
    "consumer.session.timeout.ms",
    "consumer.assignment.interval.ms",
    "share.heartbeat.interval.ms",
    "share.session.timeout.ms",
    "share.record.lock.duration.ms",
    "share.delivery.count.limit",
    "share.partition.max.record.locks",
    "share.assignment.interval.ms",
    "streams.heartbeat.interval.ms",
    "streams.session.timeout.ms",
    "streams.num.standby.replicas",
    "streams.assignment.interval.ms",
    "streams.task.offset.interval.ms",
    "streams.num.warmup.replicas",
];

/// The broker's `min` or `max` for a key of groups, if it has one: `group.share.min.session.timeout.ms` for
/// `share.session.timeout.ms`.
fn bound(broker: &Values, key: &str, side: &str) -> Option<i32> {
    let (protocol, what) = key.split_once('.')?;
    broker.opt_int(&format!("group.{protocol}.{side}.{}", what.trim_start_matches("num.")))
}

/// Why a client metrics subscription is rejected. Kafka returns a different error code for each kind.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ClientMetricsError {
    /// INVALID_REQUEST.
    #[error("{0}")]
    Request(String),
    /// INVALID_CONFIG.
    #[error("{0}")]
    Config(#[from] ConfigError),
}

/// `ClientMetricsConfigs.validate`.
pub fn validate_client_metrics(
    subscription: &str,
    configs: &BTreeMap<String, String>,
) -> Result<(), ClientMetricsError> {
    const PARAMETERS: [&str; 6] = [
        "client_instance_id",
        "client_id",
        "client_software_name",
        "client_software_version",
        "client_source_address",
        "client_source_port",
    ];
    if subscription.is_empty() {
        return Err(ClientMetricsError::Request("Subscription name can't be empty".to_owned()));
    }
    if let Some(name) = configs.keys().find(|name| table::find(Scope::ClientMetrics, name).is_none()) {
        return Err(ClientMetricsError::Request(format!("Unknown client metrics configuration: {name}")));
    }
    let values = Values::parse(Scope::ClientMetrics, |name| configs.get(name).map(String::as_str))?;
    let interval = values.int("interval.ms");
    if !(100..=3_600_000).contains(&interval) {
        return Err(ClientMetricsError::Request(format!(
            "Invalid value {interval} for interval.ms, interval must be between 100 and 3600000 (1 hour)"
        )));
    }
    for pattern in values.list("match") {
        let legal = match pattern.split_once('=') {
            Some((parameter, regex)) if !regex.is_empty() && !regex.contains('=') => {
                PARAMETERS.contains(&parameter.trim()) && Pattern::new(regex.trim()).is_ok()
            }
            _ => false,
        };
        if !legal {
            return Err(ConfigError(format!("Illegal client matching pattern: {pattern}")).into());
        }
    }
    Ok(())
}
