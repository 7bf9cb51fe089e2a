//! Reads and encodes the records of a declared topic, and validates them as the leader will.

use crate::entry::{Entry, Field, Header};
use crate::error::{FieldError, LoadError, RecordError};
use crate::json::{self, Add};
use crate::offsets::KeptOffsets;
use crate::simple::{Data, Simple, as_text, decode_base64};
use crate::text::Reader;
use crate::yaml::{self, Fields, Kind, Value, json_string};
use ottla_base::typed_time;
use ottla_config::TopicSettings;
use ottla_config::topic::TimestampType;
use ottla_record::batch::{self, BatchBuilder, NO_TIMESTAMP};
use ottla_record::schema_id::Side;
use ottla_schema::Invalid;
use std::borrow::Cow;
use std::io;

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

/// Reads the records of one topic.
#[expect(missing_debug_implementations, reason = "it holds a function")]
pub struct Records<'a> {
    pub settings: &'a TopicSettings,
    pub partitions: i32,
    pub kept_offsets: Option<KeptOffsets>,
    pub key_schema: Option<Encoder>,
    pub value_schema: Option<Encoder>,
    pub now_ms: i64,
    /// The total size of the records read so far, across all topics.
    pub bytes: &'a mut usize,
    /// Receives each valid record.
    pub sink: &'a mut dyn FnMut(&Entry<'_>) -> io::Result<()>,
    /// Whether a record has `key_decoded` or `value_decoded`, as the copies of earlier releases do.
    pub has_decoded: bool,
}

/// The schema of a topic's keys, or of its values.
#[expect(missing_debug_implementations, reason = "it holds a function")]
pub struct Encoder {
    /// An index into the seed's schemas.
    pub index: usize,
    pub subject: String,
    /// Takes JSON, and returns the bytes after the schema id, or `None` for Avro's null.
    pub encode: Box<dyn Fn(&str) -> Result<Option<Vec<u8>>, Invalid>>,
}

/// Describes the values that are allowed instead of an invalid one.
struct Allowed(String);

impl Add for Records<'_> {
    fn simple(&mut self, record: Simple<'_>) -> Result<bool, RecordError> {
        self.entry_of(record).map_or(Ok(false), |record| self.store(&record).map(|()| true))
    }

    fn general(&mut self, record: &Value<'_>) -> Result<(), LoadError> {
        self.add_fields(record.fields("a record", &FIELDS).map_err(LoadError::with_form_of_records)?)
    }
}

