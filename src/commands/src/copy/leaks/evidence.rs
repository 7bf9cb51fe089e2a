//! Decides whether the matches in each field of a topic are more than chance. Pure.

use super::originals::Originals;
use super::scan::{Clues, Field};
use std::collections::BTreeMap;

/// By chance, an id matches an eighth as often as its neighbours, so it gets this far ahead in one of 8^6 fields.
const LEAD_MIN: i64 = 6;
const DISTINCT_WORDS_MIN: u64 = 5;
const RECENT_MAX: usize = 64;
/// Further fields count as their key, value or headers as a whole.
const FIELDS_MAX: usize = 2_000;

/// What a search has seen. The numbers are hashes.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Clue {
    Certain,
    Word(u64),
    /// The field holds a word, masked or not.
    AnyWord,
    Id {
        hash: u64,
        digits: u32,
    },
    /// The field holds an id that is close to a masked one. This measures how often ids match by chance.
    Neighbour(u64),
}

/// A field with a leak.
#[derive(Debug, PartialEq)]
pub(super) struct Finding {
    pub field: Field,
    pub records: u64,
}

#[derive(Default)]
pub(super) struct TopicEvidence {
    /// The position of each field in `evidence`.
    fields: BTreeMap<Field, usize>,
    evidence: Vec<Evidence>,
    records: u64,
}

impl TopicEvidence {
    /// Adds the clues of the next records.
    pub(super) fn add(&mut self, clues: Clues) {
        let indexes = Vec::from_iter(clues.fields.into_iter().map(|field| self.index(field)));
        for (field, record, clue) in clues.found {
            self.evidence[indexes[field]].add(clue, self.records + record);
        }
        self.records += clues.records;
    }

    fn index(&mut self, mut field: Field) -> usize {
        if self.fields.len() >= FIELDS_MAX && !self.fields.contains_key(&field) {
            field.path.clear();
        }
        *self.fields.entry(field).or_insert_with(|| {
            self.evidence.push(Evidence::default());
            self.evidence.len() - 1
        })
    }

    pub(super) fn findings(self, originals: &Originals) -> Vec<Finding> {
        let pairs = originals.ids.saturating_mul(self.records);
        let finding = |(field, index): (Field, usize)| Finding { field, records: self.evidence[index].leaks(pairs) };
        self.fields.into_iter().map(finding).filter(|it| it.records > 0).collect()
    }
}

#[derive(Default)]
struct Evidence {
    matches: Records,
    certain: Records,
    words: Records,
    any_words: Records,
    distinct_words: u64,
    digits_max: u32,
    has_neighbours: bool,
    /// The matching ids minus the matching neighbours, until that reaches `LEAD_MIN`.
    lead: i64,
    /// One chance match that is repeated in many records must count once.
    recent: Vec<u64>,
}

#[derive(Default)]
struct Records {
    count: u64,
    last: u64,
}

impl Records {
    fn add(&mut self, record: u64) {
        self.count += u64::from(self.last != record);
        self.last = record;
    }
}

impl Evidence {
    /// `record` counts from 1.
    fn add(&mut self, clue: Clue, record: u64) {
        if !matches!(clue, Clue::AnyWord | Clue::Neighbour(_)) {
            self.matches.add(record);
        }
        match clue {
            Clue::Certain => self.certain.add(record),
            Clue::AnyWord => self.any_words.add(record),
            Clue::Word(hash) => {
                self.words.add(record);
                self.distinct_words += u64::from(self.is_new(hash));
            }
            Clue::Id { hash, digits } => {
                self.digits_max = self.digits_max.max(digits);
                self.lead += i64::from(self.lead < LEAD_MIN && self.is_new(hash));
            }
            Clue::Neighbour(hash) => {
                self.has_neighbours = true;
                self.lead -= i64::from(self.lead < LEAD_MIN && self.is_new(!hash));
            }
        }
    }

    fn is_new(&mut self, hash: u64) -> bool {
        if self.recent.contains(&hash) {
            return false;
        }
        if self.recent.len() == RECENT_MAX {
            self.recent.clear();
        }
        self.recent.push(hash);
        true
    }

    /// Returns the number of records with a leak. `pairs` is the number of masked ids times that of records.
    fn leaks(&self, pairs: u64) -> u64 {
        let is_improbable = !self.has_neighbours && pairs.max(1).saturating_mul(1_000_000) < 10u64.pow(self.digits_max);
        let has_ids = self.lead >= LEAD_MIN || is_improbable;
        let has_words = self.distinct_words >= DISTINCT_WORDS_MIN && 2 * self.words.count >= self.any_words.count;
        if has_ids || has_words { self.matches.count } else { self.certain.count }
    }
}
