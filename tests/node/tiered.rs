//! Tiered storage on one node with a directory as its store, where its own files are lost or move. `scripts/compat tiered` has stores that
//! fail, clusters, and Kafka beside us.

use crate::harness::client::Client;
use crate::harness::fixture::*;
use crate::node::undelete::{KEEPING, ask, list, missing, request, undelete};
use kafka_protocol::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use kafka_protocol::messages::{DeleteRecordsRequest, DeleteTopicsRequest};
use ottla_base::ids::{REMOTE_LOG_METADATA_TOPIC as METADATA, ZERO_UUID, uuid_to_text};
use ottla_base::work_memory;
use ottla_broker::boot::Options;
use ottla_metadata::requests::undelete::{Loss, Missing, Undelete, UndeleteRequest, UndeleteResponse};
use ottla_metadata::requests::{DeleteTopics, Request};
use ottla_record::compression::Compression;
use ottla_server::telemetry::metrics::TopicMeter;
use ottla_storage::log::LostOffsets;
use std::path::{Path, PathBuf};

const TOPIC: &str = "tiered";
const RECORDS: i64 = 6;
const MESSAGE_TOO_LARGE: i16 = 10;
const POLICY_VIOLATION: i16 = 44;

fn start(dir: &Path) -> Broker {
    start_with(dir, "store")
}

fn start_with(dir: &Path, store: &str) -> Broker {
    Broker::of(options(dir, store))
}

fn start_and(dir: &Path, settings: &[&str]) -> Broker {
    let mut options = options(dir, "store");
    options.overrides.extend(settings.iter().map(|setting| (*setting).to_owned()));
    Broker::of(options)
}

pub(crate) fn options(dir: &Path, store: &str) -> Options {
    let store = format!("rsm.config.storage.url=file://{}/{store}", dir.display());
    let dirs = format!("log.dirs={0}/a,{0}/b", dir.display());
    let often =
        ["remote.log.manager.task.interval.ms=20", "log.retention.check.interval.ms=20", "log.initial.task.delay.ms=0"];
    let small = "rlmm.config.remote.log.metadata.topic.num.partitions=2";
    Broker::options(dir, &[&often[..], &[&store, &dirs, small, "remote.fetch.max.wait.ms=50"]].concat())
}

fn offset(client: &mut Client, timestamp: i64) -> i64 {
    list_offsets_of(client, TOPIC, timestamp)
}

/// Creates the topic with one segment per record, and waits until only the remote store has these segments.
fn fill(client: &mut Client) {
    let configs =
        [("remote.storage.enable", "true"), ("internal.segment.bytes", "100"), ("local.retention.bytes", "1")];
    create(client, TOPIC, 1, &[&configs[..], &[("local.retention.ms", "1"), ("retention.ms", "-1")]].concat());
    for value in 0..RECORDS {
        assert_eq!(produce(client, TOPIC, batch_at(1_000 + value, &[&value.to_string()])).error_code, 0);
    }
    wait_for("the local segments are gone", || offset(client, -4) == RECORDS);
}

fn assert_is_complete(client: &mut Client) {
    assert_eq!(offset(client, -2), 0);
    for at in 0..RECORDS {
        wait_for("a remote record comes", || read(client, TOPIC, at) == [(at, at.to_string())]);
    }
    assert_eq!(offset(client, 1_003), 3);
}

fn topic_folders(store: &Path) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(store).unwrap().map(|it| it.unwrap().path());
    entries.filter(|it| it.is_dir() && !it.ends_with(".ottla-store")).collect()
}

fn wait_for_errors(broker: &Broker, meter: TopicMeter) {
    wait_for("the store is refused", || broker.node().unwrap().node().metrics.of_topics(meter).0 > 2);
}

fn log_dir(dir: &Path) -> PathBuf {
    ["a", "b"].map(|name| dir.join(name)).into_iter().find(|dir| dir.join("tiered-0").exists()).unwrap()
}

#[test]
fn remote_records_outlive_the_checkpoints_of_their_start_and_epochs() {
    let dir = tempfile::tempdir().unwrap();
    let broker = start(dir.path());
    fill(&mut broker.connect());
    broker.stop();
    for file in ["tiered-0/leader-epoch-checkpoint", "log-start-offset-checkpoint"] {
        let _ = std::fs::remove_file(log_dir(dir.path()).join(file));
    }
    assert!(!log_dir(dir.path()).join("tiered-0/leader-epoch-checkpoint").exists());
    assert_is_complete(&mut start(dir.path()).connect());
}

