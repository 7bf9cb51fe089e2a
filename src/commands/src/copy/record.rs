//! A record as the masks and the writer see it, and a copy of consecutive ones that another thread can mask. Pure.

use super::mask::{self, Encoding, Header, Part};
use super::schemas::Resolved;
use ottla_client::TopicPartition;
use ottla_client::consumer::{ConsumerRecord, TimestampType};
use ottla_kafka_tools::console::schemas::Schema;
use ottla_record::schema_id::{Framing, SchemaId, Side};
use std::ops::Range;

/// The size of the records that one thread masks at a time.
pub(super) const RUN_BYTES: usize = 64 << 10;

#[derive(Clone, Copy)]
pub(super) struct Record<'a> {
    pub partition: &'a TopicPartition,
    pub offset: i64,
    pub timestamp: i64,
    pub timestamp_type: TimestampType,
    /// The key and the value.
    pub payloads: [Option<&'a [u8]>; 2],
    pub headers: &'a [Header<'a>],
    /// The schemas of its topic.
    pub schemas: &'a Resolved,
}

impl<'a> Record<'a> {
    pub(super) fn with<T>(record: &ConsumerRecord<'_>, schemas: &Resolved, visit: impl FnOnce(&Record<'_>) -> T) -> T {
        let ConsumerRecord { partition, offset, timestamp, timestamp_type, fields, .. } = *record;
        let (payloads, headers) = ([fields.key, fields.value], &Vec::from_iter(fields.headers()));
        visit(&Record { partition, offset, timestamp, timestamp_type, payloads, headers, schemas })
    }

    /// Returns the key and the value, each with its schema if that is known.
    pub(super) fn parts(&self) -> [Option<Part<'a>>; 2] {
        Side::BOTH.map(|side| self.part(side))
    }

    pub(super) fn part(&self, side: Side) -> Option<Part<'a>> {
        Some(part(side, self.payloads[side as usize]?, self.headers, self.schemas))
    }

    /// Returns how the key or value names a schema that is not known.
    pub(super) fn unknown_schema(&self, side: Side) -> Option<Framing<'a>> {
        let framing = framing(side, self.payloads[side as usize]?, self.headers.iter().copied())?;
        self.schemas.get(&(side, framing.id)).is_none_or(Option::is_none).then_some(framing)
    }
}

pub(super) struct MaskedRecord<'a> {
    pub record: Record<'a>,
    /// See [`mask::Masked::window_bytes`].
    pub window_bytes: usize,
}

/// Returns how a key or value names its schema. Numbers below 1 do not count: registries do not assign them, and every
/// small key of `LongSerializer` begins like the id 0.
pub(super) fn framing<'a>(
    side: Side,
    bytes: &'a [u8],
    headers: impl Iterator<Item = Header<'a>>,
) -> Option<Framing<'a>> {
    side.framing_in(bytes, headers).filter(|it| !matches!(it.id, SchemaId::Number(..1)))
}

pub(super) fn part<'a>(side: Side, bytes: &'a [u8], headers: &[Header<'a>], schemas: &'a Resolved) -> Part<'a> {
    let encoding = framing(side, bytes, headers.iter().copied()).and_then(|framing| {
        let schema = match schemas.get(&(side, framing.id))?.as_ref()? {
            Schema::Avro(schema) => mask::Schema::Avro(schema),
            Schema::Protobuf(schema) => mask::Schema::Protobuf(schema),
            Schema::Json(schema) => mask::Schema::Json(schema),
        };
        Some(Encoding { schema, prefix_bytes: framing.prefix_bytes, header_indexes: framing.indexes })
    });
    Part { bytes, encoding }
}

/// Consecutive records of one partition. They are copied, because a batch is decompressed into a temporary buffer.
pub(super) struct Run<'a> {
    /// The position of its topic among the copied ones.
    pub topic: usize,
    pub partition: &'a TopicPartition,
    schemas: &'a Resolved,
    bytes: Vec<u8>,
    records: Vec<Stored>,
    headers: Vec<(Range<usize>, Option<Range<usize>>)>,
}

struct Stored {
    offset: i64,
    timestamp: i64,
    timestamp_type: TimestampType,
    payloads: [Option<Range<usize>>; 2],
    headers: Range<usize>,
}

impl<'a> Run<'a> {
    pub(super) fn new(topic: usize, partition: &'a TopicPartition, schemas: &'a Resolved) -> Run<'a> {
        Run { topic, partition, schemas, bytes: Vec::new(), records: Vec::new(), headers: Vec::new() }
    }

    /// Returns an empty run for the same partition, with space for somewhat more than this one holds.
    pub(super) fn like(&self) -> Run<'a> {
        let with_margin = |count: usize| count + count / 4;
        Run {
            bytes: Vec::with_capacity(with_margin(self.bytes.len().min(RUN_BYTES))),
            records: Vec::with_capacity(with_margin(self.records.len())),
            headers: Vec::new(),
            ..*self
        }
    }

    pub(super) fn memory_bytes(&self) -> usize {
        self.bytes.len() + size_of_val(&self.records[..]) + size_of_val(&self.headers[..])
    }

    pub(super) fn push(&mut self, record: &Record<'_>) {
        let mut store = |bytes: &[u8]| {
            self.bytes.extend_from_slice(bytes);
            self.bytes.len() - bytes.len()..self.bytes.len()
        };
        let Record { offset, timestamp, timestamp_type, payloads: [key, value], headers, .. } = *record;
        let (payloads, first) = ([key.map(&mut store), value.map(&mut store)], self.headers.len());
        self.headers.extend(headers.iter().map(|(name, value)| (store(name), value.map(&mut store))));
        self.records.push(Stored { offset, timestamp, timestamp_type, payloads, headers: first..self.headers.len() });
    }

    pub(super) fn len(&self) -> usize {
        self.records.len()
    }

    /// `headers` is a buffer that the caller reuses.
    pub(super) fn record<'r: 'h, 'h>(&'r self, index: usize, headers: &'h mut Vec<Header<'r>>) -> Record<'h> {
        let (at, stored) = (|range: &Range<usize>| &self.bytes[range.clone()], &self.records[index]);
        headers.clear();
        headers.extend(
            self.headers[stored.headers.clone()].iter().map(|(name, value)| (at(name), value.as_ref().map(at))),
        );
        let [key, value] = &stored.payloads;
        Record {
            partition: self.partition,
            offset: stored.offset,
            timestamp: stored.timestamp,
            timestamp_type: stored.timestamp_type,
            payloads: [key.as_ref().map(at), value.as_ref().map(at)],
            headers,
            schemas: self.schemas,
        }
    }
}
