//! Where a node's settings come from: Kafka's defaults < Ottla's ([`WITHOUT_FILE`], [`SAMPLE`]) < the file < `KAFKA_*`
//! variables < `--override` < `--port`.
//!
//! Pure: the file's bytes, the environment and the overrides are handed in. Each setting keeps its [`Origin`], so that
//! an error can say where the value was set.

use super::def::{self, ConfigDef, Scope, Type};
use super::properties::{self, Property};
use super::secrets::is_secret;
use super::table;
use super::value::{ConfigError, list_entries, parse_host_port};
use crate::strict::{Leniency, Strictness};
use std::collections::BTreeMap;
use std::fmt;
use std::net::IpAddr;
use std::path::PathBuf;

/// What a node without a configuration file needs in order to start. The caller adds `log.dirs`.
pub(crate) const WITHOUT_FILE: &[(&str, &str)] = &[
    ("process.roles", "broker,controller"),
    ("node.id", "1"),
    ("listeners", "PLAINTEXT://localhost:9092"),
    ("advertised.listeners", "PLAINTEXT://localhost:9092"),
    ("inter.broker.listener.name", "PLAINTEXT"),
];

/// The rest of Kafka's sample `server.properties`, which a single development node without a file has too.
pub(crate) const SAMPLE: &[(&str, &str)] = &[
    ("num.network.threads", "3"),
    ("num.io.threads", "8"),
    ("socket.send.buffer.bytes", "102400"),
    ("socket.receive.buffer.bytes", "102400"),
    ("socket.request.max.bytes", "104857600"),
    ("num.partitions", "1"),
    ("num.recovery.threads.per.data.dir", "1"),
    ("offsets.topic.replication.factor", "1"),
    ("share.coordinator.state.topic.replication.factor", "1"),
    ("share.coordinator.state.topic.min.isr", "1"),
    ("transaction.state.log.replication.factor", "1"),
    ("transaction.state.log.min.isr", "1"),
    ("log.retention.hours", "168"),
    ("log.segment.bytes", "1073741824"),
    ("log.retention.check.interval.ms", "300000"),
    ("group.initial.rebalance.delay.ms", "0"),
];

/// The values that every development node has unless they are set: see [`Settings::is_development`].
const DEVELOPMENT: &[(&str, &str)] = &[("group.initial.rebalance.delay.ms", "0")];

/// A development node's waits in consumer, share and streams groups. Each applies unless it or its minimum is set.
pub(crate) const GROUP_WAITS: &[(&str, &str)] = &[
    ("group.consumer.heartbeat.interval.ms", "100"),
    ("group.consumer.min.heartbeat.interval.ms", "100"),
    ("group.consumer.assignment.interval.ms", "0"),
    ("group.share.heartbeat.interval.ms", "100"),
    ("group.share.min.heartbeat.interval.ms", "100"),
    ("group.share.assignment.interval.ms", "0"),
    ("group.streams.heartbeat.interval.ms", "100"),
    ("group.streams.min.heartbeat.interval.ms", "100"),
    ("group.streams.assignment.interval.ms", "0"),
    ("group.streams.initial.rebalance.delay.ms", "0"),
];

/// A program that chooses the roles on its user's behalf, such as `ottla cluster`, sets this variable for the node.
pub const DEVELOPMENT_VARIABLE: &str = "OTTLA_DEVELOPMENT";

/// The image sets this variable to its volume. It tells a node without a file that it runs in a container.
pub const VOLUME_VARIABLE: &str = "OTTLA_VOLUME";

/// Parses the value of one of Ottla's boolean environment variables. An empty value is false.
pub fn parse_switch(name: &str, value: &str) -> Result<bool, ConfigError> {
    match &*value.trim().to_lowercase() {
        "1" | "true" | "yes" | "on" => Ok(true),
        "" | "0" | "false" | "no" | "off" => Ok(false),
        _ => Err(ConfigError(format!("{name} is {value:?}: expected true, false, 1 or 0"))),
    }
}

/// Where a value was set.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Origin {
    /// Not set: Kafka's default applies.
    Default,
    /// Not set: Ottla's default for a node without a file, or for a development node, applies.
    Sample,
    File {
        path: PathBuf,
        line: usize,
    },
    /// An environment variable, by its name.
    Environment(String),
    /// A flag of the command line, as typed.
    Flag(String),
    Dynamic,
}

