//! Keeps the logs of deleted topics for `ottla undelete`: seals them, reports them, and removes them when the metadata
//! says so or disk space runs low.
//!
//! Everything here blocks, and runs on the blocking pool unless `deletion` calls it.
//!
//! Invariant: a log that a restored topic is about to adopt is never removed.

use super::ReplicaManager;
use crate::replica::kept_logs::{Entry, State};
use crate::replica::log_config;
use ottla_base::ids::{Uuid, uuid_to_text};
use ottla_config::keys;
use ottla_config::layers::DELETED_FREE_DISK;
use ottla_metadata::image::{ConfigResource, MetadataImage};
use ottla_metadata::notes::deletions::{Deletion, Fate};
use ottla_metadata::requests::undelete::KeptLogReport;
use ottla_storage::log::{OpenParams, StorageError};
use ottla_storage::log_manager::kept::{Closed, KeptLog, Purpose, bytes_to_yield, expiry_of, lineage};
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use tokio::sync::watch;

/// How long a reported log does not yield. It covers the wait for other brokers, and then for the controller.
const HOLD_MS: u64 = 60_000;

impl ReplicaManager {
    /// Returns the expiry of this broker's log of a partition of the deleted topic `id`, or `None` if it is not kept.
    pub(super) fn keeps_until(&self, id: Uuid, index: i32, image: &MetadataImage) -> Option<i64> {
        if let Fate::Kept(deletion) = image.fate(id)
            && let Some(delay_ms) = self.own_delete_delay_ms(deletion, image)
            && delay_ms < deletion.expires_ms.saturating_sub(deletion.deleted_ms)
        {
            return None;
        }
        expiry_of(image, (id, index), self.node_id)
    }

    /// Returns this broker's explicit `log.segment.delete.delay.ms`, if it applies. The controller cannot know it.
    fn own_delete_delay_ms(&self, deletion: &Deletion, image: &MetadataImage) -> Option<i64> {
        let dynamic = |resource| image.config(&resource, keys::LOG_SEGMENT_DELETE_DELAY_MS.name);
        let set = dynamic(ConfigResource::broker(self.node_id)).or(dynamic(ConfigResource::cluster()));
        let delay_ms = set.and_then(|text| text.trim().parse().ok()).or(self.config.deleted_topics.explicit_delay_ms);
        delay_ms.filter(|_| !image.deleted_configs(deletion.id).contains_key(keys::topic::FILE_DELETE_DELAY_MS))
    }

    /// Withdraws the claim that a log is intact if the controller does not know yet that it was lost.
    pub(super) fn doubt_if_recreated(&self, closed: Closed, topic: &str, index: i32) -> Closed {
        let was_lost = self.recreated.lock().contains(&(topic.to_owned(), index));
        Closed { end_offset: closed.end_offset.filter(|_| !was_lost), ..closed }
    }

    pub fn has_kept_logs(&self) -> bool {
        !self.kept.is_empty()
    }

    /// Returns a receiver that is notified by [`Self::review_kept_logs`].
    pub fn watch_kept_logs(&self) -> watch::Receiver<()> {
        self.kept.changed.subscribe()
    }

    /// Wakes the tasks that seal and remove kept logs. Call it when an image with deletions has been applied.
    pub fn review_kept_logs(&self) {
        self.kept.changed.send_replace(());
    }

    /// Returns a job for each kept log of a directory, which syncs and closes it unless that has been done.
    pub fn sealing_jobs(self: &Arc<Self>, directory: usize) -> Vec<Box<dyn FnOnce() + Send>> {
        let job = |entry: Arc<Entry>| {
            let manager = Arc::clone(self);
            Box::new(move || manager.seal(&entry.log, &mut entry.state.lock())) as Box<dyn FnOnce() + Send>
        };
        let may_be_unsealed = |entry: &Arc<Entry>| entry.state.try_lock().is_none_or(|it| it.unsealed.is_some());
        self.kept.in_directory(directory).into_iter().filter(may_be_unsealed).map(job).collect()
    }

    pub(super) fn seal(&self, log: &KeptLog, state: &mut State) {
        let Some(replica) = state.unsealed.take() else { return };
        let sealed = replica.retire(|partition, now| log.seal(&*self.storage, partition.log_mut(), now));
        // Retention or compaction may still have the replica, and must not change its files any more.
        replica.fail();
        if let Err(error) = sealed.as_ref()
            && log.exists(&*self.storage)
        {
            tracing::warn!(
                "Cannot close the log of the deleted partition {}-{} cleanly: {error}. If the topic is undeleted, the \
                 log is recovered as after a crash. Check the disk's free space and health.",
                replica.topic,
                replica.index
            );
            self.directory_failed(log.directory, error);
        }
    }

