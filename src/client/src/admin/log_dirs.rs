//! The log directories of a broker, and moves of replicas between them (KIP-113).

use crate::{Client, Error, Result, To, TopicPartition, by_topic, text};
use ottla_protocol::messages::alter_replica_log_dirs_request::{AlterReplicaLogDir, AlterReplicaLogDirTopic};
use ottla_protocol::messages::describe_log_dirs_request::DescribableLogDirTopic;
use ottla_protocol::messages::describe_log_dirs_response::DescribeLogDirsResult;
use ottla_protocol::messages::{AlterReplicaLogDirsRequest, DescribeLogDirsRequest};
use std::time::Duration;

#[derive(Clone, Debug)]
pub struct LogDir {
    pub path: String,
    pub error: Option<Error>,
    pub replicas: Vec<ReplicaInfo>,
}

#[derive(Clone, Debug)]
pub struct ReplicaInfo {
    pub partition: TopicPartition,
    pub size: i64,
    pub offset_lag: i64,
    /// Whether this is the future replica of a move between log directories.
    pub is_future: bool,
}

/// A log directory and the disk space of its volume.
#[derive(Clone, Debug)]
pub struct Volume {
    pub dir: LogDir,
    /// The size of the volume. Brokers before Kafka 3.3 report neither this nor `usable_bytes`.
    pub total_bytes: Option<u64>,
    pub usable_bytes: Option<u64>,
    pub is_cordoned: bool,
}

impl Client {
    /// Describes a broker's log directories. `partitions` must be sorted, and `None` includes all replicas.
    pub async fn describe_log_dirs(&self, broker: i32, partitions: Option<&[TopicPartition]>) -> Result<Vec<LogDir>> {
        let response = self.broker_call("describeLogDirs", To::Node(broker))?.send(&request_for(partitions)).await?;
        Error::check(response.error_code, None)?;
        Ok(response.results.iter().map(log_dir).collect())
    }

    /// Like [`Client::describe_log_dirs`], but also returns the disk space. It makes only one attempt of at most
    /// `timeout`, so that a dead broker does not block the caller.
    pub async fn describe_volumes(
        &self,
        broker: i32,
        partitions: Option<&[TopicPartition]>,
        timeout: Duration,
    ) -> Result<Vec<Volume>> {
        let call = self.broker_call("describeLogDirs", To::Node(broker))?.once().timeout(timeout);
        let response = call.send(&request_for(partitions)).await?;
        Error::check(response.error_code, None)?;
        let volume = |dir: &DescribeLogDirsResult| Volume {
            dir: log_dir(dir),
            total_bytes: dir.total_bytes.try_into().ok(),
            usable_bytes: dir.usable_bytes.try_into().ok(),
            is_cordoned: dir.is_cordoned,
        };
        Ok(response.results.iter().map(volume).collect())
    }

    /// Starts moving a replica to the log directory at `path`.
    pub async fn alter_replica_log_dir(&self, broker: i32, partition: &TopicPartition, path: &str) -> Result<()> {
        let topic = AlterReplicaLogDirTopic::default()
            .with_name(text(&partition.topic).into())
            .with_partitions(vec![partition.partition]);
        let dir = AlterReplicaLogDir::default().with_path(text(path)).with_topics(vec![topic]);
        let request = AlterReplicaLogDirsRequest::default().with_dirs(vec![dir]);
        let response = self.call("alterReplicaLogDirs", To::Node(broker)).send(&request).await?;
        match response.results.first().and_then(|topic| topic.partitions.first()) {
            Some(result) => Error::check(result.error_code, None),
            None => Err(super::missing_result()),
        }
    }
}

fn request_for(partitions: Option<&[TopicPartition]>) -> DescribeLogDirsRequest {
    let topics = partitions.map(|partitions| {
        let topics = by_topic(partitions.iter().map(|it| (it, it.partition)));
        topics
            .map(|(topic, partitions)| {
                DescribableLogDirTopic::default().with_topic(topic.into()).with_partitions(partitions)
            })
            .collect()
    });
    DescribeLogDirsRequest::default().with_topics(topics)
}

fn log_dir(dir: &DescribeLogDirsResult) -> LogDir {
    let mut replicas = Vec::new();
    for topic in &dir.topics {
        replicas.extend(topic.partitions.iter().map(|it| ReplicaInfo {
            partition: TopicPartition::new(&topic.name, it.partition_index),
            size: it.partition_size,
            offset_lag: it.offset_lag,
            is_future: it.is_future_key,
        }));
    }
    LogDir { path: dir.log_dir.to_string(), error: Error::check(dir.error_code, None).err(), replicas }
}
