//! Values that carry their line numbers, and the parser that makes them from YAML.
//!
//! A scalar keeps its spelling, and gets a type only where it is used. So `no` and `010` stay text as a key or a name,
//! and `1.50` stays `1.50` in a record's JSON.

use crate::error::{FieldError, LoadError, SyntaxError};
use crate::text::{File, Place};
use saphyr_parser::{Event, Parser, ScalarStyle, StrInput, Tag};
use serde::de::IgnoredAny;
use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::rc::Rc;
use std::str::FromStr;

/// The nesting limit. It leaves 100 levels for a record's value, below the seed's own structure.
const DEPTH_MAX: usize = 105;
/// The size to which the aliases of one file may expand. Each value counts as its text plus [`VALUE_BYTES`].
const ALIAS_BYTES_MAX: usize = 256 << 20;
const VALUE_BYTES: usize = 64;
const SHOWN_CHARS_MAX: usize = 60;
/// What other tools call a field, in lower case and without punctuation.
const SYNONYMS: [(&str, &str); 5] = [
    ("payload", "value"),
    ("replicationfactor", "replicas"),
    ("replication", "replicas"),
    ("numpartitions", "partitions"),
    ("partitioncount", "partitions"),
];

#[derive(Clone, Debug)]
pub struct Value<'a> {
    pub place: Place,
    pub kind: Kind<'a>,
}

