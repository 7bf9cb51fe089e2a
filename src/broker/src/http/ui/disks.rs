//! The brokers' log directories: their disk space, their largest topics, and their faults.

use super::rows::may_describe;
use super::{fan_out, sizes};
use crate::admin_client::ask;
use crate::http::{Fields, HttpResult, User};
use ottla_base::errors::KafkaError;
use ottla_base::ids::DIRECTORY_LOST;
use ottla_client::text;
use ottla_metadata::acl::{Operation, Resource};
use ottla_metadata::image::MetadataImage;
use ottla_protocol::messages::DescribeLogDirsRequest;
use ottla_protocol::messages::describe_log_dirs_response::{DescribeLogDirsResult, DescribeLogDirsTopic};
use ottla_replication::progress::Pace;
use ottla_server::node::Node;
use serde::Serialize;
use serde_json::{Value, json};
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;

/// How many topics of a directory are listed.
const LARGEST_MAX: usize = 10;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Fault {
    Offline,
    Hung,
    Full,
}

/// Describes the directories of one broker, or of all. A broker that is down or fails has an error instead.
pub(super) async fn list(node: &Arc<Node>, user: &User, body: Value) -> HttpResult {
    user.authorize(Operation::Describe, Resource::Cluster)?;
    let only = Fields::parse(body, &["broker"])?.index("broker")?;
    let image = node.metadata.image_full();
    let brokers = image.brokers().map(|broker| broker.id).filter(|id| only.is_none_or(|only| only == *id));
    let job = |id| (id, sizes::log_dirs(Arc::clone(node), id, DescribeLogDirsRequest::default().with_topics(None)));
    let jobs: Vec<_> = brokers.map(job).collect();
    let described = fan_out::join(jobs).await.into_iter().map(|(id, result)| {
        let error = result.as_ref().err().map(|error| error.name());
        let results = result.unwrap_or_else(|error| if id == node.id { unmeasured(node, error) } else { Vec::new() });
        let directories = results.iter().enumerate().map(|(at, it)| {
            // Kafka's protocol does not say whether another broker's directory is full.
            let fault =
                if id == node.id { own_fault(node, at) } else { (it.error_code != 0).then_some(Fault::Offline) };
            directory(user, it, fault)
        });
        json!({ "id": id, "error": error, "directories": Vec::from_iter(directories) })
    });
    Ok(json!({ "brokers": Vec::from_iter(described) }))
}

/// Names this node's directories when they cannot be measured, so that the one that hangs is still shown.
fn unmeasured(node: &Node, error: KafkaError) -> Vec<DescribeLogDirsResult> {
    let paths = node.replicas.directories().all().iter().map(|it| text(&it.scan.path.to_string_lossy()));
    paths.map(|log_dir| DescribeLogDirsResult::default().with_error_code(error.code()).with_log_dir(log_dir)).collect()
}

fn directory(user: &User, directory: &DescribeLogDirsResult, fault: Option<Fault>) -> Value {
    let size =
        |it: &DescribeLogDirsTopic| it.partitions.iter().map(|it| it.partition_size).fold(0, i64::saturating_add);
    let visible = directory.topics.iter().filter(|topic| may_describe(user, &topic.name));
    let mut topics: Vec<_> = visible.map(|topic| (topic.name.as_str(), size(topic), topic.partitions.len())).collect();
    topics.sort_unstable_by_key(|(name, size, _)| (Reverse(*size), *name));
    let largest = topics.iter().take(LARGEST_MAX);
    let largest = largest.map(|(name, size, replicas)| json!({ "name": name, "size": size, "replicas": replicas }));
    let is_measured = directory.error_code == 0 && directory.total_bytes > 0;
    json!({
        "path": &*directory.log_dir,
        "fault": fault,
        "total": is_measured.then_some(directory.total_bytes),
        "usable": is_measured.then_some(directory.usable_bytes),
        "size": (directory.error_code == 0).then(|| directory.topics.iter().map(size).fold(0, i64::saturating_add)),
        "topics": topics.len(),
        "largest": Vec::from_iter(largest),
    })
}

/// Asks another broker for the paths of its offline directories. The metadata has neither paths nor the directories
/// that hold no replica. Returns `None` if the broker does not say.
pub(crate) async fn offline_paths(node: &Arc<Node>, broker: i32) -> Option<Vec<String>> {
    // Version 3 has no sizes of volumes, so the broker need not wait for a disk.
    let response = ask(node, broker, &DescribeLogDirsRequest::default().with_topics(Some(Vec::new())), 3).await.ok()?;
    let offline = response.results.iter().filter(|it| it.error_code == KafkaError::KafkaStorageError.code());
    (response.error_code == 0).then(|| offline.map(|it| it.log_dir.to_string()).collect())
}

/// Returns the faults that are known without asking a disk, as `{broker, fault, paths}`: all of this node's, and the
/// offline directories of other brokers. `reported` has the results of [`offline_paths`]. For a broker that is missing
/// there, the metadata shows offline directories that hold replicas, without their paths.
pub(super) fn faults(node: &Node, image: &MetadataImage, reported: &BTreeMap<i32, Vec<String>>) -> Vec<Value> {
    let mut faults = BTreeMap::<(i32, Fault), Vec<String>>::new();
    let directories = node.replicas.directories();
    for (at, fault) in directories.indexes().filter_map(|at| Some((at, own_fault(node, at)?))) {
        // DescribeLogDirs reports absolute paths too.
        let path = std::path::absolute(directories.path(at)).unwrap_or_else(|_| directories.path(at).to_owned());
        faults.entry((node.id, fault)).or_default().push(path.display().to_string());
    }
    let with_offline = reported.iter().filter(|(_, paths)| !paths.is_empty());
    faults.extend(with_offline.map(|(id, paths)| ((*id, Fault::Offline), paths.clone())));
    let partitions = image.topics().flat_map(|topic| topic.partitions.values());
    for partition in partitions.filter(|it| !it.has_leader() || it.isr.len() < it.replicas.len()) {
        for (id, directory) in partition.replicas.iter().zip(&partition.directories) {
            // A replica that has failed alone is in `DIRECTORY_LOST`, which says nothing about its disk.
            let needs_metadata = *id != node.id && !reported.contains_key(id) && *directory != DIRECTORY_LOST;
            if needs_metadata && image.broker(*id).is_some_and(|it| !it.fenced && !it.has_online_dir(*directory)) {
                faults.entry((*id, Fault::Offline)).or_default();
            }
        }
    }
    let describe = |((broker, fault), paths)| json!({ "broker": broker, "fault": fault, "paths": paths });
    faults.into_iter().map(describe).collect()
}

/// Returns the fault of a local directory, if any. `at` is its index in `log.dirs`, and in a DescribeLogDirs response.
fn own_fault(node: &Node, at: usize) -> Option<Fault> {
    let directories = node.replicas.directories();
    if directories.is_offline(at) {
        Some(Fault::Offline)
    } else if node.progress.paces().get(at).is_some_and(|(_, pace)| *pace == Pace::Hung) {
        Some(Fault::Hung)
    } else {
        directories.space(at).is_short_of_space().then_some(Fault::Full)
    }
}
