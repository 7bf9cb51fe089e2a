//! Looks up the settings of a client or a listener. For a listener, `listener.name.<listener>.<key>` takes precedence
//! over the node's setting, and that over Kafka's default.

use crate::java_options::REVOCATION;
use crate::sasl::Replays;
use crate::{JavaOptions, Result};
use ottla_config::strict::Strictness;
use ottla_config::value::split_list;
use ottla_config::{ConfigError, Scope, table};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::str::FromStr;
use std::sync::Arc;

/// The settings as one client or one listener sees them.
#[derive(Clone)]
pub struct Keys {
    set: Arc<BTreeMap<String, String>>,
    /// The settings that come from dynamic configuration.
    dynamic: Arc<BTreeSet<String>>,
    /// The listener's name in lower case, or `None` for a client.
    listener: Option<String>,
    mechanism: Option<String>,
    pub java: JavaOptions,
    /// The cache of decrypted stores, which all clones share.
    pub(crate) stores: Arc<crate::tls::StoreCache>,
    pub(crate) replays: Replays,
    pub(crate) strictness: Strictness,
}

opaque!(Keys);

impl Keys {
    pub fn new(set: BTreeMap<String, String>, java: JavaOptions) -> Keys {
        Keys {
            set: Arc::new(set),
            dynamic: Arc::default(),
            listener: None,
            mechanism: None,
            java,
            stores: Arc::default(),
            replays: Replays::default(),
            strictness: Strictness::default(),
        }
    }

    /// Marks the settings that come from dynamic configuration. They may refer only to allowed URLs.
    pub fn with_dynamic(self, names: BTreeSet<String>) -> Keys {
        Keys { dynamic: Arc::new(names), ..self }
    }

    /// Whether what is set under `Keys::own_name` is a dynamic value.
    pub(crate) fn is_dynamic(&self, key: &str) -> bool {
        self.dynamic.contains(&self.own_name(key))
    }

    /// Sets the Kerberos replay cache of listeners that are built from these settings.
    pub fn with_replays(self, replays: &Replays) -> Keys {
        Keys { replays: replays.clone(), ..self }
    }

    /// Sets the Kafka release whose login rules apply to listeners that are built from these settings.
    pub fn with_strictness(self, strictness: Strictness) -> Keys {
        Keys { strictness, ..self }
    }

    pub fn of_listener(&self, listener: &str) -> Keys {
        Keys { listener: Some(listener.to_lowercase()), ..self.clone() }
    }

    /// Returns a view in which `listener.name.<listener>.<mechanism>.<key>` takes precedence.
    pub(crate) fn of_mechanism(&self, mechanism: &str) -> Keys {
        Keys { mechanism: Some(mechanism.to_lowercase()), ..self.clone() }
    }

    pub(crate) fn without_mechanism(&self) -> Keys {
        Keys { mechanism: None, ..self.clone() }
    }

    pub(crate) fn listener(&self) -> Option<&str> {
        self.listener.as_deref()
    }

    /// Returns the most specific name of a setting, with its listener and mechanism prefix.
    pub(crate) fn own_name(&self, key: &str) -> String {
        match (&self.listener, &self.mechanism) {
            (Some(listener), Some(mechanism)) => format!("listener.name.{listener}.{mechanism}.{key}"),
            (Some(listener), None) => format!("listener.name.{listener}.{key}"),
            (None, _) => key.to_owned(),
        }
    }

    /// Returns the most specific name under which a setting is present, or else `key`.
    pub(crate) fn name(&self, key: &str) -> String {
        let of_listener = self.listener.as_ref().map(|listener| format!("listener.name.{listener}.{key}"));
        let mut names = std::iter::once(self.own_name(key)).chain(of_listener);
        names.find(|name| self.set.contains_key(name)).unwrap_or_else(|| key.to_owned())
    }

    /// Returns the value under `Keys::own_name`, without any fallback.
    pub(crate) fn own(&self, key: &str) -> Option<&str> {
        self.set.get(&self.own_name(key)).map(|value| ottla_java::trim(value)).filter(|value| !value.is_empty())
    }

    /// Returns a setting's value or default, or `None` if that is empty.
    pub fn get(&self, key: &str) -> Option<&str> {
        let set = self.set.get(&self.name(key)).map(|value| ottla_java::trim(value));
        set.or_else(|| table::find(Scope::Broker, key)?.default_text()).filter(|value| !value.is_empty())
    }

    /// Like [`Keys::get`], but keeps an empty value, which is a valid password.
    pub(crate) fn password(&self, key: &str) -> Option<&str> {
        self.set.get(&self.name(key)).map(|value| ottla_java::trim(value))
    }

    pub(crate) fn list(&self, key: &str) -> Vec<String> {
        self.get(key).map(split_list).unwrap_or_default()
    }

