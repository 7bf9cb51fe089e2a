//! A seeded simulation that repeatedly migrates a quorum from Apache Kafka to Ottla and back, on simulated disks. The
//! Kafka model (`kafka.rs`) leaves logs that differ. Ottla's voters start late and lose messages. They are killed or
//! lose power during any write, even at shutdown.
//!
//! - Everything that either side reported as committed is in every later state, so no image contains records that are
//!   later truncated.
//! - Kafka starts only after every voter has reported its directory as ready. Each Kafka leader then has all committed
//!   records.
//! - A broker that has any of Kafka's logs can follow any of Ottla's voters.

use super::kafka::{History, KafkaNode, KafkaQuorum, ids_of, served};
use super::*;
use crate::raft::node::NodeSync;
use crate::raft::quorum_state;
use crate::snapshot_job::SnapshotJob;
use ottla_seed_runner::{Seeds, fault_points, find_bugs, is_replay, size};
use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::LazyLock;

const SEEDS: u64 = 100;
/// Additional seeds that have found bugs.
const REGRESSION_SEEDS: [u64; 5] = [160, 256, 366, 393, 1047];
const STEP_MS: u64 = 25;
/// How long a stopping voter may wait, which matches the broker's limit.
const STOP_STEPS_MAX: u64 = 1_000 / STEP_MS;
const HEALING_STEPS_MAX: u64 = 30_000 / STEP_MS;

static SCHEMA: LazyLock<ConfigSchema> = LazyLock::new(schema);

macro_rules! note {
    ($($text:tt)+) => {
        if is_replay() {
            println!($($text)+);
        }
    };
}

#[derive(Default)]
struct Machine {
    core: Option<ControllerCore>,
    sync: Option<NodeSync>,
    /// The running snapshot job, and the step at which it finishes.
    encoding: Option<(u64, SnapshotJob)>,
    /// The voter is reading a snapshot, and is silent until this step.
    busy_until: u64,
    /// The step at which the voter starts.
    start_at: Option<u64>,
    /// The voter gets SIGTERM at this step.
    stop_at: Option<u64>,
    is_ready: bool,
}

struct World {
    rng: Rng,
    bug: Option<Bug>,
    is_dynamic: bool,
    all: VoterSet,
    disks: Vec<SimStorage>,
    machines: Vec<Machine>,
    /// The running brokers' copies of Kafka's metadata log.
    brokers: Vec<SimStorage>,
    history: History,
    step: u64,
    /// The messages in flight, by the step at which they arrive.
    messages: BTreeMap<u64, Vec<PeerMessage>>,
    is_fault_free: bool,
    /// How many steps it takes to encode a snapshot.
    encoding_steps: u64,
    /// How many steps it takes to read a snapshot.
    reading_steps: u64,
    /// Whether all messages are dropped.
    is_network_down: bool,
    /// Whether a machine whose disk stops loses power or is only killed. `None` chooses at random.
    is_power_failure: Option<bool>,
    acknowledged: usize,
    seen: BTreeSet<&'static str>,
}

impl World {
    fn new(seed: u64, count: i32, is_dynamic: bool) -> World {
        let directory = |id: i32| if is_dynamic { Uuid::from_u128(0xd0 + id as u128) } else { Uuid::nil() };
        let all = VoterSet::new((1..=count).map(|id| Voter { directory_id: directory(id), ..voter(id) }));
        let format = |_| {
            let disk = SimStorage::new();
            disk.create_dir_all(&log_dir()).unwrap();
            write_bootstrap(&disk, &log_dir(), &bootstrap_records(), is_dynamic.then_some(&all), now(0)).unwrap();
            disk.sync_dir(&log_dir()).unwrap();
            disk.sync_dir(Path::new("/")).unwrap();
            disk
        };
        World {
            rng: Rng::from_seed(seed),
            bug: None,
            is_dynamic,
            disks: (0..count).map(format).collect(),
            machines: (0..count).map(|_| Machine::default()).collect(),
            all,
            brokers: Vec::new(),
            history: History::default(),
            step: 0,
            messages: BTreeMap::new(),
            is_fault_free: true,
            encoding_steps: 0,
            reading_steps: 0,
            is_network_down: false,
            is_power_failure: None,
            acknowledged: 0,
            seen: BTreeSet::new(),
        }
    }

