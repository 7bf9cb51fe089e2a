//! The options that declare topics, schemas and records, which a node, `ottla cluster` and `ottla run` share.

use crate::help;
use clap::Args;
use ottla_broker::seed;
use std::path::PathBuf;

#[derive(Clone, Debug, Default, Args)]
pub struct Declared {
    /// Create a topic at startup.
    ///
    /// The full form is `NAME[:PARTITIONS[:REPLICAS[:CLEANUP_POLICY]]]`. The topic is created before clients are
    /// served, and again after a reset. Can be repeated. Variable: KAFKA_CREATE_TOPICS.
    #[arg(long = "topic", value_name = "NAME[:PARTITIONS]", help_heading = help::DATA)]
    pub topics: Vec<String>,

    /// Load topics, schemas and records.
    ///
    /// The YAML or JSON file is loaded before clients are served, and again after a reset. Variable: OTTLA_SEED_FILE.
    #[arg(long, value_name = "FILE", help_heading = help::DATA)]
    pub seed: Option<PathBuf>,
}

impl Declared {
    /// Returns the seed that the option or its variable names.
    pub fn seed_file(&self) -> Option<PathBuf> {
        self.seed.clone().or_else(|| std::env::var_os(seed::VARIABLE).filter(|it| !it.is_empty()).map(PathBuf::from))
    }

    /// Returns the options for a child process in the same working directory. The child inherits the variables.
    pub fn arguments(&self) -> Vec<String> {
        let topics = self.topics.iter().map(|topic| format!("--topic={topic}"));
        topics.chain(self.seed.iter().map(|path| format!("--seed={}", path.display()))).collect()
    }
}
