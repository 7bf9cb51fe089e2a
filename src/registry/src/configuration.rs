//! The routes `/config` and `/mode`, for a subject or a context.

use crate::configured_metadata::{DEFAULT_METADATA, OVERRIDE_METADATA};
use crate::contract::METADATA;
use crate::deletion::tombstones;
use crate::errors::{Code, Error, Result};
use crate::machine::Decision;
use crate::names::{self, DEFAULT, GLOBAL};
use crate::records::Record;
use crate::request::Request;
use crate::reserved_fields::VALIDATE_FIELDS;
use crate::settings::{CompatibilityLevel, IMPORT, LEVEL, MODES};
use crate::state::State;
use ottla_config::strict::Strictness;
use serde_json::{Value, json};

const SETTINGS: &str = "compatibility, normalize, alias, compatibilityGroup, compatibilityPolicy, defaultMetadata, \
                        overrideMetadata and validateFields";
const GROUP_BYTES_MAX: usize = 1000;
const METADATA_BYTES_MAX: usize = 64 << 10;

fn no_level(subject: &str) -> Error {
    Code::NoLevel.says(format!("Subject '{subject}' does not have subject-level compatibility configured"))
}

fn no_mode(subject: &str) -> Error {
    Code::NoMode.says(format!("Subject '{subject}' does not have subject-level mode configured"))
}

/// Returns the settings of a subject or a context. They always include the compatibility level that is applied.
pub(crate) fn config(
    state: &State,
    subject: &Option<String>,
    defaults_to_global: bool,
    strictness: Strictness,
) -> Result<Value> {
    let applied = state.settings(subject.as_deref(), strictness);
    let mut settings = match subject.as_ref().filter(|name| !defaults_to_global && *name != GLOBAL) {
        Some(name) => state.configs.get(subject).cloned().ok_or_else(|| no_level(name))?,
        None => applied.merged(),
    };
    settings.shift_insert(0, LEVEL.to_owned(), applied.level().name().into());
    Ok(settings.into())
}

/// Merges the request's settings into the stored ones.
pub(crate) fn set_config(state: &State, request: &Request, subject: Option<String>) -> Result<Decision> {
    let mut requested = request.body()?;
    // Confluent's server uses this name only in responses, and silently ignores it in a request.
    if requested.shift_remove(LEVEL).is_some() && requested.is_empty() {
        return Ok(Decision::response(json!({})));
    }
    let mut settings = state.configs.get(&subject).cloned().unwrap_or_default();
    let (context, own_name) = names::split(subject.as_deref().unwrap_or(DEFAULT));
    for (name, value) in &mut requested {
        let shown = value.to_string();
        let invalid = |allowed: &str| Code::InvalidLevel.says(format!("{name} is {shown}: {allowed}"));
        match (name.as_str(), &*value) {
            ("compatibility", level) => {
                let level = CompatibilityLevel::parse(level.as_str().unwrap_or_default());
                *value = level.map_err(|allowed| invalid(&allowed))?.name().into();
                settings.insert(LEVEL.to_owned(), value.clone());
                continue;
            }
            // An empty alias removes the alias.
            ("alias", Value::String(alias)) if !own_name.is_empty() && alias.is_empty() => {}
            ("alias", Value::String(alias)) if !own_name.is_empty() => *value = names::target(context, alias)?.into(),
            ("normalize" | VALIDATE_FIELDS, Value::Bool(_)) => {}
            ("compatibilityGroup", Value::String(group)) if group.len() <= GROUP_BYTES_MAX => {}
            ("compatibilityPolicy", Value::String(policy))
                if ["STRICT", "LENIENT"].contains(&&*policy.to_uppercase()) => {}
            ("alias", _) => {
                return Err(invalid("it must be a subject's name, in the configuration of another subject"));
            }
            ("normalize" | VALIDATE_FIELDS, _) => return Err(invalid("it must be true or false")),
            ("compatibilityGroup", _) => return Err(invalid("it must be the name of a property of the metadata")),
            ("compatibilityPolicy", _) => return Err(invalid("it must be STRICT or LENIENT")),
            // Clients send every setting that they know, even if it is off.
            (_, Value::Bool(false)) => continue,
            (DEFAULT_METADATA | OVERRIDE_METADATA, _) if shown.len() > METADATA_BYTES_MAX => {
                let bytes = shown.len();
                return Err(Code::TooLarge.says(format!("{name} has {bytes} bytes: the limit is {METADATA_BYTES_MAX}")));
            }
            (DEFAULT_METADATA | OVERRIDE_METADATA, _) => *value = METADATA.canonical(name, &shown)?,
            _ => return Err(invalid(&format!("that setting is not supported; the supported settings are {SETTINGS}"))),
        }
        settings.insert(name.clone(), value.clone());
    }
    if settings.is_empty() {
        return Err(Code::InvalidLevel.says(format!("The body has no setting; the supported settings are {SETTINGS}")));
    }
    state.check_writable(subject.as_deref())?;
    let is_new = state.configs.get(&subject) != Some(&settings);
    let records = is_new.then_some(Record::Config { subject, settings: Some(settings) });
    Ok(Decision { records: records.into_iter().collect(), reply: Value::Object(requested).into() })
}

