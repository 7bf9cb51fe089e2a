//! Formats the records of one topic as lines, and passes them to its `files`.
//!
//! Topics and partitions may be interleaved in any way, but each partition must arrive in offset order.
//!
//! Invariant: a record is masked before any of it is written, also to a temporary file.

use super::directory::Directory;
use super::error::{CopyError, Result};
use super::files::Files;
use super::groups::Groups;
use super::limits::{FILE_BYTES_MAX, SEED_BYTES_MAX};
use super::line::{self, Line, POSITION_BYTES_MAX};
use super::mask::{may_be_long, partition_keys};
use super::omission::UNKNOWN_IDS_MAX;
use super::options::Repartition;
use super::placement::Placement;
use super::plan::Topic;
use super::progress::note;
use super::record::{MaskedRecord, Record};
use super::repartition::Sources;
use super::schemas::is_plausible;
use super::spool::Spool;
use crate::words::counted;
use ottla_client::Error;
use ottla_record::schema_id::{SchemaId, Side};
use std::collections::BTreeSet;

/// The state that all topics share.
pub(super) struct Output {
    pub dir: Directory,
    pub records: usize,
    /// The size of all records, as the loader counts it.
    pub seed_bytes: u64,
    repartition: Repartition,
    spool: Spool,
    line: Vec<u8>,
}

impl Output {
    pub(super) fn new(dir: Directory, repartition: Repartition) -> Output {
        Output { dir, records: 0, seed_bytes: 0, repartition, spool: Spool::default(), line: Vec::new() }
    }
}

pub(super) struct TopicWriter {
    files: Files,
    pub placement: Placement,
    sources: Sources,
    pub written: Written,
}

#[derive(Default)]
pub(super) struct Written {
    pub files: Vec<String>,
    pub records: usize,
    pub record_bytes_max: usize,
    /// The number of records that seem to have a schema which is not in the copy.
    pub without_schema: usize,
    /// Their ids, up to one more than [`UNKNOWN_IDS_MAX`].
    pub unknown_ids: BTreeSet<SchemaId>,
    /// Whether an unmasked key, and whether a value, seems so but may be from `LongSerializer`.
    pub has_longs: [bool; 2],
    /// The number of further records whose value seems so but has 8 bytes, and their ids.
    long_values: (usize, BTreeSet<SchemaId>),
    /// Whether a value has another size, so that the topic is not one of numbers.
    has_other_values: bool,
    /// The number of records with a header name that is not UTF-8.
    altered: usize,
}

impl TopicWriter {
    pub(super) fn new(output: &mut Output, topic: &Topic) -> TopicWriter {
        TopicWriter {
            files: Files::new(&mut output.dir, &topic.name),
            placement: Placement::new(topic.partitions.len()),
            sources: Sources::default(),
            written: Written::default(),
        }
    }

    /// `masked` replaces the record's contents. It must be given in every topic that has a mask.
    pub(super) fn write(
        &mut self,
        output: &mut Output,
        record: &Record<'_>,
        masked: Option<&MaskedRecord<'_>>,
    ) -> Result<()> {
        let mut is_schema_missing = false;
        for (side, payload) in Side::BOTH.into_iter().zip(record.payloads) {
            let Some((framing, bytes)) = record.unknown_schema(side).filter(is_plausible).zip(payload) else {
                continue;
            };
            if may_be_long(bytes, framing.prefix_bytes) {
                self.written.has_longs[side as usize] |= masked.is_none();
                if side == Side::Value {
                    self.written.long_values.0 += usize::from(!is_schema_missing);
                    add_id(&mut self.written.long_values.1, framing.id);
                }
            } else {
                is_schema_missing = true;
                add_id(&mut self.written.unknown_ids, framing.id);
            }
        }
        self.written.has_other_values |= record.payloads[1].is_some_and(|it| it.len() != size_of::<i64>());
        let Record { payloads, headers, .. } = *masked.map_or(record, |it| &it.record);
        self.written.without_schema += usize::from(is_schema_missing);
        self.written.altered += usize::from(headers.iter().any(|(key, _)| str::from_utf8(key).is_err()));
        let line = Line { timestamp: record.timestamp, timestamp_type: record.timestamp_type, payloads, headers };
        let bytes = line.seed_bytes();
        self.written.record_bytes_max = self.written.record_bytes_max.max(bytes);
        self.written.records += 1;
        output.records += 1;
        output.seed_bytes += bytes as u64;
        if output.seed_bytes > SEED_BYTES_MAX {
            return Err(CopyError::SeedFull { topic: record.partition.topic.clone() });
        }
        let Output { spool, dir, repartition, line: text, .. } = output;
        let partition = record.partition.partition;
        text.clear();
        line::write_position(partition, record.offset, text);
        let position_bytes = text.len();
        line.write(text).map_err(Error::from)?;
        if POSITION_BYTES_MAX + text.len() - position_bytes > FILE_BYTES_MAX {
            return Err(CopyError::RecordTooLarge { partition: record.partition.clone(), offset: record.offset });
        }
        if let Some(masked) = masked.filter(|_| *repartition != Repartition::Never) {
            let [original, new] = partition_keys([record.payloads[0], payloads[0]], masked.window_bytes);
            let targets = self.placement.add(partition, original, new);
            self.sources.append(spool, dir, partition, record.timestamp, record.offset, targets)?;
        }
        self.files.append(spool, dir, partition, text)
    }

    /// Completes the files. If records move, this replaces the topic's slices and its groups' offsets.
    pub(super) async fn finish(
        mut self,
        output: &mut Output,
        topic: &mut Topic,
        groups: &mut Groups,
    ) -> Result<Written> {
        let Output { spool, dir, repartition, .. } = output;
        let (partitioner, report) = self.placement.decide(&topic.name, *repartition);
        if let Some(report) = report {
            note(&report);
        }
        self.sources.finish(spool, dir, &mut self.files, partitioner, topic, groups).await?;
        self.written.files = self.files.finish(spool, dir).await?;
        if self.written.has_other_values {
            let (records, ids) = std::mem::take(&mut self.written.long_values);
            self.written.without_schema += records;
            ids.into_iter().for_each(|id| add_id(&mut self.written.unknown_ids, id));
            self.written.has_longs[Side::Value as usize] = false;
        }
        if self.written.altered > 0 {
            note(&format!(
                "Topic {} has {} with a header name that is not UTF-8. The invalid bytes were replaced.",
                topic.name,
                counted(self.written.altered, "record")
            ));
        }
        Ok(self.written)
    }
}

fn add_id(ids: &mut BTreeSet<SchemaId>, id: SchemaId) {
    if ids.len() <= UNKNOWN_IDS_MAX {
        ids.insert(id);
    }
}
