//! The current build opens all data that a release has stored, across any number of shutdowns and kills.
//!
//! `format-N.tar.gz` holds directories that the release with data format N wrote: a single node's and those of a cluster of
//! three, each stopped cleanly and killed. `scripts/keep-format` makes such an archive: it runs the ignored test below, which has the
//! binary serve and fills it by [`fill`]. [`check`] knows what has to be there. All releases but the first also have
//! the directories of [`secured`]. Since format version 3 there are those of [`schemas`] and [`tiered`], and a cluster that has taken
//! over Kafka's metadata logs. Version 4 adds those of [`corrupt`] and [`controls`], and a cluster after `ottla
//! recover-quorum`. Version 5 adds an accepted loss, the seed of [`copied`], and the checksums and entries of
//! [`recovery`]. Version 6 adds the entries of [`histories`], the directory of [`settings`], and a seed that detects
//! its own truncation. Version 8 adds the directory of [`deleted`]. [`lookups`] has archives of its own.
//! [`peer`], [`brokers`] and [`replicas`] hold the bytes between nodes, and [`notes`] those of short-lived files.

mod brokers;
mod controls;
mod copied;
mod corrupt;
mod deleted;
mod histories;
mod lookups;
mod notes;
mod peer;
mod recovery;
mod replicas;
mod schemas;
mod secured;
mod settings;
mod tiered;

use crate::harness::client::Client;
use crate::harness::fixture::*;
use crate::node::admin_listener::send;
use crate::node::quotas;
use bytes::Bytes;
use kafka_protocol::messages::alter_user_scram_credentials_request::ScramCredentialUpsertion;
use kafka_protocol::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use kafka_protocol::messages::*;
use ottla_broker::boot::Options;
use ottla_net::time::MovableClock;
use ottla_protocol::messages::{OffsetCommitRequest, OffsetFetchRequest, offset_commit_request, offset_fetch_request};
use ottla_record::batch::{BatchError, batches, for_each_record};
use ottla_record::compression::{Compression, CompressionType};
use serde_json::Value;
use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::Arc;

const CLUSTER_ID: &str = "k3pt_by_releases_00000";
/// The fixed timestamp of the records. Their topics use `KEPT`, so that retention does not delete them.
const TIME: i64 = 1_700_000_000_000;
const KEPT: (&str, &str) = ("retention.ms", "-1");
/// The archive of the first release, which has no logins, no transactions, and only classic groups.
const FIRST_RELEASE: &str = "format-1.tar.gz";
/// The last release that let a topic have `remote.storage.enable=true` without a store. Its archive has the directory
/// `tiered`.
pub(crate) const LAST_WITH_TIERED_TOPICS: &str = "format-2.tar.gz";
const LAST_OF_FORMAT_3: &str = "format-3.tar.gz";
const LAST_OF_FORMAT_4: &str = "format-4.tar.gz";
const LAST_OF_FORMAT_5: &str = "format-5.tar.gz";
const NODES: [usize; 3] = [1, 2, 3];

fn value(codec: CompressionType, index: usize) -> String {
    format!("{codec} {index}")
}

/// What `codecs-0` holds: three batches of each codec, ten records each.
fn codecs() -> Vec<(i64, String)> {
    let all = CompressionType::ALL.into_iter().flat_map(|codec| (0..30).map(move |i| value(codec, i)));
    (0..).zip(all).collect()
}

fn create_replicated(client: &mut Client, topic: &str, partitions: i32, replicas: i16, configs: &[(&str, &str)]) {
    let mut request = create_request(topic, partitions, configs);
    request.topics[0].replication_factor = replicas;
    let response = client.call(&request, 7);
    assert_eq!(response.topics[0].error_code, 0, "{:?}", response.topics[0].error_message);
}

fn set_config(client: &mut Client, kind: i8, name: &str, key: &str, value: &str) {
    let config = AlterableConfig::default().with_name(s(key)).with_value(Some(s(value)));
    let resource =
        AlterConfigsResource::default().with_resource_type(kind).with_resource_name(s(name)).with_configs(vec![config]);
    let request = IncrementalAlterConfigsRequest::default().with_resources(vec![resource]);
    assert_eq!(client.call(&request, 1).responses[0].error_code, 0);
}

