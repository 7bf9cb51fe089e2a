//! Deletes the remote segments of topics that are deleted, or whose tiering is switched off.
//!
//! In Kafka the topic's leader tries once. Here the leader of the partition of `__remote_log_metadata` *sweeps* until
//! no segment is left. That leader may be a Kafka broker, so the topic's last leader also sweeps, a little later.
//!
//! Invariants
//! - Nothing is deleted merely because a topic or setting is missing from the image, which may come from an old backup.
//!   A broker that sees a deletion records it in `__remote_log_metadata`, so that any broker can finish it.
//! - Objects that two topic ids share are deleted only through the one that owns them: the deleted topic until its note
//!   says that it is restored, and the restored topic from then on. If the note is lost, neither deletes them.
//! - Tiering counts as off only in an image that has everything that was committed after the segments were read.

use super::manager::{DELETE, RemoteLogManager, is_enabled};
use crate::replica::Key;
use ottla_base::ids::Uuid;
use ottla_config::keys;
use ottla_metadata::notes::deletions::DeletionState;
use ottla_net::task::boxed;
use ottla_storage::remote_log::{Event, SegmentKey, State};
use ottla_store::{Error, Result};
use std::sync::Arc;
use std::time::Duration;

const CONTROLLER_TIME_MAX: Duration = Duration::from_secs(10);
/// The number of deleted topic ids that are remembered. A round marks their partitions within seconds.
const DELETED_MAX: usize = 65_536;

impl RemoteLogManager {
    /// Remembers the topics that metadata records have deleted without a note, and starts a sweep.
    pub fn topics_deleted(&self, ids: impl Iterator<Item = Uuid>) {
        let image = self.cluster.image();
        let mut deleted = self.deleted.lock();
        deleted.extend(ids.filter(|id| image.deletion(*id).is_none()));
        if deleted.len() > 2 * DELETED_MAX {
            let old = deleted.len() - DELETED_MAX;
            deleted.drain(..old);
        }
        self.sweep_requested.notify_one();
    }

    fn is_switched_off(&self, topic_id: Uuid) -> bool {
        let image = self.cluster.image();
        let Some(name) = image.topic_name(topic_id) else { return false };
        let is_set = |key| is_enabled(&image, name, key);
        is_set(keys::topic::REMOTE_LOG_DELETE_ON_DISABLE) && !is_set(keys::topic::REMOTE_STORAGE_ENABLE)
    }

    /// Sweeps the tiered partitions that are recorded in partition `index` of the metadata topic: all, or `only` these.
    pub(super) async fn sweep(self: Arc<Self>, index: i32, only: Option<Vec<Key>>) {
        let swept = async {
            self.metadata.catch_up_with(index).await?;
            self.metadata.report_misplaced(index);
            let mut marked = Vec::new();
            for key in only.unwrap_or_else(|| self.metadata.partitions_in(index)) {
                if self.mark_for_deletion(key).await? {
                    marked.push(key);
                }
            }
            Result::Ok(marked)
        };
        match swept.await {
            // Delete in other tasks: the store may be slow, and the next sweep has to mark new deletions.
            Ok(marked) => {
                marked.into_iter().for_each(|key| drop(tokio::spawn(boxed(Arc::clone(&self).delete_marked(key)))))
            }
            Err(error) => self.warn(
                "sweep",
                format_args!(
                    "Cannot look for segments of deleted topics in remote storage: {error}. They stay in the store \
                     until a retry succeeds."
                ),
            ),
        }
    }

    /// Marks a partition's segments for deletion if their topic is deleted or untiered. It does not wait for the store,
    /// so it ends long before tiering can be on again and a replica relies on these segments.
    async fn mark_for_deletion(&self, key: Key) -> Result<bool> {
        let segments = self.metadata.segments(key);
        let Some(first) = segments.all().next() else { return Ok(false) };
        let image = self.cluster.image_full();
        if image.topic_by_id(key.0).is_none() {
            let own = image.deletion(key.0).map(|deletion| deletion.state);
            let before = image.deletion_before(key.0).map(|deletion| deletion.state);
            let is_deleted = match (own, before) {
                (Some(DeletionState::Kept), _) | (None, Some(DeletionState::Kept)) => return Ok(false),
                // In the second case, an undelete had prepared these records and did not finish.
                (Some(DeletionState::Restored), _) | (None, Some(DeletionState::Erased)) => {
                    return self.retire(key).await;
                }
                (Some(DeletionState::Erased), _) => true,
                (None, _) => self.deleted.lock().contains(&key.0),
            };
            if is_deleted && !segments.is_marked {
                let key = SegmentKey { id: Uuid::nil(), ..first.key.clone() };
                let mark = Event::Marked { key, broker_id: self.node_id, event_timestamp: self.clock.now().wall_ms };
                self.metadata.record(&mark).await?;
            } else if !segments.is_marked {
                let name = format!("{}-{}", first.key.topic, key.1);
                tracing::debug!("Remote storage has segments of {name}, whose topic is not known here");
            }
            return Ok(is_deleted || segments.is_marked);
        }
        if !self.is_switched_off(key.0) {
            return Ok(false);
        }
        let offset = self.controller.last_decided(CONTROLLER_TIME_MAX).await;
        let offset = offset.map_err(|error| Error(format!("the controller does not respond: {error}")))?;
        let is_current = offset >= 0 && self.cluster.wait_applied(offset).await;
        let left = segments.all().filter(|segment| segment.state < State::DeleteStarted);
        for segment in left.take_while(|_| is_current && self.is_switched_off(key.0)) {
            self.record_state(segment, State::DeleteStarted).await?;
        }
        Ok(true)
    }

    /// Forgets the segments whose objects belong to another topic id, and marks the others for deletion.
    async fn retire(&self, key: Key) -> Result<bool> {
        let units = self.metadata.segments(key).retirement(self.node_id, self.clock.now().wall_ms);
        self.metadata.record_units(&units).await?;
        let left = self.metadata.segments(key);
        for segment in left.all().filter(|segment| segment.state == State::CopyStarted) {
            self.record_state(segment, State::DeleteStarted).await?;
        }
        Ok(!left.is_empty())
    }

    async fn delete_marked(self: Arc<Self>, key: Key) {
        if !self.sweeping.lock().insert(key) {
            return;
        }
        let segments = self.metadata.segments(key);
        for segment in segments.all().filter(|segment| segments.is_marked || segment.state == State::DeleteStarted) {
            if let Err(error) = self.delete(segment).await {
                self.failed(DELETE, key.0, (&segment.key.topic, key.1), &error);
                break;
            }
        }
        self.sweeping.lock().remove(&key);
    }
}
