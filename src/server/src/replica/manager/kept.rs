//! Keeps the logs of deleted topics for `ottla undelete`: seals them, reports them, and rebuilds tiered ones.
//! `kept_removal` removes them.
//!
//! Everything here blocks, and runs on the blocking pool unless `deletion` or `adoption` calls it.

use super::ReplicaManager;
use crate::replica::kept_logs::{Entry, State};
use crate::replica::log_config;
use ottla_base::ids::Uuid;
use ottla_config::keys;
use ottla_config::topic::TopicSettings;
use ottla_metadata::image::{ConfigResource, MetadataImage};
use ottla_metadata::notes::deletions::{Deletion, Fate};
use ottla_metadata::requests::undelete::{KeptLogReport, Undelete};
use ottla_storage::log::{LogError, OpenParams};
use ottla_storage::log_dirs::names::kept_dir_name;
use ottla_storage::log_manager::kept::{Closed, KeptLog, Opening, Outlook, RemoteEnd, Trimmed, expiry_of, lineage};
use ottla_storage::remote_log::RemoteSegments;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use tokio::sync::watch;

/// How long a reported log does not yield. It covers the wait for other brokers, and then for the controller.
const HOLD_MS: u64 = 60_000;
/// How far an undelete looks ahead for expiring records, if retention is checked even less often.
const RETENTION_AHEAD_MS_MAX: i64 = 300_000;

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
        let of_topic = |id: Uuid| {
            let usable = self.kept.of_partition(id, index).into_iter().filter(is_usable);
            // A log may have been rebuilt while the directory of the original was offline.
            usable.min_by_key(|entry| entry.log.has_yielded(&*self.storage))
        };
        lineage(image, id).find_map(of_topic)
    }

    /// Returns the size of each kept log that has not yielded, by the id of its kept topic and its partition.
    pub(crate) fn kept_sizes(&self, image: &MetadataImage) -> BTreeMap<(Uuid, i32), u64> {
        let online = self.directories.indexes().filter(|directory| !self.directories.is_offline(*directory));
        let size = |entry: Arc<Entry>| match image.fate(entry.log.topic_id) {
            Fate::Kept(deletion) if entry.log.exists(&*self.storage) && !entry.log.has_yielded(&*self.storage) => {
                let inherited = image.inherited_end(entry.log.topic_id, deletion.id, entry.log.index);
                let is_given_up = inherited.is_some_and(|end| end.offset == 0);
                (!is_given_up).then(|| ((deletion.id, entry.log.index), entry.log.size(&*self.storage)))
            }
            _ => None,
        };
        online.flat_map(|directory| self.kept.in_directory(directory)).filter_map(size).collect()
    }

    /// Returns what a kept log is opened with, for a partition of `replicas` brokers.
    pub(super) fn opening(&self, log: &KeptLog, settings: &TopicSettings, replicas: usize) -> Opening<'_> {
        let params = OpenParams {
            is_replicated: replicas > 1,
            producer_id_expiration_ms: self.producer_id_expiration_ms.load(Ordering::Relaxed),
            file_cache: self.directories.file_cache(log.directory),
            ..OpenParams::default()
        };
        Opening { storage: &self.storage, config: log_config(settings), params, now: self.clock.now() }
    }

    /// Removes the records of a sealed log that do not belong to the topic `id`, because a restore has given them up.
    /// Returns false if the log must not be used.
    pub(super) fn trim(
        &self,
        (log, state): (&KeptLog, &State),
        id: Uuid,
        opening: &Opening<'_>,
        image: &MetadataImage,
    ) -> Result<bool, LogError> {
        let Some(inherited) = image.inherited_end(log.topic_id, id, log.index) else { return Ok(true) };
        if state.reported_end.is_some_and(|(offset, epoch)| inherited.covers(offset, epoch)) {
            return Ok(true);
        }
        let trimmed = log.trim(inherited, opening)?;
        if let Trimmed::From(offset) = trimmed {
            tracing::info!(
                "Truncated {} to offset {offset}, because its topic was undeleted from a log that ends there",
                log.path.display()
            );
        }
        Ok(trimmed != Trimmed::Unusable)
    }

    /// Opens the kept logs of a topic and describes them. They do not yield for [`HOLD_MS`] afterwards. `remote` returns
    /// a partition's remote segments, or `None` if the partition is to be left out.
    pub(crate) fn report_kept(
        &self,
        id: Uuid,
        wanted: &Undelete,
        remote: impl Fn(i32) -> Option<RemoteSegments>,
        image: &MetadataImage,
    ) -> BTreeMap<i32, KeptLogReport> {
        let (Some(deletion), Some(partitions)) = (image.deletion(id), image.deleted_partitions(id)) else {
            return BTreeMap::new();
        };
        let mut overrides = image.deleted_configs(id);
        let former = self.settings_with(&deletion.name, Some(&overrides));
        overrides.extend(wanted.configs.iter().cloned());
        let config = log_config(&self.settings_with(&deletion.name, Some(&overrides)));
        let given = wanted.configs.iter().filter(|_| !wanted.never_confirms);
        let given = Vec::from_iter(given.map(|(key, _)| key.as_str()));
        let ahead_ms = self.config.logs.retention_check_interval_ms.min(RETENTION_AHEAD_MS_MAX);
        let mut reported = Vec::new();
        for (index, partition) in (0..).zip(&partitions) {
            let Some(remote) = remote(index) else { continue };
            let Some(entry) = self.kept_log_of(id, index, image) else { continue };
            let mut state = entry.state.lock();
            if state.is_gone {
                continue;
            }
            self.seal(&entry.log, &mut state);
            let opening = self.opening(&entry.log, &former, partition.replicas.len());
            let outlook = Outlook { config: &config, given: &given, remote: &remote, ahead_ms };
            let report = |is_usable: bool| is_usable.then(|| entry.log.report(id, &opening, &outlook)).transpose();
            let result = self.trim((&entry.log, &state), id, &opening, image).and_then(report);
            drop(state);
            match result {
                Ok(report) => reported.extend(report.map(|report| (report, entry))),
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
            let last_epoch = report.end.epochs.last().map_or(-1, |(epoch, _)| *epoch);
            state.reported_end = Some((report.end.offset.max(report.high_watermark), last_epoch));
            (!state.is_gone).then_some((entry.log.index, report))
        };
        reported.into_iter().filter_map(hold).collect()
    }

    /// Gives a partition of a kept, tiered topic a log that continues after its remote segments, in place of a shorter one.
    pub(crate) fn rebuild_kept(
        &self,
        deletion: &Deletion,
        index: i32,
        remote: RemoteEnd,
        image: &MetadataImage,
    ) -> Result<(), LogError> {
        let is_online = |entry: &Arc<Entry>| !self.directories.is_offline(entry.log.directory);
        let entry = self.kept.of_partition(deletion.id, index).into_iter().find(is_online).unwrap_or_else(|| {
            let directory = self.directories.choose(&self.replica_counts());
            let path = self.directories.path(directory).join(kept_dir_name(&deletion.name, index, deletion.id));
            self.kept.add_unless_known(KeptLog { topic_id: deletion.id, index, directory, path })
        });
        let mut state = entry.state.lock();
        if state.is_gone {
            return Err(LogError::Rejected("it has just been removed".to_owned()));
        }
        state.held_until_mono_ms = state.held_until_mono_ms.max(self.clock.now().mono_ms.saturating_add(HOLD_MS));
        // Only a report shows where a log ends. One that cannot be opened may have more than the store.
        if entry.log.exists(&*self.storage) && state.reported_end.is_none() {
            return Err(LogError::Rejected(format!("{} cannot be opened", entry.log.path.display())));
        }
        state.reported_end = None;
        let settings = self.settings_with(&deletion.name, Some(&image.deleted_configs(deletion.id)));
        let rebuilt = entry.log.rebuild(remote, &self.opening(&entry.log, &settings, 1));
        self.review_kept_logs();
        rebuilt
    }
}
