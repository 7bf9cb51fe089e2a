//! Messages of magic 0 and 1, as brokers before Kafka 0.11 wrote them and as old topics still hold them.
//!
//! Each message is one record, with its own offset and CRC-32. A compressed message set is stored as the value of a
//! wrapper message. Consumers receive messages unchanged. Code that inspects them (lookups by time, compaction,
//! coordinators) first converts them to magic 2 with [`upgrade`], as Kafka does when it compacts a topic.
//!
//! Invariant: no input can panic. Of a compressed set, one message at a time is in memory, which is reserved.

use super::builder::StreamingBuilder;
use super::stream::{failed, too_large};
use super::{
    BatchBuilder, BatchError, BatchHeader, LENGTH_OFFSET, LOG_OVERHEAD, MAGIC_OFFSET, NO_PARTITION_LEADER_EPOCH,
    NO_PRODUCER_EPOCH, NO_PRODUCER_ID, NO_SEQUENCE, NO_TIMESTAMP, TimestampType,
};
use crate::compression::{Compression, CompressionType, Decompressor};
use bytes::Bytes;
use ottla_base::work_memory::Reservation;
use std::io::Read;

const CRC_OFFSET: usize = 12;
const ATTRIBUTES_OFFSET: usize = 17;
/// The position of the key length: after the attributes, or after the timestamp in magic 1.
const KEY_SIZE_OFFSET: [usize; 2] = [18, 26];
/// Codec and type of timestamp.
const KNOWN_ATTRIBUTES: u8 = 0x0f;

/// How much of a set is decompressed at a time.
const CHUNK: usize = 16 * 1024;

const TRUNCATED_FIELD: BatchError = BatchError::InvalidRecord("a message ends within its key or value");

fn be<const N: usize>(bytes: &[u8], at: usize) -> Option<[u8; N]> {
    bytes.get(at..)?.first_chunk().copied()
}

/// Reads the head of a message: see [`BatchHeader::parse_stored`].
pub(super) fn parse(bytes: &[u8]) -> Result<BatchHeader, BatchError> {
    let magic = bytes.get(MAGIC_OFFSET).copied().unwrap_or_default();
    let key_size_offset = KEY_SIZE_OFFSET[usize::from(magic == 1)];
    let (Some(offset), Some(length), Some(crc), Some(attributes), Some(key_size)) = (
        be(bytes, 0),
        be(bytes, LENGTH_OFFSET),
        be(bytes, CRC_OFFSET),
        bytes.get(ATTRIBUTES_OFFSET),
        be(bytes, key_size_offset),
    ) else {
        return Err(BatchError::Truncated { needed: key_size_offset + 4, left: bytes.len() });
    };
    let length = i32::from_be_bytes(length);
    // The minimum length covers the fields before the key, plus the value's length prefix.
    let overhead = (key_size_offset + 8 - LOG_OVERHEAD) as i32;
    if length < overhead {
        return Err(BatchError::BadLength(length));
    }
    // The magic byte alone is not enough to distinguish a legacy message from a corrupt batch.
    if !(-1..=length - overhead).contains(&i32::from_be_bytes(key_size)) {
        return Err(TRUNCATED_FIELD);
    }
    let timestamp = if magic == 1 { be(bytes, ATTRIBUTES_OFFSET + 1).map(i64::from_be_bytes) } else { None };
    let timestamp = timestamp.unwrap_or(NO_TIMESTAMP);
    // Magic 0 has no type of timestamp.
    let known = if magic == 1 { KNOWN_ATTRIBUTES } else { KNOWN_ATTRIBUTES >> 1 };
    Ok(BatchHeader {
        base_offset: i64::from_be_bytes(offset),
        batch_length: length,
        partition_leader_epoch: NO_PARTITION_LEADER_EPOCH,
        magic: magic as i8,
        crc: u32::from_be_bytes(crc),
        attributes: i16::from(attributes & known),
        last_offset_delta: 0,
        base_timestamp: timestamp,
        max_timestamp: timestamp,
        producer_id: NO_PRODUCER_ID,
        producer_epoch: NO_PRODUCER_EPOCH,
        base_sequence: NO_SEQUENCE,
        record_count: 1,
    })
}

