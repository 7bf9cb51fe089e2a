//! Tests of the complete controller with a metadata log: startup, snapshots, lost files, and the replay of decisions.

use super::*;

fn params(dir: &Path, dynamic: bool) -> CoreParams {
    CoreParams {
        storage: Arc::new(DiskStorage::new(SyncMode::Durable)),
        log_dir: dir.to_owned(),
        directory_id: DIRECTORY,
        static_voters: if dynamic { VoterSet::default() } else { VoterSet::of_ids([1]) },
        controller_endpoints: vec![("CONTROLLER".into(), "localhost".into(), 9093)],
        config: config(),
        log: MetadataLogConfig::default(),
        raft: RaftParams::default(),
        snapshots: SnapshotConfig::default(),
    }
}

fn format(dir: &Path, dynamic: bool) {
    let voter = Voter {
        id: 1,
        directory_id: DIRECTORY,
        endpoints: vec![("CONTROLLER".into(), "localhost".into(), 9093)],
        kraft_versions: (0, 1),
    };
    let voters = VoterSet::new([voter]);
    let storage: Arc<dyn Storage> = Arc::new(DiskStorage::new(SyncMode::Durable));
    write_bootstrap(&*storage, dir, &activation::bootstrap_records(), dynamic.then_some(&voters), now(0)).unwrap();
}

fn open(dir: &Path, dynamic: bool) -> ControllerCore {
    ControllerCore::open(params(dir, dynamic), now(1000), Rng::from_seed(3)).unwrap()
}

fn submit(core: &mut ControllerCore, request: Request) -> Result<Response, ApiError> {
    core.request(42, &request, now(2000)).unwrap();
    let outputs = core.drive(now(2000)).unwrap();
    let done = outputs.completed.into_iter().find(|c| c.token == 42).expect("a quorum of one responds immediately");
    done.result
}

/// Registers and unfences broker 1; returns its epoch.
fn bring_up(core: &mut ControllerCore) -> i64 {
    let request = RegisterBroker { same_process: true, ..registration(1, 0x77) };
    let Response::BrokerRegistered { broker_epoch } = submit(core, Request::RegisterBroker(request)).unwrap() else {
        panic!()
    };
    let offset = core.image().last_offset();
    submit(core, Request::BrokerHeartbeat(heartbeat(1, broker_epoch, offset))).unwrap();
    broker_epoch
}

#[test]
fn first_startup_and_early_requests_share_one_group_of_syncs() {
    for dynamic in [false, true] {
        let dir = tempfile::tempdir().unwrap();
        format(dir.path(), dynamic);
        let mut core = open(dir.path(), dynamic);
        core.request(1, &Request::RegisterBroker(registration(1, 5)), now(1000)).unwrap();
        let outputs = core.drive(now(1001)).unwrap();
        assert_eq!(core.node().syncs(), 2, "the entry log and its directory entry are synced");
        // Offsets as in a log of Apache Kafka 4.3.1: LeaderChange (KRaftVersion, voters), nine bootstrap records.
        let first = if dynamic { 12 } else { 10 };
        assert_eq!(
            outputs.completed,
            [Completed { token: 1, result: Ok(Response::BrokerRegistered { broker_epoch: first }) }]
        );
        let (image, changes) = outputs.image.unwrap();
        assert_eq!(image.metadata_version().unwrap().0, 33);
        assert_eq!(image.last_offset(), first);
        assert!(changes.brokers.contains(&1) && changes.features);
        assert_eq!(core.node().epoch(), 1);
        let quorum = core.node().describe(now(1001));
        assert_eq!((quorum.leader_id, quorum.leader_epoch, quorum.high_watermark), (1, 1, first + 1));
        assert_eq!(quorum.voters[0].log_end_offset, first + 1);
        assert_eq!(quorum.voters[0].directory_id, if dynamic { DIRECTORY } else { ZERO_UUID });
        let mut beat = heartbeat(1, first, first);
        beat.cordoned_log_dirs = None;
        submit(&mut core, Request::BrokerHeartbeat(beat)).unwrap();
        assert_eq!(core.node().syncs(), 3);
        assert_eq!(core.next_deadline_ms(), Some(2000 + 9001), "the only deadline is the broker's session timeout");
    }
}

#[test]
fn a_new_password_is_synced_to_the_metadata_log_before_it_is_published() {
    use ottla_metadata::requests::{AlterUserScramCredentials, ScramUpsertion};
    let dir = tempfile::tempdir().unwrap();
    format(dir.path(), true);
    let mut core = open(dir.path(), true);
    bring_up(&mut core);
    assert!(core.node().log().flushed_offset() < core.node().log().end_offset());
    let upsertion = ScramUpsertion {
        user: "node".into(),
        mechanism: 2,
        iterations: 4096,
        salt: vec![1; 16].into(),
        salted_password: vec![2; 64].into(),
        keys: None,
    };
    let change = AlterUserScramCredentials { upsertions: vec![upsertion], ..Default::default() };
    submit(&mut core, Request::AlterUserScramCredentials(change)).unwrap();
    assert!(core.image().scram_credential(2, "node").is_some());
    assert_eq!(core.node().log().flushed_offset(), core.node().log().end_offset());
}

