//! The replicas that are offline although their broker is running. A fenced broker is reported as down instead.
//!
//! The metadata shows those that the controller knows of. This node also knows its own, which covers the time until
//! the controller has been told.

use super::rows::{ROWS_MAX, may_describe};
use crate::http::User;
use ottla_base::errors::KafkaError;
use ottla_metadata::TopicImage;
use ottla_metadata::image::MetadataImage;
use ottla_metadata::partition::PartitionRegistration;
use ottla_server::node::Node;
use serde_json::{Value, json};
use std::collections::BTreeMap;

#[derive(Clone, Copy)]
pub(crate) struct OfflineReplicas<'a> {
    node: &'a Node,
    image: &'a MetadataImage,
    has_own: bool,
}

impl<'a> OfflineReplicas<'a> {
    pub(crate) fn new(node: &'a Node, image: &'a MetadataImage) -> OfflineReplicas<'a> {
        OfflineReplicas { node, image, has_own: node.replicas.failed_count() > 0 }
    }

    /// Returns the brokers whose replica of this partition is offline.
    pub(crate) fn of_partition(self, topic: &TopicImage, index: i32, partition: &PartitionRegistration) -> Vec<i32> {
        let OfflineReplicas { node, image, has_own } = self;
        // The controller removes an offline replica from the ISR, so a healthy cluster needs no lookups.
        if !has_own && partition.has_leader() && partition.isr.len() >= partition.replicas.len() {
            return Vec::new();
        }
        let has_failed_here = || has_own && node.replicas.why_absent(topic.id, index) == KafkaError::KafkaStorageError;
        let offline = partition.replicas.iter().zip(&partition.directories).filter(|(id, directory)| {
            image.broker(**id).is_some_and(|it| !it.fenced && !it.has_online_dir(**directory))
                || **id == node.id && has_failed_here()
        });
        offline.map(|(id, _)| *id).collect()
    }

    /// Returns the partitions with an offline replica, by broker.
    fn of_topic(self, topic: &TopicImage) -> BTreeMap<i32, Vec<i32>> {
        let mut by_broker = BTreeMap::<i32, Vec<i32>>::new();
        for (index, partition) in topic.partitions.iter() {
            for broker in self.of_partition(topic, *index, partition) {
                by_broker.entry(broker).or_default().push(*index);
            }
        }
        by_broker
    }

    pub(crate) fn count_in(self, topic: &TopicImage) -> usize {
        self.of_topic(topic).values().map(Vec::len).sum()
    }

    /// Returns `[{broker, count}]` for the topics that the user may describe.
    pub(crate) fn counts(self, user: &User) -> Value {
        let mut counts = BTreeMap::<i32, usize>::new();
        for ((broker, _), partitions) in self.visible(user) {
            *counts.entry(broker).or_default() += partitions.len();
        }
        counts.into_iter().map(|(broker, count)| json!({ "broker": broker, "count": count })).collect()
    }

    /// Returns a row for each broker and topic that the user may describe, and the number of such rows.
    pub(crate) fn list(self, user: &User) -> Value {
        let all = self.visible(user);
        let rows = all.iter().take(ROWS_MAX as usize).map(|((broker, name), partitions)| {
            let leader = |index: i32| Some(self.image.topic(name)?.partition(index)?.leader);
            // A replica that has failed serves nobody, even while the metadata still names it as the leader.
            let unavailable =
                partitions.iter().filter(|index| leader(**index).is_none_or(|it| it < 0 || it == *broker));
            json!({
                "broker": broker, "topic": name, "partitions": partitions, "unavailable": Vec::from_iter(unavailable),
            })
        });
        json!({ "total": all.len(), "rows": Vec::from_iter(rows) })
    }

    /// Returns the partitions with an offline replica, by broker and topic.
    fn visible(self, user: &User) -> BTreeMap<(i32, &'a str), Vec<i32>> {
        let mut all = BTreeMap::new();
        for topic in self.image.topics() {
            let by_broker = self.of_topic(topic);
            // The replicas are checked first because that is cheaper than the ACLs.
            if !by_broker.is_empty() && may_describe(user, &topic.name) {
                all.extend(by_broker.into_iter().map(|(broker, partitions)| ((broker, &*topic.name), partitions)));
            }
        }
        all
    }
}
