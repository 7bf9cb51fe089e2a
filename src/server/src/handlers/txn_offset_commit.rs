//! TxnOffsetCommit (key 28), versions 0–6: an OffsetCommit that counts once its transaction commits.
//!
//! Behaviour
//! - The transaction coordinator is asked first, as for a Produce.
//! Versions
//! - 2: leader epoch. 3: member and generation (KIP-447). 4: TRANSACTION_ABORTABLE. 5: without AddOffsetsToTxn (KIP-890). 6: topic ids.

use super::offset_commit::commit;
use super::{RequestContext, typed_api};
use crate::shards::ClientProtocol;
use ottla_base::errors::KafkaError;
use ottla_base::ids::CONSUMER_OFFSETS_TOPIC;
use ottla_coordinator::group::api::{self, DEFAULT_RETENTION_TIME_MS, GroupRequest, GroupResponse};
use ottla_coordinator::runtime::operation_error;
use ottla_metadata::acl::{Operation, Resource};
use ottla_protocol::messages::offset_commit_request::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use ottla_protocol::messages::txn_offset_commit_response::{
    TxnOffsetCommitResponsePartition, TxnOffsetCommitResponseTopic,
};
use ottla_protocol::messages::{TxnOffsetCommitRequest, TxnOffsetCommitResponse};
use ottla_record::batch::NO_SEQUENCE;
use ottla_storage::log::Producer;

typed_api!(#[frequent] "TxnOffsetCommit", 0..=6, TxnOffsetCommitRequest, handle; Write TransactionalId, Read Group, Read Topic);

async fn handle(context: RequestContext, request: TxnOffsetCommitRequest) -> TxnOffsetCommitResponse {
    if request.topics.is_empty() {
        return TxnOffsetCommitResponse::default();
    }
    let id = request.transactional_id.clone();
    let version = context.version();
    let producer = Producer { id: request.producer_id.0, epoch: request.producer_epoch };
    let allowed = context.authorize(Operation::Write, Resource::TransactionalId(&id)).map(|()| Some(producer.id));
    let results =
        commit(&context, plain(request), version >= 6, allowed, |asked| ask(&context, &id, producer, asked)).await;
    let topics = results.topics.into_iter().map(|topic| {
        let partitions = topic.partitions.iter().map(|partition| {
            let error_code = match KafkaError::from_code(partition.error_code) {
                // Old clients treat this error as fatal (KAFKA-7296).
                Some(KafkaError::CoordinatorLoadInProgress) if version < 2 => {
                    KafkaError::CoordinatorNotAvailable.code()
                }
                _ => partition.error_code,
            };
            TxnOffsetCommitResponsePartition::default()
                .with_partition_index(partition.partition_index)
                .with_error_code(error_code)
        });
        TxnOffsetCommitResponseTopic::default()
            .with_partitions(partitions.collect())
            .with_name(topic.name)
            .with_topic_id(topic.topic_id)
    });
    TxnOffsetCommitResponse::default().with_topics(topics.collect())
}

async fn ask(
    context: &RequestContext,
    id: &str,
    producer: Producer,
    asked: api::OffsetCommitRequest,
) -> Result<GroupResponse, KafkaError> {
    let node = context.node();
    let group_id = asked.group_id.clone();
    node.revive_transactions().await;
    if group_id.is_empty() {
        return Err(KafkaError::InvalidGroupId);
    }
    let index = node.groups.partition_for(&group_id).ok_or(KafkaError::CoordinatorNotAvailable)?;
    let replica = node.find_replica(CONSUMER_OFFSETS_TOPIC, index).map_err(operation_error)?;
    let protocol = ClientProtocol::of(context.version(), 4);
    let check = node.transactions.verify(id, producer, protocol, &[(replica, NO_SEQUENCE)]).await.pop();
    let check = check.ok_or(KafkaError::UnknownServerError)?.map_err(operation_error)?;
    let request = GroupRequest::TxnOffsetCommit(context.group_context(), asked, producer, check);
    node.groups.request(&group_id, request).await
}

fn plain(request: TxnOffsetCommitRequest) -> OffsetCommitRequest {
    let topics = request.topics.into_iter().map(|topic| {
        let partitions = topic.partitions.into_iter().map(|partition| {
            OffsetCommitRequestPartition::default()
                .with_partition_index(partition.partition_index)
                .with_committed_offset(partition.committed_offset)
                .with_committed_leader_epoch(partition.committed_leader_epoch)
                .with_committed_metadata(partition.committed_metadata)
        });
        OffsetCommitRequestTopic::default()
            .with_name(topic.name)
            .with_topic_id(topic.topic_id)
            .with_partitions(partitions.collect())
    });
    OffsetCommitRequest::default()
        .with_group_id(request.group_id)
        .with_generation_id_or_member_epoch(request.generation_id_or_member_epoch)
        .with_member_id(request.member_id)
        .with_group_instance_id(request.group_instance_id)
        .with_retention_time_ms(DEFAULT_RETENTION_TIME_MS)
        .with_topics(topics.collect())
}
