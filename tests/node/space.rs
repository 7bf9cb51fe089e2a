//! Nodes with full disks: operations that free space still work, and writes resume automatically.

use crate::harness::client::Client;
use crate::harness::fixture::*;
use crate::node::configs::alter;
use crate::node::groups::{commit, commit_request};
use crate::node::transactions::{COMMIT, Producer};
use kafka_protocol::messages::create_topics_request::CreatableReplicaAssignment;
use kafka_protocol::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::{BrokerId, DeleteRecordsRequest, DescribeClusterRequest, MetadataRequest};
use ottla_broker::boot::{Options, RunningNode, start_on};
use ottla_disk::{DirEntry, DiskStorage, File, OpenMode, Space, Storage, SyncMode};
use std::io::{self, IoSlice};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

const NOT_ENOUGH_REPLICAS: i16 = 19;
const STORAGE_ERROR: i16 = 56;
const MIB: u64 = 1 << 20;
/// The free space below which a node rejects producers, on a volume of this size.
const MARGIN: u64 = 4 * MIB;
const RESERVE: u64 = 6 * MIB;
const DISK: DiskStorage = DiskStorage::new(SyncMode::Ephemeral);

/// A volume of 64 MiB, of which other programs have left `capacity` to the node.
#[derive(Clone, Debug)]
struct Volume {
    root: PathBuf,
    capacity: Arc<AtomicU64>,
}

impl Volume {
    fn usable(&self) -> u64 {
        self.capacity.load(Ordering::Relaxed).saturating_sub(used(&self.root))
    }
}

fn used(dir: &Path) -> u64 {
    let entries = DISK.read_dir(dir).unwrap_or_default();
    entries.iter().map(|entry| if entry.is_dir { used(&dir.join(&entry.name)) } else { entry.len }).sum()
}

#[derive(Debug)]
struct VolumeFile(Arc<dyn File>, Volume);

impl File for VolumeFile {
    fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        self.0.read_at(buf, offset)
    }

    fn write_vectored_at(&self, parts: &[IoSlice<'_>], offset: u64) -> io::Result<()> {
        if parts.iter().map(|part| part.len() as u64).sum::<u64>() > self.1.usable() {
            return Err(io::ErrorKind::StorageFull.into());
        }
        self.0.write_vectored_at(parts, offset)
    }

    fn len(&self) -> io::Result<u64> {
        self.0.len()
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.0.set_len(len)
    }

    fn sync(&self) -> io::Result<()> {
        self.0.sync()
    }
}

impl Storage for Volume {
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn File>> {
        Ok(Arc::new(VolumeFile(DISK.open(path, mode)?, self.clone())))
    }

    fn read_dir(&self, path: &Path) -> io::Result<Vec<DirEntry>> {
        DISK.read_dir(path)
    }

    fn create_dir_all(&self, path: &Path) -> io::Result<()> {
        DISK.create_dir_all(path)
    }

    fn remove_file(&self, path: &Path) -> io::Result<()> {
        DISK.remove_file(path)
    }

    fn remove_dir_all(&self, path: &Path) -> io::Result<()> {
        DISK.remove_dir_all(path)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        DISK.rename(from, to)
    }

    fn sync_dir(&self, path: &Path) -> io::Result<()> {
        DISK.sync_dir(path)
    }

    fn exists(&self, path: &Path) -> bool {
        DISK.exists(path)
    }

    fn sync_all(&self, path: &Path) -> io::Result<()> {
        DISK.sync_all(path)
    }

    fn space(&self, _: &Path) -> io::Result<Space> {
        Ok(Space { total_bytes: 64 * MIB, usable_bytes: self.usable(), ..Space::default() })
    }
}

/// A node on a [`Volume`]. Its retention check interval and file deletion delay are longer than any test.
struct Small {
    node: Option<RunningNode>,
    volume: Volume,
    _dir: tempfile::TempDir,
}

