//! `ottla check` on directories as a running Apache Kafka has them.

use super::*;
use ottla_base::ids::Uuid;
use ottla_controller::activation::bootstrap_records;
use ottla_controller::raft::batches;
use ottla_controller::raft::checkpoint::{self, NewCheckpoint, SnapshotId};
use ottla_controller::raft::voters::{ControlState, VoterSet};
use ottla_metadata::VersionedRecord;
use ottla_os::lock::DirLock;
use ottla_record::generated::metadata::*;
use std::fs;
use std::io::Write;
use std::time::SystemTime;

const CAN: &str = "this node can move to Ottla";
const BROKER: &[&str] = &[
    "process.roles=broker",
    "listeners=PLAINTEXT://127.0.0.1:0",
    "controller.listener.names=CONTROLLER",
    "controller.quorum.bootstrap.servers=127.0.0.1:1",
];
const CONTROLLER: &[&str] = &[
    "process.roles=controller",
    "listeners=CONTROLLER://127.0.0.1:0",
    "controller.listener.names=CONTROLLER",
    "controller.quorum.bootstrap.servers=127.0.0.1:1",
];

/// Node 1's directory, with a snapshot and the log that follows it.
struct Directory {
    root: tempfile::TempDir,
    end: i64,
}

impl Directory {
    fn new() -> Directory {
        let dir = Directory { root: tempfile::tempdir().unwrap(), end: 10 };
        let meta = "version=1\ncluster.id=MkU3OEVBNTcwNTJENDM2Qg\nnode.id=1\n";
        fs::write(dir.root.path().join("meta.properties"), meta).unwrap();
        fs::create_dir(dir.file("")).unwrap();
        let records = &bootstrap_records();
        let new = NewCheckpoint { epoch: 1, last_contained_log_timestamp: 5, voters: None, records, wall_ms: 5 };
        let id = SnapshotId { end_offset: dir.end, epoch: 1 };
        fs::write(dir.file(&id.file_name()), checkpoint::encode(&new).unwrap()).unwrap();
        dir
    }

    fn file(&self, name: &str) -> PathBuf {
        self.root.path().join("__cluster_metadata-0").join(name)
    }

    fn write(&self, bytes: &[u8]) {
        let path = self.file("00000000000000000010.log");
        fs::File::options().create(true).append(true).open(path).unwrap().write_all(bytes).unwrap();
    }

    fn append(&mut self, record: MetadataRecord, wall_ms: i64) {
        self.write(&batches::data_batch(self.end, 1, wall_ms, &[VersionedRecord::new(record, 0)]).unwrap());
        self.end += 1;
    }

    fn set(&mut self, resource: ConfigResource, key: &str, value: &str) {
        let (resource_type, resource_name) = (resource.resource_type, resource.name);
        let record = ConfigRecord { resource_type, resource_name, name: key.into(), value: Some(value.into()) };
        self.append(MetadataRecord::Config(record), 5);
    }

    fn add_topic(&mut self, name: &str, replica: i32) {
        let topic_id = Uuid::from_u128(1_000 + self.end as u128);
        self.append(MetadataRecord::Topic(TopicRecord { name: name.into(), topic_id }), 5);
        let partition = PartitionRecord { topic_id, partition_id: 0, replicas: vec![replica], ..Default::default() };
        self.append(MetadataRecord::Partition(partition), 5);
    }

    fn set_voters(&mut self, ids: &[i32], wall_ms: i64) {
        let state = ControlState { kraft_version: 1, voters: VoterSet::of_ids(ids.iter().copied()), voters_offset: 0 };
        self.write(&batches::control_batch(self.end, 1, wall_ms, &state.to_records()).unwrap());
        self.end += 2;
    }

    fn check(&self, role: &[&str], more: &[&str]) -> String {
        let dirs = format!("log.dirs={}", self.root.path().display());
        let overrides = [role, &["node.id=1", &dirs], more].concat().into_iter().map(str::to_owned).collect();
        let verdict = check(&Options { overrides, ..Options::default() });
        let text = verdict.to_string();
        let last = text.lines().last().unwrap();
        assert!(if verdict.can_move() { last == CAN } else { last.starts_with("this node cannot move to Ottla") });
        text
    }
}

fn assert_line(text: &str, start: &str, part: &str) {
    assert!(text.lines().any(|line| line.starts_with(start) && line.contains(part)), "no {start}…{part} in:\n{text}");
}

fn files(dir: &Path) -> Vec<(PathBuf, SystemTime, Option<Vec<u8>>)> {
    let mut all = vec![(dir.to_owned(), dir.metadata().unwrap().modified().unwrap(), fs::read(dir).ok())];
    all.extend(fs::read_dir(dir).into_iter().flatten().flat_map(|entry| files(&entry.unwrap().path())));
    all.sort();
    all
}

