//! A partition's leader moves its log start offset by retention, and deletes the remote segments that nothing needs (`RLMExpirationTask`).
//!
//! Invariant: "delete started" is recorded before an object goes. Retention deletes a finished segment only once the log start offset
//! has passed its offsets or its epochs; `sweeping` has its own reasons.

use super::manager::RemoteLogManager;
use crate::replica::{Replica, log_config};
use crate::telemetry::metrics::TopicMeter;
use ottla_storage::remote_log::{Event, RemoteSegment, State};
use ottla_store::Result;
use std::sync::Arc;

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
        let garbage: Vec<_> = self.with_tiered(replica, &view.log, |tiered| {
            let mut garbage = Vec::from_iter(tiered.garbage(view.leader_epoch, uploading).cloned());
            garbage.extend(tiered.abandoned(&config, self.clock.now().wall_ms).cloned());
            garbage
        });
        for segment in garbage.iter().take_while(|_| view.is_leader && replica.is_leader()) {
            self.delete(segment).await?;
        }
        if !garbage.is_empty() {
            self.take_census(replica);
        }
        Ok(())
    }

    pub(super) async fn record_state(&self, segment: &RemoteSegment, state: State) -> Result<()> {
        self.metadata.record(&Event::Updated(segment.update(state, self.node_id, self.clock.now().wall_ms))).await
    }

    pub(super) async fn delete(&self, segment: &RemoteSegment) -> Result<()> {
        let limits = self.limits.load_full();
        let _turn = limits.expirers.acquire().await?;
        let key = &segment.key;
        self.replicas.metrics().mark_topic(key.topic_id, TopicMeter::RemoteDeleteRequests, 1);
        // The check comes first, because only a finished segment proves by its absence that the store is wrong.
        let is_shown = self.check_deletion(segment).await?;
        if segment.state != State::DeleteStarted {
            self.record_state(segment, State::DeleteStarted).await?;
        }
        self.store.delete(segment).await?;
        self.record_state(segment, State::DeleteFinished).await?;
        let (topic, index, offsets) = (&key.topic, key.partition, &segment.offsets);
        if !is_shown && segment.state != State::CopyStarted {
            tracing::warn!(
                "The remote storage {} did not have the deleted segment with the offsets {} to {} of {topic}-{index}. \
                 If its objects are in another store, they stay there",
                self.store,
                offsets.start,
                offsets.end - 1
            );
            return Ok(());
        }
        tracing::info!(
            "Deleted a segment with the offsets {} to {} of {topic}-{index} in remote storage",
            offsets.start,
            offsets.end - 1
        );
        Ok(())
    }
}
