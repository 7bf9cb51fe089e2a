//! Produces a record, and describes the schema that the form should use for it.

use super::writer::{Writer, rejected, topic_denied};
use crate::http::new_record::{self, NewRecord, Oversized, PRODUCE_VERSION};
use crate::http::ui::allowance::{Lease, Need};
use crate::http::{Fields, HttpResult, Rejection, serializer};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use ottla_metadata::acl::{Operation, Resource};
use ottla_registry::parsed::Parsed;
use serde_json::{Value, json};

pub(super) async fn produce(writer: &Writer<'_>, body: Value, lease: &mut Lease<'_>) -> HttpResult {
    const WHAT: &str = "The record was not acknowledged";
    let fields = Fields::parse(body, &new_record::FIELDS)?;
    let name = fields.required_name("topic")?;
    writer.user.authorize(Operation::Describe, Resource::Topic(name))?;
    // The leader checks this too, but only after the record has been encoded.
    writer.user.authorize(Operation::Write, Resource::Topic(name)).map_err(|it| topic_denied(WHAT, it.text))?;
    lease.take(Need::List).await?;
    let NewRecord { partition, leader, request } =
        NewRecord::of(writer.node, &fields, None, Oversized::Compressed).await?;
    let batches = request.topic_data.iter().flat_map(|it| &it.partition_data).flat_map(|it| &it.records);
    lease.keep_for(batches.map(bytes::Bytes::len).sum());
    let response = writer.send(WHAT, leader, &request, PRODUCE_VERSION).await?;
    let offset = new_record::offset_in(&response).map_err(|error| rejected(WHAT, &error))?;
    writer.log(&format!("write a record to {name}-{partition} at offset {offset}"));
    Ok(json!({ "partition": partition, "offset": offset }))
}

/// Describes the schema that the field `schema` selects for a key or value, with an example record.
///
/// `like` holds the first bytes of an existing record in Base64, and selects that record's Protobuf message type.
/// `has_written_id` in the response says whether a version of the subject has the schema id in `written_id`.
pub(crate) async fn serializer(writer: &Writer<'_>, body: Value, lease: &mut Lease<'_>) -> HttpResult {
    let fields = Fields::parse(body, &["topic", "field", "schema", "like", "written_id"])?;
    let topic = fields.required_name("topic")?;
    writer.user.authorize(Operation::Write, Resource::Topic(topic))?;
    let field = fields.read("field", |it| it.as_str().filter(|it| ["key", "value"].contains(it)), "key or value")?;
    let field = field.ok_or_else(|| Rejection::bad("the field field is required"))?;
    let choice = Fields::parse(fields.get("schema").cloned().unwrap_or_else(|| json!({})), &serializer::CHOICE)?;
    let like = fields.read("like", |it| STANDARD.decode(it.as_str()?).ok(), "base64")?.unwrap_or_default();
    lease.take(Need::List).await?;
    let Some(schema) = serializer::find(writer.node, topic, field, &choice).await? else {
        return Ok(json!({ "schema": null }));
    };
    let named = choice.name("message")?.map(str::to_owned);
    let describe = move |parsed: &Parsed| {
        let messages = parsed.messages();
        let message = named.or_else(|| parsed.message_of(&like)).or_else(|| messages.first().cloned());
        Ok((parsed.example(message.as_deref()), message, messages))
    };
    let (example, message, messages) = schema.with(describe).await?;
    let (subject, version) = schema.version.unzip();
    let has_written_id = match (&subject, fields.index("written_id")?) {
        (Some(subject), Some(id)) => serializer::has_version(writer.node, subject, id).await?,
        _ => false,
    };
    Ok(json!({ "schema": {
        "id": schema.id, "type": schema.response["schemaType"], "subject": subject, "version": version,
        "example": example, "message": message, "messages": messages, "has_written_id": has_written_id,
    } }))
}
