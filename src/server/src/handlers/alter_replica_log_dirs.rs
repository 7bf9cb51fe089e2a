//! AlterReplicaLogDirs (key 34), versions 1–2 (KIP-113): moves replicas of this node between its log directories.
//!
//! Behaviour
//! - The response says that a move has begun, not that it is over: DescribeLogDirs shows the future replica until then.
//! - Naming the replica's current directory cancels its move. Naming a different target restarts the move.
//! - A partition without a local replica gets REPLICA_NOT_AVAILABLE or UNKNOWN_TOPIC_OR_PARTITION. If a replica is
//!   created later, it goes into the requested directory.
//! - The errors are LOG_DIR_NOT_FOUND for a path that is not the absolute form of an entry of `log.dirs`,
//!   KAFKA_STORAGE_ERROR while any directory is offline, INVALID_REPLICA_ASSIGNMENT for a cordoned directory, and
//!   INVALID_TOPIC_EXCEPTION for a name that is too long for the `-future` suffix.
//! - If a partition is named twice, its last entry counts.

use super::{RequestContext, topic_name, typed_api};
use ottla_metadata::audit::{PartitionOf, Quoted};
use ottla_protocol::messages::alter_replica_log_dirs_response::{
    AlterReplicaLogDirPartitionResult, AlterReplicaLogDirTopicResult,
};
use ottla_protocol::messages::{AlterReplicaLogDirsRequest, AlterReplicaLogDirsResponse};
use std::collections::BTreeMap;

typed_api!("AlterReplicaLogDirs", 1..=2, AlterReplicaLogDirsRequest, handle; Alter Cluster else alter_replica_log_dirs);

async fn handle(context: RequestContext, request: AlterReplicaLogDirsRequest) -> AlterReplicaLogDirsResponse {
    // Use the blocking pool, because this opens logs and waits for partition locks.
    let altered = tokio::task::spawn_blocking(move || alter(&context, &request)).await;
    altered.unwrap_or_default()
}

fn alter(context: &RequestContext, request: &AlterReplicaLogDirsRequest) -> AlterReplicaLogDirsResponse {
    // A name can have 32 kB, too much to compare for each of its partitions.
    let mut wanted: BTreeMap<&str, BTreeMap<i32, &str>> = BTreeMap::new();
    for dir in &request.dirs {
        for topic in dir.topics.iter().filter(|topic| !topic.partitions.is_empty()) {
            let paths = topic.partitions.iter().map(|index| (*index, dir.path.as_str()));
            wanted.entry(topic.name.as_str()).or_default().extend(paths);
        }
    }
    let node = context.node();
    let image = node.metadata.image();
    let mut response = AlterReplicaLogDirsResponse::default();
    let mut moved = Vec::new();
    for (topic, paths) in wanted {
        let mut out = AlterReplicaLogDirTopicResult::default().with_topic_name(topic_name(topic));
        for (index, path) in paths {
            let mut partition = AlterReplicaLogDirPartitionResult::default().with_partition_index(index);
            match node.replicas.alter_log_dir(topic, index, path, &image) {
                Ok(old) => moved.extend(old.map(|old| (PartitionOf(topic, index), old, path))),
                Err(error) => partition.error_code = error.code(),
            }
            out.partitions.push(partition);
        }
        response.results.push(out);
    }
    context.audit(|entry| {
        for (partition, old, new) in moved {
            let old = old.to_string_lossy();
            let (id, old, new) = (node.id, Quoted(&old), Quoted(new));
            entry.add(format_args!("changed the log directory of {partition} on broker {id} from {old} to {new}"));
        }
    });
    // Sort the topics by their first appearance in the request.
    let mut first: BTreeMap<&str, usize> = BTreeMap::new();
    for (at, topic) in request.dirs.iter().flat_map(|dir| &dir.topics).enumerate() {
        first.entry(topic.name.as_str()).or_insert(at);
    }
    response.results.sort_by_key(|result| first.get(result.topic_name.as_str()).copied());
    response
}
