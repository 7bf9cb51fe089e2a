//! Asks the registry whether a topic accepts a schema, for the validation of records.
//!
//! The calls are those of any client and go to the leader of `_schemas`, so this broker needs no registry port. Each
//! look-up runs in a task of its own: a Produce is not polled while an earlier one waits for replicas, and others may
//! wait for the same answer.

use super::calls;
use crate::node::Node;
use crate::node::schema_verdicts::{Known, Lookup, Question, Verdict};
use ottla_config::schema_validation::SubjectNameStrategy;
use ottla_net::task::boxed;
use ottla_net::time::{self, Instant};
use ottla_registry::call::Call;
use ottla_registry::errors::Code;
use ottla_registry::validation::{SchemaId, record_names};
use ottla_registry::{TOPIC, names};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::Value;
use std::collections::BTreeSet;
use std::sync::Arc;

/// Bounds the text of a verdict, which is cached and repeated for each record.
const TEXT_BYTES_MAX: usize = 500;

/// Returns the verdict for a request that had arrived at `arrived`: from the cache, or else from the registry.
pub(crate) async fn verdict(node: &Arc<Node>, question: &Question, arrived: Instant) -> Verdict {
    loop {
        let (known, lookup) = node.schema_verdicts.get(question, arrived, Instant::now());
        if let Some(lookup) = lookup {
            tokio::spawn(boxed(look_up(Arc::clone(node), question.clone(), lookup)));
        }
        let (since, mut ended) = match known {
            Known::Verdict(verdict) => return verdict,
            Known::Pending(since, ended) => (since, ended),
        };
        // If the pending lookup is already overdue, fail immediately so that the connection is not blocked.
        if time::timeout_at(since.min(arrived) + node.config.waits.schema_lookup, ended.changed()).await.is_err() {
            return no_response();
        }
    }
}

async fn look_up(node: Arc<Node>, question: Question, lookup: Lookup) {
    if lookup.not_before > Instant::now() {
        time::sleep_until(lookup.not_before).await;
    }
    let asked = Instant::now();
    let verdict = match time::timeout(calls::TIME_MAX, ask_across_resets(&node, &question)).await {
        Ok(Ok(verdict)) => verdict,
        Ok(Err(Failure::Unavailable(why))) => Verdict::Unavailable(shortened(&why)),
        Ok(Err(Failure::IdConflict(why))) => Verdict::Rejected(shortened(&why)),
        Err(_) => no_response(),
    };
    node.schema_verdicts.on_response(question, lookup, asked, verdict);
}

fn no_response() -> Verdict {
    Verdict::Unavailable(format!("the leader of {TOPIC} does not respond").into())
}

/// Why the registry has not returned what was asked.
enum Failure {
    Unavailable(String),
    /// The id has several schemas. The text names their subjects.
    IdConflict(String),
}

/// An acceptance must not wait for a reset, because the reset waits for the validation of the seed's records. Any other
/// result may come from a registry that is only partly restored, so the question is repeated after the reset.
async fn ask_across_resets(node: &Arc<Node>, question: &Question) -> Result<Verdict, Failure> {
    loop {
        let result = ask(node, question).await;
        let is_accepted = matches!(result, Ok(Verdict::Accepted));
        let Some(controls) = node.testing.controls.as_ref().filter(|it| !is_accepted && it.is_held()) else {
            return result;
        };
        controls.released().await;
    }
}

async fn ask(node: &Arc<Node>, question: &Question) -> Result<Verdict, Failure> {
    let Question { topic, validation, field, schema, .. } = question;
    // The registry writes a context as the prefix of its subjects.
    let context = validation.context.as_ref().map(|name| format!(":{name}:")).unwrap_or_default();
    let accepted = match field.strategy(validation) {
        Some(SubjectNameStrategy::RecordName) => record_subjects(node, *schema, &context, "").await?,
        Some(SubjectNameStrategy::TopicRecordName) => {
            record_subjects(node, *schema, &context, &format!("{topic}-")).await?
        }
        Some(SubjectNameStrategy::TopicName) | None => {
            let subject = unaliased(node, format!("{context}{topic}-{}", field.name())).await?;
            return compare(node, question, names::context_of(&subject), std::slice::from_ref(&subject)).await;
        }
    };
    compare(node, question, &context, &accepted).await
}

