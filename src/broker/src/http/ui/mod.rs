//! The web UI of `--ui`: its [`files`], and the queries that its scripts send to `/api/`. The queries are not a public
//! interface, and change with the scripts. They run on the data runtime, and reach brokers through
//! `admin_client`.
//!
//! Invariants
//! - A response contains only what the Kafka protocol would return to the same user. The admin client has every
//!   permission, so each query does its own authorization and filtering.
//! - An incomplete response says what is missing, whether a broker did not respond, no broker was available to ask, or
//!   a limit truncated a list.
//! - A query is authorized first, then takes its [`allowance`], and then reads, decodes or encodes records.
//! - No query changes anything, except those of [`changes`].

mod acls;
mod allowance;
mod batches;
mod blockers;
mod changes;
mod cluster;
mod committed;
mod condition;
mod content;
mod decoder;
mod deleted;
mod disks;
mod exact;
mod fan_out;
mod files;
mod filter;
mod groups;
mod health;
mod history;
mod lag;
mod offline;
mod records;
mod rows;
mod scan;
mod schemas;
mod shown;
mod sizes;
mod topics;
mod transactions;

use super::{Fields, HttpResult, Rejection, User, activity, diagnoses};
use allowance::Lease;
use bytes::Bytes;
use ottla_base::sync::Mutex;
use ottla_net::task::boxed;
use ottla_server::node::Node;
use serde_json::Value;
use std::sync::Arc;
use tokio::runtime::Handle;
use tokio::sync::oneshot;

pub(super) use files::file;

// The test controls read records with the same code.
pub(super) use allowance::Allowances;
pub(crate) use committed::{Committed, RECORDS_MAX};
pub(crate) use exact::document;
pub(super) use exact::{Key, Selector, Skipped};
pub(crate) use transactions::{describe as describe_transactions, ids as transaction_ids};

#[derive(Debug)]
pub(crate) struct Ui {
    node: Arc<Node>,
    history: Mutex<history::History>,
    allowances: Allowances,
}

impl Ui {
    /// Creates the UI's state, and starts sampling the lag of groups.
    pub(crate) fn start(node: &Arc<Node>, data: &Handle) -> Arc<Ui> {
        let allowances = Allowances::new(node.config.memory_plan().available_bytes());
        let ui = Arc::new(Ui { node: Arc::clone(node), history: Mutex::default(), allowances });
        let sampler = Arc::clone(&ui);
        if node.config.roles.broker {
            data.spawn(boxed(async move { history::sample(&sampler.node, &sampler.history).await }));
        }
        ui
    }

    /// Returns the body of the response. Reading records stops once `caller` is closed.
    pub(crate) async fn respond(
        &self,
        user: &User,
        query: &str,
        body: Value,
        caller: oneshot::Sender<()>,
    ) -> HttpResult<Bytes> {
        let mut lease = self.allowances.lease(caller);
        let text = match query {
            "records" => records::list(&self.node, user, body, &mut lease).await?,
            "record" => records::one(&self.node, user, body, &mut lease).await?,
            _ => self.run(user, query, body, &mut lease).await?.to_string(),
        };
        Ok(lease.into_body(text))
    }

    async fn run(&self, user: &User, query: &str, body: Value, lease: &mut Lease<'_>) -> HttpResult {
        let node = &self.node;
        if let Some(route) = query.strip_prefix("write/") {
            return Box::pin(changes::respond(node, user, route, body, lease)).await;
        }
        match query {
            "node" => Ok(cluster::describe_node(node, user)),
            "health" => Ok(health::describe(node, user).await),
            "diagnoses" => diagnoses::list(node, user).await,
            "activity" => activity::list(node, user, None, Fields::parse(body, &["topic"])?.name("topic")?).await,
            "brokers" => Ok(cluster::brokers(node, user)),
            "settings" => cluster::settings(node, user, body).await,
            "disks" => disks::list(node, user, body).await,
            "clients" => diagnoses::clients(node, user).await,
            "acls" => acls::list(node, user, body),
            "requests" => cluster::requests(node, user, body),
            "topics" => topics::list(node, user, body).await,
            "topic" => topics::describe(node, user, body).await,
            "deleted" => deleted::list(node, user, body).await,
            "consumers" => groups::of_topic(node, user, body).await,
            "groups" => groups::list(node, user, body).await,
            "group" => groups::describe(node, user, body, &self.history).await,
            "rebalances" => groups::rebalances(node, user, body).await,
            "transactions" => transactions::list(node, user, body).await,
            "subjects" => schemas::list(node, body).await,
            "schema" => schemas::describe(node, body).await,
            _ => Err(Rejection::missing("the web UI has no such query")),
        }
    }
}