impl Origin {
    /// Returns this origin with the value of a command-line flag hidden, for use with secrets.
    pub(super) fn without_value(&self) -> Origin {
        match self {
            Origin::Flag(flag) => Origin::Flag(match flag.split_once('=') {
                Some((flag, _)) => format!("{flag}=[hidden]"),
                None => flag.clone(),
            }),
            other => other.clone(),
        }
    }
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Origin::Default => f.write_str("by default"),
            Origin::Sample => f.write_str("by Ottla's default"),
            Origin::File { path, line } => write!(f, "in {}, line {line}", path.display()),
            Origin::Environment(name) => write!(f, "by the environment variable {name}"),
            Origin::Dynamic => f.write_str("dynamically"),
            Origin::Flag(flag) => write!(f, "on the command line by {flag}"),
        }
    }
}

/// An explicitly configured value.
#[derive(Clone, PartialEq, Eq)]
pub struct Setting {
    pub value: String,
    pub origin: Origin,
}

/// Leaves the value out: a setting does not know whether it is a secret.
impl fmt::Debug for Setting {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "set {}", self.origin.without_value())
    }
}

/// Everything that was set, by key; unknown keys too.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Settings {
    entries: BTreeMap<String, Setting>,
    /// Whether a file was given.
    pub has_file: bool,
    /// Whether [`DEVELOPMENT_VARIABLE`] is true.
    is_declared_development: bool,
    /// Variables that begin with `KAFKA_` and name no key.
    unread_variables: Vec<(String, Setting)>,
    /// Keys that the file sets twice, each with the place of the value that is overridden.
    superseded: Vec<(String, Origin)>,
    /// A hint that the file sets nothing, so it may be the wrong one.
    pub(super) file_hint: Option<String>,
    /// Whether errors contain only Kafka's message. See [`Settings::without_places`].
    omits_error_details: bool,
    strictness: Strictness,
    container_memory: Option<ContainerMemory>,
}

/// This node's part of its container's memory limit or of the machine's memory: the default of [`MEMORY_LIMIT`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ContainerMemory {
    pub bytes: u64,
    /// Where the limit was found, as a phrase for the log.
    pub source: String,
    /// Whether this is the machine's memory, because no cgroup has a lower limit.
    pub is_physical: bool,
}

/// What [`Settings::load`] reads.
#[derive(Clone, Debug, Default)]
pub struct Sources<'a> {
    /// Path (for messages) and content of the file.
    pub file: Option<(PathBuf, &'a [u8])>,
    /// All environment variables; those that do not name a key are ignored.
    pub environment: Vec<(String, String)>,
    /// The texts of `--override key=value`.
    pub overrides: Vec<String>,
    /// `--port`: replaces the port of the first listener that is not a controller's.
    pub port: Option<u16>,
    /// The default of `log.dirs` when there is no configuration file.
    pub default_log_dir: String,
}

impl Settings {
    /// Layers the sources. Fails on a file that is not a properties file, on an override without `=`.
    pub fn load(sources: Sources<'_>) -> Result<Settings, ConfigError> {
        let mut settings = Settings { has_file: sources.file.is_some(), ..Settings::default() };
        let is_in_image = sources.environment.iter().any(|(name, value)| name == VOLUME_VARIABLE && !value.is_empty());
        match sources.file {
            Some((path, bytes)) => settings.read_file(path, bytes)?,
            None => {
                for (key, value) in WITHOUT_FILE {
                    settings.set(key, value, Origin::Sample);
                }
                settings.set("log.dirs", &sources.default_log_dir, Origin::Sample);
                // A published port does not reach a container's loopback.
                if is_in_image {
                    settings.set("listeners", "PLAINTEXT://:9092", Origin::Sample);
                }
            }
        }
        for (name, value) in sources.environment {
            match environment_setting(&name) {
                Some(key) => settings.supersede(&key, &value, Origin::Environment(name)),
                None if name == DEVELOPMENT_VARIABLE => settings.is_declared_development = parse_switch(&name, &value)?,
                None if name.starts_with("KAFKA_") => {
                    settings
                        .unread_variables
                        .push((name.clone(), Setting { value, origin: Origin::Environment(name) }));
                }
                None => {}
            }
        }
        for text in sources.overrides {
            let pair = text.split_once('=').filter(|(key, _)| !key.trim().is_empty());
            let Some((key, value)) = pair else {
                return Err(ConfigError(format!("--override {text} is not of the form key=value")));
            };
            settings.supersede(key.trim(), value, Origin::Flag(format!("--override {text}")));
        }
        settings.add_development_defaults();
        settings.listen_where_advertised(is_in_image);
        if let Some(port) = sources.port {
            settings.apply_port(port);
        }
        Ok(settings)
    }

