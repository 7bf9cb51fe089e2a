//! Dynamic broker configuration (`DynamicBrokerConfig`): which settings can change at runtime, and the resulting
//! effective configuration. This module does no I/O; the maps come from the metadata image.

use super::broker_config::{BrokerConfig, EffectiveBroker};
use super::def::{ConfigDef, DynamicMode, Scope, Type};
use super::listeners::{PER_LISTENER_ONLY, listener_suffix};
use super::value::{ConfigError, Value, parse_value};
use super::{reconfiguration, table};
use std::collections::BTreeMap;

/// The dynamic configuration of one broker and of all brokers, as the metadata image holds it.
#[derive(Clone, Copy, Debug)]
pub struct DynamicConfigs<'a> {
    /// Resource BROKER with this node's id.
    pub broker: &'a BTreeMap<String, String>,
    /// Resource BROKER with the empty name.
    pub cluster: &'a BTreeMap<String, String>,
}

/// What an alteration of a BROKER resource changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BrokerResource {
    /// This broker's own configuration.
    Own,
    /// The default of all brokers (the empty name).
    Cluster,
}

/// Returns the synonyms of `name` (`DynamicBrokerConfig.brokerConfigSynonyms(name, false)`).
fn synonyms_of(name: &str) -> Vec<&'static str> {
    match table::find(Scope::Broker, name) {
        Some(def) => def.synonyms.iter().map(|s| s.name).collect(),
        None => Vec::new(),
    }
}

/// Lays `over` on `base`; a key replaces all its synonyms, whatever their precedence (`overrideProps`).
fn apply_overrides(base: &mut BTreeMap<String, String>, over: &BTreeMap<String, String>) {
    for (name, value) in over {
        for other in synonyms_of(name) {
            base.remove(other);
        }
        base.insert(name.clone(), value.clone());
    }
}

/// The part of stored dynamic configuration that is valid; the rest is ignored, as Kafka does (`fromPersistentProps`).
pub fn usable(props: &BTreeMap<String, String>, resource: BrokerResource) -> BTreeMap<String, String> {
    props.iter().filter(|(k, v)| check_one(k, v, resource).is_ok()).map(|(k, v)| (k.clone(), v.clone())).collect()
}

/// Whether a valid value for `name`, stored for `resource`, becomes a per-broker override.
pub fn is_settable(name: &str, resource: BrokerResource) -> bool {
    resource == BrokerResource::Own
        && !PER_LISTENER_ONLY.contains(&name)
        && table::find(Scope::Broker, name).is_none_or(|def| def.dynamic != DynamicMode::ReadOnly)
}

fn check_one(name: &str, value: &str, resource: BrokerResource) -> Result<(), ConfigError> {
    validate(&BTreeMap::from([(name.to_owned(), value.to_owned())]), resource)
}

/// The effective configuration, including dynamic settings.
pub(crate) fn effective(config: &BrokerConfig, dynamic: DynamicConfigs<'_>) -> EffectiveBroker {
    let (config, _) = effective_config(config, dynamic);
    let originals = static_originals(&config);
    EffectiveBroker { originals, values: config.values, topic_defaults: config.topic_defaults }
}

/// The static configuration as texts, by key.
pub(super) fn static_originals(config: &BrokerConfig) -> BTreeMap<String, String> {
    config.settings.iter().map(|(key, setting)| (key.to_owned(), setting.value.clone())).collect()
}

/// `DynamicBrokerConfig.validateConfigs`: whether these keys may be changed dynamically, and to these values. The texts
/// go with INVALID_REQUEST.
pub(crate) fn validate(props: &BTreeMap<String, String>, resource: BrokerResource) -> Result<(), ConfigError> {
    let names =
        |keep: &dyn Fn(&str) -> bool| -> Vec<&str> { props.keys().map(String::as_str).filter(|n| keep(n)).collect() };
    let reject = |mut names: Vec<&str>, text: &str| {
        if names.is_empty() {
            return Ok(());
        }
        let capacity = ottla_java::copy_capacity(names.len());
        ottla_java::hash_order_sized(&mut names, capacity, |name| ottla_java::string_hash(name));
        Err(ConfigError(format!("{text}: [{}]", names.join(", "))))
    };
    reject(
        names(&|n| {
            [super::layers::MEMORY_LIMIT, super::layers::REGISTRY_GROUP, super::layers::REGISTRY_LISTENER].contains(&n)
                || [super::layers::DELETED_FREE_DISK, super::layers::DELETED_RETENTION].contains(&n)
                || table::find(Scope::Broker, n).is_some_and(|d| d.dynamic == DynamicMode::ReadOnly)
        }),
        "Cannot update these configs dynamically",
    )?;
    reject(
        names(&|n| PER_LISTENER_ONLY.contains(&n)),
        "These security configs can be dynamically updated only per-listener using the listener prefix",
    )?;
    let mut known: Vec<(&ConfigDef, &str)> = props
        .iter()
        .filter_map(|(name, value)| Some((dynamic_def(listener_suffix(name).unwrap_or(name))?, value.as_str())))
        .collect();
    // In the order of Kafka's definition: quotas come first.
    known.sort_by_key(|(def, _)| (table::find(Scope::Broker, def.name).is_some(), def.position));
    for (def, value) in known {
        // Startup accepts any class name, with a warning. A dynamic change accepts only classes in Kafka's own
        // packages.
        if let Some(Value::Class(class)) = parse_value(def, Some(Some(value)))?
            && !class.starts_with("org.apache.kafka.")
        {
            return Err(ConfigError::invalid(def.name, &class, format_args!("Class {class} could not be found.")));
        }
    }
    if resource == BrokerResource::Cluster {
        let per_broker = |n: &str| match listener_suffix(n) {
            Some(base) => !["max.connections", "max.connection.creation.rate", "num.network.threads"].contains(&base),
            None => dynamic_def(n).is_some_and(|d| d.dynamic == DynamicMode::PerBroker),
        };
        reject(
            names(&per_broker),
            "Cannot update these configs at default cluster level, broker id must be specified",
        )?;
    }
    Ok(())
}

