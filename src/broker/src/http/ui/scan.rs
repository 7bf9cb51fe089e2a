//! Turns fetched batches into the records that the UI shows. It decompresses, so it runs on the blocking pool.
//!
//! Invariant: a cursor passes a record only once the record is shown, or does not match the search.

use super::schemas::{Encoded, framing};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use ottla_protocol::messages::fetch_response::PartitionData;
use ottla_record::batch::{BatchError, BatchHeader, RECORDS_OFFSET, RecordView, legacy, records, stored_batches};
use ottla_record::compression::{CompressionType, decompress};
use ottla_record::control::ControlRecordType;
use regex::bytes::Regex;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;

/// A larger batch makes its partition unavailable to the UI.
const DECOMPRESSED_BYTES_MAX: usize = 64 << 20;
/// In a list, a larger key or value is not decoded by its schema.
const DECODED_BYTES_MAX: usize = 64 << 10;
/// No further batch is begun once this much has been shown, or has been scanned in one round of fetches.
const SHOWN_BYTES_MAX: usize = 4 << 20;
const SCANNED_BYTES_MAX: usize = 64 << 20;

/// Where a query stands in one partition.
#[derive(Clone, Copy, Debug, Default)]
pub struct Cursor {
    pub next: i64,
    /// The last stable offset.
    pub stable: i64,
    pub end: i64,
    /// How many more records the partition may contribute.
    pub wanted: i64,
    pub has_failed: bool,
}

/// How much of a record is shown. A field is a key, a value, or the name or value of a header.
#[derive(Clone, Copy, Debug, Default)]
pub struct Truncation {
    pub field_bytes_max: usize,
    pub headers_max: usize,
}

#[derive(Debug, Default)]
pub struct Scan {
    pub cursors: BTreeMap<i32, Cursor>,
    pub scanned: u64,
    search: Option<Regex>,
    records_max: usize,
    cut: Truncation,
    /// The records, each with its partition's latest timestamp so far. Sorting by that keeps a partition's order.
    found: Vec<(i64, Value)>,
    /// The keys and values in `found` that may have a schema.
    encoded: Vec<Encoded>,
    latest: BTreeMap<i32, i64>,
    shown_bytes: usize,
    scanned_bytes: usize,
}

impl Scan {
    pub fn new(cursors: BTreeMap<i32, Cursor>, search: Option<Regex>, records_max: usize, cut: Truncation) -> Scan {
        Scan { cursors, search, records_max, cut, ..Scan::default() }
    }

    fn is_open(&self, cursor: &Cursor) -> bool {
        let is_full = self.found.len() >= self.records_max || self.shown_bytes >= SHOWN_BYTES_MAX;
        !is_full && !cursor.has_failed && cursor.wanted > 0 && cursor.next < cursor.end
    }

    /// Returns the partitions from which more records are wanted.
    pub fn open(&self) -> impl Iterator<Item = (i32, Cursor)> {
        self.cursors.iter().filter(|(_, cursor)| self.is_open(cursor)).map(|(index, cursor)| (*index, *cursor))
    }

    /// Returns the records in order, and the keys and values that may have a schema.
    pub fn take_records(&mut self) -> (Vec<Value>, Vec<Encoded>) {
        let mut found: Vec<_> = self.found.drain(..).enumerate().collect();
        found.sort_by_key(|(_, (time, _))| *time);
        let places: BTreeMap<usize, usize> =
            found.iter().enumerate().map(|(now, (before, _))| (*before, now)).collect();
        let encoded = self.encoded.drain(..).map(|it| Encoded { at: places[&it.at], ..it }).collect();
        (found.into_iter().map(|(_, (_, record))| record).collect(), encoded)
    }

    /// Scans the responses for the partitions that were `asked` for. Returns whether a cursor has moved.
    pub fn consume(&mut self, asked: &[i32], fetched: Vec<PartitionData>) -> bool {
        let mut fetched: BTreeMap<_, _> = fetched.into_iter().map(|it| (it.partition_index, it)).collect();
        let mut has_moved = false;
        self.scanned_bytes = 0;
        for index in asked {
            let Some(mut cursor) = self.cursors.get(index).copied() else { continue };
            let data = fetched.remove(index).filter(|data| data.error_code == 0);
            let before = cursor.next;
            cursor.has_failed = data.is_none_or(|data| self.walk(&data, &mut cursor).is_err());
            has_moved |= cursor.next > before;
            self.cursors.insert(*index, cursor);
        }
        has_moved
    }

