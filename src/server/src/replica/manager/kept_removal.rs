//! Removes the logs of deleted topics when the metadata says so, or disk space runs low.
//!
//! Everything here blocks, and runs on the blocking pool.
//!
//! Invariant: a log that a restored topic is about to adopt is never removed.

use super::ReplicaManager;
use crate::replica::kept_logs::{Entry, State};
use ottla_base::ids::{Uuid, uuid_to_text};
use ottla_config::layers::DELETED_FREE_DISK;
use ottla_metadata::image::MetadataImage;
use ottla_storage::log::StorageError;
use ottla_storage::log_manager::kept::{KeptLog, Purpose, Shortage};
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// A deleted topic whose logs may yield.
#[derive(Clone, Copy)]
struct Yielding<'a> {
    id: Uuid,
    /// `None` if the metadata does not know the topic.
    name: Option<&'a str>,
    is_tiered: bool,
}

impl ReplicaManager {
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
            let (deleted_ms, id, name) =
                match entry.log.purpose(&image, self.node_id, |id| self.get(id, index).is_some()) {
                    Purpose::Undelete(it) => (it.deleted_ms, it.id, Some(&*it.name)),
                    Purpose::Adoption => continue,
                    Purpose::Unknown if !self.has_expired(&entry.log) => (i64::MIN, topic_id, None),
                    Purpose::Unknown | Purpose::None => {
                        needless.push(entry);
                        continue;
                    }
                };
            by_age.entry((deleted_ms, id, name)).or_default().push(entry);
        }
        let is_done = self.discard_kept(directory, &needless, |_, _| Some(())).1;
        let topics =
            by_age.iter().map(|(&(_, id, name), logs)| (Yielding { id, name, is_tiered: image.was_tiered(id) }, logs));
        let free_percent = self.config.deleted_topics.free_disk_percent;
        self.while_short(
            || self.shortage(directory, free_percent),
            topics.map(|(topic, logs)| self.yield_topic(directory, topic, logs)),
        );
        // What is left of a tiered log is small, and has its log start offset. It goes only if the inodes run out.
        let remains = |log: &KeptLog, state: &State| {
            (!self.is_held(state) && log.has_yielded(&*self.storage)).then(|| log.footprint(&*self.storage))
        };
        let of_inodes = || Shortage { bytes: 0, ..self.shortage(directory, 0) };
        self.while_short(of_inodes, by_age.values().map(|logs| self.discard_kept(directory, logs, remains).0));
        is_done
    }

    /// Takes steps of `removals`, each of which returns what it has removed, until `measure` finds no shortage.
    fn while_short(&self, measure: impl Fn() -> Shortage, mut removals: impl Iterator<Item = Vec<Shortage>>) {
        let mut shortage = measure();
        while !shortage.is_zero()
            && let Some(removed) = removals.next()
        {
            if !removed.is_empty() {
                shortage = shortage.after(&removed, measure());
            }
        }
    }

    fn is_held(&self, state: &State) -> bool {
        self.clock.now().mono_ms < state.held_until_mono_ms
    }

    /// Removes a topic's logs from a directory that is low on space, and returns their sizes.
    fn yield_topic(&self, directory: usize, topic: Yielding<'_>, entries: &[Arc<Entry>]) -> Vec<Shortage> {
        let storage = &*self.storage;
        let select = |log: &KeptLog, state: &State| {
            if self.is_held(state) || log.has_yielded(storage) {
                return None;
            }
            let closed = topic.is_tiered.then(|| log.closed(storage).ok()).flatten();
            Some((log.footprint(storage), closed.map(|closed| (log.clone(), closed))))
        };
        let (sizes, states): (Vec<_>, Vec<_>) = self.discard_kept(directory, entries, select).0.into_iter().unzip();
        for (log, closed) in states.into_iter().flatten() {
            let entry = self.kept.add_unless_known(log);
            let state = entry.state.lock();
            // Without the state, the log that a restore rebuilds merely does not count as intact.
            if !state.is_gone && !entry.log.has_yielded(storage) {
                let _ = entry.log.leave_state(storage, closed);
            }
        }
        if !sizes.is_empty() {
            let consequence = if topic.is_tiered {
                "Its records in remote storage can still be undeleted, and the others only if other replicas have them"
            } else {
                "It can be undeleted only if other replicas have its records"
            };
            tracing::warn!(
                "Removed {} bytes of the deleted topic {}with id {} from {} before it expired, because disk space is \
                 low. {consequence}. No deleted topic is kept on a volume with less than {} % of its space or inodes \
                 free: free some, or lower {DELETED_FREE_DISK}.",
                sizes.iter().map(|size| size.bytes).sum::<u64>(),
                topic.name.map(|name| format!("{name} ")).unwrap_or_default(),
                uuid_to_text(topic.id),
                self.directories.path(directory).display(),
                self.config.deleted_topics.free_disk_percent
            );
        }
        sizes
    }

    fn has_expired(&self, log: &KeptLog) -> bool {
        log.expires_ms(&*self.storage).is_ok_and(|expires_ms| expires_ms <= self.clock.now().wall_ms)
    }

    /// Whether a log directory has too little free space to keep deleted topics.
    pub(crate) fn is_too_full_to_keep(&self) -> bool {
        let is_short = |directory| !self.shortage(directory, self.config.deleted_topics.free_disk_percent).is_zero();
        self.directories.indexes().any(|it| !self.directories.is_offline(it) && is_short(it))
    }

    /// Measures how much the kept logs of a directory have to free.
    fn shortage(&self, directory: usize, free_percent: u8) -> Shortage {
        let space = self.storage.space(self.directories.path(directory)).ok().filter(|space| space.total_bytes > 0);
        let measured =
            space.map(|it| Shortage::of(it, self.config.logs.margin_bytes, free_percent)).unwrap_or_default();
        // A disk quota shows only in failed writes.
        let is_full = self.directories.space(directory).is_full();
        Shortage { bytes: measured.bytes.max(is_full.into()), ..measured }
    }

    /// The one place that removes kept logs. `select` returns what to note of a log, or `None` if it must stay.
    /// Returns the notes of the removed ones, and whether nothing has failed.
    fn discard_kept<T>(
        &self,
        directory: usize,
        entries: &[Arc<Entry>],
        select: impl Fn(&KeptLog, &State) -> Option<T>,
    ) -> (Vec<T>, bool) {
        let mut renamed: Vec<(PathBuf, T)> = Vec::new();
        let mut result = Ok(());
        let mut rng = self.rng.lock().fork();
        for Entry { log, state } in entries.iter().map(|entry| &**entry) {
            let mut state = state.lock();
            if state.is_gone {
                continue;
            }
            let Some(note) = select(log, &state) else { continue };
            match log.give_up(&*self.storage, &mut rng) {
                Ok(path) => renamed.push((path, note)),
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
        (renamed.into_iter().map(|(_, note)| note).collect(), is_done)
    }
}
