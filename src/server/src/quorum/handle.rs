//! Sends requests to the active controller, in this process or on another node. Handlers use only this type.
//!
//! Invariant: a request goes to one controller at a time. It goes to the next one only if the one before is not active,
//! does not answer, or has been replaced. The request may then have been carried out already, as with Kafka's brokers.

use super::cache::MetadataCache;
use super::channel::{Channel, ControllerKind};
use super::envelope::{Body, Sender};
use super::inbox::ControllerInbox;
use super::metadata_log::MetadataLogReader;
use super::observers::Observers;
use super::raft_metrics::RaftMetrics;
use super::rejected_peers::RejectedPeers;
use super::request::{ControllerRequest, Outcome};
use crate::limits::waits::Waits;
use crate::peers::{Dialer, is_hang_up};
use bytes::Bytes;
use ottla_base::errors::{ApiError, KafkaError};
use ottla_controller::wire::{ControllerResponse, Decided, Question, QuorumDescription, QuorumLeader, VoterRequest};
use ottla_metadata::requests::{Request, Response};
use ottla_net::time::{self, Instant};
use ottla_protocol::messages::api_versions_response::ApiVersion;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;
use tokio::sync::{Semaphore, watch};

/// How long a description of the quorum may take.
pub(crate) const DESCRIBE_QUORUM_TIMEOUT_MS: i32 = 5_000;
/// How long a change of the voters may take, the search for the leader included.
pub(crate) const CHANGE_VOTERS_TIMEOUT_MS: i32 = 15_000;
/// How long to wait for a leader change before retrying the same controller.
const RETRY: Duration = Duration::from_millis(20);
/// The longest pause between attempts at a controller that closes the connection instead of answering.
const RETRY_MAX: Duration = Duration::from_secs(1);
/// How long an answer is still awaited once another controller leads. Sending the request again could carry it out
/// twice.
const GRACE: Duration = Duration::from_millis(200);
/// The maximum number of client requests in flight to a remote controller. Each takes a connection before any
/// permission is checked.
const FOR_CLIENTS_MAX: usize = 16;

/// Returns when the controller `asked` has been replaced as leader, and has had [`GRACE`] to answer.
async fn replaced(mut leader: watch::Receiver<QuorumLeader>, asked: i32) {
    if leader.wait_for(|leader| leader.id >= 0 && leader.id != asked).await.is_err() {
        // The node is stopping.
        return std::future::pending().await;
    }
    time::sleep(GRACE).await;
}

/// The controller in this process.
#[derive(Clone, Debug)]
pub struct OwnController {
    pub inbox: ControllerInbox,
    /// The metadata log, for observers and for those who fetch a snapshot.
    pub log: MetadataLogReader,
    /// The brokers that follow the metadata log.
    pub observers: Arc<Observers>,
}

/// The client of the active controller, local or remote.
#[derive(Debug)]
pub struct ControllerHandle {
    node_id: i32,
    /// This node's own controller, active or not.
    own: Option<OwnController>,
    /// The active controller, as far as this node knows.
    leader: watch::Receiver<QuorumLeader>,
    channel: Channel,
    for_clients: Semaphore,
    dialer: Arc<Dialer>,
    rejected_peers: RejectedPeers,
    metadata: Arc<MetadataCache>,
    broker_epoch: AtomicI64,
    waits: Waits,
    raft_metrics: Arc<RaftMetrics>,
}

impl ControllerHandle {
    /// Creates the handle. `own` is this node's controller, if it has one. `leader` says which controller is active.
    /// `authorizer` has the settings of this node's authorizer, if it has one.
    pub fn new(
        node_id: i32,
        cluster_id: &str,
        own: Option<OwnController>,
        leader: watch::Receiver<QuorumLeader>,
        metadata: Arc<MetadataCache>,
        dialer: Arc<Dialer>,
        authorizer: Option<String>,
    ) -> ControllerHandle {
        let channel = Channel::new(cluster_id, Arc::clone(&dialer), authorizer);
        let for_clients = Semaphore::new(FOR_CLIENTS_MAX);
        ControllerHandle {
            node_id,
            own,
            leader,
            channel,
            for_clients,
            dialer,
            metadata,
            rejected_peers: RejectedPeers::default(),
            broker_epoch: AtomicI64::new(-1),
            waits: Waits::default(),
            raft_metrics: Arc::default(),
        }
    }

