//! ListPartitionReassignments (key 46), version 0.
//!
//! Behaviour
//! - Partitions whose registration has adding or removing replicas; with a list of topics, those among them.

use super::{Forwarding, RequestContext, broker_ids, topic_name, typed_api};
use ottla_metadata::PartitionRegistration;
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
        None => {
            let all = Vec::from_iter(image.reassigning_partitions());
            for of_topic in all.chunk_by(|a, b| a.0.id == b.0.id) {
                response.topics.extend(ongoing(of_topic[0].0, of_topic.iter().map(|(_, index, p)| (*index, *p))));
            }
        }
        Some(topics) => {
            for topic in topics {
                if let Some(t) = image.topic(&topic.name) {
                    let partitions = t.partitions.iter().map(|(index, p)| (*index, &**p));
                    let asked =
                        partitions.filter(|(index, p)| p.is_reassigning() && topic.partition_indexes.contains(index));
                    response.topics.extend(ongoing(t, asked));
                }
            }
        }
    }
    response
}

fn ongoing<'a>(
    topic: &TopicImage,
    partitions: impl Iterator<Item = (i32, &'a PartitionRegistration)>,
) -> Option<OngoingTopicReassignment> {
    let partitions: Vec<OngoingPartitionReassignment> = partitions
        .map(|(index, p)| {
            OngoingPartitionReassignment::default()
                .with_partition_index(index)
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
