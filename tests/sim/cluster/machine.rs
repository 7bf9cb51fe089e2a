//! A simulated machine: a disk, clocks, and possibly a running process. Startup and shutdown follow
//! `ottla_broker::boot::start`. Periodic log maintenance follows `housekeeping` and `ReplicaManager`.

use super::bugs::Bug;
use super::network::{Ask, Key, Wish};
use super::quorum::CLUSTER;
use super::replication::{Fetcher, Parked, Replica};
use super::shards::Coordinator;
use super::undelete::Kept;
use super::world::{Event, Task, World};
use super::{LAG_MS, Run, SESSION_MS, Stop, ensure};
use crate::node::{Rest, close_logs};
use ottla_base::clock::Now;
use ottla_base::errors::{ApiError, KafkaError};
use ottla_base::ids::Uuid;
use ottla_controller::raft::following::Following;
use ottla_controller::raft::served_log::{LastPoll, ServedLog};
use ottla_controller::{ControllerCore, Request};
use ottla_coordinator::group::GroupCoordinator;
use ottla_coordinator::group::api::DeletedTopic;
use ottla_coordinator::transaction::TransactionCoordinator;
use ottla_disk::{SimStorage, Storage};
use ottla_metadata::changes::Changes;
use ottla_metadata::features::supported_features;
use ottla_metadata::requests::*;
use ottla_metadata::{Endpoint, MetadataImage};
use ottla_replication::broker_lifecycle::{BrokerLifecycle, End, Limits, Phase, Question, Step};
use ottla_replication::partition::{IsrProposal, Peers};
use ottla_storage::log::{FlushRequest, StorageError, TailCache};
use ottla_storage::log_dirs::state::LogDir;
use ottla_storage::log_dirs::{LogDirs, scan_log_dir};
use ottla_storage::log_manager::kept::KeptLog;
use ottla_storage::log_manager::{Checkpoint, FailedLog, KnownLog, LogManager, RecreatedLogs, previous_broker_epoch};
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// The log directory that has the metadata.
pub(super) const LOG_DIR: &str = "/data";
/// All log directories of a machine.
pub(super) const LOG_DIRS: [&str; 1] = [LOG_DIR];
/// The wall clock's time when everything begins.
pub(super) const WALL_MS: i64 = 1_700_000_000_000;
const LIMITS: Limits = Limits { registration_ms: 60_000, heartbeat_ms: 300, session_ms: SESSION_MS };

/// A simulated machine. Its state outlives the processes that run on it.
#[derive(Debug)]
pub(super) struct Machine {
    pub id: i32,
    pub disk: SimStorage,
    /// `directory.id`.
    pub directory_id: Uuid,
    /// The number of processes that have started on this machine, which identifies the current one.
    pub life: u32,
    /// The past and current processes, by incarnation id.
    pub lives: BTreeMap<Uuid, Life>,
    pub process: Option<Process>,
    /// Whether the machine has the broker role.
    pub is_broker: bool,
    /// The process is paused until this time.
    pub paused_until: u64,
    /// The controller's thread is stalled until this time, for example in a slow write.
    pub held_up_until: u64,
    /// The disk is slow until this time.
    pub slow_until: u64,
    /// The machine is out of disk space or file descriptors until this time.
    pub shortage_until: u64,
    /// Log reads and writes block on the disk until this time.
    pub busy_until: u64,
    /// An older copy of its disk.
    pub backup: Option<SimStorage>,
    /// When the monotonic clock was zero.
    born: u64,
    /// How far the wall clock is off.
    pub skew_ms: i64,
    /// Whether the machine's followers pause between fetches.
    pub is_slow: bool,
    /// For each partition, the history that the local log is known to belong to (see `truth`). Cleared when the disk
    /// loses data.
    pub histories: BTreeMap<Key, u32>,
    /// The logs that were lost with a disk, each with the value of `life` at that time.
    pub lost: BTreeMap<Key, u32>,
    /// The logs that were recreated for existing partitions and have not caught up yet.
    pub recreated: BTreeSet<Key>,
    /// Whether the machine has been a quorum member with its current disk.
    pub is_intact: bool,
    /// The end offset of the metadata that it has published.
    pub metadata_end: i64,
}

