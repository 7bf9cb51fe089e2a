//! Tests with several replicas of one partition. Each has its own log, and the test drives their fetches.

use super::*;
use bytes::Bytes;
use ottla_base::rng::Rng;
use ottla_disk::{DiskStorage, SyncMode};
use ottla_record::batch::BatchBuilder;
use ottla_storage::log::{LogConfig, OffsetAndEpoch, OpenParams, TailCache};
use std::collections::BTreeMap;

const WALL_MS: i64 = 1_700_000_000_000;

pub(super) fn at(ms: u64) -> Now {
    Now { mono_ms: ms, wall_ms: WALL_MS + ms as i64, ahead_ms: 0 }
}

#[derive(Debug)]
pub(super) struct NoWait;

impl FetchWait for NoWait {
    fn on_readable(&self, _: u64) -> bool {
        true
    }

    fn is_done(&self) -> bool {
        true
    }
}

pub(super) struct Cluster {
    replicas: BTreeMap<i32, Partition<u32, NoWait>>,
    pub peers: Arc<Peers>,
    epoch: i32,
    partition_epoch: i32,
    pub now: Now,
    /// Whether leaders report nothing about their compaction, like Kafka.
    pub is_leader_silent: bool,
    _dir: tempfile::TempDir,
}

fn open_log(path: &std::path::Path, config: LogConfig, recovery_point: i64) -> Log {
    let params = OpenParams {
        clean_shutdown: true,
        recovery_point,
        cache: Arc::new(TailCache::new(1 << 20)),
        rng: Rng::from_seed(1),
        ..OpenParams::default()
    };
    Log::open(Arc::new(DiskStorage::new(SyncMode::Ephemeral)), path, config, params, at(0)).unwrap()
}

impl Cluster {
    pub(super) fn new(ids: &[i32], min_isr: usize) -> Cluster {
        let dir = tempfile::tempdir().unwrap();
        let peers = Arc::new(Peers::new(1_000));
        peers.set_active(ids.iter().map(|id| (*id, 100 + i64::from(*id))).collect());
        let open = |id: &i32| {
            let log = open_log(&dir.path().join(id.to_string()).join("t-0"), LogConfig::default(), 0);
            (*id, Partition::new(Uuid::from_u128(9), *id, log, min_isr, Arc::clone(&peers)))
        };
        let replicas = ids.iter().map(open).collect();
        Cluster { replicas, peers, epoch: -1, partition_epoch: -1, now: at(0), is_leader_silent: false, _dir: dir }
    }

    pub(super) fn replica(&mut self, id: i32) -> &mut Partition<u32, NoWait> {
        self.replicas.get_mut(&id).unwrap()
    }

    /// Closes a replica, lets `change` work on its directory, and opens it again without a role.
    pub(super) fn restart(&mut self, id: i32, change: impl FnOnce(&std::path::Path)) {
        let Partition { mut log, topic_id, min_insync_replicas, peers, .. } = self.replicas.remove(&id).unwrap();
        log.close_clean(self.now).unwrap();
        let (path, config, committed, end) =
            (log.dir(), log.config().clone(), log.high_watermark(), log.log_end_offset());
        drop(log);
        change(&path);
        let mut log = open_log(&path, config, end);
        log.set_high_watermark(committed);
        self.replicas.insert(id, Partition::new(topic_id, id, log, min_insync_replicas, peers));
    }

    /// Elects `leader`, and delivers the new metadata to the brokers in `notified`.
    pub(super) fn elect(&mut self, leader: i32, isr: &[i32], notified: &[i32]) {
        self.epoch += 1;
        self.partition_epoch += 1;
        let leadership = Leadership {
            epoch: self.epoch,
            partition_epoch: self.partition_epoch,
            isr: isr.to_vec(),
            replicas: self.replicas.keys().copied().collect(),
        };
        let (epoch, now) = (self.epoch, self.now);
        for id in notified {
            if *id == leader {
                self.replica(*id).lead(&leadership, now).unwrap();
            } else {
                self.replica(*id).follow(leader, epoch);
            }
        }
    }

