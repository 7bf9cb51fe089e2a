//! Interprets the bytes of a key, value or header as schema-encoded data or as a number.
//!
//! A decoder belongs to one query, and runs on the blocking pool. A separate task performs its registry lookups.
//!
//! Protobuf fields are included even if they have their default value, unless they track presence or the defaults
//! would make the record too large.
//!
//! Invariant: no memory is reserved during a lookup, because the registry may be waiting for memory itself. So a scan
//! notes the schemas that it is missing, stops, and continues after [`Decoder::look_up`].

use super::schemas;
use ottla_base::json::values_in;
use ottla_base::work_memory::{self, Denied, Reservation};
use ottla_net::task::boxed;
use ottla_net::time::Instant;
use ottla_record::batch::RecordView;
pub(super) use ottla_record::schema_id::Side as Part;
use ottla_record::schema_id::{Framing, SchemaId};
use ottla_registry::call::Reply;
use ottla_registry::errors::Code;
use ottla_registry::parsed::Parsed;
use ottla_registry::{DecodedText, Extent, Invalid};
use ottla_server::node::Node;
use serde_json::Value;
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::sync::{mpsc, oneshot};

/// The parsed schemas are dropped when their texts exceed this size together.
const PARSED_TEXT_BYTES_MAX: usize = 256 << 10;
/// The memory of a value in the registry's response.
const VALUE_BYTES: usize = 128;
/// The most lookups between two attempts of a scan.
const WANTED_MAX: usize = 1000;
/// The cache limit including unknown ids. Many payloads only look like a schema id, and a miss is cheap to cache.
const UNKNOWN_MAX: usize = 10_000;

/// The result of decoding a key or value that carries a schema id.
#[derive(Debug)]
pub(super) struct Decoded {
    /// The schema id, or null if it refers to several schemas.
    pub id: Value,
    pub context: Option<Value>,
    /// The data as JSON.
    pub text: Result<DecodedText, DecodeError>,
    /// The name of its Protobuf message, unless that is the schema's first.
    pub later_message: Option<String>,
}

/// Why bytes that carry a known schema id cannot be decoded.
#[derive(Clone, Debug, thiserror::Error)]
pub(super) enum DecodeError {
    /// Several contexts or subjects have different schemas with this id. The text is the registry's.
    #[error("{0}")]
    AmbiguousId(String),
    #[error(transparent)]
    InvalidSchema(Invalid),
    #[error(transparent)]
    InvalidPayload(Invalid),
    #[error("The schema and its references have more than {0} bytes, which is too much for the node's memory limit.")]
    LargeSchema(usize),
    #[error(transparent)]
    Memory(Denied),
}

#[derive(Debug)]
struct Schema {
    id: Value,
    context: Option<Value>,
    parsed: Result<Parsed, DecodeError>,
}

/// What identifies a schema among the records of one topic.
type SchemaKey = (Part, SchemaId);
type Lookup = (String, oneshot::Sender<Option<Reply>>);

#[derive(Debug)]
pub(super) struct Decoder {
    topic: Arc<str>,
    /// The channel for lookups, or `None` if there is no registry or it has failed to respond.
    registry: Option<mpsc::Sender<Lookup>>,
    /// The cached lookups. `None` means that the registry does not know the id.
    known: BTreeMap<SchemaKey, Option<Result<Reply, DecodeError>>>,
    known_bytes: usize,
    known_bytes_max: usize,
    /// The next lookups. The first two are looked up in any case, so that a scan always advances.
    wanted: Vec<SchemaKey>,
    parsed: BTreeMap<SchemaKey, Schema>,
    parsed_text_bytes: usize,
    /// The latest denial of memory, until the caller takes it.
    pub denied: Option<Denied>,
    /// Whether the registry failed to respond, in which case some records may not have been decoded.
    pub has_failed: bool,
}