#[test]
fn restart_recovers_the_complete_state() {
    for (dynamic, clean) in [(false, true), (true, true), (false, false), (true, false)] {
        let dir = tempfile::tempdir().unwrap();
        format(dir.path(), dynamic);
        let mut core = open(dir.path(), dynamic);
        bring_up(&mut core);
        submit(&mut core, Request::CreateTopics(CreateTopics { topics: vec![topic("t", 2, 1)], validate_only: false }))
            .unwrap();
        let before = core.image().clone();
        if clean {
            core.close(now(3000)).unwrap();
        }
        drop(core);
        let mut core = open(dir.path(), dynamic);
        assert_eq!(*core.image(), before);
        let outputs = core.drive(now(4000)).unwrap();
        let (image, changes) = outputs.image.unwrap();
        assert!(image.same_state(&before));
        assert_eq!(changes.partitions.len(), 2, "everything in the first image is a change");
        assert_eq!(core.node().epoch(), 2);
        assert_eq!(image.last_offset(), before.last_offset() + 1, "one LeaderChange");
        assert_eq!(core.node().syncs(), 1);
    }
}

#[test]
fn snapshot_and_subsequent_log_restore_the_same_state() {
    let dir = tempfile::tempdir().unwrap();
    format(dir.path(), true);
    let mut core = open(dir.path(), true);
    bring_up(&mut core);
    let create =
        |name: &str| Request::CreateTopics(CreateTopics { topics: vec![topic(name, 1, 1)], validate_only: false });
    submit(&mut core, create("a")).unwrap();
    core.write_snapshot(now(2500)).unwrap();
    submit(&mut core, create("b")).unwrap();
    core.write_snapshot(now(2600)).unwrap();
    submit(&mut core, create("c")).unwrap();
    let before = core.image().clone();
    drop(core);
    let core = open(dir.path(), true);
    assert_eq!(*core.image(), before);
    assert_eq!(core.image().topics().map(|t| t.name.to_string()).collect::<Vec<_>>(), ["a", "b", "c"]);
    assert!(core.snapshot_id().unwrap().end_offset > 0);
}

#[test]
fn retention_deletes_old_metadata_covered_by_a_snapshot() {
    let start_after = |retention_ms: i64| {
        let dir = tempfile::tempdir().unwrap();
        format(dir.path(), true);
        let mut params = params(dir.path(), true);
        params.log.retention_ms = retention_ms;
        let mut core = ControllerCore::open(params, now(1000), Rng::from_seed(3)).unwrap();
        // The records are written at time 2000.
        bring_up(&mut core);
        core.write_snapshot(now(2500)).unwrap();
        let first = core.snapshot_id().unwrap().end_offset;
        let request = CreateTopics { topics: vec![topic("a", 1, 1)], validate_only: false };
        submit(&mut core, Request::CreateTopics(request)).unwrap();
        core.write_snapshot(now(5000)).unwrap();
        (core.node().log().start_offset(), first)
    };
    for retention_ms in [-1, 3000] {
        assert_eq!(start_after(retention_ms).0, 0, "{retention_ms}");
    }
    let (start, first) = start_after(2999);
    assert!(start > 0 && start == first);
}