    pub(super) fn produce(&mut self, leader: i32, values: &[&str]) {
        values.iter().for_each(|value| self.produce_record(leader, None, Some(value)));
    }

    pub(crate) fn produce_record(&mut self, leader: i32, key: Option<&str>, value: Option<&str>) {
        self.produce_stamped(leader, WALL_MS, key, value);
    }

    pub(crate) fn produce_stamped(&mut self, leader: i32, timestamp: i64, key: Option<&str>, value: Option<&str>) {
        let (key, value, now) = (key.map(str::as_bytes), value.map(str::as_bytes), self.now);
        let bytes = BatchBuilder::new(0).append_kv(timestamp, key, value).build().unwrap();
        let work = PartitionAppend {
            batches: [AppendBatch::new(&bytes).unwrap()].into(),
            origin: AppendOrigin::Client,
            txn: TxnCheck::None,
            acks: Acks::Leader,
            token: 0,
        };
        assert!(self.replica(leader).append(vec![work], now)[0].1.is_ok());
    }

    /// Runs one fetch of a follower, and returns its next action.
    pub(super) fn fetch(&mut self, follower: i32) -> Follow {
        let now = self.now;
        let asked = self.replica(follower).fetch_position().expect("the replica is a follower");
        let leader = self.replica(asked.leader);
        let view = leader.view();
        let ends =
            asked.last_fetched_epoch.and_then(|epoch| view.log.end_offset_for_epoch(epoch).map(|end| (epoch, end)));
        let diverging =
            ends.filter(|(epoch, end)| end.epoch < *epoch || end.offset < asked.fetch_offset).map(|(_, end)| end);
        let mut records = Bytes::new();
        if diverging.is_none() {
            if asked.fetch_offset < view.log.log_start_offset || asked.fetch_offset > view.log.log_end_offset {
                let (start, end) = (view.log.log_start_offset, view.log.log_end_offset);
                return self.replica(follower).on_out_of_range(&asked, start, end, now).unwrap();
            }
            let plan = view.log.read(asked.fetch_offset, 1 << 20, view.log.log_end_offset, true).unwrap();
            records = plan.read_all().unwrap();
            leader.on_follower_fetch(
                FollowerFetch {
                    broker: follower,
                    broker_epoch: 100 + i64::from(follower),
                    leader_epoch: asked.leader_epoch,
                    log_end_offset: asked.fetch_offset,
                    log_start_offset: asked.log_start_offset,
                    leader_end: view.log.log_end_offset,
                },
                now,
            );
        }
        let view = leader.view();
        let fetched = Fetched {
            records,
            high_watermark: view.log.high_watermark,
            log_start_offset: view.log.log_start_offset,
            diverging,
            compaction: view.compaction_report().filter(|_| !self.is_leader_silent),
        };
        let follow = self.replica(follower).on_fetched(&asked, &fetched, now).unwrap();
        let follower = self.replica(follower);
        match follow {
            Follow::Truncate(offset) => follower.truncate(&asked, offset, now).unwrap(),
            Follow::Repair => {
                let mut replacement = follower.begin_replacement(now).unwrap().unwrap();
                replacement.write().unwrap();
                assert!(follower.finish_replacement(&asked, replacement, now).unwrap());
                follower.resume_fetching();
            }
            _ => {}
        }
        follow
    }

    pub(super) fn content(&mut self, id: i32) -> Bytes {
        let view = self.replica(id).view();
        view.log.read(view.log.log_start_offset, 1 << 20, view.log.log_end_offset, true).unwrap().read_all().unwrap()
    }