#[test]
fn a_tiered_log_moves_to_another_directory_with_its_start() {
    let dir = tempfile::tempdir().unwrap();
    let broker = start(dir.path());
    let client = &mut broker.connect();
    fill(client);
    let target = dir.path().join(if log_dir(dir.path()).ends_with("a") { "b" } else { "a" });
    assert_eq!(crate::node::moves::alter(client, &target, TOPIC, 0), 0);
    wait_for("it has moved", || target.join("tiered-0").exists());
    assert_is_complete(client);
    broker.stop();
    assert_is_complete(&mut start(dir.path()).connect());
}

#[test]
fn lost_metadata_moves_no_start_and_resets_no_consumer() {
    let dir = tempfile::tempdir().unwrap();
    let broker = start(dir.path());
    fill(&mut broker.connect());
    // Clients cannot delete the topic, but Kafka and earlier releases have let them.
    let request = Request::DeleteTopics(DeleteTopics {
        deleted_by: None,
        readable: Vec::new(),
        topics: vec![(Some(METADATA.to_owned()), ZERO_UUID)],
    });
    let deletion = broker.node().unwrap().node().controller.request_and_apply(request, 60_000);
    tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(deletion).unwrap();
    broker.stop();
    let broker = start(dir.path());
    let client = &mut broker.connect();
    // Once this record is uploaded, the tiering tasks have run with the recreated metadata topic.
    assert_eq!(produce(client, TOPIC, batch_at(2_000, &["new"])).error_code, 0);
    wait_for("the new record is tiered", || offset(client, -4) == RECORDS + 1);
    let response = fetch(client, TOPIC, 0);
    assert_eq!((response.error_code, response.log_start_offset, response.records.unwrap().len()), (0, 0, 0));
    wait_for("the new record comes", || read(client, TOPIC, RECORDS) == [(RECORDS, "new".to_owned())]);
}

#[test]
fn a_log_without_a_local_segment_continues_after_its_remote_ones() {
    let dir = tempfile::tempdir().unwrap();
    let broker = start(dir.path());
    fill(&mut broker.connect());
    broker.stop();
    std::fs::remove_file(log_dir(dir.path()).join(format!("tiered-0/{RECORDS:020}.log"))).unwrap();
    let broker = start(dir.path());
    assert_eq!(produce(&mut broker.connect(), TOPIC, batch(&["new"])).base_offset, RECORDS);
    assert_is_complete(&mut broker.connect());
}

#[test]
fn expired_segments_are_deleted_without_an_upload_while_the_store_is_down() {
    let dir = tempfile::tempdir().unwrap();
    let broker = start(dir.path());
    let (client, store) = (&mut broker.connect(), dir.path().join("store"));
    let _ = std::fs::remove_dir_all(&store);
    std::fs::write(&store, "no directory").unwrap();
    create(client, TOPIC, 1, &[("remote.storage.enable", "true"), ("internal.segment.bytes", "100")]);
    for timestamp in [1_000, 2_000, now_ms(), now_ms()] {
        assert_eq!(produce(client, TOPIC, batch_at(timestamp, &["v"])).error_code, 0);
    }
    let has_segment = |base: i64| log_dir(dir.path()).join(format!("tiered-0/{base:020}.log")).exists();
    wait_for("the old segments are gone", || !has_segment(0) && !has_segment(1));
    assert_eq!((offset(client, -2), has_segment(2)), (2, true));
}

#[test]
fn nothing_is_uploaded_to_a_directory_that_has_lost_its_volume() {
    let dir = tempfile::tempdir().unwrap();
    let broker = start(dir.path());
    let (client, store, away) = (&mut broker.connect(), dir.path().join("store"), dir.path().join("away"));
    fill(client);
    std::fs::rename(&store, &away).unwrap();
    assert_eq!(produce(client, TOPIC, batch_at(2_000, &["new"])).error_code, 0);
    let metrics = &broker.node().unwrap().node().metrics;
    wait_for("uploads are refused", || metrics.of_topics(TopicMeter::RemoteCopyErrors).0 > 2);
    assert!(!store.exists() && offset(client, -4) == RECORDS);
    std::fs::rename(&away, &store).unwrap();
    wait_for("the new record is tiered", || offset(client, -4) == RECORDS + 1);
}

