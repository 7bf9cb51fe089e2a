//! Warnings about a configuration that a node starts with: unknown keys, keys without an effect, directories that are
//! probably mistakes. `protections` rejects the mistakes that would weaken security.

mod protections;

use super::broker_config::BrokerConfig;
use super::def::{ConfigDef, Scope};
use super::effect::Effect;
use super::layers::{self, Origin, SAMPLE, Setting, Settings};
use super::listeners::Endpoint;
use super::{table, validate};
use std::collections::BTreeMap;
use std::fmt;
use std::path::Path;

/// The prefix of the variables of Bitnami's image.
const BITNAMI_PREFIX: &str = "KAFKA_CFG_";

/// One sentence for the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Notice {
    /// A setting does not do what its author probably expects.
    Warning(String),
    /// A setting makes no difference, and is mentioned for completeness.
    Remark(String),
}

impl fmt::Display for Notice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Notice::Warning(text) | Notice::Remark(text) => f.write_str(text),
        }
    }
}

impl BrokerConfig {
    /// The warnings and notices to log at startup for this configuration.
    pub fn notices(&self) -> Vec<Notice> {
        let settings = &self.settings;
        let mut notices = Vec::from_iter(self.unknown_setting_warnings().into_iter().map(Notice::Warning));
        notices.extend(settings.superseded().map(|(key, former)| {
            Notice::Warning(format!(
                "{key} is set {former}, and again further down. Only the last value is used. Remove the others."
            ))
        }));
        if self.has_broker_id {
            let text = "The 'broker.id' configuration is deprecated and will be removed in Apache Kafka 5.0. Please use 'node.id' instead.";
            notices.push(Notice::Warning(text.to_owned()));
        }
        notices.extend(variables(settings));
        notices.extend(advertised_elsewhere(self));
        notices.extend(directories(self));
        notices.extend(without_effect(settings));
        notices.extend(validate::broker_warnings(self).into_iter().map(Notice::Warning));
        notices
    }

    /// The warnings about settings that no broker has. A mistyped one gets a suggestion.
    pub fn unknown_setting_warnings(&self) -> Vec<String> {
        let (mut warnings, mut others) = (Vec::new(), Vec::new());
        for key in self.settings.unknown_settings() {
            match suggested_setting(key) {
                Some(known) => {
                    let place = place(key, self.settings.origin(key));
                    warnings.push(format!("{place} is not a broker setting: did you mean {known}?"));
                }
                None => others.push(key.to_owned()),
            }
        }
        if !others.is_empty() {
            let others = ottla_java::list_text(&others);
            // This is Kafka's text.
            warnings.push(format!("These configurations '{others}' were supplied but are not used yet."));
        }
        warnings
    }
}

/// Formats `key` with its origin, as in `node.id (set in server.properties, line 2)`.
pub(super) fn place(key: &str, origin: &Origin) -> String {
    let def = table::find(Scope::Broker, key).or_else(|| layers::listener_base_setting(key));
    let is_secret = def.is_none_or(ConfigDef::sensitive);
    format!("{key} (set {})", if is_secret { origin.without_value() } else { origin.clone() })
}

/// The key that an unknown `name` probably means: the broker's key for a topic key, a key that differs in a letter or
/// two, or the only key that begins with the name.
pub(super) fn suggested_setting(name: &str) -> Option<&'static str> {
    const LETTERS_MAX: usize = 2;
    // A short name is within two letters of too many keys.
    const LENGTH_MIN: usize = 8;
    if let Some(synonym) = table::find(Scope::Topic, name).and_then(|def| def.synonyms.first()) {
        return Some(synonym.name);
    }
    let plain = name.to_lowercase().replace(['_', '-'], ".");
    let plain = plain.trim_matches(['"', '\'', ':', '.', ' ']);
    if plain.len() < LENGTH_MIN {
        return None;
    }
    let names = || table::all(Scope::Broker).iter().map(|def| def.name);
    let (letters, nearest) = names().map(|known| (strsim::osa_distance(plain, known), known)).min()?;
    let mut longer = names().filter(|known| known.strip_prefix(plain).is_some_and(|rest| rest.starts_with('.')));
    match (longer.next(), longer.next()) {
        _ if letters <= LETTERS_MAX => Some(nearest),
        (Some(only), None) => Some(only),
        _ => None,
    }
}