    /// Returns the kept log that has the latest records of a partition of the topic `id`, which may be a predecessor's.
    pub(super) fn kept_log_of(&self, id: Uuid, index: i32, image: &MetadataImage) -> Option<Arc<Entry>> {
        let is_usable =
            |it: &Arc<Entry>| !self.directories.is_offline(it.log.directory) && it.log.exists(&*self.storage);
        lineage(image, id).flat_map(|id| self.kept.of_partition(id, index)).find(is_usable)
    }

    /// Returns the size of each kept log, by the id of its kept topic and its partition.
    pub(crate) fn kept_sizes(&self, image: &MetadataImage) -> BTreeMap<(Uuid, i32), u64> {
        let online = self.directories.indexes().filter(|directory| !self.directories.is_offline(*directory));
        let size = |entry: Arc<Entry>| match image.fate(entry.log.topic_id) {
            Fate::Kept(deletion) if entry.log.exists(&*self.storage) => {
                Some(((deletion.id, entry.log.index), entry.log.size(&*self.storage)))
            }
            _ => None,
        };
        online.flat_map(|directory| self.kept.in_directory(directory)).filter_map(size).collect()
    }

    /// Opens the kept logs of a topic and describes them. They do not yield for [`HOLD_MS`] afterwards.
    pub(crate) fn report_kept(&self, id: Uuid, image: &MetadataImage) -> BTreeMap<i32, KeptLogReport> {
        let (Some(deletion), Some(partitions)) = (image.deletion(id), image.deleted_partitions(id)) else {
            return BTreeMap::new();
        };
        let config = log_config(&self.settings_with(&deletion.name, Some(&image.deleted_configs(id))));
        let mut reported = Vec::new();
        for (index, partition) in (0..).zip(&partitions) {
            let Some(entry) = self.kept_log_of(id, index, image) else { continue };
            let mut state = entry.state.lock();
            if state.is_gone {
                continue;
            }
            self.seal(&entry.log, &mut state);
            let params = OpenParams {
                is_replicated: partition.replicas.len() > 1,
                producer_id_expiration_ms: self.producer_id_expiration_ms.load(Ordering::Relaxed),
                file_cache: self.directories.file_cache(entry.log.directory),
                ..OpenParams::default()
            };
            let result = entry.log.report(id, &self.storage, config.clone(), params, self.clock.now());
            drop(state);
            match result {
                Ok(report) => reported.push((report, entry)),
                Err(error) => tracing::warn!(
                    "Cannot open the kept log {}: {error}. It does not count for undeleting {}. Fix the cause, and run \
                     `ottla undelete` again.",
                    entry.log.path.display(),
                    deletion.name
                ),
            }
        }
        let until_ms = self.clock.now().mono_ms.saturating_add(HOLD_MS);
        let hold = |(report, entry): (KeptLogReport, Arc<Entry>)| {
            let mut state = entry.state.lock();
            state.held_until_mono_ms = until_ms;
            (!state.is_gone).then_some((entry.log.index, report))
        };
        reported.into_iter().filter_map(hold).collect()
    }