    /// Accepts the leader's pending ISR proposal as the controller would, and returns the new ISR.
    fn accept_proposal(&mut self, leader: i32) -> Option<Vec<i32>> {
        let now = self.now;
        let proposal = self.replica(leader).take_isr_proposal()?;
        self.partition_epoch += 1;
        let isr: Vec<i32> = proposal.isr.iter().map(|(id, _)| *id).collect();
        let agreed = AlteredPartition {
            leader_id: leader,
            leader_epoch: self.epoch,
            isr: isr.clone(),
            leader_recovery_state: 0,
            partition_epoch: self.partition_epoch,
        };
        assert_eq!(self.replica(leader).on_isr_response(&proposal, Ok(agreed), now).0, ProposalFate::Settled);
        Some(isr)
    }
}

/// Returns a replica's high watermark and log end offset.
pub(super) fn marks(cluster: &mut Cluster, id: i32) -> (i64, i64) {
    let log = cluster.replica(id).log();
    (log.high_watermark(), log.log_end_offset())
}

#[test]
fn followers_copy_the_log_and_learn_the_high_watermark_one_fetch_later() {
    let mut c = Cluster::new(&[1, 2, 3], 2);
    c.elect(1, &[1, 2, 3], &[1, 2, 3]);
    c.produce(1, &["a", "b"]);
    assert_eq!((c.fetch(2), c.fetch(3)), (Follow::On, Follow::On));
    assert_eq!(marks(&mut c, 1), (0, 2), "the leader learns the followers' offsets from their next fetch");
    c.fetch(2);
    c.fetch(3);
    assert_eq!((marks(&mut c, 1), marks(&mut c, 2), marks(&mut c, 3)), ((2, 2), (0, 2), (2, 2)));
    assert_eq!(c.content(1), c.content(2));
}

#[test]
fn followers_with_full_disks_apply_retention_while_the_leader_cannot_commit() {
    let mut c = Cluster::new(&[1, 2, 3], 2);
    c.elect(1, &[1, 2, 3], &[1, 2, 3]);
    for (value, followers) in [("a", &[2, 3, 2, 3][..]), ("b", &[2]), ("c", &[])] {
        c.produce(1, &[value]);
        followers.iter().for_each(|id| assert_eq!(c.fetch(*id), Follow::On));
    }
    let late = at(8 * 24 * 3_600_000);
    assert!(!c.replica(1).expire_committed(late).unwrap(), "its followers are in sync, and will fetch the rest");
    c.elect(1, &[1], &[1, 2, 3]);
    assert!(!c.replica(1).expire_committed(at(0)).unwrap(), "nothing has expired");
    assert!(c.replica(1).expire_committed(late).unwrap());
    assert_eq!((c.replica(1).log().log_start_offset(), marks(&mut c, 1)), (1, (1, 3)));
    let mut follow = |id, start| {
        let follower = c.replica(id);
        follower.follow_log_start(&follower.fetch_position().unwrap(), start).unwrap();
        (follower.log().log_start_offset(), follower.log_mut().delete_if_all_below_start(late).unwrap())
    };
    assert_eq!(follow(2, 2), (1, 0), "a record above the follower's high watermark is kept");
    assert_eq!(follow(3, 1), (1, 1));
    assert_eq!(follow(2, 3), (2, 1));
}

#[test]
fn silent_follower_leaves_the_isr_and_rejoins_after_catching_up() {
    let mut c = Cluster::new(&[1, 2], 1);
    c.elect(1, &[1, 2], &[1, 2]);
    c.produce(1, &["a"]);
    c.replica(1).maybe_shrink_isr(at(1_000));
    assert_eq!(c.accept_proposal(1), None, "the follower is still within the lag limit");
    c.now = at(1_001);
    let now = c.now;
    c.replica(1).maybe_shrink_isr(now);
    assert_eq!(marks(&mut c, 1).0, 0, "until the controller has agreed, nothing moves");
    assert_eq!(c.accept_proposal(1), Some(vec![1]));
    assert_eq!(marks(&mut c, 1).0, 1);
    c.fetch(2);
    assert_eq!(c.accept_proposal(1), None, "the follower has not reached the high watermark");
    c.fetch(2);
    c.produce(1, &["b"]);
    assert_eq!(marks(&mut c, 1).0, 1, "the high watermark waits for a proposed ISR member");
    assert_eq!(c.accept_proposal(1), Some(vec![1, 2]));
}

