//! Readers of a [`WindowCache`] in simulated time, with a store that takes 75 ms for each request.

use super::*;
use crate::log::{EpochCache, EpochEntry, FetchPlan};
use bytes::Bytes;
use ottla_base::ids::Uuid;
use ottla_record::batch::BatchBuilder;
use std::sync::atomic::{AtomicUsize, Ordering};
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

/// Counts the bytes of the buffers that exist, whatever the cache has accounted for them.
#[derive(Default)]
struct Memory(Arc<AtomicUsize>);

struct Buffer {
    bytes: Bytes,
    memory: Arc<AtomicUsize>,
}

impl Memory {
    fn allocate(&self, range: std::ops::Range<u64>) -> Bytes {
        let bytes = SEGMENT.slice(range.start as usize..range.end as usize);
        let held_bytes = self.0.fetch_add(bytes.len(), Ordering::Relaxed) + bytes.len();
        assert!(held_bytes <= CACHE_BYTES_MAX, "buffers hold {held_bytes} bytes");
        Bytes::from_owner(Buffer { bytes, memory: Arc::clone(&self.0) })
    }
}

impl AsRef<[u8]> for Buffer {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl Drop for Buffer {
    fn drop(&mut self) {
        self.memory.fetch_sub(self.bytes.len(), Ordering::Relaxed);
    }
}

/// The time at which a download ends, and its buffers.
type Download = (u64, Vec<Bytes>);

#[derive(Default)]
struct Broker {
    cache: WindowCache<Download>,
    memory: Memory,
    chunk_bytes: u64,
    now_ms: u64,
    /// When each load ends, and its second buffer.
    loads: Vec<(u64, Place, Loaded, Bytes)>,
    /// The last response with records.
    response: Option<FetchPlan>,
    releases: usize,
    /// When each request began, and its bytes.
    requests: Vec<(u64, usize)>,
}

impl Broker {
    /// Takes up to 1 MiB at `offset`, and returns the next offset.
    fn fetch(&mut self, partition: i32, offset: i64) -> i64 {
        self.response = None;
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
            let buffers = 0..if span.chunk_bytes > 1 { 2 } else { 1 };
            Some((self.now_ms + LATENCY_MS, buffers.map(|_| self.memory.allocate(span.range.clone())).collect()))
        };
        self.cache.prefetch((readers, window.offsets.end), part_at, start, self.now_ms);
        let (response, next) = window.read(offset, MIB as u32, i64::MAX, true);
        self.response = Some(response);
        next
    }

    fn begin(&mut self, load: Option<Load<Download>>) {
        let Some(Load { place, size, after, prefetch }) = load else { return };
        let part = part_at(place.1).unwrap();
        let position = place.1 as usize * (SEGMENT.len() / BATCHES as usize);
        assert!(after.as_ref().is_none_or(|after| after.position == position as u64));
        let from = position + after.as_ref().map_or(0, |after| after.rest.len());
        let span = Span::new(&part, from as u64, size, self.chunk_bytes).unwrap();
        let needed_bytes = loading_bytes(span.held_bytes(), after.as_ref());
        let ends_ms = match prefetch {
            Some((own, (ends_ms, buffers))) => {
                drop(buffers);
                assert!(own.is_same(&span));
                ends_ms
            }
            None if !self.cache.grow(place, needed_bytes, self.now_ms) => {
                return self.cache.finish(place, Loaded::NoMemory(needed_bytes, after), self.now_ms);
            }
            None => {
                self.requests.push((self.now_ms, span.held_bytes()));
                self.now_ms + LATENCY_MS
            }
        };
        let cut = Window::parse(&part, position as u64, true, self.memory.allocate(position as u64..span.range.end));
        let Ok(Parsed::Window(mut window)) = cut else { panic!("{cut:?}") };
        window.next.chunk_bytes = self.chunk_bytes;
        self.loads.push((ends_ms, place, Loaded::Window(window), self.memory.allocate(span.range)));
    }

