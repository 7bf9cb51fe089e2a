//! The share coordinator, which stores each share group's delivery state on behalf of the partition leaders
//! (`ShareCoordinatorShard`).
//!
//! In reading order: [`api`], this file (the state and its replay), `rules` (the decisions), [`batches`], [`records`].
//!
//! `__share_group_state` is not compacted. A share partition is its last snapshot and the updates after it, and the log
//! is pruned up to the oldest such snapshot. Share partitions that rarely change get a new snapshot, so that they do
//! not block pruning.
//!
//! Invariants
//! - Every response waits until the state that it read is committed.
//! - The log is pruned only of what committed records supersede.
//! - A shard in which nothing happens has no timer, after a last round of snapshots and pruning.

pub mod api;
pub mod batches;
pub mod records;
mod rules;
#[cfg(test)]
mod tests;

pub use api::{
    Operation, OperationOutcome, Prune, SharePartitionKey, ShareState, ShareStateRequest, ShareStateResponse,
    StateBatch, StateSummary, StateUpdate, UNINITIALIZED_START_OFFSET,
};

use super::memory::{Held, Memory};
use super::meter::Meter;
use super::runtime::{Cx, Replay, ReplayEnv, RequestToken, StateMachine, WriteFailure, operation_error};
use ottla_base::clock::Now;
use ottla_base::errors::{ApiError, KafkaError};
use ottla_metadata::MetadataImage;
use records::{Change, Progress, ShareStateRecord, Snapshot};
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;

/// The memory limit for share state, enough for about a million share partitions.
const BYTES_MAX: usize = 256 << 20;
/// The interval at which a pending prune checks whether its records are committed.
const COMMIT_CHECK_MS: u64 = 1_000;

/// The `share.coordinator.…` settings, with Kafka's defaults.
#[derive(Clone, Debug)]
pub struct ShareCoordinatorConfig {
    /// `….snapshot.update.records.per.snapshot`.
    pub updates_per_snapshot: u32,
    /// `….cold.partition.snapshot.interval.ms`.
    pub cold_snapshot_interval_ms: u32,
    /// `….state.topic.prune.interval.ms`.
    pub prune_interval_ms: u32,
    /// The memory budget shared by all shards of the node.
    pub memory: Arc<Memory>,
    /// Kafka's `write-total`, of all shards: writes of a state, and reads that record a new leader.
    pub writes: Arc<Meter>,
}

impl Default for ShareCoordinatorConfig {
    fn default() -> Self {
        ShareCoordinatorConfig {
            updates_per_snapshot: 500,
            cold_snapshot_interval_ms: 300_000,
            prune_interval_ms: 300_000,
            memory: Arc::new(Memory::new(BYTES_MAX)),
            writes: Arc::default(),
        }
    }
}

/// One shard of the share coordinator.
#[derive(Debug)]
pub struct ShareCoordinator {
    config: ShareCoordinatorConfig,
    image: Arc<MetadataImage>,
    partitions: BTreeMap<SharePartitionKey, StoredState>,
    /// One past the last record that was replayed.
    end_offset: i64,
    high_watermark: i64,
}

#[derive(Debug, Default)]
struct StoredState {
    /// The last snapshot with its updates.
    state: Snapshot,
    /// The highest leader epoch and state epoch in this share partition's records. Requests with lower epochs are
    /// fenced. They are kept apart from `state`, whose leader epoch is reset to 0 by an initialization.
    leader_epoch: i32,
    state_epoch: i32,
    /// The number of updates counted towards `updates_per_snapshot`. A snapshot resets it only if that limit was
    /// reached.
    updates: u32,
    /// The offset of the first record that this state needs.
    snapshot_offset: i64,
    /// The number of batches that memory is reserved for, and the reservation.
    reservation: Option<(usize, Held)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Timer {
    SnapshotCold,
    Prune,
    PruneWhenCommitted,
}

/// A pruning that waits for the high watermark to reach `end_offset`.
#[derive(Clone, Copy, Debug)]
pub struct Redundant {
    below: i64,
    end_offset: i64,
}

impl ShareCoordinator {
    pub fn new(config: ShareCoordinatorConfig, image: Arc<MetadataImage>) -> ShareCoordinator {
        ShareCoordinator { config, image, partitions: BTreeMap::new(), end_offset: 0, high_watermark: 0 }
    }

