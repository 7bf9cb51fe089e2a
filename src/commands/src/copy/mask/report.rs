//! Counts what the masks of a topic have matched, and describes that for all topics. No text shows a record's values.

use std::collections::{BTreeMap, BTreeSet};

use ottla_base::words::shortened;

use super::VALUE;
use super::names::Candidates;
use crate::words::{counted, some_of};

/// The most kept fields that are listed for a topic, and the length of each path.
const KEPT_MAX: usize = 1000;
const KEPT_BYTES_MAX: usize = 500;
const KEPT_PRINTED_MAX: usize = 20;

/// What happened in one topic.
#[derive(Default)]
pub(crate) struct Tally {
    pub records: u64,
    /// For each mask of the topic, the number of records that have its field, key or header.
    pub matches: BTreeMap<String, u64>,
    /// The number of integers whose usual pseudonym does not fit their type.
    pub(super) narrowed: u64,
    /// Whether a time in a key was masked. Times have so few pseudonyms that they can collide.
    pub(super) has_time_keys: bool,
    /// The number of 8-byte keys that begin like a schema id, and were taken for numbers.
    pub numeric_keys: u64,
    /// The number of such keys that were masked under that schema.
    pub(super) decoded_keys: u64,
    /// Whether a name in JSON was masked.
    pub has_masked_names: bool,
    pub candidates: Candidates,

    // Only `--mask-all` sets the rest.
    /// The paths of the kept fields, and whether there were too many.
    pub(super) kept: BTreeMap<String, Kept>,
    pub(super) has_unlisted: bool,
    /// The number of values that were masked as a whole.
    pub formless: u64,
    /// The number of keys and values that do not match their schema.
    pub(super) undecoded: u64,
    /// The number of keys and values that have lost bytes which their schema does not explain.
    pub(super) shortened: u64,
    /// The number of keys whose times were salted, because the usual result was that of another key.
    pub(super) salted_keys: u64,
    /// The first place at which a replacement violates a JSON Schema.
    pub(super) violation: Option<String>,
    /// For 4 and for 8 bytes, whether a key of that size was masked as a number, and whether one was masked as text.
    pub(super) short_keys: [[bool; 2]; 2],
}

/// What is known about the values of a kept field.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Kept {
    /// This includes a record that is null or absent.
    WithoutFields,
    Value,
}

impl Tally {
    /// Adds the tally of later records.
    pub(crate) fn merge(&mut self, other: Tally) {
        other.matches.into_iter().for_each(|(mask, count)| *self.matches.entry(mask).or_default() += count);
        self.candidates.merge(other.candidates);
        other.kept.into_iter().for_each(|(path, kept)| self.add_kept(&path, kept));
        self.records += other.records;
        self.narrowed += other.narrowed;
        self.has_time_keys |= other.has_time_keys;
        self.numeric_keys += other.numeric_keys;
        self.decoded_keys += other.decoded_keys;
        self.has_masked_names |= other.has_masked_names;
        self.has_unlisted |= other.has_unlisted;
        self.formless += other.formless;
        self.undecoded += other.undecoded;
        self.shortened += other.shortened;
        self.salted_keys += other.salted_keys;
        self.violation = self.violation.take().or(other.violation);
        for (seen, other) in self.short_keys.as_flattened_mut().iter_mut().zip(other.short_keys.as_flattened()) {
            *seen |= *other;
        }
    }

    pub(super) fn add_kept(&mut self, path: &str, kept: Kept) {
        if let Some(known) = self.kept.get_mut(path) {
            *known = kept.max(*known);
        } else if path == VALUE || (self.kept.len() < KEPT_MAX && path.len() <= KEPT_BYTES_MAX) {
            self.kept.insert(path.to_owned(), kept);
        } else {
            self.has_unlisted = true;
        }
    }

    fn has_matches(&self) -> bool {
        self.matches.values().any(|count| *count > 0)
    }

    fn counts(&self) -> Vec<String> {
        self.matches.iter().map(|(mask, count)| format!("{mask} in {count}")).collect()
    }
}

/// The tallies of all topics, by name.
pub(crate) struct Report<'a>(pub Vec<(&'a str, &'a Tally)>);

