//! Chooses the listener whose TLS and logins the registry's port uses.
//!
//! Invariant: the names of the listeners do not affect the choice, unless the operator has selected one.

use ottla_config::layers::REGISTRY_LISTENER;
use ottla_server::access::listeners::Guard;
use ottla_server::node::Node;
use std::sync::Arc;

#[derive(Debug)]
pub(super) struct Choice {
    pub name: String,
    pub guard: Arc<Guard>,
    /// A later listener that is as strict, and may have other users or certificates.
    pub tied_with: Option<String>,
}

/// Why the port rejects all requests.
#[derive(Debug, thiserror::Error)]
pub(super) enum NoListener {
    #[error("A listener of this node rejects all connections, because its security settings cannot be applied")]
    Closed,
    #[error("The setting {REGISTRY_LISTENER} names none of this broker's listeners")]
    Unknown,
}

/// Returns the configured listener, or else the strictest client listener. Among equals it returns the first in the
/// setting `listeners`.
pub(super) fn choose(node: &Node) -> Result<Choice, NoListener> {
    let all = node.security.of_broker_in_order(&node.config);
    let configured = node.config.settings.get(REGISTRY_LISTENER).map(|setting| setting.value.trim());
    if let Some(configured) = configured.filter(|name| !name.is_empty()) {
        let found = all.into_iter().find(|(name, _)| name.eq_ignore_ascii_case(configured));
        let (name, guard) = found.ok_or(NoListener::Unknown)?;
        return Ok(Choice { name, guard: guard.ok_or(NoListener::Closed)?, tied_with: None });
    }
    // A closed listener may be the strictest.
    let all: Option<Vec<_>> = all.into_iter().map(|(name, guard)| Some((name, guard?))).collect();
    let mut all = all.ok_or(NoListener::Closed)?;
    if let Some(at) = all.iter().position(|(name, _)| *name == node.config.inter_broker_listener) {
        let own = all.remove(at);
        if !all.iter().any(|(_, other)| replaces_inter_broker(other, &own.1)) {
            all.insert(at, own);
        }
    }
    let highest = all.iter().map(|(_, guard)| Rank::of(guard)).max();
    let mut strictest = all.into_iter().filter(|(_, guard)| Some(Rank::of(guard)) == highest);
    let (name, guard) = strictest.next().ok_or(NoListener::Closed)?;
    let has_settings = guard.tls.is_some() || guard.sasl.is_some();
    Ok(Choice { name, guard, tied_with: strictest.next().filter(|_| has_settings).map(|(name, _)| name) })
}

/// Whether `other` is preferred to the inter-broker listener, which may have credentials only for brokers. An unsecured
/// listener is assumed to serve local tools, while clients use the inter-broker listener.
fn replaces_inter_broker(other: &Guard, own: &Guard) -> bool {
    if verifies_users(own) && accepts_unsigned_tokens(other) {
        return false;
    }
    verifies_users(other) || !other.is_open() && !verifies_users(own) || other.tls.is_some() && own.sasl.is_none()
}

/// Whether a client has to prove who it is. An unsigned token names any user, whatever the client's certificate says.
fn verifies_users(guard: &Guard) -> bool {
    !accepts_unsigned_tokens(guard) && (guard.requires_certificates() || guard.sasl.is_some())
}

fn accepts_unsigned_tokens(guard: &Guard) -> bool {
    guard.sasl.as_ref().is_some_and(|sasl| sasl.accepts_unsigned_tokens())
}

fn verifies_logins(guard: &Guard) -> bool {
    guard.sasl.is_some() && !accepts_unsigned_tokens(guard)
}

/// How strict a listener is. The fields are compared in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    verifies_users: bool,
    has_tls: bool,
    takes_http_logins: bool,
    requires_certificates: bool,
    verifies_logins: bool,
    has_sasl: bool,
}

impl Rank {
    fn of(guard: &Guard) -> Rank {
        Rank {
            verifies_users: verifies_users(guard),
            has_tls: guard.tls.is_some(),
            takes_http_logins: guard.takes_http_logins(),
            requires_certificates: guard.requires_certificates(),
            verifies_logins: verifies_logins(guard),
            has_sasl: guard.sasl.is_some(),
        }
    }
}
