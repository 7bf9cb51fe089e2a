//! Finds where the last N committed records of a partition start.
//!
//! Markers and aborted records have offsets too, so the records are counted, backwards in windows of doubling size.

use super::error::{CopyError, Result};
use super::fetch::Fetcher;
use super::plan::Partition;
use ottla_base::ids::Uuid;
use std::ops::Range;

/// The smallest window. A few more records cost less than another round trip.
const WINDOW_MIN: i64 = 64;

/// The number of records in a range, and the offset of the one with the requested index.
type Counted = (i64, Option<i64>);

pub async fn start(fetcher: &Fetcher<'_>, topic_id: Uuid, partition: &mut Partition, count: i64) -> Result<i64> {
    loop {
        let log = partition.log.start..partition.slice.end;
        match search(log, count, async |range, index| scan(fetcher, topic_id, partition, range, index).await).await {
            Err(CopyError::Overtaken { log_start, .. }) => partition.log.start = log_start.min(partition.slice.end),
            outcome => return outcome,
        }
    }
}

async fn search(
    log: Range<i64>,
    count: i64,
    mut scan: impl AsyncFnMut(Range<i64>, i64) -> Result<Counted>,
) -> Result<i64> {
    let (mut end, mut missing, mut width) = (log.end, count, count);
    while missing > 0 {
        if end - log.start <= missing {
            return Ok(log.start);
        }
        let start = end.saturating_sub(width).max(log.start);
        let (found, first) = scan(start..end, 0).await?;
        if found >= missing {
            let offset = if found == missing { first } else { scan(start..end, found - missing).await?.1 };
            return Ok(offset.unwrap_or(start));
        }
        missing -= found;
        width = if end == log.end { missing } else { width }.saturating_mul(2).max(WINDOW_MIN);
        end = start;
    }
    Ok(end)
}

async fn scan(
    fetcher: &Fetcher<'_>,
    topic_id: Uuid,
    partition: &mut Partition,
    mut range: Range<i64>,
    index: i64,
) -> Result<Counted> {
    let (mut count, mut offset) = (0, None);
    while !range.is_empty() {
        let chunk = fetcher.fetch(topic_id, partition, range.clone()).await?;
        chunk.for_each(|record| {
            if count == index {
                offset = Some(record.offset);
            }
            count += 1;
            Ok(())
        })?;
        range.start = chunk.offsets.end;
    }
    Ok((count, offset))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn last_counts_records_and_not_offsets() {
        let records = Vec::from_iter((10..40).chain((5000..5200).step_by(2)));
        for end in [5199, 5200, 1_000_000] {
            for count in 0..140 {
                let scan = async |range: Range<i64>, index: i64| {
                    let found = Vec::from_iter(records.iter().copied().filter(|it| range.contains(it)));
                    Ok((found.len() as i64, found.get(index as usize).copied()))
                };
                let start = search(7..end, count, scan).await.unwrap();
                assert_eq!(records.iter().filter(|it| **it >= start).count() as i64, count.min(130), "{end}");
            }
        }
    }
}