fn config(client: &mut Client, kind: i8, name: &str, key: &str) -> String {
    let resource = DescribeConfigsResource::default()
        .with_resource_type(kind)
        .with_resource_name(s(name))
        .with_configuration_keys(Some(vec![s(key)]));
    let response = client.call(&DescribeConfigsRequest::default().with_resources(vec![resource]), 4);
    response.results[0].configs[0].value.as_ref().unwrap().to_string()
}

fn delete_records(client: &mut Client, topic: &str, before: i64) {
    let partition = DeleteRecordsPartition::default().with_partition_index(0).with_offset(before);
    let topic = DeleteRecordsTopic::default().with_name(name(topic)).with_partitions(vec![partition]);
    client.call(&DeleteRecordsRequest::default().with_timeout_ms(10_000).with_topics(vec![topic]), 2);
}

fn commit(client: &mut Client, group: &str, topic: &str, offset: i64) {
    let partition = offset_commit_request::OffsetCommitRequestPartition::default()
        .with_committed_offset(offset)
        .with_committed_metadata(Some(s("kept")));
    let request = OffsetCommitRequest::default().with_group_id(s(group).into()).with_topics(vec![
        offset_commit_request::OffsetCommitRequestTopic::default()
            .with_name(s(topic).into())
            .with_partitions(vec![partition]),
    ]);
    assert_eq!(client.call(&request, 8).topics[0].partitions[0].error_code, 0);
}

/// Returns the group's committed offset of partition 0, or `None` if OffsetFetch fails.
fn committed(client: &mut Client, group: &str, topic: &str) -> Option<i64> {
    let topic = offset_fetch_request::OffsetFetchRequestTopic::default()
        .with_name(s(topic).into())
        .with_partition_indexes(vec![0]);
    let request = OffsetFetchRequest::default().with_group_id(s(group).into()).with_topics(Some(vec![topic]));
    let response = client.call(&request, 7);
    (response.error_code == 0).then(|| response.topics[0].partitions[0].committed_offset)
}

/// Sends a request to the HTTP port whose URL is in `url_file`. Returns the status, and the body or null.
fn call(url_file: &Path, method: &str, path: &str, body: Option<&Value>) -> (u16, Value) {
    let url = std::fs::read_to_string(url_file).unwrap();
    let address = url.trim().strip_prefix("http://").unwrap();
    let body = body.map(Value::to_string).unwrap_or_default();
    let headers = format!("Host: {address}\r\nContent-Type: application/json\r\nContent-Length: {}", body.len());
    let response = send(address.parse().unwrap(), &format!("{method} {path} HTTP/1.0\r\n{headers}\r\n\r\n{body}"));
    let (head, body) = response.split_once("\r\n\r\n").unwrap();
    let body = if body.is_empty() { Value::Null } else { serde_json::from_str(body).unwrap() };
    (head.split(' ').nth(1).unwrap().parse().unwrap(), body)
}

/// Newest value of each key.
fn newest(client: &mut Client, topic: &str) -> BTreeMap<String, String> {
    let (mut found, mut offset) = (BTreeMap::new(), 0);
    while offset < end_offset(client, topic) {
        let fetched = fetch(client, topic, offset).records.unwrap();
        for item in batches(&fetched) {
            let (header, range) = item.unwrap();
            for_each_record::<BatchError>(&fetched[range], 1 << 26, |_, record| {
                let text = |bytes: Option<&[u8]>| String::from_utf8_lossy(bytes.unwrap()).into_owned();
                found.insert(text(record.key), text(record.value));
                Ok(())
            })
            .unwrap();
            offset = header.last_offset() + 1;
        }
    }
    found
}

/// All records of partition 0.
fn all(client: &mut Client, topic: &str) -> Vec<(i64, String)> {
    let mut found: Vec<(i64, String)> = Vec::new();
    let mut offset = list_offsets(client, topic, &[(0, -2)])[0].offset;
    while offset < end_offset(client, topic) {
        let fetched = fetch(client, topic, offset);
        assert_eq!(fetched.error_code, 0, "{topic} at offset {offset}");
        let records = fetched.records.unwrap();
        found.extend(values(&records).into_iter().filter(|(at, _)| *at >= offset));
        // A batch that fills a gap in the offsets has no records.
        offset = batches(&records).last().unwrap().unwrap().0.next_offset();
    }
    found
}

