//! What the actions need to know of partitions.

use std::collections::{BTreeMap, BTreeSet};

use ottla_client::{Client, Isolation, TopicPartition, by_topic};

use crate::failure::{Exception, Outcome, rethrown};
use crate::java;
use crate::jopt::Options;

/// In place of a time.
pub(crate) const LATEST: i64 = -1;
pub(crate) const EARLIEST: i64 = -2;

pub(crate) type Offsets = BTreeMap<TopicPartition, i64>;

/// The partitions of each value `t:0,1` of `option`, and the topics that are named without any.
pub(crate) fn named(options: &Options, option: &str) -> Result<(Vec<TopicPartition>, Vec<String>), Exception> {
    let (mut partitions, mut topics) = (Vec::new(), Vec::new());
    for word in options.values(option) {
        if !word.contains(':') {
            topics.push(word.to_owned());
            continue;
        }
        let [topic, numbers] = java::split(word, ':')[..] else {
            return Err(Exception::illegal_argument(format!(
                "Invalid topic arg '{word}', expected topic name and partitions"
            )));
        };
        for number in java::split(numbers, ',') {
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

/// Of every partition of the topics that `partitions` belong to.
pub(crate) async fn leaders(
    client: &Client,
    partitions: &[TopicPartition],
) -> Outcome<BTreeMap<TopicPartition, Option<i32>>> {
    let topics = java::hash_set(partitions.iter().map(|it| it.topic.clone()).collect());
    let mut leaders = BTreeMap::new();
    for (name, topic) in client.describe_topics(&topics).await.map_err(rethrown)? {
        leaders.extend(
            topic.map_err(rethrown)?.partitions.iter().map(|it| (TopicPartition::new(&name, it.partition), it.leader)),
        );
    }
    Ok(leaders)
}

/// -1 where no record is as young as `time`.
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

/// The partitions in the order of Java's map.
pub(crate) fn in_hash_order(offsets: &Offsets) -> Vec<TopicPartition> {
    java::hash_set(offsets.keys().cloned().collect())
}

/// `a:0,1;b:0`, unless there are none.
pub(crate) fn assignment(partitions: &[TopicPartition]) -> Option<String> {
    let topics = by_topic(BTreeSet::from_iter(partitions).into_iter().map(|it| (it, it.partition)));
    let mut topics: Vec<_> = topics.map(|(topic, numbers)| format!("{topic}:{}", java::join(numbers, ","))).collect();
    topics.sort();
    (!topics.is_empty()).then(|| topics.join(";"))
}
