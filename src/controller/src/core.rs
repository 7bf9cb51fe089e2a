//! The complete controller of one node: its raft voter, its decision logic and its metadata images. It has no threads
//! or sockets. The controller thread calls it, and acts on the returned [`Outputs`].
//!
//! The inputs are [`ControllerCore::request`], [`ControllerCore::step`] and [`ControllerCore::tick`], which make
//! decisions and propose records. [`ControllerCore::drive`] then performs one write for all of them. It returns the
//! completed responses, the new committed image, the messages for other voters, and a sync to run in the background. A
//! sole voter syncs before `drive` returns.
//!
//! Invariants
//! - The active controller decides on a speculative image, which includes both committed and proposed records. That
//!   image is never published, and is dropped when leadership is lost.
//! - A response is released only after every record that it depends on is committed and in the metadata log.
//! - No image is published from a log of Apache Kafka that the voters have not agreed on yet.
//! - The committed and the speculative image are built by the same replay code, record by record.
//! - A new leader makes decisions only once an entry of its term is in the metadata log. A former leader responds with
//!   NOT_CONTROLLER.

use crate::activation::{activation_records, bootstrap_records};
use crate::audit::{self, Origin, Uncommitted};
use crate::decide::{Basis, Controller};
use crate::decision::{ControllerConfig, Decision, RECORDS_PER_USER_OP_MAX};
use crate::raft::batches::{self, MetadataBatch, Payload};
use crate::raft::checkpoint::{self, SnapshotId};
use crate::raft::entry_log::EntryLog;
use crate::raft::format::{is_formatted_to_join, metadata_partition_dir, read_bootstrap};
use crate::raft::inheritance;
use crate::raft::metadata_log::{KafkaMetadataLog, MetadataLogConfig};
use crate::raft::node::{CommittedBatch, ExistingCluster, LeadershipChange, NodeSync, RaftError, RaftNode, RaftParams};
use crate::raft::recovery::{self, Identity, Replayed};
use crate::raft::snapshot::Received;
use crate::raft::voters::{Voter, VoterSet};
use crate::raft::wire::{PeerMessage, PeerSnapshot};
use crate::snapshot_job::{EncodedSnapshot, SnapshotJob};
use bytes::Bytes;
use ottla_base::clock::Now;
use ottla_base::errors::{ApiError, KafkaError};
use ottla_base::ids::Uuid;
use ottla_base::rng::Rng;
use ottla_disk::Storage;
use ottla_metadata::audit::{Entry, Requester};
use ottla_metadata::features::KRAFT_VERSION;
use ottla_metadata::requests::{Request, Response};
use ottla_metadata::{Changes, MetadataImage, MetadataLoader, VersionedRecord};
use std::collections::VecDeque;
use std::path::PathBuf;
use std::sync::Arc;

pub use crate::raft::checkpoint::SnapshotConfig;
pub use crate::raft::error::ControllerError;

/// `KafkaRaftClient.MAX_BATCH_SIZE_BYTES`.
const BATCH_SIZE_MAX: usize = 8 << 20;
/// The suffix of a snapshot that is kept only for operators. Kafka ignores it too.
const REPLACED_SUFFIX: &str = ".replaced";

