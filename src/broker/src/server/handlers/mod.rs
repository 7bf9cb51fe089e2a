//! One file per API. Each opens with its key, versions, behaviour and what is deliberately not done; the table that
//! binds them is `server::registry`.
//!
//! Runs in the connection's task. A handler never blocks: what waits is awaited.

pub mod add_offsets_to_txn;
pub mod add_partitions_to_txn;
pub mod add_raft_voter;
pub mod allocate_producer_ids;
pub mod alter_client_quotas;
pub mod alter_configs;
pub mod alter_partition;
pub mod alter_partition_reassignments;
pub mod alter_replica_log_dirs;
pub mod alter_share_group_offsets;
pub mod alter_user_scram_credentials;
mod altering_configs;
pub mod api_versions;
pub mod assign_replicas_to_dirs;
pub mod broker_heartbeat;
pub mod broker_registration;
pub mod consumer_group_describe;
pub mod consumer_group_heartbeat;
pub mod controller_registration;
pub mod create_acls;
pub mod create_partitions;
pub mod create_topics;
pub mod delegation_tokens;
pub mod delete_acls;
pub mod delete_groups;
pub mod delete_records;
pub mod delete_share_group_offsets;
pub mod delete_topics;
pub mod describe_acls;
pub mod describe_client_quotas;
pub mod describe_cluster;
pub mod describe_configs;
pub mod describe_groups;
pub mod describe_log_dirs;
pub mod describe_producers;
pub mod describe_quorum;
pub mod describe_share_group_offsets;
pub mod describe_topic_partitions;
pub mod describe_transactions;
pub mod describe_user_scram_credentials;
mod described_groups;
pub mod elect_leaders;
pub mod end_txn;
pub mod envelope;
pub mod fetch;
pub mod fetch_snapshot;
pub mod find_coordinator;
pub mod heartbeat;
pub mod incremental_alter_configs;
pub mod init_producer_id;
pub mod join_group;
pub mod leave_group;
pub mod list_config_resources;
pub mod list_groups;
pub mod list_offsets;
pub mod list_partition_reassignments;
pub mod list_transactions;
pub mod listings;
pub mod metadata;
mod mutations;
pub mod offset_commit;
pub mod offset_delete;
pub mod offset_fetch;
pub mod offset_for_leader_epoch;
pub mod peer;
pub mod produce;
mod refusals;
pub mod remove_raft_voter;
pub mod sasl;
pub mod share_acknowledge;
pub mod share_fetch;
pub mod share_group_describe;
pub mod share_group_heartbeat;
pub mod share_group_state;
mod share_groups;
pub mod streams_group_describe;
pub mod streams_group_heartbeat;
pub mod streams_group_topology_description_update;
pub mod sync_group;
pub mod txn_offset_commit;
pub mod unregister_broker;
pub mod unregister_controller;
pub mod update_features;
pub mod update_raft_voter;
pub mod write_txn_markers;

use super::context::RequestContext;
use crate::coordinator::Unserved;
use crate::limits::budget::Budget;
use crate::node::Node;
use crate::time::{self, Instant};
use kafka_protocol::messages::{BrokerId, TopicName};
use kafka_protocol::protocol::StrBytes;
use ottla_core::acl::{Operation, Resource};
use ottla_core::controller::wire::VoterRequest;
use ottla_core::coordinator::group::api::{GroupRequest, GroupResponse};
use ottla_core::errors::{ApiError, KafkaError};
use ottla_core::metadata::{ConfigResource, MetadataImage};
use std::sync::Arc;
use std::time::Duration;

/// `retry.backoff.ms` of Kafka's clients, by default.
const RETRY_BACKOFF_MS: u64 = 100;

/// Default of the "authorized operations" fields: not asked for.
const OPERATIONS_NOT_ASKED: i32 = i32::MIN;

/// `Errors.INVALID_REQUEST.message()`, for requests that Kafka refuses as a whole.
const INVALID_REQUEST_TEXT: &str = "This most likely occurs because of a request being malformed by the client library or the message was sent to an incompatible broker. See the broker logs for more details.";

