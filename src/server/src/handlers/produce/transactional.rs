//! The transactional batches of a Produce are verified together, before any batch of it is appended.

use super::find_topic;
use crate::handlers::wait_for_latest_metadata;
use crate::limits::budget::Reservation;
use crate::request::context::RequestContext;
use crate::shards::ClientProtocol;
use kafka_protocol::messages::ProduceRequest;
use ottla_base::errors::KafkaError;
use ottla_net::time;
use ottla_record::batch::BatchHeader;
use ottla_record::batch::validate::check_request;
use ottla_storage::log::{Producer, TxnCheck};
use std::time::Duration;

/// How long a Produce waits for a verification budget that the memory limit has lowered.
const BUDGET_WAIT: Duration = Duration::from_secs(1);

/// The check that a batch is appended with, or the error that rejects it.
pub(super) type Verdict = Result<TxnCheck, KafkaError>;

fn protocol(context: &RequestContext) -> ClientProtocol {
    ClientProtocol::of(context.version(), 11)
}

/// Returns a verdict for each partition, in the request's order. `None` if the partitions that exist have batches of
/// several producers.
pub(super) async fn verify(context: &RequestContext, request: &ProduceRequest, id: &str) -> Option<Vec<Verdict>> {
    let node = context.node();
    let mut verdicts = Vec::new();
    let mut places = Vec::new();
    let mut batches = Vec::new();
    let mut producer = None;
    for topic in &request.topic_data {
        let found = find_topic(&node.metadata.image(), &topic.name, topic.topic_id).cloned();
        for partition in &topic.partition_data {
            let records =
                partition.records.as_deref().filter(|records| check_request(records, context.version()).is_ok());
            let header = records.and_then(|records| BatchHeader::parse(records).ok());
            let Some(header) = header.filter(|header| header.is_transactional() && header.has_producer_id()) else {
                verdicts.push(Ok(TxnCheck::None));
                continue;
            };
            let Some(found) = found.as_ref().filter(|found| found.partition(partition.index).is_some()) else {
                // The partition fails by itself, whoever its producer is. If it appears meanwhile, the client retries.
                verdicts.push(Err(KafkaError::NotLeaderOrFollower));
                continue;
            };
            let own = Producer::of(&header);
            // Only a transactional batch on a permitted topic shows that the transactional id was authorized.
            if producer.is_none() {
                node.revive_transactions().await;
            }
            if *producer.get_or_insert(own) != own {
                return None;
            }
            let replica = node.replicas.get(found.id, partition.index);
            let known = replica.as_ref().and_then(|replica| context.connection.cork.verified(replica, own));
            if let (Some(replica), None) = (replica, known) {
                places.push(verdicts.len());
                batches.push((replica, header.base_sequence));
            }
            verdicts.push(known.ok_or(KafkaError::NotLeaderOrFollower));
        }
    }
    if batches.iter().any(|(replica, _)| !replica.is_leader()) {
        wait_for_latest_metadata(context).await;
    }
    if let Some(producer) = producer {
        let mut checks = node.transactions.start_verification(producer, protocol(context), &batches);
        let needs_coordinator = |check: &Verdict| matches!(check, Ok(TxnCheck::Guarded(_)));
        if checks.iter().any(needs_coordinator) {
            // Reserve from the verification budget, because the frame stays in memory until the coordinator responds,
            // and the coordinator may be waiting for a slow follower.
            let mut share = Reservation::new(&node.verification_budget);
            if context.memory.is_none() || reserve(context, &mut share).await {
                node.transactions.finish_verification(id, producer, protocol(context), &batches, &mut checks).await;
            } else {
                let unverified = checks.iter_mut().filter(|check| needs_coordinator(check));
                unverified.for_each(|check| *check = Err(KafkaError::CoordinatorNotAvailable));
            }
        }
        for (place, verdict) in places.into_iter().zip(checks) {
            verdicts[place] = verdict;
        }
    }
    Some(verdicts)
}

/// Reserves the frame's size. Ordinary load can fill a lowered budget, so that rejects only if coordinators stall.
async fn reserve(context: &RequestContext, share: &mut Reservation) -> bool {
    share.try_grow(context.frame_bytes)
        || context.node().budget.is_lowered()
            && time::timeout(BUDGET_WAIT, share.grow(context.frame_bytes)).await.is_ok()
}

/// Maps a verification error to the producer's error. All producers retry NOT_ENOUGH_REPLICAS, without asking for
/// metadata.
pub(crate) fn client_error(context: &RequestContext, error: KafkaError) -> (KafkaError, Option<String>) {
    use KafkaError::{
        ConcurrentTransactions, CoordinatorLoadInProgress, CoordinatorNotAvailable, NetworkException, NotCoordinator,
    };
    match error {
        KafkaError::InvalidTxnState => (error, Some("Partition was not added to the transaction".into())),
        ConcurrentTransactions if protocol(context) == ClientProtocol::EpochBump => (error, None),
        ConcurrentTransactions
        | CoordinatorLoadInProgress
        | CoordinatorNotAvailable
        | NetworkException
        | NotCoordinator => {
            let why = format!(
                "Unable to verify the partition has been added to the transaction. Underlying error: {}",
                error.name()
            );
            (KafkaError::NotEnoughReplicas, Some(why))
        }
        _ => (error, None),
    }
}
