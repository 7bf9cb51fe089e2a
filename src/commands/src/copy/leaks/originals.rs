//! Remembers hashes of the masked values in bounded memory. Pure.
//!
//! The hashes never leave the process, so they need no secret, and equal data gives an equal sample. A lookup matches
//! by chance with a probability of 10^-13 at most.

use super::super::mask::Replaced;
use super::kind::{Hint, Kind, WORD_BYTES_MIN, is_identifier, lowercase};
use foldhash::fast::RandomState;
use std::collections::{BTreeMap, HashMap};
use std::iter::successors;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

/// These take 26 MiB, and 39 MiB while the table is resized. The two filters take 4 MiB each.
const ENTRIES_MAX: usize = 1_750_000;
const HEADS: usize = 1 << 20;
const NAME_BLOCKS: usize = 1 << 19;
/// Further fields share one source for each mask.
const SOURCES_MAX: usize = 200;
/// A longer value is recognized by its beginning, which bounds the work for each byte of the copy.
pub(crate) const COMPARED_BYTES_MAX: usize = 256;
/// A field that repeats so few values is like an enum. There are about 250 countries.
const CATEGORIES_MAX: u64 = 300;

pub(crate) struct Originals {
    /// The key is a hash. As bytes, it needs no padding.
    entries: HashMap<[u8; 8], Entry, RandomState>,
    pub(super) entries_max: usize,
    /// Only hashes with this many leading zeros are kept.
    halvings: u32,
    /// For the hash of a value's first bytes, one bit for each length modulo 32. It rules out most positions of a text.
    heads: Box<[u32; HEADS]>,
    /// A Bloom filter of the values' first bytes. Unlike `heads`, it fits into a core's cache.
    used_heads: Box<[u64; HEADS / 64]>,
    longest: usize,
    /// A Bloom filter of all values that could pass for a field name, however short, so that none is printed.
    names: Vec<u64>,
    sources: Vec<Source>,
    source_indexes: BTreeMap<u64, u8>,
    pub(super) has_words: bool,
    pub(super) ids: u64,
}

#[derive(Clone, Copy, Default)]
struct Entry {
    /// `None` for a replacement, which is in the copy even if it equals another original.
    kind: Option<Kind>,
    count: u16,
    source: u8,
}

/// Statistics of one masked field. Those of a sample are scaled up.
#[derive(Default)]
struct Source {
    mask: String,
    hint: Hint,
    values: u64,
    skipped: u64,
    /// The number of phrases and words.
    texts: u64,
    distinct_texts: u64,
}

impl Source {
    fn is_categorical(&self) -> bool {
        self.hint == Hint::None && self.distinct_texts <= CATEGORIES_MAX && self.texts >= 3 * self.distinct_texts
    }
}

impl Default for Originals {
    fn default() -> Originals {
        Originals {
            entries: HashMap::default(),
            entries_max: ENTRIES_MAX,
            halvings: 0,
            heads: zeros(),
            used_heads: zeros(),
            longest: 0,
            names: vec![0; NAME_BLOCKS],
            sources: Vec::new(),
            source_indexes: BTreeMap::new(),
            has_words: false,
            ids: 0,
        }
    }
}

impl Originals {
    pub(crate) fn add(&mut self, masked: Replaced<'_>) {
        let index = self.source_index(masked.mask, masked.field);
        let (text, replacement) = (trimmed(masked.original), trimmed(masked.replacement));
        let lower = lowercase(text);
        if !lower.trim_start_matches('@').contains('@') && is_identifier(&lower.replace(' ', "_")) {
            let (block, bits) = name_bits(&lower);
            self.names[block] |= bits;
        }
        let source = &mut self.sources[usize::from(index)];
        source.values += 1;
        match Kind::of(text, &lower, source.hint) {
            Some(kind) => self.insert(&lower.as_bytes()[..lower.len().min(COMPARED_BYTES_MAX)], kind, index),
            None => source.skipped += 1,
        }
        if !replacement.contains(char::is_alphabetic)
            && Kind::of(replacement, replacement, Hint::None).is_some()
            && let Some(key) = self.key(replacement.as_bytes())
        {
            self.entries.insert(key, Entry::default());
        }
        if self.entries.len() >= self.entries_max {
            self.halvings += 1;
            // `retain` would leave tombstones, which can make the table grow.
            let all = std::mem::take(&mut self.entries);
            self.entries.reserve(self.entries_max / 2);
            let is_kept = |key: [u8; 8]| u64::from_be_bytes(key).leading_zeros() >= self.halvings;
            self.entries.extend(all.into_iter().filter(|(key, _)| is_kept(*key)));
        }
    }

