//! Tests of a broker-only node whose controllers stop responding, are replaced, or lose their metadata.

mod under_kafka;

use crate::activation::bootstrap_records;
use crate::raft::batches;
use crate::raft::checkpoint::{self, NewCheckpoint, SnapshotId};
use crate::raft::following::{Address, Controllers, FetchedMetadata, Following, Limits, Step};
use crate::raft::metadata_log::{KafkaMetadataLog, MetadataLog, MetadataLogConfig};
use crate::raft::observer::{Observer, ObserverError};
use crate::raft::served_log::{LastPoll, ObserverFetchResult, ServedLog};
use crate::raft::upkeep::{Upkeep, UpkeepConfig};
use bytes::Bytes;
use ottla_base::clock::Now;
use ottla_base::errors::KafkaError;
use ottla_base::rng::Rng;
use ottla_disk::Storage;
use ottla_disk::sim::SimStorage;
use std::path::Path;
use std::sync::Arc;

const DIR: &str = "/data";
const LIMITS: Limits = Limits { response_ms: 2_000, deposed_ms: 5_000 };

fn at(mono_ms: u64) -> Now {
    Now { mono_ms, wall_ms: 1_700_000_000_000 + mono_ms as i64, ahead_ms: 0 }
}

fn address(id: i32) -> Address {
    (format!("controller-{id}"), 9093)
}

/// Returns the log that controller `id` serves as leader of `epoch`. `batches_of` has the number of batches in each
/// epoch.
fn leader_log(id: i32, epoch: i32, batches_of: &[(i32, usize)]) -> ServedLog {
    leader_log_since(5, id, epoch, batches_of)
}

/// Like [`leader_log`], for a quorum that was bootstrapped at time `ms`.
fn leader_log_since(ms: i64, id: i32, epoch: i32, batches_of: &[(i32, usize)]) -> ServedLog {
    let mut log = empty_log();
    for (epoch, count) in batches_of {
        for _ in 0..*count {
            let batch = batches::data_batch(log.end_offset(), *epoch, ms, &bootstrap_records()).unwrap();
            log.append(&batch, at(0)).unwrap();
        }
    }
    served(&mut log, id, epoch)
}

fn empty_log() -> KafkaMetadataLog {
    let disk: Arc<dyn Storage> = Arc::new(SimStorage::new());
    disk.create_dir_all(Path::new(DIR)).unwrap();
    KafkaMetadataLog::open(disk, Path::new(DIR), MetadataLogConfig::default(), 0, at(0)).unwrap()
}

fn served(log: &mut KafkaMetadataLog, id: i32, epoch: i32) -> ServedLog {
    ServedLog {
        log: log.snapshot(),
        snapshot: None,
        leader_id: id,
        epoch,
        is_served: true,
        last_poll: LastPoll::default(),
        silence_ms_max: None,
    }
}

fn open(disk: &SimStorage) -> Result<Observer, ObserverError> {
    Observer::open(Arc::new(disk.clone()), Path::new(DIR), MetadataLogConfig::default(), at(0))
}

fn following(disk: &SimStorage) -> Following {
    following_with(disk, UpkeepConfig::default())
}

fn following_with(disk: &SimStorage, config: UpkeepConfig) -> Following {
    let disk: Arc<dyn Storage> = Arc::new(disk.clone());
    let observer = Observer::open(disk.clone(), Path::new(DIR), config.log.clone(), at(0)).unwrap();
    let controllers = Controllers {
        addresses: (1..=3).map(address).collect(),
        static_voters: (1..=3).map(|id| (id, address(id))).collect(),
        listener: "controller".into(),
    };
    Following::new(observer, Upkeep::new(disk, Path::new(DIR), config, at(0)), controllers, LIMITS)
}

/// Fetches until there is nothing new. Every controller responds from `leader_log`.
fn follow(broker: &mut Following, leader_log: &ServedLog, ms: u64) -> Result<(), ObserverError> {
    follow_up_to(broker, leader_log, leader_log.log.log_end_offset, ms)
}

