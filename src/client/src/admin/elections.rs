//! Triggers partition leader elections (KIP-460).

use crate::settings::millis;
use crate::{Client, Error, Result, To, TopicPartition, by_topic};
use ottla_protocol::messages::ElectLeadersRequest;
use ottla_protocol::messages::elect_leaders_request::TopicPartitions;
use std::collections::BTreeSet;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ElectionType {
    Preferred = 0,
    Unclean = 1,
}

impl Client {
    /// Elects leaders for `partitions`, or with `None` for all partitions that need an election.
    pub async fn elect_leaders(
        &self,
        election_type: ElectionType,
        partitions: Option<&BTreeSet<TopicPartition>>,
    ) -> Result<Vec<(TopicPartition, Result<()>)>> {
        let topics = |partitions: &BTreeSet<TopicPartition>| {
            by_topic(partitions.iter().map(|it| (it, it.partition)))
                .map(|(name, numbers)| TopicPartitions::default().with_topic(name.into()).with_partitions(numbers))
                .collect()
        };
        let request = |_| {
            ElectLeadersRequest::default()
                .with_election_type(election_type as i8)
                .with_topic_partitions(partitions.map(topics))
                .with_timeout_ms(millis(self.limit(self.deadline())))
        };
        let oldest = i16::from(election_type == ElectionType::Unclean);
        let call = self.call("electLeaders", To::Controller).versions(oldest..=i16::MAX);
        let response = call.send_with(&request, &|response| response.error_code).await?;
        Error::check(response.error_code, None)?;
        let mut results = Vec::new();
        for topic in &response.replica_election_results {
            for it in &topic.partition_result {
                let result = Error::check(it.error_code, it.error_message.as_deref());
                results.push((TopicPartition::new(&topic.topic, it.partition_id), result));
            }
        }
        Ok(results)
    }
}