    /// Iterates over the latest state of all share partitions, including uncommitted changes.
    pub(crate) fn partitions(&self) -> impl Iterator<Item = (&SharePartitionKey, &Snapshot)> {
        self.partitions.iter().map(|(key, kept)| (key, &kept.state))
    }

    fn apply(&mut self, offset: i64, key: SharePartitionKey, change: Change) {
        let fixed_bytes = size_of::<(SharePartitionKey, StoredState)>() + key.group_id.len();
        let kept = match change {
            Change::Tombstone => return drop(self.partitions.remove(&key)),
            Change::Snapshot(snapshot) => {
                let kept = self.partitions.entry(key).or_default();
                if kept.updates >= self.config.updates_per_snapshot {
                    kept.updates = 0;
                }
                kept.state = snapshot;
                kept.snapshot_offset = offset;
                kept
            }
            Change::Update(update) => {
                // An update without an earlier snapshot was left behind by pruning. A snapshot or a tombstone follows
                // it in the log.
                let kept = self.partitions.entry(key).or_insert_with(|| {
                    let progress = Progress { batches: Vec::new(), ..update };
                    let state = Snapshot { progress, ..Snapshot::default() };
                    StoredState { state, snapshot_offset: offset, ..StoredState::default() }
                });
                kept.updates = kept.updates.saturating_add(1);
                merge(&mut kept.state.progress, &update);
                kept
            }
        };
        kept.leader_epoch = kept.leader_epoch.max(kept.state.progress.leader_epoch);
        kept.state_epoch = kept.state_epoch.max(kept.state.state_epoch);
        let batches = kept.state.progress.batches.capacity();
        if kept.reservation.as_ref().is_none_or(|(held_for, _)| *held_for != batches) {
            kept.reservation =
                Some((batches, self.config.memory.hold(fixed_bytes + batches * size_of::<StateBatch>())));
        }
    }

    fn snapshot_cold(&self, cx: &mut Cx<'_, Self>) {
        // If every snapshot has already been rewritten, they are adjacent at the end of the log, and rewriting them
        // again gains nothing.
        if self.partitions().all(|(_, state)| state.create_timestamp != state.write_timestamp) {
            return;
        }
        let interval_ms = self.config.cold_snapshot_interval_ms;
        let now_ms = cx.now.wall_ms;
        for (key, state) in self.partitions() {
            if now_ms.saturating_sub(state.write_timestamp) >= interval_ms.into() {
                let mut again = Snapshot { write_timestamp: now_ms, ..state.clone() };
                again.progress.snapshot_epoch = again.progress.snapshot_epoch.wrapping_add(1);
                write(key.clone(), Change::Snapshot(again), cx);
            }
        }
        cx.schedule(Timer::SnapshotCold, interval_ms.into(), None);
    }

    fn prune(&self, waiting: Option<Redundant>, cx: &mut Cx<'_, Self>) {
        let redundant = waiting.unwrap_or_else(|| {
            let oldest = self.partitions.values().map(|kept| kept.snapshot_offset).min();
            // The last record stays, as in Kafka.
            Redundant { below: oldest.unwrap_or(self.end_offset - 1), end_offset: self.end_offset }
        });
        if self.high_watermark < redundant.end_offset {
            cx.schedule(Timer::PruneWhenCommitted, COMMIT_CHECK_MS, Some(redundant));
        } else if redundant.below > 0 {
            cx.call(Prune(redundant.below));
        }
    }
}

fn merge(so_far: &mut Progress, update: &Progress) {
    if update.start_offset != UNINITIALIZED_START_OFFSET {
        so_far.start_offset = update.start_offset;
    }
    if update.leader_epoch != -1 {
        so_far.leader_epoch = update.leader_epoch;
    }
    so_far.delivery_complete_count = update.delivery_complete_count;
    so_far.batches = batches::combine(&so_far.batches, &update.batches, so_far.start_offset);
}

/// Writes one record as its own batch, because a batch of many could exceed the topic's size limit.
fn write(key: SharePartitionKey, change: Change, cx: &mut Cx<'_, ShareCoordinator>) {
    cx.write(vec![ShareStateRecord { key, change }], Replay::Yes, None);
}

impl StateMachine for ShareCoordinator {
    type Record = ShareStateRecord;
    type Request = ShareStateRequest;
    type Response = ShareStateResponse;
    type TimerKey = Timer;
    type TimerTask = Option<Redundant>;
    type Followup = Infallible;
    type Call = Prune;

