//! Reads and writes the state of a share partition, wherever its coordinator is (`DefaultStatePersister`).
//!
//! Runs in the task that asks. A coordinator on this node is called directly, any other by the APIs 83 to 87. Retriable
//! errors are retried for `RETRY_TIME`. After that, and for other errors, the coordinator's error is returned. An
//! operation that has failed may have taken effect all the same.

use super::ShareCoordinators;
use crate::errors::error_of;
use ottla_base::errors::{ApiError, KafkaError};
use ottla_base::ids::SHARE_GROUP_STATE_TOPIC;
use ottla_client::{StrBytes, text};
use ottla_coordinator::share_state::{
    Operation, OperationOutcome, SharePartitionKey, ShareState, ShareStateRequest, ShareStateResponse, StateBatch,
    StateSummary, StateUpdate,
};
use ottla_coordinator::state_batches;
use ottla_net::time::{self, Instant};
use ottla_protocol::messages::{
    delete_share_group_state_request as delete, initialize_share_group_state_request as initialize,
    read_share_group_state_request as read, read_share_group_state_summary_request as summary,
    write_share_group_state_request as write,
};
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

/// How long to keep retrying. This is about as long as Kafka's five attempts, and long enough to detect that a
/// coordinator's node has failed.
const RETRY_TIME: Duration = Duration::from_secs(15);
/// The initial and the maximum retry backoff.
const BACKOFF: (Duration, Duration) = (Duration::from_millis(10), Duration::from_secs(1));

/// Gives access to the node, which is in a higher layer than this module.
pub trait Home: Sync {
    fn share_coordinators(&self) -> &ShareCoordinators;

    /// Makes `__share_group_state`, and waits for it for a while.
    fn make_state_topic(&self) -> Pin<Box<dyn Future<Output = Result<(), KafkaError>> + Send + '_>>;
}

impl<T: Home + Send> Home for Arc<T> {
    fn share_coordinators(&self) -> &ShareCoordinators {
        T::share_coordinators(self)
    }

    fn make_state_topic(&self) -> Pin<Box<dyn Future<Output = Result<(), KafkaError>> + Send + '_>> {
        T::make_state_topic(self)
    }
}

/// Initializes or resets the state of a share partition.
pub(crate) async fn initialize(
    node: &dyn Home,
    key: &SharePartitionKey,
    state_epoch: i32,
    start_offset: i64,
) -> Result<(), ApiError> {
    persist(node, key, Operation::Initialize { state_epoch, start_offset }).await.map(drop)
}

/// Reads the state for a partition leader, and fences writes from earlier leader epochs.
pub async fn read(node: &dyn Home, key: &SharePartitionKey, leader_epoch: i32) -> Result<ShareState, ApiError> {
    match persist(node, key, Operation::Read { leader_epoch }).await? {
        OperationOutcome::State(state) => Ok(state),
        _ => Err(ApiError::bare(KafkaError::UnknownServerError)),
    }
}

/// Writes a state update, and waits until the coordinator's in-sync replicas have it.
pub async fn write(node: &dyn Home, key: &SharePartitionKey, update: StateUpdate) -> Result<(), ApiError> {
    persist(node, key, Operation::Write(update)).await.map(drop)
}

pub(crate) async fn delete(node: &dyn Home, key: &SharePartitionKey) -> Result<(), ApiError> {
    persist(node, key, Operation::Delete).await.map(drop)
}

pub async fn summary(node: &dyn Home, key: &SharePartitionKey) -> Result<StateSummary, ApiError> {
    match persist(node, key, Operation::Summary).await? {
        OperationOutcome::Summary(summary) => Ok(summary),
        _ => Err(ApiError::bare(KafkaError::UnknownServerError)),
    }
}

async fn persist(node: &dyn Home, key: &SharePartitionKey, operation: Operation) -> ShareStateResponse {
    let mut deadline = None;
    let mut backoff = BACKOFF.0;
    loop {
        let failure = match attempt(node, key, &operation).await {
            Ok(response) => return Ok(response),
            Err(failure) => failure,
        };
        let passes = match failure.error {
            KafkaError::NotCoordinator
            | KafkaError::CoordinatorNotAvailable
            | KafkaError::CoordinatorLoadInProgress => true,
            // If the partition exists here, the coordinator's metadata is only lagging.
            KafkaError::UnknownTopicOrPartition => {
                node.share_coordinators().host.metadata.latest().partition(key.topic_id, key.partition).is_some()
            }
            _ => false,
        };
        let now = Instant::now();
        if !passes || now >= *deadline.get_or_insert(now + RETRY_TIME) {
            return Err(failure);
        }
        Box::pin(time::sleep(backoff)).await;
        backoff = (backoff * 2).min(BACKOFF.1);
    }
}

