//! The markers of one decided transaction on their way to its partitions (`TransactionMarkerChannelManager`).
//!
//! Invariant: a marker is sent to a partition again only after the last try has ended.

use super::api::{MarkerCall, TopicPartition};
use ottla_base::errors::KafkaError;
use ottla_metadata::MetadataImage;
use std::collections::{BTreeMap, BTreeSet};

/// The backoff before a failed marker is resent doubles from the minimum to the maximum.
const BACKOFF_MS_MIN: u64 = 4;
const BACKOFF_MS_MAX: u64 = 250;

/// The markers that a prepared transaction still has to write.
#[derive(Debug)]
pub(super) struct Markers {
    unsent: BTreeSet<TopicPartition>,
    sent: BTreeSet<TopicPartition>,
    backoff_ms: u64,
    /// Whether the controller is being asked to store the outcome for deleted topics.
    pub is_noting: bool,
}

impl Markers {
    pub(super) fn new(partitions: &[TopicPartition]) -> Markers {
        Markers { unsent: partitions.iter().cloned().collect(), sent: BTreeSet::new(), backoff_ms: 0, is_noting: false }
    }

    pub(crate) fn are_written(&self) -> bool {
        self.unsent.is_empty() && self.sent.is_empty()
    }

    pub(crate) fn has_unsent(&self) -> bool {
        !self.unsent.is_empty()
    }

    /// Whether the partition's marker has yet to be written.
    pub(super) fn is_missing(&self, partition: &TopicPartition) -> bool {
        self.unsent.contains(partition) || self.sent.contains(partition)
    }

    /// Takes the markers to send now, by leader. A leaderless partition waits; a deleted one gets no marker.
    pub(super) fn send(&mut self, image: &MetadataImage) -> BTreeMap<i32, Vec<TopicPartition>> {
        let mut by_leader: BTreeMap<i32, Vec<TopicPartition>> = BTreeMap::new();
        self.unsent.retain(|partition| {
            let Some(found) = image.topic(&partition.0).and_then(|topic| topic.partition(partition.1)) else {
                return false;
            };
            if found.leader >= 0 {
                by_leader.entry(found.leader).or_default().push(partition.clone());
                self.sent.insert(partition.clone());
            }
            found.leader < 0
        });
        by_leader
    }

    pub(super) fn on_response(&mut self, call: &MarkerCall, errors: &[KafkaError]) {
        for (partition, error) in call.partitions.iter().zip(errors) {
            let Some(partition) = self.sent.take(partition) else { continue };
            match error {
                KafkaError::None => {}
                // No retry could succeed, so give up. If another coordinator has taken over, this coordinator cannot
                // record the transaction's completion anyway.
                KafkaError::InvalidProducerEpoch => tracing::warn!(
                    "{}-{} rejected the transaction marker of transactionalId {:?} with epoch {}, because it has seen \
                     a later producer epoch. The marker is not sent again: usually a newer coordinator has ended the \
                     transaction. If read_committed consumers are stuck, run kafka-transactions find-hanging.",
                    partition.0,
                    partition.1,
                    call.transactional_id,
                    call.marker.producer.epoch
                ),
                _ => {
                    if (BACKOFF_MS_MAX / 2..BACKOFF_MS_MAX).contains(&self.backoff_ms) {
                        tracing::info!(
                            "The marker of transactionalId {:?} for {}-{} failed with {}, and will be retried until \
                             it is written",
                            call.transactional_id,
                            partition.0,
                            partition.1,
                            error.name()
                        );
                    }
                    self.unsent.insert(partition);
                }
            }
        }
    }

    pub(super) fn next_backoff_ms(&mut self) -> u64 {
        self.backoff_ms = (self.backoff_ms * 2).clamp(BACKOFF_MS_MIN, BACKOFF_MS_MAX);
        self.backoff_ms
    }
}
