//! Replicas that move to another log directory while they are written to (`ReplicaAlterLogDirsManager`, KIP-113).
//!
//! Owner: the replica manager. Moves begin in the handler of AlterReplicaLogDirs and when a replica is opened whose
//! future log was found at startup. [`run`] is one task on the control runtime; each move is carried out on the
//! blocking pool, as many at once as there are log directories. A partition's owner is blocked only at the end, for the
//! last bytes and their sync.
//!
//! Invariants
//! - One move per replica. Its log is not compacted meanwhile.
//! - The target directory's checkpoints know the log's start before the log is live there.
//! - Locks in this order: `altering`, `ReplicaManager::logs`, a move's future log, the partition's owner.
//! - After a transient failure, a move is retried once the others have had their turn. After a disk failure, its future
//!   log is kept, and a new request or the next startup resumes it. The copy of a compacted log then starts over.
//!   Cancelling a move removes its future log.

use super::manager::Becomes;
use super::move_state::{Future, Move};
use super::{ReplicaManager, log_config};
use ottla_net::time;
use ottla_storage::log::moving::{CHUNK_BYTES, MoveError, announce};
use ottla_storage::log::{ReadError, StorageError};
use ottla_storage::log_dirs::names::{DirKind, log_dir_name, suffixed_dir_name};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::task::JoinSet;

/// Longest sleep of a move before it checks whether it should end.
const SLEEP_MS_MAX: u64 = 50;
/// The minimum backoff of a stalled move, during which other moves run.
const BACKOFF_MS: u64 = 500;

enum Step {
    Copied(u64),
    Wait,
    Over,
}

/// Carries out moves until dropped.
pub async fn run(manager: Arc<ReplicaManager>) {
    let most = manager.directories().all().len().max(1);
    let mut running: JoinSet<()> = JoinSet::new();
    loop {
        let changed = manager.moves.changed.notified();
        let mut rest = None;
        while running.len() < most && rest.is_none() {
            match manager.moves.next(manager.clock.now().mono_ms) {
                Some(Ok(next)) => {
                    let manager = Arc::clone(&manager);
                    running.spawn_blocking(move || carry_out(&manager, &next));
                }
                Some(Err(left_ms)) => rest = Some(Duration::from_millis(left_ms)),
                None => break,
            }
        }
        tokio::select! {
            () = changed => {}
            Some(_) = running.join_next() => {}
            () = time::sleep(rest.unwrap_or_default()), if rest.is_some() => {}
        }
    }
}

/// Runs a move until it ends or stalls. Other moves then get their turn, which may free disk space.
fn carry_out(manager: &Arc<ReplicaManager>, this: &Arc<Move>) {
    while !manager.moves.is_over(this) {
        let error = match manager.step(this) {
            Ok(Step::Copied(bytes)) => {
                this.is_held_up.store(false, Ordering::Release);
                throttle_copy(manager, this, bytes);
                continue;
            }
            Ok(Step::Wait) => return back_off(manager, this),
            Ok(Step::Over) => return manager.moves.forget(this),
            Err(error) => error,
        };
        let name = log_dir_name(&this.replica.topic, this.replica.index);
        let passes = match &error {
            MoveError::Target(error) => error.passes(),
            // The source log may just have been closed. The code that serves it decides whether its disk has failed.
            MoveError::Source(error) => !matches!(error, ReadError::Corrupt { .. } | ReadError::Lost { .. }),
            MoveError::Rejected(_) => false,
        };
        if let (false, MoveError::Source(error)) = (passes, &error) {
            manager.report_read(&this.replica, error);
        }
        if !passes {
            tracing::error!(
                "Cannot move {name} to {}: {error}. The replica stays in its current log directory. Fix the cause; if \
                 the move does not resume, cancel it and request it again.",
                this.path.display()
            );
        } else if !this.is_held_up.swap(true, Ordering::AcqRel) {
            tracing::warn!(
                "The move of {name} to {} is paused: {error}. The replica is still served from its current log \
                 directory, and the move is retried. If it stays paused, check both disks and their free space.",
                this.path.display()
            );
        }
        if let MoveError::Target(error) = &error {
            manager.directory_failed(this.target, error);
        }
        if passes {
            this.look_again();
            return back_off(manager, this);
        }
        // As in Kafka, a move that cannot copy its records stays pending until it is cancelled.
        if matches!(error, MoveError::Target(_)) {
            manager.drop_move(this);
        }
        return;
    }
}

fn back_off(manager: &ReplicaManager, this: &Move) {
    this.backoff_until_ms.store(manager.clock.now().mono_ms + BACKOFF_MS, Ordering::Release);
    this.begun.store(false, Ordering::Release);
}

/// Sleeps to enforce `replica.alter.log.dirs.io.max.bytes.per.second`.
fn throttle_copy(manager: &ReplicaManager, this: &Move, bytes: u64) {
    let now_ms = || manager.clock.now().mono_ms as f64;
    let mut cost = bytes as f64 * 1000.0;
    while !manager.moves.is_over(this) {
        let left = {
            let mut throttle = manager.moves.throttle.lock();
            // The limit may be removed at any time.
            let Some(rate) = throttle.bytes_per_second else { return throttle.throttled_until_ms = 0.0 };
            let until = throttle.throttled_until_ms.max(now_ms()) + std::mem::take(&mut cost) / rate.max(1e-3);
            // The delay is at most one quota window.
            throttle.throttled_until_ms = until.min(now_ms() + throttle.window_ms);
            throttle.throttled_until_ms - now_ms()
        };
        if left < 1.0 {
            return;
        }
        std::thread::sleep(Duration::from_millis((left as u64).clamp(1, SLEEP_MS_MAX)));
    }
}

