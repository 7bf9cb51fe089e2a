//! The rejections on this node's controller listeners. They may be the reason why its controller finds no leader, which
//! has to log in to it.
//!
//! Connections write it. It holds no text of theirs, because `/ready` shows it to anyone.

use ottla_base::sync::Mutex;
use ottla_net::time::Instant;
use std::net::IpAddr;
use std::time::Duration;
use tokio::sync::Notify;

/// Rejections are reported only after this time. A controller keeps trying, whereas a stray client gives up.
const GRACE: Duration = Duration::from_secs(2);
/// A pause of this length ends a series of rejections. Candidates ask for votes at least once every 10 s.
const FORGET: Duration = Duration::from_secs(15);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Rejected {
    /// A TLS handshake or a SASL login has failed.
    Login,
    ClusterAction,
}

#[derive(Debug, Default)]
pub(crate) struct RejectedPeers {
    series: Mutex<Option<Series>>,
    noted: Notify,
}

#[derive(Clone, Copy, Debug)]
struct Series {
    first: Instant,
    last: Instant,
    /// The last peer, and what it was rejected for.
    peer: (IpAddr, Rejected),
}

impl RejectedPeers {
    pub(crate) fn note(&self, address: IpAddr, rejected: Rejected) {
        let (now, mut series) = (Instant::now(), self.series.lock());
        let first = series.filter(|series| series.last.elapsed() < FORGET).map_or(now, |series| series.first);
        *series = Some(Series { first, last: now, peer: (address.to_canonical(), rejected) });
        self.noted.notify_one();
    }

    pub(crate) fn clear(&self) {
        *self.series.lock() = None;
    }

    /// Returns once there has been a rejection since the last call. Only one task may wait.
    pub(crate) async fn next(&self) {
        self.noted.notified().await;
    }

    /// Describes the rejections, if they persist.
    pub(crate) fn cause(&self) -> Option<String> {
        let Series { first, last, peer: (address, rejected) } = (*self.series.lock())?;
        (last.duration_since(first) >= GRACE && last.elapsed() < FORGET).then(|| match rejected {
            Rejected::Login => format!("logins from {address} to this controller fail authentication"),
            Rejected::ClusterAction => format!("requests from {address} to this controller are denied CLUSTER_ACTION"),
        })
    }
}