impl Decoder {
    /// `known_bytes_max` limits the registry's responses that are kept.
    pub(super) fn start(node: &Arc<Node>, topic: &Arc<str>, known_bytes_max: usize) -> Decoder {
        let has_registry = node.metadata.image().topic(ottla_registry::TOPIC).is_some();
        let registry = has_registry.then(|| {
            let (registry, mut lookups) = mpsc::channel::<Lookup>(1);
            let node = Arc::clone(node);
            tokio::spawn(boxed(async move {
                while let Some((route, response)) = lookups.recv().await {
                    _ = response.send(schemas::ask(&node, route).await.ok());
                }
            }));
            registry
        });
        Decoder {
            topic: Arc::clone(topic),
            registry,
            known: BTreeMap::new(),
            known_bytes: 0,
            known_bytes_max,
            wanted: Vec::new(),
            parsed: BTreeMap::new(),
            parsed_text_bytes: 0,
            denied: None,
            has_failed: false,
        }
    }

    /// Whether the record can be decoded without a lookup.
    pub(super) fn knows(&self, record: &RecordView<'_>) -> bool {
        Part::BOTH.iter().filter_map(|part| self.key(record, *part)).all(|(key, _)| self.known.contains_key(&key))
    }

    /// Notes the record's schemas for [`Decoder::look_up`], after which the first such record is known.
    pub(crate) fn want(&mut self, record: &RecordView<'_>) {
        let is_first = self.wanted.is_empty();
        for part in Part::BOTH {
            let Some((key, _)) = self.key(record, part) else { continue };
            let is_missing = !self.known.contains_key(&key) && self.wanted.len() < WANTED_MAX;
            if is_first || (is_missing && !self.wanted.contains(&key)) {
                self.wanted.push(key);
            }
        }
    }

    /// Looks up the wanted schemas, and returns whether there were any. Precondition: the caller holds no reservation.
    pub(super) fn look_up(&mut self, deadline: Instant) -> bool {
        let wanted = std::mem::take(&mut self.wanted);
        if wanted.is_empty() {
            return false;
        }
        self.release();
        if self.is_full() {
            self.known.clear();
            self.known_bytes = 0;
        }
        for (at, key) in wanted.into_iter().enumerate() {
            if at >= Part::BOTH.len() && (self.is_full() || Instant::now() >= deadline) {
                break;
            } else if self.known.contains_key(&key) {
                continue;
            }
            let route = self.route(key);
            let Some(reply) = self.ask(&route).filter(|reply| reply.status < 500) else {
                (self.registry, self.has_failed) = (None, true);
                break;
            };
            let has_code = |code: Code| reply.json()["error_code"] == code as u32;
            let is_schema = reply.status == 200 || has_code(Code::Ambiguous) || has_code(Code::IdConflict);
            let fits = reply.body.len() <= self.known_bytes_max;
            self.known_bytes += route.len() + if is_schema && fits { reply.body.len() } else { 0 };
            let reply = if fits { Ok(reply) } else { Err(DecodeError::LargeSchema(self.known_bytes_max)) };
            self.known.insert(key, is_schema.then_some(reply));
        }
        true
    }

    /// Drops the parsed schemas, and with them all reservations.
    pub(super) fn release(&mut self) {
        self.parsed.clear();
        self.parsed_text_bytes = 0;
    }

    /// Decodes a key or value with its schema. Returns `None` if neither its prefix nor a header has a known schema id.
    pub(super) fn decode(&mut self, record: &RecordView<'_>, part: Part, extent: Extent) -> Option<Decoded> {
        let (id, context, result) = self.with_schema(record, part, |parsed, payload| {
            let message = if let Parsed::Protobuf(schema) = parsed { schema.later_message_of(payload) } else { None };
            Ok((parsed.decode_to(payload, extent)?, message.map(str::to_owned)))
        })?;
        let (text, later_message) = result.map_or_else(|why| (Err(why), None), |(text, name)| (Ok(text), name));
        // Treat eight undecodable bytes as a long. Every long below 2^56 starts with a zero byte, as the wire format
        // does.
        let is_long = text.is_err() && part.of(record)?.len() == 8 && framing(record, part)?.prefix_bytes > 0;
        (!is_long).then_some(Decoded { id, context, text, later_message })
    }