/// Checks the CRC-32 of the message at the start of `bytes`.
pub(super) fn verify_crc(bytes: &[u8]) -> Result<(), BatchError> {
    let header = parse(bytes)?;
    let size = header.size_in_bytes();
    let Some(covered) = bytes.get(MAGIC_OFFSET..size) else {
        return Err(BatchError::Truncated { needed: size, left: bytes.len() });
    };
    let mut crc = flate2::Crc::new();
    crc.update(covered);
    let computed = crc.sum();
    if computed == header.crc { Ok(()) } else { Err(BatchError::BadCrc { stored: header.crc, computed }) }
}

/// A message and what it holds.
struct Message<'a> {
    header: BatchHeader,
    key: Option<&'a [u8]>,
    value: Option<&'a [u8]>,
}

/// Parses the message at the start of `bytes`. Returns `None` if it is incomplete.
fn read(bytes: &[u8]) -> Result<Option<Message<'_>>, BatchError> {
    let header = match bytes.get(MAGIC_OFFSET) {
        None => return Ok(None),
        Some(0 | 1) => match parse(bytes) {
            Err(BatchError::Truncated { .. }) => return Ok(None),
            parsed => parsed?,
        },
        Some(magic) => return Err(BatchError::BadMagic(*magic as i8)),
    };
    let Some(complete) = bytes.get(..header.size_in_bytes()) else { return Ok(None) };
    let mut rest = complete.get(KEY_SIZE_OFFSET[usize::from(header.magic == 1)]..).unwrap_or(&[]);
    let mut nullable = || -> Result<Option<&[u8]>, BatchError> {
        let (size, after) = rest.split_first_chunk::<4>().ok_or(TRUNCATED_FIELD)?;
        rest = after;
        let Ok(size) = usize::try_from(i32::from_be_bytes(*size)) else { return Ok(None) };
        let (field, after) = rest.split_at_checked(size).ok_or(TRUNCATED_FIELD)?;
        rest = after;
        Ok(Some(field))
    };
    let (key, value) = (nullable()?, nullable()?);
    Ok(Some(Message { header, key, value }))
}

/// Converts one stored legacy message to a batch of magic 2, preserving offsets, timestamps and the codec. `limit` is
/// the maximum decompressed size in bytes.
pub fn upgrade(message: &[u8], limit: usize) -> Result<Bytes, BatchError> {
    let outer = read(message)?.ok_or(BatchError::Truncated { needed: message.len() + 1, left: message.len() })?;
    let codec = outer.header.compression()?;
    let mut upgraded = Upgraded { builder: None, codec, first: 0, size: message.len() };
    if codec == CompressionType::None {
        upgraded.append(&outer)?;
        return upgraded.build(|_| 0);
    }
    let value = outer.value.ok_or(BatchError::InvalidRecord("a compressed set without a value"))?;
    let decompressor = match outer.header.magic {
        0 => Decompressor::of_magic_0(codec, value, limit),
        _ => Decompressor::new(codec, value, limit),
    };
    for_each_message(decompressor.map_err(|error| failed(&error, limit))?, limit, |mut inner| {
        if outer.header.timestamp_type() == TimestampType::LogAppendTime {
            inner.header.attributes = outer.header.attributes;
            inner.header.max_timestamp = outer.header.max_timestamp;
        }
        upgraded.append(&inner)
    })?;
    // In magic 1, inner offsets are relative, and the wrapper has the absolute offset of the last record. Some
    // librdkafka versions left the wrapper's offset at 0.
    upgraded.build(|last| match outer.header.magic {
        1 if outer.header.base_offset != 0 => outer.header.base_offset.wrapping_sub(last),
        _ => 0,
    })
}

