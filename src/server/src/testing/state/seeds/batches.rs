//! Turns the records of a declared topic into the batches of an idempotent producer. This blocks on the disk.
//!
//! With few partitions, each has an open batch while the records are read once, in their declared order. With more,
//! those batches would take too much memory, so the records are sorted by partition first. The batches are the same.

use super::blocks::{Blocks, Cursor};
use bytes::Bytes;
use ottla_record::batch::{BatchBuilder, Record};
use ottla_seed_files::entry::Entry;
use ottla_seed_files::records::bytes_at_most;
use std::io;
use std::ops::Range;

/// The limit of the bytes in all open batches. Their buffers can have twice that capacity.
const OPEN_BYTES_MAX: usize = 16 << 20;

/// Receives a partition and its next batch.
pub type Sink<'a> = dyn FnMut(usize, Bytes) -> io::Result<()> + 'a;

#[derive(Debug)]
pub struct Batcher {
    pub producer_id: i64,
    /// The id of each declared schema.
    pub schema_ids: Vec<i32>,
    /// The size limit of a batch with several records.
    pub bytes_max: usize,
    /// The default timestamp.
    pub now_ms: i64,
    /// How many records to skip in each partition, because it has them already. A missing entry counts as 0.
    pub written: Vec<usize>,
}

impl Batcher {
    /// Builds the batches of `count` partitions, until `sink` fails.
    pub fn build(&self, records: &Blocks, count: usize, sink: &mut Sink<'_>) -> io::Result<()> {
        if count.saturating_mul(self.bytes_max) <= OPEN_BYTES_MAX {
            return self.fill(records.all(), 0..count, &mut records.partitioner(count, &self.schema_ids)?, sink);
        }
        let mut sorted = records.by_partition(count, &self.schema_ids)?.into_iter().enumerate();
        sorted.try_for_each(|(index, records)| self.fill(records, index..index + 1, &mut |_| index, sink))
    }

    /// `partition_of` returns one of `partitions`.
    fn fill(
        &self,
        mut records: Cursor,
        partitions: Range<usize>,
        partition_of: &mut dyn FnMut(&Entry<'_>) -> usize,
        sink: &mut Sink<'_>,
    ) -> io::Result<()> {
        // Each partition has its open batch, and the sequence number of its next record.
        let mut open = vec![(BatchBuilder::new(0), 0); partitions.len()];
        let mut close = |index: usize, batch: &mut BatchBuilder| {
            if batch.is_empty() {
                return Ok(());
            }
            // The builder is freed before `sink` blocks.
            let built = std::mem::take(batch).build()?;
            sink(index, built)
        };
        let mut add = |record: &Entry<'_>| {
            let index = partition_of(record);
            let (batch, next) = &mut open[index - partitions.start];
            let sequence = std::mem::replace(next, *next + 1);
            if self.written.get(index).is_some_and(|written| sequence < *written) {
                return Ok(());
            }
            if batch.uncompressed_size() + bytes_at_most(record) > self.bytes_max {
                close(index, batch)?;
                // A partition that has filled one batch will probably fill the next.
                batch.reserve(self.bytes_max);
            }
            if batch.is_empty() {
                batch.producer(self.producer_id, 0, sequence as i32);
            }
            append(batch, batch.next_offset(), record, &self.schema_ids, self.now_ms);
            // A large record must not stay in memory until its partition gets the next one.
            if batch.uncompressed_size() > self.bytes_max { close(index, batch) } else { Ok(()) }
        };
        let mut added = Ok(());
        records.consume_while(&mut |record| {
            added = add(record);
            added.is_ok()
        })?;
        added?;
        partitions.zip(&mut open).try_for_each(|(index, (batch, _))| close(index, batch))
    }
}

/// Adds a record to a batch. `now_ms` is its default timestamp.
pub fn append(batch: &mut BatchBuilder, offset: i64, record: &Entry<'_>, schema_ids: &[i32], now_ms: i64) {
    let [key, value] = [&record.key, &record.value].map(|field| field.as_ref().map(|it| it.with_schema_id(schema_ids)));
    let headers = &record.borrowed_headers();
    let timestamp = record.timestamp_ms.unwrap_or(now_ms);
    batch.append_at(offset, Record { timestamp, key: key.as_deref(), value: value.as_deref(), headers });
}

#[cfg(test)]
mod tests {
    use super::super::blocks::BlockWriter;
    use super::super::spool::Spool;
    use super::*;
    use ottla_record::batch::BatchHeader;
    use ottla_seed_files::entry::Field;

    #[test]
    fn each_partition_continues_after_its_written_records_with_or_without_sorting() {
        let bytes_max = OPEN_BYTES_MAX / 64;
        for count in [1, 64, 65] {
            let mut writer = BlockWriter::new(Spool::new());
            for number in 0..5 * count {
                // The third record of the first partition needs a batch of its own.
                let bytes = vec![0; if number == 2 * count { bytes_max } else { 10 }].into();
                writer.push(&Entry { value: Some(Field { schema: None, bytes }), ..Entry::default() }).unwrap();
            }
            let batcher = Batcher { producer_id: 7, schema_ids: Vec::new(), bytes_max, now_ms: 0, written: vec![1, 5] };
            let mut found = vec![Vec::new(); count];
            let mut collect = |index: usize, batch: Bytes| {
                let header = BatchHeader::parse(&batch).unwrap();
                found[index].push((header.producer_id, header.base_sequence, header.record_count));
                Ok(())
            };
            batcher.build(&writer.finish().unwrap(), count, &mut collect).unwrap();
            let mut expected = vec![vec![(7, 1, 1), (7, 2, 1), (7, 3, 2)], Vec::new()];
            expected.resize(count, vec![(7, 0, 5)]);
            assert_eq!(found, expected, "{count} partitions");
        }
    }
}
