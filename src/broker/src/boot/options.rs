//! A node's startup options. A field with `#[arg(long)]` declares a flag of `ottla`, and its comment is the flag's help.

use super::{ephemeral, headings};
use ottla_net::time::MovableClock;
use ottla_server::testing::state::as_version::Release;
use std::path::PathBuf;
use std::sync::Arc;

#[derive(Clone, Debug, Default, clap::Args)]
pub struct Options {
    /// Write the broker's address to this file when it is ready.
    ///
    /// The file is removed on shutdown. Variable: OTTLA_READY_FILE.
    #[arg(long, value_name = "PATH", help_heading = headings::LIFECYCLE)]
    pub ready_file: Option<PathBuf>,

    /// Serve /health, /ready and /metrics.
    ///
    /// The default host is loopback. Variable: OTTLA_ADMIN_LISTENER.
    #[arg(long, value_name = "[HOST:]PORT", help_heading = headings::HTTP)]
    pub admin_listener: Option<String>,

    /// Write the admin listener's URL to this file.
    ///
    /// It is written before the ready file. Variable: OTTLA_ADMIN_FILE.
    #[arg(long, value_name = "PATH", help_heading = headings::LIFECYCLE)]
    pub admin_file: Option<PathBuf>,

    /// The id and admin listener of a node to which test controls are forwarded (`ottla cluster`).
    #[arg(long = "admin-peer", hide = true, value_name = "ID@HOST:PORT", value_parser = admin_peer)]
    pub admin_peers: Vec<(i32, String)>,

    /// Create a topic at startup.
    ///
    /// The full form is `NAME[:PARTITIONS[:REPLICAS[:CLEANUP_POLICY]]]`. The topic is created before clients are
    /// served, and again after a reset. Can be repeated. Variable: KAFKA_CREATE_TOPICS.
    #[arg(long = "topic", value_name = "NAME[:PARTITIONS]", help_heading = headings::DATA)]
    pub topics: Vec<String>,

    /// Load topics, schemas and records.
    ///
    /// The YAML or JSON file is loaded before clients are served, and again after a reset. Variable: OTTLA_SEED_FILE.
    #[arg(long, value_name = "FILE", help_heading = headings::DATA)]
    pub seed: Option<PathBuf>,

    /// Have Kafka's waits, and a few of its bugs.
    ///
    /// Ottla shortens some of Kafka's waits, which can hide a bug in an application. Use this option in CI if you
    /// deploy on Kafka. Each new classic group then takes three seconds to start. Variable: OTTLA_STRICT=1.
    #[arg(long, help_heading = headings::TESTING)]
    pub strict: bool,

    /// Enable faults, clock control and resets.
    ///
    /// They are served at /control/ on the admin listener. Never use this in production. Variable:
    /// OTTLA_TEST_CONTROLS=1.
    #[arg(long, help_heading = headings::TESTING)]
    pub test_controls: bool,

    /// Serve the web UI.
    ///
    /// It shows topics, records and groups on the admin listener. Variable: OTTLA_UI=1.
    #[arg(long, help_heading = headings::HTTP)]
    pub ui: bool,

    /// Serve the web UI, and let it make changes.
    ///
    /// It can change topics, records, groups and schemas. Variable: OTTLA_UI_WRITE=1.
    #[arg(long, help_heading = headings::HTTP)]
    pub ui_write: bool,

    /// Report common client mistakes.
    ///
    /// They are served at /diagnoses on the admin listener. --ui and --test-controls imply this option. Variable:
    /// OTTLA_DIAGNOSES=1.
    #[arg(long, help_heading = headings::HTTP)]
    pub diagnoses: bool,

    /// Serve a schema registry.
    ///
    /// It has Confluent's API. The default host is loopback. Variable: OTTLA_SCHEMA_REGISTRY.
    #[arg(long, value_name = "[HOST:]PORT", help_heading = headings::HTTP)]
    pub schema_registry: Option<String>,

    /// Write the schema registry's URL to this file.
    ///
    /// It is written before the ready file. Variable: OTTLA_SCHEMA_REGISTRY_FILE.
    #[arg(long, value_name = "PATH", help_heading = headings::LIFECYCLE)]
    pub schema_registry_file: Option<PathBuf>,

    /// Use temporary data, deleted on exit.
    ///
    /// The data is stored in a new temporary directory, and is never synced.
    #[arg(long, help_heading = headings::DATA)]
    pub ephemeral: bool,

    /// Names the temporary directory ottla-ID, so that the test packages can restart a killed node with its data.
    #[arg(long, hide = true, value_name = "ID", requires = "ephemeral", allow_hyphen_values = true, value_parser = ephemeral::parse_id)]
    pub ephemeral_id: Option<String>,

    /// The path of `server.properties`.
    #[arg(skip)]
    pub properties: Option<PathBuf>,
    /// `--override key=value`, in the order given.
    #[arg(skip)]
    pub overrides: Vec<String>,
    /// Port of the first client listener.
    #[arg(skip)]
    pub port: Option<u16>,
    /// The seed and the kinds of `--chaos`, which needs `test_controls`.
    #[arg(skip)]
    pub chaos: Option<ottla_chaos::Settings>,
    #[arg(skip)]
    pub as_version: Option<&'static Release>,
    #[arg(skip)]
    pub environment: Vec<(String, String)>,
    /// Whether `KAFKA_*` variables are ignored as settings. `config.providers` can still read them.
    #[arg(skip)]
    pub ignores_variables: bool,
    /// Further addresses of the same schema registry, as `HOST:PORT`.
    #[arg(skip)]
    pub extra_schema_registries: Vec<String>,
    /// The commit that the program was built from, for the log and the metrics.
    #[arg(skip)]
    pub commit: &'static str,
    /// A clock in place of the machine's, for tests.
    #[arg(skip)]
    pub clock: Option<Arc<MovableClock>>,
}

impl Options {
    /// Returns the boolean flags that an environment variable also sets on the command line, with those variables.
    pub fn switches(&mut self) -> impl IntoIterator<Item = (&mut bool, &'static str)> {
        [
            (&mut self.test_controls, "OTTLA_TEST_CONTROLS"),
            (&mut self.ui, "OTTLA_UI"),
            (&mut self.ui_write, "OTTLA_UI_WRITE"),
            (&mut self.diagnoses, "OTTLA_DIAGNOSES"),
            (&mut self.strict, ottla_config::strict::VARIABLE),
        ]
    }

    /// Returns whether the admin listener must open even if it has no address.
    pub fn needs_admin_listener(&self) -> bool {
        self.test_controls || self.ui || self.diagnoses || self.admin_file.is_some()
    }

    /// Returns the value of an environment variable, unless it is empty.
    pub(super) fn variable(&self, name: &str) -> Option<&str> {
        self.environment.iter().find(|(own, value)| own == name && !value.is_empty()).map(|(_, value)| &**value)
    }
}

fn admin_peer(text: &str) -> Result<(i32, String), &'static str> {
    let peer = text.split_once('@').and_then(|(id, address)| Some((id.parse().ok()?, address.to_owned())));
    peer.ok_or("expected ID@HOST:PORT")
}