/// Hands each complete message of a compressed set to `each`.
fn for_each_message(
    mut set: Decompressor<'_>,
    limit: usize,
    mut each: impl FnMut(Message<'_>) -> Result<(), BatchError>,
) -> Result<(), BatchError> {
    let mut memory = Reservation::default();
    let mut buffer = Vec::new();
    loop {
        // A buffer that grows is in memory twice while it is moved.
        memory.grow_to(2 * (buffer.len() + CHUNK).next_multiple_of(CHUNK)).map_err(too_large)?;
        let count = set.by_ref().take(CHUNK as u64).read_to_end(&mut buffer).map_err(|error| failed(&error, limit))?;
        let mut at = 0;
        while let Some(message) = read(buffer.get(at..).unwrap_or(&[]))? {
            at += message.header.size_in_bytes();
            each(message)?;
        }
        if count == 0 {
            return Ok(());
        }
        buffer.drain(..at);
    }
}

/// The batch of magic 2 that messages are converted to.
struct Upgraded {
    builder: Option<StreamingBuilder>,
    codec: CompressionType,
    /// The offset of the first message.
    first: i64,
    /// The stored size of the messages.
    size: usize,
}

impl Upgraded {
    fn append(&mut self, Message { header, key, value }: &Message<'_>) -> Result<(), BatchError> {
        let offset = header.base_offset;
        let builder = self.builder.get_or_insert_with(|| {
            self.first = offset;
            let mut builder = BatchBuilder::new(offset);
            builder.compression(Compression::of(self.codec));
            builder.streaming(self.size + super::RECORD_BATCH_OVERHEAD)
        });
        if offset < builder.header.next_offset() || offset.wrapping_sub(self.first) > i64::from(i32::MAX) {
            return Err(BatchError::InvalidRecord("offsets within a compressed set do not increase"));
        }
        if header.timestamp_type() == TimestampType::LogAppendTime {
            builder.header.log_append_time(header.max_timestamp);
        }
        builder.append_fields(offset, header.max_timestamp, *key, *value, std::iter::empty());
        Ok(())
    }

    /// Builds the batch. `shift` gets the offset of the last message, and returns what is added to all offsets.
    fn build(self, shift: impl FnOnce(i64) -> i64) -> Result<Bytes, BatchError> {
        let mut builder = self.builder.ok_or(BatchError::InvalidRecord("a compressed set without messages"))?;
        builder.header.shift_offsets(shift(builder.header.next_offset().wrapping_sub(1)));
        builder.build().map(|(batch, _)| batch)
    }
}

/// Encodes a legacy message. Only tests write this format.
pub fn message(
    (magic, offset): (u8, i64),
    timestamp: i64,
    key: Option<&[u8]>,
    value: Option<&[u8]>,
    codec: CompressionType,
) -> Vec<u8> {
    let mut covered = vec![magic, codec.id()];
    if magic == 1 {
        covered.extend_from_slice(&timestamp.to_be_bytes());
    }
    for field in [key, value] {
        covered.extend_from_slice(&field.map_or(-1, |f| f.len() as i32).to_be_bytes());
        covered.extend_from_slice(field.unwrap_or(&[]));
    }
    let mut crc = flate2::Crc::new();
    crc.update(&covered);
    let length = covered.len() as i32 + 4;
    [&offset.to_be_bytes()[..], &length.to_be_bytes(), &crc.sum().to_be_bytes(), &covered].concat()
}

#[cfg(test)]
mod tests {
    use super::super::{records, stored_batches, verify_stored_crc};
    use super::*;
    use crate::batch::for_each_record;
    use crate::compression::compress;

    /// Messages written by Apache Kafka: (magic, codec, bytes).
    fn written() -> impl Iterator<Item = (i8, CompressionType, Vec<u8>)> {
        include_str!("legacy.txt").lines().filter(|line| !line.starts_with('#')).map(|line| {
            let mut words = line.split(' ');
            let mut word = || words.next().unwrap();
            let (magic, codec, hex) = (word().parse().unwrap(), CompressionType::from_name(word()).unwrap(), word());
            let byte = |i: usize| u8::from_str_radix(&hex[i..i + 2], 16).unwrap();
            (magic, codec, (0..hex.len()).step_by(2).map(byte).collect())
        })
    }

    #[test]
    fn what_kafka_wrote_is_read_in_every_codec() {
        let mut cases = 0;
        for (magic, codec, bytes) in written() {
            let mut found = Vec::new();
            let mut last = 39;
            for item in stored_batches(&bytes) {
                let (header, range) = item.unwrap();
                let batch = &bytes[range];
                verify_stored_crc(batch).unwrap();
                assert_eq!((header.magic, header.compression().unwrap()), (magic, codec));
                for_each_record::<BatchError>(batch, 1000, |of, record| {
                    let time = of.record_timestamp(record.timestamp_delta);
                    let text = |bytes: Option<&[u8]>| bytes.map(|b| String::from_utf8(b.to_vec()).unwrap());
                    found.push((of.record_offset(record.offset_delta), time, text(record.key), text(record.value)));
                    Ok(())
                })
                .unwrap();
                assert!(header.last_offset() > last);
                last = header.last_offset();
            }
            assert_eq!(last, 42);
            let time = |after: i64| if magic == 0 { -1 } else { 1_500_000_000_000 + after };
            let text = |text: &str| Some(text.to_owned());
            let expected = [
                (40, time(0), text("k1"), text("one")),
                (41, time(7), None, text("two")),
                (42, time(3), text("k1"), None),
            ];
            assert_eq!(found, expected, "magic {magic}, {codec}");
            cases += 1;
        }
        assert_eq!(cases, 8);
    }

    #[test]
    fn a_flipped_bit_is_found_wherever_the_crc_reaches() {
        for (magic, codec, bytes) in written() {
            let size = BatchHeader::parse_stored(&bytes).unwrap().size_in_bytes();
            for bit in CRC_OFFSET * 8..size * 8 {
                let mut corrupt = bytes[..size].to_vec();
                corrupt[bit / 8] ^= 1 << (bit % 8);
                assert!(verify_stored_crc(&corrupt).is_err(), "magic {magic}, {codec}, bit {bit}");
                // The conversion may succeed or fail, but must not panic.
                let _ = upgrade(&corrupt, 1 << 16);
            }
        }
    }

    #[test]
    fn log_append_time_applies_to_the_entire_message_set() {
        let inner: Vec<u8> = (0..2).flat_map(|i| message((1, i), 5 + i, None, None, CompressionType::None)).collect();
        let mut set = Vec::new();
        compress(Compression::Gzip(-1), &inner, &mut set).unwrap();
        let mut outer = message((1, 9), 77, None, Some(&set), CompressionType::Gzip);
        outer[ATTRIBUTES_OFFSET] |= 8;
        let batch = upgrade(&outer, 1000).unwrap();
        let header = BatchHeader::parse(&batch).unwrap();
        assert_eq!((header.base_offset, header.last_offset(), header.max_timestamp), (8, 9, 77));
        assert_eq!(header.timestamp_type(), TimestampType::LogAppendTime);
        assert_eq!(upgrade(&outer, 20), Err(BatchError::TooLarge { limit: 20 }));
    }

    #[test]
    fn a_truncated_message_is_distinguished_from_a_corrupt_one() {
        let complete = message((0, 5), -1, Some(b"key"), Some(b"value"), CompressionType::None);
        for len in 0..complete.len() {
            let truncated = verify_stored_crc(&complete[..len]);
            assert!(matches!(truncated, Err(BatchError::Truncated { .. })), "{len}: {truncated:?}");
        }
        assert_eq!(records(&BatchHeader::parse(&upgrade(&complete, 0).unwrap()).unwrap(), &[]).count(), 1);
    }
}
