//! Decides each operation's response and record, with Kafka's checks in Kafka's order (`ShareCoordinatorShard`).
//! Nothing is changed here.

use super::api::*;
use super::batches::combine;
use super::records::{Change, Progress, Snapshot};
use super::{ShareCoordinator, StoredState};
use ottla_base::errors::{ApiError, KafkaError};

/// The most state batches of one share partition. Their snapshot takes 1 MB, the topic's default limit.
const BATCHES_MAX: usize = 50_000;

/// The summary of a share partition that has no state.
const NO_STATE: StateSummary = StateSummary {
    state_epoch: 0,
    leader_epoch: 0,
    start_offset: UNINITIALIZED_START_OFFSET,
    delivery_complete_count: UNINITIALIZED_DELIVERY_COMPLETE_COUNT,
};

impl ShareCoordinator {
    pub(super) fn decide(
        &self,
        key: &SharePartitionKey,
        operation: Operation,
        wall_ms: i64,
    ) -> Result<(OperationOutcome, Option<Change>), ApiError> {
        not_negative("partition id", key.partition)?;
        let kept = self.partitions.get(key);
        let exists = || require(self.image.partition(key.topic_id, key.partition).is_some(), UNKNOWN);
        match operation {
            Operation::Initialize { state_epoch, start_offset } => {
                not_negative("state epoch", state_epoch)?;
                require(kept.is_none_or(|kept| kept.state_epoch <= state_epoch), KafkaError::FencedStateEpoch)?;
                exists()?;
                if kept.is_none() && self.is_full() {
                    return Err(memory_limit_error());
                }
                Ok((OperationOutcome::Done, Some(initial_snapshot(kept, state_epoch, start_offset, wall_ms))))
            }
            Operation::Read { leader_epoch } => {
                not_negative("leader epoch", leader_epoch)?;
                let kept = state_for_leader(kept, leader_epoch, "Read")?;
                exists()?;
                let Snapshot { progress, state_epoch, .. } = &kept.state;
                let state_epoch = *state_epoch;
                let start_offset = progress.start_offset;
                let fence = (kept.leader_epoch != leader_epoch)
                    .then(|| self.change(kept, Progress { leader_epoch, batches: Vec::new(), ..*progress }, wall_ms));
                Ok((
                    OperationOutcome::State(ShareState {
                        state_epoch,
                        start_offset,
                        batches: progress.batches.clone(),
                    }),
                    fence,
                ))
            }
            Operation::Write(update) => {
                not_negative("leader epoch", update.leader_epoch)?;
                not_negative("state epoch", update.state_epoch)?;
                let kept = state_for_leader(kept, update.leader_epoch, "Write")?;
                require(kept.state_epoch <= update.state_epoch, KafkaError::FencedStateEpoch)?;
                exists()?;
                let progress = progress_of(&kept.state.progress, &update);
                self.check_memory(&kept.state.progress.batches, &progress)?;
                Ok((OperationOutcome::Done, Some(self.change(kept, progress, wall_ms))))
            }
            Operation::Delete => exists().map(|()| (OperationOutcome::Done, kept.map(|_| Change::Tombstone))),
            Operation::Summary => exists().map(|()| (OperationOutcome::Summary(kept.map_or(NO_STATE, summary)), None)),
        }
    }

    /// Returns the record for `update`: an update record, or a merged snapshot once `updates_per_snapshot` is reached.
    fn change(&self, kept: &StoredState, update: Progress, wall_ms: i64) -> Change {
        if kept.updates < self.config.updates_per_snapshot {
            return Change::Update(update);
        }
        let batches = combine(&kept.state.progress.batches, &update.batches, update.start_offset);
        Change::Snapshot(Snapshot {
            progress: Progress { snapshot_epoch: update.snapshot_epoch.wrapping_add(1), batches, ..update },
            state_epoch: kept.state.state_epoch,
            create_timestamp: wall_ms,
            write_timestamp: wall_ms,
        })
    }

    fn is_full(&self) -> bool {
        self.config.memory.used() >= self.config.memory.limit()
    }

    /// Checks the memory limits. An update that does not grow the state always passes.
    fn check_memory(&self, so_far: &[StateBatch], update: &Progress) -> Result<(), ApiError> {
        let allowed = if self.is_full() { 0 } else { BATCHES_MAX }.max(so_far.len());
        // Merging can at most double the total number of batches, so merge only if that bound exceeds the limit.
        let fits = 2 * (so_far.len() + update.batches.len()) <= allowed
            || combine(so_far, &update.batches, update.start_offset).len() <= allowed;
        if fits { Ok(()) } else { Err(memory_limit_error()) }
    }
}

const UNKNOWN: KafkaError = KafkaError::UnknownTopicOrPartition;

fn require(holds: bool, otherwise: KafkaError) -> Result<(), ApiError> {
    if holds { Ok(()) } else { Err(ApiError::bare(otherwise)) }
}

fn not_negative(name: &str, value: i32) -> Result<(), ApiError> {
    match value {
        0.. => Ok(()),
        _ => Err(ApiError::new(KafkaError::InvalidRequest, format!("The {name} cannot be a negative number."))),
    }
}

fn memory_limit_error() -> ApiError {
    ApiError::new(KafkaError::CoordinatorNotAvailable, "The share coordinator has no memory left for more state.")
}

/// Returns the state for a leader's request. Fails if the share partition is uninitialized or `leader_epoch` is fenced.
fn state_for_leader<'a>(
    kept: Option<&'a StoredState>,
    leader_epoch: i32,
    verb: &str,
) -> Result<&'a StoredState, ApiError> {
    let kept = kept.ok_or_else(|| {
        let text = format!("{verb} operation on uninitialized share partition not allowed.");
        ApiError::new(KafkaError::InvalidRequest, text)
    })?;
    require(kept.leader_epoch <= leader_epoch, KafkaError::FencedLeaderEpoch).map(|()| kept)
}

fn initial_snapshot(kept: Option<&StoredState>, state_epoch: i32, start_offset: i64, wall_ms: i64) -> Change {
    let is_known = start_offset != UNINITIALIZED_START_OFFSET;
    let progress = Progress {
        snapshot_epoch: kept.map_or(0, |kept| kept.state.progress.snapshot_epoch.wrapping_add(1)),
        start_offset,
        delivery_complete_count: if is_known { 0 } else { UNINITIALIZED_DELIVERY_COMPLETE_COUNT },
        ..Progress::default()
    };
    Change::Snapshot(Snapshot { progress, state_epoch, create_timestamp: wall_ms, write_timestamp: wall_ms })
}

/// Builds the progress to record for a write. Writes may arrive out of order, so the start offset never decreases, nor
/// does the delivery complete count at the same start offset. Only a read changes the leader epoch.
fn progress_of(now: &Progress, update: &StateUpdate) -> Progress {
    let (start_offset, delivery_complete_count) =
        (now.start_offset, now.delivery_complete_count).max((update.start_offset, update.delivery_complete_count));
    Progress { start_offset, delivery_complete_count, batches: combine(&[], &update.batches, start_offset), ..*now }
}

fn summary(kept: &StoredState) -> StateSummary {
    let Progress { leader_epoch, start_offset, delivery_complete_count, .. } = kept.state.progress;
    StateSummary { state_epoch: kept.state.state_epoch, leader_epoch, start_offset, delivery_complete_count }
}
