//! Listens on the port of Redpanda's HTTP proxy for the image's `redpanda start`, and responds to everything with 501.
//!
//! Testcontainers' Redpanda module for Go waits until this port is open, and until the admin port returns 404 for `/`.
//!
//! Invariant: the number, memory and duration of connections are bounded. No request reaches the node.

use super::binding::{Acceptor, single_request};
use super::guard::{Hosts, RejectedRequest};
use super::{Bound, Response, read_body, text};
use hyper::body::Incoming;
use hyper::header::USER_AGENT;
use hyper::{Request, StatusCode};
use hyper_util::rt::TokioIo;
use ottla_net::task::boxed;
use ottla_server::node::{Node, redpanda};
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use tokio::net::TcpStream;

const BODY_BYTES_MAX: usize = 64 << 10;

/// Starts serving `HOST:PORT` on the current runtime.
pub fn open(address: &str) -> io::Result<()> {
    let Bound { sockets, hosts, .. } =
        super::bind(address, "The HTTP proxy", "--pandaproxy-addr").map_err(io::Error::other)?;
    let hosts = Arc::new(hosts);
    let serve = move |stream, local| serve(stream, local, Arc::clone(&hosts));
    tokio::spawn(boxed(Acceptor::new(sockets)?.serve_briefly(serve)));
    Ok(())
}

/// Returns whether a request to the admin listener is the Go module's check, which must not get the web UI.
pub(super) fn is_startup_check(node: &Node, request: &Request<Incoming>) -> bool {
    redpanda::is_active(&node.config)
        && request.uri().path() == "/"
        && request.headers().get(USER_AGENT).is_some_and(|agent| agent.as_bytes().starts_with(b"Go-http-client/"))
}

async fn serve(stream: TcpStream, local: SocketAddr, hosts: Arc<Hosts>) -> io::Result<()> {
    let service = hosts.service(local, |_| true, respond);
    single_request().serve_connection(TokioIo::new(stream), service).await.map_err(io::Error::other)
}

async fn respond(request: Result<Request<Incoming>, RejectedRequest>) -> Response {
    let mut body = match request {
        Ok(request) => request.into_body(),
        Err(rejected) => return rejected.rejection.response(),
    };
    // Closing a socket with unread data resets the connection, and the client could lose the explanation.
    let _ = read_body(&mut body, BODY_BYTES_MAX).await;
    text(StatusCode::NOT_IMPLEMENTED, "Ottla has no HTTP proxy (Pandaproxy). Use a Kafka client instead.\n")
}