    /// Returns the JSON as it is shown, and in the `other` spelling if that differs.
    pub(super) fn spellings(
        &mut self,
        record: &RecordView<'_>,
        part: Part,
        other: fn(&Parsed, &[u8]) -> Option<DecodedText>,
    ) -> Option<Vec<DecodedText>> {
        let (.., texts) = self.with_schema(record, part, |parsed, payload| {
            let first = parsed.decode_to(payload, Extent::ALL)?;
            let second = other(parsed, payload).filter(|second| second.text != first.text);
            Ok(std::iter::once(first).chain(second).collect())
        })?;
        texts.ok()
    }

    /// Calls `read` with the schema of a key or value, and with the bytes after the schema id. Returns the schema's id
    /// and context with the result.
    fn with_schema<T>(
        &mut self,
        record: &RecordView<'_>,
        part: Part,
        read: impl Fn(&Parsed, &[u8]) -> Result<T, Invalid>,
    ) -> Option<(Value, Option<Value>, Result<T, DecodeError>)> {
        let mut found = self.try_with_schema(record, part, &read)?;
        if matches!(found.2, Err(DecodeError::Memory(Denied::TooLarge { .. }))) && self.parsed.len() > 1 {
            // The other schemas may have taken the memory.
            self.release();
            found = self.try_with_schema(record, part, &read)?;
        }
        match found.2 {
            Err(DecodeError::Memory(denied)) => self.denied = Some(denied),
            Err(DecodeError::LargeSchema(limit_bytes)) => self.denied = Some(Denied::TooLarge { limit_bytes }),
            _ => {}
        }
        Some(found)
    }

    fn try_with_schema<T>(
        &mut self,
        record: &RecordView<'_>,
        part: Part,
        read: impl FnOnce(&Parsed, &[u8]) -> Result<T, Invalid>,
    ) -> Option<(Value, Option<Value>, Result<T, DecodeError>)> {
        let (key, Framing { indexes, payload, .. }) = self.key(record, part)?;
        let Schema { id, context, parsed } = self.schema(key)?;
        let result = parsed.as_ref().map_err(Clone::clone).and_then(|parsed| {
            let reading = work_memory::for_request(|| {
                if indexes.is_empty() {
                    return read(parsed, payload);
                }
                let _memory = Reservation::new(indexes.len() + payload.len()).map_err(|it| Invalid(it.to_string()))?;
                read(parsed, &[indexes, payload].concat())
            });
            reading.map_err(DecodeError::Memory)?.map_err(DecodeError::InvalidPayload)
        });
        Some((id.clone(), context.clone(), result))
    }

    /// Returns `None` if a key or value names no schema, or there is no registry to ask.
    fn key<'a>(&self, record: &RecordView<'a>, part: Part) -> Option<(SchemaKey, Framing<'a>)> {
        self.registry.as_ref()?;
        framing(record, part).map(|framing| ((part, framing.id), framing))
    }

    /// Returns the registry's path for a schema.
    ///
    /// A record does not name its context. The lookup therefore asks for the topic's subject in any context, and the
    /// registry rejects it if the id refers to different schemas.
    fn route(&self, (part, id): SchemaKey) -> String {
        let by = if let SchemaId::Number(_) = id { "ids" } else { "guids" };
        format!("/schemas/{by}/{id}?withReferenced=true&subject=:*:{}", part.subject(&self.topic))
    }

    fn schema(&mut self, key: SchemaKey) -> Option<&Schema> {
        if !self.parsed.contains_key(&key) {
            let reply = self.known.get(&key)?.clone()?;
            // The schemas of a key and a value must not displace each other.
            if self.parsed.len() >= Part::BOTH.len() && self.parsed_text_bytes > PARSED_TEXT_BYTES_MAX {
                self.release();
            }
            self.parsed_text_bytes += reply.as_ref().map_or(0, |reply| reply.body.len());
            let schema = reply.and_then(|reply| schema_of(&reply));
            let schema = schema.unwrap_or_else(|why| Schema { id: Value::Null, context: None, parsed: Err(why) });
            self.parsed.insert(key, schema);
        }
        self.parsed.get(&key)
    }

    fn is_full(&self) -> bool {
        self.known_bytes >= self.known_bytes_max || self.known.len() >= UNKNOWN_MAX
    }

    fn ask(&self, route: &str) -> Option<Reply> {
        let (sender, response) = oneshot::channel();
        self.registry.as_ref()?.blocking_send((route.to_owned(), sender)).ok()?;
        response.blocking_recv().ok()?
    }
}

