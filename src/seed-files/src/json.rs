//! Reads the JSON of seeds and records files. serde_json's own values keep neither the spelling of numbers, nor
//! duplicate keys, nor lines, so this file makes values from the slices into which serde_json divides the text.

use crate::error::{LoadError, RecordError, SyntaxError};
use crate::simple::{Parser, Simple};
use crate::split::{self, Parts};
use crate::text::{self, File, Place};
use crate::yaml::{self, Entry, Kind, Value};
use memchr::{memchr, memchr_iter, memrchr, memrchr2};
use serde::de::IgnoredAny;
use std::borrow::Cow;
use std::collections::BTreeSet;

/// Up to this number of keys, comparing all pairs is faster than a set.
const COMPARED_KEYS_MAX: usize = 16;
/// The fields that a copy has only for human readers. They are skipped, so they may have any depth.
const DECODED_FIELDS: [&str; 2] = ["key_decoded", "value_decoded"];

/// Receives the records of a file.
pub(crate) trait Add {
    /// Returns false, and changes nothing, if a field is invalid. [`Add::general`] then gets the record, to name the line.
    fn simple(&mut self, record: Simple<'_>) -> Result<bool, RecordError>;
    fn general(&mut self, record: &Value<'_>) -> Result<(), LoadError>;
}

/// Whether a whole file is JSON and not YAML. One that is named `.json` must be.
pub(crate) fn is_json(file: &File) -> bool {
    file.text.trim_start().starts_with(['{', '['])
        && (file.extension == "json" || serde_json::from_str::<IgnoredAny>(&file.text).is_ok())
}

/// Parses a whole file of JSON or YAML.
pub fn parse_or_yaml(file: &File) -> Result<Value<'_>, LoadError> {
    if !is_json(file) {
        return yaml::parse(file);
    }
    let mut reader = Reader::new(&file.text, &file.start, Content::Seed);
    serde_json::from_str::<IgnoredAny>(&file.text).map_err(|error| reader.error(&file.text, &error))?;
    reader.value(file.text.trim_ascii(), 0)
}

/// Reads a sequence of records or lists of records, with any white space.
pub(crate) fn for_each_record(mut file: text::Reader<'_>, add: &mut dyn Add) -> Result<(), LoadError> {
    loop {
        let File { text, start, .. } = &file.part;
        // No token spans two lines, so a truncated record is an unexpected end, and never another error.
        let end = if file.is_at_end() { text.len() } else { memrchr2(b'\n', b'\r', text.as_bytes()).unwrap_or(0) };
        let mut reader = Reader::new(&text[..end], start, Content::Records);
        let used = reader.records(file.is_at_end(), add)?;
        if file.is_at_end() {
            return Ok(());
        }
        file.part.start = reader.place_at(used);
        file.part.text.drain(..used);
        file.read_more(&format!("the JSON from line {} on", file.part.start.line))?;
    }
}

#[derive(PartialEq)]
enum Content {
    Seed,
    Records,
}

/// All text that its methods take is a slice of `text`, and they must get it in ascending order.
struct Reader<'a> {
    text: &'a str,
    content: Content,
    parser: Parser<'a>,
    /// The current line, and its range in `text`.
    place: Place,
    line_start: usize,
    line_end: usize,
}

