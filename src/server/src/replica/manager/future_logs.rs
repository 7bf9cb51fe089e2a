//! Starts, resumes and cancels moves to another log directory. [`crate::replica::moves`] copies the records.

use super::{Key, ReplicaManager};
use crate::replica::move_state::{Future, FutureReplica, Move};
use crate::replica::{Replica, log_config};
use ottla_base::errors::KafkaError;
use ottla_metadata::image::MetadataImage;
use ottla_storage::log::moving::{FutureLog, MoveError, retract};
use ottla_storage::log::{Log, LogError, OpenParams, TailCache};
use ottla_storage::log_dirs::names::{DirKind, log_dir_name, suffixed_dir_name};
use ottla_storage::log_manager::FoundFuture;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// Longest name of a directory.
const NAME_MAX: usize = 255;

impl ReplicaManager {
    /// Applies `replica.alter.log.dirs.io.max.bytes.per.second`; `i64::MAX` means unlimited.
    pub fn throttle_moves(&self, bytes_per_second: i64) {
        self.moves.throttle.lock().bytes_per_second = (bytes_per_second != i64::MAX).then_some(bytes_per_second as f64);
    }

    /// AlterReplicaLogDirs: moves a replica to the log directory at `path`, or records where to create it.
    /// Returns the directory that the replica was in or was moving to, if that is another one.
    pub(crate) fn alter_log_dir(
        self: &Arc<Self>,
        topic: &str,
        index: i32,
        path: &str,
        image: &MetadataImage,
    ) -> Result<Option<PathBuf>, KafkaError> {
        let _one = self.moves.altering.lock();
        // The suffix consists of a dot, 32 digits and `-future`. A name of 32 kB is rejected before it is copied.
        if topic.len() > NAME_MAX || log_dir_name(topic, index).len() + 40 > NAME_MAX {
            return Err(KafkaError::InvalidTopicException);
        }
        let dirs = self.directories();
        let is_asked = |dir: &Path| std::path::absolute(dir).is_ok_and(|dir| dir.as_os_str() == path);
        let target = (0..dirs.all().len()).find(|at| is_asked(dirs.path(*at))).ok_or(KafkaError::LogDirNotFound)?;
        if dirs.is_offline(target) {
            return Err(KafkaError::KafkaStorageError);
        }
        if dirs.is_cordoned(target) {
            return Err(KafkaError::InvalidReplicaAssignment);
        }
        let found = image.topic(topic).filter(|t| t.partitions.contains_key(&index));
        let Some(replica) = found.and_then(|t| self.get(t.id, index)) else {
            if found.is_some_and(|t| self.why_absent(t.id, index) == KafkaError::KafkaStorageError) {
                return Err(KafkaError::KafkaStorageError);
            }
            self.moves.preferred.lock().insert((topic.to_owned(), index), target);
            let unknown = found.is_none();
            return Err(if unknown { KafkaError::UnknownTopicOrPartition } else { KafkaError::ReplicaNotAvailable });
        };
        let under_way = self.moves.moves.lock().get(&(replica.topic_id, index)).map(|m| m.target);
        let before = under_way.unwrap_or_else(|| dirs.index_of(replica.directory()));
        let before = (before != target).then(|| dirs.path(before).to_owned());
        if under_way.is_some_and(|directory| directory != target) {
            self.cancel_move(replica.topic_id, index);
        }
        if dirs.index_of(replica.directory()) == target || under_way == Some(target) {
            return Ok(before);
        }
        if (0..dirs.all().len()).any(|at| dirs.is_offline(at)) {
            // An inaccessible directory may already have a future log of this partition.
            return Err(KafkaError::KafkaStorageError);
        }
        // A move that a disk error has interrupted can be resumed.
        let left = self.moves.take_found_in(topic, index, target);
        self.moves.take_found(topic, index).into_iter().for_each(|other| self.remove_future(&replica, &other.path));
        let new = || suffixed_dir_name(topic, index, DirKind::Future, &mut self.rng.lock());
        let future =
            left.unwrap_or_else(|| FoundFuture { directory: target, path: dirs.path(target).join(new()), clean: true });
        self.begin_move(&replica, future).map(|()| before)
    }

    /// Resumes a move that was under way when the node stopped.
    pub(super) fn resume_move(self: &Arc<Self>, replica: &Arc<Replica>) {
        let current = self.directories().index_of(replica.directory());
        let mut found = self.moves.take_found(&replica.topic, replica.index);
        let next = found.iter().position(|future| future.directory != current).map(|at| found.swap_remove(at));
        found.into_iter().for_each(|other| self.remove_future(replica, &other.path));
        if let Some(next) = next {
            self.start(Move::new(replica, next));
        }
    }

