//! The schema registry's REST API. This file authenticates and authorizes calls at a node's port, `port` serves HTTP,
//! and [`front`] is the same port without a node. Everything runs on the data runtime.
//!
//! The crate `ottla_registry` has the routes, and [`calls`] takes each call to the leader of `_schemas`.

pub mod front;
mod port;
mod timer;

use self::port::{Peer, Service, refused};
use super::login::{Logins, User};
use crate::http::binding::Acceptor;
use crate::http::{self, Answer, BindError, Bound, Refusal};
use crate::node::Node;
use crate::security::listeners::Guard;
use crate::server::schema_registry::calls;
use hyper::{HeaderMap, StatusCode};
use ottla_metadata::acl::{Operation, Resource};
use ottla_net::task::boxed;
use ottla_registry::call::{Call, Reply};
use ottla_registry::errors::{Code, Error};
use ottla_registry::request::Request;
use ottla_security::tls;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

pub const VARIABLE: &str = "OTTLA_SCHEMA_REGISTRY";
/// Gives the compatibility level that applies while none is stored.
pub const LEVEL_VARIABLE: &str = "OTTLA_SCHEMA_COMPATIBILITY";

/// Binds `PORT` on loopback, or `HOST:PORT`.
pub fn bind(address: &str) -> Result<Bound, BindError> {
    http::bind(address, "the schema registry", &format!("--schema-registry, {VARIABLE}"))
}

/// Starts serving on the current runtime. Returns the URL.
pub fn open(Bound { sockets, address, hosts, url }: Bound, node: &Arc<Node>) -> io::Result<String> {
    let (name, guard) = guard_of(node).unzip();
    // Use `localhost` with TLS, because certificates usually list host names and rarely IP addresses.
    let secured = || url.replace("http://", "https://").replace("//127.0.0.1:", "//localhost:");
    let url = if guard.as_ref().is_some_and(|guard| guard.tls.is_some()) { secured() } else { url };
    let name = name.unwrap_or_default();
    tracing::info!("Schema registry on {address}, at {url}, with the TLS and logins of the listener {name}");
    if guard.is_some_and(|guard| !guard.takes_http_logins()) {
        tracing::warn!("The schema registry rejects all requests: {}.", http::login::ONLY_KERBEROS);
    }
    let service = NodeService { node: Arc::clone(node), logins: Logins::default() };
    tokio::spawn(boxed(port::accept(Acceptor::new(sockets)?, hosts, node.config.strictness(), service)));
    Ok(url)
}

/// Returns the strictest client listener, whose TLS and logins the port uses. Returns `None` while some listener
/// rejects all clients, because that may be the strictest.
fn guard_of(node: &Node) -> Option<(String, Arc<Guard>)> {
    let all = node.security.of_broker(&node.config).into_iter().map(|(name, guard)| Some((name, guard?)));
    let mut all: BTreeMap<_, _> = all.collect::<Option<_>>()?;
    // Prefer another secured listener, because the inter-broker listener may have credentials only for brokers. If the
    // others are unsecured, assume that they serve local tools and that clients use the inter-broker listener.
    if let Some((name, own)) = all.remove_entry(&node.config.inter_broker_listener)
        && !all.values().any(|other| !other.is_open() || other.tls.is_some() && own.sasl.is_none())
    {
        all.insert(name, own);
    }
    all.into_iter().rev().max_by_key(|(_, guard)| (!guard.is_open(), guard.tls.is_some(), guard.takes_http_logins()))
}

struct NodeService {
    node: Arc<Node>,
    logins: Logins,
}

impl Service for NodeService {
    type User = User;

    fn tls(&self) -> Result<Option<Arc<tls::Server>>, Error> {
        Ok(self.guard()?.tls.clone())
    }

    async fn log_in(&self, headers: &HeaderMap, peer: &Peer) -> Result<User, Error> {
        let guard = self.guard()?;
        let certified = peer.certified.clone().transpose().map_err(|why| Code::Unauthenticated.says(why))?;
        self.logins.user_at(&self.node, guard, headers, peer.address, certified).await.map_err(refused)
    }

    async fn answer(&self, user: User, call: Call) -> Reply {
        answer_user(&self.node, &user, &call).await
    }
}

impl NodeService {
    fn guard(&self) -> Result<Arc<Guard>, Error> {
        let guard = guard_of(&self.node).map(|(_, guard)| guard);
        guard.ok_or_else(|| {
            Code::Unavailable.says(
                "A listener of this node rejects all connections, because its security settings cannot be applied",
            )
        })
    }
}

/// Handles a request if the user is authorized for it.
pub(super) async fn answer_user(node: &Arc<Node>, user: &User, call: &Call) -> Reply {
    match authorize(node, user, call).await {
        Ok(()) => calls::answer(node, call, None).await,
        Err(refusal) => refusal,
    }
}

/// Turns a reply into a response of the admin listener.
pub(super) fn checked(reply: &Reply) -> Answer {
    let answer = reply.json();
    if reply.status == 200 {
        return Ok(answer);
    }
    let status = StatusCode::from_u16(reply.status).unwrap_or(StatusCode::SERVICE_UNAVAILABLE);
    Err(Refusal::new(status, answer["message"].as_str().unwrap_or_default()))
}

async fn authorize(node: &Arc<Node>, user: &User, call: &Call) -> Result<(), Reply> {
    let request = Request::of(call)?;
    if let Some((operation, resource)) = request.permission() {
        user.authorize(operation, resource).map_err(refused)?;
    }
    // The number of contexts is limited, so creating a context requires the same permission as deleting one.
    if let Some(context) = request.context_to_create()
        && !user.may(Operation::AlterConfigs, Resource::Cluster)
        && !is_open_to_writers(node, context).await?
    {
        user.authorize(Operation::AlterConfigs, Resource::Cluster).map_err(|refusal| {
            Code::Forbidden.says(format!("The context {context} does not exist, and {}", refusal.text))
        })?;
    }
    Ok(())
}

/// Whether the context exists, or an operator has configured it.
async fn is_open_to_writers(node: &Arc<Node>, context: &str) -> Result<bool, Reply> {
    let name = utf8_percent_encode(context, NON_ALPHANUMERIC).to_string();
    let listed = calls::answer(node, &Call::get(format!("/contexts?contextPrefix={name}")), None).await;
    if listed.status != 200 {
        return Err(listed);
    }
    if listed.json().as_array().is_some_and(|all| all.iter().any(|it| it == context)) {
        return Ok(true);
    }
    let config = calls::answer(node, &Call::get(format!("/config/:{name}:")), None).await;
    match config.status {
        200 => Ok(true),
        404 => Ok(false),
        _ => Err(config),
    }
}