/// Stores everything that [`check`] looks for. `client` is connected to a broker that leads and coordinates all there
/// is.
fn fill(client: &mut Client) {
    create_replicated(client, "codecs", 1, 1, &[KEPT, ("segment.bytes", "1048576")]);
    for codec in CompressionType::ALL {
        for first in [0, 10, 20] {
            let records = build(|b| {
                b.compression(Compression::of(codec));
                for index in first..first + 10 {
                    b.append_kv(TIME, None, Some(value(codec, index).as_bytes()));
                }
            });
            assert_eq!(produce(client, "codecs", records).error_code, 0);
        }
    }
    let small =
        [KEPT, ("cleanup.policy", "compact"), ("segment.bytes", "1048576"), ("min.cleanable.dirty.ratio", "0.01")];
    create_replicated(client, "compacted", 1, 1, &small);
    let padding = "x".repeat(20_000);
    for round in 0..20 {
        for key in 0..5 {
            assert_eq!(
                produce(client, "compacted", keyed(&format!("{key}"), &format!("{round} {padding}"))).error_code,
                0
            );
        }
    }
    wait_for("compaction", || {
        let first = fetch(client, "compacted", 0).records.unwrap();
        batches(&first).next().unwrap().unwrap().0.base_offset > 0
    });
    create_replicated(client, "started", 1, 1, &[KEPT]);
    produce(client, "started", batch_at(TIME, &["a", "b", "c"]));
    produce(client, "started", batch_at(TIME, &["d"]));
    delete_records(client, "started", 3);
    create_replicated(client, "idempotent", 1, 1, &[KEPT]);
    let (producer, epoch) = producer_id(client);
    for sequence in 0..5 {
        assert_eq!(produce(client, "idempotent", sequenced(producer, epoch, sequence, 1)).error_code, 0);
    }
    create_replicated(client, "gone", 1, 1, &[]);
    delete(client, "gone");
    find_coordinator(client, "g");
    commit(client, "g", "codecs", 42);
    set_config(client, 2, "started", "max.message.bytes", "2000000");
    set_config(client, 4, "", "log.cleaner.threads", "2");
    quotas::set(client, &[("user", Some("ann"))], &[("producer_byte_rate", Some(1e9))]);
    let credential = ScramCredentialUpsertion::default()
        .with_name(s("ann"))
        .with_mechanism(1)
        .with_iterations(4096)
        .with_salt(Bytes::from_static(b"salt"))
        .with_salted_password(Bytes::from_static(b"salted password"));
    let request = AlterUserScramCredentialsRequest::default().with_upsertions(vec![credential]);
    assert_eq!(client.call(&request, 0).results[0].error_code, 0);
}

/// Checks that the data of [`fill`] is present and still usable. `round` counts the earlier calls.
fn check(client: &mut Client, round: i32) {
    assert_eq!(client.call(&DescribeClusterRequest::default(), 0).cluster_id.as_str(), CLUSTER_ID);
    let metadata = client.call(&MetadataRequest::default().with_topics(None), 12);
    let mut names: Vec<&str> = metadata.topics.iter().map(|t| t.name.as_deref().unwrap().as_str()).collect();
    names.sort_unstable();
    assert_eq!(names, ["__consumer_offsets", "codecs", "compacted", "idempotent", "started"]);

    assert_eq!(all(client, "codecs"), codecs());
    let keys = newest(client, "compacted");
    assert_eq!(keys.len(), 5);
    assert!(keys.values().all(|value| value.starts_with("19 ")), "{:?}", keys.keys());
    // Log start offsets are checkpointed once a minute, so deleted records may reappear after a kill.
    assert_eq!(all(client, "started").last(), Some(&(3, "d".to_owned())));
    assert_eq!(committed(client, "g", "codecs"), Some(42));

    let records = all(client, "idempotent");
    let id: Vec<i64> = records[0].1.split('.').map(|part| part.parse().unwrap()).collect();
    let (producer, epoch) = (id[0], id[1] as i16);
    let expected: Vec<_> = (0..5 + round).map(|i| (i64::from(i), format!("{producer}.{epoch}.{i}"))).collect();
    assert_eq!(records, expected);
    let last = 4 + round;
    let again = produce(client, "idempotent", sequenced(producer, epoch, last, 1));
    assert_eq!((again.error_code, again.base_offset), (0, i64::from(last)), "a duplicate");
    let next = produce(client, "idempotent", sequenced(producer, epoch, last + 1, 1));
    assert_eq!((next.error_code, next.base_offset), (0, i64::from(last) + 1));
    assert_ne!(producer_id(client).0, producer, "an id is not given twice");

    assert_eq!(config(client, 2, "started", "max.message.bytes"), "2000000");
    assert_eq!(config(client, 4, "", "log.cleaner.threads"), "2");
    let quotas = client.call(&DescribeClientQuotasRequest::default(), 1).entries.unwrap();
    let quotas: Vec<_> = quotas.iter().map(|q| (q.entity[0].entity_name.as_deref(), q.values[0].value)).collect();
    assert_eq!(quotas, [(Some("ann"), 1e9)]);
    let scram = client.call(&DescribeUserScramCredentialsRequest::default().with_users(None), 0);
    let scram: Vec<_> = scram.results.iter().map(|r| (r.user.as_str(), r.credential_infos[0].iterations)).collect();
    assert_eq!(scram, [("ann", 4096)]);
}

