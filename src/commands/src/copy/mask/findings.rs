//! Detects a key or header that repeats a masked value of its record.

use std::collections::{BTreeSet, HashMap};

use super::Replaced;
use super::error::Place;

/// Shorter values occur inside keys and headers by chance.
const CONTAINED_BYTES_MIN: usize = 8;
/// A longer value is recognized by its beginning, which bounds the work for each byte of a key or header.
const COMPARED_BYTES_MAX: usize = 256;

/// The values of one record that were masked, and those of its key and headers that were not.
#[derive(Default)]
pub(super) struct Findings {
    pub originals: BTreeSet<Vec<u8>>,
    pub replaced: Vec<Replaced>,
    /// The masks that have matched.
    pub matched: BTreeSet<String>,
    clear: Vec<(Place, Vec<Vec<u8>>)>,
}

impl Findings {
    /// Adds the `values` of a key or header, except for one occurrence of each that is `masked` there.
    pub(crate) fn add_clear(&mut self, place: Place, mut values: Vec<Vec<u8>>, masked: &[Vec<u8>], has_fields: bool) {
        let mut counts: HashMap<Vec<u8>, usize> = HashMap::new();
        for value in masked {
            *counts.entry(value.clone()).or_default() += 1;
        }
        values.retain(|value| match counts.get_mut(value) {
            Some(count) if *count > 0 => {
                *count -= 1;
                false
            }
            _ => !has_fields || value.len() >= CONTAINED_BYTES_MIN,
        });
        self.clear.push((place, values));
    }

    /// Returns the first key or header that equals or contains a masked value.
    pub(crate) fn revealing(&self) -> Option<&Place> {
        self.clear.first()?;
        let long = self.originals.iter().filter(|value| value.len() >= CONTAINED_BYTES_MIN);
        let mut sought: Vec<&[u8]> = long.map(|value| &value[..value.len().min(COMPARED_BYTES_MAX)]).collect();
        // If no entry begins with another one, a text can only begin with the last entry that does not sort after it.
        sought.dedup_by(|later, earlier| later.starts_with(earlier));
        let is_match = |text: &[u8]| {
            let end = sought.partition_point(|value| *value <= text);
            end > 0 && text.starts_with(sought[end - 1])
        };
        let reveals =
            |clear: &Vec<u8>| self.originals.contains(clear) || (0..clear.len()).any(|at| is_match(&clear[at..]));
        self.clear.iter().find(|(_, values)| values.iter().any(reveals)).map(|(place, _)| place)
    }
}