#[test]
fn a_directory_in_use_is_read_and_no_file_changes() {
    let mut dir = Directory::new();
    dir.add_topic("orders", 1);
    // Add a large record, and a batch that needs more than one read.
    dir.set(ConfigResource::broker(2), "any", &"x".repeat(30_000));
    let large = vec![VersionedRecord::new(MetadataRecord::NoOp(NoOpRecord::default()), 0); 100_000];
    dir.write(&batches::data_batch(dir.end, 1, 5, &large).unwrap());
    // Add a partial batch and a partial snapshot. Startup would remove both, and assign an id to the directory.
    dir.write(&batches::data_batch(dir.end + 100_000, 1, 5, &large[..3]).unwrap()[..70]);
    fs::write(dir.file("00000000000000000012-0000000001.checkpoint.part"), "being written").unwrap();
    fs::create_dir(dir.root.path().join("orders-0")).unwrap();
    let _held = DirLock::acquire(dir.root.path()).unwrap();
    let before = files(dir.root.path());
    let text = dir.check(BROKER, &[]);
    assert!(files(dir.root.path()) == before);
    let (path, version) = (dir.root.path().display(), MetadataVersion::LATEST_PRODUCTION);
    let expected = format!(
        "node 1 is a broker: it moves alone, while the other nodes run\ncluster MkU3OEVBNTcwNTJENDM2Qg, 1 logs in {path}\n\
         metadata up to offset 100012: metadata.version {version}, 1 topics\n{CAN}"
    );
    assert_eq!(text, expected);
}

#[test]
fn a_directory_that_is_not_there_is_not_made() {
    let dir = Directory::new();
    let absent = dir.root.path().join("absent");
    assert_line(&dir.check(BROKER, &[&format!("log.dirs={}", absent.display())]), "obstacle: ", "no meta.properties");
    assert!(!absent.exists());
}

#[test]
fn monitoring_and_log_files_of_the_jvm_are_differences() {
    let (dir, config_dir) = (Directory::new(), tempfile::tempdir().unwrap());
    let path = config_dir.path().join("server.properties");
    fs::write(&path, format!("{}\nnode.id=1\nlog.dirs={}", BROKER.join("\n"), dir.root.path().display())).unwrap();
    fs::write(config_dir.path().join("log4j2.yaml"), "").unwrap();
    let environment = vec![("JMX_PORT".to_owned(), "9999".to_owned())];
    let text = check(&Options { properties: Some(path), environment, ..Options::default() }).to_string();
    assert_line(&text, "differs: JMX_PORT has no effect", "--admin-listener");
    assert_line(&text, "differs: ", "log4j2.yaml is not read");
    assert!(text.ends_with(CAN), "{text}");
}

#[test]
fn startup_errors_are_obstacles() {
    let dir = Directory::new();
    for (overrides, reported) in [
        (&["remote.log.storage.system.enable=true"][..], "tiered storage needs"),
        (&["authorizer.class.name=com.example.Authorizer"], "cannot load its Java class"),
        (&["create.topic.policy.class.name=com.example.Policy"], "cannot load its Java class"),
        (
            &["listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:SASL_PLAINTEXT"],
            "gssapi.sasl.jaas.config is not set",
        ),
        (&["num.partitions=many"], "num.partitions"),
        (&["node.id=2"], "doesn't match previous node id"),
    ] {
        let text = dir.check(BROKER, overrides);
        assert_line(&text, "obstacle: ", reported);
        assert!(text.ends_with(": 1 obstacle"), "{text}");
    }
    fs::create_dir(dir.root.path().join("stranger")).unwrap();
    assert_line(&dir.check(BROKER, &[]), "obstacle: ", "stranger");
}

#[test]
fn keys_without_effect_are_differences() {
    let mut dir = Directory::new();
    dir.add_topic("orders", 1);
    dir.set(ConfigResource::topic("orders"), "preallocate", "true");
    dir.set(ConfigResource::cluster(), "num.io.threads", "12");
    dir.set(ConfigResource::broker(1), "log.retention.ms", "soon");
    let text = dir.check(BROKER, &["num.network.threads=5"]);
    assert_line(&text, "differs: num.network.threads", "no effect");
    assert_line(&text, "differs: preallocate (set for topic orders)", "no effect");
    assert_line(&text, "differs: num.io.threads (set for all brokers)", "no effect");
    assert_line(&text, "differs: the dynamic value of log.retention.ms", "would not take effect");
    assert!(text.ends_with(CAN), "{text}");
}

