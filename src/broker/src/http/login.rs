//! Authenticates and authorizes the callers of the controls, the web UI and the schema registry.
//!
//! Invariant: HTTP requires the same login, certificate and permissions as the Kafka protocol. Every request carries
//! its credentials, so a changed or removed password takes effect immediately.

use super::{HttpResult, Rejection};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use hyper::header::{AUTHORIZATION, HeaderValue};
use hyper::{HeaderMap, StatusCode};
use ottla_metadata::acl::{Operation, Principal, Resource};
use ottla_net::time;
use ottla_security::sasl::Mechanism;
use ottla_server::access::authorization::{Audit, Caller, OneLine};
use ottla_server::access::listeners::Guard;
use ottla_server::node::Node;
use ottla_server::telemetry::request_log::shortened;
use std::net::SocketAddr;
use std::sync::Arc;
use tokio::sync::Semaphore;

/// The maximum number of concurrent password checks. Each occupies a thread for milliseconds.
const CHECKS_MAX: usize = 2;
/// Stands for the API key in the authorizer's log.
const NO_API: i16 = -1;

#[derive(Debug)]
pub(crate) struct Logins(Arc<Semaphore>);

impl Default for Logins {
    fn default() -> Logins {
        Logins(Arc::new(Semaphore::new(CHECKS_MAX)))
    }
}

#[derive(Clone, Debug)]
pub(crate) struct User {
    node: Arc<Node>,
    caller: Caller,
    /// The header that the user logged in with, which controls pass on to the other nodes of a development cluster.
    pub authorization: Option<HeaderValue>,
}

impl User {
    fn new(node: &Arc<Node>, principal: Principal, peer: SocketAddr, authorization: Option<HeaderValue>) -> User {
        let caller = Caller { principal, address: peer.ip().to_canonical(), has_delegation_token: false };
        User { node: Arc::clone(node), caller, authorization }
    }

    pub(super) fn anonymous(node: &Arc<Node>, peer: SocketAddr) -> User {
        User::new(node, Principal::anonymous(), peer, None)
    }

    /// Returns the user's name, or `None` if the request carried no credentials.
    pub(crate) fn name(&self) -> Option<&str> {
        self.authorization.as_ref().map(|_| self.caller.principal.name())
    }

    pub(super) fn caller(&self) -> &Caller {
        &self.caller
    }

    /// Checks a permission without logging a denial, for filtering lists.
    pub(crate) fn may(&self, operation: Operation, resource: Resource<'_>) -> bool {
        self.is_allowed(operation, resource, Audit::Quiet)
    }

    /// Whether there is any name under which the user may create a topic.
    pub(super) fn may_create_some_topic(&self) -> bool {
        let Caller { principal, address, .. } = &self.caller;
        let authorization = self.node.security.authorization.as_ref();
        self.may(Operation::Create, Resource::Cluster)
            || authorization
                .is_some_and(|all| all.with(|acls| acls.allows_on_some_topic(principal, *address, Operation::Create)))
    }

    /// Whether an ACL or `super.users` grants a permission to this user in particular.
    pub(super) fn is_granted_by_name(&self, operation: Operation, resource: Resource<'_>) -> bool {
        let Caller { principal, address, .. } = &self.caller;
        let authorization = self.node.security.authorization.as_ref();
        authorization.is_some_and(|all| all.with(|acls| acls.grants_by_name(principal, *address, operation, resource)))
    }

    pub(crate) fn authorize(&self, operation: Operation, resource: Resource<'_>) -> HttpResult<()> {
        if self.is_allowed(operation, resource, Audit::Rejection) {
            return Ok(());
        }
        let (kind, name) = resource.parts();
        let user = &self.caller.principal;
        Err(Rejection::forbidden(format!("{user} is missing the permission {operation} on {kind:?} {name:?}")))
    }

    fn is_allowed(&self, operation: Operation, resource: Resource<'_>, audit: Audit) -> bool {
        let authorization = self.node.security.authorization.as_ref();
        authorization.is_none_or(|all| all.authorize(&self.caller, NO_API, operation, resource, audit).is_ok())
    }
}

/// The part of the admin listener that a call is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Endpoint {
    /// The test controls, which need no login if every Kafka client is ANONYMOUS.
    Controls,
    /// The web UI, which always needs a login on a node with an authorizer.
    WebUi,
}

fn needs_login(node: &Node, guards: &[Option<Arc<Guard>>], endpoint: Endpoint) -> bool {
    !are_open(guards) || endpoint == Endpoint::WebUi && node.security.authorization.is_some()
}

/// Whether no listener of the broker asks its clients to authenticate.
pub(super) fn admits_anonymous(node: &Node) -> bool {
    are_open(&Vec::from_iter(node.security.of_broker(&node.config).into_values()))
}

