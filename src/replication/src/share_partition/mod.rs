//! One partition as one share group consumes it, at the partition's leader (KIP-932): which records are available,
//! acquired by which member, or finished.
//!
//! Reading order: `settings`, `in_flight`, `acquire`, `acknowledge`, `recorded`, `invariants`, [`sessions`]. This file
//! has the writes to the share coordinator. The broker reads the log, runs the timers, and carries out
//! [`SharePartition::take_write`] and [`SharePartition::take_dead_letters`] after every call.
//!
//! Invariants
//! - A record is held by one member at a time. The lock is not persisted, as in Kafka: a new leader delivers the record
//!   again.
//! - A member's lock on a record ends only once the coordinator has persisted the new state, or when the lock has
//!   expired and the write has failed.
//! - One write is in flight at a time, so the coordinator receives changes in order. Changes made meanwhile go into the
//!   next write.

mod acknowledge;
mod acquire;
mod in_flight;
mod invariants;
mod recorded;
pub mod sessions;
mod settings;

#[cfg(test)]
mod tests;

pub use acknowledge::{Acknowledgement, are_well_formed};
pub use acquire::{AcquireRequest, Acquired, LogBatch};
pub use in_flight::Span;
pub use recorded::Recorded;
pub use settings::{Reset, Settings, SharePartitionConfig};

use self::in_flight::{InFlightBatch, InFlightRecords, RecordState};
use ottla_base::clock::Now;
use ottla_base::invariant::Violation;
use ottla_coordinator::share_state::{ShareState, StateBatch, StateUpdate};

/// Identifies a write to the coordinator. Later writes have higher ids.
pub type WriteId = u64;

/// The delivery state of one partition's records for one share group.
#[derive(Clone, Debug)]
pub struct SharePartition {
    state_epoch: i32,
    leader_epoch: i32,
    in_flight: InFlightRecords,
    recorded: Recorded,
    /// Whether a change is waiting to be sent in the write `next_write`.
    needs_write: bool,
    next_write: WriteId,
    is_writing: bool,
    dead_letters: Vec<DlqRange>,
    violation: Option<Violation>,
}

/// Records that are to be copied to the group's dead-letter topic. [`SharePartition::on_dead_letters_sent`] has to
/// follow.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DlqRange {
    pub offsets: Span,
    pub delivery_count: i16,
    /// Whether a member rejected the records. If false, they reached the delivery count limit.
    pub is_rejected: bool,
}

impl SharePartition {
    /// Builds the partition from the coordinator's state. Precondition: the state has a start offset, so that every
    /// leader begins at the same record.
    pub fn load(state: &ShareState, leader_epoch: i32, settings: &Settings) -> SharePartition {
        let mut partition = SharePartition {
            state_epoch: state.state_epoch,
            leader_epoch,
            in_flight: InFlightRecords::new(state.start_offset),
            recorded: Recorded::of(state),
            needs_write: false,
            next_write: 0,
            is_writing: false,
            dead_letters: Vec::new(),
            violation: None,
        };
        for batch in &state.batches {
            let offsets = Span { first: batch.first_offset.max(partition.in_flight.end()), last: batch.last_offset };
            if offsets.first > offsets.last || offsets.last == i64::MAX {
                continue;
            }
            let state = RecordState::of_id(batch.delivery_state);
            let delivery_count = batch.delivery_count;
            if state == RecordState::Archiving {
                let is_rejected = delivery_count < settings.delivery_limit;
                partition.dead_letters.push(DlqRange { offsets, delivery_count, is_rejected });
            }
            partition.in_flight.insert(InFlightBatch::new(offsets, offsets, state, delivery_count));
        }
        partition.in_flight.advance();
        partition.check_after_change();
        partition
    }

    /// The share-partition start offset: all records below it are acknowledged or archived.
    pub(crate) fn start_offset(&self) -> i64 {
        self.in_flight.start()
    }

    /// The leader epoch in which the state was loaded. Writes to the coordinator carry it.
    pub fn leader_epoch(&self) -> i32 {
        self.leader_epoch
    }

    /// Returns the state that the coordinator should have; `None` while a write is in flight.
    pub fn recorded(&self) -> Option<Recorded> {
        (!self.is_writing).then_some(self.recorded)
    }

    pub fn needs_write(&self) -> bool {
        self.needs_write
    }

    /// Handles a new log start offset. The change is written to the coordinator, so that the lag excludes deleted
    /// records.
    pub fn on_log_start(&mut self, offset: i64) {
        self.needs_write |= offset > self.in_flight.start();
        self.in_flight.drop_below(offset);
        self.check_after_change();
    }

