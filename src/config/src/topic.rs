//! A topic's configuration: the typed settings in force, and the checks of `LogConfig.validate` with Kafka's texts.
//!
//! Pure. [`TopicSettings`] is a snapshot; its owner must replace it when an override or a broker default changes.

use super::def::Scope;
use super::releases::{self, TIMESTAMP_DIFFERENCE_MAX_MS, TopicRules};
use super::schema_validation::SchemaValidation;
use super::table;
use super::value::{ConfigError, Value, parse_value};
use super::values::Values;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The values of all topic keys, by name, as DescribeConfigs shows them (overrides of a topic, or a broker's defaults).
pub type TopicOverrides = BTreeMap<String, String>;

/// Whether the producer or the broker sets a record's timestamp.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default, Hash)]
pub enum TimestampType {
    /// The producer.
    #[default]
    CreateTime,
    /// The broker, at append.
    LogAppendTime,
}

/// `compression.type` of a topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TopicCompression {
    /// As the producer sent it.
    Producer,
    Uncompressed,
    Gzip,
    Snappy,
    Lz4,
    Zstd,
}

/// The effective settings of one topic. Units are in the names; −1 means "no limit" where Kafka says so.
#[derive(Clone, Debug, PartialEq)]
pub struct TopicSettings {
    /// `internal.segment.bytes` when set (tests), else `segment.bytes`.
    pub segment_bytes: i32,
    pub segment_ms: i64,
    pub segment_jitter_ms: i64,
    pub segment_index_bytes: i32,
    pub flush_messages: i64,
    pub flush_ms: i64,
    pub retention_bytes: i64,
    pub retention_ms: i64,
    pub max_message_bytes: i32,
    pub max_decompressed_message_bytes: i32,
    pub index_interval_bytes: i32,
    pub file_delete_delay_ms: i64,
    pub delete_retention_ms: i64,
    pub min_compaction_lag_ms: i64,
    pub max_compaction_lag_ms: i64,
    pub min_cleanable_dirty_ratio: f64,
    pub compact: bool,
    pub delete: bool,
    pub unclean_leader_election_enable: bool,
    pub min_insync_replicas: i32,
    pub compression: TopicCompression,
    pub compression_gzip_level: i32,
    pub compression_lz4_level: i32,
    pub compression_zstd_level: i32,
    pub preallocate: bool,
    pub message_timestamp_type: TimestampType,
    pub message_timestamp_before_max_ms: i64,
    pub message_timestamp_after_max_ms: i64,
    /// Present if enabled by `remote.storage.enable`.
    pub tiering: Option<Tiering>,
    /// Present if enabled by `confluent.key.schema.validation` or `confluent.value.schema.validation`.
    pub schema_validation: Option<Arc<SchemaValidation>>,
}

/// The settings of a tiered topic, with the values that mean "inherit" (−2 and −1) resolved. A remaining negative value
/// means no limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Tiering {
    /// Whether segments are uploaded: `remote.log.copy.disable` is false, and the topic is not compacted.
    pub copies: bool,
    pub local_retention_ms: i64,
    pub local_retention_bytes: i64,
    pub copy_lag_ms: i64,
    pub copy_lag_bytes: i64,
}

impl Tiering {
    fn of(values: &Values, is_compacted: bool) -> Tiering {
        let or = |key, unset, other| Some(values.long(key)).filter(|value| *value != unset).unwrap_or(other);
        let local_retention_ms = or("local.retention.ms", -2, values.long("retention.ms"));
        let local_retention_bytes = or("local.retention.bytes", -2, values.long("retention.bytes"));
        Tiering {
            copies: !values.boolean("remote.log.copy.disable") && !is_compacted,
            local_retention_ms,
            local_retention_bytes,
            copy_lag_ms: or("remote.copy.lag.ms", -1, local_retention_ms),
            copy_lag_bytes: or("remote.copy.lag.bytes", -1, local_retention_bytes),
        }
    }
}