#[test]
fn a_copy_that_is_missing_is_uploaded_again_before_its_local_segment_goes() {
    let dir = tempfile::tempdir().unwrap();
    let broker = start(dir.path());
    let client = &mut broker.connect();
    let configs = [("remote.storage.enable", "true"), ("internal.segment.bytes", "100"), ("retention.ms", "-1")];
    create(client, TOPIC, 1, &configs);
    for value in 0..RECORDS {
        assert_eq!(produce(client, TOPIC, batch_at(1_000 + value, &[&value.to_string()])).error_code, 0);
    }
    wait_for("the closed segments are copied", || offset(client, -5) == RECORDS - 2);
    broker.stop();
    let store = dir.path().join("store");
    std::fs::remove_dir_all(&store).unwrap();
    std::fs::create_dir(&store).unwrap();

    let broker = start(dir.path());
    let client = &mut broker.connect();
    assert_eq!(crate::node::configs::alter(client, TOPIC, &[("local.retention.ms", 0, Some("1"))]).0, 0);
    let metrics = &broker.node().unwrap().node().metrics;
    wait_for("uploads to the empty directory are refused", || metrics.of_topics(TopicMeter::RemoteCopyErrors).0 > 2);
    assert_eq!(offset(client, -4), 0);
    std::fs::write(store.join("restored"), "").unwrap();
    wait_for("the local segments are gone", || offset(client, -4) == RECORDS);
    assert_is_complete(client);
}

#[test]
fn an_older_copy_is_read_if_its_replacement_is_missing() {
    let dir = tempfile::tempdir().unwrap();
    let broker = start(dir.path());
    let client = &mut broker.connect();
    let configs = [("remote.storage.enable", "true"), ("internal.segment.bytes", "100"), ("retention.ms", "-1")];
    create(client, TOPIC, 1, &configs);
    for value in 0..=RECORDS {
        assert_eq!(produce(client, TOPIC, batch_at(1_000 + value, &[&value.to_string()])).error_code, 0);
    }
    wait_for("the closed segments are copied", || offset(client, -5) == RECORDS - 1);
    broker.stop();
    let store = dir.path().join("store");
    let right = dir.path().join("right");
    std::fs::rename(&store, &right).unwrap();
    std::fs::create_dir(&store).unwrap();
    std::fs::write(store.join("other"), "").unwrap();

    let broker = start(dir.path());
    let client = &mut broker.connect();
    assert_eq!(crate::node::configs::alter(client, TOPIC, &[("local.retention.ms", 0, Some("1"))]).0, 0);
    wait_for("the local segments are gone", || offset(client, -4) == RECORDS + 1);
    broker.stop();
    std::fs::rename(&store, dir.path().join("wrong")).unwrap();
    std::fs::rename(&right, &store).unwrap();
    assert_is_complete(&mut start(dir.path()).connect());
}

#[test]
fn the_metadata_topic_keeps_its_records_whatever_it_inherits() {
    let broker = Broker::with(&["log.retention.ms=1", "log.retention.bytes=1", "log.cleanup.policy=compact,delete"]);
    let node = broker.node().unwrap().node();
    create(&mut broker.connect(), "__remote_log_metadata", 1, &[]);
    let settings = node.replicas.settings("__remote_log_metadata", &node.metadata.image());
    assert_eq!((settings.retention_ms, settings.retention_bytes, settings.compact), (-1, -1, false));
}

#[test]
fn objects_are_removed_when_their_topic_is_deleted_and_not_when_it_is_only_unknown() {
    let dir = tempfile::tempdir().unwrap();
    let (log, backup) = (dir.path().join("a/__cluster_metadata-0"), dir.path().join("backup"));
    let broker = start(dir.path());
    wait_for("the metadata topic is made", || broker.node().unwrap().node().metadata.image().topic_count() == 1);
    broker.stop();
    assert!(std::process::Command::new("cp").arg("-r").args([&log, &backup]).status().unwrap().success());
    let broker = start(dir.path());
    fill(&mut broker.connect());
    broker.stop();
    std::fs::remove_dir_all(&log).unwrap();
    std::fs::rename(&backup, &log).unwrap();
    let topics = || topic_folders(&dir.path().join("store"));
    let unknown = topics();
    let broker = start_and(dir.path(), &["deleted.topic.retention.ms=0"]);
    fill(&mut broker.connect());
    assert_eq!(topics().len(), 2);
    delete(&mut broker.connect(), TOPIC);
    wait_for("the objects of the deleted topic go", || topics() == unknown);
    assert_eq!(std::fs::read_dir(unknown[0].join("0")).unwrap().count(), 3 * RECORDS as usize);
}

