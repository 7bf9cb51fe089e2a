//! Compatibility levels and modes, and which of them apply to a subject.

use crate::errors::{Code, Result};
use crate::names::{self, DEFAULT, GLOBAL};
use crate::state::State;
use ottla_config::strict::{Leniency, Strictness};
use serde_json::{Map, Value};

/// The field name of the compatibility level in a record and in a GET response.
pub(crate) const LEVEL: &str = "compatibilityLevel";

pub(crate) const READ_WRITE: &str = "READWRITE";
pub(crate) const IMPORT: &str = "IMPORT";
/// READONLY for every subject in its scope, whatever mode the subject has.
pub(crate) const OVERRIDE: &str = "READONLY_OVERRIDE";
pub(crate) const MODES: [&str; 4] = [READ_WRITE, "READONLY", OVERRIDE, IMPORT];

const LEVELS: [&str; 7] =
    ["NONE", "BACKWARD", "BACKWARD_TRANSITIVE", "FORWARD", "FORWARD_TRANSITIVE", "FULL", "FULL_TRANSITIVE"];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CompatibilityLevel(&'static str);

impl Default for CompatibilityLevel {
    fn default() -> CompatibilityLevel {
        CompatibilityLevel("BACKWARD")
    }
}

impl CompatibilityLevel {
    /// Parses a level name, ignoring case. The error lists the allowed names.
    pub fn parse(text: &str) -> Result<CompatibilityLevel, String> {
        let known = LEVELS.into_iter().find(|name| name.eq_ignore_ascii_case(text.trim()));
        known.map(CompatibilityLevel).ok_or_else(|| format!("it must be one of {}", LEVELS.join(", ")))
    }

    pub(crate) fn name(self) -> &'static str {
        self.0
    }

    /// Whether a new schema must read the data of earlier versions.
    pub(crate) fn is_backward(self) -> bool {
        self.0.starts_with("BACKWARD") || self.0.starts_with("FULL")
    }

    pub(crate) fn is_forward(self) -> bool {
        self.0.starts_with("FORWARD") || self.0.starts_with("FULL")
    }

    pub(crate) fn is_transitive(self) -> bool {
        self.0.ends_with("TRANSITIVE")
    }
}

/// Returns the scopes whose settings apply to `scope`, the narrowest first. As in Confluent, the settings of the default
/// context do not apply to other contexts.
pub(crate) fn scopes(scope: Option<&str>) -> [Option<String>; 3] {
    let context = scope.map(names::context_of).filter(|context| *context != DEFAULT);
    [scope, context, Some(GLOBAL)].map(|scope| scope.map(str::to_owned))
}

/// The settings that apply to a subject or a context.
#[derive(Debug)]
pub(crate) struct Settings<'a> {
    /// The stored configurations, the narrowest first.
    configs: Vec<&'a Map<String, Value>>,
    default_level: CompatibilityLevel,
}

impl<'a> Settings<'a> {
    pub(crate) fn get(&self, name: &str) -> Option<&'a Value> {
        self.configs.iter().find_map(|config| config.get(name))
    }

    pub(crate) fn level(&self) -> CompatibilityLevel {
        let stored = self.get(LEVEL).and_then(|level| CompatibilityLevel::parse(level.as_str()?).ok());
        stored.unwrap_or(self.default_level)
    }

    /// Returns every setting with the value that applies.
    pub(crate) fn merged(&self) -> Map<String, Value> {
        self.configs.iter().rev().flat_map(|config| Map::clone(config)).collect()
    }
}

impl State {
    /// Returns the settings of a subject or a context. By default, each setting falls back to the wider scopes. Strict
    /// mode takes only the narrowest configuration that exists, as Confluent does.
    pub(crate) fn settings(&self, scope: Option<&str>, strictness: Strictness) -> Settings<'_> {
        let count = if strictness.allows(Leniency::RegistryConfig) { usize::MAX } else { 1 };
        let configs = scopes(scope).iter().filter_map(|scope| self.configs.get(scope)).take(count).collect();
        Settings { configs, default_level: self.default_level }
    }

    /// Returns the subject that this name is an alias for, or else the name itself.
    pub(crate) fn unaliased(&self, subject: &str) -> String {
        let alias = self.configs.get(&Some(subject.to_owned())).and_then(|settings| settings.get("alias")?.as_str());
        let alias = alias.filter(|alias| !alias.is_empty());
        alias.map_or_else(|| subject.to_owned(), |alias| names::within(names::context_of(subject), alias))
    }

    pub(crate) fn mode(&self, subject: Option<&str>) -> &str {
        let modes = scopes(subject).map(|scope| self.modes.get(&scope).map(String::as_str));
        if modes.contains(&Some(OVERRIDE)) || self.modes.get(&None).is_some_and(|mode| mode == OVERRIDE) {
            return OVERRIDE;
        }
        modes.into_iter().flatten().next().unwrap_or(READ_WRITE)
    }

    /// Rejects a change unless the mode allows it. Unknown modes, such as FORWARD, allow no changes.
    pub(crate) fn check_writable(&self, subject: Option<&str>) -> Result<()> {
        match self.mode(subject) {
            READ_WRITE | IMPORT => Ok(()),
            mode => {
                let whose = subject.map_or("The registry".to_owned(), |name| format!("Subject {name}"));
                Err(Code::NotPermitted.says(format!("{whose} is in read-only mode ({mode})")))
            }
        }
    }
}