impl TopicSettings {
    /// `LogConfig.fromProps`: a topic's overrides over the broker's defaults. Overrides of unknown names are ignored; a
    /// value that does not parse is an error (it cannot come from an alteration that [`validate`] let pass).
    pub fn resolve(overrides: &TopicOverrides, defaults: &TopicDefaults) -> Result<TopicSettings, ConfigError> {
        let values = defaults.values(overrides)?;
        let schema_validation = SchemaValidation::of(overrides)?.map(Arc::new);
        Ok(TopicSettings { schema_validation, ..TopicSettings::from_values(&values) })
    }

    /// The settings in a full set of parsed topic values.
    pub(crate) fn from_values(values: &Values) -> TopicSettings {
        let has_policy = |policy: &str| values.list("cleanup.policy").iter().any(|p| p.eq_ignore_ascii_case(policy));
        // Until Kafka 4.0, a timestamp limit that is at its default falls back to the setting that it replaced.
        let timestamp_limit = |name| match values.long(name) {
            i64::MAX => values.opt_long(TIMESTAMP_DIFFERENCE_MAX_MS).unwrap_or(i64::MAX),
            limit => limit,
        };
        TopicSettings {
            segment_bytes: values.opt_int("internal.segment.bytes").unwrap_or_else(|| values.int("segment.bytes")),
            segment_ms: values.long("segment.ms"),
            segment_jitter_ms: values.long("segment.jitter.ms"),
            segment_index_bytes: values.int("segment.index.bytes"),
            // Older releases accept 0, which also flushes every append.
            flush_messages: values.long("flush.messages").max(1),
            flush_ms: values.long("flush.ms"),
            retention_bytes: values.long("retention.bytes"),
            retention_ms: values.long("retention.ms"),
            max_message_bytes: values.int("max.message.bytes"),
            max_decompressed_message_bytes: values.int("max.decompressed.message.bytes"),
            index_interval_bytes: values.int("index.interval.bytes"),
            file_delete_delay_ms: values.long("file.delete.delay.ms"),
            delete_retention_ms: values.long("delete.retention.ms"),
            min_compaction_lag_ms: values.long("min.compaction.lag.ms"),
            max_compaction_lag_ms: values.long("max.compaction.lag.ms"),
            min_cleanable_dirty_ratio: values.double("min.cleanable.dirty.ratio"),
            compact: has_policy("compact"),
            delete: has_policy("delete"),
            unclean_leader_election_enable: values.boolean("unclean.leader.election.enable"),
            min_insync_replicas: values.int("min.insync.replicas"),
            compression: match values.string("compression.type") {
                "uncompressed" => TopicCompression::Uncompressed,
                "gzip" => TopicCompression::Gzip,
                "snappy" => TopicCompression::Snappy,
                "lz4" => TopicCompression::Lz4,
                "zstd" => TopicCompression::Zstd,
                _ => TopicCompression::Producer,
            },
            compression_gzip_level: values.int("compression.gzip.level"),
            compression_lz4_level: values.int("compression.lz4.level"),
            compression_zstd_level: values.int("compression.zstd.level"),
            preallocate: values.boolean("preallocate"),
            message_timestamp_type: match values.string("message.timestamp.type") {
                "LogAppendTime" => TimestampType::LogAppendTime,
                _ => TimestampType::CreateTime,
            },
            message_timestamp_before_max_ms: timestamp_limit("message.timestamp.before.max.ms"),
            message_timestamp_after_max_ms: timestamp_limit("message.timestamp.after.max.ms"),
            tiering: values.boolean("remote.storage.enable").then(|| Tiering::of(values, has_policy("compact"))),
            schema_validation: None,
        }
    }
}

impl std::default::Default for TopicSettings {
    /// The settings of a topic without overrides on a broker without configuration.
    fn default() -> TopicSettings {
        let values = Values::parse(Scope::Topic, |_| None);
        // The generated defaults pass their own validators: the table's test parses each.
        TopicSettings::from_values(&values.unwrap_or_else(|error| panic!("{error}")))
    }
}

/// The broker's defaults for topics without overrides (`KafkaConfig.extractLogConfigMap`), as strings.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct TopicDefaults {
    map: BTreeMap<&'static str, String>,
    /// `map`, parsed by the rules of the current release. With it, a topic costs only the parsing of its overrides.
    parsed: Option<Values>,
    rules: TopicRules,
}

