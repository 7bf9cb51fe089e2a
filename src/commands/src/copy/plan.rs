//! Selects the topics and partitions, and finds their settings and leaders.

use super::cursor::Observed;
use super::error::{CopyError, Result};
use super::limits::PARTITIONS_MAX;
use super::omission::Omission;
use super::options::{Options, Slice, TopicPattern};
use super::progress::note;
use super::settings::SourceSettings;
use crate::words::some_of;
use ottla_base::errors::codes;
use ottla_base::ids::{CLUSTER_METADATA_TOPIC, REMOTE_LOG_METADATA_TOPIC, Uuid, is_internal_topic};
use ottla_client::admin::configs::{Kind, Resource};
use ottla_client::admin::topics::TopicListing;
use ottla_client::{Backoff, Client, Error, Request, To, TopicPartition};
use ottla_net::time::Instant;
use ottla_protocol::messages::MetadataRequest;
use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

/// How long a topic must be missing to count as deleted. A broker that has just started may not know it yet.
const MISSING_MIN: Duration = Duration::from_secs(3);

/// A registry stores its schemas there. They are copied through its API, because Ottla's brokers own this topic.
pub(super) const REGISTRY_TOPIC: &str = "_schemas";
/// The prefixes of topics that the brokers of other vendors own, but do not flag as internal.
const OF_VENDORS: [&str; 9] = [
    "__amazon_msk_canary",
    "__redpanda.",
    "_confluent-link-metadata",
    "_confluent-metadata-auth",
    "_confluent-metrics",
    "_confluent-telemetry-metrics",
    "_confluent-tier-state",
    "_confluent_balancer_",
    "_redpanda.",
];

pub(super) struct Topic {
    pub name: String,
    pub settings: SourceSettings,
    pub replicas: usize,
    pub partitions: Vec<Partition>,
}

pub(super) struct Partition {
    pub name: TopicPartition,
    pub leader: Option<i32>,
    topic_id: Uuid,
    /// Whether `--partition` includes it. Otherwise its log and slice are `0..0`.
    pub is_selected: bool,
    /// Whether the slice grows if compaction removes some of its records.
    pub needs_every_key: bool,
    /// Whether an open transaction has ended the slice before the high watermark.
    pub has_open_transaction: bool,
    pub observed: Observed,
    /// From the log start offset to the high watermark.
    pub log: Range<i64>,
    /// The offsets to copy.
    pub slice: Range<i64>,
    /// Records with this timestamp or a later one are left out of the slice.
    pub until: Option<i64>,
}

impl Partition {
    pub(super) fn new(name: TopicPartition, topic_id: Uuid, leader: Option<i32>) -> Partition {
        Partition {
            name,
            leader,
            topic_id,
            is_selected: true,
            needs_every_key: false,
            has_open_transaction: false,
            observed: Observed::default(),
            log: 0..0,
            slice: 0..0,
            until: None,
        }
    }
}

/// Returns the matching topics, sorted by name, without their offsets.
pub(super) async fn topics(client: &Client, options: &Options, omissions: &mut Vec<Omission>) -> Result<Vec<Topic>> {
    // Before version 4, a Metadata request may create the topics that it names.
    let supported = client.call("listTopics", To::Any).versions(4..=i16::MAX).version_of(MetadataRequest::KEY).await;
    supported.map_err(|cause| Error::kafka("Cannot connect to the cluster").caused_by(cause))?;
    let all = client.list_topics().await?;
    let names = select(&all, &options.topics, omissions)?;
    let has_registry = all.iter().any(|it| it.name == REGISTRY_TOPIC);
    if has_registry && options.schema_registry.is_none() && options.selects_registry()? {
        omissions.push(Omission::SkippedRegistry { topic: REGISTRY_TOPIC.to_owned() });
    }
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
        let partitions = described.partitions.iter();
        let partitions = partitions
            .map(|it| Partition::new(TopicPartition::new(&name, it.partition), described.id, it.leader))
            .collect();
        let settings = match entries {
            Ok(entries) => SourceSettings::of(resource, entries),
            Err(cause) if cause.code == codes::TOPIC_AUTHORIZATION_FAILED => {
                denied.push(name.clone());
                SourceSettings::assumed()
            }
            Err(cause) => {
                return Err(Error::kafka(format!("Cannot read the settings of topic {name}")).caused_by(cause).into());
            }
        };
        let names = settings.original.omitted.clone();
        omissions.extend((!names.is_empty()).then(|| Omission::UnknownSettings { topic: name.clone(), names }));
        // A partition has more replicas while it is moved.
        let replicas = described.partitions.iter().map(|it| it.replicas.len()).min().unwrap_or(1);
        topics.push(Topic { name, settings, replicas, partitions });
    }
    if !denied.is_empty() {
        omissions.push(Omission::DeniedSettings { topics: denied.clone() });
        if options.slice != Slice::All || options.until.is_some() {
            omissions.push(Omission::UnknownPolicy { topics: denied });
        }
    }
    Ok(topics)
}

/// Applies `--partition`.
pub(crate) fn select_partitions(topics: &mut [Topic], numbers: &[i32]) -> Result<()> {
    let numbers = BTreeSet::from_iter(numbers.iter().copied());
    let Some(&highest) = numbers.last() else { return Ok(()) };
    let smaller = Vec::from_iter(topics.iter().filter(|it| it.partitions.len() <= highest as usize).map(|it| &it.name));
    if smaller.len() == topics.len() {
        return Err(CopyError::NoPartition { number: highest });
    }
    if !smaller.is_empty() {
        note(&format!("Partition {highest} does not exist in topic {}.", some_of(&smaller)));
    }
    note(
        "The partitions outside --partition are empty in the copy, even in compacted topics, and have no group offsets.",
    );
    for partition in topics.iter_mut().flat_map(|topic| &mut topic.partitions) {
        partition.is_selected = numbers.contains(&partition.name.partition);
    }
    Ok(())
}

