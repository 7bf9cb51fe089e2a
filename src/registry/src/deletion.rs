//! Soft and permanent deletion. A soft one hides versions and leaves their ids in force; a permanent one needs it first.

use crate::errors::{Code, Result, no_subject};
use crate::machine::Decision;
use crate::records::{Record, Stored};
use crate::request::Version;
use crate::state::{Place, State};
use serde_json::json;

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
    let places: Vec<Place> = versions.iter().map(|version| (subject.into(), *version)).collect();
    places.iter().try_for_each(|place| check_unreferenced(state, place, is_permanent))?;
    let records = if is_permanent {
        tombstones(state, &places)
    } else {
        // Of all its versions: this record takes the place of an earlier one, which may have reached further.
        let version = state.versions(subject, true).next_back().map_or(0, |(highest, _)| highest);
        [Record::DeleteSubject { subject: subject.to_owned(), version }]
            .into_iter()
            .chain(without_settings(state, subject))
            .collect()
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
    check_unreferenced(state, &place, is_permanent)?;
    let records = if is_permanent {
        tombstones(state, &[place])
    } else {
        let hidden = Record::Schema {
            subject: subject.to_owned(),
            version,
            stored: Some(Stored { is_deleted: true, ..stored.clone() }),
        };
        let is_last = state.versions(subject, false).nth(1).is_none();
        [hidden].into_iter().chain(without_settings(state, subject).filter(|_| is_last)).collect()
    };
    Ok(Decision { records, reply: json!(version).into() })
}

/// A soft-deleted version still has to be read by its id, so it keeps what it refers to from a permanent deletion.
fn check_unreferenced(state: &State, place: &Place, is_permanent: bool) -> Result<()> {
    match state.referrers(place.clone()).find(|(_, it)| is_permanent || !it.is_deleted) {
        None => Ok(()),
        Some(((subject, version), _)) => Err(Code::Referenced.says(format!(
            "Version {} of the subject '{}' is referred to by version {version} of the subject '{subject}'",
            place.1, place.0
        ))),
    }
}

/// The highest id comes first: it must not be lost, wherever the records are divided into batches.
pub fn tombstones(state: &State, places: &[Place]) -> Vec<Record> {
    let kept = (!places.is_empty() && state.kept_id < state.highest_id).then_some(Record::HighestId(state.highest_id));
    let tombstone =
        |(subject, version): &Place| Record::Schema { subject: subject.to_string(), version: *version, stored: None };
    kept.into_iter().chain(places.iter().map(tombstone)).collect()
}

/// A subject without live versions loses its configuration and its mode.
fn without_settings(state: &State, subject: &str) -> impl Iterator<Item = Record> + use<> {
    let subject = Some(subject.to_owned());
    let config =
        state.configs.contains_key(&subject).then(|| Record::Config { subject: subject.clone(), settings: None });
    let mode = state.modes.contains_key(&subject).then_some(Record::Mode { subject, mode: None });
    config.into_iter().chain(mode)
}
