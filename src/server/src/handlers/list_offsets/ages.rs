//! Responds to Ottla's own form of ListOffsets, [`unread_age`].
//!
//! The lookups of a log directory are one job, which waits for a turn as a search by timestamp does. A log that cannot
//! be read has no age. Fetches report such errors.

use crate::node::Node;
use crate::replica::Replica;
use crate::request::context::RequestContext;
use ottla_metadata::acl::{Operation, Resource};
use ottla_protocol::messages::list_offsets_request::ListOffsetsRequest;
use ottla_protocol::messages::list_offsets_response::{
    ListOffsetsPartitionResponse, ListOffsetsResponse, ListOffsetsTopicResponse,
};
use ottla_protocol::unread_age;
use ottla_storage::log::AgeLookup;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The most batch headers that one request reads in a log directory.
const HEADERS_MAX: usize = 1_000_000;

struct Asked {
    replica: Arc<Replica>,
    offset: i64,
    /// The indexes of the topic and the partition in the response.
    place: (usize, usize),
}

pub(super) fn is_query(request: &ListOffsetsRequest) -> bool {
    let mut asked = request.topics.iter().flat_map(|topic| &topic.partitions).peekable();
    asked.peek().is_some() && asked.all(|it| unread_age::offset_of(it).is_some())
}

pub(super) async fn handle(context: &RequestContext, request: &ListOffsetsRequest) -> ListOffsetsResponse {
    let node = context.node();
    let mut response = ListOffsetsResponse::default();
    let mut by_directory = BTreeMap::<_, Vec<Asked>>::new();
    for topic in &request.topics {
        let allowed = context.authorize(Operation::Describe, Resource::Topic(&topic.name));
        let mut partitions = Vec::with_capacity(topic.partitions.len());
        for asked in &topic.partitions {
            let (partition_index, offset) = (asked.partition_index, unread_age::offset_of(asked).unwrap_or_default());
            let led = allowed.and_then(|()| {
                let replica = node.find_replica(&topic.name, partition_index)?;
                replica.view().check_leader(asked.current_leader_epoch, true).map(|()| replica)
            });
            let place = (response.topics.len(), partitions.len());
            partitions.push(match led {
                Ok(replica) => {
                    by_directory.entry(replica.directory()).or_default().push(Asked { replica, offset, place });
                    unread_age::result(partition_index, offset, None)
                }
                Err(error) => ListOffsetsPartitionResponse::default()
                    .with_partition_index(partition_index)
                    .with_error_code(error.code()),
            });
        }
        response
            .topics
            .push(ListOffsetsTopicResponse::default().with_name(topic.name.clone()).with_partitions(partitions));
    }
    for all in by_directory.into_values() {
        let (first, of_job) = (Arc::clone(&all[0].replica), Arc::clone(node));
        let ages = node.replicas.in_turn(&first, move || look_up(&of_job, all)).await;
        for ((topic, partition), age_ms) in ages.unwrap_or_default() {
            let result = &mut response.topics[topic].partitions[partition];
            *result = unread_age::result(result.partition_index, result.offset, age_ms);
        }
    }
    response
}

fn look_up(node: &Node, all: Vec<Asked>) -> Vec<((usize, usize), Option<i64>)> {
    let wall_ms = node.clock.now().wall_ms;
    let mut headers_left = HEADERS_MAX;
    let ages = all.into_iter().map(|Asked { replica, offset, place }| {
        let view = replica.view();
        let uploaded_ms = |offset| {
            let part = node.remote.as_ref()?.with_tiered(&replica, &view.log, |tiered| tiered.part_at(offset))?;
            Some(part.segment.event_timestamp)
        };
        let is_compacted = replica.settings().compact;
        let lookup = AgeLookup { wall_ms, is_compacted, headers_left: &mut headers_left };
        // A new leader's high watermark may still be too low, which would make a lagging group look caught up.
        let is_available = view.leader_start_offset <= view.log.high_watermark;
        (place, is_available.then(|| view.log.unread_age_ms(offset, lookup, uploaded_ms).ok()).flatten().flatten())
    });
    ages.collect()
}