    /// Replaces the default time limits.
    #[must_use]
    pub fn with_waits(self, waits: Waits) -> ControllerHandle {
        ControllerHandle { waits, ..self }
    }

    /// Attaches the metrics of this node's controller or observer.
    #[must_use]
    pub fn with_raft_metrics(self, raft_metrics: Arc<RaftMetrics>) -> ControllerHandle {
        ControllerHandle { raft_metrics, ..self }
    }

    pub fn raft_metrics(&self) -> &RaftMetrics {
        &self.raft_metrics
    }

    /// This node's own controller, active or not.
    pub(crate) fn own(&self) -> Option<&OwnController> {
        self.own.as_ref()
    }

    /// The active controller, as this node knows.
    pub fn leader(&self) -> QuorumLeader {
        self.leader.borrow().clone()
    }

    /// Returns why there is no active controller to ask, as far as this node knows. `None` when nothing is known to be
    /// wrong.
    pub fn why_out_of_reach(&self) -> Option<String> {
        let leader = self.leader();
        if leader.id >= 0 {
            let (_, host, port) = leader.endpoints.first().filter(|_| leader.id != self.node_id)?;
            return self.dialer.outage(host, *port);
        }
        let outages = self.dialer.outages();
        if self.are_credentials_rejected() {
            let causes = Vec::from_iter(self.rejected_peers.cause().into_iter().chain(outages));
            return Some(format!("credentials are rejected between the nodes: {}", causes.join("; ")));
        }
        Some(match outages.is_empty() {
            true => "the controllers have no leader".to_owned(),
            false => format!("the controllers have no leader that this node knows of: {}", outages.join("; ")),
        })
    }

    /// Whether a controller rejects this node, or this node's controller keeps rejecting a peer.
    pub fn are_credentials_rejected(&self) -> bool {
        self.dialer.is_rejected() || self.rejected_peers.cause().is_some()
    }

    pub(crate) fn rejected_peers(&self) -> &RejectedPeers {
        &self.rejected_peers
    }

    /// Whether the active controller is in this process.
    pub fn is_own_active(&self) -> bool {
        self.own.is_some() && self.leader.borrow().id == self.node_id
    }

    /// Returns the APIs of the most recently reached controller, if it runs Apache Kafka.
    pub(crate) fn apis_of_kafka(&self) -> Option<Arc<[ApiVersion]>> {
        match self.channel.kind() {
            Some(ControllerKind::Kafka(apis)) if self.own.is_none() => Some(apis),
            _ => None,
        }
    }

    /// Whether the controller that was reached last is one of Apache Kafka.
    pub fn is_kafka(&self) -> bool {
        self.apis_of_kafka().is_some()
    }

    /// Epoch of this broker's registration; −1 before it registered.
    pub fn broker_epoch(&self) -> i64 {
        self.broker_epoch.load(Ordering::Acquire)
    }

    pub fn set_broker_epoch(&self, epoch: i64) {
        // Keep the highest epoch. Epochs are metadata offsets, and the metadata being applied may be older than the
        // controller's latest response.
        self.broker_epoch.fetch_max(epoch, Ordering::AcqRel);
    }

    /// Sends a request and waits for the decision to be committed. Returns REQUEST_TIMED_OUT after `timeout_ms`.
    pub async fn request(&self, request: Request, timeout_ms: i32) -> Result<Response, ApiError> {
        self.decided(ControllerRequest::Decide(&request, None), limit_of(timeout_ms)).await.0
    }

    /// Sends a request and waits a limited time for this node to apply the decision, so that a client finds what it has
    /// created.
    pub async fn request_and_apply(&self, request: Request, timeout_ms: i32) -> Result<Response, ApiError> {
        self.request_for(None, request, timeout_ms).await
    }

    /// Does [`ControllerHandle::request_and_apply`] in the name of a client that this broker has authorized.
    pub(crate) async fn request_for(
        &self,
        sender: Option<&Sender>,
        request: Request,
        timeout_ms: i32,
    ) -> Result<Response, ApiError> {
        let (result, offset) = self.decided(ControllerRequest::Decide(&request, sender), limit_of(timeout_ms)).await;
        self.apply_briefly(offset).await;
        result
    }

    /// Sends a request and waits without a limit for this node to apply the decision: it may have to recover logs
    /// first.
    pub async fn request_until_applied(&self, request: Request, timeout_ms: i32) -> Result<Response, ApiError> {
        let (result, offset) = self.decide(request, timeout_ms).await;
        self.metadata.wait_applied(offset).await;
        result
    }

