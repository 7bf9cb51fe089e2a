//! A seeded simulation of quorums of two, three and five voters, on simulated disks in one event loop. Clients send
//! requests throughout. Messages are lost, delayed, duplicated and reordered, and links fail in one direction. Machines
//! stop in the middle of a write and lose unsynced data. Disks are lost or restored from backups.
//!
//! Some runs also add and remove voters. In those, a lost disk is replaced by a new one that must be added to the
//! quorum, and a removed voter loses its disk immediately.
//!
//! After every event:
//! - a term has one leader;
//! - all voters have committed the same batches, byte for byte and without a gap;
//! - a voter's image equals the replay of those batches;
//! - every acknowledged change is committed, and no request gets two responses.
//!
//! At the end all faults stop, and the quorum must elect a leader, serve requests and converge.

use super::*;
use crate::client_quotas::{PRODUCER_BYTE_RATE, USER};
use crate::raft::node::{Bug, NodeSync};
use crate::raft::recovery::Replayed;
use bytes::{Bytes, BytesMut};
use ottla_base::errors::KafkaError;
use ottla_record::batch::BatchHeader;
use ottla_seed_runner::{Seeds, find_bugs, is_replay};
use std::collections::BTreeMap;
use std::sync::LazyLock;

/// The number of seeds within which every expected event must happen.
const SEEDS: u64 = 100;
/// The number of seeds within which an injected bug must be detected.
const SEEDS_PER_BUG: u64 = 600;
/// The simulation's start time.
const START_MS: u64 = 1_000;
/// How long faults are injected.
const CHAOS_MS: u64 = 2_500;
/// A running voter responds within this time, even if it is an isolated leader.
const RESPONSE_TIMEOUT_MS: u64 = 1_000;
/// How long the quorum may take to recover after the faults stop.
const HEALING_MS: u64 = 6_000;

/// Each bug with a seed that has found it, which is tried first.
const BUGS: [(Bug, u64); 5] = [
    (Bug::EntriesNotSynced, 0),
    (Bug::VotesWithEmptyDisk, 26),
    (Bug::DecidesEarly, 40),
    (Bug::LogNotFlushed, 3),
    (Bug::ForgetsVoters, 18),
];

static SCHEMA: LazyLock<ConfigSchema> = LazyLock::new(schema);

type Run<T = ()> = Result<T, String>;

macro_rules! ensure {
    ($condition:expr, $($message:tt)+) => {
        if !$condition {
            return Err(format!($($message)+));
        }
    };
}

#[derive(Debug)]
enum Event {
    /// A message arrives. The fields are its receiver, its bytes, and the time at which it was sent.
    Deliver(i32, Bytes, u64),
    /// A voter's timer fires, if it is still set for the time in the last field.
    Tick(i32, u32, u64),
    /// A voter performs its pending work.
    Drive(i32, u32),
    /// A sync runs that a voter has asked for.
    Sync(i32, u32, NodeSync),
    /// A voter is notified that its sync has completed.
    Synced(i32, u32, NodeSync),
    /// A voter comes back.
    Start(i32),
    /// A voter's transport reports that messages to a peer may have been lost.
    Unreachable(i32, u32, i32),
    /// A voter's transport reports whether a snapshot was sent.
    SnapshotSent(i32, u32, i32, bool),
    /// A controller introduces itself if it has no leader or is not a voter.
    Greet(i32),
    /// Another controller receives the introduction.
    Greeted(i32, i32, Uuid),
    /// An operator changes the voters.
    Change,
    /// A client sends a request.
    Ask,
    /// A fault is injected.
    Fault,
}

#[derive(Clone, Debug)]
enum RequestKind {
    Quota(String),
    Block,
    Registration,
}

#[derive(Debug)]
struct Machine {
    disk: SimStorage,
    directory_id: Uuid,
    core: Option<ControllerCore>,
    /// The number of times that the process has started.
    incarnation: u32,
    is_driven: bool,
    /// Whether the voter sleeps through idle ticks.
    sleeps: bool,
    /// The time for which the voter's timer is set.
    wakeup_ms: Option<u64>,
    /// The committed end offset that the voter has reported.
    end: i64,
    /// The last offset of the most recently checked image.
    checked: i64,
    /// When the machine got its current disk.
    disk_since: u64,
    /// Whether the voter has been a full member with this disk.
    is_member: bool,
    /// An earlier copy of the disk.
    backup: Option<SimStorage>,
    /// Whether the voter was restored from a backup, and has neither detected that nor caught up.
    is_unaware: bool,
    term: u64,
}

/// The reference state: everything that any voter has reported as committed.
#[derive(Default)]
struct CommittedState {
    batches: BTreeMap<i64, Bytes>,
    end: i64,
    replayed: Replayed,
    images: BTreeMap<i64, MetadataImage>,
}

