//! Visits the values of one key, value or header, and replaces the selected ones.

use std::ops::RangeInclusive;

use chrono::{DateTime, NaiveTime};
use ottla_schema::json;
use ottla_schema::rewrite::{Rewriter, Unreadable};

use super::names::{Naming, is_data};
use super::pseudonyms::{self, Pseudonyms};
use super::selection::Selection;
use super::{Replaced, times};

/// The most levels of JSON inside strings. Each may nest 100 deep, so this bounds the stack.
pub(super) const EMBEDDED_MAX: usize = 4;

pub(super) struct Visitor<'a> {
    /// `None` if values are only recorded.
    pseudonyms: Option<&'a Pseudonyms>,
    naming: Option<Naming<'a>>,
    pub has_masked_names: bool,
    embedded: usize,
    pub selection: Selection<'a>,
    pub has_fields: bool,
    /// The selected values. Numbers, UUIDs and times are also there as text.
    pub originals: Vec<Vec<u8>>,
    pub replaced: Vec<Replaced>,
    /// The number of integers whose usual pseudonym does not fit their type.
    pub narrowed: u64,
    /// Whether a value that its schema declares as a time was replaced.
    has_typed_time: bool,
}

impl<'a> Visitor<'a> {
    pub(super) fn new(pseudonyms: &'a Pseudonyms, naming: Naming<'a>, whole: Option<&'a str>) -> Visitor<'a> {
        Visitor { naming: Some(naming), ..Visitor::with(Some(pseudonyms), Selection::new(naming.masks, whole)) }
    }

    /// Returns a visitor that collects all values in `originals`, without the cost of hashing them.
    pub(crate) fn recording() -> Visitor<'a> {
        Visitor::with(None, Selection::new(&[], Some("")))
    }

    fn with(pseudonyms: Option<&'a Pseudonyms>, selection: Selection<'a>) -> Visitor<'a> {
        let (originals, replaced) = Default::default();
        Visitor {
            pseudonyms,
            naming: None,
            has_masked_names: false,
            embedded: 0,
            selection,
            has_fields: false,
            originals,
            replaced,
            narrowed: 0,
            has_typed_time: false,
        }
    }

    pub(crate) fn has_replaced_time(&self) -> bool {
        let is_time = |text: &str| times::masked(text, |_| 0).is_some();
        self.has_typed_time || self.replaced.iter().any(|it| str::from_utf8(&it.original).is_ok_and(is_time))
    }

    /// Returns the masked JSON, or `None` if `bytes` are not a JSON object, array or string.
    fn embedded_json(&mut self, bytes: &[u8]) -> Result<Option<Vec<u8>>, Unreadable> {
        if matches!(bytes.trim_ascii_start().first(), Some(b'{' | b'[' | b'"')) {
            if self.embedded == EMBEDDED_MAX {
                return Err(Unreadable::EmbeddedJson);
            }
            self.embedded += 1;
            let masked = json::rewrite_connect(bytes, self);
            self.embedded -= 1;
            if !matches!(masked, Err(Unreadable::NotJson(_))) {
                return masked.map(Some);
            }
        }
        if !self.is_selected() && self.selection.is_named_in(bytes) {
            return Err(Unreadable::EmbeddedJson);
        }
        Ok(None)
    }

    /// Returns `None` if values are only recorded.
    fn text(&mut self, value: &[u8]) -> Option<String> {
        self.remember(value);
        let new = self.pseudonyms?.text(value);
        self.report(value, new.as_bytes());
        Some(new)
    }

    fn report(&mut self, original: &[u8], replacement: &[u8]) {
        if let Some((mask, field)) = self.selection.selected().filter(|_| original != replacement) {
            let (original, replacement) = (original.to_vec(), replacement.to_vec());
            self.replaced.push(Replaced { mask: mask.to_owned(), field: field.to_owned(), original, replacement });
        }
    }

    fn remember(&mut self, value: &[u8]) {
        // Empty values and zeros are not masked, so a key or header cannot reveal them.
        if value != b"0" && value.iter().any(|byte| *byte != 0) {
            self.originals.push(value.to_vec());
        }
    }
}

impl Rewriter for Visitor<'_> {
    fn enter(&mut self, names: &[&str]) {
        self.has_fields = true;
        self.selection.enter(names);
    }

    fn leave(&mut self) {
        self.selection.leave();
    }

    fn is_selected(&self) -> bool {
        self.selection.selected().is_some()
    }

    fn name(&mut self, name: &str) -> Option<String> {
        if !self.is_selected() || self.naming.map_or_else(|| !is_data(name), |it| it.lets_stay(name)) {
            return None;
        }
        self.has_masked_names = true;
        self.text(name.as_bytes())
    }

    fn string(&mut self, value: &[u8]) -> Result<Option<Vec<u8>>, Unreadable> {
        let json = self.embedded_json(value)?;
        if json.is_some() || !self.is_selected() {
            return Ok(json.filter(|json| json != value));
        }
        Ok(self.text(value).map(String::into_bytes))
    }

    fn bytes(&mut self, value: &[u8]) -> Result<Option<Vec<u8>>, Unreadable> {
        if self.is_selected() && !pseudonyms::is_text(value) {
            return Ok(Some(self.fixed(value)));
        }
        self.string(value)
    }

    fn fixed(&mut self, value: &[u8]) -> Vec<u8> {
        self.remember(value);
        if let Some(text) = pseudonyms::binary_as_text(value) {
            self.remember(text.as_bytes());
        }
        let new = self.pseudonyms.map_or_else(|| value.to_vec(), |pseudonyms| pseudonyms.binary(value));
        match [value, &new].map(pseudonyms::binary_as_text) {
            [Some(original), Some(replacement)] => self.report(original.as_bytes(), replacement.as_bytes()),
            _ => self.report(value, &new),
        }
        new
    }

    fn number(&mut self, value: &str) -> String {
        self.text(value.as_bytes()).unwrap_or_else(|| value.to_owned())
    }

    fn integer(&mut self, value: i64, range: RangeInclusive<i64>) -> i64 {
        let text = value.to_string();
        self.remember(text.as_bytes());
        let Some(pseudonyms) = self.pseudonyms else { return value };
        let usual = pseudonyms.integer(value.into()) as i64;
        let new = pseudonyms.narrowed(usual, &range);
        self.narrowed += u64::from(new != usual);
        self.report(text.as_bytes(), new.to_string().as_bytes());
        new
    }

    fn converted(&mut self, value: &str) {
        self.remember(value.as_bytes());
    }

    fn time(&mut self, nanos: i128) -> u32 {
        self.has_typed_time = true;
        let seconds = i64::try_from(nanos.div_euclid(1_000_000_000)).ok().filter(|seconds| *seconds != 0);
        if let Some(time) = seconds.and_then(|seconds| DateTime::from_timestamp(seconds, 0)) {
            let time = time.naive_utc();
            let text = if time.time() == NaiveTime::MIN { time.date().to_string() } else { format!("{time:?}") };
            self.remember(text.as_bytes());
        }
        self.pseudonyms.map_or(0, |pseudonyms| pseudonyms.time(nanos))
    }
}
