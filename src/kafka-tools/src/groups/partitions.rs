//! Looks up partitions, leaders and offsets for the group tools.

use std::collections::{BTreeMap, BTreeSet};

use ottla_client::{Client, Isolation, TopicPartition, by_topic};

use crate::failure::{Exception, Outcome, rethrown};
use crate::jdk;
use crate::jopt::Options;

/// The sentinel timestamps of ListOffsets.
pub(crate) const LATEST: i64 = -1;
pub(crate) const EARLIEST: i64 = -2;

pub(crate) type Offsets = BTreeMap<TopicPartition, i64>;

/// Parses values such as `t:0,1`. Returns their partitions, and the topics that were given without partitions.
pub(crate) fn named(options: &Options, option: &str) -> Result<(Vec<TopicPartition>, Vec<String>), Exception> {
    let (mut partitions, mut topics) = (Vec::new(), Vec::new());
    for word in options.values(option) {
        if !word.contains(':') {
            topics.push(word.to_owned());
            continue;
        }
        let [topic, numbers] = jdk::split(word, ':')[..] else {
            return Err(Exception::illegal_argument(format!(
                "Invalid topic arg '{word}', expected topic name and partitions"
            )));
        };
        for number in jdk::split(numbers, ',') {
            let invalid = |_| {
                Exception::illegal_argument(format!("Invalid partition '{number}' specified in topic arg '{word}''"))
            };
            partitions.push(TopicPartition::new(topic, number.parse().map_err(invalid)?));
        }
    }
    Ok((partitions, topics))
}

pub(crate) async fn of_topics(client: &Client, topics: &[String]) -> Outcome<Vec<TopicPartition>> {
    let mut partitions = Vec::new();
    for (name, topic) in client.describe_topics(topics).await? {
        partitions.extend(topic?.partitions.iter().map(|it| TopicPartition::new(&name, it.partition)));
    }
    Ok(partitions)
}

/// Returns the leader of every partition of the topics in `partitions`.
pub(crate) async fn leaders(
    client: &Client,
    partitions: &[TopicPartition],
) -> Outcome<BTreeMap<TopicPartition, Option<i32>>> {
    let topics = jdk::hash_set(partitions.iter().map(|it| it.topic.clone()).collect());
    let mut leaders = BTreeMap::new();
    for (name, topic) in client.describe_topics(&topics).await.map_err(rethrown)? {
        leaders.extend(
            topic.map_err(rethrown)?.partitions.iter().map(|it| (TopicPartition::new(&name, it.partition), it.leader)),
        );
    }
    Ok(leaders)
}

/// Returns each partition's offset at `time`, or -1 if it has no record at or after that time.
pub(crate) async fn offsets_at(client: &Client, partitions: &[TopicPartition], time: i64) -> Outcome<Offsets> {
    let mut offsets = all_at(partitions, time);
    for (partition, listed) in client.list_offsets(&offsets, Isolation::ReadUncommitted).await {
        offsets.insert(partition, listed.map_err(rethrown)?.offset);
    }
    Ok(offsets)
}

pub(crate) fn all_at(partitions: &[TopicPartition], value: i64) -> Offsets {
    partitions.iter().map(|partition| (partition.clone(), value)).collect()
}

/// Returns the partitions in Java's `HashMap` order.
pub(crate) fn in_hash_order(offsets: &Offsets) -> Vec<TopicPartition> {
    jdk::hash_set(offsets.keys().cloned().collect())
}

/// Formats an assignment as `a:0,1;b:0`. Returns `None` if it is empty.
pub(crate) fn assignment(partitions: &[TopicPartition]) -> Option<String> {
    let topics = by_topic(BTreeSet::from_iter(partitions).into_iter().map(|it| (it, it.partition)));
    let mut topics: Vec<_> = topics.map(|(topic, numbers)| format!("{topic}:{}", jdk::join(numbers, ","))).collect();
    topics.sort();
    (!topics.is_empty()).then(|| topics.join(";"))
}
