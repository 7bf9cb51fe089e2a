//! Turns `--since`, `--until` and `--last` into offsets, and says what they select.

use super::error::{CopyError, Result};
use super::options::{Since, Slice};
use super::plan::Topic;
use super::progress::note;
use super::reader::Source;
use super::times;
use crate::words::some_of;
use chrono::DateTime;
use ottla_client::{Client, Error, Isolation, TopicPartition};
use std::collections::BTreeMap;

/// The special timestamps of ListOffsets.
pub(super) const EARLIEST: i64 = -2;
const LATEST: i64 = -1;

type ByPartition = BTreeMap<TopicPartition, i64>;

/// Ends each slice at `until` or the last stable offset. For `--last`, the start assumes a record at every offset.
pub(crate) async fn fix(source: Source<'_>, topics: &mut [Topic], slice: Slice, until: Option<Since>) -> Result<()> {
    let at = async |time: i64, isolation| {
        let selected = topics.iter().flat_map(|topic| &topic.partitions).filter(|it| it.is_selected);
        list(source.client, selected.map(|it| (it.name.clone(), time)).collect(), isolation).await
    };
    let log_starts = at(EARLIEST, Isolation::ReadUncommitted).await?;
    // In this order, a last stable offset below the high watermark proves that a transaction is open.
    let high_watermarks = at(LATEST, Isolation::ReadUncommitted).await?;
    let stable_offsets = at(LATEST, Isolation::ReadCommitted).await?;

    let is_sliced = slice != Slice::All || until.is_some();
    let mut sliced = Vec::new();
    for topic in &mut *topics {
        let is_complete = topic.settings.is_compacted() || !is_sliced;
        for partition in topic.partitions.iter_mut().filter(|it| it.is_selected) {
            let name = &partition.name;
            let missing = || Error::kafka(format!("The leader of {name} returned no offset"));
            let of = |offsets: &ByPartition| offsets.get(name).copied().ok_or_else(missing);
            let (stable, high_watermark) = (of(&stable_offsets)?, of(&high_watermarks)?);
            let log_start = of(&log_starts)?.min(stable);
            partition.needs_every_key = is_complete && (topic.settings.is_compacted() || topic.settings.is_assumed);
            partition.log = log_start..high_watermark.max(stable);
            partition.slice = log_start..stable;
            sliced.extend((!is_complete).then_some(partition));
        }
    }
    if let Some(Since(time)) = until {
        for (end, partition) in times::first_at(source, &mut sliced, time).await?.into_iter().zip(&mut sliced) {
            (partition.slice.end, partition.log.start) = (end, partition.log.start.min(end));
        }
    }
    let starts = match slice {
        Slice::Since(Since(time)) => times::first_at(source, &mut sliced, time).await?,
        Slice::Last(count) => sliced.iter().map(|it| it.slice.end.saturating_sub(count).max(it.log.start)).collect(),
        Slice::All => Vec::new(),
    };
    for (start, partition) in starts.into_iter().zip(sliced) {
        partition.slice.start = start;
    }
    if is_sliced {
        explain(topics, slice, until);
    }
    let held_back = topics
        .iter()
        .flat_map(|topic| &topic.partitions)
        .filter(|it| it.slice.end < it.log.end && stable_offsets.get(&it.name) == Some(&it.slice.end));
    let held_back =
        Vec::from_iter(held_back.map(|it| format!("{} (at offset {} of {})", it.name, it.slice.end, it.log.end)));
    if !held_back.is_empty() {
        note(&format!(
            "An open transaction ends the copy early in {}. Later records can be copied once it has ended.",
            some_of(&held_back)
        ));
    }
    Ok(())
}

fn explain(topics: &[Topic], slice: Slice, until: Option<Since>) {
    if let Some(time) = until.and_then(|it| DateTime::from_timestamp_millis(it.0)) {
        let last = if matches!(slice, Slice::Last(_)) { " --last counts back from there." } else { "" };
        note(&format!(
            "Each partition ends before its first record of {time} or later, even if older ones follow.{last}"
        ));
    }
    let later = if until.is_some() { ", including the records after --until" } else { "" };
    for topic in topics.iter().filter(|it| it.settings.is_compacted()) {
        note(&format!("Topic {} is compacted, so it is copied completely{later}.", topic.name));
    }
    let names = |test: fn(&&Topic) -> bool| Vec::from_iter(topics.iter().filter(test).map(|it| &it.name));
    let unknown = names(|it| it.settings.is_assumed);
    if !unknown.is_empty() {
        note(&format!(
            "If topic {} is compacted, the copy misses the keys outside the slice. To get every key, omit --last, \
             --since and --until.",
            some_of(&unknown)
        ));
    }
    let empty = names(|topic| topic.partitions.iter().all(|it| it.slice.is_empty()));
    if !empty.is_empty() && slice != Slice::Last(0) {
        note(&format!("The selection has no records of topic {}.", some_of(&empty)));
    }
}

/// Looks up each partition's offset for a timestamp. Partitions that have no such offset are omitted.
pub(super) async fn list(client: &Client, times: ByPartition, isolation: Isolation) -> Result<ByPartition> {
    let mut offsets = BTreeMap::new();
    for (name, listed) in client.list_offsets(&times, isolation).await {
        let listed = listed.map_err(|cause| CopyError::of_request(cause, "DESCRIBE", format!("partition {name}")))?;
        offsets.extend((listed.offset >= 0).then_some((name, listed.offset)));
    }
    Ok(offsets)
}
