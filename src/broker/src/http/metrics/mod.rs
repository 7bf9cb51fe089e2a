//! `/metrics`, in Prometheus's text format and under Kafka's names where Kafka has one.
//!
//! Events are counted in `telemetry::metrics`. State is not kept twice: each scrape reads it, on the control runtime's
//! blocking pool. [`series`] covers the node, [`groups`] and [`lag`] its groups, [`raft`] the metadata quorum,
//! [`memory`] its budgets, and [`process`] its process. [`filter`] hides the series that the scraper may not see.

mod filter;
mod groups;
mod lag;
mod memory;
mod page;
mod process;
mod raft;
mod series;

use super::reader::Reader;
use super::with_slot;
use bytes::Bytes;
use ottla_server::node::Node;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, prometheus_text};
use prometheus_client::registry::Registry;
use std::sync::Arc;
use tokio::runtime::Handle;
use tokio::sync::Semaphore;

/// The most scrapes whose text is in memory at once.
const SCRAPES_MAX: usize = 4;

#[derive(Debug)]
pub(crate) struct Exporter {
    node: Arc<Node>,
    process: process::Process,
    scrapes: Arc<Semaphore>,
}

impl Exporter {
    /// Creates the exporter. `data` is the runtime whose load it reports.
    pub(crate) fn new(node: &Arc<Node>, data: Handle, commit: &'static str) -> Exporter {
        let process = process::Process::new(data, commit, node.clock.now());
        Exporter { node: Arc::clone(node), process, scrapes: Arc::new(Semaphore::new(SCRAPES_MAX)) }
    }

    /// Renders the metrics that `reader` may see. Returns `None` when the node stops.
    pub(crate) async fn scrape(self: Arc<Self>, reader: Reader) -> Option<Bytes> {
        let permit = Arc::clone(&self.scrapes).acquire_owned().await.ok()?;
        // The task owns the permit, because it goes on if the connection is dropped.
        let rendering = tokio::task::spawn_blocking(move || {
            let mut registry = Registry::default();
            registry.register_collector(Box::new(Scrape { exporter: self, reader }));
            let mut text = String::new();
            prometheus_text::encode(&mut text, &registry).ok()?;
            Some(with_slot(text, Some(permit)))
        });
        rendering.await.ok()?
    }
}

#[derive(Debug)]
struct Scrape {
    exporter: Arc<Exporter>,
    reader: Reader,
}

impl Collector for Scrape {
    fn encode(&self, encoder: DescriptorEncoder) -> std::fmt::Result {
        let Exporter { node, process, .. } = &*self.exporter;
        let mut page = page::Page::new(encoder, &self.reader);
        series::write(&mut page, node)?;
        memory::write(&mut page, node)?;
        process.write(&mut page, node.clock.now())?;
        page.finish()
    }
}
