//! Which names of topics and groups appear in the responses that need no login: metrics, probes and health reports.
//!
//! Invariant: on a secured node, a name appears only if the request's user may describe it. A denial is not logged,
//! because the caller did not ask for that name.

use super::HttpResult;
use super::login::{Endpoint, Logins, User, admits_anonymous};
use hyper::HeaderMap;
use hyper::header::AUTHORIZATION;
use ottla_metadata::acl::{Operation, Resource};
use ottla_server::node::Node;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;

#[derive(Clone, Debug)]
pub(super) enum Reader {
    /// The node is open, or the request has the scrapers' token.
    Unrestricted,
    /// Sees what the user would see as a Kafka client.
    User(User),
    /// ANONYMOUS at a node whose clients must authenticate. There, a missing authorizer, `User:*` and
    /// `allow.everyone.if.no.acl.found` mean everyone who has logged in, so only a grant to ANONYMOUS by name counts.
    Outsider(User),
}

impl Reader {
    /// Returns the reader of a request without credentials.
    pub(super) fn anonymous(node: &Arc<Node>, peer: SocketAddr) -> Reader {
        match (admits_anonymous(node), &node.security.authorization) {
            (true, None) => Reader::Unrestricted,
            (true, Some(_)) => Reader::User(User::anonymous(node, peer)),
            (false, _) => Reader::Outsider(User::anonymous(node, peer)),
        }
    }

    /// Authenticates a scrape. Fails only for wrong credentials.
    pub(crate) async fn of_scrape(
        node: &Arc<Node>,
        logins: &Logins,
        headers: &HeaderMap,
        peer: SocketAddr,
    ) -> HttpResult<Reader> {
        // A dedicated controller exports no names and cannot check a client's password, but gets the same scrapes.
        if !node.config.roles.broker || node.security.scrapers.admits_all() {
            return Ok(Reader::Unrestricted);
        }
        let anonymous = Reader::anonymous(node, peer);
        if matches!(anonymous, Reader::Unrestricted) || !headers.contains_key(AUTHORIZATION) {
            return Ok(anonymous);
        }
        if logins.is_scraper(node, headers).await? {
            return Ok(Reader::Unrestricted);
        }
        // SCRAM users are unknown until the metadata is loaded, and the alerts about a stuck startup need the scrape.
        let is_starting = !node.serves.load(Ordering::Acquire);
        match logins.user(node, headers, peer, Endpoint::WebUi).await {
            Err(_) if is_starting => Ok(anonymous),
            user => user.map(Reader::User),
        }
    }

    pub(crate) fn may_describe(&self, resource: Resource<'_>) -> bool {
        match self {
            Reader::Unrestricted => true,
            Reader::User(user) => user.may(Operation::Describe, resource),
            Reader::Outsider(user) => {
                user.is_granted_by_name(Operation::Describe, resource) && user.may(Operation::Describe, resource)
            }
        }
    }
}