#[test]
fn fenced_or_restarted_broker_is_not_proposed_for_the_isr() {
    let mut c = Cluster::new(&[1, 2], 1);
    c.elect(1, &[1], &[1, 2]);
    c.peers.set_active([(1, 101)].into());
    c.fetch(2);
    assert_eq!(c.accept_proposal(1), None, "fenced");
    c.peers.set_active([(1, 101), (2, 500)].into());
    c.fetch(2);
    assert_eq!(c.accept_proposal(1), None, "the fetch had a stale broker epoch");
    c.peers.set_active([(1, 101), (2, 102)].into());
    c.fetch(2);
    assert_eq!(c.accept_proposal(1), Some(vec![1, 2]));
}

#[test]
fn isr_proposal_is_retried_after_a_lost_response_and_dropped_after_a_rejection() {
    let mut c = Cluster::new(&[1, 2], 1);
    c.elect(1, &[1], &[1, 2]);
    c.fetch(2);
    let now = c.now;
    let proposal = c.replica(1).take_isr_proposal().unwrap();
    assert_eq!(proposal.isr, [(1, -1), (2, 102)]);
    let again = c.replica(1).on_isr_response(&proposal, Err(KafkaError::NotController), now).0;
    assert_eq!(again, ProposalFate::Again);
    c.fetch(2);
    assert_eq!(c.replica(1).take_isr_proposal(), None, "only one proposal is in flight at a time");
    let rejected = c.replica(1).on_isr_response(&proposal, Err(KafkaError::IneligibleReplica), now).0;
    assert_eq!(rejected, ProposalFate::Settled);
    c.fetch(2);
    assert!(c.replica(1).take_isr_proposal().is_some());
}

#[test]
fn a_follower_that_the_controller_has_rejected_does_not_hold_the_high_watermark_back() {
    let mut c = Cluster::new(&[1, 2], 1);
    c.elect(1, &[1], &[1, 2]);
    c.fetch(2);
    let (proposal, now) = (c.replica(1).take_isr_proposal().unwrap(), c.now);
    c.produce(1, &["a"]);
    assert_eq!(c.replica(1).log().high_watermark(), 0, "the follower may be in the ISR by now");
    c.replica(1).on_isr_response(&proposal, Err(KafkaError::IneligibleReplica), now);
    assert_eq!(c.replica(1).log().high_watermark(), 1);
}

#[test]
fn follower_truncates_records_that_its_new_leader_never_had() {
    let mut c = Cluster::new(&[1, 2, 3], 1);
    c.elect(1, &[1, 2, 3], &[1, 2, 3]);
    c.produce(1, &["a"]);
    for _ in 0..2 {
        c.fetch(2);
        c.fetch(3);
    }
    c.produce(1, &["only 1 has it", "and this"]);
    c.elect(2, &[2, 3], &[2, 3]);
    c.produce(2, &["b", "c", "d"]);
    c.fetch(3);
    // The old leader hears of the new one only now.
    let epoch = c.epoch;
    c.replica(1).follow(2, epoch);
    assert_eq!(c.fetch(1), Follow::Truncate(1));
    assert_eq!(marks(&mut c, 1), (1, 1), "a diverging response does not move the high watermark");
    c.fetch(1);
    assert_eq!(c.content(1), c.content(2));
}

