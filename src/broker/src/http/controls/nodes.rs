//! The nodes that take the steps of one control: this one, and the others of a development cluster over HTTP.

use super::{Control, PATIENCE, refused, snapshots};
use crate::http::login::User;
use crate::http::{Answer, Refusal};
use crate::node::Node;
use crate::time;
use bytes::Bytes;
use http_body_util::{BodyExt, Full, Limited};
use hyper::StatusCode;
use hyper::header::{AUTHORIZATION, HOST, HeaderValue};
use hyper_util::rt::TokioIo;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::task::JoinSet;

/// Under `/control/`.
pub const STEP_ROUTE: &str = "step";
const ANSWER_BYTES_MAX: usize = 64 << 20;
/// Longer than any step waits itself.
const STEP_TIME_MAX: Duration = Duration::from_secs(120);
/// For a node that the controller has fenced. One that has just been resumed answers sooner, and must not be left out.
const FENCED_TIME_MAX: Duration = Duration::from_millis(500);

/// An older step has waited for a frozen node, and its control may be over. A sender that still waits sends it again.
const STEP_AGE_MS_MAX: i64 = 1000;

/// A node's part of a control. The nodes of a development cluster run one binary, so it may change between releases.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Step {
    Faults,
    AddFault {
        id: u64,
        asked: Value,
    },
    RemoveFaults {
        id: Option<u64>,
    },
    Rebalance {
        group: String,
    },
    Fence {
        transactional_id: String,
    },
    Skip {
        ms: u64,
    },
    CleanLogs,
    Hold,
    Release,
    CatchUp {
        offset: i64,
    },
    /// Its faults, the time that was skipped, and the files of deleted topics.
    Forget,
    /// Those of restored batches may have gone on since.
    ForgetProducers,
    Snapshot(snapshots::Step),
}

impl Step {
    /// As another node has sent it, with the time of the machine that both run on.
    pub fn received(node: &Node, body: Value) -> Answer<Step> {
        let (sent_ms, step): (i64, Step) =
            serde_json::from_value(body).map_err(|why| Refusal::bad(format!("no step: {why}")))?;
        let is_fresh = node.clock.now().wall_ms.saturating_sub(sent_ms) <= STEP_AGE_MS_MAX;
        if is_fresh { Ok(step) } else { Err(Refusal::new(StatusCode::REQUEST_TIMEOUT, "the step is too old")) }
    }
}

/// See the module.
pub struct Nodes {
    control: Arc<Control>,
    pub node: Arc<Node>,
    authorization: Option<HeaderValue>,
    /// Those that have not answered a step, and get no further one.
    pub unreached: BTreeSet<i32>,
}

impl Nodes {
    pub fn new(control: &Arc<Control>, user: &User) -> Nodes {
        let (node, authorization) = (Arc::clone(&control.node), user.authorization.clone());
        Nodes { control: Arc::clone(control), node, authorization, unreached: BTreeSet::new() }
    }

    pub fn control(&self) -> &Control {
        &self.control
    }

    /// Refuses `what` in a cluster with brokers whose admin listeners are not known.
    pub fn check_known(&self, what: &str) -> Answer<()> {
        let is_known = |id: i32| id == self.node.id || self.control.peers.iter().any(|(peer, _)| *peer == id);
        match self.node.metadata.image().alive_brokers().find(|broker| !is_known(broker.id)) {
            None => Ok(()),
            Some(other) => Err(Refusal::conflict(format!(
                "{what} needs a single broker, or a cluster of `ottla cluster`; there is also broker {}",
                other.id
            ))),
        }
    }

    /// Refuses `what` if a node has not answered.
    pub fn check_reached(&self, what: &str) -> Answer<()> {
        let refusal = |id| Refusal::unavailable(format!("{what} needs every node, and node {id} does not answer"));
        self.unreached.first().map_or(Ok(()), |id| Err(refusal(id)))
    }

    /// Has every node take the step, all at once. Returns the answers by node, or a refusal when all are done.
    pub async fn all(&mut self, step: Step) -> Answer<Vec<(i32, Value)>> {
        let ids = self.control.peers.iter().map(|(id, _)| *id).chain([self.node.id]);
        let mut taking = JoinSet::new();
        for id in ids.filter(|id| !self.unreached.contains(id)) {
            let taken = take_at(Arc::clone(&self.control), id, step.clone(), self.authorization.clone());
            taking.spawn(async move { (id, taken.await) });
        }
        let mut answers = Vec::new();
        while let Some(taken) = taking.join_next().await {
            match taken.map_err(|_| Refusal::unavailable("the node stops"))? {
                (id, Some(answer)) => answers.push((id, answer)),
                (id, None) => _ = self.unreached.insert(id),
            }
        }
        answers.sort_by_key(|(id, _)| *id);
        answers.into_iter().map(|(id, answer)| Ok((id, answer?))).collect()
    }

    /// Has the coordinator `id` take the step.
    pub async fn one(&self, id: i32, step: Step) -> Answer {
        if id != self.node.id && !self.control.peers.iter().any(|(peer, _)| *peer == id) {
            return Err(Refusal::conflict(format!("the coordinator is broker {id}: ask its admin listener")));
        }
        let taken = take_at(Arc::clone(&self.control), id, step, self.authorization.clone()).await;
        taken.unwrap_or_else(|| Err(Refusal::unavailable(format!("the coordinator, broker {id}, does not answer"))))
    }

    /// Returns when every node has all that the controller has decided, also for a client of another node.
    pub async fn catch_up(&mut self) -> Answer<()> {
        let offset = self.node.controller.last_decided(PATIENCE).await;
        let offset = offset.map_err(|error| refused("the controller does not answer", &error))?;
        self.all(Step::CatchUp { offset }).await.map(drop)
    }
}

/// `None` if that node is down or frozen.
async fn take_at(control: Arc<Control>, id: i32, step: Step, authorization: Option<HeaderValue>) -> Option<Answer> {
    let Some((_, address)) = control.peers.iter().find(|(peer, _)| *peer == id) else {
        return Some(Box::pin(control.take(step)).await);
    };
    let metadata = &control.node.metadata;
    let is_fenced = || metadata.image().broker(id).is_none_or(|broker| broker.fenced);
    let gone = async {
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
            let body = serde_json::to_vec(&(control.node.clock.now().wall_ms, &step)).ok()?;
            match post(address, body, authorization.clone()).await {
                Some((StatusCode::REQUEST_TIMEOUT, _)) => {}
                posted => return posted,
            }
        }
    };
    let (status, answer) = tokio::select! {
        posted = time::timeout(STEP_TIME_MAX, posting) => posted.ok()??,
        () = gone => return None,
    };
    match (status, answer["error"].as_str()) {
        (StatusCode::OK, _) => Some(Ok(answer)),
        // It starts.
        (StatusCode::SERVICE_UNAVAILABLE, _) if is_fenced() => None,
        (status, text) => Some(Err(Refusal::new(status, format!("node {id}: {}", text.unwrap_or_default())))),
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
        let body = Limited::new(body, ANSWER_BYTES_MAX).collect().await.ok()?.to_bytes();
        Some((head.status, serde_json::from_slice(&body).ok()?))
    };
    tokio::join!(exchange, connection).0
}
