//! Acknowledgements of the records that a member has acquired (`SharePartition.acknowledge`).
//!
//! Invariant: one request's acknowledgements for a partition are applied together or not at all.

use super::in_flight::{RecordState, Span, Transition};
use super::{Settings, SharePartition, WriteId};
use ottla_base::clock::Now;
use ottla_base::errors::{ApiError, KafkaError};

/// The offset has no record.
pub(super) const GAP: i8 = 0;
pub(super) const ACCEPT: i8 = 1;
pub(super) const RELEASE: i8 = 2;
pub(super) const REJECT: i8 = 3;
pub(super) const RENEW: i8 = 4;

/// The maximum number of runs (offset ranges with the same state) that the in-flight records may be split into. Kafka
/// has no bound.
const RUNS_MAX: usize = 50_000;

/// A member's acknowledgement of a range of offsets (`AcknowledgementBatch`).
#[derive(Clone, Debug)]
pub struct Acknowledgement {
    pub offsets: Span,
    /// One type for all offsets, or one for each.
    pub types: Vec<i8>,
}

impl Acknowledgement {
    /// The ranges of neighbouring offsets that have the same type.
    pub fn pieces(&self) -> impl Iterator<Item = (Span, i8)> {
        let mut first = self.offsets.first;
        self.types.chunk_by(|one, next| one == next).map(move |same| {
            let last = if self.types.len() == 1 { self.offsets.last } else { first + (same.len() as i64 - 1) };
            (Span { first: std::mem::replace(&mut first, last.saturating_add(1)), last }, same[0])
        })
    }
}

/// Whether the acknowledgements are in order and have a known type for each offset. `may_renew` is `IsRenewAck` of the
/// request.
pub fn are_well_formed(all: &[Acknowledgement], may_renew: bool) -> bool {
    let known = GAP..=if may_renew { RENEW } else { REJECT };
    let mut before = -1;
    all.iter().all(|Acknowledgement { offsets: Span { first, last }, types }| {
        (std::mem::replace(&mut before, *last)..=*last).contains(first)
            && (types.len() == 1 || last.checked_sub(*first) == Some(types.len() as i64 - 1))
            && types.iter().all(|kind| known.contains(kind))
    })
}

impl SharePartition {
    /// Applies acknowledgements. Returns the write that will record them, if one is needed. Precondition:
    /// [`are_well_formed`].
    pub fn acknowledge(
        &mut self,
        member_id: &str,
        all: &[Acknowledgement],
        settings: &Settings,
        now: Now,
    ) -> Result<Option<WriteId>, ApiError> {
        let mut before = i64::MIN;
        let mut runs = self.in_flight.run_count();
        for one in all.iter().filter(|one| one.offsets.last >= self.in_flight.start()) {
            self.check(member_id, one, settings)?;
            if std::mem::replace(&mut before, one.offsets.last) == one.offsets.first {
                return Err(wrong_state(NOT_ACQUIRED));
            }
            runs += one.pieces().count() - 1;
            let ends = [one.offsets.first, one.offsets.last + 1].map(|first| Span { first, last: first - 1 });
            runs += ends.into_iter().filter(|end| self.in_flight.overlapping(*end).next().is_some()).count();
        }
        if runs > RUNS_MAX.max(self.in_flight.run_count()) {
            let text = format!("The records in flight would be split into {runs} ranges, but the limit is {RUNS_MAX}.");
            return Err(ApiError::new(KafkaError::InvalidRequest, text));
        }
        let mut write = None;
        for (offsets, kind) in all.iter().flat_map(Acknowledgement::pieces) {
            for run in self.in_flight.split_range(offsets) {
                let to = match (kind, &mut run.state) {
                    (RENEW, RecordState::Acquired(_, until_ms)) => {
                        *until_ms = settings.lock_until_ms(now);
                        continue;
                    }
                    (ACCEPT, _) => RecordState::Acknowledged,
                    (RELEASE, _) => run.released(settings),
                    (REJECT, _) => RecordState::given_up(settings),
                    _ => RecordState::Archived,
                };
                run.change =
                    Some(Transition { to, write: *write.insert(self.next_write), is_rejected: kind == REJECT });
            }
        }
        self.needs_write |= write.is_some();
        self.check_after_change();
        Ok(write)
    }

    fn check(&self, member_id: &str, one: &Acknowledgement, settings: &Settings) -> Result<(), ApiError> {
        let Span { first, last } = one.offsets;
        let past = |which: &str| {
            let text = format!("Batch record not found. The {which} offset in request is past acquired records.");
            Err(ApiError::new(KafkaError::InvalidRequest, text))
        };
        let reaches = |first, last| self.in_flight.overlapping(Span { first, last }).next().is_some();
        if !reaches(self.in_flight.start(), first.max(self.in_flight.start())) {
            return Err(wrong_state("Batch record not found. The request batch offsets are not found in the cache."));
        } else if !reaches(first, last) {
            return past("first");
        } else if !reaches(last, last) {
            return past("last");
        }
        for run in self.in_flight.overlapping(one.offsets) {
            // Kafka uses different messages for a batch that has been split.
            return Err(wrong_state(match (run.holder(), run.offsets == run.batch) {
                (Some(holder), _) if holder == member_id => continue,
                (Some(_), true) => "Member is not the owner of batch record",
                (Some(_), false) => "Member is not the owner of offset",
                (None, true) => "The batch cannot be acknowledged. The batch is not in the acquired state.",
                (None, false) => NOT_ACQUIRED,
            }));
        }
        if !settings.renews && one.types.contains(&RENEW) {
            return Err(wrong_state("Renewing acquisition locks is not enabled for the group."));
        }
        Ok(())
    }
}

const NOT_ACQUIRED: &str = "The offset cannot be acknowledged. The offset is not acquired.";

fn wrong_state(text: &str) -> ApiError {
    ApiError::new(KafkaError::InvalidRecordState, text)
}
