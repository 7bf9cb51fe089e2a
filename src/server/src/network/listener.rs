//! Accepting connections.
//!
//! Owner: one task per listener on the control runtime, which never writes partition data, so no disk holds it up; each accepted
//! socket is handed to the data runtime, within the limits of `connection_limits`.

use super::admission;
use crate::dispatch::logged::{self, Closing};
use crate::limits::connection_limits::Slot;
use crate::limits::unauthenticated::UnauthenticatedPool;
use crate::node::Node;
use crate::quorum::failure_detection;
use crate::request::context::{Api, ConnectionInfo};
use crate::testing::observe;
use ottla_diagnostics::Cause;
use ottla_net::task::poll_when_woken;
use ottla_net::time;
use ottla_os::limits::{descriptor_number, next_descriptor_number, open_files_max};
use ottla_os::socket::{Remembered, configure_accepted, is_reset};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::sync::watch;
use tracing::{debug, info, warn};

/// The node keeps its last descriptors for its own files: one in `RESERVED_SHARE`, and at most `RESERVED_MAX`.
const RESERVED_SHARE: u64 = 8;
const RESERVED_MAX: u64 = 1024;

/// Whether a new file descriptor is among those reserved for the node. If logs use the others, clients may still have
/// as many as are reserved.
fn is_kept(descriptor: u64, limit: u64, connections: usize) -> bool {
    let kept = (limit / RESERVED_SHARE).min(RESERVED_MAX);
    descriptor >= limit - kept && connections as u64 >= kept
}

/// Waits until there are enough file descriptors for another client. `new` was just opened. The kernel assigns the
/// lowest free number, so its number shows how many are in use.
async fn wait_for_descriptors(
    new: &tokio::net::TcpStream,
    listener: &str,
    mut read_limit: impl FnMut() -> Option<u64>,
    connections: impl Fn() -> usize,
) {
    let mut number = descriptor_number(new);
    let mut has_warned = false;
    // Read the limit each time, because an operator may raise it while clients wait.
    while let Some(limit) = read_limit().filter(|limit| is_kept(number, *limit, connections())) {
        if !std::mem::replace(&mut has_warned, true) {
            warn!(
                "Listener {listener} takes no more connections for now: the process may have {limit} open files, and \
                 the last ones are kept for its logs. New clients wait until connections close. Raise the limit with \
                 `ulimit -n`, or with `prlimit` while the node runs."
            );
        }
        time::sleep(PAUSE).await;
        number = next_descriptor_number(new).unwrap_or(u64::MAX);
    }
}

fn canonical(address: SocketAddr) -> SocketAddr {
    (address.ip().to_canonical(), address.port()).into()
}

/// The pause between checks for free descriptors.
const PAUSE: Duration = Duration::from_millis(100);

