//! The context of a request: its connection, its caller, and the checks of permissions, quotas and faults on it.

mod api;
mod races;

use super::output::FrameBuilder;
use super::own_fields::Exchange;
use super::reply::Reply;
use crate::access::authorization::{Audit, Caller};
use crate::access::listeners::Guard;
use crate::limits::budget::RequestMemory;
use crate::limits::connection_limits::Activity;
use crate::limits::quotas::Client;
use crate::limits::unauthenticated::Unauthenticated;
use crate::node::Node;
use crate::quorum::envelope::Sender;
use crate::replica::replica::{QueuedAppend, Replica};
use crate::telemetry::audit;
use crate::telemetry::metrics::ErrorCounts;
use crate::testing::state::as_version::{self, Release};
use crate::testing::state::consumers::Pause;
use crate::testing::state::faults::{FaultTarget, Tap};
use crate::testing::state::observer::Observed;
use bytes::{BufMut, BytesMut};
use kafka_protocol::protocol::Encodable;
use ottla_base::clock::Now;
use ottla_base::errors::{ApiError, KafkaError};
use ottla_base::ids::Uuid;
use ottla_base::sync::Mutex;
use ottla_diagnostics::Cause;
use ottla_metadata::acl::{Operation, Resource};
use ottla_metadata::audit::{Entry, Requester};
use ottla_metadata::requests::{Request, Response};
use ottla_net::time::Instant;
use ottla_protocol::api::{Listener, PEER};
use ottla_protocol::frame::finish_frame;
use ottla_protocol::header::{RequestHeader, put_response_header};
use ottla_storage::log::{Producer, TxnCheck};
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicI32, AtomicU32, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

pub use api::*;
pub(crate) use races::Racing;

#[derive(Debug)]
pub struct ConnectionInfo {
    /// An id that is never reused within this process.
    pub number: usize,
    pub node: Arc<Node>,
    /// The table of APIs, for the handlers that need it. The owner of the connection sets it.
    pub apis: &'static [Api],
    /// Name of the listener that accepted it.
    pub listener: Arc<str>,
    /// Whether the connection is on a controller listener, which serves only controller APIs.
    pub is_controller: bool,
    /// Whether this is an internal connection through which the node calls its own handlers, after it has checked the
    /// user's permissions.
    pub is_own: bool,
    pub peer: SocketAddr,
    /// The listener's TLS and SASL settings at the time when the connection was accepted.
    pub guard: Arc<Guard>,
    /// The connection's place among the unauthenticated ones, if the listener has TLS or SASL.
    pub unauthenticated: Option<Unauthenticated>,
    /// The authenticated peer, once it is known.
    pub caller: OnceLock<Caller>,
    /// The number of Produces with batches that are not in their inboxes yet. No other may start meanwhile, or batches
    /// could be reordered.
    pub unordered: AtomicUsize,
    /// The pause in reading that begins once the responses are written. The connection takes the value.
    pub throttle_ms: AtomicU32,
    /// Defers appends while more Produces are already buffered.
    pub cork: Cork,
    /// Reports the connection's activity to the connection limits.
    pub activity: Arc<Activity>,
    /// The id of the follower that fetches on this connection, or −1.
    pub follower: AtomicI32,
    /// Whether a request header has identified the peer as a node of the cluster.
    pub announced_node: AtomicBool,
    /// Whether the client has asked for a share session.
    pub shares: AtomicBool,
    /// Whether a ConsumerGroupHeartbeat has succeeded on this connection.
    pub has_heartbeat: AtomicBool,
    /// Whether the client has described a group, as admin tools do.
    pub has_described_group: AtomicBool,
    /// Whether the client has committed offsets without being a member.
    pub has_committed: AtomicBool,
    /// The hash of the last group whose offsets the client has reset.
    pub last_reset: Mutex<Option<i32>>,
    /// Software name and version from ApiVersions v3+.
    pub software: OnceLock<(String, String)>,
    /// The client id of its first request, shortened.
    pub client_id: OnceLock<String>,
    /// The address that the client has reached. It is set only if diagnostics are enabled.
    pub local: Option<SocketAddr>,
    pub observed: Mutex<Observed>,
}

