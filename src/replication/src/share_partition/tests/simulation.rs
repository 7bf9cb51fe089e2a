//! Simulates one share partition with its leaders, coordinator and members. It runs the production state machines under
//! random schedules.
//!
//! New leaders are elected while old ones keep running. Coordinators lose uncommitted writes, and writes fail before or
//! after taking effect. Members die or acknowledge late. The log is compacted, and its start offset advances.

use super::bugs::Bug;
use super::members::Holding;
use super::{SETTINGS, at};
use crate::share_partition::{DlqRange, LogBatch, Settings, SharePartition, Span, WriteId};
use ottla_base::ids::Uuid;
use ottla_base::rng::Rng;
use ottla_coordinator::entries::Entries;
use ottla_coordinator::runtime::{Appended, NO_PRODUCER_ID, RequestToken, Shard};
use ottla_coordinator::share_state::records::ShareStateRecord;
use ottla_coordinator::share_state::{
    Operation, OperationOutcome, ShareCoordinator, ShareCoordinatorConfig, SharePartitionKey, ShareStateRequest,
};
use ottla_metadata::MetadataImage;
use ottla_metadata::loader::MetadataLoader;
use ottla_record::generated::metadata::{MetadataRecord, PartitionRecord, TopicRecord};
use ottla_seed_runner::Seeds;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

pub(super) const SEEDS: u64 = 400;
const EVENTS: usize = 500;
const TOPIC: Uuid = Uuid::from_u128(7);

/// A broker that is the leader, or believes that it is.
pub(super) struct Leader {
    pub core: SharePartition,
    pub epoch: i32,
    /// For the write in flight, the length up to which the coordinator's log must be committed.
    writing: Option<Result<usize, ()>>,
    letters: Vec<DlqRange>,
    /// The member that holds each offset, and when its lock expires.
    pub locks: BTreeMap<i64, (usize, u64)>,
    /// Each offset's last delivery count at this leader, or at its last release before this leader was elected.
    pub counts: BTreeMap<i64, i16>,
    /// The offsets confirmed as finished, by this leader or before its election.
    pub done: BTreeSet<i64>,
    /// The acknowledgements that await confirmation: write id, offset, delivery count and type.
    pub unconfirmed: Vec<(WriteId, i64, i16, i8)>,
}

pub(super) struct World {
    pub rng: Rng,
    pub bug: Option<Bug>,
    pub has_faults: bool,
    pub now_ms: u64,
    pub settings: Settings,
    pub log: Vec<LogBatch>,
    pub log_start: i64,
    pub log_end: i64,
    /// The last entry is the current leader, and the others are stale.
    pub leaders: Vec<Leader>,
    pub holdings: Vec<Holding>,
    image: Arc<MetadataImage>,
    coordinator: Shard<ShareCoordinator>,
    state_log: Vec<ShareStateRecord>,
    committed: usize,
    /// Offsets that a member has accepted or rejected, or that were delivered as often as they may be.
    pub ended: BTreeSet<i64>,
    /// The delivery count and type of each offset's confirmed acknowledgement.
    pub confirmed: BTreeMap<i64, (i16, i8)>,
    pub accepted: BTreeSet<i64>,
    dead_letters: BTreeSet<i64>,
    pub seen: BTreeSet<&'static str>,
}

fn image() -> Arc<MetadataImage> {
    let mut loader = MetadataLoader::default();
    let partition =
        PartitionRecord { topic_id: TOPIC, partition_id: 0, replicas: vec![1], isr: vec![1], ..Default::default() };
    let records: [MetadataRecord; 2] = [TopicRecord { name: "t".into(), topic_id: TOPIC }.into(), partition.into()];
    for (offset, record) in (0..).zip(&records) {
        loader.replay(record, offset, 1, 0).unwrap();
    }
    loader.publish().unwrap().0
}

fn coordinator(image: &Arc<MetadataImage>) -> Shard<ShareCoordinator> {
    let config = ShareCoordinatorConfig { updates_per_snapshot: 5, ..Default::default() };
    Shard::new(ShareCoordinator::new(config, Arc::clone(image)), Rng::from_seed(0), 1_000)
}

impl World {
    fn new(seed: u64, bug: Option<Bug>) -> World {
        let (mut rng, image) = (Rng::from_seed(seed), image());
        let settings = Settings {
            delivery_limit: 2 + rng.below(4) as i16,
            max_in_flight: 5 + rng.below(60) as i64,
            has_dead_letters: rng.one_in(2),
            ..SETTINGS
        };
        let mut world = World {
            rng,
            bug,
            has_faults: true,
            now_ms: 0,
            settings,
            log: Vec::new(),
            log_start: 0,
            log_end: 0,
            leaders: Vec::new(),
            holdings: Vec::new(),
            coordinator: coordinator(&image),
            image,
            state_log: Vec::new(),
            committed: 0,
            ended: BTreeSet::new(),
            confirmed: BTreeMap::new(),
            accepted: BTreeSet::new(),
            dead_letters: BTreeSet::new(),
            seen: BTreeSet::new(),
        };
        world.ask(Operation::Initialize { state_epoch: 1, start_offset: -1 }).unwrap();
        world.elect();
        world
    }

