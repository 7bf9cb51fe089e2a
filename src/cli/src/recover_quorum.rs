//! `ottla recover-quorum` reports the state of a stopped node's metadata, and can rebuild a quorum from it.
//! [`ottla_controller::raft::survivor`] makes the changes to the directory.
//!
//! Invariant: the metadata directory is locked throughout, and without [`CONFIRMATION`] nothing in it changes.

use chrono::DateTime;
use clap::Args;
use ottla_base::clock::{self, Clock, SystemClock};
use ottla_base::ids::uuid_to_text;
use ottla_base::rng::Rng;
use ottla_broker::boot::{Options, StartError};
use ottla_config::BrokerConfig;
use ottla_controller::ControllerError;
use ottla_controller::raft::recovery::{Identity, RecoveryError};
use ottla_controller::raft::survivor::Survivor;
use ottla_controller::raft::voters::{ControlState, Voter, VoterSet};
use ottla_disk::{DiskStorage, Storage, SyncMode};
use ottla_os::lock::{DirLock, LockError};
use ottla_storage::log_dirs::{MetaPropertiesEnsemble, MetaPropertiesError};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;

const CONFIRMATION: &str = "--accept-metadata-loss";
/// The line break and indentation before each command in the printed instructions.
const COMMAND: &str = "\n     ";

const WHAT_MAY_BE_LOST: &str = "\
A recovery loses any later changes that the other controllers committed to topics, replicas, configurations, ACLs and users.
  - The logs of topics and replicas that are missing from this metadata are kept as *-stray directories.
  - Older values apply again. A retention increase is reverted, which deletes records. Deleted ACLs are restored.
  - Another controller or broker may have newer metadata. Run this on each, and choose the highest epoch, then end offset.";

#[derive(Debug, Args)]
pub(crate) struct RecoverArguments {
    /// The server.properties of the stopped node.
    #[arg(value_name = "server.properties")]
    properties: Option<PathBuf>,

    /// Set a configuration property.
    ///
    /// It takes precedence over KAFKA_* variables and the file. Can be repeated.
    #[arg(long = "override", value_name = "KEY=VALUE")]
    overrides: Vec<String>,

    /// Recover the quorum, even if metadata is lost.
    ///
    /// This gives up the metadata that only the other controllers had. Without this option, nothing is changed.
    #[arg(long)]
    accept_metadata_loss: bool,
}

#[derive(Debug, thiserror::Error)]
enum Error {
    // The metadata cannot be inspected.
    #[error(transparent)]
    Configuration(#[from] StartError),
    #[error("{dir}: {cause}")]
    MetaProperties { dir: String, cause: MetaPropertiesError },
    #[error("the meta.properties of {dir} has no cluster.id or no directory.id")]
    MissingId { dir: String },
    #[error("{dir} is in use: stop node {node_id} first")]
    InUse { dir: String, node_id: i32 },
    #[error(transparent)]
    Lock(LockError),
    #[error("{dir} cannot be read: {cause}")]
    Unreadable { dir: String, cause: RecoveryError },
    #[error("{dir} has no metadata: run this on a node whose disk is intact")]
    NoMetadata { dir: String },

    // This node cannot be used for a recovery.
    #[error(
        "node {node_id} is not a controller. To recover from its metadata, replace a stopped controller's \
         __cluster_metadata-0 with a copy of this node's, and run this command there"
    )]
    NotAController { node_id: i32 },
    #[error("the quorum is static, but controller.quorum.voters does not include node {node_id}")]
    NotAVoter { node_id: i32 },

    // The recovery has failed.
    #[error("cannot back up the metadata, so nothing was changed: {0}")]
    Backup(io::Error),
    #[error("{0}. Fix the cause, and run this command again")]
    Recovery(ControllerError),
}

/// The stopped node.
struct Node {
    config: BrokerConfig,
    cluster_id: String,
    identity: Identity,
    survivor: Survivor,
    quorum: ControlState,
    _lock: DirLock,
}

pub(crate) fn run(given: RecoverArguments) -> ExitCode {
    let RecoverArguments { properties, overrides, accept_metadata_loss } = given;
    let options = Options { properties, overrides, environment: crate::environment::variables(), ..Options::default() };
    let storage: Arc<dyn Storage> = Arc::new(DiskStorage::new(SyncMode::Durable));
    let result = Node::open(&options, &*storage).and_then(|node| {
        print_line(&format!("{}\n\n{WHAT_MAY_BE_LOST}\n", node.findings()));
        if accept_metadata_loss {
            return node.recover(&storage);
        }
        print_line(&match node.new_voters() {
            Ok(_) => format!(
                "Nothing was changed. If a majority of the controllers is permanently lost, stop all nodes and run \
                 this again with {CONFIRMATION}."
            ),
            Err(reason) => format!("Nothing was changed, and {reason}."),
        });
        Ok(())
    });
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(reason) => {
            eprintln!("ottla: {reason}");
            ExitCode::FAILURE
        }
    }
}

/// Prints a line and ignores errors, so that a closed pipe cannot interrupt the recovery.
fn print_line(text: &str) {
    let _ = writeln!(io::stdout(), "{text}");
}

