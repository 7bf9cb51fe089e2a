//! Warns of metadata that Confluent's registry has encrypted in `_schemas`.
//!
//! With an encoder secret, Confluent encrypts the values of the `sensitive` properties and adds the property `__enc__`.
//! Ottla does not have the key, so it serves both as they are stored.

use crate::TOPIC;
use crate::names::ANY;
use crate::records::{Record, Stored};
use crate::state::State;

const MARK: &str = "__enc__";
/// The most subjects that one warning names.
const NAMED_MAX: usize = 20;

/// Warns of the subjects that have been loaded.
pub(crate) fn warn_of_all(state: &State) {
    warn(&subjects(state));
}

/// Warns of a record that is about to be replayed, unless its subject has had a warning.
pub(crate) fn warn_of_record(state: &State, record: &Record) {
    warn(new_subject(state, record).as_slice());
}

fn subjects(state: &State) -> Vec<&str> {
    state.subjects(ANY).filter(|(_, all)| all.values().any(is_affected)).map(|(name, _)| &**name).collect()
}

fn new_subject<'a>(state: &State, record: &'a Record) -> Option<&'a str> {
    let Record::Schema { subject, stored: Some(stored), .. } = record else { return None };
    (is_affected(stored) && !state.versions(subject, false).rev().any(|(_, it)| is_affected(it))).then_some(subject)
}

/// Whether a version is encrypted and not deleted.
fn is_affected(Stored { content, is_deleted, .. }: &Stored) -> bool {
    // The search in the text avoids parsing the metadata of every version.
    !is_deleted && content.metadata.as_ref().is_some_and(|json| json.contains(MARK)) && content.property(MARK).is_some()
}

fn warn(subjects: &[&str]) {
    if let Some(warning) = warning(subjects) {
        tracing::warn!("{warning}");
    }
}

fn warning(subjects: &[&str]) -> Option<String> {
    let (named, more) = match subjects.split_at(subjects.len().min(NAMED_MAX)) {
        ([], _) => return None,
        (named, []) => (named, String::new()),
        (named, others) => (named, format!(" and {} more", others.len())),
    };
    Some(format!(
        "Cannot decrypt the sensitive metadata that Confluent's registry has encrypted in {TOPIC}, in the subjects \
         {named:?}{more}. The schemas are readable, but clients get ciphertext as the values of these properties, and \
         new versions inherit it. Register each subject's metadata again, with plain values and without {MARK}."
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::content::Content;
    use serde_json::json;
    use std::sync::Arc;

    fn version(subject: &str, version: i32, property: (&str, &str), is_deleted: bool) -> Record {
        let metadata = Some(json!({ "properties": { property.0: property.1 } }).to_string());
        let stored = Stored {
            id: version,
            content: Arc::new(Content { metadata, ..Content::default() }),
            is_deleted,
            is_exact: false,
        };
        Record::Schema { subject: subject.to_owned(), version, stored: Some(stored) }
    }

    #[test]
    fn each_subject_with_a_live_encrypted_version_is_named_once() {
        let mut state = State::default();
        for (record, expected) in [
            (version("plain", 1, ("note", MARK), false), None),
            (version("deleted", 2, (MARK, "true"), true), None),
            (version("pay", 3, (MARK, "true"), false), Some("pay")),
            (version("pay", 4, (MARK, "true"), false), None),
            (version(":.team:pay", 5, (MARK, "true"), false), Some(":.team:pay")),
        ] {
            assert_eq!(new_subject(&state, &record), expected, "{record:?}");
            state.replay(record);
        }
        assert_eq!(subjects(&state), [":.team:pay", "pay"]);
    }

    #[test]
    fn the_warning_names_a_bounded_number_of_subjects() {
        assert_eq!(warning(&[]), None);
        assert!(warning(&["pay"]).unwrap().contains(r#"subjects ["pay"]. "#));
        assert!(warning(&["pay"; NAMED_MAX + 3]).unwrap().contains(r#""pay"] and 3 more. "#));
    }
}
