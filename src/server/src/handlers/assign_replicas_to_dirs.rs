//! AssignReplicasToDirs (key 73), version 0: a broker of another process reports in which directories its replicas are
//! (KIP-858).

use super::{RequestContext, decide_for_broker, failure_of, typed_api};
use ottla_metadata::requests::{AssignReplicasToDirs, Request, Response};
use ottla_protocol::messages::assign_replicas_to_dirs_response::{DirectoryData, PartitionData, TopicData};
use ottla_protocol::messages::{AssignReplicasToDirsRequest, AssignReplicasToDirsResponse};

typed_api!("AssignReplicasToDirs", 0..=0, AssignReplicasToDirsRequest, handle; ClusterAction Cluster else assign_replicas_to_dirs);

const TIMEOUT_MS: i32 = 10_000;

async fn handle(context: RequestContext, request: AssignReplicasToDirsRequest) -> AssignReplicasToDirsResponse {
    let topics = |topics: &[ottla_protocol::messages::assign_replicas_to_dirs_request::TopicData]| {
        topics.iter().map(|t| (t.topic_id, t.partitions.iter().map(|p| p.partition_index).collect())).collect()
    };
    let asked = Request::AssignReplicasToDirs(AssignReplicasToDirs {
        broker_id: request.broker_id.0,
        broker_epoch: request.broker_epoch,
        directories: request.directories.iter().map(|d| (d.id, topics(&d.topics))).collect(),
        made_anew: context.own.as_ref().and_then(|own| own.asked.made_anew.clone()),
    });
    let mut response = AssignReplicasToDirsResponse::default();
    match decide_for_broker(&context, asked, TIMEOUT_MS).await {
        Ok(Response::AssignReplicasToDirs(directories)) => {
            for (id, topics) in directories {
                let mut directory = DirectoryData::default().with_id(id);
                for (topic_id, partitions) in topics {
                    let mut topic = TopicData::default().with_topic_id(topic_id);
                    for (index, error) in partitions {
                        let mut partition = PartitionData::default();
                        partition.partition_index = index;
                        partition.error_code = error.code();
                        topic.partitions.push(partition);
                    }
                    directory.topics.push(topic);
                }
                response.directories.push(directory);
            }
        }
        other => response.error_code = failure_of(other).error.code(),
    }
    response
}