    /// Whether this is a development node, which is one that nobody gave its roles.
    ///
    /// Somebody may run a real service on such a node, so only short waits, the delay of markers, a single node's
    /// replication factors, the keeping of deleted topics and the formatting of empty directories may depend on this.
    pub fn is_development(&self) -> bool {
        self.is_declared_development || self.origin("process.roles") == &Origin::Sample
    }

    /// Settings made from pairs, as if a file had held them (line numbers count up from 1).
    pub fn from_pairs<'a>(pairs: impl IntoIterator<Item = (&'a str, &'a str)>) -> Settings {
        let mut settings = Settings { has_file: true, ..Settings::default() };
        for (i, (key, value)) in pairs.into_iter().enumerate() {
            settings.set(key, value, Origin::File { path: PathBuf::from("server.properties"), line: i + 1 });
        }
        settings
    }

    /// Restricts errors to Kafka's message, as clients receive it. They omit the allowed values and where the value was
    /// set.
    pub(crate) fn without_places(mut self) -> Settings {
        self.omits_error_details = true;
        self.file_hint = None;
        self
    }

    /// Whether errors also state the allowed values and where the value was set.
    pub(super) fn has_error_details(&self) -> bool {
        !self.omits_error_details
    }

    pub fn with_strictness(mut self, strictness: Strictness) -> Settings {
        self.strictness = strictness;
        for (leniency, waits) in [(Leniency::InitialRebalanceDelay, DEVELOPMENT), (Leniency::GroupWaits, GROUP_WAITS)] {
            for (key, _) in waits {
                if !strictness.allows(leniency) && self.origin(key) == &Origin::Sample {
                    self.remove(key);
                }
            }
        }
        self
    }

    #[inline]
    pub(crate) fn strictness(&self) -> Strictness {
        self.strictness
    }

    pub fn with_container_memory(self, container_memory: Option<ContainerMemory>) -> Settings {
        Settings { container_memory, ..self }
    }

    pub fn container_memory(&self) -> Option<&ContainerMemory> {
        self.container_memory.as_ref()
    }

    /// Sets or replaces one value.
    pub fn set(&mut self, key: &str, value: &str, origin: Origin) {
        self.entries.insert(key.to_owned(), Setting { value: value.to_owned(), origin });
    }

    pub(crate) fn remove(&mut self, key: &str) {
        self.entries.remove(key);
    }

    /// The setting of `key`, if there is one.
    pub fn get(&self, key: &str) -> Option<&Setting> {
        self.entries.get(key)
    }

    /// All settings in order of their keys.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &Setting)> {
        self.entries.iter().map(|(key, setting)| (key.as_str(), setting))
    }

    /// Where the value of `key` comes from.
    pub fn origin(&self, key: &str) -> &Origin {
        self.get(key).map_or(&Origin::Default, |setting| &setting.origin)
    }

    /// Returns the configured names that match no known setting, sorted.
    pub(crate) fn unknown_settings(&self) -> Vec<&str> {
        self.entries.keys().map(String::as_str).filter(|key| !is_known(key)).collect()
    }

    /// Keys that the file sets twice, each with the place of the value that is overridden.
    pub(crate) fn superseded(&self) -> impl Iterator<Item = (&str, &Origin)> {
        self.superseded.iter().map(|(key, origin)| (key.as_str(), origin))
    }

    /// Variables that begin with `KAFKA_` and name no key.
    pub(crate) fn unread_variables(&self) -> impl Iterator<Item = (&str, &Setting)> {
        self.unread_variables.iter().map(|(name, setting)| (name.as_str(), setting))
    }

    fn read_file(&mut self, path: PathBuf, bytes: &[u8]) -> Result<(), ConfigError> {
        let read = properties::parse(bytes)
            .map_err(|error| ConfigError(format!("{} is not a properties file: {error}", path.display())))?;
        self.file_hint = read.is_empty().then(|| format!("{} sets nothing", path.display()));
        for Property { line, key, value } in read {
            let former = self.get(&key).filter(|former| former.value != value).map(|former| former.origin.clone());
            self.superseded.extend(former.map(|origin| (key.clone(), origin)));
            self.set(&key, &value, Origin::File { path: path.clone(), line });
        }
        Ok(())
    }

    /// Sets a value of a higher layer. An empty class name removes the class of a lower layer.
    ///
    /// Setting a key also removes the built-in values that would conflict with it. For example, `listeners` removes the
    /// built-in advertised address, and `log.dir` removes the built-in `log.dirs`, which would take precedence.
    pub(super) fn supersede(&mut self, key: &str, value: &str, origin: Origin) {
        let is_optional_class = |def: &ConfigDef| def.ty == Type::Class && def.default == def::Default::Null;
        if value.trim().is_empty() && table::find(Scope::Broker, key).is_some_and(is_optional_class) {
            self.remove(key);
            return;
        }
        let overruled: &[&str] = match key {
            "listeners" => &["advertised.listeners", "inter.broker.listener.name"],
            "security.inter.broker.protocol" => &["inter.broker.listener.name"],
            "log.dir" => &["log.dirs"],
            "broker.id" => &["node.id"],
            _ => &[],
        };
        for other in overruled {
            if self.origin(other) == &Origin::Sample {
                self.entries.remove(*other);
            }
        }
        self.set(key, value, origin);
    }

    fn add_development_defaults(&mut self) {
        if !self.is_development() {
            return;
        }
        let count = |key| self.get(key).map_or(0, |setting| list_entries(&setting.value).len());
        let is_single = count("controller.quorum.voters") <= 1 && count("controller.quorum.bootstrap.servers") <= 1;
        let sample = if is_single && !self.has_file { SAMPLE } else { &[] };
        // A short wait could be below the user's minimum. Kafka's default is what that minimum was written for.
        let has_minimum = |key: &str| {
            let parts = key.strip_prefix("group.").and_then(|rest| rest.split_once('.'));
            parts.is_some_and(|(protocol, name)| self.get(&format!("group.{protocol}.min.{name}")).is_some())
        };
        let waits = Vec::from_iter(GROUP_WAITS.iter().filter(|(key, _)| !has_minimum(key)));
        for (key, value) in sample.iter().chain(DEVELOPMENT).chain(waits) {
            if self.get(key).is_none() {
                self.set(key, value, Origin::Sample);
            }
        }
    }

    /// Listens at the advertised ports if the node is given only `KAFKA_ADVERTISED_LISTENERS`. Kafka's image does the
    /// same, on every interface, except for a node that is only a controller.
    ///
    /// Outside the image, a listener that is advertised on loopback stays there. In a container it cannot, because a
    /// published port does not reach the container's loopback interface.
    fn listen_where_advertised(&mut self, is_in_image: bool) {
        let Some(Setting { value, origin: origin @ Origin::Environment(_) }) = self.get("advertised.listeners") else {
            return;
        };
        let is_controller = self.get("process.roles").is_some_and(|roles| roles.value.trim() == "controller");
        if self.origin("listeners") != &Origin::Sample || is_controller {
            return;
        }
        let stays_local =
            |listener: &str| !is_in_image && parse_host_port(listener).is_some_and(|(host, _)| is_loopback(&host));
        let bound = |listener: String| match (listener.split_once("://"), listener.rsplit_once(':')) {
            (Some((name, _)), Some((_, port))) if !stays_local(&listener) => format!("{name}://0.0.0.0:{port}"),
            _ => listener,
        };
        let listeners: Vec<String> = super::value::split_list(value.trim()).into_iter().map(bound).collect();
        let origin = origin.clone();
        self.supersede("listeners", &listeners.join(","), origin);
    }

    fn apply_port(&mut self, port: u16) {
        let list = |key: &str| self.get(key).map(|setting| super::value::split_list(setting.value.trim()));
        let controllers = list("controller.listener.names").unwrap_or_default();
        let name_of = |listener: &str| listener.split(':').next().unwrap_or_default().to_uppercase();
        let of_clients =
            |listener: &&mut String| !controllers.iter().any(|name| name.to_uppercase() == name_of(listener));
        let mut listeners = list("listeners").unwrap_or_else(|| vec!["PLAINTEXT://:9092".to_owned()]);
        let Some(first) = listeners.iter_mut().find(of_clients) else { return };
        let Some((rest, former)) = first.rsplit_once(':') else { return };
        let (name, former, moved) = (name_of(rest), former.to_owned(), format!("{rest}:{port}"));
        *first = moved;
        // The advertised port follows the listener if both were equal, or if the system chooses the new port. A
        // different advertised port is kept, because it implies port forwarding.
        let advertise = |listener: String| match listener.rsplit_once(':') {
            Some((rest, advertised)) if name_of(rest) == name && (port == 0 || advertised == former) => {
                format!("{rest}:{port}")
            }
            _ => listener,
        };
        let advertised: Option<Vec<String>> =
            list("advertised.listeners").map(|listeners| listeners.into_iter().map(advertise).collect());
        let origin = Origin::Flag(format!("--port {port}"));
        self.set("listeners", &listeners.join(","), origin.clone());
        if let Some(advertised) = advertised {
            let advertised = advertised.join(",");
            if self.get("advertised.listeners").is_some_and(|setting| setting.value != advertised) {
                self.set("advertised.listeners", &advertised, origin);
            }
        }
    }
}