/// Like [`follow`], but the leader also serves uncommitted records, as Apache Kafka's does.
fn follow_up_to(broker: &mut Following, leader_log: &ServedLog, committed: i64, ms: u64) -> Result<(), ObserverError> {
    for turn in 0..20 {
        let now = at(ms + 50 * turn);
        let question = match broker.next(now) {
            Step::Ask { question, .. } => question,
            Step::Wait { .. } => continue,
            step => panic!("{step:?}"),
        };
        let leader = leader_log.leader_id_for(question.leader_epoch, now.mono_ms);
        let mut content = leader_log.read(&question, 1 << 20, now.mono_ms);
        if let Ok(ObserverFetchResult::Records { high_watermark, .. }) = &mut content {
            *high_watermark = committed;
        }
        broker.on_response(
            FetchedMetadata { leader: (leader, leader_log.epoch), address: Some(address(leader)), content },
            now,
        )?;
        broker.keep_up(now)?;
    }
    Ok(())
}

fn end_of(broker: &mut Following) -> i64 {
    broker.publish();
    broker.observer().position().0
}

#[test]
fn broker_tries_the_next_controller_after_a_timeout() {
    let mut broker = following(&SimStorage::new());
    let leader = leader_log(2, 3, &[(3, 2)]);
    follow(&mut broker, &leader, 0).unwrap();
    assert_eq!((broker.leader().id, broker.leader().address.clone()), (2, Some(address(2))));
    let Step::Ask { address: asked, within_ms, .. } = broker.next(at(5_000)) else { panic!() };
    assert_eq!(asked, address(2));
    assert!((2_000..5_000).contains(&within_ms), "the timeout is out of range: {within_ms}");
    let mut asked = Vec::new();
    let mut now = at(10_000);
    for _ in 0..3 {
        broker.failed(now);
        assert_eq!(broker.leader().id, -1);
        let Step::Wait { ms } = broker.next(now) else { panic!("the broker retries without a backoff") };
        now = at(now.mono_ms + ms);
        let Step::Ask { address, .. } = broker.next(now) else { panic!() };
        asked.push(address);
    }
    asked.sort();
    assert_eq!(asked, [address(1), address(2), address(3)]);
}

#[test]
fn stalled_controller_reports_no_leader() {
    let mut leader = leader_log(2, 3, &[(3, 2)]);
    leader.silence_ms_max = Some(1_000);
    leader.last_poll.record(5_000);
    let mut broker = following(&SimStorage::new());
    follow(&mut broker, &leader, 5_000).unwrap();
    assert_eq!(broker.leader().id, 2);
    let Step::Ask { question, .. } = broker.next(at(6_500)) else { panic!() };
    assert_eq!(leader.read(&question, 1 << 20, 6_500), Err(KafkaError::NotLeaderOrFollower));
    assert_eq!(leader.leader_id(6_500), -1);
    leader.silence_ms_max = None;
    assert_eq!(leader.leader_id(6_500), 2, "a sole voter remains the leader");
}

#[test]
fn a_deposed_leader_that_stays_busy_does_not_stop_a_broker() {
    let mut broker = following(&SimStorage::new());
    follow(&mut broker, &leader_log(2, 4, &[(3, 2), (4, 3)]), 0).unwrap();
    let mut former = leader_log(1, 3, &[(3, 2)]);
    former.silence_ms_max = Some(1_000);
    for ms in (1..=30_u64).map(|second| second * 1_000) {
        former.last_poll.record_late(ms);
        former.last_poll.record(ms);
        follow(&mut broker, &former, ms).unwrap();
        assert_eq!(broker.leader().epoch, 4);
        assert_eq!(former.leader_id_for(3, ms), 1, "brokers of its own epoch stay with it");
    }
    former.last_poll.record(32_000);
    assert_eq!(former.leader_id_for(4, 32_000), 1, "the controller has had time to notice an election");
}

