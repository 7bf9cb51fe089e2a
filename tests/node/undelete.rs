//! Deleted topics are kept, brought back, and erased.

use crate::harness::client::Client;
use crate::harness::fixture::*;
use crate::node::observers::{create_at, second, until_snapshot};
use crate::node::security::{SETTINGS, acl, connect_at};
use crate::node::transactions::{ABORT, COMMIT, Producer};
use bytes::BytesMut;
use kafka_protocol::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use kafka_protocol::messages::*;
use ottla_base::errors::{ApiError, KafkaError};
use ottla_base::ids::Uuid;
use ottla_controller::wire;
use ottla_metadata::acl::{Operation, Permission, ResourceType};
use ottla_metadata::requests::undelete::*;
use ottla_protocol::api::PEER;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

/// Settings with which a node keeps deleted topics, however full this machine's disk is.
pub(crate) const KEEPING: &[&str] = &["deleted.topic.retention.ms=86400000", "deleted.topic.free.disk.percent=0"];
pub(crate) const NO_RETENTION_CHECK: &str = "log.initial.task.delay.ms=3600000";
const SNAPSHOTS: &str = "metadata.log.max.record.bytes.between.snapshots=500";

pub(crate) fn ask(client: &mut Client, request: &UndeleteRequest) -> Result<UndeleteResponse, ApiError> {
    let mut body = BytesMut::from(&[TAG][..]);
    wire::encode(request, &mut body).unwrap();
    client.send_body(PEER, 0, &body);
    wire::decode(&client.receive_frame().unwrap()[4..]).unwrap()
}

pub(crate) fn request(topic: &str, name: &str, allows_partial: bool, configs: &[(&str, &str)]) -> UndeleteRequest {
    let configs = configs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect();
    let (topic, name) = (topic.into(), Some(name.into()));
    UndeleteRequest::Undelete(Undelete { topic, name, allows_partial, configs, ..Undelete::default() })
}

fn replacing(topic: &str) -> UndeleteRequest {
    UndeleteRequest::Undelete(Undelete { topic: topic.into(), replaces: true, ..Undelete::default() })
}

/// Restores `topic` completely as `name`, and returns its new id.
pub(crate) fn undelete(client: &mut Client, topic: &str, name: &str) -> Uuid {
    match ask(client, &request(topic, name, false, &[])) {
        Ok(UndeleteResponse::Restored(restored)) => restored.id,
        other => panic!("{other:?}"),
    }
}

pub(crate) fn missing(client: &mut Client, topic: &str) -> Vec<Missing> {
    match ask(client, &request(topic, topic, false, &[])).unwrap() {
        UndeleteResponse::Incomplete(missing) => missing,
        _ => Vec::new(),
    }
}

pub(crate) fn list(client: &mut Client) -> Vec<Listed> {
    let Ok(UndeleteResponse::Listed(listed)) = ask(client, &UndeleteRequest::List) else { panic!() };
    listed
}

fn purge(topic: &str) -> UndeleteRequest {
    UndeleteRequest::Purge { topic: topic.into(), id: None }
}

/// Returns the names of the directories of partition 0 of `topic`, in any state.
fn logs(dir: &Path, topic: &str) -> Vec<String> {
    let names = std::fs::read_dir(data(dir, "")).unwrap().map(|it| it.unwrap().file_name().into_string().unwrap());
    names.filter(|name| name.starts_with(&format!("{topic}-0"))).collect()
}

fn first_segment(dir: &Path, topic: &str) -> std::fs::Metadata {
    std::fs::metadata(data(dir, &format!("{topic}-0/00000000000000000000.log"))).unwrap()
}

fn texts(client: &mut Client, topic: &str, offset: i64) -> Vec<String> {
    wait_for("a leader", || fetch(client, topic, offset).error_code == 0);
    read(client, topic, offset).into_iter().map(|(_, value)| value).collect()
}

/// Creates a topic with the records "a", "b" and "c", deletes it, and returns its id.
fn deleted(client: &mut Client, topic: &str, configs: &[(&str, &str)]) -> Uuid {
    let id = create(client, topic, 2, configs);
    ["a", "b", "c"].into_iter().for_each(|value| assert_eq!(produce(client, topic, batch(&[value])).error_code, 0));
    delete(client, topic);
    id
}

