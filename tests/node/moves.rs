//! Replicas that move between log directories while they are written to and read (AlterReplicaLogDirs).

use crate::harness::client::Client;
use crate::harness::fixture::*;
use kafka_protocol::messages::alter_replica_log_dirs_request::{AlterReplicaLogDir, AlterReplicaLogDirTopic};
use kafka_protocol::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use kafka_protocol::messages::*;
use ottla_protocol::messages::DescribeLogDirsRequest;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};

/// The two log directories of a broker.
struct Dirs {
    root: tempfile::TempDir,
}

impl Dirs {
    fn new() -> Dirs {
        Dirs { root: tempfile::tempdir().unwrap() }
    }

    fn path(&self, name: &str) -> PathBuf {
        data(self.root.path(), name)
    }

    fn start(&self, more: &[&str]) -> Broker {
        let dirs = format!("log.dirs={},{}", self.path("a").display(), self.path("b").display());
        let mut settings = vec![dirs.as_str(), "offsets.topic.num.partitions=1", "log.initial.task.delay.ms=100"];
        settings.extend(more);
        Broker::on(self.root.path(), &settings)
    }

    /// The directory that a partition's log is in, and the other one.
    fn of(&self, log: &str) -> (PathBuf, PathBuf) {
        let (a, b) = (self.path("a"), self.path("b"));
        match (a.join(log).is_dir(), b.join(log).is_dir()) {
            (true, false) => (a, b),
            (false, true) => (b, a),
            both => panic!("{log}: {both:?}"),
        }
    }
}

pub(crate) fn alter(client: &mut Client, path: &Path, topic: &str, partition: i32) -> i16 {
    alter_to(client, &path.to_string_lossy(), topic, partition)
}

fn alter_to(client: &mut Client, path: &str, topic: &str, partition: i32) -> i16 {
    let topic = AlterReplicaLogDirTopic::default().with_name(name(topic)).with_partitions(vec![partition]);
    let dir = AlterReplicaLogDir::default().with_path(s(path)).with_topics(vec![topic]);
    let response = client.call(&AlterReplicaLogDirsRequest::default().with_dirs(vec![dir]), 2);
    response.results[0].partitions[0].error_code
}

/// Returns (directory, size, lag, whether it is a future replica) for each of the topic's logs in DescribeLogDirs.
pub(crate) fn described(client: &mut Client, topic: &str) -> Vec<(PathBuf, i64, i64, bool)> {
    let response = client.call(&DescribeLogDirsRequest::default().with_topics(None), 4);
    let mut out = Vec::new();
    for dir in response.results {
        for partitions in dir.topics.into_iter().filter(|t| t.name.as_str() == topic).map(|t| t.partitions) {
            let path = PathBuf::from(dir.log_dir.as_str());
            out.extend(partitions.into_iter().map(|p| (path.clone(), p.partition_size, p.offset_lag, p.is_future_key)));
        }
    }
    out
}

pub(crate) fn wait_until_in(client: &mut Client, topic: &str, path: &Path) {
    wait_for(
        "the end of a move",
        || matches!(described(client, topic).as_slice(), [(dir, _, _, false)] if dir == path),
    );
}

/// Names in a directory that begin with `log` and end with `suffix`.
pub(crate) fn named(dir: &Path, log: &str, suffix: &str) -> Vec<String> {
    let names = std::fs::read_dir(dir).unwrap().map(|e| e.unwrap().file_name().to_string_lossy().into_owned());
    names.filter(|name| name.starts_with(log) && name.ends_with(suffix)).collect()
}

fn read_to(client: &mut Client, topic: &str, from: i64, end: i64) -> Vec<(i64, String)> {
    let mut out: Vec<(i64, String)> = Vec::new();
    while let at = out.last().map_or(from, |(offset, _)| offset + 1)
        && at < end
    {
        let bytes = fetch(client, topic, at).records.unwrap();
        // The last batch may be truncated.
        let whole = ottla_record::batch::batches(&bytes).map_while(Result::ok).last().map_or(0, |(_, range)| range.end);
        out.extend(values(&bytes[..whole]).into_iter().filter(|(offset, _)| *offset >= at));
    }
    out
}

