//! Tests of a leader, with a real log and a simulated clock, and without sockets or threads.

use super::*;
use ottla_base::rng::Rng;
use ottla_disk::{DiskStorage, SyncMode};
use ottla_record::batch::BatchBuilder;
use ottla_storage::log::{LogConfig, OpenParams, TailCache};
use std::cell::Cell;
use std::rc::Rc;

pub(super) const NOW: Now = Now { mono_ms: 1_000, wall_ms: 1_700_000_000_000, ahead_ms: 0 };

#[derive(Clone, Debug, Default)]
pub(super) struct Wait(Rc<Cell<u64>>, u64);

impl FetchWait for Wait {
    fn on_readable(&self, bytes: u64) -> bool {
        self.0.set(self.0.get().saturating_add(bytes));
        self.is_done()
    }

    fn is_done(&self) -> bool {
        self.0.get() >= self.1
    }
}

pub(super) fn partition(dir: &tempfile::TempDir, min_isr: usize) -> Partition<u32, Wait> {
    let params = OpenParams {
        file_cache: Arc::default(),
        high_watermark: 0,
        clean_shutdown: true,
        recovery_point: 0,
        log_start_offset: 0,
        cleaned_offset: 0,
        is_replicated: false,
        topic_id: None,
        producer_id_expiration_ms: 86_400_000,
        cache: Arc::new(TailCache::new(1 << 20)),
        rng: Rng::from_seed(1),
    };
    let storage = Arc::new(DiskStorage::new(SyncMode::Ephemeral));
    let log = Log::open(storage, &dir.path().join("t-0"), LogConfig::default(), params, NOW).unwrap();
    Partition::new(Uuid::from_u128(9), 1, log, min_isr, Arc::default())
}

fn leadership(epoch: i32, isr: &[i32], replicas: &[i32]) -> Leadership {
    Leadership { epoch, partition_epoch: 0, isr: isr.to_vec(), replicas: replicas.to_vec() }
}

pub(super) fn fetch(leader_epoch: i32, broker: i32, log_end_offset: i64) -> FollowerFetch {
    fetch_of(leader_epoch, broker, log_end_offset, log_end_offset)
}

/// Returns a follower's fetch that was read when the leader's log ended at `leader_end`.
fn fetch_of(leader_epoch: i32, broker: i32, log_end_offset: i64, leader_end: i64) -> FollowerFetch {
    FollowerFetch { broker, broker_epoch: -1, leader_epoch, log_end_offset, log_start_offset: 0, leader_end }
}

pub(super) fn lead(
    p: &mut Partition<u32, Wait>,
    epoch: i32,
    isr: &[i32],
    replicas: &[i32],
) -> Vec<(u32, AppendResult)> {
    p.lead(&leadership(epoch, isr, replicas), NOW).unwrap()
}

pub(super) fn work(token: u32, acks: Acks) -> PartitionAppend<u32> {
    let batch = BatchBuilder::new(0).append_kv(NOW.wall_ms, None, Some(b"v")).build().unwrap();
    PartitionAppend {
        batches: [AppendBatch::new(&batch).unwrap()].into(),
        origin: AppendOrigin::Client,
        txn: TxnCheck::None,
        acks,
        token,
    }
}

/// Returns the tokens of completed appends, with 1000 added for those that failed.
pub(super) fn tokens(done: &[(u32, AppendResult)]) -> Vec<u32> {
    done.iter().map(|(t, r)| if r.is_ok() { *t } else { 1000 + *t }).collect()
}

#[test]
fn a_sole_replica_acknowledges_at_once_and_moves_its_high_watermark() {
    let dir = tempfile::tempdir().unwrap();
    let mut p = partition(&dir, 1);
    assert_eq!(tokens(&p.append(vec![work(0, Acks::All)], NOW)), [1000], "nobody appends before leading");
    lead(&mut p, 0, &[1], &[1]);
    assert_eq!(tokens(&p.append(vec![work(1, Acks::All), work(2, Acks::Leader)], NOW)), [2, 1]);
    let view = p.view();
    assert_eq!((view.log.high_watermark, view.log.log_end_offset, view.is_leader), (2, 2, true));
}

#[test]
fn acks_all_waits_for_every_in_sync_replica() {
    let dir = tempfile::tempdir().unwrap();
    let mut p = partition(&dir, 2);
    lead(&mut p, 3, &[1, 2, 3], &[1, 2, 3]);
    assert_eq!(tokens(&p.append(vec![work(1, Acks::All), work(2, Acks::Leader)], NOW)), [2]);
    assert_eq!(p.view().log.high_watermark, 0);
    assert!(p.on_follower_fetch(fetch(3, 2, 2), NOW).is_empty());
    assert_eq!(tokens(&p.on_follower_fetch(fetch(3, 3, 1), NOW)), [1], "everybody has the first record");
    assert_eq!(p.view().log.high_watermark, 1);
    assert!(p.on_follower_fetch(fetch(3, 7, 9), NOW).is_empty(), "a fetch from a non-replica is ignored");
}

