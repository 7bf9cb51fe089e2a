//! Which leader epoch starts at which offset (`LeaderEpochFileCache`), and its file `leader-epoch-checkpoint`.
//!
//! Immutable snapshots of it are shared with readers. The file is derived from the log's batches, except for epochs
//! without data; a file that cannot be read, or whose checksum is wrong, is rebuilt.

use std::fmt::Write;

/// An epoch and its first offset.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct EpochEntry {
    pub epoch: i32,
    pub start_offset: i64,
}

/// An offset and the epoch that it belongs to; (-1, -1) is "unknown".
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct OffsetAndEpoch {
    pub offset: i64,
    pub epoch: i32,
}

/// The epochs in order. Both the epochs and their start offsets increase.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EpochCache {
    entries: Vec<EpochEntry>,
}

impl EpochCache {
    /// Parses the checkpoint file. `None` when it is malformed; an empty file is an empty cache.
    pub fn parse(text: &str) -> Option<EpochCache> {
        let mut cache = EpochCache::default();
        // The last line may have been torn inside a number.
        if !text.is_empty() && !text.ends_with('\n') {
            return None;
        }
        let mut lines = text.lines();
        let Some(version) = lines.next() else { return Some(cache) };
        if version.trim().parse::<i32>().ok()? != 0 {
            return None;
        }
        let Some(count) = lines.next() else { return Some(cache) };
        let count: usize = count.trim().parse().ok()?;
        let mut seen = 0;
        for line in lines {
            let (epoch, offset) = line.split_once(char::is_whitespace)?;
            let epoch = epoch.parse().ok()?;
            let offset = offset.trim().parse().ok()?;
            if epoch < 0 || offset < 0 {
                return None;
            }
            cache.assign(epoch, offset);
            seen += 1;
        }
        (seen == count).then_some(cache)
    }

    /// Returns the checkpoint file's content.
    pub fn encode(&self) -> String {
        let mut out = format!("0\n{}\n", self.entries.len());
        for entry in &self.entries {
            // Writing to a String cannot fail.
            let _ = writeln!(out, "{} {}", entry.epoch, entry.start_offset);
        }
        out
    }

    /// Adds an epoch unless it is known. Entries that contradict it (same or later epoch, or an offset at or above) are
    /// removed. Returns whether the cache has changed.
    pub fn assign(&mut self, epoch: i32, start_offset: i64) -> bool {
        if epoch < 0 || start_offset < 0 {
            return false;
        }
        if let Some(last) = self.entries.last()
            && last.epoch == epoch
            && start_offset >= last.start_offset
        {
            return false;
        }
        while self.entries.last().is_some_and(|e| e.epoch >= epoch || e.start_offset >= start_offset) {
            self.entries.pop();
        }
        self.entries.push(EpochEntry { epoch, start_offset });
        true
    }

    /// Adds epochs that begin amid the known ones.
    pub(super) fn merge(&mut self, others: &[EpochEntry]) {
        let mut all = std::mem::take(&mut self.entries);
        all.extend(others);
        all.sort_by_key(|entry| entry.start_offset);
        for entry in all {
            self.assign(entry.epoch, entry.start_offset);
        }
    }

    pub fn entries(&self) -> &[EpochEntry] {
        &self.entries
    }

    pub fn latest_epoch(&self) -> Option<i32> {
        self.entries.last().map(|e| e.epoch)
    }

    /// The newest entry.
    pub(crate) fn latest(&self) -> Option<EpochEntry> {
        self.entries.last().copied()
    }

    /// The oldest entry.
    pub fn earliest(&self) -> Option<EpochEntry> {
        self.entries.first().copied()
    }

    /// Returns the epoch that `offset` was written in.
    pub fn epoch_for_offset(&self, offset: i64) -> Option<i32> {
        let after = self.entries.partition_point(|e| e.start_offset <= offset);
        after.checked_sub(1).and_then(|i| self.entries.get(i)).map(|e| e.epoch)
    }

    /// Returns the largest known epoch that is not above `epoch`, and where it ends. `None` when it cannot be
    /// determined (`LeaderEpochFileCache.endOffsetFor`).
    pub(crate) fn end_offset_for(&self, epoch: i32, log_end_offset: i64) -> Option<OffsetAndEpoch> {
        // This is Kafka's UNDEFINED_EPOCH. Any other negative value counts as lower than all epochs.
        if epoch == -1 {
            return None;
        }
        if self.latest_epoch() == Some(epoch) {
            return Some(OffsetAndEpoch { offset: log_end_offset, epoch });
        }
        let higher = self.entries.partition_point(|e| e.epoch <= epoch);
        let offset = self.entries.get(higher)?.start_offset;
        let floor = higher.checked_sub(1).and_then(|i| self.entries.get(i));
        Some(OffsetAndEpoch { offset, epoch: floor.map_or(epoch, |e| e.epoch) })
    }