    /// How many offsets lie between the start offset and the last record that was acquired.
    pub fn records_in_flight(&self) -> i64 {
        self.in_flight.end().saturating_sub(self.in_flight.start())
    }

    /// Releases the records of a member that is gone. Returns whether it held any.
    pub fn release(&mut self, member_id: &str, settings: &Settings) -> bool {
        self.release_matching(&|run| run.holder() == Some(member_id), settings)
    }

    /// When [`SharePartition::expire`] has something to do, on the monotonic clock.
    pub fn next_deadline(&self) -> Option<u64> {
        self.in_flight.runs().filter(|run| run.holder().is_some()).filter_map(InFlightBatch::deadline_ms).min()
    }

    /// Releases the records whose acquisition locks have expired. Returns whether there were any.
    pub fn expire(&mut self, settings: &Settings, now: Now) -> bool {
        self.release_matching(&|run| run.holder().is_some() && run.has_expired(now), settings)
    }

    fn release_matching(&mut self, applies: &dyn Fn(&InFlightBatch) -> bool, settings: &Settings) -> bool {
        let mut is_any = false;
        for run in self.in_flight.runs_mut().filter(|run| applies(run)) {
            run.begin(run.released(settings), self.next_write);
            is_any = true;
        }
        self.needs_write |= is_any;
        self.check_after_change();
        is_any
    }

    pub fn take_dead_letters(&mut self) -> Vec<DlqRange> {
        std::mem::take(&mut self.dead_letters)
    }

    /// Archives `offsets` after their dead letters were written, or after that was given up.
    pub fn on_dead_letters_sent(&mut self, offsets: Span) {
        for run in self.in_flight.split_range(offsets).filter(|run| run.state == RecordState::Archiving) {
            run.begin(RecordState::Archived, self.next_write);
            self.needs_write = true;
        }
        self.check_after_change();
    }

    /// The next write to the coordinator, if one is due. [`SharePartition::on_written`] has to follow.
    pub fn take_write(&mut self) -> Option<StateUpdate> {
        if self.is_writing || self.violation.is_some() || !std::mem::take(&mut self.needs_write) {
            return None;
        }
        self.is_writing = true;
        self.next_write += 1;
        let mut batches = Vec::new();
        let mut complete = 0;
        for run in self.in_flight.runs() {
            let Span { first, last } = run.offsets;
            if let Some(change) = &run.change {
                let delivery_state = change.to.id();
                let delivery_count = run.delivery_count;
                batches.push(StateBatch { first_offset: first, last_offset: last, delivery_state, delivery_count });
            }
            if run.change.as_ref().map_or(&run.state, |change| &change.to).is_final() {
                complete += run.offsets.count();
            }
        }
        let update = StateUpdate {
            state_epoch: self.state_epoch,
            leader_epoch: self.leader_epoch,
            // As in Kafka, this is the start offset from before this write. Tools display that value.
            start_offset: self.in_flight.start(),
            delivery_complete_count: i32::try_from(complete).unwrap_or(i32::MAX),
            batches,
        };
        self.recorded.on_sent(&update);
        Some(update)
    }

    /// Applies or drops the changes of the write that was in flight, and returns its id.
    pub fn on_written(&mut self, is_recorded: bool, settings: &Settings, now: Now) -> WriteId {
        let write = self.next_write - 1;
        self.is_writing = false;
        if is_recorded {
            self.recorded.on_confirmed();
        }
        for run in self.in_flight.runs_mut() {
            let Some(change) = run.change.take_if(|change| change.write == write) else { continue };
            // After a failed write the records stay acquired until their lock expires, so that the member can retry.
            if is_recorded || run.state == RecordState::Archiving {
                run.state = change.to;
            } else if run.has_expired(now) {
                run.state = run.released(settings);
            }
            if run.state == RecordState::Archiving {
                let is_rejected = is_recorded && change.is_rejected;
                self.dead_letters.push(DlqRange {
                    offsets: run.offsets,
                    delivery_count: run.delivery_count,
                    is_rejected,
                });
            }
        }
        self.in_flight.advance();
        self.check_after_change();
        write
    }

    /// Whether the partition can be dropped: no write to the coordinator or the dead-letter topic is pending.
    pub fn is_at_rest(&self) -> bool {
        !self.is_writing && !self.needs_write && self.in_flight.runs().all(|run| run.state != RecordState::Archiving)
    }
}
