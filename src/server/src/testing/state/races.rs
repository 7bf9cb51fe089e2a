//! Shows metadata changes to the planner of Kafka's races. `request/context/races.rs` shows it the requests.
//!
//! The node applies every change at once. A race alters only the responses to clients.

use super::chaos::Before;
use crate::access::authorization::Authorization;
use crate::node::Node;
use ottla_base::ids::{CONSUMER_OFFSETS_TOPIC, TRANSACTION_STATE_TOPIC, is_internal_topic};
use ottla_base::sync::Mutex;
use ottla_chaos::races::{Change, Coordinator, Races, TopicChange};
use ottla_metadata::changes::Changes;
use ottla_metadata::{ConfigResource, MetadataImage};
use std::collections::BTreeMap;
use std::sync::Arc;

/// Enables the races that the node's options ask for. Startup must have finished, so that seeds are never late.
pub fn start(node: &Arc<Node>) {
    let Some(controls) = node.testing.controls.as_ref().filter(|_| node.config.strictness().is_strict()) else {
        return;
    };
    let Some(chaos) = controls.chaos.as_ref().filter(|it| it.settings.kinds.races().next().is_some()) else { return };
    // This wait is 0 unless Ottla's own tests have raised all waits. Races then outlast a stalled machine too.
    let lifetime_ms_min = u64::try_from(node.config.waits.markers_min.as_millis()).unwrap_or(u64::MAX);
    controls.races.get_or_init(|| Mutex::new(Races::new(chaos.settings, lifetime_ms_min)));
    let weak = Arc::downgrade(node);
    node.metadata.watch_commits(move |image, changes| {
        if let Some(node) = weak.upgrade() {
            on_committed(&node, image, changes);
        }
    });
}

fn on_committed(node: &Node, image: &MetadataImage, changes: &Changes) {
    let Some(controls) = &node.testing.controls else { return };
    let Some(races) = controls.races.get().filter(|_| is_visible(image, changes)) else { return };
    if controls.is_held() {
        return races.lock().end_all();
    }
    let old = node.metadata.image_full();
    let change = Change { topics: changed_topics(node, &old, image, changes), has_acls: changes.acls };
    let authorization = changes.acls.then(|| Authorization::as_of(&node.config, &old)).flatten();
    let (mut races, now_ms) = (races.lock(), node.clock.now().mono_ms);
    let created = || changes.topics_created.iter().filter_map(|id| image.topic_name(*id));
    // Clients look for their coordinator in the background. That must not decide whether a test loses a race.
    let is_only_internal = change.topics.is_empty() && !change.has_acls && created().any(|it| is_internal_topic(it));
    if !is_only_internal {
        races.on_change(change, Arc::new(Before { image: old, authorization }), now_ms);
    }
    for name in created() {
        match &**name {
            CONSUMER_OFFSETS_TOPIC => races.on_coordinator_created(Coordinator::Group, now_ms),
            TRANSACTION_STATE_TOPIC => races.on_coordinator_created(Coordinator::Transaction, now_ms),
            _ => {}
        }
    }
}

/// Whether clients act on the change. Others, such as a new block of producer ids, must not end a race.
fn is_visible(image: &MetadataImage, changes: &Changes) -> bool {
    let has_new_leader = changes.partitions.iter().any(|((id, index), old)| {
        old.as_ref().map(|partition| partition.leader) != image.partition(*id, *index).map(|partition| partition.leader)
    });
    has_new_leader
        || changes.acls
        || !changes.topics_deleted.is_empty()
        || !changes.configs.is_empty()
        || !changes.brokers.is_empty()
}

fn changed_topics(
    node: &Node,
    old: &MetadataImage,
    new: &MetadataImage,
    changes: &Changes,
) -> BTreeMap<String, TopicChange> {
    let classify = |name: &str| match (old.topic(name), new.topic(name)) {
        (None, Some(_)) => Some(TopicChange::Created),
        (Some(_), None) => Some(TopicChange::Deleted),
        (Some(was), Some(is)) if was.id == is.id && was.partition_count() < is.partition_count() => {
            Some(TopicChange::Grown { first_new_partition: i32::try_from(was.partition_count()).ok()? })
        }
        (Some(was), Some(is)) if was.id == is.id && old.topic_configs(name) != new.topic_configs(name) => {
            let limit = |image| usize::try_from(node.replicas.settings(name, image).max_message_bytes).unwrap_or(0);
            Some(TopicChange::Reconfigured { newly_allowed_batch_bytes: limit(old) + 1..=limit(new) })
        }
        _ => None,
    };
    let with_partitions = changes.partitions.keys().filter_map(|(id, _)| new.topic_name(*id)).map(|name| &**name);
    let deleted = changes.topics_deleted.values().map(|topic| &*topic.name);
    let configured = changes.configs.iter().filter(|it| it.resource_type == ConfigResource::TOPIC).map(|it| &*it.name);
    let names = with_partitions.chain(deleted).chain(configured).filter(|name| !is_internal_topic(name));
    names.filter_map(|name| Some((name.to_owned(), classify(name)?))).collect()
}