    pub(crate) fn flag(&self, key: &str) -> Result<bool> {
        self.get(key)
            .unwrap_or("false")
            .to_lowercase()
            .parse()
            .map_err(|_| self.invalid(key, "it must be either true or false"))
    }

    pub fn number<T: FromStr>(&self, key: &str) -> Result<T> {
        self.get(key).unwrap_or_default().parse().map_err(|_| self.invalid(key, "it must be a number"))
    }

    /// Returns the simple name of the Java class in a setting. It must be one of the `known` Kafka classes.
    pub fn class(&self, key: &str, known: &[&'static str]) -> Result<Option<&'static str>> {
        let Some(class) = self.get(key) else { return Ok(None) };
        let found = class
            .strip_prefix("org.apache.kafka.")
            .and_then(|rest| known.iter().find(|known| rest.ends_with(&format!(".{known}"))));
        let why = || format!("Ottla cannot load Java classes, and has Kafka's own built in: {}", known.join(", "));
        found.map(|found| Some(*found)).ok_or_else(|| self.invalid(key, why()))
    }

    /// Like [`Keys::class`], for a callback handler. Kafka reads a listener's handler only with the mechanism prefix,
    /// so an unprefixed Kafka handler that belongs to another mechanism is ignored.
    pub(crate) fn handler(&self, key: &str, known: &[&'static str]) -> Result<Option<&'static str>> {
        let is_kafkas = self.get(key).is_some_and(|class| class.starts_with("org.apache.kafka."));
        match self.class(key, known) {
            Err(_) if is_kafkas && self.own(key).is_none() => Ok(None),
            found => found,
        }
    }

    /// Rejects settings for kinds of certificate validation that Ottla does not implement.
    pub(crate) fn check_trust(&self) -> Result<()> {
        const ALGORITHM: &str = "ssl.trustmanager.algorithm";
        const KNOWN: [&str; 5] = ["PKIX", "SunPKIX", "X509", "X.509", "SunX509"];
        if self.java.get(REVOCATION).is_some_and(|flag| flag.eq_ignore_ascii_case("true")) {
            return Err(ConfigError(format!(
                "-D{REVOCATION}=true is set, but Ottla cannot check the revocation of certificates. Without that \
                 option a revoked certificate is accepted until it expires"
            )));
        }
        match self.get(ALGORITHM) {
            Some(name) if !KNOWN.iter().any(|known| known.eq_ignore_ascii_case(name)) => {
                Err(self.invalid(ALGORITHM, "Ottla cannot load Java's trust managers, and has PKIX and SunX509"))
            }
            _ => Ok(()),
        }
    }

    /// Builds an error that quotes the value. Do not use it for a secret.
    pub(crate) fn invalid(&self, key: &str, why: impl Display) -> ConfigError {
        ConfigError::invalid(&self.name(key), self.get(key).unwrap_or("null"), why)
    }

    /// Hashes the `ssl.` settings and their files, to detect when stores must be reloaded.
    pub fn tls_fingerprint(&self) -> Vec<u8> {
        let mut hash = aws_lc_rs::digest::Context::new(&aws_lc_rs::digest::SHA256);
        for key in table::all(Scope::Broker).iter().map(|def| def.name).filter(|key| key.starts_with("ssl.")) {
            let value = self.get(key).unwrap_or_default();
            hash.update(format!("{}={value:?}", self.name(key)).as_bytes());
            if key.ends_with(".location") {
                hash.update(&crate::read_file(value).unwrap_or_default());
            }
        }
        hash.finish().as_ref().to_vec()
    }

    /// Hashes the SASL settings that apply to this listener, and to its mechanism if one is selected.
    pub(crate) fn sasl_fingerprint(&self) -> Vec<u8> {
        let of_listener = format!("listener.name.{}.", self.listener().unwrap_or_default());
        let is_of_logins = |key: &str| key.starts_with("sasl.") || key == "connections.max.reauth.ms";
        let counts = |key: &str| match (key.strip_prefix(&of_listener).unwrap_or(key), &self.mechanism) {
            ("sasl.enabled.mechanisms", Some(_)) => false,
            (key, _) if is_of_logins(key) => true,
            (key, own) => key
                .split_once('.')
                .is_some_and(|(mechanism, key)| is_of_logins(key) && own.as_ref().is_none_or(|own| own == mechanism)),
        };
        let all: Vec<_> = self.set.iter().filter(|(key, _)| counts(key)).collect();
        aws_lc_rs::digest::digest(&aws_lc_rs::digest::SHA256, format!("{all:?}").as_bytes()).as_ref().to_vec()
    }
}

#[cfg(test)]
pub(crate) fn keys(pairs: &[(&str, &str)]) -> Keys {
    Keys::new(pairs.iter().map(|(key, value)| ((*key).into(), (*value).into())).collect(), JavaOptions::default())
}