struct World {
    rng: Rng,
    bug: Option<Bug>,
    is_dynamic: bool,
    /// Whether voters are added and removed in this run.
    is_changing: bool,
    /// Voters that were proposed, by the offset of their record.
    proposals: Vec<(i64, VoterSet)>,
    /// The offset of the last proposal that a majority knows to be committed.
    settled: i64,
    /// The pending voter change: the leader, its incarnation, the record's offset, and the removed voter.
    change: Option<(i32, u32, i64, Option<i32>)>,
    now: u64,
    machines: Vec<Machine>,
    events: BTreeMap<(u64, u64), Event>,
    next_event: u64,
    /// The directed links that drop all messages.
    blocked_links: BTreeSet<(i32, i32)>,
    is_fault_free: bool,
    truth: CommittedState,
    leaders: BTreeMap<u64, i32>,
    next_token: u64,
    /// The pending requests, each with its receiver, the receiver's incarnation, and the time of sending.
    asked: BTreeMap<u64, (i32, u32, u64, RequestKind)>,
    acknowledged: BTreeSet<String>,
    blocks: BTreeSet<i64>,
    broker_epoch: Option<i64>,
    seen: BTreeMap<&'static str, u64>,
    trace: u64,
    is_printed: bool,
}

impl World {
    fn new(seed: u64, bug: Option<Bug>, is_printed: bool) -> World {
        let mut rng = Rng::from_seed(seed);
        let count = match rng.below(6) {
            0 => 2,
            1 | 2 => 5,
            _ => 3,
        };
        let is_about_voters = bug == Some(Bug::ForgetsVoters);
        let is_dynamic = rng.one_in(2) || is_about_voters;
        let mut world = World {
            bug,
            is_dynamic,
            is_changing: is_dynamic && (rng.one_in(2) || is_about_voters),
            proposals: Vec::new(),
            settled: -1,
            change: None,
            now: START_MS,
            machines: Vec::new(),
            events: BTreeMap::new(),
            next_event: 0,
            blocked_links: BTreeSet::new(),
            is_fault_free: false,
            truth: CommittedState::default(),
            leaders: BTreeMap::new(),
            next_token: 0,
            asked: BTreeMap::new(),
            acknowledged: BTreeSet::new(),
            blocks: BTreeSet::new(),
            broker_epoch: None,
            seen: BTreeMap::new(),
            trace: seed,
            is_printed,
            rng,
        };
        for id in 1..=count {
            world.machines.push(Machine {
                disk: SimStorage::new(),
                directory_id: Uuid::from_u128(0xd00 + id as u128),
                core: None,
                incarnation: 0,
                is_driven: false,
                sleeps: !world.rng.one_in(4),
                wakeup_ms: None,
                end: 0,
                checked: -1,
                disk_since: 0,
                is_member: false,
                backup: None,
                is_unaware: false,
                term: 0,
            });
            world.after(1, 100, Event::Start(id));
        }
        let first = if world.is_changing { 1 + world.rng.below(count as u64) as i32 } else { count };
        let voters = world.voters(first);
        world.proposals.push((-1, voters.clone()));
        for id in 1..=count {
            world.format(id, (id <= first).then_some(&voters));
            if world.is_changing {
                world.after(1, 100, Event::Greet(id));
            }
        }
        if world.is_changing {
            world.after(200, 300, Event::Change);
        }
        world.after(1, 50, Event::Ask);
        world.after(300, 700, Event::Fault);
        world
    }

    fn saw(&mut self, what: &'static str) {
        *self.seen.entry(what).or_default() += 1;
    }

    fn note(&mut self, what: &str, id: i32) {
        for byte in what.bytes().chain([id as u8]).chain(self.now.to_le_bytes()) {
            self.trace = (self.trace ^ u64::from(byte)).wrapping_mul(0x100_0000_01b3);
        }
        if self.is_printed {
            println!("{:6} {id} {what}", self.now);
        }
    }

    /// Schedules an event in `least..least + spread` milliseconds.
    fn after(&mut self, least: u64, spread: u64, event: Event) {
        let at = self.now + least + self.rng.below(spread);
        self.next_event += 1;
        self.events.insert((at, self.next_event), event);
    }

    fn machine(&mut self, id: i32) -> &mut Machine {
        &mut self.machines[id as usize - 1]
    }

    fn any(&mut self) -> i32 {
        self.rng.below(self.machines.len() as u64) as i32 + 1
    }

    fn voter(&self, id: i32) -> Voter {
        let directory_id = self.machines[id as usize - 1].directory_id;
        Voter {
            id,
            directory_id: if self.is_dynamic { directory_id } else { Uuid::nil() },
            endpoints: vec![("CONTROLLER".into(), "localhost".into(), 9093)],
            kraft_versions: (0, 1),
        }
    }

    fn voters(&self, count: i32) -> VoterSet {
        VoterSet::new((1..=count).map(|id| self.voter(id)))
    }

    fn format(&mut self, id: i32, voters: Option<&VoterSet>) {
        let voters = voters.filter(|_| self.is_dynamic);
        let disk = &self.machine(id).disk;
        disk.create_dir_all(&log_dir()).unwrap();
        write_bootstrap(disk, &log_dir(), &bootstrap_records(), voters, now(0)).unwrap();
        disk.sync_dir(&log_dir()).unwrap();
        disk.sync_dir(Path::new("/")).unwrap();
    }