/// Broker 1 has the committed offset 0, and the uncommitted offset 1 of the same epoch. The leader, broker 3, has
/// offset 0, and offset 2 of the next epoch.
fn diverged_in_a_compaction_gap() -> Cluster {
    let mut c = Cluster::new(&[1, 2, 3], 1);
    for replica in c.replicas.values_mut() {
        replica.log_mut().set_config(LogConfig { compact: true, ..LogConfig::default() });
    }
    c.elect(1, &[1, 2, 3], &[1, 2, 3]);
    c.produce(1, &["a"]);
    for follower in [2, 3, 2, 3] {
        c.fetch(follower);
    }
    c.produce(1, &["never committed"]);
    c.elect(2, &[2], &[2, 3]);
    c.produce(2, &["compacted away", "b"]);
    let records = c.replica(2).view().log.read(2, 1 << 20, 3, true).unwrap().read_all().unwrap();
    let compaction = Some(ottla_storage::log::CompactionReport::unknown_below(0, c.epoch));
    let compacted = Fetched { compaction, records, high_watermark: 3, log_start_offset: 0, diverging: None };
    // A batch after a gap is accepted when it is fetched a second time.
    for _ in 0..2 {
        let (asked, now) = (c.replica(3).fetch_position().unwrap(), c.now);
        assert_eq!(c.replica(3).on_fetched(&asked, &compacted, now).unwrap(), Follow::On);
    }
    c.elect(3, &[3], &[1, 3]);
    assert_eq!([1, 3].map(|id| marks(&mut c, id)), [(1, 2), (3, 3)]);
    c
}

#[test]
fn logs_that_diverge_in_a_compaction_gap_converge() {
    let mut c = diverged_in_a_compaction_gap();
    let follows: Vec<_> = (0..8).map(|_| c.fetch(1)).filter(|it| *it != Follow::On).collect();
    assert_eq!(follows, [Follow::Truncate(1)]);
    assert_eq!(c.content(1), c.content(3));
}

#[test]
fn a_follower_does_not_truncate_the_same_records_twice_for_one_leader() {
    let mut c = Cluster::new(&[1, 2], 2);
    c.elect(1, &[1, 2], &[1, 2]);
    c.produce(1, &["a", "b"]);
    let reject = |c: &mut Cluster| {
        let (asked, now) = (c.replica(2).fetch_position().unwrap(), c.now);
        let diverging = Some(OffsetAndEpoch { epoch: 0, offset: 1 });
        let fetched =
            Fetched { records: Bytes::new(), high_watermark: 0, log_start_offset: 0, diverging, compaction: None };
        (asked, c.replica(2).on_fetched(&asked, &fetched, now).unwrap())
    };
    c.fetch(2);
    let (asked, follow) = reject(&mut c);
    assert_eq!(follow, Follow::Truncate(1));
    c.replica(2).truncate(&asked, 1, at(0)).unwrap();
    c.fetch(2);
    assert_eq!((reject(&mut c).1, reject(&mut c).1, marks(&mut c, 2).1), (Follow::Wait, Follow::Wait, 2));
    assert!(c.replica(2).refuses_truncation, "the controller is not asked for another leader");
}

#[test]
fn empty_response_commits_nothing_that_may_be_in_a_compaction_gap() {
    let mut c = diverged_in_a_compaction_gap();
    let (asked, now) = (c.replica(1).fetch_position().unwrap(), c.now);
    let throttled =
        Fetched { compaction: None, records: Bytes::new(), high_watermark: 3, log_start_offset: 0, diverging: None };
    assert_eq!(c.replica(1).on_fetched(&asked, &throttled, now).unwrap(), Follow::On);
    assert_eq!(marks(&mut c, 1), (1, 2));
}

#[test]
fn logs_that_diverged_twice_converge_step_by_step() {
    let mut c = Cluster::new(&[1, 2], 1);
    c.elect(1, &[1, 2], &[1, 2]);
    c.produce(1, &["a"]);
    c.fetch(2);
    // Each leads without the other for a while; both have epochs that the other does not know.
    for _ in 0..2 {
        c.elect(1, &[1], &[1]);
        c.produce(1, &["x", "y"]);
        c.elect(2, &[2], &[2]);
        c.produce(2, &["z"]);
    }
    let epoch = c.epoch;
    c.replica(1).allow_unclean_election(true);
    c.replica(1).follow(2, epoch);
    let mut steps = 0;
    while c.fetch(1) != Follow::On {
        steps += 1;
        assert!(steps < 5);
    }
    c.fetch(1);
    assert_eq!(c.content(1), c.content(2));
}

