//! Runs the steps of one control: on this node directly, and on the others of a development cluster over HTTP.
//!
//! A node that has just been paused delays a control by about ten seconds, and keeps its faults and its clock.

use super::support::{TIMEOUT, rejected};
use crate::http::{HttpResult, Rejection, User};
use bytes::Bytes;
use http_body_util::{BodyExt, Full, Limited};
use hyper::StatusCode;
use hyper::header::{AUTHORIZATION, HOST, HeaderValue};
use hyper_util::rt::TokioIo;
use ottla_net::task::boxed;
use ottla_net::time;
use ottla_server::node::Node;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::task::JoinSet;

/// The route under `/control/` at which a node gets steps from the others.
pub(crate) const STEP_ROUTE: &str = "step";
const RESPONSE_BYTES_MAX: usize = 64 << 20;
/// This timeout is longer than any timeout within a step.
const STEP_TIME_MAX: Duration = Duration::from_secs(120);
/// How long to wait for a fenced node. A node that has just been resumed responds sooner, and must not be skipped.
const FENCED_TIME_MAX: Duration = Duration::from_millis(500);
/// An older step is rejected: it was queued at a paused node, and its control may have ended. A sender that is still
/// waiting sends it again.
const STEP_AGE_MS_MAX: i64 = 1000;

/// One node's part of a control. A development cluster runs one binary, so the encoding may change between releases.
///
/// `Hold` makes client requests wait until `Release`. `Forget` drops faults, skipped time and the files of deleted
/// topics. `ForgetProducers` drops the producer state of restored batches, whose producers may have written more since.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) enum Step {
    Faults,
    FailedRequests,
    Successes,
    ChaosHistory,
    Mark { mark: i64 },
    AddFault { id: u64, asked: Value },
    RemoveFaults { id: Option<u64> },
    Rebalance { group: String },
    GroupStatus { group: String },
    Evict { group: String, member_ids: Vec<String> },
    ReleaseRecords { group: String, member_ids: Vec<String>, except_node: i32 },
    Fence { transactional_id: String },
    Skip { ms: u64 },
    CleanLogs,
    Hold,
    Release,
    CatchUp { offset: i64 },
    Forget,
    ForgetProducers,
    Reset(ResetStep),
    Snapshot(SnapshotStep),
}

/// `Responded`, `Pause`, `ShowErrors`, `TakeFetched` and `Resume` are methods of
/// [`ottla_server::testing::state::consumers::Consumers`]. An offset comes with its topic and partition.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) enum ResetStep {
    Answered,
    Pause,
    NoteCoordinators,
    TakeHasLeftLogs,
    StartAt { offsets: Vec<(String, i32, i64)> },
    Commit { group: String, offsets: Vec<(String, i32, i64)> },
    ExpectMembers { counts: BTreeMap<String, usize> },
    ShowErrors,
    TakeFetched,
    Resume,
}

/// `Stage` copies the node's state, and `Write` stores that copy. `Keep` names it, or drops it if there is no name.
/// `Partitions` lists what a copy holds, and `Fill` writes it into the recreated topics.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) enum SnapshotStep {
    /// Waits until the coordinators have finished what they have begun.
    Settle,
    Stage {
        name: String,
        generation: Generation,
    },
    Write,
    Keep {
        name: Option<String>,
    },
    List,
    Partitions {
        name: String,
    },
    Fill {
        name: String,
    },
    Remove {
        name: String,
    },
}

/// Distinguishes the parts of a snapshot from those of an earlier one with the same name. It is stored in their files.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Generation {
    /// A random number.
    pub id: u64,
    /// The nodes that have a part.
    pub nodes: BTreeSet<i32>,
}

impl Step {
    /// Decodes a step from another node. Its timestamp can be compared, because both nodes run on one machine.
    pub(super) fn decode(node: &Node, body: Value) -> HttpResult<Step> {
        let (sent_ms, step): (i64, Step) =
            serde_json::from_value(body).map_err(|why| Rejection::bad(format!("invalid step: {why}")))?;
        let is_fresh = node.clock.now().wall_ms.saturating_sub(sent_ms) <= STEP_AGE_MS_MAX;
        if is_fresh { Ok(step) } else { Err(Rejection::new(StatusCode::REQUEST_TIMEOUT, "the step is too old")) }
    }
}

/// Runs a step on this node.
pub(super) trait LocalNode: Send + Sync {
    fn run(&self, step: Step) -> Pin<Box<dyn Future<Output = HttpResult> + Send + '_>>;
}

/// The nodes that take part in one control.
#[derive(Clone)]
pub(super) struct Nodes {
    pub node: Arc<Node>,
    local: Arc<dyn LocalNode>,
    peers: BTreeMap<i32, String>,
    /// The caller's credentials, which the other nodes check too.
    authorization: Option<HeaderValue>,
    /// The nodes that failed to respond to a step. They are sent no further steps.
    pub unreached: BTreeSet<i32>,
}

impl Nodes {
    pub(super) fn new(
        node: &Arc<Node>,
        local: Arc<dyn LocalNode>,
        peers: &BTreeMap<i32, String>,
        user: &User,
    ) -> Nodes {
        let authorization = user.authorization.clone();
        Nodes { node: Arc::clone(node), local, peers: peers.clone(), authorization, unreached: BTreeSet::new() }
    }

    fn is_known(&self, id: i32) -> bool {
        id == self.node.id || self.peers.contains_key(&id)
    }

    /// Returns the ids of all nodes.
    pub(super) fn ids(&self) -> BTreeSet<i32> {
        self.peers.keys().copied().chain([self.node.id]).collect()
    }

