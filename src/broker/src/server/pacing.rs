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
/// One of so many stretches with a mark has to be as fast as the one without.
const MARKED_STRETCHES: u32 = 15;
/// The same after the mark has risen with the rate. That rate may have been rising still, so that more is lost than shows.
const RAISED_STRETCHES: u32 = 5;
/// Trials that pass grow to so many: a stretch without a mark has as many wake-ups as five with it.
const MARKED_STRETCHES_MAX: u32 = 120;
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

impl Stretch {
    fn seconds_per_byte(&self) -> f64 {
        self.seconds / self.bytes
    }

    /// How many requests like these gather in time.
    fn depth(&self) -> u32 {
        (MARK_MAX.min(LONGEST_SECONDS / self.seconds_per_byte()) * f64::from(self.requests) / self.bytes) as u32
    }

    /// Half a request less, for they differ in size.
    fn mark(&self, depth: u32) -> usize {
        MARK_MAX.min((f64::from(depth) - 0.5) * self.bytes / f64::from(self.requests)) as usize
    }
}

/// The stretches with a mark that follow one without.
#[derive(Clone, Copy, Debug)]
struct Trial {
    depth: u32,
    mark: usize,
    /// Seconds for a byte without a mark, or with a lower one if that was faster.
    to_match: f64,
    is_matched: bool,
    /// How far the stream is behind half its rate.
    behind_seconds: f64,
    stretches: u32,
    /// Until it has to be matched, or matched again.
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
    /// Stretches of a trial.
    length: u32,
}

impl Pace {
    fn new() -> Pace {
        let stretch = Stretch::default();
        Pace { stretch, trial: None, depth: DEPTH_MAX, is_raised: false, caution: 0, wait: 0, length: MARKED_STRETCHES }
    }

    /// The mark for what comes next; 0 for none. `waited`: seconds since the last call.
    fn after(&mut self, started: Started, waited: f64) -> usize {
        self.stretch.requests += started.requests;
        self.stretch.bytes += started.bytes as f64;
        self.stretch.seconds += waited.min(PAUSE_SECONDS);
        let is_behind = self.trial.as_mut().is_some_and(|trial| {
            // What took longer is not the mark's doing.
            trial.behind_seconds += waited.min(LONGEST_SECONDS) - 2.0 * trial.to_match * started.bytes as f64;
            trial.behind_seconds > BEHIND_SECONDS
        });
        if is_behind || self.stretch.requests >= STRETCH_REQUESTS {
            let ended = std::mem::take(&mut self.stretch);
            self.wait = self.wait.saturating_sub(1);
            self.trial = match self.trial {
                None => self.begin_trial(ended),
                Some(trial) => self.go_on(trial, ended, is_behind),
            };
        }
        self.trial.map_or(0, |trial| trial.mark)
    }

    fn begin_trial(&mut self, unmarked: Stretch) -> Option<Trial> {
        if self.wait == 0 && self.depth < DEPTH_MAX && !self.is_raised {
            (self.depth, self.is_raised) = (self.depth + 1, true);
        }
        let depth = self.depth.min(unmarked.depth());
        (depth > 1).then(|| Trial {
            depth,
            mark: unmarked.mark(depth),
            to_match: unmarked.seconds_per_byte(),
            is_matched: false,
            behind_seconds: 0.0,
            stretches: 0,
            stretches_left: MARKED_STRETCHES,
        })
    }