/// Whether `host` is a loopback address, or a name that RFC 6761 reserves for one.
fn is_loopback(host: &str) -> bool {
    let last_label = host.trim_end_matches('.').rsplit('.').next().unwrap_or_default();
    last_label.eq_ignore_ascii_case("localhost") || host.parse().is_ok_and(|it: IpAddr| it.to_canonical().is_loopback())
}

/// Ottla's own setting for the bytes that users' topics leave free on each volume.
pub const LOG_DIR_MARGIN: &str = "log.dir.margin.bytes";

/// Ottla's own setting for how long a deleted topic can be brought back.
pub const DELETED_RETENTION: &str = "deleted.topic.retention.ms";

/// Ottla's own setting for the share of each volume that deleted topics leave free.
pub const DELETED_FREE_DISK: &str = "deleted.topic.free.disk.percent";

/// Ottla's own setting for the memory that sizes a node's budgets.
pub const MEMORY_LIMIT: &str = "memory.limit.bytes";

/// Ottla's own setting for the listener whose TLS and logins the schema registry uses.
pub const REGISTRY_LISTENER: &str = "schema.registry.listener.name";

/// Ottla's own setting for the group of another schema registry. Its name and its default are Confluent's.
pub const REGISTRY_GROUP: &str = "schema.registry.group.id";
pub const REGISTRY_GROUP_DEFAULT: &str = "schema-registry";

