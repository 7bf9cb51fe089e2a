//! The property `confluent:version` in a schema's metadata.
//!
//! `"version":-1` makes an earlier schema the latest one again. The property gives that version an id of its own, as in
//! Confluent, whose server knows only one version for each id and subject.

use crate::content::{Content, as_i32};
use crate::state::State;
use serde_json::{Map, Value};

const NAME: &str = "confluent:version";

/// Sets the property of a new version if an older one has the same content, or if the metadata has the property.
pub(crate) fn update(state: &State, subject: &str, version: i32, content: &mut Content) {
    if is_set(content) || state.versions(subject, false).any(|(_, it)| *it.content == *content) {
        content.metadata = Some(metadata_with(content, version.to_string().into()));
    }
}

pub(crate) fn is_set(content: &Content) -> bool {
    content.property(NAME).is_some()
}

/// Returns the version that the property names.
pub(crate) fn number(content: &Content) -> Option<i32> {
    as_i32(&content.property(NAME)?)
}

/// Returns stored metadata without the property, as the registering client sent it.
pub(crate) fn removed(json: &str) -> Option<String> {
    let mut metadata: Value = serde_json::from_str(json).ok()?;
    metadata.get_mut("properties")?.as_object_mut()?.shift_remove(NAME)?;
    Some(metadata.to_string())
}

fn metadata_with(content: &Content, version: Value) -> String {
    let stored = content.metadata.as_deref().and_then(|json| serde_json::from_str(json).ok());
    let mut metadata: Map<String, Value> = stored.unwrap_or_default();
    let mut properties = metadata.get("properties").and_then(Value::as_object).cloned().unwrap_or_default();
    properties.insert(NAME.to_owned(), version);
    metadata.insert("properties".to_owned(), properties.into());
    Value::Object(metadata).to_string()
}
