//! A test broker, and helpers for common requests.
//!
//! The broker is a node in this process, in a temporary directory of its own.

use crate::harness::client::Client;
use bytes::{BufMut, Bytes, BytesMut};
use kafka_protocol::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::produce_response::PartitionProduceResponse;
use kafka_protocol::messages::*;
use kafka_protocol::protocol::StrBytes;
use ottla_base::ids::{Uuid, random_uuid, uuid_to_text};
use ottla_base::rng::Rng;
use ottla_broker::boot::{Options, RunningNode};
use ottla_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic};
use ottla_record::batch::{BatchBuilder, BatchError, Record, for_each_record, stored_batches};
use ottla_server::limits::waits::WAIT_MS_MIN_VARIABLE;
use socket2::{Domain, Socket, Type};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::net::{Ipv4Addr, SocketAddr};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

/// Settings that make groups start faster on every test broker.
const ALWAYS: &[&str] = &["offsets.topic.num.partitions=2", "group.initial.rebalance.delay.ms=0"];

/// A `max_wait_ms` that no test outlasts. If the fetch waits that long, the client's read timeout fails the test.
pub(crate) const ENDLESS_WAIT_MS: i32 = 3_600_000;

/// A combined node that forms a quorum of one.
const COMBINED: &str = "process.roles=broker,controller
node.id=1
controller.quorum.bootstrap.servers=127.0.0.1:0
listeners=PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0
advertised.listeners=PLAINTEXT://127.0.0.1:0
controller.listener.names=CONTROLLER
listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT
offsets.topic.replication.factor=1
transaction.state.log.replication.factor=1
transaction.state.log.min.isr=1
share.coordinator.state.topic.replication.factor=1
share.coordinator.state.topic.min.isr=1
";

/// A broker that serves, stopped when dropped.
pub(crate) struct Broker {
    node: Option<RunningNode>,
    pub address: SocketAddr,
    /// The address of the controller listener, if known.
    controller: Option<SocketAddr>,
    _dir: Option<tempfile::TempDir>,
}

impl Broker {
    /// Starts a broker with default settings.
    pub(crate) fn start() -> Broker {
        Broker::with(&[])
    }

    /// Starts an ephemeral broker with `key=value` settings.
    pub(crate) fn with(settings: &[&str]) -> Broker {
        let dir = tempfile::tempdir().unwrap();
        let mut broker = Broker::on(dir.path(), settings);
        broker._dir = Some(dir);
        broker
    }

    /// Starts a broker that keeps its data in `dir`.
    pub(crate) fn on(dir: &Path, settings: &[&str]) -> Broker {
        Broker::of(Broker::options(dir, settings))
    }

    /// Starts a node with these options, and with [`raise_waits`].
    pub(crate) fn of(mut options: Options) -> Broker {
        raise_waits(&mut options);
        let node = ottla_broker::boot::start(options).unwrap();
        let controller = node.addresses_of("CONTROLLER").first().copied();
        let address = node.address().unwrap();
        Broker { address, controller, node: Some(node), _dir: None }
    }

    /// Options of a node whose data is in `dir`: a properties file for a combined node, and `settings` on the command
    /// line. Unless it has data, `CLUSTER_ID` lets it format itself.
    pub(crate) fn options(dir: &Path, settings: &[&str]) -> Options {
        let file = dir.join("server.properties");
        let data = dir.join("data");
        let own = format!("log.dirs={}\n{COMBINED}", data.display());
        std::fs::write(&file, own).unwrap();
        let overrides = ALWAYS.iter().chain(settings).map(|s| (*s).to_owned()).collect();
        // The id follows from `dir`, so that it is the same after a restart with other log directories.
        let mut rng = Rng::from_seed(BuildHasherDefault::<DefaultHasher>::new().hash_one(dir));
        let cluster_id = ("CLUSTER_ID".to_owned(), uuid_to_text(random_uuid(&mut rng)));
        let below = std::fs::read_dir(&data).into_iter().flatten().map(|entry| entry.unwrap().path());
        let has_data = below.chain([data]).any(|dir| dir.join("meta.properties").exists());
        let environment = Vec::from_iter((!has_data).then_some(cluster_id));
        Options { properties: Some(file), overrides, environment, ..Options::default() }
    }