impl Node {
    fn open(options: &Options, storage: &dyn Storage) -> Result<Node, Error> {
        let config = ottla_broker::boot::configuration(options)?;
        let (name, node_id) = (&config.metadata_log_dir, config.node_id);
        let dir = Path::new(name);
        let ensemble = MetaPropertiesEnsemble::load(storage, &[], dir);
        ensemble.verify(None, node_id).map_err(|cause| Error::MetaProperties { dir: name.clone(), cause })?;
        let (Some(cluster_id), Some(directory_id)) = (ensemble.cluster_id(), ensemble.directory_id(dir)) else {
            return Err(Error::MissingId { dir: name.clone() });
        };
        let lock = DirLock::acquire(dir).map_err(|error| match error {
            LockError::Held { .. } => Error::InUse { dir: name.clone(), node_id },
            LockError::Io { .. } => Error::Lock(error),
        })?;
        let survivor = Survivor::read(storage, dir).map_err(|cause| Error::Unreadable { dir: name.clone(), cause })?;
        let survivor = survivor.ok_or_else(|| Error::NoMetadata { dir: name.clone() })?;
        let quorum = survivor.quorum(&VoterSet::of_ids(config.quorum.voters.iter().map(|voter| voter.node_id)));
        let (cluster_id, identity) = (cluster_id.to_owned(), Identity { node_id, directory_id });
        Ok(Node { config, cluster_id, identity, survivor, quorum, _lock: lock })
    }

    fn is_dynamic(&self) -> bool {
        self.quorum.kraft_version >= 1
    }

    fn findings(&self) -> String {
        let (image, last) = (self.survivor.image(), self.survivor.image().provenance());
        let time = DateTime::from_timestamp_millis(last.last_contained_log_time_ms).map(clock::local);
        let voter = |voter: &Voter| match self.is_dynamic() {
            true => format!("{} ({})", voter.id, uuid_to_text(voter.directory_id)),
            false => voter.id.to_string(),
        };
        let voters: Vec<String> = self.quorum.voters.iter().map(voter).collect();
        [
            format!(
                "node {} of cluster {}, in {}",
                self.identity.node_id, self.cluster_id, self.config.metadata_log_dir
            ),
            format!("epoch: {}", last.last_contained_epoch),
            format!("end offset: {}", last.last_contained_offset + 1),
            format!("records that may not have been committed, and are kept: {}", self.survivor.records_in_doubt),
            format!("last record: {}", time.map_or("unknown".to_owned(), |time| time.format("%F %T %:z").to_string())),
            format!("voters ({}): {}", if self.is_dynamic() { "dynamic" } else { "fixed list" }, voters.join(", ")),
            format!("topics: {}, brokers: {}", image.topic_count(), image.brokers().count()),
        ]
        .join("\n")
    }

    /// Returns the voters after a recovery, or the reason why this node cannot be used for one.
    fn new_voters(&self) -> Result<VoterSet, Error> {
        let node_id = self.identity.node_id;
        if !self.config.roles.controller {
            return Err(Error::NotAController { node_id });
        }
        if self.is_dynamic() {
            // The voter's entry is updated when it first becomes the leader.
            let listeners = self.config.advertised_controller_listeners.iter();
            let endpoints: Vec<_> =
                listeners.map(|e| (e.listener.clone(), e.host.clone().unwrap_or_default(), e.port)).collect();
            return Ok(VoterSet::new([self.identity.voter(&endpoints)]));
        }
        match self.quorum.voters.get(node_id) {
            Some(_) => Ok(self.quorum.voters.clone()),
            None => Err(Error::NotAVoter { node_id }),
        }
    }

    fn recover(&self, storage: &Arc<dyn Storage>) -> Result<(), Error> {
        let (voters, rng) = (self.new_voters()?, &mut Rng::from_entropy());
        let copy = self.survivor.keep_copy(&**storage, rng).map_err(Error::Backup)?;
        print_line(&format!("A copy of the metadata is in {}", copy.display()));
        let recovered = self.survivor.recover(storage, self.identity, &voters, rng, SystemClock::new().now());
        let id = recovered.map_err(Error::Recovery)?;
        print_line(&format!(
            "The quorum is recovered. It continues at offset {} in epoch {}.\n",
            id.end_offset, id.epoch
        ));
        print_line(&self.next_steps());
        Ok(())
    }

    fn next_steps(&self) -> String {
        let (id, cluster_id) = (self.identity.node_id, &self.cluster_id);
        let first = match self.is_dynamic() {
            true => "It is the only voter, and becomes the leader immediately.",
            false => "It becomes the leader when a majority of the voters run this version of Ottla.",
        };
        let mut steps = Vec::new();
        if self.is_dynamic() && !self.config.quorum.voters.is_empty() {
            // A controller with an empty directory would treat this list as the current quorum.
            steps.push(
                "In each server.properties, replace controller.quorum.voters with controller.quorum.bootstrap.servers."
                    .to_owned(),
            );
        }
        steps.push(format!("Start node {id}. {first}"));
        steps.push(format!(
            "On each other controller, move __cluster_metadata-0 out of the log directories if it is there, and run:\
             {COMMAND}ottla format -c server.properties -t {cluster_id} --ignore-formatted --no-initial-controllers\
             {COMMAND}ottla server.properties"
        ));
        steps.push(
            "Start the brokers without changes. A partition gets a leader when its replicas are back.".to_owned(),
        );
        if self.is_dynamic() {
            let own = self.config.advertised_controller_listeners.first();
            let address = own.and_then(|e| Some(format!("{}:{}", e.host.as_ref()?, e.port)));
            steps.push(format!(
                "On each other controller, one at a time, once it has caught up:\
                 {COMMAND}ottla kafka-metadata-quorum --bootstrap-controller {} --command-config server.properties \
                 add-controller",
                address.as_deref().unwrap_or("HOST:PORT")
            ));
        }
        let steps: Vec<String> = (1..).zip(steps).map(|(number, step)| format!("{number}. {step}")).collect();
        format!("Next:\n{}\nNever start another controller with its old __cluster_metadata-0.", steps.join("\n"))
    }
}