    pub(super) fn below(&mut self, bound: usize) -> usize {
        self.rng.below(bound as u64) as usize
    }

    pub(super) fn has(&self, bug: Bug) -> bool {
        self.bug == Some(bug)
    }

    /// Runs an operation on the coordinator, which responds immediately. The simulation tracks commits separately.
    fn ask(&mut self, operation: Operation) -> Result<OperationOutcome, ()> {
        let key = SharePartitionKey { group_id: "g".into(), topic_id: TOPIC, partition: 0 };
        let outcome = self.coordinator.handle(RequestToken(0), ShareStateRequest::Operation(key, operation), at(0));
        let log = &mut self.state_log;
        let mut replies = self.coordinator.settle(outcome, at(0), |entries| {
            let (Entries::Records(records), base_offset) = (entries, log.len() as i64) else { panic!("{entries:?}") };
            log.extend(records.iter().cloned());
            Ok(Appended { base_offset, high_watermark: log.len() as i64 })
        });
        replies.pop().unwrap().1.map_err(drop)
    }

    fn elect(&mut self) {
        let epoch = self.leaders.last().map_or(0, |leader| leader.epoch + 1);
        let leader_epoch = if self.has(Bug::OldLeaderNotFenced) { 0 } else { epoch };
        let Ok(OperationOutcome::State(mut state)) = self.ask(Operation::Read { leader_epoch }) else {
            panic!("no state")
        };
        assert!(!state.truncate_at(self.log_end), "the state is ahead of the log");
        // Start at the latest offset, because only such a group can skip records by mistake.
        if state.start_offset < 0 {
            state.start_offset = self.log_end;
            if !self.has(Bug::StartNotRecorded) {
                self.ask(Operation::Write(state.as_update(leader_epoch))).unwrap();
            }
        }
        self.committed = self.state_log.len();
        self.plant_in_state(&mut state);
        let core = SharePartition::load(&state, leader_epoch, &self.planted_settings());
        let mut leader = Leader {
            core,
            epoch,
            writing: None,
            letters: Vec::new(),
            locks: BTreeMap::new(),
            counts: BTreeMap::new(),
            done: BTreeSet::new(),
            unconfirmed: Vec::new(),
        };
        self.confirmed.iter().for_each(|(offset, (count, kind))| leader.learn(*offset, *count, *kind));
        if self.has(Bug::DeadLettersNotResumed) {
            leader.core.take_dead_letters();
        }
        self.leaders.push(leader);
        if self.leaders.len() > 2 {
            self.leaders.remove(0);
        }
    }

    fn fail_over_coordinator(&mut self) {
        let kept = self.committed + self.below(self.state_log.len() - self.committed + 1);
        self.seen.insert(if kept < self.state_log.len() { "the coordinator loses a write" } else { "fail over" });
        self.state_log.truncate(kept);
        self.coordinator = coordinator(&self.image);
        for (offset, record) in (0..).zip(&self.state_log) {
            self.coordinator.replay(offset, NO_PRODUCER_ID, record.clone(), at(0));
        }
        drop(self.coordinator.on_loaded(kept as i64, at(0)));
        self.leaders.iter_mut().filter_map(|leader| leader.writing.as_mut()).for_each(|writing| *writing = Err(()));
    }

    /// Starts a leader's next write to the coordinator, or completes the write in flight.
    fn write(&mut self, index: usize) {
        let fails = self.has_faults && self.rng.one_in(8);
        let is_current_leader = index + 1 == self.leaders.len();
        let Some(writing) = self.leaders[index].writing.take() else {
            if is_current_leader && self.bug.is_none() {
                self.compare(index);
            }
            let update = self.leaders[index].core.take_write();
            let asked = update.map(|update| if fails { Err(()) } else { self.ask(Operation::Write(update)) });
            self.leaders[index].writing = asked.map(|acknowledge| acknowledge.map(|_| self.state_log.len()));
            return;
        };
        let is_recorded = writing.is_ok_and(|end| {
            self.committed = self.committed.max(if fails { 0 } else { end });
            !fails
        });
        self.seen.insert(if is_recorded { "a write is recorded" } else { "a write fails" });
        let (settings, is_believed) = (self.planted_settings(), is_recorded || self.has(Bug::FailedWriteConfirmed));
        let leader = &mut self.leaders[index];
        let write = leader.core.on_written(is_believed, &settings, at(self.now_ms));
        for (_, offset, count, kind) in leader.unconfirmed.extract_if(.., |it| it.0 == write).collect::<Vec<_>>() {
            if is_believed {
                self.confirm(index, offset, count, kind);
            }
        }
    }