#[test]
fn stale_leader_is_not_followed() {
    let mut broker = following(&SimStorage::new());
    let (former, next) = (leader_log(1, 3, &[(3, 2)]), leader_log(2, 4, &[(3, 2), (4, 3)]));
    follow(&mut broker, &next, 0).unwrap();
    let end = end_of(&mut broker);
    assert_eq!(end, next.log.log_end_offset);
    broker.failed(at(2_000));
    follow(&mut broker, &former, 2_100).unwrap();
    assert_eq!((broker.leader().id, broker.leader().epoch, end_of(&mut broker)), (-1, 4, end));
    follow(&mut broker, &next, 4_000).unwrap();
    assert_eq!(broker.leader().id, 2);
}

#[test]
fn committed_metadata_is_not_rolled_back_while_the_broker_runs() {
    let before = leader_log(1, 3, &[(3, 5)]);
    // The cases are an empty disk, an old copy of the log, restarted epochs, and a different log of at least the same
    // length in the same epoch.
    for (epoch, batches, since) in
        [(3, &[(3, 1)][..], 5), (5, &[(3, 2), (5, 1)], 5), (1, &[(1, 1)], 5), (3, &[(3, 5)], 9), (3, &[(3, 7)], 9)]
    {
        let disk = SimStorage::new();
        let mut broker = following(&disk);
        follow(&mut broker, &before, 0).unwrap();
        let (image, _) = broker.publish().unwrap();
        let end = end_of(&mut broker);
        // The broker's connection breaks when the controller stops.
        broker.failed(at(1_900));
        let after = leader_log_since(since, 1, epoch, batches);
        let rejected = (0..10).find_map(|n| follow(&mut broker, &after, 2_000 + 1_000 * n).err());
        assert!(matches!(rejected, Some(ObserverError::TakenBack { .. })), "{epoch}: {rejected:?}");
        assert!(broker.publish().is_none());
        assert_eq!((end_of(&mut broker), image.last_offset()), (end, end - 1));
        // A restarted broker has received no high watermark yet, so it moves its old log aside and starts over.
        let mut broker = following(&disk);
        (0..10).for_each(|n| follow(&mut broker, &after, 2_000 + 1_000 * n).unwrap());
        let image = broker.publish().unwrap().0;
        assert_eq!(
            (image.last_offset() + 1, image.provenance().last_contained_log_time_ms),
            (after.log.log_end_offset, since)
        );
        // The old log is kept, because it may be the last copy of what the controllers have lost.
        let kept = disk.read_dir(Path::new(DIR)).unwrap().into_iter().filter(|entry| entry.name.ends_with("-stray"));
        assert_eq!(kept.count(), 1);
    }
}

fn snapshot(end_offset: i64) -> (SnapshotId, Bytes) {
    let new = NewCheckpoint {
        epoch: 3,
        last_contained_log_timestamp: 5,
        voters: None,
        records: &bootstrap_records(),
        wall_ms: 5,
    };
    (SnapshotId { end_offset, epoch: 3 }, checkpoint::encode(&new).unwrap())
}

#[test]
fn older_snapshot_does_not_roll_back_committed_metadata() {
    let mut observer = open(&SimStorage::new()).unwrap();
    let ((newer, bytes), (older, _)) = (snapshot(50), snapshot(40));
    observer.on_snapshot(newer, &bytes, at(1)).unwrap();
    let rejected = observer.on_snapshot(older, &bytes, at(2)).unwrap_err();
    assert!(
        rejected
            .to_string()
            .starts_with("the leader requested truncation to offset 40, which is below the current high watermark 50")
    );
    assert_eq!(observer.position().0, 50);
}