#[test]
fn a_topic_returns_as_a_new_one_with_its_own_files_and_settings_but_without_its_deleted_records() {
    let dir = tempfile::tempdir().unwrap();
    let broker = Broker::on(dir.path(), KEEPING);
    let client = &mut broker.connect();
    let old = create(client, "t", 2, &[("retention.ms", "-1")]);
    ["a", "b", "c"].into_iter().for_each(|value| assert_eq!(produce(client, "t", batch(&[value])).error_code, 0));
    let topic = DeleteRecordsTopic::default().with_name(name("t"));
    let topic = topic.with_partitions(vec![DeleteRecordsPartition::default().with_offset(1)]);
    client.call(&DeleteRecordsRequest::default().with_topics(vec![topic]).with_timeout_ms(60_000), 2);
    let segment = first_segment(dir.path(), "t");
    delete(client, "t");
    let [listed] = &list(client)[..] else { panic!() };
    let deletion = &listed.deletion;
    assert_eq!((deletion.id, &*deletion.deleted_by), (old, "User:ANONYMOUS"));
    assert_eq!((listed.partitions, listed.bytes, listed.partitions_without_log), (2, segment.len(), 0));
    assert_eq!(deletion.expires_ms - deletion.deleted_ms, 86_400_000);

    // The name is free at once.
    create(client, "t", 1, &[]);
    let taken = ask(client, &request("t", "t", false, &[])).unwrap_err();
    assert_eq!(taken.error, KafkaError::TopicAlreadyExists);
    assert!(taken.to_string().contains(&ottla_base::ids::uuid_to_text(old)), "{taken}");
    let new = undelete(client, "t", "u");
    assert_ne!(new, old);
    assert_eq!(undelete(client, "t", "u"), new, "a repeated request succeeds");
    let changed = ask(client, &request("t", "u", false, &[("retention.ms", "5")]));
    assert_eq!(changed.unwrap_err().error, KafkaError::InvalidRequest, "its setting would not be applied");
    assert_eq!(texts(client, "u", 1), ["b", "c"]);
    assert_eq!(fetch(client, "u", 0).error_code, KafkaError::OffsetOutOfRange.code());
    assert_eq!(first_segment(dir.path(), "u").ino(), segment.ino());
    assert_eq!(produce(client, "u", batch(&["d"])).base_offset, 3);
    assert_eq!((end_offset(client, "t"), list(client)), (0, Vec::new()));
    let image = broker.node().unwrap().node().metadata.image_full();
    assert_eq!(image.topic_configs("u").unwrap().get("retention.ms").unwrap(), "-1");

    delete(client, "u");
    undelete(client, "u", "u");
    assert_eq!(texts(client, "u", 1), ["b", "c", "d"]);
}

#[test]
fn a_topic_returns_after_a_crash_before_or_after_its_undelete() {
    let dir = tempfile::tempdir().unwrap();
    let broker = Broker::on(dir.path(), KEEPING);
    deleted(&mut broker.connect(), "t", &[]);
    let before = crashed_copy(dir.path());
    let id = undelete(&mut broker.connect(), "t", "t");
    for copy in [before, crashed_copy(dir.path())] {
        let broker = Broker::on(copy.path(), KEEPING);
        assert_eq!(undelete(&mut broker.connect(), "t", "t"), id);
        assert_eq!(texts(&mut broker.connect(), "t", 0), ["a", "b", "c"]);
    }
}

#[test]
fn a_transaction_that_the_deletion_left_open_ends_as_its_producer_decided() {
    for (result, aborted) in [(COMMIT, vec![]), (ABORT, vec![0])] {
        let broker = Broker::with(KEEPING);
        let (mut producer, client) = (Producer::first(&broker), &mut broker.connect());
        assert_eq!(producer.write(), 0);
        delete(client, "t");
        assert!(matches!(missing(client, "t")[..], [Missing::Transaction { partition: 0, first_offset: 0, .. }]));
        assert_eq!(producer.end(result), 0);
        wait_for("the outcome", || missing(client, "t").is_empty());
        assert_eq!(producer.stable(), (2, aborted));
    }
}