/// The number of the next connection, on whichever listener.
static NEXT_NUMBER: AtomicUsize = AtomicUsize::new(0);

impl ConnectionInfo {
    /// Creates an unauthenticated connection to a broker's listener.
    pub fn new(
        node: &Arc<Node>,
        listener: Arc<str>,
        peer: SocketAddr,
        guard: Arc<Guard>,
        activity: Arc<Activity>,
    ) -> ConnectionInfo {
        ConnectionInfo {
            number: NEXT_NUMBER.fetch_add(1, Ordering::Relaxed),
            node: Arc::clone(node),
            apis: &[],
            listener,
            is_controller: false,
            is_own: false,
            peer,
            guard,
            unauthenticated: None,
            caller: OnceLock::new(),
            unordered: AtomicUsize::new(0),
            throttle_ms: AtomicU32::new(0),
            cork: Cork::default(),
            activity,
            follower: AtomicI32::new(-1),
            announced_node: false.into(),
            shares: false.into(),
            has_heartbeat: false.into(),
            has_described_group: false.into(),
            has_committed: false.into(),
            last_reset: Mutex::default(),
            software: OnceLock::new(),
            client_id: OnceLock::new(),
            local: None,
            observed: Mutex::default(),
        }
    }

    /// Returns the older Kafka release to emulate for this client. Requests between nodes can use all versions.
    pub(crate) fn as_version(&self) -> Option<&'static Release> {
        self.node.testing.as_version.filter(|_| !self.is_of_node())
    }

    /// Whether the peer is a node of the cluster rather than a client.
    ///
    /// Every connection of a `Dialer` announces itself. Kafka's brokers do not, and are known once they have
    /// fetched as followers. With an authorizer, both ways need CLUSTER_ACTION.
    pub(crate) fn is_of_node(&self) -> bool {
        self.is_controller
            || self.follower.load(Ordering::Relaxed) >= 0
            || self.announced_node.load(Ordering::Relaxed) && self.may_act_as_node()
    }

    /// Whether the peer has CLUSTER_ACTION. Any client can claim to be a node, so a claim alone must grant nothing.
    pub(crate) fn may_act_as_node(&self) -> bool {
        let Some(authorization) = &self.node.security.authorization else { return true };
        self.caller().is_some_and(|caller| {
            authorization.authorize(caller, PEER, Operation::ClusterAction, Resource::Cluster, Audit::Quiet).is_ok()
        })
    }

    /// Whether the peer has come by the only listener on which a broker may speak for another user.
    pub(crate) fn is_inter_broker(&self) -> bool {
        *self.listener == *self.node.config.inter_broker_listener
    }

    pub(crate) fn caller(&self) -> Option<&Caller> {
        self.caller.get()
    }

    /// Returns the connection's entry in the pool of unauthenticated connections, or `None` once it has a principal.
    pub(crate) fn unknown(&self) -> Option<&Unauthenticated> {
        self.unauthenticated.as_ref().filter(|_| self.caller().is_none())
    }

    /// Records the authenticated peer and returns it. After a re-authentication, returns the peer of the first login.
    pub fn admit(&self, caller: Caller) -> &Caller {
        self.unauthenticated.iter().for_each(Unauthenticated::leave);
        self.caller.get_or_init(|| caller)
    }

    /// Returns the id by which share sessions know the connection. They learn of its end before the id can be reused.
    pub(crate) fn share_id(&self) -> u64 {
        self.shares.store(true, Ordering::Relaxed);
        std::ptr::from_ref(self).addr() as u64
    }

    pub(crate) fn listener_type(&self) -> Listener {
        if self.is_controller { Listener::Controller } else { Listener::Broker }
    }
}

/// Collects the appends of Produces that have been read together, so that one write covers them all. Half of the
/// kernel's cost of a 16 KiB append is fixed, and does not grow for 64 KiB.
///
/// Owner: the connection's task. It sets the cork before it starts a Produce that is followed by other buffered ones,
/// and removes it in the same poll. No append is deferred across a wait.
#[derive(Debug, Default)]
pub struct Cork {
    is_on: AtomicBool,
    held: Mutex<Vec<Held>>,
}

