//! The condition of partitions, from the metadata alone. Each partition has at most one: the worst that applies.

use crate::http::User;
use ottla_config::keys::MIN_INSYNC_REPLICAS;
use ottla_metadata::TopicImage;
use ottla_metadata::acl::{Operation, Resource};
use ottla_metadata::image::MetadataImage;
use ottla_metadata::partition::PartitionRegistration;
use ottla_server::node::Node;
use serde::{Deserialize, Serialize};

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Condition {
    /// The partition has no leader, so it serves nobody.
    Offline,
    /// The partition rejects writes with `acks=all`.
    BelowMinIsr,
    UnderReplicated,
}

/// The number of partitions in each condition.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub(crate) struct Counts {
    offline: usize,
    below_min_isr: usize,
    under_replicated: usize,
}

impl FromIterator<Condition> for Counts {
    fn from_iter<I: IntoIterator<Item = Condition>>(conditions: I) -> Counts {
        let mut counts = Counts::default();
        for condition in conditions {
            match condition {
                Condition::Offline => counts.offline += 1,
                Condition::BelowMinIsr => counts.below_min_isr += 1,
                Condition::UnderReplicated => counts.under_replicated += 1,
            }
        }
        counts
    }
}

/// Determines partition conditions, limited to what one user is authorized to see.
#[derive(Clone, Copy)]
pub(crate) struct Conditions<'a> {
    pub node: &'a Node,
    pub image: &'a MetadataImage,
    pub user: &'a User,
}

impl<'a> Conditions<'a> {
    /// Returns the conditions of the partitions that have one.
    pub(crate) fn of_topic(self, topic: &'a TopicImage) -> impl Iterator<Item = Condition> + 'a {
        topic.partitions.values().filter_map(move |partition| self.of_partition(&topic.name, partition))
    }

    pub(crate) fn of_partition(self, topic: &str, partition: &PartitionRegistration) -> Option<Condition> {
        condition(partition, || self.min_isr(topic, partition.leader))
    }

    /// Returns the topic's `min.insync.replicas` if the user may see it. Kafka reveals the value only to users who may
    /// read the topic's settings, or whose writes it rejects.
    fn min_isr(self, topic: &str, leader: i32) -> Option<usize> {
        let Conditions { node, image, user } = self;
        let may = |operation| user.may(operation, Resource::Topic(topic));
        if !may(Operation::DescribeConfigs) && !may(Operation::Write) {
            return None;
        }
        let layers = [image.topic_configs(topic), image.broker_configs(leader), image.cluster_configs()];
        match layers.into_iter().flatten().find_map(|configs| configs.get(MIN_INSYNC_REPLICAS.name)) {
            Some(value) => value.trim().parse().ok(),
            // The leader's properties file is not in the metadata, so this node's stands in for it.
            None => usize::try_from(node.config.broker.topic_settings.min_insync_replicas).ok(),
        }
    }
}

/// Returns the worst condition of the partition. `min_isr` is called only if a replica is outside the ISR, so a healthy
/// cluster needs no lookups.
fn condition(partition: &PartitionRegistration, min_isr: impl FnOnce() -> Option<usize>) -> Option<Condition> {
    let PartitionRegistration { replicas, isr, adding_replicas, .. } = partition;
    if !partition.has_leader() {
        Some(Condition::Offline)
    } else if isr.len() >= replicas.len() {
        None
    } else if min_isr().is_some_and(|min_isr| isr.len() < min_isr) {
        Some(Condition::BelowMinIsr)
    } else {
        // A replica that a reassignment is adding has never been in sync.
        let has_fallen_behind = |id| !isr.contains(id) && !adding_replicas.contains(id);
        replicas.iter().any(has_fallen_behind).then_some(Condition::UnderReplicated)
    }
}

#[cfg(test)]
mod tests {
    use super::Condition::{BelowMinIsr, Offline, UnderReplicated};
    use super::*;
    use ottla_record::generated::metadata::PartitionRecord;

    #[test]
    fn a_partition_has_the_worst_condition_that_applies() {
        let check = |leader, isr: &[i32], adding: &[i32], min_isr| {
            let (isr, adding_replicas) = (isr.to_vec(), adding.to_vec());
            let record =
                PartitionRecord { leader, replicas: vec![1, 2, 3], isr, adding_replicas, ..Default::default() };
            condition(&PartitionRegistration::from_record(&record).unwrap(), || min_isr)
        };
        assert_eq!(check(1, &[1, 2, 3], &[], Some(2)), None);
        assert_eq!(check(1, &[1, 2, 3], &[], Some(5)), None, "the replication factor caps min.insync.replicas");
        assert_eq!(check(1, &[1, 2], &[], Some(2)), Some(UnderReplicated));
        assert_eq!(check(1, &[1, 2], &[3], Some(2)), None);
        assert_eq!(check(1, &[1], &[3], Some(1)), Some(UnderReplicated));
        assert_eq!(check(1, &[1], &[], Some(2)), Some(BelowMinIsr));
        assert_eq!(check(1, &[1], &[], None), Some(UnderReplicated));
        assert_eq!(check(-1, &[1], &[], Some(2)), Some(Offline));
    }
}
