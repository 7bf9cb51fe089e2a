//! Merges what the rules find into one diagnosis for each client and cause.
//!
//! A test suite repeats one mistake with a new topic, group and client id in each test. The newest case is the one that
//! is described in full, because it belongs to the test that has just failed.

use super::words::counted;
use crate::diagnosis::{Diagnosis, Subject};
use crate::event::Client;
use ottla_base::words::shortened;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

/// How many further names of each kind the text has. The subject has all of them.
const NAMED_MAX: usize = 3;
/// The names after the first are given only if the list stays this short.
const LIST_BYTES_MAX: usize = 60;
/// More clients with one mistake share a diagnosis. Some frameworks, such as goka, name a client after each topic.
const SEPARATE_CLIENTS_MAX: usize = 3;
const UUID_LENGTHS: [usize; 5] = [8, 4, 4, 4, 12];

/// The client ids that a reader may see. Libraries derive them from group ids, transactional ids and application ids, in
/// too many ways to recognise them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClientIds {
    All,
    /// Only those of consumers whose groups are in the subject of their diagnosis.
    OfGroups,
}

impl ClientIds {
    /// Returns the id of a client without a known group, if it may be shown.
    pub(super) fn id(self, client: &Client) -> Option<&str> {
        (self == ClientIds::All).then_some(&client.id)
    }

    /// Returns the words for a client without a known group.
    pub(super) fn name(self, client: &Client) -> String {
        self.id(client).map_or_else(|| "a client".to_owned(), |_| client.to_string())
    }
}

/// One occurrence of a mistake, typically in one topic or group.
#[derive(Debug)]
pub(super) struct Case {
    pub diagnosis: Diagnosis,
    /// `None` if it is hidden, so that not even the merging of cases depends on it.
    client_id: Option<String>,
    /// Separates the cases of one id and client that need different fixes. It is never shown.
    cause: String,
}

impl Case {
    pub(super) fn new(client_id: Option<&str>, diagnosis: Diagnosis) -> Case {
        Case { diagnosis, client_id: client_id.map(str::to_owned), cause: String::new() }
    }

    /// Creates the case of a consumer whose groups are in the subject.
    pub(crate) fn of_member(client: &Client, diagnosis: Diagnosis) -> Case {
        Case::new(Some(&client.id), diagnosis)
    }

    pub(super) fn with_cause(self, cause: impl Into<String>) -> Case {
        Case { cause: cause.into(), ..self }
    }

    fn client_stem(&self) -> String {
        let id = self.client_id.as_deref().unwrap_or_default();
        // Java derives a consumer's default client id from its group id.
        let is_derived = |group: &String| id.starts_with(&format!("consumer-{group}-"));
        stem(if self.diagnosis.subject.groups.iter().any(is_derived) { "consumer" } else { id })
    }
}

pub(super) fn merge(mut cases: Vec<Case>) -> Vec<Diagnosis> {
    cases.sort_by_key(|case| Reverse(case.diagnosis.time_ms));
    let mut clients = BTreeMap::<_, BTreeSet<String>>::new();
    for case in &cases {
        clients.entry((case.diagnosis.id, &case.cause)).or_default().insert(case.client_stem());
    }
    let mut alike = BTreeMap::<_, Vec<&Case>>::new();
    for case in &cases {
        let mistake = (case.diagnosis.id, &case.cause);
        let client = (clients[&mistake].len() <= SEPARATE_CLIENTS_MAX).then(|| case.client_stem());
        alike.entry((mistake, client)).or_default().push(case);
    }
    alike.values().filter_map(|cases| cases.split_first()).map(|(newest, older)| summarize(newest, older)).collect()
}

/// Returns a name without the counters and random numbers that libraries and tests add to make it unique.
pub(super) fn stem(name: &str) -> String {
    let mut words = Vec::from_iter(name.split(|it: char| !it.is_alphanumeric()));
    let is_uuid =
        |words: &[&str]| words.iter().zip(UUID_LENGTHS).all(|(it, len)| it.len() == len && is_hexadecimal(it));
    for end in UUID_LENGTHS.len()..=words.len() {
        let last = &mut words[end - UUID_LENGTHS.len()..end];
        if is_uuid(last) {
            last.fill("");
        }
    }
    words.into_iter().filter(|word| !is_random(word)).map(|word| word.trim_end_matches(char::is_numeric)).collect()
}

/// Whether a word is like `3fa9` or `x7k2p`, and unlike `feed`, `b2b` or `shop7`.
fn is_random(word: &str) -> bool {
    match is_hexadecimal(word) {
        true => word.len() >= 8 || word.len() >= 4 && word.contains(char::is_numeric),
        false => word.len() >= 5 && word.trim_end_matches(char::is_numeric).contains(char::is_numeric),
    }
}

fn is_hexadecimal(word: &str) -> bool {
    word.bytes().all(|it| it.is_ascii_hexdigit())
}

fn summarize(newest: &Case, older: &[&Case]) -> Diagnosis {
    let mut merged = newest.diagnosis.clone();
    if older.is_empty() {
        return merged;
    }
    merged.count = older.iter().map(|case| case.diagnosis.count).fold(merged.count, u64::saturating_add);
    let Subject { topics, groups, transactional_ids } = &mut merged.subject;
    let subjects = || older.iter().map(|case| &case.diagnosis.subject);
    let lists = [
        add_names("topic", topics, subjects().flat_map(|it| &it.topics)),
        add_names("group", groups, subjects().flat_map(|it| &it.groups)),
        add_names("transactional id", transactional_ids, subjects().flat_map(|it| &it.transactional_ids)),
        add_names(
            "client",
            &mut BTreeSet::from_iter(newest.client_id.clone()),
            older.iter().flat_map(|case| &case.client_id),
        ),
    ];
    let names = Vec::from_iter(lists.into_iter().flatten()).join("; ");
    let details = if names.is_empty() { names } else { format!(" ({names})") };
    merged.evidence += &format!(" The same happened in {}{details}.", counted(older.len(), "more case"));
    merged
}

/// Adds `names` to `known`, and returns a short list of those that were new.
fn add_names<'a>(noun: &str, known: &mut BTreeSet<String>, names: impl Iterator<Item = &'a String>) -> Option<String> {
    let new = Vec::from_iter(names.filter(|name| known.insert((*name).clone())));
    let fits = |count: &usize| new.iter().take(*count).map(|name| name.len()).sum::<usize>() <= LIST_BYTES_MAX;
    let shown = (1..=NAMED_MAX).rfind(fits).unwrap_or(1);
    let named = shortened(new.iter().map(|name| format!("{name:?}")), shown, ", ");
    (!new.is_empty()).then(|| format!("{noun}{} {named}", if new.len() == 1 { "" } else { "s" }))
}
