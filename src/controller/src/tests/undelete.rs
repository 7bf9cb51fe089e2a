//! Deletion notes, and the choice of the log from which a topic is restored.

use super::*;
use crate::config_schema::config_record;
use crate::deletions::Expiry;
use ottla_config::broker_config::DeletedTopicsConfig;
use ottla_metadata::log_report::LogEnd;
use ottla_metadata::notes::deletions::{Deletion, DeletionState, Fate, Outcome};
use ottla_metadata::requests::undelete::*;
use ottla_metadata::{LeaderRecoveryState, PartitionRegistration};
use ottla_record::generated::metadata::{MetadataRecord, PartitionChangeRecord};

const DAY_MS: i64 = 24 * 60 * 60 * 1000;
const KEEPING: DeletedTopicsConfig = DeletedTopicsConfig {
    retention_ms: DAY_MS,
    earlier_ms_max: i64::MAX,
    explicit_delay_ms: None,
    free_disk_percent: 0,
};

fn delete(fixture: &mut Fixture, name: &str) {
    let request = DeleteTopics {
        topics: vec![(Some(name.into()), ZERO_UUID)],
        deleted_by: Some("User:a b".into()),
        readable: Vec::new(),
    };
    fixture.submit(Request::DeleteTopics(request)).unwrap();
}

/// Returns a cluster whose topic "t" on the brokers 1, 2 and 3 was deleted after `change`, and that topic's id.
fn deleted_after(change: PartitionChangeRecord) -> (Fixture, Uuid) {
    let mut fixture = Fixture::with_brokers(&[1, 2, 3]);
    let topic_id =
        fixture.create(CreatableTopic { assignments: vec![(0, vec![1, 2, 3])], ..topic("t", -1, -1) }).topic_id;
    let change = MetadataRecord::PartitionChange(PartitionChangeRecord { topic_id, partition_id: 0, ..change });
    fixture.replay(&[ottla_metadata::VersionedRecord::new(change, 0)]);
    delete(&mut fixture, "t");
    (fixture, topic_id)
}

/// Broker 3 was outside the ISR at the deletion.
fn deleted() -> (Fixture, Uuid) {
    deleted_after(PartitionChangeRecord { isr: Some(vec![1, 2]), ..Default::default() })
}

fn log(is_intact: bool, offset: i64, high_watermark: i64) -> KeptLogReport {
    let committed = high_watermark.min(offset);
    let end = LogEnd { offset, epochs: vec![(0, 0)], committed, uncommitted: offset, in_sync_epoch: None };
    KeptLogReport { is_intact, high_watermark, end, ..KeptLogReport::default() }
}

/// Returns a request to which only the brokers of `logs` have responded.
fn request(fixture: &Fixture, id: Uuid, logs: Vec<(i32, KeptLogReport)>) -> UndeleteTopic {
    let response = |(broker, log): (i32, KeptLogReport)| {
        let broker_epoch = fixture.image().broker(broker).unwrap().epoch;
        (broker, KeptLogs { broker_epoch, reports: [(0, log)].into(), ..KeptLogs::default() })
    };
    UndeleteTopic { id, name: "t".into(), brokers: logs.into_iter().map(response).collect(), ..Default::default() }
}

fn undelete(fixture: &mut Fixture, request: UndeleteTopic) -> Result<(Uuid, PartitionRegistration), Vec<Missing>> {
    match fixture.submit(Request::UndeleteTopic(request)).unwrap() {
        Response::Undeleted(UndeleteResponse::Restored(Restored { id, .. })) => {
            Ok((id, PartitionRegistration::clone(fixture.image().partition(id, 0).unwrap())))
        }
        Response::Undeleted(UndeleteResponse::Incomplete(missing)) => Err(missing),
        other => panic!("{other:?}"),
    }
}