    /// Returns the running node.
    pub(crate) fn node(&self) -> Option<&RunningNode> {
        self.node.as_ref()
    }

    pub(crate) fn connect(&self) -> Client {
        Client::connect(self.address)
    }

    /// Returns the address of the controller listener. Panics if the node has none.
    pub(crate) fn controller_address(&self) -> SocketAddr {
        self.controller.expect("a controller's listener")
    }

    pub(crate) fn connect_to_controller(&self) -> Client {
        Client::connect(self.controller_address())
    }

    /// Stops cleanly.
    pub(crate) fn stop(mut self) {
        self.end();
    }

    fn end(&mut self) {
        if let Some(node) = self.node.take() {
            node.stop().unwrap();
        }
    }
}

impl Drop for Broker {
    fn drop(&mut self) {
        self.end();
    }
}

/// Raises a node's internal timeouts, so that a stalled test machine causes no retriable errors. They stay below the 30
/// s after which the admin listener closes a connection.
pub(crate) fn raise_waits(options: &mut Options) {
    options.environment.push((WAIT_MS_MIN_VARIABLE.to_owned(), "25000".to_owned()));
}

/// Makes a node a development node, although its file has roles.
pub(crate) fn declare_development(options: &mut Options) {
    options.environment.push((ottla_config::layers::DEVELOPMENT_VARIABLE.to_owned(), "true".to_owned()));
}

/// Keeps the default internal timeouts, for a test in which one must expire. It overrides [`raise_waits`], because the
/// first entry of a variable counts.
pub(crate) fn keep_default_waits(options: &mut Options) {
    options.environment.insert(0, (WAIT_MS_MIN_VARIABLE.to_owned(), "0".to_owned()));
}

/// Runs `body` in a child process with its own temporary and state directories, so that it may change process-wide
/// state. `test` is the full name of the calling test, which the child runs again.
pub(crate) fn in_own_process(test: &str, body: impl FnOnce()) {
    const IS_CHILD: &str = "OTTLA_TEST_IS_CHILD";
    if std::env::var_os(IS_CHILD).is_some() {
        return body();
    }
    let dir = tempfile::tempdir().unwrap();
    let mut command = std::process::Command::new(std::env::current_exe().unwrap());
    command.args([test, "--exact", "--nocapture"]).env(IS_CHILD, "1");
    command.env(ottla_os::locations::STATE_DIR_VARIABLE, dir.path().join("state"));
    let output = command.env(ottla_os::shell::TEMP_DIR_VARIABLE, dir.path()).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    assert!(String::from_utf8_lossy(&output.stdout).contains(" 1 passed"), "no test is named {test}");
}

/// Waits for a condition; fails after two minutes.
pub(crate) fn wait_for(what: &str, mut condition: impl FnMut() -> bool) {
    wait_for_ok(what, || condition().then_some(()).ok_or_else(String::new));
}

/// Like [`wait_for`], but a timeout also prints the last error of `check`.
pub(crate) fn wait_for_ok(what: &str, mut check: impl FnMut() -> Result<(), String>) {
    let deadline = Instant::now() + Duration::from_secs(120);
    while let Err(last) = check() {
        assert!(Instant::now() < deadline, "timed out waiting for: {what}\n{last}");
        std::thread::sleep(Duration::from_millis(2));
    }
}

