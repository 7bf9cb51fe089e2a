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

use super::encoded_list::EncodedList;
use super::{RequestContext, order, text, typed_api};
use kafka_protocol::protocol::StrBytes;
use ottla_controller::client_quotas::{FilterComponent, describe};
use ottla_java::{hash_order, hash_order_sized, string_hash};
use ottla_protocol::messages::describe_client_quotas_response::{EntityData, EntryData, ValueData};
use ottla_protocol::messages::{DescribeClientQuotasRequest, DescribeClientQuotasResponse};

typed_api!(#[frequent] "DescribeClientQuotas", 0..=1, DescribeClientQuotasRequest, handle; DescribeConfigs Cluster else describe_client_quotas);

async fn handle(context: RequestContext, request: DescribeClientQuotasRequest) -> EncodedList {
    let components = request.components.iter().map(|component| FilterComponent {
        entity_type: component.entity_type.to_string(),
        match_type: component.match_type,
        name: component._match.as_ref().map(|name| name.to_string()),
    });
    let components: Vec<FilterComponent> = components.collect();
    let mut head = DescribeClientQuotasResponse::default().with_entries(Some(Vec::new()));
    let image = context.node().metadata.image();
    let found = match describe(&image, &components, request.strict) {
        Ok(found) => found,
        Err(error) => {
            head.error_code = error.error.code();
            head.error_message = error.message.map(text);
            return EncodedList::null(&context, &head);
        }
    };
    let mut response = EncodedList::new(&context, &head);
    let (mut entry, mut values) = (EntryData::default(), Vec::new());
    for (entity, quotas) in order::quotas(!components.is_empty(), found) {
        values.clear();
        values.extend(quotas);
        // Reproduce Kafka's order: it collects the quotas in a `HashMap` of the default capacity, and copies them into
        // a map of capacity zero.
        hash_order(&mut values, |(key, _)| string_hash(key));
        hash_order_sized(&mut values, 0, |(key, _)| string_hash(key));
        overwrite(&mut entry, entity, &values);
        response.add(&entry);
    }
    response
}

/// Keeps the allocations of the previous entry, which usually has the same types and keys.
fn overwrite(entry: &mut EntryData, entity: &[(String, Option<String>)], values: &[(&String, &f64)]) {
    let set = |field: &mut StrBytes, value: &str| {
        if field.as_str() != value {
            *field = text(value);
        }
    };
    entry.entity.resize_with(entity.len(), EntityData::default);
    for (out, (kind, name)) in entry.entity.iter_mut().zip(entity) {
        set(&mut out.entity_type, kind);
        out.entity_name = name.as_deref().map(text);
    }
    entry.values.resize_with(values.len(), ValueData::default);
    for (out, (key, value)) in entry.values.iter_mut().zip(values) {
        set(&mut out.key, key);
        out.value = **value;
    }
}