    /// Sends a request, and also returns the offset of the metadata that the answer depends on.
    pub async fn decide(&self, request: Request, timeout_ms: i32) -> Decided {
        let deadline = Instant::now() + limit_of(timeout_ms);
        match self.decided(ControllerRequest::Decide(&request, None), limit_of(timeout_ms)).await {
            (result, Some(offset)) => (result, offset),
            (result, None) => match self.last_decided(deadline.duration_since(Instant::now())).await {
                Ok(offset) => (result, offset),
                Err(error) => (Err(error), -1),
            },
        }
    }

    /// Returns the metadata offset that covers every decision so far, including those requested through other nodes.
    pub async fn last_decided(&self, limit: Duration) -> Result<i64, ApiError> {
        let (decided, offset) = self.decided(ControllerRequest::LastCommitted, limit).await;
        decided.map(|_| offset.unwrap_or(-1))
    }

    /// Forwards a client's request, and returns the response's body once this node has applied the result. Returns
    /// `None` if the request is not forwarded. If `is_for_kafka_only` is set, only Kafka controllers get it.
    pub(crate) async fn forward(
        &self,
        sender: &Sender,
        body: &Body,
        is_for_kafka_only: bool,
        limit: Duration,
    ) -> Option<Result<Bytes, KafkaError>> {
        match self.ask(ControllerRequest::Forward { sender, body, is_for_kafka_only }, limit).await {
            Some(Outcome::Forwarded(Ok(response), offset)) => {
                self.apply_briefly(offset).await;
                Some(Ok(response))
            }
            Some(Outcome::Forwarded(Err(error), _)) => Some(Err(error)),
            Some(_) => None,
            None => Some(Err(KafkaError::RequestTimedOut)),
        }
    }

    /// Asks the active controller to change the voters.
    pub(crate) async fn change_voters(&self, sender: Option<&Sender>, request: VoterRequest) -> Result<(), ApiError> {
        match self.ask(ControllerRequest::ChangeVoters(&request, sender), limit_of(CHANGE_VOTERS_TIMEOUT_MS)).await {
            Some(Outcome::Responded(ControllerResponse::VotersChanged(result))) => result,
            Some(_) => Err(ApiError::bare(KafkaError::UnknownServerError)),
            None => Err(ApiError::bare(KafkaError::RequestTimedOut)),
        }
    }

    /// The state of the quorum; `None` when no controller answers in time.
    pub async fn describe_quorum(&self) -> Option<QuorumDescription> {
        match self.ask(ControllerRequest::Peer(&Question::DescribeQuorum), limit_of(DESCRIBE_QUORUM_TIMEOUT_MS)).await {
            Some(Outcome::Responded(ControllerResponse::Quorum(quorum))) => Some(quorum),
            _ => None,
        }
    }

    /// Waits a limited time for this node to apply the record at `offset`, or all that is committed now.
    pub(crate) async fn apply_briefly(&self, offset: Option<i64>) {
        let applied = async {
            let offset = match offset {
                Some(offset) => offset,
                None => self.last_decided(self.waits.metadata_apply).await.unwrap_or(-1),
            };
            self.metadata.wait_applied(offset).await
        };
        // Ignore a timeout: the decision is committed even if this node has not applied it yet.
        let _ = time::timeout(self.waits.metadata_apply, applied).await;
    }

    /// Sends a request, and returns the decision with its offset, if the controller reports an offset.
    async fn decided(
        &self,
        request: ControllerRequest<'_>,
        limit: Duration,
    ) -> (Result<Response, ApiError>, Option<i64>) {
        match self.ask(request, limit).await {
            Some(Outcome::Decided(result, offset)) => (result, offset),
            Some(_) => (Err(ApiError::bare(KafkaError::UnknownServerError)), Some(-1)),
            None => (Err(ApiError::bare(KafkaError::RequestTimedOut)), Some(-1)),
        }
    }

    /// Looks for the active controller until it answers; `None` when that takes longer than `limit`.
    async fn ask(&self, request: ControllerRequest<'_>, limit: Duration) -> Option<Outcome> {
        // Kafka's controller also drops a request whose time is over before it begins.
        if limit.is_zero() {
            return None;
        }
        let deadline = Instant::now() + limit;
        // Box the future, or its size would be added to the future of every handler that may call the controller.
        time::timeout_at(deadline, Box::pin(self.ask_until(request, deadline))).await.ok()
    }

