//! Tests the share coordinator against models that track each offset individually. `compat-tests/replies` compares its
//! responses and records with Kafka's.

use super::batches::combine;
use super::*;
use crate::entries::Record;
use crate::loading::replay_encoded;
use crate::runtime::{Appended, NO_PRODUCER_ID, Outcome, Shard};
use bytes::Bytes;
use ottla_base::clock::Now;
use ottla_base::ids::Uuid;
use ottla_base::rng::Rng;
use ottla_metadata::loader::MetadataLoader;
use ottla_record::generated::metadata::{PartitionRecord, TopicRecord};
use ottla_seed_runner::Seeds;

const TOPIC: Uuid = Uuid::from_u128(0x0102_0304_0506_0708_090a_0b0c_0d0e_0f10);
const PARTITIONS: i32 = 3;
const INTERVAL_MS: u32 = 10_000;

fn key(partition: i32) -> SharePartitionKey {
    SharePartitionKey { group_id: "g".into(), topic_id: TOPIC, partition }
}

fn batch(first_offset: i64, last_offset: i64, delivery_state: i8, delivery_count: i16) -> StateBatch {
    StateBatch { first_offset, last_offset, delivery_state, delivery_count }
}

fn update(start_offset: i64, batches: Vec<StateBatch>) -> Operation {
    Operation::Write(StateUpdate { state_epoch: 1, leader_epoch: 0, start_offset, delivery_complete_count: 0, batches })
}

const INITIALIZE: Operation = Operation::Initialize { state_epoch: 1, start_offset: 0 };

/// (delivery count, state) by offset.
type Offsets = BTreeMap<i64, (i16, i8)>;

fn apply_batches(offsets: &mut Offsets, batches: &[StateBatch], start_offset: i64) {
    for batch in batches {
        for offset in batch.first_offset..=batch.last_offset {
            let new = (batch.delivery_count, batch.delivery_state);
            offsets.entry(offset).and_modify(|old| *old = new.max(*old)).or_insert(new);
        }
    }
    offsets.retain(|offset, _| start_offset == -1 || *offset >= start_offset);
}

/// The minimal list of batches that represents `offsets`.
fn batches_of(offsets: &Offsets) -> Vec<StateBatch> {
    let each: Vec<_> = offsets.iter().collect();
    let runs = each.chunk_by(|a, b| a.0 + 1 == *b.0 && a.1 == b.1);
    runs.map(|run| batch(*run[0].0, *run[run.len() - 1].0, run[0].1.1, run[0].1.0)).collect()
}

/// Generates random batches. Some overlap, and some end before they begin.
fn random_batches(rng: &mut Rng, from: i64) -> Vec<StateBatch> {
    let one = |rng: &mut Rng| {
        let first = from + rng.below(30) as i64;
        batch(first, first + rng.below(9) as i64 - 1, [0, 2, 3, 4][rng.below(4) as usize], rng.below(3) as i16)
    };
    (0..rng.below(6)).map(|_| one(rng)).collect()
}

/// A shard with its log, whose followers may be behind.
struct Fixture {
    config: ShareCoordinatorConfig,
    shard: Shard<ShareCoordinator>,
    log: Vec<(Bytes, Option<Bytes>)>,
    log_start: usize,
    high_watermark: usize,
    is_replicated_at_once: bool,
    now: Now,
}

impl Fixture {
    fn new(config: ShareCoordinatorConfig) -> Fixture {
        let config =
            ShareCoordinatorConfig { cold_snapshot_interval_ms: INTERVAL_MS, prune_interval_ms: INTERVAL_MS, ..config };
        let (shard, now) = (Fixture::load(&config, &[], 0, Now::default()), Now::default());
        Fixture { config, shard, log: Vec::new(), log_start: 0, high_watermark: 0, is_replicated_at_once: true, now }
    }