/// Deletes a tiered topic and waits until its objects are gone, which shows that sweeps have run since the call.
fn wait_for_sweeps(client: &mut Client, store: &Path) {
    let before = topic_folders(store).len();
    let configs = [("remote.storage.enable", "true"), ("internal.segment.bytes", "100"), ("file.delete.delay.ms", "0")];
    create(client, "brief", 1, &configs);
    (0..2).for_each(|_| assert_eq!(produce(client, "brief", batch(&["v"])).error_code, 0));
    wait_for("a copy", || list_offsets_of(client, "brief", -5) == 0);
    delete(client, "brief");
    wait_for("the copy to go", || topic_folders(store).len() <= before);
}

fn list_offsets_of(client: &mut Client, topic: &str, timestamp: i64) -> i64 {
    client.call(&list_offsets_request(topic, &[(0, timestamp)]), 9).topics[0].partitions[0].offset
}

#[test]
fn a_topic_returns_with_its_remote_segments_and_owns_their_objects() {
    let dir = tempfile::tempdir().unwrap();
    let store = dir.path().join("store");
    let broker = start_and(dir.path(), KEEPING);
    let client = &mut broker.connect();
    fill(client);
    let folders = topic_folders(&store);
    delete(client, TOPIC);
    wait_for_sweeps(client, &store);
    undelete(client, TOPIC, "other");
    wait_for("a remote record comes", || read(client, "other", 0) == [(0, "0".to_owned())]);
    delete(client, "other");
    broker.stop();

    let broker = start_and(dir.path(), KEEPING);
    let client = &mut broker.connect();
    undelete(client, "other", TOPIC);
    wait_for_sweeps(client, &store);
    assert_is_complete(client);
    assert_eq!(topic_folders(&store), folders, "nothing is copied");
    assert_eq!(std::fs::read_dir(folders[0].join("0")).unwrap().count(), 3 * RECORDS as usize);
    assert_eq!(delete_all_records(client, TOPIC), 0);
    wait_for("the inherited objects go", || topic_folders(&store).is_empty());
}

#[test]
fn a_topic_whose_remote_records_would_expire_returns_only_with_a_longer_retention() {
    let dir = tempfile::tempdir().unwrap();
    let broker = start_and(dir.path(), KEEPING);
    let client = &mut broker.connect();
    fill(client);
    delete(client, TOPIC);
    let expired = Missing::Expired { partition: 0, loss: Loss::All, settings: vec!["retention.ms".into()] };
    let response = ask(client, &request(TOPIC, TOPIC, true, &[("retention.ms", "60000")]));
    assert_eq!(response, Ok(UndeleteResponse::Incomplete(vec![expired])));
    undelete(client, TOPIC, TOPIC);
    assert_is_complete(client);
}

#[test]
fn a_log_that_yields_to_a_full_disk_returns_with_what_is_in_the_store() {
    for has_local_record in [false, true] {
        let dir = tempfile::tempdir().unwrap();
        let broker = start_and(dir.path(), &[KEEPING[0], "deleted.topic.free.disk.percent=100"]);
        let client = &mut broker.connect();
        fill(client);
        if has_local_record {
            // A record from the present time stays in the active segment, which is not uploaded.
            let kept = [("local.retention.ms", "3600000"), ("local.retention.bytes", "1000000")];
            set_topic_configs(client, &kept);
            assert_eq!(produce(client, TOPIC, batch_at(now_ms(), &["local"])).base_offset, RECORDS);
        }
        delete(client, TOPIC);
        wait_for("the log to yield", || list(client)[0].partitions_gone == 1);
        assert!(!list(client)[0].is_gone());
        let lost = Missing::Log { partition: 0, down: vec![], without_log: vec![1], offline: vec![], lost: 0 };
        assert_eq!(missing(client, TOPIC), Vec::from_iter(has_local_record.then_some(lost)));
        ask(client, &request(TOPIC, TOPIC, true, &[])).unwrap();
        wait_for("a leader", || offset(client, -1) == RECORDS);
        assert_is_complete(client);
        assert_eq!(produce(client, TOPIC, batch_at(now_ms(), &["new"])).base_offset, RECORDS);
    }
}

