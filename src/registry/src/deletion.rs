//! Deletion. A soft deletion hides versions and keeps their ids readable. A permanent deletion must follow a soft one.
//!
//! Only a permanent deletion removes a subject's configuration and mode. `latest` and `-1` never name a soft-deleted
//! version, so a version is deleted permanently by its number.

use crate::call::Reply;
use crate::errors::{Code, Result, no_subject};
use crate::machine::Decision;
use crate::names::{self, DEFAULT, GLOBAL};
use crate::records::{Key, Record, Stored};
use crate::request::Version;
use crate::state::{State, SubjectVersion};
use serde_json::json;
use std::collections::BTreeSet;

const ALREADY_SOFT_DELETED: &str = "is already soft-deleted; permanent=true deletes it permanently";
const NOT_SOFT_DELETED: &str = "has to be deleted without permanent=true first";

pub(crate) fn delete_subject(state: &State, subject: &str, is_permanent: bool) -> Result<Decision> {
    state.versions(subject, true).next().ok_or_else(|| no_subject(subject))?;
    state.check_writable(Some(subject))?;
    let rejected = |code: Code, why: &str| Err(code.says(format!("Subject '{subject}' {why}")));
    match (is_permanent, state.versions(subject, false).next().is_some()) {
        (false, false) => return rejected(Code::SubjectSoftDeleted, ALREADY_SOFT_DELETED),
        (true, true) => return rejected(Code::SubjectNotSoftDeleted, NOT_SOFT_DELETED),
        _ => {}
    }
    let versions: Vec<i32> = state.versions(subject, is_permanent).map(|(version, _)| version).collect();
    // The newest goes first, because it may refer to an older one.
    let places: Vec<SubjectVersion> = versions.iter().rev().map(|version| (subject.into(), *version)).collect();
    places.iter().try_for_each(|place| check_unreferenced(state, place, is_permanent, Some(subject)))?;
    let records = if is_permanent {
        tombstones(state, &places).into_iter().chain(setting_tombstones(state, subject)).collect()
    } else {
        // Count soft-deleted versions too: compaction lets this record replace an earlier one, which covered them.
        let version = state.versions(subject, true).next_back().map_or(0, |(highest, _)| highest);
        vec![Record::DeleteSubject { subject: subject.to_owned(), version: Some(version) }]
    };
    Ok(Decision { records, reply: json!(versions).into() })
}

pub(crate) fn delete_version(state: &State, subject: &str, version: Version, is_permanent: bool) -> Result<Decision> {
    let (version, stored) = state.find(subject, version, true)?;
    state.check_writable(Some(subject))?;
    let rejected =
        |code: Code, why: &str| Err(code.says(format!("Version {version} of the subject '{subject}' {why}")));
    match (is_permanent, stored.is_deleted) {
        (false, true) => return rejected(Code::VersionSoftDeleted, ALREADY_SOFT_DELETED),
        (true, false) => return rejected(Code::VersionNotSoftDeleted, NOT_SOFT_DELETED),
        _ => {}
    }
    let place = (subject.into(), version);
    check_unreferenced(state, &place, is_permanent, None)?;
    let records = if is_permanent {
        let is_last = state.versions(subject, true).nth(1).is_none();
        tombstones(state, &[place]).into_iter().chain(setting_tombstones(state, subject).filter(|_| is_last)).collect()
    } else {
        let stored = Some(Stored { is_deleted: true, ..stored.clone() });
        vec![Record::Schema { subject: subject.to_owned(), version, stored }]
    };
    Ok(Decision { records, reply: json!(version).into() })
}

/// Deletes an empty context. Its configuration and mode are kept, as in Confluent, and so is its highest id.
pub(crate) fn delete_context(state: &State, context: String) -> Result<Decision> {
    if [DEFAULT, GLOBAL].contains(&context.as_str()) {
        return Err(Code::NotPermitted.says(format!("The context {} cannot be deleted", names::shown(&context))));
    }
    if let Some(((subject, _), _)) = state.in_scope(&context).next() {
        return Err(Code::ContextNotEmpty.says(format!(
            "The context {} is not empty: delete its subjects permanently first, such as {subject}",
            names::shown(&context)
        )));
    }
    let records = state.context(&context).has_record.then_some(Record::Context { context, exists: false });
    Ok(Decision { records: records.into_iter().collect(), reply: Reply { status: 204, body: "".into() } })
}

/// Rejects the deletion of a referenced version. A soft-deleted referrer can still be read by id, so it prevents a
/// permanent deletion. References from `deleted_subject` do not count.
fn check_unreferenced(
    state: &State,
    place: &SubjectVersion,
    is_permanent: bool,
    deleted_subject: Option<&str>,
) -> Result<()> {
    let mut staying = state.referrers(place.clone()).filter(|((subject, _), _)| deleted_subject != Some(&**subject));
    match staying.find(|(_, it)| is_permanent || !it.is_deleted) {
        None => Ok(()),
        Some(((subject, version), _)) => Err(Code::Referenced.says(format!(
            "Version {} of the subject '{}' is referred to by version {version} of the subject '{subject}'",
            place.1, place.0
        ))),
    }
}

/// Returns the records of a permanent deletion. The highest ids come first, so that no split of the batch loses them.
pub(crate) fn tombstones(state: &State, places: &[SubjectVersion]) -> Vec<Record> {
    let kept = highest_ids(state, places.iter().map(|(subject, _)| names::context_of(subject)));
    kept.chain(places.iter().map(|(subject, version)| Key::Schema(subject.to_string(), *version).tombstone())).collect()
}

/// Returns the records that keep the ids of these contexts assigned, for use before their versions are removed.
pub(crate) fn highest_ids<'a>(state: &State, contexts: impl Iterator<Item = &'a str>) -> impl Iterator<Item = Record> {
    BTreeSet::from_iter(contexts).into_iter().filter_map(|name| {
        let context = state.context(name);
        let id = context.highest_id;
        (context.highest_id_at_deletion < id).then(|| Record::HighestId { context: name.to_owned(), id })
    })
}

/// Returns the tombstones for a subject's configuration and mode, which are deleted with its last version. So is a
/// soft deletion in another spelling.
fn setting_tombstones(state: &State, subject: &str) -> impl Iterator<Item = Record> + use<> {
    let soft_deletion = Some(Key::DeleteSubject(subject.to_owned())).filter(|key| state.spellings.has(key));
    let subject = Some(subject.to_owned());
    let config =
        state.configs.contains_key(&subject).then(|| Record::Config { subject: subject.clone(), settings: None });
    let mode = state.modes.contains_key(&subject).then_some(Record::Mode { subject, mode: None });
    config.into_iter().chain(mode).chain(soft_deletion.as_ref().map(Key::tombstone))
}