#[test]
fn a_transaction_ends_in_the_deleted_topic_although_a_new_one_has_its_name() {
    let broker = Broker::with(KEEPING);
    let (mut producer, client) = (Producer::first(&broker), &mut broker.connect());
    assert_eq!(producer.write(), 0);
    delete(client, "t");
    create(client, "t", 1, &[]);
    assert_eq!((producer.end(COMMIT), producer.settled()), (0, 1));
    undelete(client, "t", "u");
    let read = client.call(&fetch_request(&[("u", 0, 0)]).with_isolation_level(1), 12);
    let read = &read.responses[0].partitions[0];
    assert_eq!((read.last_stable_offset, read.aborted_transactions.iter().flatten().count()), (2, 0));
}

#[test]
fn a_producer_may_retry_or_start_again_in_a_restored_topic() {
    let broker = Broker::with(KEEPING);
    let client = &mut broker.connect();
    create(client, "t", 1, &[]);
    let ((id, epoch), sent_ms) = (producer_id(client), now_ms());
    let record = |sequence, later_ms: i64| {
        build(|b| _ = b.producer(id, epoch, sequence).append_kv(sent_ms + later_ms, None, Some(b"v")))
    };
    assert_eq!([0, 1].map(|sequence| produce(client, "t", record(sequence, 0)).base_offset), [0, 1]);
    delete(client, "t");
    undelete(client, "t", "t");
    let sent = [(1, 0), (0, 1), (1, 1), (1, 1)];
    assert_eq!(
        sent.map(|(sequence, later_ms)| produce(client, "t", record(sequence, later_ms)).base_offset),
        [1, 2, 3, 3]
    );
    assert_eq!(produce(client, "t", record(7, 1)).error_code, KafkaError::OutOfOrderSequenceNumber.code());
}

#[test]
fn a_topic_that_retention_would_empty_returns_only_with_a_longer_or_a_confirmed_retention() {
    let broker = Broker::with(&[KEEPING, &[NO_RETENTION_CHECK]].concat());
    let client = &mut broker.connect();
    let hour_old = |client: &mut Client, topic: &str, configs: &[(&str, &str)]| {
        create(client, topic, 1, configs);
        produce(client, topic, build(|b| _ = b.append_kv(now_ms() - 3_600_000, Some(b"k"), Some(b"old"))));
        delete(client, topic);
    };
    let expired = |setting: &str| {
        let expired = Missing::Expired { partition: 0, loss: Loss::All, settings: vec![setting.to_owned()] };
        Ok(UndeleteResponse::Incomplete(vec![expired]))
    };
    hour_old(client, "t", &[("retention.ms", "60000")]);
    hour_old(client, "young", &[]);
    hour_old(client, "compacted", &[("cleanup.policy", "compact"), ("retention.ms", "60000")]);
    let deleting = [("cleanup.policy", "compact,delete"), ("retention.ms", "60000")];
    let rejected: [(&str, &[_], &str); 5] = [
        ("t", &[], "retention.ms"),
        ("t", &[("retention.ms", "120000")], "retention.ms"),
        ("young", &[("retention.ms", "60000")], "retention.ms"),
        ("young", &[("retention.bytes", "0")], "retention.bytes"),
        ("compacted", &deleting, "retention.ms"),
    ];
    for (topic, configs, setting) in rejected {
        assert_eq!(ask(client, &request(topic, topic, true, configs)), expired(setting), "{topic} {configs:?}");
    }
    let invalid = ask(client, &request("t", "t", false, &[("retention.ms", "long")]));
    assert_eq!(invalid.unwrap_err().error, KafkaError::InvalidConfig);
    let confirmed = ask(client, &request("t", "t", false, &[("retention.ms", "60000")]));
    assert!(matches!(&confirmed, Ok(UndeleteResponse::Restored(it)) if it.expiring == [0]), "{confirmed:?}");
    delete(client, "t");
    ask(client, &request("t", "t", false, &[("retention.ms", "-1")])).unwrap();
    assert_eq!(texts(client, "t", 0), ["old"]);
}