    /// Removes the kept logs of a directory that are no longer needed, and then the oldest topics while disk space is
    /// low. `latest` returns the last image that this node has begun to apply. Returns false if a needless log is left.
    pub fn remove_kept_logs(&self, directory: usize, latest: impl Fn() -> Arc<MetadataImage>) -> bool {
        let _alone = self.kept.removing[directory].lock();
        let entries = self.kept.in_directory(directory);
        if !self.has_applied_first_image.load(Ordering::Relaxed) || self.directories.is_offline(directory) {
            return false;
        }
        if entries.is_empty() {
            return true;
        }
        // An older image would not know of the deletions of the newest entries.
        let image = latest();
        let mut needless = Vec::new();
        let mut by_age = BTreeMap::<_, Vec<_>>::new();
        for entry in entries {
            let KeptLog { topic_id, index, .. } = entry.log;
            match entry.log.purpose(&image, self.node_id, |id| self.get(id, index).is_some()) {
                Purpose::Undelete(it) => by_age.entry((it.deleted_ms, it.id, Some(&it.name))).or_default().push(entry),
                Purpose::Adoption => {}
                Purpose::Unknown if !self.has_expired(&entry.log) => {
                    by_age.entry((i64::MIN, topic_id, None)).or_default().push(entry)
                }
                Purpose::Unknown | Purpose::None => needless.push(entry),
            }
        }
        let is_done = self.discard_kept(directory, &needless, |_, _| Some(0)).1;
        let mut wanted_bytes = self.missing_bytes(directory);
        for ((_, id, name), entries) in by_age {
            if wanted_bytes == 0 {
                break;
            }
            let yielded_bytes = |log: &KeptLog, state: &State| {
                (state.held_until_mono_ms <= self.clock.now().mono_ms).then(|| log.size(&*self.storage))
            };
            let (sizes, _) = self.discard_kept(directory, &entries, yielded_bytes);
            let bytes: u64 = sizes.iter().sum();
            wanted_bytes = wanted_bytes.saturating_sub(bytes);
            if !sizes.is_empty() {
                tracing::warn!(
                    "Removed {bytes} bytes of the deleted topic {}with id {} from {} before it expired, because disk \
                     space is low. It can be undeleted only if other replicas have its records. No deleted topic is \
                     kept on a volume with less than {} % free: free disk space, or lower {DELETED_FREE_DISK}.",
                    name.map(|name| format!("{name} ")).unwrap_or_default(),
                    uuid_to_text(id),
                    self.directories.path(directory).display(),
                    self.config.deleted_topics.free_disk_percent
                );
            }
        }
        is_done
    }

    fn has_expired(&self, log: &KeptLog) -> bool {
        log.closed(&*self.storage).is_ok_and(|closed| closed.expires_ms <= self.clock.now().wall_ms)
    }

    /// Whether a log directory has too little free space to keep deleted topics.
    pub(crate) fn is_too_full_to_keep(&self) -> bool {
        self.directories.indexes().any(|it| !self.directories.is_offline(it) && self.missing_bytes(it) > 0)
    }

    /// Returns how much disk space the kept logs of a directory have to free.
    fn missing_bytes(&self, directory: usize) -> u64 {
        let space = self.storage.space(self.directories.path(directory)).ok().filter(|space| space.total_bytes > 0);
        let (margin_bytes, percent) = (self.config.logs.margin_bytes, self.config.deleted_topics.free_disk_percent);
        // A disk quota shows only in failed writes.
        let is_full = self.directories.space(directory).is_full();
        space.map_or(0, |space| bytes_to_yield(space, margin_bytes, percent)).max(is_full.into())
    }

    /// The one place that removes kept logs. `select` returns the bytes to count for a log, or `None` if it must stay.
    /// Returns the bytes of the removed ones, and whether nothing has failed.
    fn discard_kept(
        &self,
        directory: usize,
        entries: &[Arc<Entry>],
        select: impl Fn(&KeptLog, &State) -> Option<u64>,
    ) -> (Vec<u64>, bool) {
        let mut renamed: Vec<(PathBuf, u64)> = Vec::new();
        let mut result = Ok(());
        let mut rng = self.rng.lock().fork();
        for Entry { log, state } in entries.iter().map(|entry| &**entry) {
            let mut state = state.lock();
            if state.is_gone {
                continue;
            }
            let Some(bytes) = select(log, &state) else { continue };
            match log.give_up(&*self.storage, &mut rng) {
                Ok(path) => renamed.push((path, bytes)),
                Err(error) => {
                    result = Err(error);
                    continue;
                }
            }
            state.unsealed = None;
            self.kept.remove(log, &mut state);
        }
        let dir = self.directories.path(directory);
        if !renamed.is_empty() {
            result = result.and(self.storage.sync_dir(dir).map_err(|error| StorageError::new(dir, error)));
        }
        let mut is_done = result.is_ok();
        for (path, _) in &renamed {
            if self.storage.remove_dir_all(path).is_err() && self.storage.exists(path) {
                // This retries the removal, and reports its failure.
                self.effects.remove_dir_later(path.clone(), 0);
                is_done = false;
            }
        }
        if let Err(error) = result {
            tracing::warn!(
                "Cannot remove the log of a deleted topic: {error}. It keeps using disk space until a retry succeeds. \
                 Check the disk and its permissions."
            );
            self.directory_failed(directory, &error);
        }
        (renamed.into_iter().map(|(_, bytes)| bytes).collect(), is_done)
    }
}
