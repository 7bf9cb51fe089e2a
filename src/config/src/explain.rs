//! `ottla config`: lists every value that the node would start with, and its source.
//!
//! Pure. Secrets are hidden. Dynamic configuration is not part of it: that is in the metadata of a running node.

use super::broker_config::BrokerConfig;
use super::def::{ConfigDef, Scope};
use super::effect::Effect;
use super::layers::{
    DELETED_FREE_DISK, DELETED_RETENTION, LOG_DIR_MARGIN, MEMORY_LIMIT, Origin, REGISTRY_GROUP, REGISTRY_GROUP_DEFAULT,
    REGISTRY_LISTENER, is_known, listener_base_setting,
};
use super::{properties, table};
use std::fmt;

/// The settings that Kafka does not have.
const OWN_SETTINGS: [&str; 6] =
    [DELETED_FREE_DISK, DELETED_RETENTION, LOG_DIR_MARGIN, MEMORY_LIMIT, REGISTRY_GROUP, REGISTRY_LISTENER];

/// One key with its value and origin.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Explained {
    pub key: String,
    /// `None` when it is null: nothing was set, and there is no default.
    pub value: Option<String>,
    pub origin: Origin,
    /// A remark, such as why the key has no effect.
    pub note: Option<String>,
}

/// `key=value  # where it was set; note`, as one line.
impl fmt::Display for Explained {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.value {
            Some(value) => write!(f, "{}={}", self.key, properties::escape(value))?,
            None => write!(f, "{} is null", self.key)?,
        }
        write!(f, "  # {}", self.origin)?;
        match &self.note {
            Some(note) => write!(f, "; {note}"),
            None => Ok(()),
        }
    }
}

/// Lists all broker settings and any other configured names (per-listener or unknown), sorted by name.
pub fn explain(config: &BrokerConfig) -> Vec<Explained> {
    explain_with(config, &mut table::all(Scope::Broker).iter())
}

/// Lists `defs`, Ottla's own settings and any other configured names, sorted by name.
fn explain_with(config: &BrokerConfig, defs: &mut dyn Iterator<Item = &'static ConfigDef>) -> Vec<Explained> {
    let beyond = config.settings.iter().filter(|(key, _)| table::find(Scope::Broker, key).is_none());
    let mut all: Vec<Explained> = beyond
        .filter(|(key, _)| !OWN_SETTINGS.contains(key))
        .map(|(key, setting)| {
            let def = listener_base_setting(key);
            // The value of an unknown key might be a secret.
            let hidden = def.is_none_or(ConfigDef::sensitive);
            Explained {
                key: key.to_owned(),
                value: Some(if hidden { "[hidden]".to_owned() } else { setting.value.clone() }),
                origin: if hidden { setting.origin.without_value() } else { setting.origin.clone() },
                note: match def {
                    Some(def) => effect_note(def),
                    None => (!is_known(key)).then(|| "an unknown key".to_owned()),
                },
            }
        })
        .collect();
    all.extend(defs.map(|def| of_table(config, def)));
    all.extend(OWN_SETTINGS.map(|key| of_own(config, key)));
    all.iter_mut().for_each(hide_logins);
    all.sort_by(|a, b| a.key.cmp(&b.key));
    all
}

fn hide_logins(explained: &mut Explained) {
    let shown = explained.value.as_deref().map(|value| super::secrets::shown(&explained.key, value));
    if shown != explained.value {
        explained.value = shown;
        explained.origin = explained.origin.without_value();
    }
}

/// Formats the explicitly configured settings as one log line.
pub fn settings(config: &BrokerConfig) -> String {
    let mut defs = config.settings.iter().filter_map(|(key, _)| table::find(Scope::Broker, key));
    let explained = explain_with(config, &mut defs);
    let set = explained.into_iter().filter(|e| !matches!(e.origin, Origin::Default | Origin::Sample));
    let text = |e: Explained| format!("{}={}", e.key, properties::escape(&e.value.unwrap_or_default()));
    set.map(text).collect::<Vec<_>>().join(", ")
}

fn of_own(config: &BrokerConfig, key: &str) -> Explained {
    let container = config.settings.container_memory().filter(|_| key == MEMORY_LIMIT);
    let (value, note) = match config.settings.get(key) {
        Some(setting) => (Some(setting.value.clone()), None),
        None if key == DELETED_FREE_DISK => (Some(config.deleted_topics.free_disk_percent.to_string()), None),
        None if key == DELETED_RETENTION => (Some(config.deleted_topics.retention_ms.to_string()), None),
        None if key == REGISTRY_GROUP => (Some(REGISTRY_GROUP_DEFAULT.to_owned()), None),
        None => container.map(|container| (container.bytes.to_string(), container.source.clone())).unzip(),
    };
    Explained { key: key.to_owned(), value, origin: config.settings.origin(key).clone(), note }
}

