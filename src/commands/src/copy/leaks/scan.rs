//! Walks the records of one topic, and collects the evidence for each field. Pure.

use super::evidence::{Clue, Evidence};
use super::originals::Originals;
use super::search::Search;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use ottla_schema::json;
use ottla_schema::rewrite::{Rewriter, Unreadable};
use serde_json::Value;
use std::collections::BTreeMap;

/// Further fields, and those with a longer path, count as their key, value or headers as a whole.
const FIELDS_MAX: usize = 2_000;
const PATH_BYTES_MAX: usize = 500;
/// Deeper JSON inside strings is searched as text.
const EMBEDDED_MAX: usize = 4;
/// Stands for a name that may be data.
pub(crate) const HIDDEN: &str = "*";

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Part {
    Key,
    Value,
    /// The path begins with the header's name.
    Header,
}

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Field {
    pub part: Part,
    /// Names that are safe to print.
    pub path: Vec<String>,
}

/// A field with a leak.
#[derive(Debug, PartialEq)]
pub(super) struct Finding {
    pub field: Field,
    pub records: u64,
    /// Whether the field repeats only values that most masked records have.
    pub is_constant: bool,
}

pub(crate) struct Scan<'a> {
    originals: &'a Originals,
    fields: BTreeMap<Field, Evidence>,
    records: u64,
    /// The number of records that could only be searched as text.
    pub unparsed: u64,
    part: Part,
    /// The names of the current path, and where each begins.
    names: String,
    starts: Vec<usize>,
    embedded: usize,
    part_has_leak: bool,
}

impl<'a> Scan<'a> {
    pub(crate) fn new(originals: &'a Originals) -> Scan<'a> {
        Scan {
            originals,
            fields: BTreeMap::new(),
            records: 0,
            unparsed: 0,
            part: Part::Value,
            names: String::new(),
            starts: Vec::new(),
            embedded: 0,
            part_has_leak: false,
        }
    }

    /// Searches one line of a records file.
    pub(crate) fn line(&mut self, line: &str) {
        self.records += 1;
        let Ok(record) = serde_json::from_str::<Value>(line) else {
            // A decoded record can exceed the parser's limits, as 1e999 does.
            self.unparsed += 1;
            self.part = Part::Value;
            return self.search(|search| search.text(line));
        };
        self.part = Part::Key;
        self.payload(&record["key"], &record["key_base64"], &record["key_decoded"]);
        self.part = Part::Value;
        self.payload(&record["value"], &record["value_base64"], &record["value_decoded"]);
        self.part = Part::Header;
        for header in record["headers"].as_array().into_iter().flatten() {
            self.enter(&[header["key"].as_str().unwrap_or_default()]);
            self.payload(&header["value"], &header["value_base64"], &Value::Null);
            self.leave();
        }
    }

    pub(crate) fn finish(self) -> impl Iterator<Item = Finding> + use<> {
        let pairs = self.originals.ids.saturating_mul(self.records);
        let finding = move |(field, it): (Field, Evidence)| Finding {
            field,
            records: it.leaks(pairs),
            is_constant: it.is_constant(),
        };
        self.fields.into_iter().map(finding).filter(|it| it.records > 0)
    }

    fn payload(&mut self, text: &Value, base64: &Value, decoded: &Value) {
        let binary = base64.as_str().and_then(|it| STANDARD.decode(it).ok());
        let Some(bytes) = text.as_str().map(str::as_bytes).or(binary.as_deref()) else { return };
        self.part_has_leak = false;
        if decoded.is_null() {
            return match text.as_str() {
                Some(text) => self.text(text),
                None => self.search(|search| search.binary(bytes)),
            };
        }
        self.decoded(decoded);
        // Decoding drops the Protobuf fields that are not in the schema.
        if !self.part_has_leak && is_certain(self.originals, |search| search.binary(bytes)) {
            self.search(|search| (search.found)(Clue::Certain));
        }
    }

    fn decoded(&mut self, value: &Value) {
        match value {
            Value::Null | Value::Bool(_) => {}
            Value::Number(number) => _ = self.number(&number.to_string()),
            Value::String(text) => self.text(text),
            Value::Array(items) => items.iter().for_each(|item| self.decoded(item)),
            Value::Object(fields) => {
                for (name, value) in fields {
                    self.enter(&[name]);
                    self.decoded(value);
                    self.leave();
                }
            }
        }
    }

    fn text(&mut self, text: &str) {
        if self.embedded <= EMBEDDED_MAX && text.trim_ascii_start().starts_with(['{', '[', '"']) {
            let (depth, bytes) = (self.starts.len(), self.names.len());
            self.embedded += 1;
            // Unlike `Value`, this visits repeated names, and keeps all digits of a number.
            let is_json = json::rewrite_connect(text.as_bytes(), self).is_ok();
            self.embedded -= 1;
            if is_json {
                return;
            }
            self.starts.truncate(depth);
            self.names.truncate(bytes);
        }
        self.search(|search| search.value(text));
    }

    /// Adds what `run` finds to the evidence of the current field.
    fn search(&mut self, run: impl FnOnce(&mut Search<'_>)) {
        let (originals, mut current) = (self.originals, None);
        let found = &mut |clue| {
            self.part_has_leak |= clue == Clue::Certain;
            let (_, evidence) = current.get_or_insert_with(|| {
                let field = self.field();
                self.fields.remove_entry(&field).unwrap_or((field, Evidence::default()))
            });
            evidence.add(clue, self.records);
        };
        run(&mut Search { originals, found });
        self.fields.extend(current);
    }

    fn field(&self) -> Field {
        let whole = Field { part: self.part, path: Vec::new() };
        if self.names.len() + self.starts.len() > PATH_BYTES_MAX {
            return whole;
        }
        let ends = self.starts.iter().skip(1).copied().chain([self.names.len()]);
        let names = self.starts.iter().zip(ends).map(|(start, end)| shown(self.originals, &self.names[*start..end]));
        let field = Field { part: self.part, path: names.map(str::to_owned).collect() };
        if self.fields.len() < FIELDS_MAX || self.fields.contains_key(&field) { field } else { whole }
    }
}

/// Returns `name`, unless it may be or contain a masked value.
pub(super) fn shown<'a>(originals: &Originals, name: &'a str) -> &'a str {
    if originals.may_print(name) && !is_certain(originals, |search| search.text(name)) { name } else { HIDDEN }
}

