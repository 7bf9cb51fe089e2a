//! Checks and registers schemas, by the registry's own routes and permissions.

use super::writer::{IN_DOUBT, NOT_CONFIRMED, Writer};
use crate::http::serializer::escaped;
use crate::http::{Fields, HttpResult, Rejection};
use serde_json::{Value, json};

/// Returns the reasons why the subject's compatibility level would reject the schema.
pub(super) async fn check(writer: &Writer<'_>, body: Value) -> HttpResult {
    let (subject, schema) = parse(body)?;
    let target = format!("/compatibility/subjects/{}/versions?verbose=true", escaped(&subject));
    Ok(json!({ "reasons": writer.call_registry(target, &schema).await?["messages"] }))
}

pub(super) async fn register(writer: &Writer<'_>, body: Value) -> HttpResult {
    let (subject, schema) = parse(body)?;
    let registered = writer.call_registry(format!("/subjects/{}/versions", escaped(&subject)), &schema).await;
    let registered = registered.map_err(|rejection| match rejection.status.is_server_error() {
        true => Rejection::new(IN_DOUBT, format!("{NOT_CONFIRMED}. {}", rejection.text)),
        false => rejection,
    })?;
    Ok(json!({ "id": registered["id"], "version": registered["version"] }))
}

/// Returns the subject, and the body for the registry.
fn parse(body: Value) -> HttpResult<(String, Value)> {
    let fields = Fields::parse(body, &["subject", "type", "schema", "references"])?;
    let subject = fields.required_name("subject")?;
    // An empty segment would make the path another route.
    if subject.is_empty() {
        return Err(Rejection::bad("the subject is empty"));
    }
    let schema = json!({
        "schemaType": fields.name("type")?, "schema": fields.text("schema")?, "references": fields.get("references"),
    });
    Ok((subject.to_owned(), schema))
}