#[test]
fn the_best_log_leads_alone_if_it_is_known_to_be_complete() {
    let missing = |down: &[i32], lost| Missing::Log {
        partition: 0,
        down: down.to_vec(),
        without_log: vec![],
        offline: vec![],
        lost,
    };
    let down = |down: &[i32]| Err(vec![missing(down, 0)]);
    let corrupt = KeptLogReport { lost: 2, ..log(false, 9, 9) };
    for (logs, expected) in [
        (vec![(1, log(true, 9, 8)), (2, log(true, 8, 8)), (3, log(true, 5, 5))], Ok(1)),
        (vec![(2, log(true, 8, 7)), (3, log(true, 5, 5))], Ok(2)),
        (vec![(3, log(true, 5, 5))], down(&[1, 2])),
        // After a power failure, all members of the ISR are compared.
        (vec![(1, log(false, 6, 0)), (3, log(true, 5, 5))], down(&[2])),
        (vec![(1, log(false, 6, 0)), (2, log(false, 8, 0))], Ok(2)),
        (vec![(1, log(false, 6, 9)), (2, log(false, 8, 0))], down(&[])),
        (vec![(1, log(false, 0, 0)), (2, log(false, 0, 0)), (3, log(false, 6, 9))], down(&[])),
        (vec![(1, corrupt.clone()), (2, corrupt)], Err(vec![missing(&[], 2)])),
    ] {
        let (mut fixture, id) = deleted();
        let request = request(&fixture, id, logs.clone());
        let isr = undelete(&mut fixture, request).map(|(_, it)| (it.isr, it.leader_epoch, it.replicas));
        assert_eq!(isr, expected.map(|leader| (vec![leader], 1, vec![1, 2, 3])), "{logs:?}");
    }
}

fn fence(fixture: &mut Fixture, ids: &[i32]) {
    for &broker_id in ids {
        let broker_epoch = fixture.image().broker(broker_id).unwrap().epoch;
        fixture.submit(Request::FenceRefusingBroker { broker_id, broker_epoch }).unwrap();
    }
}

#[test]
fn a_report_from_before_a_restart_does_not_count_and_only_a_stopped_brokers_log_is_given_up() {
    let (mut fixture, id) = deleted();
    let mut request = request(&fixture, id, vec![(1, log(true, 9, 9)), (3, log(true, 5, 5))]);
    request.brokers.get_mut(&1).unwrap().broker_epoch -= 1;
    assert!(undelete(&mut fixture, request.clone()).is_err());
    request.allows_partial = true;
    for id in [1, 2] {
        let error = fixture.submit(Request::UndeleteTopic(request.clone())).unwrap_err();
        assert!(error.to_string().contains(&format!("Broker {id} is running")), "{error}");
        fence(&mut fixture, &[id]);
    }
    let (_, partition) = undelete(&mut fixture, request).unwrap();
    assert_eq!((partition.leader, partition.leader_recovery_state), (3, LeaderRecoveryState::Recovering));
}

#[test]
fn a_reassignment_continues_and_an_unregistered_broker_is_not_waited_for() {
    let (adding_replicas, removing_replicas) = (Some(vec![3]), Some(vec![1]));
    let change =
        PartitionChangeRecord { isr: Some(vec![1, 2]), adding_replicas, removing_replicas, ..Default::default() };
    let (mut fixture, id) = deleted_after(change);
    fixture.submit(Request::UnregisterBroker { broker_id: 1 }).unwrap();
    let request = request(&fixture, id, vec![(2, log(true, 9, 9)), (3, log(true, 5, 5))]);
    let (_, partition) = undelete(&mut fixture, request).unwrap();
    assert_eq!((partition.leader, partition.adding_replicas, partition.removing_replicas), (2, vec![3], vec![1]));
}

#[test]
fn the_leader_inherits_a_deletion_of_records_that_only_another_replica_knows() {
    let (mut fixture, id) = deleted();
    let knowing = KeptLogReport { deleted_prefix: Some((4, 0)), ..log(true, 5, 5) };
    let request = request(&fixture, id, vec![(2, log(true, 9, 9)), (3, knowing)]);
    let (id, _) = undelete(&mut fixture, request).unwrap();
    let inheritance = fixture.image().inheritance(id, 0).unwrap();
    assert_eq!((inheritance.end.offset, inheritance.deleted_prefix), (9, Some((4, 0))));
}

