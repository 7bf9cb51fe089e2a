//! Reads and encodes the records of a declared topic, and validates them as the leader will.

use super::content::Collector;
use super::error::{FieldError, LoadError, RecordError};
use super::json;
use super::offsets::KeptOffsets;
use super::schemas::Encoder;
use super::text::Reader;
use super::yaml::{self, Fields, Kind, Value, json_string};
use base64::Engine;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use ottla_base::typed_time;
use ottla_config::TopicSettings;
use ottla_config::topic::TimestampType;
use ottla_record::batch::{self, BatchBuilder, NO_TIMESTAMP};
use ottla_record::schema_id::Side;
use ottla_server::testing::state::seeds::entry::{Entry, Field, Header};
use std::borrow::Cow;

/// The allowed fields of a record. `topic` is ignored, so that an export can be loaded, and so is `offset` unless the
/// topic has `keep_offsets`.
const FIELDS: [&str; 12] = [
    "key",
    "value",
    "key_base64",
    "value_base64",
    "headers",
    "partition",
    "timestamp",
    "timestamp_type",
    "topic",
    "offset",
    "key_decoded",
    "value_decoded",
];
/// With `keep_offsets`, a record of this size is accepted in any topic, because its source may have compressed it.
const KEPT_RECORD_BYTES_MAX: usize = 64 << 20;
/// The limit for the records of all topics. It bounds their temporary file and its index.
pub const BYTES_MAX: usize = 16 << 30;
/// The prefix of Confluent's wire format: a zero byte and the schema id.
pub const PREFIX_BYTES: usize = 5;
/// An upper bound for the framing of a batch with one record, and also for the framing of one header.
pub const OVERHEAD_BYTES: usize = 100;
const TIMESTAMP_FORMS: &str = "milliseconds since 1970, or a time with its zone, such as 2026-03-01T12:00:00Z";

/// Collects the records of one topic.
#[derive(Debug)]
pub(super) struct Records<'a> {
    pub settings: &'a TopicSettings,
    pub partitions: i32,
    pub kept_offsets: Option<KeptOffsets>,
    pub key_schema: Option<Encoder>,
    pub value_schema: Option<Encoder>,
    pub now_ms: i64,
    /// The total size of the records read so far, across all topics.
    pub bytes: &'a mut usize,
    pub collector: Collector,
    /// Whether a record has `key_decoded` or `value_decoded`, as the copies of earlier releases do.
    pub has_decoded: bool,
}

/// Describes the values that are allowed instead of an invalid one.
struct Allowed(String);