/// An address of loopback that is reserved until this process ends, for a node that must know its port before it starts.
///
/// The socket that holds the port does not listen. So connections are refused, the system gives the port to nobody who
/// asks for any port, and a node can bind it as often as it likes, because it sets `SO_REUSEADDR` too.
pub(crate) fn reserved_address() -> SocketAddr {
    // On macOS two sockets share a port only if their addresses differ.
    let host = if cfg!(target_vendor = "apple") { Ipv4Addr::UNSPECIFIED } else { Ipv4Addr::LOCALHOST };
    let socket = Socket::new(Domain::IPV4, Type::STREAM, None).unwrap();
    socket.set_reuse_address(true).unwrap();
    socket.bind(&SocketAddr::from((host, 0)).into()).unwrap();
    let port = socket.local_addr().unwrap().as_socket().unwrap().port();
    std::mem::forget(socket);
    SocketAddr::from((Ipv4Addr::LOCALHOST, port))
}

/// Reserves `N` ports with [`reserved_address`].
pub(crate) fn reserved_ports<const N: usize>() -> [u16; N] {
    [(); N].map(|()| reserved_address().port())
}

/// A name that no other test uses.
pub(crate) fn unique(prefix: &str) -> String {
    static NEXT: AtomicU32 = AtomicU32::new(0);
    format!("{prefix}-{}-{}", std::process::id(), NEXT.fetch_add(1, Ordering::Relaxed))
}

pub(crate) fn now_ms() -> i64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_millis() as i64
}

pub(crate) fn s(text: &str) -> StrBytes {
    StrBytes::from_string(text.to_owned())
}

pub(crate) fn name(text: &str) -> TopicName {
    TopicName(s(text))
}

pub(crate) fn group(text: &str) -> GroupId {
    GroupId(s(text))
}

/// Copies the files of a running node with no pending requests, to simulate what a killed process leaves. The copy is
/// repeated if a file changed meanwhile, because no crash could produce such a state.
pub(crate) fn crashed_copy(dir: &Path) -> tempfile::TempDir {
    let from = data(dir, "");
    let mut made = None;
    wait_for("a moment in which no file changes", || {
        let copy = tempfile::tempdir().unwrap();
        let (mut before, mut after) = (Vec::new(), Vec::new());
        let whole = list_files(&from, &mut before)
            .and_then(|()| copy_dir(&from, &data(copy.path(), "")))
            .and_then(|()| list_files(&from, &mut after));
        match whole {
            Ok(()) if before == after => made = Some(copy),
            Err(error) if error.kind() != std::io::ErrorKind::NotFound => panic!("{error}"),
            _ => {}
        }
        made.is_some()
    });
    made.unwrap()
}

/// Returns the identity, size and modification time of every file below `dir`.
fn list_files(dir: &Path, out: &mut Vec<(PathBuf, u64, u64, SystemTime)>) -> std::io::Result<()> {
    let mut entries = std::fs::read_dir(dir)?.collect::<std::io::Result<Vec<_>>>()?;
    entries.sort_by_key(std::fs::DirEntry::file_name);
    for entry in entries {
        let metadata = entry.metadata()?;
        out.push((entry.path(), metadata.ino(), metadata.len(), metadata.modified()?));
        if metadata.is_dir() {
            list_files(&entry.path(), out)?;
        }
    }
    Ok(())
}

fn copy_dir(from: &Path, to: &Path) -> std::io::Result<()> {
    std::fs::create_dir_all(to)?;
    for entry in std::fs::read_dir(from)? {
        let entry = entry?;
        let target = to.join(entry.file_name());
        if entry.file_type()?.is_dir() {
            copy_dir(&entry.path(), &target)?;
        } else {
            std::fs::copy(entry.path(), target)?;
        }
    }
    Ok(())
}

/// What a member of a consumer group sends as its metadata: a version 0 subscription.
pub(crate) fn subscription(topics: &[&str]) -> Bytes {
    let mut out = BytesMut::new();
    out.put_i16(0);
    out.put_i32(topics.len() as i32);
    for topic in topics {
        out.put_i16(topic.len() as i16);
        out.put_slice(topic.as_bytes());
    }
    out.put_i32(-1);
    out.freeze()
}

