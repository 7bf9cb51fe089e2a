//! How many Produces of a connection gather in the kernel before it is woken for them.
//!
//! A producer that keeps several requests in flight sends the next one a moment after the last. A connection that is woken for each pays a
//! wake-up, a read, a write to the log and an answer for each, which is most of what a batch of 16 KiB costs. So its socket gets a low-water mark
//! (`SO_RCVLOWAT`) of up to five requests, for about two milliseconds at a time. No thread sleeps, and other connections wait for nothing.
//!
//! - A producer that waits for each answer is never seen with two requests at once, and gets no [`Pacing`].
//! - One that gathering slows down, because it runs out of requests that it may have in flight, gets a lower mark or none. To tell that, each stream
//!   runs without a mark now and then.
//!
//! Owner: the connection's task. Nothing is decided here but when it looks.

use crate::time::{self, Instant, Sleep};
use ottla_client::transport::Transport;
use std::pin::Pin;
use std::task::Context;
use std::time::Duration;

/// Smaller Produces are never waited for.
pub const PACED_BYTES: usize = 4 * 1024;
/// For how long a mark stands. Timers round up to the next millisecond, and the wait for events does so again.
const PATIENCE: Duration = Duration::from_millis(1);
const LONGEST_SECONDS: f64 = 0.002;
/// A longer pause counts as this long: it says nothing of the stream.
const PAUSE_SECONDS: f64 = 0.008;
/// As many as Kafka's producers have in flight.
const DEPTH_MAX: u32 = 5;
/// More would take most of the socket's buffer.
const MARK_MAX: f64 = 96.0 * 1024.0;
/// Requests over which a rate is taken.
const STRETCH_REQUESTS: u32 = 128;
/// Stretches with a mark for each one without.
const MARKED_STRETCHES: u32 = 15;
/// By chance the one without is the fastest of them now and then, but seldom by as much.
const NOISE: f64 = 1.02;
/// A stream that is this far behind half its rate is not watched to the end.
const BEHIND_SECONDS: f64 = 0.02;
/// How often the time until a higher mark is tried again doubles.
const CAUTION_MAX: u32 = 8;

/// The Produces that a connection has started at once.
#[derive(Clone, Copy, Debug, Default)]
pub struct Started {
    pub requests: u32,
    pub bytes: usize,
    /// One of them came before an earlier one was answered.
    pub overlaps: bool,
}

/// A connection's mark, and the time for which it stands.
#[derive(Debug)]
pub struct Pacing {
    pace: Pace,
    last_started: Instant,
    /// What the socket has; 0 for none.
    mark: usize,
    timer: Pin<Box<Sleep>>,
}

impl Pacing {
    pub fn new(now: Instant) -> Pacing {
        Pacing { pace: Pace::new(), last_started: now, mark: 0, timer: Box::pin(time::sleep_until(now)) }
    }

    /// To be called whenever the connection is about to wait, holding `unfinished` bytes of its next frame.
    pub fn poll(
        &mut self,
        started: Started,
        now: Instant,
        unfinished: usize,
        stream: &Transport,
        cx: &mut Context<'_>,
    ) {
        let mut mark = self.mark;
        if started.requests > 0 {
            let waited = now.duration_since(std::mem::replace(&mut self.last_started, now));
            mark = self.pace.after(started, waited.as_secs_f64()).saturating_sub(unfinished);
            if mark > 0 {
                // A timer that is only put off still wakes its thread at the old time.
                self.timer.set(time::sleep(PATIENCE));
            }
        }
        if mark > 0 && self.timer.as_mut().poll(cx).is_ready() {
            mark = 0;
        }
        if mark != self.mark && stream.set_low_water_mark(mark).is_ok() {
            self.mark = mark;
        }
    }
}

/// Some requests in a row.
#[derive(Clone, Copy, Debug, Default)]
struct Stretch {
    seconds: f64,
    requests: u32,
    bytes: f64,
}