#[test]
fn a_rebuild_falls_back_to_the_last_segment_in_the_store_and_is_repeated_when_it_has_more() {
    let dir = tempfile::tempdir().unwrap();
    let broker = start_and(dir.path(), &[KEEPING[0], "deleted.topic.free.disk.percent=100"]);
    let client = &mut broker.connect();
    fill(client);
    delete(client, TOPIC);
    wait_for("the log to yield", || list(client)[0].partitions_gone == 1);
    let folder = topic_folders(&dir.path().join("store"))[0].join("0");
    let objects = std::fs::read_dir(folder).unwrap().map(|it| it.unwrap().path());
    let is_last =
        |path: &PathBuf| path.file_name().unwrap().to_string_lossy().starts_with(&format!("{:020}", RECORDS - 1));
    let away = Vec::from_iter(objects.filter(is_last).map(|path| (std::fs::read(&path).unwrap(), path)));
    away.iter().for_each(|(_, path)| std::fs::remove_file(path).unwrap());
    assert!(matches!(missing(client, TOPIC)[..], [Missing::Log { .. }]));
    away.iter().for_each(|(bytes, path)| std::fs::write(path, bytes).unwrap());
    undelete(client, TOPIC, TOPIC);
    assert_is_complete(client);
}

#[test]
fn a_log_that_was_rebuilt_while_the_original_was_away_does_not_hide_it() {
    let dir = tempfile::tempdir().unwrap();
    let broker = start_and(dir.path(), KEEPING);
    let client = &mut broker.connect();
    fill(client);
    set_topic_configs(client, &[("local.retention.ms", "3600000"), ("local.retention.bytes", "1000000")]);
    assert_eq!(produce(client, TOPIC, batch_at(now_ms(), &["local"])).base_offset, RECORDS);
    delete(client, TOPIC);
    broker.stop();
    let kept_log = || {
        let entries = ["a", "b"].into_iter().flat_map(|name| std::fs::read_dir(dir.path().join(name)).unwrap());
        entries.map(|it| it.unwrap().path()).find(|path| path.to_string_lossy().contains("/tiered-0.kept")).unwrap()
    };
    let (name, away) = (kept_log().file_name().unwrap().to_owned(), dir.path().join("away"));
    std::fs::rename(kept_log(), &away).unwrap();

    let broker = start_and(dir.path(), KEEPING);
    assert!(matches!(missing(&mut broker.connect(), TOPIC)[..], [Missing::Log { .. }]));
    broker.stop();
    // The rebuilt log goes into the directory that is searched first.
    std::fs::rename(kept_log(), dir.path().join("a").join(&name)).unwrap();
    std::fs::rename(&away, dir.path().join("b").join(&name)).unwrap();
    let broker = start_and(dir.path(), KEEPING);
    let client = &mut broker.connect();
    undelete(client, TOPIC, TOPIC);
    assert_eq!(offset(client, -1), RECORDS + 1);
}

fn set_topic_configs(client: &mut Client, configs: &[(&str, &str)]) {
    use kafka_protocol::messages::incremental_alter_configs_request::*;
    let set = |(key, value): &(&str, &str)| AlterableConfig::default().with_name(s(key)).with_value(Some(s(value)));
    let resource = AlterConfigsResource::default().with_resource_type(2).with_resource_name(s(TOPIC));
    let resource = resource.with_configs(configs.iter().map(set).collect());
    let response = client.call(&IncrementalAlterConfigsRequest::default().with_resources(vec![resource]), 1);
    assert_eq!(response.responses[0].error_code, 0);
}

#[test]
fn a_purge_erases_the_objects_and_the_records_of_an_undelete_that_failed() {
    let dir = tempfile::tempdir().unwrap();
    let broker = start_and(dir.path(), KEEPING);
    let client = &mut broker.connect();
    fill(client);
    delete(client, TOPIC);
    // The controller rejects the setting after the segments have been recorded under the new id.
    let configs = vec![("retention.ms".to_owned(), "long".to_owned())];
    let invalid = UndeleteRequest::Undelete(Undelete { topic: TOPIC.into(), configs, ..Undelete::default() });
    assert!(ask(client, &invalid).is_err());
    let purged = ask(client, &UndeleteRequest::Purge { topic: TOPIC.into(), id: None });
    assert!(matches!(purged, Ok(UndeleteResponse::Purged { .. })), "{purged:?}");
    wait_for("the objects go", || topic_folders(&dir.path().join("store")).is_empty());
    let request = DeleteTopicsRequest::default().with_topic_names(vec![name(METADATA)]).with_timeout_ms(10_000);
    wait_for("no segment is recorded", || client.call(&request, 5).responses[0].error_code == 0);
}