#[test]
fn a_recreated_topic_is_replaced_in_one_step_and_kept() {
    let broker = Broker::with(KEEPING);
    let client = &mut broker.connect();
    deleted(client, "t", &[]);
    let recreated = create(client, "t", 1, &[]);
    produce(client, "t", batch(&["meanwhile"]));
    let Ok(UndeleteResponse::Restored(restored)) = ask(client, &replacing("t")) else { panic!() };
    assert_eq!((restored.partitions, restored.replaced), (2, Some(recreated)));
    let again = ask(client, &replacing("t"));
    assert!(
        matches!(&again, Ok(UndeleteResponse::Restored(it)) if it.id == restored.id && it.is_repeated),
        "{again:?}"
    );
    assert_eq!(texts(client, "t", 0), ["a", "b", "c"]);
    undelete(client, "t", "rest");
    assert_eq!(texts(client, "rest", 0), ["meanwhile"]);
}

#[test]
fn a_lower_period_erases_earlier_deletions_but_a_development_nodes_default_does_not() {
    let dir = tempfile::tempdir().unwrap();
    let broker = Broker::on(dir.path(), KEEPING);
    deleted(&mut broker.connect(), "t", &[]);
    broker.stop();
    let mut options = Broker::options(dir.path(), &[KEEPING[1]]);
    declare_development(&mut options);
    let broker = Broker::of(options);
    assert_eq!(list(&mut broker.connect()).len(), 1);
    broker.stop();

    let broker = Broker::on(dir.path(), &["deleted.topic.retention.ms=3600000", KEEPING[1]]);
    let period = |listed: &Listed| listed.deletion.expires_ms - listed.deletion.deleted_ms;
    wait_for("the earlier expiry", || period(&list(&mut broker.connect())[0]) == 3_600_000);
    broker.stop();
    let broker = Broker::on(dir.path(), &["deleted.topic.retention.ms=0", KEEPING[1]]);
    wait_for("the erasure", || logs(dir.path(), "t").is_empty() && list(&mut broker.connect()).is_empty());
}

#[test]
fn records_that_a_partial_undelete_has_given_up_do_not_return_with_their_broker() {
    let (first_dir, second_dir) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let first = Broker::on(first_dir.path(), KEEPING);
    let broker = second(&first, second_dir.path(), KEEPING);
    let client = &mut first.connect();
    create_at(client, "t", &[1, 2]);
    assert_eq!(produce(client, "t", batch(&["shared"])).error_code, 0);
    broker.stop();
    wait_for("a write without the follower", || produce(client, "t", batch(&["given up"])).error_code == 0);
    delete(client, "t");
    first.stop();
    // The controller's node must run, so its log stands in for that of a stopped broker by being away.
    let [kept] = &logs(first_dir.path(), "t")[..] else { panic!() };
    let (place, away) = (data(first_dir.path(), kept), first_dir.path().join("away"));
    std::fs::rename(&place, &away).unwrap();

    let first = Broker::on(first_dir.path(), KEEPING);
    let broker = second(&first, second_dir.path(), KEEPING);
    let restored = ask(&mut first.connect(), &request("t", "t", true, &[]));
    assert!(matches!(&restored, Ok(UndeleteResponse::Restored(it)) if !it.given_up.is_empty()), "{restored:?}");
    assert_eq!(texts(&mut broker.connect(), "t", 0), ["shared"]);
    delete(&mut first.connect(), "t");
    broker.stop();
    first.stop();
    for newer in logs(first_dir.path(), "t") {
        std::fs::remove_dir_all(data(first_dir.path(), &newer)).unwrap();
    }
    std::fs::rename(&away, &place).unwrap();

    let first = Broker::on(first_dir.path(), KEEPING);
    ask(&mut first.connect(), &request("t", "t", true, &[])).unwrap();
    assert_eq!(texts(&mut first.connect(), "t", 0), ["shared"]);
}

