//! The one table of APIs. Dispatch, ApiVersions, the compatibility page and the golden tests derive from it.
//!
//! Deliberately absent: an API that is not in this table is not advertised and closes the connection, as in Kafka.

use super::context::{ConnectionInfo, RequestContext};
use super::output::Part;
use super::own_fields::Exchange;
use super::request_time::Spent;
use super::{forwarding, handlers};
use crate::node::as_version::{self, Release};
use bytes::{BufMut, Bytes, BytesMut};
use kafka_protocol::protocol::{Decodable, Encodable};
use ottla_base::errors::ApiError;
use ottla_metadata::acl::{Operation, Resource, ResourceType};
use ottla_protocol::api::{Listener, PEER};
use ottla_protocol::frame::finish_frame;
use ottla_protocol::header::RequestHeader;
use ottla_protocol::messages::ApiVersionsResponse;
use ottla_protocol::messages::api_versions_response::ApiVersion;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;

/// Key of Produce.
pub const PRODUCE_KEY: i16 = 0;
/// Key of Fetch.
pub const FETCH_KEY: i16 = 1;
/// Key of ApiVersions.
pub const API_VERSIONS_KEY: i16 = 18;
/// Key of Envelope.
pub const ENVELOPE_KEY: i16 = 58;

/// APIs that may wait for minutes for what others do: Fetch, JoinGroup, SyncGroup, ShareFetch. While they do, nothing of theirs holds a
/// slice of the request's frame.
pub const WAITING_KEYS: [i16; 4] = [FETCH_KEY, 11, 14, 78];

/// APIs that a Produce may wait for: Fetch, AddPartitionsToTxn, WriteTxnMarkers.
pub const AWAITED_KEYS: [i16; 3] = [FETCH_KEY, 24, 27];

/// How a request ends.
#[derive(Debug)]
pub enum Reply {
    /// A whole response frame, size included.
    Frame(Bytes),
    /// The same in pieces.
    Parts(Vec<Part>),
    /// No response (acks=0).
    Nothing,
    /// The connection is closed, with the reason for the debug log.
    Close(&'static str),
}

/// A request in progress. Whatever must happen in request order happens in its first poll.
pub type HandlerFuture = Pin<Box<dyn Future<Output = Reply> + Send>>;

/// One API: its versions and what handles it.
#[derive(Clone, Copy)]
pub struct Api {
    /// The API key.
    pub key: i16,
    /// Kafka's name.
    pub name: &'static str,
    /// Lowest version that is handled.
    pub min: i16,
    /// Highest version that is handled and advertised.
    pub max: i16,
    /// Lowest version that is advertised; differs from `min` for Produce only (KAFKA-18659).
    pub advertised_min: i16,
    pub rights: Rights,
    /// Called by [`Api::start`] only.
    pub handle: fn(RequestContext, Bytes) -> HandlerFuture,
}

/// What an API asks of its caller.
#[derive(Clone, Copy, Debug)]
pub enum Rights {
    /// Nothing.
    Everybody,
    /// This right on the cluster. Who lacks it is answered by the function, and the handler does not run.
    Cluster(Operation, fn(&RequestContext, Bytes, ApiError) -> Reply),
    /// The handler asks for these, resource by resource, and for no others.
    Asked(&'static [(Operation, ResourceType)]),
}

impl std::fmt::Debug for Api {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} ({}) {}..={}", self.name, self.key, self.min, self.max)
    }
}

impl Api {
    /// Starts a request, here or at the controller.
    pub fn start(&self, mut context: RequestContext, body: Bytes) -> HandlerFuture {
        if let Some(timeout_ms) = forwarding::timeout_ms(&context, self.key, &body) {
            return Box::pin(forwarding::forward(*self, context, body, timeout_ms));
        }
        let own = context.connection.is_controller.then(|| Exchange::of(&context.header, &body)).flatten();
        let Some(own) = own.map(Arc::new) else { return self.start_here(context, body) };
        // What nodes ask each other is not limited.
        context.spent.as_deref().into_iter().for_each(Spent::exempt);
        context.own = Some(Arc::clone(&own));
        let (header, answer) = (context.header.clone(), self.start_here(context, body));
        Box::pin(async move { own.finish(&header, answer.await) })
    }

