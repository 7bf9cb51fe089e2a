//! Builds DescribeConfigs responses (`ConfigHelper`) and the configurations in a CreateTopics response
//! (`KafkaConfigSchema.resolveEffectiveTopicConfigs`): every setting with value, source, type and synonyms.
//!
//! Pure: overrides and dynamic configuration are handed in from the metadata image. The order of entries is Kafka's,
//! which is that of a Java hash map. The texts of the documentation are in [`super::documentation`].

use super::broker_config::{BrokerConfig, EffectiveBroker};
use super::def::{ConfigDef, DynamicMode, Scope, Unit};
use super::dynamic::{BrokerResource, DynamicConfigs, effective, static_originals, usable};
use super::layers::LOG_DIR_MARGIN;
use super::listeners::listener_suffix;
use super::releases::TopicRules;
use super::topic::TopicDefaults;
use super::value::ConfigError;
use super::values::Values;
use super::{group, schema_validation, table};
use std::collections::BTreeMap;

/// `DescribeConfigsResponse.ConfigSource`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(i8)]
pub enum ConfigSource {
    Unknown = 0,
    Topic = 1,
    DynamicBroker = 2,
    DynamicDefaultBroker = 3,
    StaticBroker = 4,
    Default = 5,
    DynamicBrokerLogger = 6,
    ClientMetrics = 7,
    Group = 8,
}

/// One entry of a synonym list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DescribedSynonym {
    pub name: String,
    pub value: Option<String>,
    pub source: ConfigSource,
}

/// One configuration entry of a response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DescribedConfig {
    pub name: String,
    /// `None` when it is null or sensitive.
    pub value: Option<String>,
    pub source: ConfigSource,
    pub read_only: bool,
    pub sensitive: bool,
    /// The synonyms in order of precedence. The caller drops them unless the request asked for them.
    pub synonyms: Vec<DescribedSynonym>,
    /// `DescribeConfigsResponse.ConfigType`; 0 is unknown.
    pub type_code: i8,
}

impl DescribedConfig {
    /// `is_default`, which version 0 of DescribeConfigs has in place of the source.
    #[cfg(test)]
    pub(crate) fn is_default(&self) -> bool {
        self.source == ConfigSource::Default
    }
}

type Map = BTreeMap<String, String>;

/// The part of a description that a request asks for.
#[derive(Clone, Copy)]
#[expect(missing_debug_implementations, reason = "it holds a function")]
pub struct Selection<'a> {
    pub has_key: &'a dyn Fn(&str) -> bool,
    pub has_synonyms: bool,
}

impl Selection<'_> {
    pub const ALL: Selection<'static> = Selection { has_key: &|_| true, has_synonyms: true };
}

/// Describes topics. It holds what they have in common, which costs far more to compute than one description.
#[expect(missing_debug_implementations, reason = "it holds the broker's secrets")]
pub struct Topics {
    defaults: TopicDefaults,
    sources: Sources,
    definitions: Vec<ConfigDef>,
    /// The entries of a topic without overrides, in the order of a response.
    inherited: Vec<DescribedConfig>,
}

impl Topics {
    pub fn new(config: &BrokerConfig, dynamic: DynamicConfigs<'_>) -> Topics {
        let defaults = effective(config, dynamic).topic_defaults;
        let definitions = defaults.rules().all();
        let mut topics =
            Topics { defaults, sources: Sources::new(config, dynamic), definitions, inherited: Vec::new() };
        let values = topics.defaults.values(&Map::new()).ok();
        let inherit = |def: &ConfigDef| {
            let value = values.as_ref().and_then(|values| values.get(def.name)).map(super::Value::to_text);
            DescribedConfig { value, ..topics.inherit(def.name) }
        };
        topics.inherited = listed(&topics.definitions).into_iter().map(inherit).collect();
        topics
    }