    // ---- voters ----

    fn start(&mut self, id: i32) -> Run {
        if self.machine(id).core.is_some() {
            return Ok(());
        }
        self.note("starts", id);
        let time = now(self.now);
        let rng = self.rng.fork();
        if !self.is_fault_free && self.rng.one_in(12) {
            let ops = self.rng.below(12);
            let disk = &self.machine(id).disk;
            disk.stop_at(disk.ops() + ops);
        }
        let machine = &self.machines[id as usize - 1];
        let disk: Arc<dyn Storage> = Arc::new(machine.disk.clone());
        let mut params = params(disk, &log_dir(), &SCHEMA, machine.directory_id);
        params.static_voters =
            if self.is_dynamic { VoterSet::default() } else { self.voters(self.machines.len() as i32) };
        params.config.node_id = id;
        params.config.voter_ids = (1..=self.machines.len() as i32).collect();
        params.raft.entry_log_bytes_max = 2_500;
        params.snapshots.bytes_max = 3_000;
        params.raft.bug = self.bug;
        let mut core = match ControllerCore::open(params, time, rng) {
            Ok(core) => core,
            Err(_) if self.machine(id).disk.is_stopped() => {
                self.saw("stopped while starting");
                self.stop(id);
                return Ok(());
            }
            Err(error) => {
                let files = self.machine(id).disk.read_dir(&metadata_partition_dir(&log_dir()));
                return Err(format!("voter {id} does not start: {error}; it has {files:?}"));
            }
        };
        let end = core.image().last_offset() + 1;
        // The voter may have stopped before it could report its committed batches.
        while self.truth.end < end {
            let batch = core.node().log().read(self.truth.end, 1).map_err(|error| error.to_string())?;
            self.committed(id, self.truth.end, &batch)?;
        }
        let machine = self.machine(id);
        machine.incarnation += 1;
        machine.is_driven = false;
        (machine.end, machine.checked) = (end, -1);
        machine.core = Some(core);
        machine.wakeup_ms = Some(time.mono_ms);
        let incarnation = machine.incarnation;
        self.after(0, 5, Event::Tick(id, incarnation, time.mono_ms));
        self.check(id)
    }

    /// Stops a voter, at random by a power failure or by killing its process.
    fn stop(&mut self, id: i32) {
        let is_power_failure = self.rng.one_in(2);
        self.end(id, is_power_failure);
    }

    fn end(&mut self, id: i32, is_power_failure: bool) {
        let mut rng = self.rng.fork();
        let machine = self.machine(id);
        machine.core = None;
        if is_power_failure {
            machine.disk.crash(&mut rng);
        } else {
            machine.disk.kill();
        }
        self.note("stopped", id);
        self.saw(if is_power_failure { "power cut" } else { "process killed" });
        self.after(5, if self.is_fault_free { 10 } else { 600 }, Event::Start(id));
    }

    /// Runs `act` on a voter. If the disk stops meanwhile, the voter stops too.
    fn with<T>(
        &mut self,
        id: i32,
        act: impl FnOnce(&mut ControllerCore, Now) -> Result<T, ControllerError>,
    ) -> Run<Option<T>> {
        let time = now(self.now);
        let machine = self.machine(id);
        let Some(core) = &mut machine.core else { return Ok(None) };
        if machine.sleeps {
            core.node().count_idle_ticks(time);
        }
        match act(core, time) {
            Ok(done) => Ok(Some(done)),
            Err(_) if machine.disk.is_stopped() => {
                self.saw("stopped in a write");
                self.stop(id);
                Ok(None)
            }
            Err(error) => Err(format!("voter {id} fails: {error}")),
        }
    }

    fn is_alive(&self, id: i32, incarnation: u32) -> bool {
        let machine = &self.machines[id as usize - 1];
        machine.incarnation == incarnation && machine.core.is_some()
    }

    fn tick(&mut self, id: i32, due: u64) -> Run {
        let is_set = self.machine(id).wakeup_ms.take_if(|at| *at == due).is_some();
        if is_set && self.with(id, |core, now| core.tick(now))?.is_some() {
            self.drive(id)?;
        }
        Ok(())
    }

    /// Resets a voter's timer, because any input can move its next wakeup.
    fn set_timer(&mut self, id: i32) {
        let (at, machine) = (self.now, self.machine(id));
        let Some(core) = &machine.core else { return };
        let (deadline, is_leader) = (core.next_deadline_ms(), core.is_active());
        let wakeup = if machine.sleeps { core.next_wakeup_ms() } else { deadline };
        let (due, incarnation) = (wakeup.unwrap_or(at + 1_000), machine.incarnation);
        if machine.wakeup_ms.replace(due) != Some(due) {
            self.after(due.saturating_sub(at).max(1), 2, Event::Tick(id, incarnation, due));
        }
        if wakeup > deadline {
            self.saw(if is_leader { "leader sleeps" } else { "follower sleeps" });
        }
    }

    /// Drives a voter after a short delay, so that several inputs are batched.
    fn drive_soon(&mut self, id: i32) {
        let machine = self.machine(id);
        if machine.core.is_some() && !std::mem::replace(&mut machine.is_driven, true) {
            let incarnation = machine.incarnation;
            self.after(0, 3, Event::Drive(id, incarnation));
        }
    }

