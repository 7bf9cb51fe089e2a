//! The invariants of a [`Log`] that can be checked without reading a file ([`ottla_base::invariant`]).
//!
//! Two things that look wrong are legal, and are not checked here. A log that is about to copy a batch in which its
//! leader's log starts has a start offset above its end, so the partition checks the start offset. And a segment that
//! was rolled for a batch after a gap begins above the log's end until that batch is written.

use super::flush::Durability;
use super::{Log, MAX_OFFSET, StorageError};
use ottla_base::invariant::{self, NEWEST, Violation, require};

impl Log {
    /// Checks all invariants. They need not hold in a log that is offline.
    pub fn check_invariants(&self) -> Result<(), Violation> {
        self.check_offsets()?;
        self.check_segments()?;
        self.check_epochs()?;
        self.check_transactions()?;
        self.check_losses()?;
        self.check_snapshot()
    }

    /// Returns the error to report if the log is offline because it, or its partition, broke an invariant.
    pub fn violation(&self) -> Option<StorageError> {
        self.health.violation.clone().map(|violation| StorageError::Violated { path: self.dir(), violation })
    }

    pub fn is_violated(&self) -> bool {
        self.health.violation.is_some()
    }

    /// Runs all checks in a debug build and the cheap ones in a release build, and takes the log offline if that fails.
    pub(super) fn check_after_change(&mut self) {
        if !self.health.is_offline
            && let Err(violation) = invariant::check(self, Log::check_offsets, Log::check_invariants)
        {
            self.on_violation(violation);
        }
    }

    /// Takes the log offline until the process restarts.
    #[cold]
    pub fn on_violation(&mut self, violation: Violation) {
        tracing::error!(
            "[UnifiedLog partition={}] {violation}. The log goes offline. Restart the node to load it from disk again, \
             and report this bug in Ottla.",
            self.label
        );
        self.take_offline();
        self.health.violation = Some(violation);
        // These offsets are checkpointed. If they were too high, the next startup would skip recovery or set segments
        // aside.
        self.durability.flushed_end_offset = self.durability.flushed_end_offset.min(self.log_end_offset);
        self.durability.recovery_point = self.durability.recovery_point.min(self.durability.flushed_end_offset);
        self.high_watermark = self.high_watermark.min(self.log_end_offset);
        self.log_start_offset = self.log_start_offset.min(self.log_end_offset);
        self.snapshot = None;
    }

    /// Checks the order of the log's offsets. This check also runs in a release build.
    fn check_offsets(&self) -> Result<(), Violation> {
        let Log { log_end_offset: end, high_watermark, .. } = *self;
        let Durability { flushed_end_offset: flushed, recovery_point, .. } = self.durability;
        require!((0..=MAX_OFFSET).contains(&end), "the log end offset {end} is out of range");
        require!(high_watermark <= end, "the high watermark {high_watermark} is above the log end offset {end}");
        require!(flushed <= end, "the flushed offset {flushed} is above the log end offset {end}");
        require!(
            recovery_point <= flushed,
            "the recovery point {recovery_point} is above the flushed offset {flushed}"
        );
        Ok(())
    }

    fn check_segments(&self) -> Result<(), Violation> {
        let size = self.segments.last().map(|segment| segment.size());
        let written = self.active.size;
        require!(size == Some(written), "the active segment has {size:?} bytes, but {written} were written");
        for pair in self.segments.windows(2).rev().take(NEWEST) {
            let earlier = pair[0].base_offset;
            let later = pair[1].base_offset;
            require!(earlier < later, "segment {later} follows segment {earlier}");
        }
        Ok(())
    }

    fn check_epochs(&self) -> Result<(), Violation> {
        for pair in self.epochs.entries().windows(2).rev().take(NEWEST) {
            let earlier = pair[0];
            let later = pair[1];
            let increases = earlier.epoch < later.epoch && earlier.start_offset < later.start_offset;
            require!(increases, "{later:?} follows {earlier:?}");
        }
        let latest = self.epochs.latest();
        let end = self.log_end_offset;
        require!(latest.is_none_or(|it| it.start_offset <= end), "{latest:?} begins above the log end offset {end}");
        Ok(())
    }

    fn check_transactions(&self) -> Result<(), Violation> {
        let end = self.log_end_offset;
        for (first, id) in self.producers.ongoing().rev().take(NEWEST) {
            require!(first < end, "the transaction of producer {id} begins at {first}, but the log ends at {end}");
            let known = self.producers.get(id).and_then(|producer| producer.current_txn_first_offset);
            require!(known == Some(first), "a transaction is open at {first}, but producer {id} has {known:?}");
        }
        Ok(())
    }

