//! The records in flight: from the first that is not done with to the last that was ever handed out.
//!
//! Invariant: runs do not overlap, and none lies below the start. An offset without a run has not been handed out, as far as is known.

use super::{Settings, WriteId};
use ottla_base::clock::Now;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Offsets, both included.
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
pub(super) enum State {
    Available,
    /// By a member, until a time on the monotonic clock.
    Acquired(Arc<str>, u64),
    Acknowledged,
    /// On its way to the dead-letter topic.
    Archiving,
    Archived,
}

impl State {
    /// In the coordinator's records.
    pub fn id(&self) -> i8 {
        match self {
            State::Available => 0,
            State::Acquired(..) => 1,
            State::Acknowledged => 2,
            State::Archiving => 3,
            State::Archived => 4,
        }
    }

    /// What is not known to be done with is delivered again.
    pub fn of_id(id: i8) -> State {
        let known = [State::Acknowledged, State::Archiving, State::Archived];
        known.into_iter().find(|state| state.id() == id).unwrap_or(State::Available)
    }

    pub fn is_final(&self) -> bool {
        matches!(self, State::Acknowledged | State::Archived)
    }

    /// Of a record that is not to be delivered again.
    pub fn given_up(settings: &Settings) -> State {
        if settings.has_dead_letters { State::Archiving } else { State::Archived }
    }
}

/// Neighbours with the same history.
#[derive(Clone, Debug)]
pub(super) struct Run {
    pub offsets: Span,
    /// What they were first handed out with. Such a batch is handed out whole again, if it can be.
    pub batch: Span,
    pub state: State,
    pub delivery_count: i16,
    /// What waits for the coordinator. Nothing else happens to them meanwhile.
    pub change: Option<Change>,
}

#[derive(Clone, Debug)]
pub(super) struct Change {
    pub to: State,
    pub write: WriteId,
    pub is_rejected: bool,
}

impl Run {
    pub fn new(offsets: Span, batch: Span, state: State, delivery_count: i16) -> Run {
        Run { offsets, batch, state, delivery_count, change: None }
    }

    /// Who may acknowledge them.
    pub fn holder(&self) -> Option<&str> {
        match (&self.state, &self.change) {
            (State::Acquired(member_id, _), None) => Some(member_id),
            _ => None,
        }
    }

    pub fn deadline_ms(&self) -> Option<u64> {
        if let State::Acquired(_, until_ms) = self.state { Some(until_ms) } else { None }
    }

    pub fn has_expired(&self, now: Now) -> bool {
        self.deadline_ms().is_some_and(|until_ms| until_ms <= now.mono_ms)
    }

    /// What they are when their member lets go of them.
    pub fn released(&self, settings: &Settings) -> State {
        if self.delivery_count < settings.delivery_limit { State::Available } else { State::given_up(settings) }
    }

    pub fn begin(&mut self, to: State, write: WriteId) {
        self.change = Some(Change { to, write, is_rejected: false });
    }
}

/// See the module.
#[derive(Clone, Debug)]
pub(super) struct Window {
    start: i64,
    /// By their last offsets.
    runs: BTreeMap<i64, Run>,
}

impl Window {
    pub fn new(start: i64) -> Window {
        Window { start, runs: BTreeMap::new() }
    }

    pub fn start(&self) -> i64 {
        self.start
    }

    /// One past the last offset.
    pub fn end(&self) -> i64 {
        self.runs.last_key_value().map_or(self.start, |(last, _)| last + 1)
    }

    pub fn run_count(&self) -> usize {
        self.runs.len()
    }

    pub fn runs(&self) -> impl Iterator<Item = &Run> {
        self.runs.values()
    }

    pub fn runs_mut(&mut self) -> impl Iterator<Item = &mut Run> {
        self.runs.values_mut()
    }

    /// Those that have any of `offsets`.
    pub fn touching(&self, offsets: Span) -> impl Iterator<Item = &Run> {
        self.runs.range(offsets.first..).map(|(_, run)| run).take_while(move |run| run.offsets.first <= offsets.last)
    }

    /// The runs that are exactly what there is of `offsets`. Those that reach beyond are cut for it.
    pub fn carve(&mut self, offsets: Span) -> impl Iterator<Item = &mut Run> {
        self.cut_before(offsets.first);
        self.cut_before(offsets.last.saturating_add(1));
        self.runs.range_mut(offsets.first..).map(|(_, run)| run).take_while(move |run| run.offsets.last <= offsets.last)
    }

    fn cut_before(&mut self, offset: i64) {
        if let Some((_, run)) = self.runs.range_mut(offset..).next().filter(|(_, run)| run.offsets.first < offset) {
            let head = Run { offsets: Span { first: run.offsets.first, last: offset - 1 }, ..run.clone() };
            run.offsets.first = offset;
            self.insert(head);
        }
    }

    /// Precondition: its offsets have no run.
    pub fn insert(&mut self, run: Run) {
        self.runs.insert(run.offsets.last, run);
    }

    /// The offsets in `offsets` that have no run.
    pub fn holes(&self, offsets: Span) -> Vec<Span> {
        let (mut holes, mut first) = (Vec::new(), offsets.first);
        for run in self.touching(offsets) {
            holes.push(Span { first, last: run.offsets.first - 1 });
            first = run.offsets.last + 1;
        }
        holes.push(Span { first, last: offsets.last });
        holes.retain(|hole| hole.first <= hole.last);
        holes
    }

    /// Moves the start over what is done with.
    pub fn advance(&mut self) {
        while let Some(first) = self.runs.first_entry()
            && first.get().offsets.first == self.start
            && first.get().state.is_final()
        {
            self.start = first.remove().offsets.last + 1;
        }
    }

    pub fn drop_below(&mut self, offset: i64) {
        if offset > self.start {
            self.cut_before(offset);
            (self.start, self.runs) = (offset, self.runs.split_off(&offset));
            self.advance();
        }
    }
}