    /// Returns a copy of the disks and the history, with no voter running.
    fn fork(&self, seed: u64) -> World {
        let forks = |disks: &[SimStorage]| disks.iter().map(SimStorage::fork).collect();
        let (disks, brokers, history) = (forks(&self.disks), forks(&self.brokers), self.history.clone());
        World { disks, brokers, history, ..World::new(seed, self.disks.len() as i32, self.is_dynamic) }
    }

    /// Runs Kafka for a while, and kills it. With `commits`, it runs until it has committed something.
    fn run_kafka(&mut self, commits: bool) {
        let nodes: Vec<KafkaNode> = self.disks.iter().map(KafkaNode::open).collect();
        let before: Vec<_> = nodes.iter().map(KafkaNode::end).collect();
        let mut kafka = KafkaQuorum { nodes, all: &self.all, history: &mut self.history, rng: &mut self.rng };
        while commits && !(kafka.epoch(30) && kafka.nodes.iter().all(|node| node.end().1 > 0)) {}
        for _ in 0..kafka.rng.below(6) {
            let steps = if kafka.rng.one_in(2) { 2 } else { 25 };
            kafka.epoch(steps);
        }
        note!("Kafka goes from {before:?} to {:?}", Vec::from_iter(kafka.nodes.iter().map(KafkaNode::end)));
        self.brokers = self.disks.iter().map(SimStorage::fork).collect();
        for (disk, before) in self.disks.iter().zip(before) {
            if self.rng.one_in(3) {
                disk.crash(&mut self.rng)
            } else {
                disk.kill()
            }
            if KafkaNode::open(&disk.fork()).end() == before {
                // Only `quorum-state` records Kafka's votes in this case.
                self.seen.insert("Kafka has left a log as it was");
            } else if self.rng.one_in(3) {
                disk.remove_file(&metadata_partition_dir(&log_dir()).join(quorum_state::FILE_NAME)).unwrap();
            }
        }
    }

    fn start(&mut self, index: usize) -> Result<(), ControllerError> {
        let disk: Arc<dyn Storage> = Arc::new(self.disks[index].clone());
        let mut params = params(disk, &log_dir(), &SCHEMA, Uuid::from_u128(0xd1 + index as u128));
        params.static_voters = if self.is_dynamic { VoterSet::default() } else { self.all.clone() };
        params.config.node_id = index as i32 + 1;
        params.raft.bug = self.bug;
        self.machines[index].is_ready = false;
        note!("{} starts with {:?}", index + 1, self.files(index));
        self.machines[index].core = Some(ControllerCore::open(params, now(self.step * STEP_MS), self.rng.fork())?);
        Ok(())
    }

    fn files(&self, index: usize) -> Vec<String> {
        let files = self.disks[index].read_dir(&metadata_partition_dir(&log_dir())).unwrap_or_default();
        files.into_iter().map(|file| format!("{} ({})", file.name.trim_start_matches('0'), file.len)).collect()
    }

    /// Kills a machine, and schedules its restart unless it was shutting down.
    fn kill(&mut self, index: usize) {
        let is_power_failure = self.is_power_failure.unwrap_or_else(|| self.rng.one_in(2));
        if is_power_failure {
            self.disks[index].crash(&mut self.rng)
        } else {
            self.disks[index].kill()
        }
        note!("{} is killed, power cut {is_power_failure}", index + 1);
        let start_at = self.machines[index].stop_at.is_none().then(|| self.step + self.rng.below(30));
        self.machines[index] = Machine { start_at, ..Machine::default() };
    }

    fn step(&mut self) {
        self.step += 1;
        let mut arrived = self.messages.remove(&self.step).filter(|_| !self.is_network_down).unwrap_or_default();
        for index in 0..self.machines.len() {
            let own = arrived.extract_if(.., |message| message.to == index as i32 + 1).collect();
            let result = self.run_machine(index, own);
            if self.disks[index].is_stopped() {
                self.kill(index);
            } else if let Err(error) = result {
                panic!("voter {} fails: {error}", index + 1);
            }
        }
    }