/// Runs [`validate`], the rules that span several settings, and the checks of the broker's running components
/// (`DynamicBrokerConfig.validate`). `props` is the resource's complete new configuration. Returns the resulting
/// effective configuration.
pub fn validate_change(
    config: &BrokerConfig,
    dynamic: DynamicConfigs<'_>,
    props: &BTreeMap<String, String>,
    resource: BrokerResource,
) -> Result<BrokerConfig, ConfigError> {
    validate(props, resource)?;
    let (own, cluster) =
        (usable(dynamic.broker, BrokerResource::Own), usable(dynamic.cluster, BrokerResource::Cluster));
    let mut originals = static_originals(config);
    match resource {
        BrokerResource::Own => {
            apply_overrides(&mut originals, &cluster);
            apply_overrides(&mut originals, props);
        }
        BrokerResource::Cluster => {
            apply_overrides(&mut originals, props);
            apply_overrides(&mut originals, &own);
        }
    }
    let now = effective(config, dynamic);
    let new = typed(config, &originals)?;
    reconfiguration::validate(&now, &effective_config(config, dynamic).0, &new, &originals)
        .map_err(rejected_by_part)?;
    Ok(new)
}

/// The error that a client gets when a broker component rejects a change. Kafka puts the cause where its exception
/// expects a value, hence the odd text.
pub fn rejected_by_part(ConfigError(text): ConfigError) -> ConfigError {
    ConfigError(format!(
        "Invalid value org.apache.kafka.common.config.ConfigException: {text} for configuration Invalid dynamic configuration"
    ))
}

/// The configuration that a node would have if it started with `originals`.
fn typed(config: &BrokerConfig, originals: &BTreeMap<String, String>) -> Result<BrokerConfig, ConfigError> {
    let mut settings = config.settings.clone();
    let absent: Vec<String> =
        config.settings.iter().map(|(key, _)| key.to_owned()).filter(|key| !originals.contains_key(key)).collect();
    for name in absent {
        settings.remove(&name);
    }
    for (key, value) in originals {
        if settings.get(key).is_none_or(|s| s.value != *value) {
            settings.set(key, value, super::layers::Origin::Dynamic);
        }
    }
    BrokerConfig::new(settings.without_places())
}

/// A stored dynamic value that is not in force, because it conflicts with the static configuration or with other
/// values.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LeftOut {
    pub key: String,
    pub resource: BrokerResource,
    pub why: ConfigError,
}

/// The keys that decide what retention deletes, with values that keep every record.
const KEEP_EVERYTHING: &[(&str, &str)] =
    &[("log.cleanup.policy", "delete"), ("log.retention.bytes", "-1"), ("log.retention.ms", "-1")];

/// The configuration in force on a broker, and the dynamic values that were left out of it.
///
/// A value may have become invalid, for example because the file has changed. Only that value is left out. If it
/// decides what retention deletes, nothing is deleted until it is replaced: the file's value might delete what the
/// stored one was to keep.
pub fn effective_config(config: &BrokerConfig, dynamic: DynamicConfigs<'_>) -> (BrokerConfig, Vec<LeftOut>) {
    if dynamic.cluster.is_empty() && dynamic.broker.is_empty() {
        return (config.clone(), Vec::new());
    }
    let mut stored = Stored::default();
    let mut left_out = Vec::new();
    for (resource, props) in [(BrokerResource::Cluster, dynamic.cluster), (BrokerResource::Own, dynamic.broker)] {
        for (key, value) in props {
            match check_one(key, value, resource) {
                Ok(()) => stored.insert(resource, key, value),
                Err(why) => left_out.push(LeftOut { key: key.clone(), resource, why }),
            }
        }
    }
    let mut in_force = stored.over(config).unwrap_or_else(|_| {
        let (fitting, config, others) = stored.fitting(config);
        stored = fitting;
        left_out.extend(others);
        config
    });
    // An invalid default of all brokers does not matter if this broker has a value of its own.
    left_out.retain(|left| {
        left.resource == BrokerResource::Own
            || !synonyms_of(&left.key).iter().any(|name| stored.own.contains_key(*name))
    });
    let decides = |left: &LeftOut| KEEP_EVERYTHING.iter().any(|(key, _)| *key == left.key);
    if left_out.iter().any(decides) {
        for (key, value) in KEEP_EVERYTHING {
            stored.insert(BrokerResource::Own, key, value);
        }
        in_force = stored.over(config).unwrap_or(in_force);
    }
    (in_force, left_out)
}