    /// Forgets epochs that start at or above `end_offset`. Returns whether the cache has changed.
    pub(crate) fn truncate_from_end(&mut self, end_offset: i64) -> bool {
        let before = self.entries.len();
        if end_offset >= 0 {
            self.entries.truncate(self.entries.partition_point(|e| e.start_offset < end_offset));
        }
        self.entries.len() != before
    }

    /// Removes the epochs that end at or below `start_offset`, and makes the epoch that contains it start there.
    /// Returns whether the cache has changed.
    pub(crate) fn truncate_from_start(&mut self, start_offset: i64) -> bool {
        let covered = self.entries.partition_point(|e| e.start_offset <= start_offset);
        let Some(last) = covered.checked_sub(1).and_then(|i| self.entries.get_mut(i)) else { return false };
        let changed = covered > 1 || last.start_offset != start_offset;
        last.start_offset = start_offset;
        self.entries.drain(..covered - 1);
        changed
    }

    pub(crate) fn clear(&mut self) {
        self.entries.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn merged_epochs_keep_the_later_ones() {
        let mut known = cache(&[(2, 0), (4, 30), (7, 50)]);
        known.merge(cache(&[(3, 10), (4, 15)]).entries());
        assert_eq!(known.entries(), cache(&[(2, 0), (3, 10), (4, 15), (7, 50)]).entries());
    }

    fn cache(entries: &[(i32, i64)]) -> EpochCache {
        let mut cache = EpochCache::default();
        for (epoch, offset) in entries {
            cache.assign(*epoch, *offset);
        }
        cache
    }

    fn end(cache: &EpochCache, epoch: i32) -> Option<(i32, i64)> {
        cache.end_offset_for(epoch, 100).map(|e| (e.epoch, e.offset))
    }

    #[test]
    fn end_offset_follows_kafkas_rules() {
        let c = cache(&[(2, 10), (4, 20), (7, 50)]);
        assert_eq!(end(&c, 7), Some((7, 100)), "latest: the log's end");
        assert_eq!(end(&c, 8), None, "above: unknown");
        assert_eq!(end(&c, -1), None);
        assert_eq!(end(&c, 4), Some((4, 50)));
        assert_eq!(end(&c, 5), Some((4, 50)), "gap: the epoch below, end of it");
        assert_eq!(end(&c, 1), Some((1, 10)), "below: start of the first higher epoch");
        assert_eq!(end(&EpochCache::default(), 0), None);
    }

    #[test]
    fn conflicting_entries_are_removed() {
        let mut c = cache(&[(2, 10), (4, 20)]);
        assert!(!c.assign(4, 30), "known");
        assert!(c.assign(5, 20), "an epoch without data is replaced");
        assert_eq!(c.entries(), cache(&[(2, 10), (5, 20)]).entries());
        assert!(c.assign(3, 15));
        assert_eq!(c.entries(), cache(&[(2, 10), (3, 15)]).entries());
    }

    #[test]
    fn truncation_keeps_the_covering_epoch() {
        let mut c = cache(&[(2, 10), (4, 20), (7, 50)]);
        assert!(c.truncate_from_start(25));
        assert_eq!(c.entries(), cache(&[(4, 25), (7, 50)]).entries());
        assert!(!c.truncate_from_start(5));
        assert!(c.truncate_from_end(50));
        assert_eq!(c.entries(), cache(&[(4, 25)]).entries());
        assert_eq!(c.epoch_for_offset(24), None);
        assert_eq!(c.epoch_for_offset(25), Some(4));
    }

    #[test]
    fn checkpoint_round_trips_and_corruption_is_detected() {
        let c = cache(&[(2, 10), (4, 20)]);
        assert_eq!(c.encode(), "0\n2\n2 10\n4 20\n");
        assert_eq!(EpochCache::parse(&c.encode()), Some(c));
        assert_eq!(EpochCache::parse(""), Some(EpochCache::default()));
        for bad in ["1\n0\n", "0\n2\n1 1\n", "0\n1\nx 1\n", "\0\0\0\0", "0\n1\n-1 5\n", "0\n1\n1 5"] {
            assert_eq!(EpochCache::parse(bad), None, "{bad:?}");
        }
    }
}
