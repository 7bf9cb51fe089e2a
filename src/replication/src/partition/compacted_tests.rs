//! A follower that has missed a tombstone copies its leader's log again, and no other follower does.

use super::Follow;
use super::replication_tests::{Cluster, at, marks};
use ottla_storage::log::LogConfig;
use ottla_storage::log::cleaner::{Candidate, CleanerConfig};

/// The topic's `delete.retention.ms`, which is shorter than the time for which a leader keeps tombstones for a follower
/// that has stopped fetching.
const DELETE_RETENTION_MS: u64 = 1_000;
const LONG_MS: u64 = 3_600_000;

/// Returns a cluster in which broker 1 is the only ISR member, and broker 2 has copied its two records.
fn cluster() -> Cluster {
    let mut c = Cluster::new(&[1, 2], 1);
    // Broker 2 is fenced, so it does not join the ISR and hold the high watermark back.
    c.peers.set_active([(1, 101)].into_iter().collect());
    let delete_retention_ms = DELETE_RETENTION_MS as i64;
    for id in [1, 2] {
        // Each batch gets a segment, so all but the last can be compacted.
        let config = LogConfig { compact: true, delete_retention_ms, segment_bytes: 100, ..LogConfig::default() };
        c.replica(id).log_mut().set_config(config);
    }
    c.elect(1, &[1], &[1, 2]);
    c.produce_record(1, Some("deleted"), Some("secret"));
    c.produce_record(1, Some("kept"), Some("a"));
    catch_up(&mut c);
    c
}

/// Compacts the leader's log twice, after `pause_ms`: once to start the tombstones' retention, and once after it.
fn compact(c: &mut Cluster, pause_ms: u64) {
    for step_ms in [pause_ms, DELETE_RETENTION_MS] {
        c.now = at(c.now.mono_ms + step_ms);
        let (now, leader) = (c.now, c.replica(1));
        let candidate = Candidate::of(&leader.view().log, leader.log().config(), None, now.wall_ms).unwrap();
        let mut cleaning = leader.begin_cleaning(candidate, CleanerConfig::default(), 0, now).unwrap().unwrap();
        while !cleaning.work(&mut |_| true).and_then(|()| cleaning.advance(leader.log_mut(), now)).unwrap() {}
    }
}

/// Fetches until broker 2 has caught up. Returns whether it had to copy the whole log again.
fn catch_up(c: &mut Cluster) -> bool {
    let follows = [(); 20].map(|()| c.fetch(2));
    assert_eq!(marks(c, 1), marks(c, 2));
    follows.contains(&Follow::Repair)
}

fn has_secret(c: &mut Cluster, id: i32) -> bool {
    let log = c.replica(id).view().log;
    let batch_at = |offset| log.read(offset, 1, log.log_end_offset, true).unwrap().read_all().unwrap();
    (0..log.log_end_offset).any(|offset| batch_at(offset).windows(6).any(|bytes| bytes == b"secret"))
}

#[test]
fn a_follower_that_has_missed_a_tombstone_copies_the_log_again() {
    let mut c = cluster();
    c.produce_record(1, Some("deleted"), None);
    c.produce_record(1, Some("last"), Some("b"));
    compact(&mut c, LONG_MS);
    assert_eq!([1, 2].map(|id| has_secret(&mut c, id)), [false, true]);
    c.fetch(2);
    assert!(c.replica(2).is_stale() && has_secret(&mut c, 2), "nothing is given up before the copy is complete");
    assert!(catch_up(&mut c));
    assert!(!has_secret(&mut c, 2));
}

#[test]
fn a_follower_that_has_only_missed_overwritten_records_catches_up() {
    let mut c = cluster();
    for value in ["b", "c", "d"] {
        c.produce_record(1, Some("kept"), Some(value));
    }
    let size = c.replica(1).log().size();
    compact(&mut c, LONG_MS);
    assert!(c.replica(1).log().size() < size);
    assert!(!catch_up(&mut c));
}

#[test]
fn a_leader_keeps_a_tombstone_for_a_follower_that_still_fetches() {
    let mut c = cluster();
    c.produce_record(1, Some("deleted"), None);
    c.produce_record(1, Some("last"), Some("b"));
    compact(&mut c, 0);
    assert!(!catch_up(&mut c));
    assert_eq!(c.replica(2).view().log.read(2, 1, 4, true).unwrap().read_all().unwrap()[..8], 2i64.to_be_bytes());
}
