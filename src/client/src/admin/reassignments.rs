//! Lists and alters partition reassignments (KIP-455).

use crate::settings::millis;
use crate::{Client, Error, Result, To, TopicPartition, by_topic};
use ottla_protocol::messages::alter_partition_reassignments_request::{ReassignablePartition, ReassignableTopic};
use ottla_protocol::messages::{AlterPartitionReassignmentsRequest, BrokerId, ListPartitionReassignmentsRequest};
use std::collections::BTreeMap;

#[derive(Clone, Debug)]
pub struct Reassignment {
    /// All replicas, including those being added or removed.
    pub replicas: Vec<i32>,
    pub adding: Vec<i32>,
    pub removing: Vec<i32>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReplicationFactor {
    MayChange,
    Stays,
}

impl Client {
    /// Lists all reassignments in progress.
    pub async fn list_reassignments(&self) -> Result<BTreeMap<TopicPartition, Reassignment>> {
        self.list_reassignments_at(To::Controller).await
    }

    /// Asks the node `to` for the reassignments in progress. Kafka's KRaft brokers forward this request to the
    /// controller. Ottla's brokers respond from their own metadata.
    pub async fn list_reassignments_at(&self, to: To<'_>) -> Result<BTreeMap<TopicPartition, Reassignment>> {
        let timeout_ms = millis(self.limit(self.deadline()));
        let request = |_| ListPartitionReassignmentsRequest::default().with_topics(None).with_timeout_ms(timeout_ms);
        let call = self.call("listPartitionReassignments", to);
        let response = call.send_with(&request, &|response| response.error_code).await?;
        Error::check(response.error_code, response.error_message.as_deref())?;
        let mut found = BTreeMap::new();
        for topic in &response.topics {
            for it in &topic.partitions {
                let [replicas, adding, removing] = [&it.replicas, &it.adding_replicas, &it.removing_replicas]
                    .map(|ids| ids.iter().map(|id| id.0).collect());
                found.insert(
                    TopicPartition::new(&topic.name, it.partition_index),
                    Reassignment { replicas, adding, removing },
                );
            }
        }
        Ok(found)
    }

    /// Starts reassignments, or cancels those whose target is `None`. Returns the errors. `targets` must be sorted.
    pub async fn alter_reassignments(
        &self,
        targets: &[(&TopicPartition, Option<&[i32]>)],
        factor: ReplicationFactor,
    ) -> Result<BTreeMap<TopicPartition, Error>> {
        let request = |_| {
            let partitions = targets.iter().map(|&(it, replicas)| {
                let replicas = replicas.map(|ids| ids.iter().copied().map(BrokerId).collect());
                (it, ReassignablePartition::default().with_partition_index(it.partition).with_replicas(replicas))
            });
            let topics = by_topic(partitions).map(|(name, partitions)| {
                ReassignableTopic::default().with_name(name.into()).with_partitions(partitions)
            });
            AlterPartitionReassignmentsRequest::default()
                .with_timeout_ms(millis(self.limit(self.deadline())))
                .with_allow_replication_factor_change(factor == ReplicationFactor::MayChange)
                .with_topics(topics.collect())
        };
        let oldest = i16::from(factor == ReplicationFactor::Stays);
        let call = self.call("alterPartitionReassignments", To::Controller).versions(oldest..=i16::MAX);
        let response = call.send_with(&request, &|response| response.error_code).await?;
        Error::check(response.error_code, response.error_message.as_deref())?;
        let mut failures = BTreeMap::new();
        for topic in &response.responses {
            for it in &topic.partitions {
                if let Err(error) = Error::check(it.error_code, it.error_message.as_deref()) {
                    failures.insert(TopicPartition::new(&topic.name, it.partition_index), error);
                }
            }
        }
        Ok(failures)
    }
}
