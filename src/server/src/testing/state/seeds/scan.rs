//! Reads the usual line of a records file, as `ottla copy` and the web UI write it, without building a tree.
//!
//! Invariant: a line is either read exactly as the seed's general parser reads it, or left to that parser. It handles
//! the other forms, such as an object as a value, and reports all errors.

use super::entry::{Entry, Field, Header};
use base64::Engine;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use serde::de::value::MapAccessDeserializer;
use serde::de::{Error, IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};
use std::borrow::Cow;
use std::fmt;
use std::marker::PhantomData;

/// Duplicates in a mapping of headers are found by comparing all pairs, so larger ones are left to the general parser.
const MAPPED_HEADERS_MAX: usize = 64;

/// The properties of a topic that change the meaning of a line.
#[derive(Clone, Copy, Debug)]
pub struct Format {
    pub has_key_schema: bool,
    pub has_value_schema: bool,
    pub keeps_offsets: bool,
}

/// Returns the record of a line. The caller must still check its partition, offset and timestamp.
pub fn record(line: &str, format: Format) -> Option<Entry<'_>> {
    let Object(line) = serde_json::from_str::<Object<Line<'_>>>(line).ok()?;
    let needs_encoding = format.has_key_schema && matches!(line.key, Text::Given(_))
        || format.has_value_schema && matches!(line.value, Text::Given(_));
    if needs_encoding || matches!((&line.value, &line.value_base64), (Text::Missing, Text::Missing)) {
        return None;
    }
    let is_log_append_time = match line.timestamp_type {
        None => false,
        Some("CreateTime") if format.keeps_offsets => false,
        Some("LogAppendTime") if format.keeps_offsets => true,
        Some(_) => return None,
    };
    Some(Entry {
        key: bytes(line.key, line.key_base64)?.map(|bytes| Field { schema: None, bytes }),
        value: bytes(line.value, line.value_base64)?.map(|bytes| Field { schema: None, bytes }),
        headers: line.headers.unwrap_or_default().0,
        partition: line.partition,
        timestamp_ms: line.timestamp,
        offset: line.offset.filter(|_| format.keeps_offsets),
        is_log_append_time,
    })
}

/// Returns the position of the first control character that is not white space.
pub fn control_character(text: &str) -> Option<usize> {
    let is_control = |byte: u8| (byte < b' ') & (byte != b'\t') & (byte != b'\n') & (byte != b'\r') & (byte != 0x0c);
    // Unlike `position`, a loop without an early exit can be vectorized.
    let has_any = text.as_bytes().iter().fold(false, |found, byte| found | is_control(*byte));
    if has_any { text.bytes().position(is_control) } else { None }
}

/// Reads nullable bytes from one of their two fields. Returns `None` if they are left to the general parser.
fn bytes<'a>(text: Text<'a>, base64: Text<'a>) -> Option<Option<Cow<'a, [u8]>>> {
    Some(match (text.given(), base64.given()) {
        (None, None) => None,
        (Some(Cow::Borrowed(text)), None) => Some(text.as_bytes().into()),
        (Some(Cow::Owned(text)), None) => Some(text.into_bytes().into()),
        (None, Some(text)) => Some(STANDARD_NO_PAD.decode(text.trim_end_matches('=')).ok()?.into()),
        (Some(_), Some(_)) => return None,
    })
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Line<'a> {
    #[serde(borrow)]
    key: Text<'a>,
    key_base64: Text<'a>,
    value: Text<'a>,
    value_base64: Text<'a>,
    headers: Option<Headers<'a>>,
    partition: Option<i32>,
    offset: Option<i64>,
    timestamp: Option<i64>,
    timestamp_type: Option<&'a str>,
    #[serde(rename = "topic")]
    _topic: Option<&'a str>,
    #[serde(rename = "key_decoded")]
    _key_decoded: IgnoredAny,
    #[serde(rename = "value_decoded")]
    _value_decoded: IgnoredAny,
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct ListedHeader<'a> {
    #[serde(borrow)]
    key: Text<'a>,
    value: Text<'a>,
    value_base64: Text<'a>,
}

#[derive(Default, Deserialize)]
#[serde(from = "Option<Borrowed<'a>>", bound = "'de: 'a")]
enum Text<'a> {
    #[default]
    Missing,
    Null,
    Given(Cow<'a, str>),
}

/// A string that is copied only if it has escapes.
#[derive(Deserialize)]
struct Borrowed<'a>(#[serde(borrow)] Cow<'a, str>);

impl<'a> From<Option<Borrowed<'a>>> for Text<'a> {
    fn from(text: Option<Borrowed<'a>>) -> Text<'a> {
        text.map_or(Text::Null, |it| Text::Given(it.0))
    }
}

impl<'a> Text<'a> {
    fn given(self) -> Option<Cow<'a, str>> {
        if let Text::Given(text) = self { Some(text) } else { None }
    }
}

/// A struct that must be written as an object. A derived deserializer alone would also accept a list.
struct Object<T>(T);

impl<'de, T: Deserialize<'de>> Deserialize<'de> for Object<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(ObjectVisitor(PhantomData)).map(Object)
    }
}

struct ObjectVisitor<T>(PhantomData<T>);

impl<'de, T: Deserialize<'de>> Visitor<'de> for ObjectVisitor<T> {
    type Value = T;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<T, A::Error> {
        T::deserialize(MapAccessDeserializer::new(map))
    }
}

#[derive(Default)]
struct Headers<'a>(Vec<Header<'a>>);

impl<'de: 'a, 'a> Deserialize<'de> for Headers<'a> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(Headers(Vec::with_capacity(8)))
    }
}

impl<'de: 'a, 'a> Visitor<'de> for Headers<'a> {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a list or an object")
    }

    fn visit_seq<A: SeqAccess<'de>>(mut self, mut list: A) -> Result<Self, A::Error> {
        while let Some(Object(ListedHeader { key, value, value_base64 })) = list.next_element()? {
            let header = key.given().zip(bytes(value, value_base64));
            self.0.push(header.ok_or_else(|| A::Error::custom("an unusual header"))?);
        }
        Ok(self)
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut map: A) -> Result<Self, A::Error> {
        while let Some((key, value)) = map.next_entry::<&str, Text<'a>>()? {
            if self.0.len() == MAPPED_HEADERS_MAX || self.0.iter().any(|(earlier, _)| earlier == key) {
                return Err(A::Error::custom("too many headers, or a duplicate"));
            }
            self.0.push((key.into(), bytes(value, Text::Missing).flatten()));
        }
        Ok(self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_line_of_a_copy_is_read_without_copying_its_text() {
        let line = r#"{"partition":1,"offset":7,"timestamp":-1,"key":"k","value_base64":"AAE=","value_decoded":{"a":1},
            "headers":[{"key":"h","value":"v"},{"key":"h","value":null}]}"#;
        let entry =
            record(line, Format { has_key_schema: false, has_value_schema: true, keeps_offsets: true }).unwrap();
        assert_eq!(entry.borrowed_headers(), [("h", Some(&b"v"[..])), ("h", None)]);
        assert!(matches!(entry.key.unwrap().bytes, Cow::Borrowed(b"k")));
        assert_eq!(*entry.value.unwrap().bytes, [0, 1]);
    }
}