#[test]
fn follower_removed_from_the_isr_before_its_first_fetch_does_not_delay_commits() {
    let dir = tempfile::tempdir().unwrap();
    let mut p = partition(&dir, 1);
    p.peers.set_active([(1, 7), (2, 8), (3, 9)].into());
    lead(&mut p, 0, &[1, 2, 3], &[1, 2, 3]);
    assert!(p.append(vec![work(1, Acks::All)], NOW).is_empty());
    assert!(p.on_follower_fetch(fetch(0, 2, 1), NOW).is_empty(), "3 is in sync, as far as is known");
    // Broker 3 is alive, but has no log directory for the replica.
    let without = Leadership { partition_epoch: 1, ..leadership(0, &[1, 2], &[1, 2, 3]) };
    assert_eq!(tokens(&p.lead(&without, NOW).unwrap()), [1]);
}

#[test]
fn follower_removed_from_the_isr_delays_commits_again_once_it_fetches() {
    let dir = tempfile::tempdir().unwrap();
    let mut p = partition(&dir, 1);
    p.peers.set_active([(1, 7), (2, 8), (3, 9)].into());
    lead(&mut p, 0, &[1, 2, 3], &[1, 2, 3]);
    p.append(vec![work(1, Acks::Leader)], NOW);
    for id in [2, 3] {
        p.on_follower_fetch(fetch(0, id, 1), NOW);
    }
    // Broker 3 is alive, but does not fetch because its disk is full.
    let without = Leadership { partition_epoch: 1, ..leadership(0, &[1, 2], &[1, 2, 3]) };
    assert!(p.lead(&without, NOW).unwrap().is_empty());
    assert!(p.append(vec![work(2, Acks::All)], NOW).is_empty());
    assert_eq!(tokens(&p.on_follower_fetch(fetch(0, 2, 2), NOW)), [2]);
    p.on_follower_fetch(fetch(0, 3, 2), NOW);
    assert!(p.append(vec![work(3, Acks::All)], NOW).is_empty());
    assert!(p.on_follower_fetch(fetch(0, 2, 3), NOW).is_empty(), "3 is about to join");
    assert_eq!(tokens(&p.on_follower_fetch(fetch(0, 3, 3), NOW)), [3]);
}

#[test]
fn follower_that_reaches_the_previous_log_end_is_caught_up_despite_new_appends() {
    let dir = tempfile::tempdir().unwrap();
    let mut p = partition(&dir, 1);
    lead(&mut p, 0, &[1, 2], &[1, 2]);
    let (mut now, mut offset) = (NOW, 0);
    for _ in 0..40 {
        let read_to = p.log().log_end_offset();
        p.append(vec![work(1, Acks::Leader)], now);
        p.on_follower_fetch(fetch_of(0, 2, offset, read_to), now);
        offset = read_to;
        now.mono_ms += 1000;
    }
    p.maybe_shrink_isr(now);
    assert_eq!(p.take_isr_proposal(), None);
}

#[test]
fn high_watermark_does_not_advance_below_min_isr() {
    let dir = tempfile::tempdir().unwrap();
    let mut p = partition(&dir, 2);
    lead(&mut p, 1, &[1], &[1, 2]);
    let done = p.append(vec![work(1, Acks::All), work(2, Acks::Leader)], NOW);
    assert_eq!(tokens(&done), [1001, 2], "acks=all is rejected, acks=1 is not");
    assert!(matches!(done[0].1, Err(AppendFailure::NotEnoughReplicas { min_isr: 2, .. })));
    assert_eq!(p.view().log.high_watermark, 0, "strict min ISR");
    lead(&mut p, 1, &[1, 2], &[1, 2]);
    p.on_follower_fetch(fetch(1, 2, 1), NOW);
    assert_eq!(p.view().log.high_watermark, 1);
}

#[test]
fn min_insync_replicas_above_the_replication_factor_does_not_block() {
    let dir = tempfile::tempdir().unwrap();
    let mut p = partition(&dir, 2);
    lead(&mut p, 0, &[1], &[1]);
    assert_eq!(tokens(&p.append(vec![work(1, Acks::All)], NOW)), [1]);
}

#[test]
fn losing_leadership_completes_waiting_appends_and_fetches() {
    let dir = tempfile::tempdir().unwrap();
    let mut p = partition(&dir, 1);
    lead(&mut p, 0, &[1, 2], &[1, 2]);
    p.append(vec![work(5, Acks::All)], NOW);
    let wait = Wait(Rc::default(), 10);
    assert!(p.park(wait.clone(), ReadBound::HighWatermark, 0));
    assert_eq!(tokens(&p.follow(2, 1)), [1005]);
    assert!(wait.is_done());
    assert_eq!(tokens(&p.append(vec![work(6, Acks::Leader)], NOW)), [1006]);
}