fn are_open(guards: &[Option<Arc<Guard>>]) -> bool {
    guards.iter().all(|guard| guard.as_deref().is_some_and(Guard::is_open))
}

/// Keeps the listeners at which a password is all that a client needs.
fn with_passwords(guards: Vec<Option<Arc<Guard>>>) -> Vec<Arc<Guard>> {
    let has_passwords = |guard: &Arc<Guard>| guard.sasl.as_ref().is_some_and(|sasl| sasl.has_passwords());
    guards.into_iter().flatten().filter(|guard| has_passwords(guard) && !guard.requires_certificates()).collect()
}

const NO_PASSWORDS: &str =
    "this node needs a login, and none of its listeners has PLAIN or SCRAM without a client certificate";

pub(crate) const ONLY_KERBEROS: &str = "this node needs a login, and its listener has only GSSAPI, which is not \
     supported over HTTP. Enable PLAIN, SCRAM or OAUTHBEARER too";

/// Describes who has access, for the log at start-up.
pub(crate) fn who_gets_in(node: &Node, address: SocketAddr, endpoint: Endpoint) -> String {
    let guards = Vec::from_iter(node.security.of_broker(&node.config).into_values());
    match (needs_login(node, &guards, endpoint), address.ip().is_loopback()) {
        (false, true) => "all users of this machine".to_owned(),
        (false, false) => format!("anyone who can reach {address}"),
        _ if with_passwords(guards).is_empty() => format!("nobody: {NO_PASSWORDS}"),
        (true, true) => "users who log in".to_owned(),
        (true, false) => format!("users who log in, whose passwords reach {address} without TLS"),
    }
}

impl Logins {
    /// Authenticates a call at the admin listener, which takes the passwords of all listeners.
    pub(crate) async fn user(
        &self,
        node: &Arc<Node>,
        headers: &HeaderMap,
        peer: SocketAddr,
        endpoint: Endpoint,
    ) -> HttpResult<User> {
        let guards = Vec::from_iter(node.security.of_broker(&node.config).into_values());
        if !needs_login(node, &guards, endpoint) {
            return Ok(User::anonymous(node, peer));
        }
        let guards = with_passwords(guards);
        if guards.is_empty() {
            return Err(unauthorized(NO_PASSWORDS));
        }
        let given = headers.get(AUTHORIZATION).and_then(|header| basic(header).map(|given| (header, given)));
        let needed = || unauthorized("this node needs a login: a user of PLAIN or SCRAM, by HTTP Basic");
        self.check(node, guards, given.ok_or_else(needed)?, peer).await
    }

    /// Returns whether a request has the token that opens `/metrics`. Any other Bearer token is an error.
    pub(super) async fn is_scraper(&self, node: &Arc<Node>, headers: &HeaderMap) -> HttpResult<bool> {
        let Some(Credentials::Token(token)) = headers.get(AUTHORIZATION).and_then(bearer) else { return Ok(false) };
        let (node, permit) = (Arc::clone(node), Arc::clone(&self.0).acquire_owned().await);
        let checking = tokio::task::spawn_blocking(move || {
            let _permit = permit;
            node.security.scrapers.has_token(&token)
        });
        match checking.await {
            Ok(true) => Ok(true),
            Ok(false) => Err(unauthorized("the token is not that of OTTLA_METRICS_TOKEN_FILE")),
            Err(_) => Err(Rejection::stopping()),
        }
    }

    /// Authenticates a call at a port with the TLS and logins of `guard`. `certified` is the client certificate's user.
    pub(crate) async fn user_at(
        &self,
        node: &Arc<Node>,
        guard: Arc<Guard>,
        headers: &HeaderMap,
        peer: SocketAddr,
        certified: Option<String>,
    ) -> HttpResult<User> {
        // The connection may date from before the listener required certificates.
        if guard.requires_certificates() && certified.is_none() {
            return Err(unauthorized("this node needs a client certificate"));
        }
        let Some(sasl) = &guard.sasl else {
            let principal = certified.map_or_else(Principal::anonymous, |name| Principal::user(&name));
            return Ok(User::new(node, principal, peer, None));
        };
        if !guard.takes_http_logins() {
            return Err(unauthorized(ONLY_KERBEROS));
        }
        let header = headers.get(AUTHORIZATION);
        let Some(given) = header.zip(header.and_then(|header| basic(header).or_else(|| bearer(header)))) else {
            let mechanisms =
                Vec::from_iter(sasl.mechanisms().filter(|name| *name != Mechanism::Gssapi.name())).join(", ");
            let why = format!("this node needs a login of {mechanisms}: a password by HTTP Basic, or a Bearer token");
            return Err(unauthorized(&why));
        };
        self.check(node, vec![Arc::clone(&guard)], given, peer).await
    }

