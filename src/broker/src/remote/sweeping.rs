//! Deletes the remote segments of topics that are deleted, or whose tiering is switched off.
//!
//! Kafka leaves that to the broker that led the topic, once. Here the leader of the partition of `__remote_log_metadata` goes on until no
//! segment is left. That one may be Kafka's, so a topic's last leader looks too, a little later.
//!
//! Invariants
//! - Segments go because a record says so, never because an image lacks their topic or its keys: the metadata may be of an old backup. A
//!   deletion that this broker has seen is marked in `__remote_log_metadata`, for whoever goes on with it.
//! - Tiering counts as switched off only in an image that has all which the controller had committed after the segments were read.

use super::manager::{DELETE, RemoteLogManager};
use crate::replica::manager::Key;
use ottla_base::config::keys;
use ottla_base::ids::Uuid;
use ottla_metadata::ConfigResource;
use ottla_storage::remote_log::{Event, SegmentKey, State};
use ottla_store::{Error, Result};
use std::sync::Arc;
use std::time::Duration;

const CONTROLLER_TIME_MAX: Duration = Duration::from_secs(10);
/// The number of deleted topic ids that are remembered. A round marks their partitions within seconds.
const DELETED_MAX: usize = 65_536;

impl RemoteLogManager {
    /// Records of the cluster's metadata have deleted these.
    pub fn topics_deleted(&self, ids: impl Iterator<Item = Uuid>) {
        let mut deleted = self.deleted.lock();
        deleted.extend(ids);
        if deleted.len() > 2 * DELETED_MAX {
            let old = deleted.len() - DELETED_MAX;
            deleted.drain(..old);
        }
        self.hurry.notify_one();
    }

    fn is_switched_off(&self, topic_id: Uuid) -> bool {
        let image = self.cluster.image();
        let Some(name) = image.topic_name(topic_id) else { return false };
        let is_set = |key| {
            image.config(&ConfigResource::topic(&**name), key).is_some_and(|it| it.trim().eq_ignore_ascii_case("true"))
        };
        is_set(keys::topic::REMOTE_LOG_DELETE_ON_DISABLE) && !is_set(keys::topic::REMOTE_STORAGE_ENABLE)
    }

    /// Sweeps the tiered partitions that a partition of the metadata topic tells of: all, or `only` these.
    pub(super) async fn sweep(self: Arc<Self>, index: i32, only: Option<Vec<Key>>) {
        let swept = async {
            self.metadata.catch_up_with(index).await?;
            self.metadata.report_strays(index);
            let mut doomed = Vec::new();
            for key in only.unwrap_or_else(|| self.metadata.partitions_in(index)) {
                if self.doom(key).await? {
                    doomed.push(key);
                }
            }
            Result::Ok(doomed)
        };
        match swept.await {
            // Objects take their time, and what is deleted meanwhile has to be marked.
            Ok(doomed) => doomed.into_iter().for_each(|key| drop(tokio::spawn(Arc::clone(&self).delete_doomed(key)))),
            Err(error) => self
                .warn("sweep", format_args!("Segments of deleted topics may stay in remote storage for now: {error}")),
        }
    }

    /// Marks a partition's segments for deletion if their topic is deleted or untiered. That waits for no store, so it is over long before tiering can be on again
    /// and a replica relies on them.
    async fn doom(&self, key: Key) -> Result<bool> {
        let segments = self.metadata.segments(key);
        let Some(first) = segments.all().next() else { return Ok(false) };
        if self.cluster.image().topic_by_id(key.0).is_none() {
            let is_deleted = self.deleted.lock().contains(&key.0);
            if is_deleted && !segments.is_marked {
                let key = SegmentKey { id: Uuid::nil(), ..first.key.clone() };
                let mark = Event::Marked { key, broker_id: self.node_id, event_timestamp: self.clock.now().wall_ms };
                self.metadata.record(&mark).await?;
            } else if !segments.is_marked {
                tracing::debug!(
                    "Remote storage has segments of {}-{}, whose topic is not known here",
                    first.key.topic,
                    key.1
                );
            }
            return Ok(is_deleted || segments.is_marked);
        }
        if !self.is_switched_off(key.0) {
            return Ok(false);
        }
        let offset = self.controller.last_decided(CONTROLLER_TIME_MAX).await;
        let offset = offset.map_err(|error| Error(format!("the controller does not answer: {error}")))?;
        let is_current = offset >= 0 && self.cluster.wait_applied(offset).await;
        let left = segments.all().filter(|segment| segment.state < State::DeleteStarted);
        for segment in left.take_while(|_| is_current && self.is_switched_off(key.0)) {
            self.record_state(segment, State::DeleteStarted).await?;
        }
        Ok(true)
    }

    async fn delete_doomed(self: Arc<Self>, key: Key) {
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
