//! The steps that the APIs of share groups take between the group coordinator and the share coordinator
//! (`GroupCoordinatorService`).

use super::{RequestContext, with_default_message};
use crate::node::Node;
use crate::shards::persister;
use futures_util::stream::{FuturesUnordered, StreamExt};
use ottla_base::errors::{ApiError, KafkaError};
use ottla_base::ids::Uuid;
use ottla_coordinator::group::share::api::{Operation, OperationResult, Request, Start};
use ottla_coordinator::group::{GroupRequest, GroupResponse};
use ottla_coordinator::share_state::{SharePartitionKey, StateSummary};
use ottla_metadata::acl::{Operation as AclOperation, Resource};
use ottla_metadata::features::SHARE_VERSION;
use std::sync::Arc;

/// The maximum number of concurrent share coordinator calls for one request.
const CONCURRENT_MAX: usize = 32;

/// Whether `id` is a valid member id: 1 to 36 UTF-16 units, which is the length of a UUID with dashes.
pub(super) fn is_member_id(id: &str) -> bool {
    (1..=36).contains(&id.encode_utf16().count())
}

/// Checks that `share.version` allows share groups, and that the caller may perform `operation` on the group.
pub(super) fn admit(context: &RequestContext, operation: AclOperation, group_id: &str) -> Result<(), KafkaError> {
    if context.node().metadata.latest().feature_level(SHARE_VERSION) < 1 || context.predates(SHARE_VERSION) {
        return Err(KafkaError::UnsupportedVersion);
    }
    context.authorize(operation, Resource::Group(group_id))
}

/// Adds the default message to an error that has none, as Kafka does in responses about offsets.
pub(super) fn with_text(error: ApiError) -> ApiError {
    if error.message.is_some() { error } else { with_default_message(error.error) }
}

pub(super) async fn ask(node: &Node, group_id: &str, operation: Operation) -> Result<OperationResult, ApiError> {
    let request = GroupRequest::Share(Box::new(Request { group_id: group_id.to_owned(), operation }));
    match Box::pin(node.groups.request(group_id, request)).await {
        Ok(GroupResponse::Share(response)) => response,
        Ok(_) => Err(ApiError::bare(KafkaError::UnknownServerError)),
        Err(error) => Err(ApiError::bare(error)),
    }
}

#[derive(Clone, Copy, Debug)]
pub(super) enum PersisterRequest {
    Initialize { state_epoch: i32, start_offset: i64 },
    Delete,
    Summary,
}

/// Sends the requests, and returns their results in order. They run in the caller's task, because a local coordinator
/// often responds at once, and waking another thread would cost more than the request.
pub(super) async fn run(
    node: &Arc<Node>,
    group_id: &str,
    requests: Vec<(Uuid, i32, PersisterRequest)>,
) -> Vec<Result<Option<StateSummary>, ApiError>> {
    let mut results = vec![None; requests.len()];
    let group_id = Arc::<str>::from(group_id);
    let mut waiting = requests.into_iter().enumerate();
    let mut running = FuturesUnordered::new();
    let mut continues = true;
    loop {
        while continues
            && running.len() < CONCURRENT_MAX
            && let Some((at, (topic_id, partition, request))) = waiting.next()
        {
            let key = SharePartitionKey { group_id: Arc::clone(&group_id), topic_id, partition };
            running.push(async move { (at, request.run(node, &key).await) });
        }
        let Some((at, result)) = running.next().await else { break };
        // Stop after a retriable error. The persister has already retried until its timeout, and would do so again for
        // each remaining request.
        continues &= !result
            .as_ref()
            .is_err_and(|it| it.error.is_retriable() && it.error != KafkaError::UnknownTopicOrPartition);
        results[at] = Some(result);
    }
    let not_sent = || Err(with_default_message(KafkaError::CoordinatorNotAvailable));
    results.into_iter().map(|result| result.unwrap_or_else(not_sent)).collect()
}

impl PersisterRequest {
    async fn run(self, node: &Node, key: &SharePartitionKey) -> Result<Option<StateSummary>, ApiError> {
        match self {
            PersisterRequest::Initialize { state_epoch, start_offset } => {
                persister::initialize(node, key, state_epoch, start_offset).await.map(|()| None)
            }
            PersisterRequest::Delete => persister::delete(node, key).await.map(|()| None),
            PersisterRequest::Summary => persister::summary(node, key).await.map(Some),
        }
    }
}

/// Initializes states, and returns the failure of each. Precondition: the group has recorded that they are being
/// initialized.
pub(super) async fn initialize(
    node: &Arc<Node>,
    group_id: &str,
    state_epoch: i32,
    starts: &[Start],
) -> Vec<Option<ApiError>> {
    let initialize =
        |it: &Start| (it.topic_id, it.partition, PersisterRequest::Initialize { state_epoch, start_offset: it.offset });
    run(node, group_id, starts.iter().map(initialize).collect()).await.into_iter().map(Result::err).collect()
}

/// Deletes an empty group's states for `topics`, or for all topics. Returns the result for each topic that had a state,
/// or `None` if the group never had any.
pub(super) async fn delete(
    node: &Arc<Node>,
    group_id: &str,
    topics: Option<Vec<Uuid>>,
) -> Result<Option<Vec<(Uuid, KafkaError)>>, ApiError> {
    let OperationResult::ToDelete(Some(partitions)) = ask(node, group_id, Operation::Delete(topics)).await? else {
        return Ok(None);
    };
    let topics = partitions.list();
    let requests =
        topics.iter().flat_map(|(id, partitions)| partitions.iter().map(|at| (*id, *at, PersisterRequest::Delete)));
    let mut results = run(node, group_id, requests.collect()).await.into_iter();
    let of_topic = |(topic_id, partitions): &(Uuid, Vec<i32>)| {
        let failures = results.by_ref().take(partitions.len()).filter_map(Result::err);
        (*topic_id, failures.fold(KafkaError::None, |_, failure| failure.error))
    };
    Ok(Some(topics.iter().map(of_topic).collect()))
}
