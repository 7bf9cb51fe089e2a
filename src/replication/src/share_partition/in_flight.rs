//! The in-flight records of a share partition: from its start offset to the last record that was ever acquired.
//!
//! They are kept as *runs*: ranges of offsets with the same state and delivery count ([`InFlightBatch`]). Runs do not
//! overlap, and none lies below the start offset. An offset without a run is not known to have been delivered.

use super::{Settings, WriteId};
use ottla_base::clock::Now;
use std::collections::BTreeMap;
use std::sync::Arc;

/// A range of offsets that includes both ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Span {
    pub first: i64,
    pub last: i64,
}

impl Span {
    pub fn count(self) -> i64 {
        self.last - self.first + 1
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum RecordState {
    Available,
    /// Held by this member until this time on the monotonic clock.
    Acquired(Arc<str>, u64),
    Acknowledged,
    /// The record is being written to the dead-letter topic.
    Archiving,
    Archived,
}

impl RecordState {
    /// The number of this state in the share coordinator's records.
    pub(super) fn id(&self) -> i8 {
        match self {
            RecordState::Available => 0,
            RecordState::Acquired(..) => 1,
            RecordState::Acknowledged => 2,
            RecordState::Archiving => 3,
            RecordState::Archived => 4,
        }
    }

    /// The state for a recorded number. Unknown numbers and locks count as available, so the record is delivered again.
    pub(crate) fn of_id(id: i8) -> RecordState {
        let known = [RecordState::Acknowledged, RecordState::Archiving, RecordState::Archived];
        known.into_iter().find(|state| state.id() == id).unwrap_or(RecordState::Available)
    }

    pub(super) fn is_final(&self) -> bool {
        matches!(self, RecordState::Acknowledged | RecordState::Archived)
    }

    /// The state of a record that was rejected or delivered too often.
    pub(super) fn given_up(settings: &Settings) -> RecordState {
        if settings.has_dead_letters { RecordState::Archiving } else { RecordState::Archived }
    }
}

/// A run: neighbouring records with the same state and delivery count.
#[derive(Clone, Debug)]
pub(super) struct InFlightBatch {
    pub offsets: Span,
    /// The range in which these records were first acquired. That range is delivered again as a whole, if possible.
    pub batch: Span,
    pub state: RecordState,
    pub delivery_count: i16,
    /// A change of state that waits for the coordinator's response. Nothing else happens to these records meanwhile.
    pub change: Option<Transition>,
}

#[derive(Clone, Debug)]
pub(super) struct Transition {
    pub to: RecordState,
    pub write: WriteId,
    pub is_rejected: bool,
}

impl InFlightBatch {
    pub(super) fn new(offsets: Span, batch: Span, state: RecordState, delivery_count: i16) -> InFlightBatch {
        InFlightBatch { offsets, batch, state, delivery_count, change: None }
    }

    /// The member that may acknowledge these records now.
    pub(super) fn holder(&self) -> Option<&str> {
        match (&self.state, &self.change) {
            (RecordState::Acquired(member_id, _), None) => Some(member_id),
            _ => None,
        }
    }

    pub(super) fn deadline_ms(&self) -> Option<u64> {
        if let RecordState::Acquired(_, until_ms) = self.state { Some(until_ms) } else { None }
    }

    pub(super) fn has_expired(&self, now: Now) -> bool {
        self.deadline_ms().is_some_and(|until_ms| until_ms <= now.mono_ms)
    }

    /// The state of these records after their member releases them or its lock expires.
    pub(super) fn released(&self, settings: &Settings) -> RecordState {
        if self.delivery_count < settings.delivery_limit {
            RecordState::Available
        } else {
            RecordState::given_up(settings)
        }
    }

    pub(super) fn begin(&mut self, to: RecordState, write: WriteId) {
        self.change = Some(Transition { to, write, is_rejected: false });
    }
}

/// The start offset of a share partition, and the runs from there on.
#[derive(Clone, Debug)]
pub(super) struct InFlightRecords {
    start: i64,
    /// Keyed by the last offset of each run.
    runs: BTreeMap<i64, InFlightBatch>,
}

impl InFlightRecords {
    pub(super) fn new(start: i64) -> InFlightRecords {
        InFlightRecords { start, runs: BTreeMap::new() }
    }

    pub(super) fn start(&self) -> i64 {
        self.start
    }

    /// One past the last offset.
    pub(super) fn end(&self) -> i64 {
        self.runs.last_key_value().map_or(self.start, |(last, _)| last + 1)
    }

    pub(crate) fn run_count(&self) -> usize {
        self.runs.len()
    }

    pub(super) fn runs(&self) -> impl Iterator<Item = &InFlightBatch> {
        self.runs.values()
    }

    pub(crate) fn runs_mut(&mut self) -> impl Iterator<Item = &mut InFlightBatch> {
        self.runs.values_mut()
    }

    /// The runs that overlap `offsets`.
    pub(crate) fn overlapping(&self, offsets: Span) -> impl Iterator<Item = &InFlightBatch> {
        self.runs.range(offsets.first..).map(|(_, run)| run).take_while(move |run| run.offsets.first <= offsets.last)
    }

    /// The runs within `offsets`, after splitting those that reach over either end.
    pub(crate) fn split_range(&mut self, offsets: Span) -> impl Iterator<Item = &mut InFlightBatch> {
        self.split_before(offsets.first);
        self.split_before(offsets.last.saturating_add(1));
        self.runs.range_mut(offsets.first..).map(|(_, run)| run).take_while(move |run| run.offsets.last <= offsets.last)
    }

    fn split_before(&mut self, offset: i64) {
        if let Some((_, run)) = self.runs.range_mut(offset..).next().filter(|(_, run)| run.offsets.first < offset) {
            let head = InFlightBatch { offsets: Span { first: run.offsets.first, last: offset - 1 }, ..run.clone() };
            run.offsets.first = offset;
            self.insert(head);
        }
    }

    /// Adds `run`, which must not overlap an existing run.
    pub(super) fn insert(&mut self, run: InFlightBatch) {
        self.runs.insert(run.offsets.last, run);
    }

    /// The offsets in `offsets` that have no run.
    pub(super) fn holes(&self, offsets: Span) -> Vec<Span> {
        let mut holes = Vec::new();
        let mut first = offsets.first;
        for run in self.overlapping(offsets) {
            holes.push(Span { first, last: run.offsets.first - 1 });
            first = run.offsets.last + 1;
        }
        holes.push(Span { first, last: offsets.last });
        holes.retain(|hole| hole.first <= hole.last);
        holes
    }

    /// Moves the start offset past the records that are acknowledged or archived.
    pub(super) fn advance(&mut self) {
        while let Some(first) = self.runs.first_entry()
            && first.get().offsets.first == self.start
            && first.get().state.is_final()
        {
            self.start = first.remove().offsets.last + 1;
        }
    }

    pub(crate) fn drop_below(&mut self, offset: i64) {
        if offset > self.start {
            self.split_before(offset);
            self.start = offset;
            self.runs = self.runs.split_off(&offset);
            self.advance();
        }
    }
}