#[test]
fn a_wrong_store_takes_no_upload_and_finishes_no_deletion() {
    let dir = tempfile::tempdir().unwrap();
    let (right, wrong) = (dir.path().join("store"), dir.path().join("wrong"));
    std::fs::create_dir(&wrong).unwrap();
    std::fs::write(wrong.join("other"), "").unwrap();
    let broker = start(dir.path());
    fill(&mut broker.connect());
    broker.stop();

    let broker = start_with(dir.path(), "wrong");
    let client = &mut broker.connect();
    create(client, "new", 1, &[("remote.storage.enable", "true"), ("internal.segment.bytes", "100")]);
    for _ in 0..2 {
        assert_eq!(produce(client, "new", batch_at(now_ms(), &["v"])).error_code, 0);
    }
    wait_for_errors(&broker, TopicMeter::RemoteCopyErrors);
    assert_eq!(delete_all_records(client, TOPIC), 0);
    wait_for_errors(&broker, TopicMeter::RemoteDeleteErrors);
    assert_eq!(topic_folders(&wrong), [] as [PathBuf; 0]);
    broker.stop();

    let _broker = start(dir.path());
    let is_new = |folder: &PathBuf| folder.file_name().unwrap().to_string_lossy().starts_with("new-");
    wait_for("the right store catches up", || Vec::from_iter(topic_folders(&right).iter().map(is_new)) == [true]);
}

#[test]
fn another_url_is_used_once_it_shows_the_segments_or_is_accepted() {
    let dir = tempfile::tempdir().unwrap();
    let broker = start(dir.path());
    fill(&mut broker.connect());
    broker.stop();
    std::fs::rename(dir.path().join("store"), dir.path().join("moved")).unwrap();
    let broker = start_with(dir.path(), "moved");
    let client = &mut broker.connect();
    assert_eq!(produce(client, TOPIC, batch_at(2_000, &["moved"])).error_code, 0);
    wait_for("the moved store takes uploads", || offset(client, -4) == RECORDS + 1);
    broker.stop();

    let broker = start_with(dir.path(), "empty");
    let client = &mut broker.connect();
    assert_eq!(produce(client, TOPIC, batch_at(2_001, &["accepted"])).error_code, 0);
    wait_for_errors(&broker, TopicMeter::RemoteCopyErrors);
    std::fs::create_dir(dir.path().join("empty")).unwrap();
    std::fs::write(dir.path().join("empty/ottla-accepted"), "").unwrap();
    wait_for("the accepted store takes uploads", || offset(client, -4) == RECORDS + 2);
}

/// Deletes all records of partition 0, and returns the error code.
fn delete_all_records(client: &mut Client, topic: &str) -> i16 {
    let partitions = vec![DeleteRecordsPartition::default().with_offset(-1)];
    let topics = vec![DeleteRecordsTopic::default().with_name(name(topic)).with_partitions(partitions)];
    let request = DeleteRecordsRequest::default().with_topics(topics).with_timeout_ms(10_000);
    client.call(&request, 2).topics[0].partitions[0].error_code
}

#[test]
fn the_metadata_topic_is_neither_deleted_nor_truncated_while_segments_depend_on_it() {
    let dir = tempfile::tempdir().unwrap();
    let broker = start(dir.path());
    let (client, store, away) = (&mut broker.connect(), dir.path().join("store"), dir.path().join("away"));
    let request = DeleteTopicsRequest::default().with_topic_names(vec![name(METADATA)]).with_timeout_ms(10_000);
    let assert_is_kept = |client: &mut Client, words: &str| {
        let response = client.call(&request, 5).responses.remove(0);
        assert_eq!([response.error_code, delete_all_records(client, METADATA)], [POLICY_VIOLATION; 2]);
        assert!(response.error_message.unwrap().contains(words));
    };
    fill(client);
    assert_is_kept(client, "the topic tiered is tiered");
    assert_is_complete(client);

    std::fs::rename(&store, &away).unwrap();
    let off = [("remote.storage.enable", 0, Some("false")), ("remote.log.delete.on.disable", 0, Some("true"))];
    assert_eq!(crate::node::configs::alter(client, TOPIC, &off).0, 0);
    assert_is_kept(client, "still has segments of tiered");
    std::fs::rename(&away, &store).unwrap();
    wait_for("the topic may go", || client.call(&request, 5).responses[0].error_code == 0);
    assert_eq!(topic_folders(&store), [] as [PathBuf; 0]);
}