#[test]
fn out_of_range_follower_restarts_within_the_leaders_log() {
    let mut c = Cluster::new(&[1, 2], 1);
    c.elect(1, &[1], &[1, 2]);
    c.produce(1, &["a", "b", "c"]);
    c.replica(1).log_mut().increment_log_start_offset(2).unwrap();
    assert_eq!(c.fetch(2), Follow::On);
    assert_eq!(c.replica(2).log().log_start_offset(), 2);
    c.fetch(2);
    assert_eq!(c.content(1), c.content(2));
}

#[test]
fn follower_with_no_overlap_copies_the_leaders_entire_log() {
    for produced_since in [0, 4] {
        let mut c = Cluster::new(&[1, 2], 1);
        c.elect(1, &[1], &[1, 2]);
        c.produce(1, &["a", "b", "c", "d"]);
        (0..3).for_each(|_| _ = c.fetch(2));
        // Records are deleted. Broker 1 then loses the deletion and part of its log, but is elected anyway.
        c.replica(2).allow_unclean_election(true);
        c.replica(2).log_mut().increment_log_start_offset(3).unwrap();
        let now = c.now;
        c.replica(1).log_mut().set_high_watermark(2);
        c.replica(1).log_mut().truncate_to(2, now).unwrap();
        c.elect(1, &[1], &[1, 2]);
        (0..produced_since).for_each(|_| c.produce(1, &["e"]));
        (0..4).for_each(|_| _ = c.fetch(2));
        assert_eq!(c.replica(2).log().log_start_offset(), 0);
        assert_eq!(c.content(1), c.content(2));
    }
}

#[test]
fn follower_does_not_rewind_before_deleted_committed_records() {
    let mut c = Cluster::new(&[1, 2, 3], 1);
    c.elect(1, &[1, 2, 3], &[1, 2, 3]);
    c.produce(1, &["a", "b", "c"]);
    for _ in 0..3 {
        c.fetch(2);
        c.fetch(3);
    }
    // Broker 2 learns of the deletion, and fetches a record that broker 3 never gets.
    c.replica(1).log_mut().increment_log_start_offset(3).unwrap();
    c.produce(1, &["only 1 and 2 have it"]);
    c.fetch(2);
    assert_eq!((c.replica(2).log().log_start_offset(), marks(&mut c, 2)), (3, (3, 4)));
    c.elect(3, &[2, 3], &[2, 3]);
    c.produce(3, &["d"]);
    assert_eq!(c.fetch(2), Follow::Truncate(3));
    assert_eq!(marks(&mut c, 2), (3, 3));
    c.fetch(2);
    assert_eq!((c.replica(2).log().log_start_offset(), marks(&mut c, 2)), (3, (3, 4)));
}

#[test]
fn a_log_that_starts_inside_a_batch_can_be_followed() {
    let mut c = Cluster::new(&[1, 2], 1);
    c.elect(1, &[1], &[1, 2]);
    let now = c.now;
    let mut builder = BatchBuilder::new(0);
    for value in ["a", "b", "c"] {
        builder.append_kv(WALL_MS, None, Some(value.as_bytes()));
    }
    let batches = vec![AppendBatch::new(&builder.build().unwrap()).unwrap()];
    let work = PartitionAppend {
        batches: batches.into(),
        origin: AppendOrigin::Client,
        txn: TxnCheck::None,
        acks: Acks::Leader,
        token: 0,
    };
    assert!(c.replica(1).append(vec![work], now)[0].1.is_ok());
    c.replica(1).log_mut().increment_log_start_offset(1).unwrap();
    c.fetch(2);
    c.fetch(2);
    let log = c.replica(2).log();
    assert_eq!((log.log_start_offset(), log.log_end_offset()), (1, 3));
}