#[derive(Debug)]
pub struct CoreParams {
    pub storage: Arc<dyn Storage>,
    /// `metadata.log.dir`: the log directory that `__cluster_metadata-0` is in. It must already be formatted.
    pub log_dir: PathBuf,
    /// `directory.id` of that directory.
    pub directory_id: Uuid,
    /// The configured voters (`controller.quorum.voters`). Voters recorded in the log take precedence.
    pub static_voters: VoterSet,
    /// This node's controller listeners: (name, host, port).
    pub controller_endpoints: Vec<(String, String, u16)>,
    pub config: ControllerConfig,
    pub log: MetadataLogConfig,
    pub raft: RaftParams,
    pub snapshots: SnapshotConfig,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Completed {
    /// The token that was submitted with the request.
    pub token: u64,
    /// The response, or an error for the whole request.
    pub result: Result<Response, ApiError>,
}

/// The results of one call of `drive`.
#[derive(Debug, Default)]
pub struct Outputs {
    /// The responses, in no particular order.
    pub completed: Vec<Completed>,
    /// The new committed image and its changes since the last one. Publish it before sending the responses. A new voter
    /// has no image until it receives a committed record.
    pub image: Option<(Arc<MetadataImage>, Changes)>,
    /// Messages for other voters, in order per receiver. The caller reports the outcome to
    /// [`ControllerCore::unreachable`] or [`ControllerCore::snapshot_sent`].
    pub messages: Vec<PeerMessage>,
    /// Batches that were appended to the metadata log, for serving observers. Offsets jump when the leader's snapshot
    /// replaces the log.
    pub committed: Vec<CommittedBatch>,
    /// The committed changes that this controller has proposed, for the audit log.
    pub audit: Vec<Entry>,
    /// Whether the leader's snapshot has replaced the log.
    pub is_replaced: bool,
    /// A sync to run off the controller thread and report to [`ControllerCore::synced`]. No other is issued until then.
    pub sync: Option<NodeSync>,
    /// A snapshot to make off the controller thread, and to pass to [`ControllerCore::snapshot_encoded`]. No other is
    /// issued until then.
    pub snapshot: Option<SnapshotJob>,
}

/// A response that waits for its records to be committed.
#[derive(Debug)]
struct DeferredResponse {
    token: u64,
    /// The response is sent once the record at this offset is committed.
    offset: i64,
    response: Response,
}

/// State of the active controller.
#[derive(Debug)]
struct Active {
    loader: MetadataLoader,
    /// Proposed batches, oldest first, decoded: they are replayed again when committed.
    proposed: VecDeque<MetadataBatch>,
}

/// What the running [`SnapshotJob`] is for.
#[derive(Clone, Copy, Debug)]
enum SnapshotPurpose {
    /// Another voter needs the state at raft's `index`. The job began in `term`.
    Voter { term: u64, index: u64 },
    /// The snapshot goes to this node's disk. Its last record has the timestamp `last_ms`.
    Disk { begun: Now, last_ms: i64 },
    /// The snapshot was meant for the disk, but the leader's snapshot has replaced the state since.
    Superseded,
}

/// One node's controller.
#[derive(Debug)]
pub struct ControllerCore {
    storage: Arc<dyn Storage>,
    dir: PathBuf,
    node: RaftNode,
    controller: Controller,
    committed: Replayed,
    active: Option<Active>,
    waiting: VecDeque<DeferredResponse>,
    audit: Uncommitted,
    /// Responses that are ready but have not been returned yet.
    completed: Vec<Completed>,
    bootstrap: Vec<VersionedRecord>,
    rng: Rng,
    snapshots: SnapshotConfig,
    snapshot: Option<SnapshotId>,
    /// Set while a [`SnapshotJob`] is running.
    encoding: Option<SnapshotPurpose>,
    /// The time of the last record in `snapshot`; unknown for a snapshot that was found at startup.
    snapshot_last_ms: Option<i64>,
    bytes_since_snapshot: u64,
    next_snapshot_ms: u64,
    /// The last published image, which is initially empty.
    published: Arc<MetadataImage>,
    /// Whether the state was loaded at startup or from a snapshot. Its changes must then be computed by comparing it
    /// with `published`.
    needs_full_diff: bool,
}

impl ControllerCore {
    /// Opens the metadata directory and replays it. A sole voter has won its election when this returns; the first
    /// `drive` makes it durable, together with whatever was requested before it.
    pub fn open(params: CoreParams, now: Now, mut rng: Rng) -> Result<ControllerCore, ControllerError> {
        let CoreParams { storage, log_dir, .. } = &params;
        let dir = metadata_partition_dir(log_dir);
        storage.create_dir_all(&dir)?;
        let flushed_end = EntryLog::open(storage.clone(), &dir)?.map_or(0, |(_, found)| found.marker.end_offset);
        // Corruption below the last snapshot does not matter. Above it, an unreadable batch ends the log.
        let covered_end = checkpoint::list(&**storage, &dir)?.last().map_or(0, |id| id.end_offset);
        let kept_end = flushed_end.min(covered_end);
        let mut log = KafkaMetadataLog::open(storage.clone(), &dir, params.log.clone(), kept_end, now)?;
        let identity = Identity { node_id: params.config.node_id, directory_id: params.directory_id };
        let voters = &params.static_voters;
        let mut recovery = recovery::recover(storage.clone(), &dir, &mut log, identity, voters, rng.next_u64(), now)?;
        let committed = std::mem::take(&mut recovery.replayed);
        let is_bootstrapped = committed.loader.image().metadata_version().is_some();
        let bootstrap = if is_bootstrapped { Some(Vec::new()) } else { read_bootstrap(&**storage, log_dir)? };
        let snapshot = recovery.snapshot;
        let mut raft_params = params.raft.clone();
        raft_params.seed = rng.next_u64();
        let mut node = RaftNode::new(
            storage.clone(),
            dir.clone(),
            Box::new(log),
            identity,
            params.controller_endpoints.clone(),
            recovery,
            raft_params,
        )?;
        if node.is_inheriting() {
            tracing::info!(
                "Taking over from Apache Kafka, with a metadata log that ends at offset {}. The takeover does not \
                 take effect until a majority of the voters runs Ottla and has elected a leader.",
                node.log().end_offset()
            );
        }
        if !is_bootstrapped && is_formatted_to_join(&**storage, log_dir) {
            node.note_existing_cluster(ExistingCluster::FormattedToJoin);
        } else if bootstrap.is_none() {
            node.note_existing_cluster(ExistingCluster::RemovedMetadata);
        }
        let bootstrap = bootstrap.unwrap_or_else(bootstrap_records);
        node.tick(now)?;
        if node.is_sole_voter() {
            node.campaign()?;
        }
        Ok(ControllerCore {
            storage: storage.clone(),
            dir,
            node,
            controller: Controller::new(params.config.clone()),
            committed,
            active: None,
            waiting: VecDeque::new(),
            audit: Uncommitted::default(),
            completed: Vec::new(),
            bootstrap,
            rng,
            snapshots: params.snapshots,
            snapshot,
            encoding: None,
            snapshot_last_ms: None,
            bytes_since_snapshot: 0,
            next_snapshot_ms: now.mono_ms.saturating_add(params.snapshots.interval_ms),
            published: Arc::default(),
            needs_full_diff: true,
        })
    }

