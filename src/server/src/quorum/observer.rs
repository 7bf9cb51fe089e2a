//! A broker without a controller of its own follows the metadata log of the quorum (KRaft's observer).
//!
//! Owner: one thread, which carries out what [`Following`] decides and hands images to the publisher. The thread has
//! its own runtime, so it goes on when the node's runtimes have stopped.

use super::config::{bootstrap_servers, deposed_ms, metadata_log_config, snapshot_config};
use super::disk_retry::{DiskRetry, RetryingStorage};
use super::notice::{Notice, Published};
use super::raft_metrics::{Progress, RaftMetrics, Role};
use crate::peers::{diagnosis, metadata};
use ottla_base::clock::Clock;
use ottla_base::errors::KafkaError;
use ottla_base::ids::Uuid;
use ottla_client::connection::Connection;
use ottla_config::BrokerConfig;
use ottla_controller::raft::following::{Address, Controllers, FetchedMetadata, Following, Leader, Limits, Step};
use ottla_controller::raft::observer::{Observer, ObserverError};
use ottla_controller::raft::upkeep::{Upkeep, UpkeepConfig};
use ottla_controller::wire::QuorumLeader;
use ottla_disk::Storage;
use ottla_net::time;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::mpsc::Sender;
use std::thread::JoinHandle;
use std::time::Duration;
use tokio::sync::watch;

const CONNECT_TIMEOUT: Duration = Duration::from_millis(500);
/// The minimum time that a controller must keep leading in an older epoch before it no longer counts as a replaced
/// leader that is merely out of date.
const DEPOSED_MS_MIN: u64 = 5_000;

#[derive(Debug)]
pub struct ObserverThread {
    leader: watch::Receiver<QuorumLeader>,
    stop: watch::Sender<bool>,
    disk_retry: DiskRetry,
    raft_metrics: Arc<RaftMetrics>,
    thread: Option<JoinHandle<()>>,
}

impl ObserverThread {
    /// Starts to follow the quorum from the end of the local metadata log. On a full disk the thread waits for space.
    #[expect(clippy::too_many_arguments, reason = "it is called once")]
    pub fn start(
        config: &BrokerConfig,
        cluster_id: &str,
        directory_id: Uuid,
        storage: Arc<dyn Storage>,
        images: Sender<Notice>,
        clock: Arc<dyn Clock>,
        dialer: Arc<crate::peers::Dialer>,
        on_thread_start: impl Fn() + Send + 'static,
    ) -> Result<ObserverThread, ObserverError> {
        let disk_retry = DiskRetry::default();
        let log_dir = Path::new(&config.metadata_log_dir);
        let upkeep = UpkeepConfig {
            snapshots: snapshot_config(config),
            log: metadata_log_config(config),
            static_voters: config.quorum.voters.iter().map(|voter| voter.node_id).collect(),
        };
        let upkeep = Upkeep::new(Arc::clone(&storage), log_dir, upkeep, clock.now());
        let storage = Arc::new(RetryingStorage::new(storage, disk_retry.clone()));
        let observer = Observer::open(storage, log_dir, metadata_log_config(config), clock.now())?;
        let (leader, leader_of_others) = watch::channel(QuorumLeader { id: -1, epoch: 0, endpoints: Vec::new() });
        let (stop, stopped) = watch::channel(false);
        let listener = config.controller_listener_names.first().cloned().unwrap_or_default();
        let static_voters = config.quorum.voters.iter().map(|it| (it.node_id, (it.host.clone(), it.port))).collect();
        let controllers =
            Controllers { addresses: bootstrap_servers(config), static_voters, listener: listener.clone() };
        if controllers.addresses.is_empty() {
            tracing::error!(
                "Neither controller.quorum.voters nor controller.quorum.bootstrap.servers names a controller, so this \
                 broker may never find the quorum. Set controller.quorum.bootstrap.servers, and restart the node."
            );
        }
        let limits = Limits {
            response_ms: u64::try_from(config.quorum.request_timeout_ms).unwrap_or(0),
            deposed_ms: DEPOSED_MS_MIN.max(2 * deposed_ms(config)),
        };
        let mut follower = Follower {
            who: metadata::Who { node_id: config.node_id, directory_id, cluster_id: cluster_id.to_owned() },
            listener,
            following: Following::new(observer, upkeep, controllers, limits),
            connection: None,
            raft_metrics: Arc::default(),
            dialer,
            leader,
            images,
            clock,
        };
        let raft_metrics = Arc::clone(&follower.raft_metrics);
        let progress = Progress { is_new_log: true, ..follower.progress() };
        follower.record(progress);
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let thread = std::thread::Builder::new().name("observer".into()).spawn(move || {
            on_thread_start();
            runtime.block_on(follower.run(stopped));
        })?;
        disk_retry.enable();
        Ok(ObserverThread { leader: leader_of_others, stop, disk_retry, raft_metrics, thread: Some(thread) })
    }

