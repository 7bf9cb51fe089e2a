//! Handing records to a member (`SharePartition.acquire`).
//!
//! Limits are soft, as in Kafka: a batch of the log is not cut for them unless the member asks for that (KIP-1206). Records that have failed
//! often go out in ever smaller portions, and alone the last time, so that one bad record does not take its neighbours with it.

use super::window::{Run, Span, State};
use super::{Settings, SharePartition};
use ottla_base::clock::Now;
use std::sync::Arc;

/// What a member asks for.
#[derive(Clone, Debug)]
pub struct Wanted {
    pub member_id: Arc<str>,
    pub max_records: i64,
    /// How many it would like to acknowledge at a time.
    pub batch_size: i64,
    /// `share.acquire.mode=record_limit`: never more than `max_records`.
    pub is_strict: bool,
}

/// A batch as it lies in the log.
#[derive(Clone, Copy, Debug)]
pub struct LogBatch {
    pub offsets: Span,
    /// Its transaction was aborted, and the group reads only what is committed.
    pub is_aborted: bool,
}

/// Records that a member has got.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Acquired {
    pub offsets: Span,
    pub delivery_count: i16,
}

/// One call of [`SharePartition::acquire`].
struct Taking<'a> {
    wanted: &'a Wanted,
    batches: &'a [LogBatch],
    lock: State,
    /// How many more may be taken.
    left: i64,
    taken: Vec<Acquired>,
}

impl SharePartition {
    /// The first record that can be handed out, once the log has it. `None` while too many are in flight.
    pub fn next_offset(&self, settings: &Settings) -> Option<i64> {
        let mut next = self.window.start();
        for run in self.window.runs() {
            if run.offsets.first > next || run.state == State::Available {
                return Some(next);
            }
            next = run.offsets.last + 1;
        }
        (self.room(settings) > 0).then_some(next)
    }

    fn room(&self, settings: &Settings) -> i64 {
        settings.max_in_flight - (self.window.end() - self.window.start())
    }

    /// How many offsets have to be read from `next_offset` on, so that a member gets all that it may.
    pub fn reach(&self, next_offset: i64, wanted: &Wanted, settings: &Settings) -> i64 {
        let (mut left, last) = self.allowance(next_offset, wanted, settings);
        let mut next = next_offset;
        for run in self.window.touching(Span { first: next_offset, last }) {
            left -= run.offsets.first - next;
            if left <= 0 {
                return run.offsets.first + left - next_offset;
            }
            left -= if run.state == State::Available { run.offsets.count() } else { 0 };
            if left <= 0 {
                return run.batch.last - next_offset + 1;
            }
            next = run.offsets.last + 1;
        }
        (next + left - 1).min(last) - next_offset + 1
    }

    /// How many records a member may take, and up to which offset. A full window still hands out again what it has.
    fn allowance(&self, next_offset: i64, wanted: &Wanted, settings: &Settings) -> (i64, i64) {
        match self.room(settings) {
            room @ 1.. => (wanted.max_records.min(room), i64::MAX),
            _ => (wanted.max_records.min(self.window.end() - next_offset), self.window.end() - 1),
        }
    }

    /// `batches` are what the log has from `next_offset` on, in order.
    pub fn acquire(
        &mut self,
        next_offset: i64,
        batches: &[LogBatch],
        wanted: &Wanted,
        settings: &Settings,
        now: Now,
    ) -> Vec<Acquired> {
        let (Some(first), Some(last)) = (batches.first(), batches.last()) else { return Vec::new() };
        let (left, bound) = self.allowance(next_offset, wanted, settings);
        let (mut next, last) = (next_offset.max(first.offsets.first), last.offsets.last.min(bound));
        self.pass_over(Span { first: next_offset, last: next - 1 });
        let lock = State::Acquired(Arc::clone(&wanted.member_id), settings.lock_until_ms(now));
        let mut taking = Taking { wanted, batches, lock, left, taken: Vec::new() };
        while next <= last && taking.left > 0 {
            let known = self.window.touching(Span { first: next, last }).next().map(|run| (run.offsets, run.batch));
            next = 1 + match known {
                Some((offsets, batch)) if offsets.first <= next => {
                    self.take_again(Span { first: next, last: batch.last.min(last) }, &mut taking, settings)
                }
                _ => {
                    let last = known.map_or(last, |(offsets, _)| offsets.first - 1);
                    self.take_new(Span { first: next, last }, &mut taking)
                }
            };
        }
        let taken = self.without_aborted(taking.taken, batches);
        self.window.advance();
        taken
    }

