//! FindCoordinator (key 10), versions 0–6.
//!
//! Behaviour
//! - Group keys: the leader of the group's partition of `__consumer_offsets`, which is made on first use; the response
//!   waits for it (Kafka returns COORDINATOR_NOT_AVAILABLE and lets the client retry, which takes longer,
//!   and so does the race `loading-coordinator`).
//! - Transactional ids: the same with `__transaction_state`.
//! - Share partitions (`group:topic id:partition`): the same with `__share_group_state`.
//! - COORDINATOR_NOT_AVAILABLE if this node may have missed the election of another coordinator.
//! Versions
//! - 1: key type, error text. 4: several keys. 6: share coordinators.

use super::{RequestContext, text, typed_api, with_default_message};
use crate::testing::intercept;
use ottla_base::errors::KafkaError;
use ottla_base::ids::{CONSUMER_OFFSETS_TOPIC, SHARE_GROUP_STATE_TOPIC, TRANSACTION_STATE_TOPIC};
use ottla_coordinator::share_state::SharePartitionKey;
use ottla_metadata::acl::{Operation, Resource};
use ottla_protocol::messages::find_coordinator_response::Coordinator;
use ottla_protocol::messages::{BrokerId, FindCoordinatorRequest, FindCoordinatorResponse};

typed_api!("FindCoordinator", 0..=6, FindCoordinatorRequest, handle; Describe Group, Describe TransactionalId, ClusterAction Cluster);

const GROUP: i8 = 0;
const TRANSACTION: i8 = 1;
const SHARE: i8 = 2;

struct Found {
    id: i32,
    host: String,
    port: i32,
}

const NOWHERE: Found = Found { id: -1, host: String::new(), port: -1 };

async fn handle(context: RequestContext, request: FindCoordinatorRequest) -> FindCoordinatorResponse {
    let version = context.version();
    let mut response = FindCoordinatorResponse::default();
    if version >= 4 {
        for key in &request.coordinator_keys {
            let allowed = authorize(&context, request.key_type, key);
            let (error, found) = find(&context, request.key_type, key, allowed).await;
            let mut coordinator = Coordinator::default().with_key(text(key.to_string())).with_error_code(error.code());
            // Kafka throws at a kind that it does not know, and only then gives a text.
            let is_known =
                (GROUP..=SHARE).contains(&request.key_type) && error != KafkaError::ClusterAuthorizationFailed;
            coordinator.error_message = Some(text(if is_known { String::new() } else { error_text(error) }));
            coordinator.node_id = BrokerId(found.id);
            coordinator.host = text(found.host);
            coordinator.port = found.port;
            response.coordinators.push(coordinator);
        }
        return response;
    }
    let key_type = if version >= 1 { request.key_type } else { GROUP };
    let allowed = authorize(&context, key_type, &request.key);
    let (error, found) = find(&context, key_type, &request.key, allowed).await;
    response.error_code = error.code();
    if version >= 1 {
        response.error_message = Some(text(error_text(error)));
    }
    response.node_id = BrokerId(found.id);
    response.host = text(found.host);
    response.with_port(found.port)
}

fn authorize(context: &RequestContext, key_type: i8, key: &str) -> Result<(), KafkaError> {
    match key_type {
        GROUP => context.authorize(Operation::Describe, Resource::Group(key)),
        TRANSACTION => context.authorize(Operation::Describe, Resource::TransactionalId(key)),
        SHARE if context.version() >= 6 => context.authorize(Operation::ClusterAction, Resource::Cluster),
        _ => Ok(()),
    }
}

fn error_text(error: KafkaError) -> String {
    match error {
        KafkaError::None => "NONE".into(),
        other => with_default_message(other).message.unwrap_or_default(),
    }
}

async fn find(
    context: &RequestContext,
    key_type: i8,
    key: &str,
    allowed: Result<(), KafkaError>,
) -> (KafkaError, Found) {
    let share_key = (key_type == SHARE && context.version() >= 6).then(|| SharePartitionKey::parse(key)).flatten();
    let topic = match (key_type, allowed) {
        (_, Err(error)) => return (error, NOWHERE),
        (GROUP, _) => CONSUMER_OFFSETS_TOPIC,
        (TRANSACTION, _) => TRANSACTION_STATE_TOPIC,
        (SHARE, _) if share_key.is_some() => SHARE_GROUP_STATE_TOPIC,
        _ => return (KafkaError::InvalidRequest, NOWHERE),
    };
    let node = context.node();
    if node.ensure_internal_topic(topic).await.is_err() {
        node.too_few_brokers(topic).into_iter().for_each(|cause| context.explain(cause));
        return (KafkaError::CoordinatorNotAvailable, NOWHERE);
    }
    let resource = if key_type == GROUP { Resource::Group(key) } else { Resource::TransactionalId(key) };
    if key_type != SHARE
        && let Err(error) = intercept::before_coordinator_found(context, resource)
    {
        return (error, NOWHERE);
    }
    let image = &node.metadata.image_full();
    let redirects = node.sends_clients_on();
    let leader = match share_key {
        Some(key) => node.share_coordinators.find(&key.to_string(), image, redirects).await,
        None if key_type == GROUP => node.groups.find(key, image, redirects).await,
        None => node.transactions.shards.find(key, image, redirects).await,
    };
    let found = leader.and_then(|leader| {
        let endpoint = image.alive_broker_endpoint(leader, &context.connection.listener)?;
        Some(Found { id: leader, host: endpoint.host.clone(), port: i32::from(endpoint.port) })
    });
    match found {
        Some(found) => (KafkaError::None, found),
        None => (KafkaError::CoordinatorNotAvailable, NOWHERE),
    }
}