#[test]
fn delayed_fetch_wakes_when_its_read_bound_advances() {
    let dir = tempfile::tempdir().unwrap();
    let mut p = partition(&dir, 1);
    lead(&mut p, 0, &[1, 2], &[1, 2]);
    let consumer = Wait(Rc::default(), 1);
    let follower = Wait(Rc::default(), 1);
    assert!(p.park(consumer.clone(), ReadBound::HighWatermark, 0));
    assert!(p.park(follower.clone(), ReadBound::LogEndOffset, 0));
    p.append(vec![work(1, Acks::Leader)], NOW);
    assert!(follower.is_done() && !consumer.is_done());
    p.on_follower_fetch(fetch(0, 2, 1), NOW);
    assert!(consumer.is_done());
    assert!(!p.park(Wait(Rc::default(), 1), ReadBound::HighWatermark, 0), "unseen records wake it immediately");
    assert_eq!(p.waiters(), 0);
}

#[test]
fn delayed_fetch_wakes_when_the_readable_size_is_unknown() {
    let dir = tempfile::tempdir().unwrap();
    let mut p = partition(&dir, 1);
    lead(&mut p, 0, &[1, 2], &[1, 2]);
    p.append(vec![work(1, Acks::Leader), work(2, Acks::Leader)], NOW);
    let part_of_a_group = Wait(Rc::default(), 1);
    assert!(p.park(part_of_a_group.clone(), ReadBound::HighWatermark, 0));
    p.on_follower_fetch(fetch(0, 2, 1), NOW);
    assert!(part_of_a_group.is_done());
    p.follow(2, 1);
    lead(&mut p, 2, &[1, 2], &[1, 2]);
    let from_before_it_led = Wait(Rc::default(), 1);
    assert!(p.park(from_before_it_led.clone(), ReadBound::HighWatermark, 1));
    p.on_follower_fetch(fetch(2, 2, 2), NOW);
    assert!(from_before_it_led.is_done());
}

#[test]
fn a_new_epoch_begins_at_the_logs_end() {
    let dir = tempfile::tempdir().unwrap();
    let mut p = partition(&dir, 1);
    lead(&mut p, 0, &[1], &[1]);
    p.append(vec![work(1, Acks::All)], NOW);
    lead(&mut p, 4, &[1], &[1]);
    let view = p.view();
    assert_eq!((view.leader_epoch, view.leader_start_offset), (4, 1));
    p.append(vec![work(2, Acks::All)], NOW);
    let end = p.log().end_offset_for_epoch(0).unwrap();
    assert_eq!((end.epoch, end.offset), (0, 1));
}

#[test]
fn a_replica_whose_sync_failed_never_leads_again() {
    let dir = tempfile::tempdir().unwrap();
    let mut p = partition(&dir, 2);
    lead(&mut p, 0, &[1, 2], &[1, 2]);
    assert!(p.append(vec![work(1, Acks::All)], NOW).is_empty());
    assert_eq!(tokens(&p.fail()), [1001]);
    let again = p.lead(&leadership(1, &[1], &[1]), NOW);
    assert!(matches!(again, Err(LogError::Storage(_))));
    assert_eq!(tokens(&p.append(vec![work(2, Acks::Leader)], NOW)), [1002]);
    assert!(p.log_mut().close_clean(NOW).is_err(), "its directory was not closed cleanly");
}

#[test]
fn flush_messages_delays_reads_and_acks_all_until_the_sync() {
    let dir = tempfile::tempdir().unwrap();
    let mut p = partition(&dir, 1);
    lead(&mut p, 0, &[1], &[1]);
    p.log_mut().set_config(LogConfig { flush_messages: 2, ..LogConfig::default() });
    let syncs = |p: &mut Partition<u32, Wait>| -> Vec<FlushToken> {
        let effects = p.log_mut().take_effects();
        effects
            .iter()
            .filter_map(|e| if let ottla_storage::log::LogEffect::Flush(f) = e { Some(f.token()) } else { None })
            .collect()
    };
    assert_eq!(tokens(&p.append(vec![work(1, Acks::All)], NOW)), [1], "flush.messages=2 allows one unflushed record");
    assert_eq!(p.view().log.high_watermark, 1);
    assert!(p.append(vec![work(2, Acks::All)], NOW).is_empty());
    let first = syncs(&mut p);
    let reader = Wait(Rc::default(), 1);
    assert!(p.park(reader.clone(), ReadBound::HighWatermark, 1));
    // These appends arrive after the sync has started, so they wait for the next one.
    assert!(p.append(vec![work(3, Acks::All), work(4, Acks::All)], NOW).is_empty());
    assert_eq!(p.view().log.high_watermark, 1);
    assert!(!reader.is_done());
    assert_eq!(tokens(&p.on_flushed(first[0], NOW)), [2]);
    assert_eq!((p.view().log.high_watermark, reader.is_done()), (2, true));
    let second = syncs(&mut p);
    assert_eq!(tokens(&p.on_flushed(second[0], NOW)), [3, 4], "one sync for both");
    assert_eq!(p.view().log.high_watermark, 4);
}