/// Returns the value in force, if the memory limit has lowered the default of the setting `name`.
fn lowered(config: &BrokerConfig, name: &str) -> Option<usize> {
    let (bytes, default) = match name {
        "queued.max.request.bytes" => (config.memory_plan().request_bytes(), config.sockets.memory_budget_bytes),
        "log.cleaner.dedupe.buffer.size" => {
            (config.memory_plan().compaction_bytes(), config.values.long(name).try_into().ok()?)
        }
        "replica.fetch.response.max.bytes" => {
            (config.memory_plan().replica_fetch_response_bytes(1), config.values.long(name).try_into().ok()?)
        }
        _ => return None,
    };
    (default > bytes as u64).then_some(bytes)
}

fn of_table(config: &BrokerConfig, def: &'static ConfigDef) -> Explained {
    let origin = config.settings.origin(def.name).clone();
    let value =
        config.values.get(def.name).map(|value| if def.sensitive() { "[hidden]".to_owned() } else { value.to_text() });
    let lowered = lowered(config, def.name).map(|bytes| bytes.to_string());
    let (value, note) = match def.name {
        _ if lowered.is_some() => (lowered, Some(format!("lowered to fit {MEMORY_LIMIT}"))),
        "queued.max.request.bytes" if config.values.long(def.name) <= 0 => {
            (Some(config.sockets.memory_budget_bytes.to_string()), Some("Kafka has no bound by default".to_owned()))
        }
        "controller.quorum.election.timeout.ms" if config.quorum.election_timeout_ms.is_none() => {
            (value, Some("until it is set, the quorum uses its built-in timeout: 500 to 1000 ms".to_owned()))
        }
        "process.roles" if config.settings.is_development() => (value, Some("this is a development node".to_owned())),
        _ if origin == Origin::Default => (value, None),
        _ => (value, effect_note(def)),
    };
    let origin = if def.sensitive() { origin.without_value() } else { origin };
    Explained { key: def.name.to_owned(), value, origin, note }
}

fn effect_note(def: &ConfigDef) -> Option<String> {
    match def.effect() {
        Effect::Effective => None,
        Effect::NoEffectYet(reason) => Some(format!("no effect yet: {reason}")),
        Effect::NoMeaning(reason) => Some(format!("no effect: {reason}")),
        Effect::Rejected(_) => Some(format!("refused: {}", super::effect::REJECTION)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Settings, Sources};

    #[test]
    fn every_setting_is_listed_with_its_value_and_source() {
        let file = b"process.roles=broker,controller\nnode.id=1\ncontroller.quorum.bootstrap.servers=h:1\n\
            listeners=PLAINTEXT://:1,C://:2\ncontroller.listener.names=C\nssl.key.password=hunter2\n\
            log.retention.hours=1\nnum.io.threads=3\nmistyped.key=hunter3\n\
            listener.name.plaintext.max.connections=7\n";
        let settings = Settings::load(Sources {
            file: Some(("s.properties".into(), file)),
            environment: vec![("KAFKA_NUM_PARTITIONS".into(), "4".into())],
            overrides: vec!["log.retention.hours=2".into(), "ssl.keystore.password=hunter4".into()],
            ..Sources::default()
        })
        .unwrap();
        let all = explain(&BrokerConfig::new(settings).unwrap());
        let line = |key: &str| all.iter().find(|e| e.key == key).unwrap().to_string();
        assert_eq!(all.len(), table::all(Scope::Broker).len() + OWN_SETTINGS.len() + 2);
        for (key, expected) in [
            ("node.id", "node.id=1  # in s.properties, line 2"),
            ("num.partitions", "num.partitions=4  # by the environment variable KAFKA_NUM_PARTITIONS"),
            ("log.retention.hours", "log.retention.hours=2  # on the command line by --override log.retention.hours=2"),
            ("log.retention.ms", "log.retention.ms is null  # by default"),
            ("message.max.bytes", "message.max.bytes=1048588  # by default"),
            ("ssl.key.password", "ssl.key.password=[hidden]  # in s.properties, line 6"),
            ("mistyped.key", "mistyped.key=[hidden]  # in s.properties, line 9; an unknown key"),
            (
                "listener.name.plaintext.max.connections",
                "listener.name.plaintext.max.connections=7  # in s.properties, line 10",
            ),
            (
                "queued.max.request.bytes",
                "queued.max.request.bytes=268435456  # by default; Kafka has no bound by default",
            ),
        ] {
            assert_eq!(line(key), expected);
        }
        assert!(!all.iter().any(|e| e.to_string().contains("hunter")));
    }

    #[test]
    fn the_login_in_a_url_is_neither_listed_nor_logged() {
        let overrides = vec!["sasl.oauthbearer.jwks.endpoint.url=https://u:hunter2@idp/keys".into()];
        let loaded = Settings::load(Sources { overrides, default_log_dir: "/d".into(), ..Sources::default() });
        let config = BrokerConfig::new(loaded.unwrap()).unwrap();
        let listed = String::from_iter(explain(&config).iter().map(ToString::to_string));
        for text in [listed, settings(&config)] {
            assert!(text.contains("[hidden]@idp/keys") && !text.contains("hunter2"), "{text}");
        }
    }
}