/// Updates the leaders, and fails if a topic was deleted or has a new id. Brokers before Kafka 2.8 have no ids.
pub(crate) async fn refresh(client: &Client, partitions: impl Iterator<Item = &mut Partition>) -> Result<()> {
    let partitions = Vec::from_iter(partitions);
    let names = BTreeSet::from_iter(partitions.iter().map(|it| &it.name.topic));
    let names = Vec::from_iter(names.into_iter().cloned());
    let (mut backoff, mut deadline) = (Backoff::new(client.config()), None);
    let described = loop {
        let described = client.describe_topics(&names).await;
        let described = described.map_err(|cause| Error::kafka("Cannot read the topics' metadata").caused_by(cause))?;
        let deadline = *deadline.get_or_insert(Instant::now() + MISSING_MIN);
        if described.values().all(|it| it.is_ok()) || !backoff.wait(deadline).await {
            break described;
        }
        client.doubt(To::Any);
    };
    for Partition { name: TopicPartition { topic, partition }, topic_id, leader, .. } in partitions {
        *leader = match described.get(topic) {
            Some(Ok(it)) if it.id == *topic_id => it.partitions.get(*partition as usize).and_then(|it| it.leader),
            Some(Err(cause)) if cause.code != codes::UNKNOWN_TOPIC_OR_PARTITION => {
                return Err(CopyError::of_request(cause.clone(), "DESCRIBE", format!("topic {topic}")));
            }
            _ => return Err(CopyError::TopicGone { topic: topic.clone() }),
        };
    }
    Ok(())
}

fn select(all: &[TopicListing], patterns: &[TopicPattern], omissions: &mut Vec<Omission>) -> Result<Vec<String>> {
    let (mut selected, mut skipped, mut unmatched) = (BTreeSet::new(), BTreeSet::new(), Vec::new());
    // A topic that the user may not describe is invisible, which shows only if nothing else matches in its place.
    for pattern in patterns.iter().flat_map(TopicPattern::alternatives) {
        let text = &pattern.text;
        let mut outcome = Err(CopyError::NoMatch { pattern: text.clone() });
        for topic in all {
            if !pattern.matches(&topic.name)? {
                continue;
            }
            let is_of_vendor = OF_VENDORS.iter().any(|prefix| topic.name.starts_with(prefix));
            if is_internal(topic) || (is_of_vendor && topic.name != *text) {
                skipped.insert(&topic.name);
                outcome = outcome.map_err(|_| CopyError::OnlyInternal { pattern: text.clone() });
            } else {
                selected.insert(&topic.name);
                outcome = Ok(());
            }
        }
        match outcome {
            Err(CopyError::NoMatch { pattern }) => unmatched.push(pattern),
            other => other?,
        }
    }
    for pattern in unmatched {
        if selected.is_empty() {
            return Err(CopyError::NoMatch { pattern });
        }
        omissions.push(Omission::NoTopic { pattern });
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
        || [CLUSTER_METADATA_TOPIC, REMOTE_LOG_METADATA_TOPIC, REGISTRY_TOPIC].contains(&name.as_str())
}

#[cfg(test)]
mod tests {
    use super::super::omission::Allowed;
    use super::*;

    fn selected(patterns: &[&str]) -> Result<Vec<String>> {
        selected_with(patterns, Allowed::default())
    }

    fn selected_with(patterns: &[&str], allowed: Allowed<'_>) -> Result<Vec<String>> {
        let all = ["orders", "orders-dlq", "__consumer_offsets", "_schemas", "__mine", "_confluent-tier-state"];
        let all = all.map(|name| TopicListing { name: name.to_owned(), id: Uuid::default(), internal: false });
        let mut omissions = Vec::new();
        let selected = select(&all, &Vec::from_iter(patterns.iter().map(|it| it.parse().unwrap())), &mut omissions)?;
        allowed.require(&omissions).map(|()| selected)
    }

    #[test]
    fn patterns_match_entire_names_and_skip_internal_topics() {
        assert_eq!(selected(&[".*", "orders"]).unwrap(), ["__mine", "orders", "orders-dlq"]);
        assert_eq!(selected(&["orders", "_confluent-tier-state"]).unwrap(), ["_confluent-tier-state", "orders"]);
        assert!(matches!(selected(&["orders", "order"]), Err(CopyError::Incomplete { .. })));
        assert!(matches!(selected(&["__consumer_offsets"]), Err(CopyError::OnlyInternal { .. })));
    }

    #[test]
    fn a_missing_topic_can_be_allowed_if_another_matches() {
        let topics = ["topics".parse().unwrap()];
        assert_eq!(selected_with(&["users|orders"], Allowed(&topics)).unwrap(), ["orders"]);
        assert!(matches!(selected_with(&["users|payments"], Allowed(&topics)), Err(CopyError::NoMatch { .. })));
    }

    #[test]
    fn each_alternative_must_match() {
        let message = selected(&["orders.*|users"]).unwrap_err().to_string();
        assert!(message.contains("--topic users.") && message.contains("--allow-missing topics"), "{message}");
        for pattern in ["orders|orders-dlq|", "orders(|-dlq|-retry)", "(?i)x|ORDERS.*", "orders[^|]*"] {
            assert_eq!(selected(&[pattern]).unwrap(), ["orders", "orders-dlq"], "{pattern}");
        }
    }
}
