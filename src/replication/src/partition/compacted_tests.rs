//! A follower that has missed a tombstone copies its leader's log again, and no other follower does.

use super::replication_tests::{Cluster, at, marks};
use super::{Fetched, Follow};
use ottla_storage::log::LogConfig;
use ottla_storage::log::cleaner::{Candidate, CleanerConfig};
use std::fs;

/// The topic's `delete.retention.ms`, which is shorter than the time for which a leader keeps tombstones for a follower
/// that has stopped fetching.
const DELETE_RETENTION_MS: u64 = 1_000;
const LONG_MS: u64 = 3_600_000;
const MANIFEST: &str = ".ottla-manifest.deleted";

/// Returns a cluster without records, in which broker 1 is the only ISR member.
fn empty_cluster(ids: &[i32]) -> Cluster {
    let mut c = Cluster::new(ids, 1);
    // The brokers are fenced, so no follower joins the ISR and holds the high watermark back.
    c.peers.set_active(Default::default());
    set_retention(&mut c, ids, DELETE_RETENTION_MS);
    c.elect(1, &[1], ids);
    c
}

fn set_retention(c: &mut Cluster, ids: &[i32], retention_ms: u64) {
    let delete_retention_ms = retention_ms as i64;
    for id in ids {
        // Each batch gets a segment, so all but the last can be compacted.
        let config = LogConfig { compact: true, delete_retention_ms, segment_bytes: 100, ..LogConfig::default() };
        c.replica(*id).log_mut().set_config(config);
    }
}

/// Returns a cluster in which broker 1 is the only ISR member, and broker 2 has copied its two records.
fn cluster() -> Cluster {
    let mut c = empty_cluster(&[1, 2]);
    c.produce_record(1, Some("deleted"), Some("secret"));
    c.produce_record(1, Some("kept"), Some("a"));
    catch_up(&mut c, 2);
    c
}

/// Compacts a replica's log twice, after `pause_ms`: once to start the tombstones' retention, and once after it.
fn compact(c: &mut Cluster, id: i32, pause_ms: u64) {
    for step_ms in [pause_ms, DELETE_RETENTION_MS] {
        c.now = at(c.now.mono_ms + step_ms);
        let (now, replica) = (c.now, c.replica(id));
        let candidate = Candidate::of(&replica.view().log, replica.log().config(), None, now.wall_ms).unwrap();
        let mut cleaning = replica.begin_cleaning(candidate, CleanerConfig::default(), 0, now).unwrap().unwrap();
        while !cleaning.work(&mut |_| true).and_then(|()| cleaning.advance(replica.log_mut(), now)).unwrap() {}
    }
}

/// Fetches until a follower has caught up. Returns whether it had to copy the whole log again.
fn catch_up(c: &mut Cluster, id: i32) -> bool {
    let follows = [(); 30].map(|()| c.fetch(id));
    let leader = c.replica(id).leader().unwrap();
    assert_eq!(marks(c, leader), marks(c, id));
    follows.contains(&Follow::Repair)
}

fn delete_secret(c: &mut Cluster, leader: i32) {
    c.produce_record(leader, Some("deleted"), None);
    c.produce_record(leader, Some("last"), Some("b"));
}

fn has_aside_file(c: &mut Cluster, id: i32) -> bool {
    let mut entries = fs::read_dir(c.replica(id).log().dir()).unwrap();
    entries.any(|entry| entry.unwrap().file_name().to_string_lossy().starts_with("aside-"))
}

fn has_secret(c: &mut Cluster, id: i32) -> bool {
    let log = c.replica(id).view().log;
    let batch_at = |offset| log.read(offset, 1, log.log_end_offset, true).unwrap().read_all().unwrap();
    (0..log.log_end_offset).any(|offset| batch_at(offset).windows(6).any(|bytes| bytes == b"secret"))
}

#[test]
fn a_follower_that_has_missed_a_tombstone_copies_the_log_again() {
    let mut c = cluster();
    delete_secret(&mut c, 1);
    compact(&mut c, 1, LONG_MS);
    assert_eq!([1, 2].map(|id| has_secret(&mut c, id)), [false, true]);
    c.fetch(2);
    assert!(c.replica(2).is_stale() && has_secret(&mut c, 2), "nothing is given up before the copy is complete");
    assert!(catch_up(&mut c, 2));
    assert!(!has_secret(&mut c, 2));
}