    /// Starts a request on this node.
    pub(super) fn start_here(&self, context: RequestContext, body: Bytes) -> HandlerFuture {
        if let Rights::Cluster(operation, refuse) = self.rights
            && let Err(error) = context.authorize(operation, Resource::Cluster)
        {
            return Box::pin(std::future::ready(refuse(&context, body, lacks(self.name, operation, error))));
        }
        if handlers::listings::KEYS.contains(&self.key) {
            return Box::pin(handlers::listings::answer(self.handle, context, body));
        }
        (self.handle)(context, body)
    }

    fn named_rights(&self) -> Vec<(Operation, ResourceType)> {
        match self.rights {
            Rights::Everybody => Vec::new(),
            Rights::Cluster(operation, _) => vec![(operation, ResourceType::Cluster)],
            Rights::Asked(rights) => rights.to_vec(),
        }
    }

    /// The lowest and the highest version that clients are told of. `None` if the older `release` has none of ours.
    pub fn advertised(&self, release: Option<&Release>) -> Option<(i16, i16)> {
        let Some(release) = release else { return Some((self.advertised_min, self.max)) };
        let (min, max) = as_version::versions(release, self.key).filter(|(_, max)| *max >= self.min)?;
        Some((min.max(self.advertised_min), max.min(self.max)))
    }

    /// Whether requests on such a listener are answered; otherwise it is not advertised there, and closes the connection.
    pub fn is_served_on(&self, listener: Listener) -> bool {
        ottla_protocol::api::Api::of(self.key).is_some_and(|kafka| kafka.is_on(listener))
    }
}

/// Every API that is implemented, by key.
pub static APIS: &[Api] = &[
    handlers::produce::API,
    handlers::fetch::API,
    handlers::list_offsets::API,
    handlers::metadata::API,
    handlers::offset_commit::API,
    handlers::offset_fetch::API,
    handlers::find_coordinator::API,
    handlers::join_group::API,
    handlers::heartbeat::API,
    handlers::leave_group::API,
    handlers::sync_group::API,
    handlers::describe_groups::API,
    handlers::list_groups::API,
    handlers::sasl::HANDSHAKE,
    handlers::api_versions::API,
    handlers::create_topics::API,
    handlers::delete_topics::API,
    handlers::delete_records::API,
    handlers::init_producer_id::API,
    handlers::offset_for_leader_epoch::API,
    handlers::add_partitions_to_txn::API,
    handlers::add_offsets_to_txn::API,
    handlers::end_txn::API,
    handlers::write_txn_markers::API,
    handlers::txn_offset_commit::API,
    handlers::describe_acls::API,
    handlers::create_acls::API,
    handlers::delete_acls::API,
    handlers::describe_configs::API,
    handlers::alter_configs::API,
    handlers::alter_replica_log_dirs::API,
    handlers::describe_log_dirs::API,
    handlers::sasl::AUTHENTICATE,
    handlers::create_partitions::API,
    handlers::delegation_tokens::CREATE,
    handlers::delegation_tokens::RENEW,
    handlers::delegation_tokens::EXPIRE,
    handlers::delegation_tokens::DESCRIBE,
    handlers::delete_groups::API,
    handlers::elect_leaders::API,
    handlers::incremental_alter_configs::API,
    handlers::alter_partition_reassignments::API,
    handlers::list_partition_reassignments::API,
    handlers::offset_delete::API,
    handlers::describe_client_quotas::API,
    handlers::alter_client_quotas::API,
    handlers::describe_user_scram_credentials::API,
    handlers::alter_user_scram_credentials::API,
    handlers::describe_quorum::API,
    handlers::alter_partition::API,
    handlers::update_features::API,
    handlers::envelope::API,
    handlers::fetch_snapshot::API,
    handlers::describe_cluster::API,
    handlers::describe_producers::API,
    handlers::broker_registration::API,
    handlers::broker_heartbeat::API,
    handlers::unregister_broker::API,
    handlers::describe_transactions::API,
    handlers::list_transactions::API,
    handlers::allocate_producer_ids::API,
    handlers::consumer_group_heartbeat::API,
    handlers::consumer_group_describe::API,
    handlers::controller_registration::API,
    handlers::assign_replicas_to_dirs::API,
    handlers::list_config_resources::API,
    handlers::describe_topic_partitions::API,
    handlers::share_group_heartbeat::API,
    handlers::share_group_describe::API,
    handlers::share_fetch::API,
    handlers::share_acknowledge::API,
    handlers::add_raft_voter::API,
    handlers::remove_raft_voter::API,
    handlers::update_raft_voter::API,
    handlers::share_group_state::INITIALIZE,
    handlers::share_group_state::READ,
    handlers::share_group_state::WRITE,
    handlers::share_group_state::DELETE,
    handlers::share_group_state::SUMMARY,
    handlers::streams_group_heartbeat::API,
    handlers::streams_group_describe::API,
    handlers::describe_share_group_offsets::API,
    handlers::alter_share_group_offsets::API,
    handlers::delete_share_group_offsets::API,
    handlers::streams_group_topology_description_update::API,
    handlers::unregister_controller::API,
];

