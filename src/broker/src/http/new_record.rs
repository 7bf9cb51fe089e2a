//! Builds a Produce request from one record in a JSON body, for `/control/produce` and the web UI.
//!
//! Invariant: JSON for a key or value that has a schema is either encoded with it or rejected, unless the body requests
//! another format.

use super::fields::{invalid, unknown};
use super::serializer::{Schema, Times};
use super::{Fields, HttpResult, Rejection, serializer};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use ottla_base::errors::{ApiError, KafkaError};
use ottla_base::ids::is_internal_topic;
use ottla_client::producer::partitioner::partition_of_key;
use ottla_client::text;
use ottla_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use ottla_protocol::messages::{ProduceRequest, ProduceResponse};
use ottla_record::batch::BatchBuilder;
use ottla_record::compression::{Compression, CompressionType};
use ottla_server::limits::waits::timeout_ms;
use ottla_server::node::Node;
use serde::de::IgnoredAny;
use serde_json::{Value, json};
use std::sync::Arc;

pub(crate) const FIELDS: [&str; 9] =
    ["topic", "partition", "key", "value", "headers", "key_format", "value_format", "key_schema", "value_schema"];
pub(crate) const PRODUCE_VERSION: i16 = 9;

const FORMATS: [&str; 5] = ["text", "base64", "schema", "string", "json"];

/// How a record is sent that exceeds the topic's `max.message.bytes`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Oversized {
    AsItIs,
    Compressed,
}

#[derive(Debug)]
pub(crate) struct NewRecord {
    pub partition: i32,
    pub leader: i32,
    pub request: ProduceRequest,
}

impl NewRecord {
    /// Builds the record that `fields` describe. Precondition: the user is authorized to learn whether the topic
    /// exists.
    ///
    /// With a `producer_id`, the record is the first of that idempotent producer, so its request can be repeated.
    pub(crate) async fn of(
        node: &Arc<Node>,
        fields: &Fields,
        producer_id: Option<i64>,
        oversized: Oversized,
    ) -> HttpResult<NewRecord> {
        let name = fields.required_name("topic")?;
        let mut headers = headers(fields)?;
        if is_internal_topic(name) {
            return Err(Rejection::bad(format!("{name} is an internal topic, and only its coordinator writes to it")));
        }
        let topic = node.metadata.image().topic(name).cloned();
        let topic = topic.ok_or_else(|| Rejection::missing(format!("there is no topic {name:?}")))?;
        let key = serialize(node, name, "key", fields, &mut headers).await?;
        let value = serialize(node, name, "value", fields, &mut headers).await?;
        let count = topic.partition_count().max(1);
        let partition = match (fields.index("partition")?, &key) {
            (Some(index), _) => index,
            (None, Some(key)) => partition_of_key(key, count) as i32,
            (None, None) => {
                // Like Kafka's producer, avoid the partitions without a leader unless there are no others.
                let led = Vec::from_iter(topic.partitions.iter().filter(|(_, it)| it.has_leader()).map(|(at, _)| *at));
                let choice = node.rng.lock().below(led.len().max(1) as u64) as usize;
                led.get(choice).copied().unwrap_or(0)
            }
        };
        let absent = || Rejection::missing(format!("{name} has no partition {partition}; it has 0 to {}", count - 1));
        let leader = topic.partition(partition).ok_or_else(absent)?.leader;
        let timestamp = fields.number("timestamp", 0..=i64::MAX)?.unwrap_or_else(|| node.data_time().wall_ms);
        let mut builder = BatchBuilder::new(0);
        if let Some(id) = producer_id {
            builder.producer(id, 0, 0);
        }
        let each = headers.iter().map(|(name, value)| (name.as_slice(), value.as_deref()));
        builder.append_fields(0, timestamp, key.as_deref(), value.as_deref(), each);
        let bytes_max = node.replicas.settings(name, &node.metadata.image_full()).max_message_bytes;
        let bytes_max = usize::try_from(bytes_max).unwrap_or(0);
        let batch = if oversized == Oversized::Compressed && builder.uncompressed_size() > bytes_max {
            let compressing = tokio::task::spawn_blocking(move || compressed(builder, bytes_max));
            compressing.await.map_err(|_| Rejection::stopping())?
        } else {
            builder.build()
        };
        let data = PartitionProduceData::default().with_index(partition).with_records(batch.ok());
        let topic = TopicProduceData::default().with_name(text(name).into()).with_partition_data(vec![data]);
        let request = ProduceRequest::default().with_acks(-1).with_timeout_ms(timeout_ms(node.config.waits.record_ack));
        Ok(NewRecord { partition, leader, request: request.with_topic_data(vec![topic]) })
    }
}

/// Prefers gzip, which every client can read. If the batch fits with neither codec, the leader rejects it.
fn compressed(mut builder: BatchBuilder, bytes_max: usize) -> std::io::Result<Bytes> {
    let gzip = builder.compression(Compression::of(CompressionType::Gzip)).build()?;
    if gzip.len() <= bytes_max { Ok(gzip) } else { builder.compression(Compression::of(CompressionType::Zstd)).build() }
}

