//! Decodes a record to Protobuf's JSON mapping: camelCase names, 64-bit integers as strings, bytes in base64, and the
//! well-known types in their short forms. A value without a short form, such as a time in the year 10000 or an `Any` of
//! an unknown type, is shown as a plain message. Fields that the schema does not declare are left out, which makes the
//! text inexact.

use std::collections::HashSet;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use chrono::{DateTime, Datelike, Timelike};
use indexmap::IndexMap;
use ottla_java::double_text;

use super::encode::{TYPE_MEMBER, can_be_named, default_of, find};
use super::indexes;
use super::options::float;
use super::pool::{Field, Label, Message, Pool, Type, camel_case, snake_case};
use super::values::{self, Scalar, Values};
use super::wire::{self, Raw};
use crate::memory::{Memory, quoted_bytes};
use crate::{DEPTH_MAX, DecodedText, Extent, Inexact, Invalid, Work};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Style {
    /// Shows only the fields that are set, and sorts maps by key.
    Brief,
    /// Prints like Confluent's console consumer: with the defaults of fields, and with Java's numbers and escapes.
    Java,
    /// Like `Java`, but with the field names of the schema.
    JavaWithFieldNames,
    /// Like `Brief`, but with the defaults of fields that do not track presence. Encoding the result sets no new field.
    Defaults,
    /// Like `Defaults`, but with the field names of the schema.
    DefaultsWithFieldNames,
    /// Like `Defaults`, but with the message's name in `@type` if the JSON could be encoded as the first message.
    Readable,
}

impl Style {
    fn is_java(self) -> bool {
        matches!(self, Style::Java | Style::JavaWithFieldNames)
    }

    fn has_field_names(self) -> bool {
        matches!(self, Style::JavaWithFieldNames | Style::DefaultsWithFieldNames)
    }
}

pub(super) fn record(pool: &Pool, mut payload: &[u8], style: Style, extent: Extent) -> Result<DecodedText, Invalid> {
    let candidates = indexes::messages(pool, &mut payload)?;
    let message = candidates[0];
    let decode = |message: &Message, name: Option<&str>| as_json(pool, message, name, payload, style, extent);
    let name = (style == Style::Readable && passes_for_first(pool, message, payload)).then_some(message.name.as_str());
    let decoded = decode(message, name);
    let differs =
        |other: &Message| decode(other, name).as_ref().map(|it| &it.text) != decoded.as_ref().map(|it| &it.text);
    match candidates[1..].iter().find(|other| differs(other)) {
        Some(other) => Err(Invalid(format!(
            "the record may be a `{}` or a `{}`: some writers count maps and groups as messages, and Java does not",
            message.name, other.name
        ))),
        None => decoded,
    }
}

/// Returns the schema's first message if `message` is another one, and `@type` can select it.
pub(super) fn first_instead_of<'a>(pool: &'a Pool, message: &Message) -> Option<&'a Message> {
    let (_, first) = find(pool, None).ok()?;
    (first.name != message.name && can_be_named(first) && can_be_named(message)).then_some(first)
}

/// Whether the schema's first message is another one, and has a field for each member of this record's JSON.
fn passes_for_first(pool: &Pool, message: &Message, payload: &[u8]) -> bool {
    let Some(first) = first_instead_of(pool, message) else { return false };
    let names = HashSet::<&String>::from_iter(first.fields.values().flat_map(|it| [&it.json_name, &it.name]));
    let with_defaults = message.fields.values().filter(|it| !it.has_presence && !it.name.starts_with('['));
    let set = wire::fields(payload).filter_map(|(number, _)| message.fields.get(&number));
    with_defaults.chain(set).all(|field| names.contains(&field.json_name))
}

fn as_json(
    pool: &Pool,
    message: &Message,
    name: Option<&str>,
    payload: &[u8],
    style: Style,
    extent: Extent,
) -> Result<DecodedText, Invalid> {
    let (out, memory, work) = (String::new(), Memory::default(), Work::default());
    let mut decoder = Decoder { pool, style, extent, name, out, memory, work, depth: 0, inexact: None };
    let decoded = decoder.message(message, &[Raw::Bytes(payload)]).and_then(|()| decoder.check_size(0));
    if !extent.is_reached(decoder.out.len()) {
        decoded?;
    }
    Ok(DecodedText { text: decoder.out, inexact: decoder.inexact, _memory: decoder.memory })
}

