//! What a broker or cluster is started with, and the flags that it becomes.

use crate::chaos::ChaosOptions;
use crate::{Broker, Cluster, Result};
use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::PathBuf;

/// The settings and options of a start. One value can start many brokers.
#[derive(Clone, Debug, Default)]
#[must_use]
pub struct Options {
    pub(crate) settings: BTreeMap<String, String>,
    pub(crate) schema_registry: bool,
    pub(crate) ui: bool,
    pub(crate) chaos: ChaosOptions,
    pub(crate) strict: Option<bool>,
    as_version: Option<String>,
    topics: Vec<String>,
    pub(crate) seed: Option<PathBuf>,
}

impl Options {
    /// The defaults: no topics, and free ports of `127.0.0.1`.
    pub fn new() -> Options {
        Options::default()
    }

    /// Sets a property of Kafka's `server.properties`.
    pub fn set(mut self, key: &str, value: impl ToString) -> Options {
        self.settings.insert(key.to_owned(), value.to_string());
        self
    }

    /// Adds a topic, `NAME[:PARTITIONS[:REPLICAS[:CLEANUP_POLICY]]]`. It is there at the start and after a reset.
    pub fn topic(mut self, topic: &str) -> Options {
        self.topics.push(topic.to_owned());
        self
    }

    /// Names a YAML or JSON file with topics, schemas and records. They are there at the start and after a reset.
    pub fn seed(mut self, file: impl Into<PathBuf>) -> Options {
        let file = file.into();
        // A restart may find another working directory.
        self.seed = Some(std::path::absolute(&file).unwrap_or(file));
        self
    }

    /// Serves a schema registry, at [`Broker::schema_registry_url`].
    pub fn schema_registry(mut self) -> Options {
        self.schema_registry = true;
        self
    }

    /// Serves the web UI, at [`Broker::admin_url`]. `OTTLA_UI=1` does so for every start.
    pub fn ui(mut self) -> Options {
        self.ui = true;
        self
    }

    /// Offers only the API versions of a Kafka release, such as `"3.6"`.
    pub fn as_version(mut self, release: &str) -> Options {
        self.as_version = Some(release.to_owned());
        self
    }

    /// Injects faults, with the seed in `OTTLA_CHAOS` or else a random one.
    pub fn chaos(mut self) -> Options {
        self.chaos.is_on = Some(true);
        self
    }

    /// Injects faults with a fixed seed, which must not be 0.
    pub fn chaos_seed(mut self, seed: u32) -> Options {
        self.chaos.seed = Some(seed);
        self.chaos()
    }

    /// Injects only these kinds of fault, such as `&["evict"]`.
    pub fn chaos_only(mut self, kinds: &[&str]) -> Options {
        self.chaos.kinds = kinds.join(",");
        self.chaos()
    }

    /// Disables chaos, even if `OTTLA_CHAOS` is set.
    pub fn without_chaos(mut self) -> Options {
        self.chaos.is_on = Some(false);
        self
    }

    /// Gives clients Kafka's waits and its known bugs. By default, `OTTLA_STRICT` decides.
    pub fn strict(mut self) -> Options {
        self.strict = Some(true);
        self
    }

    /// Disables strict mode, even if `OTTLA_STRICT` is set.
    pub fn without_strict(mut self) -> Options {
        self.strict = Some(false);
        self
    }

    /// Starts a broker, and returns when it serves.
    pub fn start(&self) -> Result<Broker> {
        Broker::start_with(self.clone())
    }

    /// Starts a cluster of one to nine nodes, and returns when it serves.
    pub fn start_cluster(&self, nodes: u16) -> Result<Cluster> {
        Cluster::start_with(self.clone(), nodes)
    }

    pub(crate) fn flags(&self) -> Vec<OsString> {
        let mut flags = Vec::new();
        flags.extend(self.settings.iter().map(|(key, value)| flag("override", format!("{key}={value}"))));
        flags.extend(self.topics.iter().map(|topic| flag("topic", topic)));
        flags.extend(self.seed.iter().map(|file| flag("seed", file)));
        flags.extend(self.as_version.iter().map(|release| flag("as-version", release)));
        flags.extend(self.ui.then(|| "--ui".into()));
        flags.extend((self.strict == Some(true)).then(|| "--strict".into()));
        flags
    }
}

/// Joins the flag and its value into one argument, so that the value may begin with a hyphen.
pub(crate) fn flag(name: &str, value: impl Into<OsString>) -> OsString {
    let mut word = OsString::from(format!("--{name}="));
    word.push(value.into());
    word
}