#[test]
fn a_follower_that_has_only_missed_overwritten_records_catches_up() {
    let mut c = cluster();
    for value in ["b", "c", "d"] {
        c.produce_record(1, Some("kept"), Some(value));
    }
    let size = c.replica(1).log().size();
    compact(&mut c, 1, LONG_MS);
    assert!(c.replica(1).log().size() < size);
    c.restart(1, |_| {});
    c.elect(1, &[1], &[1, 2]);
    assert!(!catch_up(&mut c, 2));
}

#[test]
fn a_leader_keeps_a_tombstone_for_a_follower_that_still_fetches() {
    let mut c = cluster();
    delete_secret(&mut c, 1);
    compact(&mut c, 1, 0);
    assert!(!catch_up(&mut c, 2));
    assert_eq!(c.replica(2).view().log.read(2, 1, 4, true).unwrap().read_all().unwrap()[..8], 2i64.to_be_bytes());
}

#[test]
fn a_new_leader_keeps_tombstones_for_a_while_for_a_replica_that_has_not_fetched() {
    for (outage_ms, is_copied) in [(0, false), (LONG_MS, true)] {
        let mut c = cluster();
        c.elect(2, &[2], &[1, 2]);
        delete_secret(&mut c, 2);
        compact(&mut c, 2, outage_ms);
        assert_eq!(catch_up(&mut c, 1), is_copied);
    }
}

#[test]
fn a_removed_tombstone_is_noticed_despite_a_longer_retention_and_a_corrupt_manifest() {
    for content in [None, Some(""), Some("compaction 0 0 0 0 00000000\n")] {
        let mut c = cluster();
        delete_secret(&mut c, 1);
        compact(&mut c, 1, LONG_MS);
        set_retention(&mut c, &[1, 2], 100 * LONG_MS);
        c.restart(1, |dir| content.iter().for_each(|content| fs::write(dir.join(MANIFEST), content).unwrap()));
        c.elect(1, &[1], &[1, 2]);
        assert!(catch_up(&mut c, 2) && !has_secret(&mut c, 2), "{content:?}");
    }
}

#[test]
fn a_removed_tombstone_is_noticed_after_compaction_was_turned_off() {
    let mut c = cluster();
    delete_secret(&mut c, 1);
    compact(&mut c, 1, LONG_MS);
    for id in [1, 2] {
        c.replica(id).log_mut().set_config(LogConfig { segment_bytes: 100, ..LogConfig::default() });
    }
    assert!(catch_up(&mut c, 2) && !has_secret(&mut c, 2));
}

#[test]
fn an_old_manifest_does_not_hide_a_removed_tombstone() {
    let mut c = cluster();
    delete_secret(&mut c, 1);
    let old = fs::read(c.replica(1).log().dir().join(MANIFEST)).unwrap();
    compact(&mut c, 1, LONG_MS);
    c.restart(1, |dir| fs::write(dir.join(MANIFEST), old).unwrap());
    assert_eq!(c.replica(1).view().log.compaction.purged_end, 3);
}

#[test]
fn a_new_replica_continues_after_an_election_unless_it_has_copied_a_deleted_record() {
    for is_first_leader_compacted in [true, false] {
        let mut c = empty_cluster(&[1, 2, 3]);
        for (key, value) in [("first", "a"), ("deleted", "secret"), ("kept", "a")] {
            c.produce_record(1, Some(key), Some(value));
        }
        delete_secret(&mut c, 1);
        catch_up(&mut c, 2);
        compact(&mut c, 2, LONG_MS);
        if is_first_leader_compacted {
            compact(&mut c, 1, 0);
        }
        let has_part = (0..10).any(|_| c.fetch(3) == Follow::On && marks(&mut c, 3).1 == 3);
        assert!(has_part, "the new replica does not stop before the tombstone");
        c.restart(2, |_| {});
        c.restart(3, |_| {});
        c.elect(2, &[2], &[1, 2, 3]);
        assert_eq!(catch_up(&mut c, 3), !is_first_leader_compacted);
        assert!(!has_secret(&mut c, 3));
        c.restart(3, |_| {});
        let report = c.replica(3).view().log.compaction;
        assert_eq!((report.purged_end, report.unknown_end), (4, 0), "the copy does not know what was removed");
    }
}