/// An empty header counts as null, so that such a record is still shown by its prefix. Some clients write one for the
/// other.
fn framing<'a>(record: &RecordView<'a>, part: Part) -> Option<Framing<'a>> {
    part.framing_in(part.of(record)?, record.headers().map(|(name, id)| (name, id.filter(|id| !id.is_empty()))))
}

fn schema_of(reply: &Reply) -> Result<Schema, DecodeError> {
    let parsing = work_memory::for_request(|| {
        let bytes = 2 * reply.body.len() + values_in(&reply.body) * VALUE_BYTES;
        let _memory = Reservation::new(bytes).map_err(DecodeError::Memory)?;
        let response = reply.json();
        if reply.status != 200 {
            return Err(DecodeError::AmbiguousId(response["message"].as_str().unwrap_or_default().to_owned()));
        }
        Ok(Schema {
            id: response["id"].clone(),
            context: response.get("context").filter(|context| *context != ".").cloned(),
            parsed: Parsed::of_response(&response).map_err(DecodeError::InvalidSchema),
        })
    });
    parsing.map_err(DecodeError::Memory)?
}

/// Interprets bytes that are not text as the output of one of Java's number serializers, and returns the type and the
/// digits. `header` is the header's name, or empty for a key or value.
pub(super) fn number(bytes: &[u8], header: &[u8]) -> Option<(&'static str, String)> {
    let is_plain = |letter: char| !letter.is_control() || "\t\n\r".contains(letter);
    if bytes.len() > 8 || str::from_utf8(bytes).is_ok_and(|text| text.chars().all(is_plain)) {
        return None;
    }
    let bits = bytes.iter().fold(0_u64, |bits, byte| (bits << 8) | u64::from(*byte));
    let real = f64::from_bits(bits);
    match bytes.len() {
        4 => Some(("int", (bits as i32).to_string())),
        // Read as longs, these doubles have a magnitude of 4.4e18 to 4.9e18. That is neither a plausible count nor a
        // timestamp before 2110.
        8 if (1e-9..1e15).contains(&real.abs()) => Some(("double", format!("{real:?}"))),
        8 => Some(("long", (bits as i64).to_string())),
        // Spring's retry topics write a time with as few bytes as it needs.
        6 if header.ends_with(b"timestamp") => Some(("long", bits.to_string())),
        _ => None,
    }
}

/// Whether the bytes of a [`number`] are more likely a Protobuf message: ascending fields that begin with 1 or 2.
/// Numbers with such a first byte are rare, whereas field 3 begins like a time in nanoseconds.
pub(super) fn is_short_protobuf(mut bytes: &[u8]) -> bool {
    let mut allowed = 1..=2;
    while let [tag, rest @ ..] = bytes {
        let length = match tag & 7 {
            0 => rest.iter().position(|byte| *byte < 0x80).map(|last| last + 1),
            2 => rest.first().map(|length| 1 + usize::from(*length)),
            5 => Some(4),
            _ => None,
        };
        let Some(after) = length.and_then(|length| rest.get(length..)).filter(|_| allowed.contains(&(tag >> 3))) else {
            return false;
        };
        (bytes, allowed) = (after, (tag >> 3)..=15);
    }
    true
}

#[cfg(test)]
mod tests {
    use super::*;
    use ottla_base::work_memory::Budget;
    use serde_json::json;

    /// Decodes the value `7` with this schema id, as if its lookup had returned `reply`.
    fn decode_with(decoder: &mut Decoder, id: u8, reply: Result<Reply, DecodeError>) -> Option<String> {
        // The attributes, two deltas, a null key, a value of six bytes, and no headers.
        let body = [0, 0, 0, 1, 12, 0, 0, 0, 0, id, b'7', 0];
        let record = RecordView::parse_body(&body, body.len() + 1).unwrap();
        let (key, _) = decoder.key(&record, Part::Value).unwrap();
        decoder.known.insert(key, Some(reply));
        decoder.decode(&record, Part::Value, Extent::ALL).unwrap().text.ok().map(|decoded| decoded.text)
    }

