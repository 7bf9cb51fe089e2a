//! The simulated cluster: machines, network, clients and the event loop.

use super::bugs::Bug;
use super::cleaners::DELETE_RETENTION_MS;
use super::clients::{Consumer, Producer};
use super::coordinators::{Group, OFFSETS};
use super::damage::{self, Damage};
use super::healthy::{self, Health};
use super::machine::Machine;
use super::network::{Call, Envelope, Message, Purpose, Reply, Waiting};
use super::stalls::Stalls;
use super::transactions::{self, Act, Transactions};
use super::truth::Truth;
use super::undelete::{Step, Undelete};
use super::{Load, Run, Stop, TOPICS, Topic, ensure};
use ottla_base::clock::Now;
use ottla_base::rng::Rng;
use ottla_controller::ControllerCore;
use ottla_controller::raft::node::NodeSync;
use ottla_controller::raft::served_log::ObserverFetch;
use ottla_disk::SimStorage;
use ottla_disk::sim::Bounds;
use ottla_metadata::MetadataImage;
use ottla_replication::partition::FollowerFetch;
use ottla_storage::log::ReadError;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The network address of all clients, which run on no machine.
pub(super) const CLIENTS: i32 = 0;

/// When everything begins.
const START_MS: u64 = 1_000;
/// How long faults are injected.
const CHAOS_MS: u64 = 6_000;
/// How long the cluster may take to recover.
pub(super) const HEALING_MS: u64 = 20_000;
/// How long a controller is unresponsive, and how long brokers face a quorum that has lost its metadata.
const SILENCE_MS: u64 = 12_000;
/// The longest time that a slow disk takes for the IO of one event.
const WAIT_MS_MAX: u64 = 60;
/// The interval between an administrator's attempts, and between a consumer's polls.
const CLIENT_MS: u64 = 120;

/// A scheduled event.
#[derive(Debug)]
pub(super) enum Event {
    /// A message gets to a machine, or to a client.
    Arrive(Envelope),
    /// A call times out.
    Timeout(u64),
    /// A task of a process is due. The process is identified by its machine and incarnation.
    Due(i32, u32, Task),
    /// A machine starts its process.
    Start(i32),
    /// A producer sends.
    Produce(usize),
    /// A consumer reads.
    Consume,
    /// An administrator sends a request.
    Administer,
    /// A group commits an offset, or asks for one.
    UseGroup,
    /// A client of transactions does something.
    Transact(Act),
    /// A fault from `faults` is injected.
    Fault,
    /// A fault from `troubles` is injected.
    Trouble,
    /// A machine runs out of disk space or file descriptors.
    Shortage,
    /// The machine's resource shortage ends.
    Relieve(i32),
}

/// A scheduled task of a process.
#[derive(Debug)]
pub(super) enum Task {
    /// The controller's timer fires. It was set for this time on the machine's monotonic clock.
    Tick(u64),
    /// The controller carries out what is due.
    Drive,
    /// The controller's writes are synced to disk.
    Sync(NodeSync),
    /// A broker without a controller asks for metadata.
    Observe,
    /// A waiting metadata fetch times out.
    Show(i32, u64, ObserverFetch),
    /// Metadata is applied.
    Publish,
    /// A request to the controller is sent or retried.
    Ask(Box<super::network::Ask>),
    /// The broker checks whether a request to the controller is due.
    Live,
    /// Followers fetch from this leader.
    Fetch(i32),
    /// A waiting fetch is checked for new records or a timeout.
    Respond(u64),
    /// A delayed read for a follower completes.
    Note(super::network::Key, FollowerFetch),
    /// Leaders' proposals go to the controller.
    Propose,
    /// Leaders look for followers that lag behind.
    LookOut,
    /// The coordinator of this partition has a deadline.
    Coordinate(super::network::Key),
    /// Periodic syncs, checkpoints and retention run.
    Housekeep,
    /// The broker checks whether disk space or file descriptors are available again.
    Probe,
    /// The broker investigates a failed read.
    Examine(super::network::Key, ReadError),
    /// A failed log is taken offline.
    GiveUp(super::network::Key),
    /// Kept logs yield, because disk space is low.
    Yield,
    /// The process completes a clean shutdown.
    Close,
}

