//! A node's startup options, from the command line and the environment.

use crate::node::as_version::Release;
use crate::time::MovableClock;
use std::path::PathBuf;
use std::sync::Arc;

#[derive(Clone, Debug, Default)]
pub struct Options {
    pub properties: Option<PathBuf>,
    /// `--override key=value`, in the order given.
    pub overrides: Vec<String>,
    pub environment: Vec<(String, String)>,
    /// Whether `KAFKA_*` variables are ignored as settings. `config.providers` can still read them.
    pub ignores_variables: bool,
    /// Port of the first client listener.
    pub port: Option<u16>,
    /// A file that is written once the node serves.
    pub ready_file: Option<PathBuf>,
    /// `PORT` or `HOST:PORT` for probes, metrics, the test controls and the web UI.
    pub admin_listener: Option<String>,
    /// A file that gets the admin listener's URL, before the ready file.
    pub admin_file: Option<PathBuf>,
    /// The ids and admin listeners (`HOST:PORT`) of a development cluster's nodes, to which controls are forwarded.
    pub admin_peers: Vec<(i32, String)>,
    /// The schema registry's address, as `PORT` or `HOST:PORT`.
    pub schema_registry: Option<String>,
    /// Further addresses of the same schema registry, as `HOST:PORT`.
    pub extra_schema_registries: Vec<String>,
    /// A file that gets the schema registry's URL, before the ready file.
    pub schema_registry_file: Option<PathBuf>,
    /// `--topic NAME[:PARTITIONS[:REPLICAS[:CLEANUP_POLICY]]]`, in the order given.
    pub topics: Vec<String>,
    /// A file with topics, schemas and records.
    pub seed: Option<PathBuf>,
    pub test_controls: bool,
    /// The seed and the kinds of `--chaos`, which needs `test_controls`.
    pub chaos: Option<ottla_chaos::Settings>,
    pub ui: bool,
    /// Whether the web UI may make changes. `test_controls` allows that too.
    pub ui_write: bool,
    /// Whether to watch clients for common mistakes. `ui` and `test_controls` also enable this.
    pub diagnoses: bool,
    pub as_version: Option<&'static Release>,
    /// Whether the data is temporary, and is removed at shutdown.
    pub ephemeral: bool,
    /// Names the directory of an ephemeral node, which otherwise gets a random name.
    pub ephemeral_id: Option<String>,
    /// The commit that the program was built from, for the log and the metrics.
    pub commit: &'static str,
    /// A clock in place of the machine's, for tests.
    pub clock: Option<Arc<MovableClock>>,
}

impl Options {
    /// Returns the value of an environment variable, unless it is empty.
    pub(super) fn variable(&self, name: &str) -> Option<&str> {
        self.environment.iter().find(|(own, value)| own == name && !value.is_empty()).map(|(_, value)| &**value)
    }
}

/// The options of Ottla's own commands. New options go here, because a field in [`Options`] would break its literals.
#[derive(Debug)]
pub struct CommandOptions {
    pub options: Options,
    /// `--strict`. If it is false, `OTTLA_STRICT` in the environment of `options` decides.
    pub strict: bool,
}

impl From<Options> for CommandOptions {
    fn from(options: Options) -> CommandOptions {
        CommandOptions { options, strict: false }
    }
}
