//! What the user asks `ottla restore` to do.

use crate::copy::{Since, TopicPattern};
use ottla_client::Properties;
use std::path::PathBuf;
use std::str::FromStr;

#[derive(Clone, Debug)]
pub struct Options {
    pub directory: PathBuf,
    pub bootstrap_server: String,
    pub command_config: Option<String>,
    pub schema_registry: Option<String>,
    /// If this is empty, all topics of the copy are restored.
    pub topics: Vec<TopicPattern>,
    pub new_name: Option<String>,
    pub until: Option<Since>,
    /// Topic settings that replace those of the copy.
    pub config: Properties,
    /// The settings of the copy that are left out.
    pub deleted_config: Vec<String>,
    pub replication_factor: Option<i16>,
    pub restores_groups: bool,
    pub imports_schemas: bool,
    pub allow: Vec<Allow>,
}

impl Options {
    pub(super) fn until_ms(&self) -> Option<i64> {
        self.until.map(|it| it.0)
    }
}

/// A value of `--allow`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Allow {
    Expiry,
    Masked,
    MissingRegistrySettings,
    MissingSettings,
    MissingShareGroups,
    UncheckedSchemas,
}

impl FromStr for Allow {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Allow, Self::Err> {
        match text {
            "expiry" => Ok(Allow::Expiry),
            "masked" => Ok(Allow::Masked),
            "missing-registry-settings" => Ok(Allow::MissingRegistrySettings),
            "missing-settings" => Ok(Allow::MissingSettings),
            "missing-share-groups" => Ok(Allow::MissingShareGroups),
            "unchecked-schemas" => Ok(Allow::UncheckedSchemas),
            _ => Err("expected expiry, masked, missing-registry-settings, missing-settings, missing-share-groups or \
                      unchecked-schemas"),
        }
    }
}