/// What the checks remember of a process.
#[derive(Clone, Copy, Debug)]
pub(super) struct Life {
    pub number: u32,
    /// The broker epoch of the previous incarnation, if that shut down cleanly.
    pub previous_epoch: i64,
}

/// A process: a controller, unless it is a broker only, and a broker.
#[derive(Debug)]
pub(super) struct Process {
    pub core: Option<ControllerCore>,
    pub is_driven: bool,
    /// The monotonic time for which the controller's timer is set.
    pub wakeup_ms: Option<u64>,
    /// Pending controller requests, with their senders.
    pub deciding: BTreeMap<u64, i32>,
    /// The part of its log that the controller has published.
    pub shown: Option<ServedLog>,
    pub last_poll: LastPoll,
    /// The observer with which a broker-only node replicates the metadata log.
    pub following: Option<Following>,
    pub life: BrokerLifecycle,
    /// The number of the broker lifecycle's latest request.
    pub asked: u64,
    /// When the broker lifecycle next checks for pending work.
    wakes_at: u64,
    is_open: bool,
    incarnation: u64,
    /// The broker epoch of the previous incarnation, if that shut down cleanly.
    previous_epoch: i64,
    /// The broker epoch, or -1 before registration.
    pub epoch: i64,
    /// The metadata that the broker applied last.
    pub image: Arc<MetadataImage>,
    /// Committed metadata that the broker has yet to apply.
    pub committed: Option<(Arc<MetadataImage>, Changes)>,
    pub is_publishing: bool,
    /// Logs that were found and that no topic has claimed yet.
    pub found: BTreeMap<(String, i32), KnownLog>,
    /// The logs of deleted topics.
    pub kept: BTreeMap<Key, Kept>,
    pub logs: LogManager,
    pub directories: LogDirs,
    /// Logs that could not be opened.
    pub failed: BTreeMap<Key, FailedLog>,
    /// Whether a retry of failed operations is scheduled.
    pub is_probing: bool,
    /// The logs that were missing at startup and have not been reported to the controller yet.
    pub recreated: RecreatedLogs,
    /// The replica directories to report to the controller.
    pub places: BTreeMap<Key, Uuid>,
    /// The replica directories that cannot be reported until `metadata.version` is raised.
    pub unreported: BTreeMap<Key, Uuid>,
    pub replicas: BTreeMap<Key, Replica>,
    pub groups: Option<Coordinator<GroupCoordinator>>,
    /// Deleted topics whose offsets the group coordinator must remove once it has loaded.
    pub deleted: Vec<DeletedTopic>,
    /// Whether the group coordinator has yet to follow a change of the deletion notes.
    pub has_new_notes: bool,
    pub transactions: Option<Coordinator<TransactionCoordinator>>,
    pub peers: Arc<Peers>,
    pub cache: Arc<TailCache>,
    pub fetchers: BTreeMap<i32, Fetcher>,
    pub parked: BTreeMap<u64, Parked>,
    /// ISR changes that leaders have proposed and that are not sent yet.
    pub proposals: BTreeMap<Key, IsrProposal>,
    pub is_proposing: bool,
    pub flushes: Vec<(Key, FlushRequest)>,
    pub deletions: Vec<(u64, Vec<PathBuf>)>,
}

impl Process {
    /// Whether its listeners are open.
    pub(super) fn serves(&self) -> bool {
        self.is_open
    }

    pub(super) fn is_full(&self, directory: usize) -> bool {
        self.directories.at(directory).is_some_and(LogDir::is_full)
    }

    /// The logs that are not in service.
    fn rest(&self) -> Rest {
        let offline = self.directories.iter().enumerate().filter(|(_, dir)| dir.is_offline()).map(|(at, _)| at);
        let name = |index: i32, failed: &FailedLog| (failed.topic.to_string(), index);
        let unserved = self.failed.iter().map(|((_, index), failed)| (name(*index, failed), failed.known));
        let unserved = unserved.chain(self.found.clone());
        Rest { offline: offline.collect(), unserved: unserved.collect(), directories: self.directories.iter().count() }
    }

    /// Whether it is in controlled shutdown, and serves only until other brokers have taken over.
    pub(super) fn is_leaving(&self) -> bool {
        self.life.phase() >= Phase::PendingControlledShutdown
    }
}