impl<'a> Reader<'a> {
    fn new(text: &'a str, start: &Place, content: Content) -> Reader<'a> {
        Reader {
            text,
            content,
            parser: Parser::default(),
            place: start.clone(),
            line_start: 0,
            line_end: end_of_line(text, 0),
        }
    }

    /// Returns the length of the complete records.
    fn records(&mut self, is_at_end: bool, add: &mut dyn Add) -> Result<usize, LoadError> {
        let mut rest = self.text.trim_ascii_start();
        while !rest.is_empty() {
            if let Some(length) = self.add_simple(rest, add)? {
                rest = rest[length..].trim_ascii_start();
                continue;
            }
            let (parts, length) = match split::first(rest) {
                Err(error) if error.is_eof() && !is_at_end => break,
                read => read.map_err(|error| self.error(rest, &error).with_form_of_records())?,
            };
            match parts {
                Parts::List(items) => {
                    for item in items {
                        if self.add_simple(item, add)?.is_none() {
                            add.general(&self.value(item, 0)?)?;
                        }
                    }
                }
                parts => add.general(&self.value_of(rest, parts, 0)?)?,
            }
            rest = rest[length..].trim_ascii_start();
        }
        Ok(self.text.len() - rest.len())
    }

    /// Adds the record with which `json` begins, and returns its length, unless it needs the general reader.
    fn add_simple(&mut self, json: &'a str, add: &mut dyn Add) -> Result<Option<usize>, LoadError> {
        let Some((record, length)) = self.parser.record(json) else { return Ok(None) };
        Ok(add.simple(record).map_err(|why| self.place_of(json).error(why))?.then_some(length))
    }

    /// `json` is one valid value.
    fn value(&mut self, json: &'a str, depth: usize) -> Result<Value<'a>, LoadError> {
        let parts = match json.as_bytes().first() {
            Some(b'{' | b'[') => split::first(json).map_err(|error| self.error(json, &error))?.0,
            _ => Parts::Scalar(json),
        };
        self.value_of(json, parts, depth)
    }

    fn value_of(&mut self, json: &'a str, parts: Parts<'a>, depth: usize) -> Result<Value<'a>, LoadError> {
        let place = self.place_of(json);
        yaml::check_depth(depth, &place)?;
        let kind = match parts {
            Parts::Object(members) => Kind::Map(self.entries(&members, depth)?.into()),
            Parts::List(items) => {
                Kind::List(items.into_iter().map(|item| self.value(item, depth + 1)).collect::<Result<_, _>>()?)
            }
            Parts::Scalar(quoted) if quoted.as_bytes()[0] == b'"' => Kind::Text(self.unquote(quoted)?),
            Parts::Scalar(plain) => Kind::Plain(plain.into()),
        };
        Ok(Value { place, kind })
    }

    fn entries(&mut self, members: &[(&'a str, &'a str)], depth: usize) -> Result<Vec<Entry<'a>>, LoadError> {
        let mut entries: Vec<Entry<'a>> = Vec::with_capacity(members.len());
        let mut keys = (members.len() > COMPARED_KEYS_MAX).then(BTreeSet::new);
        for &(quoted, json) in members {
            let (place, key) = (self.place_of(quoted), self.unquote(quoted)?);
            let is_duplicate = match &mut keys {
                Some(keys) => !keys.insert(key.clone()),
                None => entries.iter().any(|earlier| earlier.key == key),
            };
            if is_duplicate {
                return Err(place.error(SyntaxError::DuplicateKey { key: yaml::shown(&key) }));
            }
            let is_of_record = depth == 0 && self.content == Content::Records;
            let value = if is_of_record && DECODED_FIELDS.contains(&&*key) {
                Value { place: place.clone(), kind: Kind::Plain("".into()) }
            } else {
                self.value(json, depth + 1)?
            };
            entries.push(Entry { key, place, value });
        }
        Ok(entries)
    }

    fn unquote(&self, quoted: &'a str) -> Result<Cow<'a, str>, LoadError> {
        let reason = "an escaped UTF-16 surrogate is not paired";
        split::unquote(quoted).map_err(|_| self.place.error(SyntaxError::Json { reason: reason.to_owned() }))
    }

    fn place_of(&mut self, slice: &str) -> Place {
        self.place_at(self.position_of(slice))
    }

    fn position_of(&self, slice: &str) -> usize {
        slice.as_ptr().addr() - self.text.as_ptr().addr()
    }

    fn place_at(&mut self, position: usize) -> Place {
        if position > self.line_end {
            let passed = &self.text.as_bytes()[self.line_end..position];
            self.place.line += memchr_iter(b'\n', passed).count();
            self.line_start = self.line_end + memrchr(b'\n', passed).unwrap_or(0) + 1;
            self.line_end = end_of_line(self.text, position);
        }
        self.place.clone()
    }

    /// `error` counts its lines and bytes from the start of `json`.
    fn error(&mut self, json: &str, error: &serde_json::Error) -> LoadError {
        let first_line = self.place_of(json).line;
        let lines: usize = json.split_inclusive('\n').take(error.line().saturating_sub(1)).map(str::len).sum();
        let position = self.position_of(json) + json.floor_char_boundary((lines + error.column()).saturating_sub(1));
        let place = self.place_at(position);
        let message = error.to_string();
        let why = message.rsplit_once(" at line ").map_or(&*message, |(why, _)| why);
        let mut reason = format!("{why}, in column {}", self.text[self.line_start..position].chars().count() + 1);
        // An editor may not show the character that was not expected.
        if let Some(found) = self.text[position..].chars().next().filter(|it| !matches!(it, ' '..='~' | '\n' | '\r'))
            && !error.is_eof()
            && !why.starts_with("control character")
        {
            reason += &format!(", which has {found:?}");
        }
        // The cause may be an earlier record that is not closed.
        if first_line != place.line {
            reason += &format!(", within the value that begins in line {first_line}");
        }
        place.error(SyntaxError::Json { reason })
    }
}

fn end_of_line(text: &str, position: usize) -> usize {
    memchr(b'\n', &text.as_bytes()[position..]).map_or(text.len(), |at| position + at)
}
