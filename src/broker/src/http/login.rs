//! Who calls the controls, the page or the schema registry, and what they may do.
//!
//! Invariant: where Kafka's protocol asks anything of a client (a login, a certificate, a right), so do they.
//! Each call brings its password, so one that is changed or removed counts at once.

use super::{Answer, Refusal};
use crate::node::Node;
use crate::security::authorization::{Audit, Caller, OneLine};
use crate::security::listeners::Guard;
use crate::telemetry::request_log::shortened;
use crate::time;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use hyper::header::{AUTHORIZATION, HeaderValue};
use hyper::{HeaderMap, StatusCode};
use ottla_metadata::acl::{Operation, Principal, Resource};
use std::net::SocketAddr;
use std::sync::Arc;
use tokio::sync::Semaphore;

/// Passwords that are checked at once. Each takes a thread for milliseconds.
const CHECKS_MAX: usize = 2;
/// In the authorizer's log: no API of Kafka's.
const NO_API: i16 = -1;

#[derive(Debug)]
pub struct Logins(Arc<Semaphore>);

impl Default for Logins {
    fn default() -> Logins {
        Logins(Arc::new(Semaphore::new(CHECKS_MAX)))
    }
}

#[derive(Debug)]
pub struct User {
    node: Arc<Node>,
    caller: Caller,
    /// For the other nodes of a development cluster.
    pub authorization: Option<HeaderValue>,
}

impl User {
    fn new(node: &Arc<Node>, principal: Principal, peer: SocketAddr, authorization: Option<HeaderValue>) -> User {
        let caller = Caller { principal, address: peer.ip().to_canonical(), has_delegation_token: false };
        User { node: Arc::clone(node), caller, authorization }
    }

    /// `None` without a login.
    pub fn name(&self) -> Option<&str> {
        self.authorization.as_ref().map(|_| self.caller.principal.name())
    }

    /// For what is left out otherwise.
    pub fn may(&self, operation: Operation, resource: Resource<'_>) -> bool {
        self.is_allowed(operation, resource, Audit::Quiet)
    }

    pub fn authorize(&self, operation: Operation, resource: Resource<'_>) -> Answer<()> {
        if self.is_allowed(operation, resource, Audit::Refusal) {
            return Ok(());
        }
        let ((kind, name), user) = (resource.parts(), &self.caller.principal);
        Err(Refusal::forbidden(format!("{user} lacks the permission {operation} on {kind:?} {name:?}")))
    }

    fn is_allowed(&self, operation: Operation, resource: Resource<'_>, audit: Audit) -> bool {
        let authorization = self.node.security.authorization.as_ref();
        authorization.is_none_or(|all| all.authorize(&self.caller, NO_API, operation, resource, audit).is_ok())
    }
}

/// Whether every listener of the broker takes anybody, as ANONYMOUS.
fn are_open(guards: &[Option<Arc<Guard>>]) -> bool {
    guards.iter().all(|guard| guard.as_deref().is_some_and(Guard::is_open))
}

/// What a call is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Endpoint {
    /// Where every client is ANONYMOUS, so is its caller.
    Controls,
    /// With an authorizer it always needs a login.
    Page,
}

#[doc(hidden)]
pub use Endpoint as Door;

fn needs_login(node: &Node, guards: &[Option<Arc<Guard>>], endpoint: Endpoint) -> bool {
    !are_open(guards) || endpoint == Endpoint::Page && node.security.authorization.is_some()
}

/// Those at which a password is all that a client needs.
fn with_passwords(guards: Vec<Option<Arc<Guard>>>) -> Vec<Arc<Guard>> {
    let has_passwords = |guard: &Arc<Guard>| guard.sasl.as_ref().is_some_and(|sasl| sasl.has_passwords());
    guards.into_iter().flatten().filter(|guard| has_passwords(guard) && !guard.requires_certificates()).collect()
}

const NO_PASSWORDS: &str =
    "this node needs a login, and none of its listeners has PLAIN or SCRAM without a client certificate";

/// For the log of the start.
pub fn who_gets_in(node: &Node, address: SocketAddr, endpoint: Endpoint) -> String {
    let guards = Vec::from_iter(node.security.of_broker(&node.config).into_values());
    match (needs_login(node, &guards, endpoint), address.ip().is_loopback()) {
        (false, true) => "everybody on this machine".to_owned(),
        (false, false) => format!("everybody who reaches {address}"),
        _ if with_passwords(guards).is_empty() => format!("nobody: {NO_PASSWORDS}"),
        (true, true) => "users who log in".to_owned(),
        (true, false) => format!("users who log in, whose passwords reach {address} without TLS"),
    }
}