/// Returns notices for environment variables that begin with `KAFKA_` but match no setting.
fn variables(settings: &Settings) -> Vec<Notice> {
    /// Variables that set no key, and that the broker reads for its declared topics.
    const DECLARING: [&str; 2] = ["KAFKA_CREATE_TOPICS", "KAFKA_CREATE_TOPICS_SEPARATOR"];
    /// Variables of other images, with advice for each.
    const FOREIGN: &[(&str, &str)] = &[
        ("KAFKA_ADVERTISED_HOST_NAME", "Set KAFKA_ADVERTISED_LISTENERS to PLAINTEXT://HOST:PORT instead"),
        ("KAFKA_ADVERTISED_PORT", "Set KAFKA_ADVERTISED_LISTENERS to PLAINTEXT://HOST:PORT instead"),
        ("KAFKA_CLUSTER_ID", "Set CLUSTER_ID instead"),
        ("KAFKA_KRAFT_CLUSTER_ID", "Set CLUSTER_ID instead"),
        ("KAFKA_ZOOKEEPER_CONNECT", "Ottla runs without ZooKeeper, so remove it"),
    ];
    let mut notices = Vec::new();
    let (mut of_another_image, mut others) = (Vec::new(), Vec::new());
    for (name, _) in settings.unread_variables().filter(|(name, _)| !DECLARING.contains(name)) {
        let key = name.strip_prefix("KAFKA_").unwrap_or(name);
        if name.starts_with(BITNAMI_PREFIX) {
            of_another_image.push(name);
        } else if let Some((_, instead)) = FOREIGN.iter().find(|(foreign, _)| *foreign == name) {
            notices.push(Notice::Warning(format!("The variable {name} is ignored. {instead}.")));
        } else if let Some(known) = suggested_setting(&layers::dotted(key)) {
            let known = known.replace('_', "__").replace('-', "___").replace('.', "_").to_uppercase();
            notices.push(Notice::Warning(format!(
                "The variable {name} matches no setting and is ignored. Did you mean KAFKA_{known}?"
            )));
        } else if !is_script_or_service_variable(key) {
            others.push(name);
        }
    }
    if let [first, ..] = &of_another_image[..] {
        notices.push(Notice::Warning(format!(
            "These variables are ignored: {}. Use the names of Apache Kafka's image, such as KAFKA_{} instead of {first}.",
            of_another_image.join(", "),
            first.strip_prefix(BITNAMI_PREFIX).unwrap_or(first)
        )));
    }
    if !others.is_empty() {
        // This is no warning, because client applications also use variables that begin with `KAFKA_`.
        notices
            .push(Notice::Remark(format!("These variables match no setting and are ignored: {}.", others.join(", "))));
    }
    notices
}

/// Whether a variable (without `KAFKA_`) is one that Kafka's scripts read, or that Kubernetes sets for each service
/// whose name begins with "kafka".
fn is_script_or_service_variable(name: &str) -> bool {
    ["HOME", "VERSION", "DEBUG", "MODE", "CLASSPATH", "PORT"].contains(&name)
        || ["OPTS", "SERVICE_HOST", "_PORT"].iter().any(|end| name.ends_with(end))
        || ["LOG4J", "JMX_", "PORT_"].iter().any(|part| name.contains(part))
}