    fn load(
        config: &ShareCoordinatorConfig,
        log: &[(Bytes, Option<Bytes>)],
        from: usize,
        now: Now,
    ) -> Shard<ShareCoordinator> {
        let mut metadata = MetadataLoader::default();
        metadata.replay(&TopicRecord { name: "t".into(), topic_id: TOPIC }.into(), 0, 1, 0).unwrap();
        for partition_id in 0..PARTITIONS {
            let (replicas, isr) = (vec![1], vec![1]);
            let record = PartitionRecord { topic_id: TOPIC, partition_id, replicas, isr, ..Default::default() };
            metadata.replay(&record.into(), (partition_id + 1).into(), 1, 0).unwrap();
        }
        let machine = ShareCoordinator::new(config.clone(), metadata.publish().unwrap().0);
        let mut shard = Shard::new(machine, Rng::from_seed(0), 5_000);
        for (offset, (key, value)) in log.iter().enumerate().skip(from) {
            replay_encoded(&mut shard, offset as i64, NO_PRODUCER_ID, (key, value.as_deref()), now).unwrap();
        }
        let _ = shard.on_loaded(log.len() as i64, now);
        shard
    }

    fn run(
        &mut self,
        call: impl FnOnce(&mut Shard<ShareCoordinator>, Now) -> Outcome<ShareCoordinator>,
    ) -> Vec<ShareStateResponse> {
        let outcome = call(&mut self.shard, self.now);
        let replies = self.shard.settle(outcome, self.now, |entries| {
            let base_offset = self.log.len() as i64;
            self.log.extend(entries.records().iter().map(|record| record.encode().unwrap()));
            if self.is_replicated_at_once {
                self.high_watermark = self.log.len();
            }
            Ok(Appended { base_offset, high_watermark: self.high_watermark as i64 })
        });
        for Prune(offset) in self.shard.take_calls() {
            self.log_start = self.log_start.max(offset as usize);
        }
        replies.into_iter().map(|(_, response)| response).collect()
    }

    fn ask(&mut self, partition: i32, operation: Operation) -> Vec<ShareStateResponse> {
        self.run(|shard, now| {
            shard.handle(RequestToken(0), ShareStateRequest::Operation(key(partition), operation), now)
        })
    }

    fn advance(&mut self, ms: u32) -> Vec<ShareStateResponse> {
        self.now =
            Now { mono_ms: self.now.mono_ms + u64::from(ms), wall_ms: self.now.wall_ms + i64::from(ms), ahead_ms: 0 };
        self.run(Shard::on_timer)
    }

    fn replicate(&mut self) -> Vec<ShareStateResponse> {
        self.high_watermark = self.log.len();
        let high_watermark = self.high_watermark as i64;
        self.run(|shard, now| shard.on_high_watermark(high_watermark, now))
    }

    /// Fails over to a replica that has only the committed records, and the same log start offset.
    fn fail_over(&mut self) {
        self.log.truncate(self.high_watermark);
        self.shard = Fixture::load(&self.config, &self.log, self.log_start, self.now);
    }
}

fn states(shard: &Shard<ShareCoordinator>) -> Vec<(SharePartitionKey, Snapshot)> {
    shard.state().partitions().map(|(key, state)| (key.clone(), state.clone())).collect()
}

#[test]
fn combined_batches_give_each_offset_its_highest_count_and_state() {
    Seeds::at_least(5_000).run(|seed| {
        let rng = &mut Rng::from_seed(seed);
        let (so_far, new, start) = (random_batches(rng, -3), random_batches(rng, 0), rng.below(12) as i64 - 1);
        let mut offsets = Offsets::new();
        apply_batches(&mut offsets, &[&so_far[..], &new].concat(), start);
        assert_eq!(combine(&so_far, &new, start), batches_of(&offsets), "{so_far:?} and {new:?} from {start}");
        Ok(())
    });
}

#[test]
fn batches_may_reach_the_ends_of_all_offsets() {
    let (all, last) = (batch(i64::MIN, i64::MAX, 0, 1), batch(i64::MAX, i64::MAX, 2, 1));
    assert_eq!(combine(&[last, all, all], &[last], -1), [batch(i64::MIN, i64::MAX - 1, 0, 1), last]);
    assert_eq!(combine(&[all], &[], i64::MAX), [batch(i64::MAX, i64::MAX, 0, 1)]);
}