type Decoded = Result<(), Invalid>;

struct Decoder<'a> {
    pool: &'a Pool,
    style: Style,
    extent: Extent,
    /// The `@type` of the outermost message, until it has been written.
    name: Option<&'a str>,
    out: String,
    /// Covers `out`, and the values of the messages that are being written.
    memory: Memory,
    work: Work,
    depth: usize,
    inexact: Option<Inexact>,
}

/// The well-known types that are not shown as an object of their fields.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum WellKnown {
    /// `Struct`, `ListValue` and the wrapper types, which are shown as the value of their only field.
    OnlyField,
    Value,
    Timestamp,
    Duration,
    FieldMask,
    Any,
}

pub(crate) fn well_known_type(message: &Message) -> Option<WellKnown> {
    Some(match message.name.strip_prefix("google.protobuf.")? {
        "Struct" | "ListValue" | "DoubleValue" | "FloatValue" | "Int64Value" | "UInt64Value" | "Int32Value"
        | "UInt32Value" | "BoolValue" | "StringValue" | "BytesValue" => WellKnown::OnlyField,
        "Value" => WellKnown::Value,
        "Timestamp" => WellKnown::Timestamp,
        "Duration" => WellKnown::Duration,
        "FieldMask" => WellKnown::FieldMask,
        "Any" => WellKnown::Any,
        _ => return None,
    })
}

impl<'a> Decoder<'a> {
    fn check_size(&mut self, more_bytes: usize) -> Decoded {
        if self.extent.stops(self.out.len(), more_bytes) {
            return Err(Invalid(format!("the record has more than {} bytes as JSON", self.extent.bytes_max())));
        }
        self.memory.add_buffer(self.out.len())
    }