    /// Submits a request. A later `drive` returns the response under `token`.
    pub fn request(&mut self, token: u64, request: &Request, now: Now) -> Result<(), ControllerError> {
        self.request_for(None, token, request, now)
    }

    /// Like [`Self::request`], with the client that the audit log names.
    pub fn request_for(
        &mut self,
        requester: Option<&Requester>,
        token: u64,
        request: &Request,
        now: Now,
    ) -> Result<(), ControllerError> {
        self.follow_leadership(now)?;
        let Some(active) = self.active.as_ref().filter(|_| !self.node.is_stopping()) else {
            let leader = self.node.leader_id().filter(|_| self.active.is_none());
            self.completed.push(Completed { token, result: Err(not_controller(leader)) });
            return Ok(());
        };
        let basis = Basis {
            image: active.loader.image(),
            kraft_version: self.node.proposed_kraft_version(),
            voters: self.node.known_voters(),
            next_offset: self.node.next_offset(),
        };
        match self.controller.decide(basis, request, now, &mut self.rng) {
            Ok(decision) => {
                self.propose_decision(Some(token), decision, Some(Origin { request: Some(request), requester }), now)
            }
            Err(error) => {
                self.completed.push(Completed { token, result: Err(error) });
                Ok(())
            }
        }
    }

    /// Proposes other voters, as [`RaftNode::change_voters`] does, and notes the change for the audit log.
    pub fn change_voters(
        &mut self,
        requester: Option<&Requester>,
        voters: &VoterSet,
        now: Now,
    ) -> Result<Option<i64>, ControllerError> {
        let entry = audit::describe_voters(requester, self.node.voters(), voters);
        let offset = self.node.change_voters(voters, now)?;
        if let Some(offset) = offset {
            self.audit.push(self.node.term(), offset, entry);
        }
        Ok(offset)
    }