impl Task {
    /// Whether it reads or writes logs of partitions.
    fn is_for_logs(&self) -> bool {
        matches!(self, Task::Publish | Task::Respond(_) | Task::Note(..) | Task::Housekeep | Task::Probe)
    }
}

/// The complete state of one simulated run.
#[derive(Debug)]
pub(super) struct World {
    pub rng: Rng,
    pub load: Load,
    pub has_transactions: bool,
    /// `delete.retention.ms`.
    pub delete_retention_ms: i64,
    pub bug: Option<Bug>,
    /// Whether the voters are in the metadata log, not in the configuration.
    pub is_dynamic: bool,
    /// Whether the first three machines are dedicated controllers.
    pub has_dedicated_controllers: bool,
    /// Whether a consumer group commits offsets outside transactions.
    pub has_group: bool,
    /// Whether the run has additional faults (see `troubles`).
    pub has_extra_faults: bool,
    /// Whether disk space and file descriptors run out temporarily (see `disks`).
    pub has_shortages: bool,
    /// Whether a follower's disk fills while its last fetch is delayed (see `late_fetch`).
    has_late_fetch: bool,
    /// The initial `metadata.version`, if the cluster does not begin with the default.
    pub first_level: Option<i16>,
    /// Whether the controllers have lost all metadata, so the earlier committed state no longer applies.
    pub is_quorum_lost: bool,
    pub now: u64,
    events: BTreeMap<(u64, u64), Event>,
    next_event: u64,
    pub machines: Vec<Machine>,
    /// The (sender, receiver) pairs whose messages are dropped.
    pub cuts: BTreeSet<(i32, i32)>,
    /// Whether fault injection has ended.
    pub is_calm: bool,
    /// The time at which the cluster recovered from all faults. Initially it is never.
    pub recovered_since: u64,
    pub calls: BTreeMap<u64, Waiting>,
    next_call: u64,
    pub truth: Truth,
    pub producers: Vec<Producer>,
    pub consumers: Vec<Consumer>,
    pub group: Group,
    pub txn: Transactions,
    pub damage: Damage,
    pub health: Health,
    pub undelete: Undelete,
    /// Copies of each broker's disk of any age, in runs with corruption.
    pub backups: BTreeMap<i32, Vec<SimStorage>>,
    pub stalls: Stalls,
    seen: BTreeMap<&'static str, u64>,
    trace: u64,
    pub print: bool,
}

impl World {
    pub(super) fn new(load: Load, seed: u64, bug: Option<Bug>) -> World {
        let mut rng = Rng::from_seed(seed ^ 0xc1u64.rotate_left(32));
        let count = 3 + rng.below(3) as i32;
        let has_dedicated_controllers =
            Rng::from_seed(seed ^ 0xa9u64.rotate_left(40)).one_in(if load == Load::Damage { 2 } else { 4 });
        let count = match load {
            _ if has_dedicated_controllers => 6,
            Load::Damage => 3,
            // A fourth broker lets partitions with three replicas move.
            Load::Healthy => 4,
            _ => count,
        };
        let has_random_faults = matches!(load, Load::Plain | Load::Transactions);
        let has_extra_faults = load == Load::Plain && seed % 5 == 1;
        let mut world = World {
            has_dedicated_controllers,
            load,
            has_transactions: match load {
                Load::Plain => false,
                Load::Transactions => true,
                Load::Damage | Load::Undelete => seed % 2 == 1,
                Load::Healthy => seed % 4 == 3,
            },
            delete_retention_ms: match load {
                Load::Healthy if !seed.is_multiple_of(3) => healthy::SHORT_RETENTION_MS,
                _ => DELETE_RETENTION_MS,
            },
            has_group: has_extra_faults || load == Load::Undelete && seed.is_multiple_of(2),
            has_extra_faults,
            has_shortages: has_random_faults && seed % 10 == 5,
            has_late_fetch: load == Load::Plain && seed % 10 == 2,
            first_level: (load == Load::Plain && seed % 10 == 1)
                .then(|| 7 + Rng::from_seed(seed ^ 0x1eu64.rotate_left(40)).below(24) as i16),
            is_quorum_lost: false,
            is_dynamic: rng.one_in(3),
            bug,
            now: START_MS,
            events: BTreeMap::new(),
            next_event: 0,
            machines: (1..=count).map(|id| Machine::new(id, id > 3 || !has_dedicated_controllers)).collect(),
            cuts: BTreeSet::new(),
            is_calm: false,
            recovered_since: u64::MAX / 2,
            calls: BTreeMap::new(),
            next_call: 0,
            truth: Truth::default(),
            producers: Vec::new(),
            consumers: Vec::new(),
            group: Group::default(),
            txn: Transactions::default(),
            damage: Damage::default(),
            health: Health::of(seed),
            undelete: Undelete::of(load, seed),
            backups: BTreeMap::new(),
            stalls: Stalls::of(seed),
            seen: BTreeMap::new(),
            trace: seed,
            print: std::env::var_os("OTTLA_SIM_TRACE").is_some(),
            rng,
        };
        for id in 1..=count {
            world.format(id);
            world.after(1, 60, Event::Start(id));
        }
        world.after(200, 100, Event::Administer);
        world.after(800, 100, Event::Consume);
        if has_random_faults || load == Load::Undelete {
            world.after(1_200, 400, Event::Fault);
        }
        if world.has_group {
            world.after(800, 100, Event::UseGroup);
        }
        if world.has_extra_faults {
            world.after(1_200, 400, Event::Trouble);
        }
        if world.has_shortages {
            world.after(300, 400, Event::Shortage);
        }
        world
    }

