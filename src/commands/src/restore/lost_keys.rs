//! Names the keys of a compacted topic whose value at `--until` may be lost.
//!
//! Compaction removes a key's older records once it has a newer one, and leaves only a gap in the offsets. So a key that
//! has only later records, in a partition with an earlier gap, was either new or has lost its value. Nothing tells which.

use super::backup::{Record, Topic};
use super::error::Result;
use super::scan::Summary;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::json;
use std::collections::HashSet;
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// The hashes of this many keys take 36 MiB. For more, the files are read again.
const KEYS_PER_ROUND: usize = 3_000_000;

pub(super) struct Search {
    until_ms: i64,
    /// Which partitions are searched.
    has_early_gap: Vec<bool>,
    /// Each round covers the keys whose hash has one remainder.
    pub rounds: u64,
}

impl Search {
    pub(super) fn of(summary: &Summary, until_ms: i64) -> Search {
        let has_early_gap = Vec::from_iter(summary.partitions.iter().map(|it| it.has_early_gap));
        let candidates = if has_early_gap.contains(&true) { summary.later_records } else { 0 };
        Search { until_ms, has_early_gap, rounds: candidates.div_ceil(KEYS_PER_ROUND) as u64 }
    }

    /// Reports each key once, as a line of JSON, and returns their number. Blocks on the disk.
    pub(super) fn run(&self, topic: &Topic, mut report: impl FnMut(String)) -> Result<usize> {
        let mut count = 0;
        for round in 0..self.rounds {
            let mut hashes = HashSet::new();
            self.each_key(topic, round, |hash, record| {
                if record.timestamp >= self.until_ms {
                    hashes.insert(hash);
                }
            })?;
            self.each_key(topic, round, |hash, record| {
                if record.timestamp < self.until_ms {
                    hashes.remove(&hash);
                }
            })?;
            count += hashes.len();
            self.each_key(topic, round, |hash, record| {
                if hashes.remove(&hash) {
                    report(line(&topic.name, record));
                }
            })?;
        }
        Ok(count)
    }

    fn each_key(&self, topic: &Topic, round: u64, mut visit: impl FnMut(u64, &Record<'_>)) -> Result<()> {
        topic.read(topic.all_files(), |record| {
            let key = record.payloads()[0].filter(|_| self.has_early_gap[record.partition]);
            let hash = key.map(|key| xxh3_64_with_seed(key, record.partition as u64));
            if let Some(hash) = hash.filter(|hash| hash % self.rounds == round) {
                visit(hash, &record);
            }
            Ok(())
        })
    }
}

fn line(topic: &str, record: &Record<'_>) -> String {
    let key = record.payloads()[0].unwrap_or_default();
    let (field, text) = match str::from_utf8(key) {
        Ok(text) if !text.contains(char::is_control) => ("key", text.to_owned()),
        _ => ("key_base64", STANDARD.encode(key)),
    };
    json!({ "topic": topic, "partition": record.partition, field: text }).to_string()
}