    /// Handles a message from another voter. An invalid one is dropped.
    pub fn step(&mut self, message: PeerMessage, now: Now) -> Result<(), ControllerError> {
        let is_inherited =
            |snapshot: &PeerSnapshot| inheritance::end_offset_of(snapshot.index, snapshot.term).is_some();
        let is_of_other_history = |snapshot: &PeerSnapshot| {
            self.node.is_inheriting() || is_inherited(snapshot) || self.node.is_behind_recovery(snapshot)
        };
        if message.snapshot.as_ref().is_some_and(is_of_other_history) {
            self.keep_replaced_state(now)?;
        }
        self.node.step(message, now)?;
        self.follow_leadership(now)
    }

    /// Saves this node's state before the leader's snapshot replaces it after a migration from Apache Kafka or after
    /// `ottla recover-quorum`. If the other voters were started on the wrong directories, it may be the last copy.
    fn keep_replaced_state(&mut self, now: Now) -> Result<(), ControllerError> {
        let log = self.node.log();
        if log.start_offset() == log.end_offset() {
            return Ok(());
        }
        let (id, bytes) = checked(self.snapshot_job(now).run())?;
        Ok(self.storage.write_atomically(&self.dir.join(format!("{}{REPLACED_SUFFIX}", id.file_name())), &bytes)?)
    }

    /// Reports that the connection to a voter was lost, or that messages for it were dropped.
    pub fn unreachable(&mut self, node_id: i32) {
        self.node.unreachable(node_id);
    }

    /// Notes that another controller's process has ended. If it led, the election need not wait for a timeout.
    pub fn gone(&mut self, node_id: i32) {
        self.node.gone(node_id);
    }

    /// Reports whether a snapshot message was written to a voter's connection. Call it for each one: the voter gets
    /// nothing else until then, or until [`Self::unreachable`].
    pub fn snapshot_sent(&mut self, node_id: i32, ok: bool) {
        self.node.snapshot_sent(node_id, ok);
    }

    /// Runs the timers: elections, and expired broker sessions.
    pub fn tick(&mut self, now: Now) -> Result<(), ControllerError> {
        self.node.tick(now)?;
        self.follow_leadership(now)?;
        while let Some(active) = self.active.as_ref().filter(|_| !self.node.is_stopping()) {
            let basis = Basis {
                image: active.loader.image(),
                kraft_version: self.node.proposed_kraft_version(),
                voters: self.node.known_voters(),
                next_offset: self.node.next_offset(),
            };
            let Some(decision) = self.controller.on_time(basis, now) else { break };
            self.propose_decision(None, decision, Some(Origin::default()), now)?;
        }
        Ok(())
    }

    /// Reports, before [`Self::tick`], that the call is well past [`Self::next_wakeup_ms`]. The thread was busy or
    /// paused and has read no heartbeats, so neither brokers nor voters are considered dead because of it.
    pub fn was_late(&mut self, now: Now) {
        self.node.skip_missed_ticks(now);
        self.controller.was_late(now);
    }

    /// When `tick` has to be called again, on the monotonic clock.
    #[cfg(test)]
    pub(crate) fn next_deadline_ms(&self) -> Option<u64> {
        self.earliest_deadline_ms(self.node.next_deadline_ms())
    }

    /// When `tick` has to be called again, for a caller that calls [`RaftNode::count_idle_ticks`] whenever it wakes up.
    pub fn next_wakeup_ms(&self) -> Option<u64> {
        self.earliest_deadline_ms(self.node.next_wakeup_ms())
    }

    fn earliest_deadline_ms(&self, of_raft: Option<u64>) -> Option<u64> {
        let decides = self.active.is_some() && !self.node.is_stopping();
        let sessions = if decides { self.controller.next_deadline_ms() } else { None };
        let is_timed = self.snapshots.interval_ms > 0 && self.bytes_since_snapshot > 0 && self.encoding.is_none();
        let snapshot = is_timed.then_some(self.next_snapshot_ms);
        [of_raft, sessions, snapshot].into_iter().flatten().min()
    }

    /// Completes a sync. The next `drive` releases what waited for it.
    pub fn synced(&mut self, sync: &NodeSync, now: Now) -> Result<(), ControllerError> {
        Ok(self.node.synced(sync, now)?)
    }