    fn run_machine(&mut self, index: usize, arrived: Vec<PeerMessage>) -> Result<(), ControllerError> {
        let (step, time) = (self.step, now(self.step * STEP_MS));
        if self.machines[index].start_at.take_if(|at| *at <= step).is_some() {
            self.start(index)?;
        }
        let machine = &mut self.machines[index];
        let Some(core) = machine.core.as_mut().filter(|_| machine.busy_until <= step) else { return Ok(()) };
        let reads = arrived.iter().any(|message| message.snapshot.is_some());
        machine.busy_until = step + if reads { self.reading_steps } else { 0 };
        if let Some(sync) = machine.sync.take_if(|_| self.is_fault_free || self.rng.one_in(2)) {
            sync.run()?;
            core.synced(&sync, time)?;
        }
        if let Some((_, job)) = machine.encoding.take_if(|(done, _)| *done <= step) {
            core.snapshot_encoded(job.run())?;
        }
        let stopped_at = machine.stop_at.filter(|at| *at <= step);
        if stopped_at.is_some() {
            core.node().begin_stop();
        }
        let was_inheriting = core.node().is_inheriting();
        for message in arrived {
            let PeerMessage { from, to, kind, term, index, log_term, commit, reject, entries, snapshot, .. } = &message;
            let more = (entries.len(), snapshot.as_ref().map(|snapshot| (snapshot.index, snapshot.term)));
            note!(
                "{step} {from} -> {to} {kind:?} in {term} at {index:x}/{log_term}, commit {commit:x}, {reject} {more:x?}"
            );
            core.step(message, time)?;
        }
        core.tick(time)?;
        if core.is_active() && self.rng.one_in(2) {
            let (controller_id, incarnation_id) = (self.history.new_id(), Uuid::from_u128(9));
            let asked =
                RegisterController { controller_id, incarnation_id, listeners: Vec::new(), features: Vec::new() };
            core.request(controller_id as u64, &Request::RegisterController(asked), time)?;
            for voter in self.all.iter().filter(|_| self.is_dynamic) {
                core.node().observe(voter.id, voter.directory_id, time)?;
            }
        }
        let outputs = core.drive(time)?;
        assert!(core.node().diverged_peers().is_empty(), "voter {} believes that its log has diverged", index + 1);
        outputs.image.iter().for_each(|(image, _)| self.history.show(image));
        for completed in outputs.completed.iter().filter(|completed| completed.result.is_ok()) {
            assert!(ids_of(core.image()).contains(&(completed.token as i32)));
            self.acknowledged += 1;
        }
        if outputs.is_replaced {
            self.seen.insert(match (was_inheriting, core.node().is_inheriting()) {
                (true, true) => "a log is replaced before anything is committed",
                (true, false) => "a log is replaced late",
                (false, true) => "raft's file of an earlier time is replaced",
                (false, false) => "a snapshot is installed",
            });
        }
        machine.sync = machine.sync.take().or(outputs.sync);
        if let Some(job) = outputs.snapshot {
            assert!(machine.encoding.replace((step + self.encoding_steps, job)).is_none());
        }
        for message in outputs.messages {
            if message.snapshot.is_some() {
                core.snapshot_sent(message.to, true);
            }
            for _ in 0..if self.is_fault_free { 1 } else { [0, 2, 1][self.rng.below(20).min(2) as usize] } {
                let delay = if !self.is_fault_free && self.rng.one_in(15) { self.rng.below(20) } else { 0 };
                self.messages.entry(machine.busy_until + 1 + delay).or_default().push(message.clone());
            }
        }
        if stopped_at.is_some_and(|at| core.node().may_stop(time) || step >= at + STOP_STEPS_MAX) {
            core.close(time)?;
            note!("{step} {} stops, ready {}", index + 1, core.node().is_ready_for_kafka());
            *machine = Machine { is_ready: core.node().is_ready_for_kafka(), ..Machine::default() };
            self.disks[index].crash(&mut self.rng);
        }
        Ok(())
    }

    /// Starts Ottla on every machine within `steps` steps.
    fn start_all(&mut self, steps: u64) {
        self.messages.clear();
        self.is_network_down = false;
        for machine in &mut self.machines {
            machine.start_at = Some(self.step + self.rng.below(steps));
        }
    }

    fn run_with_faults(&mut self, steps: u64) {
        self.is_fault_free = false;
        for _ in 0..steps {
            let index = self.rng.below(self.disks.len() as u64) as usize;
            match self.rng.below(60) {
                0..=2 => self.disks[index].stop_at(self.disks[index].ops() + self.rng.below(40)),
                // Kill leaders at the riskiest moment, before their inherited log is committed.
                _ if self.machines[index].core.as_mut().is_some_and(|core| {
                    core.node().is_leader() && core.node().is_inheriting() && self.rng.one_in(3)
                }) =>
                {
                    self.kill(index);
                }
                _ => {}
            }
            self.step();
        }
        self.is_fault_free = true;
        self.disks.iter().for_each(SimStorage::calm);
    }

