//! A broker asks another one for what it has observed of its clients (Ottla's own API; never advertised).
//!
//! Behaviour
//! - The request is [`TAG`] and the number of a part. The response is JSON, and empty if the diagnoses are off or the
//!   part is unknown.
//! - The caller needs CLUSTER_ACTION, and gets an empty response without it.

use crate::node::Node;
use crate::request::context::RequestContext;
use crate::request::reply::Reply;
use bytes::Bytes;
use ottla_metadata::acl::{Operation, Resource};
use std::sync::Arc;
use tokio::sync::Semaphore;

/// The first byte of the body. The other requests in the same API begin with 0x51 to 0x54, or 0x56.
pub const TAG: u8 = 0x55;
/// Bounds the memory of responses that are being made.
static TURNS: Semaphore = Semaphore::const_new(2);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Part {
    Observations = 0,
    Connections = 1,
    Activity = 2,
}

/// Returns this node's part as JSON.
pub async fn read(node: &Arc<Node>, part: Part) -> Option<Vec<u8>> {
    let _turn = TURNS.acquire().await.ok()?;
    let node = Arc::clone(node);
    let encode = move || match part {
        Part::Observations => serde_json::to_vec(&node.observations()?).ok(),
        Part::Connections => serde_json::to_vec(&node.testing.observer.as_ref()?.connections()).ok(),
        Part::Activity => serde_json::to_vec(&node.activity()?).ok(),
    };
    tokio::task::spawn_blocking(encode).await.ok()?
}

/// Handles the request. `body` is what follows the tag.
pub(super) async fn handle(context: RequestContext, body: Bytes) -> Reply {
    let part = [Part::Observations, Part::Connections, Part::Activity]
        .into_iter()
        .find(|it| body.first() == Some(&(*it as u8)));
    let json = match part.filter(|_| context.authorize(Operation::ClusterAction, Resource::Cluster).is_ok()) {
        Some(part) => read(context.node(), part).await,
        None => None,
    };
    context.reply_with(|out, _| {
        out.extend_from_slice(&json.unwrap_or_default());
        Ok(())
    })
}
