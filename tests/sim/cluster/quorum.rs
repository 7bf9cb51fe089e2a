//! Controllers: their quorum, and how brokers ask the active one (`quorum::event_loop`, `quorum::handle`).

use super::bugs::Bug;
use super::machine::LOG_DIR;
use super::network::{Ask, Call, Message, Purpose, Reply, Wish};
use super::world::{Task, World};
use super::{Load, Run, SESSION_MS, Stop, ensure};
use bytes::{Bytes, BytesMut};
use ottla_base::clock::Now;
use ottla_base::errors::{ApiError, KafkaError};
use ottla_base::ids::Uuid;
use ottla_base::rng::Rng;
use ottla_config::{BrokerConfig, Settings};
use ottla_controller::activation::bootstrap_records;
use ottla_controller::core::SnapshotConfig;
use ottla_controller::raft::checkpoint::SnapshotId;
use ottla_controller::raft::following::{Address, Controllers, FetchedMetadata, Following, Limits, Step};
use ottla_controller::raft::format::{metadata_partition_dir, write_bootstrap};
use ottla_controller::raft::metadata_log::MetadataLogConfig;
use ottla_controller::raft::node::{NodeSync, RaftParams};
use ottla_controller::raft::observer::{Observer, ObserverError};
use ottla_controller::raft::served_log::{ObserverFetch, ObserverFetchResult, ServedLog};
use ottla_controller::raft::upkeep::{Upkeep, UpkeepConfig};
use ottla_controller::raft::wire::{PeerMessage, VoterStatus};
use ottla_controller::raft::{Voter, VoterSet};
use ottla_controller::storage_tool::features::effective_levels;
use ottla_controller::{ConfigSchema, ControllerConfig, ControllerCore, ControllerError, CoreParams, Request};
use ottla_disk::Storage;
use ottla_metadata::features::{KRAFT_VERSION, METADATA_VERSION};
use ottla_metadata::requests::*;
use ottla_metadata::{Changes, MetadataVersion, VersionedRecord};
use ottla_record::generated::metadata::{FeatureLevelRecord, MetadataRecord};
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::{Arc, LazyLock};

/// `cluster.id`.
pub(super) const CLUSTER: &str = "cluster";
/// The backoff before looking for the controller again.
const RETRY_MS: u64 = 20;
/// How long a connection takes to show that it is broken.
const BROKEN_MS: u64 = 400;
/// Raft's heartbeat interval and election timeout. After the timeout, an unresponsive leader has been replaced.
const HEARTBEAT_MS: u64 = 100;
const DEPOSED_MS: u64 = 20 * HEARTBEAT_MS;
const LIMITS: Limits = Limits { response_ms: 300, deposed_ms: 2 * DEPOSED_MS };
/// The maximum wait of a metadata fetch.
const SHOW_MS: u64 = 30;
/// How long a sync of a slow disk takes, at most.
const SYNC_MS_MAX: u64 = 1_500;
/// Longer than any run.
pub(super) const FOR_EVER_MS: u64 = 1 << 40;

static SCHEMA: LazyLock<ConfigSchema> = LazyLock::new(|| {
    let settings = Settings::from_pairs([
        ("process.roles", "broker,controller"),
        ("node.id", "1"),
        ("controller.quorum.voters", "1@localhost:9093"),
        ("listeners", "PLAINTEXT://localhost:9092,CONTROLLER://localhost:9093"),
        ("controller.listener.names", "CONTROLLER"),
        ("listener.security.protocol.map", "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT"),
    ]);
    ConfigSchema::of(&BrokerConfig::new(settings).expect("a configuration of Kafka's distribution"))
});

fn endpoints(controller: i32) -> Vec<(String, String, u16)> {
    let (host, port) = address_of(controller);
    vec![("CONTROLLER".into(), host, port)]
}

impl World {
    fn voters(&self) -> VoterSet {
        VoterSet::new(self.machines.iter().filter(|machine| machine.is_voter()).map(|machine| Voter {
            id: machine.id,
            directory_id: if self.is_dynamic { machine.directory_id } else { Uuid::nil() },
            endpoints: endpoints(machine.id),
            kraft_versions: (0, 1),
        }))
    }