fn delete_to(client: &mut Client, topic: &str, offset: i64) -> i64 {
    let partition = DeleteRecordsPartition::default().with_partition_index(0).with_offset(offset);
    let topic = DeleteRecordsTopic::default().with_name(name(topic)).with_partitions(vec![partition]);
    let response = client.call(&DeleteRecordsRequest::default().with_timeout_ms(10_000).with_topics(vec![topic]), 2);
    assert_eq!(response.topics[0].partitions[0].error_code, 0);
    response.topics[0].partitions[0].low_watermark
}

/// Produces batches of an idempotent producer until told to stop; returns how many records there are.
fn write_until(stop: &AtomicBool, broker: &Broker, topic: &str, (id, epoch): (i64, i16)) -> i64 {
    let mut client = broker.connect();
    let mut sequence = 0;
    while !stop.load(Ordering::Acquire) {
        let response = produce(&mut client, topic, sequenced(id, epoch, sequence, 10));
        assert_eq!((response.error_code, response.base_offset), (0, i64::from(sequence)));
        sequence += 10;
    }
    i64::from(sequence)
}

/// Reads what comes until told to stop, and checks that nothing is left out.
fn read_until(stop: &AtomicBool, broker: &Broker, topic: &str) -> i64 {
    let mut client = broker.connect();
    let mut at = 0;
    while !stop.load(Ordering::Acquire) {
        let from = at;
        for (offset, _) in read(&mut client, topic, from).into_iter().filter(|(offset, _)| *offset >= from) {
            assert_eq!(offset, at);
            at += 1;
        }
    }
    at
}

#[test]
fn a_replica_moves_while_it_is_written_and_read_and_nobody_notices() {
    let dirs = Dirs::new();
    let broker = dirs.start(&[]);
    let mut client = broker.connect();
    create(&mut client, "moved", 1, &[("segment.bytes", "1048576")]);
    let producer = producer_id(&mut client);
    let stop = AtomicBool::new(false);
    let (written, before) = std::thread::scope(|scope| {
        let writing = scope.spawn(|| write_until(&stop, &broker, "moved", producer));
        let reading = scope.spawn(|| read_until(&stop, &broker, "moved"));
        let mut before = 0;
        for _ in 0..4 {
            let end = end_offset(&mut client, "moved");
            wait_for("more records", || end_offset(&mut client, "moved") > end + 500);
            let (_, to) = dirs.of("moved-0");
            assert_eq!(alter(&mut client, &to, "moved", 0), 0);
            wait_until_in(&mut client, "moved", &to);
            before = end_offset(&mut client, "moved");
        }
        wait_for("more records", || end_offset(&mut client, "moved") > before + 500);
        stop.store(true, Ordering::Release);
        assert!(reading.join().unwrap() > 0);
        (writing.join().unwrap(), before)
    });
    assert!(written > before);
    let all = read_to(&mut client, "moved", 0, written);
    assert_eq!(all.iter().map(|(offset, _)| *offset).collect::<Vec<_>>(), (0..written).collect::<Vec<_>>());
    // The producer state has moved with the log.
    let last = i32::try_from(written).unwrap() - 10;
    let again = produce(&mut client, "moved", sequenced(producer.0, producer.1, last, 10));
    assert_eq!((again.error_code, again.base_offset), (0, i64::from(last)), "a duplicate is known");
    let gap = produce(&mut client, "moved", sequenced(producer.0, producer.1, last + 70, 10));
    assert_eq!(gap.error_code, 45, "a sequence gap is detected");
    let (here, other) = dirs.of("moved-0");
    assert_eq!(named(&other, "moved-0", "-delete").len(), 2);
    assert!(named(&here, "moved-0", "-future").is_empty() && named(&other, "moved-0", "-future").is_empty());
    drop(client);
    broker.stop();
    let broker = dirs.start(&[]);
    assert_eq!(read_to(&mut broker.connect(), "moved", 0, written), all);
    assert_eq!(dirs.of("moved-0").0, here);
}

/// The throttle counts copied bytes over a window of hours.
const REMEMBER: &str = "alter.log.dirs.replication.quota.window.num=10000";