    #[test]
    fn a_schema_is_too_large_only_if_it_does_not_fit_without_the_cached_ones() {
        // A schema takes about six times its size while it is parsed, and four times afterwards.
        let limit_bytes = 800_000;
        let schema = |bytes: usize| {
            let text = json!({ "description": "x".repeat(bytes) }).to_string();
            Ok(Reply::from(json!({ "schemaType": "JSON", "schema": text })))
        };
        let mut decoder = Decoder {
            topic: "t".into(),
            registry: Some(mpsc::channel(1).0),
            known: BTreeMap::new(),
            known_bytes: 0,
            known_bytes_max: limit_bytes,
            wanted: Vec::new(),
            parsed: BTreeMap::new(),
            parsed_text_bytes: 0,
            denied: None,
            has_failed: false,
        };
        Budget::new(0, limit_bytes).enter(|| {
            for id in [1, 2, 1] {
                assert_eq!(decode_with(&mut decoder, id, schema(100_000)).as_deref(), Some("7"), "schema {id}");
                assert_eq!(decoder.denied, None);
            }
            for (id, reply) in [(3, schema(200_000)), (4, Err(DecodeError::LargeSchema(limit_bytes)))] {
                assert_eq!(decode_with(&mut decoder, id, reply), None);
                assert_eq!(decoder.denied.take(), Some(Denied::TooLarge { limit_bytes }), "schema {id}");
            }
        });
    }

    #[test]
    fn the_last_header_names_the_schema_unless_it_is_empty() {
        let header = |id: &[u8]| [&[34][..], b"__value_schema_id", &[2 * id.len() as u8], id].concat();
        for (last, id) in [(&[0, 0, 0, 0, 3][..], 3), (&[], 1)] {
            // The value has the id 1 in its prefix, and two headers follow.
            let body = [vec![0, 0, 0, 1, 12, 0, 0, 0, 0, 1, b'7', 4], header(&[0, 0, 0, 0, 2]), header(last)].concat();
            let record = RecordView::parse_body(&body, body.len() + 1).unwrap();
            assert_eq!(framing(&record, Part::Value).unwrap().id, SchemaId::Number(id));
        }
    }

    #[test]
    fn a_short_protobuf_message_is_distinguished_from_a_number() {
        for message in [&b"\x08\x01\x10\x07"[..], b"\x0a\x02o1", b"\x0a\x03abc\x10\xac\x02"] {
            assert!(is_short_protobuf(message), "{message:?}");
        }
        let nanos = 0x1801_2001_2801_3001_i64.to_be_bytes();
        for number in [&7_i32.to_be_bytes()[..], &0x0801_0000_i32.to_be_bytes(), &nanos, &2.5_f64.to_be_bytes()] {
            assert!(!is_short_protobuf(number), "{number:?}");
        }
    }

    #[test]
    fn the_bytes_of_javas_serializers_are_numbers_and_text_is_not() {
        let read = |bytes: &[u8], header: &str| {
            number(bytes, header.as_bytes()).map(|(kind, digits)| format!("{kind} {digits}")).unwrap_or_default()
        };
        assert_eq!(read(&(-7_i32).to_be_bytes(), ""), "int -7");
        assert_eq!(read(&0x0102_0304_i32.to_be_bytes(), ""), "int 16909060");
        assert_eq!(read(&0_i64.to_be_bytes(), ""), "long 0");
        assert_eq!(read(&(-1_i64).to_be_bytes(), ""), "long -1");
        assert_eq!(read(&i64::MAX.to_be_bytes(), ""), "long 9223372036854775807");
        assert_eq!(read(&1_700_000_000_123_456_789_i64.to_be_bytes(), ""), "long 1700000000123456789");
        assert_eq!(read(&(-19.99_f64).to_be_bytes(), ""), "double -19.99");
        let time = &1_700_000_000_000_i64.to_be_bytes()[2..];
        assert_eq!([read(time, "retry_topic-backoff-timestamp"), read(time, "id")], ["long 1700000000000", ""]);
        assert_eq!([read(b"1234", ""), read("größe\n".as_bytes(), ""), read(b"", ""), read(&[0; 9], "")], [""; 4]);
    }
}