#[test]
fn gaps_of_unknown_origin_cause_a_copy_only_after_a_long_outage() {
    for (is_leader_silent, outage_ms) in [(true, 0), (false, 0), (true, LONG_MS), (false, LONG_MS)] {
        let mut c = cluster();
        c.is_leader_silent = is_leader_silent;
        set_retention(&mut c, &[1, 2], LONG_MS);
        for value in ["b", "c", "d"] {
            c.produce_record(1, Some("kept"), Some(value));
        }
        compact(&mut c, 1, outage_ms);
        for id in [1, 2] {
            // Kafka leaves no manifest.
            c.restart(id, |dir| fs::remove_file(dir.join(MANIFEST)).unwrap());
        }
        c.elect(1, &[1], &[1, 2]);
        assert_eq!(catch_up(&mut c, 2), outage_ms > 0, "silent leader: {is_leader_silent}");
    }
}

#[test]
fn a_follower_of_kafka_remembers_when_it_caught_up_and_under_which_retention() {
    for (retention_ms, is_copied) in [(LONG_MS, false), (DELETE_RETENTION_MS, true)] {
        let mut c = cluster();
        c.is_leader_silent = true;
        set_retention(&mut c, &[1, 2], retention_ms);
        // The records' timestamps are too old to prove anything.
        c.now = at(10 * LONG_MS);
        catch_up(&mut c, 2);
        c.produce_record(1, Some("deleted"), Some("overwritten"));
        delete_secret(&mut c, 1);
        compact(&mut c, 1, 60_000);
        set_retention(&mut c, &[1, 2], LONG_MS);
        c.restart(2, |_| {});
        c.elect(1, &[1], &[1, 2]);
        assert_eq!(catch_up(&mut c, 2), is_copied);
    }
}

#[test]
fn an_epoch_that_was_compacted_away_is_no_loss() {
    let mut c = empty_cluster(&[1, 2, 3]);
    c.produce_record(1, Some("first"), Some("a"));
    for leader in [2, 1] {
        catch_up(&mut c, leader);
        c.elect(leader, &[leader], &[1, 2, 3]);
        c.produce_record(leader, Some("overwritten"), Some("a"));
    }
    c.produce_record(1, Some("last"), Some("a"));
    compact(&mut c, 1, 0);
    catch_up(&mut c, 3);
    c.elect(3, &[3], &[1, 2, 3]);
    assert_eq!([2, 3].map(|id| c.replica(id).log().epochs().epoch_for_offset(1)), [Some(1), Some(0)]);
    assert_eq!([(); 10].map(|()| c.fetch(2)), [Follow::On; 10]);
    assert_eq!(marks(&mut c, 2), (4, 4));
    assert!(!has_aside_file(&mut c, 2));
}

#[test]
fn an_epoch_that_an_unclean_election_discarded_is_a_loss_even_within_a_gap() {
    let mut c = empty_cluster(&[1, 2, 3]);
    c.produce_record(1, Some("first"), Some("a"));
    catch_up(&mut c, 2);
    c.elect(2, &[2], &[1, 2, 3]);
    c.produce_record(2, Some("discarded"), Some("secret"));
    c.replica(1).membership.is_leader_unclean = true;
    c.elect(1, &[1], &[1, 2, 3]);
    for key in ["overwritten", "overwritten", "last"] {
        c.produce_record(1, Some(key), Some("a"));
    }
    compact(&mut c, 1, 0);
    catch_up(&mut c, 3);
    c.restart(3, |_| {});
    c.elect(3, &[3], &[1, 2, 3]);
    catch_up(&mut c, 2);
    assert!(has_aside_file(&mut c, 2) && !has_secret(&mut c, 2));
}

#[test]
fn an_epoch_in_whose_place_the_leader_has_other_records_is_a_loss() {
    let mut c = cluster();
    c.produce_record(1, Some("other"), Some("a"));
    c.elect(2, &[2], &[1, 2]);
    c.produce_record(2, Some("lost"), Some("a"));
    c.elect(1, &[1], &[1, 2]);
    c.produce_record(1, Some("last"), Some("a"));
    assert!(!catch_up(&mut c, 2));
    assert!(has_aside_file(&mut c, 2));
}

