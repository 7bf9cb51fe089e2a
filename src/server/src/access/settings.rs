//! The TLS and SASL settings of a configuration, with the `${provider:…}` in their dynamic values looked up.
//!
//! Invariant: what is looked up goes into TLS and logins, and nowhere else. The metadata, the node's configuration and
//! so DescribeConfigs keep the variable's text, and no error that a client is told can have the value.

use ottla_config::providers::{self, Found, Machine, Places};
use ottla_config::{BrokerConfig, ConfigError, Origin, Settings};
use ottla_security::kubernetes::{Kubernetes, RetryPolicy};
use ottla_security::{JavaOptions, Keys, sasl};
use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};

/// A component of a listener's security, built from some of its settings. A component that fails leaves the others
/// alone.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Component {
    Tls,
    Sasl,
    /// The principal builder, and the delay after a failed login.
    Common,
}

impl Component {
    /// Returns the component of `listener` that the setting `key` affects.
    pub(super) fn of(listener: &str, key: &str) -> Option<Component> {
        let key = key.strip_prefix(&format!("listener.name.{}.", listener.to_lowercase())).unwrap_or(key);
        let is_of_logins = |key: &str| key.starts_with("sasl.") || key == "connections.max.reauth.ms";
        match key {
            "principal.builder.class" | "connection.failed.authentication.delay.ms" => Some(Component::Common),
            _ if key.starts_with("ssl.") => Some(Component::Tls),
            _ if is_of_logins(key) || key.split_once('.').is_some_and(|(_, key)| is_of_logins(key)) => {
                Some(Component::Sasl)
            }
            _ => None,
        }
    }
}

/// Whether the setting `key` affects the security of any listener.
pub(super) fn is_security_setting(config: &BrokerConfig, key: &str) -> bool {
    config.protocol_map.keys().any(|listener| Component::of(listener, key).is_some())
}

/// The environment that the node was started with.
pub(super) struct Surroundings {
    pub java: JavaOptions,
    pub environment: Vec<(String, String)>,
    /// The `config.providers` keys of its own configuration.
    pub providers: Settings,
    /// The SASL replay cache. All listeners share it, and it survives their reconfiguration.
    pub replays: sasl::Replays,
}

impl std::fmt::Debug for Surroundings {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Surroundings")
    }
}

impl Places for Surroundings {
    /// Reads a file defensively, because the path comes from the network, and may name a device or a pipe.
    fn read(&self, path: &Path) -> io::Result<Vec<u8>> {
        ottla_security::read_file(&path.to_string_lossy())
    }

    fn real_path(&self, path: &Path) -> Option<PathBuf> {
        Machine(&self.environment).real_path(path)
    }

    fn variable(&self, name: &str) -> Option<String> {
        Machine(&self.environment).variable(name)
    }
}

/// Why a component cannot be made.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Reason {
    pub for_log: String,
    pub for_client: String,
}

impl From<ConfigError> for Reason {
    fn from(ConfigError(text): ConfigError) -> Reason {
        // Do not quote file contents to the client, which may name any file as a keytab.
        let for_client = text.split(sasl::BEFORE_CONTENTS).next().unwrap_or_default().to_owned();
        Reason { for_log: text, for_client }
    }
}

/// The settings of one component with their values as they are written.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct RawSettings(Vec<(String, String)>);

impl RawSettings {
    /// Collects the values of all components of all listeners, with the keys that say which listeners and providers
    /// there are.
    pub(crate) fn of_all(config: &BrokerConfig) -> RawSettings {
        let is_general = |key: &str| {
            key == "listeners" || key == "listener.security.protocol.map" || key.starts_with("config.providers")
        };
        let own = config.settings.iter().filter(|(key, _)| is_general(key) || is_security_setting(config, key));
        RawSettings(own.map(|(key, setting)| (key.to_owned(), setting.value.clone())).collect())
    }
}

impl std::fmt::Debug for RawSettings {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_list().entries(self.0.iter().map(|(key, _)| key)).finish()
    }
}

/// The security settings that a configuration asks for, with their variables resolved.
pub(super) struct ResolvedSettings<'a> {
    pub config: &'a BrokerConfig,
    /// Whether a variable stands for a Secret or a ConfigMap.
    pub needs_kubernetes: bool,
    keys: Keys,
    /// The providers' answers, for the keys whose dynamic values have variables.
    looked_up: BTreeMap<&'a str, Result<Vec<Found>, ConfigError>>,
}

impl<'a> ResolvedSettings<'a> {
    /// Collects the settings and resolves their variables. This call blocks.
    pub(super) fn new(config: &'a BrokerConfig, around: &Surroundings) -> ResolvedSettings<'a> {
        let automatic = around.java.get(providers::AUTOMATIC);
        let places = Kubernetes::new(around, &around.java, RetryPolicy::Running);
        let mut set = BTreeMap::new();
        let mut looked_up = BTreeMap::new();
        for (key, setting) in config.settings.iter() {
            let mut value = setting.value.clone();
            if setting.origin == Origin::Dynamic && providers::has_variable(&value) && is_security_setting(config, key)
            {
                let found =
                    providers::resolve_dynamic(&mut value, &around.providers, &config.settings, automatic, &places);
                looked_up.insert(key, found);
            }
            set.insert(key.to_owned(), value);
        }
        let dynamic = config.settings.iter().filter(|(_, setting)| setting.origin == Origin::Dynamic);
        let keys = Keys::new(set, around.java.clone()).with_dynamic(dynamic.map(|(key, _)| key.to_owned()).collect());
        let keys = keys.with_strictness(config.strictness());
        ResolvedSettings {
            config,
            needs_kubernetes: places.was_asked(),
            keys: keys.with_replays(&around.replays),
            looked_up,
        }
    }

    pub(crate) fn raw_settings(&self, listener: &str, component: Component) -> RawSettings {
        let own = self.config.settings.iter().filter(|(key, _)| Component::of(listener, key) == Some(component));
        RawSettings(own.map(|(key, setting)| (key.to_owned(), setting.value.clone())).collect())
    }

    pub(crate) fn has_variables(&self, listener: &str, component: Component) -> bool {
        self.looked_up.keys().any(|key| Component::of(listener, key) == Some(component))
    }

    /// Calls `make` with the settings of a listener, unless a variable of the component cannot be resolved.
    pub(super) fn make<T>(
        &self,
        listener: &str,
        component: Component,
        make: impl FnOnce(&Keys) -> Result<T, ConfigError>,
    ) -> Result<T, Reason> {
        let mut names = Vec::new();
        let mut found = Vec::new();
        for (key, looked_up) in self.looked_up.iter().filter(|(key, _)| Component::of(listener, key) == Some(component))
        {
            found.extend(looked_up.as_ref().map_err(|error| ConfigError(format!("{key}: {error}")))?);
            names.push(*key);
        }
        make(&self.keys.of_listener(listener)).map_err(|error| {
            if names.is_empty() {
                return error.into();
            }
            // Hide the resolved secrets, because an error may quote a value or a part of it.
            let secrets = found.iter().filter(|found| !found.value.trim().is_empty());
            Reason {
                for_log: secrets.fold(error.0, |text, found| text.replace(found.value.trim(), &found.variable)),
                for_client: format!(
                    "its settings cannot be applied. The reason is only in the node's log, because variables are used \
                     in {}",
                    names.join(", ")
                ),
            }
        })
    }
}
