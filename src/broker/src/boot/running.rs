//! A running node: announcing readiness, waiting for a reason to stop, and shutting down.
//!
//! The order of a stop:
//! 1. The ready file is removed, and the controller gives this broker's leaderships to others. That takes 30 s at most,
//!    and 1 s if no controller answers (with many replicas or Kafka's controllers, up to `broker.session.timeout.ms`).
//! 2. The voters learn what is committed. Connections end, coordinators are unloaded, and the runtimes stop.
//! 3. The controller closes the metadata log. The publisher applies what is left, and ends.
//! 4. Each log is closed: its indexes are sealed, its producers get a snapshot, and it is synced.
//! 5. Checkpoints are written, then `.kafka_cleanshutdown` in each directory whose logs were all closed.
//!
//! An ephemeral node removes its directory in place of steps 4 and 5.

use super::error::StartError;
use super::lifecycle;
use super::metadata_source::MetadataSource;
use super::ready_file::write_ready_file;
use super::signals::Signals;
use ottla_config::keys;
use ottla_metadata::features::KAFKA_VERSION;
use ottla_net::shutdown::Runtime;
use ottla_os::lock::DirLock;
use ottla_server::network::listeners::Listeners;
use ottla_server::node::Node;
use ottla_server::replica::blocking::SpareWorker;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::thread::JoinHandle;
use std::time::Duration;
use tracing::{error, info, warn};

/// A node that serves. Dropping it without [`RunningNode::stop`] is like a crash.
#[derive(Debug)]
pub struct RunningNode {
    pub(super) node: Arc<Node>,
    /// Where clients connect first.
    pub(super) bootstrap: String,
    pub(super) addresses: Vec<(String, SocketAddr)>,
    /// This must be dropped before `data`, whose shutdown waits for all workers.
    pub(super) spare_worker: Option<SpareWorker>,
    pub(super) data: Option<Runtime>,
    /// The runtime of tiered storage.
    pub(super) remote: Option<Runtime>,
    pub(super) control: Option<Runtime>,
    pub(super) listeners: Arc<Listeners>,
    pub(super) metadata_source: MetadataSource,
    pub(super) publisher: Option<JoinHandle<()>>,
    pub(super) ready_file: Option<PathBuf>,
    /// The URLs of the admin listener and the schema registry, each with the file to which it is written.
    pub(super) url_files: Vec<(PathBuf, String)>,
    /// The directory of an ephemeral node, removed at the stop.
    pub(super) ephemeral: Option<PathBuf>,
    /// Whether this node belongs to `ottla cluster` and has the test controls.
    pub(super) has_admin_peers: bool,
    /// The locks of the log directories, held until the last file is closed.
    pub(super) _locks: Vec<DirLock>,
}

impl RunningNode {
    pub fn node(&self) -> &Arc<Node> {
        &self.node
    }

    /// `host:port` of the first advertised listener.
    pub fn bootstrap(&self) -> &str {
        &self.bootstrap
    }

    /// A bound address of the first client listener.
    pub fn address(&self) -> Option<SocketAddr> {
        let client = |name: &str| !self.node.config.is_controller_listener(name);
        self.addresses.iter().find(|(name, _)| client(name)).map(|(_, address)| *address)
    }

    /// Waits for a signal to stop, or for a fatal error, whose reason it returns.
    pub(super) async fn wait(&self, signals: &mut Signals) -> Result<(), StartError> {
        let directories = self.node.replicas.directories();
        let mut changes = directories.subscribe();
        let failure = async {
            loop {
                if let Some(reason) = directories.fatal() {
                    return reason;
                }
                // The sender lives as long as the node.
                let _ = changes.changed().await;
            }
        };
        tokio::select! {
            _ = signals.wait() => Ok(()),
            reason = failure => {
                error!(target: "kafka.log.LogManager", "{reason}");
                Err(StartError { message: reason, while_serving: true })
            }
        }
    }

