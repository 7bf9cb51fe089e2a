//! The high watermarks of partitions, wherever their leaders are (`NetworkPartitionMetadataClient`).

use super::GroupCoordinators;
use crate::errors::error_of;
use ottla_base::errors::KafkaError;
use ottla_client::text;
use ottla_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic};
use std::collections::BTreeMap;
use std::sync::Arc;

const LATEST: i64 = -1;
const CONSUMER: i32 = -1;

impl GroupCoordinators {
    /// Returns the end offsets of distinct partitions of a topic. Each leader is asked once, this node like any other.
    pub(crate) async fn end_offsets(&self, topic: &str, partitions: &[i32]) -> BTreeMap<i32, Result<i64, KafkaError>> {
        let image = self.host.metadata.image_full();
        let mut found = BTreeMap::new();
        let mut by_leader = BTreeMap::<i32, Vec<i32>>::new();
        for &partition in partitions {
            found.insert(partition, Err(KafkaError::LeaderNotAvailable));
            if let Some(state) = image.topic(topic).and_then(|it| it.partition(partition)).filter(|it| it.leader >= 0) {
                by_leader.entry(state.leader).or_default().push(partition);
            }
        }
        let topic = Arc::<str>::from(topic);
        for (leader, partitions) in by_leader {
            match self.end_offsets_at(leader, &[(Arc::clone(&topic), partitions.clone())]).await {
                Err(error) => partitions.into_iter().for_each(|partition| _ = found.insert(partition, Err(error))),
                Ok(responses) => found.extend(responses.into_iter().map(|(_, partition, end)| (partition, end))),
            }
        }
        found
    }

    /// Returns the end offsets of partitions that `leader` leads, using a single ListOffsets request.
    pub async fn end_offsets_at(
        &self,
        leader: i32,
        topics: &[(Arc<str>, Vec<i32>)],
    ) -> Result<Vec<(Arc<str>, i32, Result<i64, KafkaError>)>, KafkaError> {
        let latest = |&partition_index| {
            ListOffsetsPartition::default().with_partition_index(partition_index).with_timestamp(LATEST)
        };
        let topics = topics.iter().map(|(name, partitions)| {
            ListOffsetsTopic::default()
                .with_name(text(name).into())
                .with_partitions(partitions.iter().map(latest).collect())
        });
        let request = ListOffsetsRequest::default().with_replica_id(CONSUMER.into()).with_topics(topics.collect());
        let mut ends = Vec::new();
        for topic in self.kind.brokers.ask(leader, &request, 1..=11).await?.topics {
            let name = Arc::<str>::from(topic.name.as_str());
            ends.extend(topic.partitions.iter().map(|response| {
                let error = error_of(response.error_code);
                (
                    Arc::clone(&name),
                    response.partition_index,
                    if error.is_none() { Ok(response.offset) } else { Err(error) },
                )
            }));
        }
        Ok(ends)
    }
}