#[test]
fn log_that_starts_inside_a_batch_can_be_followed_after_divergence() {
    let mut c = Cluster::new(&[1, 2], 1);
    c.elect(2, &[2], &[2]);
    c.produce(2, &["lost", "lost", "lost"]);
    c.elect(1, &[1], &[1]);
    let now = c.now;
    let mut builder = BatchBuilder::new(0);
    for value in ["a", "b", "c"] {
        builder.append_kv(WALL_MS, None, Some(value.as_bytes()));
    }
    let batches = vec![AppendBatch::new(&builder.build().unwrap()).unwrap()];
    let work = PartitionAppend {
        batches: batches.into(),
        origin: AppendOrigin::Client,
        txn: TxnCheck::None,
        acks: Acks::Leader,
        token: 0,
    };
    assert!(c.replica(1).append(vec![work], now)[0].1.is_ok());
    c.replica(1).log_mut().increment_log_start_offset(1).unwrap();
    let epoch = c.epoch;
    c.replica(2).follow(1, epoch);
    assert_eq!(c.fetch(2), Follow::Truncate(1));
    c.fetch(2);
    let log = c.replica(2).log();
    assert_eq!((log.log_start_offset(), log.log_end_offset()), (1, 3));
    assert_eq!(c.content(1), c.content(2));
}

#[test]
fn metadata_older_than_the_alter_partition_response_is_ignored() {
    let mut c = Cluster::new(&[1, 2], 1);
    c.elect(1, &[1], &[1, 2]);
    let old = Leadership { epoch: 0, partition_epoch: 0, isr: vec![1], replicas: vec![1, 2] };
    c.fetch(2);
    assert_eq!(c.accept_proposal(1), Some(vec![1, 2]));
    let now = c.now;
    c.replica(1).lead(&old, now).unwrap();
    assert_eq!(c.replica(1).isr(), [1, 2]);
}

#[test]
fn metadata_that_repeats_the_alter_partition_response_keeps_the_next_proposal() {
    let mut c = Cluster::new(&[1, 2, 3], 1);
    c.elect(1, &[1], &[1, 2, 3]);
    c.fetch(2);
    assert_eq!(c.accept_proposal(1), Some(vec![1, 2]));
    c.produce(1, &["a", "b"]);
    // Broker 3 has everything below the high watermark, and may be in sync from now on.
    c.fetch(3);
    let proposal = c.replica(1).take_isr_proposal().expect("3 is proposed");
    c.now = at(5_000);
    let now = c.now;
    let same = Leadership { epoch: 0, partition_epoch: c.partition_epoch, isr: vec![1, 2], replicas: vec![1, 2, 3] };
    c.replica(1).lead(&same, now).unwrap();
    c.fetch(2);
    c.fetch(2);
    assert_eq!(marks(&mut c, 1), (0, 2), "the high watermark waits for broker 3");
    let agreed = AlteredPartition {
        leader_id: 1,
        leader_epoch: 0,
        isr: vec![1, 2, 3],
        leader_recovery_state: 0,
        partition_epoch: c.partition_epoch + 1,
    };
    c.replica(1).on_isr_response(&proposal, Ok(agreed), now);
    assert_eq!(c.replica(1).isr(), [1, 2, 3]);
    c.fetch(3);
    assert_eq!(marks(&mut c, 1), (2, 2));
}

#[test]
fn response_to_a_stale_fetch_is_ignored() {
    let mut c = Cluster::new(&[1, 2], 1);
    c.elect(1, &[1], &[1, 2]);
    c.produce(1, &["a"]);
    let asked = c.replica(2).fetch_position().unwrap();
    let records = c.content(1);
    c.elect(1, &[1], &[1, 2]);
    let now = c.now;
    let diverging = Some(OffsetAndEpoch { epoch: 0, offset: 0 });
    for diverging in [None, diverging] {
        let late =
            Fetched { compaction: None, records: records.clone(), high_watermark: 1, log_start_offset: 0, diverging };
        assert_eq!(c.replica(2).on_fetched(&asked, &late, now).unwrap(), Follow::On);
    }
    assert_eq!(marks(&mut c, 2), (0, 0));
}
