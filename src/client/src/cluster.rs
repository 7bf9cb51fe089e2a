//! A client's cached view of the cluster (nodes, controller and coordinators) and its connection pool.
//!
//! The clones of a [`Client`] share this state. Each operation makes one attempt, and `call` does the retries.
//!
//! Invariant: a call has exclusive use of a connection, and returns it to the pool only with no response outstanding.
//! Calls can therefore run concurrently, and any of them can be cancelled.
//!
//! A function that takes a mutable deadline postpones it by the time that it waits for a quota.

use crate::connection::left_until;
use crate::session::{ALL_VERSIONS, Session};
use crate::throttles::Throttles;
use crate::{Backoff, Config, Error, Request, Result, Throttling, names, text};
use ottla_base::errors::codes;
use ottla_net::time::{self, Instant};
use ottla_protocol::messages::metadata_request::MetadataRequestTopic;
use ottla_protocol::messages::{DescribeClusterRequest, FindCoordinatorRequest, MetadataRequest, MetadataResponse};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

/// The endpoint type that makes DescribeCluster list the controllers (`EndpointType.CONTROLLER`).
const CONTROLLERS: i8 = 2;
/// The key types of FindCoordinator.
const GROUP: i8 = 0;
const TRANSACTION: i8 = 1;
const UNRESPONSIVE_MAX: usize = 64;
/// How long a node that timed out is tried last. It must get its turn again, because the others may be stale.
const AVOIDANCE: Duration = Duration::from_secs(600);

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Node {
    pub id: i32,
    pub host: String,
    pub port: i32,
    pub rack: Option<String>,
}

impl Node {
    pub fn new(id: i32, host: &str, port: i32, rack: Option<&str>) -> Node {
        Node { id, host: host.to_owned(), port, rack: rack.map(str::to_owned) }
    }

    /// Returns the host to connect to. Java treats an empty host as the loopback address, and
    /// `--bootstrap-server :9092` is a common short form.
    pub fn host_to_reach(&self) -> &str {
        if self.host.is_empty() { "localhost" } else { &self.host }
    }

    fn has_same_address(&self, other: &Node) -> bool {
        (self.host_to_reach(), self.port) == (other.host_to_reach(), other.port)
    }
}

impl fmt::Display for Node {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let rack = self.rack.as_deref().unwrap_or("null");
        write!(f, "{}:{} (id: {} rack: {rack} isFenced: false)", self.host, self.port, self.id)
    }
}

