//! Refuses a change of the image from Apache Kafka to Ottla that cannot work, or that could lose data.
//!
//! The operator replaces pods one at a time, but Kafka and Ottla controllers cannot form a quorum together. Worse, two
//! Ottla controllers on empty volumes would form a separate quorum. A controller therefore starts only if no other
//! controller runs Kafka.
//!
//! Invariant: [`check()`] writes nothing, so the pod can go back to Kafka's image.

use super::volumes::Volumes;
use super::{LOGGER, Starting};
use crate::boot::check::{self, KAFKA_4_3};
use crate::boot::error::{StartError, failed};
use ottla_client::{Node, Session};
use ottla_controller::raft::format::metadata_partition_dir;
use ottla_controller::raft::inspection::Inspection;
use ottla_controller::raft::quorum_state;
use ottla_controller::raft::recovery::RecoveryError;
use ottla_disk::Storage;
use ottla_metadata::features::METADATA_VERSION;
use ottla_net::task::boxed;
use ottla_net::time::{self, Instant};
use ottla_server::peers::{Dialer, diagnosis};
use ottla_storage::log_dirs::checkpoints::CleanShutdown;
use ottla_storage::log_dirs::scan_log_dir;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinError;
use tracing::warn;

/// Lets a broker start on the logs of a Kafka that was killed.
const UNCLEAN_VARIABLE: &str = "OTTLA_ACCEPT_KILLED_KAFKA";
const RESPONSE_TIME_MAX: Duration = Duration::from_secs(10);
/// How long to retry an unreachable controller. Ottla starts so fast that a network policy may not cover its pod yet,
/// and would block the connection.
const PROBE_RETRY_TIME: Duration = Duration::from_secs(3);
const PROBE_BACKOFF: Duration = Duration::from_millis(200);
/// A placeholder for the second line of `quorum-state`. The node replaces it with Ottla's own marker when it first
/// writes that file, which a broker does only once it knows a leader.
const MARK: &str = "admitted to a pod of Ottla";

#[derive(Debug, thiserror::Error)]
enum TakeoverError {
    #[error(
        "controller {node_id} at {host}:{port} runs Apache Kafka, whose controllers form no quorum with Ottla's, so \
         the pods cannot change their image one by one. Put the former image back, or stop all controllers and start \
         them together"
    )]
    KafkaController { node_id: i32, host: String, port: u16 },
    #[error(transparent)]
    Probe(#[from] JoinError),
    #[error(
        "{} of Apache Kafka cannot be written by this user. Set runAsUser to its owner, which is 1001 in Strimzi's \
         image, in the node pool's template.pod.securityContext",
        .path.display()
    )]
    ReadOnly { path: PathBuf },
    #[error("the volumes of Apache Kafka cannot be taken over: {}", .0.obstacles().join("; "))]
    Obstacles(check::Verdict),
    #[error(transparent)]
    Metadata(#[from] RecoveryError),
    #[error("node {node_id} last ran a Kafka before 4.3: raise spec.kafka.version with Strimzi's image first")]
    OldRelease { node_id: i32 },
    #[error(
        "Apache Kafka was not stopped cleanly on {}, so a compacted log may need a repair from another replica. Start \
         Kafka again and give it time to stop, or accept that with the variable {UNCLEAN_VARIABLE}=true",
        .dir.display()
    )]
    UncleanShutdown { dir: PathBuf },
}

pub(super) fn check(node: &Starting<'_>, volumes: &Volumes<'_>) -> Result<(), StartError> {
    let writer = volumes.metadata_holder().map_or(Writer::Nobody, |dir| last_writer(node.storage, dir));
    let rejected = |why: TakeoverError| failed(format!("{why}. Nothing was changed: see docs/run/strimzi.md"));
    if writer != Writer::Ottla && node.config.roles.controller {
        check_other_controllers(node).map_err(rejected)?;
    }
    if writer == Writer::Kafka {
        check_kafkas_data(node, volumes).map_err(rejected)?;
    }
    Ok(())
}

/// Records that the volumes have passed [`check()`]. Otherwise a node that is killed early would be mistaken for a killed
/// Kafka, and rejected permanently. The mark is in `quorum-state`, because Strimzi deletes that file before it starts
/// Kafka.
pub(super) fn mark(node: &Starting<'_>) {
    let (storage, log_dir) = (node.storage, Path::new(&node.config.metadata_log_dir));
    let dir = metadata_partition_dir(log_dir);
    // A new controller needs no mark, because its first vote writes the file. Creating `dir` here would also defeat the
    // check for a volume from a ZooKeeper-based Kafka.
    let is_new_controller = node.config.roles.controller && !storage.exists(&dir);
    if is_new_controller || matches!(last_writer(storage, log_dir), Writer::Ottla | Writer::Admitted) {
        return;
    }
    let path = dir.join(quorum_state::FILE_NAME);
    let write = || {
        let found = if storage.exists(&path) { storage.read(&path)? } else { Vec::new() };
        let marked = format!("{}\n{MARK}\n", String::from_utf8_lossy(&found).lines().next().unwrap_or_default());
        storage.create_dir_all(&dir)?;
        storage.write_atomically(&path, marked.as_bytes())
    };
    if let Err(error) = write() {
        warn!(
            target: LOGGER,
            "Cannot write {}: {error}. If this node is killed soon, the next startup may mistake its volumes for those \
             of a killed Kafka, and reject them. Check the volume's free space and permissions.",
            path.display()
        );
    }
}

