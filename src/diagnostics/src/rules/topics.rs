//! `topic-nobody-writes` and `topic-nobody-reads`: a mistyped name leaves a producer and its consumer on different
//! topics.

use super::merge::{Case, ClientIds, stem};
use super::words::capitalized;
use crate::diagnosis::{Diagnosis, Id, Subject};
use crate::observations::{Observations, TopicUse};
use std::collections::BTreeMap;

/// The most topics whose names are compared with all others.
const SUSPECTS_MAX: usize = 100;
/// The minimum length of topic names that are compared. Shorter names are often similar by chance.
const NAME_BYTES_MIN: usize = 4;

#[derive(Default)]
struct Topic {
    used: TopicUse,
    /// Whether the topic has records, or `None` if it does not exist.
    has_records: Option<bool>,
}

impl Topic {
    fn is_unread(&self) -> bool {
        self.has_records == Some(true) && self.used.read_by.is_none()
    }

    fn is_missing(&self) -> bool {
        self.has_records.is_none() && self.used.missed_by.is_some()
    }

    /// Whether the name may be a typo: the topic was requested but is missing, or was auto-created and is only read or
    /// only written.
    fn is_suspect(&self) -> bool {
        let is_one_sided = self.is_unread() || self.has_records == Some(false) && self.used.read_by.is_some();
        self.is_missing() || self.used.created_by.is_some() && is_one_sided
    }
}

pub(super) fn mistyped(nodes: &[Observations], ids: ClientIds) -> Vec<Case> {
    if nodes.iter().any(|node| node.topics.is_partial || node.logs.is_partial) {
        return Vec::new();
    }
    let topics = merged(nodes);
    let mut suspects = Vec::from_iter(topics.iter().filter(|(_, topic)| topic.is_suspect()));
    suspects.sort_by_key(|(_, topic)| std::cmp::Reverse(topic.used.time_ms));
    let diagnose = |(name, topic): (&&str, &Topic)| {
        let mut similar = topics.iter().filter(|(other, it)| it.has_records.is_some() && is_typo(name, other));
        similar.find_map(|(other, it)| explain((name, topic), (other, it), ids))
    };
    suspects.into_iter().take(SUSPECTS_MAX).filter_map(diagnose).collect()
}

fn merged(nodes: &[Observations]) -> BTreeMap<&str, Topic> {
    let mut topics = BTreeMap::<&str, Topic>::new();
    for (name, has_records) in nodes.iter().flat_map(|node| node.logs.iter()) {
        *topics.entry(name).or_default().has_records.get_or_insert_default() |= has_records;
    }
    for (name, new) in nodes.iter().flat_map(|node| node.topics.iter()) {
        let used = &mut topics.entry(name).or_default().used;
        let TopicUse { missed_by, created_by, read_by, written_by, time_ms } = new.clone();
        *used = TopicUse {
            missed_by: missed_by.or(used.missed_by.take()),
            created_by: created_by.or(used.created_by.take()),
            read_by: read_by.or(used.read_by.take()),
            written_by: written_by.or(used.written_by.take()),
            time_ms: time_ms.max(used.time_ms),
        };
    }
    topics
}

