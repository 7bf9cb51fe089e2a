//! Finds the offsets of a time: the first committed record at or after it, and the last one before it.
//!
//! A broker's lookup also stops at aborted records and at transaction markers. A marker has the time of the commit,
//! which can be much later than the timestamps around it. So the records are read from there, in growing windows.

use super::cursor::{Cursor, Purpose};
use super::error::Result;
use super::offsets;
use super::options::Grace;
use super::plan::Partition;
use super::progress::note;
use super::reader::{Reader, Source};
use crate::words::counted;
use ottla_client::Isolation;
use ottla_client::consumer::ConsumerRecord;
use std::ops::Range;

const WINDOW_MIN: i64 = 4;
const WINDOW_GROWTH: i64 = 8;

/// Returns the offset after each slice's last record before `time`, but at least that of its first other record.
/// The result is `None` for a slice that has no other record.
///
/// Timestamps need not ascend, and no index finds the last record before a time. So the rest of the slice is read.
pub(crate) async fn ends_before(
    source: Source<'_>,
    partitions: &mut [&mut Partition],
    time: i64,
    grace: Option<Grace>,
) -> Result<Vec<Option<i64>>> {
    let firsts = first_at(source, partitions, time).await?;
    let mut ends = Vec::from_iter(firsts.iter().zip(&*partitions).map(|(at, it)| (*at < it.slice.end).then_some(*at)));
    let limits = match grace {
        Some(Grace(0)) => return Ok(ends),
        Some(Grace(ms)) => first_at(source, partitions, time.saturating_add(ms)).await?,
        None => partitions.iter().map(|it| it.slice.end).collect(),
    };
    let mut ranges = Vec::from_iter(firsts.iter().zip(limits).map(|(end, limit)| *end..limit.max(*end)));
    let offsets = ranges.iter().map(|it| it.end.abs_diff(it.start) as usize).fold(0, usize::saturating_add);
    if grace.is_none() && offsets > 0 {
        note(&format!(
            "Searching {} for records before --until that follow newer ones. To search less, add --grace, such as \
             --grace 1h.",
            counted(offsets, "later offset")
        ));
    }
    search(source, partitions, &mut ranges, i64::MAX, |index, record, _| {
        if record.timestamp < time {
            ends[index] = Some(record.offset + 1);
        }
    })
    .await?;
    Ok(ends)
}

/// Returns an offset within each slice, or the slice's end if it has no such record.
pub(crate) async fn first_at(source: Source<'_>, partitions: &mut [&mut Partition], time: i64) -> Result<Vec<i64>> {
    let times = partitions.iter().map(|it| (it.name.clone(), time));
    let listed = offsets::list(source.client, times.collect(), Isolation::ReadCommitted).await?;
    // The offsets that remain to be searched. An empty range lies at the result.
    let mut ranges = Vec::from_iter(partitions.iter().map(|Partition { name, slice, .. }| {
        listed.get(name).map_or(slice.end, |it| (*it).clamp(slice.start, slice.end))..slice.end
    }));
    search(source, partitions, &mut ranges, WINDOW_MIN, |_, record, range| {
        if record.timestamp >= time {
            range.end = range.end.min(record.offset);
        }
    })
    .await?;
    Ok(ranges.into_iter().map(|it| it.end).collect())
}

/// Reads until all ranges are empty, at first `width` offsets of each. `visit` gets the index of a record's partition,
/// and may shorten its range.
async fn search(
    source: Source<'_>,
    partitions: &mut [&mut Partition],
    ranges: &mut [Range<i64>],
    mut width: i64,
    mut visit: impl FnMut(usize, &ConsumerRecord<'_>, &mut Range<i64>) + Send,
) -> Result<()> {
    while ranges.iter().any(|it| !it.is_empty()) {
        let cursors = partitions.iter_mut().zip(&mut *ranges).map(|(partition, range)| {
            range.start = range.start.max(partition.log.start).min(range.end);
            Cursor::new(range.start..range.start.saturating_add(width).min(range.end), partition, Purpose::Search)
        });
        let mut reader = Reader::new(source, cursors.collect());
        while let Some(chunks) = reader.next().await? {
            for (index, chunk) in chunks {
                let range = &mut ranges[index];
                chunk.for_each(|record| {
                    visit(index, record, range);
                    Ok(())
                })?;
                range.start = chunk.offsets.end.min(range.end);
            }
        }
        width = width.saturating_mul(WINDOW_GROWTH);
    }
    Ok(())
}
