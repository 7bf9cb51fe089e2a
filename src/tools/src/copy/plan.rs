//! Selects the topics and fixes their offsets, before any record is read.

use super::error::{CopyError, Result};
use super::limits::PARTITIONS_MAX;
use super::options::{Since, Slice, TopicPattern};
use super::progress::note;
use super::settings::SourceSettings;
use crate::words::some_of;
use ottla_base::ids::{CLUSTER_METADATA_TOPIC, REMOTE_LOG_METADATA_TOPIC, Uuid, is_internal_topic};
use ottla_client::admin::configs::{Kind, Resource};
use ottla_client::admin::topics::TopicListing;
use ottla_client::messages::MetadataRequest;
use ottla_client::{Client, Error, Isolation, Request, To, TopicPartition, codes};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

/// The special timestamps of ListOffsets.
pub const EARLIEST: i64 = -2;
const LATEST: i64 = -1;

pub struct Topic {
    pub name: String,
    pub id: Uuid,
    pub settings: SourceSettings,
    pub partitions: Vec<Partition>,
}

pub struct Partition {
    pub name: TopicPartition,
    pub leader: Option<i32>,
    pub is_compacted: bool,
    /// From the log start offset to the high watermark.
    pub log: Range<i64>,
    /// The offsets to copy.
    pub slice: Range<i64>,
}

/// Returns the matching topics, sorted by name. [`fix_offsets`] fills in their offsets.
pub async fn topics(client: &Client, patterns: &[TopicPattern]) -> Result<Vec<Topic>> {
    // Before version 4, a Metadata request may create the topics that it names.
    let supported = client.call("listTopics", To::Any).versions(4..=i16::MAX).version_of(MetadataRequest::KEY).await;
    supported.map_err(|cause| Error::kafka("Cannot connect to the cluster").caused_by(cause))?;
    let names = select(&client.list_topics().await?, patterns)?;
    let resources = Vec::from_iter(names.iter().map(|name| Resource { kind: Kind::Topic, name: name.clone() }));
    let mut descriptions = client.describe_topics(&names).await?;
    let (mut topics, mut denied) = (Vec::new(), Vec::new());
    for (resource, entries) in resources.iter().zip(client.describe_configs(&resources).await) {
        let name = resource.name.clone();
        let described = descriptions.remove(&name).ok_or_else(|| CopyError::TopicGone { topic: name.clone() })?;
        let described = described.map_err(|cause| CopyError::of_request(cause, "DESCRIBE", format!("topic {name}")))?;
        if described.partitions.len() > PARTITIONS_MAX {
            return Err(CopyError::TooManyPartitions { topic: name, count: described.partitions.len() });
        }
        let partitions = Vec::from_iter(described.partitions.iter().map(|it| Partition {
            name: TopicPartition::new(&name, it.partition),
            leader: it.leader,
            is_compacted: false,
            log: 0..0,
            slice: 0..0,
        }));
        match entries {
            Ok(entries) => topics.push(Topic {
                name,
                id: described.id,
                settings: SourceSettings::of(resource, entries),
                partitions,
            }),
            Err(cause) if cause.code == codes::TOPIC_AUTHORIZATION_FAILED => denied.push(name),
            Err(cause) => {
                return Err(Error::kafka(format!("Cannot read the settings of topic {name}")).caused_by(cause).into());
            }
        }
    }
    if !denied.is_empty() {
        return Err(CopyError::Denied {
            operation: "DESCRIBE_CONFIGS",
            resource: format!("topic {}", some_of(&denied)),
        });
    }
    Ok(topics)
}

fn select(all: &[TopicListing], patterns: &[TopicPattern]) -> Result<Vec<String>> {
    let (mut selected, mut skipped) = (BTreeSet::new(), BTreeSet::new());
    for TopicPattern { text, pattern } in patterns {
        let mut outcome = Err(CopyError::NoMatch { pattern: text.clone() });
        for topic in all {
            if !pattern.matches(&topic.name).map_err(|why| Error::kafka(why.to_string()))? {
                continue;
            }
            // Vendors do not flag their internal topics, but a user's topic may have such a name too.
            let looks_internal = ["__", "_confluent"].iter().any(|prefix| topic.name.starts_with(prefix));
            if is_internal(topic) || (looks_internal && topic.name != *text) {
                skipped.insert(&topic.name);
                outcome = outcome.map_err(|_| CopyError::OnlyInternal { pattern: text.clone() });
            } else {
                selected.insert(&topic.name);
                outcome = Ok(());
            }
        }
        outcome?;
    }
    let skipped = Vec::from_iter(skipped.difference(&selected));
    if !skipped.is_empty() {
        note(&format!("Internal topics are not copied: {}.", some_of(&skipped)));
    }
    Ok(selected.into_iter().cloned().collect())
}

