//! Lets a controller join although its metadata is missing the other controllers' passwords or permissions.
//!
//! Raft's leader connects to its followers, which check it against their own metadata. If that is empty or stale, the
//! follower rejects the only source of newer metadata. So a controller that rejects a peer logs in to the others, and
//! borrows the committed users and ACLs of one that is further ahead. That one need not lead, so this also lets an
//! election begin.
//!
//! Owner: a task of the control runtime.
//!
//! Invariants
//! - A rejected peer only causes the question. Nothing that it sends is used, not even its address.
//! - The lender is at an address from the configuration or the metadata, and has proven its identity: by SCRAM's server
//!   signature, or by a certificate for its host.
//! - The borrower needs CLUSTER_ACTION, with which it could also fetch the metadata log.

use super::Security;
use crate::quorum::peers::{FRAME_MAX, access_body};
use crate::quorum::{ControllerHandle, other_controllers};
use ottla_config::BrokerConfig;
use ottla_controller::wire::{ControllerResponse, Question};
use ottla_metadata::MetadataImage;
use ottla_net::time::{self, Instant};
use ottla_protocol::api::PEER;
use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;
use std::time::Duration;

const LOGGER: &str = "kafka.server.ControllerServer";
const CONNECT_TIMEOUT: Duration = Duration::from_millis(500);
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);
/// The minimum pause between two rounds of questions, because anyone can fail a login.
const PAUSE: Duration = Duration::from_millis(250);
/// How long a controller that has caught up with a leader keeps what it has borrowed. A lender with a diverged log
/// would stay ahead forever.
const LOAN: Duration = Duration::from_secs(60);
const WARNING_INTERVAL: Duration = Duration::from_secs(30);

type Address = (String, u16);

#[derive(Debug)]
pub struct Borrower {
    security: Arc<Security>,
    controller: Arc<ControllerHandle>,
    node_id: i32,
    cluster_id: String,
    /// The first of `controller.listener.names`.
    listener: String,
    configured: Vec<Address>,
}

impl Borrower {
    pub fn new(
        config: &BrokerConfig,
        cluster_id: &str,
        security: Arc<Security>,
        controller: Arc<ControllerHandle>,
    ) -> Borrower {
        Borrower {
            security,
            controller,
            node_id: config.node_id,
            cluster_id: cluster_id.to_owned(),
            listener: config.controller_listener_names.first().cloned().unwrap_or_default(),
            configured: other_controllers(config),
        }
    }

    /// Runs for as long as the node.
    pub async fn run(self) {
        let rejected = self.controller.rejected_peers();
        let mut warned: Option<Instant> = None;
        let mut loan_end = None;
        loop {
            let is_rejection = tokio::select! {
                biased;
                () = time::at(loan_end) => false,
                () = rejected.next() => true,
            };
            let has_leader = self.controller.leader().id >= 0;
            if !is_rejection {
                let has_ended = has_leader && self.security.forget_borrowed();
                loan_end = (!has_ended).then(|| Instant::now() + LOAN);
            } else if self.borrow().await {
                rejected.clear();
                loan_end = Some(Instant::now() + LOAN);
            } else if let Some(cause) = rejected.cause().filter(|_| !has_leader)
                && warned.is_none_or(|at| at.elapsed() >= WARNING_INTERVAL)
            {
                warned = Some(Instant::now());
                tracing::warn!(
                    target: LOGGER,
                    "This controller knows of no leader, and {cause}. If that is another controller, the two cannot \
                     work together. Check that all nodes have the current password or certificate, and are in \
                     super.users. A new cluster needs the same --add-scram on every controller."
                );
            }
            time::sleep(PAUSE).await;
        }
    }

    /// Asks each of the lenders. Returns whether one was ahead.
    async fn borrow(&self) -> bool {
        if !self.security.controllers.authenticates_peers() {
            return false;
        }
        let mut has_borrowed = false;
        for (host, port) in self.lenders().await {
            match self.borrow_from(&host, port).await {
                Ok(false) => {}
                Ok(true) => {
                    has_borrowed = true;
                    tracing::info!(
                        target: LOGGER,
                        "This controller uses the users and ACLs of the controller at {host}:{port} until its own \
                         metadata has caught up."
                    );
                }
                Err(error) => tracing::debug!(%error, "the controller at {host}:{port} returns no users and ACLs"),
            }
        }
        has_borrowed
    }

    /// Returns the addresses to ask. Without a leader, these are the configured controllers and the known voters.
    async fn lenders(&self) -> BTreeSet<Address> {
        let leader = self.controller.leader();
        if leader.id >= 0 {
            // A controller that cannot vote does not notice that its leader has fallen silent.
            let is_needed = leader.id != self.node_id && self.controller.rejected_peers().cause().is_some();
            return self.on_listener(leader.endpoints).filter(|_| is_needed).collect();
        }
        let mut addresses = BTreeSet::from_iter(self.configured.iter().cloned());
        if let Some(own) = self.controller.own()
            && let Some(ControllerResponse::Quorum(quorum)) = own.inbox.respond(Question::DescribeQuorum, None).await
        {
            let others = quorum.nodes.into_iter().filter(|(id, _)| *id != self.node_id);
            addresses.extend(others.flat_map(|(_, endpoints)| self.on_listener(endpoints)));
        }
        addresses
    }

    fn on_listener(&self, endpoints: Vec<(String, String, u16)>) -> impl Iterator<Item = Address> {
        let of_listener = endpoints.into_iter().filter(|(name, ..)| name.eq_ignore_ascii_case(&self.listener));
        of_listener.map(|(_, host, port)| (host, port))
    }

    async fn borrow_from(&self, host: &str, port: u16) -> io::Result<bool> {
        let client_id = format!("controller-{}", self.node_id);
        let mut connection = self.security.controllers.open(host, port, &client_id, CONNECT_TIMEOUT).await?;
        let body = access_body(&self.cluster_id, self.security.position())?;
        let response = connection.call(PEER, 0, &body, FRAME_MAX, RESPONSE_TIMEOUT).await?;
        if response.is_empty() {
            return Ok(false);
        }
        let security = Arc::clone(&self.security);
        let borrow = move || MetadataImage::decode_access(&response).map(|image| security.borrow_access(image));
        tokio::task::spawn_blocking(borrow).await?.map_err(io::Error::other)
    }
}
