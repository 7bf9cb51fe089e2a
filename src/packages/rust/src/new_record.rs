//! The arguments of the controls `produce` and `records`, which encode keys and headers in the same way.

use crate::controls::milliseconds;
use base64::prelude::{BASE64_STANDARD, Engine};
use serde_json::{Map, Value, json};
use std::time::Duration;

/// A key or a value. Bytes are written as they are, and a string as UTF-8. A [`Value`] is written as JSON, or encoded
/// with the schema of the subject `TOPIC-key` or `TOPIC-value` if that exists.
#[derive(Clone, Debug)]
pub struct Payload(Option<(String, &'static str)>);

impl From<Value> for Payload {
    fn from(value: Value) -> Payload {
        Payload(match value {
            Value::Null => None,
            Value::String(text) => Some((text, "string")),
            other => Some((other.to_string(), "json")),
        })
    }
}

impl From<String> for Payload {
    fn from(text: String) -> Payload {
        Value::String(text).into()
    }
}

impl From<&String> for Payload {
    fn from(text: &String) -> Payload {
        text.clone().into()
    }
}

impl From<&str> for Payload {
    fn from(text: &str) -> Payload {
        text.to_owned().into()
    }
}

impl From<&[u8]> for Payload {
    fn from(bytes: &[u8]) -> Payload {
        Payload(Some((BASE64_STANDARD.encode(bytes), "base64")))
    }
}

impl<const N: usize> From<&[u8; N]> for Payload {
    fn from(bytes: &[u8; N]) -> Payload {
        bytes.as_slice().into()
    }
}

impl From<Vec<u8>> for Payload {
    fn from(bytes: Vec<u8>) -> Payload {
        bytes.as_slice().into()
    }
}

/// A record for [`Controls::produce`](crate::Controls::produce), such as `NewRecord::new().key("c1").value("paid")`.
#[derive(Clone, Debug, Default)]
#[must_use]
pub struct NewRecord(Body);

impl NewRecord {
    /// Without [`NewRecord::value`], the record is a tombstone.
    pub fn new() -> NewRecord {
        NewRecord::default()
    }

    /// Sets the key.
    pub fn key(self, key: impl Into<Payload>) -> NewRecord {
        NewRecord(self.0.with_payload("key", key.into()))
    }

    /// Sets the value.
    pub fn value(self, value: impl Into<Payload>) -> NewRecord {
        NewRecord(self.0.with_payload("value", value.into()))
    }

    /// Adds a header with text or bytes.
    pub fn header(self, name: &str, value: impl AsRef<[u8]>) -> NewRecord {
        NewRecord(self.0.with_header(name, Some(value.as_ref())))
    }

    /// Adds a header whose value is null.
    pub fn null_header(self, name: &str) -> NewRecord {
        NewRecord(self.0.with_header(name, None))
    }

    /// By default, the key chooses the partition.
    pub fn partition(self, partition: i32) -> NewRecord {
        NewRecord(self.0.with("partition", partition))
    }

    /// Sets the timestamp, in milliseconds since 1970. By default it is the broker's time.
    pub fn timestamp(self, timestamp: i64) -> NewRecord {
        NewRecord(self.0.with("timestamp", timestamp))
    }

    pub(crate) fn into_body(self, topic: &str) -> Value {
        self.0.with("create", true).with("retry", true).into_json(topic)
    }
}

/// Which records [`Controls::records`](crate::Controls::records) returns, such as `RecordQuery::new().count(1)`.
#[derive(Clone, Debug, Default)]
#[must_use]
pub struct RecordQuery {
    body: Body,
    is_from_beginning: bool,
}

impl RecordQuery {
    /// Without [`RecordQuery::count`], the records that are there are returned at once.
    pub fn new() -> RecordQuery {
        RecordQuery::default()
    }

    /// Waits until this many records match. More are returned if they are there.
    pub fn count(self, count: usize) -> RecordQuery {
        RecordQuery { body: self.body.with("count", count), ..self }
    }

    /// Selects the records with this key.
    pub fn key(self, key: impl Into<Payload>) -> RecordQuery {
        RecordQuery { body: self.body.with_payload("key", key.into()), ..self }
    }

    /// Selects the records that have this header. Each call adds a condition.
    pub fn header(self, name: &str, value: impl AsRef<[u8]>) -> RecordQuery {
        RecordQuery { body: self.body.with_header(name, Some(value.as_ref())), ..self }
    }

    /// Selects the records that have this header with a null value.
    pub fn null_header(self, name: &str) -> RecordQuery {
        RecordQuery { body: self.body.with_header(name, None), ..self }
    }

    /// Includes the records of earlier tests, of the seed and of a restored snapshot.
    pub fn from_beginning(self) -> RecordQuery {
        RecordQuery { is_from_beginning: true, ..self }
    }

    /// The timeout is 30 seconds by default, and at most 10 minutes.
    pub fn timeout(self, timeout: Duration) -> RecordQuery {
        RecordQuery { body: self.body.with("timeout_ms", milliseconds(timeout)), ..self }
    }

    pub(crate) fn into_body(self, topic: &str, start: Option<String>) -> Value {
        self.body.with("since", start.filter(|_| !self.is_from_beginning)).into_json(topic)
    }
}

#[derive(Clone, Debug, Default)]
struct Body {
    fields: Map<String, Value>,
    headers: Vec<Value>,
}

impl Body {
    fn with(mut self, name: &str, value: impl Into<Value>) -> Body {
        self.fields.insert(name.to_owned(), value.into());
        self
    }

    fn with_payload(self, name: &str, payload: Payload) -> Body {
        let (text, format) = payload.0.unzip();
        self.with(name, text).with(&format!("{name}_format"), format)
    }

    fn with_header(mut self, name: &str, value: Option<&[u8]>) -> Body {
        self.headers.push(json!([name, value.map(|bytes| json!({"base64": BASE64_STANDARD.encode(bytes)}))]));
        self
    }

    fn into_json(mut self, topic: &str) -> Value {
        let headers = std::mem::take(&mut self.headers);
        self.with("topic", topic).with("headers", headers).fields.into()
    }
}