#[test]
fn broker_restarts_after_a_crash_while_installing_a_snapshot() {
    let (id, bytes) = snapshot(50);
    let ends_early = leader_log(1, 1, &[(1, 1)]).log;
    let mut stops = 0;
    for is_power_failure in [false, true] {
        // The observer is either empty, or ahead of a quorum that has lost records.
        for goes_back in [false, true] {
            for op in 0.. {
                let disk = SimStorage::new();
                let mut observer = open(&disk).unwrap();
                if goes_back {
                    observer.on_snapshot(id, &bytes, at(1)).unwrap();
                    observer = open(&disk).unwrap();
                }
                disk.sync_dir(Path::new(DIR)).unwrap();
                disk.sync_dir(Path::new("/")).unwrap();
                disk.stop_at(disk.ops() + op);
                let result = match goes_back {
                    true => observer.on_diverging(1, ends_early.end_offset_for_epoch(1).unwrap(), at(2)),
                    false => observer.on_snapshot(id, &bytes, at(2)),
                };
                let is_stopped = disk.is_stopped();
                let position = observer.position();
                drop(observer);
                if !is_stopped {
                    result.unwrap();
                    disk.calm();
                    assert_eq!(open(&disk).unwrap().position(), position);
                    break;
                }
                stops += 1;
                if is_power_failure {
                    disk.crash(&mut Rng::from_seed(op))
                } else {
                    disk.kill()
                }
                let observer =
                    open(&disk).unwrap_or_else(|error| panic!("{is_power_failure} {goes_back} {op}: {error}"));
                assert!([0, 50].contains(&observer.position().0));
            }
        }
    }
    assert!(stops > 20, "{stops}");
}

#[test]
fn fetch_returns_the_records_from_the_fetch_offset() {
    let leader = leader_log(1, 3, &[(3, 2)]);
    let mut broker = following(&SimStorage::new());
    let Step::Ask { mut question, .. } = broker.next(at(0)) else { panic!() };
    assert_eq!(leader.read(&question, 1, 0), Err(KafkaError::FencedLeaderEpoch));
    question.leader_epoch = 3;
    let Ok(ObserverFetchResult::Records { records, high_watermark }) = leader.read(&question, 1, 0) else { panic!() };
    assert!(!records.is_empty(), "one batch at least");
    assert_eq!(high_watermark, leader.log.log_end_offset);
    follow(&mut broker, &leader, 0).unwrap();
    assert_eq!(end_of(&mut broker), high_watermark);
}

#[test]
fn static_voter_is_contacted_at_its_configured_and_then_its_advertised_address() {
    let mut broker = following(&SimStorage::new());
    let advertised = ("elsewhere".to_owned(), 1);
    for expected in [address(2), advertised.clone(), address(2)] {
        let (address, content) = (Some(advertised.clone()), Err(KafkaError::NotLeaderOrFollower));
        broker.on_response(FetchedMetadata { leader: (2, 3), address, content }, at(0)).unwrap();
        assert_eq!(broker.leader().address, Some(expected));
        broker.failed(at(0));
    }
}

#[test]
fn corrupt_batches_and_batches_of_a_later_epoch_are_refetched() {
    let batch = |epoch| batches::data_batch(0, epoch, 5, &bootstrap_records()).unwrap();
    let mut torn = batch(3).to_vec();
    torn[70] ^= 1;
    let leader = leader_log(2, 3, &[(3, 2)]);
    for records in [torn.into(), vec![0; 100].into(), batch(4)] {
        let mut broker = following(&SimStorage::new());
        let content = Ok(ObserverFetchResult::Records { records, high_watermark: 0 });
        broker.on_response(FetchedMetadata { leader: (2, 3), address: None, content }, at(0)).unwrap();
        assert_eq!(end_of(&mut broker), 0);
        follow(&mut broker, &leader, 100).unwrap();
        assert_eq!(end_of(&mut broker), leader.log.log_end_offset);
    }
}

#[test]
fn persistent_corruption_stops_the_broker() {
    let mut broker = following(&SimStorage::new());
    let mut respond = |ms| {
        let content = Ok(ObserverFetchResult::Records { records: vec![0; 100].into(), high_watermark: 0 });
        broker.on_response(FetchedMetadata { leader: (2, 3), address: None, content }, at(ms))
    };
    assert!(respond(0).is_ok() && respond(LIMITS.deposed_ms).is_ok());
    assert!(matches!(respond(LIMITS.deposed_ms + 1), Err(ObserverError::Corrupt { controller: 2, offset: 0 })));
}
