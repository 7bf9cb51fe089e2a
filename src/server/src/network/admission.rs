//! Serves an accepted socket: the TLS handshake, then authentication, then requests.
//!
//! Owner: the connection's task on the data runtime.
//!
//! Invariant: a connection has no principal until every step that its listener requires has succeeded. Until then it is
//! in the listener's pool of unauthenticated connections.

use super::connection::{self, Closed};
use crate::access::authorization::Caller;
use crate::dispatch::causes::wrong_protocol;
use crate::dispatch::logged::{self, Closing};
use crate::limits::unauthenticated::Unauthenticated;
use crate::quorum::rejected_peers::Rejected;
use crate::request::context::ConnectionInfo;
use crate::telemetry::metrics::Authentication;
use ottla_diagnostics::{Cause, Spoken};
use ottla_metadata::acl::Principal;
use ottla_net::transport::{Transport, is_refusal};
use ottla_security::tls;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Waker};
use tokio::io::AsyncWrite;
use tokio::net::TcpStream;

/// Serves one connection until it ends.
pub(super) async fn serve(stream: TcpStream, info: &Arc<ConnectionInfo>) -> Closed {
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
    report(info, &closed);
    closed
}

fn report(info: &ConnectionInfo, closed: &Closed) {
    let limit = info.node.config.socket_request_max_bytes;
    let (closing, cause) = match closed {
        // These are normal disconnects. If a handler closed the connection, its request is already logged.
        Closed::Peer | Closed::Io(_) | Closed::Idle | Closed::Handler(_) => return,
        Closed::Authentication(why) => (Closing::FailedLogin, Cause::stated(why)),
        Closed::Handshake(why) => (Closing::FailedHandshake(None), Cause::stated(why)),
        Closed::WrongProtocol(spoken, Some(why)) => {
            (Closing::FailedHandshake(Some(why)), wrong_protocol(info, *spoken))
        }
        Closed::WrongProtocol(spoken, None) => (Closing::Other, wrong_protocol(info, *spoken)),
        Closed::FrameSize(size @ 0..) => (Closing::Other, Cause::RequestTooLarge { bytes: *size as usize, limit }),
        other => (Closing::Other, Cause::stated(other)),
    };
    if closing != Closing::Other {
        let outcome = if info.caller().is_some() { Authentication::FailedAgain } else { Authentication::Failed };
        info.node.metrics.count_authentication(&info.listener, outcome);
        if info.is_controller {
            info.node.controller.rejected_peers().note(info.peer.ip(), Rejected::Login);
        }
    }
    logged::connection(info, closing, &cause);
}

async fn admit_and_serve(stream: TcpStream, info: &Arc<ConnectionInfo>) -> Closed {
    let mut transport = match (&info.guard.tls, &info.unauthenticated) {
        (None, _) => Transport::Plain(stream),
        (Some(_), None) => return Closed::Unknown,
        (Some(tls), Some(unauthenticated)) => match handshake(stream, tls, unauthenticated).await {
            Ok(transport) => transport,
            Err(closed) => return closed,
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
        // OpenSSL clients log an error if close_notify is missing. Send it without waiting.
        let _ = Pin::new(&mut transport).poll_shutdown(&mut Context::from_waker(Waker::noop()));
    }
    closed
}

async fn handshake(
    stream: TcpStream,
    tls: &tls::Server,
    unauthenticated: &Unauthenticated,
) -> Result<Transport, Closed> {
    // Wait for the first bytes, so that a silent client costs only its socket.
    let mut first = [0xff; 4];
    stream.peek(&mut first).await?;
    let accepting = Transport::accept(stream, tls, |count| unauthenticated.received(count));
    Box::pin(unauthenticated.pool.in_turns(accepting)).await.map_err(|error| {
        if !is_refusal(&error) {
            return Closed::Io(error);
        }
        let why = format!("SSL handshake failed: {error}");
        match Spoken::of(&first) {
            Some(spoken) if spoken != Spoken::Tls => Closed::WrongProtocol(spoken, Some(why)),
            // A plaintext Kafka request begins with its size, whose first byte is usually zero.
            _ if first[0] == 0 => Closed::WrongProtocol(Spoken::Plaintext, Some(why)),
            _ => Closed::Handshake(why),
        }
    })
}