/// What the caller may do to the cluster, if it may know that.
fn cluster_operations(context: &RequestContext) -> i32 {
    let may_know = context.authorize(Operation::Describe, Resource::Cluster);
    may_know.map_or(0, |()| context.authorized_operations(Resource::Cluster))
}

/// Asks the coordinator of a group for one of its members, who needs READ on it.
async fn as_member(
    context: &RequestContext,
    group_id: &str,
    request: GroupRequest,
) -> Result<GroupResponse, KafkaError> {
    context.authorize(Operation::Read, Resource::Group(group_id))?;
    context.node().groups.request(group_id, request).await
}

/// Refuses `what` while a broker of the cluster lacks an API.
async fn check_releases(node: &Node, api_key: i16, what: &str) -> Result<(), ApiError> {
    Box::pin(node.releases.check(api_key)).await.map_err(|why| match why {
        Unserved::Lacking(broker) => ApiError::new(
            KafkaError::UnsupportedVersion,
            format!("{what} is refused until broker {broker} runs a release that has it."),
        ),
        Unserved::Unknown => ApiError::bare(KafkaError::CoordinatorNotAvailable),
    })
}

/// An error with the text that Kafka has for its code.
fn with_own_text(error: KafkaError) -> ApiError {
    ApiError::new(error, ottla_client::Error::of(error.code()).message)
}

/// What a right on a configuration is asked for.
fn owner_of_config(resource_type: i8, name: &str) -> Resource<'_> {
    match resource_type {
        ConfigResource::TOPIC => Resource::Topic(name),
        ConfigResource::GROUP => Resource::Group(name),
        _ => Resource::Cluster,
    }
}

/// Takes the elements that `authorize` refuses out of a list, with their errors.
fn take_denied<T>(all: &mut Vec<T>, authorize: impl Fn(&T) -> Result<(), KafkaError>) -> Vec<(T, KafkaError)> {
    let mut errors = Vec::new();
    let denied: Vec<T> =
        all.extract_if(.., |one| authorize(one).map_err(|error| errors.push(error)).is_err()).collect();
    denied.into_iter().zip(errors).collect()
}

/// Who is named as the controller: any broker that is alive and can be reached at the listener that the client uses, for every broker
/// forwards (`KRaftMetadataCache.getRandomAliveBrokerId`). Not always the same, so that clients get past one that hangs. −1 without any.
fn any_controller(context: &RequestContext, image: &MetadataImage) -> BrokerId {
    let reachable = || image.alive_brokers().filter(|b| b.listeners.contains_key(&*context.connection.listener));
    let chosen = context.node().rng.lock().below(reachable().count() as u64);
    BrokerId(reachable().nth(chosen as usize).map_or(-1, |broker| broker.id))
}

/// What the response to one request may take: half of what other responses leave of the node's budget, but at least
/// [`ROOM_MIN`]. A request can name the same large thing, or many, in a few bytes each, and its sender need not read the answer.
struct Room {
    budget: Arc<Budget>,
    /// What has been answered. It counts as a response already: others take what this leaves.
    used: usize,
    /// Until when others may make room, once that was needed.
    deadline: Option<Instant>,
}

/// What a response may take however much lies in others.
const ROOM_MIN: usize = 1 << 20;

/// How long a response waits for others to be sent, all such waits of it together.
const ROOM_WAIT: Duration = Duration::from_secs(3);

/// Between looks at what the others still take.
const ROOM_INTERVAL: Duration = Duration::from_millis(10);

impl Room {
    fn new(context: &RequestContext) -> Room {
        Room { budget: Arc::clone(&context.node().budget), used: 0, deadline: None }
    }

    /// So much has been answered.
    fn use_up(&mut self, bytes: usize) {
        self.budget.add_outgoing(bytes);
        self.used += bytes;
    }