    async fn ask_until(&self, request: ControllerRequest<'_>, deadline: Instant) -> Outcome {
        let mut leader = self.leader.clone();
        let mut pause = RETRY;
        loop {
            let active = leader.borrow_and_update().clone();
            let outcome = tokio::select! {
                biased;
                outcome = self.ask_at(&active, request, deadline) => outcome,
                () = replaced(leader.clone(), active.id) => Ok(None),
            };
            pause = if outcome.as_ref().is_err_and(is_hang_up) { (2 * pause).min(RETRY_MAX) } else { RETRY };
            match outcome {
                Ok(Some(outcome)) if !outcome.is_not_controller() => return outcome,
                Ok(_) => {}
                Err(error) => tracing::debug!(%error, "controller {} does not answer", active.id),
            }
            // The channel fails only when the node stops.
            let _ = time::timeout(pause, leader.changed()).await;
        }
    }

    async fn ask_at(
        &self,
        active: &QuorumLeader,
        request: ControllerRequest<'_>,
        deadline: Instant,
    ) -> io::Result<Option<Outcome>> {
        if let Some(own) = self.own.as_ref().filter(|_| active.id == self.node_id) {
            let Some(question) = request.question() else { return Ok(Some(Outcome::NotForwarded)) };
            return Ok(own.inbox.respond(question, request.requester()).await.map(Outcome::of));
        }
        let Some((_, host, port)) = active.endpoints.first() else { return Ok(None) };
        let _turn = match request {
            ControllerRequest::Forward { .. } | ControllerRequest::Decide(_, Some(_)) => {
                self.for_clients.acquire().await.ok()
            }
            _ => None,
        };
        request.send(&self.channel, (host, *port), active.epoch, deadline).await.map(Some)
    }
}

fn limit_of(timeout_ms: i32) -> Duration {
    Duration::from_millis(u64::try_from(timeout_ms).unwrap_or(0))
}

#[cfg(test)]
mod tests {
    use super::*;
    use ottla_metadata::requests::BrokerHeartbeat;
    use tokio::net::TcpListener;

    #[test]
    fn metadata_that_is_applied_late_does_not_bring_an_old_registration_back() {
        let nobody = QuorumLeader { id: -1, epoch: 0, endpoints: Vec::new() };
        let handle = ControllerHandle::new(
            5,
            "cluster",
            None,
            watch::channel(nobody).1,
            MetadataCache::new(),
            Arc::default(),
            None,
        );
        assert_eq!(handle.broker_epoch(), -1);
        for (epoch, known) in [(7, 7), (9, 9), (7, 9)] {
            handle.set_broker_epoch(epoch);
            assert_eq!(handle.broker_epoch(), known);
        }
    }

    #[tokio::test]
    async fn a_question_to_a_controller_that_has_fallen_silent_goes_to_the_next_one() {
        let listeners =
            [TcpListener::bind("127.0.0.1:0").await.unwrap(), TcpListener::bind("127.0.0.1:0").await.unwrap()];
        let leads = |n: usize| QuorumLeader {
            id: n as i32,
            epoch: n as i32,
            endpoints: vec![("CONTROLLER".into(), "127.0.0.1".into(), listeners[n].local_addr().unwrap().port())],
        };
        let (leader, known) = watch::channel(leads(0));
        let handle = ControllerHandle::new(5, "cluster", None, known, MetadataCache::new(), Arc::default(), None);
        let request = Request::BrokerHeartbeat(BrokerHeartbeat {
            broker_id: 5,
            broker_epoch: 1,
            current_metadata_offset: 0,
            want_fence: false,
            want_shut_down: false,
            offline_log_dirs: Vec::new(),
            full_log_dirs: Vec::new(),
            short_log_dirs: Vec::new(),
            cordoned_log_dirs: None,
            log_reports: None,
        });
        let asked = async {
            // Both controllers accept the connection and never respond.
            let first = listeners[0].accept().await.unwrap();
            leader.send_replace(leads(1));
            let second = listeners[1].accept().await.unwrap();
            drop((first, second));
        };
        tokio::select! {
            response = handle.request(request, 30_000) => panic!("{response:?}"),
            () = asked => {}
        }
    }
}
