//! Tracks transactions during a cleaning, to decide which batches and markers may be removed
//! (`CleanedTransactionMetadata`).
//!
//! It receives the log's batches in order, and the aborted transactions from the indexes. A marker may be removed once
//! no batch of its transaction precedes it. Batches of aborted transactions may always be removed.

use super::super::txn_index::AbortedTxn;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap};

/// The kind of a control batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Marker {
    Abort,
    Commit,
    /// A control batch that compaction has emptied.
    Empty,
    /// Another control record.
    Other,
}

/// An aborted transaction that sorts by its first offset.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct ByStart(i64, AbortedTxn);

#[derive(Debug, Default)]
pub(super) struct Transactions {
    committed: BTreeSet<i64>,
    /// The current aborted transaction of each producer, and whether one of its batches was seen.
    aborted: BTreeMap<i64, (AbortedTxn, bool)>,
    upcoming: BinaryHeap<Reverse<ByStart>>,
    /// The aborted transactions whose marker is kept. They go into the new segment's index.
    pub retained: Vec<AbortedTxn>,
}

impl Transactions {
    pub(crate) fn add_aborted(&mut self, txns: Vec<AbortedTxn>) {
        self.upcoming.extend(txns.into_iter().map(|txn| Reverse(ByStart(txn.first_offset, txn))));
    }

    fn consume_up_to(&mut self, offset: i64) {
        while let Some(Reverse(ByStart(first, _))) = self.upcoming.peek()
            && *first <= offset
        {
            if let Some(Reverse(ByStart(_, txn))) = self.upcoming.pop() {
                self.aborted.entry(txn.producer_id).or_insert((txn, false));
            }
        }
    }

    /// Records a control batch, and returns whether it may be removed.
    pub(crate) fn on_control_batch(&mut self, producer_id: i64, last_offset: i64, marker: Marker) -> bool {
        self.consume_up_to(last_offset);
        match marker {
            Marker::Empty => true,
            Marker::Other => false,
            Marker::Commit => !self.committed.remove(&producer_id),
            Marker::Abort => match self.aborted.remove(&producer_id) {
                Some((txn, true)) => {
                    self.retained.push(txn);
                    false
                }
                _ => true,
            },
        }
    }

    /// Records a data batch, and returns whether it belongs to an aborted transaction.
    pub(crate) fn on_batch(&mut self, producer_id: i64, last_offset: i64, transactional: bool) -> bool {
        self.consume_up_to(last_offset);
        if !transactional {
            return false;
        }
        match self.aborted.get_mut(&producer_id) {
            Some((_, met)) => {
                *met = true;
                true
            }
            None => {
                self.committed.insert(producer_id);
                false
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn markers_stay_as_long_as_batches_of_their_transaction_do() {
        let txn = |producer_id, first_offset, last_offset| AbortedTxn {
            producer_id,
            first_offset,
            last_offset,
            last_stable_offset: last_offset + 1,
        };
        let mut t = Transactions::default();
        t.add_aborted(vec![txn(2, 5, 9), txn(1, 0, 4)]);
        t.add_aborted(vec![txn(1, 0, 4)]);
        assert!(t.on_batch(1, 0, true), "aborted");
        assert!(!t.on_batch(3, 1, true), "committed");
        assert!(!t.on_batch(1, 2, false), "not transactional");
        assert!(!t.on_control_batch(1, 4, Marker::Abort), "a batch of the transaction remains");
        assert!(!t.on_control_batch(3, 5, Marker::Commit), "a batch of the transaction remains");
        assert!(t.on_control_batch(2, 9, Marker::Abort), "no batch of the transaction remains");
        assert!(t.on_control_batch(4, 10, Marker::Commit), "no batch of the transaction remains");
        assert!(t.on_control_batch(4, 11, Marker::Empty) && !t.on_control_batch(4, 12, Marker::Other));
        assert_eq!(t.retained, vec![txn(1, 0, 4)]);
    }
}