    /// Returns the bootstrap records that `ottla format` writes for the cluster's initial `metadata.version`.
    fn bootstrap(&self) -> Vec<VersionedRecord> {
        let Some(level) = self.first_level else { return bootstrap_records() };
        let levels = effective_levels(&BTreeMap::new(), MetadataVersion(level), self.is_dynamic);
        let mut levels = levels.expect("a level that can be asked for");
        levels.remove(KRAFT_VERSION);
        let first = levels.remove_entry(METADATA_VERSION);
        let levels = first.into_iter().chain(levels).filter(|(_, level)| *level > 0);
        let record = |(name, feature_level)| MetadataRecord::FeatureLevel(FeatureLevelRecord { name, feature_level });
        levels.map(|level| VersionedRecord::new(record(level), 0)).collect()
    }

    /// Makes the log directory of a new disk.
    pub(super) fn format(&mut self, id: i32) {
        let voters = self.is_dynamic.then(|| self.voters());
        let machine = &self.machines[id as usize - 1];
        let (disk, dir) = (&machine.disk, Path::new(LOG_DIR));
        disk.create_dir_all(dir).expect("an empty disk");
        if machine.is_voter() {
            let now = machine.clock(self.now);
            write_bootstrap(disk, dir, &self.bootstrap(), voters.as_ref(), now).expect("an empty disk");
        }
        disk.sync_dir(dir).expect("an empty disk");
        disk.sync_dir(Path::new("/")).expect("an empty disk");
    }

    pub(super) fn open_controller(&mut self, id: i32, now: Now, rng: &mut Rng) -> Run<ControllerCore> {
        let machine = &self.machines[id as usize - 1];
        let mut configs = SCHEMA.clone();
        configs.deleted_topics.retention_ms = self.undelete.retention_ms;
        let params = CoreParams {
            storage: Arc::new(machine.disk.clone()),
            log_dir: LOG_DIR.into(),
            directory_id: machine.directory_id,
            static_voters: if self.is_dynamic { VoterSet::default() } else { self.voters() },
            controller_endpoints: endpoints(id),
            config: ControllerConfig {
                node_id: id,
                cluster_id: CLUSTER.into(),
                default_num_partitions: 1,
                default_replication_factor: 3,
                broker_session_timeout_ms: SESSION_MS,
                voter_ids: vec![1, 2, 3],
                configs,
            },
            log: MetadataLogConfig::default(),
            // The limits are small, so that lagging voters need a snapshot.
            raft: RaftParams { heartbeat_ms: HEARTBEAT_MS, entry_log_bytes_max: 8_000, ..RaftParams::default() },
            snapshots: SnapshotConfig {
                bytes_max: if self.load == Load::Healthy { 600 } else { 10_000 },
                interval_ms: 0,
            },
        };
        let mut core = ControllerCore::open(params, now, rng.fork())?;
        if core.snapshot_id().is_some() {
            self.saw("controller loads a snapshot");
        }
        let end = core.image().last_offset() + 1;
        // The previous process may have crashed before it published these committed batches, so the model is updated
        // here.
        while self.truth.metadata_end() < end {
            let at = self.truth.metadata_end();
            let batch = core.node().log().read(at, 1).map_err(Stop::disk)?;
            self.metadata_committed(id, at, &batch)?;
        }
        self.machine(id).metadata_end = end;
        Ok(core)
    }

    // ---- the quorum ----

    /// Lets the controller of a machine do something.
    fn with_core<T>(
        &mut self,
        id: i32,
        act: impl FnOnce(&mut ControllerCore, Now) -> Result<T, ControllerError>,
    ) -> Run<T> {
        let now = self.clock(id);
        self.without_limits(id, |world| {
            let core = world.process(id)?.core.as_mut();
            let core = core.ok_or(Stop::Violation(format!("machine {id} has no controller")))?;
            core.node().count_idle_ticks(now);
            Ok(act(core, now)?)
        })
    }