    /// Runs until the quorum has completed a request, and every voter has all that was committed before.
    fn heal(&mut self) {
        let (acknowledged, deadline, known) = (self.acknowledged, self.step + HEALING_STEPS_MAX, self.history.clone());
        let mut end = i64::MAX;
        loop {
            self.step();
            let ends = self.machines.iter_mut().map(|machine| {
                let node = machine.core.as_mut().map(ControllerCore::node);
                node.filter(|node| !node.is_inheriting()).map_or(-1, |node| node.log().end_offset())
            });
            let ends: Vec<i64> = ends.collect();
            if self.acknowledged > acknowledged {
                end = end.min(*ends.iter().max().unwrap());
            }
            if ends.iter().all(|own| *own >= end) {
                break;
            }
            let nodes = self.machines.iter_mut().flat_map(|machine| &mut machine.core).map(ControllerCore::node);
            assert!(self.step < deadline, "no recovery: {:?}", nodes.collect::<Vec<_>>());
        }
        self.machines.iter().flat_map(|machine| &machine.core).for_each(|core| known.assert_is_in(core.image()));
    }

    /// Checks that each Kafka broker can catch up from a random voter, as if that voter were the leader.
    fn check_brokers(&mut self) {
        for disk in std::mem::take(&mut self.brokers) {
            let index = self.rng.below(self.disks.len() as u64) as usize;
            let core = self.machines[index].core.as_mut().unwrap();
            let (snapshot, epoch) = (core.snapshot_id(), core.node().epoch());
            let leader = served(core.node().log(), snapshot, epoch);
            let mut broker = KafkaNode::open(&disk);
            let what = format!("a broker at {:?} follows {:?}", broker.end(), leader.log.epochs);
            let follows =
                |_| broker.fetch(&leader, &self.disks[index], 1 << 20) && broker.end().1 == leader.log.log_end_offset;
            assert!((0..20).any(follows), "{what}");
            assert_eq!(ids_of(broker.state().loader.image()), ids_of(core.image()), "{what}");
        }
    }

    /// Sends SIGTERM to all voters within `steps` steps. Returns whether all are ready for Kafka.
    fn stop_all(&mut self, steps: u64) -> bool {
        for machine in &mut self.machines {
            machine.start_at = None;
            machine.stop_at = machine.core.is_some().then(|| self.step + self.rng.below(steps));
        }
        while self.machines.iter().any(|machine| machine.core.is_some()) {
            self.step();
        }
        self.machines.iter().all(|machine| machine.is_ready)
    }

    /// Restarts and stops the quorum until all voters are ready for Kafka, as an operator is advised to do.
    fn stop_until_ready(&mut self, steps: u64) {
        for steps in [steps, 1, 1] {
            if self.stop_all(steps) {
                self.disks.iter().for_each(SimStorage::calm);
                return self.check_any_majority();
            }
            self.seen.insert("a voter is not ready");
            self.is_fault_free = true;
            self.start_all(1);
            self.heal();
        }
        panic!("the voters never became ready for Kafka");
    }

    /// Checks that every voter that Kafka could elect has all committed records.
    fn check_any_majority(&mut self) {
        let mut nodes: Vec<KafkaNode> = self.disks.iter().map(|disk| KafkaNode::open(&disk.fork())).collect();
        let ends: Vec<_> = nodes.iter().map(KafkaNode::end).collect();
        for ((id, node), end) in (1..).zip(&mut nodes).zip(&ends) {
            let state = node.state();
            let voters = recovery::quorum_of(&state.control, &self.all).voters;
            let granted = voters.iter().filter(|voter| ends[voter.id as usize - 1] <= *end).count();
            if voters.get(id).is_some() && 2 * granted > voters.len() {
                self.history.assert_is_in(state.loader.image());
            }
        }
    }
}