/// Throttles moves so that they pause after their first step, or lifts the throttle.
pub(crate) fn throttle(client: &mut Client, bytes_per_second: Option<&str>) {
    let config = incremental_alter_configs_request::AlterableConfig::default()
        .with_name(s("replica.alter.log.dirs.io.max.bytes.per.second"))
        .with_config_operation(i8::from(bytes_per_second.is_none()))
        .with_value(bytes_per_second.map(s));
    let brokers = incremental_alter_configs_request::AlterConfigsResource::default()
        .with_resource_type(4)
        .with_resource_name(s(""))
        .with_configs(vec![config]);
    let response = client.call(&IncrementalAlterConfigsRequest::default().with_resources(vec![brokers]), 1);
    assert_eq!(response.responses[0].error_code, 0);
}

/// Writes more data than a move copies in one step, and returns the log end offset.
pub(crate) fn fill(client: &mut Client, topic: &str) -> i64 {
    let value = "v".repeat(100_000);
    for _ in 0..25 {
        assert_eq!(produce(client, topic, batch(&[&value])).error_code, 0);
    }
    25
}

#[test]
fn a_throttled_move_is_described_cancelled_and_redirected() {
    let dirs = Dirs::new();
    let broker = dirs.start(&[REMEMBER]);
    let mut client = broker.connect();
    throttle(&mut client, Some("1"));
    create(&mut client, "slow", 1, &[]);
    let end = fill(&mut client, "slow");
    let (from, to) = dirs.of("slow-0");
    assert_eq!(alter(&mut client, &to, "slow", 0), 0);
    assert_eq!(alter(&mut client, &to, "slow", 0), 0, "a repeated request succeeds");
    wait_for("a future replica", || {
        described(&mut client, "slow")
            .iter()
            .any(|(dir, size, lag, future)| *future && *dir == to && *size > 0 && (0..=end).contains(lag))
    });
    let seen = described(&mut client, "slow");
    assert_eq!(seen.len(), 2);
    assert!(seen.iter().any(|(dir, size, lag, future)| *dir == from && *size > 2_500_000 && *lag == 0 && !future));
    assert_eq!(named(&to, "slow-0", "-future").len(), 1);
    // A move to the current directory cancels the pending move.
    assert_eq!(alter(&mut client, &from, "slow", 0), 0);
    assert_eq!(described(&mut client, "slow").len(), 1);
    assert!(named(&to, "slow-0", "-future").is_empty());
    // Deleting the topic during a move removes both logs.
    assert_eq!(alter(&mut client, &to, "slow", 0), 0);
    delete(&mut client, "slow");
    wait_for("the end of the topic", || described(&mut client, "slow").is_empty());
    for dir in [&from, &to] {
        wait_for("its logs", || named(dir, "slow-0", "-future").is_empty() && !dir.join("slow-0").exists());
    }
}

#[test]
fn a_move_resumes_after_a_restart_whether_the_node_was_stopped_or_killed() {
    for killed in [false, true] {
        let mut dirs = Dirs::new();
        let broker = dirs.start(&[REMEMBER]);
        let mut client = broker.connect();
        throttle(&mut client, Some("1"));
        create(&mut client, "resumed", 1, &[]);
        let end = fill(&mut client, "resumed");
        assert_eq!(delete_to(&mut client, "resumed", 3), 3);
        let wanted = read_to(&mut client, "resumed", 3, end);
        let (from, to) = dirs.of("resumed-0");
        assert_eq!(alter(&mut client, &to, "resumed", 0), 0);
        wait_for("a partial copy", || {
            described(&mut client, "resumed").iter().any(|(_, size, _, future)| *future && *size > 0)
        });
        drop(client);
        if killed {
            let copy = crashed_copy(dirs.root.path());
            broker.stop();
            dirs = Dirs { root: copy };
        } else {
            broker.stop();
        }
        let to = dirs.path(to.file_name().unwrap().to_str().unwrap());
        let from = dirs.path(from.file_name().unwrap().to_str().unwrap());
        assert_eq!(named(&to, "resumed-0", "-future").len(), 1);
        let broker = dirs.start(&[REMEMBER]);
        let mut client = broker.connect();
        throttle(&mut client, None);
        wait_until_in(&mut client, "resumed", &to);
        assert_eq!(dirs.of("resumed-0"), (to, from));
        assert_eq!(read_to(&mut client, "resumed", 3, end), wanted);
        if !killed {
            let earliest = list_offsets(&mut client, "resumed", &[(0, -2)])[0].offset;
            assert_eq!(earliest, 3, "deleted records do not come back");
        }
        assert_eq!(produce(&mut client, "resumed", batch(&["x"])).base_offset, end);
    }
}