/// A replica, and the first batch that is held back for it.
#[derive(Debug)]
struct Held {
    replica: Arc<Replica>,
    producer: Option<Producer>,
    txn: TxnCheck,
}

impl Cork {
    /// Holds back the appends from here on.
    pub(crate) fn set(&self) {
        self.is_on.store(true, Ordering::Relaxed);
    }

    pub(crate) fn is_set(&self) -> bool {
        self.is_on.load(Ordering::Relaxed)
    }

    /// Removes the cork, and writes the appends that were held back.
    #[inline]
    pub(crate) fn take_off(&self) {
        if self.is_on.load(Ordering::Relaxed) {
            self.is_on.store(false, Ordering::Relaxed);
            // Take the list first, so that its lock is not held during the writes.
            let held = std::mem::take(&mut *self.held.lock());
            held.iter().for_each(|held| held.replica.append_entered());
        }
    }

    /// Returns the transaction check of a deferred batch of this producer. It is valid for the next batch too, and
    /// asking the replica again would split the write.
    pub(crate) fn verified(&self, replica: &Arc<Replica>, producer: Producer) -> Option<TxnCheck> {
        let is_same = |held: &&Held| Arc::ptr_eq(&held.replica, replica) && held.producer == Some(producer);
        self.held.lock().iter().find(is_same).map(|held| held.txn).filter(|txn| *txn != TxnCheck::None)
    }

    /// Enqueues `work` without writing it. Returns it if the cork is not set or the inbox is full.
    pub(crate) fn hold(&self, replica: &Arc<Replica>, work: QueuedAppend) -> Option<QueuedAppend> {
        if !self.is_set() {
            return Some(work);
        }
        let producer = work.append.batches.first().map(|batch| Producer::of(&batch.header));
        let txn = work.append.txn;
        let rejected = replica.enter_append(work);
        if rejected.is_none() {
            let mut held = self.held.lock();
            if !held.iter().any(|other| Arc::ptr_eq(&other.replica, replica)) {
                held.push(Held { replica: Arc::clone(replica), producer, txn });
            }
        }
        rejected
    }
}

/// The time that a request took on the data workers. Kafka counts the time on its request and network threads. Writing
/// the response is not counted here.
#[derive(Debug, Default)]
pub struct Spent(Mutex<Spending>);

#[derive(Debug, Default)]
struct Spending {
    before: Duration,
    since: Option<Instant>,
    is_settled: bool,
}

impl Spent {
    /// Charges the time spent so far to the quota, once. Returns the throttle time in milliseconds, which some handlers
    /// need before they make the response.
    pub(crate) fn settle(&self, context: &RequestContext) -> i32 {
        let spent = {
            let mut spending = self.0.lock();
            if std::mem::replace(&mut spending.is_settled, true) {
                return 0;
            }
            spending.before + spending.since.map_or(Duration::ZERO, |since| since.elapsed())
        };
        context.node().quotas.request.record(context.client(), spent.as_nanos() as f64 * (100.0 / 1e9))
    }

    /// Runs a part of the request, and adds the time that it takes.
    pub(crate) fn measure<R>(&self, f: impl FnOnce() -> R) -> R {
        let started = Instant::now();
        self.0.lock().since = Some(started);
        let result = f();
        let mut spending = self.0.lock();
        spending.before += started.elapsed();
        spending.since = None;
        result
    }

    /// Exempts the request from the request quota, as for replication.
    pub(crate) fn exempt(&self) {
        self.0.lock().is_settled = true;
    }
}

