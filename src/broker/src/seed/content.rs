//! Collects the validated records of a topic in a spool, and computes the checksums of its declaration.

use bytes::BufMut;
use ottla_server::testing::state::seeds::blocks::BlockWriter;
use ottla_server::testing::state::seeds::entry::Entry;
use ottla_server::testing::state::seeds::spool::Spool;
use ottla_server::testing::state::seeds::{Content, Topic};
use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;

/// `checksum` covers everything that determines the partitions and offsets of the records, so that an incomplete topic
/// is never resumed from a different version of the seed. Both checksums are stored, so they must not change.
#[derive(Debug)]
pub(super) struct Collector {
    blocks: BlockWriter,
    checksum: u32,
    hashed_bytes: usize,
    /// Covers the other fields of the records.
    details_checksum: u32,
    /// The buffer for those fields of one record.
    details: Vec<u8>,
    schemas: BTreeSet<usize>,
    has_fixed_dates: bool,
}

impl Collector {
    pub(super) fn new(spool: &Arc<Spool>) -> Collector {
        Collector {
            blocks: BlockWriter::new(Arc::clone(spool)),
            checksum: 0,
            hashed_bytes: 0,
            details_checksum: 0,
            details: Vec::new(),
            schemas: BTreeSet::new(),
            has_fixed_dates: false,
        }
    }

    pub(super) fn push(&mut self, record: &Entry<'_>) -> io::Result<()> {
        if let Some(offset) = record.offset {
            self.hash(&offset.to_be_bytes());
        }
        self.hash(&record.partition.unwrap_or(-1).to_be_bytes());
        for field in [&record.key, &record.value] {
            self.hash(&field.as_ref().map_or(-1, |it| it.bytes.len() as i64).to_be_bytes());
            self.hash(field.as_ref().map_or(&[], |it| &it.bytes));
        }
        self.hash_details(record);
        self.has_fixed_dates |= record.timestamp_ms.is_some_and(|ms| ms >= 0);
        self.blocks.push(record)
    }

    fn hash_details(&mut self, record: &Entry<'_>) {
        let [key, value] = [&record.key, &record.value].map(|field| field.as_ref().and_then(|it| it.schema));
        self.schemas.extend(key.into_iter().chain(value));
        let flags = [key.is_some(), value.is_some(), record.timestamp_ms.is_some(), record.is_log_append_time];
        self.details.clear();
        self.details.extend(flags.map(u8::from));
        self.details.put_i64(record.timestamp_ms.unwrap_or(0));
        self.details.put_u32(record.headers.len() as u32);
        for bytes in record.headers.iter().flat_map(|(key, value)| [Some(key.as_bytes()), value.as_deref()]) {
            self.details.put_i32(bytes.map_or(-1, |it| it.len() as i32));
            self.details.put_slice(bytes.unwrap_or_default());
        }
        self.details_checksum = crc32c::crc32c_append(self.details_checksum, &self.details);
    }

    fn hash(&mut self, bytes: &[u8]) {
        self.checksum = crc32c::crc32c_append(self.checksum, bytes);
        self.hashed_bytes += bytes.len();
    }

    /// `topic` must already have its kept offsets.
    pub(super) fn finish(self, topic: &Topic) -> io::Result<Content> {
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
    use ottla_server::testing::state::seeds::entry::Field;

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
