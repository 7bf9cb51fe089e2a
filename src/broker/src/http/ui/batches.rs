//! Streams the records of a Fetch response, and determines the transaction state of each batch. This runs on the
//! blocking pool, because it decompresses.

use bytes::{BufMut, Bytes, BytesMut};
use ottla_base::wire::Sink;
use ottla_base::work_memory::{Denied, Reservation};
use ottla_protocol::messages::fetch_response::PartitionData;
use ottla_record::batch::{
    BatchError, BatchHeader, RECORDS_OFFSET, RecordStream, RecordView, legacy, records, stored_batches,
};
use ottla_record::compression::CompressionType;
use ottla_record::control::ControlRecordType;
use std::collections::BTreeSet;
use std::ops::ControlFlow;

/// Limits the time that one batch takes. The rest of a larger batch makes its partition unavailable to the UI.
pub(crate) const DECOMPRESSED_BYTES_MAX: usize = 64 << 20;

pub(super) type Readable<T> = Result<T, Unreadable>;

/// Why the records of a partition cannot be read.
#[derive(Debug, thiserror::Error)]
pub(super) enum Unreadable {
    #[error(transparent)]
    Batch(#[from] BatchError),
    #[error(transparent)]
    Memory(#[from] Denied),
    #[error(
        "it has a batch of more than {} MiB, which is the most that the node's memory limit leaves for the web UI. \
         Read it with a consumer, or raise the limit",
        .0 >> 20
    )]
    LargeBatch(usize),
}

/// What the records of a batch have in common.
#[derive(Clone, Copy, Debug)]
pub(super) struct BatchInfo {
    /// The header, converted to the current record format.
    pub header: BatchHeader,
    pub transaction: Option<&'static str>,
    pub marker: Option<&'static str>,
}

#[derive(Debug)]
pub(super) struct Batch {
    pub info: BatchInfo,
    /// The records as they are stored.
    payload: Bytes,
    /// Covers a batch that was converted from an old format.
    _memory: Reservation,
}

/// A record, and where it is stored.
pub(super) struct Stored<'a> {
    pub partition: i32,
    pub offset: i64,
    pub timestamp: i64,
    pub batch: &'a BatchInfo,
    pub record: RecordView<'a>,
}

impl<'a> Stored<'a> {
    fn new(partition: i32, batch: &'a BatchInfo, record: RecordView<'a>) -> Stored<'a> {
        let offset = batch.header.record_offset(record.offset_delta);
        let timestamp = batch.header.record_timestamp(record.timestamp_delta);
        Stored { partition, offset, timestamp, batch, record }
    }
}

impl Batch {
    /// Hands each record to `visit`, until that breaks.
    pub(super) fn for_each(
        &self,
        partition: i32,
        mut visit: impl FnMut(&Stored<'_>) -> Readable<ControlFlow<()>>,
    ) -> Readable<ControlFlow<()>> {
        let header = &self.info.header;
        if header.compression()? == CompressionType::None {
            for record in records(header, &self.payload) {
                if visit(&Stored::new(partition, &self.info, record?))?.is_break() {
                    return Ok(ControlFlow::Break(()));
                }
            }
        } else {
            let mut stream = RecordStream::of_payload(header, &self.payload, DECOMPRESSED_BYTES_MAX)?;
            while let Some(record) = stream.next_record() {
                if visit(&Stored::new(partition, &self.info, record?))?.is_break() {
                    return Ok(ControlFlow::Break(()));
                }
            }
        }
        Ok(ControlFlow::Continue(()))
    }

    fn marker(&self) -> Option<&'static str> {
        let mut kind = None;
        let first = |stored: &Stored<'_>| {
            kind = stored.record.key.and_then(|key| ControlRecordType::parse_key(key).ok());
            Ok(ControlFlow::Break(()))
        };
        _ = self.for_each(0, first).ok()?;
        match kind? {
            ControlRecordType::Abort => Some("abort"),
            ControlRecordType::Commit => Some("commit"),
            _ => None,
        }
    }
}

