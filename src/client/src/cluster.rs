//! What a client knows of its cluster: which nodes there are, who controls and coordinates, and its connections to them.
//!
//! Shared by the clones of a [`Client`]. Everything here is one attempt; `call` repeats.
//!
//! Invariant: a call has a connection to itself, and gives it back only with no answer outstanding. So calls may run side by side, and
//! any of them may be given up.

use crate::connection::left_until;
use crate::messages::metadata_request::MetadataRequestTopic;
use crate::messages::{DescribeClusterRequest, FindCoordinatorRequest, MetadataRequest, MetadataResponse};
use crate::session::{ALL_VERSIONS, Session};
use crate::{Backoff, Config, Error, Request, Result, codes, names, text};
use ottla_net::time::Instant;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

/// `EndpointType.CONTROLLER`.
const CONTROLLERS: i8 = 2;
/// The key types of FindCoordinator.
const GROUP: i8 = 0;
const TRANSACTION: i8 = 1;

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

    /// For Java no name is the loopback address, and `--bootstrap-server :9092` is a common short form.
    pub fn host_to_reach(&self) -> &str {
        if self.host.is_empty() { "localhost" } else { &self.host }
    }

    fn is_at(&self, other: &Node) -> bool {
        (self.host_to_reach(), self.port) == (other.host_to_reach(), other.port)
    }
}

impl fmt::Display for Node {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let rack = self.rack.as_deref().unwrap_or("null");
        write!(f, "{}:{} (id: {} rack: {rack} isFenced: false)", self.host, self.port, self.id)
    }
}