/// Deletes the configuration of a subject or context, and responds with its previous value.
pub(crate) fn delete_config(state: &State, subject: Option<String>, strictness: Strictness) -> Result<Decision> {
    let before = config(state, &subject, false, strictness).map_err(|it| Code::SubjectNotFound.says(it.message))?;
    state.check_writable(subject.as_deref())?;
    let records = state.configs.contains_key(&subject).then_some(Record::Config { subject, settings: None });
    Ok(Decision { records: records.into_iter().collect(), reply: before.into() })
}

pub(crate) fn mode(state: &State, subject: &Option<String>, defaults_to_global: bool) -> Result<Value> {
    match subject.as_ref().filter(|name| !defaults_to_global && *name != GLOBAL) {
        Some(name) => Ok(json!({ "mode": state.modes.get(subject).ok_or_else(|| no_mode(name))? })),
        None => Ok(json!({ "mode": state.mode(subject.as_deref()) })),
    }
}

pub(crate) fn set_mode(state: &State, request: &Request, subject: Option<String>) -> Result<Decision> {
    let requested = request.body()?.get("mode").cloned().unwrap_or_default();
    let mode = MODES.into_iter().find(|mode| requested.as_str().is_some_and(|name| name.eq_ignore_ascii_case(mode)));
    let mode = mode.ok_or_else(|| {
        Code::InvalidMode.says(format!("mode is {requested}, but must be one of {}", MODES.join(", ")))
    })?;
    let mut records = Vec::new();
    if mode == IMPORT && state.mode(subject.as_deref()) != IMPORT && !request.parameters.force {
        let scope = subject.as_deref().unwrap_or(DEFAULT);
        let all = || state.in_scope(scope);
        if let Some(((name, _), _)) = all().find(|(_, stored)| !stored.is_deleted) {
            return Err(Code::NotPermitted
                .says(format!("Cannot import while there are schemas, as in the subject {name}, unless force=true")));
        }
        // Soft-deleted versions would collide with the imported ids and versions.
        let is_free = |place: &_| state.referrers(Clone::clone(place)).all(|((name, _), _)| names::covers(scope, name));
        records = tombstones(state, &Vec::from_iter(all().map(|(place, _)| place).filter(is_free)));
    }
    if state.modes.get(&subject).is_none_or(|before| before != mode) {
        records.push(Record::Mode { subject, mode: Some(mode.to_owned()) });
    }
    Ok(Decision { records, reply: json!({ "mode": mode }).into() })
}

/// Deletes the mode of a subject or context. With `recursive`, the subjects of a context lose their modes too.
pub(crate) fn delete_mode(state: &State, request: &Request, subject: Option<String>) -> Result<Decision> {
    let before = mode(state, &subject, false).map_err(|it| Code::SubjectNotFound.says(it.message))?;
    let scope = subject.as_deref().unwrap_or(DEFAULT);
    let is_covered = |own: &Option<String>| names::covers(scope, own.as_deref().unwrap_or(DEFAULT));
    let deleted = state.modes.keys().filter(|own| **own == subject || request.parameters.recursive && is_covered(own));
    let records = deleted.map(|own| Record::Mode { subject: own.clone(), mode: None });
    Ok(Decision { records: records.collect(), reply: before.into() })
}