    fn step(&mut self) {
        self.now_ms += STEP_MS;
        for (_, place, loaded, _) in self.loads.extract_if(.., |(ends_ms, ..)| *ends_ms <= self.now_ms) {
            self.cache.finish(place, loaded, self.now_ms);
            self.releases += usize::from(self.cache.take_release());
        }
        assert!(self.cache.bytes() <= CACHE_BYTES_MAX + MIB, "{} bytes are held", self.cache.bytes());
        assert!(self.now_ms < 60_000, "the readers make no progress");
    }

    fn pause(&mut self, ms: u64) {
        (0..ms / STEP_MS).for_each(|_| self.step());
    }

    /// Reads an entire partition, with a Fetch every `pause_ms`. Returns the most requests that ran at once.
    fn read(&mut self, partition: i32, pause_ms: u64) -> usize {
        self.requests.clear();
        let mut offset = 0;
        while offset < BATCHES {
            offset = self.fetch(partition, offset);
            self.pause(pause_ms);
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
        assert!(chunk_bytes > 1 || broker.releases == 0);
    }
}

#[test]
fn a_small_cache_serves_every_reader_within_its_size() {
    for chunk_bytes in [1, 4 << 20] {
        let mut broker = Broker { chunk_bytes, cache: WindowCache::with_bytes_max(24 * MIB), ..Broker::default() };
        let mut offsets = [0; 8];
        while offsets.iter().any(|offset| *offset < 83) {
            for (partition, offset) in (0..).zip(&mut offsets).filter(|(_, offset)| **offset < 83) {
                *offset = broker.fetch(partition, *offset);
                assert!(broker.memory.0.load(Ordering::Relaxed) <= 25 * MIB);
            }
            broker.pause(50);
        }
    }
}

#[test]
fn abandoned_windows_are_evicted_for_prefetching() {
    let mut broker = Broker { chunk_bytes: 1, ..Broker::default() };
    (1..160).for_each(|partition| assert_eq!(broker.fetch(partition, 0), 0));
    assert_eq!(broker.cache.bytes(), CACHE_BYTES_MAX);
    broker.pause(11_000);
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
        broker.pause(50);
    }
    // Allow some extra requests, because the last readers have enough memory to prefetch.
    assert!((256..320).contains(&broker.requests.len()), "{} chunks are loaded", broker.requests.len());
    assert!(broker.releases >= 16, "memory was released {} times", broker.releases);
}

#[test]
fn responses_that_are_never_sent_stay_within_the_limit_and_block_no_reader() {
    let mut broker = Broker { chunk_bytes: 4 << 20, ..Broker::default() };
    let mut responses = Vec::new();
    let mut partitions = Vec::from_iter(1..=40);
    while !partitions.is_empty() {
        partitions.retain(|partition| {
            let next = broker.fetch(*partition, 0);
            responses.extend(broker.response.take());
            next == 0
        });
        broker.pause(100);
    }
    broker.pause(11_000);
    broker.cache.expire(broker.now_ms);
    assert_eq!(broker.memory.0.load(Ordering::Relaxed), 36 * MIB);
    assert!(broker.read(0, STEP_MS) >= 4);
    drop(responses);
    broker.response = None;
    broker.cache.expire(broker.now_ms + 11_000);
    assert_eq!((broker.cache.bytes(), broker.memory.0.load(Ordering::Relaxed)), (0, 0));
}

#[test]
fn readers_that_never_finish_their_windows_let_others_have_a_turn() {
    let mut broker = Broker { chunk_bytes: 4 << 20, ..Broker::default() };
    let mut is_served = [false; 30];
    while is_served.contains(&false) {
        for (partition, is_served) in (0..).zip(&mut is_served) {
            *is_served |= broker.fetch(partition, 0) > 0;
        }
        broker.pause(400);
    }
    assert!((10_000..15_000).contains(&broker.now_ms), "all were served after {} ms", broker.now_ms);
}
