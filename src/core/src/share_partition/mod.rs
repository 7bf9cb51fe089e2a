//! One partition as one share group consumes it, at the partition's leader (KIP-932): which records are free, held by whom, or done with.
//!
//! Modules in reading order: `settings`, `window` (the records in flight), `acquire`, `acknowledge`, `recorded`, [`sessions`]. This file has the way to the
//! share coordinator. The shell reads the log, keeps the time, and carries out [`SharePartition::take_write`] and
//! [`SharePartition::take_dead_letters`] after every call.
//!
//! Invariants
//! - A record is held by one member at a time. That it is held is not recorded, as in Kafka: a new leader hands it out again.
//! - A record leaves its member only when the coordinator has that, or when its lock has run out and the coordinator has failed.
//! - One write is under way at a time, so the coordinator hears of everything in order. What comes meanwhile goes into the next one.

mod acknowledge;
mod acquire;
mod recorded;
pub mod sessions;
mod settings;
mod window;

#[cfg(test)]
mod tests;

pub use acknowledge::{Acknowledgement, are_well_formed};
pub use acquire::{Acquired, LogBatch, Wanted};
pub use recorded::Recorded;
pub use settings::{Reset, Settings, SharePartitionConfig};
pub use window::Span;

use self::window::{Run, State, Window};
use crate::coordinator::share_state::{ShareState, StateBatch, StateUpdate};
use ottla_base::clock::Now;

/// Names a write to the coordinator. They count up.
pub type WriteId = u64;

/// See the module.
#[derive(Clone, Debug)]
pub struct SharePartition {
    state_epoch: i32,
    leader_epoch: i32,
    window: Window,
    recorded: Recorded,
    /// Something waits for `next_write`.
    has_news: bool,
    next_write: WriteId,
    is_writing: bool,
    dead_letters: Vec<DeadLetters>,
}

/// Records that are to be copied to the group's dead-letter topic. [`SharePartition::on_dead_letters_sent`] has to follow.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DeadLetters {
    pub offsets: Span,
    pub delivery_count: i16,
    /// Otherwise they were delivered too often.
    pub is_rejected: bool,
}

impl SharePartition {
    /// From what the coordinator has. Precondition: that has a start offset, so every leader begins at the same place.
    pub fn load(state: &ShareState, leader_epoch: i32, settings: &Settings) -> SharePartition {
        let mut partition = SharePartition {
            state_epoch: state.state_epoch,
            leader_epoch,
            window: Window::new(state.start_offset),
            recorded: Recorded::of(state),
            has_news: false,
            next_write: 0,
            is_writing: false,
            dead_letters: Vec::new(),
        };
        for batch in &state.batches {
            let offsets = Span { first: batch.first_offset.max(partition.window.end()), last: batch.last_offset };
            if offsets.first > offsets.last || offsets.last == i64::MAX {
                continue;
            }
            let (state, delivery_count) = (State::of_id(batch.delivery_state), batch.delivery_count);
            if state == State::Archiving {
                let is_rejected = delivery_count < settings.delivery_limit;
                partition.dead_letters.push(DeadLetters { offsets, delivery_count, is_rejected });
            }
            partition.window.insert(Run::new(offsets, offsets, state, delivery_count));
        }
        partition.window.advance();
        partition
    }

    /// Everything below is done with.
    pub fn start_offset(&self) -> i64 {
        self.window.start()
    }

    /// The epoch in which it was loaded, and writes.
    pub fn leader_epoch(&self) -> i32 {
        self.leader_epoch
    }

    /// What the coordinator should have. `None` while a write is under way.
    pub fn recorded(&self) -> Option<Recorded> {
        (!self.is_writing).then_some(self.recorded)
    }

    /// Whether something waits for the next write.
    pub fn has_news(&self) -> bool {
        self.has_news
    }

    /// The log has no records below `offset` any more. The coordinator hears of it, so that the lag leaves them out.
    pub fn on_log_start(&mut self, offset: i64) {
        self.has_news |= offset > self.window.start();
        self.window.drop_below(offset);
    }