impl TopicDefaults {
    /// Extracts the defaults from a broker's values.
    pub(crate) fn of(broker: &Values) -> TopicDefaults {
        let mut map = BTreeMap::new();
        for def in table::all(Scope::Topic) {
            let text = match def.name {
                "segment.ms" => hours_or(broker, "log.roll.ms", "log.roll.hours").to_string(),
                "segment.jitter.ms" => hours_or(broker, "log.roll.jitter.ms", "log.roll.jitter.hours").to_string(),
                "flush.ms" => {
                    let own = broker.opt_long("log.flush.interval.ms");
                    own.unwrap_or_else(|| broker.long("log.flush.scheduler.interval.ms")).to_string()
                }
                "retention.ms" => retention_ms(broker).to_string(),
                _ => match def.synonyms.first().and_then(|synonym| broker.get(synonym.name)) {
                    Some(value) => value.to_text(),
                    None => continue,
                },
            };
            map.insert(def.name, text);
        }
        let parsed = Values::parse(Scope::Topic, |name| map.get(name).map(String::as_str)).ok();
        TopicDefaults { map, parsed, rules: TopicRules::default() }
    }

    pub fn with_rules(self, rules: TopicRules) -> TopicDefaults {
        TopicDefaults { rules, ..self }
    }

    pub fn rules(&self) -> TopicRules {
        self.rules
    }

    /// Parses a topic's overrides, and these defaults for all other settings.
    pub(super) fn values(&self, overrides: &TopicOverrides) -> Result<Values, ConfigError> {
        match &self.parsed {
            Some(parsed) if !self.rules.is_older() => parsed.with(Scope::Topic, overrides),
            _ => self.rules.values(|name| overrides.get(name).map(String::as_str).or_else(|| self.get(name))),
        }
    }

    /// The default of one key, if brokers have one for it.
    pub fn get(&self, name: &str) -> Option<&str> {
        self.map.get(name).map(String::as_str)
    }
}

/// Returns the setting `ms` if it is set, or else `hours` in milliseconds, as `KafkaConfig.logRollTimeMillis` does.
pub(crate) fn hours_or(broker: &Values, ms: &str, hours: &str) -> i64 {
    broker.opt_long(ms).unwrap_or_else(|| 3_600_000 * broker.long(hours))
}

/// `KafkaConfig.logRetentionTimeMillis`.
pub(crate) fn retention_ms(broker: &Values) -> i64 {
    let minutes = || broker.opt_long("log.retention.minutes").map(|minutes| 60_000 * minutes);
    let ms = broker.opt_long("log.retention.ms").or_else(minutes);
    ms.unwrap_or_else(|| 3_600_000 * broker.long("log.retention.hours")).max(-1)
}

/// Validates a topic's creation or alteration (`LogConfig.validate`). `existing` and `new` are all of its overrides
/// before and after the change. `remote_storage_enabled` is `remote.log.storage.system.enable`. Errors are returned
/// with INVALID_CONFIG.
pub fn validate(
    existing: &TopicOverrides,
    new: &TopicOverrides,
    defaults: &TopicDefaults,
    remote_storage_enabled: bool,
) -> Result<(), ConfigError> {
    if defaults.rules.is_older() {
        // A setting that was stored under a newer release must not block changes to the others.
        let mut changed = new.iter().filter(|(name, value)| existing.get(*name) != Some(*value));
        changed.try_for_each(|(name, value)| defaults.rules.check(name, value))?;
    } else {
        validate_names(new.keys().map(String::as_str))?;
    }
    let values = defaults.values(new)?;
    validate_lags(&values)?;
    SchemaValidation::of(new)?;
    if values.boolean("remote.storage.enable") {
        validate_remote(&values, remote_storage_enabled)
    } else {
        let was_remote = existing.get("remote.storage.enable").is_some_and(|v| v.eq_ignore_ascii_case("true"));
        if was_remote && !values.boolean("remote.log.delete.on.disable") {
            return Err(ConfigError(
                "It is invalid to disable remote storage without deleting remote data. If you want to keep the remote \
                 data and turn to read only, please set `remote.storage.enable=true,remote.log.copy.disable=true`. If you \
                 want to disable remote storage and delete all remote data, please set \
                 `remote.storage.enable=false,remote.log.delete.on.disable=true`."
                    .to_owned(),
            ));
        }
        Ok(())
    }
}