impl ReplicaManager {
    fn step(self: &Arc<Self>, this: &Arc<Move>) -> Result<Step, MoveError> {
        let dirs = self.directories();
        let key = this.key();
        let is_served = self.get(key.0, key.1).is_some_and(|replica| Arc::ptr_eq(&replica, &this.replica));
        if !is_served || dirs.is_offline(this.target) {
            self.drop_move(this);
            return Ok(Step::Over);
        }
        if !dirs.space(this.target).admits_copy(CHUNK_BYTES.into()) {
            if !this.has_waited_for_space.swap(true, Ordering::AcqRel) {
                tracing::warn!(
                    "The move of {} waits for disk space in {}. The replica is still served from its current log \
                     directory, but is not compacted until the move ends. Free space on the target disk, or cancel the \
                     move by assigning the replica to its current directory.",
                    log_dir_name(&this.replica.topic, this.replica.index),
                    dirs.path(this.target).display()
                );
            }
            return Ok(Step::Wait);
        }
        let view = this.replica.view();
        self.logs([this.target]).of(this.target).enter(&*self.storage)?;
        let mut guard = this.future.lock();
        match self.open_future(this, &mut guard) {
            Ok(()) => {}
            Err(MoveError::Rejected(reason)) => {
                // The log belongs to another topic of this name, or cannot be recovered, so the copy starts over.
                tracing::warn!(
                    "Cannot use the future log {}: {reason}. It is deleted, and the move starts again from the \
                     beginning. No action is needed.",
                    this.path.display()
                );
                self.remove_future(&this.replica, &this.path);
                *guard = Future::Closed { clean: true };
                return Ok(Step::Wait);
            }
            Err(error) => return Err(error),
        }
        let Future::Open(future) = &mut *guard else { return Ok(Step::Over) };
        let now = self.clock.now();
        future.log_mut().set_config(log_config(&this.replica.settings()));
        let copied = future.copy(&view.log, now)?;
        future.take_effects().into_iter().for_each(|effect| self.effects.run(key, effect));
        this.end.store(future.log().log_end_offset(), Ordering::Release);
        this.size.store(future.log_mut().snapshot().size(), Ordering::Release);
        if copied > 0 {
            // Rolled segments keep their files open until they are flushed.
            if future.log().flushed_end_offset() < future.log().active_segment_base_offset() {
                future.flush(now)?;
            }
            return Ok(Step::Copied(copied));
        }
        // Flushing now shortens the final sync.
        future.flush(now)?;
        drop(guard);
        self.promote(this)
    }

    /// Replaces the current log with the future log, which has caught up.
    fn promote(self: &Arc<Self>, this: &Arc<Move>) -> Result<Step, MoveError> {
        let replica = &this.replica;
        let storage = &self.storage;
        let dirs = self.directories();
        let name = (replica.topic.to_string(), replica.index);
        self.check_no_leftover(&name.0, name.1)?;
        let source = dirs.index_of(replica.directory());
        let (live, gone) = {
            let mut rng = self.rng.lock();
            (log_dir_name(&name.0, name.1), suffixed_dir_name(&name.0, name.1, DirKind::Delete, &mut rng))
        };
        let mut logs = self.logs([source, this.target]);
        let mut guard = this.future.lock();
        let Future::Open(future) = &mut *guard else { return Ok(Step::Over) };
        let view = replica.view();
        let start = view.log.log_start_offset.max(future.log().log_start_offset());
        let high_watermark = view.log.high_watermark.min(future.log().log_end_offset());
        logs.of(this.target).insert(&**storage, &name, [start, future.log().recovery_point(), high_watermark])?;
        let old = dirs.path(source).join(&live);
        announce(&**storage, &old).map_err(|e| MoveError::Source(ReadError::Storage(StorageError::new(&old, e))))?;
        let id = dirs.all().get(this.target).map(|dir| dir.id);
        let space = Arc::clone(dirs.space(this.target));
        let Some(id) = id else { return Ok(Step::Over) };
        let done = replica.take_over(id, space, |log, now| future.take_over(log, start, (&live, &gone), now));
        this.end.store(future.log().log_end_offset(), Ordering::Release);
        if !done? {
            return Ok(Step::Copied(0));
        }
        // `future` now holds the old log, which keeps its name if the rename has failed.
        if future.log().dir().ends_with(&live) {
            self.add_leftover(&name.0, name.1, source, Becomes::Away(DirKind::Delete));
        }
        *guard = Future::Ended;
        drop(guard);
        self.replicas.write().update_directory(this.key());
        self.moves.forget(this);
        let forgotten = logs.of(source).forget(&**storage, &BTreeSet::from([name.clone()]));
        // Move the cleaner's entry before unlocking, because a truncation in the new directory must find it there.
        self.move_cleaned(&name, source, this.target);
        drop(logs);
        if let Err(error) = forgotten {
            self.directory_failed(source, &error);
        }
        tracing::info!(
            "The current replica is successfully replaced with the future replica for {live}: it is in {}",
            dirs.path(this.target).display()
        );
        self.effects
            .remove_dir_later(dirs.path(source).join(gone), log_config(&replica.settings()).file_delete_delay_ms);
        self.queue_assignment(this.key(), id);
        self.effects.changes.mark();
        Ok(Step::Over)
    }
}
