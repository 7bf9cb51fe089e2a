//! The test controls: the routes under `/control/`, with `--test-controls`.
//!
//! The node that gets the call runs the control. Whatever needs the state of a node is a [`Step`], which that node runs
//! itself or sends to the other nodes of a development cluster ([`nodes`]). So one node and a cluster share their code.
//! A function whose name ends in `_locally` is one node's step. Controls run on the data runtime.
//!
//! Invariants
//! - A node runs one mutating control at a time. Steps never take that lock, or two nodes could deadlock.
//! - Every control needs ALTER on the cluster.

mod backlog;
mod chaos;
mod clients;
mod clock;
mod evict;
mod faults;
mod first_start;
mod groups;
mod leaders;
mod mark;
mod nodes;
mod produce;
mod records;
mod report;
mod requests;
mod reset;
mod settings;
mod snapshots;
mod start;
mod state_file;
mod support;
mod wait;

use self::nodes::{LocalNode, Nodes, Step};
use self::snapshots::LocalSnapshots;
use super::fields::unknown;
use super::ui::Allowances;
use super::{Fields, HttpResult, Rejection, User};
use bytes::Bytes;
use hyper::Method;
use ottla_base::ids::is_internal_topic;
use ottla_base::sync::Mutex;
use ottla_chaos::Period;
use ottla_metadata::acl::{Operation, Resource};
use ottla_net::time;
use ottla_server::node::Node;
use ottla_server::testing::eviction;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

pub use first_start::FIRST_SETTINGS_FILE;
pub(crate) use first_start::note_first_settings;

/// The maximum number of controls that are running or waiting.
const CALLS_MAX: usize = 48;
/// Held client requests resume after this time, in case the node that runs the control has died.
const HOLD_TIME_MAX: Duration = Duration::from_secs(60);

/// The controls and their methods, for error messages.
const ROUTES: [(&str, &str); 17] = [
    ("faults", "GET, POST, DELETE"),
    ("requests", "GET"),
    ("report", "GET"),
    ("chaos", "GET"),
    ("mark", "POST"),
    ("start", "POST"),
    ("records", "POST"),
    ("rebalance", "POST"),
    ("evict", "POST"),
    ("wait", "POST"),
    ("fence", "POST"),
    ("leader", "POST"),
    ("coordinator", "POST"),
    ("produce", "POST"),
    ("clock", "GET, POST"),
    ("reset", "POST"),
    ("snapshots", "GET, POST; DELETE of snapshots/NAME"),
];

#[derive(Debug)]
pub(crate) struct TestControls {
    node: Arc<Node>,
    /// The admin listeners of the other nodes, by node id.
    peers: BTreeMap<i32, String>,
    report_dir: Option<PathBuf>,
    calls: Arc<Semaphore>,
    waits: Semaphore,
    /// The memory for reading records.
    allowances: Allowances,
    mutation_lock: tokio::sync::Mutex<()>,
    /// Held while this node skips time.
    clock_lock: tokio::sync::Mutex<()>,
    snapshots: Mutex<LocalSnapshots>,
}

impl TestControls {
    pub(crate) fn new(node: &Arc<Node>, peers: &[(i32, String)], report_dir: Option<&Path>) -> TestControls {
        TestControls {
            node: Arc::clone(node),
            peers: peers.iter().filter(|(id, _)| *id != node.id).cloned().collect(),
            report_dir: report_dir.map(Path::to_owned),
            calls: Arc::new(Semaphore::new(CALLS_MAX)),
            waits: Semaphore::new(wait::WAITS_MAX),
            allowances: Allowances::new(node.config.memory_plan().available_bytes()),
            mutation_lock: Default::default(),
            clock_lock: Default::default(),
            snapshots: Mutex::default(),
        }
    }

    /// Authorizes the user, and returns the permit to hold during [`TestControls::handle`].
    pub(crate) fn admit(&self, user: &User) -> HttpResult<OwnedSemaphorePermit> {
        user.authorize(Operation::Alter, Resource::Cluster)?;
        let permit = Arc::clone(&self.calls).try_acquire_owned();
        permit.map_err(|_| Rejection::unavailable(format!("{CALLS_MAX} controls are already in progress")))
    }

    /// Returns the body of the response.
    pub(crate) async fn handle(
        self: Arc<Self>,
        user: &User,
        method: &Method,
        path: &str,
        body: Value,
    ) -> HttpResult<Bytes> {
        let route = path.trim_start_matches("/control").trim_matches('/');
        if method == Method::POST && route == "records" {
            return Box::pin(records::read(&self.node, user, &self.waits, &self.allowances, body)).await;
        }
        Ok(format!("{}\n", self.run_control(user, method, route, body).await?).into())
    }