/// What a cluster holds: a topic that all three replicate, and an offset.
fn fill_cluster(client: &mut Client) {
    create_replicated(client, "replicated", 3, 3, &[KEPT, ("min.insync.replicas", "2")]);
    let leader_of = |client: &mut Client, index: i32| {
        let metadata = client.call(&MetadataRequest::default().with_topics(None), 12);
        let topic = metadata.topics.iter().find(|t| t.name == Some(name("replicated"))).unwrap();
        let leader = topic.partitions.iter().find(|p| p.partition_index == index).unwrap().leader_id;
        let broker = metadata.brokers.iter().find(|b| b.node_id == leader).unwrap();
        format!("{}:{}", broker.host, broker.port).parse().unwrap()
    };
    for index in 0..3 {
        let mut leader = Client::connect(leader_of(client, index));
        // Another node has created the topic, so the leader may not know it yet.
        let request = fetch_request(&[("replicated", index, 0)]);
        wait_for("the leader", || leader.call(&request, 12).responses[0].partitions[0].error_code == 0);
        for record in 0..10 {
            let records = batch_at(TIME, &[&format!("{index} {record}")]);
            assert_eq!(produce_to(&mut leader, "replicated", index, records).error_code, 0);
        }
    }
    quotas::set(client, &[("user", Some("ann"))], &[("producer_byte_rate", Some(1e9))]);
}

/// Checks that the data of [`fill_cluster`] is on each of the three nodes.
fn check_cluster(brokers: &[Broker]) {
    let mut client = brokers[0].connect();
    assert_eq!(client.call(&DescribeClusterRequest::default(), 0).cluster_id.as_str(), CLUSTER_ID);
    wait_for_ok("all replicas in sync", || {
        let metadata = client.call(&MetadataRequest::default().with_topics(None), 12);
        let topic = metadata.topics.iter().find(|t| t.name == Some(name("replicated"))).unwrap();
        if topic.partitions.iter().all(|p| p.isr_nodes.len() == 3 && p.leader_id.0 >= 0) {
            return Ok(());
        }
        let nodes = Vec::from_iter(brokers.iter().map(|it| (it.address, it.node().unwrap().node().metadata.applied())));
        Err(format!(
            "{:?}\n{:?}\nAddress and metadata offset of each node: {nodes:?}",
            topic.partitions, metadata.brokers
        ))
    });
    for index in 0..3 {
        let expected: Vec<_> = (0..10).map(|record| (record, format!("{index} {record}"))).collect();
        // After a kill, the new leader serves records once its followers have confirmed that they have them.
        wait_for("the records", || {
            let fetched = brokers.iter().map(|broker| {
                let request = fetch_request(&[("replicated", index, 0)]);
                broker.connect().call(&request, 12).responses.remove(0).partitions.remove(0)
            });
            let led = fetched.into_iter().find(|partition| partition.error_code == 0);
            led.is_some_and(|partition| values(&partition.records.unwrap()) == expected)
        });
    }
    let quotas = client.call(&DescribeClientQuotasRequest::default(), 1).entries.unwrap();
    assert_eq!(quotas.len(), 1);
}

/// The settings of node `id` of a cluster whose controllers listen at `ports`.
pub(crate) fn of_cluster(id: usize, ports: [u16; 3]) -> Vec<String> {
    let voters: Vec<String> = NODES.iter().zip(ports).map(|(id, port)| format!("{id}@127.0.0.1:{port}")).collect();
    vec![
        format!("node.id={id}"),
        "controller.quorum.bootstrap.servers=".to_owned(),
        format!("controller.quorum.voters={}", voters.join(",")),
        format!("listeners=PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:{}", ports[id - 1]),
    ]
}

