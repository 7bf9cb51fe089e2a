//! Collects the validated records of a topic in a spool, and computes the checksums of its declaration.

use super::blocks::BlockWriter;
use super::spool::Spool;
use super::{Content, Topic};
use bytes::BufMut;
use ottla_seed_files::entry::Entry;
use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;

/// `checksum` covers everything that determines the partitions and offsets of the records, so that an incomplete topic
/// is never resumed from a different version of the seed. Both checksums are stored, so they must not change.
#[derive(Debug)]
pub struct Collector {
    blocks: BlockWriter,
    checksum: u32,
    hashed_bytes: usize,
    /// Covers the other fields of the records.
    details_checksum: u32,
    /// The buffer for the fields of one record.
    fields: Vec<u8>,
    schemas: BTreeSet<usize>,
    has_fixed_dates: bool,
}

impl Collector {
    pub fn new(spool: &Arc<Spool>) -> Collector {
        Collector {
            blocks: BlockWriter::new(Arc::clone(spool)),
            checksum: 0,
            hashed_bytes: 0,
            details_checksum: 0,
            fields: Vec::new(),
            schemas: BTreeSet::new(),
            has_fixed_dates: false,
        }
    }

    pub fn push(&mut self, record: &Entry<'_>) -> io::Result<()> {
        // Each call of the checksum has a fixed cost, so all fields before the value's bytes are collected first.
        let [key, value] = [&record.key, &record.value].map(|field| field.as_ref().map(|it| &*it.bytes));
        self.fields.clear();
        if let Some(offset) = record.offset {
            self.fields.put_i64(offset);
        }
        self.fields.put_i32(record.partition.unwrap_or(-1));
        self.fields.put_i64(key.map_or(-1, |it| it.len() as i64));
        self.fields.put_slice(key.unwrap_or_default());
        self.fields.put_i64(value.map_or(-1, |it| it.len() as i64));
        for bytes in [&self.fields[..], value.unwrap_or_default()] {
            self.checksum = crc32c::crc32c_append(self.checksum, bytes);
            self.hashed_bytes += bytes.len();
        }
        self.hash_details(record);
        self.has_fixed_dates |= record.timestamp_ms.is_some_and(|ms| ms >= 0);
        self.blocks.push(record)
    }

    fn hash_details(&mut self, record: &Entry<'_>) {
        let [key, value] = [&record.key, &record.value].map(|field| field.as_ref().and_then(|it| it.schema));
        self.schemas.extend(key.into_iter().chain(value));
        let flags = [key.is_some(), value.is_some(), record.timestamp_ms.is_some(), record.is_log_append_time];
        self.fields.clear();
        self.fields.extend(flags.map(u8::from));
        self.fields.put_i64(record.timestamp_ms.unwrap_or(0));
        self.fields.put_u32(record.headers.len() as u32);
        for bytes in record.headers.iter().flat_map(|(key, value)| [Some(key.as_bytes()), value.as_deref()]) {
            self.fields.put_i32(bytes.map_or(-1, |it| it.len() as i32));
            self.fields.put_slice(bytes.unwrap_or_default());
        }
        self.details_checksum = crc32c::crc32c_append(self.details_checksum, &self.fields);
    }

    /// `topic` must already have its kept offsets.
    pub fn finish(self, topic: &Topic) -> io::Result<Content> {
        let logs = topic.kept_offsets.as_ref().map(|logs| format!("{logs:?}")).unwrap_or_default();
        let settings = format!("{:?} {:?}{logs}", topic.partitions, Vec::from_iter(&topic.config));
        let checksum = crc32c::crc32c_combine(crc32c::crc32c(settings.as_bytes()), self.checksum, self.hashed_bytes);
        let all = format!("{} {} {logs}", self.checksum, self.details_checksum);
        Ok(Content {
            records: Arc::new(self.blocks.finish()?),
            checksum: checksum.into(),
            records_checksum: (self.hashed_bytes > 0 || !logs.is_empty()).then(|| crc32c::crc32c(all.as_bytes())),
            schemas: self.schemas,
            has_fixed_dates: self.has_fixed_dates,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use ottla_seed_files::entry::Field;

    #[test]
    fn the_checksum_is_that_of_earlier_releases() {
        let topic = Topic { partitions: Some(2), kept_offsets: Some([(1, 5..6)].into()), ..Topic::default() };
        let mut collector = Collector::new(&Spool::new());
        let value = Some(Field { schema: None, bytes: b"v".to_vec().into() });
        collector.push(&Entry { value, partition: Some(1), offset: Some(5), ..Entry::default() }).unwrap();
        let hashed =
            b"Some(2) []{1: 5..6}\0\0\0\0\0\0\0\x05\0\0\0\x01\xff\xff\xff\xff\xff\xff\xff\xff\0\0\0\0\0\0\0\x01v";
        assert_eq!(collector.finish(&topic).unwrap().checksum, i64::from(crc32c::crc32c(hashed)));
    }
}