/// Whether `run` finds a value of which one match is a leak.
pub(crate) fn is_certain(originals: &Originals, run: impl FnOnce(&mut Search<'_>)) -> bool {
    let mut is_found = false;
    run(&mut Search { originals, found: &mut |clue| is_found |= clue == Clue::Certain });
    is_found
}

/// Only reads: the rewritten JSON is discarded.
impl Rewriter for Scan<'_> {
    fn enter(&mut self, names: &[&str]) {
        let name = names.first().copied().unwrap_or_default();
        self.starts.push(self.names.len());
        self.names += name;
        self.search(|search| search.text(name));
    }

    fn leave(&mut self) {
        self.names.truncate(self.starts.pop().unwrap_or(0));
    }

    fn is_selected(&self) -> bool {
        true
    }

    fn name(&mut self, _: &str) -> Option<String> {
        None
    }

    fn string(&mut self, value: &[u8]) -> Result<Option<Vec<u8>>, Unreadable> {
        self.text(str::from_utf8(value).map_err(|_| Unreadable::Malformed)?);
        Ok(None)
    }

    fn bytes(&mut self, value: &[u8]) -> Result<Option<Vec<u8>>, Unreadable> {
        self.search(|search| search.binary(value));
        Ok(None)
    }

    fn fixed(&mut self, value: &[u8]) -> Vec<u8> {
        self.search(|search| search.binary(value));
        value.to_vec()
    }

    fn number(&mut self, value: &str) -> String {
        self.search(|search| search.text(value));
        value.to_owned()
    }

    fn kept(&mut self, value: &str) {
        self.search(|search| search.text(value));
    }

    fn time(&mut self, _: i128) -> u32 {
        0
    }
}
