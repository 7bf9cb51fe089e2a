//! Detects fetched batches with a suspect base offset or leader epoch. No CRC covers those fields, and a replicated
//! error would never be found, so a follower compares them with the neighbouring batches. It refetches a suspect batch
//! once, which makes the leader check it, and then trusts the leader. An Apache Kafka leader makes no such check, so a
//! batch with an impossible offset is never appended unchanged.

use bytes::Bytes;
use ottla_record::batch::{BatchHeader, stored_batches};
use std::cmp::Ordering;

/// The end of the log that fetched batches are to continue.
#[derive(Clone, Copy, Debug)]
pub(super) struct LogEnd {
    pub offset: i64,
    /// The leader epoch of the log's last record. `None` if the log has no records that the leader has.
    pub epoch: Option<i32>,
    /// The current leader epoch.
    pub leader_epoch: i32,
    pub high_watermark: i64,
    /// Whether the log may have offset gaps, because it is or was compacted.
    pub has_gaps: bool,
}

/// A batch whose offset or leader epoch is out of sequence.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct SuspectBatch {
    /// The expected base offset.
    offset: i64,
    /// The batch's base offset and leader epoch, if it was the first of a response.
    rejected: Option<(i64, i32)>,
    /// Whether the batch's base offset is lower than expected. The leader's lookup skips such a batch, so the next
    /// response may begin with a gap.
    is_too_low: bool,
}

impl SuspectBatch {
    /// Whether this batch caused a response for `offset` to be rejected.
    pub(crate) fn is_rejected_at(self, offset: i64) -> bool {
        self.offset == offset && self.rejected.is_some()
    }
}

/// Returns the first suspect complete batch in `records`, with its position. `earlier` comes from a previous response.
pub(super) fn first_suspect_batch(
    records: &[u8],
    mut end: LogEnd,
    earlier: Option<SuspectBatch>,
) -> Option<(usize, SuspectBatch)> {
    let earlier = earlier.filter(|it| it.offset == end.offset);
    let mut may_follow_gap = end.has_gaps && !earlier.is_some_and(|it| it.is_too_low);
    let header_at = |position: usize| BatchHeader::parse_stored(records.get(position..)?).ok();
    let mut position = 0;
    let mut next = header_at(0);
    while let Some(header) = next.filter(|header| position + header.size_in_bytes() <= records.len()) {
        next = header_at(position + header.size_in_bytes());
        let rejected = (position == 0).then_some((header.base_offset, header.partition_leader_epoch));
        let is_confirmed = rejected.is_some() && earlier.is_some_and(|it| it.rejected == rejected);
        if !is_confirmed && !is_plausible(&header, &end, next.as_ref(), may_follow_gap)
            || is_impossible(&header, &end, next.as_ref())
        {
            return Some((
                position,
                SuspectBatch { offset: end.offset, rejected, is_too_low: header.base_offset < end.offset },
            ));
        }
        position += header.size_in_bytes();
        end.offset = header.next_offset();
        end.epoch = Some(header.partition_leader_epoch);
        may_follow_gap = true;
    }
    None
}

/// Whether a batch after a gap must have a corrupt offset: the next batch starts before it ends. If there is no next
/// batch, the test is whether the gap extends beyond the leader's high watermark in a log that is not compacted.
fn is_impossible(header: &BatchHeader, end: &LogEnd, next: Option<&BatchHeader>) -> bool {
    // `ottla accept-loss` leaves an empty batch after a gap.
    let is_beyond_end = !end.has_gaps && header.record_count > 0 && header.base_offset > end.high_watermark;
    header.base_offset > end.offset && next.map_or(is_beyond_end, |next| next.base_offset < header.next_offset())
}

