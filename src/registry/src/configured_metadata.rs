//! The settings `defaultMetadata` and `overrideMetadata`, which are merged into the metadata of new versions.
//!
//! Only the merged result is stored with a version, so a release without these settings serves the same schema.
//!
//! A later source takes precedence: `defaultMetadata`, then the request's metadata or else the latest version's, then
//! `overrideMetadata`. `properties` and `tags` are merged by key, and the `sensitive` lists are combined. `{}` turns a
//! setting off, and `IMPORT` mode ignores both.

use crate::content::Content;
use crate::contract::METADATA;
use crate::errors::Result;
use crate::settings::Settings;
use crate::version_property;
use serde_json::{Value, json};

pub(crate) const DEFAULT_METADATA: &str = "defaultMetadata";
pub(crate) const OVERRIDE_METADATA: &str = "overrideMetadata";

#[derive(Debug)]
pub(crate) struct ConfiguredMetadata {
    defaults: Value,
    overrides: Value,
}

impl ConfiguredMetadata {
    /// Returns `None` if both settings are unset or empty.
    pub(crate) fn of(settings: &Settings<'_>) -> Option<ConfiguredMetadata> {
        let read = |name| {
            let json = settings.get(name)?.to_string();
            // The registry sets `confluent:version` itself, so no stored version could match a configured value.
            METADATA.canonical(name, &version_property::removed(&json).unwrap_or(json)).ok()
        };
        let empty = json!({});
        let [defaults, overrides] = [DEFAULT_METADATA, OVERRIDE_METADATA].map(|it| read(it).unwrap_or(json!({})));
        (defaults != empty || overrides != empty).then_some(ConfiguredMetadata { defaults, overrides })
    }

    /// Merges the defaults, a schema's own metadata and the overrides, in that order. Returns canonical JSON.
    pub(crate) fn apply(&self, own: Option<&str>) -> Result<String> {
        let mut merged = self.defaults.clone();
        merge(&mut merged, METADATA.canonical("metadata", own.unwrap_or("{}"))?);
        merge(&mut merged, self.overrides.clone());
        Ok(METADATA.canonical("metadata", &merged.to_string())?.to_string())
    }

    /// Whether applying the settings would leave the metadata of a stored version unchanged.
    pub(crate) fn is_applied_to(&self, stored: &Content) -> bool {
        let own = stored.metadata.as_deref();
        self.apply(own).is_ok_and(|merged| METADATA.is_same(Some(&merged), own))
    }
}

/// Merges `later` into `metadata`. Entries of `tags` and `properties` replace those with the same key. The lists in
/// `sensitive` are combined.
fn merge(metadata: &mut Value, later: Value) {
    let Value::Object(later) = later else { return };
    for (name, value) in later {
        match (&mut metadata[&name], value) {
            (Value::Object(entries), Value::Object(more)) => entries.extend(more),
            (Value::Array(names), Value::Array(more)) if name == "sensitive" => names.extend(more),
            (field, value) => *field = value,
        }
    }
}
