//! Passes a client's authorized request to a coordinator or a share partition. Faults come before it, and its result is
//! observed.

use crate::request::context::{Racing, RequestContext};
use crate::share::partitions::{self, Acknowledged};
use crate::testing::chaos::UnderChaos;
use crate::testing::observe::Observing;
use crate::testing::state::faults::FaultTarget;
use ottla_base::errors::KafkaError;
use ottla_coordinator::group::api::{GroupRequest, GroupResponse, OffsetCommitRequest};
use ottla_coordinator::transaction::api::{Operation, OperationOutcome};
use ottla_metadata::acl::Resource;
use ottla_replication::share_partition::sessions::{MemberKey, PartitionId};
use ottla_replication::share_partition::{Acknowledgement, Settings};

/// Lets a FindCoordinator for a group or a transactional id lose a race.
pub(crate) fn before_coordinator_found(context: &RequestContext, resource: Resource<'_>) -> Result<(), KafkaError> {
    Racing::of(context).map_or(Ok(()), |racing| racing.before_coordinator_found(resource))
}

pub(crate) async fn ask_as_member(
    context: &RequestContext,
    group_id: &str,
    request: GroupRequest,
) -> Result<GroupResponse, KafkaError> {
    let node = context.node();
    if let Some(chaos) = UnderChaos::of(context) {
        Box::pin(chaos.before_member_request(group_id, &request)).await;
    }
    let (member_ids, epoch) = if node.testing.controls.is_some() { senders(&request) } else { (Vec::new(), 0) };
    let observed = Observing::of(context).and_then(|it| Some((it, it.member_request(group_id, &request)?)));
    let response = node.groups.request(group_id, request).await;
    if let Some((observing, pending)) = observed {
        observing.at(node.clock.now()).member_response(group_id, pending, &response);
    }
    let mut response = response?;
    member_ids.iter().for_each(|member_id| context.on_member_response(group_id, member_id));
    if let GroupResponse::ConsumerHeartbeat(Err(failure)) | GroupResponse::StreamsHeartbeat(Err(failure)) =
        &mut response
    {
        *failure = context.for_member(epoch, failure.clone());
    }
    Ok(response)
}

/// Returns the members that a request is from, and the epoch of one that is not in a classic group.
fn senders(request: &GroupRequest) -> (Vec<String>, i32) {
    match request {
        GroupRequest::JoinGroup(_, it) => (vec![it.member_id.clone()], 0),
        GroupRequest::SyncGroup(it) => (vec![it.member_id.clone()], 0),
        GroupRequest::Heartbeat(it) => (vec![it.member_id.clone()], 0),
        GroupRequest::LeaveGroup(it) => (it.members.iter().map(|member| member.member_id.clone()).collect(), 0),
        GroupRequest::ConsumerHeartbeat(_, it) => (vec![it.member_id.clone()], it.member_epoch),
        GroupRequest::StreamsHeartbeat(_, it) => (vec![it.member_id.clone()], it.member_epoch),
        _ => (Vec::new(), 0),
    }
}

/// Commits offsets by calling `store`. `transaction` is the producer id of a TxnOffsetCommit.
pub(crate) async fn commit<F: Future<Output = Result<GroupResponse, KafkaError>>>(
    context: &RequestContext,
    request: OffsetCommitRequest,
    transaction: Option<i64>,
    store: impl FnOnce(OffsetCommitRequest) -> F,
) -> Result<GroupResponse, KafkaError> {
    let observing = Observing::of(context).inspect(|it| it.committing(&request));
    let store = |request: OffsetCommitRequest| async move {
        let observed = observing.and_then(|it| it.begin_commit(&request));
        let response = store(request).await;
        observed.into_iter().for_each(|commit| commit.finish(&response, transaction));
        response
    };
    match UnderChaos::of(context) {
        Some(chaos) => Box::pin(chaos.commit(request, store)).await,
        None => store(request).await,
    }
}

pub(crate) fn acknowledge(
    context: &RequestContext,
    member: &MemberKey,
    id: PartitionId,
    batches: &[Acknowledgement],
    settings: &Settings,
) -> Option<Acknowledged> {
    UnderChaos::of(context).into_iter().for_each(|chaos| chaos.before_acknowledge(member, id, batches));
    let acknowledged = partitions::acknowledge(context.node(), member, id, batches, settings)?;
    if let Some(observing) = Observing::of(context).filter(|_| !matches!(acknowledged, Acknowledged::Decided(Err(_)))) {
        observing.acknowledged(&member.group_id, id, batches);
    }
    Some(acknowledged)
}

pub(crate) async fn end_transaction(
    context: &RequestContext,
    id: &str,
    operation: Operation,
) -> Result<OperationOutcome, KafkaError> {
    if let Some(chaos) = UnderChaos::of(context) {
        Box::pin(chaos.before_end_txn(id)).await;
        context.injected(FaultTarget::Request)?;
    }
    let response = context.node().transactions.request(id, operation).await?;
    Racing::of(context).into_iter().for_each(|racing| racing.on_transaction_ended(id));
    Ok(response)
}
