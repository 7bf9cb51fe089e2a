//! DescribeProducers (key 61), version 0 (KIP-664): the producers whose state the leader of a partition keeps.
//!
//! Behaviour
//! - INVALID_TOPIC_EXCEPTION for a name that no topic can have; UNKNOWN_TOPIC_OR_PARTITION; NOT_LEADER_OR_FOLLOWER where no
//!   replica is.
//! - INVALID_REQUEST for the partitions that exceed the response's memory limit.

use super::{RESPONSE_TOO_LARGE, RequestContext, ResponseBudget, text, topic_name, typed_api, with_default_message};
use ottla_base::errors::KafkaError;
use ottla_controller::topics::validate_topic_name;
use ottla_metadata::acl::{Operation, Resource};
use ottla_protocol::messages::describe_producers_response::{PartitionResponse, ProducerState, TopicResponse};
use ottla_protocol::messages::{DescribeProducersRequest, DescribeProducersResponse, ProducerId};

typed_api!(#[frequent] "DescribeProducers", 0..=0, DescribeProducersRequest, handle; Read Topic);

async fn handle(context: RequestContext, request: DescribeProducersRequest) -> DescribeProducersResponse {
    let mut response = DescribeProducersResponse::default();
    let mut budget = ResponseBudget::new(&context);
    // The message is sent only once, because it is far longer than a partition's entry in the request.
    let mut no_room = Some(text(RESPONSE_TOO_LARGE));
    for topic in &request.topics {
        let name = topic.name.to_string();
        let invalid = validate_topic_name(&name)
            .and_then(|()| context.authorize(Operation::Read, Resource::Topic(&name)).map_err(with_default_message))
            .err();
        let mut out = TopicResponse::default();
        for index in &topic.partition_indexes {
            out.partitions.push(match &invalid {
                Some(error) => {
                    let partition = failed(*index, error.error);
                    partition.with_error_message(error.message.clone().map(text))
                }
                None if !budget.is_left().await => {
                    failed(*index, KafkaError::InvalidRequest).with_error_message(no_room.take())
                }
                None => {
                    let partition = describe(&context, &name, *index);
                    // Count the producers twice: once as structs, and once encoded.
                    budget.use_up(2 * size_of_val(&partition.active_producers[..]));
                    partition
                }
            });
        }
        out.name = topic_name(name);
        response.topics.push(out);
    }
    response
}

fn failed(index: i32, error: KafkaError) -> PartitionResponse {
    PartitionResponse::default().with_partition_index(index).with_error_code(error.code())
}

fn describe(context: &RequestContext, topic: &str, index: i32) -> PartitionResponse {
    if context.node().metadata.image().topic(topic).is_none() {
        let out = failed(index, KafkaError::UnknownTopicOrPartition);
        return out.with_error_message(Some(text("This server does not host this topic-partition.")));
    }
    let replica = match context.node().find_replica(topic, index) {
        Ok(replica) => replica,
        Err(error) => return failed(index, error),
    };
    let mut out = failed(index, KafkaError::None);
    out.active_producers = replica.with_partition(|partition, _| {
        let producers = partition.log().producers().map(|state| {
            ProducerState::default()
                .with_producer_id(ProducerId(state.producer_id))
                .with_producer_epoch(i32::from(state.producer_epoch))
                .with_last_sequence(state.last_seq())
                .with_last_timestamp(state.last_timestamp)
                .with_coordinator_epoch(state.coordinator_epoch)
                .with_current_txn_start_offset(state.current_txn_first_offset.unwrap_or(-1))
        });
        producers.collect()
    });
    // `kafka-transactions` prints them in this order.
    ottla_java::hash_order(&mut out.active_producers, |producer| ottla_java::long_hash(producer.producer_id.0));
    out
}