    /// Writes everything that was proposed or received, and returns what became final.
    pub fn drive(&mut self, now: Now) -> Result<Outputs, ControllerError> {
        let mut outputs = Outputs::default();
        loop {
            self.follow_leadership(now)?;
            let progress = self.node.process(now)?;
            outputs.messages.extend(progress.messages);
            let idle = progress.committed.is_empty() && progress.installed.is_none();
            if let Some(received) = progress.installed {
                self.install(received, now);
                outputs.is_replaced = true;
            }
            for batch in progress.committed {
                self.bytes_since_snapshot += batch.bytes.len() as u64;
                self.apply_committed(&batch)?;
                outputs.audit.extend(self.audit.take(batch.term, batch.base_offset));
                outputs.committed.push(batch);
            }
            self.follow_leadership(now)?;
            if idle && !self.node.has_work() {
                break;
            }
        }
        self.complete_waiting();
        outputs.completed = std::mem::take(&mut self.completed);
        outputs.image = self.publish(!outputs.committed.is_empty());
        if outputs.image.as_ref().is_some_and(|(_, changes)| changes.scram) {
            // Voters that all forgot a commit of their own new password could not log in to elect a leader.
            self.node.sync_metadata_log(now)?;
        }
        outputs.snapshot = self.next_snapshot_job(now)?;
        outputs.sync = self.node.begin_sync(now);
        Ok(outputs)
    }

    fn publish(&mut self, has_changed: bool) -> Option<(Arc<MetadataImage>, Changes)> {
        // A new voter that has received nothing yet has no image to publish.
        if !(has_changed || self.needs_full_diff) || self.image().last_offset() < 0 || self.node.is_inheriting() {
            return None;
        }
        let (image, mut changes) = self.committed.loader.publish()?;
        if std::mem::take(&mut self.needs_full_diff) {
            changes = Changes::between(&self.published, &image);
        }
        self.published = image.clone();
        Some((image, changes))
    }

    /// Replaces this node's state with the leader's snapshot.
    fn install(&mut self, received: Received, now: Now) {
        if self.is_writing_snapshot() {
            self.encoding = Some(SnapshotPurpose::Superseded);
        }
        self.committed = received.replayed;
        self.needs_full_diff = true;
        self.snapshot = Some(received.id);
        self.snapshot_last_ms = Some(self.image().provenance().last_contained_log_time_ms);
        self.bytes_since_snapshot = 0;
        self.next_snapshot_ms = now.mono_ms.saturating_add(self.snapshots.interval_ms);
    }

    /// Starts a snapshot for voters that lag too far to catch up from the log, or else for the disk if one is due.
    fn next_snapshot_job(&mut self, now: Now) -> Result<Option<SnapshotJob>, ControllerError> {
        if self.encoding.is_some() || self.committed.loader.transaction_start_offset().is_some() {
            return Ok(None);
        }
        if let Some(index) = self.node.wanted_snapshot() {
            self.encoding = Some(SnapshotPurpose::Voter { term: self.node.term(), index });
            return Ok(Some(self.snapshot_job(now)));
        }
        self.is_snapshot_due(now).then(|| self.begin_disk_snapshot(now)).transpose()
    }

    /// Completes a [`SnapshotJob`].
    pub fn snapshot_encoded(&mut self, encoded: EncodedSnapshot) -> Result<(), ControllerError> {
        let (id, bytes) = checked(encoded)?;
        match self.encoding.take() {
            Some(SnapshotPurpose::Voter { term, index }) if term == self.node.term() => {
                self.node.offer_snapshot(index, id, &bytes);
            }
            // Drop a snapshot that was begun in an earlier term: it may be of a log inherited from Kafka that has been
            // replaced since.
            Some(SnapshotPurpose::Voter { .. }) | None => {}
            Some(SnapshotPurpose::Disk { begun, last_ms }) if !self.node.has_unreported_snapshot() => {
                self.finish_disk_snapshot(id, last_ms, begun)?;
                tracing::info!("Generated the snapshot {} of {} bytes.", id.file_name(), bytes.len());
            }
            Some(SnapshotPurpose::Disk { .. } | SnapshotPurpose::Superseded) => {
                // Listing removes the temporary file, if it is still there.
                checkpoint::list(&*self.storage, &self.dir)?;
            }
        }
        Ok(())
    }