#[derive(Clone, Debug)]
pub struct RequestContext {
    pub connection: Arc<ConnectionInfo>,
    pub header: RequestHeader,
    /// The time at which the request was read.
    pub received: Now,
    /// The length of the request's frame, without the size prefix.
    pub frame_bytes: usize,
    /// The request's processing time. It is measured only while a request quota is configured.
    pub spent: Option<Arc<Spent>>,
    /// The original client, if a broker has forwarded the request.
    pub forwarded: Option<Arc<Caller>>,
    /// Collects the faults, names and errors of a client's request. A Produce or Fetch has a tap only if the node [is
    /// tapped](Node::is_tapped), or once the request has failed.
    pub tap: Option<Arc<Tap>>,
    /// Ottla's own fields, if an Ottla broker has sent the request to a controller.
    pub own: Option<Arc<Exchange>>,
    /// The memory of a Produce, unless it is too small to need a reservation.
    pub memory: Option<RequestMemory>,
}

impl RequestContext {
    /// Stamps a request with its time of arrival.
    pub fn new(connection: &Arc<ConnectionInfo>, header: RequestHeader, frame_bytes: usize) -> RequestContext {
        let received = connection.node.clock.now();
        // Quotas do not apply between nodes, and before a login there is no user to charge.
        let is_limited = !matches!(header.api_key, PEER | ENVELOPE_KEY) && connection.caller().is_some();
        let spent = (is_limited && connection.node.quotas.request.is_enabled()).then(Arc::default);
        let connection = Arc::clone(connection);
        RequestContext {
            connection,
            header,
            received,
            frame_bytes,
            spent,
            forwarded: None,
            tap: None,
            own: None,
            memory: None,
        }
    }

    pub(crate) fn node(&self) -> &Arc<Node> {
        &self.connection.node
    }

    pub(crate) fn version(&self) -> i16 {
        self.header.api_version
    }

    /// The client id, empty when it sent none.
    pub(crate) fn client_id(&self) -> &str {
        self.header.client_id()
    }

    /// Returns the client. `None` before a login, when only ApiVersions is served.
    pub(crate) fn caller(&self) -> Option<&Caller> {
        self.forwarded.as_deref().or(self.connection.caller())
    }

    /// Returns the client's identity, for a request that is forwarded to a controller.
    pub(crate) fn sender(&self) -> Option<Sender> {
        let Caller { principal, address, has_delegation_token } = self.caller()?;
        let principal = principal.clone();
        let client_id = self.header.client_id.clone();
        Some(Sender { principal, address: *address, has_delegation_token: *has_delegation_token, client_id })
    }

    /// Returns the client as the audit log names it. `None` for the node's own requests.
    pub(crate) fn requester(&self) -> Option<Requester> {
        Some(self.caller()?.requester(self.client_id()))
    }

    /// Asks the controller for a change in the client's name, and waits a limited time for this node to apply it.
    pub(crate) async fn decide(&self, request: Request, timeout_ms: i32) -> Result<Response, ApiError> {
        self.node().controller.request_for(self.sender().as_ref(), request, timeout_ms).await
    }

    /// Logs the changes that this request has made without the controller.
    pub(crate) fn audit(&self, describe: impl FnOnce(&mut Entry)) {
        if audit::is_enabled() {
            let mut entry = Entry::new(self.requester().as_ref());
            describe(&mut entry);
            audit::log(&entry);
        }
    }

    /// Checks a permission, and logs a denial. The error is that of the resource's type, or an injected one.
    pub(crate) fn authorize(&self, operation: Operation, resource: Resource<'_>) -> Result<(), KafkaError> {
        let permitted = self.check_permission(operation, resource, Audit::Rejection);
        permitted.inspect_err(|_| self.tap.iter().for_each(|tap| tap.note_failed(resource)))?;
        self.injected(FaultTarget::Resource(resource))
    }

    /// Returns the error that a test injects for `target`. Handlers call it where they check no permission.
    #[inline]
    pub(crate) fn injected(&self, target: FaultTarget<'_>) -> Result<(), KafkaError> {
        let Some(tap) = &self.tap else { return Ok(()) };
        tap.meet(self.node(), &self.header, self.connection.peer, target)?;
        Racing::of(self).map_or(Ok(()), |racing| racing.check_target(target))
    }