impl Machine {
    pub(super) fn new(id: i32, is_broker: bool) -> Machine {
        Machine {
            id,
            disk: SimStorage::new(),
            directory_id: Uuid::from_u128(0xd000 + id as u128),
            life: 0,
            lives: BTreeMap::new(),
            process: None,
            is_broker,
            paused_until: 0,
            held_up_until: 0,
            slow_until: 0,
            shortage_until: 0,
            busy_until: 0,
            backup: None,
            born: 0,
            skew_ms: 0,
            is_slow: false,
            histories: BTreeMap::new(),
            lost: BTreeMap::new(),
            recreated: BTreeSet::new(),
            is_intact: false,
            metadata_end: 0,
        }
    }

    pub(super) fn clock(&self, now: u64) -> Now {
        Now { mono_ms: now - self.born, wall_ms: WALL_MS + now as i64 + self.skew_ms, ahead_ms: 0 }
    }

    /// Whether the machine is a quorum voter, as the first three are.
    pub(super) fn is_voter(&self) -> bool {
        self.id <= 3
    }

    /// Returns the machine's replica of a partition, if the process is running and has one.
    pub(super) fn replica(&self, key: Key) -> Option<&Replica> {
        self.process.as_ref()?.replicas.get(&key)
    }
}

impl World {
    /// The process of a machine that has one.
    pub(super) fn process(&mut self, id: i32) -> Run<&mut Process> {
        self.machine(id).process.as_mut().ok_or(Stop::Violation(format!("machine {id} has no process")))
    }

    // ---- start ----

    pub(super) fn start(&mut self, id: i32) -> Run {
        if self.machine(id).process.is_some() || self.damage.keeps_down(id) {
            return Ok(());
        }
        self.forge_checksums(id)?;
        if !self.is_calm && self.rng.one_in(12) {
            let ops = self.rng.below(30);
            let disk = &self.machine(id).disk;
            disk.stop_at(disk.ops() + ops);
        }
        let at = self.now;
        let machine = self.machine(id);
        machine.life += 1;
        (machine.born, machine.paused_until, machine.held_up_until, machine.busy_until) = (at, 0, 0, 0);
        let started = self.boot(id);
        // This includes the last millisecond, because the fault may end with the next event.
        let lacks = self.machine(id).shortage_until >= at;
        if self.machine(id).disk.is_stopped() {
            self.saw("stopped while starting");
            self.die(id);
            return Ok(());
        }
        if let Err(Stop::Disk(error)) = &started
            && lacks
        {
            self.note(id, || format!("does not start: {error}"));
            self.saw("start refused");
            self.exit(id);
            return Ok(());
        }
        started?;
        self.note(id, || "starts".into());
        self.due(id, 0, 5, if self.machines[id as usize - 1].is_voter() { Task::Tick(0) } else { Task::Observe });
        if !self.machine(id).is_broker {
            return Ok(());
        }
        self.due(id, 1, 5, Task::LookOut);
        self.with_life(id, BrokerLifecycle::start)
    }