#[derive(Clone, Debug)]
pub enum Kind<'a> {
    /// A scalar without quotes, which may be a number, a boolean or null.
    Plain(Cow<'a, str>),
    Text(Cow<'a, str>),
    List(Rc<[Value<'a>]>),
    /// The keys are unique.
    Map(Rc<[Entry<'a>]>),
}

#[derive(Clone, Debug)]
pub struct Entry<'a> {
    pub key: Cow<'a, str>,
    pub place: Place,
    pub value: Value<'a>,
}

pub fn parse(file: &File) -> Result<Value<'_>, LoadError> {
    parse_yaml(file, None)
}

/// Parses a file that is a YAML list, with only one item in memory at a time.
pub fn for_each_item(file: &File, mut add: impl FnMut(&Value<'_>) -> Result<(), LoadError>) -> Result<(), LoadError> {
    // A syntax error is reported first, because it may be the reason why the item before it is invalid.
    let mut result = Ok(());
    let mut sink = |item: Value<'_>| {
        if result.is_ok() {
            result = add(&item);
        }
    };
    parse_yaml(file, Some(&mut sink))?.items("the file")?;
    result
}

/// Receives the items of a top-level list, which then stays empty.
type Sink<'s> = Option<&'s mut dyn FnMut(Value<'_>)>;

fn parse_yaml<'a>(File { text, start, .. }: &'a File, sink: Sink<'_>) -> Result<Value<'a>, LoadError> {
    // YAML forbids these characters, but the parser does not check.
    if let Some(at) = text.bytes().position(|byte| byte < b' ' && !byte.is_ascii_whitespace()) {
        let place = start.plus_lines(text[..at].matches('\n').count());
        return Err(place.error(SyntaxError::ControlCharacter { code: text.as_bytes()[at] }));
    }
    let parser = Parser::new_from_str(text);
    let mut reader =
        Reader { text, parser, start, sink, anchors: BTreeMap::new(), alias_bytes: 0, event_has_text: false };
    let mut root = Value { place: start.clone(), kind: Kind::Plain("".into()) };
    loop {
        match reader.next()? {
            (Event::StreamEnd, _) => return Ok(root),
            (Event::StreamStart | Event::DocumentStart(_) | Event::DocumentEnd, _) => {}
            (event, place) => match reader.value(event, place, 0)? {
                value if value.is_null() => {}
                value if root.is_null() => root = value,
                value => return Err(value.place.error(SyntaxError::SecondDocument)),
            },
        }
    }
}

struct Reader<'a, 's> {
    text: &'a str,
    parser: Parser<'a, StrInput<'a>>,
    start: &'a Place,
    sink: Sink<'s>,
    anchors: BTreeMap<usize, Value<'a>>,
    alias_bytes: usize,
    /// Whether the span of the last event covers any characters.
    event_has_text: bool,
}

impl<'a> Reader<'a, '_> {
    fn next(&mut self) -> Result<(Event<'a>, Place), LoadError> {
        match self.parser.next_event() {
            Some(Ok((event, span))) => {
                self.event_has_text = span.start != span.end;
                Ok((event, self.start.plus_lines(span.start.line().saturating_sub(1))))
            }
            Some(Err(error)) => {
                let lines = error.marker().line().saturating_sub(1);
                let line = self.text.lines().nth(lines).unwrap_or_default();
                let has_tab = line.trim_start_matches(' ').starts_with('\t');
                let why = if has_tab { "it is indented with a tab, and needs spaces" } else { error.info() };
                Err(self.start.plus_lines(lines).error(SyntaxError::Yaml { reason: why.to_owned() }))
            }
            None => Ok((Event::StreamEnd, self.start.clone())),
        }
    }

    /// Reads the value that begins with `event`.
    fn value(&mut self, event: Event<'a>, place: Place, depth: usize) -> Result<Value<'a>, LoadError> {
        check_depth(depth, &place)?;
        let (anchor, kind) = match event {
            Event::Alias(anchor) => {
                let value = self.anchors.get(&anchor).cloned();
                let value = value.ok_or_else(|| place.error(SyntaxError::RecursiveAlias))?;
                self.count_alias(&value, &place, depth)?;
                return Ok(value);
            }
            Event::Scalar(text, style, anchor, tag) => {
                check_tag(tag.as_deref(), "str", &place)?;
                let is_plain = style == ScalarStyle::Plain && tag.is_none();
                (anchor, if is_plain { Kind::Plain(text) } else { Kind::Text(text) })
            }
            Event::SequenceStart(anchor, tag) => {
                check_tag(tag.as_deref(), "seq", &place)?;
                (anchor, Kind::List(self.items(depth + 1)?.into()))
            }
            Event::MappingStart(anchor, tag) => {
                check_tag(tag.as_deref(), "map", &place)?;
                (anchor, Kind::Map(self.entries(depth + 1)?.into()))
            }
            _ => return Err(place.error(SyntaxError::MissingValue)),
        };
        let value = Value { place, kind };
        if anchor != 0 {
            self.anchors.insert(anchor, value.clone());
        }
        Ok(value)
    }

    fn items(&mut self, depth: usize) -> Result<Vec<Value<'a>>, LoadError> {
        let mut items = Vec::new();
        loop {
            match self.next()? {
                (Event::SequenceEnd, _) => return Ok(items),
                (event, place) => {
                    let item = self.value(event, place, depth)?;
                    match &mut self.sink {
                        Some(sink) if depth == 1 => sink(item),
                        _ => items.push(item),
                    }
                }
            }
        }
    }

    fn entries(&mut self, depth: usize) -> Result<Vec<Entry<'a>>, LoadError> {
        // The start of a mapping has no text of its own, unless it is a `{`.
        let is_in_braces = self.event_has_text;
        let mut entries = Vec::new();
        let mut keys = BTreeSet::new();
        let mut merged = None;
        loop {
            let (event, place) = self.next()?;
            if event == Event::MappingEnd {
                break;
            }
            // In `{{name}}` the inner braces are a key. Reading them first would report a missing colon instead.
            if matches!(event, Event::MappingStart(..)) {
                return Err(place.error(SyntaxError::ComplexKey));
            }
            let name = self.value(event, place.clone(), depth)?;
            let (Kind::Plain(key) | Kind::Text(key)) = &name.kind else {
                return Err(place.error(SyntaxError::ComplexKey));
            };
            let (event, value_place) = self.next()?;
            // The parser gives an omitted value the empty span of its colon, or else the span of the next `,` or `}`.
            let is_omitted = matches!(&event, Event::Scalar(text, ScalarStyle::Plain, 0, None) if text.is_empty());
            let has_no_colon = is_in_braces && is_omitted && self.event_has_text;
            let mut value = self.value(event, value_place, depth)?;
            let is_plain = matches!(name.kind, Kind::Plain(_));
            if matches!(&value.kind, Kind::Plain(text) if text.is_empty()) {
                // The parser puts an empty value at the next token, which may be lines further down.
                value.place = place.clone();
                if is_plain && key.contains(':') {
                    return Err(place.error(SyntaxError::NoSpaceAfterColon { key: name.shown() }));
                } else if has_no_colon {
                    return Err(place.error(SyntaxError::UnquotedComma { key: name.shown() }));
                }
            }
            if !keys.insert(key.clone()) {
                return Err(place.error(SyntaxError::DuplicateKey { key: name.shown() }));
            } else if is_plain && &**key == "<<" {
                merged = Some((entries.len(), value));
            } else {
                entries.push(Entry { key: key.clone(), place, value });
            }
        }
        if let Some((at, value)) = merged {
            let sources =
                if let Kind::List(sources) = &value.kind { &sources[..] } else { std::slice::from_ref(&value) };
            let mut added = Vec::new();
            for source in sources {
                added.extend(source.entries("<<")?.iter().filter(|it| keys.insert(it.key.clone())).cloned());
            }
            entries.splice(at..at, added);
        }
        Ok(entries)
    }

    /// Charges an alias against the expansion limit. It shares a collection's memory, but every use is traversed again.
    fn count_alias(&mut self, value: &Value, alias: &Place, depth: usize) -> Result<(), LoadError> {
        check_depth(depth, alias)?;
        self.alias_bytes += VALUE_BYTES + value.scalar().map_or(0, str::len);
        if self.alias_bytes > ALIAS_BYTES_MAX {
            return Err(alias.error(SyntaxError::AliasesTooLarge { mib_max: ALIAS_BYTES_MAX >> 20 }));
        }
        match &value.kind {
            Kind::Plain(_) | Kind::Text(_) => Ok(()),
            Kind::List(items) => items.iter().try_for_each(|item| self.count_alias(item, alias, depth + 1)),
            Kind::Map(entries) => entries.iter().try_for_each(|entry| {
                self.alias_bytes += entry.key.len();
                self.count_alias(&entry.value, alias, depth + 1)
            }),
        }
    }
}

pub fn check_depth(depth: usize, place: &Place) -> Result<(), LoadError> {
    if depth > DEPTH_MAX { Err(place.error(SyntaxError::TooDeep)) } else { Ok(()) }
}

fn check_tag(tag: Option<&Tag>, allowed: &str, place: &Place) -> Result<(), LoadError> {
    match tag.filter(|tag| !tag.is_yaml_core_schema() || tag.suffix != allowed) {
        Some(tag) => Err(place.error(SyntaxError::UnsupportedTag { tag: tag.suffix.clone() })),
        None => Ok(()),
    }
}

/// In these methods, `name` identifies the value in error messages.
impl<'a> Value<'a> {
    pub fn is_null(&self) -> bool {
        matches!(&self.kind, Kind::Plain(text) if matches!(&**text, "" | "~" | "null" | "Null" | "NULL"))
    }

    /// The text as it is written, unless this is a list or a mapping.
    pub fn scalar(&self) -> Option<&str> {
        match &self.kind {
            Kind::Plain(text) | Kind::Text(text) => Some(text),
            Kind::List(_) | Kind::Map(_) => None,
        }
    }

    pub fn text(&self, name: &str) -> Result<&str, LoadError> {
        self.scalar().filter(|_| !self.is_null()).ok_or_else(|| self.invalid(name, "text"))
    }

    pub fn number<T: FromStr + PartialOrd + Display>(&self, name: &str, min: T, max: T) -> Result<T, LoadError> {
        let number = self.scalar().and_then(|text| text.parse().ok()).filter(|it| (&min..=&max).contains(&it));
        number.ok_or_else(|| self.invalid(name, format_args!("a whole number from {min} to {max}")))
    }

    pub fn items(&self, name: &str) -> Result<&[Value<'a>], LoadError> {
        match &self.kind {
            Kind::List(items) => Ok(items),
            _ if self.is_null() => Ok(&[]),
            _ => Err(self.invalid(name, "a list")),
        }
    }

    pub fn entries(&self, name: &str) -> Result<&[Entry<'a>], LoadError> {
        match &self.kind {
            Kind::Map(entries) => Ok(entries),
            _ if self.is_null() => Ok(&[]),
            _ => Err(self.invalid(name, "a mapping of names to values")),
        }
    }

    /// Reads a mapping whose keys are among `allowed`.
    pub fn fields(&self, name: &'static str, allowed: &[&str]) -> Result<Fields<'_>, LoadError> {
        let Kind::Map(entries) = &self.kind else {
            return Err(self.invalid(name, format_args!("a mapping with the fields {}", allowed.join(", "))));
        };
        match entries.iter().find(|entry| !allowed.contains(&&*entry.key)) {
            Some(entry) => Err(entry.place.error(FieldError::Unknown {
                name: shown(&entry.key),
                hint: hint(&entry.key, allowed.iter().copied()),
                parent: name,
                allowed: allowed.join(", "),
            })),
            None => Ok(Fields { place: &self.place, entries }),
        }
    }

    pub fn invalid(&self, name: &str, allowed: impl Display) -> LoadError {
        self.place.error(FieldError::InvalidValue {
            name: name.to_owned(),
            value: self.shown(),
            allowed: allowed.to_string(),
        })
    }

    fn shown(&self) -> String {
        match &self.kind {
            Kind::Plain(text) if text.is_empty() => "empty".to_owned(),
            Kind::Plain(text) | Kind::Text(text) => shown(text),
            Kind::List(_) => "a list".to_owned(),
            Kind::Map(_) => "a mapping".to_owned(),
        }
    }

    /// Compact JSON, with the keys in their order and the numbers as they are written.
    pub fn json(&self) -> Result<String, LoadError> {
        let mut json = String::new();
        self.write_json(&mut json)?;
        Ok(json)
    }

    fn write_json(&self, out: &mut String) -> Result<(), LoadError> {
        match &self.kind {
            _ if self.is_null() => out.push_str("null"),
            Kind::Plain(text) if matches!(&**text, "true" | "True" | "TRUE") => out.push_str("true"),
            Kind::Plain(text) if matches!(&**text, "false" | "False" | "FALSE") => out.push_str("false"),
            Kind::Plain(text) if is_number(text) => {
                if serde_json::from_str::<IgnoredAny>(text).is_err() {
                    return Err(self.place.error(SyntaxError::NotJsonNumber { text: text.to_string() }));
                }
                out.push_str(text);
            }
            Kind::Plain(text) | Kind::Text(text) => out.push_str(&json_string(text)),
            Kind::List(items) => {
                out.push('[');
                for (at, item) in items.iter().enumerate() {
                    out.push_str(if at == 0 { "" } else { "," });
                    item.write_json(out)?;
                }
                out.push(']');
            }
            Kind::Map(entries) => {
                out.push('{');
                for (at, entry) in entries.iter().enumerate() {
                    out.push_str(if at == 0 { "" } else { "," });
                    out.push_str(&json_string(&entry.key));
                    out.push(':');
                    entry.value.write_json(out)?;
                }
                out.push('}');
            }
        }
        Ok(())
    }
}

/// Returns whether YAML interprets this text as a number.
fn is_number(text: &str) -> bool {
    let unsigned = text.strip_prefix(['-', '+']).unwrap_or(text);
    let has_radix = |prefix, radix| {
        unsigned.strip_prefix(prefix).is_some_and(|it| !it.is_empty() && it.chars().all(|digit| digit.is_digit(radix)))
    };
    unsigned.starts_with(|first: char| first.is_ascii_digit() || first == '.')
        && (unsigned.parse::<f64>().is_ok()
            || has_radix("0x", 16)
            || has_radix("0o", 8)
            || [".inf", ".nan"].iter().any(|word| unsigned.eq_ignore_ascii_case(word)))
}

pub fn json_string(text: &str) -> String {
    serde_json::to_string(text).unwrap_or_default()
}

pub fn shown(text: &str) -> String {
    match text.char_indices().nth(SHOWN_CHARS_MAX) {
        Some((end, _)) => format!("{:?}…", &text[..end]),
        None => format!("{text:?}"),
    }
}

/// Returns ` (did you mean …?)`, or an empty string if no known name is similar.
pub fn hint<'a>(typed: &str, known: impl Iterator<Item = &'a str>) -> String {
    let typed: String = typed.to_lowercase().chars().take(SHOWN_CHARS_MAX).collect();
    let letters = typed.replace(['_', '-', '.'], "");
    let distance = |name: &str| {
        let is_synonym = SYNONYMS.iter().any(|(other, own)| *other == letters && *own == name);
        if is_synonym { 0 } else { strsim::osa_distance(&typed, name) }
    };
    let nearest = known.map(|name| (distance(name), name)).min();
    let near = nearest.filter(|(distance, name)| *distance <= 1 + name.len() / 4);
    near.map(|(_, name)| format!(" (did you mean {name}?)")).unwrap_or_default()
}

#[derive(Clone, Copy, Debug)]
pub struct Fields<'a> {
    pub place: &'a Place,
    entries: &'a [Entry<'a>],
}