    /// Returns the leader of the quorum, as this node knows it.
    pub fn leader(&self) -> watch::Receiver<QuorumLeader> {
        self.leader.clone()
    }

    pub fn raft_metrics(&self) -> &Arc<RaftMetrics> {
        &self.raft_metrics
    }

    /// A channel that says whether the metadata log is waiting for disk space.
    pub fn is_disk_full(&self) -> watch::Receiver<bool> {
        self.disk_retry.is_disk_full()
    }

    /// Stops following and closes the log.
    pub fn stop(&mut self) {
        self.stop.send_replace(true);
        self.disk_retry.disable();
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

struct Follower {
    who: metadata::Who,
    /// The listener that controllers are reached at.
    listener: String,
    following: Following,
    /// The connection to the controller that was asked last.
    connection: Option<(Address, Connection)>,
    dialer: Arc<crate::peers::Dialer>,
    leader: watch::Sender<QuorumLeader>,
    raft_metrics: Arc<RaftMetrics>,
    images: Sender<Notice>,
    clock: Arc<dyn Clock>,
}

impl Follower {
    async fn run(mut self, mut stopped: watch::Receiver<bool>) {
        while !*stopped.borrow() {
            let followed = tokio::select! {
                followed = self.follow() => followed,
                _ = stopped.wait_for(|stopped| *stopped) => break,
            };
            let followed = followed.and_then(|()| {
                let progress = self.progress();
                self.record(progress);
                self.publish_leader();
                self.publish();
                self.following.keep_up(self.clock.now())
            });
            if let Err(error) = followed {
                if *stopped.borrow() {
                    // The thread was waiting for disk space when the node was stopped.
                    break;
                }
                tracing::error!(
                    target: "org.apache.kafka.raft.KafkaRaftClient",
                    "Cannot follow the metadata log: {error}. The node stops, because it must not serve with stale \
                     metadata. Fix the cause before you restart it."
                );
                crate::telemetry::lines::exit(1);
            }
        }
        if let Err(error) = self.following.close(self.clock.now()) {
            tracing::warn!(
                "Cannot close the metadata log cleanly: {error}. The next startup recovers it, and fetches what is \
                 missing from the controllers. Check the disk."
            );
        }
    }

    /// Carries out the next step of [`Following`]: a pause, a fetch, or the download of a snapshot.
    async fn follow(&mut self) -> Result<(), ObserverError> {
        let failed = match self.following.next(self.clock.now()) {
            Step::Wait { ms } => {
                time::sleep(Duration::from_millis(ms)).await;
                return Ok(());
            }
            Step::Ask { address, question, within_ms } => {
                let limit = Duration::from_millis(within_ms);
                let asked = async {
                    let mut connection = self.connect(&address).await?;
                    let response = metadata::fetch(&mut connection, &self.who, question, limit).await;
                    self.raft_metrics.count_traffic(&mut connection);
                    self.note(&address, &response);
                    io::Result::Ok((connection, response?))
                };
                match asked.await {
                    Ok((connection, response)) => {
                        self.connection = Some((address, connection));
                        return self.following.on_response(response, self.clock.now());
                    }
                    Err(error) => (address, error),
                }
            }
            Step::ReadSnapshot { address, id, leader_epoch, within_ms } => {
                let limit = Duration::from_millis(within_ms);
                let read = async {
                    let mut connection = self.connect(&address).await?;
                    let bytes = metadata::fetch_snapshot(&mut connection, &self.who, id, leader_epoch, limit).await?;
                    self.raft_metrics.count_traffic(&mut connection);
                    io::Result::Ok((connection, bytes))
                };
                match read.await {
                    Ok((connection, bytes)) => {
                        self.connection = Some((address, connection));
                        self.following.took_snapshot(id, &bytes, self.clock.now())?;
                        let progress = Progress { is_new_log: true, ..self.progress() };
                        self.record(progress);
                        return Ok(());
                    }
                    Err(error) => (address, error),
                }
            }
        };
        let ((host, port), error) = failed;
        tracing::debug!(%error, "the controller at {host}:{port} does not answer");
        self.following.failed(self.clock.now());
        Ok(())
    }

    /// Tells the dialer if the controller does not serve this node.
    fn note(&self, (host, port): &Address, response: &io::Result<FetchedMetadata>) {
        match response.as_ref().map(|response| &response.content) {
            Err(error) if error.kind() == io::ErrorKind::TimedOut => {
                self.dialer.not_served(host, *port, "gets no response within controller.quorum.request.timeout.ms");
            }
            // The address may be that of a broker, or of a listener with another protocol.
            Ok(Err(KafkaError::UnknownTopicId)) | Err(_) => self.dialer.hung_up(host, *port, &self.who.cluster_id),
            Ok(Err(error)) => {
                if let Some(cause) = diagnosis::of_rejected_fetch(*error, &self.who.cluster_id) {
                    self.dialer.not_served(host, *port, &cause);
                }
            }
            // Do not clear the outage: a controller may serve the log and still reject this node's other requests.
            Ok(Ok(_)) => {}
        }
    }

    /// Takes the kept connection to `address`, or opens one. The caller puts it back unless something fails on it.
    async fn connect(&mut self, address: &Address) -> io::Result<Connection> {
        match self.connection.take().filter(|(known, _)| known == address) {
            Some((_, connection)) => Ok(connection),
            None => self.dialer.open(&address.0, address.1, &self.who.client_id(), CONNECT_TIMEOUT).await,
        }
    }

    /// Returns the state that the raft metrics report. An observer's log holds only committed records.
    fn progress(&mut self) -> Progress {
        let (end, _) = self.following.observer().position();
        let epoch = self.following.leader().epoch;
        Progress { role: Role::Observer, epoch, log_end_offset: end, high_watermark: end, is_new_log: false }
    }

    fn record(&self, progress: Progress) {
        let now_ms = self.clock.now().mono_ms;
        self.raft_metrics.record(progress, &[], now_ms, now_ms);
    }

    fn publish_leader(&self) {
        let Leader { id, epoch, address } = self.following.leader().clone();
        let endpoints = address.into_iter().map(|(host, port)| (self.listener.clone(), host, port)).collect();
        let leader = QuorumLeader { id, epoch, endpoints };
        self.leader.send_if_modified(|known| {
            let is_new = *known != leader;
            *known = leader;
            is_new
        });
    }

    fn publish(&mut self) {
        if let Some((image, changes)) = self.following.publish() {
            let kraft_version = self.following.observer().kraft_version();
            // The publisher is gone only when the node stops.
            let _ = self.images.send(Notice::Committed(Published { image, changes, kraft_version }));
        }
    }
}