fn run(seed: u64, bug: Option<Bug>) -> BTreeSet<&'static str> {
    let mut world = World { bug, ..World::new(seed, [3, 3, 3, 5, 2][seed as usize % 5], seed % 2 == 1) };
    if !REGRESSION_SEEDS.contains(&seed) {
        world.encoding_steps = [0, 5, 60][seed as usize % 3];
    }
    for round in 0..3 {
        let commits = round == 0 || world.rng.one_in(2);
        world.run_kafka(commits);
        let (late, steps) = (1 + world.rng.below(80), 20 + world.rng.below(100));
        world.start_all(late);
        world.run_with_faults(steps);
        if !world.rng.one_in(4) {
            world.heal();
            world.check_brokers();
        }
        (world.is_fault_free, world.is_network_down) = (world.rng.one_in(2), world.rng.one_in(4));
        let steps = if world.rng.one_in(2) { 2 } else { 60 };
        world.stop_until_ready(steps);
    }
    world.seen
}

#[test]
fn nothing_committed_is_lost_between_kafka_and_ottla() {
    let expected = [
        "Kafka has left a log as it was",
        "a log is replaced before anything is committed",
        "a log is replaced late",
        "a voter is not ready",
        "raft's file of an earlier time is replaced",
    ];
    Seeds::by_default(SEEDS).sampled(15).with_kept(REGRESSION_SEEDS).cover(&expected, |seed| Ok(run(seed, None)));
}

#[test]
fn planted_bugs_of_the_takeover_are_found() {
    find_bugs([Bug::TrustsInheritance, Bug::AlwaysReady], SEEDS, |seed, bug| Ok(run(seed, bug)));
}

/// Returns directories that Ottla used first, and on which Kafka then left three logs with different ends. One log has
/// an uncommitted tail.
fn with_different_logs(is_dynamic: bool) -> World {
    let mut before = World::new(0, 3, is_dynamic);
    before.run_kafka(true);
    before.start_all(1);
    before.heal();
    before.stop_until_ready(1);
    let worlds = (0..).map(|seed| {
        let mut world = before.fork(seed);
        world.run_kafka(true);
        world
    });
    let differs = |world: &World| {
        let mut ends: Vec<_> = world.disks.iter().map(|disk| KafkaNode::open(&disk.fork()).end()).collect();
        ends.sort_unstable();
        ends.windows(2).all(|pair| pair[0] != pair[1]) && ends.windows(2).any(|pair| pair[0].1 > pair[1].1)
    };
    worlds.take(5_000).find(differs).unwrap()
}

fn survives_a_stop_at_every_write(is_dynamic: bool) {
    let before = with_different_logs(is_dynamic);
    let there_and_back = |world: &mut World| {
        world.start_all(1);
        world.heal();
        world.stop_until_ready(2);
    };
    let mut baseline = before.fork(0);
    let begun: Vec<u64> = baseline.disks.iter().map(SimStorage::ops).collect();
    there_and_back(&mut baseline);
    assert!(baseline.seen.contains("a log is replaced before anything is committed"));
    for (index, disk) in baseline.disks.iter().enumerate() {
        // The gate alternates between the two kinds of crash, in opposite order for the two kinds of quorum.
        let kinds = |turn: usize| size(vec![turn.is_multiple_of(2) == is_dynamic], vec![false, true]);
        let points = fault_points(begun[index]..disk.ops()).enumerate();
        for (op, is_power_failure) in points.flat_map(|(turn, op)| std::iter::repeat(op).zip(kinds(turn))) {
            let mut world = World { is_power_failure: Some(is_power_failure), ..before.fork(0) };
            world.disks[index].stop_at(op);
            let result = catch_unwind(AssertUnwindSafe(|| there_and_back(&mut world)));
            assert!(result.is_ok(), "voter {} at write {op}, power cut {is_power_failure}", index + 1);
        }
    }
}

#[test]
fn static_quorum_migrates_both_ways_with_a_crash_at_every_write() {
    survives_a_stop_at_every_write(false);
}

#[test]
fn dynamic_quorum_migrates_both_ways_with_a_crash_at_every_write() {
    survives_a_stop_at_every_write(true);
}

#[test]
fn three_busy_voters_are_ready_for_kafka_after_one_stop_together_or_in_turn() {
    for seed in 0..size(18, 60) {
        let mut world = World::new(seed, 3, seed % 2 == 1);
        world.start_all(1);
        world.heal();
        assert!(world.stop_all([1, 4, 80][seed as usize % 3]), "{seed}");
        world.check_any_majority();
    }
}

