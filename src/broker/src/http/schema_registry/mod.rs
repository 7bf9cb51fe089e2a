//! The schema registry's REST API. This file authenticates and authorizes calls at a node's port, `port` serves HTTP,
//! `listener` chooses its TLS and logins, and [`front`] is the same port without a node. Everything runs on the data
//! runtime.
//!
//! The crate `ottla_registry` has the routes, and [`calls`] takes each call to the leader of `_schemas`.

pub mod front;
mod listener;
mod port;
mod timer;

use self::listener::Choice;
use self::port::{Peer, Service, rejected};
use super::login::{Logins, User};
use crate::http::binding::Acceptor;
use crate::http::{self, BindError, Bound, HttpResult, Rejection};
use hyper::{HeaderMap, StatusCode};
use ottla_base::sync::Mutex;
use ottla_config::layers::REGISTRY_LISTENER;
use ottla_metadata::acl::{Operation, Resource};
use ottla_net::task::boxed;
use ottla_registry::call::{Call, Reply};
use ottla_registry::errors::{Code, Error};
use ottla_registry::request::Request;
use ottla_security::tls;
use ottla_server::access::listeners::Guard;
use ottla_server::node::Node;
use ottla_server::schema_registry::calls;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use std::io;
use std::sync::Arc;

pub const VARIABLE: &str = "OTTLA_SCHEMA_REGISTRY";
/// Gives the compatibility level that applies while none is stored.
pub(crate) const LEVEL_VARIABLE: &str = "OTTLA_SCHEMA_COMPATIBILITY";

/// Binds `PORT` on loopback, or `HOST:PORT`.
pub(crate) fn bind(address: &str) -> Result<Bound, BindError> {
    http::bind(address, "the schema registry", &format!("--schema-registry, {VARIABLE}"))
}

/// Starts serving on the current runtime. Returns the URL.
pub(crate) fn open(Bound { sockets, address, hosts, url }: Bound, node: &Arc<Node>) -> io::Result<String> {
    let chosen = listener::choose(node);
    // Use `localhost` with TLS, because certificates usually list host names and rarely IP addresses.
    let secured = || url.replace("http://", "https://").replace("//127.0.0.1:", "//localhost:");
    let url = if chosen.as_ref().is_ok_and(|it| it.guard.tls.is_some()) { secured() } else { url };
    match &chosen {
        Ok(choice) => {
            let name = &choice.name;
            tracing::info!("Schema registry on {address}, at {url}, with the TLS and logins of the listener {name}");
            warn_about(choice);
        }
        Err(why) => {
            tracing::warn!("The schema registry on {address} rejects all requests. {why}. Correct the configuration.");
        }
    }
    let listener = Mutex::new(chosen.ok().map(|it| it.name));
    let service = NodeService { node: Arc::clone(node), logins: Logins::default(), listener };
    tokio::spawn(boxed(port::accept(Acceptor::new(sockets)?, hosts, node.config.strictness(), service)));
    Ok(url)
}

fn warn_about(Choice { name, guard, tied_with }: &Choice) {
    if !guard.takes_http_logins() {
        tracing::warn!("The schema registry rejects all requests: {}.", http::login::ONLY_KERBEROS);
    }
    if guard.sasl.as_ref().is_some_and(|sasl| sasl.accepts_unsigned_tokens()) {
        tracing::warn!(
            "The schema registry accepts unsigned tokens, as the listener {name} does, so its clients can act as any \
             user. Configure a validator for OAUTHBEARER, or select another listener with {REGISTRY_LISTENER}."
        );
    }
    if let Some(other) = tied_with {
        tracing::warn!(
            "The listeners {name} and {other} are equally strict. The schema registry uses {name}, which comes first in \
             listeners, so the credentials of {other} may not work there. Select one with {REGISTRY_LISTENER}."
        );
    }
}

struct NodeService {
    node: Arc<Node>,
    logins: Logins,
    /// The listener that the log has last named.
    listener: Mutex<Option<String>>,
}

impl Service for NodeService {
    type User = User;

    fn tls(&self) -> Result<Option<Arc<tls::Server>>, Error> {
        Ok(self.guard()?.tls.clone())
    }

    async fn log_in(&self, headers: &HeaderMap, peer: &Peer) -> Result<User, Error> {
        let guard = self.guard()?;
        let certified = peer.certified.clone().transpose().map_err(|why| Code::Unauthenticated.says(why))?;
        self.logins.user_at(&self.node, guard, headers, peer.address, certified).await.map_err(rejected)
    }

    async fn respond(&self, user: User, call: Call) -> Reply {
        respond_to_user(&self.node, &user, "", &call).await
    }

    fn note(&self, call: &Call, reply: &Reply) {
        self.node.note_registry_call(call, reply);
    }
}

impl NodeService {
    fn guard(&self) -> Result<Arc<Guard>, Error> {
        let choice = listener::choose(&self.node).map_err(|why| Code::Unavailable.says(why.to_string()))?;
        let before = self.listener.lock().replace(choice.name.clone());
        if before.as_ref() != Some(&choice.name) {
            tracing::warn!(
                "After a change of dynamic settings, the schema registry uses the TLS and logins of the listener {}. \
                 Its clients need that listener's credentials. To select a listener, set {REGISTRY_LISTENER}.",
                choice.name
            );
            warn_about(&choice);
        }
        Ok(choice.guard)
    }
}

/// Handles a request if the user is authorized for it. `client_id` is for the audit log.
pub(super) async fn respond_to_user(node: &Arc<Node>, user: &User, client_id: &str, call: &Call) -> Reply {
    match authorize(node, user, call).await {
        Ok(()) => calls::respond_for(Some(user.caller().requester(client_id)), node, call, None).await,
        Err(rejection) => rejection,
    }
}

/// Turns a reply into a response of the admin listener.
pub(super) fn checked(reply: &Reply) -> HttpResult {
    let response = reply.json();
    if reply.status == 200 {
        return Ok(response);
    }
    let status = StatusCode::from_u16(reply.status).unwrap_or(StatusCode::SERVICE_UNAVAILABLE);
    Err(Rejection::new(status, response["message"].as_str().unwrap_or_default()))
}

async fn authorize(node: &Arc<Node>, user: &User, call: &Call) -> Result<(), Reply> {
    let request = Request::of(call)?;
    if let Some((operation, resource)) = request.permission() {
        user.authorize(operation, resource).map_err(rejected)?;
    }
    // The number of contexts is limited, so creating a context requires the same permission as deleting one.
    if let Some(context) = request.context_to_create()
        && !user.may(Operation::AlterConfigs, Resource::Cluster)
        && !is_open_to_writers(node, context).await?
    {
        user.authorize(Operation::AlterConfigs, Resource::Cluster).map_err(|rejection| {
            Code::Forbidden.says(format!("The context {context} does not exist, and {}", rejection.text))
        })?;
    }
    Ok(())
}

/// Whether the context exists, or an operator has configured it.
async fn is_open_to_writers(node: &Arc<Node>, context: &str) -> Result<bool, Reply> {
    let name = utf8_percent_encode(context, NON_ALPHANUMERIC).to_string();
    let listed = calls::respond(node, &Call::get(format!("/contexts?contextPrefix={name}")), None).await;
    if listed.status != 200 {
        return Err(listed);
    }
    if listed.json().as_array().is_some_and(|all| all.iter().any(|it| it == context)) {
        return Ok(true);
    }
    let config = calls::respond(node, &Call::get(format!("/config/:{name}:")), None).await;
    match config.status {
        200 => Ok(true),
        404 => Ok(false),
        _ => Err(config),
    }
}
