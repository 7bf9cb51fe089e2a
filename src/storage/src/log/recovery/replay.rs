//! Rebuilds producer state and leader epochs from the batches in the log.

use super::corrupt_markers::end_transactions;
use crate::log::EpochCache;
use crate::log::error::{LogError, ReadError, log_error_of_read};
use crate::log::files::LogFiles;
use crate::log::producers::ProducerStateManager;
use crate::log::segment::Segment;
use ottla_base::clock::Now;
use ottla_record::batch::RECORDS_OFFSET;
use std::io;
use std::ops::Range;
use std::sync::Arc;

/// Restores the producer state of a log that has just been opened or truncated, and that covers `offsets`.
pub(in crate::log) fn restore_producer_state(
    producers: &mut ProducerStateManager,
    files: &LogFiles,
    segments: &[Arc<Segment>],
    offsets: Range<i64>,
    now: Now,
) -> Result<(), LogError> {
    // Keep the snapshot at the first segment's base offset, even if the log starts later. It may be the only record of
    // producers whose batches have been deleted.
    let first_base = segments.first().map_or(offsets.start, |s| s.base_offset);
    producers.remove_snapshots(files, ..first_base).map_err(|e| snapshot_error(files, e))?;
    producers.remove_snapshots(files, offsets.end + 1..).map_err(|e| snapshot_error(files, e))?;
    replay_up_to(producers, files, segments, offsets.end)?;
    // A snapshot may list a transaction as open although compaction has removed its batches and marker. The replay
    // checks for this only after an offset gap, and a truncation may have removed the gap. So check all open
    // transactions, or such a transaction would block read_committed readers for ever.
    forget_compacted_transactions(producers, segments, first_base..offsets.end)?;
    producers.on_log_start_incremented(offsets.start);
    let modified_ms = |offset: i64| segments.get(index_of(segments, offset)).map_or(0, |s| s.modified_ms());
    producers.set_write_times_and_expire(modified_ms, now.wall_ms);
    producers.restored_end = segments.last().map(|last| (last.base_offset, last.size()));
    Ok(())
}

/// Rebuilds the producer state at `end`, starting from the current state or the newest snapshot, whichever is nearer
/// (`UnifiedLog.rebuildProducerState`). Later snapshots stay.
pub(in crate::log) fn replay_up_to(
    producers: &mut ProducerStateManager,
    files: &LogFiles,
    segments: &[Arc<Segment>],
    end: i64,
) -> Result<(), LogError> {
    let had_no_producers = producers.is_empty() && producers.map_end_offset() >= end;
    let first_base = segments.first().map_or(end, |s| s.base_offset);
    producers.reload(files, first_base, end).map_err(|e| snapshot_error(files, e))?;
    if end > producers.map_end_offset() && !(had_no_producers && producers.is_empty()) {
        let first = index_of(segments, producers.map_end_offset());
        let snapshot_from = segments.iter().filter(|s| s.base_offset < end).count().saturating_sub(2);
        for (index, segment) in segments.iter().enumerate().skip(first).take_while(|(_, s)| s.base_offset < end) {
            if index >= snapshot_from && producers.map_end_offset() == segment.base_offset {
                producers.take_snapshot(files).map_err(|e| snapshot_error(files, e))?;
            }
            let segment_end = segments.get(index + 1).map_or(end, |next| next.base_offset.min(end));
            replay_segment(producers, segment, segment_end).map_err(log_error_of_read)?;
            finish_segment(producers, segments, segment_end)?;
        }
    }
    producers.set_map_end_offset(end);
    Ok(())
}

pub(in crate::log) fn snapshot_error(files: &LogFiles, source: io::Error) -> LogError {
    LogError::Storage(files.error("producer snapshot", source))
}

/// Returns the index of the segment that holds `offset`, or else 0.
fn index_of(segments: &[Arc<Segment>], offset: i64) -> usize {
    segments.partition_point(|s| s.base_offset <= offset).saturating_sub(1)
}

/// Replays a segment's batches from the state's end. `end` is the next segment's base offset, or the log end offset.
pub(in crate::log) fn replay_segment(
    producers: &mut ProducerStateManager,
    segment: &Segment,
    end: i64,
) -> Result<(), ReadError> {
    let size = segment.size();
    let label = segment.files.label();
    let Some(first) = segment.position_of(producers.map_end_offset(), size)? else { return Ok(()) };
    let mut scan = segment.scan(first, size)?;
    let mut corruption = Vec::new();
    loop {
        let batch = match scan.next_below(end) {
            Ok(batch) => batch,
            Err(ReadError::Corrupt { position, .. }) => {
                corruption.push(position);
                // The corrupt bytes may have held a marker, so the producer state may be wrong until the log is
                // repaired.
                segment.checked().skipped_corruption.get_or_insert(position);
                segment.files.findings.set_pending();
                continue;
            }
            Err(error) => return Err(error),
        };
        if !corruption.is_empty() {
            let lost = producers.map_end_offset()..batch.as_ref().map_or(end, |(header, _)| header.base_offset);
            end_transactions(producers, segment, &std::mem::take(&mut corruption), lost, &segment.aborted()?)?;
        }
        let Some((header, marker)) = batch else { return Ok(()) };
        producers.replay_reaches(header.base_offset);
        if header.has_producer_id() {
            let replayed = producers.replay(&header, marker.get(RECORDS_OFFSET..).unwrap_or(&[]), &label);
            if let Err(error) = replayed {
                // Only the batch's header was read, without a CRC check, so it may be corrupt.
                tracing::error!(
                    "Cannot rebuild the producer state from the batch at offset {} of {label}: {error}. The batch may \
                     be corrupt, and the state of its producer may be wrong. Check the segment with kafka-dump-log.",
                    header.base_offset
                );
            }
        }
        producers.set_map_end_offset(header.next_offset());
    }
}