    fn begin_move(&self, replica: &Arc<Replica>, future: FoundFuture) -> Result<(), KafkaError> {
        let this = Move::new(replica, future);
        let entered = self.logs([this.target]).of(this.target).enter(&*self.storage).map_err(MoveError::Target);
        if let Err(error) = entered.and_then(|()| self.open_future(&this, &mut this.future.lock())) {
            tracing::error!(
                "Cannot start to move {} to {}: {error}. The replica stays in its current log directory. Check the \
                 target directory, and request the move again.",
                log_dir_name(&replica.topic, replica.index),
                this.path.display()
            );
            if let MoveError::Target(error) = &error {
                self.directory_failed(this.target, error);
            }
            // The future log may have been partly created.
            self.remove_future(replica, &this.path);
            return Err(KafkaError::KafkaStorageError);
        }
        self.start(this);
        Ok(())
    }

    fn start(&self, this: Arc<Move>) {
        this.replica.with_partition(|partition, _| partition.log_mut().pause_cleaning(true));
        let key = this.key();
        self.moves.moves.lock().insert(key, this);
        // The replica was deleted or has failed since it was looked up.
        if self.get(key.0, key.1).is_none() {
            self.cancel_move(key.0, key.1);
        }
        self.moves.changed.notify_one();
    }

    pub(in crate::replica) fn open_future(&self, this: &Move, future: &mut Future) -> Result<(), MoveError> {
        let Future::Closed { clean } = *future else { return Ok(()) };
        let replica = &this.replica;
        let params = OpenParams {
            high_watermark: 0,
            clean_shutdown: clean,
            recovery_point: 0,
            log_start_offset: 0,
            cleaned_offset: self.cleaner.cleaned_up_to(&replica.topic, replica.index),
            is_replicated: false,
            topic_id: None,
            producer_id_expiration_ms: self.producer_id_expiration_ms.load(Ordering::Relaxed),
            // No fetch reads a future log, so it needs no cache.
            cache: Arc::new(TailCache::new(0)),
            file_cache: self.directories.file_cache(this.target),
            rng: self.rng.lock().fork(),
        };
        let now = self.clock.now();
        let mut log = Log::open(Arc::clone(&self.storage), &this.path, log_config(&replica.settings()), params, now)?;
        log.claim(replica.topic_id)?;
        let mut log = FutureLog::new(log);
        log.align(&replica.view().log, now)?;
        this.end.store(log.log().log_end_offset(), Ordering::Release);
        *future = Future::Open(Box::new(log));
        Ok(())
    }

    /// Ends a move after a disk error. The partial future log is kept until the move is requested again or the node
    /// restarts.
    pub(in crate::replica) fn drop_move(&self, this: &Arc<Move>) {
        // A new request must find either this move or its future log. Otherwise it would start a second copy.
        let _one = self.moves.altering.lock();
        self.moves.forget(this);
        let was = std::mem::replace(&mut *this.future.lock(), Future::Ended);
        if matches!(was, Future::Ended) {
            // Compaction may be paused again, for a later move.
            return;
        }
        if !this.is_cancelled.load(Ordering::Acquire) {
            let clean = match was {
                Future::Open(mut future) if !self.directories().is_offline(this.target) => {
                    future.log_mut().close_clean(self.clock.now()).is_ok()
                }
                Future::Closed { clean } => clean,
                Future::Open(_) | Future::Ended => false,
            };
            let left = FoundFuture { directory: this.target, path: this.path.clone(), clean };
            self.moves.leave(&this.replica.topic, this.replica.index, left);
        }
        this.replica.with_partition(|partition, _| partition.log_mut().pause_cleaning(false));
    }

    /// Cancels a move and removes its future log. Returns once the move can make no more changes.
    pub(super) fn cancel_move(&self, topic_id: ottla_base::ids::Uuid, index: i32) {
        let Some(this) = self.moves.moves.lock().remove(&(topic_id, index)) else { return };
        this.is_cancelled.store(true, Ordering::Release);
        let mut future = this.future.lock();
        let was = std::mem::replace(&mut *future, Future::Ended);
        drop(future);
        if matches!(was, Future::Ended) {
            return;
        }
        drop(was);
        self.remove_future(&this.replica, &this.path);
        let current = self.path_of(&this.replica);
        if let Err(error) = retract(&*self.storage, &current) {
            tracing::warn!(
                "Cannot remove the marker file of a cancelled move from {}: {error}. The replica stays in that \
                 directory. Check the disk and its permissions.",
                current.display()
            );
        }
        this.replica.with_partition(|partition, _| partition.log_mut().pause_cleaning(false));
    }

