//! Connects to one broker's address, and explains a failure in the words of Ottla's own commands.

use ottla_client::connection::left_until;
use ottla_client::{Error, Node, addresses};
use ottla_net::time::Instant;
use std::fmt;
use std::time::Duration;
use tokio::net::TcpStream;

pub(crate) const SECURITY_ADVICE: &str =
    "If the listener needs TLS or a login, set security.protocol in the file of --command-config";

/// Opens a TCP connection within `timeout`.
pub(crate) async fn reach(node: &Node, timeout: Duration) -> Result<TcpStream, AddressFault> {
    let (host, deadline) = (node.host_to_reach(), Instant::now() + timeout);
    let port = u16::try_from(node.port).map_err(|_| AddressFault::NotConnected("the port is not valid".into()))?;
    addresses(host, timeout).await.map_err(|error| AddressFault::Unresolved(error.to_string()))?;
    let stream = ottla_client::connection::reach(host, port, left_until(deadline)).await;
    stream.map_err(|error| AddressFault::NotConnected(error.to_string()))
}

/// Why an address does not lead to its broker.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum AddressFault {
    Unresolved(String),
    NotConnected(String),
    /// The connection was accepted, but no response arrived within this time.
    Silent(Duration),
    Closed(String),
    /// The TLS handshake or SASL authentication failed.
    Rejected(String),
    OtherBroker(i32),
    OtherCluster(String),
    /// The broker with this id advertises the same address, and it is unknown which of the two responds there.
    SharedWith(i32),
}

impl fmt::Display for AddressFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            AddressFault::Unresolved(why) => write!(f, "does not resolve here ({why})"),
            AddressFault::NotConnected(why) => write!(f, "cannot be reached from here ({why})"),
            AddressFault::Silent(time) => {
                write!(f, "accepts connections but does not respond within {} s", time.as_secs())
            }
            AddressFault::Closed(why) => write!(f, "accepts connections but gives no valid response ({why})"),
            AddressFault::Rejected(why) => write!(f, "fails in TLS or at the login ({why})"),
            AddressFault::OtherBroker(id) => write!(f, "leads to broker {id}"),
            AddressFault::OtherCluster(id) => write!(f, "leads to another cluster, with the id {id}"),
            AddressFault::SharedWith(id) => write!(f, "is advertised by broker {id} too"),
        }
    }
}

impl AddressFault {
    /// Classifies a failure of the TLS, SASL or ApiVersions handshake, whose `timeout` ends at `deadline`.
    pub(crate) fn of_handshake(error: &Error, timeout: Duration, deadline: Instant) -> AddressFault {
        if error.is_of_authentication() {
            AddressFault::Rejected(explain(error))
        } else if Instant::now() >= deadline {
            AddressFault::Silent(timeout)
        } else {
            AddressFault::Closed(explain(error))
        }
    }
}

/// The bootstrap addresses that were tried, none of which works.
#[derive(Debug, Default)]
pub(crate) struct Unreached(pub Vec<(String, AddressFault)>);

impl fmt::Display for Unreached {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&Vec::from_iter(self.0.iter().map(|(address, fault)| format!("{address} {fault}"))).join("; "))?;
        let is_mute = |fault: &AddressFault| matches!(fault, AddressFault::Closed(_) | AddressFault::Silent(_));
        if self.0.iter().any(|(_, fault)| is_mute(fault)) { write!(f, ". {SECURITY_ADVICE}") } else { Ok(()) }
    }
}

pub(crate) fn address_of(Node { host, port, .. }: &Node) -> String {
    if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
}

pub(crate) fn explain(error: &Error) -> String {
    let causes = std::iter::successors(Some(error), |error| error.cause.as_deref());
    Vec::from_iter(causes.map(|error| error.message.trim_end().trim_end_matches('.'))).join(": ")
}
