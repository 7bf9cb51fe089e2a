//! `keep_topics`: the topics are deleted like all others, and created again with their settings. Each partition then
//! starts at its former end, so that to a client its records were deleted as by DeleteRecords.

use crate::admin_client::offsets::{self, OffsetSpec};
use crate::http::controls::nodes::{Nodes, ResetStep, Step};
use crate::http::controls::snapshots::{self, Snapshot};
use crate::http::controls::support::TIMEOUT;
use crate::http::{HttpResult, Rejection};
use ottla_metadata::requests::CreatableTopic;
use ottla_metadata::{MetadataImage, TopicImage};
use ottla_net::time::Instant;
use ottla_server::node::Node;
use std::sync::Arc;

#[derive(Debug, Default)]
pub(crate) struct KeptTopics {
    topics: Vec<CreatableTopic>,
    /// The topic, index and end offset of each partition that has had records.
    ends: Vec<(String, i32, i64)>,
}

impl KeptTopics {
    /// Reads the topics that `snapshot` does not bring back. `_schemas` is the registry's state, and is not kept.
    /// Neither is a topic for which the seed names offsets, because the seed recreates it with those.
    pub(crate) async fn read(node: &Arc<Node>, snapshot: Option<&Snapshot>) -> KeptTopics {
        let image = node.metadata.image_full();
        let seed = node.testing.seeding.kept();
        let declared = seed.as_ref().map_or(&[][..], |seed| &seed.declared.topics);
        let comes_back = |name: &str| match snapshot {
            Some(snapshot) => snapshot.image.topic(name).is_some(),
            None => declared.iter().any(|topic| topic.has_fixed_offsets() && topic.name == name),
        };
        let is_kept = |name: &str| name != ottla_registry::TOPIC && !comes_back(name);
        let kept = Vec::from_iter(snapshots::topics(&image).filter(|topic| is_kept(&topic.name)));
        let topics = kept.iter().map(|topic| with_same_leaders(topic, &image)).collect();
        let mut partitions = Vec::new();
        for topic in kept {
            partitions.extend(topic.partitions.keys().map(|index| (Arc::clone(&topic.name), *index)));
        }
        let ends = offsets::of_partitions(node, partitions, OffsetSpec::End).await.into_iter();
        let ends = ends.filter(|(_, end)| *end > 0).map(|((topic, index), end)| (topic.to_string(), index, end));
        KeptTopics { topics, ends: ends.collect() }
    }

    pub(crate) async fn create(self, nodes: &mut Nodes) -> HttpResult<()> {
        if self.topics.is_empty() {
            return Ok(());
        }
        snapshots::create_topics(nodes, &self.topics).await?;
        nodes.all(Step::Reset(ResetStep::StartAt { offsets: self.ends })).await.map(drop)
    }
}

/// Returns the request that recreates `topic` on its current brokers. A partition whose replicas are all down gets a
/// live broker, because the controller would otherwise reject the topic.
pub(crate) fn with_same_leaders(topic: &TopicImage, image: &MetadataImage) -> CreatableTopic {
    let leaders = topic.partitions.iter().map(|(index, it)| ((topic.name.to_string(), *index), it.leader));
    let mut creatable = snapshots::creatable(topic, image, &leaders.collect());
    let active = Vec::from_iter(image.brokers().filter(|broker| broker.is_active()).map(|broker| broker.id));
    let all = creatable.assignments.iter_mut().map(|(_, replicas)| replicas);
    let offline = all.filter(|replicas| !replicas.iter().any(|id| active.contains(id)));
    for (first, id) in offline.filter_map(|replicas| replicas.first_mut()).zip(active.iter().cycle()) {
        *first = *id;
    }
    creatable
}

/// Sets the log start offsets of the empty partitions that this node leads.
pub(crate) async fn start_locally(node: &Node, offsets: Vec<(String, i32, i64)>) -> HttpResult<()> {
    let mut led = Vec::new();
    for (topic, index, offset) in offsets {
        led.extend(node.find_replica(&topic, index).ok().filter(|it| it.is_leader()).map(|it| (it, offset)));
    }
    let starting = move || {
        for (replica, offset) in &led {
            replica.with_partition(|it, now| it.begin_restore(*offset, now)).map_err(|error| {
                Rejection::unavailable(format!(
                    "{}-{} cannot continue at {offset}: {error}",
                    replica.topic, replica.index
                ))
            })?;
        }
        HttpResult::Ok(led)
    };
    let led = tokio::task::spawn_blocking(starting).await.map_err(|_| Rejection::stopping())??;
    let deadline = Instant::now() + TIMEOUT;
    // Wait until the followers have the same log start offset. Otherwise the next leader would start at 0.
    for (replica, offset) in led {
        if replica.wait_for_low_watermark(offset, node.metadata.subscribe(), deadline).await.is_err() {
            return Err(Rejection::unavailable(format!(
                "followers are not replicating {}-{}",
                replica.topic, replica.index
            )));
        }
    }
    Ok(())
}
