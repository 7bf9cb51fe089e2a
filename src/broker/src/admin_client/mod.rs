//! Sends the node's own Kafka requests to any broker. This node's handlers are called without a socket, because a node
//! in a container often cannot reach the address that it advertises.
//!
//! Invariant: these requests have every permission. Callers authorize their user first, and filter the responses.

pub(crate) mod ages;
pub(crate) mod members;
pub(crate) mod offsets;

use crate::apis;
use bytes::{Buf, Bytes, BytesMut};
use kafka_protocol::protocol::{Decodable, Request, StrBytes};
use ottla_base::errors::KafkaError;
use ottla_config::SecurityProtocol;
use ottla_net::task::boxed;
use ottla_net::time;
use ottla_protocol::header::RequestHeader;
use ottla_server::access::listeners::Guard;
use ottla_server::limits::connection_limits::Activity;
use ottla_server::node::Node;
use ottla_server::request::context::{ConnectionInfo, RequestContext};
use ottla_server::request::output::Part;
use ottla_server::request::reply::{Reply, body_position};
use std::io;
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinSet;

pub(crate) async fn ask<R: Request>(
    node: &Arc<Node>,
    broker: i32,
    request: &R,
    version: i16,
) -> Result<R::Response, KafkaError> {
    if broker != node.id {
        let wait = node.config.waits.admin_request;
        let asking = time::timeout(wait, Box::pin(node.admin_brokers.ask(broker, request, version..=version)));
        return asking.await.unwrap_or(Err(KafkaError::RequestTimedOut));
    }
    ask_here(node, request, version, usize::MAX).await
}

/// Like [`ask`], but fails with MESSAGE_TOO_LARGE before it reads more than `bytes_max` from a socket or from segments.
pub(crate) async fn ask_within<R: Request>(
    node: &Arc<Node>,
    broker: i32,
    request: &R,
    version: i16,
    bytes_max: usize,
) -> Result<R::Response, KafkaError> {
    if broker == node.id {
        return ask_here(node, request, version, bytes_max).await;
    }
    let asking = Box::pin(node.admin_brokers.ask_within(broker, request, version, bytes_max));
    time::timeout(node.config.waits.admin_request, asking).await.unwrap_or(Err(KafkaError::RequestTimedOut))
}

async fn ask_here<R: Request>(
    node: &Arc<Node>,
    request: &R,
    version: i16,
    bytes_max: usize,
) -> Result<R::Response, KafkaError> {
    let mut body = BytesMut::new();
    request.encode(&mut body, version).map_err(|_| KafkaError::InvalidRequest)?;
    let mut response = call(node, R::KEY, version, body.freeze(), bytes_max).await?;
    R::Response::decode(&mut response, version).map_err(|_| KafkaError::UnknownServerError)
}

/// Sends requests to several brokers concurrently. The responses are unordered.
pub(crate) async fn ask_each<R>(
    node: &Arc<Node>,
    requests: impl IntoIterator<Item = (i32, R)>,
    version: i16,
) -> Vec<Result<R::Response, KafkaError>>
where
    R: Request<Response: Send> + Send + Sync + 'static,
{
    let mut asked = JoinSet::new();
    for (broker, request) in requests {
        let node = Arc::clone(node);
        asked.spawn(boxed(async move { ask(&node, broker, &request, version).await }));
    }
    let mut responses = Vec::new();
    while let Some(response) = asked.join_next().await {
        responses.push(response.unwrap_or(Err(KafkaError::UnknownServerError)));
    }
    responses
}

pub(crate) fn alive_brokers(node: &Node) -> Vec<i32> {
    node.metadata.image().alive_brokers().map(|broker| broker.id).collect()
}

/// Turns the error code of a response into a result.
pub(crate) fn checked(code: i16) -> Result<(), KafkaError> {
    let error = KafkaError::from_code(code).unwrap_or(KafkaError::UnknownServerError);
    if error.is_none() { Ok(()) } else { Err(error) }
}

/// Calls this node's handler, and returns the body of its response.
async fn call(
    node: &Arc<Node>,
    api_key: i16,
    api_version: i16,
    body: Bytes,
    bytes_max: usize,
) -> Result<Bytes, KafkaError> {
    const FAILED: KafkaError = KafkaError::UnknownServerError;
    let guard = Guard { protocol: SecurityProtocol::Plaintext, tls: None, sasl: None, failure_delay: Duration::ZERO };
    let listener = node.config.inter_broker_listener.as_str().into();
    let peer = (Ipv4Addr::LOCALHOST, 0).into();
    let connection = ConnectionInfo::new(node, listener, peer, Arc::new(guard), Activity::new());
    let connection = Arc::new(ConnectionInfo { apis: apis::APIS, is_own: true, ..connection });
    let client_id = Some(StrBytes::from_string(format!("broker-{}-admin-listener", node.id)));
    let header = RequestHeader { api_key, api_version, correlation_id: 0, client_id };
    let mut frame = match apis::by_key(api_key)
        .ok_or(FAILED)?
        .start(RequestContext::new(&connection, header, body.len()), body)
        .await
    {
        Reply::Frame(frame) => frame,
        Reply::Parts(parts) if parts.iter().map(Part::len).sum::<usize>() > bytes_max => {
            return Err(KafkaError::MessageTooLarge);
        }
        Reply::Parts(parts) => {
            tokio::task::spawn_blocking(move || concatenate(&parts).ok()).await.ok().flatten().ok_or(FAILED)?
        }
        Reply::Nothing | Reply::Close(_) => return Err(FAILED),
    };
    frame.advance(body_position(api_key, api_version).min(frame.len()));
    Ok(frame)
}

fn concatenate(parts: &[Part]) -> io::Result<Bytes> {
    let mut frame = Vec::with_capacity(parts.iter().map(Part::len).sum());
    for part in parts {
        match part {
            Part::Bytes(bytes) => frame.extend_from_slice(bytes),
            Part::FileRange { file, position, len } => {
                let at = frame.len();
                frame.resize(at + len, 0);
                file.read_exact_at(&mut frame[at..], *position)?;
            }
        }
    }
    Ok(frame.into())
}
