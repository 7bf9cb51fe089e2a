//! The rules for a producer's batch or marker (`ProducerAppendInfo`): its transaction, epoch and sequence.

use super::{Check, CompletedTxn, EndTxnMarker, ProducerStateEntry};
use crate::log::error::AppendError;
use crate::log::txn_verification::{TxnCheck, Verification};
use ottla_record::batch::{AppendOrigin, BatchHeader, NO_PRODUCER_EPOCH};

pub(super) fn check_verified(
    entry: &ProducerStateEntry,
    verification: Option<&Verification>,
    header: &BatchHeader,
    check: Check<'_>,
) -> Result<(), AppendError> {
    if matches!(check.txn, TxnCheck::Ongoing | TxnCheck::Guarded(_))
        && !entry.is_ongoing(header.producer_epoch)?
        && verification.is_none_or(|verification| check.txn != TxnCheck::Guarded(verification.guard))
    {
        return Err(AppendError::InvalidTxnState("Record was not part of an ongoing transaction".into()));
    }
    let is_sequenced = check.origin == AppendOrigin::Client && header.producer_epoch >= entry.producer_epoch;
    let Some(verification) = verification.filter(|_| is_sequenced) else { return Ok(()) };
    let highest = if verification.bumps_epoch && entry.batches.is_empty() { 0 } else { verification.lowest_sequence };
    if header.base_sequence > highest {
        return Err(AppendError::OutOfOrderSequence(format!(
            "The transaction of producer {} in partition {} begins with sequence {}, not {highest}",
            entry.producer_id, check.partition, header.base_sequence
        )));
    }
    Ok(())
}

pub(super) fn check_epoch(
    entry: &ProducerStateEntry,
    epoch: i16,
    offset: i64,
    check: Check<'_>,
    transaction_version: i16,
) -> Result<(), AppendError> {
    let current = entry.producer_epoch;
    let strict = transaction_version >= 2;
    if if strict { epoch > current } else { epoch >= current } {
        return Ok(());
    }
    // KAFKA-19999: a marker that is written again after the transaction ended is accepted.
    if strict && epoch == current && (entry.current_txn_first_offset.is_none() || epoch == i16::MAX) {
        return Ok(());
    }
    let message = format!(
        "Epoch of producer {} at offset {offset} in {} is {epoch}, which is {} the last seen epoch {current} (TV{transaction_version})",
        entry.producer_id,
        check.partition,
        if strict { "<=" } else { "<" },
    );
    if check.origin == AppendOrigin::Replication {
        tracing::warn!("{message}. The batch is kept, because a leader has already accepted it. No action is needed.");
        return Ok(());
    }
    Err(AppendError::InvalidProducerEpoch(message))
}

pub(super) fn check_sequence(
    entry: &ProducerStateEntry,
    original_epoch: i16,
    header: &BatchHeader,
    check: Check<'_>,
) -> Result<(), AppendError> {
    let first_seq = header.base_sequence;
    if header.producer_epoch != entry.producer_epoch {
        if first_seq != 0 && entry.producer_epoch != NO_PRODUCER_EPOCH {
            return Err(AppendError::OutOfOrderSequence(format!(
                "Invalid sequence number for new epoch of producer {}at offset {} in partition {}: {} (request epoch), {} \
                 (seq. number), {} (current producer epoch)",
                entry.producer_id,
                header.base_offset,
                check.partition,
                header.producer_epoch,
                first_seq,
                entry.producer_epoch
            )));
        }
        return Ok(());
    }
    let last_seq = entry.last_seq();
    let in_sequence = i64::from(first_seq) == i64::from(last_seq) + 1 || (first_seq == 0 && last_seq == i32::MAX);
    // No state is left (retention or DeleteRecords removed it), so any sequence is accepted.
    if original_epoch == NO_PRODUCER_EPOCH || in_sequence {
        return Ok(());
    }
    Err(AppendError::OutOfOrderSequence(format!(
        "Out of order sequence number for producer {} at offset {} in partition {}: {first_seq} (incoming seq. number), \
         {last_seq} (current end sequence number)",
        entry.producer_id, header.base_offset, check.partition
    )))
}

pub(super) fn end_txn(
    entry: &mut ProducerStateEntry,
    header: &BatchHeader,
    marker: EndTxnMarker,
    check: Check<'_>,
) -> Result<Option<CompletedTxn>, AppendError> {
    let version = if let TxnCheck::Marker { transaction_version } = check.txn { transaction_version } else { 0 };
    check_epoch(entry, header.producer_epoch, header.base_offset, check, version)?;
    if entry.coordinator_epoch > marker.coordinator_epoch && check.origin != AppendOrigin::Replication {
        return Err(AppendError::TransactionCoordinatorFenced(format!(
            "Invalid coordinator epoch for producerId {} at offset {} in partition {}: {} (zombie), {} (current)",
            entry.producer_id, header.base_offset, check.partition, marker.coordinator_epoch, entry.coordinator_epoch
        )));
    }
    let completed = entry.current_txn_first_offset.map(|first_offset| CompletedTxn {
        producer_id: entry.producer_id,
        first_offset,
        last_offset: header.base_offset,
        aborted: marker.abort,
    });
    entry.set_epoch(header.producer_epoch);
    entry.coordinator_epoch = marker.coordinator_epoch;
    entry.current_txn_first_offset = None;
    entry.last_timestamp = marker.timestamp;
    Ok(completed)
}
