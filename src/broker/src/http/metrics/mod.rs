//! `/metrics`. In reading order: [`series`] (what it says of the node), [`groups`] and [`lag`] (of its groups),
//! [`damage`] (of its damaged replicas), [`process`] (of its process), [`page`] (the format).

mod damage;
mod groups;
mod lag;
mod page;
mod process;
mod series;

use crate::http::with_slot;
use crate::node::Node;
use bytes::Bytes;
use std::sync::Arc;
use tokio::runtime::Handle;
use tokio::sync::Semaphore;

/// Pages of metrics that are in memory at once.
const SCRAPES_MAX: usize = 4;

#[derive(Debug)]
pub struct Sources {
    node: Arc<Node>,
    process: process::Process,
    scrapes: Arc<Semaphore>,
}

impl Sources {
    /// `data` is the runtime whose load is shown.
    pub fn new(node: &Arc<Node>, data: Handle, commit: &'static str) -> Sources {
        let process = process::Process::new(data, commit, node.clock.now());
        Sources { node: Arc::clone(node), process, scrapes: Arc::new(Semaphore::new(SCRAPES_MAX)) }
    }

    /// Gathers them on the blocking pool. `None` when the node stops.
    pub async fn scrape(self: Arc<Self>) -> Option<Bytes> {
        let slot = Arc::clone(&self.scrapes).acquire_owned().await.ok()?;
        // The slot goes along: the work goes on when this connection is given up.
        tokio::task::spawn_blocking(move || Some(with_slot(page::render(self).ok()?, Some(slot)))).await.ok()?
    }
}
