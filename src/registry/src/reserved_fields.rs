//! The checks that the setting `validateFields` enables. The metadata property `confluent:reserved` lists field names,
//! separated by commas. A new version must not use them at its top level, and must keep them reserved.

use crate::content::Content;
use crate::errors::Result;
use crate::parsed::{Parsed, invalid};
use std::collections::BTreeSet;

pub(crate) const VALIDATE_FIELDS: &str = "validateFields";
const PROPERTY: &str = "confluent:reserved";
const VIOLATIONS_MAX: usize = 100;

/// Returns a message for each violation by the `new` version, whose schema is `parsed`.
pub(crate) fn violations(new: &Content, parsed: &Parsed, previous: Option<&Content>) -> Vec<String> {
    let reserved = reserved_by(new);
    let reserved_before = previous.map(reserved_by).unwrap_or_default();
    let removed = reserved_before.difference(&reserved).map(|name| {
        format!("RESERVED_FIELD_REMOVED: the new schema has the reserved field {name} removed from {PROPERTY}")
    });
    let used = parsed.top_level_fields().into_iter().filter(|name| reserved.contains(*name)).map(|name| {
        format!("FIELD_CONFLICTS_WITH_RESERVED_FIELD: the new schema conflicts with the reserved field {name}")
    });
    removed.chain(used).take(VIOLATIONS_MAX).collect()
}

/// Rejects a top-level name with the prefix `$$`, which Confluent reserves. Only JSON Schema can have one.
pub(crate) fn check_names(parsed: &Parsed) -> Result<()> {
    match parsed.top_level_fields().into_iter().find(|name| name.starts_with("$$")) {
        Some(name) => Err(invalid(format!("the property {name:?} starts with $$, which {VALIDATE_FIELDS} forbids"))),
        None => Ok(()),
    }
}

fn reserved_by(content: &Content) -> BTreeSet<String> {
    let list = content.property(PROPERTY).unwrap_or_default();
    let names = list.as_str().unwrap_or_default().split(',').map(str::trim);
    names.filter(|name| !name.is_empty()).map(str::to_owned).collect()
}