    pub(in crate::replica) fn remove_future(&self, replica: &Replica, path: &Path) {
        let name = suffixed_dir_name(&replica.topic, replica.index, DirKind::Delete, &mut self.rng.lock());
        self.set_future_aside(path, &name, Some(log_config(&replica.settings()).file_delete_delay_ms));
    }

    /// Renames a future log, and has it removed later if a delay is given.
    pub(super) fn set_future_aside(&self, path: &Path, name: &str, delay_ms: Option<u64>) {
        let to = path.with_file_name(name);
        match self.storage.rename(path, &to) {
            Ok(()) => delay_ms.into_iter().for_each(|delay_ms| self.effects.remove_dir_later(to.clone(), delay_ms)),
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => {}
            Err(error) => tracing::error!(
                "Cannot rename the unused future log {}: {error}. It keeps using disk space, and the next startup may \
                 resume its move. Check the disk and its permissions.",
                path.display()
            ),
        }
    }

    /// Removes the future logs of a partition whose moves have not resumed.
    pub(super) fn remove_found_futures(&self, topic: &str, index: i32) {
        for found in self.moves.take_found(topic, index) {
            let name = suffixed_dir_name(topic, index, DirKind::Delete, &mut self.rng.lock());
            self.set_future_aside(&found.path, &name, Some(0));
        }
    }

    /// Renames the future logs of unassigned partitions to `*-stray`, if they are the last copies. A partial copy must
    /// not become a stray beside its source, because it could later be restored in its place.
    pub(super) fn set_stray_futures_aside(&self, keep: impl Fn(&str, i32) -> bool) {
        // An offline directory may have the source.
        if self.directories.indexes().any(|directory| self.directories.is_offline(directory)) {
            return;
        }
        for (topic, index) in self.moves.found_names() {
            if keep(&topic, index) {
                continue;
            }
            for found in self.moves.take_found(&topic, index) {
                let name = suffixed_dir_name(&topic, index, DirKind::Stray, &mut self.rng.lock());
                self.set_future_aside(&found.path, &name, None);
            }
        }
    }

    /// Lists the future logs for DescribeLogDirs.
    pub(crate) fn future_replicas(&self) -> Vec<FutureReplica> {
        let moves: Vec<Arc<Move>> = self.moves.moves.lock().values().cloned().collect();
        let of = |this: &Arc<Move>| FutureReplica {
            topic: Arc::clone(&this.replica.topic),
            index: this.replica.index,
            directory: this.target,
            size: this.size.load(Ordering::Acquire),
            offset_lag: this.replica.view().log.log_end_offset - this.end.load(Ordering::Acquire),
        };
        moves.iter().map(of).collect()
    }

    pub(in crate::replica) fn is_moving(&self, key: Key) -> bool {
        self.moves.moves.lock().contains_key(&key)
    }

    /// Stops all moves, which resume at the next startup. Returns the directories with future logs that are not closed
    /// cleanly.
    pub(super) fn stop_moving(&self) -> Vec<usize> {
        self.moves.stopping.store(true, Ordering::Release);
        let mut unclean: Vec<usize> =
            self.moves.found.lock().values().flatten().filter(|f| !f.clean).map(|f| f.directory).collect();
        let moves: Vec<Arc<Move>> = self.moves.moves.lock().values().cloned().collect();
        for this in moves {
            let was = std::mem::replace(&mut *this.future.lock(), Future::Ended);
            let closed: Result<(), LogError> = match was {
                Future::Open(mut future) => future.log_mut().close_clean(self.clock.now()).map_err(LogError::from),
                Future::Closed { clean: false } => {
                    unclean.push(this.target);
                    Ok(())
                }
                Future::Closed { clean: true } | Future::Ended => Ok(()),
            };
            if let Err(error) = closed {
                tracing::error!(
                    "Cannot close the future log {} cleanly: {error}. The next startup recovers that log directory as \
                     after a crash, and resumes the move. Check the disk before you restart the node.",
                    this.path.display()
                );
                unclean.push(this.target);
            }
        }
        unclean
    }
}