impl Records<'_> {
    /// Reads a sequence of JSON objects, or a list in JSON or YAML.
    pub(crate) fn add_file(&mut self, mut reader: Reader<'_>) -> Result<(), LoadError> {
        let add: json::Add<'_> = &mut |record, headers| {
            self.add_fields(record.fields("a record", &FIELDS).map_err(LoadError::with_form_of_records)?, headers)
        };
        if ["yaml", "yml"].contains(&&*reader.part.extension) || reader.part.text.trim_start().starts_with('[') {
            reader.read_all()?;
            if !json::is_json(&reader.part) {
                return yaml::for_each_item(&reader.part, |record| add(record, Vec::new()));
            }
        }
        json::for_each_record(reader, add)
    }

    pub(super) fn add(&mut self, record: &Value<'_>) -> Result<(), LoadError> {
        self.add_fields(record.fields("a record", &FIELDS)?, Vec::new())
    }

    fn add_fields<'v>(&mut self, fields: Fields<'v>, default_headers: Vec<Header<'v>>) -> Result<(), LoadError> {
        if fields.given("value").is_none() && fields.given("value_base64").is_none() {
            return Err(fields.place.error(RecordError::MissingValue));
        }
        self.has_decoded |= fields.given("key_decoded").is_some() || fields.given("value_decoded").is_some();
        let partition = fields.get("partition").map(|it| it.number("partition", 0, self.partitions - 1)).transpose()?;
        let record = Entry {
            key: payload(fields, ["key", "key_base64"], self.key_schema.as_ref())?,
            value: payload(fields, ["value", "value_base64"], self.value_schema.as_ref())?,
            headers: fields.get("headers").map_or(Ok(default_headers), headers)?,
            partition,
            offset: self.kept_offsets.as_mut().map(|kept| kept.add(fields, partition)).transpose()?,
            is_log_append_time: self.is_log_append_time(fields)?,
            timestamp_ms: fields.get("timestamp").map(|it| self.timestamp(it)).transpose()?,
        };
        let stored = self.check(&record).and_then(|()| self.collector.push(&record).map_err(RecordError::Spool));
        stored.map_err(|why| fields.place.error(why))
    }

    fn is_log_append_time(&self, fields: Fields<'_>) -> Result<bool, LoadError> {
        let Some(value) = fields.get("timestamp_type") else { return Ok(false) };
        if self.kept_offsets.is_none() {
            fields.reject(&["timestamp_type"], "`keep_offsets: true` in its topic")?;
        }
        match value.scalar() {
            Some("CreateTime") => Ok(false),
            Some("LogAppendTime") => Ok(true),
            _ => Err(value.invalid("timestamp_type", "CreateTime or LogAppendTime")),
        }
    }

    fn timestamp(&self, value: &Value) -> Result<i64, LoadError> {
        let as_time = |text| typed_time::zoned(text).map(|time| time.timestamp_millis());
        let ms = value.scalar().and_then(|text| text.parse::<i64>().ok().or_else(|| as_time(text)));
        let ms = ms.ok_or_else(|| value.invalid("timestamp", TIMESTAMP_FORMS))?;
        self.check_timestamp(ms).map_err(|Allowed(allowed)| value.invalid("timestamp", allowed))
    }

    fn check_timestamp(&self, ms: i64) -> Result<i64, Allowed> {
        if self.kept_offsets.is_some() {
            return Ok(ms);
        }
        if ms < NO_TIMESTAMP {
            return Err(Allowed(TIMESTAMP_FORMS.to_owned()));
        }
        let settings = self.settings;
        if ms < 0 || settings.message_timestamp_type == TimestampType::LogAppendTime {
            return Ok(ms);
        }
        let age_ms = self.now_ms - ms;
        for (distance_ms, key, limit) in [
            (age_ms, "message.timestamp.before.max.ms", settings.message_timestamp_before_max_ms),
            (-age_ms, "message.timestamp.after.max.ms", settings.message_timestamp_after_max_ms),
        ] {
            if distance_ms > limit {
                return Err(Allowed(format!("a time within {key}={limit} from now")));
            }
        }
        Ok(ms)
    }

    fn check(&mut self, record: &Entry<'_>) -> Result<(), RecordError> {
        // A topic may hold records from before its present settings, so kept records need not satisfy those.
        let is_kept = self.kept_offsets.is_some();
        if self.settings.compact && record.key.is_none() && !is_kept {
            return Err(RecordError::MissingKey);
        }
        if let Some(validation) = self.settings.schema_validation.as_ref().filter(|_| !is_kept) {
            for (side, strategy, payload) in
                [(Side::Key, validation.key, &record.key), (Side::Value, validation.value, &record.value)]
            {
                let headers = record.headers.iter().map(|(name, value)| (name.as_bytes(), value.as_deref()));
                if let Some(Field { schema: None, bytes }) = payload
                    && strategy.is_some()
                    && side.framing_in(bytes, headers).is_none()
                {
                    return Err(RecordError::MissingSchema { side: side.name() });
                }
            }
        }
        let bytes = bytes_at_most(record);
        let limit = usize::try_from(self.settings.max_message_bytes.min(self.settings.segment_bytes)).unwrap_or(0);
        let limit = if is_kept { limit.max(KEPT_RECORD_BYTES_MAX) } else { limit };
        if bytes > limit && batch_bytes(record) > limit {
            return Err(RecordError::TooLarge { bytes: batch_bytes(record), bytes_max: limit });
        }
        *self.bytes += bytes;
        if *self.bytes > BYTES_MAX {
            return Err(RecordError::TotalTooLarge { gib_max: BYTES_MAX >> 30 });
        }
        Ok(())
    }
}

