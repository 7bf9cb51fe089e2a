//! Compatibility checks: which versions a new schema is compared with, in which direction, and the error messages.

use crate::configured_metadata::ConfiguredMetadata;
use crate::errors::{Code, Result};
use crate::legacy;
use crate::parsed::Parsed;
use crate::records::Stored;
use crate::register::{SchemaRequest, SubmittedSchema};
use crate::request::{Request, Version};
use crate::reserved_fields::{self, VALIDATE_FIELDS};
use crate::settings::CompatibilityLevel;
use crate::state::State;
use ottla_schema::{Difference, Work};
use serde_json::{Value, json};

/// Bounds the sum of the [`Work`] for all versions, and so how long other requests wait.
const HISTORY_STEPS_MAX: u64 = 10 * Work::STEPS_MAX;

/// Compares the submitted schema with earlier versions, newest first, and returns the problems with the first
/// incompatible version. If `only` is set, just that version is compared.
fn incompatibilities(
    state: &State,
    subject: &str,
    submitted: &SubmittedSchema,
    level: CompatibilityLevel,
    only: Option<(i32, &Stored)>,
) -> Result<Vec<String>> {
    let settings = state.settings(Some(subject), submitted.strictness);
    // Reserved fields are checked at every level, and across compatibility groups.
    if settings.get(VALIDATE_FIELDS) == Some(&Value::Bool(true)) {
        reserved_fields::check_names(&submitted.parsed)?;
        let previous = only.or_else(|| state.versions(subject, false).next_back()).map(|(_, it)| &*it.content);
        let violations = reserved_fields::violations(&submitted.content, &submitted.parsed, previous);
        if !violations.is_empty() {
            return Ok(violations);
        }
    }
    if !level.is_backward() && !level.is_forward() {
        return Ok(Vec::new());
    }
    let text = |name| settings.get(name).and_then(Value::as_str).filter(|text| !text.is_empty());
    let is_lenient = text("compatibilityPolicy").is_some_and(|policy| policy.eq_ignore_ascii_case("LENIENT"));
    let group = text("compatibilityGroup").map(|name| (name, submitted.content.property(name)));
    let is_in_group = |it: &Stored| group.as_ref().is_none_or(|(name, own)| it.content.property(name) == *own);
    let by_level = state.versions(subject, false).rev().filter(|(_, it)| only.is_none() && is_in_group(it));
    let named = only.filter(|(_, it)| is_in_group(it));
    let mut steps = 0;
    for (version, stored) in named.into_iter().chain(by_level.take(if level.is_transitive() { usize::MAX } else { 1 }))
    {
        if steps > HISTORY_STEPS_MAX {
            return Err(Code::TooLarge.says(format!(
                "Comparing the schema with all versions of the subject {subject} takes more than {HISTORY_STEPS_MAX} \
                 steps. Delete old versions, or choose another level"
            )));
        }
        let mut work = Work::default();
        let unparsable = |why: crate::errors::Error| {
            why.code.says(format!(
                "Cannot compare the schema with version {version} of the subject {subject}. {}",
                why.message
            ))
        };
        let old = Parsed::of(&stored.content, state, &mut work).map_err(unparsable)?;
        let new = &submitted.parsed;
        let directions = [
            (level.is_backward(), new, &old, format!("the new schema as reader of version {version}")),
            (level.is_forward(), &old, new, format!("version {version} as reader of the new schema")),
        ];
        let mut found = Vec::new();
        for (_, reader, writer, direction) in directions.iter().filter(|(is_required, ..)| *is_required) {
            let describe = |Difference { rule, path, text }| format!("{rule} at {path}, with {direction}: {text}");
            let differences = reader.differences(writer, is_lenient, submitted.rules, &mut work)?;
            found.extend(differences.into_iter().map(describe));
        }
        if !found.is_empty() {
            return Ok(found);
        }
        steps += work.spent();
    }
    Ok(Vec::new())
}

pub(crate) fn require(state: &State, request: &Request, subject: &str, submitted: &SubmittedSchema) -> Result<()> {
    let level = state.settings(Some(subject), submitted.strictness).level();
    let code = if legacy::applies_to(request) { Code::Conflict } else { Code::Incompatible };
    match incompatibilities(state, subject, submitted, level, None)?.join("; ") {
        none if none.is_empty() => Ok(()),
        details => Err(code.says(format!(
            "Schema being registered is incompatible with an earlier schema for subject \"{subject}\" ({}): {details}",
            level.name()
        ))),
    }
}

/// Handles `POST /compatibility/…`.
pub(crate) fn check(state: &State, request: &Request, subject: &str, version: Option<Version>) -> Result<Value> {
    let only = match version {
        None => None,
        Some(Version::Latest) => state.versions(subject, false).next_back(),
        Some(version) => Some(state.find(subject, version, false)?),
    };
    let mut submitted = SchemaRequest::of(state, request, subject, false)?.parse(state)?;
    submitted.check_text(state, subject)?;
    submitted.inherit(state, subject);
    let settings = state.settings(Some(subject), submitted.strictness);
    if let Some(configured) = ConfiguredMetadata::of(&settings) {
        submitted.content.metadata = Some(configured.apply(submitted.content.metadata.as_deref())?);
    }
    let messages = incompatibilities(state, subject, &submitted, settings.level(), only)?;
    let mut response = json!({ "is_compatible": messages.is_empty() });
    if request.parameters.verbose {
        response["messages"] = messages.into();
    }
    Ok(response)
}
