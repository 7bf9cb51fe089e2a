//! Whether this node makes progress, for requests, probes and metrics. [`ottla_replication::progress`] has the rule, and
//! `boot::watchdog` applies it.
//!
//! Invariant: while all is well, a request reads a few flags here and takes no lock.

use super::Node;
use crate::replica::Replica;
use crate::replica::watched::Disks;
use ottla_base::errors::KafkaError;
use ottla_base::sync::Mutex;
use ottla_os::socket::Remembered;
use ottla_replication::partition::Acks;
use ottla_replication::progress::{Pace, ReplicaHealth, Stale, Verdict, stall_timeout_ms};
use std::collections::HashMap;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use tokio::sync::Notify;

/// The watchdog's inputs and its verdict.
#[derive(Debug)]
pub struct Progress {
    pub disks: Arc<Disks>,
    verdict: Mutex<Verdict>,
    /// Whether the verdict is that the node is stale. Requests read this copy without taking the lock.
    is_stale: AtomicBool,
    is_cut_off: AtomicBool,
    cut_off: Notify,
    /// Handles for shutting down the sockets of clients and brokers, by connection number, each with its accept time.
    sockets: Mutex<HashMap<usize, (Remembered, u64)>>,
}

impl Progress {
    pub fn new(disks: Arc<Disks>) -> Progress {
        Progress {
            disks,
            verdict: Mutex::default(),
            is_stale: AtomicBool::new(false),
            is_cut_off: AtomicBool::new(false),
            cut_off: Notify::new(),
            sockets: Mutex::default(),
        }
    }

    /// Publishes a verdict, and returns the previous one.
    pub fn publish(&self, verdict: Verdict) -> Verdict {
        self.is_stale.store(verdict.stale.is_some(), Ordering::Relaxed);
        std::mem::replace(&mut self.verdict.lock(), verdict)
    }

    /// Returns why the node is redirecting its clients, if it is.
    pub fn stale(&self) -> Option<Stale> {
        self.verdict.lock().stale
    }

    /// Returns the path of each log directory and of the metadata log, with how well its disk is responding.
    pub fn paces(&self) -> Vec<(&Path, Pace)> {
        let verdict = self.verdict.lock();
        self.disks
            .paths()
            .enumerate()
            .map(|(at, path)| (path, verdict.disks.get(at).copied().unwrap_or_default()))
            .collect()
    }

    /// Whether the broker's session has ended, as far as it can tell itself.
    pub fn is_cut_off(&self) -> bool {
        self.is_cut_off.load(Ordering::Relaxed)
    }

    /// Records whether the broker's session has ended. This is called before and after each heartbeat.
    pub fn set_cut_off(&self, is_cut_off: bool) {
        if !self.is_cut_off.swap(is_cut_off, Ordering::Relaxed) && is_cut_off {
            self.cut_off.notify_one();
        }
    }

    /// Returns when the broker has been cut off since the last call.
    pub async fn was_cut_off(&self) {
        self.cut_off.notified().await;
    }

    pub(crate) fn connection_opened(&self, number: usize, socket: Remembered, now_ms: u64) {
        self.sockets.lock().insert(number, (socket, now_ms));
    }

    pub(crate) fn connection_closed(&self, number: usize) {
        self.sockets.lock().remove(&number);
    }

    /// Ends the connections that were accepted by `until_ms`, also those whose tasks are blocked on a disk.
    pub fn close_connections(&self, until_ms: u64) {
        let old: Vec<_> = self.sockets.lock().extract_if(|_, (_, since_ms)| *since_ms <= until_ms).collect();
        old.iter().for_each(|(_, (socket, _))| socket.shut_down());
    }
}

impl Node {
    /// Returns the error for a producer, if `replica` must not take its records.
    pub(crate) fn rejection(&self, replica: &Replica, acks: Acks) -> Option<KafkaError> {
        let directories = self.replicas.directories();
        let is_troubled = self.progress.is_cut_off() || directories.metadata_waits() || directories.any_hung();
        is_troubled.then(|| self.standing(replica).rejection(acks)).flatten()
    }

    /// Returns the disk, metadata and follower conditions that decide whether `replica` may accept records.
    pub fn standing(&self, replica: &Replica) -> ReplicaHealth {
        let directories = self.replicas.directories();
        // An idle follower's fetch is parked for this long, so add it to the timeout.
        let fetch_wait_ms = self.config.values.of(ottla_config::keys::REPLICA_FETCH_WAIT_MAX_MS);
        ReplicaHealth {
            is_out_of_service: directories.is_out_of_service(replica),
            metadata_waits: directories.metadata_waits(),
            is_cut_off: self.progress.is_cut_off(),
            unfollowed_ms: replica.followed_ms().map(|at_ms| self.clock.now().mono_ms.saturating_sub(at_ms)),
            stall_timeout_ms: self.stall_timeout_ms() + u64::try_from(fetch_wait_ms).unwrap_or(0),
        }
    }

    /// Returns the timeout after which a disk or a follower counts as unresponsive.
    pub fn stall_timeout_ms(&self) -> u64 {
        stall_timeout_ms(u64::try_from(self.config.controller.broker_session_timeout_ms).unwrap_or(0))
    }

    /// Whether this broker redirects its clients, because it may have been replaced as leader without knowing.
    pub fn sends_clients_on(&self) -> bool {
        self.progress.is_stale.load(Ordering::Relaxed)
    }

    /// Whether the broker asks to be fenced because its metadata log is blocked on a full or hung disk. Kafka's
    /// controllers do not know about such disks, and would elect a broker that cannot learn that it was elected.
    pub fn wants_fence(&self) -> bool {
        self.replicas.directories().metadata_waits() && self.controller.is_kafka()
    }
}
