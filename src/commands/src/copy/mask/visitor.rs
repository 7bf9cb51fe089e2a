//! Visits the values of one key, value or header, and replaces the selected ones.

use std::ops::RangeInclusive;

use chrono::{DateTime, NaiveTime};
use ottla_schema::json;
use ottla_schema::rewrite::{Rewriter, Unreadable};

use super::names::{Candidates, Naming, is_data};
use super::pseudonyms::{self, Pseudonyms};
use super::selection::Selection;
use super::values::{Replacements, Values};

/// The most levels of JSON inside strings. Each may nest 100 deep, so this bounds the stack.
pub(super) const EMBEDDED_MAX: usize = 4;

pub(super) struct Visitor<'a, 'b> {
    /// `None` if values are only recorded.
    masks: Option<(&'a Pseudonyms, Naming<'a>, &'b mut Candidates, &'b mut Replacements)>,
    pub has_masked_names: bool,
    embedded: usize,
    pub selection: Selection<'a>,
    pub has_fields: bool,
    /// The selected values. Numbers, UUIDs and times are also there as text.
    originals: &'b mut Values,
    /// The number of integers whose usual pseudonym does not fit their type.
    pub narrowed: u64,
    /// Whether a value that its schema declares as a time was replaced.
    pub has_typed_time: bool,
}

impl<'a, 'b> Visitor<'a, 'b> {
    pub(super) fn new(
        pseudonyms: &'a Pseudonyms,
        naming: Naming<'a>,
        whole: Option<&'a str>,
        originals: &'b mut Values,
        replaced: &'b mut Replacements,
        candidates: &'b mut Candidates,
    ) -> Self {
        let selection = Selection::new(naming.masks, whole);
        Visitor { masks: Some((pseudonyms, naming, candidates, replaced)), selection, ..Visitor::recording(originals) }
    }

    /// Returns a visitor that collects all values in `originals`, without the cost of hashing them.
    pub(super) fn recording(originals: &'b mut Values) -> Self {
        Visitor {
            masks: None,
            has_masked_names: false,
            embedded: 0,
            selection: Selection::new(&[], Some("")),
            has_fields: false,
            originals,
            narrowed: 0,
            has_typed_time: false,
        }
    }

    fn pseudonyms(&self) -> Option<&'a Pseudonyms> {
        self.masks.as_ref().map(|(pseudonyms, ..)| *pseudonyms)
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
        let new = self.pseudonyms()?.text(value);
        self.report(value, new.as_bytes());
        Some(new)
    }

    fn report(&mut self, original: &[u8], replacement: &[u8]) {
        if let Some((.., replaced)) = &mut self.masks {
            replaced.add(self.selection.selected(), original, replacement);
        }
    }

    fn remember(&mut self, value: &[u8]) {
        // Empty values and zeros are not masked, so a key or header cannot reveal them.
        if value != b"0" && value.iter().any(|byte| *byte != 0) {
            self.originals.push(value);
        }
    }
}

impl Rewriter for Visitor<'_, '_> {
    fn enter(&mut self, names: &[&str]) {
        self.has_fields = true;
        self.selection.enter(names);
    }

    fn leave(&mut self) {
        self.selection.leave();
    }

    fn only_reads(&self) -> bool {
        self.masks.is_none()
    }

    fn is_selected(&self) -> bool {
        self.selection.selected().is_some()
    }

    fn name(&mut self, name: &str) -> Option<String> {
        if !self.is_selected() {
            return None;
        }
        let stays = match &mut self.masks {
            Some((_, naming, candidates, _)) => naming.lets_stay(name, candidates),
            None => !is_data(name),
        };
        if stays {
            return None;
        }
        self.has_masked_names = true;
        self.text(name.as_bytes())
    }

    fn string(&mut self, value: &[u8]) -> Result<Option<Vec<u8>>, Unreadable> {
        let json = self.embedded_json(value)?;
        if json.is_some() || !self.is_selected() {
            return Ok(json.filter(|json| !self.only_reads() && json != value));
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
        let new = self.pseudonyms().map_or_else(|| value.to_vec(), |pseudonyms| pseudonyms.binary(value));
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
        let Some(pseudonyms) = self.pseudonyms() else { return value };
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
        self.pseudonyms().map_or(0, |pseudonyms| pseudonyms.time(nanos))
    }
}