/// A path of a partition's file or directory, below [`Broker::on`]'s `dir`.
pub(crate) fn data(dir: &Path, file: &str) -> PathBuf {
    dir.join("data").join(file)
}

/// A batch of records with these values, timestamps now, no keys.
pub(crate) fn batch(values: &[&str]) -> Bytes {
    batch_at(now_ms(), values)
}

pub(crate) fn batch_at(timestamp: i64, values: &[&str]) -> Bytes {
    build(|b| {
        for value in values {
            b.append_kv(timestamp, None, Some(value.as_bytes()));
        }
    })
}

/// A batch with a key and a value.
pub(crate) fn keyed(key: &str, value: &str) -> Bytes {
    build(|b| {
        b.append_kv(now_ms(), Some(key.as_bytes()), Some(value.as_bytes()));
    })
}

/// `count` records of an idempotent producer.
pub(crate) fn sequenced(producer: i64, epoch: i16, sequence: i32, count: usize) -> Bytes {
    build(|b| {
        b.producer(producer, epoch, sequence);
        for i in 0..count {
            let value = format!("{producer}.{epoch}.{}", sequence as i64 + i as i64);
            b.append(Record { timestamp: now_ms(), key: None, value: Some(value.as_bytes()), headers: &[] });
        }
    })
}

pub(crate) fn build(f: impl FnOnce(&mut BatchBuilder)) -> Bytes {
    let mut builder = BatchBuilder::new(0);
    f(&mut builder);
    builder.build().unwrap()
}

/// (offset, value) of each record in a fetched slice of log.
pub(crate) fn values(bytes: &[u8]) -> Vec<(i64, String)> {
    let mut out = Vec::new();
    for item in stored_batches(bytes) {
        let (_, range) = item.unwrap();
        for_each_record::<BatchError>(&bytes[range], 1 << 26, |header, record| {
            let value = String::from_utf8_lossy(record.value.unwrap_or(b"")).into_owned();
            out.push((header.record_offset(record.offset_delta), value));
            Ok(())
        })
        .unwrap();
    }
    out
}

/// Builds a CreateTopics request for one topic.
pub(crate) fn create_request(topic: &str, partitions: i32, configs: &[(&str, &str)]) -> CreateTopicsRequest {
    let configs =
        configs.iter().map(|(k, v)| CreatableTopicConfig::default().with_name(s(k)).with_value(Some(s(v)))).collect();
    let topic = CreatableTopic::default()
        .with_name(name(topic))
        .with_num_partitions(partitions)
        .with_replication_factor(1)
        .with_configs(configs);
    CreateTopicsRequest::default().with_topics(vec![topic]).with_timeout_ms(10_000)
}

/// Creates a topic and returns its id.
pub(crate) fn create(client: &mut Client, topic: &str, partitions: i32, configs: &[(&str, &str)]) -> Uuid {
    let response = client.call(&create_request(topic, partitions, configs), 7);
    assert_eq!(response.topics[0].error_code, 0, "{:?}", response.topics[0].error_message);
    response.topics[0].topic_id
}

pub(crate) fn delete(client: &mut Client, topic: &str) {
    let request = DeleteTopicsRequest::default().with_topic_names(vec![name(topic)]).with_timeout_ms(10_000);
    assert_eq!(client.call(&request, 5).responses[0].error_code, 0);
}

pub(crate) fn produce_request(topic: &str, partition: i32, records: Bytes, acks: i16) -> ProduceRequest {
    let partition = PartitionProduceData::default().with_index(partition).with_records(Some(records));
    let topic = TopicProduceData::default().with_name(name(topic)).with_partition_data(vec![partition]);
    ProduceRequest::default().with_acks(acks).with_timeout_ms(10_000).with_topic_data(vec![topic])
}

/// Produces to partition 0 with acks=all.
pub(crate) fn produce(client: &mut Client, topic: &str, records: Bytes) -> PartitionProduceResponse {
    produce_to(client, topic, 0, records)
}

