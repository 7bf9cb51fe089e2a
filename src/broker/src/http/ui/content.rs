//! Decides whether a query selects a record, and writes the record for the UI. Both see the same decoded text.

use super::batches::{Readable, Stored};
use super::decoder::{DecodeError, Decoded, Decoder, Part, is_short_protobuf, number};
use super::exact::{self, Exact};
use super::filter::{Filter, Source, Texts, has_escaped};
use super::shown::{self, Object, Shown};
use ottla_base::work_memory::{Denied, Reservation};
use ottla_registry::parsed::Parsed;
use ottla_registry::{DecodedText, Extent};
use regex::bytes::Regex;
use serde_json::json;
use std::borrow::Cow;
use std::cell::Cell;

/// In a list, a larger key or value is not decoded by its schema.
const DECODED_BYTES_MAX: usize = 64 << 10;
/// The maximum number of headers with the same name that a filter examines.
const REPEATED_HEADERS_MAX: usize = 1000;
/// The approximate memory overhead of a field's JSON, in addition to its bytes.
const FIELD_OVERHEAD_BYTES: usize = 256;
/// Further headers are omitted above this size, or above that of a field if it is larger.
const HEADERS_BYTES_MAX: usize = 1 << 20;
/// A filter may copy a record as text, in which an invalid byte takes three, and that text in lower case.
const FILTER_BYTES_PER_BYTE: usize = 6;

/// How much of a record is shown. A field is a key, a value, or the name or value of a header.
#[derive(Clone, Copy, Debug)]
pub(super) struct Truncation {
    /// The limit of a field, and whether decoded JSON may be truncated to it.
    pub field: Extent,
    pub headers_max: usize,
}

#[derive(Debug)]
pub(super) struct Content {
    pub search: Option<Regex>,
    pub filter: Option<Filter>,
    /// For the test controls, this replaces the search, the filter and the UI's form of a record.
    pub exact: Option<Exact>,
    pub truncation: Truncation,
    pub decoder: Decoder,
}

impl Content {
    pub(crate) fn selects_all(&self) -> bool {
        self.search.is_none() && self.filter.is_none() && self.exact.is_none()
    }

    pub(super) fn selects(&mut self, stored: &Stored<'_>) -> Readable<bool> {
        if let Some(exact) = &mut self.exact {
            return exact.selects(&mut self.decoder, stored);
        } else if stored.batch.header.is_control() || self.selects_all() {
            return Ok(self.selects_all());
        }
        let Content { search, filter, decoder, .. } = self;
        let copies = if filter.is_some() { FILTER_BYTES_PER_BYTE } else { 1 };
        let _memory = Reservation::new(copies * stored.record.size_in_bytes)?;
        let is_selected = filter.as_ref().is_none_or(|filter| {
            let mut held = Vec::new();
            filter.matches(|source| texts(decoder, stored, source, &mut held))
        }) && search.as_ref().is_none_or(|search| has_text(decoder, stored, search));
        // A record that could not be examined must not pass for one that does not match.
        decoder.denied.take().map_or(Ok(is_selected), |denied| Err(denied.into()))
    }

    /// Returns the record as JSON for the UI.
    pub(super) fn show(&mut self, stored: &Stored<'_>) -> Readable<Shown> {
        let Stored { batch, record, .. } = stored;
        let Truncation { field: extent, headers_max } = self.truncation;
        let bytes_max = extent.bytes_max();
        if let Some(exact) = &self.exact {
            return exact::show(&mut self.decoder, &exact.subjects, stored, bytes_max);
        }
        let weight = Cell::new(0);
        let json = shown::object(FIELD_OVERHEAD_BYTES + record.size_in_bytes.min(bytes_max) * 4 / 3, |shown| {
            shown.value("partition", stored.partition);
            shown.value("offset", stored.offset);
            shown.value("timestamp", stored.timestamp);
            shown.value("header_count", record.header_count);
            shown.value("producer_id", batch.header.producer_id);
            shown.value("transaction", batch.transaction);
            shown.value("marker", batch.marker);
            for part in Part::BOTH {
                shown.object(part.name(), part.of(record).filter(|_| !batch.header.is_control()), |shown, bytes| {
                    weight.set(weight.get() + self.show_part(shown, stored, part, bytes));
                });
            }
            let weight_max = weight.get() + bytes_max.max(HEADERS_BYTES_MAX);
            let headers = record.headers().take(headers_max).take_while(|_| weight.get() <= weight_max);
            shown.objects("headers", headers, |shown, (name, value)| {
                weight.set(weight.get() + header(shown, name, value, bytes_max));
            });
        });
        // Without a lasting reason, an export must not get bytes in place of JSON.
        if self.decoder.denied.take() == Some(Denied::Busy) {
            return Err(Denied::Busy.into());
        }
        Ok(Shown {
            offset: stored.offset,
            json,
            size: record.size_in_bytes,
            weight: weight.get() + FIELD_OVERHEAD_BYTES,
        })
    }

