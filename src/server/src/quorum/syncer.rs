//! The threads that sync raft's file and make snapshots, so that the controller keeps deciding and sending heartbeats.
//! A sole voter syncs directly on the controller's thread.

use super::inbox::ControllerInbox;
use ottla_controller::raft::node::NodeSync;
use ottla_controller::snapshot_job::SnapshotJob;
use std::io;
use std::sync::mpsc::{Sender, channel};

/// A handle to the sync thread. Owned by the controller's thread; the sync thread ends when this is dropped.
#[derive(Debug)]
pub(crate) struct Syncer {
    controller: ControllerInbox,
    syncs: Option<Sender<NodeSync>>,
}

impl Syncer {
    /// Creates the handle. The thread is started with the first sync. Results go to `controller`.
    pub(crate) fn new(controller: ControllerInbox) -> Syncer {
        Syncer { controller, syncs: None }
    }

    /// Hands a sync to the thread.
    pub(crate) fn run(&mut self, sync: NodeSync) -> io::Result<()> {
        let syncs = match &self.syncs {
            Some(syncs) => syncs,
            None => self.syncs.insert(start(self.controller.clone())?),
        };
        syncs.send(sync).map_err(io::Error::other)
    }

    /// Makes a snapshot on a thread of its own, so that no sync waits for it.
    pub(crate) fn encode(&self, job: SnapshotJob) -> io::Result<()> {
        let controller = self.controller.clone();
        let thread = std::thread::Builder::new().name("snapshot".into());
        thread.spawn(move || controller.snapshot_encoded(job.run())).map(drop)
    }
}

fn start(controller: ControllerInbox) -> io::Result<Sender<NodeSync>> {
    let (syncs, due) = channel::<NodeSync>();
    std::thread::Builder::new().name("controller-sync".into()).spawn(move || {
        for sync in due {
            let result = sync.run().map(|()| sync);
            if !controller.synced(result) {
                break;
            }
        }
    })?;
    Ok(syncs)
}