#[test]
fn an_open_transaction_commits_only_by_its_own_outcome_and_in_a_complete_log() {
    let first =
        Outcome { producer_id: 7, producer_epoch: 4, is_commit: true, coordinator_epoch: 2, transaction_version: 2 };
    for (broker, producer_epoch, is_commit) in [(1, 3, true), (1, 2, false), (1, 4, false), (3, 3, false)] {
        let (mut fixture, id) = deleted();
        for outcome in [first, Outcome { is_commit: false, ..first }] {
            fixture.submit(Request::NoteOutcomes(vec![(id, outcome)])).unwrap();
        }
        if broker == 3 {
            fence(&mut fixture, &[1, 2]);
        }
        let open_transactions = vec![OpenTransaction { producer_id: 7, producer_epoch, first_offset: 2 }];
        let request = request(&fixture, id, vec![(broker, KeptLogReport { open_transactions, ..log(true, 5, 5) })]);
        assert_eq!(undelete(&mut fixture, request.clone()).is_ok(), is_commit);
        let (id, _) = undelete(&mut fixture, UndeleteTopic { allows_partial: true, ..request }).unwrap();
        assert_eq!(fixture.image().inheritance(id, 0).unwrap().endings[&2].is_commit, is_commit);
    }
}

#[test]
fn a_fate_follows_restores_and_snapshots_until_the_last_deletion_expires() {
    let (mut fixture, first) = deleted();
    let request = request(&fixture, first, vec![(1, log(true, 9, 9))]);
    let (second, _) = undelete(&mut fixture, request).unwrap();
    fixture.submit(Request::PurgeTopics(vec![first])).unwrap();
    assert!(matches!(fixture.image().fate(first), Fate::Restored(topic) if topic.id == second));
    delete(&mut fixture, "t");
    let mut loaded = MetadataLoader::default();
    for (record, offset) in fixture.image().to_records().iter().zip(0..) {
        loaded.replay(&record.record, offset, 1, 0).unwrap();
    }
    assert!(matches!(loaded.image().fate(first), Fate::Kept(it) if it.id == second && it.deleted_by == "User:a b"));

    let mut expiry = Expiry::of(fixture.image(), fixture.now);
    let day_ms = DAY_MS as u64;
    assert_eq!(expiry.sweep(KEEPING, fixture.image(), now(fixture.now.mono_ms + day_ms - 1)), None);
    let decision = expiry.sweep(KEEPING, fixture.image(), now(fixture.now.mono_ms + day_ms)).unwrap();
    fixture.replay(&decision.records);
    assert_eq!([first, second].map(|id| fixture.image().fate(id)), [Fate::Erased; 2]);
    assert_eq!(fixture.image().deleted_partitions(second), None);
}

#[test]
fn internal_topics_resets_and_a_delay_of_zero_keep_nothing() {
    let mut fixture = Fixture::with_brokers(&[1]);
    let mut at_once = topic("t", 1, 1);
    at_once.configs.push(("file.delete.delay.ms".into(), Some("0".into())));
    for topic in [topic("__consumer_offsets", 1, 1), at_once] {
        let created = fixture.create(topic);
        delete(&mut fixture, &created.name);
        assert_eq!(fixture.image().topic_count(), 0);
    }
    let deleted_topics = vec![fixture.create(topic("t", 1, 1)).topic_id];
    fixture.submit(Request::Reset(Reset { deleted_topics, notes: Vec::new() })).unwrap();
    assert_eq!(fixture.image().deletions().count(), 0);
}

