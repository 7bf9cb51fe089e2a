//! Selects and writes records for `/control/records`: only committed records, and never a part of one.

use super::batches::{Readable, Stored};
use super::decoder::{Decoded, Decoder, Part};
use super::shown::{self, Object, Shown};
use crate::http::serializer::Subjects;
use ottla_base::json::values_in;
use ottla_base::work_memory::{Denied, Reservation};
use ottla_record::batch::RecordView;
use ottla_registry::parsed::Parsed;
use ottla_registry::{Extent, canonical_json};
use serde::de::IgnoredAny;
use serde_json::{Value, json};
use std::sync::Arc;

/// The approximate memory overhead of a JSON value, in addition to its bytes.
const OVERHEAD_BYTES: usize = 256;
/// How much of the key of a record that does not match is kept for the message of a timeout.
const NOTED_KEY_CHARS_MAX: usize = 100;

/// What a record must have to be selected.
#[derive(Clone, Debug)]
pub(crate) struct Selector {
    pub key: Option<Key>,
    pub headers: Vec<(Vec<u8>, Option<Vec<u8>>)>,
}

/// A key matches if it has the bytes of `given` or `encoded`, or if its JSON is in `jsons`.
#[derive(Clone, Debug)]
pub(crate) struct Key {
    pub given: Vec<u8>,
    /// The key as the topic's schema encodes it.
    pub encoded: Option<Vec<u8>>,
    /// In the form of [`canonical_json`].
    pub jsons: Vec<String>,
}

/// The records that were read, but not selected.
#[derive(Clone, Debug, Default)]
pub(crate) struct Skipped {
    pub aborted: usize,
    pub unmatched: usize,
    /// The key of the last record whose key did not match, as JSON.
    pub last_key: Option<String>,
}

#[derive(Debug)]
pub(super) struct Exact {
    pub selector: Arc<Selector>,
    pub subjects: Subjects,
    pub skipped: Skipped,
}

impl Exact {
    /// Precondition: the record is before the last stable offset.
    pub(super) fn selects(&mut self, decoder: &mut Decoder, stored: &Stored<'_>) -> Readable<bool> {
        if stored.batch.header.is_control() {
            return Ok(false);
        } else if stored.batch.transaction == Some("aborted") {
            self.skipped.aborted += 1;
            return Ok(false);
        }
        let has_header = |(name, value): &(Vec<u8>, Option<Vec<u8>>)| {
            stored.record.headers().any(|header| header == (name.as_slice(), value.as_deref()))
        };
        let is_selected = self.has_key(decoder, stored)? && self.selector.headers.iter().all(has_header);
        self.skipped.unmatched += usize::from(!is_selected);
        Ok(is_selected)
    }

    fn has_key(&mut self, decoder: &mut Decoder, stored: &Stored<'_>) -> Readable<bool> {
        let Some(wanted) = &self.selector.key else { return Ok(true) };
        let Some(bytes) = stored.record.key else {
            self.skipped.last_key = Some(Value::Null.to_string());
            return Ok(false);
        };
        if bytes == wanted.given || Some(bytes) == wanted.encoded.as_deref() {
            return Ok(true);
        }
        // A wanted key that names no branch or message selects any.
        let decoded = decoder.spellings(&stored.record, Part::Key, Parsed::decode_unnamed).unwrap_or_default();
        // A record that could not be examined must not pass for one that does not match.
        decoder.denied.take().map_or(Ok(()), Err)?;
        let json = decoded.first().map(|it| it.text.as_str()).or_else(|| document(bytes));
        for json in json.into_iter().chain(decoded.get(1).map(|it| it.text.as_str())) {
            // A text with more values than a wanted key can have is not parsed, which bounds the memory.
            let values = values_in(json.as_bytes());
            if wanted.jsons.iter().all(|it| values > values_in(it.as_bytes())) {
                continue;
            }
            let _memory = Reservation::new(3 * json.len() + values * OVERHEAD_BYTES)?;
            if canonical_json(json).is_some_and(|json| wanted.jsons.contains(&json)) {
                return Ok(true);
            }
        }
        self.skipped.last_key = Some(match json {
            Some(json) => json.chars().take(NOTED_KEY_CHARS_MAX).collect(),
            None => json!(String::from_utf8_lossy(&bytes[..bytes.len().min(NOTED_KEY_CHARS_MAX)])).to_string(),
        });
        Ok(false)
    }
}