async fn attempt(node: &dyn Home, key: &SharePartitionKey, operation: &Operation) -> ShareStateResponse {
    let coordinators = node.share_coordinators();
    let name = key.to_string();
    let find = || {
        let index = coordinators.partition_for(&name)?;
        Some((index, coordinators.host.metadata.latest().topic(SHARE_GROUP_STATE_TOPIC)?.partition(index)?.leader))
    };
    let found = match find() {
        None => node.make_state_topic().await.ok().and_then(|()| find()),
        found => found,
    };
    let (index, leader) = found.ok_or(ApiError::bare(KafkaError::CoordinatorNotAvailable))?;
    if leader != coordinators.kind.node_id {
        return Box::pin(ask(coordinators, leader, key, operation)).await;
    }
    let request = ShareStateRequest::Operation(key.clone(), operation.clone());
    coordinators.submit(Some(index), request).await.response().await.map_err(ApiError::bare)?
}

async fn ask(
    coordinators: &ShareCoordinators,
    broker: i32,
    key: &SharePartitionKey,
    operation: &Operation,
) -> ShareStateResponse {
    /// The five requests differ only in their names, and in the fields of a partition. Evaluates to the result for the
    /// partition.
    macro_rules! ask {
        ($api:ident::{$request:ident, $topic:ident} $(, $field:ident = $value:expr)*) => {{
            let mut request = $api::$request::default();
            let mut topic = $api::$topic::default();
            let mut partition = $api::PartitionData::default();
            partition.partition = key.partition;
            $(partition.$field = $value;)*
            topic.topic_id = key.topic_id;
            topic.partitions = vec![partition];
            request.group_id = text(&key.group_id);
            request.topics = vec![topic];
            let response = coordinators.kind.others.ask(broker, &request, 0..=1).await;
            let mut response = response.map_err(|_| ApiError::bare(KafkaError::CoordinatorNotAvailable))?;
            let reply = response.results.pop().and_then(|mut topic| topic.partitions.pop());
            let reply = reply.ok_or(ApiError::bare(KafkaError::UnknownServerError))?;
            check(reply.error_code, reply.error_message.as_ref())?;
            reply
        }};
    }
    match *operation {
        Operation::Initialize { state_epoch, start_offset } => {
            ask!(initialize::{InitializeShareGroupStateRequest, InitializeStateData}, state_epoch = state_epoch, start_offset = start_offset);
        }
        Operation::Write(ref update) => {
            ask!(
                write::{WriteShareGroupStateRequest, WriteStateData},
                state_epoch = update.state_epoch,
                leader_epoch = update.leader_epoch,
                start_offset = update.start_offset,
                delivery_complete_count = update.delivery_complete_count,
                state_batches = state_batches!(update.batches => write::StateBatch)
            );
        }
        Operation::Delete => {
            ask!(delete::{DeleteShareGroupStateRequest, DeleteStateData});
        }
        Operation::Read { leader_epoch } => {
            let read = ask!(read::{ReadShareGroupStateRequest, ReadStateData}, leader_epoch = leader_epoch);
            let state_epoch = read.state_epoch;
            let start_offset = read.start_offset;
            let batches = state_batches!(read.state_batches => StateBatch);
            return Ok(OperationOutcome::State(ShareState { state_epoch, start_offset, batches }));
        }
        Operation::Summary => {
            let read = ask!(summary::{ReadShareGroupStateSummaryRequest, ReadStateSummaryData});
            return Ok(OperationOutcome::Summary(StateSummary {
                state_epoch: read.state_epoch,
                leader_epoch: read.leader_epoch,
                start_offset: read.start_offset,
                delivery_complete_count: read.delivery_complete_count,
            }));
        }
    }
    Ok(OperationOutcome::Done)
}

fn check(code: i16, message: Option<&StrBytes>) -> Result<(), ApiError> {
    match error_of(code) {
        KafkaError::None => Ok(()),
        error => Err(ApiError { error, message: message.map(|text| text.to_string()) }),
    }
}
