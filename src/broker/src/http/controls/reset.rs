//! `/control/reset`: every topic is deleted, those of the coordinators too, and a snapshot's are made anew.
//! With tiered storage `__remote_log_metadata` stays.
//!
//! All goes through the controller, and no file is put back. So nothing that a client has seen goes backwards: a topic
//! that returns has a new id, and no producer id is given twice. Clients find what they find after a deleted topic.
//!
//! Invariant: requests of clients wait meanwhile, so none makes a topic or writes a record in between.

use super::nodes::{Nodes, Step};
use super::{controls_of, decide, refused, settings, snapshots};
use crate::http::fields::Fields;
use crate::http::{Answer, Refusal};
use crate::node::Node;
use ottla_base::errors::KafkaError;
use ottla_base::ids::REMOTE_LOG_METADATA_TOPIC;
use ottla_metadata::TopicImage;
use ottla_metadata::requests::{DeleteTopics, Request, Response};
use serde_json::{Value, json};
use std::sync::Arc;
use std::time::Duration;

/// Until clients go on, if the node that leads a reset has died.
pub const HOLD_TIME_MAX: Duration = Duration::from_secs(60);
/// The controller writes at most 10,000 records for one request.
const TOPICS_AT_ONCE: usize = 2000;
/// A request that began before the reset may still make a topic.
const ROUNDS_MAX: usize = 10;

pub async fn reset(nodes: &mut Nodes, body: Value) -> Answer {
    let (fields, node) = (Fields::of(body, &["snapshot"])?, Arc::clone(&nodes.node));
    nodes.check_known("a reset")?;
    let snapshot = match fields.name("snapshot")? {
        Some(name) => Some(snapshots::find(nodes, name).await?),
        None => None,
    };
    let emptied = async {
        nodes.all(Step::Hold).await?;
        nodes.catch_up().await?;
        delete_topics(&node).await?;
        nodes.catch_up().await?;
        nodes.all(Step::Forget).await?;
        match &snapshot {
            Some(snapshot) => snapshots::restore(nodes, snapshot).await,
            None => Ok(()),
        }
    };
    let emptied = emptied.await;
    emptied.and(nodes.all(Step::Release).await)?;
    // Last, because it may remove the user with whose password the other nodes are asked.
    let wanted = snapshot.as_ref().map(|it| &it.image).or(controls_of(&node)?.first_image.get());
    if let Some(wanted) = wanted
        && settings::put_back(&node, wanted).await?
    {
        let _ = nodes.catch_up().await;
    }
    match &snapshot {
        Some(snapshot) => tracing::info!("All is reset to the snapshot {}", snapshot.name),
        None => tracing::info!("All is reset"),
    }
    Ok(json!({}))
}

async fn delete_topics(node: &Node) -> Answer<()> {
    const WHAT: &str = "topics cannot be deleted";
    for _ in 0..ROUNDS_MAX {
        // By that one the remote segments of the others are deleted.
        let goes = |topic: &&Arc<TopicImage>| node.remote.is_none() || &*topic.name != REMOTE_LOG_METADATA_TOPIC;
        let all: Vec<_> = node.metadata.latest().topics().filter(goes).map(|topic| (None, topic.id)).collect();
        if all.is_empty() {
            return Ok(());
        }
        for topics in all.chunks(TOPICS_AT_ONCE) {
            if let Response::DeleteTopics(results) =
                decide(node, WHAT, Request::DeleteTopics(DeleteTopics { topics: topics.to_vec() })).await?
                && let Some(failed) =
                    results.iter().find(|it| it.error.is_failure() && it.error.error != KafkaError::UnknownTopicId)
            {
                return Err(refused(WHAT, &failed.error));
            }
        }
    }
    Err(Refusal::unavailable(format!("{WHAT}: something makes new ones all the time")))
}