impl Records<'_> {
    /// Reads a sequence of JSON objects, or a list in JSON or YAML.
    pub fn add_file(&mut self, mut reader: Reader<'_>) -> Result<(), LoadError> {
        if ["yaml", "yml"].contains(&&*reader.part.extension) || reader.part.text.trim_start().starts_with('[') {
            reader.read_all()?;
            if !json::is_json(&reader.part) {
                return yaml::for_each_item(&reader.part, |record| self.general(record));
            }
        }
        json::for_each_record(reader, self)
    }

    pub fn add(&mut self, record: &Value<'_>) -> Result<(), LoadError> {
        self.add_fields(record.fields("a record", &FIELDS)?)
    }

    /// Applies the rules of [`Records::add_fields`]. Returns `None`, and changes nothing, if one is violated.
    fn entry_of<'v>(&mut self, record: Simple<'v>) -> Option<Entry<'v>> {
        let is_valid = record.partition.is_none_or(|it| (0..self.partitions.into()).contains(&it))
            && record.timestamp_ms.is_none_or(|ms| self.check_timestamp(ms).is_ok())
            && (record.is_log_append_time.is_none() || self.kept_offsets.is_some());
        if !is_valid {
            return None;
        }
        let partition = record.partition.map(|it| it as i32);
        Some(Entry {
            key: simple_payload(record.key, self.key_schema.as_ref())?,
            value: simple_payload(record.value, self.value_schema.as_ref())?,
            headers: record.headers,
            partition,
            offset: match &mut self.kept_offsets {
                Some(kept) => Some(kept.accept(partition?, record.offset?)?),
                None => None,
            },
            is_log_append_time: record.is_log_append_time == Some(true),
            timestamp_ms: record.timestamp_ms,
        })
    }

    fn add_fields(&mut self, fields: Fields<'_>) -> Result<(), LoadError> {
        if fields.given("value").is_none() && fields.given("value_base64").is_none() {
            return Err(fields.place.error(RecordError::MissingValue));
        }
        self.has_decoded |= fields.given("key_decoded").is_some() || fields.given("value_decoded").is_some();
        let partition = fields.get("partition").map(|it| it.number("partition", 0, self.partitions - 1)).transpose()?;
        let record = Entry {
            key: payload(fields, ["key", "key_base64"], self.key_schema.as_ref())?,
            value: payload(fields, ["value", "value_base64"], self.value_schema.as_ref())?,
            headers: fields.get("headers").map_or(Ok(Vec::new()), headers)?,
            partition,
            offset: self.kept_offsets.as_mut().map(|kept| kept.add(fields, partition)).transpose()?,
            is_log_append_time: self.is_log_append_time(fields)?,
            timestamp_ms: fields.get("timestamp").map(|it| self.timestamp(it)).transpose()?,
        };
        self.store(&record).map_err(|why| fields.place.error(why))
    }

    fn store(&mut self, record: &Entry<'_>) -> Result<(), RecordError> {
        self.check(record)?;
        (self.sink)(record).map_err(RecordError::Spool)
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
pub fn bytes_at_most(record: &Entry<'_>) -> usize {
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

/// Like [`payload`]. The outer `None` leaves it to that function, which tries further forms and reports errors.
fn simple_payload<'a>(data: Option<Data<'a>>, schema: Option<&Encoder>) -> Option<Option<Field<'a>>> {
    let (json, schema) = match (data, schema) {
        (Some(Data::Json(json)), Some(schema)) => (as_text(json)?, schema),
        (Some(Data::Text(text)), Some(schema)) => {
            let text = as_text(text)?;
            (if holds_json(&text) { text } else { json_string(&text).into() }, schema)
        }
        (data, _) => return Some(data.map(|it| Field { schema: None, bytes: it.into_bytes() })),
    };
    Some((schema.encode)(&json).ok()?.map(|bytes| Field { schema: Some(schema.index), bytes: bytes.into() }))
}

fn holds_json(text: &str) -> bool {
    text.trim_start().starts_with(['{', '['])
}

/// Serializes a value that has no schema: a scalar as its text, and anything else as JSON.
fn plain<'a>(value: &'a Value<'_>) -> Result<Cow<'a, [u8]>, LoadError> {
    value.scalar().map_or_else(|| Ok(value.json()?.into_bytes().into()), |text| Ok(text.as_bytes().into()))
}

/// Encodes a value with its schema. A scalar that does not match as JSON is tried again as a plain string.
fn encode(value: &Value, name: &str, schema: &Encoder) -> Result<Option<Vec<u8>>, LoadError> {
    let encoded = match &value.kind {
        Kind::Text(text) if holds_json(text) => (schema.encode)(text),
        Kind::Plain(text) => (schema.encode)(&value.json().unwrap_or_else(|_| json_string(text))),
        _ => (schema.encode)(&value.json()?),
    };
    let as_string = |why| value.scalar().and_then(|text| (schema.encode)(&json_string(text)).ok()).ok_or(why);
    let mismatch =
        |source| RecordError::SchemaMismatch { side: name.to_owned(), subject: schema.subject.clone(), source };
    encoded.or_else(as_string).map_err(|source| value.place.error(mismatch(source)))
}