    fn drive(&mut self, id: i32) -> Run {
        self.machine(id).is_driven = false;
        let Some(outputs) = self.with(id, drive_and_encode)? else { return Ok(()) };
        for batch in &outputs.committed {
            self.committed(id, batch.base_offset, &batch.bytes)?;
        }
        self.check(id)?;
        for completed in outputs.completed {
            self.complete(completed.token, completed.result)?;
        }
        for message in outputs.messages {
            self.send(id, &message);
        }
        if let Some(sync) = outputs.sync {
            let incarnation = self.machine(id).incarnation;
            let spread = if self.rng.one_in(20) { 300 } else { 4 };
            self.after(0, spread, Event::Sync(id, incarnation, sync));
        }
        self.set_timer(id);
        self.finish_change(id)
    }

    // ---- voter changes ----

    /// Returns the voter sets that may be in force: the last one known to a majority, and all proposed since.
    fn possible_voters(&self) -> Vec<VoterSet> {
        self.proposals.iter().filter(|(offset, _)| *offset >= self.settled).map(|(_, voters)| voters.clone()).collect()
    }

    /// Whether a majority of `voters` would still have their disks if the voter `lost` lost its disk.
    fn has_majority(&self, voters: &VoterSet, lost: Option<i32>) -> bool {
        let is_there = |v: &&Voter| {
            let machine = &self.machines[v.id as usize - 1];
            Some(v.id) != lost && machine.directory_id == v.directory_id && machine.is_member
        };
        2 * voters.iter().filter(is_there).count() > voters.len()
    }

    fn greet(&mut self, id: i32) -> Run {
        self.after(50, 50, Event::Greet(id));
        let (to, directory_id) = (self.any(), self.machine(id).directory_id);
        let Some(core) = &mut self.machine(id).core else { return Ok(()) };
        let has_to = !core.node().is_voter() || core.node().leader_id().is_none();
        if has_to && to != id && !self.blocked_links.contains(&(id, to)) {
            self.after(1, 6, Event::Greeted(to, id, directory_id));
        }
        Ok(())
    }

    fn change_voters(&mut self) -> Run {
        self.after(20, 250, Event::Change);
        let (Some(leader), false) = (self.leader(), self.is_fault_free) else { return Ok(()) };
        let (id, at) = (self.any(), now(self.now));
        let (voter, incarnation) = (self.voter(id), self.machine(leader).incarnation);
        let Some(core) = &mut self.machine(leader).core else { return Ok(()) };
        let known = core.node().voters().clone();
        let (voters, removed) = match known.get(id) {
            Some(_) => (known.without(id), Some(id)),
            None if core.node().has_caught_up(id, voter.directory_id, at) => (known.with(voter), None),
            None => return Ok(()),
        };
        if voters.is_empty() || !self.has_majority(&voters, None) {
            return Ok(());
        }
        self.note("changes the voters", leader);
        if let Some(Some(offset)) = self.with(leader, |core, now| Ok(core.node().change_voters(&voters, now)?))? {
            if self.is_printed {
                println!("       {:?} at {offset}", voters.iter().map(|voter| voter.id).collect::<Vec<_>>());
            }
            self.proposals.push((offset, voters));
            self.change = Some((leader, incarnation, offset, removed));
            self.drive_soon(leader);
        }
        Ok(())
    }

    /// Completes a voter change. A removed voter is no longer needed.
    fn finish_change(&mut self, id: i32) -> Run {
        let Some(core) = &mut self.machine(id).core else { return Ok(()) };
        let settled = core.node().settled_voters_offset();
        if self.proposals.iter().any(|(offset, _)| *offset == settled) {
            self.settled = self.settled.max(settled);
        }
        let Some((leader, incarnation, offset, removed)) = self.change else { return Ok(()) };
        if settled < offset || (leader, incarnation) != (id, self.machine(id).incarnation) {
            return Ok(());
        }
        self.change = None;
        let (_, wanted) = self.proposals.iter().rev().find(|(at, _)| *at == offset).expect("was proposed");
        let known = &self.truth.replayed.control;
        ensure!(known.voters_offset >= offset, "a change at {offset} is settled and not committed");
        ensure!(known.voters_offset > offset || known.voters == *wanted, "other voters are committed than {wanted:?}");
        self.saw(if removed == Some(id) {
            "leader removed"
        } else if removed.is_some() {
            "voter removed"
        } else {
            "voter added"
        });
        if let Some(removed) = removed {
            self.lose_disk(removed);
        }
        Ok(())
    }

