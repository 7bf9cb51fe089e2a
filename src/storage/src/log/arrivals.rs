//! When a log's offsets were appended, by this node's clock. Producers choose the timestamps of their records, so those
//! do not say how long a record has waited. Followers keep these times too, so they survive a change of the leader.
//!
//! Pure, and only in memory. Invariants
//! - The spans are contiguous, and their offsets and times ascend.
//! - There are at most [`SPANS_MAX`]. A new span covers a second, and old ones are merged, so that an error is a
//!   fraction of the age. Steady traffic has almost no error, because times within a span are interpolated.

use std::ops::Range;

const SPANS_MAX: usize = 64;
const NEW_SPAN_MS: i64 = 1000;

#[derive(Debug, Default)]
pub(super) struct Arrivals {
    spans: Vec<Span>,
    end_offset: i64,
}

/// The offsets from `offset` up to the next span, with the times of the first and the last of them.
#[derive(Clone, Copy, Debug)]
struct Span {
    offset: i64,
    first_ms: i64,
    last_ms: i64,
}

impl Arrivals {
    /// Notes an append. If it repeats offsets, the log was truncated, and their earlier times are forgotten.
    pub(super) fn add(&mut self, offsets: Range<i64>, wall_ms: i64) {
        while self.spans.pop_if(|span| span.offset >= offsets.start).is_some() {}
        let wall_ms = self.spans.last().map_or(wall_ms, |last| wall_ms.max(last.last_ms));
        match self.spans.last_mut() {
            Some(last) if wall_ms.saturating_sub(last.first_ms) < NEW_SPAN_MS => last.last_ms = wall_ms,
            _ => {
                if self.spans.len() == SPANS_MAX {
                    self.merge_two(wall_ms);
                }
                self.spans.push(Span { offset: offsets.start, first_ms: wall_ms, last_ms: wall_ms });
            }
        }
        self.end_offset = offsets.end;
    }

    /// Merges the two neighbours whose combined duration is the smallest fraction of their age.
    fn merge_two(&mut self, wall_ms: i64) {
        let fractions = self.spans.windows(2).map(|pair| {
            pair[1].last_ms.abs_diff(pair[0].first_ms) as f64 / wall_ms.abs_diff(pair[1].last_ms).max(1) as f64
        });
        if let Some((index, _)) = fractions.enumerate().min_by(|a, b| a.1.total_cmp(&b.1)) {
            let merged = self.spans.remove(index + 1);
            self.spans[index].last_ms = merged.last_ms;
        }
    }

    /// Returns when `offset` was appended, or `None` if that was before the log was opened.
    pub(super) fn time_of(&self, offset: i64) -> Option<i64> {
        let next = self.spans.partition_point(|span| span.offset <= offset);
        let span = self.spans.get(next.checked_sub(1)?)?;
        let last_offset = self.spans.get(next).map_or(self.end_offset, |next| next.offset) - 1;
        let fraction = (offset.min(last_offset) - span.offset) as f64 / (last_offset - span.offset).max(1) as f64;
        Some(span.first_ms.saturating_add((fraction * span.last_ms.abs_diff(span.first_ms) as f64) as i64))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use ottla_base::rng::Rng;
    use ottla_seed_runner::Seeds;

    const WEEK_MS: i64 = 7 * 86_400_000;

    /// Appends a record at each of `times`, and returns the largest error beyond a second, as a fraction of the age.
    fn worst_error(times: &[i64]) -> f64 {
        let mut arrivals = Arrivals::default();
        (0..).zip(times).for_each(|(offset, &time)| arrivals.add(offset..offset + 1, time));
        assert!(arrivals.spans.capacity() <= SPANS_MAX);
        let errors = (0..).zip(times).map(|(offset, &time)| {
            let error_ms = (arrivals.time_of(offset).unwrap() - time).abs() - NEW_SPAN_MS;
            error_ms as f64 / (times[times.len() - 1] - time).max(1) as f64
        });
        errors.fold(0.0, f64::max)
    }

    #[test]
    fn a_week_of_steady_traffic_has_exact_times() {
        assert_eq!(worst_error(&Vec::from_iter((0..WEEK_MS).step_by(60_000))), 0.0);
    }

    #[test]
    fn the_error_of_a_week_of_bursts_is_below_a_third_of_the_age() {
        Seeds::at_least(20).run(|seed| {
            let (mut rng, mut times) = (Rng::from_seed(seed), vec![0]);
            while let Some(&last) = times.last().filter(|last| **last < WEEK_MS) {
                let pause_ms_max = if rng.one_in(100) { 7_200_000 } else { 3000 };
                times.push(last + rng.below(pause_ms_max) as i64);
            }
            let error = worst_error(&times);
            if error < 1.0 / 3.0 { Ok(()) } else { Err(format!("an error of {error}")) }
        });
    }

    #[test]
    fn truncated_offsets_get_new_times_and_no_time_goes_back() {
        let mut arrivals = Arrivals::default();
        for (offsets, time) in [(10..20, 1000), (20..30, 5000), (15..25, 9000), (25..26, 2000)] {
            arrivals.add(offsets, time);
        }
        let times = [9, 14, 15, 20, 25].map(|offset| arrivals.time_of(offset));
        assert_eq!(times, [None, Some(1000), Some(9000), Some(9000), Some(9000)]);
    }
}
