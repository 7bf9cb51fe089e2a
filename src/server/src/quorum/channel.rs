//! Connections to controllers, and what kind each controller is (`NodeToControllerChannelManager`).
//!
//! Runs in the caller's task. A request has exclusive use of a connection until its response arrives.
//!
//! Invariant: a connection begins with ApiVersions, whose response selects the protocol. So Kafka and Ottla controllers
//! can replace each other while a broker runs.

use super::envelope::Body;
use super::{peers, translation};
use crate::peers::{Dialer, diagnosis, is_hang_up};
use bytes::Bytes;
use ottla_base::sync::Mutex;
use ottla_client::connection::{Connection, left_until};
use ottla_client::text;
use ottla_controller::wire::{ControllerResponse, OwnFields, Question};
use ottla_metadata::audit::Requester;
use ottla_net::time::Instant;
use ottla_protocol::api::PEER;
use ottla_protocol::audit::Side;
use ottla_protocol::messages::api_versions_response::ApiVersion;
use ottla_protocol::messages::{ApiVersionsRequest, ApiVersionsResponse};
use ottla_protocol::own_tag;
use std::collections::HashMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

const CONNECT_TIMEOUT: Duration = Duration::from_millis(500);
/// The largest response from a controller, such as the results for many topics.
const RESPONSE_BYTES_MAX: usize = 100 << 20;
/// The maximum number of idle connections that are kept for each controller.
const IDLE_MAX: usize = 8;
/// The first version of ApiVersions with tagged fields.
const API_VERSIONS_VERSION: i16 = 3;

/// The software that a controller runs.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum ControllerKind {
    /// Apache Kafka, with the APIs that it has.
    Kafka(Arc<[ApiVersion]>),
    /// Ottla. `has_same_authorizer`: it would allow a client exactly what this node allows.
    Ottla { has_same_authorizer: bool },
}

#[derive(Debug)]
pub(super) struct Link {
    pub kind: ControllerKind,
    pub connection: Connection,
    address: (String, u16),
    /// Whether the connection came from the pool, in which case the controller may have closed it already.
    is_reused: bool,
}

impl Link {
    /// Returns the response's body and Ottla's own fields in it. `own` is sent only to an Ottla controller.
    pub(super) async fn call(
        &mut self,
        body: &Body,
        own: &OwnFields,
        deadline: Instant,
    ) -> io::Result<(Bytes, OwnFields)> {
        let own = matches!(self.kind, ControllerKind::Ottla { .. }).then_some(own);
        let (response, response_fields) = call(&mut self.connection, body, own, deadline).await?;
        Ok((response, response_fields.unwrap_or_default()))
    }
}

/// Sends ApiVersions with `own` in Ottla's tag. Only a node of Ottla returns such fields too.
pub(crate) async fn api_versions(
    connection: &mut Connection,
    own: &OwnFields,
    deadline: Instant,
) -> io::Result<(ApiVersionsResponse, Option<OwnFields>)> {
    let request = ApiVersionsRequest::default()
        .with_client_software_name(text("ottla"))
        .with_client_software_version(text(env!("CARGO_PKG_VERSION")));
    let body = translation::body(&request, API_VERSIONS_VERSION)?;
    let (response, response_fields) = call(connection, &body, Some(own), deadline).await?;
    Ok((translation::read(&body, response)?, response_fields))
}

async fn call(
    connection: &mut Connection,
    Body { api_key, version, bytes }: &Body,
    own: Option<&OwnFields>,
    deadline: Instant,
) -> io::Result<(Bytes, Option<OwnFields>)> {
    let tagged = own.and_then(|own| own_tag::with(*api_key, *version, Side::Request, bytes, &own.encode()));
    let bytes = tagged.as_deref().unwrap_or(bytes);
    let response = connection.call(*api_key, *version, bytes, RESPONSE_BYTES_MAX, left_until(deadline)).await?;
    let response_fields = own_tag::find(*api_key, *version, Side::Response, &response).map(OwnFields::decode);
    let response_fields = response_fields.transpose().map_err(io::Error::other)?;
    Ok((response, response_fields))
}

/// A pool of connections to controllers.
#[derive(Debug)]
pub struct Channel {
    cluster_id: String,
    /// The settings of this node's authorizer, as [`OwnFields::authorizer`] has them.
    authorizer: Option<String>,
    dialer: Arc<Dialer>,
    idle: Mutex<HashMap<(String, u16), Vec<Link>>>,
    /// The kind of the controller that was connected last.
    latest: Mutex<Option<ControllerKind>>,
}

