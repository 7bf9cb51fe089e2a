//! A request with retries. Each attempt finds the node, negotiates a version and sends the request. Failed attempts are
//! retried with backoff until a deadline.
//!
//! A call runs in the caller's task. The tools send forty request types, so only encoding and decoding are generic,
//! which keeps the binary small.

use crate::cluster::metadata_request;
use crate::connection::left_until;
use crate::session::{ALL_VERSIONS, RESPONSE_BYTES_MAX, Session, Versions, decode, encode};
use crate::{Client, Config, Error, Node, Request, Result, Throttling, To};
use bytes::{Bytes, BytesMut};
use futures_util::future::BoxFuture;
use ottla_base::errors::codes;
use ottla_net::time::{self, Instant};
use ottla_protocol::api::PEER;
use ottla_protocol::messages::{
    ApiVersionsResponse, CreatePartitionsRequest, CreateTopicsRequest, DeleteTopicsRequest, MetadataResponse,
};
use std::sync::Arc;
use std::time::Duration;

/// Error codes after which a request is retried, possibly at another node.
pub(crate) const RETRY_CODES: [i16; 5] = [
    codes::NOT_CONTROLLER,
    codes::NOT_COORDINATOR,
    codes::COORDINATOR_NOT_AVAILABLE,
    codes::COORDINATOR_LOAD_IN_PROGRESS,
    codes::CONCURRENT_TRANSACTIONS,
];

/// The APIs to which a controller mutation quota applies.
const MUTATIONS: [i16; 3] = [CreateTopicsRequest::KEY, CreatePartitionsRequest::KEY, DeleteTopicsRequest::KEY];

impl Client {
    /// Prepares a call. `name` appears in timeout errors, and matches the call's name in Java's admin client.
    pub fn call<'a>(&'a self, name: &'a str, to: To<'a>) -> Call<'a> {
        let Config { request_timeout, retries, .. } = *self.config();
        Call {
            client: self,
            name,
            to,
            deadline: self.deadline(),
            request_timeout,
            versions: ALL_VERSIONS,
            retries: Some(retries),
        }
    }

    /// Returns the brokers, or the controllers if `bootstrap.controllers` is set.
    pub async fn nodes(&self, name: &str) -> Result<Vec<Node>> {
        self.call(name, To::Any).api_versions().await?;
        Ok(self.all_nodes())
    }

    pub async fn coordinator(&self, group: &str) -> Result<Node> {
        self.call("findCoordinator", To::Coordinator(group)).node().await
    }

    /// Fetches the metadata of `topics`, or with `None` of all topics. No topic is auto-created.
    pub async fn metadata(&self, name: &str, topics: Option<&[String]>) -> Result<MetadataResponse> {
        self.call(name, To::Any).metadata(topics, MissingTopics::Leave).await
    }
}

/// Whether a Metadata request lets the broker auto-create missing topics.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MissingTopics {
    Leave,
    Create,
}

/// A request's destination, deadline and retry policy.
#[derive(Clone, Debug)]
#[must_use]
pub struct Call<'a> {
    client: &'a Client,
    name: &'a str,
    to: To<'a>,
    deadline: Instant,
    request_timeout: Duration,
    versions: Versions,
    /// The retry limit. `None` means a single attempt, whose error is returned without being wrapped in a timeout.
    retries: Option<usize>,
}

/// A type-erased request and its response handler.
struct Exchange<'a> {
    api_key: i16,
    write: &'a (dyn Fn(i16) -> Result<BytesMut> + Sync),
    /// Decodes and stores the response, and returns its error code.
    read: &'a mut (dyn FnMut(Bytes, i16) -> Result<i16> + Send),
}

/// When a call stops retrying THROTTLING_QUOTA_EXCEEDED, unless the client has more admitted mutations by then.
#[derive(Clone, Copy)]
struct QuotaDeadline {
    at: Instant,
    admitted_mutations: u64,
}