    fn committed(&mut self, id: i32, base_offset: i64, bytes: &Bytes) -> Run {
        let truth = &mut self.truth;
        if let Some(known) = truth.batches.get(&base_offset) {
            ensure!(
                known == bytes,
                "voter {id} has committed {:?} at offset {base_offset}, not {:?}",
                batches::decode_batch(bytes),
                batches::decode_batch(known)
            );
        } else {
            ensure!(base_offset == truth.end, "voter {id} has committed {base_offset} after {}", truth.end);
            let (batch, _) = batches::decode_batch(bytes).map_err(|error| error.to_string())?;
            truth.replayed.batch(&batch).map_err(|error| error.to_string())?;
            truth.end = batch.last_offset + 1;
            truth.batches.insert(base_offset, bytes.clone());
            truth.images.insert(batch.last_offset, truth.replayed.loader.image().clone());
        }
        let end = next_offset(bytes)?;
        let machine = self.machine(id);
        let follows = machine.end == base_offset;
        machine.end = end;
        if !follows {
            self.saw("snapshot installed");
        }
        Ok(())
    }

    /// Checks a voter's invariants.
    fn check(&mut self, id: i32) -> Run {
        let (end, before, checked) = (self.truth.end, self.machine(id).end, self.machine(id).checked);
        let Some(core) = &mut self.machines[id as usize - 1].core else { return Ok(()) };
        let last = core.image().last_offset();
        ensure!(last < end, "voter {id} has offset {last}, which was never committed");
        if last != checked {
            let known = self.truth.images.get(&last);
            let provenance = (core.image().provenance(), known.map(MetadataImage::provenance));
            ensure!(known == Some(core.image()), "voter {id} has another image than the log gives: {provenance:?}");
        }
        ensure!(last + 1 >= before, "voter {id} goes back from {before} to {last}");
        let (standing, term, is_active) = (core.node().standing(), core.node().term(), core.is_active());
        let is_leader = core.node().is_leader();
        ensure!(core.node().diverged_peers().is_empty(), "voter {id} believes that its log has diverged from another");
        let written_ms = core.image().provenance().last_contained_log_time_ms;
        let machine = &mut self.machines[id as usize - 1];
        (machine.end, machine.checked, machine.term) = (last + 1, last, term);
        if machine.is_unaware && (standing == VoterStatus::Joining || written_ms > now(machine.disk_since).wall_ms) {
            machine.is_unaware = false;
            self.saw(if standing == VoterStatus::Joining {
                "restored disk noticed"
            } else {
                "restored disk not noticed"
            });
        }
        let machine = self.machine(id);
        let becomes_member = !machine.is_member && !machine.is_unaware && standing == VoterStatus::Member && last > 20;
        machine.is_member |= becomes_member;
        if last + 1 > before {
            self.saw("snapshot installed");
        }
        if becomes_member && self.machine(id).disk_since > 0 {
            self.note("is a member again", id);
            self.saw("voter admitted");
        }
        if is_leader {
            let leader = *self.leaders.entry(term).or_insert_with(|| id);
            ensure!(leader == id, "{leader} and {id} both lead term {term}");
        }
        ensure!(is_leader || !is_active, "voter {id} decides and does not lead");
        Ok(())
    }

    // ---- the network ----

    fn send(&mut self, from: i32, message: &PeerMessage) {
        if self.is_suppressed(message) {
            return;
        }
        let to = message.to;
        let incarnation = self.machine(from).incarnation;
        let is_snapshot = message.snapshot.is_some();
        let mut bytes = BytesMut::new();
        message.encode(&mut bytes);
        let bytes = bytes.freeze();
        if is_snapshot {
            self.note("sends a snapshot", from);
            self.saw("snapshot sent");
        }
        let is_lost = !self.is_fault_free && self.rng.one_in(30);
        if is_lost || self.blocked_links.contains(&(from, to)) {
            self.saw("message lost");
            if is_snapshot {
                let ok = self.rng.one_in(2);
                self.after(1, 30, Event::SnapshotSent(from, incarnation, to, ok));
            }
            if is_snapshot || self.rng.one_in(2) {
                self.after(40, 30, Event::Unreachable(from, incarnation, to));
            }
            return;
        }
        if is_snapshot {
            self.after(0, 30, Event::SnapshotSent(from, incarnation, to, true));
        }
        if !self.is_fault_free && self.rng.one_in(40) {
            self.saw("message doubled");
            self.after(1, 300, Event::Deliver(to, bytes.clone(), self.now));
        }
        let is_late = !self.is_fault_free && self.rng.one_in(40);
        if is_late {
            self.saw("message late");
        }
        self.after(1, if is_late { 400 } else { 6 }, Event::Deliver(to, bytes, self.now));
    }

    /// A voter cannot honour votes and acknowledgements that it has unknowingly lost. Until it detects the loss, the
    /// simulation keeps it out of elections and away from stale leaders.
    fn is_suppressed(&self, message: &PeerMessage) -> bool {
        let is_unaware = |id: i32| self.machines[id as usize - 1].is_unaware;
        let asks_for_vote = matches!(message.kind, MessageKind::RequestVote | MessageKind::RequestPreVote);
        let is_outdated = || self.machines.iter().any(|machine| machine.term > message.term);
        (is_unaware(message.from) && asks_for_vote) || (is_unaware(message.to) && (asks_for_vote || is_outdated()))
    }

