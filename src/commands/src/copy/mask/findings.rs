//! Detects a key or header that repeats a masked value of its record.

use std::collections::HashMap;
use std::ops::Range;

use smallvec::SmallVec;

use super::error::Place;
use super::values::Values;

/// Shorter values occur inside keys and headers by chance.
const CONTAINED_BYTES_MIN: usize = 8;
/// A longer value is recognized by its beginning, which bounds the work for each byte of a key or header.
const COMPARED_BYTES_MAX: usize = 256;

/// The values of one record that were masked, and those of its key and headers that were not. Its buffers are reused.
#[derive(Default)]
pub(super) struct Findings {
    /// Numbers, UUIDs and times are also there as text.
    pub originals: Values,
    /// All values of the current key or header, for [`Findings::add_clear`].
    pub trial: Values,
    /// The masks that have matched, each once.
    pub matched: Vec<String>,
    clear: Values,
    /// The positions in `clear` of the values of each key and header.
    places: Vec<(Place, Range<usize>)>,
}

impl Findings {
    pub(super) fn reset(&mut self) {
        self.originals.truncate(0);
        self.matched.clear();
        self.clear.truncate(0);
        self.places.clear();
    }

    pub(super) fn add_match(&mut self, mask: &str) {
        if !self.matched.iter().any(|it| it == mask) {
            self.matched.push(mask.to_owned());
        }
    }

    /// Adds the values in `trial`, except for one occurrence of each of the `originals` from `first_masked` on.
    pub(super) fn add_clear(&mut self, place: Place, first_masked: usize, has_fields: bool) {
        let mut counts = HashMap::with_hasher(foldhash::fast::RandomState::default());
        for value in self.originals.range(first_masked..self.originals.len()) {
            *counts.entry(value).or_insert(0_usize) += 1;
        }
        let start = self.clear.len();
        for value in self.trial.iter() {
            match counts.get_mut(value) {
                Some(count) if *count > 0 => *count -= 1,
                _ if !has_fields || value.len() >= CONTAINED_BYTES_MIN => self.clear.push(value),
                _ => {}
            }
        }
        self.places.push((place, start..self.clear.len()));
    }

    /// Returns the first key or header that equals or contains a masked value.
    pub(super) fn revealing(&self) -> Option<&Place> {
        let longest = self.clear.iter().map(<[u8]>::len).max()?;
        let fits = |value: &&[u8]| value.len().min(COMPARED_BYTES_MAX) <= longest;
        let mut originals = SmallVec::<&[u8], 8>::from_iter(self.originals.iter().filter(fits));
        originals.first()?;
        originals.sort_unstable();
        let long = originals.iter().filter(|value| value.len() >= CONTAINED_BYTES_MIN);
        let mut sought =
            SmallVec::<&[u8], 8>::from_iter(long.map(|value| &value[..value.len().min(COMPARED_BYTES_MAX)]));
        // If no entry begins with another one, a text can only begin with the last entry that does not sort after it.
        sought.dedup_by(|later, earlier| later.starts_with(earlier));
        let shortest = sought.iter().map(|value| value.len()).min().unwrap_or(usize::MAX);
        let is_match = |text: &[u8]| {
            let end = sought.partition_point(|value| *value <= text);
            end > 0 && text.starts_with(sought[end - 1])
        };
        let reveals = |clear: &[u8]| {
            let starts = (clear.len() + 1).saturating_sub(shortest);
            originals.binary_search(&clear).is_ok() || (0..starts).any(|at| is_match(&clear[at..]))
        };
        self.places.iter().find(|(_, values)| self.clear.range(values.clone()).any(reveals)).map(|(place, _)| place)
    }
}