impl Call<'_> {
    /// Overrides `default.api.timeout.ms`.
    pub fn timeout(self, timeout: Duration) -> Self {
        self.until(Instant::now() + timeout)
    }

    /// Sets the deadline of the call, including its retries.
    pub fn until(self, deadline: Instant) -> Self {
        // An earlier call with the same deadline may have spent all the time waiting for a quota.
        let after_throttles = self.client.last_throttle_end().map(|end| end + self.request_timeout);
        Call { deadline: after_throttles.map_or(deadline, |it| it.max(deadline)), ..self }
    }

    /// Extends the timeouts by `time`, for a request that the node deliberately delays, such as a Fetch.
    pub(crate) fn held_for(self, time: Duration) -> Self {
        Call { deadline: self.deadline + time, request_timeout: self.request_timeout + time, ..self }
    }

    pub fn versions(self, versions: Versions) -> Self {
        Call { versions, ..self }
    }

    /// Disables retries, so that the first error is returned unchanged.
    pub fn once(self) -> Self {
        Call { retries: None, ..self }
    }

    /// Sends the request in the highest common version. The caller must check the response's error codes.
    pub async fn send<R: Request<Response: Send> + Sync>(self, request: &R) -> Result<R::Response> {
        self.exchange::<R>(&|version| encode(request, version), &|_| codes::NONE).await
    }

    /// Sends a request that is built for the negotiated version. The call is retried if the error that `code` extracts
    /// says that the controller or coordinator has moved or is not ready, or as [`Throttling`] describes.
    pub(crate) async fn send_with<R: Request<Response: Send>>(
        self,
        request: &(dyn Fn(i16) -> R + Sync),
        code: &(dyn Fn(&R::Response) -> i16 + Sync),
    ) -> Result<R::Response> {
        self.exchange::<R>(&|version| encode(&request(version), version), code).await
    }

    /// Sends a request of Ottla's own API, and never resends it. An Apache Kafka broker does not know this API and
    /// closes the connection.
    pub async fn send_own(self, request: &[u8]) -> Result<Bytes> {
        let (mut session, deadline) = self.run(None).await?;
        let response = session.connection.call(PEER, 0, request, RESPONSE_BYTES_MAX, left_until(deadline)).await?;
        self.client.return_to_pool(session);
        Ok(response)
    }

    /// Returns the node that would receive the request.
    pub(crate) async fn node(self) -> Result<Node> {
        self.inspect_session(|session| session.node.clone()).await
    }

    /// Returns the ApiVersions response that the node sent when the connection was opened.
    pub async fn api_versions(self) -> Result<Arc<ApiVersionsResponse>> {
        self.inspect_session(|session| Arc::clone(&session.api_versions)).await
    }

    /// Returns the version that a request of this API would use.
    pub async fn version_of(self, api_key: i16) -> Result<i16> {
        self.inspect_session(|session| session.version(api_key, &self.versions)).await?
    }

    pub(crate) async fn metadata(self, topics: Option<&[String]>, missing: MissingTopics) -> Result<MetadataResponse> {
        let client = self.client;
        // Before version 4, only the broker's configuration controls auto-creation.
        let request = |version| {
            metadata_request(topics).with_allow_auto_topic_creation(missing == MissingTopics::Create || version < 4)
        };
        let metadata = self.send_with(&request, &|_| codes::NONE).await?;
        client.update_brokers(&metadata);
        Ok(metadata)
    }

    async fn inspect_session<T>(&self, at: impl FnOnce(&Session) -> T) -> Result<T> {
        let (session, _) = self.run(None).await?;
        let seen = at(&session);
        self.client.return_to_pool(session);
        Ok(seen)
    }

    async fn exchange<R: Request<Response: Send>>(
        &self,
        write: &(dyn Fn(i16) -> Result<BytesMut> + Sync),
        code: &(dyn Fn(&R::Response) -> i16 + Sync),
    ) -> Result<R::Response> {
        let mut response = None;
        let read = &mut |body, version| Ok(code(response.insert(decode::<R>(body, version)?)));
        let (session, _) = self.run(Some(Exchange { api_key: R::KEY, write, read })).await?;
        self.client.return_to_pool(session);
        Ok(response.expect("an attempt that succeeds has read an answer"))
    }

    /// Runs the call with its retries, and returns the session that it used, and its deadline after all waits for a
    /// quota. Without an `exchange`, it only connects. The future is boxed so that its code and state are not inlined
    /// into every caller.
    #[inline(never)]
    fn run<'a>(&'a self, exchange: Option<Exchange<'a>>) -> BoxFuture<'a, Result<(Session, Instant)>> {
        Box::pin(self.attempts(exchange))
    }

    async fn attempts(&self, mut exchange: Option<Exchange<'_>>) -> Result<(Session, Instant)> {
        let (mut backoff, mut deadline, mut quota_deadline) = (Backoff::new(self.client.config()), self.deadline, None);
        // As in Java, only sent requests count as attempts. Finding a node is retried until the deadline.
        let (mut tries, mut last_failure) = (0, None);
        loop {
            let failure = match (self.client.session(self.to, &mut deadline).await, &mut exchange) {
                (Err(failure), _) => failure,
                (Ok(session), None) => return Ok((session, deadline)),
                (Ok(mut session), Some(exchange)) => match self.round_trip(&mut session, exchange, deadline).await {
                    Ok(codes::THROTTLING_QUOTA_EXCEEDED) => {
                        let backed_off = Instant::now() + backoff.pause();
                        let retry_at = session.muted_until.map_or(backed_off, |end| end.max(backed_off));
                        if !self.retries_rejection(retry_at, &mut quota_deadline) {
                            // The caller finds the error in the response.
                            return Ok((session, deadline));
                        }
                        deadline = deadline.max(retry_at + self.request_timeout);
                        self.client.return_to_pool(session);
                        time::sleep_until(retry_at).await;
                        continue;
                    }
                    Ok(_) => return Ok((session, deadline)),
                    Err(failure) => {
                        (tries, last_failure) = (tries + 1, Some(failure.clone()));
                        failure
                    }
                },
            };
            if !failure.is_retriable() {
                return Err(failure);
            }
            self.client.doubt(self.to);
            if tries > self.retries.ok_or(failure)? || !backoff.wait(deadline).await {
                return Err(timed_out(self.name, tries, last_failure));
            }
        }
    }

    /// Decides whether a request that got THROTTLING_QUOTA_EXCEEDED is sent again at `retry_at`.
    fn retries_rejection(&self, retry_at: Instant, known: &mut Option<QuotaDeadline>) -> bool {
        match self.client.config().throttling {
            _ if self.retries.is_none() => false,
            Throttling::Fail => false,
            Throttling::Retry => retry_at < self.deadline,
            Throttling::Wait => {
                // Concurrent calls compete for the quota, and one of them may lose many times.
                let admitted_mutations = self.client.admitted_mutations();
                known.take_if(|it| it.admitted_mutations != admitted_mutations);
                let known =
                    known.get_or_insert_with(|| QuotaDeadline { at: self.client.deadline(), admitted_mutations });
                Instant::now() < known.at
            }
        }
    }

    /// Returns the response's error code, unless it is one of [`RETRY_CODES`].
    async fn round_trip(&self, session: &mut Session, exchange: &mut Exchange<'_>, deadline: Instant) -> Result<i16> {
        let version = session.version(exchange.api_key, &self.versions)?;
        let request = (exchange.write)(version)?;
        let limit = left_until(deadline).min(self.request_timeout);
        let expiry = Instant::now() + limit;
        let response = session.call(exchange.api_key, version, &request, limit).await;
        let response = response.inspect_err(|_| self.client.note_failure(&session.node, expiry))?;
        self.client.note_throttle(session);
        let code = (exchange.read)(response, version)?;
        if code == codes::NONE && MUTATIONS.contains(&exchange.api_key) {
            self.client.note_admitted_mutation();
        }
        if RETRY_CODES.contains(&code) { Err(Error::of(code)) } else { Ok(code) }
    }
}

pub(crate) fn timed_out(name: &str, tries: usize, last_failure: Option<Error>) -> Error {
    match last_failure {
        None => Error::timeout(format!("Timed out waiting for a node assignment. Call: {name}")),
        Some(cause) => {
            Error::timeout(format!("Call(callName={name}) timed out after {tries} attempt(s)")).caused_by(cause)
        }
    }
}

/// Exponential backoff between attempts (KIP-580).
#[derive(Clone, Debug)]
pub struct Backoff {
    next: Duration,
    max: Duration,
}

impl Backoff {
    pub fn new(config: &Config) -> Backoff {
        Backoff { next: config.retry_backoff, max: config.retry_backoff_max }
    }

    /// Sleeps for the next backoff, but not past the deadline. Returns whether time is left.
    pub async fn wait(&mut self, deadline: Instant) -> bool {
        time::sleep_until(deadline.min(Instant::now() + self.pause())).await;
        Instant::now() < deadline
    }

    pub fn pause(&mut self) -> Duration {
        let pause = self.next.min(self.max);
        self.next = pause.saturating_mul(2);
        pause
    }
}