    fn deliver(&mut self, to: i32, bytes: &Bytes, sent: u64) -> Run {
        // Replacing the receiver's disk also closes its connections.
        if sent < self.machine(to).disk_since {
            return Ok(());
        }
        let message = PeerMessage::decode(bytes).map_err(|error| error.to_string())?;
        if self.is_suppressed(&message) {
            return Ok(());
        }
        if self.is_printed {
            let PeerMessage { from, kind, term, index, log_term, commit, reject, .. } = &message;
            let entries: Vec<_> = message.entries.iter().map(|entry| (entry.index, entry.term)).collect();
            println!(
                "       {from} -> {to} {kind:?} {:?} term {term} at {index}/{log_term} commit {commit} reject {reject} {entries:?}",
                message.standing
            );
        }
        self.note("hears", to);
        if self.with(to, |core, now| core.step(message, now))?.is_some() {
            self.check(to)?;
            self.drive_soon(to);
        }
        Ok(())
    }

    // ---- clients ----

    fn leader(&self) -> Option<i32> {
        let is_active = |machine: &Machine| machine.core.as_ref().is_some_and(ControllerCore::is_active);
        (1..).zip(&self.machines).find(|(_, machine)| is_active(machine)).map(|(id, _)| id)
    }

    fn ask(&mut self) -> Run {
        let any = self.any();
        let to = if self.rng.one_in(8) { any } else { self.leader().unwrap_or(any) };
        let asked = match self.broker_epoch {
            None => RequestKind::Registration,
            Some(_) if self.rng.one_in(3) => RequestKind::Block,
            Some(_) => RequestKind::Quota(format!("u{}", self.next_token)),
        };
        self.ask_for(to, asked)
    }

    fn ask_for(&mut self, to: i32, asked: RequestKind) -> Run {
        let request = match &asked {
            RequestKind::Quota(user) => Request::AlterClientQuotas(AlterClientQuotas {
                alterations: vec![ClientQuotaAlteration {
                    entity: [(USER.to_owned(), Some(user.clone()))].into(),
                    ops: vec![(PRODUCER_BYTE_RATE.to_owned(), Some(1.0))],
                }],
                unknown_hosts: BTreeSet::new(),
                validate_only: false,
            }),
            RequestKind::Block => {
                Request::AllocateProducerIds { broker_id: 1, broker_epoch: self.broker_epoch.unwrap_or_default() }
            }
            RequestKind::Registration => Request::RegisterBroker(registration()),
        };
        self.next_token += 1;
        let token = self.next_token;
        self.note("is asked", to);
        if self.with(to, |core, now| core.request(token, &request, now))?.is_some() {
            let incarnation = self.machine(to).incarnation;
            self.asked.insert(token, (to, incarnation, self.now, asked));
            self.drive_soon(to);
        }
        Ok(())
    }

    fn complete(&mut self, token: u64, result: Result<Response, ottla_base::errors::ApiError>) -> Run {
        let (id, _, _, asked) = self.asked.remove(&token).ok_or(format!("request {token} has two responses"))?;
        self.note("answers", id);
        let image = self.truth.replayed.loader.image();
        match (result, asked) {
            (Ok(Response::AlterClientQuotas(_)), RequestKind::Quota(user)) => {
                ensure!(has_quota(image, &user), "{user} is acknowledged but not committed");
                self.acknowledged.insert(user);
            }
            (Ok(Response::ProducerIds { first_producer_id, .. }), RequestKind::Block) => {
                ensure!(
                    image.next_producer_id() > first_producer_id,
                    "producer ids are acknowledged but not committed"
                );
                ensure!(self.blocks.insert(first_producer_id), "{first_producer_id} is given twice");
            }
            (Ok(Response::BrokerRegistered { broker_epoch }), RequestKind::Registration) => {
                let known = image.broker(1).map(|broker| broker.epoch);
                ensure!(known == Some(broker_epoch), "epoch {broker_epoch} is acknowledged, {known:?} committed");
                self.broker_epoch = Some(broker_epoch);
            }
            (Err(error), _) if error.error == KafkaError::NotController => {
                self.saw("request rejected");
                return Ok(());
            }
            (result, asked) => return Err(format!("{asked:?} got the response {result:?}")),
        }
        self.saw("request completed");
        Ok(())
    }

    // ---- faults ----

    fn fault(&mut self) {
        let (id, other) = (self.any(), self.any());
        let machine = self.machine(other);
        if machine.is_member && machine.backup.is_none() {
            machine.backup = Some(machine.disk.fork());
        }
        match self.rng.below(15) {
            0..=3 => {
                let ops = self.rng.below(40);
                let disk = &self.machine(id).disk;
                disk.stop_at(disk.ops() + ops);
            }
            4 | 5 => {
                if self.machine(id).core.is_some() {
                    self.stop(id);
                }
            }
            6 | 7 => {
                self.note("is not heard by another", id);
                self.saw("cut in one direction");
                self.blocked_links.insert((id, other));
            }
            8 => {
                self.note("is cut off", id);
                self.saw("voter cut off");
                for other in 1..=self.machines.len() as i32 {
                    self.blocked_links.extend([(id, other), (other, id)]);
                }
            }
            9 | 10 => self.blocked_links.clear(),
            11 => {
                self.saw("everything stops");
                let is_power_failure = self.rng.one_in(2);
                (1..=self.machines.len() as i32).for_each(|id| self.end(id, is_power_failure));
            }
            12 => self.lose_disk(id),
            _ => self.restore_disk(id),
        }
    }