/// The stretches with a mark that follow one without.
#[derive(Clone, Copy, Debug)]
struct Trial {
    depth: u32,
    mark: usize,
    /// Seconds for a byte: without a mark, and in the fastest stretch with it.
    unmarked: f64,
    best: f64,
    /// How far the stream is behind half its rate.
    behind_seconds: f64,
    stretches_left: u32,
}

/// What is known of a stream.
#[derive(Clone, Copy, Debug)]
struct Pace {
    stretch: Stretch,
    trial: Option<Trial>,
    /// How many requests may gather.
    depth: u32,
    /// It was raised, and no trial has ended since.
    is_raised: bool,
    /// How often in a row a raised depth has failed.
    caution: u32,
    /// Stretches until the depth is raised.
    wait: u32,
}

impl Pace {
    fn new() -> Pace {
        let stretch = Stretch::default();
        Pace { stretch, trial: None, depth: DEPTH_MAX, is_raised: false, caution: 0, wait: 0 }
    }

    /// The mark for what comes next; 0 for none. `waited`: seconds since the last call.
    fn after(&mut self, started: Started, waited: f64) -> usize {
        self.stretch.requests += started.requests;
        self.stretch.bytes += started.bytes as f64;
        self.stretch.seconds += waited.min(PAUSE_SECONDS);
        let is_behind = self.trial.as_mut().is_some_and(|trial| {
            // What took longer is not the mark's doing.
            trial.behind_seconds += waited.min(LONGEST_SECONDS) - 2.0 * trial.unmarked * started.bytes as f64;
            trial.behind_seconds > BEHIND_SECONDS
        });
        if is_behind || self.stretch.requests >= STRETCH_REQUESTS {
            let ended = std::mem::take(&mut self.stretch);
            let per_byte = ended.seconds / ended.bytes;
            self.wait = self.wait.saturating_sub(1);
            self.trial = match self.trial {
                None => self.begin_trial(ended.bytes / f64::from(ended.requests), per_byte),
                Some(trial) => self.go_on(Trial { best: trial.best.min(per_byte), ..trial }, is_behind),
            };
        }
        self.trial.map_or(0, |trial| trial.mark)
    }

    fn begin_trial(&mut self, request_bytes: f64, unmarked: f64) -> Option<Trial> {
        if self.wait == 0 && self.depth < DEPTH_MAX && !self.is_raised {
            (self.depth, self.is_raised) = (self.depth + 1, true);
        }
        let in_time = MARK_MAX.min(LONGEST_SECONDS / unmarked) / request_bytes;
        let depth = self.depth.min(in_time as u32);
        // Half a request less, for they differ in size.
        let mark = ((f64::from(depth) - 0.5) * request_bytes) as usize;
        let trial =
            Trial { depth, mark, unmarked, best: f64::MAX, behind_seconds: 0.0, stretches_left: MARKED_STRETCHES };
        (depth > 1).then_some(trial)
    }