#[test]
fn the_metadata_topic_is_guarded_with_a_separate_controller_too() {
    let (dir, address) = (tempfile::tempdir().unwrap(), reserved_address());
    let environment = vec![("CLUSTER_ID".to_owned(), "b3R0bGEtY29tcGF0LXRlcw".to_owned())];
    let overrides = vec![
        "process.roles=controller".into(),
        "node.id=9".into(),
        "remote.log.storage.system.enable=true".into(),
        format!("listeners=CONTROLLER://{address}"),
        format!("controller.quorum.voters=9@{address}"),
        "controller.listener.names=CONTROLLER".into(),
    ];
    let of_controller = Options { overrides, environment: environment.clone(), ephemeral: true, ..Options::default() };
    let controller = ottla_broker::boot::start(of_controller).unwrap();
    let mut options = Options { environment, ..options(dir.path(), "store") };
    options.overrides.extend(["process.roles=broker", "listeners=PLAINTEXT://127.0.0.1:0"].map(String::from));
    options.overrides.push(format!("controller.quorum.bootstrap.servers={address}"));
    let broker = Broker::of(options);
    fill(&mut broker.connect());
    let request = DeleteTopicsRequest::default().with_topic_names(vec![name(METADATA)]).with_timeout_ms(10_000);
    assert_eq!(broker.connect().call(&request, 5).responses[0].error_code, POLICY_VIOLATION);
    broker.stop();
    controller.stop().unwrap();
}

/// Returns the offset ranges below `RECORDS + 3` that `accept-loss` could declare lost, or the reason why it cannot.
fn without_copy(broker: &Broker) -> Result<Vec<(i64, i64)>, String> {
    without_copy_from(broker, 0)
}

fn without_copy_from(broker: &Broker, start: i64) -> Result<Vec<(i64, i64)>, String> {
    let node = broker.node().unwrap().node();
    let replica = node.find_replica(TOPIC, 0).unwrap();
    let mut offsets = LostOffsets::default();
    offsets.add(start..RECORDS + 3);
    let asking = node.remote.as_ref().unwrap().without_copy(&replica, offsets);
    let left = tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(asking);
    Ok(left.map_err(|error| error.to_string())?.ranges().iter().map(|range| (range.start, range.end)).collect())
}

#[test]
fn only_offsets_whose_copy_the_store_denies_can_be_given_up() {
    let dir = tempfile::tempdir().unwrap();
    let broker = start(dir.path());
    fill(&mut broker.connect());
    let uncopied = (RECORDS, RECORDS + 3);
    assert_eq!(without_copy(&broker).unwrap(), [uncopied]);
    let partition = topic_folders(&topic_folders(&dir.path().join("store"))[0]).remove(0);
    let objects = std::fs::read_dir(partition).unwrap().map(|it| it.unwrap().path());
    let is_of_second = |path: &PathBuf| path.file_name().unwrap().to_str().unwrap().starts_with(&format!("{:020}", 1));
    let objects: Vec<_> = objects.filter(is_of_second).collect();
    assert_eq!(objects.len(), 3);
    for object in &objects[1..] {
        std::fs::remove_file(object).unwrap();
        assert!(without_copy(&broker).unwrap_err().contains("objects of the segment at offset 1"));
    }
    std::fs::remove_file(&objects[0]).unwrap();
    assert_eq!(without_copy(&broker).unwrap(), [(1, 2), uncopied]);
    std::fs::rename(dir.path().join("store"), dir.path().join("away")).unwrap();
    assert!(without_copy(&broker).is_err(), "an unmounted store does not prove that a copy is missing");
}

#[test]
fn copies_are_not_given_up_when_the_local_leader_epochs_are_lost() {
    let dir = tempfile::tempdir().unwrap();
    let broker = start(dir.path());
    fill(&mut broker.connect());
    broker.stop();
    std::fs::remove_file(log_dir(dir.path()).join("tiered-0/leader-epoch-checkpoint")).unwrap();
    assert_eq!(without_copy(&start(dir.path())).unwrap(), [(RECORDS, RECORDS + 3)]);
}

