//! Validation of dynamic changes by the components of a running broker (`BrokerReconfigurable.validateReconfiguration`
//! and similar methods). When one of a component's settings changes, all of its settings are checked.
//!
//! Pure. The texts are Kafka's; the caller wraps them as Kafka does. Deliberately different: no metrics reporter can be
//! loaded.

use super::broker_config::{BrokerConfig, EffectiveBroker};
use super::def::Scope;
use super::listeners::{Endpoint, PER_LISTENER_ONLY, listener_suffix};
use super::table;
use super::topic::{retention_ms, validate_copy_lag};
use super::value::ConfigError;
use super::values::Values;
use std::collections::BTreeMap;

type Map = BTreeMap<String, String>;

const THREADS: &[&str] =
    &["num.io.threads", "num.replica.fetchers", "num.recovery.threads.per.data.dir", "background.threads"];
const NETWORK_THREADS: &str = "num.network.threads";
const MAX_CONNECTIONS: &str = "max.connections";
const MAX_CONNECTION_RATE: &str = "max.connection.creation.rate";
const CLEANER: &[&str] = &[
    "log.cleaner.threads",
    "log.cleaner.dedupe.buffer.size",
    "log.cleaner.io.buffer.load.factor",
    "log.cleaner.io.buffer.size",
    "message.max.bytes",
    "log.cleaner.io.max.bytes.per.second",
    "log.cleaner.backoff.ms",
];
const REMOTE_SIZES: &[&str] = &[
    "remote.log.index.file.cache.total.size.bytes",
    "remote.log.manager.copy.max.bytes.per.second",
    "remote.log.manager.fetch.max.bytes.per.second",
];
const REMOTE_THREADS: &[&str] = &[
    "remote.log.reader.threads",
    "remote.log.manager.copier.thread.pool.size",
    "remote.log.manager.expiration.thread.pool.size",
    "remote.log.manager.follower.thread.pool.size",
];
const JMX_REPORTER: &str = "org.apache.kafka.common.metrics.JmxReporter";

/// Checks the change from `now` to `new` on a running broker. `old` is `now` in typed form, and `originals` are the
/// texts of `new`.
pub(super) fn validate(
    now: &EffectiveBroker,
    old: &BrokerConfig,
    new: &BrokerConfig,
    originals: &Map,
) -> Result<(), ConfigError> {
    let change = Change { now, old, new, originals };
    change.listeners()?;
    change.reporters()?;
    if change.touches(THREADS) {
        for key in THREADS {
            change.threads(key)?;
        }
    }
    if change.touches_any(is_log_setting) {
        change.local_retention()?;
    }
    if change.touches(&["listeners", "listener.security.protocol.map"]) {
        change.protocols()?;
    }
    if change.touches(&["producer.id.expiration.ms"]) && new.logs.producer_id_expiration_ms < 0 {
        return Err(ConfigError(format!(
            "producer.id.expiration.mscannot be less than 0, current value is {}, and new value is {}",
            now.values.int("producer.id.expiration.ms"),
            new.logs.producer_id_expiration_ms
        )));
    }
    if change.touches(REMOTE_SIZES) || change.touches(REMOTE_THREADS) {
        change.remote()?;
    }
    if change.touches(CLEANER) {
        change.cleaner()?;
    }
    Ok(())
}

struct Change<'a> {
    now: &'a EffectiveBroker,
    /// The configuration in force, in typed form.
    old: &'a BrokerConfig,
    new: &'a BrokerConfig,
    originals: &'a Map,
}

/// Whether `key` is a broker's default for a topic key (`DynamicLogConfig.RECONFIGURABLE_CONFIGS`).
fn is_log_setting(key: &str) -> bool {
    table::all(Scope::Topic).iter().any(|def| def.synonyms.iter().any(|s| s.name == key))
}