#[test]
fn a_future_timestamp_does_not_hide_a_long_outage() {
    // With larger segments, one response has both the record and the gap after it.
    for segment_bytes in [100, 10_000] {
        let mut c = cluster();
        c.is_leader_silent = true;
        c.produce_stamped(1, at(100 * LONG_MS).wall_ms, Some("future"), Some("a"));
        delete_secret(&mut c, 1);
        c.produce_record(1, Some("active"), Some("a"));
        let config = LogConfig { segment_bytes, ..c.replica(1).log().config().clone() };
        c.replica(1).log_mut().set_config(config);
        compact(&mut c, 1, LONG_MS);
        assert!(catch_up(&mut c, 2) && !has_secret(&mut c, 2), "segments of {segment_bytes} bytes");
    }
}

#[test]
fn a_cleaning_of_truncated_records_does_not_hide_a_tombstone_that_replaces_them() {
    let mut c = cluster();
    delete_secret(&mut c, 1);
    c.elect(2, &[2], &[1, 2]);
    for key in ["x", "y", "z"] {
        c.produce_record(2, Some(key), Some("lost"));
    }
    compact(&mut c, 2, 0);
    c.elect(1, &[1], &[1, 2]);
    compact(&mut c, 1, LONG_MS);
    assert!(catch_up(&mut c, 2) && !has_secret(&mut c, 2));
}

#[test]
fn an_absent_epoch_is_a_loss_if_the_leader_cannot_rule_out_an_unclean_election() {
    let mut c = empty_cluster(&[1, 2, 3]);
    c.is_leader_silent = true;
    c.produce_record(1, Some("first"), Some("a"));
    catch_up(&mut c, 2);
    c.elect(2, &[2], &[1, 2, 3]);
    c.produce_record(2, Some("lost"), Some("secret"));
    c.elect(1, &[1], &[1, 2, 3]);
    for key in ["overwritten", "overwritten", "last"] {
        c.produce_record(1, Some(key), Some("a"));
    }
    compact(&mut c, 1, 0);
    catch_up(&mut c, 3);
    c.elect(3, &[3], &[1, 2, 3]);
    catch_up(&mut c, 2);
    assert!(has_aside_file(&mut c, 2) && !has_secret(&mut c, 2));
}

#[test]
fn a_corrupt_epoch_in_the_leaders_batch_does_not_truncate_the_intact_copy() {
    /// Serves one batch to broker 2, and flips a bit in its leader epoch if it is at `corrupt_offset`.
    fn fetch(c: &mut Cluster, high_watermark: i64, corrupt_offset: Option<i64>) -> Follow {
        let (asked, log, now) = (c.replica(2).fetch_position().unwrap(), c.replica(1).view().log, c.now);
        let mut batch = log.read(asked.fetch_offset, 1, log.log_end_offset, true).unwrap().read_all().unwrap().to_vec();
        if corrupt_offset == Some(asked.fetch_offset) {
            batch[14] ^= 4;
        }
        let records = batch.into();
        let compaction = Some(ottla_storage::log::CompactionReport::unknown_below(0, asked.leader_epoch));
        let fetched = Fetched { records, high_watermark, log_start_offset: 0, diverging: None, compaction };
        c.replica(2).on_fetched(&asked, &fetched, now).unwrap()
    }

    let mut c = cluster();
    c.produce_record(1, Some("committed"), Some("a"));
    fetch(&mut c, 2, None);
    assert_eq!(marks(&mut c, 2), (2, 3));
    c.elect(1, &[1], &[1, 2]);
    c.produce_record(1, Some("last"), Some("a"));
    assert_eq!([(); 6].map(|()| fetch(&mut c, 4, Some(2))), [Follow::On; 6]);
    assert_eq!(marks(&mut c, 2), (4, 4));
}

#[test]
fn a_copy_that_was_paused_does_not_keep_a_key_that_was_deleted_meanwhile() {
    let mut c = cluster();
    for (key, value) in [("deleted later", "secret"), ("x", "a"), ("y", "a")] {
        c.produce_record(1, Some(key), Some(value));
    }
    catch_up(&mut c, 2);
    delete_secret(&mut c, 1);
    compact(&mut c, 1, LONG_MS);
    let has_part = (0..20).any(|_| c.fetch(2) == Follow::On && c.replica(2).repair_offset() == Some(3));
    assert!(has_part, "the copy does not stop after the key");
    c.produce_record(1, Some("deleted later"), None);
    c.produce_record(1, Some("active"), Some("a"));
    compact(&mut c, 1, LONG_MS);
    assert!(catch_up(&mut c, 2) && !has_secret(&mut c, 2));
}