    /// Whether the node acts as an older release, which lists the APIs of this feature and has it switched off.
    pub(crate) fn predates(&self, feature: &str) -> bool {
        self.connection.as_version().is_some_and(|release| as_version::finalized(release, feature) == 0)
    }

    /// Maps the error of a member's heartbeat. Clients treat a missing group as fatal, so they are made to rejoin if a
    /// test control has removed it.
    pub(crate) fn for_member(&self, member_epoch: i32, failure: ApiError) -> ApiError {
        let is_removed = self.node().has_forgotten_clients();
        match failure.error {
            KafkaError::GroupIdNotFound if is_removed && member_epoch != 0 => {
                ApiError::bare(KafkaError::UnknownMemberId)
            }
            _ => failure,
        }
    }

    /// Tells the test controls that a member has received a response from its coordinator.
    pub(crate) fn on_member_response(&self, group_id: &str, member_id: &str) {
        if let Some(controls) = &self.node().testing.controls {
            controls.consumers.on_responded(group_id, member_id, &self.connection.activity);
        }
    }

    /// Returns the stage of the pause, if a reset is withholding records from clients until all group members know
    /// about the reset.
    pub(crate) fn fetch_pause(&self) -> Option<Pause> {
        self.tap.as_ref().and(self.node().testing.controls.as_ref())?.consumers.paused()
    }

    /// Whether an injected fault may apply to this request.
    pub(crate) fn may_be_hit(&self) -> bool {
        let Some(controls) = self.tap.as_ref().and(self.node().testing.controls.as_ref()) else { return false };
        controls
            .faults
            .load()
            .iter()
            .any(|fault| fault.is_for(self.header.api_key, self.client_id()) && fault.is_active())
    }

    /// Counts the errors of a response with records. Other responses are scanned for theirs.
    pub(crate) fn count_errors(&self, api: &'static str, codes: impl Iterator<Item = i16>) {
        let metrics = &self.node().metrics;
        let Some(tap) = &self.tap else { return metrics.count_errors(api, || ErrorCounts::from_iter(codes)) };
        let counts = ErrorCounts::from_iter(codes);
        tap.note_errors(counts.codes());
        metrics.count_errors(api, || counts);
    }

    /// Records why the request is rejected, where the response does not say it. The first cause counts.
    pub(crate) fn explain(&self, cause: Cause) {
        if let Some(tap) = &self.tap {
            tap.0.lock().cause.get_or_insert(cause);
        }
    }

    /// Tells the logs of requests that a topic, known by its id or else by its name, gets the error `code`.
    pub(crate) fn note_topic_error(&self, name: &str, id: Uuid, code: i16) {
        let Some(tap) = self.tap.as_ref().filter(|_| code != 0) else { return };
        let image = self.node().metadata.image();
        tap.note_failed(Resource::Topic(image.topic_name(id).map_or(name, |known| &**known)));
        tap.note_errors(std::iter::once(code));
    }

    /// Checks a permission whose denial does not fail the request, because another permission may suffice or the
    /// resource is just omitted.
    pub(crate) fn may(&self, operation: Operation, resource: Resource<'_>) -> bool {
        self.check_permission(operation, resource, Audit::Quiet).is_ok()
    }

    fn check_permission(&self, operation: Operation, resource: Resource<'_>, audit: Audit) -> Result<(), KafkaError> {
        let key = self.header.api_key;
        if self.connection.is_own {
            return Ok(());
        }
        let declares = |api: &Api| api.key == key && api.permissions().contains(&(operation, resource.parts().0));
        debug_assert!(
            key == PEER || self.connection.apis.iter().any(declares),
            "{key} checks {operation} on {resource:?}"
        );
        let caller = self.caller().ok_or(KafkaError::IllegalSaslState)?;
        let Some(authorization) = &self.node().security.authorization else { return Ok(()) };
        let decision = authorization.authorize(caller, key, operation, resource, audit);
        Racing::of(self).map_or(decision, |racing| racing.check_permission(operation, resource, decision))
    }