/// Corrects a response whose first batch has an impossible offset, if the next batch shows the true one. Precondition:
/// the log has no gaps.
///
/// Rejecting the batch would be worse: a Kafka leader takes the corrupt offset for the follower's position, and adds
/// the lagging follower to the ISR.
pub(super) fn with_corrected_offset(records: &Bytes, end_offset: i64) -> Option<Bytes> {
    let first = BatchHeader::parse_stored(records).ok().filter(|first| !first.is_legacy())?;
    let rest = records.get(first.size_in_bytes()..)?;
    let next = BatchHeader::parse_stored(rest).ok()?;
    // Use the third batch to rule out that the second batch is the one with the corrupt offset.
    let third = rest.get(next.size_in_bytes()..).and_then(|third| BatchHeader::parse_stored(third).ok());
    let is_next_in_place = third.is_none_or(|third| {
        third.base_offset == next.next_offset()
            || (next.next_offset()..first.next_offset()).contains(&third.base_offset)
    });
    if first.base_offset <= end_offset || next.base_offset >= first.next_offset() || !is_next_in_place {
        return None;
    }
    if next.base_offset == end_offset + i64::from(first.last_offset_delta) + 1 {
        return Some([&end_offset.to_be_bytes(), &records[size_of::<i64>()..]].concat().into());
    }
    // Kafka also starts its response with the corrupt batch when a slightly later offset is fetched, so skip ahead to
    // the requested batch.
    let mut batches = stored_batches(rest).map_while(Result::ok);
    let (_, wanted) = batches.find(|(header, _)| header.base_offset == end_offset)?;
    Some(records.slice(first.size_in_bytes() + wanted.start..))
}

fn is_plausible(header: &BatchHeader, end: &LogEnd, next: Option<&BatchHeader>, may_follow_gap: bool) -> bool {
    let is_next_in_order = next.map(|next| next.base_offset >= header.next_offset());
    let offset_fits = match header.base_offset.cmp(&end.offset) {
        Ordering::Equal => is_next_in_order.unwrap_or(true),
        // The leader's log may start inside a batch.
        Ordering::Less => end.epoch.is_none(),
        Ordering::Greater => may_follow_gap && is_next_in_order.unwrap_or(false),
    };
    let epoch = header.partition_leader_epoch;
    // The first records of a new leader need no confirmation.
    let is_from_new_leader = epoch == end.leader_epoch && header.next_offset() >= end.high_watermark;
    let epoch_fits = end.epoch == Some(epoch)
        || end.epoch.is_none_or(|before| before < epoch)
            && next.map_or(is_from_new_leader, |next| epoch <= next.partition_leader_epoch);
    offset_fits && (epoch_fits || header.is_legacy())
}

#[cfg(test)]
mod tests {
    use super::*;
    use ottla_record::batch::BatchBuilder;

    #[test]
    fn batch_is_suspect_if_its_neighbours_contradict_it_or_do_not_confirm_it() {
        // Each case has the offset and epoch of each batch, whether the log has gaps, and the first suspect batch.
        let cases: [(&[(i64, i32)], bool, Option<usize>); 10] = [
            (&[(10, 3), (11, 4), (12, 7)], false, None),
            (&[(10, 7)], false, None),
            (&[(13, 3), (20, 3), (21, 3)], true, None),
            (&[(13, 3), (14, 3)], false, Some(0)),
            (&[(10, 3), (15, 3), (12, 3)], false, Some(1)),
            (&[(10, 3), (15, 3)], true, Some(1)),
            (&[(10, 3), (11, 3), (9, 3)], false, Some(1)),
            (&[(10, 2), (11, 3)], false, Some(0)),
            (&[(10, 3), (11, 7), (12, 3)], false, Some(1)),
            (&[(10, 3), (11, 4)], false, Some(1)),
        ];
        for (batches, has_gaps, suspect_batch) in cases {
            let build = |&(offset, epoch)| {
                BatchBuilder::new(offset).partition_leader_epoch(epoch).append_kv(0, None, None).build().unwrap()
            };
            let (built, end) = (
                Vec::from_iter(batches.iter().map(build)),
                LogEnd { offset: 10, epoch: Some(3), leader_epoch: 7, high_watermark: 11, has_gaps },
            );
            let found = first_suspect_batch(&built.concat(), end, None);
            assert_eq!(found.map(|(position, _)| position / built[0].len()), suspect_batch, "{batches:?}");
            if let Some((0, earlier)) = found {
                assert_ne!(first_suspect_batch(&built.concat(), end, Some(earlier)), found, "{batches:?} again");
                assert!(
                    first_suspect_batch(&build(&(30, 1)), end, Some(earlier)).is_some(),
                    "a different batch does not confirm {batches:?}"
                );
            }
        }
    }
}
