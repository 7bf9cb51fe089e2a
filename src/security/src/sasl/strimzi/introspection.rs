//! Token introspection (RFC 7662), followed by a userinfo request if the response names no user.
//!
//! Owner: each listener has a thread with its own runtime, so a provider that hangs delays only logins.
//!
//! Invariants
//! - At most [`REQUESTS_MAX`] logins have a request in flight. The others queue, and each belongs to a client
//!   connection.
//! - An introspection ends after [`TIME_MAX`], or when its future is dropped.
//! - Responses are not cached, so a revoked token is rejected at its next login.

use super::LOGGER;
use super::claims::Rules;
use super::endpoint::{Authorization, Endpoint};
use super::options::Options;
use crate::Result;
use crate::http::Failure;
use ottla_config::ConfigError;
use serde_json::Value;
use std::pin::Pin;
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::runtime::{Builder, Handle, Runtime};
use tokio::sync::Semaphore;
use tokio::task::JoinHandle;

const REQUESTS_MAX: usize = 64;
/// The timeout for queueing, both requests and their retries. A new connection must authenticate within this time
/// anyway.
const TIME_MAX: Duration = Duration::from_secs(60);

pub(crate) struct Introspection {
    provider: Arc<Provider>,
    handle: Handle,
    /// This is `None` only during `drop`.
    runtime: Option<Runtime>,
}

struct Provider {
    tokens: Endpoint,
    users: Option<Endpoint>,
    login: Authorization,
    /// The name of the form's field that has the token.
    field: String,
    retries: u64,
    pause: Duration,
    rules: Arc<Rules>,
    permits: Semaphore,
}

/// The provider's introspection and userinfo responses for a token.
pub(crate) struct Responses {
    pub claims: Value,
    pub user_info: Option<Value>,
}

/// Receives the result of an introspection. It stays empty after a failure.
pub(crate) type Reply = Arc<OnceLock<Responses>>;

/// A running token introspection, which completes when the login can continue. Dropping it cancels the request.
#[derive(Debug)]
pub struct Inquiry(JoinHandle<()>);

impl Introspection {
    pub(crate) fn new(tokens: Endpoint, options: Options<'_>, rules: Arc<Rules>) -> Result<Introspection> {
        let field = options.get("introspection.token.param.name").map(str::trim).filter(|name| !name.is_empty());
        let pause_ms = options.number("http.retry.pause.millis")?.and_then(|ms| u64::try_from(ms).ok());
        let provider = Provider {
            tokens,
            users: Endpoint::of_users(options, "userinfo.endpoint.uri")?,
            login: Authorization::of(options)?,
            field: field.unwrap_or("token").to_owned(),
            retries: options.count("http.retries", 0, 0)?,
            pause: Duration::from_millis(pause_ms.unwrap_or(0)),
            rules,
            permits: Semaphore::new(REQUESTS_MAX),
        };
        let mut builder = Builder::new_multi_thread();
        // The blocking threads look up the provider's host.
        builder.worker_threads(1).max_blocking_threads(4).thread_name("introspection").enable_io().enable_time();
        let runtime = builder.build().map_err(|error| ConfigError(format!("No thread for introspection: {error}")))?;
        Ok(Introspection { provider: Arc::new(provider), handle: runtime.handle().clone(), runtime: Some(runtime) })
    }

    pub(crate) fn ask(&self, token: &str) -> (Inquiry, Reply) {
        let (provider, token, reply) = (Arc::clone(&self.provider), token.to_owned(), Reply::default());
        let shared = Arc::clone(&reply);
        let asking = async move {
            let overdue = || Failure { why: format!("it takes longer than {TIME_MAX:?}"), is_final: false };
            match tokio::time::timeout(TIME_MAX, provider.responses(&token)).await.unwrap_or_else(|_| Err(overdue())) {
                Ok(responses) => _ = shared.set(responses),
                Err(why) => {
                    tracing::warn!(
                        target: LOGGER,
                        "Cannot validate a token at the identity provider: {why}. The login fails. Check the provider, \
                         and the listener's oauth.introspection.endpoint.uri and credentials."
                    )
                }
            }
        };
        (Inquiry(self.handle.spawn(asking)), reply)
    }

    /// Introspects a token, and blocks until that has finished. Do not call this from an async task.
    pub(crate) fn ask_blocking(&self, token: &str) -> Reply {
        let (inquiry, reply) = self.ask(token);
        self.handle.block_on(inquiry);
        reply
    }
}

impl Drop for Introspection {
    fn drop(&mut self) {
        // The last owner may be a connection's task, which must not wait.
        self.runtime.take().into_iter().for_each(Runtime::shutdown_background);
    }
}

impl Provider {
    async fn responses(&self, token: &str) -> std::result::Result<Responses, Failure> {
        let _permit = self.permits.acquire().await;
        let claims = self.object(&self.tokens, self.login.header()?.as_deref(), &[(&self.field, token)]).await?;
        let user_info = match &self.users {
            Some(users) if claims["active"] == true && self.rules.named_user(&claims).is_none() => {
                Some(self.object(users, Some(&format!("Bearer {token}")), &[]).await?)
            }
            _ => None,
        };
        Ok(Responses { claims, user_info })
    }

    async fn object(
        &self,
        endpoint: &Endpoint,
        login: Option<&str>,
        fields: &[(&str, &str)],
    ) -> std::result::Result<Value, Failure> {
        let malformed = || Failure { why: "its response is not a JSON object".into(), is_final: true };
        let mut retries = 0..self.retries;
        loop {
            let body = endpoint.call(login, fields).await;
            match body
                .and_then(|body| serde_json::from_slice(&body).ok().filter(Value::is_object).ok_or_else(malformed))
            {
                Err(_) if retries.next().is_some() => tokio::time::sleep(self.pause).await,
                done => return done,
            }
        }
    }
}

impl Future for Inquiry {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        Pin::new(&mut self.0).poll(cx).map(drop)
    }
}

impl Drop for Inquiry {
    fn drop(&mut self) {
        self.0.abort();
    }
}