    /// Checks that the current leader recognizes the coordinator's state as its own, whichever writes have failed. The
    /// group is never reset in this simulation.
    fn compare(&mut self, index: usize) {
        let (recorded, leader_epoch) = (self.leaders[index].core.recorded().unwrap(), self.leaders[index].epoch);
        let Ok(OperationOutcome::State(state)) = self.ask(Operation::Read { leader_epoch }) else { panic!("no state") };
        assert!(recorded.matches(&state), "a leader does not recognize its own state: {recorded:?}, {state:?}");
    }

    fn send_dead_letters(&mut self, index: usize) {
        let leader = &mut self.leaders[index];
        leader.letters.extend(leader.core.take_dead_letters());
        if let Some(DlqRange { offsets, .. }) = leader.letters.pop() {
            leader.core.on_dead_letters_sent(offsets);
            self.dead_letters.extend(offsets.first..=offsets.last);
            self.seen.insert("dead letters");
        }
    }

    fn pass_time(&mut self, ms: u64) {
        self.now_ms += ms;
        let settings = self.planted_settings();
        let now = at(self.now_ms + if self.has(Bug::LocksEndEarly) { 500 } else { 0 });
        for leader in self.leaders.iter_mut().filter(|_| self.bug != Some(Bug::LocksNeverEnd)) {
            if leader.core.next_deadline().is_some_and(|deadline| deadline <= now.mono_ms) {
                leader.core.expire(&settings, now);
                self.seen.insert("a lock runs out");
            }
        }
    }

    fn change_log(&mut self) {
        match self.below(12) {
            // The last batch stays, as the active segment does.
            0 if self.log.len() > 1 => {
                let index = self.below(self.log.len() - 1);
                self.log.remove(index);
            }
            1 if self.rng.one_in(3) => {
                self.log_start = (self.log_start + self.below(20) as i64).min(self.log_end);
                self.log.retain(|batch| batch.offsets.last >= self.log_start);
            }
            _ => {
                let offsets = Span { first: self.log_end, last: self.log_end + self.below(9) as i64 };
                self.log.push(LogBatch { offsets, is_aborted: self.rng.one_in(8) });
                self.log_end = offsets.last + 1;
            }
        }
    }

    fn run(mut self) -> BTreeSet<&'static str> {
        for _ in 0..EVENTS {
            let index = if self.rng.one_in(4) { 0 } else { self.leaders.len() - 1 };
            match self.below(100) {
                0..12 => self.change_log(),
                12..32 => self.fetch(index),
                32..56 => self.acknowledge(),
                56..84 => self.write(index),
                84..88 => self.send_dead_letters(index),
                88..94 => self.pass_time(300),
                94..96 => self.leave(index),
                96..98 => self.fail_over_coordinator(),
                _ => self.elect(),
            }
        }
        self.heal();
        self.check_end();
        self.seen
    }

    fn heal(&mut self) {
        self.has_faults = false;
        self.holdings.clear();
        self.leaders.drain(..self.leaders.len() - 1);
        for _ in 0..3 * self.log_end {
            self.pass_time(2_000);
            self.fetch(0);
            self.acknowledge();
            self.send_dead_letters(0);
            (0..4).for_each(|_| self.write(0));
            if self.leaders[0].core.start_offset() == self.log_end {
                return;
            }
        }
        panic!("the group does not reach the end");
    }

    fn check_end(&self) {
        // The group started on an empty log, so every remaining record must have been finished.
        for batch in self.log.iter().filter(|batch| !batch.is_aborted) {
            for offset in batch.offsets.first.max(self.log_start)..=batch.offsets.last {
                assert!(self.ended.contains(&offset), "a record is lost: {offset}");
                let is_owed = self.settings.has_dead_letters && !self.accepted.contains(&offset);
                assert!(!is_owed || self.dead_letters.contains(&offset), "a dead letter is missing: {offset}");
            }
        }
        assert!(self.settings.has_dead_letters || self.dead_letters.is_empty());
    }
}

pub(super) fn run(seed: u64, bug: Option<Bug>) -> Result<BTreeSet<&'static str>, String> {
    Ok(World::new(seed, bug).run())
}

#[test]
fn on_any_schedule_a_record_has_one_holder_and_is_not_lost() {
    let expected = [
        "a late acknowledgement is rejected",
        "a lock is renewed",
        "a lock runs out",
        "a write fails",
        "a write is recorded",
        "dead letters",
        "fail over",
        "the coordinator loses a write",
        "the last delivery",
    ];
    Seeds::at_least(SEEDS).sampled(100).cover_exactly(&expected, |seed| run(seed, None));
}