    /// Describes a topic: its overrides, and this broker's effective defaults for all other settings. An invalid
    /// override is an error even if it is not selected.
    pub fn describe(&self, overrides: &Map, selection: Selection<'_>) -> Result<Vec<DescribedConfig>, ConfigError> {
        let mut overrides = overrides.clone();
        overrides.retain(|name, value| !self.defaults.rules().is_dormant(name, value));
        let values = self.defaults.values(&overrides)?;
        let entry = |inherited: &DescribedConfig, value: Option<String>| {
            let (name, value) = (inherited.name.clone(), value.filter(|_| !inherited.sensitive));
            let is_own = overrides.contains_key(&name);
            let source = if is_own { ConfigSource::Topic } else { inherited.source };
            let mut synonyms = Vec::new();
            if selection.has_synonyms {
                synonyms.extend(is_own.then(|| DescribedSynonym { name: name.clone(), value: value.clone(), source }));
                synonyms.extend_from_slice(&inherited.synonyms);
            }
            DescribedConfig { name, value, source, synonyms, ..*inherited }
        };
        let unlisted =
            unlisted(&self.definitions, &overrides).into_iter().filter(|(name, _)| (selection.has_key)(name));
        let listed = self.inherited.iter().filter(|it| (selection.has_key)(&it.name));
        let value = |inherited: &DescribedConfig| match &inherited.value {
            Some(text) if !overrides.contains_key(&inherited.name) => Some(text.clone()),
            _ => values.get(&inherited.name).map(super::Value::to_text),
        };
        let unlisted = unlisted.map(|(name, value)| entry(&self.inherit(&name), value));
        Ok(unlisted.chain(listed.map(|it| entry(it, value(it)))).collect())
    }

    fn inherit(&self, name: &str) -> DescribedConfig {
        let own = self.defaults.rules().find(name);
        let def = own.as_ref().or_else(|| table::find(Scope::Topic, name));
        let sensitive = def.is_none_or(ConfigDef::sensitive);
        let synonyms = match def.and_then(|d| d.synonyms.first()) {
            Some(synonym) => self.sources.synonyms(synonym.name, sensitive),
            None => Vec::new(),
        };
        described(name, None, def, sensitive, false, synonyms)
    }
}

/// A group's entries.
pub fn group(
    config: &BrokerConfig,
    dynamic: DynamicConfigs<'_>,
    overrides: &Map,
) -> Result<Vec<DescribedConfig>, ConfigError> {
    let broker = effective(config, dynamic);
    let defaults = group::defaults(&broker.values);
    let values =
        Values::parse(Scope::Group, |name| overrides.get(name).or_else(|| defaults.get(name)).map(String::as_str))?;
    let sources = Sources::new(config, dynamic);
    let entry = |name: &str, value: Option<String>| {
        let def = table::find(Scope::Group, name);
        let sensitive = def.is_none_or(ConfigDef::sensitive);
        let value = value.filter(|_| !sensitive);
        let mut synonyms = match def.and_then(|d| d.synonyms.first()) {
            Some(synonym) => sources.synonyms(synonym.name, sensitive),
            None => def
                .and_then(ConfigDef::default_text)
                .map(|text| DescribedSynonym {
                    name: name.to_owned(),
                    value: Some(text.to_owned()),
                    source: ConfigSource::Default,
                })
                .into_iter()
                .collect(),
        };
        if overrides.contains_key(name) {
            let own = DescribedSynonym { name: name.to_owned(), value: value.clone(), source: ConfigSource::Group };
            synonyms.insert(0, own);
        }
        described(name, value, def, sensitive, false, synonyms)
    };
    // An internal key is shown where the group or the broker has a value for it.
    let mut set = overrides.clone();
    for def in table::all(Scope::Group).iter().filter(|def| def.internal) {
        if let Some(value) = def.synonyms.first().and_then(|synonym| broker.originals.get(synonym.name)) {
            set.entry(def.name.to_owned()).or_insert_with(|| value.clone());
        }
    }
    Ok(entries(table::all(Scope::Group), &values, &set).map(|(name, value)| entry(&name, value)).collect())
}

/// A client metrics subscription's entries.
pub fn client_metrics(overrides: &Map) -> Result<Vec<DescribedConfig>, ConfigError> {
    let values = Values::parse(Scope::ClientMetrics, |name| overrides.get(name).map(String::as_str))?;
    let entry = |name: &str, value: Option<String>| {
        let def = table::find(Scope::ClientMetrics, name);
        let synonyms = overrides
            .get(name)
            .map(|_| DescribedSynonym {
                name: name.to_owned(),
                value: value.clone(),
                source: ConfigSource::ClientMetrics,
            })
            .into_iter()
            .collect();
        described(name, value, def, false, false, synonyms)
    };
    Ok(entries(table::all(Scope::ClientMetrics), &values, overrides).map(|(name, value)| entry(&name, value)).collect())
}

/// This broker's entries (resource name: its id).
pub fn broker(config: &BrokerConfig, dynamic: DynamicConfigs<'_>) -> Vec<DescribedConfig> {
    let EffectiveBroker { originals, values, .. } = effective(config, dynamic);
    let sources = Sources::new(config, dynamic);
    entries(table::all(Scope::Broker), &values, &originals)
        .map(|(name, value)| broker_entry(&sources, &name, value, |_| true))
        .collect()
}

