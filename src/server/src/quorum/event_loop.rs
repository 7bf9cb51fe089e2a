//! The loop of the controller's thread, around [`ControllerCore`].
//!
//! The loop takes the messages that wait, lets the core decide, writes once for all of them, hands the image to the
//! publisher, and answers. Then it sleeps until the core's next deadline; in a quorum of one, only broker sessions have
//! deadlines. If there are other voters, another thread syncs (`syncer`), so that heartbeats continue. During a long
//! turn of the loop, `keep_alive` sends them.
//!
//! Invariant: an answer leaves after its records are on disk. An error of the core ends the process: a controller that
//! cannot write its log must not decide.

use self::voters::is_static;
use super::disk_retry::DiskRetry;
use super::inbox::{INBOX_CAPACITY, Message, VoterChanged};
use super::keep_alive::Turn;
use super::leader_discovery::DiscoveryState;
use super::metadata_log::MetadataLogView;
use super::notice::{Notice, Published};
use super::observers::Observers;
use super::peers::RaftTransport;
use super::performance::{Performance, event_name};
use super::raft_metrics::{Progress, RaftMetrics, Role};
use super::syncer::Syncer;
use crate::telemetry::audit;
use ottla_base::clock::{Clock, Now};
use ottla_base::ids::Uuid;
use ottla_controller::core::{ControllerCore, ControllerError};
use ottla_controller::raft::recovery::Identity;
use ottla_controller::raft::served_log::{LastPoll, ServedLog};
use ottla_controller::raft::wire::VoterStatus;
use ottla_controller::voters::VoterChanges;
use ottla_controller::wire::{Decided, QuorumDescription, QuorumLeader};
use ottla_net::time::Instant;
use std::collections::HashMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, SyncSender};
use std::time::Duration;
use tokio::sync::{oneshot, watch};

mod voters;

/// The maximum number of messages that are handled before their records are written and synced together.
const GROUP_MAX: usize = 256;
/// A thread that wakes up this late was held up by more than a busy machine's scheduler.
const LATE_MS: u64 = 50;
/// The logger that reports how long decisions take.
const EVENT_LOGGER: &str = "org.apache.kafka.controller.EventPerformanceMonitor";

pub(super) struct EventLoop {
    pub core: ControllerCore,
    pub syncer: Syncer,
    pub transport: RaftTransport,
    pub leader: watch::Sender<QuorumLeader>,
    pub log: watch::Sender<Option<Arc<MetadataLogView>>>,
    /// What `keep_alive` sends if the next turn takes long.
    pub turn: watch::Sender<Turn>,
    /// When this thread last ran. Readers of the log check it.
    pub last_poll: LastPoll,
    /// After this long without a poll, the other voters may have elected another leader.
    pub silence_ms_max: u64,
    pub log_dir: PathBuf,
    pub disk_retry: DiskRetry,
    pub node_id: i32,
    pub clock: Arc<dyn Clock>,
    pub images: Sender<Notice>,
    pub waiting: HashMap<u64, oneshot::Sender<Decided>>,
    pub next_token: u64,
    pub performance: Performance,
    pub raft_metrics: Arc<RaftMetrics>,
    pub quorum: QuorumParams,
    pub voter_changes: VoterChanges,
    /// The channel for the response to the voter change in progress.
    pub voter_change_waiter: Option<oneshot::Sender<VoterChanged>>,
    /// Wakes the thread that waits until the controller may stop.
    pub stop_waiter: Option<SyncSender<()>>,
    pub discovery: watch::Sender<DiscoveryState>,
    pub identity: Identity,
    pub observers: Arc<Observers>,
}

pub(super) struct QuorumParams {
    pub cluster_id: String,
    /// The first of `controller.listener.names`.
    pub default_listener: String,
    /// This node's controller listeners.
    pub endpoints: Vec<(String, String, u16)>,
    /// `controller.quorum.request.timeout.ms`.
    pub request_timeout_ms: u64,
}