    /// Whether there is more, maybe after a wait; else the rest is to be refused.
    async fn is_left(&mut self) -> bool {
        let half_without = |others: usize| (self.budget.limit().saturating_sub(others) / 2).max(ROOM_MIN);
        while self.used >= half_without(self.budget.outgoing().saturating_sub(self.used)) {
            let deadline = *self.deadline.get_or_insert_with(|| Instant::now() + ROOM_WAIT);
            // Others cannot help a response that is too large on its own.
            if self.used >= half_without(0) || Instant::now() >= deadline {
                return false;
            }
            time::sleep(ROOM_INTERVAL).await;
        }
        true
    }
}

impl Drop for Room {
    fn drop(&mut self) {
        self.budget.sub_outgoing(self.used);
    }
}

/// Said in the place of what there is no [`Room`] for, with INVALID_REQUEST.
const NO_ROOM: &str = "The response would be larger than the memory that this node has for it; ask for less at a time.";

/// Has the voters changed: a broker by whichever controller leads, a controller by itself.
async fn change_voters(context: &RequestContext, request: VoterRequest) -> ApiError {
    let node = context.node();
    let result = match node.controller.own() {
        Some(own) if node.config.is_controller_listener(&context.connection.listener) => {
            own.inbox.change_voters(request).await.unwrap_or(Err(ApiError::new(KafkaError::NotLeaderOrFollower, "")))
        }
        _ => node.controller.change_voters(request).await,
    };
    // `Errors.NONE.message()`
    result.err().unwrap_or_else(|| ApiError::new(KafkaError::None, "NONE"))
}

/// Lets a request wait for metadata that this node is just acting upon; no longer, all such waits of it together, than a client would
/// before it tries again (`retry.backoff.ms`).
async fn wait_for_latest_metadata(context: &RequestContext) {
    let until_ms = context.received.mono_ms.saturating_add(RETRY_BACKOFF_MS);
    let node = context.node();
    let wait = Duration::from_millis(until_ms.saturating_sub(node.clock.now().mono_ms));
    node.metadata.wait_for_latest(wait).await;
}

/// The code of `error` for a transactional producer, in an API that has had PRODUCER_FENCED since version `fenced_since` (KIP-588).
fn producer_code(context: &RequestContext, error: KafkaError, fenced_since: i16) -> i16 {
    match error {
        KafkaError::ProducerFenced if context.version() < fenced_since => KafkaError::InvalidProducerEpoch.code(),
        error => error.code(),
    }
}

fn text(value: impl Into<String>) -> StrBytes {
    StrBytes::from_string(value.into())
}

fn topic_name(value: impl Into<String>) -> TopicName {
    TopicName(text(value))
}

fn broker_ids(ids: &[i32]) -> Vec<BrokerId> {
    ids.iter().copied().map(BrokerId).collect()
}

/// The rights of an API: `everybody`, or `Alter Cluster else refusal` (a function of `refusals`), or `Read Group, Read Topic`.
macro_rules! rights {
    (everybody) => {
        $crate::server::registry::Rights::Everybody
    };
    ($operation:ident Cluster else $refusal:ident) => {
        $crate::server::registry::Rights::Cluster(ottla_core::acl::Operation::$operation, |context, body, error| {
            $crate::server::registry::refused(context, body, |request| super::refusals::$refusal(context, request, error))
        })
    };
    ($($operation:ident $resource:ident),+) => {
        $crate::server::registry::Rights::Asked(&[
            $((ottla_core::acl::Operation::$operation, ottla_core::acl::ResourceType::$resource)),+
        ])
    };
}
use rights;

/// Declares the registry entry of an API whose request and response are plain types. Its [`rights`] stand behind the semicolon.
macro_rules! typed_api {
    ($name:literal, $($rest:tt)*) => {
        typed_api!(API: $name, $($rest)*);
    };
    ($entry:ident: $name:literal, $key:literal, $min:literal ..= $max:literal, $request:ty, $handle:path; $($rights:tt)+) => {
        /// Registry entry.
        pub const $entry: $crate::server::registry::Api = $crate::server::registry::Api {
            key: $key,
            name: $name,
            min: $min,
            max: $max,
            advertised_min: $min,
            rights: super::rights!($($rights)+),
            handle: |context, body| $crate::server::registry::typed::<$request, _, _>(context, body, $handle),
        };
    };
}
use typed_api;