/// An upper bound for the size of a batch with this record alone.
pub(crate) fn bytes_at_most(record: &Entry<'_>) -> usize {
    let payloads = record.key.iter().chain(&record.value).map(|payload| PREFIX_BYTES + payload.bytes.len());
    let headers =
        record.headers.iter().map(|(key, value)| OVERHEAD_BYTES + key.len() + value.as_deref().map_or(0, <[u8]>::len));
    OVERHEAD_BYTES + payloads.chain(headers).sum::<usize>()
}

/// The exact size of a batch with this record alone.
fn batch_bytes(record: &Entry<'_>) -> usize {
    let with_prefix =
        |it: &Field<'_>| [&[0; PREFIX_BYTES][..it.schema.map_or(0, |_| PREFIX_BYTES)], &it.bytes].concat();
    let (key, value) = (record.key.as_ref().map(with_prefix), record.value.as_ref().map(with_prefix));
    let headers = &record.borrowed_headers();
    let record = batch::Record { timestamp: 0, key: key.as_deref(), value: value.as_deref(), headers };
    BatchBuilder::new(0).append(record).uncompressed_size()
}

/// Reads a key or a value from one of its two fields.
fn payload<'a>(
    fields: Fields<'a>,
    [name, as_base64]: [&str; 2],
    schema: Option<&Encoder>,
) -> Result<Option<Field<'a>>, LoadError> {
    let bytes = match (fields.get(name), fields.get(as_base64), schema) {
        (None, None, _) => return Ok(None),
        (Some(_), Some(second), _) => return Err(second.place.error(FieldError::Duplicate { name: name.to_owned() })),
        (None, Some(value), _) => base64(value, as_base64)?.into(),
        (Some(value), None, None) => plain(value)?,
        (Some(value), None, Some(schema)) => {
            return Ok(
                encode(value, name, schema)?.map(|bytes| Field { schema: Some(schema.index), bytes: bytes.into() })
            );
        }
    };
    Ok(Some(Field { schema: None, bytes }))
}

/// Serializes a value that has no schema: a scalar as its text, and anything else as JSON.
fn plain<'a>(value: &'a Value<'_>) -> Result<Cow<'a, [u8]>, LoadError> {
    value.scalar().map_or_else(|| Ok(value.json()?.into_bytes().into()), |text| Ok(text.as_bytes().into()))
}

/// Encodes a value with its schema. A scalar that does not match as JSON is tried again as a plain string.
fn encode(value: &Value, name: &str, schema: &Encoder) -> Result<Option<Vec<u8>>, LoadError> {
    let encoded = match &value.kind {
        Kind::Text(text) if text.trim_start().starts_with(['{', '[']) => schema.encode(text),
        Kind::Plain(text) => schema.encode(&value.json().unwrap_or_else(|_| json_string(text))),
        _ => schema.encode(&value.json()?),
    };
    let as_string = |why| value.scalar().and_then(|text| schema.encode(&json_string(text)).ok()).ok_or(why);
    let mismatch =
        |source| RecordError::SchemaMismatch { side: name.to_owned(), subject: schema.subject.clone(), source };
    encoded.or_else(as_string).map_err(|source| value.place.error(mismatch(source)))
}

fn base64(value: &Value, name: &str) -> Result<Vec<u8>, LoadError> {
    let decode = |text: &str| STANDARD_NO_PAD.decode(text.trim_end_matches('='));
    let text = value.text(name)?;
    let decoded = decode(text).or_else(|_| decode(&String::from_iter(text.split_whitespace())));
    decoded.map_err(|_| value.invalid(name, "base64"))
}

fn headers<'a>(value: &'a Value<'_>) -> Result<Vec<Header<'a>>, LoadError> {
    match &value.kind {
        Kind::List(items) => items.iter().map(header).collect(),
        _ => {
            let bytes = |value: &'a Value<'a>| (!value.is_null()).then(|| plain(value)).transpose();
            value.entries("headers")?.iter().map(|it| Ok((Cow::Borrowed(&*it.key), bytes(&it.value)?))).collect()
        }
    }
}

fn header<'a>(value: &'a Value<'_>) -> Result<Header<'a>, LoadError> {
    let fields = value.fields("a header", &["key", "value", "value_base64"])?;
    let key = fields.required("key")?.text("key")?;
    Ok((key.into(), payload(fields, ["value", "value_base64"], None)?.map(|field| field.bytes)))
}
