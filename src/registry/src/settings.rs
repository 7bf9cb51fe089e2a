//! Levels of compatibility and modes, and which of them hold for a subject.

use crate::errors::{Code, Result};
use crate::state::State;
use serde_json::Value;

/// The level's name in a record, and in the answer to a GET.
pub(crate) const LEVEL: &str = "compatibilityLevel";

pub(crate) const READ_WRITE: &str = "READWRITE";
pub(crate) const IMPORT: &str = "IMPORT";
/// READONLY for every subject, whatever mode it has.
pub(crate) const OVERRIDE: &str = "READONLY_OVERRIDE";
pub(crate) const MODES: [&str; 4] = [READ_WRITE, "READONLY", OVERRIDE, IMPORT];

const LEVELS: [&str; 7] =
    ["NONE", "BACKWARD", "BACKWARD_TRANSITIVE", "FORWARD", "FORWARD_TRANSITIVE", "FULL", "FULL_TRANSITIVE"];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Level(&'static str);

impl Default for Level {
    fn default() -> Level {
        Level("BACKWARD")
    }
}

impl Level {
    /// The error says what is allowed.
    pub fn parse(text: &str) -> Result<Level, String> {
        let known = LEVELS.into_iter().find(|name| name.eq_ignore_ascii_case(text.trim()));
        known.map(Level).ok_or_else(|| format!("allowed are {}", LEVELS.join(", ")))
    }

    pub fn name(self) -> &'static str {
        self.0
    }

    /// The new schema has to read what the old ones have written.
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

impl State {
    /// The subject's, or else that of all.
    pub fn setting(&self, subject: &str, name: &str) -> Option<&Value> {
        [Some(subject.to_owned()), None].iter().find_map(|scope| self.configs.get(scope)?.get(name))
    }

    pub fn level(&self, subject: &str, default: Level) -> Level {
        self.setting(subject, LEVEL).and_then(|level| Level::parse(level.as_str()?).ok()).unwrap_or(default)
    }

    /// The subject that this name stands for.
    pub fn unaliased(&self, subject: &str) -> String {
        let alias = self.configs.get(&Some(subject.to_owned())).and_then(|settings| settings.get("alias")?.as_str());
        alias.filter(|alias| !alias.is_empty()).unwrap_or(subject).to_owned()
    }

    pub fn mode(&self, subject: Option<&str>) -> &str {
        let of_all = self.modes.get(&None).map_or(READ_WRITE, String::as_str);
        self.modes.get(&subject.map(str::to_owned)).filter(|_| of_all != OVERRIDE).map_or(of_all, String::as_str)
    }

    /// Modes that are not known here, such as FORWARD, allow no change either.
    pub fn check_writable(&self, subject: Option<&str>) -> Result<()> {
        match self.mode(subject) {
            READ_WRITE | IMPORT => Ok(()),
            mode => {
                let whose = subject.map_or("The registry".to_owned(), |name| format!("Subject {name}"));
                Err(Code::NotPermitted.says(format!("{whose} is in read-only mode ({mode})")))
            }
        }
    }
}
