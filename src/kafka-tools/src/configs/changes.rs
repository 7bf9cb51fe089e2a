//! What `--alter` adds and deletes.

use super::reject;
use crate::failure::Outcome;
use crate::jopt::Options;
use crate::{jdk, properties};

pub(super) struct Changes {
    /// The settings to add, in Java's `HashMap` order, which determines which of several errors is reported.
    pub added: Vec<(String, String)>,
    pub deleted: Vec<String>,
}

impl Changes {
    pub(crate) fn check_options(options: &Options) -> Outcome {
        match options.count(&["add-config", "add-config-file"]) {
            2 => reject("Only one of --add-config or --add-config-file must be specified"),
            0 if !options.has("delete-config") => reject(
                "At least one of --add-config, --add-config-file, or --delete-config must be specified with --alter",
            ),
            _ => Ok(()),
        }
    }

    pub(super) fn of(options: &Options) -> Outcome<Self> {
        let mut added = properties::load_if(options.value("add-config-file")?)?;
        let pairs = options.value("add-config")?.map(|list| split_outside_brackets(list.trim_end_matches(','), ','));
        for pair in pairs.unwrap_or_default() {
            let [key, value] = split_outside_brackets(pair, '=')[..] else {
                return reject(
                    "Invalid entity config: all configs to be added must be in the format \"key=val\" or  \
                     \"key=[val1,val2]\" to group values which contain commas.",
                );
            };
            added.insert(key.trim().to_owned(), value.replace(['[', ']'], "").trim().to_owned());
        }
        let mut added = Vec::from_iter(added);
        jdk::hash_order(&mut added, |(key, _)| jdk::string_hash(key));
        let is_legal = |c: char| c.is_ascii_alphanumeric() || "$._-".contains(c);
        if let Some((key, _)) = added.iter().find(|(key, _)| !key.chars().all(is_legal)) {
            return reject(format!("Invalid character found for config key: {key}"));
        }
        let deleted = options.values("delete-config").into_iter().flat_map(|list| list.split(','));
        Ok(Self { added, deleted: deleted.filter(|key| !key.is_empty()).map(|key| key.trim().to_owned()).collect() })
    }

    /// Returns the names of the deleted settings, followed by those of the added ones.
    pub(super) fn keys(&self) -> impl Iterator<Item = &str> {
        self.deleted.iter().chain(self.added.iter().map(|(key, _)| key)).map(String::as_str)
    }
}

/// Splits `text` at each separator that is outside square brackets. A separator is inside brackets if the next bracket
/// is a closing one.
fn split_outside_brackets(text: &str, separator: char) -> Vec<&str> {
    let mut inside = false;
    let mut parts = Vec::from_iter(text.rsplit(|c| {
        inside = c == ']' || (inside && c != '[');
        c == separator && !inside
    }));
    parts.reverse();
    parts
}