    /// Whether the caller has a permission that this request does not need, but records for a later one.
    pub(crate) fn holds(&self, operation: Operation, resource: Resource<'_>) -> bool {
        let holds = |caller: &Caller| {
            let authorization = self.node().security.authorization.as_ref();
            authorization
                .is_none_or(|it| it.authorize(caller, self.header.api_key, operation, resource, Audit::Quiet).is_ok())
        };
        self.caller().is_some_and(holds)
    }

    /// Whether there is any topic that the caller may write to.
    pub(crate) fn may_write_some_topic(&self) -> bool {
        let may = |caller: &Caller| {
            let authorization = self.node().security.authorization.as_ref();
            authorization.is_none_or(|all| {
                all.with(|acls| acls.allows_on_some_topic(&caller.principal, caller.address, Operation::Write))
            })
        };
        self.caller().is_some_and(may)
    }

    /// Returns the operations that the caller may perform on a resource, as a field of bits.
    pub(crate) fn authorized_operations(&self, resource: Resource<'_>) -> i32 {
        let Some(Caller { principal, address, .. }) = self.caller() else { return 0 };
        match &self.node().security.authorization {
            Some(all) => all.with(|acls| acls.allowed_operations(principal, *address, resource)),
            None => resource.parts().0.operation_bits(|_| true),
        }
    }

    /// Returns the client that quotas are charged to.
    pub(crate) fn client(&self) -> Client<'_> {
        let user = self.caller().map_or("", |caller| caller.principal.name());
        Client { user, id: self.header.client_id.as_ref().map(|id| id.as_str()) }
    }

    /// Mutes the connection for `ms` after this response.
    pub(crate) fn throttle(&self, ms: i32) {
        if let Ok(ms @ 1..) = u32::try_from(ms) {
            self.connection.throttle_ms.fetch_max(ms, Ordering::Relaxed);
        }
    }

    /// The peer's address in Java's `InetAddress.toString` form, as groups report it.
    pub(crate) fn client_host(&self) -> String {
        format!("/{}", self.connection.peer.ip().to_canonical())
    }

    pub(crate) fn group_context(&self) -> ottla_coordinator::group::api::Requester {
        ottla_coordinator::group::api::Requester {
            api_version: self.version(),
            client_id: self.client_id().to_owned(),
            client_host: self.client_host(),
        }
    }

    /// Encodes a response frame: size, header, body.
    pub(crate) fn reply<R: Encodable>(&self, response: &R) -> Reply {
        self.reply_with(|out, version| response.encode(out, version).map_err(|e| e.to_string()))
    }

    /// Encodes a response frame whose body `encode` writes.
    pub(crate) fn reply_with(&self, encode: impl FnOnce(&mut BytesMut, i16) -> Result<(), String>) -> Reply {
        let mut out = BytesMut::with_capacity(256);
        out.put_i32(0);
        put_response_header(&self.header, &mut out);
        if let Err(error) = encode(&mut out, self.version()) {
            return self.not_encoded(&error);
        }
        match finish_frame(out) {
            Some(frame) => Reply::Frame(frame),
            None => Reply::Close("response is above 2 GiB"),
        }
    }

    fn not_encoded(&self, error: &str) -> Reply {
        tracing::error!(
            "Cannot encode the response to API {} in version {}: {error}. The client's connection is closed. This is a bug \
             in Ottla; please report it.",
            self.header.api_key,
            self.version()
        );
        Reply::Close("response cannot be encoded")
    }

    /// Encodes a response frame in parts, so that `encode` can add records without copying them.
    pub(crate) fn reply_in_parts(&self, encode: impl FnOnce(&mut FrameBuilder, i16) -> Result<(), String>) -> Reply {
        let mut start = BytesMut::with_capacity(256);
        start.put_i32(0);
        put_response_header(&self.header, &mut start);
        let mut frame = FrameBuilder::new(start);
        if let Err(error) = encode(&mut frame, self.version()) {
            return self.not_encoded(&error);
        }
        match frame.finish() {
            Some(parts) => Reply::Parts(parts),
            None => Reply::Close("response is above 2 GiB"),
        }
    }
}