/// Who is asked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum To<'a> {
    /// Some broker; with `bootstrap.controllers` the active controller.
    Any,
    Node(i32),
    /// The active controller, or the broker that passes requests on to it.
    Controller,
    /// That of a group.
    Coordinator(&'a str),
    /// That of a transactional id.
    TransactionCoordinator(&'a str),
    /// The first of the configured addresses that answers.
    Bootstrap,
}

/// See the module.
#[derive(Clone, Debug)]
pub struct Client {
    config: Arc<Config>,
    known: Arc<Mutex<Known>>,
}

#[derive(Debug, Default)]
struct Known {
    nodes: Vec<Node>,
    controller_id: i32,
    /// No call has failed since the nodes were learned.
    is_fresh: bool,
    /// How often an answer was in doubt. After each, another node is asked first: the last one may be silent, or cut off from the news.
    doubts: usize,
    /// By key type and key.
    coordinators: BTreeMap<(i8, String), Node>,
    idle: Vec<Session>,
}

impl Client {
    /// Connects to nobody yet. Fails if none of the configured hosts has an address.
    pub async fn new(config: Config) -> Result<Client> {
        let (deadline, mut backoff) = (Instant::now() + config.resolve_timeout, Backoff::new(&config));
        while !has_address(&config).await {
            if !backoff.wait(deadline).await {
                return Err(Error::config("No resolvable bootstrap urls given in bootstrap.servers"));
            }
        }
        Ok(Client { config: Arc::new(config), known: Arc::default() })
    }

    pub fn config(&self) -> &Config {
        &self.config
    }

    /// Of a call that begins now.
    pub fn deadline(&self) -> Instant {
        Instant::now() + self.config.api_timeout
    }

    /// How long a request may take that is sent now.
    pub(crate) fn limit(&self, deadline: Instant) -> Duration {
        left_until(deadline).min(self.config.request_timeout)
    }

    pub(crate) async fn session(&self, to: To<'_>, deadline: Instant) -> Result<Session> {
        let nodes = match to {
            To::Bootstrap => self.in_turn(self.config.bootstrap.clone()),
            To::Coordinator(group) => vec![self.find_coordinator(GROUP, group, deadline).await?],
            To::TransactionCoordinator(id) => vec![self.find_coordinator(TRANSACTION, id, deadline).await?],
            To::Any | To::Node(_) | To::Controller => {
                if !self.known.lock().is_fresh {
                    self.find_nodes(deadline).await?;
                }
                self.in_turn(self.known_nodes(to))
            }
        };
        self.first_of(&nodes, deadline).await
    }

    pub(crate) fn give_back(&self, session: Session) {
        self.known.lock().idle.push(session);
    }

    /// The next call finds out anew who that is.
    pub fn doubt(&self, to: To<'_>) {
        let mut known = self.known.lock();
        (known.is_fresh, known.doubts) = (false, known.doubts + 1);
        if let To::Coordinator(key) | To::TransactionCoordinator(key) = to {
            known.coordinators.retain(|(_, other), _| other != key);
        }
    }

    /// The next call that any broker can answer goes to another one.
    pub(crate) fn turn_to_next(&self) {
        self.known.lock().doubts += 1;
    }

    pub(crate) fn all_nodes(&self) -> Vec<Node> {
        self.known.lock().nodes.clone()
    }

    fn known_nodes(&self, to: To<'_>) -> Vec<Node> {
        let known = self.known.lock();
        let fits = |node: &&Node| match to {
            To::Node(id) => node.id == id,
            To::Any if !self.config.to_controllers => true,
            _ => node.id == known.controller_id,
        };
        known.nodes.iter().filter(fits).cloned().collect()
    }

    fn in_turn(&self, mut nodes: Vec<Node>) -> Vec<Node> {
        let known = self.known.lock();
        let first = match known.doubts {
            0 => nodes.iter().position(|node| known.idle.iter().any(|session| session.node.is_at(node))),
            doubts => doubts.checked_rem(nodes.len()),
        };
        nodes.rotate_left(first.unwrap_or(0));
        nodes
    }

    async fn first_of(&self, nodes: &[Node], deadline: Instant) -> Result<Session> {
        let mut failure = Error::with(codes::NETWORK_EXCEPTION, "The node is not in the metadata of the cluster.");
        for node in nodes {
            if let Some(session) = self.take_idle(node) {
                return Ok(session);
            }
            match Box::pin(Session::open(node, &self.config, deadline)).await {
                Ok(session) => return Ok(session),
                Err(error) if error.is_of_authentication() => return Err(error),
                Err(error) => failure = error,
            }
        }
        Err(failure)
    }

    fn take_idle(&self, node: &Node) -> Option<Session> {
        let idle = &mut self.known.lock().idle;
        idle.retain_mut(|session| session.connection.is_idle());
        let at = idle.iter().position(|session| session.node.is_at(node))?;
        Some(Session { node: node.clone(), ..idle.swap_remove(at) })
    }

    /// Somebody to ask the way. When all known nodes are gone, the configured ones are left (KIP-899).
    async fn guide(&self, deadline: Instant) -> Result<Session> {
        let mut nodes = self.all_nodes();
        nodes.retain(|node| !self.config.bootstrap.iter().any(|other| other.is_at(node)));
        nodes.extend_from_slice(&self.config.bootstrap);
        self.first_of(&self.in_turn(nodes), deadline).await
    }

    async fn find_nodes(&self, deadline: Instant) -> Result<()> {
        let mut session = self.guide(deadline).await?;
        let (found, expected) = if self.config.to_controllers {
            (
                self.find_controllers(&mut session, deadline).await,
                "CONTROLLER that supports the KIP-919 DESCRIBE_CLUSTER",
            )
        } else {
            (self.find_brokers(&mut session, deadline).await, "BROKER that supports the METADATA")
        };
        match &found {
            Ok(()) => self.give_back(session),
            Err(error) if error.is_retriable() => {}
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
        self.learn_brokers(&session.ask(&metadata_request(Some(&[])), version, self.limit(deadline)).await?);
        Ok(())
    }

    pub(crate) fn learn_brokers(&self, metadata: &MetadataResponse) {
        let nodes = metadata.brokers.iter().map(|it| Node::new(it.node_id.0, &it.host, it.port, it.rack.as_deref()));
        self.learn(nodes.collect(), metadata.controller_id.0);
    }

    async fn find_controllers(&self, session: &mut Session, deadline: Instant) -> Result<()> {
        let version = session.version(DescribeClusterRequest::KEY, &(1..=i16::MAX))?;
        let request = DescribeClusterRequest::default().with_endpoint_type(CONTROLLERS);
        let answer = session.ask(&request, version, self.limit(deadline)).await?;
        Error::check(answer.error_code, answer.error_message.as_deref())?;
        let nodes = answer.brokers.iter().map(|it| Node::new(it.broker_id.0, &it.host, it.port, it.rack.as_deref()));
        self.learn(nodes.collect(), answer.controller_id.0);
        Ok(())
    }

    fn learn(&self, nodes: Vec<Node>, controller_id: i32) {
        let mut known = self.known.lock();
        (known.is_fresh, known.nodes, known.controller_id) = (!nodes.is_empty(), nodes, controller_id);
    }

    async fn find_coordinator(&self, key_type: i8, key: &str, deadline: Instant) -> Result<Node> {
        if let Some(node) = self.known.lock().coordinators.get(&(key_type, key.to_owned())) {
            return Ok(node.clone());
        }
        let mut session = self.guide(deadline).await?;
        // Later versions ask for several keys at once.
        let version = session.version(FindCoordinatorRequest::KEY, &(0..=3))?;
        let request = FindCoordinatorRequest::default().with_key_type(key_type).with_key(text(key));
        let answer = session.ask(&request, version, self.limit(deadline)).await?;
        self.give_back(session);
        Error::check(answer.error_code, answer.error_message.as_deref())?;
        let node = Node::new(answer.node_id.0, &answer.host, answer.port, None);
        self.known.lock().coordinators.insert((key_type, key.to_owned()), node.clone());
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

/// For these topics, or all.
pub(crate) fn metadata_request(topics: Option<&[String]>) -> MetadataRequest {
    let topic = |name: &String| MetadataRequestTopic::default().with_name(Some(text(name).into()));
    MetadataRequest::default().with_topics(topics.map(|names| names.iter().map(topic).collect()))
}