    fn boot(&mut self, id: i32) -> Run {
        let (now, mut rng) = (self.clock(id), self.rng.fork());
        let cache = [0, 1_000, 1 << 20][rng.below(3) as usize];
        let disk = self.machine(id).disk.clone();
        let scan = scan_log_dir(&disk, Path::new(LOG_DIR)).map_err(Stop::disk)?;
        let (logs, mut found) = LogManager::start(&disk, [(Path::new(LOG_DIR), Some(&scan))])?;
        let recreated = RecreatedLogs::open(&disk, LOG_DIR)?;
        found.logs.iter_mut().for_each(|(name, log)| log.was_missing = recreated.contains(name));
        for path in found.deleted {
            disk.remove_dir_all(&path)?;
        }
        let is_voter = self.machine(id).is_voter();
        let core = if is_voter { Some(self.open_controller(id, now, &mut rng)?) } else { None };
        let following = if is_voter { None } else { Some(self.open_observer(id, now)?) };
        let is_broker = self.machine(id).is_broker;
        let kept = |(topic_id, index, directory, path)| Kept::closed(KeptLog { topic_id, index, directory, path });
        let process = Process {
            core,
            is_driven: false,
            wakeup_ms: Some(0),
            deciding: BTreeMap::new(),
            shown: None,
            last_poll: LastPoll::default(),
            following,
            life: BrokerLifecycle::new(id, LIMITS),
            asked: 0,
            wakes_at: 0,
            is_open: !is_broker,
            incarnation: rng.next_u64(),
            previous_epoch: previous_broker_epoch([&scan]),
            epoch: -1,
            image: Arc::default(),
            committed: None,
            is_publishing: false,
            found: found.logs,
            kept: found.kept.into_iter().map(kept).collect(),
            logs,
            directories: LogDirs::new([(LOG_DIR.into(), Some(self.machine(id).directory_id))]),
            failed: BTreeMap::new(),
            is_probing: false,
            recreated,
            places: BTreeMap::new(),
            unreported: BTreeMap::new(),
            replicas: BTreeMap::new(),
            groups: None,
            deleted: Vec::new(),
            has_new_notes: false,
            transactions: None,
            peers: Arc::new(Peers::new(LAG_MS)),
            cache: Arc::new(TailCache::new(cache)),
            fetchers: BTreeMap::new(),
            parked: BTreeMap::new(),
            proposals: BTreeMap::new(),
            is_proposing: false,
            flushes: Vec::new(),
            deletions: Vec::new(),
        };
        let machine = self.machine(id);
        let life = Life { number: machine.life, previous_epoch: process.previous_epoch };
        machine.lives.insert(Uuid::from_u128(process.incarnation.into()), life);
        machine.process = Some(process);
        Ok(())
    }

    // ---- the broker and the controller ----

    pub(super) fn registration(&mut self, id: i32) -> Run<Request> {
        let host = format!("host-{id}");
        let features = supported_features();
        let directory = self.machine(id).directory_id;
        let process = self.process(id)?;
        Ok(Request::RegisterBroker(RegisterBroker {
            broker_id: id,
            cluster_id: CLUSTER.into(),
            incarnation_id: Uuid::from_u128(process.incarnation.into()),
            listeners: vec![("PLAINTEXT".into(), Endpoint { host, port: 9092, security_protocol: 0 })],
            features,
            rack: None,
            log_dirs: vec![directory],
            previous_broker_epoch: Some(process.previous_epoch),
            same_process: process.core.as_ref().is_some_and(ControllerCore::is_active),
        }))
    }

    /// Passes an event to the broker lifecycle.
    pub(super) fn with_life(&mut self, id: i32, act: impl FnOnce(&mut BrokerLifecycle, Now)) -> Run {
        let now = self.clock(id);
        let process = self.process(id)?;
        if process.life.phase() == Phase::ShuttingDown {
            return Ok(());
        }
        act(&mut process.life, now);
        let epoch = process.life.epoch();
        if std::mem::replace(&mut process.epoch, epoch) != epoch {
            self.note(id, || format!("is registered with epoch {epoch}"));
            self.maybe_crash_soon(id, 25);
            self.due(id, 0, 3, Task::Publish);
        }
        self.maybe_serve(id)?;
        self.live(id)
    }

    /// Lets clients and followers in once the broker is in service.
    fn maybe_serve(&mut self, id: i32) -> Run {
        let process = self.process(id)?;
        if process.is_open || process.life.phase() != Phase::Running {
            return Ok(());
        }
        process.is_open = true;
        self.note(id, || "serves".into());
        self.due(id, 100, 200, Task::Housekeep);
        let keys: Vec<Key> = self.process(id)?.replicas.keys().copied().collect();
        for key in keys {
            self.check_leader(id, key)?;
        }
        Ok(())
    }

    /// Carries out the pending actions of the broker lifecycle (`boot::lifecycle`).
    pub(super) fn live(&mut self, id: i32) -> Run {
        let now = self.clock(id);
        let Some(process) = &mut self.machine(id).process else { return Ok(()) };
        let (number, question, within_ms) = match process.life.next(now) {
            Step::Ask { number, question, within_ms } => (number, question, within_ms),
            Step::Wait { ms } => return self.live_later(id, ms),
            Step::Nothing => return self.end(id),
        };
        process.asked = number;
        let request = match question {
            Question::Register => self.registration(id)?,
            Question::Heartbeat(mut heartbeat) => {
                heartbeat.log_reports.take_if(|_| self.bug == Some(Bug::LogsUnreported));
                Request::BrokerHeartbeat(heartbeat)
            }
        };
        let until = self.now + within_ms;
        self.try_asking(id, Ask { wish: Wish::Live(number), request, until })?;
        self.live(id)
    }