pub(crate) fn options(dir: &Path, settings: &[String]) -> Options {
    std::fs::create_dir_all(dir).unwrap();
    let settings: Vec<&str> = settings.iter().map(String::as_str).collect();
    let environment = vec![("CLUSTER_ID".to_owned(), CLUSTER_ID.to_owned())];
    Options { environment, ..Broker::options(dir, &settings) }
}

fn options_with_registry(dir: &Path) -> Options {
    let schema_registry_file = Some(dir.join(schemas::URL_FILE));
    Options { schema_registry: Some("0".to_owned()), schema_registry_file, ..options(dir, &[]) }
}

fn start_cluster(dirs: [PathBuf; 3]) -> Vec<Broker> {
    let ports = reserved_ports();
    let start = |id: usize| {
        let options = options(&dirs[id - 1], &of_cluster(id, ports));
        move || Broker::of(options)
    };
    let starting = NODES.map(|id| std::thread::spawn(start(id)));
    starting.into_iter().map(|thread| thread.join().unwrap()).collect()
}

fn stop_cluster(brokers: Vec<Broker>) {
    let stopping: Vec<_> = brokers.into_iter().map(|broker| std::thread::spawn(move || broker.stop())).collect();
    stopping.into_iter().for_each(|thread| thread.join().unwrap());
}

fn archives() -> Vec<PathBuf> {
    let dir = Path::new(env!("CARGO_MANIFEST_DIR")).join("formats");
    let files = std::fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path());
    files.filter(|path| path.extension().is_some_and(|ending| ending == "gz")).collect()
}

fn has_format_3(archive: &Path) -> bool {
    !archive.ends_with(FIRST_RELEASE) && !archive.ends_with(LAST_WITH_TIERED_TOPICS)
}

fn has_format_4(archive: &Path) -> bool {
    has_format_3(archive) && !archive.ends_with(LAST_OF_FORMAT_3)
}

fn has_format_5(archive: &Path) -> bool {
    has_format_4(archive) && !archive.ends_with(LAST_OF_FORMAT_4)
}

fn has_format_6(archive: &Path) -> bool {
    has_format_5(archive) && !archive.ends_with(LAST_OF_FORMAT_5)
}

fn has_format_8(archive: &Path) -> bool {
    has_format_6(archive) && !archive.ends_with("format-6.tar.gz") && !archive.ends_with("format-7.tar.gz")
}

fn unpack_all(is_wanted: fn(&Path) -> bool) -> Vec<tempfile::TempDir> {
    let dirs: Vec<_> = archives().iter().filter(|archive| is_wanted(archive)).map(|it| unpack(it)).collect();
    assert!(!dirs.is_empty());
    dirs
}

pub(crate) fn unpack(archive: &Path) -> tempfile::TempDir {
    let dir = tempfile::tempdir().unwrap();
    assert!(Command::new("tar").arg("-xzf").arg(archive).arg("-C").arg(dir.path()).status().unwrap().success());
    dir
}

#[test]
fn a_node_of_every_format_opens_intact() {
    let archives = archives();
    assert!(!archives.is_empty());
    for archive in archives {
        let dir = unpack(&archive);
        for end in ["stopped", "killed"] {
            // The node's clock is set back to the archive's time, so new records have timestamps in its future.
            let settings = [format!("log.message.timestamp.after.max.ms={}", i64::MAX)];
            let home = &dir.path().join(end);
            start_three_times(home, || options(home, &settings), |broker, round| check(&mut broker.connect(), round));
        }
    }
}

#[test]
fn transactions_groups_acls_and_tokens_of_every_format_still_work() {
    let archives: Vec<_> = archives().into_iter().filter(|archive| !archive.ends_with(FIRST_RELEASE)).collect();
    assert!(!archives.is_empty());
    for archive in archives {
        let dir = unpack(&archive);
        for end in ["secured-stopped", "secured-killed"] {
            let check = |broker: &Broker, round| secured::check(broker.address, round);
            let home = &dir.path().join(end);
            start_three_times(home, || options(home, &secured::settings()), check);
        }
    }
}

#[test]
fn schemas_and_tiered_topics_of_every_format_still_work() {
    let archives: Vec<_> = archives().into_iter().filter(|archive| has_format_3(archive)).collect();
    assert!(!archives.is_empty());
    for archive in archives {
        let dir = unpack(&archive);
        for end in ["stopped", "killed"] {
            let home = &dir.path().join(format!("schemas-{end}"));
            start_three_times(home, || options_with_registry(home), |_, round| schemas::check(home, round));

            let home = &dir.path().join(format!("tiered-{end}"));
            let check = |broker: &Broker, round| tiered::check(home, broker.address, round);
            start_three_times(home, || options(home, &tiered::settings(home)), check);
        }
    }
}