#[test]
fn raft_restarts_at_the_log_end_in_a_higher_term_if_its_files_are_lost() {
    let dir = tempfile::tempdir().unwrap();
    format(dir.path(), false);
    let mut core = open(dir.path(), false);
    bring_up(&mut core);
    let before = core.image().clone();
    drop(core);
    let metadata = crate::raft::format::metadata_partition_dir(dir.path());
    for entry in std::fs::read_dir(&metadata).unwrap() {
        let path = entry.unwrap().path();
        if path.extension().is_some_and(|e| e == "raft") {
            std::fs::remove_file(path).unwrap();
        }
    }
    // Apache Kafka has been elected in epoch 9 since.
    std::fs::write(metadata.join("quorum-state"), r#"{"leaderId":1,"leaderEpoch":9,"votedId":-1,"data_version":1}"#)
        .unwrap();
    let mut core = open(dir.path(), false);
    assert_eq!(*core.image(), before);
    core.drive(now(5000)).unwrap();
    assert_eq!(core.node().epoch(), 10);
    drop(core);
    let mut core = open(dir.path(), false);
    core.drive(now(5000)).unwrap();
    assert_eq!(core.node().epoch(), 11, "the next startup continues from the new entry log");
}

#[test]
fn decided_and_replayed_state_match_for_random_requests() {
    let dir = tempfile::tempdir().unwrap();
    format(dir.path(), false);
    let mut core = open(dir.path(), false);
    bring_up(&mut core);
    let mut rng = Rng::from_seed(11);
    let mut published: Option<Arc<MetadataImage>> = None;
    let mut start: Option<Arc<MetadataImage>> = None;
    let mut merged = Changes::default();
    for step in 0..300u64 {
        let name = format!("t{}", rng.below(12));
        let request = match rng.below(5) {
            0 | 1 => Request::CreateTopics(CreateTopics {
                topics: vec![topic(&name, 1 + rng.below(4) as i32, 1)],
                validate_only: false,
            }),
            2 => Request::DeleteTopics(DeleteTopics {
                deleted_by: None,
                readable: Vec::new(),
                topics: vec![(Some(name), ZERO_UUID)],
            }),
            3 => Request::CreatePartitions(CreatePartitions {
                topics: vec![CreatePartitionsTopic { name, count: 1 + rng.below(8) as i32, assignments: None }],
                validate_only: false,
            }),
            _ => Request::IncrementalAlterConfigs(IncrementalAlterConfigs {
                resources: vec![(
                    ConfigResource::topic(name),
                    vec![AlterConfigOp {
                        name: "retention.ms".into(),
                        op: if rng.one_in(3) { OpType::Delete } else { OpType::Set },
                        value: Some(rng.below(9).to_string()),
                    }],
                )],
                validate_only: false,
                via: Via::Broker,
            }),
        };
        core.request(step, &request, now(3000 + step)).unwrap();
        if rng.one_in(3) {
            let outputs = core.drive(now(3000 + step)).unwrap();
            if let Some((image, changes)) = outputs.image {
                if let Some(before) = &published {
                    let compared = Changes::between(before, &image);
                    assert_eq!(changes, Changes { is_compared: false, ..compared }, "step {step}");
                    merged.merge(changes);
                } else {
                    start = Some(image.clone());
                }
                published = Some(image);
            }
        }
    }
    let all = Changes::between(&start.unwrap(), &published.unwrap());
    assert_eq!((&merged.topics_created, &merged.topics_deleted), (&all.topics_created, &all.topics_deleted));
    for (key, before) in &all.partitions {
        assert_eq!(merged.partitions.get(key), Some(before));
    }
    assert!(all.configs.is_subset(&merged.configs));
    core.drive(now(9000)).unwrap();
    let before = core.image().clone();
    let snapshot = before.to_records();
    let mut loader = MetadataLoader::default();
    for record in &snapshot {
        loader.replay(&record.record, 0, 1, 1).unwrap();
    }
    assert!(loader.image().same_state(&before));
    drop(core);
    assert_eq!(*open(dir.path(), false).image(), before);
}

#[test]
fn only_requests_that_exceed_the_batch_size_are_rejected() {
    let dir = tempfile::tempdir().unwrap();
    format(dir.path(), false);
    let mut core = open(dir.path(), false);
    bring_up(&mut core);
    let throttled: Vec<String> = (0..4000).map(|partition| format!("{partition}:1")).collect();
    let config = ("leader.replication.throttled.replicas".to_owned(), Some(throttled.join(",")));
    let mut create = |names: std::ops::Range<i32>| {
        let topics = names.map(|n| CreatableTopic { configs: vec![config.clone()], ..topic(&format!("t{n}"), 1, 1) });
        let request = CreateTopics { topics: topics.collect(), validate_only: false };
        submit(&mut core, Request::CreateTopics(request))
    };
    assert_eq!(create(0..400), Err(ApiError::bare(KafkaError::UnknownServerError)), "10 MB");
    assert!(create(400..410).is_ok());
    assert_eq!(core.image().topics().count(), 10);
}

#[test]
fn a_change_of_the_voters_is_audited_when_it_commits_and_not_after_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    format(dir.path(), true);
    let mut core = open(dir.path(), true);
    bring_up(&mut core);
    let mut voter = core.node().voters().get(1).unwrap().clone();
    voter.endpoints[0].2 = 9094;
    let alice = ottla_metadata::audit::Requester {
        principal: "User:alice".into(),
        address: [10, 0, 0, 7].into(),
        client_id: String::new(),
    };
    assert!(core.change_voters(Some(&alice), &VoterSet::new([voter]), now(2000)).unwrap().is_some());
    let audited = core.drive(now(2000)).unwrap().audit;
    let lines = Vec::from_iter(audited.iter().flat_map(|entry| entry.lines()));
    let change =
        r#"changed the endpoints of voter 1 from "CONTROLLER://localhost:9093" to "CONTROLLER://localhost:9094""#;
    assert_eq!(lines, [format!(r#""User:alice" at 10.0.0.7 {change}"#)]);
    core.close(now(2000)).unwrap();
    drop(core);
    assert!(open(dir.path(), true).drive(now(3000)).unwrap().audit.is_empty());
}