/// Finishes a replay of the batches below `end`. If it has passed a gap, compaction may have removed the marker of a
/// transaction that a snapshot had as open.
pub(in crate::log) fn finish_segment(
    producers: &mut ProducerStateManager,
    segments: &[Arc<Segment>],
    end: i64,
) -> Result<(), LogError> {
    producers.replay_reaches(end);
    let hole = producers.take_last_gap_end();
    forget_compacted_transactions(producers, segments, 0..hole)
}

/// Moves the start of each open transaction within `offsets` to its first remaining batch. A transaction without one is
/// dropped, because compaction removes a marker only after all batches of its transaction.
fn forget_compacted_transactions(
    producers: &mut ProducerStateManager,
    segments: &[Arc<Segment>],
    offsets: Range<i64>,
) -> Result<(), LogError> {
    for (first, producer_id) in producers.open_transactions(offsets) {
        let found = first_transactional_batch(segments, producer_id, first..producers.map_end_offset());
        producers.move_transaction(first, found.map_err(log_error_of_read)?);
    }
    Ok(())
}

fn first_transactional_batch(
    segments: &[Arc<Segment>],
    producer_id: i64,
    offsets: Range<i64>,
) -> Result<Option<i64>, ReadError> {
    for segment in segments.iter().skip(index_of(segments, offsets.start)).take_while(|s| s.base_offset < offsets.end) {
        let Some(start) = segment.position_of(offsets.start.max(segment.base_offset), segment.size())? else {
            continue;
        };
        let mut scan = segment.scan(start, segment.size())?;
        while let Some(header) = scan.next_intact()?.map(|batch| batch.header).filter(|h| h.base_offset < offsets.end) {
            if header.producer_id == producer_id && header.is_transactional() && !header.is_control() {
                return Ok(Some(header.base_offset));
            }
        }
    }
    Ok(None)
}

/// Collects the leader epochs of the batches below `end`. It stops at a read error, which recovery handles later.
pub(in crate::log) fn epochs_of_batches(segments: &[Arc<Segment>], end: i64) -> EpochCache {
    let mut cache = EpochCache::default();
    // Set if the previous batch started a new epoch. It holds that batch's offset and the range `old epoch..new epoch`.
    let mut begun: Option<(i64, Range<i32>)> = None;
    for (index, segment) in segments.iter().enumerate() {
        if segment.is_legacy() {
            continue;
        }
        let possible = segment.base_offset..segments.get(index + 1).map_or(i64::MAX, |next| next.base_offset);
        let Ok(mut scan) = segment.scan(0, segment.size()) else { break };
        while let Ok(Some(batch)) = scan.next_intact() {
            let offset = batch.header.base_offset;
            let epoch = batch.header.partition_leader_epoch;
            if !possible.contains(&offset) {
                continue;
            }
            // Epochs never decrease, so if this batch falls back into that range, the previous batch's epoch is
            // corrupt. Remove it from the cache, where it would hide the valid epochs that follow.
            if let Some((start, _)) = begun.take().filter(|(_, skipped)| skipped.contains(&epoch)) {
                cache.truncate_from_end(start);
            }
            if offset >= end {
                return cache;
            }
            let latest = cache.latest_epoch();
            if latest.is_none_or(|latest| epoch > latest) && cache.assign(epoch, offset) {
                begun = Some((offset, latest.unwrap_or(0)..epoch));
            }
        }
    }
    cache
}

/// Whether the batches on both sides of each epoch's start, and the last one, have the epochs that `cache` gives them.
pub(in crate::log) fn batches_confirm(cache: &EpochCache, segments: &[Arc<Segment>]) -> bool {
    let batch_at = |offset: i64| {
        let segment = segments.get(index_of(segments, offset))?;
        segment.locate(offset, segment.size()).ok()?
    };
    let last = segments.iter().rfind(|segment| segment.size() > 0).and_then(|segment| segment.read_end().ok()?.last);
    let around = cache.entries().iter().flat_map(|entry| [entry.start_offset - 1, entry.start_offset]);
    around.filter_map(batch_at).chain(last).all(|batch| {
        let epoch = batch.header.partition_leader_epoch;
        epoch < 0 || cache.epoch_for_offset(batch.header.last_offset()).is_none_or(|cached| cached == epoch)
    })
}
