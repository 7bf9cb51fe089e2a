//! A request with retries. Each attempt finds the node, negotiates a version and sends the request. Failed attempts are
//! retried with backoff until a deadline.
//!
//! A call runs in the caller's task. The tools send forty request types, so only encoding and decoding are generic,
//! which keeps the binary small.

use crate::cluster::metadata_request;
use crate::connection::left_until;
use crate::session::{ALL_VERSIONS, RESPONSE_BYTES_MAX, Session, Versions, decode, encode};
use crate::{Client, Config, Error, Node, Request, Result, To};
use bytes::{Bytes, BytesMut};
use ottla_base::errors::codes;
use ottla_net::time::{self, Instant};
use ottla_protocol::api::PEER;
use ottla_protocol::messages::{ApiVersionsResponse, MetadataResponse};
use std::pin::Pin;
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

impl Call<'_> {
    /// Overrides `default.api.timeout.ms`.
    pub fn timeout(self, timeout: Duration) -> Self {
        self.until(Instant::now() + timeout)
    }

    /// Sets the deadline of the call, including its retries.
    pub fn until(self, deadline: Instant) -> Self {
        Call { deadline, ..self }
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
    /// says that the controller or coordinator has moved or is not ready.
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
        let mut session = self.run(None).await?;
        let response = session.connection.call(PEER, 0, request, RESPONSE_BYTES_MAX, left_until(self.deadline)).await?;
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
        let session = self.run(None).await?;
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
        self.client.return_to_pool(self.run(Some(Exchange { api_key: R::KEY, write, read })).await?);
        Ok(response.expect("an attempt that succeeds has read an answer"))
    }

    /// Runs the call with its retries, and returns the session that it used. Without an `exchange`, it only connects.
    /// The future is boxed so that its code and state are not inlined into every caller.
    #[inline(never)]
    fn run<'a>(&'a self, exchange: Option<Exchange<'a>>) -> Pin<Box<dyn Future<Output = Result<Session>> + Send + 'a>> {
        Box::pin(self.attempts(exchange))
    }

    async fn attempts(&self, mut exchange: Option<Exchange<'_>>) -> Result<Session> {
        let mut backoff = Backoff::new(self.client.config());
        // As in Java, only sent requests count as attempts. Finding a node is retried until the deadline.
        let (mut tries, mut last_failure) = (0, None);
        loop {
            let failure = match (self.client.session(self.to, self.deadline).await, &mut exchange) {
                (Err(failure), _) => failure,
                (Ok(session), None) => return Ok(session),
                (Ok(mut session), Some(exchange)) => match self.round_trip(&mut session, exchange).await {
                    Ok(()) => return Ok(session),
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
            if tries > self.retries.ok_or(failure)? || !backoff.wait(self.deadline).await {
                return Err(timed_out(self.name, tries, last_failure));
            }
        }
    }

    async fn round_trip(&self, session: &mut Session, exchange: &mut Exchange<'_>) -> Result<()> {
        let version = session.version(exchange.api_key, &self.versions)?;
        let request = (exchange.write)(version)?;
        let limit = left_until(self.deadline).min(self.request_timeout);
        let expiry = Instant::now() + limit;
        let response = session.connection.call(exchange.api_key, version, &request, RESPONSE_BYTES_MAX, limit).await;
        let response = response.inspect_err(|_| self.client.note_failure(&session.node, expiry))?;
        match (exchange.read)(response, version)? {
            code if RETRY_CODES.contains(&code) => Err(Error::of(code)),
            _ => Ok(()),
        }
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