/// Accepts on `listener` until `stop` turns true.
pub(crate) async fn accept_loop(
    listener: TcpListener,
    name: Arc<str>,
    apis: &'static [Api],
    unauthenticated_pool: Arc<UnauthenticatedPool>,
    node: Arc<Node>,
    data: Handle,
    mut stop: watch::Receiver<bool>,
) {
    let is_controller = node.config.is_controller_listener(&name);
    let connections = if is_controller { &node.controller_connections } else { &node.connections };
    let listener = match tokio::net::TcpListener::from_std(listener) {
        Ok(listener) => listener,
        Err(error) => {
            warn!("Cannot start listener {name}: {error}. It accepts no connections. Restart the node.");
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
            // The client gave up while it was in the backlog.
            Err(error) if is_reset(&error) => continue,
            Err(error) => {
                // The usual cause is too many open files. Wait for some to be closed instead of spinning.
                let what = format!("Cannot accept a connection on listener {name}: {error}");
                if node.rejections.admit_warning(None, "accept", &what) {
                    warn!("{what}. New clients wait while this is retried. If files are the limit, raise `ulimit -n`.");
                }
                time::sleep(PAUSE).await;
                continue;
            }
        };
        let ip = peer.ip().to_canonical();
        let slot = tokio::select! {
            _ = stop.wait_for(|stopped| *stopped) => return,
            slot = async {
                if !is_controller {
                    wait_for_descriptors(&stream, &name, open_files_max, || connections.open()).await;
                }
                let pause = connections.accepted(&name, node.clock.now().mono_ms);
                if !pause.is_zero() {
                    time::sleep(pause).await;
                }
                connections.open_slot(&name, ip).await
            } => slot,
        };
        if let Some(held) = connections.throttled_by_quota(ip, node.clock.now().mono_ms) {
            let what = format!(
                "Rejected connection from /{ip}, which connects faster than its connection_creation_rate quota"
            );
            if node.rejections.admit(ip, "connection_creation_rate", &what) {
                info!(
                    "{what}. It is closed after {} ms. Reuse connections, or raise the quota.",
                    held.time.as_millis()
                );
            }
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
            let limit = connections.limit_of(ip);
            let what = format!(
                "Rejected connection from /{ip}, address already has the configured maximum of {limit} connections."
            );
            if node.rejections.admit(ip, "max.connections.per.ip", &what) {
                info!(target: "kafka.network.DataPlaneAcceptor", "{what} The setting is max.connections.per.ip.");
            }
            continue;
        };
        let send_buffer_bytes = node.config.send_buffer_bytes;
        let std_stream = match configure_accepted(&stream, send_buffer_bytes).and_then(|()| stream.into_std()) {
            Ok(stream) => stream,
            Err(error) => {
                debug!(%error, "connection from {peer} was gone at once");
                continue;
            }
        };
        let Some(guard) = node.security.of_listener(&name) else { continue };
        let info = Arc::new(ConnectionInfo {
            apis,
            is_controller,
            local: node.testing.observer.as_ref().and_then(|_| std_stream.local_addr().ok()).map(canonical),
            unauthenticated: (guard.tls.is_some() || guard.sasl.is_some()).then(|| unauthenticated_pool.enter()),
            ..ConnectionInfo::new(&node, Arc::clone(&name), peer, guard, Arc::clone(&slot.activity))
        });
        if !is_controller && let Ok(socket) = Remembered::of(&std_stream, peer) {
            node.progress.connection_opened(info.number, socket, node.clock.now().mono_ms);
        }
        data.spawn(serve(std_stream, stop.clone(), slot, info));
    }
}

/// Serves a connection on the data runtime until it ends or is evicted, or until `stop` turns true.
async fn serve(stream: TcpStream, mut stop: watch::Receiver<bool>, slot: Slot, info: Arc<ConnectionInfo>) {
    let (node, peer) = (&info.node, info.peer);
    let stream = match tokio::net::TcpStream::from_std(stream) {
        Ok(stream) => stream,
        Err(error) => {
            warn!(
                "Cannot serve the connection from {peer}: {error}. It is closed, and the client has to connect again."
            );
            return node.progress.connection_closed(info.number);
        }
    };
    let evicted = pin!(slot.evicted());
    let stopped = pin!(async { drop(stop.wait_for(|stopped| *stopped).await) });
    let closed = tokio::select! {
        biased;
        () = poll_when_woken(stopped) => return node.progress.connection_closed(info.number),
        () = poll_when_woken(evicted) => None,
        closed = admission::serve(stream, &info) => Some(closed),
    };
    node.progress.connection_closed(info.number);
    node.fetch_sessions.on_disconnected(info.number);
    observe::closed(&info);
    if info.shares.load(Ordering::Relaxed) {
        crate::share::partitions::on_disconnected(node, info.share_id());
    }
    let Some(closed) = closed else {
        let cause = "it was the least recently used one, and there are more than max.connections";
        return logged::connection(&info, Closing::Other, &Cause::stated(cause));
    };
    debug!(%peer, reason = %closed, "connection closed");
    let follower = info.follower.load(Ordering::Relaxed);
    if follower >= 0 {
        let listener = &node.config.inter_broker_listener;
        failure_detection::probe_broker(follower, listener, &node.metadata, &node.controller).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clients_leave_the_last_descriptors_to_the_node() {
        assert!(!is_kept(223, 256, 200) && is_kept(224, 256, 200) && is_kept(255, 256, 32));
        assert!(!is_kept(255, 256, 31), "a few clients are admitted even if logs use most descriptors");
        assert!(!is_kept(64_000, 65_536, 60_000) && is_kept(64_512, 65_536, 60_000));
    }

    #[tokio::test]
    async fn a_waiting_client_is_accepted_once_the_limit_is_raised() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let stream = tokio::net::TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let mut limits = [0, 0, 1 << 40].into_iter();
        let waiting = wait_for_descriptors(&stream, "PLAINTEXT", || limits.next(), || 1);
        assert!(time::timeout(Duration::from_secs(120), waiting).await.is_ok());
        assert_eq!(limits.next(), None);
    }
}
