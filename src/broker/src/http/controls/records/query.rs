//! The body of `/control/records`.

use crate::http::controls::start::Start;
use crate::http::controls::wait;
use crate::http::fields::{invalid, unknown};
use crate::http::ui::{Key, RECORDS_MAX, Selector};
use crate::http::{Fields, HttpResult, new_record, serializer};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use ottla_registry::parsed::Parsed;
use ottla_registry::{Extent, canonical_json};
use ottla_server::node::Node;
use serde_json::{Value, json};
use std::sync::Arc;
use std::time::Duration;

const FIELDS: [&str; 7] = ["topic", "since", "count", "timeout_ms", "key", "key_format", "headers"];
const KEY_FORMATS: [&str; 3] = ["string", "json", "base64"];
/// Each is compared with every header of a record.
const HEADERS_MAX: usize = 100;
/// A wait keeps its key, which the defaults of a schema can expand. A larger result is not used.
const EXPANDED_KEY_BYTES_MAX: usize = 128 << 10;

#[derive(Debug)]
pub(crate) struct Query {
    pub topic: String,
    pub since: Start,
    /// Zero asks for the records that are there.
    pub count: usize,
    pub timeout: Duration,
    pub selector: Arc<Selector>,
    /// The fields with which `/control/produce` would write the key, and the key without a schema.
    plain_key: Option<(Fields, Key)>,
    /// The id of the schema that the selector's key was encoded with.
    key_schema_id: Option<i32>,
}

impl Query {
    pub(crate) fn parse(body: Value) -> HttpResult<Query> {
        let fields = Fields::parse(body, &FIELDS)?;
        let headers = new_record::headers(&fields)?;
        if headers.len() > HEADERS_MAX {
            return Err(invalid("the number of headers", &headers.len().into(), &format!("at most {HEADERS_MAX}")));
        }
        let since = Start::in_field(&fields, "since")?;
        let plain_key = key(&fields)?;
        Ok(Query {
            topic: fields.required_name("topic")?.to_owned(),
            since: since.unwrap_or_default(),
            count: fields.number("count", 0..=RECORDS_MAX as i64)?.unwrap_or(0) as usize,
            timeout: wait::timeout(&fields)?,
            selector: Arc::new(Selector { key: plain_key.as_ref().map(|(_, key)| key.clone()), headers }),
            plain_key,
            key_schema_id: None,
        })
    }

    /// Makes the key also select what `/control/produce` would now write for it. Fails if the registry is unavailable.
    pub(crate) async fn encode_key(&mut self, node: &Arc<Node>) -> HttpResult<()> {
        let Some((fields, plain)) = &self.plain_key else { return Ok(()) };
        let schema = serializer::find(node, &self.topic, "key", &Fields::parse(json!({}), &[])?).await?;
        let Some(schema) = schema.filter(|it| Some(it.id) != self.key_schema_id) else { return Ok(()) };
        let encoded = match new_record::serialize(node, &self.topic, "key", fields, &mut Vec::new()).await {
            Err(rejection) if rejection.status.is_server_error() => return Err(rejection),
            // A key that the latest schema rejects may have been written without it.
            encoded => encoded.ok().flatten().filter(|bytes| bytes.len() <= EXPANDED_KEY_BYTES_MAX),
        };
        let mut key = Key { encoded, ..plain.clone() };
        let prefix = [&[0][..], &schema.id.to_be_bytes()].concat();
        if let Some(payload) = key.encoded.as_ref().and_then(|it| it.strip_prefix(&prefix[..])).map(<[u8]>::to_vec) {
            // Another producer may write the same key as other bytes, for example with another version's id.
            let decode = move |parsed: &Parsed| {
                let decoded = parsed.decode_to(&payload, Extent::Complete(EXPANDED_KEY_BYTES_MAX));
                Ok(decoded.ok().and_then(|it| canonical_json(&it.text)))
            };
            key.jsons.extend(schema.with(decode).await?);
        }
        Arc::make_mut(&mut self.selector).key = Some(key);
        self.key_schema_id = Some(schema.id);
        Ok(())
    }
}

fn key(fields: &Fields) -> HttpResult<Option<(Fields, Key)>> {
    let Some(text) = fields.name("key")? else { return Ok(None) };
    let format = fields.name("key_format")?.unwrap_or("string");
    let not = |allowed| invalid("key", &text.into(), allowed);
    let (given, jsons) = match format {
        "string" => (text.into(), [text, &json!(text).to_string()].into_iter().filter_map(canonical_json).collect()),
        "json" => (text.into(), vec![canonical_json(text).ok_or_else(|| not("JSON"))?]),
        "base64" => (STANDARD.decode(text).map_err(|_| not("base64"))?, Vec::new()),
        other => return Err(unknown("format", other, &KEY_FORMATS)),
    };
    let fields = Fields::parse(json!({ "key": text, "key_format": format }), &FIELDS)?;
    Ok(Some((fields, Key { given, encoded: None, jsons })))
}