#[test]
fn an_explicit_delay_a_purge_and_a_full_disk_remove_the_files() {
    let dir = tempfile::tempdir().unwrap();
    let broker = Broker::on(dir.path(), KEEPING);
    let client = &mut broker.connect();
    deleted(client, "brief", &[("file.delete.delay.ms", "100")]);
    wait_for("the expiry", || logs(dir.path(), "brief").is_empty() && list(client).is_empty());
    let id = deleted(client, "purged", &[]);
    assert_eq!(ask(client, &purge("purged")), Ok(UndeleteResponse::Purged { ids: vec![id], pending_brokers: vec![] }));
    assert_eq!(logs(dir.path(), "purged"), [""; 0]);
    deleted(client, "t", &[]);
    broker.stop();

    let broker = Broker::on(dir.path(), &["deleted.topic.free.disk.percent=100"]);
    let client = &mut broker.connect();
    wait_for("the logs to yield", || list(client)[0].partitions_without_log == 2);
    assert!(list(client)[0].is_gone() && list(client)[0].brokers_low_on_space == [1]);
    let lost = [0, 1]
        .map(|partition| Missing::Log { partition, down: vec![], without_log: vec![1], offline: vec![], lost: 0 })
        .to_vec();
    assert_eq!(missing(client, "t"), lost);
    create(client, "t", 1, &[]);
    let unkept = ask(client, &replacing("t")).unwrap_err();
    assert!(unkept.to_string().contains("too little free disk space"), "{unkept}");
    let partial = ask(client, &request("t", "u", true, &[]));
    assert!(matches!(partial, Ok(UndeleteResponse::Restored(it)) if it.given_up == lost));
    assert_eq!(end_offset(client, "u"), 0);
}

#[test]
fn a_development_node_keeps_nothing_unless_it_is_told_to() {
    for (settings, kept) in [(&[][..], 0), (KEEPING, 1)] {
        let dir = tempfile::tempdir().unwrap();
        let mut options = Broker::options(dir.path(), settings);
        declare_development(&mut options);
        let broker = Broker::of(options);
        deleted(&mut broker.connect(), "t", &[]);
        assert_eq!(list(&mut broker.connect()).len(), kept);
    }
}

#[test]
fn a_dynamic_retention_is_rejected_because_it_would_have_no_effect() {
    use incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
    let setting = AlterableConfig::default().with_name(s("deleted.topic.retention.ms")).with_value(Some(s("0")));
    let resource = AlterConfigsResource::default().with_resource_type(4).with_configs(vec![setting]);
    let broker = Broker::start();
    let response = broker.connect().call(&IncrementalAlterConfigsRequest::default().with_resources(vec![resource]), 1);
    assert!(response.responses[0].error_message.as_deref().is_some_and(|it| it.contains("dynamically")));
}

#[test]
fn a_broker_that_missed_the_deletion_in_a_snapshot_keeps_adopts_or_erases_its_logs() {
    let (first_dir, second_dir) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let first = Broker::on(first_dir.path(), &[KEEPING, &[SNAPSHOTS]].concat());
    let broker = second(&first, second_dir.path(), KEEPING);
    let client = &mut broker.connect();
    for (topic, brokers) in [("alone", &[2][..]), ("both", &[2, 1]), ("purged", &[2])] {
        create_at(client, topic, brokers);
        assert_eq!(produce(client, topic, batch(&["a"])).error_code, 0);
    }
    let segment = first_segment(second_dir.path(), "both");
    broker.stop();

    let client = &mut first.connect();
    wait_for("the other replica to lead", || produce(client, "both", batch(&["b"])).error_code == 0);
    ["alone", "both", "purged"].into_iter().for_each(|topic| delete(client, topic));
    assert_eq!(
        missing(client, "alone"),
        [Missing::Log { partition: 0, down: vec![2], without_log: vec![], offline: vec![], lost: 0 }]
    );
    let id = undelete(client, "both", "back");
    assert_eq!(texts(client, "back", 0), ["a", "b"]);
    let purged = ask(client, &purge("purged"));
    assert!(matches!(purged, Ok(UndeleteResponse::Purged { pending_brokers, .. }) if pending_brokers == [2]));
    let metadata = &first.node().unwrap().node().metadata;
    until_snapshot(client, first_dir.path(), "filler", metadata.applied());

    let broker = second(&first, second_dir.path(), &[KEEPING, &["log.segment.delete.delay.ms=86400000"]].concat());
    wait_for("the ISR to grow", || metadata.image().partition(id, 0).unwrap().isr.len() == 2);
    assert_eq!(first_segment(second_dir.path(), "back").ino(), segment.ino());
    undelete(client, "alone", "alone");
    assert_eq!(texts(&mut broker.connect(), "alone", 0), ["a"]);
    wait_for("the purged log to go, whatever the delay", || logs(second_dir.path(), "purged").is_empty());
}