#[test]
fn a_topic_is_taken_for_one_of_streams_only_if_its_name_and_its_settings_agree() {
    let changelog = "message.timestamp.type=CreateTime cleanup.policy=compact";
    let repartition = "message.timestamp.type=CreateTime cleanup.policy=delete segment.bytes=52428800 retention.ms=-1";
    let cases: [(&str, &str, bool); 13] = [
        ("app-store-changelog", changelog, false),
        ("app-windows-changelog", &format!("{changelog},delete retention.ms=86400000"), false),
        ("app-versions-changelog", &format!("{changelog} min.compaction.lag.ms=86400000"), false),
        ("app-by-key-repartition", repartition, false),
        ("app-join-subscription-response-topic", repartition, false),
        ("app-KTABLE-FK-JOIN-SUBSCRIPTION-REGISTRATION-0000000006-topic", repartition, false),
        ("shop-orders-changelog", "", true),
        ("shop-orders-changelog", "cleanup.policy=compact", true),
        ("shop-orders-changelog", &format!("{changelog} retention.ms=-1"), true),
        ("shop-orders-repartition", "", true),
        ("shop-orders-repartition", changelog, true),
        ("orders-changelog", changelog, true),
        ("shop-orders", repartition, true),
    ];
    for (name, settings, is_kept) in cases {
        let mut fixture = Fixture::with_brokers(&[1]);
        let settings = settings.split(' ').filter_map(|it| it.split_once('='));
        let configs = settings.map(|(key, value)| (key.into(), Some(value.into()))).collect();
        let id = fixture.create(CreatableTopic { configs, ..topic(name, 1, 1) }).topic_id;
        assert_eq!(fixture.image().topic_id(name), Some(id));
        delete(&mut fixture, name);
        assert_eq!(fixture.image().deletion(id).is_some(), is_kept, "{name}");
    }
}

#[test]
fn logs_that_were_rebuilt_from_remote_storage_lead_but_are_not_taken_for_complete() {
    let (mut fixture, id) = deleted();
    let rebuilt = KeptLogReport { is_from_store: true, ..log(false, 7, 7) };
    let request = request(&fixture, id, vec![(1, rebuilt.clone()), (2, rebuilt), (3, log(true, 5, 5))]);
    let missing = Missing::Log { partition: 0, down: vec![], without_log: vec![1, 2], offline: vec![], lost: 0 };
    assert_eq!(undelete(&mut fixture, request.clone()), Err(vec![missing]));
    let (id, _) = undelete(&mut fixture, UndeleteTopic { allows_partial: true, ..request }).unwrap();
    assert_eq!(fixture.image().inheritance(id, 0).unwrap().end.offset, 7);
}

#[test]
fn a_log_that_may_be_in_an_offline_directory_is_not_called_lost() {
    let (mut fixture, id) = deleted();
    let mut request = request(&fixture, id, vec![(1, log(true, 9, 9)), (2, log(true, 9, 9))]);
    request.brokers.values_mut().for_each(|broker| broker.reports.clear());
    request.brokers.get_mut(&2).unwrap().has_offline_directory = true;
    let missing = Missing::Log { partition: 0, down: vec![], without_log: vec![1], offline: vec![2], lost: 0 };
    assert_eq!(undelete(&mut fixture, request.clone()), Err(vec![missing]));
    undelete(&mut fixture, UndeleteTopic { allows_partial: true, ..request }).unwrap();
}

#[test]
fn what_a_restore_has_given_up_stays_given_up_through_later_ones() {
    let (mut fixture, first) = deleted();
    fence(&mut fixture, &[1, 2]);
    let partial = UndeleteTopic { allows_partial: true, ..request(&fixture, first, vec![(3, log(true, 5, 5))]) };
    let (second, partition) = undelete(&mut fixture, partial).unwrap();
    delete(&mut fixture, "t");
    let mut longer = log(true, 30, 30);
    longer.end.epochs.push((partition.leader_epoch, 5));
    let request = request(&fixture, second, vec![(3, longer)]);
    let (third, _) = undelete(&mut fixture, request).unwrap();

    let image = fixture.image();
    let end = |from| image.inherited_end(from, third, 0).map(|it| (it.offset, it.leader_epoch));
    assert_eq!([first, second, third].map(end), [Some((5, Some(0))), Some((30, Some(1))), None]);
    assert_eq!([first, second].map(|from| image.position_max(from, third, 0)), [Some(5), None]);
    let records = [(5, 0), (6, 0), (30, 1)];
    assert_eq!(records.map(|(end, epoch)| image.is_given_up((third, 0), end, epoch)), [false, true, false]);
}

