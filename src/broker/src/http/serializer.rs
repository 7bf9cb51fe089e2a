//! Finds the schema for a key or value, and uses it to encode JSON in Confluent's wire format.

use super::{Fields, HttpResult, Rejection};
use ottla_base::work_memory::{self, Reservation};
use ottla_record::schema_id::Side;
use ottla_registry::Invalid;
use ottla_registry::call::Call;
use ottla_registry::parsed::Parsed;
use ottla_server::node::Node;
use ottla_server::schema_registry::calls;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::Value;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The subjects that the registry has for a topic's keys and values.
pub(super) type Subjects = BTreeMap<Side, String>;

/// The fields that choose a schema. Without `id` and `subject` it is the latest of `TOPIC-key` or `TOPIC-value`.
pub(crate) const CHOICE: [&str; 3] = ["id", "subject", "message"];
/// An encoded record is copied into its wire format, its batch and its request.
const COPIES: usize = 4;

/// What happens to a time that has more digits than its Avro type.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Times {
    Exact,
    Truncated,
}

#[derive(Debug)]
pub(super) struct Schema {
    pub id: i32,
    /// The subject and its version, unless the schema was chosen by its id.
    pub version: Option<(String, i64)>,
    /// The registry's response, including the referenced schemas.
    pub response: Arc<Value>,
}

/// Looks up the schema for `field`, which is `key` or `value`. Returns `None` if `choice` names no schema and the topic
/// has no subject for the field.
pub(super) async fn find(node: &Arc<Node>, topic: &str, field: &str, choice: &Fields) -> HttpResult<Option<Schema>> {
    let own = format!("{topic}-{field}");
    let named = choice.name("subject")?;
    let (id, subject, version) = match choice.index("id")? {
        // An id may exist in several contexts. As in decoding, the topic's subject selects the context.
        Some(id) => (id, named.map_or_else(|| format!(":*:{own}"), str::to_owned), None),
        None => {
            let subject = named.unwrap_or(&own);
            let latest = match latest(node, subject).await {
                Err(rejection) if named.is_none() && rejection.status == 404 => return Ok(None),
                other => other?,
            };
            let subject = latest["subject"].as_str().unwrap_or(subject).to_owned();
            let id = latest["id"].as_i64().and_then(|id| i32::try_from(id).ok()).unwrap_or(-1);
            (id, subject, latest["version"].as_i64())
        }
    };
    let response = get(node, format!("/schemas/ids/{id}?withReferenced=true&subject={}", escaped(&subject))).await?;
    Ok(Some(Schema { id, version: version.map(|version| (subject, version)), response: Arc::new(response) }))
}

/// Whether a version of `subject` has the schema `id`.
pub(super) async fn has_version(node: &Arc<Node>, subject: &str, id: i32) -> HttpResult<bool> {
    match get(node, format!("/schemas/ids/{id}/subjects?subject={}", escaped(subject))).await {
        Err(rejection) if rejection.status == 404 => Ok(false),
        subjects => Ok(subjects?.as_array().is_some_and(|all| all.iter().any(|it| it == subject))),
    }
}

pub(super) fn escaped(name: &str) -> String {
    utf8_percent_encode(name, NON_ALPHANUMERIC).to_string()
}

/// Looks up which subjects the topic has now. Fails if the registry is unavailable.
pub(super) async fn subjects(node: &Arc<Node>, topic: &str) -> HttpResult<Subjects> {
    let mut subjects = Subjects::new();
    for side in Side::BOTH {
        let subject = side.subject(topic);
        match latest(node, &subject).await {
            Ok(_) => _ = subjects.insert(side, subject),
            Err(rejection) if rejection.status == 404 => {}
            Err(rejection) => return Err(rejection),
        }
    }
    Ok(subjects)
}

async fn latest(node: &Arc<Node>, subject: &str) -> HttpResult {
    get(node, format!("/subjects/{}/versions/latest", escaped(subject))).await
}

async fn get(node: &Arc<Node>, target: String) -> HttpResult {
    if !node.schemas.is_in_use() {
        return Err(Rejection::missing("there is no schema registry"));
    }
    let reply = calls::respond(node, &Call::get(target), None).await;
    super::schema_registry::checked(&reply)
}

impl Schema {
    /// Runs `work` on the parsed schema, off the data runtime. Its error becomes a 400 response, and missing
    /// memory a 503.
    pub(super) async fn with<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Parsed) -> Result<T, Invalid> + Send + 'static,
    ) -> HttpResult<T> {
        let response = Arc::clone(&self.response);
        let working = move || work_memory::for_request(|| work(&Parsed::of_response(&response)?));
        match tokio::task::spawn_blocking(working).await.map_err(|_| Rejection::stopping())? {
            Ok(result) => result.map_err(|invalid| Rejection::bad(invalid.0)),
            Err(denied) => Err(Rejection::unavailable(format!("schema {} cannot be applied: {denied}", self.id))),
        }
    }

    /// Encodes `json` in the wire format, or returns `None` for an Avro null. `message` selects the Protobuf message
    /// type, and defaults to the first.
    pub(super) async fn encode(&self, message: Option<&str>, json: &str, times: Times) -> HttpResult<Option<Vec<u8>>> {
        let (message, json) = (message.map(str::to_owned), json.to_owned());
        let id = self.id.to_be_bytes();
        let encode = move |parsed: &Parsed| {
            let payload = match parsed {
                Parsed::Avro(schema) if times == Times::Truncated => schema.encode_truncating_times(&json),
                _ => parsed.encode_readable(message.as_deref(), &json),
            };
            let Some(payload) = payload? else { return Ok(None) };
            // Defaults can expand a record. One whose copies would not fit is rejected here.
            let _memory = Reservation::new(COPIES * payload.len()).map_err(|denied| Invalid(denied.to_string()))?;
            Ok(Some([&[0][..], &id, &payload].concat()))
        };
        self.with(encode).await
    }
}
