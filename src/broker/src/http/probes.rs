//! The probes `/health`, `/ready` and `/in-sync`. They read only memory, so a hung disk cannot delay a response. The
//! exception is `/in-sync`, which briefly waits for a measurement of the free disk space.

use super::corruption::corrupt_replicas;
use super::reader::Reader;
use hyper::StatusCode;
use ottla_metadata::acl::Resource;
use ottla_net::time;
use ottla_replication::broker_lifecycle::Phase;
use ottla_replication::progress::Pace;
use ottla_server::node::Node;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::sync::Mutex;

/// An alias of `/ready`, for health checks written for Redpanda.
const REDPANDA_READY: &str = "/v1/status/ready";
pub(crate) const PATHS: [&str; 4] = ["/health", "/ready", "/in-sync", REDPANDA_READY];

/// How long `/in-sync` waits for a measurement, before it uses the last one.
const MEASUREMENT_TIMEOUT: Duration = Duration::from_secs(1);

/// Measures the volumes for `/in-sync`. An idle broker does not notice by itself that one has filled up.
#[derive(Debug, Default)]
pub(super) struct DiskMeter {
    /// Held during a measurement, so that a hung disk blocks only one thread.
    turn: Arc<Mutex<()>>,
}

impl DiskMeter {
    async fn measure(&self, node: &Node) {
        let directories = node.replicas.directories();
        let online = directories.indexes().filter(|directory| !directories.is_offline(*directory));
        let spaces = Vec::from_iter(online.map(|directory| Arc::clone(directories.space(directory))));
        let measured = async {
            let turn = Arc::clone(&self.turn).lock_owned().await;
            let measure = move || {
                for space in spaces {
                    space.measure();
                }
                drop(turn);
            };
            tokio::task::spawn_blocking(measure).await
        };
        _ = time::timeout(MEASUREMENT_TIMEOUT, measured).await;
    }
}

/// Returns the status and the text for one of [`PATHS`].
pub(super) async fn respond(node: &Node, path: &str, reader: &Reader, meter: &DiskMeter) -> (StatusCode, String) {
    if path == "/in-sync" && why_not_ready(node).is_none() {
        meter.measure(node).await;
    }
    let (why_not, yes) = match path {
        "/ready" => (why_not_ready(node), "ready"),
        REDPANDA_READY => (why_not_ready(node), r#"{"status":"ready"}"#),
        "/in-sync" => {
            (why_not_ready(node).or_else(|| why_full(node)).or_else(|| why_not_in_sync(node, reader)), "in sync")
        }
        _ => (None, "ok"),
    };
    match why_not {
        None => (StatusCode::OK, format!("{yes}\n")),
        Some(why) => (StatusCode::SERVICE_UNAVAILABLE, format!("{why}\n")),
    }
}

pub(crate) fn why_not_ready(node: &Node) -> Option<String> {
    let with_cause = |state: &str| match node.controller.why_out_of_reach() {
        Some(cause) => format!("{state}: {cause}"),
        None => state.to_owned(),
    };
    if node.lifecycle.with(|lifecycle| lifecycle.phase()) > Phase::Running {
        Some("the node is shutting down".to_owned())
    } else if !node.serves.load(Ordering::Acquire) {
        Some(with_cause("the node is starting"))
    } else if let Some((path, _)) = node.progress.paces().into_iter().find(|(_, pace)| *pace == Pace::Hung) {
        Some(format!("the disk of {} does not respond", path.display()))
    } else if let Some(cause) = node.progress.stale() {
        Some(with_cause(&cause.to_string()))
    } else if !node.config.roles.broker {
        node.controller
            .why_out_of_reach()
            .filter(|_| node.controller.leader().id < 0 || node.controller.are_credentials_rejected())
    } else {
        // A broker that merely cannot reach the controllers stays ready. If all brokers were removed from the load
        // balancer, no client could connect.
        let is_fenced = node.metadata.image().broker(node.id).is_none_or(|broker| broker.fenced);
        is_fenced.then(|| with_cause("the broker is fenced"))
    }
}

/// Checks for replicas on a full disk, which leave the ISR only after a delay. The last member of an ISR stays, and is
/// ignored: the node must become available, so that a client can free disk space.
fn why_full(node: &Node) -> Option<String> {
    let directories = node.replicas.directories();
    let full = directories.indexes().filter(|directory| directories.space(*directory).is_short_of_space());
    let paths = Vec::from_iter(full.map(|directory| directories.path(directory).display().to_string()));
    if paths.is_empty() {
        return None;
    }
    let image = node.metadata.image_full();
    let is_affected = node.replicas.all().iter().any(|replica| {
        let partition = image.partition(replica.topic_id, replica.index);
        directories.is_short_of_space_for(replica) && partition.is_some_and(|it| it.isr.iter().any(|id| *id != node.id))
    });
    is_affected.then(|| format!("replicas cannot be written until disk space is freed in {}", paths.join(", ")))
}

/// Returns why `/in-sync` fails, if it does. A rolling restart waits for this probe before it stops the next node.
/// Replicas that a reassignment is adding are ignored, as are partitions without a leader.
fn why_not_in_sync(node: &Node, reader: &Reader) -> Option<String> {
    let image = node.metadata.image();
    let mut behind = image.topics().flat_map(|topic| {
        let behind = topic.partitions.iter().filter(|(_, it)| {
            it.leader >= 0
                && it.replicas.contains(&node.id)
                && !it.isr.contains(&node.id)
                && !it.adding_replicas.contains(&node.id)
        });
        behind.map(|(index, _)| (&topic.name, index))
    });
    let Some((topic, index)) = behind.next() else { return why_not_repaired(node, reader) };
    Some(format!("replicas that are not in sync: {}{}", 1 + behind.count(), example(reader, topic, *index)))
}

/// Checks for pending repairs, because a corrupt replica leaves the ISR only after a short delay. Offsets that the
/// leader is missing too are ignored.
fn why_not_repaired(node: &Node, reader: &Reader) -> Option<String> {
    let mut waiting = corrupt_replicas(node).into_iter().filter(|replica| replica.peer.is_some());
    let first = waiting.next()?;
    Some(format!(
        "replicas that wait for repair: {}{}",
        1 + waiting.count(),
        example(reader, &first.topic, first.index)
    ))
}

fn example(reader: &Reader, topic: &str, index: i32) -> String {
    if reader.may_describe(Resource::Topic(topic)) { format!(", such as {topic}-{index}") } else { String::new() }
}
