//! The thread that a node gets its metadata from: its own controller, or an observer of the quorum.

use ottla_controller::wire::QuorumLeader;
use ottla_server::quorum::handle::OwnController;
use ottla_server::quorum::observer::ObserverThread;
use ottla_server::quorum::raft_metrics::RaftMetrics;
use ottla_server::quorum::thread::ControllerThread;
use std::sync::Arc;
use tokio::sync::watch;

#[derive(Debug)]
pub(super) enum MetadataSource {
    /// A controller in this process.
    Own(ControllerThread),
    /// An observer that replicates the metadata log from controllers in other processes.
    Observed(ObserverThread),
}

impl MetadataSource {
    pub(super) fn own(&self) -> Option<OwnController> {
        match self {
            MetadataSource::Own(thread) => {
                Some(OwnController { inbox: thread.inbox(), log: thread.log(), observers: thread.observers() })
            }
            MetadataSource::Observed(_) => None,
        }
    }

    pub(super) fn leader(&self) -> watch::Receiver<QuorumLeader> {
        match self {
            MetadataSource::Own(thread) => thread.leader(),
            MetadataSource::Observed(thread) => thread.leader(),
        }
    }

    pub(super) fn is_disk_full(&self) -> watch::Receiver<bool> {
        match self {
            MetadataSource::Own(thread) => thread.is_disk_full(),
            MetadataSource::Observed(thread) => thread.is_disk_full(),
        }
    }

    pub(super) fn raft_metrics(&self) -> Arc<RaftMetrics> {
        match self {
            MetadataSource::Own(thread) => Arc::clone(thread.inbox().raft_metrics()),
            MetadataSource::Observed(thread) => Arc::clone(thread.raft_metrics()),
        }
    }

    pub(super) fn stop(&mut self) {
        match self {
            MetadataSource::Own(thread) => thread.stop(),
            MetadataSource::Observed(thread) => thread.stop(),
        }
    }
}
