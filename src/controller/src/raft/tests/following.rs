//! A broker without a controller, and controllers that fall silent, are replaced, or have lost what they knew.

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
use ottla_base::storage::{Storage, sim::SimStorage};
use std::path::Path;
use std::sync::Arc;

const DIR: &str = "/data";
const LIMITS: Limits = Limits { answer_ms: 2_000, deposed_ms: 5_000 };

fn at(mono_ms: u64) -> Now {
    Now { mono_ms, wall_ms: 1_700_000_000_000 + mono_ms as i64, ahead_ms: 0 }
}

fn address(id: i32) -> Address {
    (format!("controller-{id}"), 9093)
}

/// What controller `id` shows, which leads in `epoch` and has so many batches of each epoch.
fn shown(id: i32, epoch: i32, batches_of: &[(i32, usize)]) -> ServedLog {
    shown_since(5, id, epoch, batches_of)
}

/// As [`shown`], of a quorum that was founded at that time.
fn shown_since(ms: i64, id: i32, epoch: i32, batches_of: &[(i32, usize)]) -> ServedLog {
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

/// Asks until there is nothing new, while whoever is asked answers as `shown` says.
fn follow(broker: &mut Following, shown: &ServedLog, ms: u64) -> Result<(), ObserverError> {
    follow_up_to(broker, shown, shown.log.log_end_offset, ms)
}

/// As [`follow`], where the leader also shows what is not committed, as Apache Kafka's does.
fn follow_up_to(broker: &mut Following, shown: &ServedLog, committed: i64, ms: u64) -> Result<(), ObserverError> {
    for turn in 0..20 {
        let now = at(ms + 50 * turn);
        let question = match broker.next(now) {
            Step::Ask { question, .. } => question,
            Step::Wait { .. } => continue,
            step => panic!("{step:?}"),
        };
        let leader = shown.leader_id_for(question.leader_epoch, now.mono_ms);
        let mut content = shown.read(&question, 1 << 20, now.mono_ms);
        if let Ok(ObserverFetchResult::Records { high_watermark, .. }) = &mut content {
            *high_watermark = committed;
        }
        broker.answered(
            FetchedMetadata { leader: (leader, shown.epoch), address: Some(address(leader)), content },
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
fn a_controller_that_does_not_answer_is_left_for_the_next_one() {
    let mut broker = following(&SimStorage::new());
    let leader = shown(2, 3, &[(3, 2)]);
    follow(&mut broker, &leader, 0).unwrap();
    assert_eq!((broker.leader().id, broker.leader().address.clone()), (2, Some(address(2))));
    let Step::Ask { address: asked, within_ms, .. } = broker.next(at(5_000)) else { panic!() };
    assert_eq!(asked, address(2));
    assert!((2_000..5_000).contains(&within_ms), "an answer may take some time, and no more: {within_ms}");
    let mut asked = Vec::new();
    let mut now = at(10_000);
    for _ in 0..3 {
        broker.failed(now);
        assert_eq!(broker.leader().id, -1);
        let Step::Wait { ms } = broker.next(now) else { panic!("it asks without a pause") };
        now = at(now.mono_ms + ms);
        let Step::Ask { address, .. } = broker.next(now) else { panic!() };
        asked.push(address);
    }
    asked.sort();
    assert_eq!(asked, [address(1), address(2), address(3)]);
}

#[test]
fn a_controller_that_stands_still_shows_nobody_who_leads() {
    let mut leader = shown(2, 3, &[(3, 2)]);
    leader.silence_ms_max = Some(1_000);
    leader.last_poll.record(5_000);
    let mut broker = following(&SimStorage::new());
    follow(&mut broker, &leader, 5_000).unwrap();
    assert_eq!(broker.leader().id, 2);
    let Step::Ask { question, .. } = broker.next(at(6_500)) else { panic!() };
    assert_eq!(leader.read(&question, 1 << 20, 6_500), Err(KafkaError::NotLeaderOrFollower));
    assert_eq!(leader.leader_id(6_500), -1);
    leader.silence_ms_max = None;
    assert_eq!(leader.leader_id(6_500), 2, "there is nobody else");
}

#[test]
fn a_deposed_leader_that_stays_busy_does_not_stop_a_broker() {
    let mut broker = following(&SimStorage::new());
    follow(&mut broker, &shown(2, 4, &[(3, 2), (4, 3)]), 0).unwrap();
    let mut former = shown(1, 3, &[(3, 2)]);
    former.silence_ms_max = Some(1_000);
    for ms in (1..=30_u64).map(|second| second * 1_000) {
        former.last_poll.record_late(ms);
        former.last_poll.record(ms);
        follow(&mut broker, &former, ms).unwrap();
        assert_eq!(broker.leader().epoch, 4);
        assert_eq!(former.leader_id_for(3, ms), 1, "brokers of its own epoch stay with it");
    }
    former.last_poll.record(32_000);
    assert_eq!(former.leader_id_for(4, 32_000), 1, "it has had the time to check its quorum");
}

#[test]
fn a_leader_that_has_not_heard_of_its_successor_is_not_followed() {
    let mut broker = following(&SimStorage::new());
    let (former, next) = (shown(1, 3, &[(3, 2)]), shown(2, 4, &[(3, 2), (4, 3)]));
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
fn what_was_committed_is_not_taken_back_while_the_broker_runs() {
    let before = shown(1, 3, &[(3, 5)]);
    // With an empty disk, with an old copy of the log, where epochs have begun anew, and where there is as much again in the same epoch.
    for (epoch, batches, since) in
        [(3, &[(3, 1)][..], 5), (5, &[(3, 2), (5, 1)], 5), (1, &[(1, 1)], 5), (3, &[(3, 5)], 9), (3, &[(3, 7)], 9)]
    {
        let disk = SimStorage::new();
        let mut broker = following(&disk);
        follow(&mut broker, &before, 0).unwrap();
        let (image, _) = broker.publish().unwrap();
        let end = end_of(&mut broker);
        // The connection ends when the controller does.
        broker.failed(at(1_900));
        let after = shown_since(since, 1, epoch, batches);
        let refused = (0..10).find_map(|n| follow(&mut broker, &after, 2_000 + 1_000 * n).err());
        assert!(matches!(refused, Some(ObserverError::TakenBack { .. })), "{epoch}: {refused:?}");
        assert!(broker.publish().is_none());
        assert_eq!((end_of(&mut broker), image.last_offset()), (end, end - 1));
        // The next life knows of no promise, and sets aside what the metadata lacks.
        let mut broker = following(&disk);
        (0..10).for_each(|n| follow(&mut broker, &after, 2_000 + 1_000 * n).unwrap());
        let image = broker.publish().unwrap().0;
        assert_eq!(
            (image.last_offset() + 1, image.provenance().last_contained_log_time_ms),
            (after.log.log_end_offset, since)
        );
        // It may be the last copy of what the controllers have lost.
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
fn an_older_snapshot_takes_nothing_back_either() {
    let mut observer = open(&SimStorage::new()).unwrap();
    let ((newer, bytes), (older, _)) = (snapshot(50), snapshot(40));
    observer.on_snapshot(newer, &bytes, at(1)).unwrap();
    let refused = observer.on_snapshot(older, &bytes, at(2)).unwrap_err();
    assert!(
        refused
            .to_string()
            .starts_with("the leader requested truncation to offset 40, which is below the current high watermark 50")
    );
    assert_eq!(observer.position().0, 50);
}

#[test]
fn a_broker_that_stops_while_it_takes_over_a_snapshot_starts_again() {
    let (id, bytes) = snapshot(50);
    let ends_early = shown(1, 1, &[(1, 1)]).log;
    let mut stops = 0;
    for is_power_cut in [false, true] {
        // With nothing yet, and from a quorum that has less than it had.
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
                if is_power_cut {
                    disk.crash(&mut Rng::from_seed(op))
                } else {
                    disk.kill()
                }
                let observer = open(&disk).unwrap_or_else(|error| panic!("{is_power_cut} {goes_back} {op}: {error}"));
                assert!([0, 50].contains(&observer.position().0));
            }
        }
    }
    assert!(stops > 20, "{stops}");
}

#[test]
fn content_is_what_the_log_has_behind_the_reader() {
    let leader = shown(1, 3, &[(3, 2)]);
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
fn a_static_voter_is_asked_where_the_configuration_says_and_else_where_it_advertises() {
    let mut broker = following(&SimStorage::new());
    let advertised = ("elsewhere".to_owned(), 1);
    for expected in [address(2), advertised.clone(), address(2)] {
        let (address, content) = (Some(advertised.clone()), Err(KafkaError::NotLeaderOrFollower));
        broker.answered(FetchedMetadata { leader: (2, 3), address, content }, at(0)).unwrap();
        assert_eq!(broker.leader().address, Some(expected));
        broker.failed(at(0));
    }
}

#[test]
fn damaged_batches_and_those_of_a_later_epoch_are_fetched_again() {
    let batch = |epoch| batches::data_batch(0, epoch, 5, &bootstrap_records()).unwrap();
    let mut torn = batch(3).to_vec();
    torn[70] ^= 1;
    let leader = shown(2, 3, &[(3, 2)]);
    for records in [torn.into(), vec![0; 100].into(), batch(4)] {
        let mut broker = following(&SimStorage::new());
        let content = Ok(ObserverFetchResult::Records { records, high_watermark: 0 });
        broker.answered(FetchedMetadata { leader: (2, 3), address: None, content }, at(0)).unwrap();
        assert_eq!(end_of(&mut broker), 0);
        follow(&mut broker, &leader, 100).unwrap();
        assert_eq!(end_of(&mut broker), leader.log.log_end_offset);
    }
}

#[test]
fn damage_that_lasts_ends_the_broker() {
    let mut broker = following(&SimStorage::new());
    let mut answer = |ms| {
        let content = Ok(ObserverFetchResult::Records { records: vec![0; 100].into(), high_watermark: 0 });
        broker.answered(FetchedMetadata { leader: (2, 3), address: None, content }, at(ms))
    };
    assert!(answer(0).is_ok() && answer(LIMITS.deposed_ms).is_ok());
    assert!(matches!(answer(LIMITS.deposed_ms + 1), Err(ObserverError::Damaged { controller: 2, offset: 0 })));
}
