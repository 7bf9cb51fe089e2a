//! An API's entry in the table of `ottla_broker::apis`. Each handler's file declares its own.
//!
//! The type belongs to `context`: an entry's functions take a context, and a context lists the entries.

use super::RequestContext;
use crate::request::reply::{HandlerFuture, Reply};
use crate::testing::state::as_version::{self, Release};
use bytes::Bytes;
use ottla_base::errors::ApiError;
use ottla_metadata::acl::{Operation, ResourceType};
use ottla_protocol::api::Listener;
use ottla_protocol::messages::ApiKey;

pub(crate) const PRODUCE_KEY: i16 = ApiKey::Produce as i16;
pub(crate) const FETCH_KEY: i16 = ApiKey::Fetch as i16;
pub(crate) const API_VERSIONS_KEY: i16 = ApiKey::ApiVersions as i16;
pub(crate) const ENVELOPE_KEY: i16 = ApiKey::Envelope as i16;

/// APIs that may wait for minutes for other clients. Their handlers hold no slice of the request's frame meanwhile.
pub(crate) const WAITING_KEYS: [i16; 4] =
    [FETCH_KEY, ApiKey::JoinGroup as i16, ApiKey::SyncGroup as i16, ApiKey::ShareFetch as i16];

/// APIs that a Produce may wait for.
pub(crate) const AWAITED_KEYS: [i16; 3] =
    [FETCH_KEY, ApiKey::AddPartitionsToTxn as i16, ApiKey::WriteTxnMarkers as i16];

/// One API: its versions, the permissions that it needs, and where it is handled.
#[derive(Clone, Copy)]
pub struct Api {
    pub key: i16,
    /// Kafka's name.
    pub name: &'static str,
    /// Lowest version that is handled.
    pub min: i16,
    /// Highest version that is handled and advertised.
    pub max: i16,
    /// Lowest version that is advertised; differs from `min` for Produce only (KAFKA-18659).
    pub advertised_min: i16,
    pub rights: Permissions,
    pub forwarding: Forwarding,
    /// The handler. Only [`Api::start`] calls it.
    pub handle: fn(RequestContext, Bytes) -> HandlerFuture,
}

/// Makes the response to a request that fails as a whole.
pub type Reject = fn(&RequestContext, Bytes, ApiError) -> Reply;

/// The permissions that an API needs.
#[derive(Clone, Copy, Debug)]
pub enum Permissions {
    Everybody,
    /// This permission on the cluster. The function builds the response for a caller without it, and the handler does
    /// not run.
    Cluster(Operation, Reject),
    /// The handler checks these permissions for each resource, and checks no others.
    Asked(&'static [(Operation, ResourceType)]),
}

/// Says whether a broker forwards a request to the active controller, and with which timeout.
#[derive(Clone, Copy, Debug)]
pub enum Forwarding {
    Never,
    /// A controller accepts the request in an Envelope, but this broker runs the handler.
    HandledByBroker,
    /// The broker forwards the request, with this timeout in milliseconds. If no controller responds,
    /// [`Permissions::Cluster`] makes the response.
    Within(i32),
    /// Forwarding depends on the request. Without a `timeout_ms` the broker runs the handler; `reject` builds the
    /// response if no controller responds.
    PerRequest {
        timeout_ms: fn(&RequestContext, &Bytes) -> Option<i32>,
        reject: Reject,
    },
}

impl std::fmt::Debug for Api {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} ({}) {}..={}", self.name, self.key, self.min, self.max)
    }
}

impl Api {
    pub fn permissions(&self) -> Vec<(Operation, ResourceType)> {
        match self.rights {
            Permissions::Everybody => Vec::new(),
            Permissions::Cluster(operation, _) => vec![(operation, ResourceType::Cluster)],
            Permissions::Asked(permissions) => permissions.to_vec(),
        }
    }

    /// Whether a request may come in an Envelope (`ApiKeys.forwardable`).
    pub fn is_forwardable(&self) -> bool {
        !matches!(self.forwarding, Forwarding::Never)
    }

    /// Returns the lowest and highest advertised version, or `None` if the emulated `release` has no version that Ottla
    /// supports.
    pub(crate) fn advertised(&self, release: Option<&Release>) -> Option<(i16, i16)> {
        let Some(release) = release else { return Some((self.advertised_min, self.max)) };
        let (min, max) = as_version::versions(release, self.key).filter(|(_, max)| *max >= self.min)?;
        Some((min.max(self.advertised_min), max.min(self.max)))
    }

    /// Whether such a listener serves the API. Elsewhere it is not advertised, and closes the connection.
    pub fn is_served_on(&self, listener: Listener) -> bool {
        ottla_protocol::api::Api::of(self.key).is_some_and(|kafka| kafka.is_on(listener))
    }
}