    fn on_metadata(&mut self, image: &Arc<MetadataImage>) {
        if !Arc::ptr_eq(&self.image, image) {
            self.image = Arc::clone(image);
        }
    }

    fn steps(&self, request: &ShareStateRequest, _: Now) -> usize {
        match request {
            ShareStateRequest::Operation(..) => 1,
            ShareStateRequest::TopicsDeleted(topic_ids) => self.partitions.len() * topic_ids.len(),
        }
    }

    fn timer_steps(&self, _: &Timer) -> usize {
        self.partitions.len()
    }

    fn handle(&mut self, token: RequestToken, request: ShareStateRequest, cx: &mut Cx<'_, Self>) {
        let response = match request {
            ShareStateRequest::Operation(key, operation) => {
                let is_counted = matches!(operation, Operation::Write(_) | Operation::Read { .. });
                self.decide(&key, operation, cx.now.wall_ms).map(|(reply, change)| {
                    if let Some(change) = change {
                        self.config.writes.mark(is_counted.into());
                        write(key, change, cx);
                    }
                    reply
                })
            }
            ShareStateRequest::TopicsDeleted(topic_ids) => {
                for key in self.partitions.keys().filter(|key| topic_ids.contains(&key.topic_id)) {
                    write(key.clone(), Change::Tombstone, cx);
                }
                Ok(OperationOutcome::Done)
            }
        };
        cx.reply_when_committed(token, response);
    }

    fn replay(&mut self, offset: i64, _: i64, record: ShareStateRecord, env: &mut ReplayEnv<'_, Self>) {
        // An update supersedes no earlier record, so it does not start the snapshot and pruning timers.
        if !matches!(record.change, Change::Update(_)) {
            let ShareCoordinatorConfig { cold_snapshot_interval_ms, prune_interval_ms, .. } = self.config;
            for (timer, ms) in [(Timer::SnapshotCold, cold_snapshot_interval_ms), (Timer::Prune, prune_interval_ms)] {
                if env.timers.deadline(&timer).is_none() {
                    env.timers.schedule(timer, env.now.mono_ms.saturating_add(ms.into()), None);
                }
            }
        }
        self.end_offset = offset + 1;
        self.apply(offset, record.key, record.change);
    }

    fn on_decided(&mut self, followup: Infallible, _: Result<(), WriteFailure>, _: &mut Cx<'_, Self>) {
        match followup {}
    }

    fn on_high_watermark(&mut self, high_watermark: i64, _: &mut ReplayEnv<'_, Self>) {
        self.high_watermark = high_watermark;
    }

    fn on_timer(&mut self, timer: Timer, waiting: Option<Redundant>, cx: &mut Cx<'_, Self>) {
        match timer {
            Timer::SnapshotCold => self.snapshot_cold(cx),
            Timer::Prune | Timer::PruneWhenCommitted => self.prune(waiting, cx),
        }
    }

    fn on_loaded(&mut self, _: &mut Cx<'_, Self>) {}

    fn on_unloaded(&mut self, _: &mut Cx<'_, Self>) {}

    fn error_response(_: ShareStateResponse, error: KafkaError) -> ShareStateResponse {
        Err(ApiError::bare(operation_error(error)))
    }
}