    fn read<'r>(&mut self, message: &Message, parts: &[Raw<'r>]) -> Result<Values<'r>, Invalid> {
        let values = values::read(message, parts, &mut self.work, &mut self.memory)
            .map_err(|why| Invalid(format!("in `{}`: {why}", message.name)))?;
        if self.inexact.is_none() && values::skips_any(message, parts) {
            self.inexact = Some(Inexact::UnknownField);
        } else if well_known_type(message) == Some(WellKnown::Value) && !has_json_form(&values) {
            self.inexact = Some(Inexact::DynamicValue);
        }
        Ok(values)
    }

    fn message(&mut self, message: &Message, parts: &[Raw<'_>]) -> Decoded {
        if self.depth == DEPTH_MAX {
            return Err(Invalid(format!("the record is nested more than {DEPTH_MAX} deep")));
        }
        self.depth += 1;
        let outer_bytes = self.memory.bytes;
        let values = self.read(message, parts)?;
        let raws = |number| values.get(&number).map_or(&[][..], Vec::as_slice);
        match well_known_type(message) {
            Some(WellKnown::OnlyField) if let Some(field) = message.fields.get(&1) => self.field(field, raws(1))?,
            Some(WellKnown::Value) => match values.first_key_value() {
                Some((number, raws)) => self.field(&message.fields[number], raws)?,
                None => self.out += "null",
            },
            Some(WellKnown::Any) if let Some((url, inner)) = self.packed_type(raws(1)) => {
                self.any(url, inner, raws(2))?
            }
            Some(kind) if let Some(text) = short_text(kind, self.style, raws(1), raws(2)) => self.string(&text)?,
            _ => {
                self.out.push('{');
                if let Some(name) = self.name.take() {
                    self.key(TYPE_MEMBER)?;
                    self.string(name)?;
                }
                self.members(message, &values)?;
            }
        }
        self.depth -= 1;
        self.memory.bytes = outer_bytes;
        Ok(())
    }

    /// Writes the members and the closing brace of an object.
    fn members(&mut self, message: &Message, values: &Values<'_>) -> Decoded {
        if self.style != Style::Brief {
            return self.all_members(message, values);
        }
        for (number, raws) in values {
            let field = &message.fields[number];
            if field.has_presence
                || field.label == Label::Repeated
                || !values::scalar(field.kind, raws.last()).is_zero()
            {
                self.key(&field.json_name)?;
                self.field(field, raws)?;
            }
        }
        self.out.push('}');
        Ok(())
    }

    fn all_members(&mut self, message: &Message, values: &Values<'_>) -> Decoded {
        let too_much = |_| Invalid(format!("there are more than {} values", Work::STEPS_MAX));
        self.work.spend(message.fields.len() / 16).map_err(too_much)?;
        for (number, field) in &message.fields {
            let has_default = self.style.is_java() && !field.is_proto3 && !field.is_message() && field.oneof.is_none();
            let is_extension = field.name.starts_with('[');
            if !values.contains_key(number) && (is_extension || (field.has_presence && !has_default)) {
                continue;
            }
            self.key(if self.style.has_field_names() { &field.name } else { &field.json_name })?;
            match values.get(number) {
                Some(raws) => self.field(field, raws)?,
                None if field.has_presence => {
                    let default = default_of(self.pool, field);
                    self.field(field, wire::field(&mut &default[..]).ok().map(|(_, raw)| raw).as_slice())?;
                }
                None => self.field(field, &[])?,
            }
        }
        self.out.push('}');
        Ok(())
    }

    fn key(&mut self, name: &str) -> Decoded {
        if !self.out.ends_with('{') {
            self.out.push(',');
        }
        self.string(name)?;
        self.out.push(':');
        Ok(())
    }

    fn field(&mut self, field: &Field, raws: &[Raw<'_>]) -> Decoded {
        if let Some((key, value)) = self.pool.map(field) {
            return self.map(&self.pool.messages[field.target], key, value, raws);
        }
        if field.label != Label::Repeated {
            return self.element(field, raws);
        }
        self.out.push('[');
        for (position, raw) in raws.chunks(1).enumerate() {
            self.out += if position == 0 { "" } else { "," };
            self.element(field, raw)?;
        }
        self.out.push(']');
        Ok(())
    }

    fn map(&mut self, entry: &Message, key: &Field, value: &Field, raws: &[Raw<'_>]) -> Decoded {
        let mut entries = IndexMap::new();
        for raw in raws.chunks(1) {
            let mut values = self.read(entry, raw)?;
            let name = match values::scalar(key.kind, values.get(&1).and_then(|raws| raws.last())) {
                Scalar::Bytes(bytes) => utf8(key, bytes)?.to_string(),
                Scalar::Integer(number) => number.to_string(),
                truth => (!truth.is_zero()).to_string(),
            };
            self.memory.add(name.len())?;
            entries.insert(name, values.remove(&2).unwrap_or_default());
            self.check_size(entries.len() * "\"\":0,".len())?;
        }
        if !self.style.is_java() {
            entries.sort_keys();
        }
        self.out.push('{');
        for (name, raws) in entries {
            self.key(&name)?;
            self.element(value, &raws)?;
        }
        self.out.push('}');
        Ok(())
    }

    fn element(&mut self, field: &Field, raws: &[Raw<'_>]) -> Decoded {
        self.check_size(0)?;
        if field.is_message() {
            self.message(&self.pool.messages[field.target], raws)
        } else {
            self.scalar(field, raws)
        }
    }

    fn scalar(&mut self, field: &Field, raws: &[Raw<'_>]) -> Decoded {
        let text = match (values::scalar(field.kind, raws.last()), field.kind) {
            (Scalar::Bytes(bytes), Type::String) => return self.string(utf8(field, bytes)?),
            (Scalar::Bytes(bytes), _) => {
                self.check_size(bytes.len())?;
                self.memory.add_buffer(self.out.len() + 2 * bytes.len())?;
                format!("\"{}\"", STANDARD.encode(bytes))
            }
            (Scalar::Integer(number), Type::Enum) => match &self.pool.enums[field.target] {
                null if null.name == "google.protobuf.NullValue" => {
                    self.inexact = self.inexact.or((number != 0).then_some(Inexact::DynamicValue));
                    "null".into()
                }
                known if let Some(name) = known.names.get(&(number as i32)) => return self.string(name),
                _ => number.to_string(),
            },
            (Scalar::Integer(number), Type::Int64 | Type::Uint64 | Type::Sint64 | Type::Fixed64 | Type::Sfixed64) => {
                format!("\"{number}\"")
            }
            (Scalar::Integer(number), _) => number.to_string(),
            (Scalar::Bool(truth), _) => truth.to_string(),
            // Widen a float through its shortest digits: a cast would add more digits.
            (Scalar::Float(number), _) if self.style.is_java() && number.is_finite() => {
                double_text(number.to_string().parse().unwrap_or(number.into()))
            }
            (Scalar::Double(number), _) if self.style.is_java() && number.is_finite() => double_text(number),
            (Scalar::Float(number), _) => float(&number),
            (Scalar::Double(number), _) => float(&number),
        };
        self.out += match text.as_str() {
            "nan" => "\"NaN\"",
            "inf" => "\"Infinity\"",
            "-inf" => "\"-Infinity\"",
            text => text,
        };
        Ok(())
    }

    fn string(&mut self, text: &str) -> Decoded {
        self.check_size(text.len())?;
        self.memory.add_buffer(self.out.len() + quoted_bytes(text.as_bytes()))?;
        for letter in serde_json::to_string(text).unwrap_or_default().chars() {
            match letter {
                // Java's Gson escapes these characters to make its output safe for HTML.
                '<' | '>' | '&' | '=' | '\'' | '\u{2028}' | '\u{2029}' if self.style.is_java() => {
                    self.out += &format!("\\u{:04x}", u32::from(letter));
                }
                _ => self.out.push(letter),
            }
        }
        Ok(())
    }

    fn any(&mut self, url: &str, inner: &Message, raws: &[Raw<'_>]) -> Decoded {
        self.out += "{\"@type\":";
        self.string(url)?;
        if well_known_type(inner).is_none() {
            let values = self.read(inner, raws)?;
            return self.members(inner, &values);
        }
        self.key("value")?;
        self.message(inner, raws)?;
        self.out.push('}');
        Ok(())
    }

    fn packed_type<'r>(&self, url: &[Raw<'r>]) -> Option<(&'r str, &'a Message)> {
        let &Raw::Bytes(url) = url.last()? else { return None };
        let url = str::from_utf8(url).ok()?;
        Some((url, self.pool.message(url.rsplit('/').next()?)?))
    }
}

fn utf8<'a>(field: &Field, bytes: &'a [u8]) -> Result<&'a str, Invalid> {
    str::from_utf8(bytes).map_err(|_| Invalid(format!("the string `{}` is not UTF-8", field.name)))
}

/// Whether a `Value` has a kind, and is not a NaN or an infinity, which would be encoded as a string.
fn has_json_form(values: &Values<'_>) -> bool {
    match values.values().next().and_then(|raws| raws.last()) {
        Some(Raw::Fixed64(bits)) => f64::from_bits(*bits).is_finite(),
        other => other.is_some(),
    }
}

/// Returns the short form of a well-known type from the values of its fields 1 and 2.
fn short_text(kind: WellKnown, style: Style, first: &[Raw<'_>], second: &[Raw<'_>]) -> Option<String> {
    let integer = |raws: &[Raw<'_>]| if let Some(&Raw::Varint(bits)) = raws.last() { bits as i64 } else { 0 };
    let seconds = integer(first);
    let nanos = integer(second);
    let fraction = format!(".{:09}", nanos.unsigned_abs());
    let fraction = fraction.trim_end_matches("000").trim_end_matches('.');
    match kind {
        WellKnown::Timestamp if (0..1_000_000_000).contains(&nanos) => {
            let time = DateTime::from_timestamp(seconds, 0).filter(|time| (1..=9999).contains(&time.year()))?;
            let date = format!("{:04}-{:02}-{:02}", time.year(), time.month(), time.day());
            Some(format!("{date}T{:02}:{:02}:{:02}{fraction}Z", time.hour(), time.minute(), time.second()))
        }
        WellKnown::Duration if nanos.unsigned_abs() < 1_000_000_000 && seconds.signum() * nanos.signum() >= 0 => {
            Some(format!("{}{}{fraction}s", if seconds < 0 || nanos < 0 { "-" } else { "" }, seconds.unsigned_abs()))
        }
        WellKnown::FieldMask => {
            let path = |raw: &Raw<'_>| {
                let Raw::Bytes(path) = raw else { return None };
                let path = str::from_utf8(path).ok()?;
                let is_reversible =
                    |short: &str| !short.is_empty() && !short.contains(',') && snake_case(short) == path;
                Some(camel_case(path)).filter(|short| style.is_java() || is_reversible(short))
            };
            Some(first.iter().map(path).collect::<Option<Vec<_>>>()?.join(","))
        }
        _ => None,
    }
}
