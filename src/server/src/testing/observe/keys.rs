//! Finds the partitioners that explain where the first keys of a batch were sent.

use ottla_base::work_memory;
use ottla_client::producer::partitioner::{fnv1a, partition_by_crc32, partition_by_fnv1a, partition_of_key};
use ottla_diagnostics::{Partitioner, Placement, TopicPartition};
use ottla_metadata::image::TopicImage;
use ottla_record::batch::{RecordStream, ValidatedBatch};

const RECORDS_MAX: usize = 16;
const DECOMPRESSED_BYTES_MAX: usize = 1 << 20;

/// Samples the first keys of a batch. Returns `None` if it has no keys, or if the topic has only one partition.
pub(super) fn sample(topic: &TopicImage, index: i32, batch: &ValidatedBatch) -> Option<Placement> {
    work_memory::inline(|| placement(topic, index, batch))?
}

fn placement(topic: &TopicImage, index: i32, batch: &ValidatedBatch) -> Option<Placement> {
    let partition_count = Some(topic.partition_count()).filter(|count| *count > 1)?;
    let mut records = RecordStream::of_payload(&batch.header, &batch.payload, DECOMPRESSED_BYTES_MAX).ok()?;
    let mut partitioners = vec![Partitioner::Murmur2, Partitioner::Crc32, Partitioner::Fnv1a];
    let mut key_hashes = Vec::new();
    for _ in 0..RECORDS_MAX {
        let Some(Ok(record)) = records.next_record() else { break };
        // librdkafka sends an empty key to a random partition.
        if let Some(key) = record.key.filter(|key| !key.is_empty()) {
            partitioners.retain(|it| usize::try_from(index) == Ok(partition_by(*it, key, partition_count)));
            key_hashes.push(fnv1a(key));
        }
    }
    (!key_hashes.is_empty()).then(|| Placement {
        partition: TopicPartition::new(&topic.name, index),
        topic_id: topic.id.to_string(),
        partition_count,
        partitioners,
        key_hashes,
    })
}

fn partition_by(partitioner: Partitioner, key: &[u8], partition_count: usize) -> usize {
    match partitioner {
        Partitioner::Murmur2 => partition_of_key(key, partition_count),
        Partitioner::Crc32 => partition_by_crc32(key, partition_count),
        Partitioner::Fnv1a => partition_by_fnv1a(key, partition_count),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_hashes_are_the_standard_ones() {
        assert_eq!(partition_by(Partitioner::Crc32, b"123456789", 1_000), 0xcbf4_3926_usize % 1_000);
        // The hash is 0xbf9cf968, which Sarama takes as a negative number.
        assert_eq!(partition_by(Partitioner::Fnv1a, b"foobar", 1_000), 0x4063_0698_usize % 1_000);
    }
}
