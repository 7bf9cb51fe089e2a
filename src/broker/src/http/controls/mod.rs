//! The test controls: what is under `/control/` with `--test-controls`.
//!
//! In reading order: this file (routes, and the steps that a node takes), [`nodes`] (the nodes that take them),
//! [`faults`], [`clients`] (rebalance, fence, produce), [`leaders`], [`clock`], [`reset`], [`snapshots`], [`settings`].
//!
//! The node that is asked leads a control. What needs the state of a node is a [`Step`], which it takes itself or sends
//! to the other nodes of a development cluster. So one node and a cluster have the same code.
//!
//! Invariant: a node leads one changing control at a time. Steps never wait for that turn, or two nodes would wait for
//! each other.

mod clients;
mod clock;
mod faults;
mod leaders;
mod nodes;
mod reset;
mod settings;
mod snapshots;

use self::nodes::{Nodes, Step};
use super::fields::{Fields, unknown};
use crate::http::login::User;
use crate::http::{Answer, Refusal};
use crate::node::Node;
use crate::node::controls::Controls;
use crate::time::{self, Instant};
use hyper::Method;
use ottla_base::errors::{ApiError, KafkaError};
use ottla_base::ids::is_internal_topic;
use ottla_metadata::acl::{Operation, Resource};
use ottla_metadata::requests::{Request, Response};
use parking_lot::Mutex;
use serde_json::{Value, json};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

pub use faults::{api_names, error_names};

/// Controls that are under way or wait for their turn.
const CALLS_MAX: usize = 48;
/// For the controller, a coordinator or followers.
const PATIENCE: Duration = Duration::from_secs(10);
const LOOK_INTERVAL: Duration = Duration::from_millis(1);

/// Names and their methods.
const ROUTES: [(&str, &str); 9] = [
    ("faults", "GET, POST, DELETE"),
    ("rebalance", "POST"),
    ("fence", "POST"),
    ("leader", "POST"),
    ("coordinator", "POST"),
    ("produce", "POST"),
    ("clock", "GET, POST"),
    ("reset", "POST"),
    ("snapshots", "GET, POST; DELETE of snapshots/NAME"),
];

#[derive(Debug)]
pub struct Control {
    node: Arc<Node>,
    /// Ids and admin listeners of the other nodes.
    peers: Vec<(i32, String)>,
    calls: Arc<Semaphore>,
    turn: tokio::sync::Mutex<()>,
    /// Held while time is skipped here.
    skipping: tokio::sync::Mutex<()>,
    snapshots: Mutex<snapshots::Kept>,
}

impl Control {
    pub fn new(node: &Arc<Node>, peers: &[(i32, String)]) -> Control {
        Control {
            node: Arc::clone(node),
            peers: peers.iter().filter(|(id, _)| *id != node.id).cloned().collect(),
            calls: Arc::new(Semaphore::new(CALLS_MAX)),
            turn: Default::default(),
            skipping: Default::default(),
            snapshots: Mutex::default(),
        }
    }

    pub fn admit(&self, user: &User) -> Answer<OwnedSemaphorePermit> {
        user.authorize(Operation::Alter, Resource::Cluster)?;
        let admitted = Arc::clone(&self.calls).try_acquire_owned();
        admitted.map_err(|_| Refusal::unavailable(format!("{CALLS_MAX} controls are under way already")))
    }

    pub async fn carry_out(self: Arc<Self>, user: &User, method: &Method, path: &str, body: Value) -> Answer {
        let route = path.trim_start_matches("/control").trim_matches('/');
        let (name, item) = route.split_once('/').map_or((route, None), |(name, item)| (name, Some(item)));
        if (method, route) == (&Method::POST, nodes::STEP_ROUTE) {
            return self.take(Step::received(&self.node, body)?).await;
        }
        let _turn = if method == Method::GET { None } else { Some(self.turn.lock().await) };
        let nodes = &mut Nodes::new(&self, user);
        // A selector that is passed over would let a DELETE take more than was meant.
        let body = if method == Method::POST { body } else { Fields::of(body, &[])?.to_json() };
        let mut answer = match (method.as_str(), name, item) {
            ("POST", "faults", None) => faults::add(nodes, body).await,
            ("GET", "faults", None) => faults::list(nodes).await,
            ("DELETE", "faults", id) => faults::remove(nodes, id).await,
            ("POST", "rebalance", None) => clients::rebalance(nodes, body).await,
            ("POST", "fence", None) => clients::fence(nodes, body).await,
            ("POST", "produce", None) => clients::produce(&self.node, user, body).await,
            ("POST", "leader", None) => leaders::move_leader(nodes, body).await,
            ("POST", "coordinator", None) => leaders::move_coordinator(nodes, body).await,
            ("GET", "clock", None) => Ok(clock::read(&self.node)),
            ("POST", "clock", None) => clock::advance(nodes, body).await,
            ("POST", "reset", None) => reset::reset(nodes, body).await,
            ("POST", "snapshots", None) => snapshots::take(nodes, body).await,
            ("GET", "snapshots", None) => snapshots::list(nodes).await,
            ("DELETE", "snapshots", Some(name)) => snapshots::remove(nodes, name).await,
            _ => Err(match ROUTES.iter().find(|(known, _)| *known == name) {
                Some((_, methods)) => Refusal::method(methods),
                None => unknown("control", name, &ROUTES.map(|(name, _)| name)),
            }),
        }?;
        if !nodes.unreached.is_empty() {
            answer["unreached"] = json!(nodes.unreached);
        }
        Ok(answer)
    }

