//! AddOffsetsToTxn (key 25), versions 0–4: adds the group's partition of `__consumer_offsets` to the transaction.
//!
//! Behaviour
//! - That topic need not exist yet: the producer looks for the group's coordinator only afterwards.
//! Versions
//! - 2: PRODUCER_FENCED.

use super::{RequestContext, producer_code, typed_api};
use ottla_base::errors::KafkaError;
use ottla_base::ids::CONSUMER_OFFSETS_TOPIC;
use ottla_coordinator::transaction::api::Operation;
use ottla_java::coordinator_partition;
use ottla_metadata::acl::{self, Resource};
use ottla_protocol::messages::{AddOffsetsToTxnRequest, AddOffsetsToTxnResponse};
use ottla_storage::log::Producer;

typed_api!(#[frequent] "AddOffsetsToTxn", 0..=4, AddOffsetsToTxnRequest, handle; Write TransactionalId, Read Group);

async fn handle(context: RequestContext, request: AddOffsetsToTxnRequest) -> AddOffsetsToTxnResponse {
    let node = context.node();
    let group = request.group_id.as_str();
    let allowed = context.authorize(acl::Operation::Write, Resource::TransactionalId(&request.transactional_id));
    if let Err(error) = allowed.and_then(|()| context.authorize(acl::Operation::Read, Resource::Group(group))) {
        return AddOffsetsToTxnResponse::default().with_error_code(error.code());
    }
    node.revive_transactions().await;
    let configured = || coordinator_partition(group, node.config.groups.offsets_topic_num_partitions);
    let operation = Operation::AddPartitions {
        producer: Producer { id: request.producer_id.0, epoch: request.producer_epoch },
        partitions: vec![(CONSUMER_OFFSETS_TOPIC.into(), node.groups.partition_for(group).unwrap_or_else(configured))],
        version: 0,
    };
    let error = node.transactions.request(&request.transactional_id, operation).await.err();
    AddOffsetsToTxnResponse::default().with_error_code(producer_code(&context, error.unwrap_or(KafkaError::None), 2))
}