    fn go_on(&mut self, trial: Trial, is_behind: bool) -> Option<Trial> {
        if trial.stretches_left > 1 && !is_behind {
            return Some(Trial { stretches_left: trial.stretches_left - 1, ..trial });
        }
        let was_raised = std::mem::take(&mut self.is_raised);
        if is_behind || trial.best > NOISE * trial.unmarked {
            (self.depth, self.caution) = (trial.depth - 1, CAUTION_MAX.min(self.caution + u32::from(was_raised)));
            self.wait = MARKED_STRETCHES << self.caution;
        } else if was_raised {
            self.caution = 0;
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use ottla_base::rng::Rng;
    use std::collections::VecDeque;

    const BYTES: usize = 16_000;
    const REQUESTS: u32 = 400_000;

    /// Times are in microseconds.
    #[derive(Clone, Copy)]
    struct Producer {
        in_flight: usize,
        /// Between two requests, on average, where it need not wait for an answer.
        interval: u64,
        /// From an answer to the arrival of the request that waited for it.
        round_trip: u64,
        /// After so many requests it waits for all answers.
        burst: u32,
        /// It shares its processor: its speed drifts, and now and then it stands still.
        is_uneven: bool,
    }

    const STEADY: Producer =
        Producer { in_flight: 5, interval: 200, round_trip: 50, burst: u32::MAX, is_uneven: false };

    #[derive(Debug, Default)]
    struct Run {
        micros: u64,
        wakes: u32,
        marks: u32,
    }

    /// A wake-up takes 30 µs, and a request 10.
    fn run(producer: Producer, is_paced: bool) -> Run {
        let (mut pace, mut rng, mut run) = (Pace::new(), Rng::from_seed(1), Run::default());
        let (mut under_way, mut sent, mut last, mut mark) = (VecDeque::<u64>::new(), 0, 0, 0usize);
        let mut usual = producer.interval;
        while sent < REQUESTS {
            let is_held = |sent: u32, under_way: usize| sent.is_multiple_of(producer.burst) && under_way > 0;
            while under_way.len() < producer.in_flight && !is_held(sent, under_way.len()) {
                let mut interval = usual * 3 / 4 + rng.below(usual / 2);
                if producer.is_uneven {
                    usual = (usual + rng.below(5) - 2).clamp(producer.interval / 2, producer.interval * 2);
                    interval += if rng.below(500) == 0 { 50_000 } else { 0 };
                }
                last = (last + interval).max(run.micros + producer.round_trip);
                under_way.push_back(last);
                sent += 1;
            }
            let reached = under_way.get(mark.div_ceil(BYTES).max(1) - 1).copied().unwrap_or(u64::MAX);
            let woken = reached.min(run.micros + 2000).max(under_way[0]).max(run.micros) + 30;
            let requests = under_way.iter().take_while(|arrival| **arrival <= woken).count();
            under_way.drain(..requests);
            let before = std::mem::replace(&mut run.micros, woken + 10 * requests as u64);
            run.wakes += 1;
            if is_paced {
                let started = Started { requests: requests as u32, bytes: requests * BYTES, overlaps: true };
                mark = pace.after(started, (run.micros - before) as f64 / 1e6);
                run.marks += u32::from(mark > 0);
            }
        }
        run
    }

    #[test]
    fn a_stream_with_time_to_spare_wakes_its_connection_for_several_requests() {
        for (interval, least) in [(200, 3.5), (400, 3.5), (900, 1.8)] {
            let run = run(Producer { interval, ..STEADY }, true);
            assert!(f64::from(REQUESTS) / f64::from(run.wakes) > least, "each {interval} µs: {run:?}");
        }
    }

    #[test]
    fn what_slows_a_producer_by_chance_is_not_taken_for_the_mark() {
        let run = run(Producer { interval: 150, is_uneven: true, ..STEADY }, true);
        assert!(f64::from(REQUESTS) / f64::from(run.wakes) > 3.5, "{run:?}");
    }

    #[test]
    fn what_does_not_gather_in_time_is_not_waited_for() {
        assert_eq!(run(Producer { interval: 1500, ..STEADY }, true).marks, 0);
    }

    #[test]
    fn no_stream_loses_more_than_a_twentieth_of_its_rate() {
        for in_flight in [2, 3, 5, 20] {
            for (interval, round_trip) in [(10, 20), (14, 500), (130, 200), (200, 50), (400, 1000)] {
                for burst in [3, 21, u32::MAX] {
                    let producer = Producer { in_flight, interval, round_trip, burst, is_uneven: false };
                    let (paced, plain) = (run(producer, true), run(producer, false));
                    let case = (in_flight, interval, round_trip, burst);
                    assert!(paced.micros <= plain.micros * 21 / 20, "{case:?}: {paced:?} against {plain:?}");
                }
            }
        }
    }
}