#[test]
fn a_partition_whose_brokers_are_all_down_starts_empty_on_another() {
    let mut fixture = Fixture::with_brokers(&[1, 2]);
    let id = fixture.create(CreatableTopic { assignments: vec![(0, vec![2])], ..topic("t", -1, -1) }).topic_id;
    delete(&mut fixture, "t");
    fence(&mut fixture, &[2]);
    let request = request(&fixture, id, Vec::new());
    assert!(undelete(&mut fixture, request.clone()).is_err());
    let (_, partition) = undelete(&mut fixture, UndeleteTopic { allows_partial: true, ..request }).unwrap();
    assert_eq!((partition.leader, partition.replicas), (1, vec![1]));
}

#[test]
fn retention_may_take_only_records_that_all_groups_have_read() {
    let groups = |coordinators, lowest: &[(i32, i64)]| {
        Some(GroupPositions { coordinators, lowest: lowest.iter().copied().collect(), subscribed: 1 })
    };
    let cases = [
        (Expired::Oldest, false, groups(2, &[]), None),
        (Expired::Oldest, false, groups(2, &[(0, 6)]), None),
        (Expired::Oldest, false, groups(2, &[(0, 4)]), Some(Loss::Unread(4..6))),
        (Expired::Oldest, false, groups(1, &[(0, 0)]), Some(Loss::Unread(2..6))),
        (Expired::Oldest, false, groups(1, &[(0, 6)]), Some(Loss::MaybeUnread(2..6))),
        (Expired::Oldest, false, None, Some(Loss::MaybeUnread(2..6))),
        (Expired::All, false, groups(2, &[(0, 9)]), Some(Loss::All)),
        (Expired::All, true, None, None),
    ];
    for (expired, is_confirmed, groups, loss) in cases {
        let (mut fixture, id) = deleted();
        fixture.create(topic("__consumer_offsets", 2, 1));
        let settings = vec!["retention.bytes".to_owned()];
        let expiring = Some(Expiring { offsets: 2..6, settings: settings.clone(), is_confirmed });
        let mut request = request(&fixture, id, vec![(1, KeptLogReport { expired, expiring, ..log(true, 9, 9) })]);
        request.brokers.get_mut(&1).unwrap().groups = groups.clone();
        request.allows_partial = true;
        let expected = loss.map(|loss| vec![Missing::Expired { partition: 0, loss, settings }]);
        assert_eq!(undelete(&mut fixture, request).err(), expected, "{groups:?}");
    }
}

#[test]
fn a_topic_is_replaced_only_if_the_undelete_succeeds_and_it_is_kept() {
    let (mut fixture, id) = deleted();
    let recreate = |fixture: &mut Fixture, key: &str, value: &str| {
        fixture.create(CreatableTopic { configs: vec![(key.into(), Some(value.into()))], ..topic("t", 2, 1) }).topic_id
    };
    let replacement = Some(DeleteTopics { topics: vec![(Some("t".into()), ZERO_UUID)], ..DeleteTopics::default() });
    let configs = vec![("retention.ms".to_owned(), "7".to_owned())];
    let request = UndeleteTopic { replacement, configs, ..request(&fixture, id, vec![(1, log(true, 9, 9))]) };
    recreate(&mut fixture, "file.delete.delay.ms", "0");
    let error = fixture.submit(Request::UndeleteTopic(request.clone())).unwrap_err();
    assert_eq!(error.error, KafkaError::PolicyViolation);
    delete(&mut fixture, "t");

    let recreated = recreate(&mut fixture, "retention.ms", "7");
    assert!(undelete(&mut fixture, UndeleteTopic { brokers: Default::default(), ..request.clone() }).is_err());
    assert_eq!(fixture.image().topic_id("t"), Some(recreated));
    let mut consumed = request.clone();
    consumed.brokers.get_mut(&1).unwrap().groups = Some(GroupPositions { subscribed: 2, ..GroupPositions::default() });
    assert_eq!(undelete(&mut fixture, consumed), Err(vec![Missing::Consumers { groups: 2 }]));
    let (restored, _) = undelete(&mut fixture, request.clone()).unwrap();
    assert_eq!(undelete(&mut fixture, request.clone()).unwrap().0, restored, "a repeated request changes nothing");
    assert!(matches!(fixture.image().fate(recreated), Fate::Kept(_)));
    assert_eq!(fixture.image().topic_configs("t").unwrap().get("retention.ms").unwrap(), "7");

    let other = UndeleteTopic { configs: vec![("retention.ms".into(), "8".into())], ..request };
    assert_eq!(fixture.submit(Request::UndeleteTopic(other)).unwrap_err().error, KafkaError::InvalidRequest);
}