fn allow(admin: &mut Client, permissions: impl IntoIterator<Item = (Operation, String)>) {
    let allow = |(operation, name): (Operation, String)| {
        let kind = if name == "kafka-cluster" { ResourceType::Cluster } else { ResourceType::Topic };
        acl(Permission::Allow, "alice", operation, kind, &name)
    };
    admin.call(&CreateAclsRequest::default().with_creations(permissions.into_iter().map(allow).collect()), 3);
}

fn denied(result: Result<UndeleteResponse, ApiError>) -> bool {
    result.is_err_and(|it| it.error == KafkaError::TopicAuthorizationFailed)
}

#[test]
fn only_an_administrator_or_a_deleter_who_could_read_the_topic_gets_its_records() {
    use Operation::{Alter, Create, Delete, Read};
    let broker = Broker::with(&[SETTINGS, KEEPING].concat());
    let (admin, alice) = (&mut connect_at(broker.address, "admin"), &mut connect_at(broker.address, "alice"));
    let topics = ["own", "unreadable", "foreign"];
    topics.into_iter().for_each(|topic| _ = create(admin, topic, 1, &[]));
    allow(admin, [(Read, "own"), (Delete, "own"), (Delete, "unreadable")].map(|(it, topic)| (it, topic.to_owned())));
    ["own", "unreadable"].into_iter().for_each(|topic| delete(alice, topic));
    delete(admin, "foreign");
    allow(admin, topics.into_iter().flat_map(|topic| [Read, Delete, Create].map(|it| (it, topic.to_owned()))));
    let listed = list(alice).into_iter().map(|it| (it.deletion.name, it.may_undelete, it.is_size_hidden));
    let expected = [("foreign", false), ("own", true), ("unreadable", false)];
    assert_eq!(Vec::from_iter(listed), expected.map(|(name, may)| (name.to_owned(), may, true)));
    assert_eq!(topics.map(|topic| denied(ask(alice, &request(topic, topic, false, &[])))), [false, true, true]);
    allow(admin, [(Alter, "kafka-cluster".to_owned())]);
    undelete(alice, "foreign", "foreign");
    let renamed = ask(admin, &request("unreadable", "other", false, &[]));
    assert!(matches!(&renamed, Ok(UndeleteResponse::Restored(it)) if it.has_other_acls), "{renamed:?}");
}

#[test]
fn each_permission_is_needed() {
    use Operation::{Alter, Create, Delete, Describe, Read, Write};
    let broker = Broker::with(&[SETTINGS, KEEPING].concat());
    let admin = &mut connect_at(broker.address, "admin");
    let needed = [(Read, "old"), (Delete, "old"), (Create, "new"), (Write, "new"), (Delete, "new")];
    let alice = &mut connect_at(broker.address, "alice");
    deleted(admin, "hidden", &[]);
    allow(admin, [(Alter, "kafka-cluster".to_owned())]);
    assert!(list(alice).is_empty() && denied(ask(alice, &purge("hidden"))));
    for left_out in 0..=needed.len() {
        let topic = |role: &str| format!("{role}{left_out}");
        deleted(admin, &topic("old"), &[]);
        let granted = needed.iter().enumerate().filter(|(at, _)| *at != left_out).map(|(_, it)| *it);
        allow(admin, granted.chain([(Describe, "old")]).map(|(operation, role)| (operation, topic(role))));
        let wanted = Undelete { topic: topic("old"), name: Some(topic("new")), replaces: true, ..Undelete::default() };
        let result = ask(alice, &UndeleteRequest::Undelete(wanted));
        assert!(if left_out < needed.len() { denied(result) } else { result.is_ok() }, "{left_out}");
    }
    let left = Vec::from_iter(list(alice).into_iter().map(|it| it.deletion.name));
    assert_eq!(left, ["old0", "old1", "old2", "old3", "old4"]);

    let mut body = BytesMut::from(&[KEPT_LOGS_TAG][..]);
    wire::encode(
        &KeptLogsRequest { metadata_offset: 0, question: KeptLogsQuestion::Sizes, wanted: Undelete::default() },
        &mut body,
    )
    .unwrap();
    alice.send_body(PEER, 0, &body);
    let response: Result<KeptLogs, ApiError> = wire::decode(&alice.receive_frame().unwrap()[4..]).unwrap();
    assert_eq!(response.unwrap_err().error, KafkaError::ClusterAuthorizationFailed);
}
