//! Counts what the masks of a topic have matched, and describes that for all topics. No text shows a record's contents.

use std::collections::{BTreeMap, BTreeSet};

use crate::words::{counted, some_of};

/// The most other spellings that are remembered for a topic. The keys of a map can supply any number of them.
const SPELLINGS_MAX: usize = 16;

/// What happened in one topic.
#[derive(Default)]
pub(crate) struct Tally {
    pub records: u64,
    /// For each mask of the topic, the number of records that have its field, key or header.
    pub matches: BTreeMap<String, u64>,
    /// Masks, each with an unmasked name that differs from it only in case.
    pub(super) spellings: BTreeSet<(String, String)>,
    /// The number of integers whose usual pseudonym does not fit their type.
    pub(super) narrowed: u64,
    /// Whether a time in a key was masked. Times have so few pseudonyms that they can collide.
    pub(super) has_time_keys: bool,
    /// The number of 8-byte keys that begin like a schema id, and were taken for numbers.
    pub numeric_keys: u64,
    /// The number of such keys that were masked under that schema.
    pub(super) decoded_keys: u64,
}

impl Tally {
    pub(super) fn add_spelling(&mut self, mask: &str, name: String) {
        if self.spellings.len() < SPELLINGS_MAX {
            self.spellings.insert((mask.to_owned(), name));
        }
    }
}

/// The tallies of all topics, by name.
pub(crate) struct Report<'a>(pub Vec<(&'a str, &'a Tally)>);

impl Report<'_> {
    /// Returns a line for each topic.
    pub fn topics(&self) -> Vec<String> {
        let line = |(topic, tally): &(&str, &Tally)| {
            let counts = Vec::from_iter(tally.matches.iter().map(|(mask, count)| format!("{mask} in {count}")));
            let counts = if counts.is_empty() { "no mask applies".to_owned() } else { counts.join(", ") };
            format!("{topic} ({}): {counts}", counted(tally.records, "record"))
        };
        self.0.iter().map(line).collect()
    }

    /// Returns a line for each mask, and one for the topics without a mask.
    pub fn totals(&self) -> Vec<String> {
        let line = |mask: &String| {
            let counts = self.0.iter().filter_map(|(_, tally)| tally.matches.get(mask)).filter(|count| **count > 0);
            let records = counted(counts.clone().sum::<u64>(), "record");
            format!("{mask} in {records} of {}", counted(counts.count(), "topic"))
        };
        let unmasked = self.named(|tally| tally.matches.is_empty()).map(|it| format!("no mask applies to {it}"));
        self.masks().into_iter().map(line).chain(unmasked).collect()
    }

    /// Returns a line for each mask that has matched nothing in a topic with records, and then the advice.
    pub fn misses(&self) -> Vec<String> {
        let line = |mask: &String| {
            let topics = self.named(|tally| tally.records > 0 && tally.matches.get(mask) == Some(&0))?;
            Some(format!("The mask {mask} matched nothing in {topics}."))
        };
        let mut lines = Vec::from_iter(self.masks().into_iter().filter_map(line));
        let advice = "If the data has another name there, it is not masked. Mask that name too, or use --mask-in.";
        lines.extend((!lines.is_empty()).then(|| advice.to_owned()));
        lines
    }

    pub fn warnings(&self) -> Vec<String> {
        let spellings = BTreeSet::from_iter(self.0.iter().flat_map(|(_, tally)| &tally.spellings));
        let spelling = |pair @ (mask, name): &(String, String)| {
            let topics = self.named(|tally| tally.spellings.contains(pair))?;
            Some(format!(
                "{name} is not masked in {topics}, because it differs from {mask} in case. Add a mask for {name}."
            ))
        };
        let narrowed = self.named(|tally| tally.narrowed > 0).map(|topics| {
            format!(
                "In {topics}, some integers got special replacements to fit int8, int16 or Year. \
                 They join only with fields of the same type."
            )
        });
        let ambiguous = self.named(|tally| tally.numeric_keys > 0 && tally.decoded_keys > 0).map(|topics| {
            format!(
                "In {topics}, some 8-byte keys were taken for numbers, and others were masked under a registered \
                 schema that they fit. If those are numbers too, they no longer join."
            )
        });
        let times = self.named(|tally| tally.has_time_keys).map(|topics| {
            format!(
                "In {topics}, times in keys were masked. Keys that differ only in a time can become equal, which merges \
                 their rows in a table. If that matters, mask only the other fields of the keys."
            )
        });
        spellings.into_iter().filter_map(spelling).chain(narrowed).chain(ambiguous).chain(times).collect()
    }

    /// Names the topics that satisfy `condition`, if there are any.
    pub fn named(&self, condition: impl Fn(&Tally) -> bool) -> Option<String> {
        match &Vec::from_iter(self.0.iter().filter(|(_, tally)| condition(tally)).map(|(topic, _)| topic))[..] {
            [] => None,
            [topic] => Some(format!("topic {topic}")),
            topics => Some(format!("topics {}", some_of(topics))),
        }
    }

    fn masks(&self) -> BTreeSet<&String> {
        self.0.iter().flat_map(|(_, tally)| tally.matches.keys()).collect()
    }
}
