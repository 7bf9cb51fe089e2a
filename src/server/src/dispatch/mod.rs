//! Finds a request's API in a table and starts the request, on this node or at the active controller.
//!
//! A broker forwards a request in an Envelope, as the API's [`Forwarding`] says, and returns the response unchanged
//! (`ForwardingManager`). The controller then checks the client's permissions and counts its mutations. The handler
//! runs here instead if the active controller is in this process, or accepts no Envelope of this broker
//! (`quorum/request.rs`).
//!
//! Runs in the connection's task.
//!
//! `logged` records each rejection with its cause (`causes`), and `acl_codes` checks the codes in requests about ACLs.

mod acl_codes;
pub(crate) mod causes;
pub(crate) mod logged;

use crate::quorum::envelope::Body;
use crate::request::context::{API_VERSIONS_KEY, Api, ConnectionInfo, Forwarding, Permissions, RequestContext, Spent};
use crate::request::own_fields::Exchange;
use crate::request::reply::{HandlerFuture, Reply};
use crate::testing::intercept::{self, OnResponse};
use bytes::Bytes;
use kafka_protocol::protocol::{Decodable, Encodable};
use ottla_base::errors::{ApiError, KafkaError};
use ottla_metadata::acl::{Operation, Resource};
use ottla_protocol::header::RequestHeader;
use ottla_protocol::throttle::throttle_time_in;
use std::sync::Arc;
use std::time::Duration;

/// Handling a request (conversion, the response, its encoding) takes at most this multiple of the decoded size that the
/// audit has estimated. DeleteTopics takes the most: 0.7 kB for a name that the audit counts as 64 bytes, with a margin
/// for fragmentation.
pub(crate) const WORK_FACTOR: usize = 8;