    /// Writes a key or value. Like the functions below, it returns the approximate memory use.
    fn show_part(&mut self, shown: &mut Object<'_>, stored: &Stored<'_>, part: Part, bytes: &[u8]) -> usize {
        let (record, extent) = (&stored.record, self.truncation.field);
        let bytes_max = extent.bytes_max();
        let is_decodable = bytes.len() <= bytes_max.max(DECODED_BYTES_MAX);
        let decoded = if is_decodable { self.decoder.decode(record, part, extent) } else { None };
        // An export must not get bytes in place of JSON because of a limit, without saying so.
        let is_limited = matches!(extent, Extent::Complete(_))
            && match decoded.as_ref().map(|decoded| &decoded.text) {
                Some(Err(DecodeError::Memory(_) | DecodeError::LargeSchema(_))) => true,
                Some(Err(DecodeError::InvalidPayload(_))) => {
                    let start = self.decoder.decode(record, part, Extent::Start(bytes_max));
                    start.is_some_and(|start| !matches!(start.text, Err(DecodeError::InvalidPayload(_))))
                }
                _ => false,
            };
        // A key is far more often a number than a message.
        let number = number(bytes, b"").filter(|_| matches!(part, Part::Key) || !is_short_protobuf(bytes));
        let weight = field(shown, bytes, number, decoded, bytes_max);
        if is_limited {
            shown.value("too_large_to_decode", true);
        }
        weight
    }
}

fn header(shown: &mut Object<'_>, name: &[u8], value: Option<&[u8]>, bytes_max: usize) -> usize {
    let kept = &name[..name.len().min(bytes_max)];
    let text = String::from_utf8_lossy(kept);
    let mut weight = FIELD_OVERHEAD_BYTES + text.len();
    shown.value("name", text);
    if str::from_utf8(name).is_err() {
        weight += kept.len();
        shown.base64("name_base64", kept);
    }
    shown.object("value", value, |shown, bytes| weight += field(shown, bytes, number(bytes, name), None, bytes_max));
    weight
}

fn field(
    shown: &mut Object<'_>,
    bytes: &[u8],
    number: Option<(&str, String)>,
    decoded: Option<Decoded>,
    bytes_max: usize,
) -> usize {
    let kept = &bytes[..bytes.len().min(bytes_max)];
    let mut weight = FIELD_OVERHEAD_BYTES + kept.len();
    shown.value("size", bytes.len());
    shown.base64("base64", kept);
    if let Some(Decoded { id, context, text, later_message }) = decoded {
        if let Some(name) = later_message {
            weight += name.len();
            shown.value("later_message", name);
        }
        if let Ok(DecodedText { inexact: Some(why), .. }) = &text {
            shown.value("inexact", why.to_string());
        }
        let (name, text) = match &text {
            Ok(DecodedText { text, .. }) => ("decoded", text[..text.floor_char_boundary(bytes_max)].to_owned()),
            Err(why) => ("decode_error", why.to_string()),
        };
        weight += text.len();
        shown.value(name, text);
        if !id.is_null() {
            shown.value("schema_id", id);
        }
        if let Some(context) = context {
            shown.value("schema_context", context);
        }
    } else if let Some((kind, digits)) = number {
        // The digits are sent as a string, because JavaScript would round a long.
        shown.value("number", json!({ "type": kind, "digits": digits }));
    }
    weight
}

/// `held` receives the reservations of decoded texts.
fn texts<'a>(decoder: &mut Decoder, stored: &Stored<'a>, source: &Source, held: &mut Vec<DecodedText>) -> Texts<'a> {
    let record = &stored.record;
    let mut of_part = |part: Part| match decoder.spellings(record, part, Parsed::decode_for_filters) {
        Some(mut decoded) => {
            let texts = decoded.iter_mut().map(|it| Some(Cow::Owned(std::mem::take(&mut it.text)))).collect();
            held.append(&mut decoded);
            texts
        }
        None => vec![part.of(record).map(|bytes| plain(bytes, b""))],
    };
    match source {
        Source::Key => of_part(Part::Key),
        Source::Value => of_part(Part::Value),
        Source::Header(wanted) => {
            let named = record.headers().filter(|(name, _)| *name == wanted.as_bytes()).take(REPEATED_HEADERS_MAX);
            named.map(|(name, value)| value.map(|bytes| plain(bytes, name))).collect()
        }
        Source::Partition => vec![Some(stored.partition.to_string().into())],
        Source::Offset => vec![Some(stored.offset.to_string().into())],
        Source::Timestamp => vec![Some(stored.timestamp.to_string().into())],
    }
}

fn plain<'a>(bytes: &'a [u8], header: &[u8]) -> Cow<'a, str> {
    // The lossy conversion is several times slower, even for valid text.
    let text = || str::from_utf8(bytes).map_or_else(|_| String::from_utf8_lossy(bytes), Cow::Borrowed);
    number(bytes, header).map_or_else(text, |(_, digits)| digits.into())
}

fn has_text(decoder: &mut Decoder, stored: &Stored<'_>, search: &Regex) -> bool {
    let record = &stored.record;
    // Some writers, such as Python, escape every non-ASCII character.
    let is_in = |bytes: &[u8]| search.is_match(bytes) || has_escaped(bytes, |text| search.is_match(text.as_bytes()));
    let has = |bytes: &[u8], header: &[u8]| {
        is_in(bytes) || number(bytes, header).is_some_and(|(_, digits)| search.is_match(digits.as_bytes()))
    };
    let is_in_part = |part: Part| match decoder.decode(record, part, Extent::ALL).map(|decoded| decoded.text) {
        Some(Ok(decoded)) => is_in(decoded.text.as_bytes()) || part.of(record).is_some_and(|it| search.is_match(it)),
        _ => part.of(record).is_some_and(|bytes| has(bytes, b"")),
    };
    record.headers().any(|(name, value)| search.is_match(name) || value.is_some_and(|bytes| has(bytes, name)))
        || [Part::Key, Part::Value].into_iter().any(is_in_part)
}
