//! Tests of when the high watermark waits for a follower that is not in the ISR. Broker 1 leads, and 2 follows.

use super::tests::{NOW, Wait, fetch, lead, partition, tokens, work};
use super::*;

type Leader = Partition<u32, Wait>;

/// Returns a leader of one record, which its in-sync follower has fetched.
fn leader_in(dir: &tempfile::TempDir) -> Leader {
    let mut p = partition(dir, 1);
    p.peers.set_active([(1, 101), (2, 102)].into());
    lead(&mut p, 0, &[1, 2], &[1, 2]);
    p.append(vec![work(0, Acks::Leader)], NOW);
    p.on_follower_fetch(fetch(0, 2, 1), NOW);
    p
}

/// Applies metadata in which the leader is the only member of the ISR.
fn remove_follower(p: &mut Leader, partition_epoch: i32) {
    p.lead(&Leadership { epoch: 0, partition_epoch, isr: vec![1], replicas: vec![1, 2] }, NOW).unwrap();
}

/// Records a fetch that was read when the log ended at `leader_end`.
fn record_fetch(p: &mut Leader, offset: i64, leader_end: i64, now: Now) {
    let epoch = p.view().leader_epoch;
    p.on_follower_fetch(FollowerFetch { leader_end, ..fetch(epoch, 2, offset) }, now);
}

/// Appends a record with acks=all, and returns whether it is acknowledged without the follower.
fn commits_alone(p: &mut Leader, now: Now) -> bool {
    tokens(&p.append(vec![work(1, Acks::All)], now)).contains(&1)
}

/// Removes the follower, and lets it catch up with a new record. Returns the proposal to add it again.
fn propose_again(p: &mut Leader) -> IsrProposal {
    remove_follower(p, 1);
    assert!(commits_alone(p, NOW));
    record_fetch(p, 2, 2, NOW);
    p.take_isr_proposal().unwrap()
}

/// Removes the follower, and lets it reach the previous log end with fetches that are `interval_ms` apart, while the high
/// watermark runs ahead of it. Returns the time of its last fetch.
fn catch_up(p: &mut Leader, interval_ms: u64) -> Now {
    remove_follower(p, 1);
    assert!(commits_alone(p, NOW));
    record_fetch(p, 1, 2, NOW);
    assert!(commits_alone(p, NOW));
    let now = NOW.plus_ms(interval_ms);
    record_fetch(p, 2, 3, now);
    assert_eq!(p.take_isr_proposal(), None);
    now
}

#[test]
fn late_fetches_delay_no_commit_however_the_follower_left_the_isr() {
    let late = NOW.plus_ms(peers::LAG_MS_MAX + 1);
    let removals: [(&str, &dyn Fn(&mut Leader) -> Now); 5] = [
        ("by the controller", &|p| {
            remove_follower(p, 1);
            NOW
        }),
        ("by an election", &|p| {
            lead(p, 1, &[1], &[1, 2]);
            NOW
        }),
        ("by the leader", &|p| {
            p.append(vec![work(0, Acks::Leader)], NOW);
            p.maybe_shrink_isr(late);
            let proposal = p.take_isr_proposal().unwrap();
            let agreed = AlteredPartition {
                leader_id: 1,
                leader_epoch: 0,
                isr: vec![1],
                leader_recovery_state: 0,
                partition_epoch: 1,
            };
            p.on_isr_response(&proposal, Ok(agreed), late);
            late
        }),
        ("by a rejected expansion", &|p| {
            let proposal = propose_again(p);
            p.on_isr_response(&proposal, Err(KafkaError::IneligibleReplica), NOW);
            NOW
        }),
        ("before the leader learned of the expansion", &|p| {
            propose_again(p);
            remove_follower(p, 3);
            NOW
        }),
    ];
    for (how, remove) in removals {
        let dir = tempfile::tempdir().unwrap();
        let mut p = leader_in(&dir);
        let now = remove(&mut p);
        let end = p.log().log_end_offset();
        assert!(commits_alone(&mut p, now), "{how}");
        // Reads that were stuck, and a waiting fetch that is read again after each append.
        for (offset, leader_end) in [(end - 1, end), (end, end), (end, end + 1), (end, end + 2)] {
            record_fetch(&mut p, offset, leader_end, now);
            assert!(commits_alone(&mut p, now), "{how}: fetch at {offset}, read up to {leader_end}");
            assert!(!p.has_joining_follower(now), "{how}");
        }
    }
}

#[test]
fn follower_that_returns_to_a_backlog_delays_no_commit() {
    let dir = tempfile::tempdir().unwrap();
    let mut p = leader_in(&dir);
    remove_follower(&mut p, 1);
    (0..5).for_each(|_| assert!(commits_alone(&mut p, NOW)));
    for offset in 1..4 {
        let end = p.log().log_end_offset();
        record_fetch(&mut p, offset, end, NOW);
        assert!(commits_alone(&mut p, NOW), "{offset}");
    }
}

#[test]
fn proposed_follower_counts_until_the_controller_has_decided() {
    let dir = tempfile::tempdir().unwrap();
    let mut p = leader_in(&dir);
    remove_follower(&mut p, 1);
    // Even a late fetch leads to a proposal if the follower has every committed record.
    record_fetch(&mut p, 1, 1, NOW);
    let proposal = p.take_isr_proposal().unwrap();
    assert!(!commits_alone(&mut p, NOW));
    remove_follower(&mut p, 1);
    let late = NOW.plus_ms(10 * peers::LAG_MS_MAX);
    assert!(p.on_isr_response(&proposal, Err(KafkaError::RequestTimedOut), late).1.is_empty());
    assert!(p.on_join_check(late).is_empty());
    assert_eq!(tokens(&p.on_isr_response(&proposal, Err(KafkaError::IneligibleReplica), late).1), [1]);
}

#[test]
fn follower_joins_under_steady_writes_even_if_it_is_slow() {
    for interval_ms in [1, 5_000] {
        let dir = tempfile::tempdir().unwrap();
        let mut p = leader_in(&dir);
        let next = catch_up(&mut p, interval_ms).plus_ms(interval_ms);
        assert!(!commits_alone(&mut p, next), "{interval_ms}");
        record_fetch(&mut p, 3, 4, next);
        assert_eq!(p.take_isr_proposal().unwrap().isr, [(1, -1), (2, -1)]);
    }
}

#[test]
fn follower_that_stops_just_before_it_joins_delays_commits_for_a_second() {
    let dir = tempfile::tempdir().unwrap();
    let mut p = leader_in(&dir);
    let now = catch_up(&mut p, 1);
    assert!(!commits_alone(&mut p, now));
    assert!(p.on_join_check(now.plus_ms(1_000)).is_empty() && p.has_joining_follower(now.plus_ms(1_000)));
    assert_eq!(tokens(&p.on_join_check(now.plus_ms(1_001))), [1]);
    assert!(!p.has_joining_follower(now.plus_ms(1_001)));
}