    /// Fires the timer that was set for `wakeup_ms`, unless it has been reset since.
    pub(super) fn tick(&mut self, id: i32, wakeup_ms: u64) -> Run {
        if self.process(id)?.wakeup_ms.take_if(|at| *at == wakeup_ms).is_none() {
            return Ok(());
        }
        self.with_core(id, |core, now| core.tick(now))?;
        self.drive(id)
    }

    /// Resets the controller's timer, because any input can move its next wakeup. A timer that is due still fires.
    fn set_timer(&mut self, id: i32) -> Run {
        let (now, next) = self.with_core(id, |core, now| Ok((now.mono_ms, core.next_wakeup_ms())))?;
        let next = next.unwrap_or(now + 1_000);
        let wakeup_ms = &mut self.process(id)?.wakeup_ms;
        if wakeup_ms.is_none_or(|at| at > now && at != next) {
            *wakeup_ms = Some(next);
            self.due(id, next.saturating_sub(now).max(1), 2, Task::Tick(next));
        }
        Ok(())
    }

    /// The controller delays pending work briefly, so that several operations are batched.
    fn drive_soon(&mut self, id: i32) {
        if let Ok(process) = self.process(id)
            && !std::mem::replace(&mut process.is_driven, true)
        {
            self.due(id, 0, 3, Task::Drive);
        }
    }

    pub(super) fn hear(&mut self, id: i32, bytes: &Bytes) -> Run {
        let message = PeerMessage::decode(bytes).map_err(|error| Stop::Violation(error.to_string()))?;
        self.with_core(id, |core, now| core.step(message, now))?;
        self.drive_soon(id);
        Ok(())
    }

    pub(super) fn drive(&mut self, id: i32) -> Run {
        self.process(id)?.is_driven = false;
        let outputs = self.with_core(id, crate::metadata::drive)?;
        for batch in &outputs.committed {
            self.metadata_committed(id, batch.base_offset, &batch.bytes)?;
        }
        self.check_controller(id)?;
        self.publish_log(id)?;
        for message in outputs.messages {
            self.send_to_voter(id, &message)?;
        }
        if let Some((image, changes)) = outputs.image {
            self.notice(id, image, changes)?;
        }
        let offset = self.with_core(id, |core, _| Ok(core.image().last_offset()))?;
        for completed in outputs.completed {
            if let Some(from) = self.process(id)?.deciding.remove(&completed.token) {
                self.reply(id, from, completed.token, Reply::Decided(completed.result, offset));
            }
        }
        match outputs.sync {
            Some(sync) if self.machine(id).slow_until > self.now => {
                self.saw("controller goes on while it syncs");
                self.due(id, 0, SYNC_MS_MAX, Task::Sync(sync));
                self.set_timer(id)
            }
            Some(sync) => self.sync(id, &sync),
            None => self.set_timer(id),
        }
    }

    /// Syncs the controller's writes, and resumes the work that waited for them.
    pub(super) fn sync(&mut self, id: i32, sync: &NodeSync) -> Run {
        self.without_limits(id, |_| sync.run())?;
        self.with_core(id, |core, now| core.synced(sync, now))?;
        self.drive(id)
    }

    fn send_to_voter(&mut self, id: i32, message: &PeerMessage) -> Run {
        let (to, is_snapshot) = (message.to, message.snapshot.is_some());
        let mut bytes = BytesMut::new();
        message.encode(&mut bytes);
        let delay = self.delay();
        let is_sent = self.send(id, to, Message::Raft(bytes.freeze()), delay);
        if is_snapshot {
            self.saw("snapshot of metadata sent");
        }
        let is_reported = is_snapshot || !is_sent && self.rng.one_in(2);
        self.with_core(id, |core, _| {
            match is_snapshot {
                true => core.snapshot_sent(to, is_sent),
                false if is_reported => core.unreachable(to),
                false => {}
            }
            Ok(())
        })
    }

