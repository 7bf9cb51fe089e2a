//! Collects the validated records of a topic in a spool, and computes the checksums of its declaration.

use super::blocks::BlockWriter;
use super::spool::Spool;
use super::{Content, Topic};
use ottla_seed_files::entry::Entry;
use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;

/// The number of bytes that are collected for one call of the checksum, which is slow for short input.
const UNHASHED_BYTES_MAX: usize = 4 << 10;

/// `checksum` covers everything that determines the partitions and offsets of the records, so that an incomplete topic
/// is never resumed from a different version of the seed. Both checksums are stored, so they must not change.
#[derive(Debug)]
pub struct Collector {
    blocks: BlockWriter,
    checksum: Checksum,
    /// Covers the other fields of the records.
    details_checksum: Checksum,
    schemas: BTreeSet<usize>,
    has_fixed_dates: bool,
}

impl Collector {
    pub fn new(spool: &Arc<Spool>) -> Collector {
        Collector {
            blocks: BlockWriter::new(Arc::clone(spool)),
            checksum: Checksum::default(),
            details_checksum: Checksum::default(),
            schemas: BTreeSet::new(),
            has_fixed_dates: false,
        }
    }

    pub fn push(&mut self, record: &Entry<'_>) -> io::Result<()> {
        if let Some(offset) = record.offset {
            self.checksum.add(&offset.to_be_bytes());
        }
        self.checksum.add(&record.partition.unwrap_or(-1).to_be_bytes());
        for bytes in [&record.key, &record.value].map(|field| field.as_ref().map(|it| &*it.bytes)) {
            self.checksum.add(&bytes.map_or(-1, |it| it.len() as i64).to_be_bytes());
            self.checksum.add(bytes.unwrap_or_default());
        }
        self.hash_details(record);
        self.has_fixed_dates |= record.timestamp_ms.is_some_and(|ms| ms >= 0);
        self.blocks.push(record)
    }

    fn hash_details(&mut self, record: &Entry<'_>) {
        let [key, value] = [&record.key, &record.value].map(|field| field.as_ref().and_then(|it| it.schema));
        self.schemas.extend(key.into_iter().chain(value));
        let flags = [key.is_some(), value.is_some(), record.timestamp_ms.is_some(), record.is_log_append_time];
        let checksum = &mut self.details_checksum;
        checksum.add(&flags.map(u8::from));
        checksum.add(&record.timestamp_ms.unwrap_or(0).to_be_bytes());
        checksum.add(&(record.headers.len() as u32).to_be_bytes());
        for bytes in record.headers.iter().flat_map(|(key, value)| [Some(key.as_bytes()), value.as_deref()]) {
            checksum.add(&bytes.map_or(-1, |it| it.len() as i32).to_be_bytes());
            checksum.add(bytes.unwrap_or_default());
        }
    }

    /// `topic` must already have its kept offsets.
    pub fn finish(self, topic: &Topic) -> io::Result<Content> {
        let logs = topic.kept_offsets.as_ref().map(|logs| format!("{logs:?}")).unwrap_or_default();
        let settings = format!("{:?} {:?}{logs}", topic.partitions, Vec::from_iter(&topic.config));
        let ((records, hashed_bytes), (details, _)) = (self.checksum.finish(), self.details_checksum.finish());
        let checksum = crc32c::crc32c_combine(crc32c::crc32c(settings.as_bytes()), records, hashed_bytes);
        let all = format!("{records} {details} {logs}");
        Ok(Content {
            records: Arc::new(self.blocks.finish()?),
            checksum: checksum.into(),
            records_checksum: (hashed_bytes > 0 || !logs.is_empty()).then(|| crc32c::crc32c(all.as_bytes())),
            schemas: self.schemas,
            has_fixed_dates: self.has_fixed_dates,
        })
    }
}

/// The CRC-32C of many short pieces.
#[derive(Debug, Default)]
struct Checksum {
    crc: u32,
    hashed_bytes: usize,
    unhashed: Vec<u8>,
}

impl Checksum {
    #[inline]
    fn add(&mut self, bytes: &[u8]) {
        if self.unhashed.len() + bytes.len() <= UNHASHED_BYTES_MAX {
            self.unhashed.extend_from_slice(bytes);
        } else {
            self.hash_with(bytes);
        }
    }

    #[inline(never)]
    fn hash_with(&mut self, bytes: &[u8]) {
        self.crc = crc32c::crc32c_append(crc32c::crc32c_append(self.crc, &self.unhashed), bytes);
        self.hashed_bytes += self.unhashed.len() + bytes.len();
        self.unhashed.clear();
    }

    /// Returns the checksum, and the number of bytes that it covers.
    fn finish(mut self) -> (u32, usize) {
        self.hash_with(&[]);
        (self.crc, self.hashed_bytes)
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

    #[test]
    fn the_checksum_of_all_fields_is_that_of_earlier_releases() {
        let mut collector = Collector::new(&Spool::new());
        let key = Some(Field { schema: Some(0), bytes: b"k".to_vec().into() });
        let headers = vec![("h".into(), None)];
        collector.push(&Entry { key, headers, timestamp_ms: Some(9), ..Entry::default() }).unwrap();
        let record = crc32c::crc32c(b"\xff\xff\xff\xff\0\0\0\0\0\0\0\x01k\xff\xff\xff\xff\xff\xff\xff\xff");
        let details = crc32c::crc32c(b"\x01\0\x01\0\0\0\0\0\0\0\0\x09\0\0\0\x01\0\0\0\x01h\xff\xff\xff\xff");
        let expected = crc32c::crc32c(format!("{record} {details} ").as_bytes());
        assert_eq!(collector.finish(&Topic::default()).unwrap().records_checksum, Some(expected));
    }

    #[test]
    fn a_checksum_does_not_depend_on_the_size_of_its_pieces() {
        let bytes = Vec::from_iter((0..5 * UNHASHED_BYTES_MAX).map(|at| (at % 251) as u8));
        for size in [1, 100, UNHASHED_BYTES_MAX, UNHASHED_BYTES_MAX + 1] {
            let mut checksum = Checksum::default();
            bytes.chunks(size).for_each(|piece| checksum.add(piece));
            assert_eq!(checksum.finish(), (crc32c::crc32c(&bytes), bytes.len()));
        }
    }
}
