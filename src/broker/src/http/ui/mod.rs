//! The web UI of `--ui`: its [`files`], and the queries that its scripts send to `/api/`. The queries are no public
//! interface, and change with the scripts. They run on the data runtime, and reach brokers by `server::admin_client`.
//!
//! Invariants
//! - An answer holds only what Kafka's protocol would tell the same user. The admin client has every permission, so
//!   each query authorizes and filters by itself.
//! - No query changes anything, except those of [`changes`].

mod batches;
mod changes;
mod cluster;
mod content;
mod decoder;
mod files;
mod filter;
mod groups;
mod history;
mod lag;
mod members;
mod records;
mod rows;
mod scan;
mod schemas;
mod sizes;
mod topics;
mod transactions;

use super::{Answer, Refusal, User};
use crate::node::Node;
use ottla_net::task::boxed;
use parking_lot::Mutex;
use serde_json::Value;
use std::sync::Arc;
use tokio::runtime::Handle;

pub use files::file;

#[derive(Debug)]
pub struct Ui {
    node: Arc<Node>,
    history: Mutex<history::History>,
}

impl Ui {
    /// Begins to sample the lag of groups.
    pub fn start(node: &Arc<Node>, data: &Handle) -> Arc<Ui> {
        let ui = Arc::new(Ui { node: Arc::clone(node), history: Mutex::default() });
        let sampler = Arc::clone(&ui);
        if node.config.roles.broker {
            data.spawn(boxed(async move { history::sample(&sampler.node, &sampler.history).await }));
        }
        ui
    }

    pub async fn answer(&self, user: &User, query: &str, body: Value) -> Answer {
        let node = &self.node;
        if let Some(route) = query.strip_prefix("write/") {
            return Box::pin(changes::answer(node, user, route, body)).await;
        }
        match query {
            "node" => Ok(cluster::describe_node(node, user)),
            "brokers" => Ok(cluster::brokers(node, user)),
            "requests" => cluster::requests(node, user, body),
            "topics" => topics::list(node, user, body).await,
            "topic" => topics::describe(node, user, body).await,
            "consumers" => groups::of_topic(node, user, body).await,
            "records" => records::list(node, user, body).await,
            "record" => records::one(node, user, body).await,
            "groups" => groups::list(node, user, body).await,
            "group" => groups::describe(node, user, body, &self.history).await,
            "transactions" => transactions::list(node, user, body).await,
            "subjects" => schemas::list(node, body).await,
            "schema" => schemas::describe(node, body).await,
            _ => Err(Refusal::missing("the page has no such question")),
        }
    }
}