    /// Restarts a voter with an empty disk. Only a minority may be in that state at a time.
    fn lose_disk(&mut self, id: i32) {
        let others = (1..).zip(&self.machines).filter(|(other, machine)| *other != id && !machine.is_member);
        let is_allowed = match self.is_changing {
            true => self.possible_voters().iter().all(|voters| self.has_majority(voters, Some(id))),
            // With two voters, both have every committed entry.
            false if self.machines.len() == 2 => !self.is_dynamic && others.count() == 0,
            false => others.count() < (self.machines.len() - 1) / 2,
        };
        if !is_allowed {
            return;
        }
        self.note("loses its disk", id);
        self.saw(if self.machines.len() == 2 { "disk of two lost" } else { "disk lost" });
        let at = self.now;
        let directory_id =
            if self.is_dynamic && !self.is_changing { None } else { Some(Uuid::from_u128(self.rng.next_u64().into())) };
        let machine = self.machine(id);
        machine.core = None;
        machine.disk = SimStorage::new();
        machine.directory_id = directory_id.unwrap_or(machine.directory_id);
        machine.disk_since = at;
        (machine.is_member, machine.is_unaware, machine.backup, machine.term) = (false, false, None, 0);
        (machine.end, machine.checked) = (0, -1);
        let voters = self.voters(self.machines.len() as i32);
        self.format(id, (!self.is_changing).then_some(&voters));
        self.after(5, 300, Event::Start(id));
    }

    /// Restarts a voter from a backup, which counts as a lost disk. This is skipped in runs with voter changes, because
    /// the restored voter might consider itself the sole voter.
    fn restore_disk(&mut self, id: i32) {
        let others = (1..).zip(&self.machines).filter(|(other, machine)| *other != id && !machine.is_member);
        let is_allowed = !self.is_changing && others.count() < (self.machines.len() - 1) / 2;
        let (at, mut rng) = (self.now, self.rng.fork());
        let machine = self.machine(id);
        let Some(disk) = machine.backup.as_ref().filter(|_| is_allowed).map(SimStorage::fork) else { return };
        if rng.one_in(2) {
            disk.crash(&mut rng);
        } else {
            disk.kill();
        }
        (machine.core, machine.disk, machine.disk_since) = (None, disk, at);
        (machine.is_member, machine.is_unaware) = (false, true);
        (machine.end, machine.checked, machine.term) = (0, -1, 0);
        self.note("gets an earlier disk", id);
        self.after(5, 300, Event::Start(id));
    }

    // ---- the run ----

    fn step(&mut self) -> Run {
        let Some(((at, _), event)) = self.events.pop_first() else { return Err("nothing happens any more".into()) };
        self.now = at;
        match event {
            Event::Deliver(to, bytes, sent) => self.deliver(to, &bytes, sent),
            Event::Tick(id, incarnation, due) if self.is_alive(id, incarnation) => self.tick(id, due),
            Event::Drive(id, incarnation) if self.is_alive(id, incarnation) => self.drive(id),
            Event::Sync(id, incarnation, sync) if self.is_alive(id, incarnation) => {
                if self.with(id, |_, _| Ok(sync.run()?))?.is_some() {
                    // Writes made in the meantime wait for the next sync.
                    self.after(0, 4, Event::Synced(id, incarnation, sync));
                }
                Ok(())
            }
            Event::Synced(id, incarnation, sync) if self.is_alive(id, incarnation) => {
                self.with(id, |core, now| core.synced(&sync, now))?;
                self.drive_soon(id);
                Ok(())
            }
            Event::Start(id) => self.start(id),
            Event::Unreachable(id, incarnation, to) if self.is_alive(id, incarnation) => {
                self.machine(id).core.as_mut().into_iter().for_each(|core| core.unreachable(to));
                Ok(())
            }
            Event::SnapshotSent(id, incarnation, to, ok) if self.is_alive(id, incarnation) => {
                self.machine(id).core.as_mut().into_iter().for_each(|core| core.snapshot_sent(to, ok));
                Ok(())
            }
            Event::Greet(id) => self.greet(id),
            Event::Greeted(to, from, directory_id) => {
                self.with(to, |core, now| Ok(core.node().observe(from, directory_id, now)?))?;
                self.drive_soon(to);
                Ok(())
            }
            Event::Change => self.change_voters(),
            Event::Ask => {
                self.after(5, 50, Event::Ask);
                self.ask()
            }
            Event::Fault if !self.is_fault_free => {
                self.fault();
                self.after(20, 250, Event::Fault);
                Ok(())
            }
            _ => Ok(()),
        }
    }

