//! The UI's queries about schemas. As at the registry's port, every user may read schemas.

use super::rows::Rows;
use crate::http::{Fields, HttpResult, Rejection};
use hyper::StatusCode;
use ottla_net::time;
use ottla_registry::call::{Call, Reply};
use ottla_server::node::Node;
use ottla_server::schema_registry::calls;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::{Value, json};
use std::sync::Arc;

pub(super) async fn ask(node: &Arc<Node>, target: String) -> HttpResult<Reply> {
    let call = Call::get(target);
    let reply = time::timeout(node.config.waits.schema_lookup, calls::respond(node, &call, None)).await;
    reply.map_err(|_| Rejection::unavailable("the leader of _schemas does not respond"))
}

async fn get(node: &Arc<Node>, target: String) -> HttpResult {
    let reply = ask(node, target).await?;
    let response = reply.json();
    if reply.status == 200 {
        return Ok(response);
    }
    let status = StatusCode::from_u16(reply.status).unwrap_or(StatusCode::SERVICE_UNAVAILABLE);
    Err(Rejection::new(status, response["message"].as_str().unwrap_or_default()))
}

/// Describes a version, or the latest, with the subject's version numbers and compatibility level.
async fn describe_version(node: &Arc<Node>, subject: &str, version: Option<i64>) -> HttpResult {
    let name = utf8_percent_encode(subject, NON_ALPHANUMERIC).to_string();
    let version = version.unwrap_or(-1);
    let target = format!("/subjects/{name}/versions/{version}?deleted={}&referenceFormat=qualified", version > 0);
    let mut it = get(node, target).await?;
    // The registry may have found the version in another context.
    let subject = it["subject"].as_str().unwrap_or(subject).to_owned();
    let name = utf8_percent_encode(&subject, NON_ALPHANUMERIC).to_string();
    let versions = match get(node, format!("/subjects/{name}/versions")).await {
        // All versions of the subject are soft-deleted.
        Err(rejection) if rejection.status.is_client_error() => json!([]),
        versions => versions?,
    };
    let mut target = format!("/config/{name}?defaultToGlobal=true");
    ottla_registry::admission::mark(&mut target, node.config.strictness());
    let mut config = get(node, target).await?;
    Ok(json!({
        "subject": subject, "version": it["version"], "id": it["id"], "type": it["schemaType"],
        "schema": it["schema"].take(), "references": it.get("references").unwrap_or(&json!([])),
        "versions": versions, "compatibility": config["compatibilityLevel"].take(),
    }))
}

pub(super) async fn list(node: &Arc<Node>, body: Value) -> HttpResult {
    let rows = Rows::parse(&Fields::parse(body, &Rows::FIELDS)?)?;
    let subjects = get(node, "/subjects".to_owned()).await?;
    let names = subjects.as_array().into_iter().flatten().filter_map(Value::as_str);
    let all: Vec<_> = names.filter(|name| rows.matches(name)).collect();
    let mut shown = Vec::new();
    for name in rows.needed(&all) {
        match describe_version(node, name, None).await {
            Ok(it) => shown.push(json!({
                "name": name, "type": it["type"], "versions": it["versions"], "id": it["id"],
                "compatibility": it["compatibility"],
            })),
            // The subject has been deleted meanwhile.
            Err(rejection) if rejection.status.is_client_error() => {}
            Err(rejection) => return Err(rejection),
        }
    }
    Ok(json!({ "total": all.len(), "subjects": rows.page(shown) }))
}

pub(super) async fn describe(node: &Arc<Node>, body: Value) -> HttpResult {
    let fields = Fields::parse(body, &["subject", "version", "id", "context"])?;
    let Some(id) = fields.index("id")? else {
        let subject = fields.required_name("subject")?;
        return describe_version(node, subject, fields.number("version", 1..=i32::MAX.into())?).await;
    };
    let context = utf8_percent_encode(fields.name("context")?.unwrap_or("."), NON_ALPHANUMERIC).to_string();
    let target = format!("/schemas/ids/{id}/versions?subject=:{context}:&limit=1");
    let mut places = get(node, target.clone()).await?;
    if places[0].is_null() {
        places = get(node, format!("{target}&deleted=true")).await?;
    }
    describe_version(node, places[0]["subject"].as_str().unwrap_or_default(), places[0]["version"].as_i64()).await
}
