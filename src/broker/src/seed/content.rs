//! Collects the validated records of a topic in a spool, and computes the checksum of its declaration.

use crate::node::declared::blocks::BlockWriter;
use crate::node::declared::entry::Entry;
use crate::node::declared::spool::Spool;
use crate::node::declared::{Content, Declared, Seed, Topic};
use ottla_base::config::BrokerConfig;
use std::path::Path;
use std::sync::Arc;

/// Returns an empty spool. With a read-only root file system, only the volumes of the log directories are writable.
pub fn new_spool(config: &BrokerConfig) -> Arc<Spool> {
    // A log directory is not created before the seed is known to be valid.
    let existing = |dir: &String| std::path::absolute(dir).ok()?.ancestors().find(|it| it.is_dir()).map(Path::to_owned);
    Spool::new(std::iter::once(std::env::temp_dir()).chain(config.log_dirs.iter().filter_map(existing)).collect())
}

/// Converts declarations that have their records in memory.
pub fn spool_all(declared: Arc<Declared>, config: &BrokerConfig) -> Seed {
    let spool = new_spool(config);
    let content = |topic: &Topic| {
        let mut collector = Collector::new(&spool);
        topic.records.iter().for_each(|record| collector.push(&Entry::of(record)));
        (topic.name.clone(), collector.finish(topic))
    };
    Seed { contents: declared.topics.iter().map(content).collect(), declared, ..Seed::default() }
}

/// The checksum covers everything that determines the partitions and offsets of the records, so that an incomplete
/// topic is never resumed from a different version of the seed. It is stored in markers, so it must not change.
#[derive(Debug)]
pub struct Collector {
    blocks: BlockWriter,
    checksum: u32,
    hashed_bytes: usize,
}

impl Collector {
    pub fn new(spool: &Arc<Spool>) -> Collector {
        Collector { blocks: BlockWriter::new(Arc::clone(spool)), checksum: 0, hashed_bytes: 0 }
    }

    pub fn push(&mut self, record: &Entry<'_>) {
        self.blocks.push(record);
        if let Some(offset) = record.offset {
            self.hash(&offset.to_be_bytes());
        }
        self.hash(&record.partition.unwrap_or(-1).to_be_bytes());
        for field in [&record.key, &record.value] {
            self.hash(&field.as_ref().map_or(-1, |it| it.bytes.len() as i64).to_be_bytes());
            self.hash(field.as_ref().map_or(&[], |it| &it.bytes));
        }
    }

    fn hash(&mut self, bytes: &[u8]) {
        self.checksum = crc32c::crc32c_append(self.checksum, bytes);
        self.hashed_bytes += bytes.len();
    }

    /// `topic` must already have its kept offsets.
    pub fn finish(self, topic: &Topic) -> Content {
        let logs = topic.kept_offsets.as_ref().map(|logs| format!("{logs:?}")).unwrap_or_default();
        let settings = format!("{:?} {:?}{logs}", topic.partitions, Vec::from_iter(&topic.config));
        let checksum = crc32c::crc32c_combine(crc32c::crc32c(settings.as_bytes()), self.checksum, self.hashed_bytes);
        Content { records: Arc::new(self.blocks.finish()), checksum: checksum.into() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::node::declared::entry::Field;

    #[test]
    fn the_checksum_is_that_of_earlier_releases() {
        let topic = Topic { partitions: Some(2), kept_offsets: Some([(1, 5..6)].into()), ..Topic::default() };
        let mut collector = Collector::new(&Spool::new(Vec::new()));
        let value = Some(Field { schema: None, bytes: b"v".to_vec().into() });
        collector.push(&Entry { value, partition: Some(1), offset: Some(5), ..Entry::default() });
        let hashed =
            b"Some(2) []{1: 5..6}\0\0\0\0\0\0\0\x05\0\0\0\x01\xff\xff\xff\xff\xff\xff\xff\xff\0\0\0\0\0\0\0\x01v";
        assert_eq!(collector.finish(&topic).checksum, i64::from(crc32c::crc32c(hashed)));
    }
}