    /// Whether a running [`SnapshotJob`] writes to the directory, which must then stay locked.
    pub fn is_writing_snapshot(&self) -> bool {
        matches!(self.encoding, Some(SnapshotPurpose::Disk { .. } | SnapshotPurpose::Superseded))
    }

    /// Returns the committed state, even inside a metadata transaction. While [`RaftNode::is_inheriting`], returns the
    /// state of the whole local log.
    pub fn image(&self) -> &MetadataImage {
        self.committed.loader.image()
    }

    /// Returns the image, with the bootstrap SCRAM users added if the log did not have them at startup. Voters need
    /// those users to authenticate to each other.
    pub fn image_with_first_users(&self) -> MetadataImage {
        let mut image = self.image().clone();
        for record in &self.bootstrap {
            if let ottla_record::generated::metadata::MetadataRecord::UserScramCredential(user) = &record.record {
                image.set_scram_credential(user);
            }
        }
        image
    }

    pub fn node(&mut self) -> &mut RaftNode {
        &mut self.node
    }

    pub fn is_active(&self) -> bool {
        self.active.is_some()
    }

    /// The last snapshot of the state.
    pub fn snapshot_id(&self) -> Option<SnapshotId> {
        self.snapshot
    }

    /// Syncs and closes the files for a clean shutdown.
    pub fn close(&mut self, now: Now) -> Result<(), ControllerError> {
        Ok(self.node.close(now)?)
    }

    fn follow_leadership(&mut self, now: Now) -> Result<(), ControllerError> {
        while let Some(change) = self.node.leadership_change(now)? {
            match change {
                LeadershipChange::Lost => self.deactivate(),
                LeadershipChange::Gained { term } => self.activate(term, now)?,
            }
        }
        Ok(())
    }

    fn deactivate(&mut self) {
        self.active = None;
        for waiting in self.waiting.drain(..) {
            self.completed.push(Completed { token: waiting.token, result: Err(not_controller(self.node.leader_id())) });
        }
    }

    /// Becomes the active controller. Raft's uncommitted entries will commit before anything that it proposes, so the
    /// speculative image includes them.
    fn activate(&mut self, term: u64, now: Now) -> Result<(), ControllerError> {
        let mut speculative = self.committed.clone();
        let mut proposed = VecDeque::new();
        for bytes in self.node.held()? {
            let (batch, _) = batches::decode_batch(&bytes).map_err(RaftError::from)?;
            speculative.batch(&batch)?;
            proposed.push_back(batch);
        }
        let records = activation_records(
            speculative.loader.image(),
            speculative.loader.transaction_start_offset().is_some(),
            &self.bootstrap,
            &self.controller.config().configs.static_min_insync_replicas(),
        );
        tracing::info!(
            "[QuorumController id={}] Becoming the active controller at epoch {term}, next write offset {}.",
            self.controller.config().node_id,
            self.node.next_offset()
        );
        self.controller.activate(speculative.loader.image(), now);
        self.active = Some(Active { loader: speculative.loader, proposed });
        if records.is_empty() {
            return Ok(());
        }
        // The first records are the cluster's initial state, not a change.
        self.propose_decision(None, Decision::atomic(records, Response::Done), None, now)
    }