    fn live_later(&mut self, id: i32, ms: u64) -> Run {
        let (now, at) = (self.now, self.now + ms);
        let wakes_at = &mut self.process(id)?.wakes_at;
        if *wakes_at <= now || at < *wakes_at {
            *wakes_at = at;
            self.due(id, ms, 1, Task::Live);
        }
        Ok(())
    }

    pub(super) fn on_lifecycle_response(
        &mut self,
        id: i32,
        number: u64,
        result: Result<Response, ApiError>,
        offset: i64,
    ) -> Run {
        match result.as_ref().map_err(|error| error.error) {
            Err(KafkaError::DuplicateBrokerRegistration) => self.saw("registration refused"),
            Err(KafkaError::StaleBrokerEpoch) => self.saw("heartbeat refused"),
            _ => {}
        }
        self.with_life(id, |life, now| life.on_response(number, result, offset, now))
    }

    /// Stops the process if the broker lifecycle has ended.
    fn end(&mut self, id: i32) -> Run {
        let process = self.process(id)?;
        let (end, serves) = (process.life.end().cloned(), process.serves());
        match end {
            None => return Ok(()),
            Some(End::HandedOver) => self.saw("controlled shutdown"),
            Some(end) => {
                self.note(id, || format!("has to end: {end:?}"));
                self.saw("stopped without a handover");
            }
        }
        if serves {
            return self.close(id);
        }
        self.exit(id);
        Ok(())
    }

    // ---- log maintenance ----

    /// Runs periodic work: syncs, removals, checkpoints, retention.
    pub(super) fn housekeep(&mut self, id: i32) -> Run {
        self.due(id, 150, 300, Task::Housekeep);
        let now = self.clock(id);
        for (key, request) in std::mem::take(&mut self.process(id)?.flushes) {
            let flushed = request.run();
            let Some(directory) = self.machine(id).replica(key).map(|replica| replica.directory) else { continue };
            if let Err(source) = flushed {
                self.rejected(id, directory, StorageError::Io { path: LOG_DIRS[directory].into(), source })?;
                self.process(id)?.flushes.push((key, request));
                continue;
            }
            self.with(id, key, |partition, now| Ok((partition.on_flushed(request.token(), now), ())))?;
        }
        let disk = self.machine(id).disk.clone();
        let process = self.process(id)?;
        let (due, later) = std::mem::take(&mut process.deletions).into_iter().partition(|(due, _)| *due <= now.mono_ms);
        process.deletions = later;
        let due: Vec<(u64, Vec<PathBuf>)> = due;
        for path in due.into_iter().flat_map(|(_, paths)| paths) {
            // Files that are gone are fine.
            if disk.exists(&path) {
                disk.remove_file(&path)?;
            }
        }
        self.checkpoint(id, &[Checkpoint::HighWatermark])?;
        self.process(id)?.replicas.values_mut().for_each(|replica| replica.partition.note_isr_membership());
        self.note_checkpoint(id);
        match self.rng.below(4) {
            0 => self.checkpoint(id, &[Checkpoint::LogStart, Checkpoint::RecoveryPoint])?,
            1 => {
                let keys: Vec<Key> = self.process(id)?.replicas.keys().copied().collect();
                keys.into_iter().try_for_each(|key| self.apply_retention(id, key))?;
            }
            _ => {}
        }
        self.review_kept_logs(id)?;
        self.scrub(id)?;
        self.clean(id)
    }

    pub(super) fn apply_retention(&mut self, id: i32, key: Key) -> Run {
        let expires_as_follower = self.bug == Some(Bug::FollowerExpires);
        let believed_start = self.expired_by_index(id, key);
        let deleted = self.with(id, key, |partition, now| {
            if let Some(start) = believed_start.filter(|start| *start <= partition.log().high_watermark()) {
                partition.log_mut().increment_log_start_offset(start)?;
            }
            if expires_as_follower {
                partition.log_mut().delete_old_segments(now)?;
            }
            partition.delete_old_segments(now)?;
            Ok((Vec::new(), ()))
        });
        self.unless_rejected(id, key, deleted).map(|_| ())
    }