/// Returns the record as JSON, or without any if building it would take more than `bytes_max`.
pub(super) fn show(
    decoder: &mut Decoder,
    subjects: &Subjects,
    stored: &Stored<'_>,
    bytes_max: usize,
) -> Readable<Shown> {
    let record = &stored.record;
    let mut size = record.size_in_bytes;
    if size + OVERHEAD_BYTES * (3 + 2 * record.headers().count()) > bytes_max {
        return Ok(Shown { offset: stored.offset, json: String::new(), size, weight: 0 });
    }
    let json = shown::object(OVERHEAD_BYTES + size * 4 / 3, |shown| {
        shown.value("partition", stored.partition);
        shown.value("offset", stored.offset);
        shown.value("timestamp", stored.timestamp);
        for part in Part::BOTH {
            shown.object(part.name(), part.of(record), |shown, bytes| {
                shown.base64("base64", bytes);
                match (decoder.decode(record, part, Extent::Complete(bytes_max)), subjects.get(&part)) {
                    (None, Some(subject)) => shown.value("decode_error", without_schema(record, part, subject)),
                    (decoded, _) => size += add_json(shown, bytes, decoded),
                }
            });
        }
        shown.objects("headers", record.headers(), |shown, (name, value)| {
            shown.value("name", String::from_utf8_lossy(name));
            shown.object("value", value, |shown, bytes| shown.base64("base64", bytes));
        });
    });
    // Only a lasting reason becomes a `decode_error`.
    if decoder.denied.take() == Some(Denied::Busy) {
        return Err(Denied::Busy.into());
    }
    Ok(Shown { offset: stored.offset, weight: json.len() + 2 * OVERHEAD_BYTES, json, size })
}

/// Explains why the topic's consumers could not deserialize a key or value. As plain JSON or text it would equal the
/// decoded form, and a service that forgot its serializer would pass its tests.
fn without_schema(record: &RecordView<'_>, part: Part, subject: &str) -> String {
    let problem = match part.framing(record) {
        Some(framing) => format!("it names schema {}, which is not registered or does not match it", framing.id),
        None => format!("it has no schema id, although the subject {subject:?} exists"),
    };
    format!("{problem}. Write it with a serializer that uses this schema registry, or read it as text or bytes")
}

/// Returns the length of the JSON. It travels as a string, so that a client's parser of the response cannot round its
/// numbers.
fn add_json(shown: &mut Object<'_>, bytes: &[u8], decoded: Option<Decoded>) -> usize {
    let Some(Decoded { id, text, .. }) = decoded else {
        return document(bytes).inspect(|json| shown.value("json", *json)).map_or(0, str::len);
    };
    let length = text.as_ref().map_or(0, |decoded| decoded.text.len());
    match text {
        Ok(decoded) => {
            if let Some(why) = decoded.inexact {
                shown.value("inexact", why.to_string());
            }
            shown.value("json", decoded.text);
        }
        Err(why) => shown.value("decode_error", why.to_string()),
    }
    if !id.is_null() {
        shown.value("schema_id", id);
    }
    length
}

/// Returns the bytes if they are a JSON object or array. Other JSON is left as text, because the key `123` is far more
/// often a string than a number.
pub(crate) fn document(bytes: &[u8]) -> Option<&str> {
    let text = str::from_utf8(bytes).ok().filter(|text| text.trim_start().starts_with(['{', '[']))?;
    serde_json::from_str::<IgnoredAny>(text).is_ok().then_some(text)
}