/// What a leader would read of each share partition: (state epoch, start offset, offsets).
type Model = BTreeMap<i32, (i32, i64, Offsets)>;

fn random_step(f: &mut Fixture, model: &mut Model, rng: &mut Rng) {
    let partition = rng.below(PARTITIONS as u64) as i32;
    let known = model.get_mut(&partition);
    match (rng.below(20), known) {
        (0, _) => {
            f.ask(partition, Operation::Delete);
            model.remove(&partition);
        }
        (1, known) | (_, known @ None) => {
            let (state_epoch, start_offset) = (known.map_or(0, |known| known.0 + 1), rng.below(9) as i64 - 1);
            f.ask(partition, Operation::Initialize { state_epoch, start_offset });
            model.insert(partition, (state_epoch, start_offset, Offsets::new()));
        }
        (2..=5, _) => drop(f.advance(rng.below(INTERVAL_MS.into()) as u32)),
        (kind, Some((state_epoch, start, offsets))) => {
            let (is_stale, start_offset) = (kind == 6, *start + rng.below(6) as i64 - 2);
            let (state_epoch, batches) = (*state_epoch - i32::from(is_stale), random_batches(rng, *start));
            if !is_stale {
                *start = start_offset.max(*start);
                apply_batches(offsets, &batches, *start);
            }
            let update =
                StateUpdate { state_epoch, leader_epoch: 0, start_offset, delivery_complete_count: 0, batches };
            f.ask(partition, Operation::Write(update));
        }
    }
}

#[test]
fn committed_state_survives_pruning_and_coordinator_failover() {
    let seeds = Seeds::at_least(60);
    let runs = seeds.run(|seed| {
        let mut cut = 0;
        let rng = &mut Rng::from_seed(seed);
        let mut f =
            Fixture::new(ShareCoordinatorConfig { updates_per_snapshot: rng.below(6) as u32, ..Default::default() });
        f.is_replicated_at_once = false;
        let (mut model, mut committed) = (Model::new(), Model::new());
        for step in 0..150 {
            random_step(&mut f, &mut model, rng);
            if rng.one_in(6) {
                f.replicate();
                committed = model.clone();
            } else if rng.one_in(10) {
                cut += usize::from(f.log.len() > f.high_watermark && f.log_start > 0);
                f.fail_over();
                model = committed.clone();
            }
            let found = states(&f.shard);
            assert_eq!(found, states(&Fixture::load(&f.config, &f.log, f.log_start, f.now)), "step {step}");
            let found = found
                .into_iter()
                .map(|(key, it)| (key.partition, it.state_epoch, it.progress.start_offset, it.progress.batches));
            let wanted = model
                .iter()
                .map(|(partition, (epoch, start, offsets))| (*partition, *epoch, *start, batches_of(offsets)));
            assert_eq!(found.collect::<Vec<_>>(), wanted.collect::<Vec<_>>(), "step {step}");
        }
        Ok((f.log_start, cut))
    });
    let (pruned, cut) = runs.iter().fold((0, 0), |sum, run| (sum.0 + run.0, sum.1 + run.1));
    let is_enough = pruned > 1_000 && cut > 100;
    assert!(is_enough || !seeds.is_complete(), "{pruned} records were pruned, {cut} pruned logs lost their end");
}

#[test]
fn a_response_waits_until_the_state_it_read_is_committed() {
    let mut f = Fixture::new(ShareCoordinatorConfig::default());
    f.is_replicated_at_once = false;
    assert_eq!([f.ask(0, INITIALIZE), f.ask(0, Operation::Read { leader_epoch: 0 })].concat(), []);
    let state = ShareState { state_epoch: 1, start_offset: 0, batches: Vec::new() };
    assert_eq!(f.replicate(), [Ok(OperationOutcome::Done), Ok(OperationOutcome::State(state))]);
    assert_eq!(f.ask(0, update(3, Vec::new())), []);
    assert_eq!(f.advance(5_000), [Err(ApiError::bare(KafkaError::CoordinatorNotAvailable))]);
}

