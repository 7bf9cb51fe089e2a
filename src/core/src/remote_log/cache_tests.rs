//! Readers of a [`WindowCache`] in simulated time, with a store that takes 75 ms for each request.

use super::*;
use crate::log::{EpochCache, EpochEntry};
use bytes::Bytes;
use ottla_base::ids::Uuid;
use ottla_record::batch::BatchBuilder;
use std::sync::{Arc, LazyLock};

const MIB: usize = 1 << 20;
const LATENCY_MS: u64 = 75;
const STEP_MS: u64 = 5;
const BATCHES: i64 = 400;

/// A segment of about 40 MB, with one record in each batch. All partitions have it.
static SEGMENT: LazyLock<Bytes> = LazyLock::new(|| {
    let value = vec![0; 100_000];
    let batch = |offset| BatchBuilder::new(offset).append_kv(0, None, Some(&value)).build().unwrap();
    Vec::from_iter((0..BATCHES).map(batch)).concat().into()
});

fn part_at(offset: i64) -> Option<Part> {
    let segment = RemoteSegment {
        key: SegmentKey { topic: "t".into(), topic_id: Uuid::nil(), partition: 0, id: Uuid::from_u128(1) },
        offsets: 0..BATCHES,
        broker_id: 0,
        max_timestamp: 0,
        event_timestamp: 0,
        epochs: vec![EpochEntry { epoch: 0, start_offset: 0 }],
        size: SEGMENT.len() as u64,
        custom_metadata: None,
        state: State::CopyFinished,
        has_no_aborts: true,
    };
    (offset < BATCHES).then(|| Part { segment: Arc::new(segment), offsets: offset..BATCHES })
}

#[derive(Default)]
struct Broker {
    /// A download is the time at which it ends.
    cache: WindowCache<u64>,
    chunk_bytes: u64,
    now_ms: u64,
    loads: Vec<(u64, Place, Loaded)>,
    /// When each request began, and its bytes.
    requests: Vec<(u64, usize)>,
}

impl Broker {
    /// Takes up to 1 MiB at `offset`, and returns the next offset.
    fn fetch(&mut self, partition: i32, offset: i64) -> i64 {
        let readers = ((Uuid::nil(), partition), false);
        let Some(window) = self.cache.read((readers, offset), &EpochCache::default(), self.now_ms) else {
            let load = self.cache.demand((readers, offset), MIB, |_| true, self.now_ms);
            self.begin(load);
            return offset;
        };
        let load = self.cache.advance(readers, &window, part_at, |_| true, self.now_ms);
        self.begin(load);
        let start = |span: &Span| {
            self.requests.push((self.now_ms, span.held_bytes()));
            Some(self.now_ms + LATENCY_MS)
        };
        self.cache.prefetch((readers, window.offsets.end), part_at, start, self.now_ms);
        window.read(offset, MIB as u32, i64::MAX, true).1
    }

    fn begin(&mut self, load: Option<Load<u64>>) {
        let Some(Load { place, size, after, prefetch }) = load else { return };
        let part = part_at(place.1).unwrap();
        let position = place.1 as usize * (SEGMENT.len() / BATCHES as usize);
        assert!(after.as_ref().is_none_or(|after| after.position == position as u64));
        let from = position + after.as_ref().map_or(0, |after| after.rest.len());
        let span = Span::new(&part, from as u64, size, self.chunk_bytes).unwrap();
        let ends_ms = match prefetch {
            Some((own, ends_ms)) => {
                assert!(own.is_same(&span));
                ends_ms
            }
            None if !self.cache.grow(place, span.loading_bytes(), self.now_ms) => {
                return self.cache.finish(place, Loaded::NoRoom(span.loading_bytes(), after), self.now_ms);
            }
            None => {
                self.requests.push((self.now_ms, span.held_bytes()));
                self.now_ms + LATENCY_MS
            }
        };
        let cut = Window::cut(&part, position as u64, true, SEGMENT.slice(position..span.range.end as usize));
        let Ok(Cut::Window(mut window)) = cut else { panic!("{cut:?}") };
        window.next.chunk_bytes = self.chunk_bytes;
        self.loads.push((ends_ms, place, Loaded::Window(window)));
    }

    fn step(&mut self) {
        self.now_ms += STEP_MS;
        for (_, place, loaded) in self.loads.extract_if(.., |(ends_ms, ..)| *ends_ms <= self.now_ms) {
            self.cache.finish(place, loaded, self.now_ms);
        }
        assert!(self.cache.bytes() <= CACHE_BYTES_MAX + MIB, "{} bytes are held", self.cache.bytes());
        assert!(self.now_ms < 60_000, "the readers stand still");
    }

    /// Reads a whole partition, with a Fetch every `pause_ms`. Returns the most requests that ran at once.
    fn read(&mut self, partition: i32, pause_ms: u64) -> usize {
        self.requests.clear();
        let mut offset = 0;
        while offset < BATCHES {
            offset = self.fetch(partition, offset);
            (0..pause_ms / STEP_MS).for_each(|_| self.step());
        }
        assert_eq!(self.requests.iter().map(|(_, bytes)| bytes).sum::<usize>(), SEGMENT.len());
        let running_at =
            |ms| self.requests.iter().filter(|(began, _)| (*began..began + LATENCY_MS).contains(ms)).count();
        self.requests.iter().map(|(ms, _)| running_at(ms)).max().unwrap()
    }
}

#[test]
fn a_reader_that_waits_gets_several_requests_at_once_and_a_slow_one_does_not() {
    for chunk_bytes in [1, 4 << 20] {
        let mut broker = Broker { chunk_bytes, ..Broker::default() };
        assert!(broker.read(0, STEP_MS) >= 4);
        assert_eq!(broker.read(1, 100), 1);
    }
}

#[test]
fn windows_that_were_left_give_way_to_reading_ahead() {
    let mut broker = Broker { chunk_bytes: 1, ..Broker::default() };
    (1..160).for_each(|partition| assert_eq!(broker.fetch(partition, 0), 0));
    assert_eq!(broker.cache.bytes(), CACHE_BYTES_MAX);
    (0..11_000 / STEP_MS).for_each(|_| broker.step());
    assert!(broker.read(0, STEP_MS) >= 4);
}

#[test]
fn more_compressed_partitions_than_fit_take_turns_and_load_each_chunk_once() {
    let mut broker = Broker { chunk_bytes: 4 << 20, ..Broker::default() };
    // These offsets lie in the first two chunks.
    let end = 83;
    let mut offsets = [0; 128];
    while offsets.iter().any(|offset| *offset < end) {
        for (partition, offset) in (0..).zip(&mut offsets).filter(|(_, offset)| **offset < end) {
            *offset = broker.fetch(partition, *offset);
        }
        let is_fair = offsets.iter().all(|offset| *offset > 0) || offsets.iter().all(|offset| *offset < end);
        assert!(is_fair, "a partition is done before another has begun: {offsets:?}");
        (0..10).for_each(|_| broker.step());
    }
    // The last readers find room to read ahead.
    assert!((256..320).contains(&broker.requests.len()), "{} chunks are loaded", broker.requests.len());
}