    /// Checks a controller's invariants.
    fn check_controller(&mut self, id: i32) -> Run {
        let World { machines, truth, .. } = self;
        let machine = &mut machines[id as usize - 1];
        let Some(core) = machine.process.as_mut().and_then(|process| process.core.as_mut()) else { return Ok(()) };
        let last = core.image().last_offset();
        ensure!(last + 1 >= machine.metadata_end, "metadata of {id} goes back from {} to {last}", machine.metadata_end);
        if last + 1 != machine.metadata_end {
            truth.check_image(id, core.image())?;
        }
        machine.metadata_end = last + 1;
        let (term, is_active) = (core.node().term(), core.is_active());
        if core.node().is_leader() {
            truth.leads_quorum(id, term)?;
        } else {
            ensure!(!is_active, "controller {id} decides and does not lead");
        }
        let is_member = core.node().standing() == VoterStatus::Member && last > 20;
        machine.is_intact |= is_member;
        Ok(())
    }

    // ---- asking the active controller ----

    /// Handles a request to the controller on machine `id`.
    pub(super) fn decide(&mut self, id: i32, from: i32, token: u64, request: &Request) -> Run {
        if self.process(id)?.core.is_none() {
            self.reply(id, from, token, Reply::Refused);
            return Ok(());
        }
        if self.bug == Some(Bug::DecidesAlone)
            && let Request::AlterPartition(asked) = request
            && self.with_core(id, |core, _| Ok(core.is_active()))?
        {
            let response = self.agree_alone(id, asked)?;
            self.reply(id, from, token, response);
        }
        self.with_core(id, |core, now| core.request(token, request, now))?;
        self.process(id)?.deciding.insert(token, from);
        self.drive_soon(id);
        Ok(())
    }

    /// The planted bug of a controller that responds before its records are committed.
    fn agree_alone(&mut self, id: i32, asked: &AlterPartition) -> Run<Reply> {
        let results = asked.partitions.iter().map(|data| AlterPartitionResult {
            topic_id: data.topic_id,
            partition: data.partition,
            result: Ok(AlteredPartition {
                leader_id: asked.broker_id,
                leader_epoch: data.leader_epoch,
                isr: data.new_isr.iter().map(|(id, _)| *id).collect(),
                leader_recovery_state: 0,
                partition_epoch: data.partition_epoch + 1,
            }),
        });
        let offset = self.with_core(id, |core, _| Ok(core.image().last_offset()))?;
        Ok(Reply::Decided(Ok(Response::AlterPartition(results.collect())), offset))
    }

    /// Sends a request to the controller that this broker believes is active.
    pub(super) fn try_asking(&mut self, id: i32, ask: Ask) -> Run {
        if matches!(ask.wish, Wish::Live(number) if number != self.process(id)?.asked) {
            // Another request has superseded this one.
            return Ok(());
        }
        if self.now >= ask.until {
            return self.decided(id, ask.wish, Err(ApiError::bare(KafkaError::RequestTimedOut)), -1);
        }
        let timeout = BROKEN_MS.min(ask.until - self.now);
        let process = self.process(id)?;
        let active = match &mut process.core {
            Some(core) => core.node().leader_id(),
            None => process.following.as_ref().map(|following| following.leader().id).filter(|id| *id > 0),
        };
        let request = ask.request.clone();
        match active {
            Some(active) if active == id => {
                let token = self.wait_for(id, Purpose::Ask(Box::new(ask)), timeout);
                self.decide(id, id, token, &request)
            }
            Some(active) => {
                self.call(id, active, Call::Decide(request), Purpose::Ask(Box::new(ask)), timeout);
                Ok(())
            }
            None => {
                self.due(id, RETRY_MS, 5, Task::Ask(Box::new(ask)));
                Ok(())
            }
        }
    }

