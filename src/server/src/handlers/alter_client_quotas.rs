//! AlterClientQuotas (key 49), versions 0–1.
//!
//! Behaviour
//! - The controller accepts or rejects each entity separately. This node applies the change before it responds.
//! - Host names of `ip` entities are resolved here, before the controller decides: it never waits for a name server.
//! - Results are in the order in which entities are first named (Kafka's is that of a hash map).
//! Versions
//! - 1: flexible.

use super::{Forwarding, RequestContext, failure_of, text, typed_api};
use ottla_controller::client_quotas::{Entity, IP};
use ottla_metadata::requests::{AlterClientQuotas, ClientQuotaAlteration, Request, Response};
use ottla_protocol::messages::alter_client_quotas_response::{EntityData, EntryData};
use ottla_protocol::messages::{AlterClientQuotasRequest, AlterClientQuotasResponse};
use std::collections::BTreeSet;
use std::net::IpAddr;

typed_api!("AlterClientQuotas", 0..=1, AlterClientQuotasRequest, handle, Forwarding::Within(TIMEOUT_MS); AlterConfigs Cluster else alter_client_quotas);

/// The request has no timeout of its own.
const TIMEOUT_MS: i32 = 60_000;

/// The maximum number of host names that are resolved for one request. Kafka has no limit.
const LOOK_UPS_MAX: usize = 100;

async fn handle(context: RequestContext, request: AlterClientQuotasRequest) -> AlterClientQuotasResponse {
    let alterations = request.entries.iter().map(|entry| ClientQuotaAlteration {
        entity: entry
            .entity
            .iter()
            .map(|entity| (entity.entity_type.to_string(), entity.entity_name.as_ref().map(|n| n.to_string())))
            .collect(),
        ops: entry.ops.iter().map(|op| (op.key.to_string(), (!op.remove).then_some(op.value))).collect(),
    });
    let alterations: Vec<ClientQuotaAlteration> = alterations.collect();
    let response = AlterClientQuotasResponse::default();
    if alterations.is_empty() {
        return response;
    }
    let entities: Vec<Entity> = alterations.iter().map(|a| a.entity.clone()).collect();
    let unknown_hosts = unknown_hosts(&entities).await;
    let asked = AlterClientQuotas { alterations, unknown_hosts, validate_only: request.validate_only };
    let results = match context.decide(Request::AlterClientQuotas(asked), TIMEOUT_MS).await {
        Ok(Response::AlterClientQuotas(results)) => results,
        other => entities.into_iter().zip(std::iter::repeat(failure_of(other))).collect(),
    };
    let entries = results.into_iter().map(|(entity, error)| {
        let mut out = EntryData::default();
        out.error_code = error.error.code();
        out.error_message = error.message.map(text);
        out.entity = entity
            .into_iter()
            .map(|(kind, name)| EntityData::default().with_entity_type(text(kind)).with_entity_name(name.map(text)))
            .collect();
        out
    });
    response.with_entries(entries.collect())
}

/// Returns the `ip` entities that are neither an address nor a resolvable name.
async fn unknown_hosts(entities: &[Entity]) -> BTreeSet<String> {
    let named: BTreeSet<&String> = entities.iter().filter_map(|entity| entity.get(IP)?.as_ref()).collect();
    let mut unknown = BTreeSet::new();
    let mut look_ups = 0;
    for host in named {
        if host.is_empty() || host.parse::<IpAddr>().is_ok() {
            continue;
        }
        look_ups += 1;
        let is_known = look_ups <= LOOK_UPS_MAX
            && tokio::net::lookup_host((host.as_str(), 0)).await.is_ok_and(|mut found| found.next().is_some());
        if !is_known {
            unknown.insert(host.clone());
        }
    }
    unknown
}