/// The entries of the empty broker name: the defaults of all brokers that were set dynamically.
pub fn cluster(config: &BrokerConfig, dynamic: DynamicConfigs<'_>) -> Vec<DescribedConfig> {
    let sources = Sources::new(config, dynamic);
    sources
        .cluster
        .iter()
        .map(|(name, value)| {
            broker_entry(&sources, name, Some(value.clone()), |s| s.source == ConfigSource::DynamicDefaultBroker)
        })
        .collect()
}

/// Returns a value for a log line, or `None` if it is sensitive. As in a description, an unknown setting counts as
/// sensitive.
pub fn shown_value(scope: Scope, name: &str, value: &str) -> Option<String> {
    let def = if scope == Scope::Broker { broker_def(name) } else { table::find(scope, name) };
    def.filter(|def| !def.sensitive()).map(|_| super::redaction::shown(name, value))
}

fn broker_entry(
    sources: &Sources,
    name: &str,
    value: Option<String>,
    keep: impl Fn(&DescribedSynonym) -> bool,
) -> DescribedConfig {
    let def = broker_def(name);
    // Kafka hides every setting that it does not know, but `ottla can-stop` needs the margin.
    let sensitive = def.is_none_or(ConfigDef::sensitive) && name != LOG_DIR_MARGIN;
    let mut synonyms = sources.synonyms(name, sensitive);
    synonyms.retain(keep);
    // The full name decides: a listener's key counts as read-only although its base key may be dynamic.
    let own = table::find(Scope::Broker, name).or_else(|| table::find_dynamic_only(name));
    let read_only = own.is_none_or(|def| def.dynamic == DynamicMode::ReadOnly);
    described(name, value.filter(|_| !sensitive), def, sensitive, read_only, synonyms)
}

fn described(
    name: &str,
    value: Option<String>,
    def: Option<&ConfigDef>,
    sensitive: bool,
    read_only: bool,
    synonyms: Vec<DescribedSynonym>,
) -> DescribedConfig {
    DescribedConfig {
        name: name.to_owned(),
        value,
        source: synonyms.first().map_or(ConfigSource::Default, |s| s.source),
        read_only,
        sensitive,
        synonyms,
        type_code: def.map_or(0, |def| def.ty.code()),
    }
}

/// `KafkaConfig.configType`: the key itself, or the key that a listener's own key overrides.
fn broker_def(name: &str) -> Option<&'static ConfigDef> {
    table::find(Scope::Broker, name)
        .or_else(|| table::find_dynamic_only(name))
        .or_else(|| table::find(Scope::Broker, base_name(listener_suffix(name)?)))
}

/// Strips the SASL mechanism, if any, from the start of `suffix`, and returns the name of the setting.
fn base_name(suffix: &str) -> &str {
    const OF_MECHANISMS: [&str; 5] = [
        "sasl.jaas.config",
        "sasl.login.callback.handler.class",
        "sasl.login.class",
        "sasl.server.callback.handler.class",
        "connections.max.reauth.ms",
    ];
    OF_MECHANISMS.into_iter().find(|name| suffix.ends_with(name)).unwrap_or(suffix)
}

/// The maps in which a broker key may be set, by precedence.
struct Sources {
    own: Map,
    cluster: Map,
    statics: Map,
    rules: TopicRules,
}

impl Sources {
    fn new(config: &BrokerConfig, dynamic: DynamicConfigs<'_>) -> Sources {
        Sources {
            own: usable(dynamic.broker, BrokerResource::Own),
            cluster: usable(dynamic.cluster, BrokerResource::Cluster),
            statics: static_originals(config),
            rules: config.topic_defaults.rules(),
        }
    }

    /// `ConfigHelper.configSynonyms` of a broker key.
    fn synonyms(&self, name: &str, sensitive: bool) -> Vec<DescribedSynonym> {
        let names: Vec<&str> = match table::find(Scope::Broker, name).map(|def| def.synonyms) {
            Some(synonyms) if !synonyms.is_empty() => synonyms.iter().map(|s| s.name).collect(),
            _ => match listener_suffix(name) {
                Some(suffix) => vec![name, base_name(suffix)],
                None => vec![name],
            },
        };
        let mut found = Vec::new();
        let mut add = |name: &str, value: Option<&str>, source| {
            if let Some(value) = value {
                let value = (!sensitive).then(|| value.to_owned());
                found.push(DescribedSynonym { name: name.to_owned(), value, source });
            }
        };
        for (map, source) in [
            (&self.own, ConfigSource::DynamicBroker),
            (&self.cluster, ConfigSource::DynamicDefaultBroker),
            (&self.statics, ConfigSource::StaticBroker),
        ] {
            for name in &names {
                add(name, map.get(*name).map(String::as_str), source);
            }
        }
        for name in &names {
            let current = table::find(Scope::Broker, name).and_then(ConfigDef::default_text);
            add(name, self.rules.broker_default(name).or(current), ConfigSource::Default);
        }
        // Kafka drops what precedes the key itself: listener overrides of a base key, but also, oddly, the hours that
        // were set for a key in milliseconds.
        let start = found.iter().position(|s| s.name == name).unwrap_or(found.len());
        found.split_off(start)
    }
}