    /// Compaction has taken these.
    fn pass_over(&mut self, offsets: Span) {
        if offsets.first > offsets.last {
            return;
        }
        for hole in self.window.holes(offsets) {
            self.window.insert(Run::new(hole, hole, State::Archived, 0));
        }
        self.window.carve(offsets).filter(|run| run.state == State::Available).for_each(|run| {
            run.state = State::Archived;
        });
    }

    /// Of offsets that have never been handed out. Says up to where.
    fn take_new(&mut self, Span { mut first, last }: Span, taking: &mut Taking<'_>) -> i64 {
        let enough = last.min(first + taking.left - 1);
        let from = |offset: i64| &taking.batches[taking.batches.partition_point(|it| it.offsets.last < offset)..];
        let holding = from(enough).first().filter(|batch| batch.offsets.first <= enough);
        let last = holding.map_or(enough, |batch| batch.offsets.last.min(last));
        let mut cuts = from(first).iter().map(|batch| batch.offsets.first).take_while(|cut| *cut <= last);
        while first <= last {
            let is_far = |cut: &i64| !taking.wanted.is_strict && cut - first >= taking.wanted.batch_size.max(1);
            let batch = Span { first, last: cuts.find(is_far).map_or(last, |cut| cut - 1) };
            let offsets = if taking.wanted.is_strict { Span { first, last: enough } } else { batch };
            if offsets.last < batch.last {
                self.window.insert(Run::new(Span { first: enough + 1, last }, batch, State::Available, 0));
            }
            self.window.insert(Run::new(offsets, batch, taking.lock.clone(), 1));
            taking.taken.push(Acquired { offsets, delivery_count: 1 });
            taking.left -= offsets.count();
            first = batch.last + 1;
        }
        last
    }

    /// What is available of `offsets`, which are of one batch in flight. Says up to where it has looked.
    fn take_again(&mut self, offsets: Span, taking: &mut Taking<'_>, settings: &Settings) -> i64 {
        let limit = settings.delivery_limit;
        let often = (limit / 2 + limit % 2).max(2);
        let available = self.window.touching(offsets).filter(|run| run.state == State::Available);
        let available: Vec<_> = available.map(|run| (run.offsets, run.batch, run.delivery_count)).collect();
        let is_throttled = available.iter().any(|(.., delivery_count)| *delivery_count >= often);
        let earlier = taking.taken.len();
        let (mut count, mut portion) = (0, None);
        for (run, batch, before) in available.into_iter().filter(|_| !is_throttled || earlier == 0) {
            let is_last_chance = limit > 2 && before == limit - 1;
            if is_last_chance && count > 0 {
                break;
            } else if before >= often {
                let halvings = u32::from((before - often).unsigned_abs()) + 1;
                portion = portion.or(Some(batch.count().checked_shr(halvings).unwrap_or(0).max(1)));
            }
            let bounds = [
                is_last_chance.then_some(1),
                taking.wanted.is_strict.then_some(taking.left),
                portion.filter(|portion| *portion > count).map(|portion| portion - count),
            ];
            let most = bounds.into_iter().flatten().min().unwrap_or(i64::MAX);
            let first = run.first.max(offsets.first);
            let offsets = Span { first, last: run.last.min(offsets.last).min(first.saturating_add(most - 1)) };
            let delivery_count = before.saturating_add(1);
            for run in self.window.carve(offsets) {
                (run.state, run.delivery_count) = (taking.lock.clone(), delivery_count);
            }
            match taking.taken[earlier..].last_mut() {
                Some(last) if (last.offsets.last + 1, last.delivery_count) == (first, delivery_count) => {
                    last.offsets.last = offsets.last;
                }
                _ => taking.taken.push(Acquired { offsets, delivery_count }),
            }
            count += offsets.count();
            taking.left -= offsets.count();
            if offsets.count() == most {
                break;
            }
        }
        if is_throttled {
            taking.left = 0;
        }
        offsets.last
    }

    fn without_aborted(&mut self, taken: Vec<Acquired>, batches: &[LogBatch]) -> Vec<Acquired> {
        let mut kept = Vec::with_capacity(taken.len());
        for Acquired { offsets: Span { mut first, last }, delivery_count } in taken {
            let touching = &batches[batches.partition_point(|batch| batch.offsets.last < first)..];
            for batch in touching.iter().take_while(|batch| batch.offsets.first <= last).filter(|it| it.is_aborted) {
                let aborted = Span { first: batch.offsets.first.max(first), last: batch.offsets.last.min(last) };
                self.window.carve(aborted).for_each(|run| run.state = State::Archived);
                kept.push(Acquired { offsets: Span { first, last: aborted.first - 1 }, delivery_count });
                first = aborted.last + 1;
            }
            kept.push(Acquired { offsets: Span { first, last }, delivery_count });
        }
        kept.retain(|acquired| acquired.offsets.count() > 0);
        kept
    }
}
