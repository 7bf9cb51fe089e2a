//! Offsets that a log should hold and cannot serve: their segment is missing or short, or their bytes are corrupt.
//!
//! Readers get an error for a lost offset, never the batch after it. The log start offset does not move because of a
//! loss. The log's owner tracks the lost offsets, and the [manifest](super::manifest) remembers them for the next
//! startup.

use std::fmt;
use std::ops::Range;

/// A set of offsets, as sorted ranges that do not touch.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LostOffsets(Vec<Range<i64>>);

impl LostOffsets {
    pub fn ranges(&self) -> &[Range<i64>] {
        &self.0
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the number of offsets.
    pub fn count(&self) -> i64 {
        self.0.iter().map(|range| range.end - range.start).sum()
    }

    /// Returns the first range that contains `offset` or lies after it.
    pub fn first_from(&self, offset: i64) -> Option<Range<i64>> {
        self.0.get(self.0.partition_point(|range| range.end <= offset)).cloned()
    }

    /// Whether any offset of `offsets` is in the set.
    pub fn overlaps(&self, offsets: Range<i64>) -> bool {
        self.first_from(offsets.start).is_some_and(|range| range.start < offsets.end)
    }

    pub fn add(&mut self, offsets: Range<i64>) {
        if offsets.is_empty() {
            return;
        }
        let first = self.0.partition_point(|range| range.end < offsets.start);
        let after = self.0.partition_point(|range| range.start <= offsets.end);
        let join = |all: Range<i64>, range: &Range<i64>| all.start.min(range.start)..all.end.max(range.end);
        let joined = self.0[first..after].iter().fold(offsets, join);
        self.0.splice(first..after, [joined]);
    }

    pub fn remove(&mut self, offsets: Range<i64>) {
        if offsets.is_empty() {
            return;
        }
        let sides =
            |range: &Range<i64>| [range.start..range.end.min(offsets.start), range.start.max(offsets.end)..range.end];
        self.0 = self.0.iter().flat_map(sides).filter(|side| !side.is_empty()).collect();
    }
}

impl fmt::Display for LostOffsets {
    /// Prints the first and the last offset of the first few ranges.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const SHOWN_MAX: usize = 8;
        for (index, range) in self.0.iter().take(SHOWN_MAX).enumerate() {
            write!(f, "{}{} to {}", if index == 0 { "" } else { ", " }, range.start, range.end - 1)?;
        }
        match self.0.len().saturating_sub(SHOWN_MAX) {
            0 => Ok(()),
            more => write!(f, " and {more} more ranges"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use ottla_base::rng::Rng;
    use std::collections::BTreeSet;

    #[test]
    fn ranges_hold_what_a_set_of_offsets_holds() {
        let mut rng = Rng::from_seed(1);
        let (mut lost, mut model) = (LostOffsets::default(), BTreeSet::new());
        for _ in 0..2_000 {
            let start = rng.below(60) as i64;
            let offsets = start..start + rng.below(8) as i64;
            if rng.one_in(2) {
                lost.add(offsets.clone());
                model.extend(offsets);
            } else {
                lost.remove(offsets.clone());
                model.retain(|offset| !offsets.contains(offset));
            }
            assert_eq!(lost.ranges().iter().cloned().flatten().collect::<BTreeSet<_>>(), model);
            assert_eq!(lost.count(), model.len() as i64);
            assert!(lost.ranges().windows(2).all(|pair| pair[0].end < pair[1].start), "{lost}");
        }
    }
}
