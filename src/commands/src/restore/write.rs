//! Turns the records files into batches, and sends them. Each run of files has a thread that reads it.
//!
//! Invariants
//! - A partition has one batch in flight, and a run holds at most three batches.
//! - A batch begins where an earlier run has ended, even if that one had another copy of the same records.

use super::backup::Topic;
use super::error::{RestoreError, Result};
use super::hold::{self, BATCH_BYTES};
use super::log::{Batch, End, Log};
use super::target::Target;
use futures_util::{StreamExt, TryStreamExt, stream};
use ottla_client::{Client, Error};
use ottla_record::batch::{self, BatchBuilder};
use ottla_seed_files::records::bytes_at_most;
use std::cell::Cell;
use std::io;
use std::ops::Range;
use std::sync::Arc;
use tokio::sync::mpsc;

const CONCURRENT_RUNS: usize = 8;

#[derive(Default)]
pub(super) struct Totals {
    /// The records that are in the topics, also those of an earlier run.
    pub records: Cell<i64>,
    pub sent_bytes: Cell<u64>,
}

pub(super) async fn all(client: &Client, targets: &[Target], until_ms: Option<i64>, totals: &Totals) -> Result<()> {
    let logs = Vec::from_iter(targets.iter().map(|it| it.log(client)));
    let mut runs = Vec::new();
    for (target, log) in targets.iter().zip(&logs) {
        runs.extend(target.summary.runs.iter().map(|files| (target, log, files.clone())));
    }
    let writes = stream::iter(runs).map(|(target, log, files)| write(target, log, files, until_ms, totals));
    writes.buffer_unordered(CONCURRENT_RUNS).try_collect().await
}

async fn write(
    target: &Target,
    log: &Log<'_>,
    files: Range<usize>,
    until_ms: Option<i64>,
    totals: &Totals,
) -> Result<()> {
    let (topic, producer_id) = (Arc::clone(&target.topic), hold::identity(&target.summary));
    let (sender, mut receiver) = mpsc::channel(1);
    let send = move |batch| sender.blocking_send(batch).map_err(|_| io::Error::from(io::ErrorKind::BrokenPipe));
    let restored = Vec::from_iter((0..topic.partitions).map(|partition| target.restored(partition)));
    let mut ends = Vec::from_iter(restored.iter().map(|&offset| End { offset, confirmed_ms: None }));
    let reader = tokio::task::spawn_blocking(move || batches(&topic, files, until_ms, producer_id, &restored, send));
    while let Some(batch) = receiver.recv().await {
        let end = &mut ends[batch.partition];
        if end.offset < batch.offsets.end {
            *end = log.append(&batch, end).await?;
            totals.sent_bytes.update(|it| it + batch.bytes.len() as u64);
        }
        totals.records.update(|it| it + batch.offsets.end - batch.offsets.start);
    }
    let hashes = reader.await.map_err(|why| Error::kafka(why.to_string()))??;
    // If a partition's records have all vanished, its end offset shows that later.
    match hashes.into_iter().zip(&target.summary.partitions).all(|(hash, it)| hash == 0 || hash == it.hash) {
        true => Ok(()),
        false => Err(RestoreError::FilesChanged { topic: target.name.clone() }),
    }
}

/// Returns the hash of each partition's records, which is 0 without any. Blocks on the disk. Precondition: no other file
/// has a partition of these files.
pub(super) fn batches(
    topic: &Topic,
    files: Range<usize>,
    until_ms: Option<i64>,
    producer_id: i64,
    restored: &[i64],
    mut send: impl FnMut(Batch) -> io::Result<()>,
) -> Result<Vec<u64>> {
    let (mut hashes, mut buffer) = (vec![0; topic.partitions], Vec::new());
    let mut close = |(partition, start, builder): (usize, i64, BatchBuilder)| {
        send(Batch { partition, offsets: start..start + i64::from(builder.count()), bytes: builder.build()? })
    };
    let (mut next_offsets, mut open) = (vec![0; topic.partitions], None::<(usize, i64, BatchBuilder)>);
    topic.read(files, |record| {
        if !record.is_before(until_ms) {
            return Ok(());
        }
        hashes[record.partition] = record.hash(hashes[record.partition], &mut buffer);
        let bytes = bytes_at_most(record.entry);
        let offset = &mut next_offsets[record.partition];
        let resumes = *offset == restored[record.partition];
        open.take_if(|(partition, _, builder)| {
            resumes || *partition != record.partition || builder.uncompressed_size() + bytes > BATCH_BYTES
        })
        .map_or(Ok(()), &mut close)?;
        let (_, _, builder) = open.get_or_insert_with(|| {
            let mut builder = BatchBuilder::new(0);
            // A copy holds at most 16 GiB, at 100 bytes or more for each record, so the sequence number never wraps.
            builder.producer(producer_id, 0, *offset as i32);
            (record.partition, *offset, builder)
        });
        let ([key, value], headers) = (record.payloads(), &record.entry.borrowed_headers());
        builder.append(batch::Record { timestamp: record.timestamp, key, value, headers });
        *offset += 1;
        Ok(())
    })?;
    open.map_or(Ok(()), close).map_err(Error::from)?;
    Ok(hashes)
}
