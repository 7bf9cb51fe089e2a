//! Lists of values in shared buffers, so that a masked value costs no allocation.

use std::ops::Range;

#[derive(Default)]
pub(super) struct Values {
    bytes: Vec<u8>,
    ranges: Vec<Range<usize>>,
}

impl Values {
    pub(super) fn len(&self) -> usize {
        self.ranges.len()
    }

    pub(super) fn push(&mut self, value: &[u8]) {
        self.ranges.push(self.bytes.len()..self.bytes.len() + value.len());
        self.bytes.extend_from_slice(value);
    }

    pub(super) fn truncate(&mut self, len: usize) {
        self.ranges.truncate(len);
        self.bytes.truncate(self.ranges.last().map_or(0, |last| last.end));
    }

    pub(super) fn range(&self, positions: Range<usize>) -> impl Iterator<Item = &[u8]> {
        self.ranges[positions].iter().map(|range| &self.bytes[range.clone()])
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &[u8]> {
        self.range(0..self.len())
    }
}

/// A value that was masked, other than a boolean, an enum or a binary time. Numbers and UUIDs are given as text.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Replaced<'a> {
    /// The value of `--mask`.
    pub mask: &'a str,
    /// The name of the innermost field. It is empty in a key or header without fields.
    pub field: &'a str,
    pub original: &'a [u8],
    pub replacement: &'a [u8],
}

#[derive(Default)]
pub(crate) struct Replacements {
    /// Masks and fields. Consecutive values usually share one entry.
    sources: Vec<(String, String)>,
    /// For each value, its position in `sources`.
    source_of: Vec<usize>,
    originals: Values,
    replacements: Values,
}

impl Replacements {
    /// How many of the latest sources are compared. Another one is stored again.
    const RECENT_SOURCES: usize = 16;

    pub(super) fn len(&self) -> usize {
        self.source_of.len()
    }

    /// `selected` is the mask and the field. A value that has not changed is ignored.
    pub(super) fn add(&mut self, selected: Option<(&str, &str)>, original: &[u8], replacement: &[u8]) {
        let Some((mask, field)) = selected.filter(|_| original != replacement) else { return };
        let mut recent = self.sources.iter().enumerate().rev().take(Self::RECENT_SOURCES);
        let source = recent.find(|(_, it)| it.0 == mask && it.1 == field).map_or(self.sources.len(), |(at, _)| at);
        if source == self.sources.len() {
            self.sources.push((mask.to_owned(), field.to_owned()));
        }
        self.source_of.push(source);
        self.originals.push(original);
        self.replacements.push(replacement);
    }

    pub(super) fn truncate(&mut self, len: usize) {
        self.source_of.truncate(len);
        self.originals.truncate(len);
        self.replacements.truncate(len);
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = Replaced<'_>> {
        self.after(0)
    }

    /// Leaves out the first `count` values.
    pub(super) fn after(&self, count: usize) -> impl Iterator<Item = Replaced<'_>> {
        let values = self.originals.range(count..self.len()).zip(self.replacements.range(count..self.len()));
        self.source_of[count..].iter().zip(values).map(|(source, (original, replacement))| {
            let (mask, field) = &self.sources[*source];
            Replaced { mask, field, original, replacement }
        })
    }
}