    async fn check(
        &self,
        node: &Arc<Node>,
        guards: Vec<Arc<Guard>>,
        (header, given): (&HeaderValue, Credentials),
        peer: SocketAddr,
    ) -> HttpResult<User> {
        let delay = guards.iter().map(|guard| guard.failure_delay).max().unwrap_or_default();
        let (who, reason) = match &given {
            Credentials::Password(name, _) => {
                (format!("user {}", OneLine(&shortened(name))), "the user name or the password is wrong")
            }
            Credentials::Token(_) => ("a token".to_owned(), "the token is not valid"),
        };
        let Some(name) = self.name_of(node, guards, given, peer).await else {
            tracing::info!("Failed authentication with /{} over HTTP ({who})", peer.ip().to_canonical());
            // The delay slows down guessing.
            time::sleep(delay).await;
            return Err(unauthorized(reason));
        };
        let mut header = header.clone();
        header.set_sensitive(true);
        Ok(User::new(node, Principal::user(&name), peer, Some(header)))
    }

    async fn name_of(
        &self,
        node: &Arc<Node>,
        guards: Vec<Arc<Guard>>,
        given: Credentials,
        peer: SocketAddr,
    ) -> Option<String> {
        // Token introspection holds no permit, because the identity provider may hang.
        let asking = guards.iter().flat_map(|guard| &guard.sasl).find(|sasl| sasl.has_introspection());
        if let (Some(sasl), Credentials::Token(token)) = (asking, &given) {
            return sasl.user_by_introspection(token, || node.clock.now().wall_ms).await;
        }
        let permit = Arc::clone(&self.0).acquire_owned().await;
        // This needs the permit too. Otherwise a caller could guess quickly, by abandoning each request that waits.
        if let Credentials::Password(name, password) = &given {
            let accounts = node.security.accounts.at(node.clock.now().wall_ms);
            if guards.iter().flat_map(|guard| &guard.sasl).any(|sasl| sasl.recognizes(name, password, &accounts)) {
                return Some(name.clone());
            }
        }
        let shared = Arc::clone(node);
        let checking = tokio::task::spawn_blocking(move || {
            let _permit = permit;
            let wall_ms = shared.clock.now().wall_ms;
            guards.iter().flat_map(|guard| &guard.sasl).find_map(|sasl| match &given {
                Credentials::Password(name, password) => {
                    sasl.has_password(name, password, &shared.security.accounts.at(wall_ms)).then(|| name.clone())
                }
                Credentials::Token(token) => {
                    sasl.user_of_token(token, wall_ms, |why| shared.rejections.warn_of_token(peer.ip(), why))
                }
            })
        });
        checking.await.ok().flatten()
    }
}

fn unauthorized(text: &str) -> Rejection {
    Rejection::new(StatusCode::UNAUTHORIZED, text)
}

enum Credentials {
    Password(String, String),
    Token(String),
}

/// Parses a bearer token (RFC 6750).
fn bearer(header: &HeaderValue) -> Option<Credentials> {
    let (scheme, token) = header.to_str().ok()?.split_once(' ')?;
    scheme.eq_ignore_ascii_case("bearer").then(|| Credentials::Token(token.trim().to_owned()))
}

/// Parses Basic credentials (RFC 7617).
fn basic(header: &HeaderValue) -> Option<Credentials> {
    let (scheme, encoded) = header.to_str().ok()?.split_once(' ')?;
    let decoded = STANDARD.decode(encoded.trim()).ok().filter(|_| scheme.eq_ignore_ascii_case("basic"))?;
    let (name, password) = std::str::from_utf8(&decoded).ok()?.split_once(':')?;
    Some(Credentials::Password(name.to_owned(), password.to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use ottla_seed_runner::fuzz::{cases, index, mutate};

    #[test]
    fn fuzz_authorization_headers() {
        let samples = [format!("Basic {}", STANDARD.encode("älice:se:cret")), "Bearer e30.e30.".to_owned()];
        cases("authorization_headers", 4_000, |rng| {
            let mut bytes = samples[index(rng, samples.len())].clone().into_bytes();
            mutate(rng, &mut bytes, samples[0].as_bytes());
            let Ok(header) = HeaderValue::from_bytes(&bytes) else { return };
            let text = String::from_utf8_lossy(&bytes);
            match basic(&header).or_else(|| bearer(&header)) {
                Some(Credentials::Password(name, password)) => {
                    assert!(text.contains(&STANDARD.encode(format!("{name}:{password}"))), "{text}");
                }
                Some(Credentials::Token(token)) => assert!(text.contains(&token), "{text}"),
                None => {}
            }
        });
    }
}
