//! The listeners of a node: bound at the start, and bound and closed while it runs when `listeners` is changed dynamically
//! (`SocketServer.addListeners`, `removeListeners`).
//!
//! Owner: the node. Startup binds and opens the listeners, and the metadata publisher changes them. Removing a listener
//! closes its connections. Controller listeners cannot be added or removed.

use super::listener;
use crate::limits::unauthenticated::UnauthenticatedPool;
use crate::node::Node;
use crate::request::context::Api;
use ottla_base::sync::Mutex;
use ottla_config::{BrokerConfig, Endpoint};
use ottla_net::task::boxed;
use ottla_net::time::Instant;
use ottla_os::socket::{SocketOptions, is_unavailable, listen};
use std::collections::HashMap;
use std::net::{SocketAddr, TcpListener, ToSocketAddrs};
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::sync::watch;
use tracing::{error, info};

const LOGGER: &str = "kafka.network.DataPlaneAcceptor";
/// Kafka's words for a port that is taken. Scripts look for them, and musl has others.
pub const ADDRESS_IN_USE: &str = "Address already in use";
/// How long a listener that was removed may take to set its port free.
const RELEASE_TIME_MAX: Duration = Duration::from_secs(1);

/// A listener with its sockets.
#[derive(Debug)]
pub struct Bound {
    pub endpoint: Endpoint,
    pub sockets: Vec<TcpListener>,
}

impl Bound {
    /// Returns the port, which the system may have chosen.
    pub fn port(&self) -> u16 {
        self.sockets.first().and_then(|s| s.local_addr().ok()).map_or(self.endpoint.port, |a| a.port())
    }

    /// Binds, and waits up to `timeout` for a port that is in use.
    fn bind_within(endpoint: &Endpoint, options: SocketOptions, timeout: Duration) -> Result<Bound, String> {
        let deadline = Instant::now() + timeout;
        while Instant::now() < deadline
            && bind_endpoint(endpoint, options).is_err_and(|e| e.kind() == std::io::ErrorKind::AddrInUse)
        {
            std::thread::sleep(Duration::from_millis(1));
        }
        Bound::bind(endpoint, options)
    }

    /// Binds a listener. A host name is bound at each of its addresses (`localhost`: 127.0.0.1 and ::1), all on one port.
    pub fn bind(endpoint: &Endpoint, options: SocketOptions) -> Result<Bound, String> {
        let host = endpoint.host.as_deref().unwrap_or("0.0.0.0");
        let sockets = bind_endpoint(endpoint, options).map_err(|error| {
            let why = match error.kind() {
                std::io::ErrorKind::AddrInUse => ADDRESS_IN_USE.to_owned(),
                _ => error.to_string(),
            };
            format!("Socket server failed to bind to {host}:{}: {why}.", endpoint.port)
        })?;
        let bound = Bound { endpoint: endpoint.clone(), sockets };
        info!(target: LOGGER, "Awaiting socket connections on {host}:{}.", bound.port());
        Ok(bound)
    }
}

/// The listeners that are open.
#[derive(Debug)]
pub struct Listeners {
    apis: &'static [Api],
    options: SocketOptions,
    control: Handle,
    data: Handle,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    /// The node, once connections are accepted.
    node: Option<Weak<Node>>,
    /// The stop signal of each open listener, by name. It closes the listener and its connections.
    open: HashMap<String, watch::Sender<bool>>,
    /// The endpoints that were asked for before the start.
    wanted: Option<Vec<Endpoint>>,
}

impl Listeners {
    pub fn new(apis: &'static [Api], options: SocketOptions, control: Handle, data: Handle) -> Arc<Listeners> {
        Arc::new(Listeners { apis, options, control, data, state: Mutex::default() })
    }

    /// Accepts connections on controller listeners: the voters need each other before any of them can serve.
    pub fn open_controllers(&self, node: &Arc<Node>, bound: Vec<Bound>) -> std::io::Result<Vec<(String, SocketAddr)>> {
        let mut state = self.state.lock();
        self.accept_all(&mut state, node, bound)
    }

    /// Accepts connections on what was bound; returns the addresses by listener.
    pub fn open(&self, node: &Arc<Node>, bound: Vec<Bound>) -> std::io::Result<Vec<(String, SocketAddr)>> {
        let mut state = self.state.lock();
        state.node = Some(Arc::downgrade(node));
        let addresses = self.accept_all(&mut state, node, bound)?;
        if let Some(wanted) = state.wanted.take() {
            self.change(&mut state, node, &wanted);
        }
        Ok(addresses)
    }

    fn accept_all(
        &self,
        state: &mut State,
        node: &Arc<Node>,
        bound: Vec<Bound>,
    ) -> std::io::Result<Vec<(String, SocketAddr)>> {
        let mut addresses = Vec::new();
        for bound in bound {
            for socket in &bound.sockets {
                addresses.push((bound.endpoint.listener.clone(), socket.local_addr()?));
            }
            self.accept(state, node, bound);
        }
        Ok(addresses)
    }

    /// Opens the listeners that `config` adds, and closes those that it removes. A failure to bind is only logged, as
    /// in Kafka.
    pub fn reconfigure(&self, config: &BrokerConfig) {
        let wanted: Vec<Endpoint> = config.broker_listeners().cloned().collect();
        let mut state = self.state.lock();
        match state.node.as_ref().map(Weak::upgrade) {
            None => state.wanted = Some(wanted),
            Some(None) => {}
            Some(Some(node)) => self.change(&mut state, &node, &wanted),
        }
    }