/// Starts, checks and stops a node three times. Its clock is set to an hour after its directory was written, so that
/// producers, offsets and tokens have not expired.
fn start_three_times(home: &Path, options: impl Fn() -> Options, check: impl Fn(&Broker, i32)) {
    let written_ms = 1000 * std::fs::metadata(data(home, "meta.properties")).unwrap().mtime();
    for round in 0..3 {
        let clock = Some(Arc::new(MovableClock::starting_at(written_ms + 3_600_000)));
        let broker = Broker::of(Options { clock, ..options() });
        check(&broker, round);
        broker.stop();
    }
}

#[test]
fn a_cluster_of_every_format_opens_intact() {
    archives().iter().for_each(|archive| check_clusters(unpack(archive).path(), "cluster"));
}

#[test]
fn a_cluster_that_a_release_has_taken_over_opens() {
    let archives = archives().into_iter().filter(|archive| has_format_3(archive));
    archives.for_each(|archive| check_clusters(unpack(&archive).path(), "inherited"));
}

#[test]
fn a_cluster_whose_quorum_a_release_has_recovered_opens() {
    unpack_all(has_format_4).iter().for_each(|dir| check_clusters(dir.path(), "recovered"));
}

/// Starts the stopped and the killed cluster of this name, each twice.
fn check_clusters(dir: &Path, name: &str) {
    for end in ["stopped", "killed"] {
        for round in 0..2 {
            println!("Starting {name}-{end}, round {round}");
            let brokers = start_cluster(NODES.map(|id| dir.join(format!("{name}-{end}/{id}"))));
            check_cluster(&brokers);
            stop_cluster(brokers);
        }
    }
}

/// Removes Ottla's `.raft` files, so that the directories look like Kafka's.
fn remove_raft_files(homes: &[PathBuf]) {
    for home in homes {
        let files = std::fs::read_dir(data(home, "__cluster_metadata-0")).unwrap().map(|entry| entry.unwrap().path());
        for file in files.filter(|file| file.extension().is_some_and(|ending| ending == "raft")) {
            std::fs::remove_file(file).unwrap();
        }
    }
}

#[test]
fn a_quorum_with_metadata_logs_alone_is_taken_over() {
    let dir = unpack(&Path::new(env!("CARGO_MANIFEST_DIR")).join("formats").join(LAST_WITH_TIERED_TOPICS));
    let homes = NODES.map(|id| dir.path().join(format!("cluster-stopped/{id}")));
    remove_raft_files(&homes);
    let brokers = start_cluster(homes);
    check_cluster(&brokers);
    stop_cluster(brokers);
}

/// A node of the release's binary.
struct Released {
    process: Child,
    address: std::net::SocketAddr,
}

impl Released {
    fn start(binary: &str, dir: &Path, settings: &[String]) -> Released {
        Released::of(binary, dir, options(dir, settings))
    }

    fn start_cluster(binary: &str, homes: &[PathBuf; 3]) -> [Released; 3] {
        Released::start_cluster_with(binary, homes, &[])
    }

    fn start_cluster_with(binary: &str, homes: &[PathBuf; 3], settings: &[&str]) -> [Released; 3] {
        let ports = reserved_ports();
        std::thread::scope(|scope| {
            let start = |id: usize| {
                let mut all = of_cluster(id, ports);
                all.extend(settings.iter().map(|setting| (*setting).to_owned()));
                scope.spawn(move || Released::start(binary, &homes[id - 1], &all))
            };
            NODES.map(start).map(|starting| starting.join().unwrap())
        })
    }

