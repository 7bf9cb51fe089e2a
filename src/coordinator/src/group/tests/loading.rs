//! A partition of `__consumer_offsets` on a disk, loaded in portions.

use crate::entries::Record;
use crate::group::offsets::{OffsetAndMetadata, View};
use crate::group::records::{offset_commit, offset_commit_tombstone};
use crate::group::{CoordinatorRecord, GroupConfig, GroupCoordinator, GroupShard};
use crate::loading::{LoadError, Loading};
use ottla_base::clock::Now;
use ottla_base::ids::ZERO_UUID;
use ottla_base::rng::Rng;
use ottla_disk::{SimStorage, Storage};
use ottla_record::batch::BatchBuilder;
use ottla_storage::log::{AppendBatch, AppendOrigin, Log, LogConfig, OpenParams, ReadError};
use std::path::Path;
use std::sync::Arc;

const NOW: Now = Now { mono_ms: 1_000, wall_ms: 1_700_000_000_000, ahead_ms: 0 };

fn committed(partition: i32, offset: i64) -> CoordinatorRecord {
    let value = OffsetAndMetadata {
        offset,
        leader_epoch: -1,
        metadata: "".into(),
        commit_timestamp_ms: NOW.wall_ms,
        expire_timestamp_ms: None,
        topic_id: ZERO_UUID,
        record_offset: -1,
    };
    offset_commit("g", "t", partition, &value)
}

/// Builds a log on a simulated disk, with each record in its own batch.
fn log(records: &[CoordinatorRecord]) -> (Log, SimStorage) {
    let (disk, dir) = (SimStorage::new(), Path::new("/__consumer_offsets-0"));
    let mut log = Log::open(Arc::new(disk.clone()), dir, LogConfig::default(), OpenParams::default(), NOW).unwrap();
    for record in records {
        let (key, value) = record.encode().unwrap();
        let batch = BatchBuilder::new(0).append_kv(NOW.wall_ms, Some(&key), value.as_deref()).build().unwrap();
        log.append_as_leader(&[AppendBatch::new(&batch).unwrap()], AppendOrigin::Coordinator, 0, NOW).unwrap();
    }
    (log, disk)
}

/// Loads the log in reads of at most `bytes_max` bytes.
fn load(log: &mut Log, bytes_max: u32) -> Result<Loading<GroupCoordinator>, LoadError> {
    let view = log.snapshot();
    let shard = GroupShard::new(GroupCoordinator::new(GroupConfig::default()), Rng::from_seed(1), 5_000);
    let mut loading = Loading::new(shard, &view, NOW);
    while let Some(offset) = loading.next_offset() {
        let portion = view.read(offset, bytes_max, view.log_end_offset, true).unwrap().read_all().unwrap();
        loading.replay(&portion, NOW)?;
    }
    Ok(loading)
}

fn offsets(loading: Loading<GroupCoordinator>) -> Vec<(i32, i64)> {
    let shard = loading.into_shard();
    let all = shard.state().offsets().of_group("g", View::Latest);
    all.map(|(_, partition, value)| (partition, value.offset)).collect()
}

#[test]
fn loaded_state_does_not_depend_on_read_boundaries() {
    let (mut log, _) = log(&[committed(0, 5), committed(1, 6), committed(0, 7), offset_commit_tombstone("g", "t", 1)]);
    for bytes_max in 1..600 {
        assert_eq!(offsets(load(&mut log, bytes_max).unwrap()), [(0, 7)], "{bytes_max}");
    }
}

#[test]
fn an_offset_that_the_disk_has_changed_is_not_returned() {
    const OFFSET: i64 = 0x1122_3344_5566;
    let (mut log, disk) = log(&[committed(0, 5), committed(0, OFFSET)]);
    let segment = Path::new("/__consumer_offsets-0/00000000000000000000.log");
    let at = disk.read(segment).unwrap().windows(8).position(|bytes| bytes == OFFSET.to_be_bytes()).unwrap();
    disk.flip_bit(segment, at as u64 + 7, 0).unwrap();
    let error = load(&mut log, 1 << 20).unwrap_err();
    assert!(matches!(error, LoadError::Batch(1, _)) && !error.passes(), "{error}");
    // Verification detects the same corrupt batch, which is what moves leadership to another replica.
    let view = log.snapshot();
    assert!(view.verify(0).is_ok());
    assert!(matches!(view.verify(1), Err(ReadError::Corrupt { .. })));
}

#[test]
fn groups_wait_for_followers_until_a_timeout() {
    let (mut log, _) = log(&[committed(0, 5), committed(0, 6)]);
    let loading = load(&mut log, 1 << 20).unwrap();
    let at = |ms| NOW.plus_ms(ms);
    assert!(!loading.is_ready(1, at(1_999)));
    assert!(loading.is_ready(2, at(0)));
    assert!(loading.is_ready(1, at(2_000)) && !loading.is_replicated(1));
}
