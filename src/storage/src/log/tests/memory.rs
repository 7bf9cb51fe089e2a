//! Counts the buffers that logs keep allocated, whatever the cache has charged for them.

use super::{EPOCH, now, offsets};
use crate::log::repair::patch::Content;
use crate::log::*;
use bytes::Bytes;
use ottla_disk::{OpenMode, SimStorage, Storage};
use ottla_record::batch::BatchBuilder;

/// Creates requests and responses, and counts those that are still allocated.
#[derive(Default)]
struct Frames(Arc<()>);

struct Frame {
    bytes: Bytes,
    _counted: Arc<()>,
}

impl AsRef<[u8]> for Frame {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl Frames {
    fn batch(&self, offset: i64, value_bytes: usize) -> Bytes {
        let mut builder = BatchBuilder::new(offset);
        builder.partition_leader_epoch(EPOCH).append_kv(1, None, Some(&vec![7; value_bytes]));
        Bytes::from_owner(Frame { bytes: builder.build().unwrap(), _counted: Arc::clone(&self.0) })
    }

    /// Appends a small batch from a request of `frame_bytes`.
    fn produce(&self, log: &mut Log, frame_bytes: usize) {
        let batch = AppendBatch { pinned: frame_bytes, ..AppendBatch::new(&self.batch(0, 10)).unwrap() };
        log.append_as_leader(&[batch], AppendOrigin::Client, EPOCH, now(1)).unwrap();
    }

