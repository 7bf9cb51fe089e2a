//! Soft and permanent deletion. A soft one hides versions and leaves their ids in force; a permanent one needs it first.

use crate::call::Reply;
use crate::errors::{Code, Result, no_subject};
use crate::machine::Decision;
use crate::names::{self, DEFAULT, GLOBAL};
use crate::records::{Record, Stored};
use crate::request::Version;
use crate::state::{Place, State};
use serde_json::json;
use std::collections::BTreeSet;

pub fn delete_subject(state: &State, subject: &str, is_permanent: bool) -> Result<Decision> {
    state.versions(subject, true).next().ok_or_else(|| no_subject(subject))?;
    state.check_writable(Some(subject))?;
    match (is_permanent, state.versions(subject, false).next().is_some()) {
        (false, false) => {
            return Err(Code::SubjectSoftDeleted
                .says(format!("Subject '{subject}' is soft-deleted already; permanent=true deletes it for good")));
        }
        (true, true) => {
            return Err(Code::SubjectNotSoftDeleted
                .says(format!("Subject '{subject}' has to be deleted without permanent=true first")));
        }
        _ => {}
    }
    let versions: Vec<i32> = state.versions(subject, is_permanent).map(|(version, _)| version).collect();
    // The newest goes first, because it may refer to an older one.
    let places: Vec<Place> = versions.iter().rev().map(|version| (subject.into(), *version)).collect();
    places.iter().try_for_each(|place| check_unreferenced(state, place, is_permanent, Some(subject)))?;
    let records = if is_permanent {
        tombstones(state, &places).into_iter().chain(without_settings(state, subject)).collect()
    } else {
        // Of all its versions: this record takes the place of an earlier one, which may have reached further.
        let version = state.versions(subject, true).next_back().map_or(0, |(highest, _)| highest);
        vec![Record::DeleteSubject { subject: subject.to_owned(), version }]
    };
    Ok(Decision { records, reply: json!(versions).into() })
}

pub fn delete_version(state: &State, subject: &str, version: Version, is_permanent: bool) -> Result<Decision> {
    let (version, stored) = state.find(subject, version, is_permanent || version != Version::Latest)?;
    state.check_writable(Some(subject))?;
    let name = format!("Version {version} of the subject '{subject}'");
    match (is_permanent, stored.is_deleted) {
        (false, true) => {
            return Err(Code::VersionSoftDeleted
                .says(format!("{name} is soft-deleted already; permanent=true deletes it for good")));
        }
        (true, false) => {
            return Err(
                Code::VersionNotSoftDeleted.says(format!("{name} has to be deleted without permanent=true first"))
            );
        }
        _ => {}
    }
    let place = (subject.into(), version);
    check_unreferenced(state, &place, is_permanent, None)?;
    let records = if is_permanent {
        let is_last = state.versions(subject, true).nth(1).is_none();
        tombstones(state, &[place]).into_iter().chain(without_settings(state, subject).filter(|_| is_last)).collect()
    } else {
        let stored = Some(Stored { is_deleted: true, ..stored.clone() });
        vec![Record::Schema { subject: subject.to_owned(), version, stored }]
    };
    Ok(Decision { records, reply: json!(version).into() })
}

/// The context keeps its configuration and its mode, as in Confluent, and its highest id.
pub fn delete_context(state: &State, context: String) -> Result<Decision> {
    if [DEFAULT, GLOBAL].contains(&context.as_str()) {
        return Err(Code::NotPermitted.says(format!("The context {} cannot be deleted", names::shown(&context))));
    }
    if let Some(((subject, _), _)) = state.in_scope(&context).next() {
        return Err(Code::ContextNotEmpty.says(format!(
            "The context {} is not empty: delete its subjects permanently first, such as {subject}",
            names::shown(&context)
        )));
    }
    let records = state.context(&context).is_recorded.then_some(Record::Context { context, exists: false });
    Ok(Decision { records: records.into_iter().collect(), reply: Reply { status: 204, body: "".into() } })
}

/// A soft-deleted version still has to be read by its id, so it keeps what it refers to from a permanent deletion.
/// References from the subject `going` do not count, because it is deleted too.
fn check_unreferenced(state: &State, place: &Place, is_permanent: bool, going: Option<&str>) -> Result<()> {
    let mut staying = state.referrers(place.clone()).filter(|((subject, _), _)| going != Some(&**subject));
    match staying.find(|(_, it)| is_permanent || !it.is_deleted) {
        None => Ok(()),
        Some(((subject, version), _)) => Err(Code::Referenced.says(format!(
            "Version {} of the subject '{}' is referred to by version {version} of the subject '{subject}'",
            place.1, place.0
        ))),
    }
}

/// The highest ids come first: they must not be lost, wherever the records are divided into batches.
pub fn tombstones(state: &State, places: &[Place]) -> Vec<Record> {
    let contexts = BTreeSet::from_iter(places.iter().map(|(subject, _)| names::context_of(subject)));
    let kept = contexts.into_iter().filter_map(|name| {
        let context = state.context(name);
        let id = context.highest_id;
        (context.kept_id < id).then(|| Record::HighestId { context: name.to_owned(), id })
    });
    let tombstone =
        |(subject, version): &Place| Record::Schema { subject: subject.to_string(), version: *version, stored: None };
    kept.chain(places.iter().map(tombstone)).collect()
}

/// A subject whose last version is deleted permanently loses its configuration and its mode.
fn without_settings(state: &State, subject: &str) -> impl Iterator<Item = Record> + use<> {
    let subject = Some(subject.to_owned());
    let config =
        state.configs.contains_key(&subject).then(|| Record::Config { subject: subject.clone(), settings: None });
    let mode = state.modes.contains_key(&subject).then_some(Record::Mode { subject, mode: None });
    config.into_iter().chain(mode)
}