    // ---- what happened ----

    pub(super) fn trace(&self) -> u64 {
        self.trace
    }

    pub(super) fn seen(&self) -> BTreeMap<&'static str, u64> {
        self.seen.clone()
    }

    pub(super) fn saw(&mut self, what: &'static str) {
        *self.seen.entry(what).or_default() += 1;
    }

    /// Adds to the trace.
    pub(super) fn note(&mut self, id: i32, what: impl FnOnce() -> String) {
        let what = what();
        for byte in what.bytes().chain([id as u8]).chain(self.now.to_le_bytes()) {
            self.trace = (self.trace ^ u64::from(byte)).wrapping_mul(0x100_0000_01b3);
        }
        if self.print {
            println!("{:6} {id} {what}", self.now);
        }
    }

    // ---- time ----

    /// Schedules an event in `least..least + spread` milliseconds.
    pub(super) fn after(&mut self, least: u64, spread: u64, event: Event) {
        let at = self.now + least + self.rng.below(spread);
        self.at(at, event);
    }

    pub(super) fn at(&mut self, at: u64, event: Event) {
        self.next_event += 1;
        self.events.insert((at, self.next_event), event);
    }

    /// Postpones events. Returns false if there are none.
    pub(super) fn postpone(&mut self, ms: u64, which: impl Fn(&Event) -> bool) -> bool {
        let found: Vec<(u64, u64)> = self.events.iter().filter(|(_, e)| which(e)).map(|(at, _)| *at).collect();
        for (at, n) in &found {
            let event = self.events.remove(&(*at, *n));
            self.events.extend(event.map(|event| ((at + ms, *n), event)));
        }
        !found.is_empty()
    }

    /// Schedules a task for a process in `least..least + spread` milliseconds, if it still lives then.
    pub(super) fn due(&mut self, id: i32, least: u64, spread: u64, task: Task) {
        let life = self.machine(id).life;
        self.after(least, spread, Event::Due(id, life, task));
    }

    /// What a machine's clocks say.
    pub(super) fn clock(&self, id: i32) -> Now {
        self.machines[id as usize - 1].clock(self.now)
    }

    // ---- machines ----

    pub(super) fn machine(&mut self, id: i32) -> &mut Machine {
        &mut self.machines[id as usize - 1]
    }

    pub(super) fn ids(&self) -> std::ops::RangeInclusive<i32> {
        1..=self.machines.len() as i32
    }

    /// Returns all topics that the run creates.
    pub(super) fn topics(&self) -> impl Iterator<Item = &'static Topic> + use<> {
        self.topics_of_load().iter().chain(self.has_group.then_some(&OFFSETS))
    }

    /// Returns the workload's topics, which clients read and administrators reassign.
    pub(super) fn topics_of_load(&self) -> &'static [Topic] {
        match self.load {
            _ if self.has_transactions => &transactions::TOPICS,
            Load::Damage => &damage::TOPICS,
            Load::Healthy => &healthy::TOPICS,
            _ => &TOPICS,
        }
    }

    pub(super) fn is_compacted(&self, topic: &str) -> bool {
        match self.has_transactions {
            true => transactions::COMPACTED.contains(&topic),
            false => self.load == Load::Healthy && topic != healthy::EVENTS,
        }
    }

    /// Returns the id of a random machine.
    pub(super) fn any(&mut self) -> i32 {
        self.rng.below(self.machines.len() as u64) as i32 + 1
    }

    /// The metadata that a client gets from some reachable broker.
    pub(super) fn ask_for_metadata(&mut self) -> Option<Arc<MetadataImage>> {
        let first = self.any();
        let count = self.machines.len() as i32;
        for n in 0..count {
            let id = (first - 1 + n) % count + 1;
            let is_cut = self.cuts.contains(&(CLIENTS, id)) || self.cuts.contains(&(id, CLIENTS));
            let machine = &self.machines[id as usize - 1];
            if let Some(process) = &machine.process
                && process.serves()
                && machine.is_broker
                && !is_cut
                && machine.paused_until <= self.now
            {
                return Some(process.image.clone());
            }
        }
        None
    }

    // ---- calls ----

    /// Sends a request to a machine. The outcome is delivered to `purpose` within `timeout_ms`.
    pub(super) fn call(&mut self, from: i32, to: i32, call: Call, purpose: Purpose, timeout_ms: u64) -> u64 {
        let token = self.wait_for(from, purpose, timeout_ms);
        let delay = self.delay();
        self.send(from, to, Message::Call(token, call), delay);
        token
    }

    /// Registers a pending call and its timeout like [`World::call`], but sends no message.
    pub(super) fn wait_for(&mut self, from: i32, purpose: Purpose, timeout_ms: u64) -> u64 {
        self.next_call += 1;
        let life = if from == CLIENTS { 0 } else { self.machine(from).life };
        self.calls.insert(self.next_call, Waiting { from, life, purpose });
        self.at(self.now + timeout_ms, Event::Timeout(self.next_call));
        self.next_call
    }

    /// Delivers a response if the caller is still waiting.
    pub(super) fn on_response(&mut self, token: u64, reply: Reply) -> Run {
        let Some(waiting) = self.calls.remove(&token) else { return Ok(()) };
        if waiting.from != CLIENTS && !self.is_alive(waiting.from, waiting.life) {
            return Ok(());
        }
        match waiting.purpose {
            Purpose::Ask(ask) => self.on_controller_response(waiting.from, *ask, reply),
            Purpose::Transact(asker) => self.on_transaction_response(waiting.from, token, *asker, reply),
            Purpose::KeptLogs(id) => {
                self.on_kept_logs(id, reply);
                Ok(())
            }
            Purpose::Observe => self.observed(waiting.from, reply),
            Purpose::Fetch(leader) => self.fetched(waiting.from, leader, token, reply),
            Purpose::LogRange(leader, key, asked) => self.on_range_response(waiting.from, leader, key, &asked, reply),
            Purpose::Produce { producer, payload, connection } => self.produced(producer, payload, connection, reply),
        }
    }

    pub(super) fn is_alive(&self, id: i32, life: u32) -> bool {
        let machine = &self.machines[id as usize - 1];
        machine.life == life && machine.process.is_some()
    }

    // ---- the loop ----

    /// Returns the machine that handles an event, or `CLIENTS`.
    fn owner(&self, event: &Event) -> i32 {
        match event {
            Event::Arrive(envelope) => envelope.to,
            Event::Due(id, ..) => *id,
            Event::Timeout(token) => self.calls.get(token).map_or(CLIENTS, |waiting| waiting.from),
            _ => CLIENTS,
        }
    }

    pub(super) fn step(&mut self) -> Run {
        let Some(((at, _), event)) = self.events.pop_first() else {
            return Err(Stop::Violation("the event queue is empty".into()));
        };
        self.now = at;
        let owner = self.owner(&event);
        if owner != CLIENTS {
            let machine = self.machine(owner);
            let is_for_controller = match &event {
                Event::Arrive(envelope) => envelope.is_for_controller(),
                Event::Due(_, _, task) => matches!(task, Task::Tick(_) | Task::Drive | Task::Sync(_) | Task::Observe),
                _ => false,
            };
            let is_for_logs = match &event {
                Event::Arrive(envelope) => envelope.is_for_logs(),
                Event::Due(_, _, task) => task.is_for_logs(),
                _ => false,
            };
            let until = machine
                .paused_until
                .max(if is_for_controller { machine.held_up_until } else { 0 })
                .max(if is_for_logs { machine.busy_until } else { 0 });
            if until > at {
                // The process handles these events in the same order when it resumes.
                self.at(until, event);
                return Ok(());
            }
            if is_for_logs && machine.slow_until > at {
                let ms = self.rng.below(WAIT_MS_MAX);
                self.machine(owner).busy_until = at + ms;
            }
        }
        let result = self.happen(event);
        if owner != CLIENTS && self.machine(owner).disk.is_stopped() {
            // The machine stopped during the operation. Errors are then ignored, except for invariant violations.
            if let Err(Stop::Violation(what)) = result {
                return Err(Stop::Violation(what));
            }
            self.saw("stopped in a write");
            self.die(owner);
            return Ok(());
        }
        result
    }

    fn happen(&mut self, event: Event) -> Run {
        match event {
            Event::Arrive(envelope) => self.arrive(envelope),
            Event::Timeout(token) => self.on_response(token, Reply::TimedOut),
            Event::Due(id, life, task) if self.is_alive(id, life) => self.carry_out(id, task),
            Event::Due(..) => Ok(()),
            Event::Start(id) => self.start(id),
            Event::Produce(n) => self.produce(n),
            Event::Consume if self.load == Load::Damage => {
                self.after(5, 20, Event::Consume);
                self.consume_anywhere()
            }
            Event::Consume => {
                self.after(CLIENT_MS / 2, CLIENT_MS, Event::Consume);
                self.consume()
            }
            Event::UseGroup if self.is_quorum_lost => Ok(()),
            Event::UseGroup => self.use_group(),
            Event::Transact(act) => self.transact(act),
            Event::Administer => {
                self.after(CLIENT_MS, CLIENT_MS, Event::Administer);
                self.check_waits()?;
                self.administer()
            }
            Event::Fault if self.undelete.step != Step::Done => {
                self.after(100, 400, Event::Fault);
                Ok(())
            }
            Event::Fault if !self.is_calm => self.fault(),
            Event::Trouble if !self.is_calm => {
                self.trouble();
                Ok(())
            }
            Event::Shortage if !self.is_calm => {
                self.start_shortage();
                Ok(())
            }
            Event::Relieve(id) => {
                self.machine(id).disk.replace_bounds(Bounds::default());
                self.metadata_waits(id, false);
                Ok(())
            }
            Event::Fault | Event::Trouble | Event::Shortage => Ok(()),
        }
    }

    fn carry_out(&mut self, id: i32, task: Task) -> Run {
        match task {
            Task::Tick(wakeup_ms) => self.tick(id, wakeup_ms),
            Task::Drive => self.drive(id),
            Task::Sync(sync) => self.sync(id, &sync),
            Task::Observe => self.observe(id),
            Task::Show(from, token, question) => self.show_metadata(id, from, token, question, false),
            Task::Publish => self.publish(id),
            Task::Ask(ask) => self.try_asking(id, *ask),
            Task::Live => self.live(id),
            Task::Fetch(leader) => self.fetch(id, leader),
            Task::Respond(token) => self.look_at_parked(id, token),
            Task::Note(key, fetch) => self.follower_has_fetched(id, key, fetch),
            Task::Propose => self.propose(id),
            Task::LookOut => self.look_out(id),
            Task::Coordinate(key) => self.coordinator_advances(id, key),
            Task::Housekeep => self.housekeep(id),
            Task::Probe => self.probe(id),
            Task::GiveUp(key) => self.give_up(id, key),
            Task::Examine(key, error) => self.examine(id, key, &error),
            Task::Yield => self.yield_kept_logs(id),
            Task::Close => self.close(id),
        }
    }

    /// A complete run: faults are injected for a while, and then the cluster must recover.
    pub(super) fn run(&mut self) -> Result<(), String> {
        let result = match self.load {
            Load::Plain => self.try_to_run(),
            Load::Transactions => self.run_transactions(),
            Load::Healthy => self.run_healthy(),
            Load::Undelete => self.run_undelete(),
            Load::Damage => match self.run_damage() {
                Err(stop) if self.damage.has_hit_known_limit => {
                    self.note(0, || format!("is excused: {stop:?}"));
                    self.saw(super::AT_LIMIT);
                    Ok(())
                }
                result => result,
            },
        };
        result.map_err(|stop| {
            let what = match stop {
                Stop::Violation(what) => what,
                Stop::Disk(error) => format!("a disk error that was not injected: {error}"),
            };
            format!("at {}: {what}", self.now)
        })
    }

    fn try_to_run(&mut self) -> Run {
        while self.now < START_MS + CHAOS_MS {
            self.step()?;
        }
        self.end_faults();
        self.await_recovery(HEALING_MS)?;
        self.recovered_since = self.now;
        // Then one machine after the other is restarted, as at an upgrade.
        for id in self.ids() {
            self.producers.iter_mut().for_each(|producer| producer.acked_after_faults = 0);
            while self.machine(id).busy_until > self.now {
                self.step()?;
            }
            if self.has_extra_faults && self.machine(id).is_broker {
                self.hold_up_handover(id);
            }
            self.stop_cleanly(id)?;
            while self.machine(id).process.is_some() {
                self.step()?;
            }
            self.after(20, 50, Event::Start(id));
            self.await_recovery(HEALING_MS)?;
        }
        if self.has_shortages {
            self.fill_disk()?;
            self.await_recovery(HEALING_MS)?;
        }
        if self.stalls.are_tried {
            self.stall_leaders()?;
        }
        if self.has_late_fetch {
            self.delay_last_fetch()?;
        }
        self.check_metadata_kept()?;
        self.saw("whole");
        if self.has_dedicated_controllers {
            self.silence_controller()?;
            self.lose_quorum()?;
        }
        Ok(())
    }

    /// The active controller, or only its thread, stops responding. All brokers must find the next one before their
    /// sessions expire.
    fn silence_controller(&mut self) -> Run {
        let is_active = |machine: &Machine| {
            machine.process.as_ref().and_then(|p| p.core.as_ref()).is_some_and(ControllerCore::is_active)
        };
        let Some(active) = self.machines.iter().find(|machine| is_active(machine)).map(|machine| machine.id) else {
            return Err(Stop::Violation("nobody is the active controller".into()));
        };
        let until = self.now + SILENCE_MS;
        match self.rng.one_in(2) {
            true => self.machine(active).paused_until = until,
            false => self.machine(active).held_up_until = until,
        }
        self.note(active, || "falls silent".into());
        while self.now < until {
            self.step()?;
            let is_deaf = |machine: &&Machine| {
                let following = machine.process.as_ref().and_then(|process| process.following.as_ref());
                machine.is_broker && following.is_none_or(|f| [active, -1].contains(&f.leader().id))
            };
            let deaf = self.machines.iter().find(is_deaf).map(|machine| machine.id);
            ensure!(
                self.now < until - SILENCE_MS / 2 || deaf.is_none(),
                "{deaf:?} has not found the controller after {active}"
            );
        }
        self.saw("controller silent");
        self.await_recovery(HEALING_MS)
    }

    /// The controllers restart without their metadata. Brokers exit or start over, and keep their data.
    fn lose_quorum(&mut self) -> Run {
        let held = self.records_on_disks()?;
        self.is_quorum_lost = true;
        self.truth = Truth::default();
        for id in 1..=3 {
            self.empty_disk(id);
        }
        let until = self.now + SILENCE_MS;
        while self.now < until {
            self.step()?;
        }
        ensure!(self.truth.metadata_end() > 0, "the empty controllers found no cluster");
        let left = self.records_on_disks()?;
        for log in held {
            ensure!(left.contains(&log), "{} of {} is gone, and no record says so", log.1, log.0);
        }
        self.saw("quorum lost");
        Ok(())
    }

    /// Processes events until every replica is in sync and every producer has new acknowledgements.
    pub(super) fn await_recovery(&mut self, timeout_ms: u64) -> Run {
        let deadline = self.now + timeout_ms;
        self.group.acked_after_faults = 0;
        self.producers.iter_mut().for_each(|producer| producer.acked_after_faults = 0);
        while let Some(what) = self.what_is_missing() {
            ensure!(self.now < deadline, "no recovery: {what}");
            let until = self.now + 50;
            while self.now < until {
                self.step()?;
            }
        }
        self.compare_replicas()
    }
}