    /// Announces that the node serves: `/ready`, the lines that harnesses wait for, and the ready file.
    pub(super) fn announce(&self) -> Result<(), StartError> {
        crate::http::note_first_settings(&self.node, self.ephemeral.is_some() || self.has_admin_peers);
        ottla_server::testing::state::races::start(&self.node);
        self.node.serves.store(true, Ordering::Release);
        let id = self.node.id;
        if self.node.config.roles.broker {
            info!(target: "kafka.server.BrokerLifecycleManager", "[BrokerLifecycleManager id={id}] The broker has been unfenced. Transitioning from RECOVERY to RUNNING.");
            info!(target: "kafka.network.SocketServer", "[SocketServer listenerType=BROKER, nodeId={id}] Enabling request processing.");
            info!(target: "kafka.server.BrokerServer", "[BrokerServer id={id}] Transition from STARTING to STARTED");
        } else {
            info!(target: "kafka.network.SocketServer", "[SocketServer listenerType=CONTROLLER, nodeId={id}] Enabling request processing.");
        }
        info!(target: "org.apache.kafka.common.utils.AppInfoParser", "Kafka version: {KAFKA_VERSION}");
        info!(target: "org.apache.kafka.common.utils.AppInfoParser", "Kafka commitId: unknown");
        let start_ms = self.node.clock.now().wall_ms;
        info!(target: "org.apache.kafka.common.utils.AppInfoParser", "Kafka startTimeMs: {start_ms}");
        info!(target: "kafka.server.KafkaRaftServer", "[KafkaRaftServer nodeId={id}] Kafka Server started");
        for (path, url) in &self.url_files {
            write_ready_file(path, url)?;
        }
        match &self.ready_file {
            Some(path) => write_ready_file(path, &self.bootstrap),
            None => Ok(()),
        }
    }

    pub fn addresses_of(&self, listener: &str) -> Vec<SocketAddr> {
        self.addresses.iter().filter(|(name, _)| name == listener).map(|(_, address)| *address).collect()
    }

    /// Stops cleanly.
    pub fn stop(self) -> Result<(), StartError> {
        self.stop_with_handover_until(std::future::pending())
    }

    /// Stops cleanly. Once `hurry` is ready, the node no longer waits for other brokers to take over its partitions.
    pub(super) fn stop_with_handover_until(mut self, hurry: impl Future<Output = ()>) -> Result<(), StartError> {
        let id = self.node.id;
        info!(target: "kafka.server.BrokerServer", "[BrokerServer id={id}] shutting down");
        if let Err(error) = self.node.save_observations() {
            warn!("Cannot save what this node has observed: {error}. The diagnoses of `ottla run` are incomplete.");
        }
        self.node.rejections.log_counts();
        for path in self.ready_file.iter().chain(self.url_files.iter().map(|(path, _)| path)) {
            let _ = ottla_os::file::remove(path);
        }
        let epoch = self.node.controller.broker_epoch();
        let controlled = self.node.config.roles.broker && self.node.config.values.of(keys::CONTROLLED_SHUTDOWN_ENABLE);
        if let Some(control) = self.control.as_ref().filter(|_| controlled) {
            info!(target: "kafka.server.BrokerLifecycleManager", "[BrokerLifecycleManager id={id}] Transitioning from RUNNING to PENDING_CONTROLLED_SHUTDOWN.");
            control.block_on(async {
                let handed_over = async {
                    if let Err(error) = lifecycle::controlled_shutdown(&self.node).await {
                        warn!(target: "kafka.server.BrokerLifecycleManager", "[BrokerLifecycleManager id={id}] Controlled shutdown failed: {error}. The broker stops anyway, and its partitions get new leaders only once the controller has noticed that.");
                    }
                    lifecycle::redirect_clients(&self.node).await;
                };
                tokio::select! {
                    () = handed_over => {}
                    () = hurry => {}
                }
            });
        }
        if let MetadataSource::Own(controller) = &self.metadata_source {
            controller.begin_stop();
        }
        self.listeners.close_all();
        self.node.coordinators.iter().for_each(|coordinators| coordinators.unload_all());
        self.node.replicas.stop_cleaning();
        if let Some(runtime) = self.remote.take() {
            self.node.remote.iter().for_each(|remote| runtime.block_on(remote.abort_uploads()));
            // One of its threads may be blocked on the remote store. That is safe, because it cannot change a closed
            // log.
            runtime.shut_down(Duration::from_secs(1));
        }
        self.spare_worker = None;
        // Nothing appends after this: connections are gone with their runtime.
        for runtime in [self.control.take(), self.data.take()].into_iter().flatten() {
            runtime.shut_down(Duration::from_secs(5));
        }
        self.metadata_source.stop();
        if let Some(publisher) = self.publisher.take() {
            let _ = publisher.join();
        }
        let is_removed = |log_dir: &String| self.ephemeral.as_deref() == Some(Path::new(log_dir));
        if self.node.config.log_dirs.iter().all(is_removed) {
            self.node.replicas.abandon();
        } else {
            self.node.replicas.shut_down(epoch);
        }
        if let Some(dir) = &self.ephemeral {
            super::ephemeral::remove_claimed(dir);
        }
        info!(target: "kafka.server.BrokerServer", "[BrokerServer id={id}] shut down completed");
        Ok(())
    }
}
