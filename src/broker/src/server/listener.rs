//! Accepting connections.
//!
//! Owner: one task per listener on the control runtime, which never writes partition data, so no disk holds it up; each accepted
//! socket is handed to the data runtime, within the limits of `connection_limits`.

use super::admission;
use super::context::{ConnectionInfo, Cork};
use crate::controller::failure_detection;
use crate::limits::unauthenticated::UnauthenticatedPool;
use crate::node::Node;
use crate::time;
use socket2::{Domain, Protocol, SockRef, Socket, Type};
use std::io;
use std::net::{SocketAddr, TcpListener};
use std::os::fd::{AsFd, AsRawFd};
use std::sync::atomic::{AtomicI32, AtomicU32, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::sync::watch;
use tracing::{debug, info, warn};

/// How the sockets of a node are made.
#[derive(Clone, Copy, Debug)]
pub struct SocketOptions {
    /// `socket.listen.backlog.size`.
    pub backlog: i32,
    /// `socket.receive.buffer.bytes`; `None` leaves it to the system, which sizes it as it sees fit.
    pub receive_buffer_bytes: Option<usize>,
}

/// Binds one address for a listener.
pub fn bind(addr: SocketAddr, options: SocketOptions) -> io::Result<TcpListener> {
    let socket = Socket::new(Domain::for_address(addr), Type::STREAM, Some(Protocol::TCP))?;
    socket.set_reuse_address(true)?;
    if addr.is_ipv6() {
        // The wildcard serves both families, as Java's does; a specific address serves its own.
        socket.set_only_v6(!addr.ip().is_unspecified())?;
    }
    socket.set_nonblocking(true)?;
    if let Some(bytes) = options.receive_buffer_bytes {
        // Before listening: accepted sockets inherit it, and the window's scale is agreed upon in the handshake.
        socket.set_recv_buffer_size(bytes)?;
    }
    socket.bind(&addr.into())?;
    socket.listen(options.backlog)?;
    Ok(socket.into())
}

/// Gives an accepted socket what Kafka's `Acceptor.configureAcceptedSocketChannel` gives it.
fn configure(stream: &tokio::net::TcpStream, send_buffer_bytes: Option<usize>) -> io::Result<()> {
    stream.set_nodelay(true)?;
    let socket = SockRef::from(stream);
    socket.set_keepalive(true)?;
    match send_buffer_bytes {
        Some(bytes) => socket.set_send_buffer_size(bytes),
        None => Ok(()),
    }
}

/// Of the descriptors that the process may have, the last ones are kept for what the node itself opens: one in so many, and no more than this.
const KEPT_SHARE: u64 = 8;
const KEPT_MAX: u64 = 1024;

/// Whether a new descriptor is one of those that clients are to leave. Where it is logs that have the others, clients get as many as are kept.
fn is_kept(descriptor: u64, limit: u64, connections: usize) -> bool {
    let kept = (limit / KEPT_SHARE).min(KEPT_MAX);
    descriptor >= limit - kept && connections as u64 >= kept
}

/// Returns when there are descriptors enough for another client. `new` is one that was just opened: the lowest number that is free is given
/// first, so it tells how many are in use.
async fn wait_for_descriptors(new: &impl AsFd, listener: &str, connections: impl Fn() -> usize) {
    let Some(limit) = rustix::process::getrlimit(rustix::process::Resource::Nofile).current else { return };
    let is_kept = |number: i32| is_kept(u64::try_from(number).unwrap_or(0), limit, connections());
    let mut number = new.as_fd().as_raw_fd();
    if is_kept(number) {
        warn!(
            "listener {listener} takes no more connections for now: of {limit} open files the last ones are kept for the node itself"
        );
    }
    while is_kept(number) {
        time::sleep(PAUSE).await;
        number = rustix::io::fcntl_dupfd_cloexec(new, 0).map_or(i32::MAX, |next| next.as_raw_fd());
    }
}

/// Until it is looked again whether descriptors were closed.
const PAUSE: Duration = Duration::from_millis(100);

/// Accepts on `listener` until `stop` turns true.
pub async fn accept_loop(
    listener: TcpListener,
    name: Arc<str>,
    is_controller: bool,
    unauthenticated_pool: Arc<UnauthenticatedPool>,
    node: Arc<Node>,
    data: Handle,
    mut stop: watch::Receiver<bool>,
) {
    let listener = match tokio::net::TcpListener::from_std(listener) {
        Ok(listener) => listener,
        Err(error) => {
            warn!(%error, "listener {name} cannot be registered");
            return;
        }
    };
    loop {
        let accepted = tokio::select! {
            _ = stop.wait_for(|stopped| *stopped) => return,
            accepted = listener.accept() => accepted,
        };
        let (stream, peer) = match accepted {
            Ok(accepted) => accepted,
            Err(error) => {
                // Out of descriptors, mostly: wait for some to be closed instead of spinning.
                warn!(%error, "a connection to listener {name} could not be accepted");
                time::sleep(PAUSE).await;
                continue;
            }
        };
        if !is_controller {
            tokio::select! {
                _ = stop.wait_for(|stopped| *stopped) => return,
                () = wait_for_descriptors(&stream, &name, || node.connections.open()) => {}
            }
        }
        let ip = peer.ip().to_canonical();
        let connections = if is_controller { &node.controller_connections } else { &node.connections };
        let pause = connections.accepted(&name, node.clock.now().mono_ms);
        let slot = tokio::select! {
            _ = stop.wait_for(|stopped| *stopped) => return,
            slot = async {
                if !pause.is_zero() {
                    time::sleep(pause).await;
                }
                connections.open_slot(&name, ip).await
            } => slot,
        };
        if let Some(held) = connections.throttled_by_quota(ip, node.clock.now().mono_ms) {
            debug!("connection from /{ip} is above its quota and closed after {:?}", held.time);
            drop(slot);
            let mut stop = stop.clone();
            tokio::spawn(async move {
                tokio::select! {
                    _ = stop.wait_for(|stopped| *stopped) => {}
                    () = time::sleep(held.time) => {}
                }
                drop(stream);
            });
            continue;
        }
        let Some(slot) = slot else {
            info!(
                target: "kafka.network.DataPlaneAcceptor",
                "Rejected connection from /{ip}, address already has the configured maximum of {} connections.",
                connections.limit_of(ip)
            );
            continue;
        };
        let send_buffer_bytes = node.config.send_buffer_bytes;
        let std_stream = match configure(&stream, send_buffer_bytes).and_then(|()| stream.into_std()) {
            Ok(stream) => stream,
            Err(error) => {
                debug!(%error, "connection from {peer} was gone at once");
                continue;
            }
        };
        let Some(guard) = node.security.of_listener(&name) else { continue };
        let info = Arc::new(ConnectionInfo {
            node: Arc::clone(&node),
            listener: Arc::clone(&name),
            is_controller,
            peer,
            unauthenticated: (guard.tls.is_some() || guard.sasl.is_some()).then(|| unauthenticated_pool.enter()),
            guard,
            caller: OnceLock::new(),
            unordered: AtomicUsize::new(0),
            throttle_ms: AtomicU32::new(0),
            cork: Cork::default(),
            activity: Arc::clone(&slot.activity),
            follower: AtomicI32::new(-1),
            shares: false.into(),
            software: OnceLock::new(),
        });
        let node = Arc::clone(&node);
        let mut stop = stop.clone();
        data.spawn(async move {
            let stream = match tokio::net::TcpStream::from_std(std_stream) {
                Ok(stream) => stream,
                Err(error) => {
                    warn!(%error, "connection from {peer} cannot be registered");
                    return;
                }
            };
            let closed = tokio::select! {
                closed = admission::serve(stream, &info) => Some(closed),
                () = slot.evicted() => None,
                _ = stop.wait_for(|stopped| *stopped) => return,
            };
            if info.shares.load(Ordering::Relaxed) {
                crate::share::partitions::on_disconnected(&node, info.share_id());
            }
            let Some(closed) = closed else {
                return debug!(%peer, "connection closed: there are more than max.connections");
            };
            debug!(%peer, reason = %closed, "connection closed");
            let follower = info.follower.load(Ordering::Relaxed);
            if follower >= 0 {
                let listener = &node.config.inter_broker_listener;
                failure_detection::probe_broker(follower, listener, &node.metadata, &node.controller).await;
            }
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ANY_PORT: ([u8; 4], u16) = ([127, 0, 0, 1], 0);

    #[test]
    fn clients_leave_the_last_descriptors_to_the_node() {
        assert!(!is_kept(223, 256, 200) && is_kept(224, 256, 200) && is_kept(255, 256, 32));
        assert!(!is_kept(255, 256, 31), "logs have them");
        assert!(!is_kept(64_000, 65_536, 60_000) && is_kept(64_512, 65_536, 60_000));
    }

    #[tokio::test]
    async fn sockets_get_the_buffers_that_were_asked_for() {
        // The kernel doubles what it is asked for, to have room for its own bookkeeping.
        let options = SocketOptions { backlog: 5, receive_buffer_bytes: Some(20_000) };
        let listener = bind(SocketAddr::from(ANY_PORT), options).unwrap();
        let address = listener.local_addr().unwrap();
        let listener = tokio::net::TcpListener::from_std(listener).unwrap();
        let client = tokio::net::TcpStream::connect(address);
        let (_client, accepted) = tokio::join!(client, listener.accept());
        let (stream, _) = accepted.unwrap();
        configure(&stream, Some(30_000)).unwrap();
        let socket = SockRef::from(&stream);
        assert_eq!((socket.recv_buffer_size().unwrap(), socket.send_buffer_size().unwrap()), (40_000, 60_000));
        assert!(socket.keepalive().unwrap() && stream.nodelay().unwrap());
    }
}