#[test]
fn rejections_have_kafkas_codes_and_a_directory_can_be_chosen_beforehand() {
    let dirs = Dirs::new();
    let broker = dirs.start(&[]);
    let mut client = broker.connect();
    create(&mut client, "here", 1, &[]);
    let (from, to) = dirs.of("here-0");
    assert_eq!(alter_to(&mut client, "/nonexistent", "here", 0), 57);
    assert_eq!(alter_to(&mut client, "relative", "here", 0), 57);
    assert_eq!(alter(&mut client, &to, "absent", 0), 3);
    assert_eq!(alter(&mut client, &to, "here", 7), 3);
    assert_eq!(alter(&mut client, &to, "__cluster_metadata", 0), 3);
    assert_eq!(alter(&mut client, &to, &"t".repeat(240), 0), 17);
    assert_eq!(alter(&mut client, &from, "here", 0), 0, "it is there");
    for (topic, dir) in [("chosen-a", &from), ("chosen-b", &from), ("chosen-c", &from)] {
        assert_eq!(alter(&mut client, dir, topic, 0), 3);
        create(&mut client, topic, 1, &[]);
        assert_eq!(dirs.of(&format!("{topic}-0")).0, *dir);
    }
    let cordoned = format!("cordoned.log.dirs={}", to.display());
    drop(client);
    broker.stop();
    let broker = dirs.start(&[&cordoned]);
    assert_eq!(alter(&mut broker.connect(), &to, "here", 0), 39);
}

#[test]
fn the_controller_learns_where_a_replica_has_gone_and_deleted_records_stay_deleted() {
    let dirs = Dirs::new();
    let broker = dirs.start(&[]);
    let mut client = broker.connect();
    let id = create(&mut client, "told", 1, &[]);
    produce(&mut client, "told", batch(&["a", "b", "c", "d"]));
    assert_eq!(delete_to(&mut client, "told", 2), 2);
    let (_, to) = dirs.of("told-0");
    assert_eq!(alter(&mut client, &to, "told", 0), 0);
    wait_until_in(&mut client, "told", &to);
    assert_eq!(list_offsets(&mut client, "told", &[(0, -2)])[0].offset, 2);
    let node = broker.node().unwrap().node();
    let here = node.replicas.get(id, 0).unwrap().directory();
    wait_for("the controller", || {
        let image = node.metadata.image();
        image.topic("told").and_then(|t| t.partition(0)).is_some_and(|p| p.directories == [here])
    });
    drop(client);
    broker.stop();
    let broker = dirs.start(&[]);
    let mut client = broker.connect();
    assert_eq!(list_offsets(&mut client, "told", &[(0, -2)])[0].offset, 2);
    let kept: Vec<String> = read(&mut client, "told", 2).into_iter().filter(|(o, _)| *o >= 2).map(|(_, v)| v).collect();
    assert_eq!(kept, ["c", "d"]);
}

#[test]
fn a_relative_directory_is_described_by_the_name_that_moves_take() {
    let dirs = Dirs::new();
    let root = std::env::current_dir().unwrap().components().skip(1).map(|_| "../").collect::<String>();
    let relative = |name| format!("{root}{}", dirs.path(name).strip_prefix("/").unwrap().display());
    let broker = dirs.start(&[&format!("log.dirs={},{}", relative("a"), relative("b"))]);
    let mut client = broker.connect();
    let topic = unique("relative");
    create(&mut client, &topic, 1, &[]);
    let all = client.call(&DescribeLogDirsRequest::default().with_topics(None), 4).results;
    let (here, there): (Vec<_>, Vec<_>) =
        all.into_iter().partition(|dir| dir.topics.iter().any(|t| t.name.as_str() == topic));
    assert_eq!((here.len(), there.len()), (1, 1));
    assert_eq!(alter_to(&mut client, &there[0].log_dir, &topic, 0), 0);
    wait_until_in(&mut client, &topic, Path::new(there[0].log_dir.as_str()));
}