/// Whether `key` is valid in a broker's properties file, as a broker, per-listener or plugin setting.
pub(crate) fn is_known(key: &str) -> bool {
    table::find(Scope::Broker, key).is_some()
        || ["super.users", "allow.everyone.if.no.acl.found", LOG_DIR_MARGIN, MEMORY_LIMIT].contains(&key)
        || [DELETED_FREE_DISK, DELETED_RETENTION, REGISTRY_LISTENER, REGISTRY_GROUP].contains(&key)
        || listener_base_setting(key).is_some()
        || ["config.providers.", "rsm.config.", "rlmm.config."].iter().any(|prefix| key.starts_with(prefix))
}

/// The key of the table that `listener.name.<listener>.[<mechanism>.]<key>` sets for one listener.
pub(crate) fn listener_base_setting(key: &str) -> Option<&'static ConfigDef> {
    let (_, rest) = key.strip_prefix("listener.name.")?.split_once('.')?;
    table::find(Scope::Broker, rest).or_else(|| table::find(Scope::Broker, rest.split_once('.')?.1))
}

/// The key that an environment variable sets, by the rule of Kafka's container image: `KAFKA_` is dropped, `___` is
/// `-`, `__` is `_`, `_` is `.`. `None` when the result is no key, so that `KAFKA_HOME`, `KAFKA_OPTS` or Kubernetes'
/// `KAFKA_PORT` do no harm.
pub fn environment_setting(variable: &str) -> Option<String> {
    let first = variable.strip_prefix("KAFKA_")?;
    // The image drops every "KAFKA_"; keys that hold the word themselves (kafka.metrics.reporters) need the second
    // form.
    [variable.replace("KAFKA_", ""), first.to_owned()].into_iter().map(|name| dotted(&name)).find(|key| is_known(key))
}

pub(super) fn dotted(name: &str) -> String {
    name.to_lowercase().replace('_', ".").replace("...", "-").replace("..", "_")
}

/// Adds to an error where its keys were set, and hides a secret that is joined to one of their values.
pub(super) fn locate<'a>(
    error: ConfigError,
    settings: &Settings,
    keys: impl IntoIterator<Item = &'a str>,
) -> ConfigError {
    let set = |key| Some((key, settings.get(key).filter(|setting| setting.origin != Origin::Default)?));
    let set: Vec<_> = keys.into_iter().filter_map(set).collect();
    let plain = set.iter().filter(|(key, _)| !is_secret(key));
    let error = plain.fold(error, |error, (key, setting)| error.without_joined_secret(key, &setting.value));
    let places: Vec<String> = set
        .into_iter()
        .map(|(key, setting)| {
            let value = if is_secret(key) { "[hidden]".to_owned() } else { super::secrets::shown(key, &setting.value) };
            let origin = if value == setting.value { setting.origin.clone() } else { setting.origin.without_value() };
            format!("{key}={value} was set {origin}")
        })
        .collect();
    if places.is_empty() || !settings.has_error_details() {
        return error;
    }
    let ConfigError(text) = error;
    ConfigError(format!("{} ({})", text.trim_end_matches('.'), places.join("; ")))
}