fn is_internal(TopicListing { name, internal, .. }: &TopicListing) -> bool {
    *internal
        || is_internal_topic(name)
        || [CLUSTER_METADATA_TOPIC, REMOTE_LOG_METADATA_TOPIC, "_schemas"].contains(&name.as_str())
}

/// Ends each slice at the last stable offset. For `--last`, the start assumes that every offset has a record.
pub async fn fix_offsets(client: &Client, topics: &mut [Topic], slice: Slice) -> Result<()> {
    let names = Vec::from_iter(topics.iter().flat_map(|topic| &topic.partitions).map(|it| it.name.clone()));
    // In this order, a last stable offset below the high watermark proves that a transaction is open.
    let high_watermarks = offsets(client, &names, LATEST, Isolation::ReadUncommitted).await?;
    let ends = offsets(client, &names, LATEST, Isolation::ReadCommitted).await?;
    let log_starts = offsets(client, &names, EARLIEST, Isolation::ReadUncommitted).await?;
    let by_time = match slice {
        Slice::Since(Since(ms)) => offsets(client, &names, ms, Isolation::ReadCommitted).await?,
        Slice::All | Slice::Last(_) => BTreeMap::new(),
    };
    let mut held_back = Vec::new();
    for topic in topics {
        let is_compacted = topic.settings.is_compacted();
        if is_compacted && slice != Slice::All {
            note(&format!("Topic {} is compacted, so it is copied completely.", topic.name));
        }
        for partition in &mut topic.partitions {
            let name = &partition.name;
            let of = |offsets: &BTreeMap<TopicPartition, i64>| {
                offsets
                    .get(name)
                    .copied()
                    .ok_or_else(|| Error::kafka(format!("The leader of {name} returned no offset")))
            };
            let (end, high_watermark) = (of(&ends)?, of(&high_watermarks)?);
            let log_start = of(&log_starts)?.min(end);
            let start = match slice {
                Slice::Last(count) if !is_compacted => end.saturating_sub(count),
                Slice::Since(_) if !is_compacted => of(&by_time).unwrap_or(end),
                _ => log_start,
            };
            if end < high_watermark {
                held_back.push(format!("{name} (at offset {end} of {high_watermark})"));
            }
            partition.is_compacted = is_compacted;
            partition.log = log_start..high_watermark.max(end);
            partition.slice = start.clamp(log_start, end)..end;
        }
    }
    if !held_back.is_empty() {
        note(&format!(
            "An open transaction ends the copy early in {}. Later records can be copied once it has ended.",
            some_of(&held_back)
        ));
    }
    Ok(())
}

/// Looks up the offsets for a timestamp. Partitions that have no such offset are omitted.
pub async fn offsets(
    client: &Client,
    partitions: &[TopicPartition],
    time: i64,
    isolation: Isolation,
) -> Result<BTreeMap<TopicPartition, i64>> {
    let times = partitions.iter().map(|it| (it.clone(), time)).collect();
    let mut offsets = BTreeMap::new();
    for (name, listed) in client.list_offsets(&times, isolation).await {
        let listed = listed.map_err(|cause| CopyError::of_request(cause, "DESCRIBE", format!("partition {name}")))?;
        offsets.extend((listed.offset >= 0).then_some((name, listed.offset)));
    }
    Ok(offsets)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn selected(patterns: &[&str]) -> Result<Vec<String>> {
        let all = ["orders", "orders-dlq", "__consumer_offsets", "_schemas", "__mine"];
        let all = all.map(|name| TopicListing { name: name.to_owned(), id: Uuid::default(), internal: false });
        select(&all, &Vec::from_iter(patterns.iter().map(|it| it.parse().unwrap())))
    }

    #[test]
    fn patterns_match_entire_names_and_skip_internal_topics() {
        assert_eq!(selected(&[".*", "orders"]).unwrap(), ["orders", "orders-dlq"]);
        assert_eq!(selected(&["orders", "__mine"]).unwrap(), ["__mine", "orders"]);
        assert!(matches!(selected(&["orders", "order"]), Err(CopyError::NoMatch { .. })));
        assert!(matches!(selected(&["__consumer_offsets"]), Err(CopyError::OnlyInternal { .. })));
    }
}
