//! Visits the values of one key, value or header, and replaces all that are not kept.
//!
//! It never fails: text that cannot be walked is replaced as a whole.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use ottla_schema::json::{self, Symbols, Vocabulary};
use ottla_schema::rewrite::{Rewriter, Unreadable};
use xxhash_rust::xxh3::{xxh3_64, xxh3_128};

use super::super::names::Naming;
use super::super::pseudonyms::{self, Pseudonyms};
use super::super::report::Kept;
use super::super::selection::Selection;
use super::super::visitor::EMBEDDED_MAX;
use super::super::{Replacements, Tally};
use super::keeps::{Keeps, Step};

const RECENT_SLOTS: usize = 1 << 12;
const RECENT_BYTES_MAX: usize = 64;

/// The pseudonyms of recent numbers and times, by their hashes. Other text takes only one HMAC, which is as fast.
pub(super) struct Recent(Vec<(u128, String)>);

impl Default for Recent {
    fn default() -> Recent {
        Recent(vec![Default::default(); RECENT_SLOTS])
    }
}

impl Recent {
    fn text(&mut self, pseudonyms: &Pseudonyms, value: &[u8]) -> String {
        if !matches!(value.first(), Some(b'-' | b'0'..=b'9')) || value.len() > RECENT_BYTES_MAX || pseudonyms.salt > 0 {
            return pseudonyms.text(value);
        }
        let hash = xxh3_128(value);
        let slot = &mut self.0[hash as usize % RECENT_SLOTS];
        if slot.0 != hash {
            *slot = (hash, pseudonyms.text(value));
        }
        slot.1.clone()
    }
}

pub(super) struct Visitor<'a> {
    pseudonyms: &'a Pseudonyms,
    naming: Naming<'a>,
    recent: &'a mut Recent,
    keeps: &'a mut Keeps,
    /// `None` if no `--mask` can apply.
    masks: Option<Selection<'a>>,
    tally: &'a mut Tally,
    /// The vocabulary of the JSON Schema, and its symbols for each level of the current path.
    vocabulary: Option<(&'a Vocabulary, Vec<&'a Symbols>)>,
    embedded: usize,
    /// For the hash of each masked name or map key, that of the original.
    names: BTreeMap<u64, u64>,
    replaced: &'a mut Replacements,
    pub has_removed: bool,
}

impl<'a> Visitor<'a> {
    pub(super) fn new(
        pseudonyms: &'a Pseudonyms,
        naming: Naming<'a>,
        recent: &'a mut Recent,
        keeps: &'a mut Keeps,
        masks: Option<Selection<'a>>,
        tally: &'a mut Tally,
        replaced: &'a mut Replacements,
    ) -> Visitor<'a> {
        let (vocabulary, embedded, names, has_removed) = Default::default();
        Visitor { pseudonyms, naming, recent, keeps, masks, tally, vocabulary, embedded, names, replaced, has_removed }
    }

    pub(crate) fn use_vocabulary(&mut self, vocabulary: &'a Vocabulary) {
        self.naming.vocabulary = Some(vocabulary);
        self.vocabulary = Some((vocabulary, vec![vocabulary.symbols(None)]));
    }

    /// Returns the masks of `--mask` that have matched.
    pub(super) fn finish(mut self) -> impl Iterator<Item = &'a str> {
        self.count_leaf();
        self.masks.into_iter().flat_map(|masks| masks.matched)
    }

    /// Whether nothing at or below the current position is masked.
    pub(crate) fn keeps_all(&self) -> bool {
        self.keeps.is_kept() && self.masks.is_none()
    }

    /// Replaces a value without a schema, which may also be a bare number or literal of JSON.
    pub(crate) fn document(&mut self, value: &[u8]) -> Option<Vec<u8>> {
        let is_literal = matches!(value.trim_ascii_start().first(), Some(b'-' | b'0'..=b'9' | b't' | b'f' | b'n'));
        let json = if is_literal { self.json(value) } else { self.embedded_json(value) };
        self.tally.formless += u64::from(json.is_none() && !value.is_empty() && self.must_replace(value));
        json.or_else(|| self.entire_value(value))
    }

    pub(crate) fn any_bytes(&mut self, value: &[u8]) -> Option<Vec<u8>> {
        self.embedded_json(value).or_else(|| self.entire_value(value))
    }

    fn any_text(&mut self, value: &[u8]) -> Option<Vec<u8>> {
        self.embedded_json(value).or_else(|| self.replace_or_count(value).then(|| self.text(value).into_bytes()))
    }

    fn embedded_json(&mut self, value: &[u8]) -> Option<Vec<u8>> {
        let is_document = matches!(value.trim_ascii_start().first(), Some(b'{' | b'[' | b'"'));
        if is_document && self.embedded <= EMBEDDED_MAX && !self.keeps_all() { self.json(value) } else { None }
    }

    fn json(&mut self, value: &[u8]) -> Option<Vec<u8>> {
        let depth = self.keeps.depth();
        self.embedded += 1;
        let masked = json::rewrite_connect(value, self).ok();
        self.embedded -= 1;
        // A walk that fails does not leave its fields.
        while self.keeps.depth() > depth {
            self.leave();
        }
        masked
    }

    fn entire_value(&mut self, value: &[u8]) -> Option<Vec<u8>> {
        let is_replaced = self.replace_or_count(value);
        is_replaced.then(|| if pseudonyms::is_text(value) { self.text(value).into_bytes() } else { self.fixed(value) })
    }

    /// Kept text is replaced too if it has a field of `--mask` in a piece of JSON that cannot be walked.
    fn must_replace(&self, value: &[u8]) -> bool {
        self.is_selected() || self.masks.as_ref().is_some_and(|masks| masks.is_named_in(value))
    }

    /// Like [`Visitor::must_replace`], but lists the field if the value stays.
    fn replace_or_count(&mut self, value: &[u8]) -> bool {
        let must_replace = self.must_replace(value);
        if !must_replace {
            self.skipped();
        }
        must_replace
    }

    fn text(&mut self, value: &[u8]) -> String {
        let new = self.recent.text(self.pseudonyms, value);
        self.report(value, new.as_bytes());
        new
    }

    /// Returns `masked`, unless another name has got it. That can happen to times, and would merge two entries.
    fn distinct(&mut self, original: &[u8], masked: Vec<u8>) -> Vec<u8> {
        let hash = xxh3_64(original);
        if *self.names.entry(xxh3_64(&masked)).or_insert(hash) == hash {
            return masked;
        }
        self.pseudonyms.formless(original).into_bytes()
    }

    fn symbols(&self) -> Option<&'a Symbols> {
        self.vocabulary.as_ref().and_then(|(_, symbols)| symbols.last().copied())
    }

    /// Returns the mask of `--mask` that selects the current position, and the name of the innermost field.
    fn named(&self) -> Option<(&'a str, &str)> {
        self.masks.as_ref()?.selected()
    }

    fn report(&mut self, original: &[u8], replacement: &[u8]) {
        self.replaced.add(self.masks.as_ref().and_then(Selection::selected), original, replacement);
    }

    fn descend(&mut self, names: &[&str], step: Step) {
        self.keeps.enter(names, step);
        if let Some(masks) = &mut self.masks {
            masks.enter(names);
        }
        if let Some((vocabulary, symbols)) = &mut self.vocabulary {
            symbols.push(vocabulary.symbols(names.last().copied()));
        }
    }

    fn count_leaf(&mut self) {
        if let Some(path) = self.keeps.kept_leaf().filter(|_| self.named().is_none()) {
            self.tally.add_kept(path, Kept::WithoutFields);
        }
    }
}

