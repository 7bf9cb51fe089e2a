//! DescribeTransactions (key 65), version 0 (KIP-664).
//!
//! Behaviour
//! - A decided transaction is shown with the partitions that still lack their marker.

use super::encoded_list::EncodedList;
use super::{RequestContext, ResponseBudget, topic_name, typed_api};
use ottla_base::errors::KafkaError;
use ottla_metadata::acl::{Operation, Resource};
use ottla_protocol::messages::describe_transactions_response::{TopicData, TransactionState};
use ottla_protocol::messages::{DescribeTransactionsRequest, DescribeTransactionsResponse, ProducerId};

typed_api!(#[frequent] "DescribeTransactions", 0..=0, DescribeTransactionsRequest, handle; Describe TransactionalId, Describe Topic);

async fn handle(context: RequestContext, request: DescribeTransactionsRequest) -> EncodedList {
    let mut response = EncodedList::new(&context, &DescribeTransactionsResponse::default());
    let mut budget = ResponseBudget::new(&context);
    let mut reader = context.node().transactions.shards.reader();
    for id in request.transactional_ids {
        let found =
            match (context.authorize(Operation::Describe, Resource::TransactionalId(&id)), budget.is_left().await) {
                (Ok(()), true) => reader.describe(&id).await,
                (Ok(()), false) => Err(KafkaError::InvalidRequest),
                (Err(error), _) => Err(error),
            };
        let mut state = TransactionState::default().with_transactional_id(id);
        match found {
            Err(error) => state.error_code = error.code(),
            Ok(transaction) => {
                state.transaction_state = transaction.state.name().into();
                state.transaction_timeout_ms = transaction.timeout_ms;
                state.transaction_start_time_ms = transaction.start_ms;
                state.producer_id = ProducerId(transaction.producer.id);
                state.producer_epoch = transaction.producer.epoch;
                for topic in transaction
                    .topics()
                    .into_iter()
                    .filter(|it| context.may(Operation::Describe, Resource::Topic(&it.topic)))
                {
                    budget.use_up(
                        size_of::<TopicData>() + 2 * (topic.topic.len() + size_of_val(&topic.partition_ids[..])),
                    );
                    state.topics.push(
                        TopicData::default().with_topic(topic_name(topic.topic)).with_partitions(topic.partition_ids),
                    );
                }
            }
        }
        response.add(&state);
    }
    response
}