#[test]
fn offsets_are_not_given_up_at_any_stage_of_their_upload() {
    let dir = tempfile::tempdir().unwrap();
    let broker = start(dir.path());
    let client = &mut broker.connect();
    fill(client);
    std::fs::rename(dir.path().join("store"), dir.path().join("away")).unwrap();
    assert_eq!(without_copy_from(&broker, RECORDS).unwrap(), [(RECORDS, RECORDS + 3)]);
    assert_eq!(produce(client, TOPIC, batch_at(2_000, &["new"])).error_code, 0);
    wait_for("the upload has started", || without_copy_from(&broker, RECORDS).is_err());
    assert!(without_copy_from(&broker, RECORDS).unwrap_err().contains("may not be mounted"));

    // A directory in place of the manifest stops the upload after it has written the records.
    let node = broker.node().unwrap().node();
    let replica = node.find_replica(TOPIC, 0).unwrap();
    let id = node.remote.as_ref().unwrap().with_tiered(&replica, &replica.view().log, |tiered| {
        tiered.remote.all().find(|segment| segment.offsets.start == RECORDS).unwrap().key.id
    });
    let object = |store: &str, suffix: &str| {
        let partition = topic_folders(&topic_folders(&dir.path().join(store))[0]).remove(0);
        partition.join(format!("{RECORDS:020}-{}.{suffix}", uuid_to_text(id)))
    };
    std::fs::create_dir(object("away", "rsm-manifest")).unwrap();
    std::fs::rename(dir.path().join("away"), dir.path().join("store")).unwrap();
    wait_for("the records are uploaded", || object("store", "log").exists());
    let error = without_copy_from(&broker, RECORDS).unwrap_err();
    assert!(error.contains("an upload that did not finish"), "{error}");

    std::fs::remove_dir(object("store", "rsm-manifest")).unwrap();
    wait_for_ok("the upload has finished", || {
        without_copy(&broker).map(|left| assert_eq!(left, [(RECORDS + 1, RECORDS + 3)]))
    });
}

/// Creates the topic with one segment per batch, and waits until only the remote store has these segments.
fn fill_with(client: &mut Client, batches: impl IntoIterator<Item = bytes::Bytes>) {
    let configs = [
        ("remote.storage.enable", "true"),
        ("local.retention.bytes", "1"),
        ("local.retention.ms", "1"),
        ("retention.ms", "-1"),
        ("max.message.bytes", "20000000"),
    ];
    create(client, TOPIC, 1, &configs);
    for batch in batches {
        assert_eq!(produce(client, TOPIC, batch).error_code, 0);
        wait_for("the local segment is gone", || offset(client, -4) == end_offset(client, TOPIC));
    }
}

#[test]
fn a_large_remote_batch_is_loaded_only_within_the_memory_limit() {
    let dir = tempfile::tempdir().unwrap();
    let mut options = options(dir.path(), "store");
    // With this limit, a load may have 16 MiB.
    options.overrides.push("memory.limit.bytes=67108864".to_owned());
    let broker = Broker::of(options);
    let client = &mut broker.connect();
    let values = [17 << 20, 3 << 20].map(|bytes| "v".repeat(bytes));
    fill_with(client, values.iter().map(|value| batch_at(1_000, &[value])));
    wait_for("the smaller batch", || read(client, TOPIC, 1).first().is_some_and(|(_, value)| *value == values[1]));
    let errors = || broker.node().unwrap().node().metrics.of_topics(TopicMeter::RemoteFetchErrors).0;
    let before = errors();
    assert_eq!(list_offsets(client, TOPIC, &[(0, 1_000)])[0].error_code, MESSAGE_TOO_LARGE);
    assert!(errors() > before);
    assert_eq!(fetch(client, TOPIC, 0).error_code, MESSAGE_TOO_LARGE);
    wait_for("the smaller batch is still served", || !read(client, TOPIC, 1).is_empty());
}

#[test]
fn a_remote_search_beyond_the_memory_limit_returns_message_too_large() {
    in_own_process("node::tiered::a_remote_search_beyond_the_memory_limit_returns_message_too_large", || {
        let dir = tempfile::tempdir().unwrap();
        let broker = start(dir.path());
        let client = &mut broker.connect();
        // Skipping the first record fills the decoder's window of 2 MiB.
        let records = build(|b| {
            b.compression(Compression::Zstd(3)).append_kv(1_000, None, Some(&vec![0; 3 << 20]));
            b.append_kv(1_001, None, Some(b"wanted"));
        });
        fill_with(client, [records]);
        for (job_bytes, expected) in [(1 << 20, (MESSAGE_TOO_LARGE, -1)), (16 << 20, (0, 1))] {
            work_memory::limit(0, job_bytes);
            let found = list_offsets(client, TOPIC, &[(0, 1_001)]).remove(0);
            assert_eq!((found.error_code, found.offset), expected);
        }
    });
}
