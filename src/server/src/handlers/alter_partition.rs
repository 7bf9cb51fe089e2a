//! AlterPartition (key 56), versions 2–3: a leader in another process proposes an in-sync replica set (KIP-497).
//!
//! Versions
//! - 3: with the epochs of the brokers in it (KIP-903).

use super::{RequestContext, broker_ids, decide_for_broker, failure_of, typed_api};
use ottla_metadata::requests::{AlterPartition, AlterPartitionData, Request, Response};
use ottla_protocol::messages::alter_partition_response::{PartitionData, TopicData};
use ottla_protocol::messages::{AlterPartitionRequest, AlterPartitionResponse, BrokerId};

typed_api!("AlterPartition", 2..=3, AlterPartitionRequest, handle; ClusterAction Cluster else alter_partition);

const TIMEOUT_MS: i32 = 10_000;

async fn handle(context: RequestContext, request: AlterPartitionRequest) -> AlterPartitionResponse {
    if request.topics.is_empty() {
        // As in Kafka, an empty request succeeds regardless of its broker id and epoch.
        return AlterPartitionResponse::default();
    }
    let with_epochs = context.version() >= 3;
    let mut asked =
        AlterPartition { broker_id: request.broker_id.0, broker_epoch: request.broker_epoch, partitions: Vec::new() };
    for topic in &request.topics {
        asked.partitions.extend(topic.partitions.iter().map(|p| AlterPartitionData {
            topic_id: topic.topic_id,
            partition: p.partition_index,
            leader_epoch: p.leader_epoch,
            new_isr: if with_epochs {
                p.new_isr_with_epochs.iter().map(|b| (b.broker_id.0, b.broker_epoch)).collect()
            } else {
                p.new_isr.iter().map(|id| (id.0, -1)).collect()
            },
            leader_recovery_state: p.leader_recovery_state,
            partition_epoch: p.partition_epoch,
        }));
    }
    let mut response = AlterPartitionResponse::default();
    let results = match decide_for_broker(&context, Request::AlterPartition(asked), TIMEOUT_MS).await {
        Ok(Response::AlterPartition(results)) => results,
        other => return response.with_error_code(failure_of(other).error.code()),
    };
    for result in results {
        let mut partition = PartitionData::default().with_partition_index(result.partition);
        match result.result {
            Ok(agreed) => {
                partition.leader_id = BrokerId(agreed.leader_id);
                partition.leader_epoch = agreed.leader_epoch;
                partition.isr = broker_ids(&agreed.isr);
                partition.leader_recovery_state = agreed.leader_recovery_state;
                partition.partition_epoch = agreed.partition_epoch;
            }
            Err(error) => partition.error_code = error.code(),
        }
        match response.topics.last_mut() {
            Some(topic) if topic.topic_id == result.topic_id => topic.partitions.push(partition),
            _ => {
                let topic = TopicData::default().with_topic_id(result.topic_id).with_partitions(vec![partition]);
                response.topics.push(topic);
            }
        }
    }
    response
}