impl Small {
    /// Starts a node with disk space for about `records_bytes` of records.
    fn start(records_bytes: u64, settings: &[&str], environment: Vec<(String, String)>) -> Small {
        let dir = tempfile::tempdir().unwrap();
        let volume = Volume { root: dir.path().into(), capacity: Arc::new((RESERVE + MARGIN + records_bytes).into()) };
        let always = [
            &format!("log.dirs={}", dir.path().display()),
            "listeners=PLAINTEXT://127.0.0.1:0",
            "log.initial.task.delay.ms=0",
            "log.retention.check.interval.ms=3600000",
            "log.segment.delete.delay.ms=3600000",
        ];
        let overrides = always.iter().chain(settings).map(|it| (*it).to_owned()).collect();
        let mut options = Options { overrides, environment, ..Options::default() };
        raise_waits(&mut options);
        let node = start_on(options, Arc::new(volume.clone()));
        Small { node: Some(node.unwrap()), volume, _dir: dir }
    }

    fn alone() -> Small {
        let settings = ["offsets.topic.num.partitions=1", "transaction.state.log.num.partitions=1"];
        Small::start(3 * MIB, &settings, Vec::new())
    }

    /// A broker in the cluster of `first`.
    fn joining(first: &Broker, id: i32, records_bytes: u64) -> Small {
        let cluster_id = first.connect().call(&DescribeClusterRequest::default(), 0).cluster_id.to_string();
        let (id, quorum) =
            (format!("node.id={id}"), format!("controller.quorum.bootstrap.servers={}", first.controller_address()));
        let settings = ["process.roles=broker", "controller.listener.names=CONTROLLER", &id, &quorum];
        Small::start(records_bytes, &settings, vec![("CLUSTER_ID".to_owned(), cluster_id)])
    }

    fn connect(&self) -> Client {
        Client::connect(self.node.as_ref().unwrap().address().unwrap())
    }
}

impl Drop for Small {
    fn drop(&mut self) {
        self.volume.capacity.store(u64::MAX, Ordering::Relaxed);
        let stopped = self.node.take().map(RunningNode::stop);
        assert!(std::thread::panicking() || matches!(stopped, Some(Ok(()))));
    }
}

fn produce_large(client: &mut Client, topic: &str) -> i16 {
    let request = produce_request(topic, 0, batch(&[&"v".repeat(300_000)]), -1).with_timeout_ms(500);
    client.call(&request, 9).responses[0].partition_responses[0].error_code
}

fn set_retention_ms(client: &mut Client, topic: &str, ms: &str) {
    assert_eq!(alter(client, topic, &[("retention.ms", 0, Some(ms))]), (0, String::new()));
}

fn delete_all_records(client: &mut Client, topic: &str) -> i16 {
    let partition = DeleteRecordsPartition::default().with_offset(-1);
    let topic = DeleteRecordsTopic::default().with_name(name(topic)).with_partitions(vec![partition]);
    let request = DeleteRecordsRequest::default().with_topics(vec![topic]).with_timeout_ms(10_000);
    client.call(&request, 2).topics[0].partitions[0].error_code
}

#[test]
fn producers_are_rejected_before_the_disk_is_full_and_each_remedy_works_at_once() {
    let node = Small::alone();
    let client = &mut node.connect();
    create(client, "t", 1, &[]);
    let mut producer = Producer::on(node.connect());
    assert_eq!(producer.write(), 0);
    let remedies: [fn(&mut Client, &str); 3] = [
        |client, topic| set_retention_ms(client, topic, "1"),
        |client, topic| assert_eq!(delete_all_records(client, topic), 0),
        delete,
    ];
    for (round, remedy) in remedies.into_iter().enumerate() {
        let topic = format!("large-{round}");
        create(client, &topic, 1, &[]);
        wait_for("a refusal", || produce_large(client, &topic) == STORAGE_ERROR);
        let usable = node.volume.usable();
        assert!(usable.abs_diff(MARGIN) < MIB / 2, "{usable} bytes are free");
        assert_eq!(produce(client, "t", batch(&["small"])).error_code, STORAGE_ERROR);
        if round == 0 {
            assert_eq!(producer.end(COMMIT), 0);
            wait_for("the marker", || producer.stable().0 == 2);
            find_coordinator(client, "g");
            wait_for("a commit", || commit(client, &commit_request("g", "t", "", -1, &[(0, 1)]), 8) == [(0, 0)]);
        }
        remedy(client, &topic);
        wait_for("free space", || produce(client, "t", batch(&["small"])).error_code == 0);
    }
}

