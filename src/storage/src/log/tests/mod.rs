//! Tests of a whole log, and the helpers that they share.
//!
//! Reading order
//! - `operations` and `overflow`: the public methods, and offsets at the end of their range.
//! - `crash`, `restart` and `moving`: what survives a kill or a power failure.
//! - `deleted`: what DeleteRecords writes, and when.
//! - `syncs`: failed syncs, and files that stay open for their sync.
//! - `false_alarms`: a kill never looks like corruption.
//! - `gaps`: which gaps between offsets survive a crash.
//! - `corruption` and `loss`: corrupt bytes and missing files.
//! - `time_index`: nothing relies on a time index that is truncated or wrong.
//! - `memory` and `scale`: the resources that a log uses.
//! - `unread`: the age of the oldest unread record.
//! - `interop`: exchanges directories with Apache Kafka.

pub(super) mod corruption;
mod crash;
mod deleted;
mod false_alarms;
mod gaps;
mod interop;
mod loss;
mod memory;
mod moving;
mod operations;
mod overflow;
mod restart;
mod scale;
mod syncs;
mod time_index;
mod unread;

use super::{AppendBatch, Log, LogConfig, OpenParams};
use bytes::Bytes;
use ottla_base::clock::Now;
use ottla_disk::{DiskStorage, SyncMode};
use ottla_record::batch::{BatchBuilder, batches};
use std::sync::Arc;

pub(super) const EPOCH: i32 = 3;

pub(super) fn now(ms: u64) -> Now {
    Now { mono_ms: ms, wall_ms: 1_700_000_000_000 + i64::try_from(ms).unwrap(), ahead_ms: 0 }
}

pub(super) fn batch(records: usize, value: usize, timestamp: i64) -> AppendBatch {
    let mut builder = BatchBuilder::new(0);
    for i in 0..records {
        builder.append_kv(timestamp + i as i64, None, Some(&vec![b'x'; value]));
    }
    AppendBatch::new(&builder.build().unwrap()).unwrap()
}

pub(super) fn producer_batch(id: i64, epoch: i16, sequence: i32, records: usize) -> AppendBatch {
    let mut builder = BatchBuilder::new(0);
    builder.producer(id, epoch, sequence);
    for _ in 0..records {
        builder.append_kv(1_700_000_000_000, None, Some(b"value"));
    }
    AppendBatch::new(&builder.build().unwrap()).unwrap()
}

pub(super) fn open(dir: &tempfile::TempDir, config: LogConfig, params: OpenParams) -> Log {
    let disk = Arc::new(DiskStorage::new(SyncMode::Ephemeral));
    Log::open(disk, &dir.path().join("topic-0"), config, params, now(0)).unwrap()
}

pub(super) fn offsets(bytes: &Bytes) -> Vec<(i64, i64)> {
    batches(bytes).map_while(Result::ok).map(|(h, _)| (h.base_offset, h.last_offset())).collect()
}