/// The entries in the order of `createResponseConfig`: first the unknown and internal settings that were set, then the
/// table.
fn entries<'a>(
    definitions: &'a [ConfigDef],
    values: &'a Values,
    originals: &'a Map,
) -> impl Iterator<Item = (String, Option<String>)> + 'a {
    let with_value = |def: &ConfigDef| (def.name.to_owned(), values.get(def.name).map(super::Value::to_text));
    unlisted(definitions, originals).into_iter().chain(listed(definitions).into_iter().map(with_value))
}

/// Returns the unknown and internal settings that were set, in the order of a response.
fn unlisted(definitions: &[ConfigDef], originals: &Map) -> Vec<(String, Option<String>)> {
    let mut beyond: Vec<(String, Option<String>)> = originals
        .iter()
        .filter(|(name, _)| definitions.iter().find(|def| def.name == name.as_str()).is_none_or(|def| def.internal))
        .map(|(name, value)| (name.clone(), Some(value.clone())))
        .collect();
    // Kafka copies the map in one call, so Java derives the number of buckets from its total size.
    let buckets = (originals.len() * 4 / 3 + 1).next_power_of_two();
    beyond.sort_by_key(|(name, _)| ottla_java::hash_bucket(name, buckets as u32));
    beyond
}

/// Returns the settings that every description has, in the order of a response.
fn listed(definitions: &[ConfigDef]) -> Vec<&ConfigDef> {
    // Kafka fills a `HashMap` in the order of its definitions.
    let mut table: Vec<&ConfigDef> = definitions.iter().filter(|def| !def.internal).collect();
    table.sort_by_key(|def| def.position);
    ottla_java::hash_order(&mut table, |def| ottla_java::string_hash(def.name));
    table
}

/// The configurations of a topic that was just created, sorted by name, as CreateTopics returns them from version 5 on.
pub fn created_topic(config: &BrokerConfig, dynamic: DynamicConfigs<'_>, overrides: &Map) -> Vec<DescribedConfig> {
    // Kafka's controller does not check whether stored values are valid.
    let statics = static_originals(config);
    let layers = [
        (dynamic.broker, ConfigSource::DynamicBroker),
        (dynamic.cluster, ConfigSource::DynamicDefaultBroker),
        (&statics, ConfigSource::StaticBroker),
    ];
    let resolve = |def: &ConfigDef| {
        if let Some(value) = overrides.get(def.name) {
            return (Some(value.clone()), ConfigSource::Topic);
        }
        for (map, source) in &layers {
            for synonym in def.synonyms {
                if let Some(value) = map.get(synonym.name) {
                    return (Some(to_ms(value, synonym.unit)), *source);
                }
            }
        }
        (def.default_text().map(str::to_owned), ConfigSource::Default)
    };
    let of_kafka = config.topic_defaults.rules().all();
    let all = of_kafka.iter().chain(&schema_validation::KEYS);
    let mut shown: Vec<&ConfigDef> = all.filter(|def| !def.internal || overrides.contains_key(def.name)).collect();
    shown.sort_by_key(|def| def.name);
    shown
        .into_iter()
        .map(|def| {
            let (value, source) = resolve(def);
            DescribedConfig {
                name: def.name.to_owned(),
                value: value.filter(|_| !def.sensitive()),
                source,
                read_only: false,
                sensitive: def.sensitive(),
                synonyms: Vec::new(),
                type_code: def.ty.code(),
            }
        })
        .collect()
}

/// Converts a synonym's value to milliseconds (`ConfigSynonym`). A text that is no number gives 0, as in Kafka.
fn to_ms(text: &str, unit: Unit) -> String {
    let scale = match unit {
        Unit::Same => return text.to_owned(),
        Unit::Minutes => 60_000,
        Unit::Hours => 3_600_000,
    };
    (i64::from(text.trim().parse::<i32>().unwrap_or(0)) * scale).to_string()
}