#[test]
fn a_node_gets_out_of_a_disk_that_another_program_has_filled() {
    let node = Small::alone();
    let client = &mut node.connect();
    node.volume.capacity.store(64 * MIB, Ordering::Relaxed);
    create(client, "t", 1, &[]);
    wait_for("many records", || produce_large(client, "t") == 0 && used(&node.volume.root.join("t-0")) > 9 * MIB);
    let reserve = || std::fs::metadata(node.volume.root.join("ottla-reserve")).unwrap().len();
    assert_eq!(reserve(), RESERVE);
    node.volume.capacity.store(used(&node.volume.root), Ordering::Relaxed);
    assert_eq!(produce_large(client, "t"), STORAGE_ERROR);
    wait_for("the change", || alter(client, "t", &[("retention.ms", 0, Some("1"))]).0 == 0);
    wait_for("free space", || produce(client, "t", batch(&["small"])).error_code == 0);
    wait_for("the reserve", || reserve() == RESERVE);
}

/// Only the leader has disk space. It ends up as the only ISR member, with uncommitted records in a single segment.
#[test]
fn followers_without_space_keep_internal_topics_in_sync_and_delete_what_their_leader_does() {
    let often = ["log.initial.task.delay.ms=0", "log.retention.check.interval.ms=100"];
    let first = Broker::with(&often);
    let followers = [Small::joining(&first, 2, 3 * MIB), Small::joining(&first, 3, 4 * MIB)];
    let client = &mut first.connect();
    for (topic, min_isr) in [("t", "2"), ("__remote_log_metadata", "3")] {
        let mut request = create_request(topic, -1, &[("min.insync.replicas", min_isr)]);
        request.topics[0].replication_factor = -1;
        let replicas = CreatableReplicaAssignment::default().with_broker_ids([1, 2, 3].map(BrokerId).into());
        request.topics[0].assignments = vec![replicas];
        assert_eq!(client.call(&request, 7).topics[0].error_code, 0);
    }
    let isr_size = |client: &mut Client| {
        let asked = MetadataRequestTopic::default().with_name(Some(name("t")));
        client.call(&MetadataRequest::default().with_topics(Some(vec![asked])), 12).topics[0].partitions[0]
            .isr_nodes
            .len()
    };
    let remedies: [fn(&mut Client); 2] = [
        |client| wait_for("all replicas to start anew", || delete_all_records(client, "t") == 0),
        |client| set_retention_ms(client, "t", "1"),
    ];
    for remedy in remedies {
        let are_short = || followers.iter().all(|it| it.volume.usable() < MARGIN + MIB / 2);
        wait_for("a refusal", || {
            // Batches that pile up behind an uncommitted one would be fetched at once, and could not be deleted.
            let log = &first.node().unwrap().node().find_replica("t", 0).unwrap().view().log;
            (log.high_watermark == log.log_end_offset || isr_size(client) < 2)
                && produce_large(client, "t") == NOT_ENOUGH_REPLICAS
                && are_short()
        });
        wait_for("an internal write", || produce(client, "__remote_log_metadata", batch(&["v"])).error_code == 0);
        assert!(followers.iter().all(|it| it.volume.usable() > MARGIN - MIB / 2));
        remedy(client);
        wait_for("free space", || followers.iter().all(|it| it.volume.usable() > MARGIN + 2 * MIB));
        wait_for("the followers", || produce(client, "t", batch(&["small"])).error_code == 0 && isr_size(client) == 3);
    }
}
