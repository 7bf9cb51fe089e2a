//! AddPartitionsToTxn (key 24), versions 0–5.
//!
//! Behaviour
//! - If one partition cannot be added, the others are OPERATION_NOT_ATTEMPTED. Clients may not name internal topics.
//! - It waits for the markers of the last transaction for a moment (Kafka returns CONCURRENT_TRANSACTIONS at once),
//!   unless other producers would wait behind it.
//! Versions
//! - 2: PRODUCER_FENCED. 4: from leaders, for several transactions, and perhaps only to verify (KIP-890).

use super::{RequestContext, producer_code, typed_api};
use crate::shards::VERIFIER_CLIENT_ID;
use crate::shards::runtime::Submitted;
use ottla_base::errors::KafkaError;
use ottla_base::ids::is_internal_topic;
use ottla_coordinator::transaction::api::{
    EPOCH_BUMP_VERSION, Operation, TopicPartition, TransactionResponse, partition_errors,
};
use ottla_metadata::acl::{self, Resource};
use ottla_protocol::messages::add_partitions_to_txn_request::{AddPartitionsToTxnTopic, AddPartitionsToTxnTransaction};
use ottla_protocol::messages::add_partitions_to_txn_response::{
    AddPartitionsToTxnPartitionResult, AddPartitionsToTxnResult, AddPartitionsToTxnTopicResult,
};
use ottla_protocol::messages::{AddPartitionsToTxnRequest, AddPartitionsToTxnResponse};
use ottla_storage::log::Producer;
use std::sync::Arc;

typed_api!(#[frequent] "AddPartitionsToTxn", 0..=5, AddPartitionsToTxnRequest, handle; Write TransactionalId, Write Topic, ClusterAction Cluster);

const FIRST_VERSION_OF_BROKERS: i16 = 4;

/// A request that is at the coordinator, or rejected with a code for each partition.
type Begun = Result<Submitted<TransactionResponse>, Vec<KafkaError>>;

async fn handle(context: RequestContext, request: AddPartitionsToTxnRequest) -> AddPartitionsToTxnResponse {
    let mut response = AddPartitionsToTxnResponse::default();
    if context.version() < FIRST_VERSION_OF_BROKERS {
        let transaction = AddPartitionsToTxnTransaction::default()
            .with_transactional_id(request.v3_and_below_transactional_id)
            .with_producer_id(request.v3_and_below_producer_id)
            .with_producer_epoch(request.v3_and_below_producer_epoch)
            .with_topics(request.v3_and_below_topics);
        let begun = begin(&context, &transaction).await;
        return response.with_results_by_topic_v3_and_below(finish(&context, transaction.topics, begun).await);
    }
    if let Err(error) = context.authorize(acl::Operation::ClusterAction, Resource::Cluster) {
        return response.with_error_code(error.code());
    }
    let mut begun = Vec::with_capacity(request.transactions.len());
    for transaction in &request.transactions {
        begun.push(begin(&context, transaction).await);
        tokio::task::consume_budget().await;
    }
    for (transaction, begun) in request.transactions.into_iter().zip(begun) {
        let result = AddPartitionsToTxnResult::default().with_transactional_id(transaction.transactional_id);
        response
            .results_by_transaction
            .push(result.with_topic_results(finish(&context, transaction.topics, begun).await));
    }
    response
}

async fn begin(context: &RequestContext, transaction: &AddPartitionsToTxnTransaction) -> Begun {
    let is_of_client = context.version() < FIRST_VERSION_OF_BROKERS;
    if is_of_client
        && let Err(error) =
            context.authorize(acl::Operation::Write, Resource::TransactionalId(&transaction.transactional_id))
    {
        return Err(vec![error; transaction.topics.iter().map(|topic| topic.partitions.len()).sum()]);
    }
    let partitions = existing(context, &transaction.topics, is_of_client)?;
    let producer = Producer { id: transaction.producer_id.0, epoch: transaction.producer_epoch };
    let operation = match transaction.verify_only {
        true => Operation::Verify { producer, partitions },
        false => Operation::AddPartitions {
            producer,
            partitions,
            version: if is_of_client { 0 } else { EPOCH_BUMP_VERSION },
        },
    };
    context.node().revive_transactions().await;
    let waits_for_markers = is_of_client || context.client_id() == VERIFIER_CLIENT_ID;
    Ok(context.node().transactions.submit(&transaction.transactional_id, operation, waits_for_markers).await)
}

fn existing(
    context: &RequestContext,
    topics: &[AddPartitionsToTxnTopic],
    is_of_client: bool,
) -> Result<Vec<TopicPartition>, Vec<KafkaError>> {
    let image = context.node().metadata.latest();
    let may_write = |name: &str| {
        !is_internal_topic(name) && context.authorize(acl::Operation::Write, Resource::Topic(name)).is_ok()
    };
    let allowed: Vec<bool> = topics.iter().map(|topic| !is_of_client || may_write(&topic.name)).collect();
    let find = |name: &str, index: i32, is_allowed: bool| match image.topic(name) {
        _ if !is_allowed => Err(KafkaError::TopicAuthorizationFailed),
        Some(topic) if topic.partition(index).is_some() => Ok((Arc::clone(&topic.name), index)),
        _ => Err(KafkaError::UnknownTopicOrPartition),
    };
    let all = || {
        topics
            .iter()
            .zip(&allowed)
            .flat_map(|(topic, allowed)| topic.partitions.iter().map(|index| find(&topic.name, *index, *allowed)))
    };
    let found: Result<_, KafkaError> = all().collect();
    found.map_err(|_| all().map(|found| found.err().unwrap_or(KafkaError::OperationNotAttempted)).collect())
}

async fn finish(
    context: &RequestContext,
    topics: Vec<AddPartitionsToTxnTopic>,
    begun: Begun,
) -> Vec<AddPartitionsToTxnTopicResult> {
    let count = topics.iter().map(|topic| topic.partitions.len()).sum();
    let errors = match begun {
        Ok(submitted) => partition_errors(submitted.response().await.and_then(|response| response), count),
        Err(errors) => errors,
    };
    let mut codes = errors.into_iter().map(|error| producer_code(context, error, 2));
    let partition = |(index, code)| {
        AddPartitionsToTxnPartitionResult::default().with_partition_index(index).with_partition_error_code(code)
    };
    let topic = |topic: AddPartitionsToTxnTopic| {
        let partitions = topic.partitions.into_iter().zip(&mut codes).map(partition).collect();
        AddPartitionsToTxnTopicResult::default().with_name(topic.name).with_results_by_partition(partitions)
    };
    topics.into_iter().map(topic).collect()
}