impl Channel {
    /// Creates an empty pool. Controllers of a cluster other than `cluster_id` reject the requests.
    pub(crate) fn new(cluster_id: &str, dialer: Arc<Dialer>, authorizer: Option<String>) -> Channel {
        let cluster_id = cluster_id.to_owned();
        Channel { cluster_id, authorizer, dialer, idle: Mutex::default(), latest: Mutex::default() }
    }

    pub(super) fn cluster_id(&self) -> &str {
        &self.cluster_id
    }

    pub(super) fn kind(&self) -> Option<ControllerKind> {
        self.latest.lock().clone()
    }

    /// Sends a [`PEER`] request to an Ottla controller. After an error, it is unknown whether the request was received.
    pub(crate) async fn ask(
        &self,
        host: &str,
        port: u16,
        question: &Question,
        deadline: Instant,
    ) -> io::Result<ControllerResponse> {
        loop {
            let mut link = self.acquire(host, port, deadline).await?;
            let response = self.ask_on(&mut link, question, None, deadline).await;
            if self.release(link, response.as_ref().err()) {
                return response;
            }
        }
    }

    pub(super) async fn ask_on(
        &self,
        link: &mut Link,
        question: &Question,
        requester: Option<&Requester>,
        deadline: Instant,
    ) -> io::Result<ControllerResponse> {
        let body = peers::question_body(&self.cluster_id, question, requester)?;
        let response = link.connection.call(PEER, 0, &body, RESPONSE_BYTES_MAX, left_until(deadline)).await?;
        ControllerResponse::decode(&response).map_err(io::Error::other)
    }

    /// Returns a pooled or a new connection. The caller hands it to [`Channel::release`].
    pub(super) async fn acquire(&self, host: &str, port: u16, deadline: Instant) -> io::Result<Link> {
        let address = (host.to_owned(), port);
        if let Some(kept) = self.idle.lock().get_mut(&address).and_then(Vec::pop) {
            return Ok(kept);
        }
        let mut connection = self.dialer.open(host, port, "broker", CONNECT_TIMEOUT.min(left_until(deadline))).await?;
        let kind = self.identify(&mut connection, deadline).await.inspect_err(|error| self.failed(&address, error))?;
        let is_new = self.latest.lock().replace(kind.clone()).as_ref() != Some(&kind);
        match kind {
            ControllerKind::Kafka(_) if is_new => {
                tracing::info!("The controller at {host}:{port} runs Apache Kafka")
            }
            ControllerKind::Ottla { has_same_authorizer: false } if is_new && self.authorizer.is_some() => {
                tracing::warn!(
                    "The controller at {host}:{port} has different values for authorizer.class.name, super.users or \
                     allow.everyone.if.no.acl.found. This broker authorizes admin requests with its own values, \
                     whereas Apache Kafka would use the controller's. Set the same values on all nodes."
                )
            }
            _ => {}
        }
        Ok(Link { kind, connection, address, is_reused: false })
    }

    async fn identify(&self, connection: &mut Connection, deadline: Instant) -> io::Result<ControllerKind> {
        let own = OwnFields { authorizer: self.authorizer.clone(), ..Default::default() };
        let (response, response_fields) = api_versions(connection, &own, deadline).await?;
        Ok(match response_fields {
            _ if response.error_code != 0 => return Err(io::ErrorKind::InvalidData.into()),
            Some(response_fields) => ControllerKind::Ottla { has_same_authorizer: response_fields.has_same_authorizer },
            None if diagnosis::is_kafka(&response) => ControllerKind::Kafka(response.api_keys.into()),
            // Probably a broker's listener. The dialer finds out, and reports it.
            None => return Err(io::ErrorKind::InvalidData.into()),
        })
    }

    /// Pools a connection that has worked, and drops one that has failed. Returns false if the request is to be sent
    /// again, because the connection had ended before.
    pub(super) fn release(&self, link: Link, error: Option<&io::Error>) -> bool {
        let Some(error) = error else {
            self.dialer.served(&link.address.0, link.address.1);
            let mut idle = self.idle.lock();
            let kept = idle.entry(link.address.clone()).or_default();
            if kept.len() < IDLE_MAX {
                kept.push(Link { is_reused: true, ..link });
            }
            return true;
        };
        if link.is_reused {
            // The other pooled connections are equally stale. `Other` means that re-authentication failed, so no
            // request was sent.
            self.idle.lock().remove(&link.address);
            return !is_hang_up(error) && error.kind() != io::ErrorKind::Other;
        }
        self.failed(&link.address, error);
        true
    }

    /// Reports the failure of a new connection to the dialer.
    fn failed(&self, (host, port): &(String, u16), error: &io::Error) {
        // A TLS listener responds with an alert, which is not a valid frame.
        if is_hang_up(error) || error.kind() == io::ErrorKind::InvalidData {
            self.dialer.hung_up(host, *port, &self.cluster_id);
        }
    }
}