impl EventLoop {
    /// Publishes what is known at the start. A sole voter has won its election already, and sleeps until it is asked.
    pub(crate) fn publish_initial_state(&mut self) {
        let now = self.clock.now();
        let progress = Progress { is_new_log: true, ..self.progress(now) };
        self.raft_metrics.record(progress, &[], now.mono_ms, now.mono_ms);
        self.publish_leader();
        self.publish_log();
        self.publish_discovery();
    }

    pub(super) fn run(mut self, incoming: &Receiver<Box<Message>>) {
        if let Err(error) = self.serve(incoming) {
            tracing::error!(
                target: "kafka.server.ControllerServer",
                "The controller has failed: {error}. The node stops. Fix the cause, such as a failure of the disk of \
                 {}, and restart it.",
                self.log_dir.display()
            );
            if !self.disk_retry.is_enabled() {
                // The node is stopping already.
                return;
            }
            // Memory may be ahead of the disk, so nothing may be answered from here on.
            crate::telemetry::lines::exit(1);
        }
    }

    /// Runs until the controller is stopped, or fails.
    fn serve(&mut self, incoming: &Receiver<Box<Message>>) -> Result<(), ControllerError> {
        self.last_poll.record(self.clock.now().mono_ms);
        let mut full_groups = 0;
        loop {
            let deadline = self.core.next_wakeup_ms();
            let first = match deadline {
                None => incoming.recv().map_err(RecvTimeoutError::from),
                Some(deadline) => {
                    let wait = deadline.saturating_sub(self.clock.now().mono_ms);
                    incoming.recv_timeout(Duration::from_millis(wait))
                }
            };
            let mut now = self.clock.now();
            self.core.node().count_idle_ticks(now);
            if deadline.is_some_and(|deadline| deadline.saturating_add(LATE_MS) <= now.mono_ms) {
                self.was_late(now);
            }
            let first = match first {
                Ok(message) => Some(message),
                Err(RecvTimeoutError::Timeout) => {
                    self.core.tick(now)?;
                    self.drive(now)?;
                    self.last_poll.record(now.mono_ms);
                    continue;
                }
                Err(RecvTimeoutError::Disconnected) => None,
            };
            let mut stop = first.is_none();
            let mut describe = Vec::new();
            let begun_ms = now.mono_ms;
            let mut handled = 0;
            for message in first.into_iter().chain(incoming.try_iter()).take(GROUP_MAX) {
                stop |= matches!(*message, Message::Stop);
                self.handle(*message, &mut describe, now)?;
                handled += 1;
                // Read the clock again, so that a heartbeat that was queued behind a slow decision still gets a full
                // session.
                now = self.clock.now();
            }
            if begun_ms.saturating_add(LATE_MS) <= now.mono_ms {
                self.was_late(now);
            }
            if handled == GROUP_MAX && full_groups < INBOX_CAPACITY / GROUP_MAX {
                // Heartbeats may still be queued, so no broker session expires until the inbox has been read once.
                full_groups += 1;
                self.core.node().tick(now)?;
            } else {
                full_groups = 0;
                self.core.tick(now)?;
            }
            self.drive(now)?;
            self.last_poll.record(now.mono_ms);
            if let Some(summary) = self.performance.summary(now.mono_ms) {
                tracing::info!(target: EVENT_LOGGER, "{summary}");
            }
            for sender in describe {
                let _ = sender.send(self.describe(now));
            }
            if stop {
                self.finish_snapshot(incoming)?;
                return self.close(now);
            }
        }
    }

    /// Returns the state that the raft metrics report.
    fn progress(&mut self, now: Now) -> Progress {
        let node = self.core.node();
        let quorum = node.describe(now);
        let role = match node.leader_id() {
            _ if node.is_leader() => Role::Leader,
            _ if !node.is_voter() => Role::Observer,
            Some(_) => Role::Follower,
            None => Role::Unattached,
        };
        let own = quorum.voters.iter().find(|voter| voter.id == self.node_id);
        let high_watermark = quorum.high_watermark;
        let log_end_offset = own.map_or(high_watermark, |own| own.log_end_offset.max(high_watermark));
        Progress { role, epoch: quorum.leader_epoch, log_end_offset, high_watermark, is_new_log: false }
    }

    fn was_late(&mut self, now: Now) {
        self.core.was_late(now);
        self.last_poll.record_late(now.mono_ms);
    }