/// A copy of a record, which outlives the stream of its batch.
#[derive(Debug)]
pub(crate) struct Copied {
    pub offset: i64,
    batch: BatchInfo,
    /// The record in Kafka's format, without its length.
    body: BytesMut,
}

impl Copied {
    /// Returns the memory that a copy of the record takes in a growing list.
    pub(crate) fn bytes_for(stored: &Stored<'_>) -> usize {
        stored.record.size_in_bytes + 2 * size_of::<Copied>()
    }

    pub(crate) fn bytes(&self) -> usize {
        self.body.capacity() + 2 * size_of::<Copied>()
    }

    pub(crate) fn new(stored: &Stored<'_>) -> Copied {
        let record = &stored.record;
        let mut body = BytesMut::with_capacity(record.size_in_bytes);
        body.put_u8(record.attributes as u8);
        body.put_varlong(record.timestamp_delta);
        body.put_varint(record.offset_delta);
        put_field(&mut body, record.key);
        put_field(&mut body, record.value);
        body.put_varlong(record.header_count as i64);
        for (name, value) in record.headers() {
            put_field(&mut body, Some(name));
            put_field(&mut body, value);
        }
        Copied { offset: stored.offset, batch: *stored.batch, body }
    }

    pub(crate) fn stored(&self, partition: i32) -> Readable<Stored<'_>> {
        Ok(Stored::new(partition, &self.batch, RecordView::parse_body(&self.body, self.body.len())?))
    }
}

fn put_field(out: &mut BytesMut, field: Option<&[u8]>) {
    out.put_varlong(field.map_or(-1, |bytes| bytes.len() as i64));
    out.extend_from_slice(field.unwrap_or_default());
}

/// Returns the complete batches. `is_decided` says that the fetch began before the last stable offset.
pub(super) fn batches(data: &PartitionData, is_decided: bool) -> impl Iterator<Item = Readable<Batch>> {
    let aborted = data.aborted_transactions.iter().flatten();
    let mut aborted: BTreeSet<_> = aborted.map(|it| (it.first_offset, it.producer_id.0)).collect();
    let mut aborting = BTreeSet::new();
    let stored = data.records.iter().flat_map(|bytes| stored_batches(bytes).map(move |batch| (bytes, batch)));
    let complete = stored.take_while(|(_, batch)| !matches!(batch, Err(BatchError::Truncated { .. })));
    complete.map(move |(bytes, batch)| -> Readable<Batch> {
        let (header, range) = batch?;
        let mut batch = open(header, bytes.slice(range))?;
        let header = batch.info.header;
        while aborted.first().is_some_and(|(first_offset, _)| *first_offset <= header.last_offset()) {
            aborting.extend(aborted.pop_first().map(|(_, producer)| producer));
        }
        batch.info.transaction = match (is_decided, aborting.contains(&header.producer_id)) {
            _ if !header.is_transactional() || header.is_control() => None,
            (false, _) => Some("pending"),
            (true, true) => Some("aborted"),
            (true, false) => Some("committed"),
        };
        batch.info.marker = if header.is_control() { batch.marker() } else { None };
        if batch.info.marker == Some("abort") {
            aborting.remove(&header.producer_id);
        }
        Ok(batch)
    })
}

fn open(header: BatchHeader, stored: Bytes) -> Readable<Batch> {
    let batch = if header.is_legacy() { legacy::upgrade(&stored, DECOMPRESSED_BYTES_MAX)? } else { stored };
    let memory = Reservation::new(if header.is_legacy() { batch.len() } else { 0 })?;
    let info = BatchInfo { header: BatchHeader::parse(&batch)?, transaction: None, marker: None };
    Ok(Batch { info, payload: batch.slice(RECORDS_OFFSET..), _memory: memory })
}
