//! The settings of the remote storage manager: those of Aiven's plugin, and a storage URL that replaces several of
//! them.

use ottla_config::{BrokerConfig, ConfigError, STORAGE_URL, keys};
use std::collections::BTreeMap;
use std::fmt::Display;
use std::ops::RangeInclusive;

const MANAGER: &str = "io.aiven.kafka.tieredstorage.RemoteStorageManager";
const METADATA_MANAGER: &str = "org.apache.kafka.server.log.remote.metadata.storage.TopicBasedRemoteLogMetadataManager";

/// The non-empty values, by their keys without the prefix.
pub(crate) struct Settings {
    prefix: String,
    values: BTreeMap<String, String>,
    pub url: Option<String>,
}

impl Settings {
    /// Reads the settings, and rejects unsupported ones.
    pub(crate) fn of(config: &BrokerConfig) -> Result<Settings, ConfigError> {
        let classes = [
            (keys::REMOTE_LOG_STORAGE_MANAGER_CLASS_NAME, MANAGER),
            (keys::REMOTE_LOG_METADATA_MANAGER_CLASS_NAME, METADATA_MANAGER),
        ];
        for (key, built_in) in classes {
            let name = key.name;
            let class = config.values.of(key);
            if !["", built_in].contains(&class) {
                return Err(ConfigError(format!(
                    "{name} is {class}, a Java class that this broker cannot load; {built_in} is built in"
                )));
            }
        }
        let prefix = config.values.of(keys::REMOTE_LOG_STORAGE_MANAGER_IMPL_PREFIX).to_owned();
        let set =
            config.settings.iter().map(|(key, setting)| (key, setting.value.trim())).filter(|it| !it.1.is_empty());
        let set: BTreeMap<&str, &str> = set.collect();
        let own = |(key, value): (&&str, &&str)| Some((key.strip_prefix(&prefix)?.to_owned(), (*value).to_owned()));
        let values = set.iter().filter_map(own).collect();
        let settings = Settings { prefix, values, url: set.get(STORAGE_URL).map(|url| (*url).to_owned()) };
        if settings.flag("encryption.enabled")? == Some(true) {
            return Err(
                settings.invalid("encryption.enabled", "this broker neither writes nor reads encrypted segments")
            );
        }
        if settings.get("segment.format").is_some_and(|format| !format.eq_ignore_ascii_case("kafka")) {
            return Err(settings.invalid("segment.format", "only kafka is built in"));
        }
        Ok(settings)
    }

    pub(crate) fn get(&self, key: &str) -> Option<&str> {
        self.values.get(key).map(String::as_str)
    }

    /// Returns the settings that begin with `prefix`, without it.
    pub(crate) fn below(&self, prefix: &str) -> BTreeMap<String, String> {
        let strip = |(key, value): (&String, &String)| Some((key.strip_prefix(prefix)?.to_owned(), value.clone()));
        self.values.iter().filter_map(strip).collect()
    }

    pub(crate) fn required(&self, key: &str) -> Result<&str, ConfigError> {
        self.get(key).ok_or_else(|| ConfigError(format!("tiered storage needs {}{key}, or {STORAGE_URL}", self.prefix)))
    }

    pub(crate) fn flag(&self, key: &str) -> Result<Option<bool>, ConfigError> {
        let parse = |text: &str| text.to_lowercase().parse().map_err(|_| self.invalid(key, "it must be true or false"));
        self.get(key).map(parse).transpose()
    }

    pub(crate) fn number(&self, key: &str, allowed: RangeInclusive<u64>) -> Result<Option<u64>, ConfigError> {
        let rejection =
            || self.invalid(key, format!("it must be a number from {} to {}", allowed.start(), allowed.end()));
        self.get(key).map(|text| text.parse().ok().filter(|n| allowed.contains(n)).ok_or_else(rejection)).transpose()
    }

    /// Builds the error for a setting. It names the value unless that is a secret.
    pub(crate) fn invalid(&self, key: &str, why: impl Display) -> ConfigError {
        let is_secret = key.strip_prefix("storage.").is_some_and(ottla_config::secrets::is_secret_of_store);
        let shown = self.get(key).map_or("not set", |value| if is_secret { "[hidden]" } else { value });
        let shown = ottla_config::secrets::shown(key, shown);
        ConfigError(format!("{}{key} is {shown}: {why}", self.prefix))
    }
}
