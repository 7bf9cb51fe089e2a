//! Holds a new coordinator back until the earlier leaders of its partition have stepped down.
//! [`Predecessors`] decides whom to wait for, and why that is enough. This file asks them.
//!
//! The question is ApiVersions, which needs no permission. Every release of Ottla and Kafka returns the offset of its
//! published metadata there, as the epoch of the finalized features. Each inquiry has its own task and connection,
//! because an unregistered broker is in no pool.

use super::Host;
use crate::peers::Dialer;
use crate::quorum::channel::api_versions;
use ottla_base::clock::Now;
use ottla_client::connection::left_until;
use ottla_controller::wire::OwnFields;
use ottla_metadata::{Endpoint, MetadataImage};
use ottla_net::task::boxed;
use ottla_net::time::{self, Instant};
use ottla_replication::broker_lifecycle::Limits;
use ottla_replication::predecessors::{Inquiry, Predecessors};
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

/// The pause between two questions is this fraction of the time that has passed, within the limits below. A healthy
/// broker applies a change at about the same moment as this one.
const PAUSE_DIVISOR: u32 = 8;
const PAUSE_MIN: Duration = Duration::from_millis(1);
const PAUSE_MAX: Duration = Duration::from_millis(100);
/// The pause after a connection has failed.
const RECONNECT_PAUSE: Duration = Duration::from_millis(50);
/// A wait of at least this length is logged.
const LOGGED_WAIT: Duration = Duration::from_secs(1);

/// The settings that a handover depends on.
#[derive(Clone, Debug)]
pub struct HandoverConfig {
    pub node_id: i32,
    /// The name of the inter-broker listener.
    pub listener: String,
    pub limits: Limits,
}

/// The handovers of one internal topic's partitions to this node.
#[derive(Debug)]
pub(super) struct Handovers {
    topic: &'static str,
    host: Host,
    /// The origin of the core's time. The test controls can advance the host's clock, but that ends no lease.
    began: Instant,
    predecessors: watch::Sender<Predecessors>,
}

impl Handovers {
    pub(super) fn new(topic: &'static str, host: &Host) -> Arc<Handovers> {
        let predecessors = watch::Sender::new(Predecessors::new(host.handover.node_id, topic, host.handover.limits));
        Arc::new(Handovers { topic, host: host.clone(), began: Instant::now(), predecessors })
    }

    /// Handles the image that the node is about to apply.
    pub(super) fn on_metadata(self: &Arc<Self>, image: &MetadataImage) {
        let now = Now::default().plus_ms(self.began.elapsed().as_millis() as u64);
        let published = self.host.metadata.image();
        let mut inquiries = Vec::new();
        self.predecessors.send_modify(|it| inquiries = it.on_metadata(&published, image, now));
        for inquiry in inquiries {
            self.host.runtime.spawn(boxed(Arc::clone(self).inquire(inquiry)));
        }
    }

    /// Whether an earlier leader of the partition may still respond as its coordinator.
    pub(super) fn is_pending(&self, index: i32) -> bool {
        self.predecessors.borrow().blocks(index)
    }

    /// Waits until the partition's handover is no longer pending.
    pub(super) async fn completed(&self, index: i32) {
        self.until(|predecessors| !predecessors.blocks(index)).await;
    }

    async fn until(&self, condition: impl FnMut(&Predecessors) -> bool) {
        // The sender lives as long as `self`.
        let _ = self.predecessors.subscribe().wait_for(condition).await;
    }

    async fn inquire(self: Arc<Self>, inquiry: Inquiry) {
        let began = Instant::now();
        let deadline = began + Duration::from_millis(inquiry.within_ms);
        tokio::select! {
            () = self.stepped_down(&inquiry, deadline) => {}
            () = self.until(|predecessors| !predecessors.is_open(&inquiry)) => {}
            () = time::sleep_until(deadline) => {}
        }
        self.predecessors.send_modify(|it| it.release(&inquiry));
        if began.elapsed() >= LOGGED_WAIT {
            tracing::info!(
                "The new coordinators of {} on this broker waited {} ms for broker {}, which did not confirm that it \
                 had learned of the new leaders.",
                self.topic,
                began.elapsed().as_millis(),
                inquiry.broker.id
            );
        }
    }

    /// Returns when the broker reports that it has stepped down, or when its process has ended.
    async fn stepped_down(&self, inquiry: &Inquiry, deadline: Instant) {
        let Some(endpoint) = inquiry.broker.listeners.get(&self.host.handover.listener) else {
            return std::future::pending().await;
        };
        let client_id = format!("broker-{}-handover", self.host.handover.node_id);
        loop {
            match ask(&self.host.dialer, endpoint, &client_id, inquiry.offset, deadline).await {
                Ok(()) => return,
                // The controller fences a broker on the same evidence.
                Err(error) if error.kind() == io::ErrorKind::ConnectionRefused => return,
                Err(error) => tracing::debug!(%error, "broker {} does not confirm a handover", inquiry.broker.id),
            }
            time::sleep(RECONNECT_PAUSE).await;
        }
    }
}

/// Asks a broker on one connection until it has applied the metadata up to `offset`, or has suspended its lease.
async fn ask(dialer: &Dialer, endpoint: &Endpoint, client_id: &str, offset: i64, deadline: Instant) -> io::Result<()> {
    let began = Instant::now();
    let mut connection = dialer.open(&endpoint.host, endpoint.port, client_id, left_until(deadline)).await?;
    loop {
        let (response, own) = api_versions(&mut connection, &OwnFields::default(), deadline).await?;
        if response.finalized_features_epoch >= offset || own.is_some_and(|own| own.is_lease_suspended) {
            return Ok(());
        }
        time::sleep((began.elapsed() / PAUSE_DIVISOR).clamp(PAUSE_MIN, PAUSE_MAX)).await;
    }
}