    /// This node's part of a control.
    async fn take(self: &Arc<Self>, step: Step) -> Answer {
        let (node, controls) = (&self.node, controls_of(&self.node)?);
        match step {
            Step::Faults => return Ok(faults::of_node(controls)),
            Step::AddFault { id, asked } => faults::add_here(controls, id, asked)?,
            Step::RemoveFaults { id } => return Ok(faults::remove_here(controls, id)),
            Step::Rebalance { group } => clients::rebalance_here(node, group).await?,
            Step::Fence { transactional_id } => clients::fence_here(node, &transactional_id).await?,
            Step::Skip { ms } => {
                let _alone = self.skipping.lock().await;
                controls.has_forgotten_clients.store(true, Ordering::Relaxed);
                // A heartbeat or a join between two steps of the clock would keep a session or a group alive.
                let holds = !controls.is_held();
                if holds {
                    controls.hold(reset::HOLD_TIME_MAX);
                }
                let skipped = clock::skip(node, ms).await;
                if holds {
                    controls.release();
                }
                skipped?;
            }
            Step::CleanLogs => clock::clean_logs(node).await?,
            Step::Hold => controls.hold(reset::HOLD_TIME_MAX),
            Step::Release => controls.release(),
            Step::CatchUp { offset } => {
                let late = |_| Refusal::unavailable(format!("node {} does not get the new metadata", node.id));
                time::timeout(PATIENCE, node.metadata.wait_applied(offset)).await.map_err(late)?;
            }
            Step::Forget => {
                faults::remove_here(controls, None);
                node.skipped.forget();
                node.metadata.deleted_topics.clear();
                node.replicas.remove_deleted_now();
                controls.has_forgotten_clients.store(true, Ordering::Relaxed);
            }
            Step::ForgetProducers => {
                let replicas = node.replicas.all().into_iter().filter(|replica| !is_internal_topic(&replica.topic));
                replicas.for_each(|replica| replica.with_partition(|it, _| it.log_mut().forget_producers_beyond(0)));
            }
            Step::Snapshot(step) => return snapshots::take_step(node, &self.snapshots, step).await,
        }
        Ok(Value::Null)
    }
}

fn controls_of(node: &Node) -> Answer<&Controls> {
    node.controls.as_ref().ok_or_else(|| Refusal::missing("the test controls need --test-controls"))
}

/// Asks the controller, and waits until this node has applied its decision.
async fn decide(node: &Node, what: &str, request: Request) -> Answer<Response> {
    let decided = node.controller.request_and_apply(request, PATIENCE.as_millis() as i32).await;
    decided.map_err(|error| match (error.error, node.controller.why_out_of_reach()) {
        (KafkaError::RequestTimedOut, Some(why)) => Refusal::unavailable(format!("{what}: {why}")),
        _ => refused(what, &error),
    })
}

/// For an error of the controller, a coordinator or a leader.
fn refused(what: &str, ApiError { error, message }: &ApiError) -> Refusal {
    let text = format!("{what}: {}{}", error.name(), message.as_ref().map(|it| format!(" ({it})")).unwrap_or_default());
    if error.is_retriable() { Refusal::unavailable(text) } else { Refusal::conflict(text) }
}

/// Looks until `is_so`. False if `deadline` comes first.
async fn wait_until(deadline: Instant, mut is_so: impl FnMut() -> bool) -> bool {
    while !is_so() {
        if Instant::now() >= deadline {
            return false;
        }
        time::sleep(LOOK_INTERVAL).await;
    }
    true
}

/// Tries again while the error is one that passes.
async fn patiently<T, F>(mut attempt: impl FnMut() -> F) -> Result<T, KafkaError>
where
    F: Future<Output = Result<T, KafkaError>>,
{
    let deadline = Instant::now() + PATIENCE;
    loop {
        match attempt().await {
            Err(error)
                if (error.is_retriable() || error == KafkaError::ConcurrentTransactions)
                    && Instant::now() < deadline =>
            {
                time::sleep(5 * LOOK_INTERVAL).await;
            }
            result => return result,
        }
    }
}