/// Warns of an advertised port where the node does not listen, if `listeners` was set in a higher layer than
/// `advertised.listeners`. A user who forwards ports on purpose sets both in one place.
fn advertised_elsewhere(config: &BrokerConfig) -> Vec<Notice> {
    let layer = |key: &str| match config.settings.origin(key) {
        Origin::Default | Origin::Sample => 0,
        Origin::File { .. } => 1,
        Origin::Environment(_) => 2,
        Origin::Flag(_) | Origin::Dynamic => 3,
    };
    if layer("advertised.listeners") == 0 || layer("listeners") <= layer("advertised.listeners") {
        return Vec::new();
    }
    let advertised =
        |listener: &str| config.advertised_listeners.iter().find(|advertised| advertised.listener == listener);
    let elsewhere = |bound: &Endpoint| {
        advertised(&bound.listener).filter(|advertised| advertised.port != 0 && advertised.port != bound.port)
    };
    let notice = |advertised: &Endpoint| {
        Notice::Warning(format!(
            "{} directs clients of {} to port {}, where this node does not listen (listeners was set {}). Clients cannot \
             connect unless that port is forwarded. Set advertised.listeners together with listeners.",
            place("advertised.listeners", config.settings.origin("advertised.listeners")),
            advertised.listener,
            advertised.port,
            config.settings.origin("listeners"),
        ))
    };
    config.broker_listeners().filter_map(elsewhere).map(notice).collect()
}

/// Warns of relative or odd directory names. A properties file expands neither `~` nor `$HOME`, and has no comment
/// after a value.
fn directories(config: &BrokerConfig) -> Vec<Notice> {
    let settings = &config.settings;
    let key = if settings.get("log.dirs").is_some() { "log.dirs" } else { "log.dir" };
    let metadata = settings.get("metadata.log.dir").map(|_| ("metadata.log.dir", &config.metadata_log_dir));
    let all = config.log_dirs.iter().map(|dir| (key, dir)).chain(metadata);
    let is_odd = |dir: &str| !Path::new(dir).has_root() || dir.contains(['#', ';', '=', '"', '\'', '$']);
    all.filter(|(key, dir)| !matches!(settings.origin(key), Origin::Sample | Origin::Default) && is_odd(dir))
        .map(|(key, dir)| {
            let place = place(key, settings.origin(key));
            let below = if Path::new(dir).has_root() { "" } else { ", relative to the working directory" };
            Notice::Warning(format!(
                "{place} names the directory {dir:?}, which is used literally{below}. The data may not be where you \
                 expect. Use an absolute path without ~, variables, quotes or comments, and move any existing data \
                 there while the node is stopped."
            ))
        })
        .collect()
}

/// Notices for keys that were set on purpose and have no effect, one for each reason.
fn without_effect(settings: &Settings) -> Vec<Notice> {
    let mut not_yet: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    let mut never: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    // A value that equals that of Kafka's sample file was not chosen on purpose.
    let is_chosen = |key: &str, setting: &Setting| {
        !matches!(setting.origin, Origin::Sample | Origin::Default) && !SAMPLE.contains(&(key, setting.value.trim()))
    };
    for (key, setting) in settings.iter().filter(|(key, setting)| is_chosen(key, setting)) {
        let def = table::find(Scope::Broker, key).or_else(|| layers::listener_base_setting(key));
        let (group, reason) = match def.map(ConfigDef::effect) {
            Some(Effect::NoEffectYet(reason)) => (&mut not_yet, reason),
            Some(Effect::NoMeaning(reason)) => (&mut never, reason),
            // A rejected setting prevents startup, unless its value is empty.
            Some(Effect::Effective | Effect::Rejected(_)) | None => continue,
        };
        group.entry(reason).or_default().push(place(key, &setting.origin));
    }
    let have = |places: &[String]| format!("{} {}", places.join(", "), if places.len() == 1 { "has" } else { "have" });
    let not_yet = not_yet.into_iter().map(|(reason, places)| {
        Notice::Warning(format!(
            "{} no effect yet: {reason}. Check that you can do without this, and remove the setting.",
            have(&places)
        ))
    });
    let never =
        never.into_iter().map(|(reason, places)| Notice::Remark(format!("{} no effect: {reason}.", have(&places))));
    not_yet.chain(never).collect()
}
