//! Decides which names in masked JSON and in Protobuf's `Struct` stay. Pure.
//!
//! A name may be a field, or data as in `{"ann.lee":"editor"}`, and no count can tell which. So a name stays only if a
//! registered schema declares it or an option spells it. The frequent other names are proposed for `--keep-names`.

use std::collections::{HashMap, HashSet};

use foldhash::fast::RandomState;
use ottla_schema::json::Vocabulary;

use super::selection::Field;
use crate::doctor::text::printable;

/// A proposed name occurs this often in a topic, or in half the records of a smaller one.
const OCCURRENCES_MIN: u64 = 5;
/// It also occurs once in this many records, which leaves out the members of a large set of people.
const RECORDS_PER_OCCURRENCE_MAX: u64 = 100;
const CANDIDATES_MAX: usize = 10_000;
const NAME_BYTES_MAX: usize = 200;
/// A name with this many digits is taken for an id. Field names such as `sha256` have fewer.
const ID_DIGITS_MIN: usize = 4;

/// The values of `--keep-names`, or `None` if the option is absent.
#[derive(Default)]
pub(crate) struct Names(Option<HashSet<String, RandomState>>);

impl Names {
    pub(crate) fn new(accepted: Option<&[impl AsRef<str>]>) -> Names {
        Names(accepted.map(|names| names.iter().map(|name| name.as_ref().to_owned()).collect()))
    }
}

/// What decides about the names of one key, value or header.
#[derive(Clone, Copy)]
pub(super) struct Naming<'a> {
    pub names: &'a Names,
    pub masks: &'a [Field],
    pub vocabulary: Option<&'a Vocabulary>,
}

impl Naming<'_> {
    /// Whether `name` may stay readable. If not, and the user has yet to choose, it is added to `candidates`.
    pub(super) fn lets_stay(&self, name: &str, candidates: &mut Candidates) -> bool {
        let is_declared = self.vocabulary.is_some_and(|it| it.declares(name))
            || self.names.0.as_ref().is_some_and(|accepted| accepted.contains(name))
            || self.masks.iter().any(|it| it.spells(name));
        if !is_declared && self.names.0.is_none() && may_be_field(name) {
            candidates.add(name);
        }
        is_declared
    }
}

/// How often each masked name has occurred in a topic.
#[derive(Default)]
pub(crate) struct Candidates(HashMap<String, u64, RandomState>);

impl Candidates {
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn merge(&mut self, other: Candidates) {
        other.0.into_iter().for_each(|(name, count)| *self.0.entry(name).or_default() += count);
        self.shrink();
    }

    fn add(&mut self, name: &str) {
        if let Some(count) = self.0.get_mut(name) {
            *count += 1;
        } else {
            self.0.insert(name.to_owned(), 1);
            self.shrink();
        }
    }

    /// Lowers all counts until the rarest names are gone (Misra and Gries), which leaves space for a late field.
    fn shrink(&mut self) {
        while self.0.len() > CANDIDATES_MAX {
            self.0.retain(|_, count| {
                *count -= 1;
                *count > 0
            });
        }
    }

    /// Returns the frequent names of a topic that has `records`, except those that a terminal cannot show for pasting.
    pub(super) fn proposed(&self, records: u64) -> impl Iterator<Item = &str> {
        let count_min = OCCURRENCES_MIN.min(records.div_ceil(2)).max(records / RECORDS_PER_OCCURRENCE_MAX);
        let frequent = self.0.iter().filter(move |(_, count)| **count >= count_min);
        frequent.map(|(name, _)| name.as_str()).filter(|name| printable(name) == *name)
    }
}

fn may_be_field(name: &str) -> bool {
    name.len() <= NAME_BYTES_MAX && name.contains(char::is_alphabetic) && !is_address(name)
}

/// Whether a name looks like an id or an email address.
pub(super) fn is_data(name: &str) -> bool {
    let digits = name.bytes().filter(u8::is_ascii_digit).count();
    digits >= ID_DIGITS_MIN || digits == name.len() || is_address(name)
}

fn is_address(name: &str) -> bool {
    name.trim_start_matches('@').contains('@')
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    /// Returns the proposals for a topic whose records each have the names that `names` returns.
    fn proposed(accepted: Option<&[&str]>, records: u64, names: impl Fn(u64) -> Vec<String>) -> String {
        let (accepted, mut all) = (Names::new(accepted), Candidates::default());
        let naming = Naming { names: &accepted, masks: &[], vocabulary: None };
        for record in 0..records {
            let mut candidates = Candidates::default();
            assert!(!names(record).iter().any(|name| naming.lets_stay(name, &mut candidates)));
            all.merge(candidates);
            assert!(all.0.len() <= CANDIDATES_MAX);
        }
        Vec::from_iter(BTreeSet::from_iter(all.proposed(records))).join(" ")
    }

    #[test]
    fn frequent_names_are_proposed_until_the_user_has_chosen() {
        let names = |record| vec!["id".to_owned(), "sales2024".to_owned(), format!("user{}", record % 200)];
        assert_eq!([20, 2000].map(|records| proposed(None, records, names)), ["id sales2024"; 2]);
        assert_eq!(proposed(None, 1, names), "id sales2024 user0");
        assert_eq!(proposed(Some(&[]), 20, names), "");
    }

    #[test]
    fn addresses_numbers_and_control_characters_are_never_proposed() {
        let names = |_| ["ann@corp.test", "4711", "192.0.2.1", "", "a\nb", "@id"].map(str::to_owned).to_vec();
        assert_eq!(proposed(None, 20, names), "@id");
    }

    #[test]
    fn many_rare_names_do_not_hide_a_late_field() {
        let names = |record: u64| {
            let late = (record >= 280).then(|| "late".to_owned());
            Vec::from_iter((0..100).map(|index| format!("user{record}.{index}")).chain(late))
        };
        assert_eq!(proposed(None, 300, names), "late");
    }
}