    /// Checks the lost offsets and the corrupt ranges, which readers, the scrubber and repairs change.
    fn check_losses(&self) -> Result<(), Violation> {
        let Log { log_start_offset: start, log_end_offset: end, .. } = *self;
        let mut previous_end = start - 1;
        for lost in self.lost().ranges() {
            let is_in_order = previous_end < lost.start && lost.start < lost.end && lost.end <= end;
            require!(is_in_order, "offsets {} are lost in a log from {start} to {end}", self.lost());
            previous_end = lost.end;
        }
        for segment in self.segments.iter().rev().take(NEWEST) {
            let (checked, size) = (segment.checked(), segment.size());
            let base = segment.base_offset;
            require!(
                checked.old_end() <= size,
                "segment {base} has {size} bytes, of which {} are old",
                checked.old_end()
            );
            let is_sorted = checked.corruption.is_sorted_by_key(|corruption| corruption.bytes.start);
            require!(is_sorted, "the corrupt ranges of segment {base} are out of order: {:?}", checked.corruption);
        }
        Ok(())
    }

    /// Checks that the cached snapshot was dropped when the log changed.
    fn check_snapshot(&self) -> Result<(), Violation> {
        let Some(view) = &self.snapshot else { return Ok(()) };
        let shown = (view.log_start_offset, view.high_watermark, view.log_end_offset);
        let own = (self.log_start_offset, self.high_watermark, self.log_end_offset);
        require!(shown == own, "readers see start, high watermark and end {shown:?}, but the log has {own:?}");
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::{EPOCH, batch, now, open};
    use super::super::*;
    use ottla_base::invariant::testing::{as_in_release, assert_violated};
    use ottla_record::batch::BatchBuilder;

    fn append(log: &mut Log) -> Result<AppendInfo, AppendError> {
        log.append_as_leader(&[batch(2, 10, 5)], AppendOrigin::Client, EPOCH, now(1))
    }

    /// Creates a log with offsets 0 to 3 in two unflushed segments.
    fn log_in(dir: &tempfile::TempDir) -> Log {
        let mut log = open(dir, LogConfig::default(), OpenParams::default());
        append(&mut log).unwrap();
        log.roll(None, now(1)).unwrap();
        append(&mut log).unwrap();
        log
    }

    fn open_transaction(log: &mut Log) {
        let mut builder = BatchBuilder::new(4);
        builder.producer(7, 0, 0).transactional(true).append_kv(5, None, Some(b"v"));
        log.append_as_follower(&builder.build().unwrap(), EPOCH, now(1)).unwrap();
    }

    #[test]
    fn each_broken_invariant_is_found() {
        let cases: [(fn(&mut Log), &str); 9] = [
            (|log| log.log_end_offset = i64::MIN, "is out of range"),
            (|log| log.high_watermark = 5, "the high watermark 5 is above the log end offset 4"),
            (|log| log.durability.flushed_end_offset = 5, "the flushed offset 5 is above"),
            (|log| log.durability.recovery_point = 1, "the recovery point 1 is above the flushed offset 0"),
            (|log| log.active.size += 1, "the active segment has"),
            (|log| Arc::make_mut(&mut log.segments).reverse(), "segment 0 follows segment 2"),
            (|log| assert!(Arc::make_mut(&mut log.epochs).assign(EPOCH + 1, 5)), "begins above the log end offset 4"),
            (
                |log| {
                    open_transaction(log);
                    log.log_end_offset = 4;
                },
                "the transaction of producer 7 begins at 4",
            ),
            (
                |log| {
                    log.snapshot();
                    log.high_watermark = 2;
                },
                "readers see",
            ),
        ];
        for (plant, words) in cases {
            let dir = tempfile::tempdir().unwrap();
            let mut log = log_in(&dir);
            assert_eq!(log.check_invariants(), Ok(()));
            plant(&mut log);
            assert_violated(log.check_invariants(), words);
        }
    }

    #[test]
    #[should_panic(expected = "invariant violated: the recovery point 3")]
    fn a_violation_fails_a_test_at_the_next_change() {
        let dir = tempfile::tempdir().unwrap();
        let mut log = log_in(&dir);
        log.durability.recovery_point = 3;
        let _ = append(&mut log);
    }

    #[test]
    fn in_a_release_a_violation_takes_the_log_offline_and_spares_its_directory_and_records() {
        let dir = tempfile::tempdir().unwrap();
        let mut log = log_in(&dir);
        log.durability.recovery_point = 3;
        let rejected = as_in_release(|| append(&mut log));
        assert!(matches!(rejected, Err(AppendError::Storage(StorageError::Offline { .. }))), "{rejected:?}");
        assert!(log.is_offline() && !log.may_reopen() && append(&mut log).is_err());
        let error = log.violation().unwrap();
        assert_eq!(error.impact(), Impact::Log);
        assert!(error.to_string().contains("the recovery point 3 is above the flushed offset 0"), "{error}");
        assert_eq!(log.recovery_point(), 0, "the next start checks what was not synced");
        let params = OpenParams { clean_shutdown: false, ..OpenParams::default() };
        assert_eq!(open(&dir, LogConfig::default(), params).log_end_offset(), 6);
    }
}