/// Dynamic values that are laid over the static configuration.
#[derive(Clone, Debug, Default)]
struct Stored {
    cluster: BTreeMap<String, String>,
    own: BTreeMap<String, String>,
}

impl Stored {
    fn insert(&mut self, resource: BrokerResource, key: &str, value: &str) {
        let layer = match resource {
            BrokerResource::Cluster => &mut self.cluster,
            BrokerResource::Own => &mut self.own,
        };
        layer.insert(key.to_owned(), value.to_owned());
    }

    fn over(&self, config: &BrokerConfig) -> Result<BrokerConfig, ConfigError> {
        let mut originals = static_originals(config);
        apply_overrides(&mut originals, &self.cluster);
        apply_overrides(&mut originals, &self.own);
        typed(config, &originals)
    }

    /// Returns the values that are valid together, `config` with those values applied, and the rejected values.
    /// Cluster-wide defaults are tried first, as in Kafka. Rejected values are retried, since a value may depend on a
    /// later one.
    fn fitting(&self, config: &BrokerConfig) -> (Stored, BrokerConfig, Vec<LeftOut>) {
        let (mut fitting, mut in_force) = (Stored::default(), config.clone());
        let of = |resource, layer: &BTreeMap<String, String>| -> Vec<_> {
            layer.iter().map(|(key, value)| (resource, key.clone(), value.clone())).collect()
        };
        let mut waiting = [of(BrokerResource::Cluster, &self.cluster), of(BrokerResource::Own, &self.own)].concat();
        loop {
            let mut left_out = Vec::new();
            let count = waiting.len();
            waiting.retain(|(resource, key, value)| {
                let mut more = fitting.clone();
                more.insert(*resource, key, value);
                match more.over(config) {
                    Ok(config) => {
                        (fitting, in_force) = (more, config);
                        false
                    }
                    Err(why) => {
                        left_out.push(LeftOut { key: key.clone(), resource: *resource, why });
                        true
                    }
                }
            });
            if waiting.len() == count {
                return (fitting, in_force, left_out);
            }
        }
    }
}

/// `ConfigAdminManager.prepareIncrementalConfigs`: computes a resource's new settings. Error messages are returned with
/// INVALID_CONFIG.
pub fn prepare_incremental<'a>(
    props: &mut BTreeMap<String, String>,
    changes: impl IntoIterator<Item = (&'a str, Change<'a>)>,
) -> Result<(), ConfigError> {
    let list = |name: &str, what: &str| match table::find(Scope::Broker, name) {
        None => Err(ConfigError(format!("Unknown config name: {name}"))),
        Some(def) if def.ty == Type::List => Ok(def),
        Some(_) => Err(ConfigError(format!("Config value {what} is not allowed for config key: {name}"))),
    };
    let split = |text: &str| -> Vec<String> { ottla_java::split(text, ',').into_iter().map(str::to_owned).collect() };
    for (name, change) in changes {
        match change {
            Change::Set(value) => {
                props.insert(name.to_owned(), value.to_owned());
            }
            Change::Delete => {
                props.remove(name);
            }
            Change::Append(value) => {
                let def = list(name, "append")?;
                let old = props.get(name).map(String::as_str).or_else(|| def.default_text()).unwrap_or("");
                let mut parts = if old.is_empty() { Vec::new() } else { split(old) };
                let new: Vec<String> = split(value).into_iter().filter(|part| !parts.contains(part)).collect();
                parts.extend(new);
                props.insert(name.to_owned(), parts.join(","));
            }
            Change::Subtract(value) => {
                let def = list(name, "subtract")?;
                let old = props.get(name).map(String::as_str).or_else(|| def.default_text()).unwrap_or("");
                let mut parts = split(old);
                for part in split(value) {
                    if let Some(at) = parts.iter().position(|p| *p == part) {
                        parts.remove(at);
                    }
                }
                props.insert(name.to_owned(), parts.join(","));
            }
        }
    }
    Ok(())
}

/// One change of one key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Change<'a> {
    Set(&'a str),
    Delete,
    Append(&'a str),
    Subtract(&'a str),
}

/// Returns the definition of `name` if the setting can be changed dynamically.
fn dynamic_def(name: &str) -> Option<&'static ConfigDef> {
    table::find(Scope::Broker, name)
        .filter(|def| def.dynamic != DynamicMode::ReadOnly)
        .or_else(|| table::find_dynamic_only(name))
}