    /// Ends all listeners and connections.
    pub fn close_all(&self) {
        for (_, stop) in self.state.lock().open.drain() {
            stop.send_replace(true);
        }
    }

    fn change(&self, state: &mut State, node: &Arc<Node>, wanted: &[Endpoint]) {
        let is_wanted = |name: &str| {
            node.config.is_controller_listener(name) || wanted.iter().any(|endpoint| endpoint.listener == name)
        };
        let count = state.open.len();
        state.open.retain(|name, stop| {
            let stays = is_wanted(name);
            if !stays {
                info!(target: LOGGER, "Removing listener {name}");
                stop.send_replace(true);
            }
            stays
        });
        // A new listener may reuse the port of a removed one, which stays bound until its task has seen the stop
        // signal.
        let timeout = if state.open.len() < count { RELEASE_TIME_MAX } else { Duration::ZERO };
        for endpoint in wanted {
            if state.open.contains_key(&endpoint.listener) {
                continue;
            }
            match Bound::bind_within(endpoint, self.options, timeout) {
                Ok(bound) => self.accept(state, node, bound),
                Err(text) => error!(
                    target: LOGGER,
                    "{}. Listener {} stays closed. Free the port or correct `listeners`, and set that again.",
                    text.trim_end_matches('.'),
                    endpoint.listener
                ),
            }
        }
    }

    fn accept(&self, state: &mut State, node: &Arc<Node>, bound: Bound) {
        let name: Arc<str> = Arc::from(bound.endpoint.listener.as_str());
        let (stop, stopped) = watch::channel(false);
        let unauthenticated_pool = UnauthenticatedPool::new();
        for socket in bound.sockets {
            self.control.spawn(boxed(listener::accept_loop(
                socket,
                Arc::clone(&name),
                self.apis,
                Arc::clone(&unauthenticated_pool),
                Arc::clone(node),
                self.data.clone(),
                stopped.clone(),
            )));
        }
        state.open.insert(name.to_string(), stop);
    }
}

fn bind_endpoint(endpoint: &Endpoint, options: SocketOptions) -> std::io::Result<Vec<TcpListener>> {
    bind_host(endpoint.host.as_deref(), endpoint.port, options)
}

/// Binds every address that `host` stands for. The HTTP ports use this too, so a host means the same on every port.
pub fn bind_host(host: Option<&str>, port: u16, options: SocketOptions) -> std::io::Result<Vec<TcpListener>> {
    // As in Java, 0.0.0.0 means all IPv4 and IPv6 addresses.
    let Some(host) = host.filter(|host| *host != "0.0.0.0") else {
        // Every interface: a dual-stack socket where there is IPv6, else IPv4.
        let wildcard = |ip: &str| ip.parse().map(|ip| SocketAddr::new(ip, port)).map_err(std::io::Error::other);
        let socket = listen(wildcard("::")?, options)
            .or_else(|e| if is_unavailable(&e) { listen(wildcard("0.0.0.0")?, options) } else { Err(e) })?;
        return Ok(vec![socket]);
    };
    let mut addresses: Vec<SocketAddr> = (host, port).to_socket_addrs()?.collect();
    if host == "localhost" {
        // Add both loopback addresses, because the resolver may return only one.
        addresses
            .extend([SocketAddr::from(([127, 0, 0, 1], port)), SocketAddr::from(([0, 0, 0, 0, 0, 0, 0, 1], port))]);
    }
    bind_addresses(addresses, options)
}

/// Binds the addresses on one port, IPv4 first. After the first, an address that this machine does not have is skipped.
pub fn bind_addresses(mut addresses: Vec<SocketAddr>, options: SocketOptions) -> std::io::Result<Vec<TcpListener>> {
    addresses.sort_by_key(|a| (a.is_ipv6(), *a));
    addresses.dedup();
    let mut sockets: Vec<TcpListener> = Vec::new();
    for mut address in addresses {
        if let Some(first) = sockets.first() {
            address.set_port(first.local_addr()?.port());
        }
        match listen(address, options) {
            Ok(socket) => sockets.push(socket),
            Err(error) if is_unavailable(&error) && !sockets.is_empty() => {}
            Err(error) => return Err(error),
        }
    }
    if sockets.is_empty() { Err(std::io::ErrorKind::AddrNotAvailable.into()) } else { Ok(sockets) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use ottla_config::SecurityProtocol;

    #[test]
    fn every_address_means_those_of_both_families() {
        if TcpListener::bind("[::1]:0").is_err() {
            return;
        }
        for host in [None, Some("0.0.0.0".to_owned())] {
            let endpoint =
                Endpoint { listener: "PLAINTEXT".into(), host, port: 0, protocol: SecurityProtocol::Plaintext };
            let bound = Bound::bind(&endpoint, SocketOptions { backlog: 5, receive_buffer_bytes: None }).unwrap();
            for address in ["127.0.0.1", "::1"] {
                assert!(std::net::TcpStream::connect((address, bound.port())).is_ok(), "{address}");
            }
        }
    }
}