/// The program that has last used a metadata log.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Writer {
    Nobody,
    Kafka,
    /// Ottla has passed the takeover check, but may not have reached the other nodes yet.
    Admitted,
    Ottla,
}

/// Determines which program last used the metadata log. Strimzi's script removes `quorum-state` whenever it starts
/// Kafka, so a log without that file is Kafka's.
fn last_writer(storage: &dyn Storage, log_dir: &Path) -> Writer {
    let dir = metadata_partition_dir(log_dir);
    let found = storage.read(&dir.join(quorum_state::FILE_NAME)).ok();
    let state = String::from_utf8_lossy(found.as_deref().unwrap_or_default());
    if quorum_state::is_ottlas(&state) {
        return Writer::Ottla;
    }
    // Kafka syncs this file, and a controller of Ottla's does not. So only Ottla's is blank after a power cut.
    let is_blank = found.is_some() && state.trim_matches('\0').is_empty();
    if is_blank || state.lines().nth(1) == Some(MARK) {
        return Writer::Admitted;
    }
    let files = storage.read_dir(&dir).unwrap_or_default();
    if files.iter().any(|file| file.name.ends_with(".log") && file.len > 0) { Writer::Kafka } else { Writer::Nobody }
}

fn check_other_controllers(node: &Starting<'_>) -> Result<(), TakeoverError> {
    let others = node.config.quorum.voters.iter().filter(|voter| voter.node_id != node.config.node_id);
    let ask = |host: &str, port| {
        node.data.spawn(boxed(is_kafka(Arc::clone(&node.security.controllers), host.to_owned(), port)))
    };
    let asked: Vec<_> = others.map(|voter| (voter, ask(&voter.host, voter.port))).collect();
    for (voter, response) in asked {
        if node.data.block_on(response)? {
            return Err(TakeoverError::KafkaController {
                node_id: voter.node_id,
                host: voter.host.clone(),
                port: voter.port,
            });
        }
    }
    Ok(())
}

/// Returns whether the controller runs Apache Kafka. An unreachable controller counts as false, because all controllers
/// are down when they migrate together.
async fn is_kafka(dialer: Arc<Dialer>, host: String, port: u16) -> bool {
    if let Some(response) = ask_once(&dialer, &host, port).await {
        return response;
    }
    let end = Instant::now() + PROBE_RETRY_TIME;
    loop {
        time::sleep(PROBE_BACKOFF).await;
        match ask_once(&dialer, &host, port).await {
            None if Instant::now() < end => {}
            response => return response == Some(true),
        }
    }
}

async fn ask_once(dialer: &Dialer, host: &str, port: u16) -> Option<bool> {
    let deadline = Instant::now() + RESPONSE_TIME_MAX;
    let connection = dialer.open(host, port, "takeover", RESPONSE_TIME_MAX).await.ok()?;
    let session = Session::over(Node::new(-1, host, port.into(), None), connection, deadline).await.ok()?;
    Some(diagnosis::is_kafka(&session.api_versions))
}

fn check_kafkas_data(node: &Starting<'_>, volumes: &Volumes<'_>) -> Result<(), TakeoverError> {
    if let Some(path) = volumes.dirs().find_map(|dir| read_only(node.storage, dir)) {
        return Err(TakeoverError::ReadOnly { path });
    }
    let verdict = check::check(node.options);
    if !verdict.can_move() {
        return Err(TakeoverError::Obstacles(verdict));
    }
    volumes.metadata_holder().map_or(Ok(()), |holder| check_release(node, holder))?;
    let was_killed = |dir: &&Path| {
        scan_log_dir(node.storage, dir)
            .is_ok_and(|scan| scan.clean_shutdown == CleanShutdown::No && !scan.logs.is_empty())
    };
    match volumes.dirs().find(was_killed) {
        Some(dir) if node.options.variable(UNCLEAN_VARIABLE) != Some("true") => {
            Err(TakeoverError::UncleanShutdown { dir: dir.to_owned() })
        }
        _ => Ok(()),
    }
}

/// The first file or directory in `dir`, or in one of its partitions, that this process cannot write.
fn read_only(storage: &dyn Storage, dir: &Path) -> Option<PathBuf> {
    let within = |dir: &Path| -> Vec<PathBuf> {
        storage.read_dir(dir).unwrap_or_default().into_iter().map(|entry| dir.join(entry.name)).collect()
    };
    let below = within(dir).into_iter().flat_map(|path| within(&path).into_iter().chain([path]));
    below.chain([dir.to_owned()]).find(|path| storage.exists(path) && !ottla_os::file::is_writable(path))
}

/// Fails if the node's last registration shows that it ran a Kafka release before 4.3.
fn check_release(node: &Starting<'_>, log_dir: &Path) -> Result<(), TakeoverError> {
    let found = Inspection::of(node.storage, log_dir)?;
    let (image, id) = (found.image(), node.config.node_id);
    let features = match node.config.roles.broker {
        true => image.broker(id).map(|broker| &broker.supported_features),
        false => image.controller(id).map(|controller| &controller.supported_features),
    };
    match features.and_then(|features| features.get(METADATA_VERSION)) {
        Some(range) if range.max < KAFKA_4_3.0 => Err(TakeoverError::OldRelease { node_id: id }),
        _ => Ok(()),
    }
}
