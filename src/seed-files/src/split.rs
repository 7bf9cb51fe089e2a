//! Divides JSON into its parts, one level at a time. The parts keep their spelling, and are slices of the input.

use serde::Deserialize;
use serde::de::{MapAccess, Visitor};
use serde_json::Deserializer;
use serde_json::value::RawValue;
use std::borrow::Cow;
use std::fmt;

/// Keys are still in quotes, and may repeat.
type Members<'a> = Vec<(&'a str, &'a str)>;

#[derive(Debug)]
pub(crate) enum Parts<'a> {
    Object(Members<'a>),
    List(Vec<&'a str>),
    Scalar(&'a str),
}

/// Returns the parts of the value with which `text` begins, and its length.
pub(crate) fn first(text: &str) -> serde_json::Result<(Parts<'_>, usize)> {
    match text.as_bytes().first() {
        Some(b'{') => read(text, |Object(members)| Parts::Object(members)),
        Some(b'[') => read(text, |items: Vec<&RawValue>| Parts::List(items.into_iter().map(RawValue::get).collect())),
        _ => read(text, |scalar: &RawValue| Parts::Scalar(scalar.get())),
    }
}

/// Returns the text of a string that [`first`] has returned. It fails if an escaped surrogate is not paired.
pub(crate) fn unquote(quoted: &str) -> serde_json::Result<Cow<'_, str>> {
    let text = &quoted[1..quoted.len() - 1];
    if text.contains('\\') { serde_json::from_str(quoted).map(Cow::Owned) } else { Ok(text.into()) }
}

fn read<'a, T: Deserialize<'a>>(
    text: &'a str,
    convert: impl FnOnce(T) -> Parts<'a>,
) -> serde_json::Result<(Parts<'a>, usize)> {
    let mut values = Deserializer::from_str(text).into_iter();
    let value = values.next().unwrap_or_else(|| serde_json::from_str(""))?;
    Ok((convert(value), values.byte_offset()))
}

struct Object<'a>(Members<'a>);

impl<'a> Deserialize<'a> for Object<'a> {
    fn deserialize<D: serde::Deserializer<'a>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(Object(Vec::with_capacity(8)))
    }
}

impl<'a> Visitor<'a> for Object<'a> {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'a>>(mut self, mut map: A) -> Result<Self, A::Error> {
        while let Some((key, value)) = map.next_entry::<&RawValue, &RawValue>()? {
            self.0.push((key.get(), value.get()));
        }
        Ok(self)
    }
}
