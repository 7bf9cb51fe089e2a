//! Redpanda's settings from YAML files and `--set`, flattened to dotted names such as `kafka_api.0.port`.
//!
//! Invariant: every stored value has passed [`security::check`].

use super::error::Error;
use super::security;
use ottla_base::text;
use saphyr_parser::{Event, Parser};
use std::collections::BTreeMap;
use std::io::{ErrorKind, Read};
use std::path::Path;

pub(super) const DEFAULT_FILE: &str = "/etc/redpanda/redpanda.yaml";
const FILE_BYTES_MAX: u64 = 1 << 20;
const NAME_BYTES_MAX: usize = 256;
/// For these settings, null means no limit. Kafka's default would delete records after a week.
pub(super) const RETENTION_LIMITS: [&str; 3] = ["delete_retention_ms", "log_retention_ms", "retention_bytes"];

/// The values by setting name. Names omit the prefix `redpanda.`, which `.bootstrap.yaml` does not use.
#[derive(Debug, Default)]
pub(super) struct Settings(BTreeMap<String, String>);

/// The parser's position in a YAML collection.
enum Position {
    BeforeKey,
    AfterKey(String),
    Index(usize),
}

impl Settings {
    /// Adds the settings of a file, if it exists.
    pub(super) fn read_file(&mut self, path: &Path) -> Result<(), Error> {
        let (source, mut bytes) = (path.display().to_string(), Vec::new());
        match std::fs::File::open(path).and_then(|file| file.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes)) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
            Err(error) => Err(Error::unreadable(&source, error)),
            Ok(size) if size as u64 > FILE_BYTES_MAX => Err(Error::unreadable(&source, "it is larger than 1 MiB")),
            Ok(_) => {
                self.add_yaml(&source, "", &text::decode(&bytes).map_err(|error| Error::unreadable(&source, error))?)
            }
        }
    }

    /// Adds the argument of `--set`, whose value may be YAML or JSON.
    pub(super) fn set(&mut self, pair: &str) -> Result<(), Error> {
        let (name, value) = pair.split_once('=').ok_or_else(|| Error::invalid("--set", pair, "KEY=VALUE"))?;
        let name = name.replace('[', ".").replace(']', "");
        self.add_yaml(&format!("--set {name}"), &name, value)
    }

    pub(super) fn add_yaml(&mut self, source: &str, root: &str, text: &str) -> Result<(), Error> {
        let mut parser = Parser::new_from_str(text);
        let mut open: Vec<(String, Position)> = Vec::new();
        while let Some(event) = parser.next_event() {
            let (event, _) = event.map_err(|error| Error::unreadable(source, error))?;
            let name = match (&event, open.last_mut()) {
                (Event::StreamEnd, _) => break,
                (Event::MappingEnd | Event::SequenceEnd, _) => {
                    open.pop();
                    continue;
                }
                (Event::Scalar(key, ..), Some((_, position @ Position::BeforeKey))) => {
                    *position = Position::AfterKey(key.to_string());
                    continue;
                }
                (_, Some((parent, position))) => position.next_name(parent),
                (_, None) => Some(root.to_owned()),
            };
            let name = name.ok_or_else(|| Error::unreadable(source, "a key is too long or is not text"))?;
            match event {
                Event::Scalar(value, ..) => self.insert(name.trim_start_matches('.'), &value)?,
                Event::MappingStart(..) => open.push((name, Position::BeforeKey)),
                Event::SequenceStart(..) => open.push((name, Position::Index(0))),
                Event::Alias(_) => return Err(Error::unreadable(source, "YAML aliases are not supported")),
                _ => {}
            }
        }
        Ok(())
    }

    fn insert(&mut self, name: &str, value: &str) -> Result<(), Error> {
        // In `{enable_sasl:true}`, YAML reads the value as part of the key.
        security::check(name, name.split_once(':').map_or(value, |(_, value)| value))?;
        let name = name.strip_prefix("redpanda.").unwrap_or(name);
        match value {
            "" | "~" | "null" if RETENTION_LIMITS.contains(&name) => self.0.insert(name.to_owned(), "-1".to_owned()),
            "" | "~" | "null" => self.0.remove(name),
            _ => self.0.insert(name.to_owned(), value.to_owned()),
        };
        Ok(())
    }

    pub(super) fn take(&mut self, name: &str) -> Option<String> {
        self.0.remove(name)
    }

    /// Removes the address or list of addresses under `name`, and returns it in the syntax of the flags.
    pub(super) fn take_addresses(&mut self, name: &str) -> String {
        let prefix = format!("{name}.");
        let fields = self.0.keys().filter(|key| key.starts_with(&prefix));
        let entries = fields.filter_map(|key| key.strip_suffix(".address").or_else(|| key.strip_suffix(".port")));
        let mut entries: Vec<String> = entries.map(str::to_owned).collect();
        entries.dedup();
        let addresses = entries.iter().map(|entry| {
            let [name, host, port] = ["name", "address", "port"].map(|field| self.take(&format!("{entry}.{field}")));
            let port = port.map(|port| format!(":{port}")).unwrap_or_default();
            format!("{}://[{}]{port}", name.unwrap_or_default(), host.as_deref().unwrap_or("0.0.0.0"))
        });
        Vec::from_iter(addresses).join(",")
    }

    /// Returns the names of the settings that have not been taken.
    pub(super) fn remaining(self) -> Vec<String> {
        self.0.into_keys().collect()
    }
}

impl Position {
    /// Advances past the next value, and returns that value's dotted name.
    fn next_name(&mut self, parent: &str) -> Option<String> {
        let (name, next) = match &*self {
            Position::BeforeKey => return None,
            Position::AfterKey(key) => (format!("{parent}.{key}"), Position::BeforeKey),
            Position::Index(index) => (format!("{parent}.{index}"), Position::Index(index + 1)),
        };
        *self = next;
        Some(name).filter(|name| name.len() <= NAME_BYTES_MAX)
    }
}
