//! Turns `--since`, `--until` and `--last` into offsets, and says what they select.

use super::error::{CopyError, Result};
use super::omission::{Missing, Omission};
use super::options::{Grace, Since, Slice};
use super::plan::Topic;
use super::progress::note;
use super::reader::Source;
use super::times;
use crate::words::some_of;
use chrono::DateTime;
use ottla_client::{Backoff, Client, Error, Isolation, TopicPartition};
use std::collections::BTreeMap;

/// The special timestamps of ListOffsets.
pub(super) const EARLIEST: i64 = -2;
const LATEST: i64 = -1;

type ByPartition = BTreeMap<TopicPartition, i64>;

/// Ends each slice at `until` or the last stable offset. For `--last`, the start assumes a record at every offset.
pub(crate) async fn fix(
    source: Source<'_>,
    topics: &mut [Topic],
    slice: Slice,
    until: Option<Since>,
    grace: Option<Grace>,
) -> Result<()> {
    let is_sliced = slice != Slice::All || until.is_some();
    let at = async |time: i64| {
        let selected = topics.iter().flat_map(|topic| &topic.partitions).filter(|it| it.is_selected);
        list(source.client, selected.map(|it| (it.name.clone(), time)).collect(), Isolation::ReadUncommitted).await
    };
    let high_watermarks = at(LATEST).await?;
    let stable_offsets = await_transactions(source, &high_watermarks).await?;
    let log_starts = at(EARLIEST).await?;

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
            partition.has_open_transaction = stable < high_watermark;
            sliced.extend((!is_complete).then_some(partition));
        }
    }
    if let Some(Since(time)) = until {
        let ends = times::ends_before(source, &mut sliced, time, grace).await?;
        for (end, partition) in ends.into_iter().zip(&mut sliced) {
            let Some(end) = end else { continue };
            (partition.slice.end, partition.log.start) = (end, partition.log.start.min(end));
            partition.until = Some(time);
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
    Ok(())
}

/// Returns the last stable offsets, once they have reached `high_watermarks`.
async fn await_transactions(source: Source<'_>, high_watermarks: &ByPartition) -> Result<ByPartition> {
    let Source { client, allowed, .. } = source;
    let (mut backoff, mut deadline) = (Backoff::new(client.config()), None);
    let (mut stable, mut open) = (ByPartition::new(), Vec::from_iter(high_watermarks));
    loop {
        let times = open.iter().map(|&(name, _)| (name.clone(), LATEST));
        stable.extend(list(client, times.collect(), Isolation::ReadCommitted).await?);
        open.retain(|&(name, end)| stable.get(name).is_some_and(|it| it < end));
        if open.is_empty() {
            return Ok(stable);
        }
        let places =
            Vec::from_iter(open.iter().map(|&(name, end)| format!("{name} (at offset {} of {end})", stable[name])));
        let announce = || {
            note(&format!(
                "Waiting up to {} s for an open transaction in {}. To copy only what precedes it, add --allow-missing {}.",
                client.config().api_timeout.as_secs(),
                some_of(&places),
                Missing::OpenTransactions
            ));
            client.deadline()
        };
        if allowed.contains(&Missing::OpenTransactions) || !backoff.wait(*deadline.get_or_insert_with(announce)).await {
            return allowed.accept(&[Omission::OpenTransaction { places }]).map(|()| stable);
        }
    }
}

fn explain(topics: &[Topic], slice: Slice, until: Option<Since>) {
    if let Some(time) = until.and_then(|it| DateTime::from_timestamp_millis(it.0)) {
        let last = if matches!(slice, Slice::Last(_)) { " --last counts back from there." } else { "" };
        note(&format!("The records before {time} are copied.{last}"));
    }
    let later = if until.is_some() { ", including the records after --until" } else { "" };
    for topic in topics.iter().filter(|it| it.settings.is_compacted()) {
        note(&format!("Topic {} is compacted, so it is copied completely{later}.", topic.name));
    }
    let empty = topics.iter().filter(|topic| topic.partitions.iter().all(|it| it.slice.is_empty()));
    let empty = Vec::from_iter(empty.map(|it| &it.name));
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
