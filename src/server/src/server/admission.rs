//! Takes an accepted socket to its end: TLS, then the login, then requests.
//!
//! Owner: the connection's task on the data runtime.
//!
//! Invariant: a connection has no principal until all that its listener asks for has succeeded. Until then it
//! is in the listener's pool of unauthenticated connections.

use super::connection::{self, Closed};
use super::context::ConnectionInfo;
use super::logged::{self, Closing};
use crate::limits::unauthenticated::Unauthenticated;
use crate::security::authorization::{Caller, OneLine};
use crate::telemetry::metrics::Authentication;
use ottla_metadata::acl::Principal;
use ottla_net::transport::{Transport, is_refusal};
use ottla_security::tls;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Waker};
use tokio::io::AsyncWrite;
use tokio::net::TcpStream;

/// Serves one connection until it ends.
pub async fn serve(stream: TcpStream, info: &Arc<ConnectionInfo>) -> Closed {
    let overdue = async {
        if let Some(unauthenticated) = &info.unauthenticated {
            unauthenticated.is_overdue().await;
        }
        if info.caller().is_some() || info.unauthenticated.is_none() {
            std::future::pending::<()>().await;
        }
    };
    let closed = tokio::select! {
        biased;
        closed = admit_and_serve(stream, info) => closed,
        () = overdue => Closed::Unknown,
    };
    if let Closed::Authentication(why) = &closed {
        let outcome = if info.caller().is_some() { Authentication::FailedAgain } else { Authentication::Failed };
        info.node.metrics.count_authentication(&info.listener, outcome);
        let id = info.node.id;
        let address = info.peer.ip().to_canonical();
        tracing::info!(target: "org.apache.kafka.common.network.Selector", "[SocketServer listener={}, nodeId={id}] Failed authentication with /{address} ({})", info.listener, OneLine(why));
    }
    match &closed {
        // These are ordinary ends, and a handler's request is logged already.
        Closed::Peer | Closed::Io(_) | Closed::Idle | Closed::Handler(_) => {}
        Closed::Authentication(why) => logged::connection(info, Closing::FailedLogin, why),
        other => logged::connection(info, Closing::Other, &other.to_string()),
    }
    closed
}

async fn admit_and_serve(stream: TcpStream, info: &Arc<ConnectionInfo>) -> Closed {
    let mut transport = match (&info.guard.tls, &info.unauthenticated) {
        (None, _) => Transport::Plain(stream),
        (Some(_), None) => return Closed::Unknown,
        (Some(tls), Some(unauthenticated)) => match handshake(stream, tls, unauthenticated).await {
            Ok(transport) => transport,
            Err(error) if is_refusal(&error) => {
                return Closed::Authentication(format!("SSL handshake failed: {error}"));
            }
            Err(error) => return Closed::Io(error),
        },
    };
    if info.guard.sasl.is_none() {
        let principal = match info
            .guard
            .tls
            .as_ref()
            .zip(transport.certificate())
            .map(|(tls, certificate)| tls.user_of(certificate))
        {
            None => Principal::anonymous(),
            Some(Ok(user)) => Principal::user(&user),
            Some(Err(why)) => return Closed::Authentication(why),
        };
        info.admit(Caller { principal, address: info.peer.ip().to_canonical(), has_delegation_token: false });
        if info.guard.tls.is_some() {
            info.node.metrics.count_authentication(&info.listener, Authentication::Successful);
        }
    }
    let closed = connection::serve(&mut transport, info).await;
    if info.guard.tls.is_some() {
        // Clients with OpenSSL log an error for an end that is not announced. It is not waited for.
        let _ = Pin::new(&mut transport).poll_shutdown(&mut Context::from_waker(Waker::noop()));
    }
    closed
}

async fn handshake(
    stream: TcpStream,
    tls: &tls::Server,
    unauthenticated: &Unauthenticated,
) -> std::io::Result<Transport> {
    // One that is silent costs no more than its socket.
    stream.readable().await?;
    Box::pin(unauthenticated.pool.in_turns(Transport::accept(stream, tls, |count| unauthenticated.received(count))))
        .await
}