    fn allocated(&self) -> usize {
        Arc::strong_count(&self.0) - 1
    }
}

fn open(cache: &Arc<TailCache>) -> Log {
    let params = OpenParams { cache: Arc::clone(cache), topic_id: Some(Uuid::from_u128(7)), ..OpenParams::default() };
    Log::open(Arc::new(SimStorage::new()), "/logs/topic-0".as_ref(), LogConfig::default(), params, now(0)).unwrap()
}

fn read(log: &mut Log, offset: i64) -> FetchPlan {
    log.snapshot().read(offset, 1 << 20, log.log_end_offset(), true).unwrap()
}

#[test]
fn a_follower_keeps_no_response_and_serves_small_batches_from_memory() {
    for count in [10, 100] {
        let (frames, mut log) = (Frames::default(), open(&Arc::new(TailCache::new(1 << 20))));
        let value_bytes = |offset| if offset % 3 == 0 { 5000 } else { 50 };
        for offset in 0..count {
            log.append_as_follower(&frames.batch(offset, value_bytes(offset)), EPOCH, now(1)).unwrap();
            assert_eq!(matches!(read(&mut log, offset).parts[0], PlanPart::Bytes(_)), value_bytes(offset) == 50);
        }
        assert_eq!(frames.allocated(), 0);
        // A read from memory must not skip a batch that is only in the file.
        for offset in 0..count {
            let found = offsets(&read(&mut log, offset).read_all().unwrap());
            assert_eq!(found, Vec::from_iter((offset..).map(|it| (it, it)).take(found.len().max(1))));
        }
    }
}

#[test]
fn a_large_produced_batch_is_read_from_the_file_together_with_those_before_it() {
    let (frames, mut log) = (Frames::default(), open(&Arc::new(TailCache::new(16 << 20))));
    frames.produce(&mut log, 100);
    let large = [AppendBatch::new(&frames.batch(0, 100_000)).unwrap()];
    log.append_as_leader(&large, AppendOrigin::Client, EPOCH, now(1)).unwrap();
    drop(large);
    let plan = read(&mut log, 0);
    assert_eq!(offsets(&plan.read_all().unwrap()), [(0, 0), (1, 1)]);
    let is_in_file = matches!(plan.parts[0], PlanPart::FileRange { .. });
    assert_eq!((is_in_file, frames.allocated()), if ottla_os::socket::SENDS_FILES { (true, 1) } else { (false, 2) });
}

#[test]
fn small_batches_are_charged_for_their_bookkeeping() {
    const LIMIT: usize = 16 << 10;
    for count in [2, 20] {
        let (frames, cache) = (Frames::default(), Arc::new(TailCache::new(LIMIT)));
        let mut logs = Vec::from_iter((0..count).map(|_| open(&cache)));
        for log in &mut logs {
            (0..35).for_each(|_| frames.produce(log, 100));
        }
        // Such a batch takes at least four times the size of its request.
        assert!((1..=LIMIT / 400).contains(&frames.allocated()), "{} requests are kept", frames.allocated());
    }
}

#[test]
fn deleted_and_closed_logs_leave_the_cache() {
    let (frames, cache) = (Frames::default(), Arc::new(TailCache::new(1 << 20)));
    let (mut deleted, mut closed) = (open(&cache), open(&cache));
    frames.produce(&mut deleted, 100);
    frames.produce(&mut closed, 100);
    let view = closed.snapshot();
    assert_eq!((frames.allocated(), view.cached_bytes()), (2, cache.pinned() / 2));
    deleted.remove_replica(Uuid::from_u128(7), "topic-0.7-delete").unwrap();
    assert_eq!(frames.allocated(), 1);
    drop(closed);
    assert_eq!((frames.allocated(), view.cached_bytes()), (0, 0));
}

#[test]
fn a_small_unsent_response_does_not_keep_many_large_requests() {
    for (count, kept) in [(3, 3), (30, 0)] {
        let (frames, mut log) = (Frames::default(), open(&Arc::new(TailCache::new(16 << 20))));
        (0..count).for_each(|_| frames.produce(&mut log, 256 << 10));
        let unsent = read(&mut log, 0);
        log.release_idle();
        assert_eq!((offsets(&unsent.read_all().unwrap()).len(), frames.allocated()), (count, kept));
    }
}

#[test]
fn a_repair_writes_each_response_before_it_waits_for_the_next() {
    let (frames, disk) = (Frames::default(), SimStorage::new());
    let config = LogConfig { compact: true, ..LogConfig::default() };
    let mut log =
        Log::open(Arc::new(disk.clone()), "/topic-0".as_ref(), config, OpenParams::default(), now(0)).unwrap();
    let mut patch = log.begin_patch(0).unwrap();
    let mut received = Vec::new();
    for offset in 0..10 {
        let response = frames.batch(offset, 10_000);
        log.add_to_patch(&mut patch, &response, EPOCH, 100).unwrap();
        received.extend_from_slice(&response);
        let Content::EntireLog(new) = &patch.content else { panic!("a compacted log is copied entirely") };
        assert_eq!(disk.read(&log.dir().join(&new.list[0].1.name)).unwrap(), received);
    }
    assert_eq!(frames.allocated(), 0);
}

#[test]
fn a_length_that_was_corrupted_after_the_append_is_not_planned() {
    let disk = SimStorage::new();
    let params = OpenParams { cache: Arc::new(TailCache::new(0)), ..OpenParams::default() };
    let mut log =
        Log::open(Arc::new(disk.clone()), "/logs/topic-0".as_ref(), LogConfig::default(), params, now(0)).unwrap();
    let frames = Frames::default();
    // The second batch is followed by a gap, so only its CRC confirms its length.
    for (offset, value_bytes) in [(0, 10), (1, 2 << 20), (5, 2 << 20), (6, 5 << 20)] {
        log.append_as_follower(&frames.batch(offset, value_bytes), EPOCH, now(1)).unwrap();
    }
    assert!([1, 5, 6].iter().all(|offset| read(&mut log, *offset).size > 2 << 20));
    let file = disk.open("/logs/topic-0/00000000000000000000.log".as_ref(), OpenMode::Create).unwrap();
    file.write_all_at(&[0x80], 9).unwrap();
    log.tail.clear();
    let planned = log.snapshot().read(0, 1 << 20, 7, true);
    assert!(matches!(planned, Err(ReadError::Corrupt { position: 0, .. })), "{planned:?}");
}
