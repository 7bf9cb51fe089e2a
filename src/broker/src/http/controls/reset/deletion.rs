//! Deletes all topics. The topic and coordinator state that running clients may have cached is saved in
//! [`ottla_metadata::notes`].
//!
//! Invariant: a topic id is reused only after every broker has removed the logs with that id.

use crate::http::controls::nodes::{Nodes, ResetStep, Step};
use crate::http::controls::support::{ask_controller, retry};
use crate::http::{HttpResult, Rejection};
use ottla_base::ids::{REMOTE_LOG_METADATA_TOPIC, Uuid, is_internal_topic};
use ottla_metadata::TopicImage;
use ottla_metadata::notes::{FormerTopic, Note, NoteKind};
use ottla_metadata::requests::{Request, Reset};
use ottla_server::node::Node;
use std::sync::Arc;

const WHAT: &str = "topics cannot be deleted";
/// With these limits, the records of one request fit into one batch of the controller.
const ITEMS_PER_REQUEST: usize = 2000;
const BYTES_PER_REQUEST: usize = 3 << 20;
/// The maximum number of deletion passes. A request that began before the reset may still create a topic.
const ROUNDS_MAX: usize = 10;
/// The increase of the leader epoch for a recreated topic. A broker treats an increment of one as uninterrupted
/// leadership, and would keep the state of share partitions.
const LEADER_EPOCH_STEP: i32 = 2;

pub(crate) async fn delete_all(nodes: &mut Nodes) -> HttpResult<()> {
    nodes.all(Step::Reset(ResetStep::NoteCoordinators)).await?;
    let deleted = delete_topics(&nodes.node).await?;
    let kept = Vec::from_iter(nodes.node.metadata.latest().kept_topics().map(|deletion| deletion.id));
    if !kept.is_empty() {
        ask_controller(&nodes.node, WHAT, Request::PurgeTopics(kept)).await?;
    }
    nodes.catch_up().await?;
    let left_logs = nodes.all(Step::Reset(ResetStep::TakeHasLeftLogs)).await?;
    let node = &nodes.node;
    let is_deleted_everywhere = left_logs.iter().all(|(_, has_left_logs)| *has_left_logs == false)
        && node.metadata.image_full().brokers().all(|broker| nodes.has_responded(broker.id));
    // Topic ids are not reused with tiered storage, because remote segments are deleted later by topic id.
    if is_deleted_everywhere && node.remote.is_none() {
        // The registry's topic gets a new id, because schema validation detects a reset by that id.
        let client_topics =
            deleted.iter().filter(|it| !is_internal_topic(&it.name) && &*it.name != ottla_registry::TOPIC);
        store(node, client_topics.map(|topic| note_of(topic, Some(topic.id))).collect()).await?;
    }
    Ok(())
}

async fn delete_topics(node: &Node) -> HttpResult<Vec<Arc<TopicImage>>> {
    let mut deleted = Vec::new();
    for _ in 0..ROUNDS_MAX {
        let is_deleted = |topic: &&Arc<TopicImage>| node.remote.is_none() || &*topic.name != REMOTE_LOG_METADATA_TOPIC;
        let mut all: Vec<_> = node.metadata.latest().topics().filter(is_deleted).cloned().collect();
        if all.is_empty() {
            return Ok(deleted);
        }
        // Delete the coordinators' topics first. Coordinators clean up after a deleted topic asynchronously, by its id.
        all.sort_by_key(|topic| !is_internal_topic(&topic.name));
        for topics in all.chunks(ITEMS_PER_REQUEST) {
            let deleted_topics = topics.iter().map(|topic| topic.id).collect();
            let notes = topics.iter().map(|topic| note_of(topic, None)).collect();
            ask_controller(node, WHAT, Request::Reset(Reset { deleted_topics, notes })).await?;
        }
        deleted.retain(|earlier: &Arc<TopicImage>| all.iter().all(|topic| topic.name != earlier.name));
        deleted.extend(all);
    }
    Err(Rejection::unavailable(format!("{WHAT}: a client keeps creating new ones")))
}

fn note_of(topic: &TopicImage, id: Option<Uuid>) -> Note {
    let highest_epoch = topic.partitions.values().map(|partition| partition.leader_epoch).max().unwrap_or(0);
    let former = FormerTopic {
        next_leader_epoch: highest_epoch.saturating_add(LEADER_EPOCH_STEP),
        leaders: topic.partitions.values().map(|partition| partition.leader).collect(),
        id,
    };
    Note { kind: NoteKind::Topic, name: topic.name.to_string(), text: Some(former.to_string()) }
}

/// Saves the transactional ids and schemas that this node coordinates. A corrupt log must not prevent a reset.
pub(crate) async fn note_coordinators_locally(node: &Arc<Node>) -> HttpResult<()> {
    let mut notes = retry(|| node.transactions.notes()).await.unwrap_or_else(|error| {
        tracing::warn!(
            "Cannot read the transactional ids for this reset: {}. The reset continues, but running transactional \
             producers will fail afterwards. Create new producers.",
            error.name()
        );
        Vec::new()
    });
    if let Some(replica) = node.find_replica(ottla_registry::TOPIC, 0).ok().filter(|replica| replica.is_leader()) {
        match node.schemas.notes(replica).await {
            Some(schemas) => notes.extend(schemas),
            None => tracing::warn!(
                "Cannot read the registered schemas for this reset. The reset continues, but their ids may be reused \
                 for other schemas. Recreate serializers and deserializers that have cached them."
            ),
        }
    }
    store(node, notes).await
}

/// Writes the notes that differ from the stored ones.
async fn store(node: &Node, notes: Vec<Note>) -> HttpResult<()> {
    let image = node.metadata.image_full();
    let size = |note: &Note| note.name.len() + note.text.as_ref().map_or(0, String::len);
    let is_new = |note: &Note| image.note(note.kind, &note.name) != note.text;
    let mut left = notes.into_iter().filter(|note| size(note) <= BYTES_PER_REQUEST && is_new(note)).peekable();
    while left.peek().is_some() {
        let mut notes = Vec::new();
        let mut bytes = 0;
        while let Some(note) =
            left.next_if(|next| notes.len() < ITEMS_PER_REQUEST && bytes + size(next) <= BYTES_PER_REQUEST)
        {
            bytes += size(&note);
            notes.push(note);
        }
        ask_controller(node, WHAT, Request::Reset(Reset { deleted_topics: Vec::new(), notes })).await?;
    }
    Ok(())
}