    /// Returns whether node `id` has responded to every step so far.
    pub(crate) fn has_responded(&self, id: i32) -> bool {
        self.is_known(id) && !self.unreached.contains(&id)
    }

    /// Rejects the operation `what` if the cluster has brokers whose admin listeners are unknown.
    pub(crate) fn check_known(&self, what: &str) -> HttpResult<()> {
        let other = self.node.metadata.image().alive_brokers().map(|broker| broker.id).find(|id| !self.is_known(*id));
        let Some(id) = other else { return Ok(()) };
        let why = format!("{what} needs a single broker, or a cluster of `ottla cluster`; there is also broker {id}");
        Err(Rejection::conflict(why))
    }

    /// Rejects the operation `what` if a node has failed to respond.
    pub(crate) fn check_reached(&self, what: &str) -> HttpResult<()> {
        let rejection = |id| Rejection::unavailable(format!("{what} needs every node, and node {id} does not respond"));
        self.unreached.first().map_or(Ok(()), |id| Err(rejection(id)))
    }

    /// Runs the step on all nodes concurrently. When all are done, returns their responses by node id, or the first
    /// error.
    pub(super) async fn all(&mut self, step: Step) -> HttpResult<Vec<(i32, Value)>> {
        let ids = self.peers.keys().copied().chain([self.node.id]);
        let mut tasks = JoinSet::new();
        for id in ids.filter(|id| !self.unreached.contains(id)) {
            let response = run_at(self.clone(), id, step.clone());
            tasks.spawn(boxed(async move { (id, response.await) }));
        }
        let mut responses = BTreeMap::new();
        while let Some(joined) = tasks.join_next().await {
            match joined.map_err(|_| Rejection::stopping())? {
                (id, Some(response)) => _ = responses.insert(id, response),
                (id, None) => _ = self.unreached.insert(id),
            }
        }
        responses.into_iter().map(|(id, response)| Ok((id, response?))).collect()
    }

    /// Runs the step on the coordinator `id`.
    pub(super) async fn one(&self, id: i32, step: Step) -> HttpResult {
        if !self.is_known(id) {
            return Err(Rejection::conflict(format!("the coordinator is broker {id}: ask its admin listener")));
        }
        let response = run_at(self.clone(), id, step).await;
        response
            .unwrap_or_else(|| Err(Rejection::unavailable(format!("the coordinator, broker {id}, does not respond"))))
    }

    /// Waits until every node has applied the controller's latest metadata, so that clients of any node see it.
    pub(crate) async fn catch_up(&mut self) -> HttpResult<()> {
        let step = self.catch_up_step().await?;
        self.all(step).await.map(drop)
    }

    /// Waits until this node has applied the controller's latest metadata. Another node that is frozen delays nothing.
    pub(crate) async fn catch_up_locally(&self) -> HttpResult<()> {
        let step = self.catch_up_step().await?;
        self.local.run(step).await.map(drop)
    }

    async fn catch_up_step(&self) -> HttpResult<Step> {
        let offset = self.node.controller.last_decided(TIMEOUT).await;
        let offset = offset.map_err(|error| rejected("the controller does not respond", &error))?;
        Ok(Step::CatchUp { offset })
    }
}

/// Runs the step on node `id`. Returns `None` if that node is down or paused.
async fn run_at(nodes: Nodes, id: i32, step: Step) -> Option<HttpResult> {
    let Some(address) = nodes.peers.get(&id) else { return Some(nodes.local.run(step).await) };
    let metadata = &nodes.node.metadata;
    let is_fenced = || metadata.image().broker(id).is_none_or(|broker| broker.fenced);
    let stays_fenced = async {
        let mut applied = metadata.subscribe();
        while applied.wait_for(|_| is_fenced()).await.is_ok() {
            time::sleep(FENCED_TIME_MAX).await;
            if is_fenced() {
                break;
            }
        }
    };
    let posting = async {
        loop {
            let body = serde_json::to_vec(&(nodes.node.clock.now().wall_ms, &step)).ok()?;
            match post(address, body, nodes.authorization.clone()).await {
                Some((StatusCode::REQUEST_TIMEOUT, _)) => {}
                posted => return posted,
            }
        }
    };
    let (status, response) = tokio::select! {
        posted = time::timeout(STEP_TIME_MAX, posting) => posted.ok()??,
        () = stays_fenced => return None,
    };
    match (status, response["error"].as_str()) {
        (StatusCode::OK, _) => Some(Ok(response)),
        // The node is starting.
        (StatusCode::SERVICE_UNAVAILABLE, _) if is_fenced() => None,
        (status, text) => Some(Err(Rejection::new(status, format!("node {id}: {}", text.unwrap_or_default())))),
    }
}

async fn post(address: &str, body: Vec<u8>, authorization: Option<HeaderValue>) -> Option<(StatusCode, Value)> {
    let body = Full::new(Bytes::from(body));
    let mut request = hyper::Request::post(format!("/control/{STEP_ROUTE}")).header(HOST, address).body(body).ok()?;
    request.headers_mut().extend(authorization.map(|value| (AUTHORIZATION, value)));
    let stream = TcpStream::connect(address).await.ok()?;
    stream.set_nodelay(true).ok()?;
    let (mut sender, connection) = hyper::client::conn::http1::handshake(TokioIo::new(stream)).await.ok()?;
    let exchange = async move {
        let (head, body) = sender.send_request(request).await.ok()?.into_parts();
        let body = Limited::new(body, RESPONSE_BYTES_MAX).collect().await.ok()?.to_bytes();
        Some((head.status, serde_json::from_slice(&body).ok()?))
    };
    tokio::join!(exchange, connection).0
}
