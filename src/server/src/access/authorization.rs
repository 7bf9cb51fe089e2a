//! The node's authorizer, and its log.
//!
//! Invariant: the ACLs of one change of metadata come into force together.
//!
//! Controller listeners are open before the node has caught up with the metadata. Until then only super users are
//! served, as in Kafka. Requests between nodes are authorized by the ACLs of the node's own log meanwhile: that is how
//! it catches up. An empty log does not show that there are no ACLs, so `allow.everyone.if.no.acl.found` does not count
//! until the node has caught up, or has borrowed the ACLs of another controller.

use ottla_base::errors::KafkaError;
use ottla_config::{BrokerConfig, ConfigError, keys};
use ottla_metadata::MetadataImage;
use ottla_metadata::acl::host::java_text;
use ottla_metadata::acl::{Authorizer, Operation, Principal, Resource, Rule};
use ottla_metadata::audit::Requester;
use ottla_protocol::api::{Api, PEER};
use parking_lot::RwLock;
use std::fmt::{self, Write};
use std::net::IpAddr;
use tracing::{debug, info, trace};

const LOGGER: &str = "kafka.authorizer.logger";

#[derive(Clone, Debug)]
pub struct Caller {
    pub principal: Principal,
    /// The client's address in canonical form: an IPv4-mapped IPv6 address is stored as IPv4.
    pub address: IpAddr,
    pub has_delegation_token: bool,
}

impl Caller {
    /// Returns the caller as the audit log names it.
    pub fn requester(&self, client_id: &str) -> Requester {
        Requester { principal: self.principal.to_string(), address: self.address, client_id: client_id.to_owned() }
    }
}

/// Selects whether a denial is logged at INFO or only at TRACE level.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Audit {
    Rejection,
    /// The denial is expected: another permission may allow the request, or the caller did not name the resource.
    Quiet,
}

#[derive(Debug)]
pub struct Authorization(RwLock<State>);

#[derive(Debug)]
struct State {
    authorizer: Authorizer,
    is_recent: bool,
    /// Whether the node started without metadata. This is `None` until the first image is applied.
    began_empty: Option<bool>,
    has_super_users: bool,
}

impl Authorization {
    /// Creates the authorizer, or returns `None` if `authorizer.class.name` is not set.
    pub(super) fn new(config: &BrokerConfig) -> Result<Option<Authorization>, ConfigError> {
        if config.values.of(keys::AUTHORIZER_CLASS_NAME).is_empty() {
            return Ok(None);
        }
        let text = |key| config.settings.get(key).map_or("", |setting| setting.value.trim());
        let user = |name: &str| {
            Principal::parse(name).ok_or_else(|| {
                ConfigError::invalid(
                    "super.users",
                    name,
                    "it must list principals such as User:admin, with ';' between them",
                )
            })
        };
        let super_users: Vec<_> = text("super.users")
            .split(';')
            .map(str::trim)
            .filter(|name| !name.is_empty())
            .map(user)
            .collect::<Result<_, _>>()?;
        let has_super_users = !super_users.is_empty();
        let authorizer =
            Authorizer::new(super_users, text("allow.everyone.if.no.acl.found").eq_ignore_ascii_case("true"));
        Ok(Some(Authorization(RwLock::new(State { authorizer, is_recent: false, began_empty: None, has_super_users }))))
    }

    /// Returns a separate authorizer with the ACLs of `image`.
    pub(crate) fn as_of(config: &BrokerConfig, image: &MetadataImage) -> Option<Authorization> {
        Authorization::new(config).ok()?.inspect(|authorization| authorization.follow(image, true))
    }

    pub(super) fn follow(&self, image: &MetadataImage, is_recent: bool) {
        let mut state = self.0.write();
        state.authorizer.follow(image);
        state.is_recent |= is_recent;
        state.began_empty.get_or_insert(image.metadata_version().is_none());
    }

    /// Notes that the ACLs in effect are the cluster's, although this node may have started without metadata.
    pub(super) fn note_borrowed_acls(&self) {
        self.0.write().began_empty = Some(false);
    }

    /// Checks and logs whether `caller` may perform `operation` on `resource`. A denial returns the authorization error
    /// for the resource's type.
    pub fn authorize(
        &self,
        caller: &Caller,
        api_key: i16,
        operation: Operation,
        resource: Resource<'_>,
        audit: Audit,
    ) -> Result<(), KafkaError> {
        let state = self.0.read();
        let rule = state.authorizer.decide(&caller.principal, caller.address, operation, resource);
        if !state.is_recent && rule != Rule::SuperUser && api_key != PEER {
            // `AuthorizerNotReadyException`.
            return Err(KafkaError::NotController);
        }
        // Without super users, or without logins, other nodes cannot be distinguished from clients, and no quorum could
        // form.
        let could_be_super_user = state.has_super_users && !caller.principal.is_anonymous();
        if !state.is_recent && rule == Rule::DefaultAllow && state.began_empty != Some(false) && could_be_super_user {
            let principal = caller.principal.to_string();
            info!(target: LOGGER, "{} is not a super user, and this controller serves only super users until it has loaded the ACLs", OneLine(&principal));
            return Err(KafkaError::NotController);
        }
        let line = Line { caller, api_key, operation, resource, rule };
        match (rule.allows(), audit) {
            (true, _) => debug!(target: LOGGER, "{line}"),
            (false, Audit::Rejection) => info!(target: LOGGER, "{line}"),
            (false, Audit::Quiet) => trace!(target: LOGGER, "{line}"),
        }
        Err(match resource {
            _ if rule.allows() => return Ok(()),
            Resource::Topic(_) => KafkaError::TopicAuthorizationFailed,
            Resource::Group(_) => KafkaError::GroupAuthorizationFailed,
            Resource::Cluster => KafkaError::ClusterAuthorizationFailed,
            Resource::TransactionalId(_) => KafkaError::TransactionalIdAuthorizationFailed,
            Resource::DelegationToken(_) | Resource::User(_) => KafkaError::DelegationTokenAuthorizationFailed,
        })
    }

    /// Runs `ask` on the authorizer, without logging its decisions.
    pub fn with<R>(&self, ask: impl FnOnce(&Authorizer) -> R) -> R {
        ask(&self.0.read().authorizer)
    }
}

/// A decision, in the form in which Kafka's authorizer logs it.
struct Line<'a> {
    caller: &'a Caller,
    api_key: i16,
    operation: Operation,
    resource: Resource<'a>,
    rule: Rule<'a>,
}

impl fmt::Display for Line<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Line { caller: Caller { principal, address, .. }, operation, rule, .. } = self;
        let (kind, name) = self.resource.parts();
        let result = if rule.allows() { "Allowed" } else { "Denied" };
        let host = java_text(*address);
        let api = Api::of(self.api_key).map_or("", |api| api.name);
        let line = format!(
            "Principal = {principal} is {result} operation = {operation} from host = {host} on resource = {kind:?}:LITERAL:{name} \
             for request = {api} with resourceRefCount = 1 based on rule {rule}"
        );
        OneLine(&line).fmt(f)
    }
}

/// Displays client-supplied text with its control characters escaped, so that clients cannot forge log lines.
#[derive(Debug)]
pub struct OneLine<'a>(pub &'a str);

impl fmt::Display for OneLine<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.chars().try_for_each(|letter| {
            if letter.is_control() { letter.escape_default().fmt(f) } else { f.write_char(letter) }
        })
    }
}