    fn of(binary: &str, dir: &Path, options: Options) -> Released {
        let ready = dir.join("ready");
        let mut command = Command::new(binary);
        command.arg(options.properties.unwrap()).arg("--ready-file").arg(&ready).envs(options.environment);
        for setting in options.overrides {
            command.arg("--override").arg(setting);
        }
        if let Some((port, file)) = options.schema_registry.zip(options.schema_registry_file) {
            command.args(["--schema-registry", &port, "--schema-registry-file"]).arg(file);
        }
        if let Some((port, file)) = options.admin_listener.zip(options.admin_file) {
            command.args(["--admin-listener", &port, "--admin-file"]).arg(file);
        }
        command.args(options.admin_peers.iter().map(|(id, address)| format!("--admin-peer={id}@{address}")));
        if let Some(seed) = options.seed {
            command.arg("--seed").arg(seed);
        }
        command.args(options.as_version.map(|release| format!("--as-version={}", release.name)));
        command.args(options.test_controls.then_some("--test-controls"));
        let process = command.stdout(Stdio::null()).spawn().unwrap();
        let mut address = None;
        wait_for("the release's node", || {
            address = std::fs::read_to_string(&ready).ok().and_then(|text| text.trim().parse().ok());
            address.is_some()
        });
        std::fs::remove_file(ready).unwrap();
        Released { process, address: address.unwrap() }
    }

    /// Runs a command of `binary` against this node, and asserts that it succeeds.
    fn run(&self, binary: &str, arguments: &[&str]) {
        let server = format!("--bootstrap-server={}", self.address);
        let output = Command::new(binary).args(arguments).arg(server).output().unwrap();
        assert!(output.status.success(), "{output:?}");
    }

    fn end(mut self, signal: &str) {
        assert!(Command::new("kill").args([signal, &self.process.id().to_string()]).status().unwrap().success());
        self.process.wait().unwrap();
    }

    fn end_cluster<const N: usize>(nodes: [Released; N], signal: &'static str) {
        let ending = nodes.map(|node| std::thread::spawn(move || node.end(signal)));
        ending.into_iter().for_each(|thread| thread.join().unwrap());
    }
}

impl Drop for Released {
    /// Ends the node of a test that has failed.
    fn drop(&mut self) {
        let _ = self.process.kill();
    }
}

#[test]
#[ignore = "makes the archive of a data format: scripts/keep-format"]
fn keep_a_format() {
    let [binary, archive] = ["OTTLA_RELEASED", "OTTLA_ARCHIVE"].map(|name| std::env::var(name).expect(name));
    let dir = tempfile::tempdir().unwrap();
    for (end, signal) in [("stopped", "-TERM"), ("killed", "-KILL")] {
        let node = Released::start(&binary, &dir.path().join(end), &[]);
        fill(&mut Client::connect(node.address));
        node.end(signal);

        let node = Released::start(&binary, &dir.path().join(format!("secured-{end}")), &secured::settings());
        secured::fill(node.address);
        node.end(signal);

        let homes = NODES.map(|id| dir.path().join(format!("cluster-{end}/{id}")));
        let nodes = Released::start_cluster(&binary, &homes);
        fill_cluster(&mut Client::connect(nodes[0].address));
        Released::end_cluster(nodes, signal);

        if has_format_3(Path::new(&archive)) {
            keep_format_3(&binary, dir.path(), end, signal);
        }
        if has_format_4(Path::new(&archive)) {
            keep_format_4(&binary, dir.path(), end, signal);
        }
        if has_format_5(Path::new(&archive)) {
            keep_format_5(&binary, dir.path(), end, signal);
        }
        if has_format_6(Path::new(&archive)) {
            keep_format_6(&binary, dir.path(), end, signal);
        }
        if has_format_8(Path::new(&archive)) {
            deleted::fill(&binary, &dir.path().join(format!("deleted-{end}"))).end(signal);
        }
    }
    if archive.ends_with(LAST_WITH_TIERED_TOPICS) {
        let settings = ["remote.log.storage.system.enable=true".to_owned()];
        let node = Released::start(&binary, &dir.path().join("tiered"), &settings);
        let client = &mut Client::connect(node.address);
        create(client, "tiered", 1, &[KEPT, ("remote.storage.enable", "true"), ("internal.segment.bytes", "100")]);
        for value in ["a", "b", "c"] {
            assert_eq!(produce(client, "tiered", batch_at(TIME, &[value])).error_code, 0);
        }
        node.end("-TERM");
    }
    make_reserves_sparse(dir.path());
    // The archive is sparse, because the indexes of a killed node are mostly holes.
    let mut tar = Command::new("tar");
    tar.arg("-C")
        .arg(dir.path())
        .args(["server.properties", schemas::URL_FILE, controls::URL_FILE].map(|name| format!("--exclude={name}")));
    assert!(tar.args(["-Sczf", &archive, "."]).status().unwrap().success());
}