/// Returns the subject for which `subject` is an alias, or else `subject` itself.
async fn unaliased(node: &Arc<Node>, subject: String) -> Result<String, Failure> {
    let config = get(node, format!("/config/{}", encoded(&subject))).await?;
    let alias = config["alias"].as_str().filter(|alias| !alias.is_empty());
    Ok(alias.map(|alias| names::within(names::context_of(&subject), alias)).unwrap_or(subject))
}

/// Returns the subjects that consist of `prefix` and one of the schema's record names.
async fn record_subjects(
    node: &Arc<Node>,
    schema: SchemaId,
    context: &str,
    prefix: &str,
) -> Result<Vec<String>, Failure> {
    let response = get(node, format!("{}?subject={}&withReferenced=true", path(schema), encoded(context))).await?;
    let reading = move || ottla_base::work_memory::for_request(|| record_names(&response));
    let records = tokio::task::spawn_blocking(reading).await;
    let records = records.map_err(|_| Failure::Unavailable("the node is shutting down".to_owned()))?;
    let records = records.map_err(|denied| Failure::Unavailable(format!("the {schema} cannot be read: {denied}")))?;
    Ok(records.iter().map(|name| format!("{context}{prefix}{name}")).collect())
}

/// Accepts the schema if one of the `accepted` subjects has it in a version that is not deleted.
async fn compare(
    node: &Arc<Node>,
    question: &Question,
    context: &str,
    accepted: &[String],
) -> Result<Verdict, Failure> {
    let Question { field, schema, .. } = question;
    let subjects_in = |scope: &str| get(node, format!("{}/subjects?subject={}", path(*schema), encoded(scope)));
    let response = match (subjects_in(context).await, accepted) {
        // The topic's subject may have only one of the schemas.
        (Err(Failure::IdConflict(_)), [subject]) => subjects_in(subject).await?,
        (response, _) => response?,
    };
    let registered: BTreeSet<&str> = response.as_array().into_iter().flatten().filter_map(Value::as_str).collect();
    if accepted.iter().any(|subject| registered.contains(subject.as_str())) {
        return Ok(Verdict::Accepted);
    }
    let why = match accepted {
        _ if node.metadata.image().topic(TOPIC).is_none() => format!(
            "but the cluster has no schemas: {TOPIC} does not exist. Start a broker with --schema-registry, and \
             register the schema there"
        ),
        [] if response.is_null() => "which is not registered".to_owned(),
        [] => "whose schema has no record name from which to make a subject".to_owned(),
        subjects => format!("which is not registered under the subject {}", subjects.join(" or ")),
    };
    Ok(Verdict::Rejected(shortened(&format!("The {} has the {schema}, {why}", field.name()))))
}

fn path(schema: SchemaId) -> String {
    match schema {
        SchemaId::Id(id) => format!("/schemas/ids/{id}"),
        SchemaId::Guid(guid) => format!("/schemas/guids/{guid}"),
    }
}

/// Sends a GET call to the registry. Returns null if the resource does not exist or its name is invalid.
async fn get(node: &Arc<Node>, target: String) -> Result<Value, Failure> {
    let reply = calls::respond_at_once(node, &Call::get(target)).await;
    match reply.status {
        200 => Ok(reply.json()),
        404 | 422 => Ok(Value::Null),
        _ => {
            let error = reply.json();
            let why = error["message"].as_str().unwrap_or_default().to_owned();
            Err(if error["error_code"] == Code::IdConflict as u32 {
                Failure::IdConflict(why)
            } else {
                Failure::Unavailable(why)
            })
        }
    }
}

fn encoded(text: &str) -> String {
    utf8_percent_encode(text, NON_ALPHANUMERIC).to_string()
}

fn shortened(text: &str) -> Arc<str> {
    text[..text.floor_char_boundary(TEXT_BYTES_MAX)].into()
}