impl Change<'_> {
    /// Whether any setting that `wanted` selects was added, changed or removed.
    fn touches_any(&self, wanted: impl Fn(&str) -> bool) -> bool {
        let (old, new) = (&self.now.originals, self.originals);
        old.keys().chain(new.keys()).any(|key| wanted(key) && old.get(key) != new.get(key))
    }

    fn touches(&self, keys: &[&str]) -> bool {
        self.touches_any(|key| keys.contains(&key))
    }

    /// The value of an INT key before and after.
    fn ints(&self, key: &str) -> (i32, i32) {
        (self.now.values.int(key), self.new.values.int(key))
    }

    /// `DynamicThreadPool.validateReconfiguration` of one key.
    fn threads(&self, key: &str) -> Result<(), ConfigError> {
        let (old, new) = self.ints(key);
        check_threads("Dynamic thread count update validation failed for", key, old, new)
    }

    /// Validates each listener's effective thread count and connection limits (`DataPlaneAcceptor`,
    /// `ListenerConnectionQuota`).
    fn listeners(&self) -> Result<(), ConfigError> {
        for endpoint in &self.new.listeners {
            let prefix = format!("listener.name.{}.", endpoint.listener.to_lowercase());
            let own = |originals: &Map, key: &str| originals.get(&format!("{prefix}{key}")).cloned();
            let shared = |values: &Values, key: &str| values.get(key).map(super::Value::to_text);
            let before = |key: &str| own(&self.now.originals, key).or_else(|| shared(&self.now.values, key));
            let after = |key: &str| own(self.originals, key).or_else(|| shared(&self.new.values, key));
            let number = |text: Option<String>| text.and_then(|t| t.trim().parse::<i32>().ok());
            if before(NETWORK_THREADS) != after(NETWORK_THREADS)
                && !self.new.is_controller_listener(&endpoint.listener)
                && let (Some(old), Some(new)) = (number(before(NETWORK_THREADS)), number(after(NETWORK_THREADS)))
            {
                check_threads("Dynamic thread count update validation failed for", NETWORK_THREADS, old, new)?;
            }
            if [MAX_CONNECTIONS, MAX_CONNECTION_RATE].iter().any(|key| before(key) != after(key)) {
                for key in [MAX_CONNECTIONS, MAX_CONNECTION_RATE] {
                    if let Some(value) = number(after(key))
                        && value <= 0
                    {
                        return Err(ConfigError(format!("Invalid {key} {value}")));
                    }
                }
            }
            self.immutable_settings(&prefix, &endpoint.listener)?;
        }
        Ok(())
    }

    /// `DynamicListenerConfig.validateReconfiguration`, which is called when a connection setting changes.
    fn immutable_settings(&self, prefix: &str, listener: &str) -> Result<(), ConfigError> {
        if !self.touches(&[MAX_CONNECTIONS, MAX_CONNECTION_RATE, NETWORK_THREADS, "listener.security.protocol.map"]) {
            return Ok(());
        }
        let fixed = |originals: &Map| -> Map {
            originals
                .iter()
                .filter(|(key, _)| key.starts_with(prefix))
                .filter(|(key, _)| {
                    listener_suffix(key).is_some_and(|base| {
                        ![MAX_CONNECTIONS, MAX_CONNECTION_RATE, NETWORK_THREADS].contains(&base)
                            && !PER_LISTENER_ONLY.contains(&base)
                    })
                })
                .map(|(key, value)| (key.clone(), value.clone()))
                .collect()
        };
        if fixed(&self.now.originals) != fixed(self.originals) {
            return Err(ConfigError(format!(
                "Configs cannot be updated dynamically for existing listener ListenerName({listener}), restart broker or \
                 create a new listener for update"
            )));
        }
        Ok(())
    }

    /// `DynamicListenerConfig.validateReconfiguration`: a listener keeps its protocol.
    fn protocols(&self) -> Result<(), ConfigError> {
        let changed = |endpoint: &&Endpoint| {
            let old = self.old.listeners.iter().find(|old| old.listener == endpoint.listener);
            old.is_some_and(|old| old.protocol != endpoint.protocol)
        };
        match self.new.listeners.iter().find(changed) {
            Some(endpoint) => Err(ConfigError(format!(
                "Security protocol cannot be updated for existing listener ListenerName({})",
                endpoint.listener
            ))),
            None => self.new.check_supported(),
        }
    }

    /// `DynamicMetricsReporters`: its classes must be loadable.
    fn reporters(&self) -> Result<(), ConfigError> {
        const KEY: &str = "metric.reporters";
        if self.touches(&[KEY]) && self.new.values.list(KEY).iter().any(|class| class != JMX_REPORTER) {
            return Err(ConfigError(format!(
                "Validation of dynamic config update of Set({KEY}) failed with class class \
                 kafka.server.DynamicMetricsReporters"
            )));
        }
        Ok(())
    }

    /// `DynamicLogConfig.validateReconfiguration`, without its rules for directories, which every start checks.
    fn local_retention(&self) -> Result<(), ConfigError> {
        let values = &self.new.values;
        let cases = [
            ("log.local.retention.ms", "log.retention.ms", retention_ms(values)),
            ("log.local.retention.bytes", "log.retention.bytes", values.long("log.retention.bytes")),
        ];
        for (local, limit, limit_value) in cases {
            let local_value = values.long(local);
            if limit_value < 0 || local_value == -2 {
                continue;
            }
            let text = if local_value == -1 {
                format!("Value must not be -1 as {limit} value is set as {limit_value}.")
            } else if local_value > limit_value {
                format!("Value must not be more than {limit} property value: {limit_value}")
            } else {
                continue;
            };
            return Err(ConfigError::invalid(local, local_value, text));
        }
        validate_copy_lag(values, "log.", "ms", retention_ms(values))?;
        validate_copy_lag(values, "log.", "bytes", values.long("log.retention.bytes"))
    }

    /// `DynamicRemoteLogConfig.validateReconfiguration`.
    fn remote(&self) -> Result<(), ConfigError> {
        for key in REMOTE_SIZES {
            let (old, new) = (self.now.values.long(key), self.new.values.long(key));
            if new != old && new <= 0 {
                return Err(ConfigError(format!(
                    "Dynamic remote log manager config update validation failed for {key}={new}, value should be at least 1"
                )));
            }
        }
        for key in REMOTE_THREADS {
            self.threads(key)?;
        }
        Ok(())
    }

    /// `LogCleaner.validateReconfiguration`.
    fn cleaner(&self) -> Result<(), ConfigError> {
        let (old, new) = self.ints("log.cleaner.threads");
        let reject = |text: String| Err(ConfigError(text));
        if new < 1 {
            return reject("Log cleaner threads should be at least 1".to_owned());
        }
        if new < old / 2 {
            return reject(format!("Log cleaner threads cannot be reduced to less than half the current value {old}"));
        }
        if new > old.saturating_mul(2) {
            return reject(format!(
                "Log cleaner threads cannot be increased to more than double the current value {old}"
            ));
        }
        Ok(())
    }
}

fn check_threads(text: &str, key: &str, old: i32, new: i32) -> Result<(), ConfigError> {
    let reject = |why: String| Err(ConfigError(format!("{text} {key}={new}, {why}")));
    if new == old {
        return Ok(());
    }
    if new <= 0 {
        return reject("value should be at least 1".to_owned());
    }
    if new < old / 2 {
        return reject(format!("value should be at least half the current value {old}"));
    }
    if new > old.saturating_mul(2) {
        return reject(format!("value should not be greater than double the current value {old}"));
    }
    Ok(())
}