fn keep_format_3(binary: &str, dir: &Path, end: &str, signal: &'static str) {
    let home = &dir.join(format!("schemas-{end}"));
    let node = Released::of(binary, home, options_with_registry(home));
    schemas::fill(home);
    node.end(signal);

    // One of the two stores has compressed objects, which have another layout.
    let home = &dir.join(format!("tiered-{end}"));
    let mut settings = tiered::settings(home);
    settings.push(format!("rsm.config.compression.enabled={}", end == "killed"));
    let node = Released::start(binary, home, &settings);
    tiered::fill(home, node.address);
    node.end(signal);

    let homes = NODES.map(|id| dir.join(format!("inherited-{end}/{id}")));
    let nodes = Released::start_cluster(binary, &homes);
    fill_cluster(&mut Client::connect(nodes[0].address));
    Released::end_cluster(nodes, "-TERM");
    remove_raft_files(&homes);
    // Remove Ottla's `quorum-state` too, or the node would treat the `.raft` files as lost.
    for home in &homes {
        std::fs::remove_file(data(home, "__cluster_metadata-0/quorum-state")).unwrap();
    }
    Released::end_cluster(Released::start_cluster(binary, &homes), signal);
}

fn keep_format_4(binary: &str, dir: &Path, end: &str, signal: &'static str) {
    let home = &dir.join(format!("schemas-{end}"));
    let node = Released::of(binary, home, options_with_registry(home));
    schemas::fill_contexts(home);
    node.end(signal);

    let home = &dir.join(format!("damaged-{end}"));
    corrupt::fill(home, || Released::start(binary, home, &[])).end(signal);

    controls::fill(binary, &dir.join(format!("controls-{end}"))).end(signal);

    let homes = NODES.map(|id| dir.join(format!("recovered-{end}/{id}")));
    let nodes = Released::start_cluster(binary, &homes);
    fill_cluster(&mut Client::connect(nodes[0].address));
    Released::end_cluster(nodes, "-TERM");
    recover_quorum(binary, &homes);
    // One of the two clusters stays as the command has left it, so that a later build is the first to start it.
    if end == "killed" {
        Released::end_cluster(Released::start_cluster(binary, &homes), signal);
    }
}

fn keep_format_5(binary: &str, dir: &Path, end: &str, signal: &'static str) {
    let home = &dir.join(format!("schemas-{end}"));
    let node = Released::of(binary, home, options_with_registry(home));
    schemas::fill_metadata_settings(home);
    node.end(signal);

    let home = &dir.join(format!("accepted-{end}"));
    let node = corrupt::fill(home, || Released::start(binary, home, &[]));
    node.run(binary, &["accept-loss", "--topic=lost", "--partition=0", "--yes"]);
    node.end(signal);

    copied::fill(binary, &dir.join(format!("seeded-{end}"))).end(signal);

    let homes = NODES.map(|id| dir.join(format!("degraded-{end}/{id}")));
    Released::end_cluster(recovery::fill_degraded(binary, &homes), signal);
}

fn keep_format_6(binary: &str, dir: &Path, end: &str, signal: &'static str) {
    let homes = NODES.map(|id| dir.join(format!("histories-{end}/{id}")));
    Released::end_cluster(histories::fill(binary, &homes), signal);

    settings::fill(binary, &dir.join(format!("settings-{end}"))).end(signal);
}

/// Removes the metadata of all nodes but the first, and recovers the quorum from that one.
fn recover_quorum(binary: &str, [survivor, others @ ..]: &[PathBuf; 3]) {
    for home in others {
        std::fs::remove_dir_all(data(home, "__cluster_metadata-0")).unwrap();
    }
    let options = options(survivor, &of_cluster(1, reserved_ports()));
    let mut command = Command::new(binary);
    command.args(["recover-quorum", "--accept-metadata-loss"]).arg(options.properties.unwrap());
    let done = command.args(options.overrides.iter().map(|setting| format!("--override={setting}"))).output().unwrap();
    assert!(done.status.success(), "{done:?}");
}

/// Turns the zeros of each `ottla-reserve` into a hole. Otherwise every test would unpack 6 MiB for each node.
fn make_reserves_sparse(dir: &Path) {
    for path in std::fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path()) {
        if path.is_dir() {
            make_reserves_sparse(&path);
        } else if path.ends_with("ottla-reserve") {
            let bytes = std::fs::read(&path).unwrap();
            assert!(bytes.iter().all(|byte| *byte == 0), "{}", path.display());
            std::fs::File::create(&path).unwrap().set_len(bytes.len() as u64).unwrap();
        }
    }
}
