//! Deletes remote segments: a partition's leader those that retention has passed (`RLMExpirationTask`), and the leader of a partition of
//! `__remote_log_metadata` those of topics that are deleted or no longer tiered.
//!
//! Kafka leaves the latter to the broker that led the topic, once. Here whoever has the records goes on until no segment is left.
//!
//! Invariants
//! - "Delete started" is recorded before an object goes, and the log start offset has passed a finished segment before that.
//! - A topic counts as gone only in an image that has everything which the controller had committed after the records were read.

use super::manager::{DELETE, RemoteLogManager};
use crate::replica::{Replica, log_config};
use crate::telemetry::metrics::TopicMeter;
use ottla_base::ids::Uuid;
use ottla_core::metadata::TopicImage;
use ottla_core::remote_log::{Event, RemoteSegment, State};
use ottla_store::{Error, Result};
use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

const CONTROLLER_TIME_MAX: Duration = Duration::from_secs(10);

impl RemoteLogManager {
    pub(super) async fn expire(&self, replica: &Arc<Replica>) -> Result<()> {
        let tasks = self.tasks_of(replica);
        let (view, config) = (replica.view(), log_config(&replica.settings()));
        if !view.is_leader || config.tiering.is_none() {
            return Ok(());
        }
        let start =
            self.with_tiered(replica, &view.log, |tiered| tiered.retained_start(&config, self.clock.now().wall_ms));
        if start > view.log.log_start_offset {
            replica.with_partition(|partition, _| {
                let is_as_seen =
                    partition.view().leader_epoch == view.leader_epoch && *partition.log().config() == config;
                if is_as_seen { partition.log_mut().increment_log_start_offset(start) } else { Ok(false) }
            })?;
        }
        let Ok(_alone) = tasks.expiry.try_lock() else { return Ok(()) };
        let (view, uploading) = (replica.view(), tasks.attempt.lock().as_ref().map(|(_, segment)| segment.key.id));
        let garbage: Vec<_> = self
            .with_tiered(replica, &view.log, |tiered| tiered.garbage(view.leader_epoch, uploading).cloned().collect());
        for segment in garbage.iter().take_while(|_| view.is_leader && replica.is_leader()) {
            self.delete(segment).await?;
        }
        if !garbage.is_empty() {
            self.take_census(replica);
        }
        Ok(())
    }

    async fn delete(&self, segment: &RemoteSegment) -> Result<()> {
        let limits = self.limits.load_full();
        let _turn = limits.expirers.acquire().await?;
        let key = &segment.key;
        let update = |state| Event::Updated(segment.update(state, self.node_id, self.clock.now().wall_ms));
        self.replicas.metrics().mark_topic(key.topic_id, TopicMeter::RemoteDeleteRequests, 1);
        if segment.state != State::DeleteStarted {
            self.metadata.record(&update(State::DeleteStarted)).await?;
        }
        self.store.delete(segment).await?;
        self.metadata.record(&update(State::DeleteFinished)).await?;
        let (topic, index, offsets) = (&key.topic, key.partition, &segment.offsets);
        tracing::info!(
            "Deleted a segment with the offsets {} to {} of {topic}-{index} in remote storage",
            offsets.start,
            offsets.end - 1
        );
        Ok(())
    }

    fn is_tiered(&self, topic_id: Uuid) -> bool {
        let image = self.cluster.image();
        image.topic_name(topic_id).is_some_and(|name| self.replicas.settings(name, &image).tiering.is_some())
    }

    /// Deletes the segments that a partition of the metadata `topic` has of topics that are not tiered.
    pub(super) async fn sweep(self: Arc<Self>, topic: Arc<TopicImage>, index: i32) {
        if let Err(error) = self.metadata.catch_up_with(index).await {
            return self
                .warn("sweep", format_args!("Segments of deleted topics may stay in remote storage for now: {error}"));
        }
        let (mut left, mut topics) = (self.metadata.partitions_in(&topic, index), HashMap::new());
        left.retain(|((id, _), segments)| {
            !segments.is_empty() && !*topics.entry(*id).or_insert_with(|| self.is_tiered(*id))
        });
        let mut is_current = false;
        for (_, segments) in left {
            for segment in segments.all() {
                let deleted = async {
                    if !is_current {
                        let offset = self.controller.last_decided(CONTROLLER_TIME_MAX).await;
                        let offset =
                            offset.map_err(|error| Error(format!("the controller does not answer: {error}")))?;
                        is_current = offset >= 0 && self.cluster.wait_applied(offset).await;
                    }
                    let is_due = is_current && !self.is_tiered(segment.key.topic_id);
                    if is_due { self.delete(segment).await.map(|()| true) } else { Ok(false) }
                };
                let key = &segment.key;
                let failed = |error: &Error| self.failed(DELETE, key.topic_id, (&key.topic, key.partition), error);
                if deleted.await.inspect_err(failed) != Ok(true) {
                    break;
                }
            }
        }
    }
}