    /// The mark follows the size of the requests, and rises with their rate.
    fn go_on(&mut self, mut trial: Trial, ended: Stretch, is_behind: bool) -> Option<Trial> {
        (trial.stretches, trial.stretches_left) = (trial.stretches + 1, trial.stretches_left - 1);
        if ended.seconds_per_byte() <= NOISE * trial.to_match {
            (trial.is_matched, trial.stretches_left) = (true, MARKED_STRETCHES);
        }
        let depth = self.depth.min(ended.depth());
        let has_passed = trial.is_matched && (depth < 2 || trial.stretches >= self.length);
        if !is_behind && !has_passed && trial.stretches_left > 0 {
            if depth > trial.depth {
                let to_match = trial.to_match.min(ended.seconds_per_byte());
                trial = Trial { depth, to_match, is_matched: false, stretches_left: RAISED_STRETCHES, ..trial };
            }
            return Some(Trial { mark: ended.mark(trial.depth), ..trial });
        }
        let was_raised = std::mem::take(&mut self.is_raised);
        if is_behind || !trial.is_matched {
            (self.depth, self.caution) = (trial.depth - 1, CAUTION_MAX.min(self.caution + u32::from(was_raised)));
            (self.wait, self.length) = (MARKED_STRETCHES << self.caution, MARKED_STRETCHES);
        } else if was_raised {
            self.caution = 0;
        } else if self.depth == DEPTH_MAX {
            self.length = MARKED_STRETCHES_MAX.min(2 * self.length);
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use ottla_base::rng::Rng;
    use rustix::event::{PollFd, PollFlags, Timespec, poll};
    use std::collections::VecDeque;
    use std::io::Write;
    use std::os::fd::AsFd;
    use std::task::Waker;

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
        /// So many requests at its start take four times as long.
        cold: u32,
    }

    const STEADY: Producer =
        Producer { in_flight: 5, interval: 200, round_trip: 50, burst: u32::MAX, is_uneven: false, cold: 0 };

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
                interval *= if sent < producer.cold { 4 } else { 1 };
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
        for (interval, least) in [(200, 4.5), (400, 4.0), (900, 1.9)] {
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
    fn no_stream_loses_more_than_a_few_per_cent_of_its_rate() {
        for in_flight in [2, 3, 5, 20] {
            for (interval, round_trip) in [(10, 20), (14, 500), (130, 200), (200, 50), (400, 1000)] {
                for (burst, cold) in [(3, 0), (21, 0), (u32::MAX, 0), (u32::MAX, 500)] {
                    let producer = Producer { in_flight, interval, round_trip, burst, is_uneven: false, cold };
                    let (paced, plain) = (run(producer, true), run(producer, false));
                    let case = (in_flight, interval, round_trip, burst, cold);
                    // Once, the mark is measured against the slow start.
                    let percent = if cold > 0 { 107 } else { 105 };
                    assert!(paced.micros <= plain.micros * percent / 100, "{case:?}: {paced:?} against {plain:?}");
                }
            }
        }
    }

    #[test]
    fn the_mark_rises_with_the_rate_and_the_size_of_requests() {
        let mut pace = Pace::new();
        let mut stretch = |bytes: usize, seconds: f64| {
            let started = Started { requests: 1, bytes, overlaps: true };
            (0..STRETCH_REQUESTS).map(|_| pace.after(started, seconds)).last()
        };
        assert_eq!(stretch(8000, 0.0009), Some(12_000));
        assert_eq!(stretch(BYTES, 0.0009), Some(24_000));
        assert_eq!(stretch(BYTES, 0.0002), Some(72_000));
        assert_eq!(stretch(BYTES, 0.0002), Some(72_000));
        assert_eq!(stretch(BYTES, 0.005), Some(0));
    }

    #[tokio::test]
    async fn a_socket_wakes_nobody_below_its_mark_until_the_time_is_over() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mut client = std::net::TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        let (socket, _) = listener.accept().await.unwrap();
        let watched = socket.as_fd().try_clone_to_owned().unwrap();
        let wakes = || poll(&mut [PollFd::new(&watched, PollFlags::IN)], Some(&Timespec::default())).unwrap() == 1;
        let (stream, mut cx, mut now) = (Transport::Plain(socket), Context::from_waker(Waker::noop()), Instant::now());
        // No timer fires while this runtime's one thread is here.
        let mut pacing = Pacing::new(now);
        for _ in 0..STRETCH_REQUESTS {
            now = now + Duration::from_micros(200);
            pacing.poll(Started { requests: 1, bytes: PACED_BYTES, overlaps: true }, now, 0, &stream, &mut cx);
        }
        client.write_all(&[0; PACED_BYTES]).unwrap();
        assert!((0..10_000_000).any(|_| stream.arrived() == PACED_BYTES));
        assert!(!wakes());
        time::sleep(2 * PATIENCE).await;
        pacing.poll(Started::default(), now, 0, &stream, &mut cx);
        assert!(wakes());
    }
}