impl Rewriter for Visitor<'_> {
    fn enter(&mut self, names: &[&str]) {
        self.descend(names, Step::Field);
    }

    fn enter_entry(&mut self, key: &str) {
        self.descend(&[key], Step::MapEntry);
    }

    fn leave(&mut self) {
        self.count_leaf();
        self.keeps.leave();
        if let Some(masks) = &mut self.masks {
            masks.leave();
        }
        if let Some((_, symbols)) = &mut self.vocabulary {
            symbols.pop();
        }
    }

    fn is_exhaustive(&self) -> bool {
        true
    }

    fn removed(&mut self) {
        self.has_removed = true;
    }

    fn kept(&mut self, _value: &str) {
        self.skipped();
    }

    fn skipped(&mut self) {
        self.tally.add_kept(self.keeps.path(), Kept::Value);
    }

    fn is_selected(&self) -> bool {
        !self.keeps.is_kept() || self.named().is_some()
    }

    fn name(&mut self, name: &str) -> Option<String> {
        if !self.is_selected() || self.keeps.spells(name) || self.naming.lets_stay(name, &mut self.tally.candidates) {
            return None;
        }
        self.tally.has_masked_names = true;
        let masked = self.text(name.as_bytes()).into_bytes();
        Some(String::from_utf8_lossy(&self.distinct(name.as_bytes(), masked)).into_owned())
    }

    fn map_key(&mut self, key: &[u8]) -> Result<Option<Vec<u8>>, Unreadable> {
        if self.named().is_none() && str::from_utf8(key).is_ok_and(|key| self.keeps.spells(key)) {
            return Ok(None);
        }
        // JSON in a key would keep its names, and merge with keys that differ only in a boolean.
        let masked = self.must_replace(key).then(|| self.text(key).into_bytes());
        Ok(masked.map(|masked| self.distinct(key, masked)))
    }

    fn string(&mut self, value: &[u8]) -> Result<Option<Vec<u8>>, Unreadable> {
        let symbols = self.symbols().filter(|it| !it.strings.is_empty() && self.is_selected());
        let symbol = symbols.and_then(|it| it.strings.get(str::from_utf8(value).ok()?));
        Ok(symbol.map(|it| it.clone().into_bytes()).or_else(|| self.any_text(value)))
    }

    fn bytes(&mut self, value: &[u8]) -> Result<Option<Vec<u8>>, Unreadable> {
        Ok(self.any_bytes(value))
    }

    fn fixed(&mut self, value: &[u8]) -> Vec<u8> {
        let new = self.pseudonyms.binary(value);
        if self.named().is_some() {
            match [value, &new].map(pseudonyms::binary_as_text) {
                [Some(original), Some(replacement)] => self.report(original.as_bytes(), replacement.as_bytes()),
                _ => self.report(value, &new),
            }
        }
        new
    }

    fn number(&mut self, value: &str) -> String {
        let symbol = self.symbols().and_then(|it| it.integers.get(value));
        symbol.cloned().unwrap_or_else(|| self.text(value.as_bytes()))
    }

    fn integer(&mut self, value: i64, range: RangeInclusive<i64>) -> i64 {
        let usual = self.pseudonyms.integer(value.into()) as i64;
        let new = self.pseudonyms.narrowed(usual, &range);
        self.tally.narrowed += u64::from(new != usual);
        new
    }

    fn time(&mut self, nanos: i128) -> u32 {
        self.pseudonyms.time(nanos)
    }
}