    /// Waits for a snapshot that is being written, so that nothing writes to the directory after it is closed.
    fn finish_snapshot(&mut self, incoming: &Receiver<Box<Message>>) -> Result<(), ControllerError> {
        while self.core.is_writing_snapshot()
            && let Ok(message) = incoming.recv()
        {
            if let Message::SnapshotEncoded(encoded) = *message {
                self.core.snapshot_encoded(encoded)?;
            }
        }
        Ok(())
    }

    /// Closes the directory, and tells the operator whether Kafka could go on with it.
    fn close(&mut self, now: Now) -> Result<(), ControllerError> {
        self.core.close(now)?;
        let id = self.node_id;
        let node = self.core.node();
        let end = node.log().end_offset();
        if node.is_ready_for_kafka() {
            tracing::info!(
                target: "kafka.server.ControllerServer",
                "[ControllerServer id={id}] The metadata log ends at offset {end} and is ready for Apache Kafka, if every other voter \
                 says the same."
            );
        } else {
            tracing::info!(
                target: "kafka.server.ControllerServer",
                "[ControllerServer id={id}] The metadata log ends at offset {end}, and the quorum may have committed \
                 more. Ottla can continue from it, but Kafka must not. To go back to Kafka, start Ottla again on all \
                 voters, wait for a leader, and stop it again on all at once."
            );
        }
        Ok(())
    }

    /// Hands one message to the core. A DescribeQuorum is put into `describe`, to be answered after the next write.
    fn handle(
        &mut self,
        message: Message,
        describe: &mut Vec<oneshot::Sender<QuorumDescription>>,
        now: Now,
    ) -> Result<(), ControllerError> {
        match message {
            Message::Request(request, requester, sender) => {
                self.next_token += 1;
                self.waiting.insert(self.next_token, sender);
                let begun = Instant::now();
                self.core.request_for(requester.as_ref(), self.next_token, &request, now)?;
                if let Some(slow) = self.performance.observe(event_name(&request), begun.elapsed()) {
                    tracing::error!(
                        target: EVENT_LOGGER,
                        "{slow} Other controller requests had to wait. If this recurs, check the node's CPU load."
                    );
                }
            }
            Message::DescribeQuorum(sender) => describe.push(sender),
            Message::ChangeVoters(change, requester, sender) => {
                self.change_voters(change, requester.as_ref(), sender, now)?
            }
            Message::Greet(greeting, sender) => {
                self.handle_greeting(greeting, now)?;
                let _ = sender.send(self.known_leader());
            }
            // A static quorum takes all addresses from the configuration, so ignore the reported endpoints.
            Message::LeaderFound(_) if is_static(self.core.node()) => self.core.node().quorum_exists()?,
            Message::LeaderFound(leader) => self.set_address(leader.id, Uuid::nil(), &leader.endpoints),
            Message::Peer(message) => self.core.step(message, now)?,
            Message::Unreachable(id) => self.core.unreachable(id),
            Message::Gone(id) => self.core.gone(id),
            Message::Absent(id) => self.core.node().absent(id, now),
            Message::SnapshotSent(id) => self.core.snapshot_sent(id, true),
            Message::Synced(result) => self.core.synced(&result?, now)?,
            Message::SnapshotEncoded(encoded) => self.core.snapshot_encoded(encoded)?,
            Message::BeginStop(sender) => {
                self.core.node().begin_stop();
                self.stop_waiter = Some(sender);
            }
            // The loop ends after this group of messages.
            Message::Stop => {}
        }
        Ok(())
    }

