//! Reads all records of a topic before anything is written, and keeps what the checks and the writing need of them.

use super::backup::{Group, Record, Schema, Topic};
use super::error::Result;
use crate::copy::is_plausible;
use ottla_client::Committed;
use ottla_kafka_tools::console::schemas::registry::in_context_of;
use ottla_record::schema_id::{SchemaId, Side};
use ottla_seed_files::error::{LoadError, TopicError};
use ottla_seed_files::records::bytes_at_most;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// The usual size of a record's length, attributes, deltas and field lengths in a batch.
const FRAMING_BYTES: usize = 10;
const RECORDS_PER_REPORT: usize = 1024;

/// The ids of the copy's schemas, and whether each is in the topic's subject for keys, and in that for values.
type KnownIds = BTreeMap<SchemaId, [bool; 2]>;

/// Unless a field says otherwise, it covers only the records before `--until`.
#[derive(Default)]
pub(super) struct Summary {
    pub partitions: Vec<Partition>,
    /// The number of records that `--until` leaves out.
    pub later_records: usize,
    pub oldest_timestamp: Option<i64>,
    pub has_keyless: bool,
    /// An upper bound for a batch with one record.
    pub record_bytes_max: usize,
    /// The runs of files that share no partition with each other.
    pub runs: Vec<Range<usize>>,
    /// The offsets in the restored topic, by group and partition.
    pub groups: BTreeMap<Group, BTreeMap<usize, Committed>>,
    /// The ids of the copy's schemas that occur.
    pub schema_ids: BTreeSet<(Side, SchemaId)>,
    /// The number of records that seem to have the id of another schema.
    pub without_schema: usize,
}

#[derive(Clone, Default)]
pub(super) struct Partition {
    pub records: i64,
    pub bytes: u64,
    pub hash: u64,
    /// Whether the source was missing an offset whose record may have been from before `--until`.
    pub has_early_gap: bool,
    has_gap: bool,
    has_later_records: bool,
    next_offset: i64,
}

impl Summary {
    pub(super) fn records(&self) -> i64 {
        self.partitions.iter().map(|it| it.records).sum()
    }

    pub(super) fn fingerprint(&self) -> u64 {
        self.partitions.iter().fold(0, |earlier, it| xxh3_64_with_seed(&it.hash.to_be_bytes(), earlier))
    }

    fn add(&mut self, record: &Record<'_>, known_ids: &KnownIds, buffer: &mut Vec<u8>) {
        let headers = || record.entry.headers.iter().map(|(name, value)| (name.as_bytes(), value.as_deref()));
        let payload_bytes: usize = record.payloads().iter().flatten().map(|it| it.len()).sum();
        let header_bytes: usize = headers().map(|(name, value)| 2 + name.len() + value.map_or(0, <[u8]>::len)).sum();
        let partition = &mut self.partitions[record.partition];
        partition.records += 1;
        partition.hash = record.hash(partition.hash, buffer);
        partition.bytes += (FRAMING_BYTES + payload_bytes + header_bytes) as u64;
        self.has_keyless |= record.entry.key.is_none();
        self.record_bytes_max = self.record_bytes_max.max(bytes_at_most(record.entry));
        if record.timestamp >= 0 && self.oldest_timestamp.is_none_or(|oldest| record.timestamp < oldest) {
            self.oldest_timestamp = Some(record.timestamp);
        }

        let mut is_schema_missing = false;
        for (side, payload) in Side::BOTH.into_iter().zip(record.payloads()) {
            let Some(framing) = payload.and_then(|bytes| side.framing_in(bytes, headers())) else { continue };
            // A large number of `LongSerializer` begins like a schema id.
            let may_be_long = framing.prefix_bytes > 0 && payload.is_some_and(|it| it.len() == 8);
            match known_ids.get(&framing.id) {
                Some(is_own) if is_own[side as usize] || !may_be_long => self.schema_ids.extend([(side, framing.id)]),
                _ => is_schema_missing |= is_plausible(&framing) && !may_be_long,
            }
        }
        self.without_schema += usize::from(is_schema_missing);
    }
}

/// Blocks on the disk, and adds to `scanned` as it proceeds.
pub(super) fn scan(topic: &Topic, schemas: &[Schema], until_ms: Option<i64>, scanned: &AtomicU64) -> Result<Summary> {
    let known_ids = known_ids(&topic.name, schemas);
    let partitions = vec![Partition::default(); topic.partitions];
    let (mut summary, mut groups) = (Summary { partitions, ..Summary::default() }, topic.groups.clone());
    // The groups' offsets that no record has reached yet, with the lowest at the end.
    let mut unreached = Vec::from_iter((0..topic.partitions).map(|_| Vec::new()));
    for (partition, committed) in groups.values_mut().flatten() {
        unreached[*partition].push(&mut committed.offset);
    }
    unreached.iter_mut().for_each(|offsets| offsets.sort_unstable_by(|a, b| b.cmp(a)));
    let (mut files_of, mut found, mut buffer) = (vec![None::<Range<usize>>; topic.partitions], 0, Vec::new());
    topic.read(topic.all_files(), |record| {
        found += 1;
        if found % RECORDS_PER_REPORT == 0 {
            scanned.fetch_add(RECORDS_PER_REPORT as u64, Ordering::Relaxed);
        }
        files_of[record.partition].get_or_insert(record.file..0).end = record.file + 1;
        let (partition, is_restored) = (&mut summary.partitions[record.partition], record.is_before(until_ms));
        partition.has_gap |= record.offset != partition.next_offset;
        partition.has_early_gap |= partition.has_gap && (is_restored || !partition.has_later_records);
        partition.has_later_records |= !is_restored;
        partition.next_offset = record.offset + 1;
        while let Some(offset) = unreached[record.partition].pop_if(|offset| **offset <= record.offset) {
            *offset = partition.records;
        }
        if is_restored {
            summary.add(&record, &known_ids, &mut buffer);
        } else {
            summary.later_records += 1;
        }
        Ok(())
    })?;
    if let Some(declared) = topic.record_count.filter(|declared| *declared != found) {
        let cause = TopicError::RecordCount { name: topic.name.clone(), declared, found };
        return Err(LoadError::at(&topic.place, cause).into());
    }
    for (offsets, partition) in unreached.into_iter().zip(&summary.partitions) {
        offsets.into_iter().for_each(|offset| *offset = partition.records);
    }
    Ok(Summary { groups, runs: merged(files_of.into_iter().flatten().collect()), ..summary })
}

fn known_ids(topic: &str, schemas: &[Schema]) -> KnownIds {
    let mut known = KnownIds::new();
    for Schema { subject, id, guid, .. } in schemas {
        for id in guid.map(SchemaId::Guid).into_iter().chain([SchemaId::Number(*id)]) {
            for side in Side::BOTH {
                known.entry(id).or_default()[side as usize] |= *subject == in_context_of(subject, &side.subject(topic));
            }
        }
    }
    known
}

/// Joins the ranges that overlap.
fn merged(mut ranges: Vec<Range<usize>>) -> Vec<Range<usize>> {
    ranges.sort_unstable_by_key(|it| it.start);
    let mut runs: Vec<Range<usize>> = Vec::new();
    for range in ranges {
        match runs.last_mut() {
            Some(last) if range.start < last.end => last.end = last.end.max(range.end),
            _ => runs.push(range),
        }
    }
    runs
}
