//! A request with all its attempts: find the node, agree on a version, ask, and after a failure wait and begin again, up to a deadline.
//!
//! Runs in the task that asks. Only encoding and decoding are generic: the tools send forty kinds of requests, and the binary is to be small.

use crate::cluster::metadata_request;
use crate::connection::left_until;
use crate::messages::{ApiVersionsResponse, MetadataResponse};
use crate::session::{ALL_VERSIONS, ANSWER_BYTES_MAX, Session, Versions, decode, encode};
use crate::{Client, Config, Error, Node, Request, Result, To, codes};
use bytes::{Bytes, BytesMut};
use ottla_net::time::{self, Instant};
use ottla_protocol::api::PEER;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

/// Answers which say that somebody else is to be asked, or the same one later.
pub(crate) const ASK_AGAIN: [i16; 5] = [
    codes::NOT_CONTROLLER,
    codes::NOT_COORDINATOR,
    codes::COORDINATOR_NOT_AVAILABLE,
    codes::COORDINATOR_LOAD_IN_PROGRESS,
    codes::CONCURRENT_TRANSACTIONS,
];

impl Client {
    /// `name` is what Java's admin client calls it when its time is over.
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

    /// The brokers; with `bootstrap.controllers` the controllers.
    pub async fn nodes(&self, name: &str) -> Result<Vec<Node>> {
        self.call(name, To::Any).api_versions().await?;
        Ok(self.all_nodes())
    }

    pub async fn coordinator(&self, group: &str) -> Result<Node> {
        self.call("findCoordinator", To::Coordinator(group)).node().await
    }

    /// Of these topics, or all. None is created.
    pub async fn metadata(&self, name: &str, topics: Option<&[String]>) -> Result<MetadataResponse> {
        self.call(name, To::Any).metadata(topics, Missing::Leave).await
    }
}

/// What the broker is to do about a topic that is asked for and does not exist.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Missing {
    Leave,
    Create,
}

/// See the module.
#[derive(Clone, Debug)]
#[must_use]
pub struct Call<'a> {
    client: &'a Client,
    name: &'a str,
    to: To<'a>,
    deadline: Instant,
    request_timeout: Duration,
    versions: Versions,
    /// `None`: the caller sees the first failure as it is.
    retries: Option<usize>,
}

/// A request and its answer without their types.
struct Exchange<'a> {
    api_key: i16,
    write: &'a (dyn Fn(i16) -> Result<BytesMut> + Sync),
    /// Keeps the answer, and returns its error code.
    read: &'a mut (dyn FnMut(Bytes, i16) -> Result<i16> + Send),
}

