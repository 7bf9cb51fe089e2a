//! `/control/start`: the end offsets of all partitions, from which `/control/records` reads.
//!
//! The caller keeps them as an opaque text. So they need no memory on a node, and survive a restart. A time would not
//! do, because producers choose the timestamps of their records.

use crate::http::{Answer, Fields};
use crate::node::Node;
use crate::server::admin_client::offsets::{self, OffsetSpec, Partition};
use crate::time::{self, Instant};
use ottla_base::ids::{Uuid, is_internal_topic, uuid_from_text, uuid_to_text};
use ottla_metadata::TopicImage;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// This is enough for 100,000 partitions.
const TEXT_BYTES_MAX: usize = 1 << 20;
/// How long a leader that is moving is waited for. Its partition is otherwise read from the beginning.
const LEADER_TIME_MAX: Duration = Duration::from_secs(2);
const RETRY_PAUSE: Duration = Duration::from_millis(5);

/// The offsets of each topic, by partition index. A topic that is deleted and created again has another id.
#[derive(Debug, Default)]
pub struct Start(BTreeMap<Uuid, Vec<i64>>);

pub async fn take(node: &Arc<Node>, body: Value) -> Answer {
    Fields::parse(body, &[])?;
    node.wait_for_existing_topics().await;
    Ok(json!({ "start": Start::now(node).await.to_text() }))
}

impl Start {
    pub async fn now(node: &Arc<Node>) -> Start {
        let image = node.metadata.image_full();
        let topics = Vec::from_iter(image.topics().filter(|topic| !is_internal_topic(&topic.name)));
        let mut missing = Vec::from_iter(topics.iter().flat_map(|topic| partitions_of(topic)));
        let mut ends = BTreeMap::new();
        let deadline = Instant::now() + LEADER_TIME_MAX;
        loop {
            // The high watermark would leave out records that were acknowledged with `acks=1`.
            ends.append(&mut offsets::of_partitions(node, missing.clone(), OffsetSpec::LogEnd).await);
            missing.retain(|partition| !ends.contains_key(partition) && has_leader(node, partition));
            if missing.is_empty() || Instant::now() >= deadline {
                break;
            }
            time::sleep(RETRY_PAUSE).await;
        }
        let of_topic = |topic: &TopicImage| {
            Vec::from_iter(partitions_of(topic).iter().map(|partition| ends.get(partition).copied().unwrap_or(0)))
        };
        let all = topics.iter().map(|topic| (topic.id, of_topic(topic)));
        Start(all.filter(|(_, ends)| ends.iter().any(|end| *end > 0)).collect())
    }

    /// Returns the offset from which a partition that now ends at `log_end` is read. A larger offset dates from before
    /// a reset, and is dropped, so that it stays without effect when the partition has grown.
    pub fn offset(&mut self, topic: Uuid, index: i32, log_end: i64) -> i64 {
        let Some(offset) = self.0.get_mut(&topic).and_then(|all| all.get_mut(index as usize)) else { return 0 };
        if *offset > log_end {
            *offset = 0;
        }
        *offset
    }

    /// Writes `ID:OFFSET,OFFSET;ID:OFFSET`.
    pub fn to_text(&self) -> String {
        let topics = self.0.iter().map(|(id, offsets)| {
            format!("{}:{}", uuid_to_text(*id), Vec::from_iter(offsets.iter().map(i64::to_string)).join(","))
        });
        Vec::from_iter(topics).join(";")
    }

    pub fn parse(value: &Value) -> Option<Start> {
        let text = value.as_str().filter(|text| text.len() <= TEXT_BYTES_MAX)?;
        let topics = text.split_terminator(';').map(|topic| {
            let (id, offsets) = topic.split_once(':')?;
            let offsets = offsets.split(',').map(|offset| offset.parse().ok().filter(|offset| *offset >= 0));
            uuid_from_text(id).zip(offsets.collect())
        });
        topics.collect::<Option<_>>().map(Start)
    }
}

pub fn partitions_of(topic: &TopicImage) -> Vec<Partition> {
    topic.partitions.keys().map(|index| (Arc::clone(&topic.name), *index)).collect()
}

fn has_leader(node: &Node, (name, index): &Partition) -> bool {
    node.metadata.image().topic(name).and_then(|topic| topic.partition(*index)).is_some_and(|it| it.has_leader())
}