    /// Proposes a decision's records and defers its response until they are committed. Without an `origin` they stay
    /// out of the audit log.
    fn propose_decision(
        &mut self,
        token: Option<u64>,
        decision: Decision,
        origin: Option<Origin<'_>>,
        now: Now,
    ) -> Result<(), ControllerError> {
        if let (Some(level), Some(active)) = (decision.kraft_version, &self.active) {
            let voters = registered_voters(self.node.known_voters(), active.loader.image());
            let (old, offset) = (self.node.proposed_kraft_version(), self.node.next_offset());
            self.node.upgrade_kraft_version(level, &voters, now)?;
            let mut entry = Entry::new(origin.and_then(|origin| origin.requester));
            audit::add_feature(&mut entry, KRAFT_VERSION, old, self.node.proposed_kraft_version());
            self.audit.push(self.node.term(), offset, entry);
        }
        let chunk = if decision.atomic { decision.records.len().max(1) } else { RECORDS_PER_USER_OP_MAX };
        for records in decision.records.chunks(chunk) {
            if let Err(error) = self.propose(records, origin, now)? {
                match token {
                    Some(token) => self.completed.push(Completed { token, result: Err(error) }),
                    None => {
                        tracing::error!(
                            "Cannot append {} metadata records that the controller generated itself: {error}. They are \
                             dropped. With NOT_CONTROLLER, another controller takes over and no action is needed; \
                             otherwise report this as a bug.",
                            records.len()
                        )
                    }
                }
                return Ok(());
            }
        }
        let offset = self.node.next_offset() - 1;
        if let Some(broker) = decision.controlled_shutdown_of {
            self.controller.note_shutdown_offset(broker, offset);
        }
        if let Some(token) = token {
            self.waiting.push_back(DeferredResponse { token, offset, response: decision.response });
        }
        Ok(())
    }

    /// Proposes `records` as one batch, or returns the error for the request.
    fn propose(
        &mut self,
        records: &[VersionedRecord],
        origin: Option<Origin<'_>>,
        now: Now,
    ) -> Result<Result<(), ApiError>, ControllerError> {
        let leader = self.node.leader_id();
        let Some(active) = &mut self.active else { return Ok(Err(not_controller(leader))) };
        let base_offset = self.node.next_offset();
        let epoch = self.node.epoch();
        let bytes = batches::data_batch(base_offset, epoch, now.wall_ms, records).map_err(RaftError::from)?;
        if bytes.len() > BATCH_SIZE_MAX {
            // Kafka's controller throws here, and resigns.
            tracing::warn!(
                "Rejected a metadata change of {} records: its size of {} bytes exceeds the maximum allowed batch size \
                 of {BATCH_SIZE_MAX}. The request fails with UNKNOWN_SERVER_ERROR. Split it into smaller requests.",
                records.len(),
                bytes.len()
            );
            return Ok(Err(ApiError::bare(KafkaError::UnknownServerError)));
        }
        if !self.node.propose(&bytes)? {
            return Ok(Err(not_controller(leader)));
        }
        if let Some(origin) = origin {
            self.audit.push(self.node.term(), base_offset, audit::describe(origin, active.loader.image(), records));
        }
        for (offset, record) in (base_offset..).zip(records) {
            active.loader.replay(&record.record, offset, epoch, now.wall_ms)?;
            self.controller.replayed(&record.record, active.loader.image());
        }
        // Discard the delta: speculative changes are never published.
        let _ = active.loader.publish();
        active.proposed.push_back(MetadataBatch {
            base_offset,
            last_offset: base_offset + records.len() as i64 - 1,
            epoch,
            timestamp: now.wall_ms,
            payload: Payload::Data(records.iter().map(|r| r.record.clone()).collect()),
        });
        Ok(Ok(()))
    }

    fn apply_committed(&mut self, committed: &CommittedBatch) -> Result<(), ControllerError> {
        if let Some(active) = &mut self.active {
            while let Some(front) = active.proposed.front() {
                if front.base_offset < committed.base_offset {
                    active.proposed.pop_front();
                } else {
                    break;
                }
            }
            let ours = active.proposed.front().is_some_and(|front| {
                front.base_offset == committed.base_offset && u64::try_from(front.epoch) == Ok(committed.term)
            });
            if ours && let Some(batch) = active.proposed.pop_front() {
                self.committed.batch(&batch)?;
                return Ok(());
            }
        }
        let (batch, _) = batches::decode_batch(&committed.bytes).map_err(RaftError::from)?;
        self.committed.batch(&batch)?;
        Ok(())
    }

    fn complete_waiting(&mut self) {
        let committed = self.committed.loader.image().last_offset();
        while self.waiting.front().is_some_and(|w| w.offset <= committed) {
            if let Some(DeferredResponse { token, response, .. }) = self.waiting.pop_front() {
                self.completed.push(Completed { token, result: Ok(response) });
            }
        }
    }