#[test]
fn a_shard_sleeps_once_its_cold_partitions_are_written_again_and_pruned() {
    let mut f = Fixture::new(ShareCoordinatorConfig::default());
    assert_eq!(f.shard.next_deadline(), None);
    for partition in 0..2 {
        f.ask(partition, INITIALIZE);
        f.ask(partition, update(5, Vec::new()));
    }
    (0..3).for_each(|_| drop(f.advance(INTERVAL_MS)));
    assert_eq!((f.log_start, f.log.len(), f.shard.next_deadline()), (4, 6, None));

    f.run(|shard, now| shard.handle(RequestToken(0), ShareStateRequest::TopicsDeleted(vec![TOPIC]), now));
    f.advance(INTERVAL_MS);
    assert_eq!((f.log_start, f.log.len(), f.shard.next_deadline()), (7, 8, None));
    assert_eq!(f.config.memory.used(), 0);
}

#[test]
fn at_the_memory_limit_state_may_change_but_not_grow() {
    let (done, rejected) = ([KafkaError::None], [KafkaError::CoordinatorNotAvailable]);
    let codes = |replies: Vec<ShareStateResponse>| -> Vec<_> {
        replies.into_iter().map(|reply| reply.map_or_else(|failure| failure.error, |_| KafkaError::None)).collect()
    };
    let mut f = Fixture::new(ShareCoordinatorConfig { memory: Arc::new(Memory::new(1 << 21)), ..Default::default() });
    let many = |count: i64| (0..count).map(|at| batch(2 * at, 2 * at, 2, 1)).collect();
    f.ask(0, INITIALIZE);
    assert_eq!(codes(f.ask(0, update(0, many(50_001)))), rejected);
    assert_eq!(codes(f.ask(0, update(0, many(50_000)))), done);
    f.ask(1, INITIALIZE);
    assert_eq!(codes(f.ask(1, update(0, many(30_000)))), done);

    assert_eq!(codes(f.ask(2, INITIALIZE)), rejected);
    assert_eq!(codes(f.ask(1, update(0, many(30_001)))), rejected);
    assert_eq!(codes(f.ask(1, update(2, many(30_001)))), done);
    assert_eq!(codes(f.ask(0, update(100_000, Vec::new()))), done);
    assert_eq!(codes(f.ask(2, INITIALIZE)), done);
}

/// The expected bytes are those that Kafka 4.4.0 wrote for the same requests, with this test's key and timestamps
/// substituted.
#[test]
fn records_are_kafkas_bytes() {
    let mut f = Fixture::new(ShareCoordinatorConfig { updates_per_snapshot: 1, ..Default::default() });
    f.now.wall_ms = 0x0199_0000_0001;
    f.ask(2, INITIALIZE);
    f.ask(2, update(0, vec![batch(0, 9, 0, 1)]));
    f.ask(2, update(0, vec![batch(3, 4, 2, 1), batch(5, 12, 0, 2)]));
    f.ask(2, Operation::Delete);
    let hex = |bytes: &[u8]| bytes.iter().map(|byte| format!("{byte:02x}")).collect::<String>();
    let found: Vec<_> = f.log.iter().map(|(key, value)| (hex(key), value.as_deref().map(hex))).collect();
    let key = |record_type: &str| format!("{record_type}0001670102030405060708090a0b0c0d0e0f1000000002");
    let times = "00000199000000010000019900000001";
    let snapshot = "04000000000000000000000000000000020000010000000000000000030000000000000004020001000000000000000005000000000000000c00000200";
    let update = "00000000000000000000000000000000000002000000000000000000000000000000090000010001000400000000";
    let wanted = [
        (key("0000"), Some(format!("00000000000000000001000000000000000000000000{times}0101000400000000"))),
        (key("0001"), Some(update.to_owned())),
        (key("0000"), Some(format!("00000000000100000001000000000000000000000000{times}{snapshot}01000400000000"))),
        (key("0000"), None),
    ];
    assert_eq!(found, wanted);
}
