//! The text of the audit log: who has changed what. Whoever makes a change fills an [`Entry`], and the server's
//! `telemetry::audit` logs it once the change is committed.
//!
//! Invariants
//! - A line begins with its requester, so a long change cannot push the requester out.
//! - A client's text enters a line only through [`Quoted`], so it cannot end the line or pose as another part of it.
//! - The size of a line and of an entry is bounded.

use serde::{Deserialize, Serialize};
use std::fmt;
use std::net::IpAddr;

/// The longest text that is quoted in full. Every topic name fits.
const QUOTED_BYTES_MAX: usize = 256;
const CHANGE_BYTES_MAX: usize = 4 << 10;
/// The size of an entry after which changes are only counted. It allows 400 bytes for each of the 10,000 records of the
/// controller's largest batch.
pub const ENTRY_BYTES_MAX: usize = 4 << 20;
/// The size of a line's timestamp, level and logger.
const LAYOUT_BYTES: usize = 64;

/// The client that has asked for a change. The names of the fields are part of the protocol between releases.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Requester {
    /// As in `User:alice`.
    pub principal: String,
    pub address: IpAddr,
    /// Empty if the client has none.
    pub client_id: String,
}

impl fmt::Display for Requester {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} at {}", Quoted(&self.principal), self.address)?;
        if self.client_id.is_empty() { Ok(()) } else { write!(f, " with client id {}", Quoted(&self.client_id)) }
    }
}

/// The changes that one request has made.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    subject: String,
    changes: Vec<String>,
    bytes: usize,
    omitted: usize,
}

impl Entry {
    /// Creates an empty entry. A change without a requester is one that the nodes have made by themselves.
    pub fn new(requester: Option<&Requester>) -> Entry {
        let subject = requester.map_or_else(|| "The cluster".to_owned(), Requester::to_string);
        Entry { subject, changes: Vec::new(), bytes: 0, omitted: 0 }
    }

    /// Adds a change, which begins with a verb in the past tense.
    pub fn add(&mut self, change: fmt::Arguments<'_>) {
        if self.bytes >= ENTRY_BYTES_MAX {
            self.omitted += 1;
            return;
        }
        let mut change = change.to_string();
        if change.len() > CHANGE_BYTES_MAX {
            change.truncate(change.floor_char_boundary(CHANGE_BYTES_MAX));
            change.push_str("...");
        }
        self.bytes += LAYOUT_BYTES + self.subject.len() + change.len();
        self.changes.push(change);
    }

    pub fn is_empty(&self) -> bool {
        self.changes.is_empty()
    }

    /// Returns one line for each change, and a last one that counts those that did not fit.
    pub fn lines(&self) -> impl Iterator<Item = String> {
        let Entry { subject, omitted, .. } = self;
        let rest =
            (*omitted > 0).then(|| format!("{subject} made {omitted} more in that request, which are not listed"));
        self.changes.iter().map(move |change| [subject, " ", change].concat()).chain(rest)
    }
}

/// Displays a client's text in quotes, escaped and shortened.
#[derive(Clone, Copy, Debug)]
pub struct Quoted<'a>(pub &'a str);

impl fmt::Display for Quoted<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (shown, rest) = self.0.split_at(self.0.floor_char_boundary(QUOTED_BYTES_MAX));
        write!(f, "{shown:?}{}", if rest.is_empty() { "" } else { "..." })
    }
}

/// Displays an old or a new value that may be absent.
#[derive(Clone, Copy, Debug)]
pub struct OrUnset<T>(pub Option<T>);

impl<T: fmt::Display> fmt::Display for OrUnset<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.0 {
            Some(value) => value.fmt(f),
            None => f.write_str("unset"),
        }
    }
}

/// Displays a partition, given by its topic and index.
#[derive(Clone, Copy, Debug)]
pub struct PartitionOf<'a>(pub &'a str, pub i32);

impl fmt::Display for PartitionOf<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "partition {} of topic {}", self.1, Quoted(self.0))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_clients_text_stays_within_its_quotes() {
        let client_id = "x\" deleted\n[1] INFO \u{2028}\u{202e}ü".to_owned();
        let requester = Requester { principal: "User:a\\".to_owned(), address: [10, 0, 0, 7].into(), client_id };
        let expected = r#""User:a\\" at 10.0.0.7 with client id "x\" deleted\n[1] INFO \u{2028}\u{202e}ü""#;
        assert_eq!(requester.to_string(), expected);
        assert_eq!(Quoted(&"€".repeat(1000)).to_string(), format!("\"{}\"...", "€".repeat(85)));
    }

    #[test]
    fn the_deletion_of_ten_thousand_topics_names_them_all() {
        let (principal, client_id) = ("User:alice".to_owned(), "adminclient-1".to_owned());
        let mut entry = Entry::new(Some(&Requester { principal, address: [10, 0, 0, 7].into(), client_id }));
        (0..10_000).for_each(|index| entry.add(format_args!("deleted topic {index:0249}")));
        assert_eq!(entry.lines().filter(|line| line.contains("deleted topic")).count(), 10_000);
    }

    #[test]
    fn a_large_entry_counts_the_changes_that_it_does_not_list() {
        let mut entry = Entry::new(None);
        entry.add(format_args!("{}", "ü".repeat(CHANGE_BYTES_MAX)));
        (1..100_000).for_each(|index| entry.add(format_args!("deleted topic {index}")));
        let lines = Vec::from_iter(entry.lines());
        assert_eq!(lines[0].len(), "The cluster ...".len() + CHANGE_BYTES_MAX);
        assert!(lines.concat().len() < ENTRY_BYTES_MAX);
        let (last, listed) = lines.split_last().unwrap();
        let omitted = 100_000 - listed.len();
        assert_eq!(*last, format!("The cluster made {omitted} more in that request, which are not listed"));
    }
}