    pub(super) fn on_controller_response(&mut self, id: i32, ask: Ask, reply: Reply) -> Run {
        match reply {
            Reply::Decided(Err(error), _) if error.error == KafkaError::NotController => {
                self.saw("wrong controller asked");
                self.due(id, RETRY_MS, 5, Task::Ask(Box::new(ask)));
                Ok(())
            }
            Reply::Decided(result, offset) => self.decided(id, ask.wish, result, offset),
            _ => {
                self.due(id, RETRY_MS, 5, Task::Ask(Box::new(ask)));
                Ok(())
            }
        }
    }

    fn decided(&mut self, id: i32, wish: Wish, result: Result<Response, ApiError>, offset: i64) -> Run {
        match wish {
            Wish::Live(number) => self.on_lifecycle_response(id, number, result, offset),
            Wish::Isr(proposals) => self.on_isr_response(id, proposals, result),
            Wish::Directories(unreported, recreated) => {
                self.on_directories_reported(id, unreported, &recreated, result)
            }
            Wish::Undelete(topic_id) => self.on_undelete_response(topic_id, result),
            Wish::Outcomes(name) => self.outcomes_noted(id, name, result.is_ok()),
            Wish::Fence => Ok(()),
            Wish::Administer(what) => self.administered(what, result),
        }
    }

    // ---- brokers without a controller (`quorum::observer`, `handlers::fetch::metadata`) ----

    pub(super) fn open_observer(&mut self, id: i32, now: Now) -> Run<Following> {
        let disk = Arc::new(self.machine(id).disk.clone());
        let observer = Observer::open(disk.clone(), Path::new(LOG_DIR), MetadataLogConfig::default(), now)?;
        let config = UpkeepConfig {
            snapshots: SnapshotConfig { bytes_max: 7_000, interval_ms: 0 },
            log: MetadataLogConfig { retention_bytes: 20_000, ..MetadataLogConfig::default() },
            static_voters: vec![1, 2, 3],
        };
        let static_voters = (1..=3).map(|id| (id, address_of(id))).collect();
        let controllers =
            Controllers { addresses: (1..=3).map(address_of).collect(), static_voters, listener: "CONTROLLER".into() };
        Ok(Following::new(observer, Upkeep::new(disk, Path::new(LOG_DIR), config, now), controllers, LIMITS))
    }

    /// Carries out the pending actions of the quorum observer.
    pub(super) fn observe(&mut self, id: i32) -> Run {
        let now = self.clock(id);
        let Some(following) = &self.process(id)?.following else { return Ok(()) };
        let (address, call, within_ms) = match following.next(now) {
            Step::Wait { ms } => {
                self.due(id, ms, 1, Task::Observe);
                return Ok(());
            }
            Step::Ask { address, question, within_ms } => (address, Call::Observe(question), within_ms),
            Step::ReadSnapshot { address, id, within_ms, .. } => (address, Call::ReadSnapshot(id), within_ms),
        };
        let Some(controller) = (1..=3).find(|id| address_of(*id) == address) else {
            return Err(Stop::Violation(format!("{id} asks {address:?}")));
        };
        let is_patient = self.bug == Some(Bug::WaitsForSilentController);
        self.call(id, controller, call, Purpose::Observe, if is_patient { FOR_EVER_MS } else { within_ms });
        Ok(())
    }

    /// Updates the part of its log that a controller publishes.
    fn publish_log(&mut self, id: i32) -> Run {
        let last_poll = self.process(id)?.last_poll.clone();
        let is_blind = self.bug == Some(Bug::LeadsWhileHeldUp);
        let shown = self.with_core(id, |core, now| {
            let (snapshot, is_active) = (core.snapshot_id(), core.is_active());
            let node = core.node();
            let (leader_id, epoch, log) = (node.leader_id().unwrap_or(-1), node.epoch(), node.log());
            last_poll.record(now.mono_ms);
            Ok(ServedLog {
                is_served: is_active && log.last_epoch() == epoch,
                log: log.snapshot(),
                snapshot,
                leader_id,
                epoch,
                last_poll,
                silence_ms_max: (!is_blind).then_some(DEPOSED_MS),
            })
        })?;
        self.process(id)?.shown = Some(shown);
        Ok(())
    }

