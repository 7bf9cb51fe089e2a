//! The replicas that replayed records have taken from brokers.
//!
//! A starting broker has no earlier image in which to look for its former replicas, so [`Changes`](crate::Changes) do
//! not name them. These entries tell it which of its logs to delete. A snapshot has no removals, so a replica that is
//! merely missing from one yields none.

use crate::image::MetadataImage;
use ottla_base::ids::Uuid;
use ottla_record::generated::metadata::MetadataRecord;

/// What one record has removed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Removal {
    Topic(Uuid),
    Replica(MovedReplica),
}

/// A replica that a reassignment has moved away from a broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MovedReplica {
    pub topic_id: Uuid,
    pub index: i32,
    pub broker: i32,
    /// The last leader epoch in which the broker had the replica.
    pub leader_epoch: i32,
    /// When the record was appended.
    pub log_time_ms: i64,
}

impl Removal {
    /// Returns what `record` is about to remove from `image`.
    pub(crate) fn by(record: &MetadataRecord, image: &MetadataImage, log_time_ms: i64) -> Vec<Removal> {
        match record {
            MetadataRecord::RemoveTopic(record) => vec![Removal::Topic(record.topic_id)],
            MetadataRecord::PartitionChange(record) => {
                let (topic_id, index) = (record.topic_id, record.partition_id);
                let Some(kept) = &record.replicas else { return Vec::new() };
                let Some(before) = image.partition(topic_id, index) else { return Vec::new() };
                let leader_epoch = before.leader_epoch;
                let moved = |&broker: &i32| MovedReplica { topic_id, index, broker, leader_epoch, log_time_ms };
                before.replicas.iter().filter(|it| !kept.contains(it)).map(moved).map(Removal::Replica).collect()
            }
            _ => Vec::new(),
        }
    }
}

impl MetadataImage {
    /// Returns the removals that were replayed between the previous published image and this one, in their order.
    pub fn removals(&self) -> impl Iterator<Item = &Removal> {
        self.removals.iter()
    }
}
