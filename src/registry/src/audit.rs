//! Describes the registry's changes for the audit log ([`ottla_metadata::audit`]), from the records and the state
//! before them. A schema is named by its id, because its text may be megabytes long.

use crate::names;
use crate::records::Record;
use crate::state::State;
use ottla_metadata::audit::{Entry, OrUnset, Quoted, Requester};
use serde_json::{Map, Value};
use std::collections::BTreeSet;

pub(crate) fn describe(requester: Option<&Requester>, before: &State, records: &[Record]) -> Entry {
    let mut entry = Entry::new(requester);
    records.iter().for_each(|record| add(&mut entry, before, record));
    entry
}

/// The match has no catch-all arm, so that a new type of record cannot be forgotten.
fn add(entry: &mut Entry, before: &State, record: &Record) {
    match record {
        Record::Schema { subject, version, stored } => {
            let Some(id) = stored.as_ref().or(before.at(subject, *version)).map(|it| it.id) else { return };
            let verb = match stored {
                None => "permanently deleted",
                Some(stored) if stored.is_deleted => "soft-deleted",
                Some(_) => "registered",
            };
            entry.add(format_args!("{verb} version {version} of subject {} with schema id {id}", Quoted(subject)));
        }
        Record::DeleteSubject { subject, version: Some(version) } => {
            entry.add(format_args!("soft-deleted subject {} up to version {version}", Quoted(subject)));
        }
        Record::Config { subject, settings } => {
            let both = [before.configs.get(subject), settings.as_ref()];
            for key in BTreeSet::from_iter(both.into_iter().flatten().flat_map(Map::keys)) {
                let [old, new] = both.map(|settings| settings?.get(key));
                if old != new {
                    let [old, new] = [old, new].map(|value| OrUnset(value.map(shown)));
                    entry.add(format_args!(
                        "changed {} of {} from {old} to {new}",
                        Quoted(key),
                        scope(subject.as_deref())
                    ));
                }
            }
        }
        Record::Mode { subject, mode } => {
            let old = before.modes.get(subject);
            if old != mode.as_ref() {
                let [old, new] = [old, mode.as_ref()].map(|mode| OrUnset(mode.map(|mode| Quoted(mode))));
                entry.add(format_args!("changed the mode of {} from {old} to {new}", scope(subject.as_deref())));
            }
        }
        Record::Context { context, exists } => {
            let verb = if *exists { "created" } else { "deleted" };
            entry.add(format_args!("{verb} schema context {}", Quoted(names::shown(context))));
        }
        // These are bookkeeping, or Ottla never writes them.
        Record::HighestId { .. }
        | Record::DeleteSubject { version: None, .. }
        | Record::Respelled { .. }
        | Record::ClearSubject { .. }
        | Record::Foreign
        | Record::Unreadable { .. } => {}
    }
}

fn scope(subject: Option<&str>) -> String {
    subject.map_or_else(|| "the schema registry".to_owned(), |subject| format!("subject {}", Quoted(subject)))
}

/// Hides metadata and rules, whose parameters may hold credentials.
fn shown(value: &Value) -> String {
    match value {
        Value::String(text) => Quoted(text).to_string(),
        Value::Array(_) | Value::Object(_) => "[hidden]".to_owned(),
        plain => plain.to_string(),
    }
}