pub(crate) fn produce_to(client: &mut Client, topic: &str, partition: i32, records: Bytes) -> PartitionProduceResponse {
    let mut response = client.call(&produce_request(topic, partition, records, -1), 12);
    response.responses.remove(0).partition_responses.remove(0)
}

/// A sessionless fetch that does not wait, from (topic, partition, offset) triples.
pub(crate) fn fetch_request(partitions: &[(&str, i32, i64)]) -> FetchRequest {
    let mut topics: Vec<FetchTopic> = Vec::new();
    for (topic, index, offset) in partitions {
        let partition = FetchPartition::default()
            .with_partition(*index)
            .with_fetch_offset(*offset)
            .with_partition_max_bytes(1 << 20);
        match topics.last_mut() {
            Some(last) if last.topic.as_str() == *topic => last.partitions.push(partition),
            _ => topics.push(FetchTopic::default().with_topic(name(topic)).with_partitions(vec![partition])),
        }
    }
    FetchRequest::default()
        .with_replica_id(BrokerId(-1))
        .with_max_bytes(1 << 26)
        .with_min_bytes(0)
        .with_session_epoch(-1)
        .with_topics(topics)
}

/// Fetches partition 0 from `offset` without waiting.
pub(crate) fn fetch(client: &mut Client, topic: &str, offset: i64) -> fetch_response::PartitionData {
    let mut response = client.call(&fetch_request(&[(topic, 0, offset)]), 12);
    assert_eq!(response.error_code, 0);
    response.responses.remove(0).partitions.remove(0)
}

/// The records from `offset` on.
pub(crate) fn read(client: &mut Client, topic: &str, offset: i64) -> Vec<(i64, String)> {
    let partition = fetch(client, topic, offset);
    assert_eq!(partition.error_code, 0);
    values(&partition.records.unwrap())
}

pub(crate) fn list_offsets_request(topic: &str, asked: &[(i32, i64)]) -> ListOffsetsRequest {
    let partitions = asked
        .iter()
        .map(|(index, timestamp)| {
            ListOffsetsPartition::default().with_partition_index(*index).with_timestamp(*timestamp)
        })
        .collect();
    ListOffsetsRequest::default()
        .with_replica_id((-1).into())
        .with_topics(vec![ListOffsetsTopic::default().with_name(s(topic).into()).with_partitions(partitions)])
}

/// Looks (partition, timestamp) pairs up, in the newest version.
pub(crate) fn list_offsets(
    client: &mut Client,
    topic: &str,
    asked: &[(i32, i64)],
) -> Vec<ottla_protocol::messages::list_offsets_response::ListOffsetsPartitionResponse> {
    client.call(&list_offsets_request(topic, asked), 11).topics.remove(0).partitions
}

/// Returns the latest offset of partition 0.
pub(crate) fn end_offset(client: &mut Client, topic: &str) -> i64 {
    list_offsets(client, topic, &[(0, -1)])[0].offset
}

/// Waits until the coordinator of `group_id` serves. A node without [`raise_waits`] returns a retriable error if
/// creating the offsets topic takes seconds.
pub(crate) fn find_coordinator(client: &mut Client, group_id: &str) {
    const COORDINATOR_NOT_AVAILABLE: i16 = 15;
    let request = FindCoordinatorRequest::default().with_key(s(group_id));
    let mut code = 0;
    wait_for("a coordinator", || {
        code = client.call(&request, 3).error_code;
        code != COORDINATOR_NOT_AVAILABLE
    });
    assert_eq!(code, 0);
}

/// A fresh producer id and its epoch.
pub(crate) fn producer_id(client: &mut Client) -> (i64, i16) {
    let request = InitProducerIdRequest::default().with_transactional_id(None).with_transaction_timeout_ms(60_000);
    let response = client.call(&request, 5);
    assert_eq!(response.error_code, 0);
    (response.producer_id.0, response.producer_epoch)
}