#[test]
fn majority_takes_over_from_kafka_but_a_single_voter_publishes_nothing() {
    let before = with_different_logs(false);
    for absent in 0..3 {
        let mut world = before.fork(0);
        let (first, second) = ((absent + 1) % 3, (absent + 2) % 3);
        world.start(first).unwrap();
        for step in 0..200 {
            let core = world.machines[first].core.as_mut().unwrap();
            core.tick(now(step * STEP_MS)).unwrap();
            assert!(drive(core, now(step * STEP_MS)).unwrap().image.is_none());
        }
        world.step = 200;
        world.start(second).unwrap();
        (0..200).for_each(|_| world.step());
        assert!(world.acknowledged > 0);
        before.history.assert_is_in(world.machines[first].core.as_ref().unwrap().image());
    }
}

#[test]
fn voter_that_lost_its_entry_log_does_not_treat_its_log_as_inherited() {
    let mut world = World::new(0, 3, false);
    world.run_kafka(true);
    world.start_all(1);
    world.heal();
    world.stop_until_ready(1);
    let dir = metadata_partition_dir(&log_dir());
    for file in world.disks[0].read_dir(&dir).unwrap().iter().filter(|file| file.name.ends_with(".raft")) {
        world.disks[0].remove_file(&dir.join(&file.name)).unwrap();
    }
    let rejection = world.start(0).unwrap_err().to_string();
    assert!(rejection.contains("raft's state does not belong to the metadata log"), "{rejection}");
}

#[test]
fn voter_that_followed_while_running_kafka_elects_a_candidate_with_a_longer_log() {
    let mut world = World::new(0, 3, false);
    world.run_kafka(true);
    (1..3).for_each(|index| world.start(index).unwrap());
    (0..200).for_each(|_| world.step());
    let leader = (1..3).find(|index| world.machines[*index].core.as_ref().unwrap().is_active()).unwrap();
    let core = world.machines[leader].core.as_mut().unwrap();
    let (snapshot, epoch) = (core.snapshot_id(), core.node().epoch());
    let log = served(core.node().log(), snapshot, epoch);
    let mut left_running = KafkaNode::open(&world.disks[0]);
    assert!((0..20).any(|_| {
        left_running.fetch(&log, &world.disks[leader], 1 << 20);
        left_running.end() == (epoch, log.log.log_end_offset)
    }));
    drop(left_running);
    (0..50).for_each(|_| world.step());
    world.machines[leader] = Machine::default();
    world.start(0).unwrap();
    (0..20).for_each(|_| world.step());
    let (acknowledged, known) = (world.acknowledged, world.history.clone());
    (0..400).for_each(|_| world.step());
    assert!(world.acknowledged > acknowledged);
    known.assert_is_in(world.machines[0].core.as_ref().unwrap().image());
}

#[test]
fn a_leader_stays_while_its_snapshot_takes_longer_than_many_elections() {
    let mut world = World { encoding_steps: 10_000 / STEP_MS, ..with_different_logs(false).fork(0) };
    world.start_all(1);
    (0..200).for_each(|_| world.step());
    let leader = world.machines.iter().position(|machine| machine.encoding.is_some()).unwrap();
    let term = |world: &mut World| world.machines[leader].core.as_mut().unwrap().node().term();
    let before = term(&mut world);
    world.heal();
    assert_eq!(term(&mut world), before);
}

#[test]
fn voters_agree_although_reading_a_snapshot_outlasts_the_term() {
    let mut world = World { reading_steps: 5_000 / STEP_MS, ..with_different_logs(false).fork(0) };
    world.start_all(1);
    world.heal();
    assert!(world.seen.contains("a log is replaced before anything is committed"));
}

#[test]
fn static_voters_may_have_changed_under_kafka_but_not_under_ottla() {
    let mut world = World::new(0, 3, false);
    world.run_kafka(true);
    world.start_all(1);
    world.heal();
    world.stop_until_ready(1);
    let start_among_others = |world: &World| World { all: VoterSet::of_ids([1, 2, 4]), ..world.fork(0) }.start(0);
    let rejection = start_among_others(&world).unwrap_err().to_string();
    assert!(rejection.contains("the voters of a static quorum cannot be changed"), "{rejection}");
    let end = |world: &World| KafkaNode::open(&world.disks[0].fork()).end();
    let (epoch, _) = end(&world);
    while end(&world).0 == epoch {
        world.run_kafka(true);
    }
    start_among_others(&world).unwrap();
}