/// What is said to whom lacks a right on the cluster.
pub fn lacks(api: &str, operation: Operation, error: ottla_base::errors::KafkaError) -> ApiError {
    ApiError::new(error, format!("Request {api} needs {operation} permission."))
}

/// Whether the table says that an API asks for a right.
pub fn names_right(key: i16, operation: Operation, resource_type: ResourceType) -> bool {
    APIS.iter()
        .chain([&handlers::peer::API, &handlers::schema_call::API])
        .any(|api| api.key == key && api.named_rights().contains(&(operation, resource_type)))
}

/// What dispatch makes of a header.
#[derive(Debug)]
pub enum Found {
    /// Handled by this API.
    Api(&'static Api),
    /// ApiVersions in a version that is not known: answered in version 0 (KIP-511).
    ApiVersionsFallback,
    /// The connection is closed, with Kafka's reason.
    Refused(String),
}

pub fn by_key(key: i16) -> Option<&'static Api> {
    APIS.binary_search_by_key(&key, |api| api.key).ok().map(|i| &APIS[i])
}

/// Finds the API of a request.
pub fn find(header: &RequestHeader, connection: &ConnectionInfo) -> Found {
    if header.api_key == PEER {
        return Found::Api(if connection.is_controller { &handlers::peer::API } else { &handlers::schema_call::API });
    }
    let api = by_key(header.api_key);
    match api.and_then(|api| Some((api, api.advertised(connection.as_version(header))?.1))) {
        Some((api, _)) if !api.is_served_on(connection.listener_type()) => Found::Refused(format!(
            "Received request for disabled api with key {} ({}) and version {}",
            api.key, api.name, header.api_version
        )),
        Some((api, max)) if (api.min..=max).contains(&header.api_version) => Found::Api(api),
        Some((api, _)) if api.key == API_VERSIONS_KEY => Found::ApiVersionsFallback,
        Some((api, _)) => Found::Refused(format!(
            "Received request for api with key {} ({}) and unsupported version {}",
            api.key, api.name, header.api_version
        )),
        None => Found::Refused(format!("Received request api key {} which is not enabled", header.api_key)),
    }
}

/// The answer to an ApiVersions request of an unknown version: version 0, error 35, ApiVersions' own range (KIP-511).
pub fn api_versions_fallback(header: &RequestHeader, connection: &ConnectionInfo) -> Reply {
    let (min_version, max_version) =
        handlers::api_versions::API.advertised(connection.as_version(header)).unwrap_or_default();
    let api_keys = vec![ApiVersion { api_key: API_VERSIONS_KEY, min_version, max_version }];
    let response = ApiVersionsResponse { error_code: 35, api_keys, ..Default::default() };
    let mut out = BytesMut::with_capacity(32);
    out.put_i32(0);
    out.put_i32(header.correlation_id);
    match response.encode(&mut out, 0).ok().and_then(|()| finish_frame(out)) {
        Some(frame) => Reply::Frame(frame),
        None => Reply::Close("response cannot be encoded"),
    }
}