    /// Writes the current state to the checkpoints.
    pub(super) fn checkpoint(&mut self, id: i32, which: &[Checkpoint]) -> Run {
        let disk = self.machine(id).disk.clone();
        let process = self.process(id)?;
        let (replicas, rest) = (&process.replicas, process.rest());
        let logs = || replicas.values().map(|replica| (&replica.name, replica.directory, replica.partition.log()));
        let errors = process.logs.checkpoint(&disk, which, |checkpoint| rest.with(logs(), checkpoint));
        self.all_rejected(id, errors)
    }

    // ---- shutdown ----

    /// Handles a process crash, possibly with a power failure.
    pub(super) fn die(&mut self, id: i32) {
        let is_power_cut = self.rng.one_in(2) && self.may_lose_writes(id);
        self.health.has_disk_fault |= is_power_cut;
        let mut rng = self.rng.fork();
        let machine = self.machine(id);
        machine.process = None;
        machine.paused_until = 0;
        if is_power_cut {
            // Truncated records may have reappeared.
            machine.histories.clear();
            machine.disk.crash(&mut rng);
        } else {
            machine.disk.kill();
        }
        self.note(id, || if is_power_cut { "loses its power".into() } else { "is killed".into() });
        self.saw(if is_power_cut { "power cut" } else { "process killed" });
        self.outlive(id);
        let spread = if self.is_calm || self.rng.one_in(3) { 20 } else { 1_200 };
        self.after(5, spread, Event::Start(id));
    }

    /// The process cannot continue, and exits uncleanly.
    pub(super) fn exit(&mut self, id: i32) {
        let machine = self.machine(id);
        machine.process = None;
        machine.disk.kill();
        self.after(20, 500, Event::Start(id));
    }

    /// Begins a controlled shutdown: the broker first asks the controller to move its leaderships.
    pub(super) fn stop_cleanly(&mut self, id: i32) -> Run {
        if !self.machine(id).is_broker && self.machine(id).process.is_some() {
            // A controller-only node has no partitions to hand over.
            self.due(id, 0, 5, Task::Close);
            return Ok(());
        }
        if self.machine(id).process.as_ref().is_some_and(|process| process.serves() && !process.is_leaving()) {
            self.note(id, || "is to stop".into());
            self.with_life(id, BrokerLifecycle::stop)?;
        }
        Ok(())
    }

    /// Completes a clean shutdown in order: the controller, its last published metadata, the logs, and finally the
    /// marker.
    pub(super) fn close(&mut self, id: i32) -> Run {
        let now = self.clock(id);
        if self.process(id)?.core.is_some() {
            self.drive(id)?;
        }
        let at = self.now;
        let lacks = self.machine(id).has_shortage(at);
        if let Some(core) = &mut self.process(id)?.core {
            // Shutdown does not wait for disk space or file descriptors, so it may fail during a shortage.
            core.close(now).or_else(|error| if lacks { Ok(()) } else { Err(error) })?;
        }
        self.publish(id)?;
        let disk = self.machine(id).disk.clone();
        let process = self.process(id)?;
        let rest = process.rest();
        let logs = process.replicas.values_mut().map(|replica| {
            let _ = replica.partition.go_offline();
            (&replica.name, replica.directory, replica.partition.log_mut())
        });
        let closed = close_logs(&mut process.logs, &disk, logs.collect(), &rest, process.epoch, now);
        if let Err(Stop::Disk(error)) = &closed
            && error.passes()
            && !disk.is_stopped()
        {
            self.note(id, || format!("is not closed cleanly: {error}"));
            self.exit(id);
            return Ok(());
        }
        closed?;
        for (key, replica) in &self.process(id)?.replicas {
            let log = replica.partition.log();
            ensure!(log.recovery_point() == log.log_end_offset(), "{key:?} is not closed on {id}");
        }
        let machine = self.machine(id);
        machine.process = None;
        machine.disk.kill();
        self.note(id, || "has stopped".into());
        self.saw("clean stop");
        let spread = if self.is_calm { 20 } else { 800 };
        self.after(20, spread, Event::Start(id));
        Ok(())
    }
}