    fn source_index(&mut self, mask: &str, field: &str) -> u8 {
        let key = |field: &str| xxh3_64_with_seed(field.as_bytes(), xxh3_64(mask.as_bytes()));
        if let Some(index) = self.source_indexes.get(&key(field)) {
            return *index;
        }
        let field = if self.sources.len() < SOURCES_MAX && is_identifier(field) { field } else { "" };
        *self.source_indexes.entry(key(field)).or_insert_with(|| {
            self.sources.push(Source { mask: mask.to_owned(), hint: Hint::of(field), ..Source::default() });
            u8::try_from(self.sources.len() - 1).unwrap_or(u8::MAX)
        })
    }

    fn insert(&mut self, value: &[u8], kind: Kind, index: u8) {
        let (Some(key), Some(head)) = (self.key(value), head(value)) else { return };
        self.heads[head.index] |= 1 << (value.len() % 32);
        self.used_heads[head.index / 64] |= head.bits;
        self.longest = self.longest.max(value.len());
        self.has_words |= kind == Kind::Word;
        let (weight, is_crowded) = (self.one_in(), kind == Kind::Id && self.neighbours(value).next().is_some());
        let entry = self.entries.entry(key).or_insert(Entry { kind: Some(kind), count: 0, source: index });
        let new = if entry.count == 0 { weight } else { 0 };
        entry.count = entry.count.saturating_add(1);
        let source = &mut self.sources[usize::from(index)];
        match kind {
            Kind::Id if is_crowded => source.skipped += weight,
            Kind::Id => self.ids += new,
            // The same value in a second masked field does not make it more common.
            Kind::Phrase | Kind::Word if entry.source == index => {
                source.texts += weight;
                source.distinct_texts += new;
            }
            _ => {}
        }
    }

    /// Returns `None` if the value is outside the sample.
    fn key(&self, value: &[u8]) -> Option<[u8; 8]> {
        Some(xxh3_64(value)).filter(|hash| hash.leading_zeros() >= self.halvings).map(u64::to_be_bytes)
    }

    pub(super) fn is_sampled(&self, value: &[u8]) -> bool {
        self.key(value).is_some()
    }

    /// Returns the kind and the hash of a value in lower case, if it was masked and is not common.
    pub(super) fn get(&self, value: &[u8]) -> Option<(Kind, u64)> {
        self.find(value).and_then(|(kind, hash, is_common)| (!is_common).then_some((kind, hash)))
    }

    /// Returns the hash of a value in lower case, if it was masked and is common.
    pub(super) fn get_common(&self, value: &[u8]) -> Option<u64> {
        self.find(value).and_then(|(_, hash, is_common)| is_common.then_some(hash))
    }

    fn find(&self, value: &[u8]) -> Option<(Kind, u64, bool)> {
        let key = self.key(value)?;
        let entry = self.entries.get(&key)?;
        let (kind, source) = (entry.kind?, &self.sources[usize::from(entry.source)]);
        // A placeholder such as "Walk-in Customer" is far more frequent than the other values of its field.
        let is_frequent = u64::from(entry.count) * source.distinct_texts >= 20 * source.texts;
        let is_common = matches!(kind, Kind::Phrase | Kind::Word) && (is_frequent || source.is_categorical());
        Some((kind, u64::from_be_bytes(key), is_common))
    }