    /// Responds with the records after the reader's offset, and waits for a while if there are none.
    pub(super) fn show_metadata(
        &mut self,
        id: i32,
        from: i32,
        token: u64,
        question: ObserverFetch,
        may_wait: bool,
    ) -> Run {
        let mono_ms = self.clock(id).mono_ms;
        let bytes_max = [1, 2_000, 1 << 20][self.rng.below(3) as usize];
        let Some(shown) = &self.process(id)?.shown else {
            self.reply(id, from, token, Reply::Refused);
            return Ok(());
        };
        let content = shown.read(&question, bytes_max, mono_ms);
        let leader = (shown.leader_id_for(question.leader_epoch, mono_ms), shown.epoch);
        if may_wait && matches!(&content, Ok(ObserverFetchResult::Records { records, .. }) if records.is_empty()) {
            self.due(id, SHOW_MS, 5, Task::Show(from, token, question));
            return Ok(());
        }
        let address = (leader.0 > 0).then(|| address_of(leader.0));
        self.reply(id, from, token, Reply::Metadata(FetchedMetadata { leader, address, content }));
        Ok(())
    }

    pub(super) fn show_snapshot(&mut self, id: i32, from: i32, token: u64, snapshot: SnapshotId) -> Run {
        let path = metadata_partition_dir(Path::new(LOG_DIR)).join(snapshot.file_name());
        let response = match self.machine(id).disk.read(&path) {
            Ok(bytes) => Reply::Snapshot(snapshot, bytes.into()),
            Err(_) => Reply::Refused,
        };
        self.reply(id, from, token, response);
        Ok(())
    }

    pub(super) fn observed(&mut self, id: i32, reply: Reply) -> Run {
        let now = self.clock(id);
        let followed = self.without_limits(id, |world| -> Run<Result<(), ObserverError>> {
            let Some(following) = &mut world.process(id)?.following else { return Ok(Ok(())) };
            let followed = match reply {
                Reply::Metadata(response) => following.on_response(response, now),
                Reply::Snapshot(snapshot, bytes) => following.took_snapshot(snapshot, &bytes, now),
                _ => {
                    following.failed(now);
                    Ok(())
                }
            };
            Ok(followed.and_then(|()| following.keep_up(now)))
        })?;
        self.due(id, 0, 2, Task::Observe);
        match followed {
            Err(ObserverError::TakenBack { .. }) if self.is_quorum_lost => self.lose_metadata(id, now),
            followed => {
                followed?;
                self.learn(id)
            }
        }
    }

    /// Applies the metadata that a broker-only node has fetched.
    pub(super) fn learn(&mut self, id: i32) -> Run {
        let Some(following) = &mut self.process(id)?.following else { return Ok(()) };
        let Some((image, mut changes)) = following.publish() else { return Ok(()) };
        if changes.is_compared && self.bug == Some(Bug::FollowsEmptyQuorum) {
            // An observer that was reopened does not know what the process has applied.
            changes = Changes { is_compared: false, ..Changes::between(&self.process(id)?.image, &image) };
        }
        if !self.is_quorum_lost && image.last_offset() >= 0 {
            self.truth.check_image(id, &image)?;
        }
        self.notice(id, image, changes)
    }

    /// The quorum has lost metadata that it had served, so the process exits and is restarted.
    fn lose_metadata(&mut self, id: i32, now: Now) -> Run {
        if self.bug == Some(Bug::FollowsEmptyQuorum) {
            self.process(id)?.following = Some(self.open_observer(id, now)?);
            return Ok(());
        }
        self.note(id, || "ends: its metadata is taken back".into());
        self.saw("metadata taken back");
        self.exit(id);
        Ok(())
    }
}

fn address_of(controller: i32) -> Address {
    (format!("host-{controller}"), 9093)
}

impl From<ObserverError> for Stop {
    fn from(error: ObserverError) -> Stop {
        match error {
            ObserverError::TakenBack { .. } => Stop::Violation(format!("a broker is told that {error}")),
            error => Stop::disk(error),
        }
    }
}