    async fn run_control(self: Arc<Self>, user: &User, method: &Method, route: &str, body: Value) -> HttpResult {
        let (name, item) = route.split_once('/').map_or((route, None), |(name, item)| (name, Some(item)));
        if method == Method::POST && route == nodes::STEP_ROUTE {
            return self.run(Step::decode(&self.node, body)?).await;
        }
        let is_read_only = method == Method::GET || ["wait", "mark", "start"].contains(&name);
        let _lock = if is_read_only { None } else { Some(self.mutation_lock.lock().await) };
        let nodes = &mut Nodes::new(&self.node, Arc::<Self>::clone(&self), &self.peers, user);
        // Reject all fields, because an ignored selector would let a DELETE remove more than was intended.
        let body = if method == Method::POST { body } else { Fields::parse(body, &[])?.to_json() };
        let mut response = match (method.as_str(), name, item) {
            ("POST", "faults", None) => faults::add(nodes, body).await,
            ("GET", "faults", None) => faults::list(nodes).await,
            ("DELETE", "faults", id) => faults::remove(nodes, id).await,
            ("GET", "requests", mark) => requests::list(&self.node, nodes, user, mark).await,
            ("GET", "report", mark) => {
                report::render(&self.node, nodes, user, &self.allowances, mark, self.report_dir.clone()).await
            }
            ("GET", "chaos", None) => chaos::report(nodes, user, Period::SinceStartup).await,
            ("POST", "mark", None) => mark::set(nodes, body).await,
            ("POST", "start", None) => start::take(&self.node, user, body).await,
            ("POST", "rebalance", None) => clients::rebalance(nodes, body).await,
            ("POST", "evict", None) => evict::evict(nodes, user, body).await,
            ("POST", "wait", None) => wait::wait(nodes, user, &self.waits, body).await,
            ("POST", "fence", None) => clients::fence(nodes, body).await,
            ("POST", "produce", None) => produce::produce(&self.node, user, body).await,
            ("POST", "leader", None) => leaders::move_leader(nodes, body).await,
            ("POST", "coordinator", None) => leaders::move_coordinator(nodes, body).await,
            ("GET", "clock", None) => Ok(clock::read(&self.node)),
            ("POST", "clock", None) => clock::advance(nodes, body).await,
            ("POST", "reset", None) => reset::reset(nodes, user, &self.snapshots, body).await,
            ("POST", "snapshots", None) => snapshots::create(nodes, &self.snapshots, body).await,
            ("GET", "snapshots", None) => snapshots::list(nodes).await,
            ("DELETE", "snapshots", Some(name)) => snapshots::remove(nodes, name).await,
            _ => Err(match ROUTES.iter().find(|(known, _)| *known == name) {
                Some((_, methods)) => Rejection::method(methods),
                None => unknown("control", name, &ROUTES.map(|(name, _)| name)),
            }),
        }?;
        if !nodes.unreached.is_empty() {
            response["unreached"] = json!(nodes.unreached);
        }
        Ok(response)
    }

    async fn run_step(&self, step: Step) -> HttpResult {
        let node = &self.node;
        let state = node
            .testing
            .controls
            .as_ref()
            .ok_or_else(|| Rejection::missing("the test controls need --test-controls"))?;
        match step {
            Step::Faults => return Ok(faults::list_locally(state)),
            Step::Successes => return Ok(serde_json::json!(node.listed_successes())),
            Step::FailedRequests => return Ok(requests::list_locally(state)),
            Step::ChaosHistory => return chaos::history_locally(node).await,
            Step::Mark { mark } => node.testing.observer.iter().for_each(|observer| observer.activity().set_mark(mark)),
            Step::AddFault { id, asked } => faults::add_locally(node.id, state, id, asked)?,
            Step::RemoveFaults { id } => return Ok(faults::remove_locally(state, id)),
            Step::Rebalance { group } => clients::rebalance_locally(node, group).await?,
            Step::GroupStatus { group } => return groups::status_locally(node, &group).await,
            Step::Evict { group, member_ids } => return evict::evict_locally(node, &group, &member_ids).await,
            Step::ReleaseRecords { except_node, .. } if except_node == node.id => {}
            Step::ReleaseRecords { group, member_ids, .. } => {
                member_ids.iter().for_each(|id| eviction::release_records(node, &group, id));
            }
            Step::Fence { transactional_id } => clients::fence_locally(node, &transactional_id).await?,
            Step::Skip { ms } => {
                let _lock = self.clock_lock.lock().await;
                state.has_forgotten_clients.store(true, Ordering::Relaxed);
                // A heartbeat or a join between two jumps of the clock would keep a session or a group alive.
                let must_hold = !state.is_held();
                if must_hold {
                    state.hold(HOLD_TIME_MAX);
                }
                let skipped = clock::skip_locally(node, ms).await;
                if must_hold {
                    state.release();
                }
                skipped?;
            }
            Step::CleanLogs => clock::clean_logs_locally(node).await?,
            Step::Hold => state.hold(HOLD_TIME_MAX),
            Step::Release => state.release(),
            Step::CatchUp { offset } => {
                let late = |_| Rejection::unavailable(format!("node {} has not received the new metadata", node.id));
                time::timeout(support::TIMEOUT, node.metadata.wait_applied(offset)).await.map_err(late)?;
                state.end_races();
            }
            Step::Forget => {
                faults::remove_locally(state, None);
                node.forget_failures();
                node.testing.observer.iter().for_each(|observer| observer.reset(node.clock.now().wall_ms));
                state.reset_chaos(node.clock.now().wall_ms);
                node.testing.skipped.forget();
                node.creating.hidden.clear();
                node.replicas.remove_deleted_now();
                state.has_forgotten_clients.store(true, Ordering::Relaxed);
            }
            Step::ForgetProducers => {
                let replicas = node.replicas.all().into_iter().filter(|replica| !is_internal_topic(&replica.topic));
                replicas.for_each(|replica| replica.with_partition(|it, _| it.log_mut().forget_producers_beyond(0)));
            }
            Step::Reset(step) => return reset::run_locally(node, state, step).await,
            Step::Snapshot(step) => return snapshots::run_locally(node, &self.snapshots, step).await,
        }
        Ok(Value::Null)
    }
}

impl LocalNode for TestControls {
    fn run(&self, step: Step) -> Pin<Box<dyn Future<Output = HttpResult> + Send + '_>> {
        Box::pin(self.run_step(step))
    }
}
