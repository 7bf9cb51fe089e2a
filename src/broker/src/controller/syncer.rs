//! The thread that syncs raft's file for the controller. Only where there are other voters: a controller that waited for its disk
//! would be silent, and they would elect another one.

use super::inbox::ControllerInbox;
use ottla_core::raft::node::NodeSync;
use std::io;
use std::sync::mpsc::{Sender, channel};

/// Owned by the controller's thread; the other one ends with it.
#[derive(Debug)]
pub struct Syncer {
    controller: ControllerInbox,
    syncs: Option<Sender<NodeSync>>,
}

impl Syncer {
    /// Without a thread yet. What becomes of syncs is told to `controller`.
    pub fn new(controller: ControllerInbox) -> Syncer {
        Syncer { controller, syncs: None }
    }

    /// Has a sync run.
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