    /// Writes what the core has decided, and passes on what follows: messages for other voters, the image, answers.
    fn drive(&mut self, now: Now) -> Result<(), ControllerError> {
        let outputs = self.core.drive(now)?;
        let progress = Progress { is_new_log: outputs.is_replaced, ..self.progress(now) };
        self.raft_metrics.record(progress, &outputs.messages, now.mono_ms, self.clock.now().mono_ms);
        if let Some(sync) = outputs.sync {
            self.syncer.run(sync)?;
        }
        if let Some(job) = outputs.snapshot {
            self.syncer.encode(job)?;
        }
        let is_changed = self.publish_leader();
        let served_snapshot = self.log.borrow().as_ref().and_then(|view| view.shown.snapshot);
        let has_new_snapshot = served_snapshot != self.core.snapshot_id();
        // An inherited log that is replaced may have named other voters.
        if is_changed || !outputs.committed.is_empty() || outputs.is_replaced || has_new_snapshot {
            self.transport.set_voters(self.core.node().voters());
            self.publish_log();
            self.publish_discovery();
        } else if self.core.node().standing() == VoterStatus::Joining || self.core.node().waits_to_found() {
            self.publish_discovery();
        }
        self.publish_keep_alive();
        let has_messages = !outputs.messages.is_empty();
        for message in outputs.messages {
            let to = message.to;
            if !self.transport.send(message) {
                self.core.unreachable(to);
            }
        }
        if has_messages {
            // Restart the timer of `keep_alive`. Sending has just woken its runtime anyway.
            self.turn.send_modify(|_| ());
        }
        outputs.audit.iter().for_each(audit::log);
        self.finish_voter_change(now);
        if let Some(sender) = self.stop_waiter.take_if(|_| self.core.node().may_stop(now)) {
            let _ = sender.try_send(());
        }
        if let Some((image, changes)) = outputs.image {
            let kraft_version = self.core.node().kraft_version();
            // The publisher is gone only when the node stops.
            let _ = self.images.send(Notice::Committed(Published { image, changes, kraft_version }));
        }
        let offset = self.core.image().last_offset();
        for completed in outputs.completed {
            if let Some(sender) = self.waiting.remove(&completed.token) {
                // The sender of the request may have given up.
                let _ = sender.send((completed.result, offset));
            }
        }
        Ok(())
    }

    /// Tells `keep_alive` that a turn has ended, and what to send during the next one.
    fn publish_keep_alive(&mut self) {
        let messages = self.core.node().keep_alive_messages();
        let messages = Vec::from_iter(messages.into_iter().filter_map(|message| self.transport.address(message)));
        self.turn.send_if_modified(|turn| {
            let notifies = turn.messages.len() != messages.len();
            *turn = Turn { number: turn.number + 1, messages };
            notifies
        });
    }

    /// Returns the leader of the quorum, as this node knows it.
    fn known_leader(&mut self) -> QuorumLeader {
        let own = self.node_id;
        let node = self.core.node();
        let id = node.leader_id().unwrap_or(-1);
        let epoch = node.epoch();
        let endpoints = match node.voters().get(id) {
            Some(voter) => voter.endpoints.clone(),
            // A leader that was removed from the voters leads until another one is elected.
            None if id == own => self.quorum.endpoints.clone(),
            None => Vec::new(),
        };
        QuorumLeader { id, epoch, endpoints }
    }

    /// Publishes who leads. True if that has changed.
    fn publish_leader(&mut self) -> bool {
        let leader = self.known_leader();
        let is_new = *self.leader.borrow() != leader;
        if is_new {
            self.leader.send_replace(leader);
        }
        is_new
    }

    /// Publishes the present state of the metadata log to its readers.
    fn publish_log(&mut self) {
        let snapshot = self.core.snapshot_id();
        let is_active = self.core.is_active();
        let node = self.core.node();
        let silence_ms_max = (node.voters().len() > 1).then_some(self.silence_ms_max);
        let epoch = node.epoch();
        let leader = self.leader.borrow().clone();
        // Kafka's quorum may still be running. Do not report a new epoch yet: its brokers would then reject every
        // leader with a lower epoch.
        let is_waiting_for_others = leader.id < 0 && self.core.node().is_inheriting();
        let log = self.core.node().log();
        let shown = ServedLog {
            is_served: is_active && log.last_epoch() == epoch,
            log: log.snapshot(),
            snapshot,
            leader_id: leader.id,
            epoch: if is_waiting_for_others { log.last_epoch().max(0) } else { leader.epoch },
            last_poll: self.last_poll.clone(),
            silence_ms_max,
        };
        let view = MetadataLogView { shown, dir: self.log_dir.clone(), leader };
        self.log.send_replace(Some(Arc::new(view)));
    }
}
