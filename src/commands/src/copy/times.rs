//! Finds the first committed record of each partition at or after a time.
//!
//! A broker's lookup also stops at aborted records and at transaction markers. A marker has the time of the commit,
//! which can be much later than the timestamps around it. So the records are read from there, in growing windows.

use super::cursor::{Cursor, Purpose};
use super::error::Result;
use super::offsets;
use super::plan::Partition;
use super::reader::{Reader, Source};
use ottla_client::Isolation;

const WINDOW_MIN: i64 = 4;
const WINDOW_GROWTH: i64 = 8;

/// Returns an offset within each slice, or the slice's end if it has no such record.
pub(crate) async fn first_at(source: Source<'_>, partitions: &mut [&mut Partition], time: i64) -> Result<Vec<i64>> {
    let times = partitions.iter().map(|it| (it.name.clone(), time));
    let listed = offsets::list(source.client, times.collect(), Isolation::ReadCommitted).await?;
    // The offsets that remain to be searched. An empty range lies at the result.
    let mut ranges = Vec::from_iter(partitions.iter().map(|Partition { name, slice, .. }| {
        listed.get(name).map_or(slice.end, |it| (*it).clamp(slice.start, slice.end))..slice.end
    }));
    let mut width = WINDOW_MIN;
    while ranges.iter().any(|it| !it.is_empty()) {
        let cursors = partitions.iter_mut().zip(&mut ranges).map(|(partition, range)| {
            range.start = range.start.max(partition.log.start).min(range.end);
            Cursor::new(range.start..range.start.saturating_add(width).min(range.end), partition, Purpose::Search)
        });
        let mut reader = Reader::new(source, cursors.collect());
        while let Some(chunks) = reader.next().await? {
            for (index, chunk) in chunks {
                let range = &mut ranges[index];
                chunk.for_each(|record| {
                    if record.timestamp >= time {
                        range.end = range.end.min(record.offset);
                    }
                    Ok(())
                })?;
                range.start = chunk.offsets.end.min(range.end);
            }
        }
        width = width.saturating_mul(WINDOW_GROWTH);
    }
    Ok(ranges.into_iter().map(|it| it.end).collect())
}
