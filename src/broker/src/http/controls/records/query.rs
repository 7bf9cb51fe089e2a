//! The body of `/control/records`.

use crate::http::controls::start::Start;
use crate::http::controls::wait;
use crate::http::fields::{invalid, unknown};
use crate::http::ui::{Key, RECORDS_MAX, Selector};
use crate::http::{Answer, Fields, new_record};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::Value;
use std::sync::Arc;
use std::time::Duration;

const FIELDS: [&str; 7] = ["topic", "since", "count", "timeout_ms", "key", "key_format", "headers"];
const KEY_FORMATS: [&str; 3] = ["string", "json", "base64"];
/// Each is compared with every header of a record.
const HEADERS_MAX: usize = 100;

#[derive(Debug)]
pub struct Query {
    pub topic: String,
    pub since: Start,
    /// Zero asks for the records that are there.
    pub count: usize,
    pub timeout: Duration,
    pub selector: Arc<Selector>,
}

impl Query {
    pub fn parse(body: Value) -> Answer<Query> {
        let fields = Fields::parse(body, &FIELDS)?;
        let headers = new_record::headers(&fields)?;
        if headers.len() > HEADERS_MAX {
            return Err(invalid("the number of headers", &headers.len().into(), &format!("at most {HEADERS_MAX}")));
        }
        let headers = headers.into_iter().map(|(name, value)| (name.to_owned(), value)).collect();
        let since = fields.read("since", Start::parse, "the start that /control/start or /control/reset returned")?;
        Ok(Query {
            topic: fields.required_name("topic")?.to_owned(),
            since: since.unwrap_or_default(),
            count: fields.number("count", 0..=RECORDS_MAX as i64)?.unwrap_or(0) as usize,
            timeout: wait::timeout(&fields)?,
            selector: Arc::new(Selector { key: key(&fields)?, headers }),
        })
    }
}

/// The key selects what `/control/produce` would write for it, with or without a schema.
fn key(fields: &Fields) -> Answer<Option<Key>> {
    let Some(given) = fields.name("key")? else { return Ok(None) };
    let (bytes, json) = (given.as_bytes().to_vec(), serde_json::from_str::<Value>(given).ok());
    let not = |allowed| invalid("key", &given.into(), allowed);
    Ok(Some(match fields.name("key_format")?.unwrap_or("string") {
        "string" => Key { bytes, values: json.into_iter().chain([given.into()]).collect() },
        "json" => Key { bytes, values: vec![json.ok_or_else(|| not("JSON"))?] },
        "base64" => Key { bytes: STANDARD.decode(given).map_err(|_| not("base64"))?, values: Vec::new() },
        other => return Err(unknown("format", other, &KEY_FORMATS)),
    }))
}