/// `LogConfig.validateNames`.
pub fn validate_names<'a>(names: impl IntoIterator<Item = &'a str>) -> Result<(), ConfigError> {
    match names.into_iter().find(|name| table::find(Scope::Topic, name).is_none()) {
        Some(name) => Err(releases::unknown(name)),
        None => Ok(()),
    }
}

/// Parses one value of a topic key as it would be in force, for callers that need a single one.
pub fn parse_one(name: &str, text: &str) -> Result<Option<Value>, ConfigError> {
    match table::find(Scope::Topic, name) {
        Some(def) => {
            SchemaValidation::of(&TopicOverrides::from([(name.to_owned(), text.to_owned())]))?;
            parse_value(def, Some(Some(text)))
        }
        None => Err(releases::unknown(name)),
    }
}

/// `LogConfig.validateValues`.
pub fn validate_lags(values: &Values) -> Result<(), ConfigError> {
    let (min, max) = (values.long("min.compaction.lag.ms"), values.long("max.compaction.lag.ms"));
    if min > max {
        return Err(ConfigError(format!(
            "conflict topic config setting min.compaction.lag.ms ({min}) > max.compaction.lag.ms ({max})"
        )));
    }
    Ok(())
}

fn validate_remote(values: &Values, system_enabled: bool) -> Result<(), ConfigError> {
    if !system_enabled {
        return Err(ConfigError(
            "Tiered Storage functionality is disabled in the broker. Topic cannot be configured with remote log storage."
                .to_owned(),
        ));
    }
    let policy = values.list("cleanup.policy");
    if !policy.is_empty() && policy != ["delete"] {
        return Err(ConfigError(
            "Remote log storage only supports topics with cleanup.policy=delete or cleanup.policy being an empty list."
                .to_owned(),
        ));
    }
    for (limit, local, unlimited_is_any_negative) in
        [("retention.bytes", "local.retention.bytes", true), ("retention.ms", "local.retention.ms", false)]
    {
        let (limit_value, local_value) = (values.long(limit), values.long(local));
        let limited = if unlimited_is_any_negative { limit_value > -1 } else { limit_value != -1 };
        if !limited || local_value == -2 {
            continue;
        }
        if local_value == -1 {
            let message = format!("Value must not be -1 as {limit} value is set as {limit_value}.");
            return Err(ConfigError::invalid(local, local_value, message));
        }
        if local_value > limit_value {
            let message = format!("Value must not be more than {limit} property value: {limit_value}");
            return Err(ConfigError::invalid(local, local_value, message));
        }
    }
    for unit in ["bytes", "ms"] {
        validate_copy_lag(values, "", unit, values.long(&format!("retention.{unit}")))?;
    }
    if values.boolean("remote.log.copy.disable") {
        for (limit, local) in [("retention.bytes", "local.retention.bytes"), ("retention.ms", "local.retention.ms")] {
            let local_value = values.long(local);
            if local_value != -2 && local_value != values.long(limit) {
                return Err(ConfigError(format!(
                    "When `remote.log.copy.disable` is set to true, the `{local}` and `{limit}` must be set to the identical \
                     value because there will be no more logs copied to the remote storage."
                )));
            }
        }
    }
    Ok(())
}

/// A segment must be copied to remote storage before it is deleted locally. `prefix` is the prefix of the broker
/// settings, or empty for topic settings.
pub(super) fn validate_copy_lag(values: &Values, prefix: &str, unit: &str, retention: i64) -> Result<(), ConfigError> {
    let (lag_key, local_key) = (format!("{prefix}remote.copy.lag.{unit}"), format!("{prefix}local.retention.{unit}"));
    let (lag, local) = (values.long(&lag_key), values.long(&local_key));
    let local = if local == -2 { retention } else { local };
    if (0..lag).contains(&local) {
        return Err(ConfigError::invalid(
            &lag_key,
            lag,
            format!("Value must not exceed {local_key} (effective value: {local})"),
        ));
    }
    Ok(())
}
