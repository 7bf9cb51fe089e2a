//! The invariants of a [`SharePartition`] ([`ottla_base::invariant`]).

use super::SharePartition;
use super::in_flight::{InFlightBatch, Span};
use ottla_base::invariant::{self, Violation, require};

impl SharePartition {
    /// Checks all invariants. Like building a write, this takes time linear in the number of runs.
    pub(crate) fn check_invariants(&self) -> Result<(), Violation> {
        self.check_start_offset()?;
        let mut next = self.start_offset();
        for run in self.in_flight.runs() {
            let InFlightBatch { offsets: Span { first, last }, batch, .. } = *run;
            // Runs must not overlap, or two members could hold the same record.
            require!(next <= first && first <= last, "the run {first} to {last} is empty or begins below {next}");
            require!(batch.first <= first && last <= batch.last, "the run {first} to {last} is outside its {batch:?}");
            let is_passed = first == self.start_offset() && run.state.is_final();
            require!(!is_passed, "the start offset {first} has not moved past a record that is {:?}", run.state);
            if let Some(write) = run.change.as_ref().map(|change| change.write) {
                let is_next = self.needs_write && write == self.next_write;
                let is_under_way = self.is_writing && write + 1 == self.next_write;
                require!(
                    is_next || is_under_way,
                    "the run {first} to {last} waits for write {write}, which is not due"
                );
            }
            next = last + 1;
        }
        Ok(())
    }

    /// The invariant that this partition broke. It then delivers and writes nothing, and has to be loaded again.
    pub fn violation(&self) -> Option<&Violation> {
        self.violation.as_ref()
    }

    /// Checks all invariants in debug builds, and only the start offset in release builds. Keeps the first violation.
    pub(super) fn check_after_change(&mut self) {
        if self.violation.is_none() {
            self.violation = invariant::check(self, Self::check_start_offset, Self::check_invariants).err();
        }
    }

    /// Checks that the start offset has not moved back, and that no run lies below it. This also runs in release
    /// builds.
    fn check_start_offset(&self) -> Result<(), Violation> {
        let start = self.start_offset();
        let recorded = self.recorded.start_offset();
        require!(start >= recorded, "the start offset went back from {recorded} to {start}");
        let first = self.in_flight.runs().next().map_or(start, |run| run.offsets.first);
        require!(first >= start, "offset {first} is in flight below the start offset {start}");
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::acknowledge::ACCEPT;
    use super::super::tests::{SETTINGS, ack, at};
    use super::super::*;
    use ottla_base::errors::KafkaError;
    use ottla_base::invariant::testing::{as_in_release, assert_violated};
    use ottla_storage::log::MAX_OFFSET;

    fn acquire(partition: &mut SharePartition, first: i64, last: i64) -> Vec<Acquired> {
        let most = i64::from(i32::MAX);
        let request = AcquireRequest { member_id: "m".into(), max_records: most, batch_size: most, is_strict: false };
        let settings = Settings { max_in_flight: most, ..SETTINGS };
        assert!(partition.reach(first, &request, &settings) > last - first);
        let batches = [LogBatch { offsets: Span { first, last }, is_aborted: false }];
        partition.acquire(first, &batches, &request, &settings, at(0))
    }

    /// Returns a partition in which a member has acquired the five records from `start_offset` on.
    fn starting_at(start_offset: i64) -> SharePartition {
        let state = ShareState { state_epoch: 1, start_offset, batches: Vec::new() };
        let mut partition = SharePartition::load(&state, 0, &SETTINGS);
        assert_eq!(acquire(&mut partition, start_offset, start_offset + 4).len(), 1);
        partition
    }

    fn insert(partition: &mut SharePartition, first: i64, last: i64) {
        let offsets = Span { first, last };
        partition.in_flight.insert(InFlightBatch::new(offsets, offsets, RecordState::Available, 0));
    }

    fn first_run(partition: &mut SharePartition) -> &mut InFlightBatch {
        partition.in_flight.runs_mut().next().unwrap()
    }

    #[test]
    fn each_broken_invariant_is_found() {
        let cases: [(fn(&mut SharePartition), &str); 6] = [
            (|p| p.in_flight = InFlightRecords::new(9), "the start offset went back from 10 to 9"),
            (|p| insert(p, 8, 9), "offset 8 is in flight below the start offset 10"),
            (|p| insert(p, 14, 16), "the run 14 to 16 is empty or begins below 15"),
            (|p| first_run(p).batch.last = 13, "the run 10 to 14 is outside"),
            (|p| first_run(p).state = RecordState::Acknowledged, "the start offset 10 has not moved"),
            (|p| first_run(p).begin(RecordState::Available, 0), "waits for write 0, which is not due"),
        ];
        for (plant, words) in cases {
            let mut partition = starting_at(10);
            assert_eq!(partition.check_invariants(), Ok(()));
            plant(&mut partition);
            assert_violated(partition.check_invariants(), words);
        }
    }

    #[test]
    fn violation_in_release_build_stops_deliveries_and_writes() {
        let mut partition = starting_at(10);
        insert(&mut partition, 8, 9);
        as_in_release(|| partition.acknowledge("m", &[ack(10, 14, &[ACCEPT])], &SETTINGS, at(0))).unwrap();
        assert!(partition.violation().is_some());
        assert_eq!(partition.take_write(), None);
        assert_eq!(acquire(&mut partition, 15, 19), []);
    }

    #[test]
    fn records_at_the_highest_offset_are_delivered_and_acknowledged() {
        let first = MAX_OFFSET - 5;
        let mut partition = starting_at(first);
        let mut acknowledge = |last| partition.acknowledge("m", &[ack(first, last, &[ACCEPT])], &SETTINGS, at(0));
        assert_eq!(acknowledge(i64::MAX).map_err(|it| it.error), Err(KafkaError::InvalidRequest));
        acknowledge(MAX_OFFSET - 1).unwrap();
        partition.take_write().unwrap();
        partition.on_written(true, &SETTINGS, at(0));
        assert_eq!(partition.start_offset(), MAX_OFFSET);
    }

    #[test]
    fn state_beyond_the_log_end_is_truncated_before_loading() {
        let batch = StateBatch { first_offset: i64::MIN, last_offset: i64::MAX, delivery_state: 2, delivery_count: 1 };
        for start_offset in [0, i64::MAX] {
            let mut state = ShareState { state_epoch: i32::MAX, start_offset, batches: vec![batch] };
            assert!(state.truncate_at(20));
            assert_eq!(state.as_update(0).delivery_complete_count, i32::MAX);
            assert_eq!(SharePartition::load(&state, i32::MAX, &SETTINGS).next_offset(&SETTINGS), Some(20));
        }
    }
}