/// Returns the offset of the record.
pub(crate) fn offset_in(response: &ProduceResponse) -> Result<i64, ApiError> {
    let reply = response.responses.iter().flat_map(|topic| &topic.partition_responses).next();
    let reply = reply.ok_or(ApiError::bare(KafkaError::UnknownServerError))?;
    let record_error = reply.record_errors.iter().find_map(|it| it.batch_index_error_message.as_ref());
    let message = record_error.or(reply.error_message.as_ref()).map(ToString::to_string);
    match KafkaError::from_code(reply.error_code).unwrap_or(KafkaError::UnknownServerError) {
        KafkaError::None => Ok(reply.base_offset),
        error => Err(ApiError { error, message }),
    }
}

type Headers = Vec<(Vec<u8>, Option<Vec<u8>>)>;

pub(super) fn headers(fields: &Fields) -> HttpResult<Headers> {
    let allowed = "[[name, value], …], where a value is a string, null or {\"base64\": string}";
    Ok(fields.read("headers", parse_headers, allowed)?.unwrap_or_default())
}

/// Returns the bytes of `field`, which is `key` or `value`.
pub(crate) async fn serialize(
    node: &Arc<Node>,
    topic: &str,
    field: &str,
    fields: &Fields,
    headers: &mut Headers,
) -> HttpResult<Option<Vec<u8>>> {
    let Some(given) = fields.text(field)? else { return Ok(None) };
    let choice = fields.get(&format!("{field}_schema"));
    let format = fields.name(&format!("{field}_format"))?.or(choice.map(|_| "schema"));
    let as_text = || Ok(Some(given.as_bytes().to_vec()));
    let is_json = || serde_json::from_str::<IgnoredAny>(given).is_ok();
    match format {
        Some("text") => return as_text(),
        Some("base64") => return STANDARD.decode(given).map(Some).map_err(|_| invalid(field, &given.into(), "base64")),
        // Text that is not JSON cannot be meant as a decoded record. Tests write such text to see how a consumer fails.
        None if !is_json() => return as_text(),
        Some("json") if !is_json() => return Err(invalid(field, &given.into(), "JSON")),
        Some("schema" | "string" | "json") | None => {}
        Some(other) => return Err(unknown("format", other, &FORMATS)),
    }
    let choice = Fields::parse(choice.cloned().unwrap_or_else(|| json!({})), &serializer::CHOICE)?;
    let schema = match serializer::find(node, topic, field, &choice).await? {
        Some(schema) => schema,
        None if format != Some("schema") => return as_text(),
        None => return Err(Rejection::missing(format!("there is no subject {topic}-{field}"))),
    };
    let message = choice.name("message")?;
    let is_string = format == Some("string");
    // The test packages send their language's values as `json`, and its clock has microseconds or nanoseconds.
    let times = if format == Some("json") { Times::Truncated } else { Times::Exact };
    let encoded = if is_string {
        encode_string(&schema, message, given).await
    } else {
        schema.encode(message, given, times).await
    };
    if is_string && !is_json() && encoded.as_ref().is_err_and(|rejection| !rejection.status.is_server_error()) {
        return as_text();
    }
    // A deserializer would prefer a schema id in a header, and would then read the id in the payload as data.
    let id_header = format!("__{field}_schema_id");
    headers.retain(|(name, _)| name != id_header.as_bytes());
    encoded.map_err(|rejection| {
        if rejection.status.is_server_error() {
            return rejection;
        }
        let hint =
            if format.is_none() { format!("; \"{field}_format\": \"text\" writes it as it is") } else { String::new() };
        Rejection::new(
            rejection.status,
            format!("the {field} does not match schema {}: {}{hint}", schema.id, rejection.text),
        )
    })
}

/// Encodes a string as itself or as the JSON that it contains, whichever the schema accepts. An object or array is
/// tried as JSON first, because a JSON Schema without a `type` accepts any string. The error is that of the JSON.
async fn encode_string(schema: &Schema, message: Option<&str>, given: &str) -> HttpResult<Option<Vec<u8>>> {
    let is_mismatch =
        |result: &HttpResult<_>| result.as_ref().is_err_and(|rejection| !rejection.status.is_server_error());
    let as_json = schema.encode(message, given, Times::Exact).await;
    if !is_mismatch(&as_json) && given.trim_start().starts_with(['{', '[']) {
        return as_json;
    }
    let as_string = schema.encode(message, &json!(given).to_string(), Times::Exact).await;
    if is_mismatch(&as_string) { as_json } else { as_string }
}

fn parse_headers(all: &Value) -> Option<Headers> {
    let bytes = |given: &Value| match given {
        Value::String(text) => Some(text.as_bytes().to_vec()),
        binary => STANDARD.decode(binary["base64"].as_str()?).ok(),
    };
    let headers = all.as_array()?.iter().map(|header| match header.as_array()?.as_slice() {
        [name, Value::Null] => Some((bytes(name)?, None)),
        [name, value] => Some((bytes(name)?, Some(bytes(value)?))),
        _ => None,
    });
    headers.collect()
}