impl<'a> Fields<'a> {
    /// The field, even if it is null.
    pub fn given(&self, name: &str) -> Option<&'a Value<'a>> {
        self.entries.iter().find(|entry| &*entry.key == name).map(|entry| &entry.value)
    }

    /// The field, unless it is null.
    pub fn get(&self, name: &str) -> Option<&'a Value<'a>> {
        self.given(name).filter(|value| !value.is_null())
    }

    /// A boolean field, which is false by default.
    pub fn flag(&self, name: &str) -> Result<bool, LoadError> {
        let Some(value) = self.get(name) else { return Ok(false) };
        let flag = value.scalar().and_then(|text| text.to_lowercase().parse().ok());
        flag.ok_or_else(|| value.invalid(name, "true or false"))
    }

    /// Fails if one of these fields is set. `needed` is the condition under which they are allowed.
    pub fn reject(&self, names: &[&'static str], needed: &'static str) -> Result<(), LoadError> {
        let found = names.iter().find_map(|name| Some((*name, self.get(name)?)));
        found.map_or(Ok(()), |(name, value)| Err(value.place.error(FieldError::Needs { name, needed })))
    }

    pub fn required(&self, name: &str) -> Result<&'a Value<'a>, LoadError> {
        self.given(name).ok_or_else(|| self.place.error(FieldError::Missing { name: name.to_owned() }))
    }

    /// Reads a mapping, or a JSON object as text.
    pub fn object(&self, name: &str) -> Result<Option<serde_json::Map<String, serde_json::Value>>, LoadError> {
        let Some(value) = self.get(name) else { return Ok(None) };
        let json = value.scalar().map_or_else(|| value.json(), |text| Ok(text.to_owned()))?;
        serde_json::from_str(&json).map(Some).map_err(|_| value.invalid(name, "a mapping, or a JSON object as text"))
    }

    pub fn items(&self, name: &str) -> Result<&'a [Value<'a>], LoadError> {
        self.get(name).map_or(Ok(&[][..]), |value| value.items(name))
    }
}