fn base64(value: &Value, name: &str) -> Result<Vec<u8>, LoadError> {
    let text = value.text(name)?;
    let without_spaces = || decode_base64(String::from_iter(text.split_whitespace()).as_bytes());
    decode_base64(text.as_bytes()).or_else(without_spaces).ok_or_else(|| value.invalid(name, "base64"))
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::entry::Record;
    use crate::simple::Parser;
    use crate::text::{File, Place};

    const LINES: [&str; 8] = [
        r#"{"partition":1,"offset":70,"timestamp":-1,"key":"a\"\n","value_base64":"AAAAAQ=="}"#,
        r#"{"partition":0,"offset":0,"timestamp_type":"LogAppendTime","key_base64":"/w","value":null}"#,
        r#"{"value":"é, and eight more\/\b\f\r\t\\ \u00e9\ud83d\ude82 and the rest","topic":"t"}"#,
        r#"{ "key" : 1.50e+3 , "value" : { "a" : [ 0 , -0.5 , true , false , null , [ ] , { } ] , "b" : { "a" : "," } } }"#,
        r#"{"value":{"a":"\/\u0001\n","\u0062":10},"key":"{}"}"#,
        r#"{"value":{"a":[1,"x",{"a":null}],"b":{},"c":"y"},"key":[]}"#,
        r#"{"value":"","headers":[{"key":"h","value":null},{"key":"h","value":[1]},{"key":"\t","value_base64":"/w=="}]}"#,
        r#"{"value":true,"headers":{"a":"x","b":null,"c":{"a":1}},"timestamp":1700000000000}"#,
    ];

    #[derive(Clone, Copy)]
    enum Topic {
        Plain,
        KeepsOffsets,
        HasSchemas,
    }

    /// Returns what `read` has added, unless it returns `None`.
    fn added(topic: Topic, read: impl FnOnce(&mut Records<'_>) -> Option<()>) -> Option<Vec<Record>> {
        let encoder = || {
            let encode = Box::new(|json: &str| Ok(Some(json.as_bytes().to_vec())));
            matches!(topic, Topic::HasSchemas).then_some(Encoder { index: 0, subject: String::new(), encode })
        };
        let mut found = Vec::new();
        read(&mut Records {
            settings: &TopicSettings::default(),
            partitions: 2,
            kept_offsets: matches!(topic, Topic::KeepsOffsets).then(KeptOffsets::default),
            key_schema: encoder(),
            value_schema: encoder(),
            now_ms: 1_800_000_000_000,
            bytes: &mut 0,
            sink: &mut |record| {
                found.push(record.to_record());
                Ok(())
            },
            has_decoded: false,
        })?;
        Some(found)
    }

    /// Returns whether the parser for usual records accepts the line.
    fn compare(topic: Topic, line: &str) -> bool {
        let Some((record, length)) = Parser::default().record(line) else { return false };
        let Some(simple) = added(topic, |records| records.simple(record).unwrap().then_some(())) else { return false };
        let start = Place { file: "".into(), line: 1 };
        let file = File { start, extension: "json".into(), text: line[..length].into() };
        let general = added(topic, |records| records.general(&json::parse_or_yaml(&file).ok()?).ok());
        assert_eq!(Some(simple), general, "{line}");
        true
    }

    #[test]
    fn usual_records_are_read_in_one_pass() {
        for (index, line) in LINES.into_iter().enumerate() {
            assert!(compare(if index < 2 { Topic::KeepsOffsets } else { Topic::Plain }, line), "{line}");
        }
    }

    #[test]
    fn a_rejected_record_does_not_affect_the_next_one() {
        let mut parser = Parser::default();
        assert!(parser.record(r#"{"value":[1, "#).is_none());
        let (record, _) = parser.record(r#"{ "key": [1, 2], "value": {"a":[3]}}"#).unwrap();
        assert!(matches!(record.key, Some(Data::Json(Cow::Owned(json))) if json == b"[1,2]"));
        assert!(matches!(record.value, Some(Data::Json(Cow::Borrowed(br#"{"a":[3]}"#)))));
    }

    #[test]
    fn both_readers_agree_after_any_edit_of_one_character() {
        let replacements =
            ["", "\"", "\\", ",", ":", "{", "}", "]", "0", "2", "-", ".", "e", "a", "=", " ", "\n", "\x0c"];
        for line in LINES {
            for (at, letter) in line.char_indices() {
                assert!(!compare(Topic::Plain, &line[..at]));
                for (new, end) in replacements.iter().flat_map(|new| [(new, at), (new, at + letter.len_utf8())]) {
                    let edited = [&line[..at], new, &line[end..]].concat();
                    for topic in [Topic::Plain, Topic::KeepsOffsets, Topic::HasSchemas] {
                        compare(topic, &edited);
                    }
                }
            }
        }
    }
}