impl Call<'_> {
    /// In place of `default.api.timeout.ms`.
    pub fn timeout(self, timeout: Duration) -> Self {
        self.until(Instant::now() + timeout)
    }

    pub fn until(self, deadline: Instant) -> Self {
        Call { deadline, ..self }
    }

    /// For a request that the node holds on purpose, for up to `time`.
    pub fn held_for(self, time: Duration) -> Self {
        Call { deadline: self.deadline + time, request_timeout: self.request_timeout + time, ..self }
    }

    pub fn versions(self, versions: Versions) -> Self {
        Call { versions, ..self }
    }

    pub fn once(self) -> Self {
        Call { retries: None, ..self }
    }

    /// In the highest version that both sides have. Error codes in the answer are the caller's matter.
    pub async fn send<R: Request<Response: Send> + Sync>(self, request: &R) -> Result<R::Response> {
        self.exchange::<R>(&|version| encode(request, version), &|_| codes::NONE).await
    }

    /// With a request that is made for the version. If `code` finds in the answer that the node is not the controller or the coordinator,
    /// or not yet, the attempt has failed.
    pub async fn send_with<R: Request<Response: Send>>(
        self,
        request: &(dyn Fn(i16) -> R + Sync),
        code: &(dyn Fn(&R::Response) -> i16 + Sync),
    ) -> Result<R::Response> {
        self.exchange::<R>(&|version| encode(&request(version), version), code).await
    }

    /// Sends a request of Ottla's own API, once. Apache Kafka closes the connection.
    pub async fn send_own(self, request: &[u8]) -> Result<Bytes> {
        let mut session = self.run(None).await?;
        let response = session.connection.call(PEER, 0, request, ANSWER_BYTES_MAX, left_until(self.deadline)).await?;
        self.client.give_back(session);
        Ok(response)
    }

    /// Who would be asked.
    pub(crate) async fn node(self) -> Result<Node> {
        self.look(|session| session.node.clone()).await
    }

    /// What the node said when the connection was made.
    pub async fn api_versions(self) -> Result<Arc<ApiVersionsResponse>> {
        self.look(|session| Arc::clone(&session.api_versions)).await
    }

    /// The version in which such a request would be sent.
    pub async fn version_of(self, api_key: i16) -> Result<i16> {
        self.look(|session| session.version(api_key, &self.versions)).await?
    }

    pub(crate) async fn metadata(self, topics: Option<&[String]>, missing: Missing) -> Result<MetadataResponse> {
        let client = self.client;
        // Before version 4 the broker alone decides.
        let request = |version| {
            metadata_request(topics).with_allow_auto_topic_creation(missing == Missing::Create || version < 4)
        };
        let metadata = self.send_with(&request, &|_| codes::NONE).await?;
        client.learn_brokers(&metadata);
        Ok(metadata)
    }

    async fn look<T>(&self, at: impl FnOnce(&Session) -> T) -> Result<T> {
        let session = self.run(None).await?;
        let seen = at(&session);
        self.client.give_back(session);
        Ok(seen)
    }

    async fn exchange<R: Request<Response: Send>>(
        &self,
        write: &(dyn Fn(i16) -> Result<BytesMut> + Sync),
        code: &(dyn Fn(&R::Response) -> i16 + Sync),
    ) -> Result<R::Response> {
        let mut answer = None;
        let read = &mut |body, version| Ok(code(answer.insert(decode::<R>(body, version)?)));
        self.client.give_back(self.run(Some(Exchange { api_key: R::KEY, write, read })).await?);
        Ok(answer.expect("an attempt that succeeds has read an answer"))
    }

    /// Boxed, so that callers have neither its code nor its state in theirs.
    #[inline(never)]
    fn run<'a>(&'a self, exchange: Option<Exchange<'a>>) -> Pin<Box<dyn Future<Output = Result<Session>> + Send + 'a>> {
        Box::pin(self.attempts(exchange))
    }

    async fn attempts(&self, mut exchange: Option<Exchange<'_>>) -> Result<Session> {
        let mut backoff = Backoff::new(self.client.config());
        // As in Java, only requests count as tries: looking for a node goes on to the deadline.
        let (mut tries, mut last_failure) = (0, None);
        loop {
            let failure = match (self.client.session(self.to, self.deadline).await, &mut exchange) {
                (Err(failure), _) => failure,
                (Ok(session), None) => return Ok(session),
                (Ok(mut session), Some(exchange)) => match self.ask(&mut session, exchange).await {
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

    async fn ask(&self, session: &mut Session, exchange: &mut Exchange<'_>) -> Result<()> {
        let version = session.version(exchange.api_key, &self.versions)?;
        let request = (exchange.write)(version)?;
        let limit = left_until(self.deadline).min(self.request_timeout);
        let answer = session.connection.call(exchange.api_key, version, &request, ANSWER_BYTES_MAX, limit).await?;
        match (exchange.read)(answer, version)? {
            code if ASK_AGAIN.contains(&code) => Err(Error::of(code)),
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

/// Pauses between attempts, each twice the one before (KIP-580).
#[derive(Clone, Debug)]
pub struct Backoff {
    next: Duration,
    max: Duration,
}

impl Backoff {
    pub fn new(config: &Config) -> Backoff {
        Backoff { next: config.retry_backoff, max: config.retry_backoff_max }
    }

    /// Pauses, at most until the deadline. Returns whether time is left.
    pub async fn wait(&mut self, deadline: Instant) -> bool {
        time::sleep_until(deadline.min(Instant::now() + self.pause())).await;
        Instant::now() < deadline
    }

    pub(crate) fn pause(&mut self) -> Duration {
        let pause = self.next.min(self.max);
        self.next = pause.saturating_mul(2);
        pause
    }
}
