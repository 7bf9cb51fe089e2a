//! Transaction verification (KIP-890): keeps a transaction from beginning in a partition without its coordinator's
//! knowledge, where it would hang for ever.
//!
//! Before the first batch of a transaction the leader takes a guard here, and then asks the coordinator. A marker that
//! arrives in between invalidates the guard. The producer state owns the guards, and does not persist them.

use ottla_record::batch::BatchHeader;
use std::collections::BTreeMap;

/// A partition keeps at least this many of its newest verifications, and at most twice as many.
const KEPT: u64 = 10_000;

/// A producer in one of its epochs (`ProducerIdAndEpoch`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Producer {
    pub id: i64,
    pub epoch: i16,
}

impl Producer {
    /// The producer in an error response.
    pub const NONE: Producer = Producer { id: -1, epoch: -1 };

    pub fn of(header: &BatchHeader) -> Producer {
        Producer { id: header.producer_id, epoch: header.producer_epoch }
    }
}

/// A token that ties an append to the verification of its transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct VerificationGuard {
    number: u64,
    /// This distinguishes guards with the same number, because numbering restarts when a log is opened.
    log_end_offset: i64,
}

/// The check that a transactional batch must pass.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TxnCheck {
    /// No check: the batch is not transactional, or verification is off.
    None,
    /// The transaction must be open in this partition.
    Ongoing,
    /// The transaction must be open in this partition, or this guard must still hold.
    Guarded(VerificationGuard),
    /// The batch is a marker. From version 2 on, its epoch is above the transaction's.
    Marker { transaction_version: i16 },
}

/// The state of one producer's pending verification (`VerificationStateEntry`).
#[derive(Debug)]
pub(super) struct Verification {
    pub guard: VerificationGuard,
    /// The lowest sequence seen in this epoch. The transaction must not begin above it, so that a later batch cannot
    /// overtake a first batch that was rejected.
    pub lowest_sequence: i32,
    /// Whether each transaction of this producer has an epoch of its own.
    pub bumps_epoch: bool,
    epoch: i16,
    wall_ms: i64,
}

impl Verification {
    /// Whether the verification stays valid after this batch. With epoch bumps, the previous transaction's marker has
    /// the epoch that is being verified, and does not affect this transaction.
    pub(crate) fn outlasts(&self, header: &BatchHeader) -> bool {
        !header.is_transactional() || self.bumps_epoch && header.is_control() && header.producer_epoch == self.epoch
    }
}

/// One partition's verifications, by producer id.
#[derive(Debug, Default)]
pub(super) struct Verifications {
    by_producer: BTreeMap<i64, Verification>,
    next_number: u64,
}

impl Verifications {
    pub(super) fn get(&self, producer_id: i64) -> Option<&Verification> {
        self.by_producer.get(&producer_id)
    }

    pub(super) fn start(
        &mut self,
        producer: Producer,
        sequence: i32,
        bumps_epoch: bool,
        log_end_offset: i64,
        wall_ms: i64,
    ) -> VerificationGuard {
        let number = self.next_number;
        self.next_number += 1;
        if self.by_producer.len() as u64 >= 2 * KEPT {
            self.by_producer.retain(|_, entry| entry.guard.number + KEPT >= number);
        }
        let guard = VerificationGuard { number, log_end_offset };
        let epoch = producer.epoch;
        let new = Verification { guard, lowest_sequence: sequence, bumps_epoch, epoch, wall_ms };
        let entry = self.by_producer.entry(producer.id).or_insert(new);
        if epoch > entry.epoch {
            entry.epoch = epoch;
            entry.lowest_sequence = sequence;
            entry.bumps_epoch = bumps_epoch;
        } else if epoch == entry.epoch {
            entry.lowest_sequence = entry.lowest_sequence.min(sequence);
        }
        entry.guard
    }

    pub(super) fn remove(&mut self, producer_id: i64) {
        self.by_producer.remove(&producer_id);
    }