#[test]
fn a_lower_period_applies_to_earlier_deletions_unless_they_have_a_delay_of_their_own() {
    // The periods of a topic with the default, and of one with a delay of 5 seconds.
    for (earlier_ms_max, expected) in [(i64::MAX, [DAY_MS, 5_000]), (1_000, [1_000, 5_000]), (0, [0, 0])] {
        let (mut fixture, plain) = deleted();
        let configs = vec![("file.delete.delay.ms".into(), Some("5000".into()))];
        let own = fixture.create(CreatableTopic { configs, ..topic("own", 1, 1) }).topic_id;
        delete(&mut fixture, "own");
        let config = DeletedTopicsConfig { earlier_ms_max, ..KEEPING };
        let decision = Expiry::of(fixture.image(), fixture.now).sweep(config, fixture.image(), fixture.now);
        fixture.replay(&decision.map(|it| it.records).unwrap_or_default());
        let period = |id| fixture.image().deletion(id).map(|it| it.expires_ms - it.deleted_ms).unwrap();
        assert_eq!([plain, own].map(period), expected);
        assert!(fixture.image().deleted_partitions(plain).is_some());
    }
}

#[test]
fn a_marker_is_early_until_its_outcome_is_stored_or_the_deletion_is_old() {
    let (mut fixture, id) = deleted();
    let outcome =
        Outcome { producer_id: 7, producer_epoch: 4, is_commit: true, coordinator_epoch: 2, transaction_version: 0 };
    fixture.submit(Request::NoteOutcomes(vec![(id, outcome)])).unwrap();
    let deleted_ms = fixture.image().deletion(id).unwrap().deleted_ms;
    let asked = [("t", 8, 5), ("t", 7, 5), ("u", 8, 5), ("t", 8, 31_000), ("t", 8, -31_000)];
    let is_early = asked.map(|(topic, producer, ms)| fixture.image().is_marker_early(topic, producer, deleted_ms + ms));
    assert_eq!(is_early, [true, false, false, false, false]);
    // A transaction that follows an accepted marker must not lend its outcome to the one before it.
    for wall_ms in (0..100).map(|seconds| deleted_ms + seconds * 1_000) {
        let is_stored = fixture.image().needs_outcome("t", 8, wall_ms).next().is_some();
        assert_eq!(fixture.image().is_marker_early("t", 8, wall_ms), is_stored);
    }
}

#[test]
fn the_oldest_topics_beyond_the_limit_are_erased_together() {
    let mut fixture = Fixture::with_brokers(&[1]);
    let note = |at: u32| {
        let (id, next_id) = (Uuid::from_u128(0x100_0000 - u128::from(at)), Uuid::from_u128(0x100 + u128::from(at)));
        let (name, state, deleted_by) = (format!("t{at}"), DeletionState::Kept, String::new());
        let deletion = Deletion { id, name, next_id, state, deleted_ms: at.into(), expires_ms: i64::MAX, deleted_by };
        let (key, value) = deletion.entry();
        config_record(&Deletion::resource(id), key, Some(value))
    };
    fixture.replay(&Vec::from_iter((0..10_003).map(note)));
    let decision = Expiry::of(fixture.image(), fixture.now).sweep(KEEPING, fixture.image(), fixture.now);
    fixture.replay(&decision.unwrap().records);
    let kept = Vec::from_iter(fixture.image().kept_topics().map(|deletion| deletion.deleted_ms));
    assert_eq!((kept.len(), kept.iter().min()), (10_000, Some(&3)));
}
