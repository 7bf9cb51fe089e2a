//! The state of `--diagnoses`: what this node has seen of its clients. `testing/observe` fills it, and the rules of
//! `ottla-diagnostics` read its snapshots.
//!
//! A connection's [`Observed`] is locked before the node's tables.

use crate::node::Node;
use ottla_base::ids::is_internal_topic;
use ottla_base::sync::Mutex;
use ottla_diagnostics::activity::{Facts, Recorder};
use ottla_diagnostics::{Client, Event, Observations, TopicPartition, Watch};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Write};
use std::net::{SocketAddr, ToSocketAddrs};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// Names a directory. If it exists when the node stops, the node writes its observations there, for `ottla run`.
pub const DIR_VARIABLE: &str = "OTTLA_OBSERVATIONS_DIR";
/// The extension of the file in that directory that has a node's record activity.
pub const ACTIVITY_EXTENSION: &str = "activity";
/// A connection is examined again after this time, so that a mistake that lasts stays among the recent diagnoses.
const WATCH_MS: u64 = 30 * 60_000;
/// The most connections that a node lists.
const LISTED_MAX: usize = 2_000;

#[derive(Debug)]
pub struct Observer {
    node_id: i32,
    observations: Mutex<Observations>,
    activity: Arc<Recorder>,
    resets: AtomicU64,
    /// The open connections of clients, by their numbers.
    connections: Mutex<BTreeMap<usize, ClientConnection>>,
    /// The advertised host names that have been looked up.
    looked_up: Mutex<BTreeSet<String>>,
    dir: Option<PathBuf>,
}

/// What has been seen of one connection.
#[derive(Debug, Default)]
pub struct Observed {
    pub watch: Watch,
    /// The [`Observer::period`] that `watch` and `has_used_address` belong to.
    pub period: (u64, u64),
    pub has_used_address: bool,
    pub is_listed: bool,
    pub is_of_member: bool,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ClientConnection {
    pub node: i32,
    pub listener: String,
    pub address: SocketAddr,
    pub client_id: String,
    pub software: Option<String>,
    pub user: Option<String>,
    pub connected_ms: i64,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct ClientConnections {
    pub listed: Vec<ClientConnection>,
    /// The number of connections that are not in `listed`.
    pub more: usize,
}

impl Observer {
    pub fn new(node_id: i32, now_ms: i64, dir: Option<PathBuf>) -> Arc<Observer> {
        Arc::new(Observer {
            node_id,
            observations: Mutex::new(Observations::new(node_id, now_ms)),
            activity: Recorder::new(now_ms),
            resets: AtomicU64::new(0),
            connections: Mutex::default(),
            looked_up: Mutex::default(),
            dir,
        })
    }

    pub fn activity(&self) -> &Arc<Recorder> {
        &self.activity
    }

    pub(crate) fn record(&self, client: &Client, connection: usize, event: Event<'_>, now_ms: i64) {
        self.observations.lock().record(client, connection as u64, event, now_ms);
    }

    pub(crate) fn note_eviction(&self, group: &str, member_id: &str, now_ms: i64) {
        self.observations.lock().note_eviction(group, member_id, now_ms);
    }

    pub(crate) fn note_commits(&self, group: &str, offsets: impl Iterator<Item = (TopicPartition, i64)>) {
        let mut observations = self.observations.lock();
        offsets.for_each(|(partition, offset)| observations.note_commit(group, partition, offset));
    }

    /// Returns a value that changes whenever connections must forget what they have already reported.
    pub(crate) fn period(&self, mono_ms: u64) -> (u64, u64) {
        (self.resets.load(Ordering::Relaxed), mono_ms / WATCH_MS)
    }

    /// Forgets all observations, at a reset of the test controls.
    pub fn reset(&self, now_ms: i64) {
        *self.observations.lock() = Observations::new(self.node_id, now_ms);
        self.activity.forget();
        self.looked_up.lock().clear();
        self.resets.fetch_add(1, Ordering::Relaxed);
    }

    /// Finds out what an advertised host name of this node resolves to, once.
    pub(crate) fn look_up(self: &Arc<Self>, host: &str) {
        if host == "localhost"
            || host.parse::<std::net::IpAddr>().is_ok()
            || !self.looked_up.lock().insert(host.to_owned())
        {
            return;
        }
        let (observer, host) = (Arc::clone(self), host.to_owned());
        // Use a dedicated thread, because an unresponsive name server would otherwise delay the runtime's shutdown.
        let _ = std::thread::Builder::new().name("resolver".into()).spawn(move || {
            let addresses = (&*host, 0).to_socket_addrs().into_iter().flatten().map(|address| address.ip()).collect();
            observer.observations.lock().note_resolved(&host, addresses);
        });
    }

    pub(crate) fn add_connection(&self, number: usize, connection: ClientConnection) {
        self.connections.lock().insert(number, connection);
    }

    pub(crate) fn remove_connection(&self, number: usize) {
        self.connections.lock().remove(&number);
    }

    pub(crate) fn connections(&self) -> ClientConnections {
        let all = self.connections.lock();
        ClientConnections {
            listed: all.values().take(LISTED_MAX).cloned().collect(),
            more: all.len().saturating_sub(LISTED_MAX),
        }
    }
}

impl Node {
    /// Returns a snapshot of the observations, or `None` if diagnoses are disabled.
    pub fn observations(&self) -> Option<Observations> {
        let observer = self.testing.observer.as_ref()?;
        let mut logs = BTreeMap::<_, bool>::new();
        for replica in self.replicas.all().iter().filter(|replica| !is_internal_topic(&replica.topic)) {
            *logs.entry(Arc::clone(&replica.topic)).or_default() |= replica.view().log.log_end_offset > 0;
        }
        let logs = logs.iter().map(|(topic, has_records)| (&**topic, *has_records));
        let mut snapshot = observer.observations.lock().snapshot(logs, self.clock.now().wall_ms);
        snapshot.note_ended_transactions(|it| {
            Some(self.find_replica(&it.topic, it.index).ok()?.view().log.last_stable_offset)
        });
        Some(snapshot)
    }

    /// Returns a snapshot of the record activity, or `None` if diagnoses are disabled.
    pub(crate) fn activity(&self) -> Option<Facts> {
        let image = self.metadata.latest();
        let find = |name: &str| image.topic(name).map(|topic| (topic.id.as_u128(), topic.partition_count()));
        Some(self.testing.observer.as_ref()?.activity.snapshot(find, self.clock.now().wall_ms))
    }

    /// Writes the observations to the directory of [`DIR_VARIABLE`], if that exists.
    pub fn save_observations(&self) -> io::Result<()> {
        let dir = self.testing.observer.as_ref().and_then(|observer| observer.dir.as_ref()).filter(|dir| dir.is_dir());
        let Some((dir, observations)) = dir.and_then(|dir| Some((dir, self.observations()?))) else { return Ok(()) };
        let create =
            |extension: &str| ottla_os::file::create_private(&dir.join(format!("node-{}.{extension}", self.id)));
        create("json")?.write_all(&serde_json::to_vec(&observations)?)?;
        create(ACTIVITY_EXTENSION)?.write_all(&serde_json::to_vec(&self.activity())?)
    }
}
