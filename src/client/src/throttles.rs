//! What a client does about quotas, and until when each node throttles it.
//!
//! A node responds first, and then reads nothing from that connection for `throttle_time_ms` (KIP-219). A quota belongs
//! to the client and not to the connection, so a throttle holds back all requests to that node.

use crate::Node;
use ottla_net::time::Instant;
use std::collections::BTreeMap;
use std::time::Duration;

/// A shorter throttle is not worth a warning.
const NOTICEABLE: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Throttling {
    /// THROTTLING_QUOTA_EXCEEDED is final, as with Java's `retryOnQuotaViolation(false)`.
    Fail,
    /// That error is retried until the call's deadline (KIP-599). This is the default of Java's admin client.
    Retry,
    /// No call sends anything to a node that throttles the client, and the wait does not count towards its timeout.
    /// THROTTLING_QUOTA_EXCEEDED is retried for as long as the quota admits any of the client's changes.
    Wait,
}

#[derive(Debug, Default)]
pub(crate) struct Throttles {
    /// By host and port, because a bootstrap address has no node id of its own.
    ends: BTreeMap<(String, i32), Instant>,
    has_warned: bool,
    /// The number of requests that a controller mutation quota could have rejected, but did not.
    pub admitted_mutations: u64,
}

impl Throttles {
    /// Records a throttle. Returns `true` for the first one that the user should know of.
    pub(crate) fn record(&mut self, node: &Node, end: Instant, now: Instant) -> bool {
        let known = self.ends.entry(address(node)).or_insert(end);
        *known = end.max(*known);
        end.duration_since(now) >= NOTICEABLE && !std::mem::replace(&mut self.has_warned, true)
    }

    /// Returns when the node's last throttle ends or has ended.
    pub(crate) fn end_at(&self, node: &Node) -> Option<Instant> {
        if self.ends.is_empty() { None } else { self.ends.get(&address(node)).copied() }
    }

    /// Like [`Throttles::end_at`], for all nodes together.
    pub(crate) fn last_end(&self) -> Option<Instant> {
        self.ends.values().max().copied()
    }
}

fn address(node: &Node) -> (String, i32) {
    (node.host_to_reach().to_owned(), node.port)
}
