//! Heartbeats of the KIP-848 consumer protocol. A request reports the owned partitions, and its response has the
//! assignment.
//!
//! Every heartbeat is a full request, so every response includes the assignment and a lost response is harmless.

use super::ConsumerConfig;
use crate::settings::millis;
use crate::{Client, Error, Member, Result, To, TopicPartition, by_topic, text};
use ottla_base::errors::codes;
use ottla_base::ids::Uuid;
use ottla_net::time;
use ottla_protocol::messages::consumer_group_heartbeat_request::TopicPartitions;
use ottla_protocol::messages::{ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse};
use std::sync::Arc;
use std::sync::atomic::{AtomicI32, Ordering};
use std::time::Duration;

const LEAVE_EPOCH: i32 = -1;
/// The epoch with which a static member leaves temporarily.
const STATIC_LEAVE_EPOCH: i32 = -2;

#[derive(Clone, Debug)]
pub(super) struct Heartbeats {
    client: Client,
    request: ConsumerGroupHeartbeatRequest,
    /// The member epoch. The coordinator may bump it even if the assignment is unchanged.
    epoch: Arc<AtomicI32>,
    interval: Duration,
    /// The names of the assigned topics, by topic id.
    names: Vec<(Uuid, String)>,
}

impl Heartbeats {
    pub(super) fn new(client: Client, config: &ConsumerConfig, group: &str, member: &Member) -> Heartbeats {
        let request = ConsumerGroupHeartbeatRequest::default()
            .with_group_id(text(group).into())
            .with_member_id(member.id.clone())
            .with_instance_id(member.instance_id.clone())
            .with_rebalance_timeout_ms(millis(config.rebalance_timeout))
            .with_server_assignor(config.remote_assignor.as_deref().map(text));
        Heartbeats { client, request, epoch: Arc::default(), interval: Duration::ZERO, names: Vec::new() }
    }

    /// Returns the member epoch, or 0 while the consumer is not a member.
    pub(super) fn epoch(&self) -> i32 {
        self.epoch.load(Ordering::Relaxed)
    }

    /// Resets the epoch so that a fenced member rejoins.
    pub(crate) fn forget_epoch(&mut self) {
        self.epoch = Arc::default();
    }

    /// Sends the subscription and the owned partitions, and returns the assignment.
    pub(super) async fn exchange(
        &mut self,
        topics: &[String],
        owned: &[TopicPartition],
    ) -> Result<Vec<TopicPartition>> {
        let id_of = |name: &str| self.names.iter().find(|(_, known)| known == name).map(|(id, _)| *id);
        let owned = by_topic(owned.iter().map(|it| (it, it.partition))).filter_map(|(name, partitions)| {
            Some(TopicPartitions::default().with_topic_id(id_of(&name)?).with_partitions(partitions))
        });
        self.request.topic_partitions = Some(owned.collect());
        self.request.subscribed_topic_names = Some(topics.iter().map(|name| text(name).into()).collect());
        let assigned = self.send().await?;
        if assigned.iter().any(|(id, _)| !self.names.iter().any(|(known, _)| known == id)) {
            for topic in self.client.metadata("metadata", Some(topics)).await?.topics {
                let name = topic.name.map(|name| name.to_string()).unwrap_or_default();
                self.names.retain(|(_, known)| *known != name);
                self.names.push((topic.topic_id, name));
            }
        }
        let mut partitions = Vec::new();
        for (id, numbers) in assigned {
            // The broker that returned the metadata may not know the topic yet, so return a retriable error.
            let (_, name) =
                self.names.iter().find(|(known, _)| *known == id).ok_or_else(|| Error::of(codes::UNKNOWN_TOPIC_ID))?;
            partitions.extend(numbers.into_iter().map(|number| TopicPartition::new(name, number)));
        }
        partitions.sort_unstable();
        Ok(partitions)
    }

    /// Sends heartbeats until a fatal error occurs. Returns REBALANCE_IN_PROGRESS once the assignment differs from
    /// `owned`.
    pub(super) async fn run(mut self, topics: Vec<String>, owned: Vec<TopicPartition>) -> Error {
        loop {
            time::sleep(self.interval).await;
            match self.exchange(&topics, &owned).await {
                Ok(assigned) if assigned != owned => return Error::of(codes::REBALANCE_IN_PROGRESS),
                Err(error) if !error.is_retriable() => return error,
                _ => {}
            }
        }
    }

    async fn send(&mut self) -> Result<Vec<(Uuid, Vec<i32>)>> {
        self.request.member_epoch = self.epoch();
        let call = self.client.call("consumerGroupHeartbeat", To::Coordinator(&self.request.group_id));
        let response = call
            .send_with(&|_| self.request.clone(), &|response: &ConsumerGroupHeartbeatResponse| response.error_code)
            .await;
        let checked = response.and_then(|response| {
            Error::check(response.error_code, response.error_message.as_deref()).map(|()| response)
        });
        let response = checked.map_err(|error| match error.code {
            codes::UNSUPPORTED_VERSION => Error::with(
                error.code,
                "The cluster does not support the new CONSUMER group protocol. Set group.protocol=classic on the consumer configs to \
                 revert to the CLASSIC protocol until the cluster is upgraded.",
            ),
            _ => error,
        })?;
        self.epoch.store(response.member_epoch, Ordering::Relaxed);
        self.interval = Duration::from_millis(response.heartbeat_interval_ms.max(1).unsigned_abs().into());
        let topics = response.assignment.into_iter().flat_map(|assignment| assignment.topic_partitions);
        Ok(topics.map(|topic| (topic.topic_id, topic.partitions)).collect())
    }

    /// Leaves the group. If the request fails, the session timeout removes the member.
    pub(super) async fn leave(&self) {
        let epoch = if self.request.instance_id.is_some() { STATIC_LEAVE_EPOCH } else { LEAVE_EPOCH };
        let call = self.client.call("consumerGroupHeartbeat", To::Coordinator(&self.request.group_id));
        let _ = call.once().send(&self.request.clone().with_member_epoch(epoch)).await;
    }
}