impl Logins {
    /// At the admin listener, which takes the passwords of all listeners.
    pub async fn user(
        &self,
        node: &Arc<Node>,
        headers: &HeaderMap,
        peer: SocketAddr,
        endpoint: Endpoint,
    ) -> Answer<User> {
        let guards = Vec::from_iter(node.security.of_broker(&node.config).into_values());
        if !needs_login(node, &guards, endpoint) {
            return Ok(User::new(node, Principal::anonymous(), peer, None));
        }
        let guards = with_passwords(guards);
        if guards.is_empty() {
            return Err(unauthorized(NO_PASSWORDS));
        }
        let given = headers.get(AUTHORIZATION).and_then(|header| basic(header).map(|given| (header, given)));
        let needed = || unauthorized("this node needs a login: a user of PLAIN or SCRAM, by HTTP Basic");
        self.check(node, guards, given.ok_or_else(needed)?, peer).await
    }

    /// At a port that has the TLS of `guard`. `certified` is the user of the connection's certificate.
    pub async fn user_at(
        &self,
        node: &Arc<Node>,
        guard: Arc<Guard>,
        headers: &HeaderMap,
        peer: SocketAddr,
        certified: Option<String>,
    ) -> Answer<User> {
        // A connection may be older than this demand.
        if guard.requires_certificates() && certified.is_none() {
            return Err(unauthorized("this node needs a client certificate"));
        }
        let Some(sasl) = &guard.sasl else {
            return Ok(User::new(
                node,
                certified.map_or_else(Principal::anonymous, |name| Principal::user(&name)),
                peer,
                None,
            ));
        };
        let given = headers
            .get(AUTHORIZATION)
            .and_then(|header| basic(header).or_else(|| bearer(header)).map(|given| (header, given)));
        let mechanisms = Vec::from_iter(sasl.mechanisms()).join(", ");
        let needed = || {
            unauthorized(&format!(
                "this node needs a login of {mechanisms}: a password by HTTP Basic, or a Bearer token"
            ))
        };
        self.check(node, vec![Arc::clone(&guard)], given.ok_or_else(needed)?, peer).await
    }

    async fn check(
        &self,
        node: &Arc<Node>,
        guards: Vec<Arc<Guard>>,
        (header, given): (&HeaderValue, Given),
        peer: SocketAddr,
    ) -> Answer<User> {
        let delay = guards.iter().map(|guard| guard.failure_delay).max().unwrap_or_default();
        let (who, said) = match &given {
            Given::Password(name, _) => {
                (format!("user {}", OneLine(&shortened(name))), "the user name or the password is wrong")
            }
            Given::Token(_) => ("a token".to_owned(), "the token is not valid"),
        };
        let (turn, asker) = (Arc::clone(&self.0).acquire_owned().await, Arc::clone(node));
        let checking = tokio::task::spawn_blocking(move || {
            let (_turn, wall_ms) = (turn, asker.clock.now().wall_ms);
            guards.iter().flat_map(|guard| &guard.sasl).find_map(|sasl| match &given {
                Given::Password(name, password) => {
                    sasl.has_password(name, password, &asker.security.accounts.at(wall_ms)).then(|| name.clone())
                }
                Given::Token(token) => sasl.user_of_token(token, wall_ms),
            })
        });
        let Ok(Some(name)) = checking.await else {
            tracing::info!("Failed authentication with /{} over HTTP ({who})", peer.ip().to_canonical());
            // It slows down whoever guesses.
            time::sleep(delay).await;
            return Err(unauthorized(said));
        };
        let mut header = header.clone();
        header.set_sensitive(true);
        Ok(User::new(node, Principal::user(&name), peer, Some(header)))
    }
}

fn unauthorized(text: &str) -> Refusal {
    Refusal::new(StatusCode::UNAUTHORIZED, text)
}

/// What a request logs in with.
enum Given {
    Password(String, String),
    Token(String),
}

/// RFC 6750.
fn bearer(header: &HeaderValue) -> Option<Given> {
    let (scheme, token) = header.to_str().ok()?.split_once(' ')?;
    scheme.eq_ignore_ascii_case("bearer").then(|| Given::Token(token.trim().to_owned()))
}

/// RFC 7617.
fn basic(header: &HeaderValue) -> Option<Given> {
    let (scheme, encoded) = header.to_str().ok()?.split_once(' ')?;
    let decoded = STANDARD.decode(encoded.trim()).ok().filter(|_| scheme.eq_ignore_ascii_case("basic"))?;
    let (name, password) = std::str::from_utf8(&decoded).ok()?.split_once(':')?;
    Some(Given::Password(name.to_owned(), password.to_owned()))
}