/// Decodes a request with kafka-protocol, runs `handle`, encodes what it returns.
pub fn typed<Req, Resp, Fut>(
    context: RequestContext,
    mut body: Bytes,
    handle: fn(RequestContext, Req) -> Fut,
) -> HandlerFuture
where
    Req: Decodable + Send + 'static,
    Resp: Encodable + Send,
    Fut: Future<Output = Resp> + Send + 'static,
{
    let request = match Req::decode(&mut body, context.version()) {
        Ok(request) => request,
        Err(error) => {
            tracing::debug!(api = context.header.api_key, version = context.version(), %error, "request cannot be decoded");
            return Box::pin(std::future::ready(Reply::Close("request cannot be decoded")));
        }
    };
    Box::pin(async move {
        let response = handle(context.clone(), request).await;
        context.reply(&response)
    })
}

/// Decodes a request that is refused as a whole, and encodes what `refusal` makes of it.
pub fn refused<Req: Decodable, Resp: Encodable>(
    context: &RequestContext,
    mut body: Bytes,
    refusal: impl FnOnce(Req) -> Resp,
) -> Reply {
    match Req::decode(&mut body, context.version()) {
        Ok(request) => context.reply(&refusal(request)),
        Err(_) => Reply::Close("request cannot be decoded"),
    }
}

/// The table of docs/reference/apis.md: every API of Kafka, where it is served, and what of it is served here.
#[cfg(test)]
fn compatibility_table() -> String {
    use ottla_metadata::features::KAFKA_VERSION;
    use ottla_protocol::api::APIS as KAFKA;
    use std::fmt::Write;
    let mut page = format!(
        "| key | API | Kafka {KAFKA_VERSION} | on | Ottla | on | permissions that it needs |\n|---|---|---|---|---|---|---|\n"
    );
    let letters = |is_on: &dyn Fn(Listener) -> bool| match (is_on(Listener::Broker), is_on(Listener::Controller)) {
        (true, true) => "B C",
        (true, false) => "B",
        (false, true) => "C",
        (false, false) => "–",
    };
    for kafka in KAFKA {
        let api = APIS.iter().find(|api| api.key == kafka.key);
        let served = match api {
            Some(api) if api.advertised_min != api.min => {
                format!("{}–{} (advertised from {})", api.min, api.max, api.advertised_min)
            }
            Some(api) => format!("{}–{}", api.min, api.max),
            None => "–".to_owned(),
        };
        let rights = api.into_iter().flat_map(Api::named_rights).map(|(operation, on)| format!("{operation:?} {on:?}"));
        // Writing to a String cannot fail.
        let _ = writeln!(
            page,
            "| {} | {} | {}–{} | {} | {served} | {} | {} |",
            kafka.key,
            kafka.name,
            kafka.min_version,
            kafka.max_version,
            letters(&|listener| kafka.is_on(listener)),
            letters(&|listener| api.is_some_and(|api| api.is_served_on(listener))),
            rights.collect::<Vec<_>>().join(", "),
        );
    }
    page
}

/// The table is searched by key, so its order matters.
pub fn assert_sorted() {
    assert!(APIS.is_sorted_by_key(|api| api.key), "the registry must be sorted by API key");
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `OTTLA_REGENERATE=1 cargo test -p ottla-broker compatibility` writes the table anew.
    #[test]
    fn the_compatibility_page_is_what_the_registry_says() {
        let path = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/reference/apis.md");
        let page = std::fs::read_to_string(&path).unwrap();
        let table = &page[page.find("| key | API |").unwrap()..];
        let table = &table[..=table.find("\n\n").unwrap()];
        if std::env::var_os("OTTLA_REGENERATE").is_some() {
            std::fs::write(&path, page.replace(table, &compatibility_table())).unwrap();
        } else {
            assert!(table == compatibility_table(), "docs/reference/apis.md is out of date");
        }
    }

    #[test]
    fn the_table_is_sorted_and_its_ranges_are_kafkas() {
        assert_sorted();
        for api in APIS {
            assert!(api.is_served_on(Listener::Broker) || api.is_served_on(Listener::Controller), "{api:?}");
            let kafka = ottla_protocol::api::Api::of(api.key).expect(api.name);
            assert_eq!((api.name, api.min, api.max), (kafka.name, kafka.min_version, kafka.max_version));
        }
    }
}
