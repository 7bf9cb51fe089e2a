//! `/control/reset`: deletes every topic, the coordinators' too, and recreates those of a snapshot. With tiered storage
//! `__remote_log_metadata` stays, because it drives the deletion of the other topics' remote segments.
//!
//! Everything goes through the controller, and no file is put back. So nothing that a client has seen goes backwards: a
//! recreated topic has a new id, and no producer id is given twice. To clients it looks like any deletion of a topic.
//!
//! Invariant: client requests wait meanwhile, so none creates a topic or writes a record in between.

use super::nodes::{Nodes, Step};
use super::settings;
use super::snapshots::{self, LocalSnapshots};
use super::support::{ask_controller, refused};
use crate::http::{Answer, Fields, Refusal};
use crate::node::Node;
use ottla_base::errors::KafkaError;
use ottla_base::ids::REMOTE_LOG_METADATA_TOPIC;
use ottla_metadata::TopicImage;
use ottla_metadata::requests::{DeleteTopics, Request, Response};
use parking_lot::Mutex;
use serde_json::{Value, json};
use std::sync::Arc;

/// The controller writes at most 10,000 records for one request.
const TOPICS_PER_REQUEST: usize = 2000;
/// A request that began before the reset may still create a topic.
const ROUNDS_MAX: usize = 10;

pub async fn reset(nodes: &mut Nodes, local: &Mutex<LocalSnapshots>, body: Value) -> Answer {
    let fields = Fields::parse(body, &["snapshot"])?;
    nodes.check_known("a reset")?;
    let snapshot = match fields.name("snapshot")? {
        Some(name) => Some(snapshots::find(nodes, local, name).await?),
        None => None,
    };
    let emptied = async {
        nodes.all(Step::Hold).await?;
        nodes.catch_up().await?;
        delete_topics(&nodes.node).await?;
        nodes.catch_up().await?;
        nodes.all(Step::Forget).await?;
        match &snapshot {
            Some(snapshot) => snapshots::restore(nodes, snapshot).await,
            None => {
                crate::seed::after_reset(&nodes.node).await.map_err(Refusal::unavailable)?;
                nodes.catch_up().await
            }
        }
    };
    emptied.await.and(nodes.all(Step::Release).await)?;
    // Settings come last: restoring them may remove the user whose password the other nodes check.
    let first_image = nodes.node.controls.as_ref().and_then(|state| state.first_image.get());
    if let Some(wanted) = snapshot.as_ref().map(|it| &it.image).or(first_image)
        && settings::restore(&nodes.node, wanted).await?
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
        let is_deleted = |topic: &&Arc<TopicImage>| node.remote.is_none() || &*topic.name != REMOTE_LOG_METADATA_TOPIC;
        let all: Vec<_> = node.metadata.latest().topics().filter(is_deleted).map(|topic| (None, topic.id)).collect();
        if all.is_empty() {
            return Ok(());
        }
        for topics in all.chunks(TOPICS_PER_REQUEST) {
            let request = Request::DeleteTopics(DeleteTopics { topics: topics.to_vec() });
            if let Response::DeleteTopics(results) = ask_controller(node, WHAT, request).await?
                && let Some(failed) =
                    results.iter().find(|it| it.error.is_failure() && it.error.error != KafkaError::UnknownTopicId)
            {
                return Err(refused(WHAT, &failed.error));
            }
        }
    }
    Err(Refusal::unavailable(format!("{WHAT}: something makes new ones all the time")))
}