#[test]
fn dynamic_values_that_would_close_a_listener_are_an_obstacle() {
    let mut dir = Directory::new();
    let listeners = [
        "listeners=PLAINTEXT://127.0.0.1:0,OUT://127.0.0.1:1",
        "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,OUT:SASL_PLAINTEXT",
        "listener.name.out.sasl.enabled.mechanisms=SCRAM-SHA-256",
        "listener.name.out.scram-sha-256.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;",
    ];
    assert_line(&dir.check(BROKER, &listeners), CAN, "");
    dir.set(ConfigResource::broker(1), "listener.name.out.sasl.enabled.mechanisms", "GSSAPI");
    assert_line(
        &dir.check(BROKER, &listeners),
        "obstacle: with its dynamic values, Listener OUT",
        "gssapi.sasl.jaas.config",
    );
}

#[test]
fn a_tiered_topic_is_an_obstacle_where_it_has_a_replica() {
    let mut dir = Directory::new();
    for (name, replica, start) in [("far", 2, "differs: "), ("near", 1, "obstacle: ")] {
        dir.add_topic(name, replica);
        dir.set(ConfigResource::topic(name), "remote.storage.enable", "true");
        let text = dir.check(BROKER, &[]);
        assert_line(&text, start, name);
        assert_eq!(text.ends_with(CAN), replica != 1);
    }
}

#[test]
fn metadata_that_ottla_cannot_replay_or_support_is_an_obstacle() {
    for (name, feature_level, reported) in [
        ("metadata.version", 999, "metadata.version 999 is not supported"),
        ("group.version", 99, "group.version has level 99"),
        ("future.version", 1, "supports it up to 0"),
    ] {
        let mut dir = Directory::new();
        dir.append(MetadataRecord::FeatureLevel(FeatureLevelRecord { name: name.into(), feature_level }), 5);
        assert_line(&dir.check(BROKER, &[]), "obstacle: ", reported);
    }
    let mut dir = Directory::new();
    dir.add_topic("orders", 1);
    let log = dir.file("00000000000000000010.log");
    let intact = fs::read(&log).unwrap();
    // Corrupt the magic byte, and then a record.
    for at in [16, 70] {
        let mut bytes = intact.clone();
        bytes[at] ^= 0x40;
        fs::write(&log, bytes).unwrap();
        assert_line(&dir.check(BROKER, &[]), "obstacle: ", "the metadata log at offset 10");
    }
}

#[test]
fn a_controller_waits_for_a_change_of_the_voters() {
    let now_ms = ottla_net::time::MovableClock::default().now().wall_ms;
    let mut dir = Directory::new();
    dir.set_voters(&[1, 2], now_ms);
    let text = dir.check(CONTROLLER, &[]);
    assert_line(&text, "node 1 is a controller", "move together, after the brokers");
    assert_line(&text, "dynamic quorum with the voters 1, 2", "");
    assert!(text.ends_with(CAN), "{text}");
    // Use a future timestamp, so that the change counts as recent however long this test takes.
    let changed_ms = now_ms + 3_600_000;
    dir.set_voters(&[1, 2, 3], changed_ms);
    assert_line(&dir.check(CONTROLLER, &[]), "obstacle: ", "a voter change");
    assert_line(&dir.check(BROKER, &[]), CAN, "");
    dir.append(MetadataRecord::NoOp(NoOpRecord::default()), changed_ms + VOTERS_SETTLE_MS);
    assert_line(&dir.check(CONTROLLER, &[]), CAN, "");
    assert_line(&dir.check(&[], &[]), "node 1 is a broker and a controller", "stop and move together");
}

#[test]
fn problems_that_appear_only_after_all_controllers_stop_are_reported() {
    let mut dir = Directory::new();
    dir.set_voters(&[1, 2, 3], 5);
    let authorizer = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer";
    assert_line(&dir.check(CONTROLLER, &[authorizer]), "to be able to return to Kafka", "super.users");
    let value = "x".repeat(30_000);
    for id in 2..3_600 {
        dir.set(ConfigResource::broker(id), "any", &value);
    }
    assert_line(&dir.check(CONTROLLER, &[]), "obstacle: a snapshot of the metadata", "socket.request.max.bytes");
    assert_line(&dir.check(CONTROLLER, &["socket.request.max.bytes=220000000"]), CAN, "");
}

#[test]
fn a_level_without_directories_is_named() {
    let mut dir = Directory::new();
    let level = FeatureLevelRecord { name: "metadata.version".into(), feature_level: 14 };
    dir.append(MetadataRecord::FeatureLevel(level), 5);
    assert_line(&dir.check(BROKER, &[]), "at metadata.version 3.6-IV2", "raise it to 3.7-IV2");
}
