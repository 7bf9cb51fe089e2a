//! ListPartitionReassignments (key 46), version 0.
//!
//! Behaviour
//! - Partitions whose registration has adding or removing replicas; with a list of topics, those among them.

use super::{Forwarding, RequestContext, broker_ids, topic_name, typed_api};
use ottla_metadata::image::TopicImage;
use ottla_protocol::messages::list_partition_reassignments_response::{
    OngoingPartitionReassignment, OngoingTopicReassignment,
};
use ottla_protocol::messages::{ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse};

typed_api!("ListPartitionReassignments", 0..=0, ListPartitionReassignmentsRequest, handle, Forwarding::HandledByBroker; Describe Cluster else list_partition_reassignments);

async fn handle(
    context: RequestContext,
    request: ListPartitionReassignmentsRequest,
) -> ListPartitionReassignmentsResponse {
    let image = context.node().metadata.image();
    let mut response = ListPartitionReassignmentsResponse::default().with_error_message(None);
    match request.topics {
        None => response.topics.extend(image.topics().filter_map(|t| ongoing(t, |_| true))),
        Some(topics) => {
            for topic in topics {
                if let Some(t) = image.topic(&topic.name) {
                    response.topics.extend(ongoing(t, |p| topic.partition_indexes.contains(&p)));
                }
            }
        }
    }
    response
}

fn ongoing(topic: &TopicImage, wanted: impl Fn(i32) -> bool) -> Option<OngoingTopicReassignment> {
    let partitions: Vec<OngoingPartitionReassignment> = topic
        .partitions
        .iter()
        .filter(|(index, p)| wanted(**index) && !(p.adding_replicas.is_empty() && p.removing_replicas.is_empty()))
        .map(|(index, p)| {
            OngoingPartitionReassignment::default()
                .with_partition_index(*index)
                .with_replicas(broker_ids(&p.replicas))
                .with_adding_replicas(broker_ids(&p.adding_replicas))
                .with_removing_replicas(broker_ids(&p.removing_replicas))
        })
        .collect();
    if partitions.is_empty() {
        return None;
    }
    Some(OngoingTopicReassignment::default().with_name(topic_name(&*topic.name)).with_partitions(partitions))
}
