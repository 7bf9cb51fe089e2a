//! The results of the controls `records` and `produce`.

use crate::{Error, Result, exact};
use base64::prelude::{BASE64_STANDARD, Engine};
use serde_json::Value;
use std::borrow::Cow;
use std::fmt;

/// The position of a record that [`Controls::produce`](crate::Controls::produce) has written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Produced {
    /// The record's partition.
    pub partition: i32,
    /// The record's offset.
    pub offset: i64,
}

impl Produced {
    pub(crate) fn parse(response: &Value) -> Option<Produced> {
        let partition = response["partition"].as_i64()?.try_into().ok()?;
        Some(Produced { partition, offset: response["offset"].as_i64()? })
    }
}

/// A committed record of a topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record {
    /// The record's topic.
    pub topic: String,
    /// The record's partition.
    pub partition: i32,
    /// The record's offset.
    pub offset: i64,
    /// Milliseconds since 1970.
    pub timestamp: i64,
    key: Option<Data>,
    value: Option<Data>,
    /// All headers in their order. A null value is `None`.
    pub headers: Vec<(String, Option<Vec<u8>>)>,
}

impl Record {
    /// The decoded value: JSON, also from Avro, Protobuf or JSON Schema, or else a string. A tombstone is `Null`.
    /// A number that [`Value`] would round is a string.
    ///
    /// Returns an error if the value's schema cannot decode it. So it does for a value without a schema id, if the
    /// subject `TOPIC-value` exists or the value is not UTF-8.
    pub fn value(&self) -> Result<Value> {
        self.decode("value", self.value.as_ref())
    }

    /// The value as UTF-8, with invalid bytes replaced. `None` for a tombstone.
    pub fn value_text(&self) -> Option<Cow<'_, str>> {
        self.value_bytes().map(String::from_utf8_lossy)
    }

    /// `None` for a tombstone.
    pub fn value_bytes(&self) -> Option<&[u8]> {
        Some(&self.value.as_ref()?.bytes)
    }

    /// The text of the decoded value, to deserialize into your own type. `None` if it is not JSON, or if
    /// [`Record::value`] returns an error.
    pub fn value_json(&self) -> Option<&str> {
        self.value.as_ref()?.json.as_deref()
    }

    /// The id of the registered schema that the value was written with, if there is one.
    pub fn value_schema_id(&self) -> Option<i32> {
        self.value.as_ref()?.schema_id
    }

    /// As [`Record::value`], for the key.
    pub fn key(&self) -> Result<Value> {
        self.decode("key", self.key.as_ref())
    }

    /// As [`Record::value_text`], for the key.
    pub fn key_text(&self) -> Option<Cow<'_, str>> {
        self.key_bytes().map(String::from_utf8_lossy)
    }

    /// `None` without a key.
    pub fn key_bytes(&self) -> Option<&[u8]> {
        Some(&self.key.as_ref()?.bytes)
    }

    /// As [`Record::value_json`], for the key.
    pub fn key_json(&self) -> Option<&str> {
        self.key.as_ref()?.json.as_deref()
    }

    /// As [`Record::value_schema_id`], for the key.
    pub fn key_schema_id(&self) -> Option<i32> {
        self.key.as_ref()?.schema_id
    }

    /// The last header with this name as text. `None` if it is missing or null.
    pub fn header(&self, name: &str) -> Option<Cow<'_, str>> {
        self.headers.iter().rfind(|(each, _)| each == name)?.1.as_deref().map(String::from_utf8_lossy)
    }

    pub(crate) fn parse(topic: &str, record: &Value) -> Option<Record> {
        let Produced { partition, offset } = Produced::parse(record)?;
        let headers = record["headers"].as_array()?.iter().map(|header| {
            Some((header["name"].as_str()?.to_owned(), Data::parse(&header["value"]).ok()?.map(|data| data.bytes)))
        });
        Some(Record {
            topic: topic.to_owned(),
            partition,
            offset,
            timestamp: record["timestamp"].as_i64()?,
            key: Data::parse(&record["key"]).ok()?,
            value: Data::parse(&record["value"]).ok()?,
            headers: headers.collect::<Option<_>>()?,
        })
    }

    fn decode(&self, name: &str, data: Option<&Data>) -> Result<Value> {
        let decoded = match data {
            None => Ok(Value::Null),
            Some(Data { decode_error: Some(reason), .. }) => Err(reason.clone()),
            Some(Data { json: Some(json), .. }) => exact::parse(json),
            Some(Data { bytes, .. }) => std::str::from_utf8(bytes)
                .map(Value::from)
                .map_err(|_| format!("it is neither JSON nor text, so use {name}_bytes")),
        };
        let Record { topic, partition, offset, .. } = self;
        decoded.map_err(|why| {
            Error(format!("the {name} at offset {offset} of {topic}-{partition} cannot be decoded: {why}"))
        })
    }
}

#[derive(Clone, PartialEq, Eq)]
struct Data {
    bytes: Vec<u8>,
    json: Option<String>,
    schema_id: Option<i32>,
    decode_error: Option<String>,
}

struct InvalidBase64;

impl Data {
    fn parse(data: &Value) -> Result<Option<Data>, InvalidBase64> {
        if data.is_null() {
            return Ok(None);
        }
        let bytes = data["base64"].as_str().and_then(|text| BASE64_STANDARD.decode(text).ok()).ok_or(InvalidBase64)?;
        let text = |name: &str| data[name].as_str().map(str::to_owned);
        let schema_id = data["schema_id"].as_i64().and_then(|id| id.try_into().ok());
        Ok(Some(Data { bytes, json: text("json"), schema_id, decode_error: text("decode_error") }))
    }
}

/// A failed assertion prints this, and a list of bytes is unreadable.
impl fmt::Debug for Data {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.json {
            Some(json) => formatter.write_str(json),
            None => write!(formatter, "\"{}\"", self.bytes.escape_ascii()),
        }
    }
}
