//! Brokers' requests to a share coordinator (KIP-932): InitializeShareGroupState (key 83), ReadShareGroupState (84),
//! WriteShareGroupState (85), DeleteShareGroupState (86), ReadShareGroupStateSummary (87).
//!
//! Behaviour
//! - Each partition goes to its own shard, and its result is returned once the ISR has every record that it depends on.
//! - A request without a group, or with a topic without partitions, has an empty response. Initialize only skips such a
//!   topic.
//! - A partition that is named twice is carried out twice, and answered once.
//! Versions
//! - 1 (85 and 87): how many records above the start offset are done, for the lag (KIP-1226).

use super::{RequestContext, text, typed_api, with_default_message};
use ottla_base::errors::{ApiError, KafkaError};
use ottla_base::ids::Uuid;
use ottla_coordinator::share_state::{
    Operation, OperationOutcome, SharePartitionKey, ShareStateResponse, StateBatch, StateUpdate,
};
use ottla_coordinator::state_batches;
use ottla_metadata::acl::{self, Resource};
use ottla_protocol::messages::*;
use std::collections::BTreeMap;
use std::sync::Arc;

typed_api!(INITIALIZE: "InitializeShareGroupState", 0..=0, InitializeShareGroupStateRequest, initialize; ClusterAction Cluster);
typed_api!(READ: "ReadShareGroupState", 0..=0, ReadShareGroupStateRequest, read; ClusterAction Cluster);
typed_api!(#[frequent] WRITE: "WriteShareGroupState", 0..=1, WriteShareGroupStateRequest, write; ClusterAction Cluster);
typed_api!(DELETE: "DeleteShareGroupState", 0..=0, DeleteShareGroupStateRequest, delete; ClusterAction Cluster);
typed_api!(SUMMARY: "ReadShareGroupStateSummary", 0..=1, ReadShareGroupStateSummaryRequest, summary; ClusterAction Cluster);

/// The maximum number of partitions in flight. A request names each in a few bytes, and its result may take a megabyte.
const AT_ONCE: usize = 64;

/// A value for each partition, grouped by topic id.
type ByTopic<T> = Vec<(Uuid, Vec<(i32, T)>)>;

/// Defines a handler. The five APIs differ only in their names, and in the fields of a partition.
macro_rules! handler {
    (
        $name:ident: $request:ty => $api:ident::{$response:ident, $topic:ident}, $what:literal,
        |$asked:ident| $operation:expr $(, |$out:ident, $answer:pat_param| $fill:block)?
    ) => {
        #[allow(clippy::field_reassign_with_default, reason = "most of these types cannot be written out")]
        async fn $name(context: RequestContext, request: $request) -> $api::$response {
            let asked = request.topics.into_iter().map(|topic| {
                (topic.topic_id, topic.partitions.into_iter().map(|$asked| ($asked.partition, $operation)).collect())
            });
            let mut response = $api::$response::default();
            for (topic_id, responses) in carry_out(&context, &request.group_id, asked.collect(), $what).await {
                let mut topic = $api::$topic::default();
                topic.topic_id = topic_id;
                for (index, reply) in responses {
                    let mut partition = $api::PartitionResult::default();
                    partition.partition = index;
                    partition.error_message = None;
                    match reply {
                        $(Ok($answer) => {
                            let $out = &mut partition;
                            $fill
                        })?
                        Ok(_) => {}
                        Err(ApiError { error, message }) => {
                            partition.error_code = error.code();
                            partition.error_message = message.map(text);
                        }
                    }
                    topic.partitions.push(partition);
                }
                response.results.push(topic);
            }
            response
        }
    };
}

handler! {
    initialize: InitializeShareGroupStateRequest
        => initialize_share_group_state_response::{InitializeShareGroupStateResponse, InitializeStateResult},
    "initialize share group state",
    |asked| Operation::Initialize { state_epoch: asked.state_epoch, start_offset: asked.start_offset }
}

handler! {
    read: ReadShareGroupStateRequest => read_share_group_state_response::{ReadShareGroupStateResponse, ReadStateResult},
    "read share group state",
    |asked| Operation::Read { leader_epoch: asked.leader_epoch },
    |out, OperationOutcome::State(state)| {
        out.state_epoch = state.state_epoch;
        out.start_offset = state.start_offset;
        out.state_batches = state_batches!(state.batches => read_share_group_state_response::StateBatch);
    }
}

handler! {
    write: WriteShareGroupStateRequest => write_share_group_state_response::{WriteShareGroupStateResponse, WriteStateResult},
    "write share group state",
    |asked| Operation::Write(StateUpdate {
        state_epoch: asked.state_epoch,
        leader_epoch: asked.leader_epoch,
        start_offset: asked.start_offset,
        delivery_complete_count: asked.delivery_complete_count,
        batches: state_batches!(asked.state_batches => StateBatch),
    })
}

handler! {
    delete: DeleteShareGroupStateRequest => delete_share_group_state_response::{DeleteShareGroupStateResponse, DeleteStateResult},
    "delete share group state",
    |asked| Operation::Delete
}

handler! {
    summary: ReadShareGroupStateSummaryRequest
        => read_share_group_state_summary_response::{ReadShareGroupStateSummaryResponse, ReadStateSummaryResult},
    "read share group state summary",
    |asked| Operation::Summary,
    |out, OperationOutcome::Summary(summary)| {
        out.state_epoch = summary.state_epoch;
        out.leader_epoch = summary.leader_epoch;
        out.start_offset = summary.start_offset;
        out.delivery_complete_count = summary.delivery_complete_count;
    }
}

async fn carry_out(
    context: &RequestContext,
    group_id: &str,
    asked: ByTopic<Operation>,
    what: &str,
) -> ByTopic<ShareStateResponse> {
    if let Err(error) = context.authorize(acl::Operation::ClusterAction, Resource::Cluster) {
        let rejected = |(index, _)| (index, Err(with_default_message(error)));
        return asked
            .into_iter()
            .map(|(id, partitions)| (id, partitions.into_iter().map(rejected).collect()))
            .collect();
    }
    let may_be_empty = context.header.api_key == INITIALIZE.key;
    if group_id.is_empty() || !may_be_empty && asked.iter().any(|(_, partitions)| partitions.is_empty()) {
        return Vec::new();
    }
    let group_id: Arc<str> = group_id.into();
    let mut each =
        asked.into_iter().flat_map(|(id, partitions)| partitions.into_iter().map(move |one| (id, one))).peekable();
    let mut responses = BTreeMap::<Uuid, BTreeMap<_, _>>::new();
    let mut waiting = Vec::new();
    while let Some((topic_id, (partition, operation))) = each.next() {
        let key = SharePartitionKey { group_id: Arc::clone(&group_id), topic_id, partition };
        waiting.push((topic_id, partition, context.node().share_coordinators.begin(key, operation).await));
        if waiting.len() == AT_ONCE || each.peek().is_none() {
            for (topic_id, partition, submitted) in waiting.drain(..) {
                let response = submitted.response().await.unwrap_or_else(|error| Err(ApiError::bare(error)));
                responses
                    .entry(topic_id)
                    .or_default()
                    .insert(partition, response.map_err(|error| with_text(error, what)));
            }
            tokio::task::consume_budget().await;
        }
    }
    // Kafka's order is that of its hash maps.
    let mut responses: ByTopic<_> = responses.into_iter().map(|(id, of)| (id, of.into_iter().collect())).collect();
    responses.iter_mut().for_each(|(_, partitions)| ottla_java::hash_order(partitions, |(index, _)| *index));
    ottla_java::hash_order(&mut responses, |(id, _)| ottla_java::uuid_hash(*id));
    responses
}

fn with_text(failure: ApiError, what: &str) -> ApiError {
    match failure.error {
        _ if failure.message.is_some() => failure,
        error
        @ (KafkaError::FencedLeaderEpoch | KafkaError::FencedStateEpoch | KafkaError::UnknownTopicOrPartition) => {
            with_default_message(error)
        }
        error => ApiError::new(
            error,
            format!("Unable to {what}: {}", with_default_message(error).message.unwrap_or_default()),
        ),
    }
}