impl Report<'_> {
    /// Returns a line for each topic, with what its masks have matched.
    pub(crate) fn topics(&self) -> Vec<String> {
        let line = |(topic, tally): &(&str, &Tally)| {
            let counts =
                if tally.matches.is_empty() { "no mask applies".to_owned() } else { tally.counts().join(", ") };
            format!("{topic} ({}): {counts}", counted(tally.records, "record"))
        };
        self.0.iter().map(line).collect()
    }

    /// Like [`Report::topics`], for `--mask-all`.
    pub(crate) fn kept_by_topic(&self) -> Vec<String> {
        let line = |(topic, tally): &(&str, &Tally)| {
            let kept = if tally.kept.is_empty() { "nothing".to_owned() } else { leaves(&tally.kept).join(", ") };
            let more = if tally.has_unlisted { ", and more" } else { "" };
            let masked = String::from_iter(tally.counts().iter().map(|count| format!("; masked {count}")));
            format!("{topic} ({}): kept {kept}{more}{masked}", counted(tally.records, "record"))
        };
        self.0.iter().map(line).collect()
    }

    /// Names the first kept fields of all topics.
    pub(crate) fn kept(&self) -> Option<String> {
        let all = BTreeSet::from_iter(self.0.iter().flat_map(|(_, tally)| leaves(&tally.kept)));
        let unlisted = self.0.iter().any(|(_, tally)| tally.has_unlisted).then_some("fields that are not listed");
        Some(shortened(all.into_iter().chain(unlisted), KEPT_PRINTED_MAX, ", ")).filter(|text| !text.is_empty())
    }

    /// Names the topics in which `--keep @value` has matched.
    pub(crate) fn with_kept_values(&self) -> Option<String> {
        self.named(|tally| tally.kept.contains_key(VALUE))
    }

    /// Returns a line for each mask, about the topics in which it has matched.
    pub(crate) fn totals(&self) -> Vec<String> {
        let line = |mask: &String| {
            let count = |tally: &Tally| tally.matches.get(mask).copied().unwrap_or(0);
            let tallies = self.0.iter().map(|(_, tally)| tally).filter(|tally| count(tally) > 0);
            let records = counted(tallies.clone().map(|tally| tally.records).sum::<u64>(), "record");
            let matches = tallies.map(|tally| count(tally)).sum::<u64>();
            Some(format!("{mask} in {matches} of {records} of {}", self.named(|tally| count(tally) > 0)?))
        };
        self.masks().into_iter().filter_map(line).collect()
    }

    /// Names the topics that have records, none of which a mask has matched.
    pub(crate) fn untouched(&self) -> Option<String> {
        self.named(|tally| tally.records > 0 && !tally.has_matches())
    }

    /// Returns a line for each mask that has matched nothing in a topic in which others have.
    pub(crate) fn misses(&self) -> Vec<String> {
        let line = |mask: &String| {
            let topics = self.named(|tally| tally.has_matches() && tally.matches.get(mask) == Some(&0))?;
            Some(format!("The mask {mask} matched nothing in {topics}. Check whether the data has another name there."))
        };
        self.masks().into_iter().filter_map(line).collect()
    }

    /// Names the topics that have frequent undeclared names, and returns those. They may be data, so no file gets them.
    pub(crate) fn proposed_names(&self) -> Option<(String, BTreeSet<&str>)> {
        let topics = self.named(|tally| tally.candidates.proposed(tally.records).next().is_some())?;
        Some((topics, self.0.iter().flat_map(|(_, tally)| tally.candidates.proposed(tally.records)).collect()))
    }

    pub(crate) fn warnings(&self) -> Vec<String> {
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
        narrowed.into_iter().chain(ambiguous).chain(times).chain(self.losses()).collect()
    }

    /// Says where a consumer may not be able to read what `--mask-all` has written.
    fn losses(&self) -> impl Iterator<Item = String> {
        let undecoded = self.named(|tally| tally.undecoded > 0).map(|topics| {
            format!(
                "In {topics}, some keys or values do not match the schema that they name. They count as plain bytes."
            )
        });
        let shortened = self.named(|tally| tally.shortened > 0).map(|topics| {
            format!(
                "In {topics}, data that the schemas do not declare was removed: trailing bytes, or Protobuf's unknown \
                 fields or Any types."
            )
        });
        let first = self.0.iter().find_map(|(_, tally)| tally.violation.as_ref());
        let violated = self.named(|tally| tally.violation.is_some()).zip(first).map(|(topics, place)| {
            format!(
                "In {topics}, replacements violate a constraint of the JSON Schema, first {place}. Turn off validation \
                 in the consumers, or add --keep if the field is harmless."
            )
        });
        let mixed = self.named(|tally| tally.short_keys.contains(&[true; 2])).map(|topics| {
            format!(
                "In {topics}, some keys of 4 or 8 bytes were masked as numbers, and the printable ones as text. If all \
                 are numbers, those no longer join or deserialize."
            )
        });
        let salted = self.named(|tally| tally.salted_keys > 0).map(|topics| {
            format!(
                "In {topics}, {} got other times than usual, to stay different from the other keys. Such keys may not \
                 join. If that matters, add --keep for the time.",
                counted(self.0.iter().map(|(_, tally)| tally.salted_keys).sum::<u64>(), "key")
            )
        });
        [undecoded, shortened, violated, mixed, salted].into_iter().flatten()
    }

    /// Names the topics that satisfy `condition`, if there are any.
    pub(crate) fn named(&self, condition: impl Fn(&Tally) -> bool) -> Option<String> {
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

/// Leaves out a path that others continue, unless it has a value itself. It is a record that was null or absent.
fn leaves(paths: &BTreeMap<String, Kept>) -> Vec<&str> {
    let is_leaf = |(path, kept): &(&String, &Kept)| {
        let start = format!("{path}.");
        **kept == Kept::Value || paths.range(start.clone()..).next().is_none_or(|(next, _)| !next.starts_with(&start))
    };
    paths.iter().filter(is_leaf).map(|(path, _)| path.as_str()).collect()
}
