//! DescribeLogDirs (key 35), versions 1–5 (KIP-113): the replicas in each log directory of this node, and their sizes.
//!
//! Behaviour
//! - One entry for each directory, in the order of the configuration; KAFKA_STORAGE_ERROR for one that is out of service.
//! - A moving replica is listed in both directories, and is marked as the future replica in the target directory.
//! - Null asks for all partitions; what is asked for and not here is left out.
//! - An offline replica is not listed, as in Kafka.
//! - Below version 4 no volume is queried, so a hung disk does not delay the response. The web UI relies on that.
//! Versions
//! - 3: top-level error. 4: size and free space of the volume. 5: whether it gets new partitions (KIP-1066).

use super::{RequestContext, order, text, typed_api};
use crate::replica::Replica;
use ottla_base::errors::KafkaError;
use ottla_protocol::messages::describe_log_dirs_response::{
    DescribeLogDirsPartition, DescribeLogDirsResult, DescribeLogDirsTopic,
};
use ottla_protocol::messages::{DescribeLogDirsRequest, DescribeLogDirsResponse};
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

typed_api!("DescribeLogDirs", 1..=5, DescribeLogDirsRequest, handle; Describe Cluster else describe_log_dirs);

async fn handle(context: RequestContext, request: DescribeLogDirsRequest) -> DescribeLogDirsResponse {
    // Querying a volume's free space may block.
    let described = tokio::task::spawn_blocking(move || describe(&context, &request)).await;
    described
        .unwrap_or_else(|_| DescribeLogDirsResponse::default().with_error_code(KafkaError::UnknownServerError.code()))
}

fn describe(context: &RequestContext, request: &DescribeLogDirsRequest) -> DescribeLogDirsResponse {
    let replicas = &context.node().replicas;
    // A name can have 32 kB, too much to compare for each of its partitions.
    let mut asked = BTreeMap::<&str, BTreeSet<i32>>::new();
    for topic in request.topics.iter().flatten() {
        asked.entry(topic.topic.as_str()).or_default().extend(&topic.partitions);
    }
    let is_asked =
        |topic: &str, index| request.topics.is_none() || asked.get(topic).is_some_and(|it| it.contains(&index));
    let dirs = replicas.directories();
    let mut topics: Vec<BTreeMap<Arc<str>, Vec<DescribeLogDirsPartition>>> = vec![BTreeMap::new(); dirs.all().len()];
    for replica in replicas.all() {
        if is_asked(&replica.topic, replica.index)
            && let Some(topics) = topics.get_mut(dirs.index_of(replica.directory()))
        {
            topics.entry(Arc::clone(&replica.topic)).or_default().push(partition(&replica));
        }
    }
    for future in replicas.future_replicas() {
        if is_asked(&future.topic, future.index)
            && let Some(topics) = topics.get_mut(future.directory)
        {
            topics.entry(future.topic).or_default().push(
                DescribeLogDirsPartition::default()
                    .with_partition_index(future.index)
                    .with_partition_size(i64::try_from(future.size).unwrap_or(i64::MAX))
                    .with_offset_lag(future.offset_lag)
                    .with_is_future_key(true),
            );
        }
    }
    let reports_cordoned = context
        .node()
        .metadata
        .image()
        .metadata_version()
        .is_some_and(|version| version.is_cordoned_log_dirs_supported());
    let results = topics.into_iter().enumerate().map(|(index, topics)| {
        let path = dirs.path(index);
        // Report the absolute path, which is what AlterReplicaLogDirs expects.
        let name = std::path::absolute(path).unwrap_or_else(|_| path.to_owned());
        let mut out = DescribeLogDirsResult::default().with_log_dir(text(name.to_string_lossy()));
        let space = match (dirs.is_offline(index), context.version()) {
            (true, _) => None,
            (false, ..4) => Some((out.total_bytes, out.usable_bytes)),
            (false, _) => disk_space(path),
        };
        let Some((total, usable)) = space else {
            out.error_code = KafkaError::KafkaStorageError.code();
            return out;
        };
        out.total_bytes = total;
        out.usable_bytes = usable;
        out.is_cordoned = reports_cordoned && dirs.is_cordoned(index);
        let topics = topics.into_iter().map(|(name, mut partitions)| {
            partitions.sort_by_key(|p| p.partition_index);
            DescribeLogDirsTopic::default().with_name(text(&*name).into()).with_partitions(partitions)
        });
        out.topics = topics.collect();
        order::scatter(&mut out.topics, |topic| &topic.name);
        out
    });
    DescribeLogDirsResponse::default().with_results(results.collect())
}

fn partition(replica: &Replica) -> DescribeLogDirsPartition {
    let log = &replica.view().log;
    DescribeLogDirsPartition::default()
        .with_partition_index(replica.index)
        .with_partition_size(i64::try_from(log.size()).unwrap_or(i64::MAX))
        .with_offset_lag((log.high_watermark - log.log_end_offset).max(0))
}

/// Returns the total and the usable bytes of the volume, or `None` if the query fails.
fn disk_space(path: &Path) -> Option<(i64, i64)> {
    let space = ottla_os::file::space(path).ok()?;
    let signed = |bytes: u64| i64::try_from(bytes).unwrap_or(i64::MAX);
    Some((signed(space.total_bytes), signed(space.usable_bytes)))
}