    /// Whether enough bytes or time have passed since the last snapshot.
    fn is_snapshot_due(&self, now: Now) -> bool {
        let due = self.snapshots.interval_ms > 0 && now.mono_ms >= self.next_snapshot_ms;
        let wanted = self.bytes_since_snapshot > self.snapshots.bytes_max || (due && self.bytes_since_snapshot > 0);
        // Take no snapshot until the bootstrap records are in the log: it would replace the initial snapshot, which
        // holds those records.
        let is_bootstrapped = self.image().metadata_version().is_some();
        wanted && is_bootstrapped
    }

    fn snapshot_job(&self, now: Now) -> SnapshotJob {
        let voters = (self.node.kraft_version() >= 1).then(|| self.node.voters().clone());
        SnapshotJob { image: self.image().clone(), voters, wall_ms: now.wall_ms, destination: None }
    }

    /// Writes a snapshot of the committed state on this thread, unless a [`SnapshotJob`] is running.
    #[cfg(test)]
    pub(crate) fn write_snapshot(&mut self, now: Now) -> Result<(), ControllerError> {
        if self.encoding.is_some() {
            return Ok(());
        }
        let job = self.begin_disk_snapshot(now)?;
        self.snapshot_encoded(job.run())
    }

    fn begin_disk_snapshot(&mut self, now: Now) -> Result<SnapshotJob, ControllerError> {
        // Flush first. At startup, a snapshot beyond the log's end is treated as a leader's snapshot whose installation
        // was interrupted.
        self.node.log().flush(now)?;
        let last_ms = self.image().provenance().last_contained_log_time_ms;
        self.encoding = Some(SnapshotPurpose::Disk { begun: now, last_ms });
        self.bytes_since_snapshot = 0;
        self.next_snapshot_ms = now.mono_ms.saturating_add(self.snapshots.interval_ms);
        Ok(SnapshotJob { destination: Some((self.storage.clone(), self.dir.clone())), ..self.snapshot_job(now) })
    }

    /// Gives a synced snapshot its final name, and then deletes what it makes obsolete.
    fn finish_disk_snapshot(&mut self, id: SnapshotId, last_ms: i64, now: Now) -> Result<(), ControllerError> {
        let name = id.file_name();
        self.storage
            .rename(&self.dir.join(id.temporary_name()), &self.dir.join(&name))
            .and_then(|()| self.storage.sync_dir(&self.dir))
            .map_err(|error| ControllerError::Checkpoint { name, error: error.into() })?;
        let previous = self.snapshot.replace(id);
        let previous_ms = self.snapshot_last_ms.replace(last_ms);
        // Keep the previous snapshot until the next one: a reader may still be fetching it.
        if let Some(previous) = previous {
            for old in checkpoint::list(&*self.storage, &self.dir)?.into_iter().filter(|old| *old < previous) {
                self.storage.remove_file(&self.dir.join(old.file_name()))?;
            }
            self.node.log().retain_from(previous.end_offset, previous_ms, now)?;
        }
        Ok(())
    }
}

fn checked(EncodedSnapshot { id, bytes }: EncodedSnapshot) -> Result<(SnapshotId, Bytes), ControllerError> {
    bytes.map(|bytes| (id, bytes)).map_err(|error| ControllerError::Checkpoint { name: id.file_name(), error })
}

/// Fills in the voters from their controller registrations, which the `kraft.version` upgrade has checked to exist.
fn registered_voters(voters: &VoterSet, image: &MetadataImage) -> VoterSet {
    VoterSet::new(voters.iter().map(|voter| {
        let Some(controller) = image.controller(voter.id) else { return voter.clone() };
        let range = controller.supported_features.get(KRAFT_VERSION);
        Voter {
            endpoints: controller.listeners.iter().map(|(name, e)| (name.clone(), e.host.clone(), e.port)).collect(),
            kraft_versions: range.map_or((0, 0), |range| (range.min, range.max)),
            ..voter.clone()
        }
    }))
}

/// Returns NOT_CONTROLLER with Kafka's message (`ControllerExceptions.newWrongControllerException`).
fn not_controller(leader: Option<i32>) -> ApiError {
    let text = match leader {
        Some(id) => format!("The active controller appears to be node {id}."),
        None => "No controller appears to be active.".to_owned(),
    };
    ApiError::new(KafkaError::NotController, text)
}