    fn run(&mut self) -> Run {
        while self.now < START_MS + CHAOS_MS {
            self.step()?;
        }
        self.is_fault_free = true;
        self.blocked_links.clear();
        self.note("all is well again", 0);
        for id in 1..=self.machines.len() as i32 {
            self.machine(id).disk.calm();
            self.after(0, 50, Event::Start(id));
        }
        let deadline = self.now + HEALING_MS;
        let acknowledged = self.acknowledged.len();
        while self.acknowledged.len() < acknowledged + 5 || !self.agrees() {
            ensure!(self.now < deadline, "no recovery: {}", self.summary());
            self.step()?;
        }
        let is_forgotten = |(id, incarnation, at, _): &&(i32, u32, u64, RequestKind)| {
            self.is_alive(*id, *incarnation) && *at + RESPONSE_TIMEOUT_MS < self.now
        };
        let forgotten = self.asked.values().find(is_forgotten);
        ensure!(forgotten.is_none(), "no response: {forgotten:?}");
        self.finish()
    }

    fn summary(&mut self) -> String {
        let mut out = format!("committed up to {}", self.truth.end);
        for (id, machine) in (1..).zip(&mut self.machines) {
            let Some(core) = &mut machine.core else { continue };
            let voters: Vec<_> = core.node().voters().iter().map(|v| (v.id, v.directory_id.as_u128())).collect();
            let (directory, end, standing) = (machine.directory_id.as_u128(), machine.end, core.node().standing());
            out += &format!("\n{id} ({directory}) has {end}, {standing:?}, {:?}, voters {voters:?}", core.node());
        }
        out
    }

    /// Whether all voters are running, are members, and have caught up.
    fn agrees(&mut self) -> bool {
        let end = self.truth.end;
        self.machines.iter_mut().all(|machine| {
            let has_all = machine.end == end;
            has_all && machine.core.as_mut().is_some_and(|core| core.node().standing() == VoterStatus::Member)
        })
    }

    fn finish(&mut self) -> Run {
        let image = self.truth.replayed.loader.image();
        let lost = self.acknowledged.iter().find(|user| !has_quota(image, user));
        ensure!(lost.is_none(), "{lost:?} was acknowledged and is lost");
        for (id, machine) in (1..).zip(&mut self.machines) {
            let Some(core) = &mut machine.core else { continue };
            let log = core.node().log();
            let mut at = log.start_offset();
            while at < log.end_offset() {
                let Some((_, known)) = self.truth.batches.range(at..).next() else {
                    return Err(format!("the log of {id} has offset {at}"));
                };
                let found = log.read(at, 1).map_err(|error| error.to_string())?;
                ensure!(found == known, "the log of {id} differs at offset {at}");
                at = next_offset(known)?;
            }
            let names = machine.disk.read_dir(&metadata_partition_dir(&log_dir())).unwrap();
            if names.iter().any(|entry| entry.name.ends_with(".raft") && entry.name != format!("{:020}.raft", 0)) {
                *self.seen.entry("entry log replaced").or_default() += 1;
            }
        }
        Ok(())
    }
}

fn next_offset(batch: &[u8]) -> Run<i64> {
    BatchHeader::parse(batch).map(|header| header.next_offset()).map_err(|error| error.to_string())
}

fn has_quota(image: &MetadataImage, user: &str) -> bool {
    image.client_quotas_of(&vec![(USER.to_owned(), Some(user.to_owned()))]).is_some()
}

fn registration() -> RegisterBroker {
    let features = supported_features();
    RegisterBroker {
        broker_id: 1,
        cluster_id: "cluster".into(),
        incarnation_id: Uuid::from_u128(5),
        listeners: Vec::new(),
        features,
        rack: None,
        log_dirs: vec![DIRECTORY],
        previous_broker_epoch: Some(-1),
        same_process: false,
    }
}

fn run(seed: u64, bug: Option<Bug>, is_printed: bool) -> Run<World> {
    let mut world = World::new(seed, bug, is_printed);
    world.run()?;
    Ok(world)
}

#[test]
fn quorum_keeps_acknowledged_changes_and_recovers_from_random_faults() {
    let expected = [
        "cut in one direction",
        "disk lost",
        "disk of two lost",
        "entry log replaced",
        "everything stops",
        "follower sleeps",
        "leader sleeps",
        "message doubled",
        "message late",
        "message lost",
        "power cut",
        "process killed",
        "request completed",
        "request rejected",
        "restored disk noticed",
        "restored disk not noticed",
        "snapshot installed",
        "snapshot sent",
        "stopped in a write",
        "stopped while starting",
        "leader removed",
        "voter added",
        "voter admitted",
        "voter cut off",
        "voter removed",
    ];
    let seeds = Seeds::by_default(SEEDS).sampled(25);
    let bug = seeds.planted(BUGS.map(|(bug, _)| bug));
    seeds.cover(&expected, |seed| Ok(run(seed, bug, is_replay())?.seen));
}

#[test]
fn the_same_seed_gives_the_same_events() {
    for seed in 0..5 {
        assert_eq!(run(seed, None, false).unwrap().trace, run(seed, None, false).unwrap().trace, "{seed}");
    }
}

#[test]
fn planted_bugs_are_found() {
    find_bugs(BUGS, SEEDS_PER_BUG, |seed, bug| run(seed, bug, false));
}