/// The result of looking up a request's header.
#[derive(Debug)]
pub enum Found {
    Api(&'static Api),
    /// An ApiVersions request in an unknown version, which gets a version 0 response (KIP-511).
    ApiVersionsFallback,
    /// The connection is closed, with Kafka's reason.
    Rejected(String),
}

pub fn by_key(apis: &'static [Api], key: i16) -> Option<&'static Api> {
    apis.binary_search_by_key(&key, |api| api.key).ok().map(|i| &apis[i])
}

pub(crate) fn find(apis: &'static [Api], header: &RequestHeader, connection: &ConnectionInfo) -> Found {
    let api = by_key(apis, header.api_key);
    match api.and_then(|api| Some((api, api.advertised(connection.as_version())?.1))) {
        Some((api, _)) if !api.is_served_on(connection.listener_type()) => Found::Rejected(format!(
            "Received request for disabled api with key {} ({}) and version {}. {}",
            api.key,
            api.name,
            header.api_version,
            match connection.is_controller {
                true => "This is a controller's listener. Connect clients to a broker's listener",
                false => "Only a controller's listener serves it",
            }
        )),
        Some((api, max)) if (api.min..=max).contains(&header.api_version) => Found::Api(api),
        Some((api, _)) if api.key == API_VERSIONS_KEY => Found::ApiVersionsFallback,
        Some((api, max)) => Found::Rejected(format!(
            "Received request for api with key {} ({}) and unsupported version {}. The broker supports versions {} to {max}{}",
            api.key,
            api.name,
            header.api_version,
            api.min,
            if header.api_version < api.min {
                ". Upgrade the client library, or raise its protocol version"
            } else {
                ""
            }
        )),
        None => Found::Rejected(format!("Received request api key {} which is not enabled", header.api_key)),
    }
}

/// Returns the memory for handling a request of `decoded_bytes`. `None` if that is more than the node has: hundreds of
/// thousands of elements, which no client sends.
pub(crate) fn memory_to_handle(info: &ConnectionInfo, decoded_bytes: usize) -> Option<usize> {
    let node = &info.node;
    let bytes = WORK_FACTOR.saturating_mul(decoded_bytes);
    (bytes <= node.budget.ceiling().max(2 * node.config.socket_request_max_bytes)).then_some(bytes)
}

impl Api {
    /// Starts a request, here or at the controller.
    pub fn start(&self, mut context: RequestContext, body: Bytes) -> HandlerFuture {
        if let Some(why) = acl_codes::rejection(&context, &body) {
            return Box::pin(std::future::ready(Reply::Close(why)));
        }
        if let Some(timeout_ms) = self.forwarding_timeout_ms(&context, &body) {
            return Box::pin(self.forward(context, body, timeout_ms));
        }
        // A new coordinator asks the old one on a broker listener whether its lease is suspended.
        let is_controller = context.connection.is_controller;
        let may_have_tag = is_controller || self.key == API_VERSIONS_KEY;
        let own = may_have_tag.then(|| Exchange::of(&context.header, &body)).flatten();
        let Some(own) = own.map(Arc::new) else { return self.start_here(context, body) };
        // Quotas do not apply between nodes.
        context
            .spent
            .as_deref()
            .filter(|_| is_controller && context.connection.may_act_as_node())
            .into_iter()
            .for_each(Spent::exempt);
        context.own = Some(Arc::clone(&own));
        let header = context.header.clone();
        let response = self.start_here(context, body);
        Box::pin(async move { own.finish(&header, response.await) })
    }

    /// Starts a request on this node.
    pub(crate) fn start_here(&self, context: RequestContext, body: Bytes) -> HandlerFuture {
        if let Permissions::Cluster(operation, reject) = self.rights
            && let Err(error) = context.authorize(operation, Resource::Cluster)
        {
            return Box::pin(std::future::ready(reject(
                &context,
                body,
                missing_permission(self.name, operation, error),
            )));
        }
        (self.handle)(context, body)
    }

    /// Returns the timeout for forwarding the request, or `None` if this node handles the request itself.
    fn forwarding_timeout_ms(&self, context: &RequestContext, body: &Bytes) -> Option<i32> {
        let is_remote = || !context.connection.is_controller && !context.node().controller.is_own_active();
        match self.forwarding {
            Forwarding::Never | Forwarding::HandledByBroker => None,
            _ if !is_remote() || context.caller().is_none() => None,
            Forwarding::Within(timeout_ms) => Some(timeout_ms),
            // A controller does not process a request that has already timed out.
            Forwarding::PerRequest { timeout_ms, .. } => timeout_ms(context, body).filter(|ms| *ms > 0),
        }
    }

    async fn forward(self, context: RequestContext, bytes: Bytes, timeout_ms: i32) -> Reply {
        let node = context.node();
        let Some(sender) = context.sender() else { return Reply::Close("the client has not logged in") };
        let body = Body { api_key: self.key, version: context.version(), bytes };
        let limit = Duration::from_millis(timeout_ms.unsigned_abs().into());
        // With the test controls this node's handlers have to run, because they inject the faults.
        match node.controller.forward(&sender, &body, node.testing.controls.is_some(), limit).await {
            None => self.start_here(context, body.bytes).await,
            Some(Ok(response)) => {
                context.throttle(throttle_time_in(self.key, body.version, &response));
                context.reply_with(|out, _| {
                    out.extend_from_slice(&response);
                    Ok(())
                })
            }
            // The client connects again, and learns the versions of the controller that is active now.
            Some(Err(KafkaError::UnsupportedVersion)) => {
                Reply::Close("the active controller does not support this version of the request")
            }
            Some(Err(error)) => match (self.forwarding, self.rights) {
                (Forwarding::PerRequest { reject, .. }, _) | (_, Permissions::Cluster(_, reject)) => {
                    reject(&context, body.bytes, ApiError::bare(error))
                }
                _ => Reply::Close("no controller responds"),
            },
        }
    }
}

/// The error for a caller that lacks a permission on the cluster.
pub(crate) fn missing_permission(api: &str, operation: Operation, error: KafkaError) -> ApiError {
    ApiError::new(error, format!("Request {api} needs {operation} permission."))
}

/// Decodes a request and leaves its body as it is, to be forwarded.
pub(crate) fn peek<R: Decodable>(context: &RequestContext, body: &Bytes) -> Option<R> {
    R::decode(&mut body.clone(), context.version()).ok()
}

/// Decodes a request, and shows it to its adapter. Returns what that adapter does with the response.
#[inline]
pub(crate) fn decode<R: Decodable + 'static>(
    context: &RequestContext,
    mut body: Bytes,
) -> Option<(R, Option<OnResponse>)> {
    let (api, version) = (context.header.api_key, context.version());
    let request = R::decode(&mut body, version)
        .map_err(|error| tracing::debug!(api, version, %error, "request cannot be decoded"))
        .ok()?;
    let on_response = intercept::adapt(context, &request);
    Some((request, on_response))
}

/// Decodes a request with kafka-protocol, runs `handle`, encodes what it returns.
pub(crate) fn run<Req, Resp, Fut>(
    context: RequestContext,
    body: Bytes,
    handle: fn(RequestContext, Req) -> Fut,
) -> HandlerFuture
where
    Req: Decodable + Send + 'static,
    Resp: Encodable + Send + 'static,
    Fut: Future<Output = Resp> + Send + 'static,
{
    let Some((request, on_response)) = decode(&context, body) else {
        return Box::pin(std::future::ready(Reply::Close("request cannot be decoded")));
    };
    Box::pin(async move {
        let mut response = handle(context.clone(), request).await;
        on_response.into_iter().for_each(|adapter| adapter(&context, &mut response));
        context.reply(&response)
    })
}

/// Decodes a request that is rejected entirely, and encodes the response that `rejection` builds.
pub(crate) fn rejected<Req: Decodable, Resp: Encodable>(
    context: &RequestContext,
    mut body: Bytes,
    rejection: impl FnOnce(Req) -> Resp,
) -> Reply {
    match Req::decode(&mut body, context.version()) {
        Ok(request) => context.reply(&rejection(request)),
        Err(_) => Reply::Close("request cannot be decoded"),
    }
}
