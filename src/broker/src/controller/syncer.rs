//! The thread that syncs raft's file for the controller. It is needed only if there are other voters: a controller that
//! waited for its disk would send no heartbeats, and they would elect another leader.

use super::inbox::ControllerInbox;
use ottla_core::raft::node::NodeSync;
use std::io;
use std::sync::mpsc::{Sender, channel};

/// The way to the sync thread. Owned by the controller's thread; the sync thread ends when this is dropped.
#[derive(Debug)]
pub struct Syncer {
    controller: ControllerInbox,
    syncs: Option<Sender<NodeSync>>,
}

impl Syncer {
    /// The thread is started with the first sync. Results go to `controller`.
    pub fn new(controller: ControllerInbox) -> Syncer {
        Syncer { controller, syncs: None }
    }

    /// Hands a sync to the thread.
    pub fn run(&mut self, sync: NodeSync) -> io::Result<()> {
        let syncs = match &self.syncs {
            Some(syncs) => syncs,
            None => self.syncs.insert(start(self.controller.clone())?),
        };
        syncs.send(sync).map_err(io::Error::other)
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
