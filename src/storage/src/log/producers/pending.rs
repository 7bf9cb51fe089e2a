//! The changes to producers that wait for a write of the log.
//!
//! One write covers several appends. Each append works on its own copies of the producers, and only adds to the lists
//! here, so a rejected append is undone by truncating them.

use super::{CompletedTxn, ProducerStateEntry};
use smallvec::SmallVec;

#[derive(Debug, Default)]
pub(crate) struct Pending {
    /// A later entry of a producer supersedes the earlier ones.
    pub(super) producers: SmallVec<ProducerStateEntry, 1>,
    /// The first offsets and producers of new transactions.
    pub(super) started: SmallVec<(i64, i64), 2>,
    /// The producers whose verification guards these appends have consumed.
    pub(super) verified: SmallVec<i64, 2>,
    pub completed: SmallVec<CompletedTxn, 1>,
    accepted: Lengths,
}

/// The lengths of the lists before the current append.
#[derive(Debug, Default)]
struct Lengths {
    producers: usize,
    started: usize,
    verified: usize,
    completed: usize,
}

impl Pending {
    /// Returns the state of a producer that an accepted append has changed.
    pub(super) fn find_accepted(&self, producer_id: i64) -> Option<&ProducerStateEntry> {
        self.producers[..self.accepted.producers].iter().rfind(|entry| entry.producer_id == producer_id)
    }

    /// Returns the index of the current append's copy of a producer, and makes that copy if necessary.
    pub(super) fn working_copy(&mut self, producer_id: i64, committed: Option<&ProducerStateEntry>) -> usize {
        let latest = match self.producers.iter().rposition(|entry| entry.producer_id == producer_id) {
            Some(at) if at >= self.accepted.producers => return at,
            Some(at) => Some(&self.producers[at]),
            None => committed,
        };
        let copy = latest.map_or_else(|| ProducerStateEntry::empty(producer_id), ProducerStateEntry::clone);
        self.producers.push(copy);
        self.producers.len() - 1
    }

    /// Keeps the changes of the current append, and begins the next one.
    pub(crate) fn accept(&mut self) {
        self.accepted = Lengths {
            producers: self.producers.len(),
            started: self.started.len(),
            verified: self.verified.len(),
            completed: self.completed.len(),
        };
    }

    /// Discards the changes of the current append.
    pub(crate) fn roll_back(&mut self) {
        self.producers.truncate(self.accepted.producers);
        self.started.truncate(self.accepted.started);
        self.verified.truncate(self.accepted.verified);
        self.completed.truncate(self.accepted.completed);
    }
}