    /// Tries eight ids that differ from `id` in one of the last two digits, and returns the hashes of the masked ones.
    pub(super) fn neighbours(&self, id: &[u8]) -> impl Iterator<Item = u64> {
        let mut other = id.to_vec();
        [(1, 9), (1, 1), (1, 8), (1, 2), (2, 9), (2, 1), (2, 8), (2, 2)].into_iter().filter_map(move |(back, step)| {
            let at = id.len() - back;
            other.copy_from_slice(id);
            other[at] = b'0' + (id[at] % 16 + step) % 10;
            self.get(&other).map(|(_, hash)| hash)
        })
    }

    /// Whether a masked value may begin at the start of `text`, in any case of its ASCII letters.
    #[inline]
    pub(super) fn may_begin(&self, text: &[u8]) -> bool {
        head(text).is_some_and(|head| self.used_heads[head.index / 64] & head.bits == head.bits)
    }

    /// Returns the lengths that a masked value at the start of `text` can have.
    #[inline]
    pub(super) fn lengths(&self, text: &[u8]) -> impl Iterator<Item = usize> + use<> {
        let bits = head(text).filter(|_| self.may_begin(text)).map_or(0, |head| self.heads[head.index]);
        let end = if bits == 0 { 0 } else { self.longest.min(text.len()) + 1 };
        // The distance from each length to the next one whose bit is set.
        let from = move |length: usize| length + bits.rotate_right(length as u32 % 32).trailing_zeros() as usize;
        successors(Some(from(WORD_BYTES_MIN)), move |length| Some(from(length + 1))).take_while(move |it| *it < end)
    }

    pub(super) fn may_print(&self, name: &str) -> bool {
        let (block, bits) = name_bits(&trimmed(name.as_bytes()).to_lowercase());
        is_identifier(name) && self.names[block] & bits != bits
    }

    pub(super) fn is_empty(&self) -> bool {
        self.longest == 0
    }

    /// Returns how many distinct values were masked for each that is remembered.
    pub(super) fn one_in(&self) -> u64 {
        1 << self.halvings.min(32)
    }

    /// Returns the masks of which a tenth of the values or more cannot be looked for, with that percentage.
    pub(super) fn unchecked(&self) -> Vec<(&str, u64)> {
        let mut masks: BTreeMap<&str, (u64, u64)> = BTreeMap::new();
        for source in &self.sources {
            let (skipped, values) = masks.entry(&source.mask).or_default();
            *skipped += source.skipped + if source.is_categorical() { source.texts } else { 0 };
            *values += source.values;
        }
        let shares =
            masks.into_iter().map(|(mask, (skipped, values))| (mask, (100 * skipped / values.max(1)).min(100)));
        shares.filter(|(_, percent)| *percent >= 10).collect()
    }
}

/// Removes padding and a sign. Binary data becomes empty.
fn trimmed(value: &[u8]) -> &str {
    str::from_utf8(value).unwrap_or_default().trim().trim_start_matches('-')
}

fn zeros<T: Clone + Default, const N: usize>() -> Box<[T; N]> {
    vec![T::default(); N].try_into().ok().expect("the length is N")
}

/// The hash of a value's first bytes.
struct Head {
    index: usize,
    /// Its bits in a block of `used_heads`.
    bits: u64,
}

#[inline]
fn head(text: &[u8]) -> Option<Head> {
    let [a, b, c, d, e, f] = *text.first_chunk::<WORD_BYTES_MIN>()?;
    let ignoring_case = u64::from_le_bytes([a, b, c, d, e, f, 0, 0]) | 0x2020_2020_2020;
    let hash = ignoring_case.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> (64 - HEADS.ilog2() - 6);
    Some(Head { index: (hash >> 6) as usize, bits: 1 << (hash & 63) | 1 << (hash >> 6 & 63) })
}

/// Separators are ignored, because the name `ada_king` would reveal "Ada King".
fn name_bits(name: &str) -> (usize, u64) {
    let hash = xxh3_64(name.replace([' ', '_', '-', '.'], "").as_bytes());
    ((hash >> 32) as usize % NAME_BLOCKS, 1 << (hash & 63) | 1 << (hash >> 6 & 63) | 1 << (hash >> 12 & 63))
}
