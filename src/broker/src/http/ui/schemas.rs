//! The UI's queries about schemas, and decoding of records. As at the registry's port, every user may read schemas.

use super::rows::Rows;
use crate::http::{Answer, Fields, Refusal};
use crate::node::Node;
use crate::server::schema_registry::calls;
use crate::time::{self, Instant};
use bytes::Bytes;
use hyper::StatusCode;
use ottla_base::ids::Uuid;
use ottla_registry::call::{Call, Reply};
use ottla_registry::errors::Code;
use ottla_registry::parsed::Parsed;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

const ASK_TIME_MAX: Duration = Duration::from_secs(3);
/// After this no further schema is asked for, and no further record decoded.
const DECODING_TIME_MAX: Duration = Duration::from_secs(1);

async fn ask(node: &Arc<Node>, target: String) -> Answer<Reply> {
    let call = Call::get(target);
    let reply = time::timeout(ASK_TIME_MAX, calls::answer(node, &call, None)).await;
    reply.map_err(|_| Refusal::unavailable("the leader of _schemas does not answer"))
}

async fn get(node: &Arc<Node>, target: String) -> Answer {
    let reply = ask(node, target).await?;
    let answer = reply.json();
    if reply.status == 200 {
        return Ok(answer);
    }
    let status = StatusCode::from_u16(reply.status).unwrap_or(StatusCode::SERVICE_UNAVAILABLE);
    Err(Refusal::new(status, answer["message"].as_str().unwrap_or_default()))
}

/// Describes a version, or the latest, with the subject's version numbers and compatibility level.
async fn describe_version(node: &Arc<Node>, subject: &str, version: Option<i64>) -> Answer {
    let name = utf8_percent_encode(subject, NON_ALPHANUMERIC).to_string();
    let version = version.unwrap_or(-1);
    let target = format!("/subjects/{name}/versions/{version}?deleted={}&referenceFormat=qualified", version > 0);
    let mut it = get(node, target).await?;
    // The registry may have found the version in another context.
    let subject = it["subject"].as_str().unwrap_or(subject).to_owned();
    let name = utf8_percent_encode(&subject, NON_ALPHANUMERIC).to_string();
    let versions = get(node, format!("/subjects/{name}/versions")).await.unwrap_or_else(|_| json!([]));
    let mut config = get(node, format!("/config/{name}?defaultToGlobal=true")).await?;
    Ok(json!({
        "subject": subject, "version": it["version"], "id": it["id"], "type": it["schemaType"],
        "schema": it["schema"].take(), "references": it.get("references").unwrap_or(&json!([])),
        "versions": versions, "compatibility": config["compatibilityLevel"].take(),
    }))
}

pub async fn list(node: &Arc<Node>, body: Value) -> Answer {
    let rows = Rows::parse(&Fields::parse(body, &Rows::FIELDS)?)?;
    let subjects = get(node, "/subjects".to_owned()).await?;
    let names = subjects.as_array().into_iter().flatten().filter_map(Value::as_str);
    let all: Vec<_> = names.filter(|name| rows.matches(name)).collect();
    let mut shown = Vec::new();
    for name in rows.page(&all) {
        match describe_version(node, name, None).await {
            Ok(it) => shown.push(json!({
                "name": name, "type": it["type"], "versions": it["versions"], "id": it["id"],
                "compatibility": it["compatibility"],
            })),
            // The subject has been deleted meanwhile.
            Err(refusal) if refusal.status.is_client_error() => {}
            Err(refusal) => return Err(refusal),
        }
    }
    Ok(json!({ "total": all.len(), "subjects": shown }))
}

pub async fn describe(node: &Arc<Node>, body: Value) -> Answer {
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

/// A key or a value that may have a schema: its bytes from the schema's id on, which may have come in a header.
#[derive(Debug)]
pub struct Encoded {
    /// The index of the record.
    pub at: usize,
    pub field: &'static str,
    pub bytes: Bytes,
}

/// Splits Confluent's wire format into the registry's route for the schema, and the payload.
pub fn framing(bytes: &[u8]) -> Option<(String, &[u8])> {
    match bytes.split_first()? {
        (0, rest) => {
            rest.split_first_chunk().map(|(id, rest)| (format!("/schemas/ids/{}", i32::from_be_bytes(*id)), rest))
        }
        (1, rest) => {
            rest.split_first_chunk().map(|(guid, rest)| (format!("/schemas/guids/{}", Uuid::from_bytes(*guid)), rest))
        }
        _ => None,
    }
}

/// Adds the decoded text to the keys and values of `records`. Bytes that only look like an id are left as they are.
///
/// A record does not name its context. So the registry is asked for the topic's subject in any context, and refuses if
/// the id stands for different schemas.
pub async fn decode(node: &Arc<Node>, topic: &str, records: &mut [Value], all: Vec<Encoded>, bytes_max: usize) {
    let deadline = Instant::now() + DECODING_TIME_MAX;
    let mut by_schema = BTreeMap::<String, Vec<Encoded>>::new();
    for one in all {
        if let Some((route, payload)) = framing(&one.bytes) {
            let route = format!("{route}?withReferenced=true&subject=:*:{topic}-{}", one.field);
            by_schema.entry(route).or_default().push(Encoded { bytes: one.bytes.slice_ref(payload), ..one });
        }
    }
    for (route, all) in by_schema.into_iter().take_while(|_| Instant::now() < deadline) {
        let Ok(reply) = ask(node, route).await else { continue };
        let answer = reply.json();
        if answer["error_code"] == Code::Ambiguous as u32 {
            all.iter().for_each(|one| records[one.at][one.field]["decode_error"] = answer["message"].clone());
        }
        if reply.status != 200 {
            continue;
        }
        let context = answer.get("context").filter(|context| *context != ".").cloned();
        let id = answer["id"].clone();
        let decoding = tokio::task::spawn_blocking(move || {
            let parsed = Parsed::of_answer(&answer);
            let decode = |one: Encoded| match parsed.as_ref().map_err(Clone::clone).and_then(|it| it.decode(&one.bytes))
            {
                Ok(text) => (one, "decoded", text[..text.floor_char_boundary(bytes_max)].to_owned()),
                Err(why) => (one, "decode_error", why.0),
            };
            let in_time = all.into_iter().enumerate().take_while(|(at, _)| *at == 0 || Instant::now() < deadline);
            Vec::from_iter(in_time.map(|(_, one)| decode(one)))
        });
        for (Encoded { at, field, .. }, name, text) in decoding.await.unwrap_or_default() {
            records[at][field]["schema_id"] = id.clone();
            records[at][field][name] = text.into();
            if let Some(context) = &context {
                records[at][field]["schema_context"] = context.clone();
            }
        }
    }
}