/// The destination of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum To<'a> {
    /// Any broker, or the active controller if `bootstrap.controllers` is set.
    Any,
    Node(i32),
    /// The active controller, or a broker that forwards requests to it.
    Controller,
    /// The coordinator of this group.
    Coordinator(&'a str),
    /// The coordinator of this transactional id.
    TransactionCoordinator(&'a str),
    /// The first bootstrap address that responds.
    Bootstrap,
}

/// A handle to a cluster. Its clones share cached metadata and idle connections.
#[derive(Clone, Debug)]
pub struct Client {
    config: Arc<Config>,
    cache: Arc<Mutex<ClusterCache>>,
}

#[derive(Debug, Default)]
struct ClusterCache {
    nodes: Vec<Node>,
    controller_id: i32,
    /// Whether no call has failed since `nodes` was refreshed.
    is_fresh: bool,
    /// Selects the node to try first. It advances after each failure or suspect response, because the previous node may
    /// be unresponsive or have stale metadata.
    rotation: usize,
    /// The nodes whose last request timed out, and when. They are tried last.
    unresponsive: Vec<(Node, Instant)>,
    /// The cached coordinators, by key type and key.
    coordinators: BTreeMap<(i8, String), Node>,
    idle: Vec<Session>,
    /// This stays empty except with [`Throttling::Wait`].
    throttles: Throttles,
}

impl Client {
    /// Creates a client without connecting. Fails if none of the bootstrap hosts can be resolved.
    pub async fn new(config: Config) -> Result<Client> {
        let (deadline, mut backoff) = (Instant::now() + config.resolve_timeout, Backoff::new(&config));
        while !has_address(&config).await {
            if !backoff.wait(deadline).await {
                return Err(Error::config("No resolvable bootstrap urls given in bootstrap.servers"));
            }
        }
        Ok(Client { config: Arc::new(config), cache: Arc::default() })
    }

    pub fn config(&self) -> &Config {
        &self.config
    }

    /// Returns the deadline for a call that starts now. Its time runs from the end of the known throttles.
    pub fn deadline(&self) -> Instant {
        let now = Instant::now();
        self.last_throttle_end().map_or(now, |end| end.max(now)) + self.config.api_timeout
    }

    pub(crate) fn last_throttle_end(&self) -> Option<Instant> {
        self.cache.lock().throttles.last_end()
    }

    /// Waits until a broker no longer throttles the client, and returns how long that took. Every call does so itself.
    /// This is for callers that need to know when their request is sent.
    pub async fn wait_for_quota(&self, broker: i32) -> Duration {
        match self.known_nodes(To::Node(broker)).first() {
            Some(node) => self.wait_while_throttled(node).await,
            None => Duration::ZERO,
        }
    }

    async fn wait_while_throttled(&self, node: &Node) -> Duration {
        let mut waited = Duration::ZERO;
        // The response to a concurrent call can extend the throttle.
        loop {
            let (end, now) = (self.cache.lock().throttles.end_at(node), Instant::now());
            let Some(end) = end.filter(|end| *end > now) else { return waited };
            time::sleep_until(end).await;
            waited += now.elapsed();
        }
    }

    /// Makes all calls respect the throttle time of the session's last response.
    pub(crate) fn note_throttle(&self, session: &Session) {
        let Some(end) = session.muted_until.filter(|_| self.config.throttling == Throttling::Wait) else { return };
        let is_news = self.cache.lock().throttles.record(&session.node, end, Instant::now());
        if is_news {
            let text = format!(
                "The cluster throttles this command, so it takes longer. To speed it up, raise the quota of its user \
                 or of the client id {}.",
                self.config.client_id
            );
            self.config.warning("NetworkClient", &text);
        }
    }

    pub(crate) fn note_admitted_mutation(&self) {
        self.cache.lock().throttles.admitted_mutations += 1;
    }

    pub(crate) fn admitted_mutations(&self) -> u64 {
        self.cache.lock().throttles.admitted_mutations
    }

    /// Returns the timeout for a request that is sent now.
    pub(crate) fn limit(&self, deadline: Instant) -> Duration {
        left_until(deadline).min(self.config.request_timeout)
    }

    pub(crate) async fn session(&self, to: To<'_>, deadline: &mut Instant) -> Result<Session> {
        let nodes = match to {
            To::Bootstrap => self.rotated(self.config.bootstrap.clone()),
            To::Coordinator(group) => vec![self.find_coordinator(GROUP, group, deadline).await?],
            To::TransactionCoordinator(id) => vec![self.find_coordinator(TRANSACTION, id, deadline).await?],
            To::Any | To::Node(_) | To::Controller => {
                if !self.cache.lock().is_fresh {
                    self.find_nodes(deadline).await?;
                }
                self.rotated(self.known_nodes(to))
            }
        };
        self.connect_to_first(&nodes, deadline).await
    }

    /// Takes over a session that the caller has opened with this client's configuration. The next call prefers it.
    pub fn adopt(&self, session: Session) {
        if let Some(warning) =
            self.config.credentials.sasl.as_ref().and_then(ottla_security::sasl::Client::take_warning)
        {
            self.config.warning("NetworkClient", &warning);
        }
        self.return_to_pool(session);
    }

    pub(crate) fn return_to_pool(&self, session: Session) {
        self.note_throttle(&session);
        let mut cache = self.cache.lock();
        cache.unresponsive.retain(|(node, _)| !node.has_same_address(&session.node));
        cache.idle.push(session);
    }

    /// Remembers a node that failed by being silent until `expiry`, so that later calls do not wait for it again.
    pub(crate) fn note_failure(&self, node: &Node, expiry: Instant) {
        if Instant::now() >= expiry {
            let unresponsive = &mut self.cache.lock().unresponsive;
            unresponsive.retain(|(other, _)| !other.has_same_address(node));
            unresponsive.insert(0, (node.clone(), expiry));
            unresponsive.truncate(UNRESPONSIVE_MAX);
        }
    }

    /// Invalidates the cached metadata, so that the next call resolves `to` again.
    pub fn doubt(&self, to: To<'_>) {
        let mut cache = self.cache.lock();
        (cache.is_fresh, cache.rotation) = (false, cache.rotation + 1);
        if let To::Coordinator(key) | To::TransactionCoordinator(key) = to {
            cache.coordinators.retain(|(_, other), _| other != key);
        }
    }

    /// Makes the next call to [`To::Any`] try a different broker first.
    pub(crate) fn rotate_nodes(&self) {
        self.cache.lock().rotation += 1;
    }

    pub(crate) fn all_nodes(&self) -> Vec<Node> {
        self.cache.lock().nodes.clone()
    }

    fn known_nodes(&self, to: To<'_>) -> Vec<Node> {
        let cache = self.cache.lock();
        let fits = |node: &&Node| match to {
            To::Node(id) => node.id == id,
            To::Any if !self.config.to_controllers => true,
            _ => node.id == cache.controller_id,
        };
        cache.nodes.iter().filter(fits).cloned().collect()
    }

    fn rotated(&self, mut nodes: Vec<Node>) -> Vec<Node> {
        let cache = self.cache.lock();
        let first = match cache.rotation {
            0 => nodes.iter().position(|node| cache.idle.iter().any(|session| session.node.has_same_address(node))),
            rotation => rotation.checked_rem(nodes.len()),
        };
        nodes.rotate_left(first.unwrap_or(0));
        nodes.sort_by_cached_key(|node| {
            let failure = cache.unresponsive.iter().find(|(other, _)| other.has_same_address(node));
            failure.map(|(_, at)| *at).filter(|at| at.elapsed() < AVOIDANCE)
        });
        nodes
    }

    async fn connect_to_first(&self, nodes: &[Node], deadline: &mut Instant) -> Result<Session> {
        let mut failure = Error::with(codes::NETWORK_EXCEPTION, "The node is not in the metadata of the cluster.");
        for node in nodes {
            *deadline = *deadline + self.wait_while_throttled(node).await;
            if let Some(session) = self.take_idle(node) {
                return Ok(session);
            }
            let expiry = Instant::now() + self.limit(*deadline).min(self.config.connection_setup_timeout);
            match Box::pin(Session::open(node, &self.config, *deadline)).await {
                Ok(session) => {
                    self.note_throttle(&session);
                    *deadline = *deadline + self.wait_while_throttled(node).await;
                    return Ok(session);
                }
                Err(error) if error.is_of_authentication() => return Err(error),
                Err(error) => failure = error,
            }
            self.note_failure(node, expiry);
        }
        Err(failure)
    }

    fn take_idle(&self, node: &Node) -> Option<Session> {
        let idle = &mut self.cache.lock().idle;
        idle.retain_mut(|session| session.connection.is_idle());
        let at = idle.iter().position(|session| session.node.has_same_address(node))?;
        Some(Session { node: node.clone(), ..idle.swap_remove(at) })
    }

    /// Connects to any node for a metadata lookup. The bootstrap addresses remain candidates in case all known nodes
    /// are gone (KIP-899).
    async fn metadata_session(&self, deadline: &mut Instant) -> Result<Session> {
        let mut nodes = self.all_nodes();
        nodes.retain(|node| !self.config.bootstrap.iter().any(|other| other.has_same_address(node)));
        nodes.extend_from_slice(&self.config.bootstrap);
        self.connect_to_first(&self.rotated(nodes), deadline).await
    }

    async fn find_nodes(&self, deadline: &mut Instant) -> Result<()> {
        let mut session = self.metadata_session(deadline).await?;
        let deadline = *deadline;
        let expiry = Instant::now() + self.limit(deadline);
        let (found, expected) = if self.config.to_controllers {
            (
                self.find_controllers(&mut session, deadline).await,
                "CONTROLLER that supports the KIP-919 DESCRIBE_CLUSTER",
            )
        } else {
            (self.find_brokers(&mut session, deadline).await, "BROKER that supports the METADATA")
        };
        match &found {
            Ok(()) => self.return_to_pool(session),
            Err(error) if error.is_retriable() => self.note_failure(&session.node, expiry),
            Err(error) => {
                let warn = |text: &str| {
                    self.config.warning("admin.internals.AdminMetadataManager", &format!("{text}\n{error}"))
                };
                warn("Fatal error during metadata update");
                if error.code == codes::UNSUPPORTED_VERSION {
                    warn(&format!("The remote node is not a {expected} api."));
                }
            }
        }
        found
    }

    async fn find_brokers(&self, session: &mut Session, deadline: Instant) -> Result<()> {
        let version = session.version(MetadataRequest::KEY, &ALL_VERSIONS)?;
        self.update_brokers(&session.ask(&metadata_request(Some(&[])), version, self.limit(deadline)).await?);
        Ok(())
    }

    pub(crate) fn update_brokers(&self, metadata: &MetadataResponse) {
        let nodes = metadata.brokers.iter().map(|it| Node::new(it.node_id.0, &it.host, it.port, it.rack.as_deref()));
        self.update_nodes(nodes.collect(), metadata.controller_id.0);
    }

    async fn find_controllers(&self, session: &mut Session, deadline: Instant) -> Result<()> {
        let version = session.version(DescribeClusterRequest::KEY, &(1..=i16::MAX))?;
        let request = DescribeClusterRequest::default().with_endpoint_type(CONTROLLERS);
        let response = session.ask(&request, version, self.limit(deadline)).await?;
        Error::check(response.error_code, response.error_message.as_deref())?;
        let nodes = response.brokers.iter().map(|it| Node::new(it.broker_id.0, &it.host, it.port, it.rack.as_deref()));
        self.update_nodes(nodes.collect(), response.controller_id.0);
        Ok(())
    }

    fn update_nodes(&self, nodes: Vec<Node>, controller_id: i32) {
        let mut cache = self.cache.lock();
        (cache.is_fresh, cache.nodes, cache.controller_id) = (!nodes.is_empty(), nodes, controller_id);
    }

    async fn find_coordinator(&self, key_type: i8, key: &str, deadline: &mut Instant) -> Result<Node> {
        if let Some(node) = self.cache.lock().coordinators.get(&(key_type, key.to_owned())) {
            return Ok(node.clone());
        }
        let mut session = self.metadata_session(deadline).await?;
        // Stop at version 3, because later versions use a different format that batches several keys.
        let version = session.version(FindCoordinatorRequest::KEY, &(0..=3))?;
        let request = FindCoordinatorRequest::default().with_key_type(key_type).with_key(text(key));
        let expiry = Instant::now() + self.limit(*deadline);
        let response = session.ask(&request, version, left_until(expiry)).await;
        let response = response.inspect_err(|_| self.note_failure(&session.node, expiry))?;
        self.return_to_pool(session);
        Error::check(response.error_code, response.error_message.as_deref())?;
        let node = Node::new(response.node_id.0, &response.host, response.port, None);
        self.cache.lock().coordinators.insert((key_type, key.to_owned()), node.clone());
        Ok(node)
    }
}

async fn has_address(config: &Config) -> bool {
    let limit = config.api_timeout.max(config.connection_setup_timeout);
    for node @ Node { host, port, .. } in &config.bootstrap {
        if names::addresses(node.host_to_reach(), limit).await.is_ok() {
            return true;
        }
        let text =
            format!("Couldn't resolve server {host}:{port} from bootstrap.servers as DNS resolution failed for {host}");
        (config.warn)("org.apache.kafka.clients.ClientUtils", &text);
    }
    false
}

/// Builds a request for `topics`, or with `None` for all topics.
pub(crate) fn metadata_request(topics: Option<&[String]>) -> MetadataRequest {
    let topic = |name: &String| MetadataRequestTopic::default().with_name(Some(text(name).into()));
    MetadataRequest::default().with_topics(topics.map(|names| names.iter().map(topic).collect()))
}
