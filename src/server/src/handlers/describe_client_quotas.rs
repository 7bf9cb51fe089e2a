//! DescribeClientQuotas (key 48), versions 0–1.
//!
//! Behaviour
//! - The response lists the entities that match every component of the filter: an exact name (0), the default (1), or
//!   any name (2). With `strict`, entities that also have other types are excluded. The quotas come from this node's
//!   metadata image, so a client sees the changes that it has made through this node.
//! - An entity's values are in the order that Kafka has after one request has set them all. Clients' tests compare it.
//! - An invalid filter gets Kafka's error code and message, and no entries.
//! Versions
//! - 1: flexible.

use super::{RequestContext, order, text, typed_api};
use ottla_controller::client_quotas::{FilterComponent, describe};
use ottla_java::{hash_order, hash_order_sized, string_hash};
use ottla_protocol::messages::describe_client_quotas_response::{EntityData, EntryData, ValueData};
use ottla_protocol::messages::{DescribeClientQuotasRequest, DescribeClientQuotasResponse};

typed_api!(#[frequent] "DescribeClientQuotas", 0..=1, DescribeClientQuotasRequest, handle; DescribeConfigs Cluster else describe_client_quotas);

async fn handle(context: RequestContext, request: DescribeClientQuotasRequest) -> DescribeClientQuotasResponse {
    let components = request.components.iter().map(|component| FilterComponent {
        entity_type: component.entity_type.to_string(),
        match_type: component.match_type,
        name: component._match.as_ref().map(|name| name.to_string()),
    });
    let components: Vec<FilterComponent> = components.collect();
    let mut response = DescribeClientQuotasResponse::default();
    let image = context.node().metadata.image();
    match describe(&image, &components, request.strict) {
        Ok(found) => response.entries = Some(found.map(|(entity, quotas)| entry(entity, quotas.iter())).collect()),
        Err(error) => {
            response.error_code = error.error.code();
            response.error_message = error.message.map(text);
            response.entries = None;
        }
    }
    order::quotas(!components.is_empty(), &mut response);
    response
}

fn entry<'a>(entity: &[(String, Option<String>)], quotas: impl Iterator<Item = (&'a String, &'a f64)>) -> EntryData {
    let mut out = EntryData::default();
    let entity = entity.iter().map(|(kind, name)| {
        EntityData::default().with_entity_type(text(kind.clone())).with_entity_name(name.clone().map(text))
    });
    out.entity = entity.collect();
    // Reproduce Kafka's order: it collects the quotas in a `HashMap` of the default capacity, and copies them into a
    // map of capacity zero.
    let mut quotas = Vec::from_iter(quotas);
    hash_order(&mut quotas, |(key, _)| string_hash(key));
    hash_order_sized(&mut quotas, 0, |(key, _)| string_hash(key));
    out.values = quotas
        .into_iter()
        .map(|(key, value)| ValueData::default().with_key(text(key.clone())).with_value(*value))
        .collect();
    out
}