    fn walk(&mut self, data: &PartitionData, cursor: &mut Cursor) -> Result<(), Box<dyn Error>> {
        let bytes = data.records.clone().unwrap_or_default();
        let is_decided = cursor.next < cursor.stable;
        let aborted = data.aborted_transactions.iter().flatten();
        let mut aborted: BTreeSet<_> = aborted.map(|it| (it.first_offset, it.producer_id.0)).collect();
        let mut aborting = BTreeSet::new();
        for batch in stored_batches(&bytes) {
            let (header, range) = match batch {
                Err(BatchError::Truncated { .. }) => break,
                batch => batch?,
            };
            if !self.is_open(cursor) || self.scanned_bytes >= SCANNED_BYTES_MAX {
                break;
            }
            let (header, payload) = unpack(header, bytes.slice(range))?;
            self.scanned_bytes += payload.len();
            while aborted.first().is_some_and(|(first_offset, _)| *first_offset <= header.last_offset()) {
                aborting.extend(aborted.pop_first().map(|(_, producer)| producer));
            }
            let transaction = match (is_decided, aborting.contains(&header.producer_id)) {
                _ if !header.is_transactional() || header.is_control() => None,
                (false, _) => Some("pending"),
                (true, true) => Some("aborted"),
                (true, false) => Some("committed"),
            };
            for record in records(&header, &payload) {
                let record = record?;
                if marker_of(&header, &record) == Some("abort") {
                    aborting.remove(&header.producer_id);
                }
                let offset = header.record_offset(record.offset_delta);
                if offset < cursor.next {
                    continue;
                } else if !self.is_open(cursor) {
                    return Ok(());
                }
                cursor.next = offset.saturating_add(1);
                self.scanned += 1;
                if self.matches(&header, &record) {
                    cursor.wanted -= 1;
                    self.show(data.partition_index, &header, &record, transaction);
                }
            }
            // Compaction may have taken the last records of the batch.
            cursor.next = cursor.next.max(header.next_offset());
        }
        Ok(())
    }

    fn matches(&self, header: &BatchHeader, record: &RecordView<'_>) -> bool {
        let headers = record.headers().flat_map(|(name, value)| [Some(name), value]);
        let mut fields = [record.key, record.value].into_iter().chain(headers).flatten();
        self.search.as_ref().is_none_or(|search| !header.is_control() && fields.any(|field| search.is_match(field)))
    }

    fn show(&mut self, index: i32, header: &BatchHeader, record: &RecordView<'_>, transaction: Option<&str>) {
        let Truncation { field_bytes_max: bytes_max, headers_max } = self.cut;
        let timestamp = header.record_timestamp(record.timestamp_delta);
        let mut cut = |bytes: &'_ [u8]| {
            self.shown_bytes += bytes.len().min(bytes_max);
            bytes[..bytes.len().min(bytes_max)].to_vec()
        };
        let headers: Vec<_> = record.headers().take(headers_max).map(|(name, value)| (cut(name), value)).collect();
        let mut field = |bytes: Option<&[u8]>| {
            let all = bytes.filter(|_| !header.is_control())?;
            Some(json!({ "size": all.len(), "base64": STANDARD.encode(cut(all)) }))
        };
        let names = headers.iter().map(|(name, value)| (String::from_utf8_lossy(name), *value));
        let headers: Vec<_> = names.map(|(name, value)| json!({ "name": name, "value": field(value) })).collect();
        let shown = json!({
            "partition": index, "offset": header.record_offset(record.offset_delta), "timestamp": timestamp,
            "key": field(record.key), "value": field(record.value), "headers": headers,
            "header_count": record.header_count, "producer_id": header.producer_id, "transaction": transaction,
            "marker": marker_of(header, record),
        });
        let is_decodable = |bytes: &&[u8]| !header.is_control() && bytes.len() <= bytes_max.max(DECODED_BYTES_MAX);
        let fields = [("key", "__key_schema_id", record.key), ("value", "__value_schema_id", record.value)];
        for (field, id_header, bytes) in fields {
            let Some(bytes) = bytes.filter(is_decodable) else { continue };
            let id = record.headers().find(|(name, _)| *name == id_header.as_bytes()).and_then(|(_, id)| id);
            if framing(id.unwrap_or(bytes)).is_some() {
                let bytes = [id.unwrap_or_default(), bytes].concat();
                self.shown_bytes += bytes.len();
                self.encoded.push(Encoded { at: self.found.len(), field, bytes: bytes.into() });
            }
        }
        let latest = self.latest.entry(index).or_insert(timestamp);
        *latest = timestamp.max(*latest);
        self.found.push((*latest, shown));
    }
}

/// Returns the header in the current format, and the decompressed records.
fn unpack(header: BatchHeader, batch: Bytes) -> Result<(BatchHeader, Bytes), Box<dyn Error>> {
    let batch = if header.is_legacy() { legacy::upgrade(&batch, DECOMPRESSED_BYTES_MAX)? } else { batch };
    let header = BatchHeader::parse(&batch)?;
    let payload = match header.compression()? {
        _ if header.record_count == 0 => Bytes::new(),
        CompressionType::None => batch.slice(RECORDS_OFFSET..),
        codec => decompress(codec, &batch[RECORDS_OFFSET..], DECOMPRESSED_BYTES_MAX)?.into(),
    };
    Ok((header, payload))
}

fn marker_of(header: &BatchHeader, record: &RecordView<'_>) -> Option<&'static str> {
    match ControlRecordType::parse_key(record.key.filter(|_| header.is_control())?).ok()? {
        ControlRecordType::Abort => Some("abort"),
        ControlRecordType::Commit => Some("commit"),
        _ => None,
    }
}