fn explain((name, suspect): (&str, &Topic), (other, similar): (&str, &Topic), ids: ClientIds) -> Option<Case> {
    let used = &suspect.used;
    let is_starved = similar.has_records == Some(false) && similar.used.read_by.is_some();
    let (client, action, remark) = match suspect.has_records {
        None => (used.missed_by.as_ref()?, "asked for", "does not exist"),
        Some(false) => (used.read_by.as_ref()?, "reads", "was created automatically and has no records"),
        Some(true) => (used.written_by.as_ref()?, "writes to", "was created automatically and which nobody reads"),
    };
    let fact = format!("{} {action} topic {name:?}, which {remark}", capitalized(ids.name(client)));
    let is_unwritten = similar.used.created_by.is_none() && similar.used.written_by.is_none();
    let (id, state) = match suspect.has_records {
        None | Some(false) if similar.is_unread() => (Id::TopicNobodyWrites, "has records that nobody reads"),
        None if is_starved => (Id::TopicNobodyWrites, "is read, and has no records"),
        Some(true) if is_unwritten => (Id::TopicNobodyReads, "exists, and nobody writes to it"),
        _ => return None,
    };
    let prevention = match suspect.has_records {
        Some(_) => " With auto.create.topics.enable=false on the broker, a mistyped name is an error.",
        None => "",
    };
    let diagnosis = Diagnosis {
        id,
        subject: Subject::default().topic(name).topic(other),
        count: 1,
        time_ms: used.time_ms.max(similar.used.time_ms),
        evidence: format!("{fact}. Topic {other:?} {state}."),
        advice: format!("One of the two names is probably mistyped.{prevention}"),
    };
    // Each mistyped name is a mistake of its own.
    Some(Case::new(ids.id(client), diagnosis).with_cause(stem(name)))
}

/// Whether two names differ only in case and separators, or in one letter. Names that are numbered or lettered differ on purpose.
fn is_typo(a: &str, b: &str) -> bool {
    let is_separator = |letter: char| matches!(letter, '-' | '_' | '.');
    if a == b || a.len().min(b.len()) < NAME_BYTES_MIN || a.len().abs_diff(b.len()) > 3 {
        return false;
    }
    let letters = |name: &'_ str| name.to_ascii_lowercase().replace(is_separator, "");
    if a.bytes().filter(u8::is_ascii_digit).ne(b.bytes().filter(u8::is_ascii_digit)) {
        return false;
    }
    // One edit leaves at most two letters between the common start and the common end.
    let start = a.bytes().zip(b.bytes()).take_while(|(a, b)| a == b).count();
    let (rest_a, rest_b) = (&a.as_bytes()[start..], &b.as_bytes()[start..]);
    let end = rest_a.iter().rev().zip(rest_b.iter().rev()).take_while(|(a, b)| a == b).count();
    let (middle_a, middle_b) = (&rest_a[..rest_a.len() - end], &rest_b[..rest_b.len() - end]);
    let is_label = |name: &str, middle: &[u8]| {
        let is_edge =
            |at: Option<usize>| at.and_then(|at| name.as_bytes().get(at)).is_none_or(|it| !it.is_ascii_alphabetic());
        let starts_word = is_edge(start.checked_sub(1)) || middle.first().is_some_and(u8::is_ascii_uppercase);
        middle.len() == 1 && middle[0].is_ascii_alphabetic() && starts_word && is_edge(Some(start + 1))
    };
    let is_one_edit = match (middle_a, middle_b) {
        ([] | [_], [] | [_]) => !is_label(a, middle_a) && !is_label(b, middle_b),
        ([x, y], [v, w]) => (x, y) == (w, v),
        _ => false,
    };
    is_one_edit || letters(a) == letters(b)
}

#[cfg(test)]
mod tests {
    use super::is_typo;

    #[test]
    fn names_that_differ_on_purpose_are_no_typos() {
        let typos = [
            ("order", "orders"),
            ("ordres", "orders"),
            ("orders", "ordars"),
            ("Orders", "orders"),
            ("user-events", "user_events"),
            ("userEvents", "user.events"),
            ("payments.v1", "payment.v1"),
        ];
        let others = [
            ("orders", "orders"),
            ("orders-1", "orders-2"),
            ("test", "test1"),
            ("topic-a", "topic-b"),
            ("topicA", "topicB"),
            ("topic", "topicB"),
            ("a-in", "b-in"),
            ("foo", "for"),
            ("input", "output"),
            ("orders", "orders-dlq"),
        ];
        for (pairs, wanted) in [(&typos[..], true), (&others[..], false)] {
            for (a, b) in pairs {
                assert_eq!([is_typo(a, b), is_typo(b, a)], [wanted; 2], "{a} {b}");
            }
        }
    }
}
