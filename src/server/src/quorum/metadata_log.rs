//! A view of the local controller's metadata log, for observers' fetches and for snapshot requests.
//!
//! Written by the controller thread after each step; read by connections.

use ottla_controller::raft::served_log::ServedLog;
use ottla_controller::wire::QuorumLeader;
use std::path::PathBuf;
use std::sync::Arc;
use tokio::sync::watch;

#[derive(Clone, Debug)]
pub struct MetadataLogView {
    /// The log, and who leads.
    pub shown: ServedLog,
    pub dir: PathBuf,
    /// Where the leader listens.
    pub leader: QuorumLeader,
}

/// A channel with the newest view of the metadata log.
pub(crate) type MetadataLogReader = watch::Receiver<Option<Arc<MetadataLogView>>>;