    /// Removes the verifications that began at `wall_ms` or earlier.
    pub(crate) fn remove_until(&mut self, wall_ms: i64) {
        self.by_producer.retain(|_, entry| entry.wall_ms > wall_ms);
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::{EPOCH, now, open};
    use super::*;
    use crate::log::{AppendBatch, AppendOrigin, AppendRequest, Log, LogConfig, OpenParams, file_name};
    use ottla_disk::Storage;
    use ottla_disk::sim::SimStorage;
    use ottla_record::batch::BatchBuilder;
    use ottla_record::control::end_transaction_batch;
    use std::path::Path;
    use std::sync::Arc;

    const FIRST: Producer = Producer { id: 1, epoch: 0 };

    fn record(producer: Producer, sequence: i32, check: TxnCheck) -> (AppendBatch, TxnCheck) {
        let mut builder = BatchBuilder::new(0);
        builder.producer(producer.id, producer.epoch, sequence).transactional(true).append_kv(1, None, None);
        (AppendBatch::new(&builder.build().unwrap()).unwrap(), check)
    }

    fn abort(producer: Producer, transaction_version: i16) -> (AppendBatch, TxnCheck) {
        let marker = end_transaction_batch(false, producer.id, producer.epoch, 0, 1).unwrap();
        (AppendBatch::new(&marker).unwrap(), TxnCheck::Marker { transaction_version })
    }

    /// Appends the batches in one write, and returns whether each was accepted.
    fn append(log: &mut Log, batches: &[(AppendBatch, TxnCheck)]) -> Vec<bool> {
        let requests = batches.iter().map(|(batch, txn)| {
            let origin = if batch.header.is_control() { AppendOrigin::Coordinator } else { AppendOrigin::Client };
            AppendRequest { batches: std::slice::from_ref(batch), origin, txn: *txn }
        });
        log.append_group(&requests.collect::<Vec<_>>(), EPOCH, now(0)).iter().map(Result::is_ok).collect()
    }

    fn with_log(test: impl FnOnce(&mut Log)) {
        let dir = tempfile::tempdir().unwrap();
        test(&mut open(&dir, LogConfig::default(), OpenParams::default()));
    }

    #[test]
    fn a_marker_permanently_invalidates_the_guard_of_its_transaction() {
        with_log(|log| {
            let late = log.start_verification(FIRST, 0, false, now(0)).unwrap();
            assert_eq!(append(log, &[abort(FIRST, 0), record(FIRST, 0, late)]), [true, false]);
            let next = log.start_verification(FIRST, 0, false, now(0)).unwrap();
            assert_eq!(
                append(log, &[record(FIRST, 0, late), record(FIRST, 0, next), record(FIRST, 1, next)]),
                [false, true, true]
            );
            let ongoing = log.start_verification(FIRST, 2, false, now(0)).unwrap();
            assert_eq!(append(log, &[abort(FIRST, 0), record(FIRST, 2, ongoing)]), [true, false]);
        });
    }

    #[test]
    fn with_new_epochs_a_marker_does_nothing_to_the_next_transaction() {
        with_log(|log| {
            let next = log.start_verification(FIRST, 0, true, now(0)).unwrap();
            assert_eq!(append(log, &[abort(FIRST, 2), record(FIRST, 0, next), abort(FIRST, 2)]), [true, true, false]);
        });
    }

    #[test]
    fn a_full_disk_rejects_an_abort_until_it_and_its_index_entry_fit() {
        let (disk, dir) = (Arc::new(SimStorage::new()), Path::new("/t-0"));
        let mut log = Log::open(disk.clone(), dir, LogConfig::default(), OpenParams::default(), now(0)).unwrap();
        assert_eq!(append(&mut log, &[record(FIRST, 0, TxnCheck::None)]), [true]);
        let index = || disk.read(&dir.join(file_name(0, ".txnindex"))).unwrap_or_default();
        let fits = (0..10_000).find(|bytes| {
            assert!(!log.is_offline() && index().is_empty(), "with less than {bytes} bytes");
            disk.set_capacity(Some(*bytes));
            append(&mut log, &[abort(FIRST, 0)]) == [true]
        });
        assert!(fits > Some(0));
        assert_eq!(index(), log.snapshot().aborted_transactions(0, 2).unwrap()[0].encode());
    }

    #[test]
    fn a_guard_stays_valid_when_a_loss_is_accepted() {
        with_log(|log| {
            assert_eq!(append(log, &[abort(FIRST, 0)]), [true]);
            let guard = log.start_verification(FIRST, 0, false, now(0)).unwrap();
            log.skip_lost(3, now(0)).unwrap();
            let patch = log.empty_patch(1..3).unwrap();
            let mut replacement = log.begin_replacement(patch, now(0)).unwrap();
            replacement.write().unwrap();
            assert!(log.apply_replacement(replacement, now(0)).unwrap());
            assert_eq!(append(log, &[record(FIRST, 0, guard)]), [true]);
        });
    }

    #[test]
    fn only_the_newest_guards_are_kept() {
        with_log(|log| {
            let producers = (0..=2 * KEPT as i64).map(|id| Producer { id, epoch: 0 });
            let guards: Vec<_> =
                producers.map(|it| (it, log.start_verification(it, 0, true, now(0)).unwrap())).collect();
            let batches = [KEPT - 1, KEPT].map(|at| guards[at as usize]).map(|(it, guard)| record(it, 0, guard));
            assert_eq!(append(log, &batches), [false, true]);
        });
    }

    #[test]
    fn transactions_that_are_aborted_in_one_write_are_all_listed() {
        with_log(|log| {
            let (other, none) = (Producer { id: 2, epoch: 0 }, TxnCheck::None);
            append(
                log,
                &[
                    record(FIRST, 0, none),
                    abort(FIRST, 0),
                    record(FIRST, 1, none),
                    abort(FIRST, 0),
                    record(other, 0, none),
                ],
            );
            let aborted = log.snapshot().aborted_transactions(0, 4).unwrap();
            assert_eq!(
                aborted.iter().map(|it| (it.first_offset, it.last_stable_offset)).collect::<Vec<_>>(),
                [(0, 2), (2, 4)]
            );
        });
    }
}
