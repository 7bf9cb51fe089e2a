//! Finds where the last N committed records of each partition start.
//!
//! Markers and aborted records have offsets too, so the records are counted, backwards in windows of growing size. Each
//! round reads one window of every partition.

use super::cursor::{Cursor, Purpose};
use super::error::Result;
use super::plan::{Partition, Topic};
use super::reader::{Reader, Source};
use std::ops::Range;

/// The smallest window. A few more records cost less than another round trip.
const WINDOW_MIN: i64 = 64;

pub(crate) async fn find_starts(source: Source<'_>, topics: &mut [Topic], count: i64) -> Result<()> {
    let sliced = topics.iter_mut().filter(|topic| !topic.settings.is_compacted());
    let mut partitions = Vec::from_iter(sliced.flat_map(|topic| &mut topic.partitions));
    let begin = |it: &Partition| Search::new(it.log.start..it.slice.end, count);
    let mut searches = Vec::from_iter(partitions.iter().map(|it| begin(it)));
    while searches.iter().any(|it| !it.window.is_empty()) {
        let cursors = partitions.iter_mut().zip(&searches);
        let cursors = cursors.map(|(partition, search)| Cursor::new(search.window.clone(), partition, Purpose::Search));
        let mut reader = Reader::new(source, cursors.collect());
        while let Some(chunks) = reader.next().await? {
            for (index, chunk) in chunks {
                chunk.for_each(|record| {
                    searches[index].count(record.offset);
                    Ok(())
                })?;
            }
        }
        for (partition, search) in partitions.iter().zip(&mut searches) {
            if partition.log.start != search.log.start {
                *search = begin(partition);
            } else if !search.window.is_empty() {
                search.end_round();
            }
        }
    }
    for (partition, search) in partitions.into_iter().zip(searches) {
        partition.slice.start = search.window.start;
    }
    Ok(())
}

#[derive(Default)]
struct Search {
    log: Range<i64>,
    /// The offsets to read next. An empty window lies at the result.
    window: Range<i64>,
    /// The number of records that are needed before the window's end.
    missing: i64,
    /// The number of the window's records that precede the result, once an earlier round has counted them.
    surplus: i64,
    found: i64,
    /// The offset of the first record after the surplus.
    candidate: Option<i64>,
}

impl Search {
    fn new(log: Range<i64>, count: i64) -> Search {
        let mut search = Search { log, missing: count, ..Search::default() };
        search.move_window(search.log.end, count);
        search
    }

    fn count(&mut self, offset: i64) {
        if self.found == self.surplus {
            self.candidate = Some(offset);
        }
        self.found += 1;
    }

    fn end_round(&mut self) {
        let (found, candidate) = (std::mem::take(&mut self.found), self.candidate.take());
        let Range { start, end } = self.window;
        if found == self.missing || self.surplus > 0 {
            let result = candidate.unwrap_or(start);
            self.window = result..result;
        } else if found > self.missing {
            self.surplus = found - self.missing;
        } else {
            self.missing -= found;
            let width = if end == self.log.end { self.missing } else { end - start };
            self.move_window(start, width.saturating_mul(4).max(WINDOW_MIN));
        }
    }

    fn move_window(&mut self, end: i64, width: i64) {
        let first = self.log.start;
        self.window =
            if end - first <= self.missing { first..first } else { end.saturating_sub(width).max(first)..end };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn last_counts_records_and_not_offsets() {
        let records = Vec::from_iter((10..40).chain((5000..5200).step_by(2)));
        for end in [5199, 5200, 1_000_000] {
            for count in 0..140 {
                let mut search = Search::new(7..end, count);
                while !search.window.is_empty() {
                    let window = search.window.clone();
                    records.iter().filter(|it| window.contains(*it)).for_each(|it| search.count(*it));
                    search.end_round();
                }
                let start = search.window.start;
                assert_eq!(records.iter().filter(|it| **it >= start).count() as i64, count.min(130), "{end}");
            }
        }
    }
}
