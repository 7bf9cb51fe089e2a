//! `/control/produce`: writes one record. With `create` and `retry`, it does what a producer would do.

use super::support::{rejected, retry};
use crate::admin_client::ask;
use crate::http::fields::invalid;
use crate::http::new_record::{self, NewRecord, Oversized};
use crate::http::{Fields, HttpResult, Rejection, User};
use ottla_base::errors::{ApiError, KafkaError};
use ottla_base::ids::is_internal_topic;
use ottla_base::sync::Mutex;
use ottla_metadata::acl::{Operation, Resource};
use ottla_protocol::messages::ProduceRequest;
use ottla_server::node::Node;
use serde_json::{Value, json};
use std::sync::Arc;

/// The controller allocates producer ids upwards from 0, and never reaches this one. JavaScript can represent twice
/// this number exactly.
const PRODUCER_ID_MIN: u64 = 1 << 52;

pub(super) async fn produce(node: &Arc<Node>, user: &User, body: Value) -> HttpResult {
    let fields = Fields::parse(body, &[&new_record::FIELDS[..], &["timestamp", "create", "retry"]].concat())?;
    let name = fields.required_name("topic")?;
    user.authorize(Operation::Write, Resource::Topic(name))?;
    let retries = fields.flag("retry")?;
    if fields.flag("create")? && !is_internal_topic(name) {
        Box::pin(create_if_missing(node, user, name)).await?;
    }
    // A leader that moves may have stored the record, so only an idempotent write can be repeated.
    let producer_id = retries.then(|| (PRODUCER_ID_MIN + node.rng.lock().below(PRODUCER_ID_MIN)) as i64);
    let NewRecord { partition, leader, request } = NewRecord::of(node, &fields, producer_id, Oversized::AsItIs).await?;
    let offset = if retries {
        send_with_retries(node, name, partition, &request).await
    } else {
        send(node, leader, &request).await
    };
    let offset = offset.map_err(|error| rejected("the record was not acknowledged", &error))?;
    tracing::info!("Wrote a record to {name}-{partition} at offset {offset}");
    Ok(json!({ "partition": partition, "offset": offset }))
}

async fn create_if_missing(node: &Node, user: &User, name: &str) -> HttpResult<()> {
    let exists = || node.metadata.image().topic(name).is_some();
    if !exists() {
        node.wait_for_existing_topics().await;
    }
    if exists() {
        return Ok(());
    } else if !node.auto_creates_topics() {
        return Err(Rejection::missing(format!("there is no topic {name:?}, and auto.create.topics.enable is false")));
    } else if !user.may(Operation::Create, Resource::Cluster) {
        user.authorize(Operation::Create, Resource::Topic(name))?;
    }
    match node.auto_create_topics(None, &[name.to_owned()]).await.pop().map(|(_, error)| error) {
        Some(KafkaError::None) => tracing::info!("Created topic {name} for a record of the test controls"),
        Some(KafkaError::InvalidTopicException) => {
            let allowed = "a name of at most 249 letters, digits, dots, underscores and hyphens";
            return Err(invalid("topic", &name.into(), allowed));
        }
        _ => {
            let advice = "Check num.partitions and default.replication.factor, and see the broker's log";
            return Err(Rejection::unavailable(format!("the topic {name:?} cannot be created. {advice}")));
        }
    }
    if !exists() {
        // A client has just created it through another node.
        node.wait_for_existing_topics().await;
    }
    Ok(())
}

async fn send(node: &Arc<Node>, leader: i32, request: &ProduceRequest) -> Result<i64, ApiError> {
    let response = ask(node, leader, request, new_record::PRODUCE_VERSION).await.map_err(ApiError::bare)?;
    new_record::offset_in(&response)
}

async fn send_with_retries(
    node: &Arc<Node>,
    name: &str,
    index: i32,
    request: &ProduceRequest,
) -> Result<i64, ApiError> {
    let last_message = Mutex::new(None);
    let attempt = || async {
        let state = node.metadata.image().topic(name).and_then(|topic| topic.partition(index).cloned());
        let sent = match state.filter(|it| it.has_leader()) {
            Some(state) => send(node, state.leader, request).await,
            None => Err(ApiError::bare(KafkaError::LeaderNotAvailable)),
        };
        sent.map_err(|ApiError { error, message }| {
            *last_message.lock() = message;
            error
        })
    };
    retry(attempt).await.map_err(|error| ApiError { error, message: last_message.lock().take() })
}