    /// From the start offset to the last record that was handed out.
    pub fn records_in_flight(&self) -> i64 {
        self.window.end().saturating_sub(self.window.start())
    }

    /// A member is gone: what it holds is free again. Says whether it held any.
    pub fn release(&mut self, member_id: &str, settings: &Settings) -> bool {
        self.give_back(&|run| run.holder() == Some(member_id), settings)
    }

    /// When [`SharePartition::expire`] has something to do, on the monotonic clock.
    pub fn next_deadline(&self) -> Option<u64> {
        self.window.runs().filter(|run| run.holder().is_some()).filter_map(Run::deadline_ms).min()
    }

    /// Takes records from members whose locks have run out. Says whether there were any.
    pub fn expire(&mut self, settings: &Settings, now: Now) -> bool {
        self.give_back(&|run| run.holder().is_some() && run.has_expired(now), settings)
    }

    fn give_back(&mut self, applies: &dyn Fn(&Run) -> bool, settings: &Settings) -> bool {
        let mut is_any = false;
        for run in self.window.runs_mut().filter(|run| applies(run)) {
            run.begin(run.released(settings), self.next_write);
            is_any = true;
        }
        self.has_news |= is_any;
        is_any
    }

    pub fn take_dead_letters(&mut self) -> Vec<DeadLetters> {
        std::mem::take(&mut self.dead_letters)
    }

    /// Or it was given up.
    pub fn on_dead_letters_sent(&mut self, offsets: Span) {
        for run in self.window.carve(offsets).filter(|run| run.state == State::Archiving) {
            run.begin(State::Archived, self.next_write);
            self.has_news = true;
        }
    }

    /// What the coordinator is to hear next. [`SharePartition::on_written`] has to follow.
    pub fn take_write(&mut self) -> Option<StateUpdate> {
        if self.is_writing || !std::mem::take(&mut self.has_news) {
            return None;
        }
        (self.is_writing, self.next_write) = (true, self.next_write + 1);
        let (mut batches, mut complete) = (Vec::new(), 0);
        for run in self.window.runs() {
            let Span { first, last } = run.offsets;
            if let Some(change) = &run.change {
                let (delivery_state, delivery_count) = (change.to.id(), run.delivery_count);
                batches.push(StateBatch { first_offset: first, last_offset: last, delivery_state, delivery_count });
            }
            if run.change.as_ref().map_or(&run.state, |change| &change.to).is_final() {
                complete += run.offsets.count();
            }
        }
        let update = StateUpdate {
            state_epoch: self.state_epoch,
            leader_epoch: self.leader_epoch,
            // As in Kafka it is the one from before this write, and tools show that.
            start_offset: self.window.start(),
            delivery_complete_count: i32::try_from(complete).unwrap_or(i32::MAX),
            batches,
        };
        self.recorded.on_sent(&update);
        Some(update)
    }

    /// The write under way is decided. Says which it was.
    pub fn on_written(&mut self, is_recorded: bool, settings: &Settings, now: Now) -> WriteId {
        let write = self.next_write - 1;
        self.is_writing = false;
        if is_recorded {
            self.recorded.on_confirmed();
        }
        for run in self.window.runs_mut() {
            let Some(change) = run.change.take_if(|change| change.write == write) else { continue };
            // A member may try again for as long as it has the lock.
            if is_recorded || run.state == State::Archiving {
                run.state = change.to;
            } else if run.has_expired(now) {
                run.state = run.released(settings);
            }
            if run.state == State::Archiving {
                let is_rejected = is_recorded && change.is_rejected;
                self.dead_letters.push(DeadLetters {
                    offsets: run.offsets,
                    delivery_count: run.delivery_count,
                    is_rejected,
                });
            }
        }
        self.window.advance();
        write
    }

    /// Whether it can be forgotten: nothing is on its way to the coordinator or to the dead-letter topic.
    pub fn is_at_rest(&self) -> bool {
        !self.is_writing && !self.has_news && self.window.runs().all(|run| run.state != State::Archiving)
    }
}
