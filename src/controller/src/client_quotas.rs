//! AlterClientQuotas (`ClientQuotaControlManager`) and DescribeClientQuotas (`ClientQuotasImage.describe`).
//!
//! These are pure functions of the metadata image. The caller resolves the host names of `ip` entities beforehand.
//! Quotas are enforced in `ottla_metadata::quota`.

use crate::decision::{Context, Decision};
use ottla_base::errors::{ApiError, KafkaError};
use ottla_metadata::requests::{AlterClientQuotas, ClientQuotaAlteration, Response};
use ottla_metadata::{MetadataImage, VersionedRecord};
use ottla_record::generated::metadata::{ClientQuotaRecord, EntityData, MetadataRecord};
use std::collections::{BTreeMap, BTreeSet};

pub const USER: &str = "user";
pub const CLIENT_ID: &str = "client-id";
pub const IP: &str = "ip";

/// Bytes per second that a client may produce.
pub const PRODUCER_BYTE_RATE: &str = "producer_byte_rate";
/// Bytes per second that a client may fetch.
pub const CONSUMER_BYTE_RATE: &str = "consumer_byte_rate";
/// Share of one thread's time, in percent.
pub const REQUEST_PERCENTAGE: &str = "request_percentage";
/// Partitions created or deleted per second.
pub const CONTROLLER_MUTATION_RATE: &str = "controller_mutation_rate";
/// New connections per second.
pub const CONNECTION_CREATION_RATE: &str = "connection_creation_rate";

/// A quota entity in a request. It maps each entity type to a name, or to `None` for the default. If a type is
/// repeated, the last entry wins.
pub type Entity = BTreeMap<String, Option<String>>;

fn invalid_request(text: impl Into<String>) -> ApiError {
    ApiError::new(KafkaError::InvalidRequest, text)
}

/// Handles AlterClientQuotas. Each entity succeeds or fails independently.
pub(crate) fn alter_client_quotas(ctx: &Context<'_>, request: &AlterClientQuotas) -> Result<Decision, ApiError> {
    let mut records = Vec::new();
    let mut results: Vec<(Entity, ApiError)> = Vec::new();
    let mut positions: BTreeMap<&Entity, usize> = BTreeMap::new();
    for alteration in &request.alterations {
        let duplicate = || invalid_request(format!("Ignoring duplicate entity {}", java_text(&alteration.entity)));
        if let Some(at) = positions.get(&alteration.entity) {
            results[*at].1 = duplicate();
            continue;
        }
        // Kafka reports an entity with duplicate keys as a duplicate entity.
        let ops = distinct_ops(alteration).ok_or_else(duplicate);
        let result = match ops.and_then(|ops| alter_entity(ctx.image, alteration, &request.unknown_hosts, ops)) {
            Ok(of_entity) => {
                records.extend(of_entity);
                ApiError::NONE
            }
            Err(error) => error,
        };
        positions.insert(&alteration.entity, results.len());
        results.push((alteration.entity.clone(), result));
    }
    let records = if request.validate_only { Vec::new() } else { records };
    Ok(Decision::atomic(records, Response::AlterClientQuotas(results)))
}

/// Returns the operations in the order in which Kafka applies them, or `None` if a key is repeated.
fn distinct_ops(alteration: &ClientQuotaAlteration) -> Option<Vec<(&str, Option<f64>)>> {
    let ops: Vec<_> = alteration.ops.iter().map(|(key, value)| (key.as_str(), *value)).collect();
    let keys: BTreeSet<&str> = ops.iter().map(|(key, _)| *key).collect();
    (keys.len() == ops.len()).then(|| in_java_hash_map_order(ops))
}

/// Formats an entity as Kafka's `ClientQuotaEntity.toString` does.
fn java_text(entity: &Entity) -> String {
    let entries: Vec<(&str, &Option<String>)> = entity.iter().map(|(kind, name)| (kind.as_str(), name)).collect();
    let entries: Vec<String> = in_java_hash_map_order(entries)
        .into_iter()
        .map(|(kind, name)| format!("{kind}={}", name.as_deref().unwrap_or("null")))
        .collect();
    format!("ClientQuotaEntity(entries={{{}}})", entries.join(", "))
}

fn alter_entity(
    image: &MetadataImage,
    alteration: &ClientQuotaAlteration,
    unknown_hosts: &BTreeSet<String>,
    ops: Vec<(&str, Option<f64>)>,
) -> Result<Vec<VersionedRecord>, ApiError> {
    let keys = keys_of(&alteration.entity, unknown_hosts)?;
    let entity: Vec<(String, Option<String>)> = alteration.entity.clone().into_iter().collect();
    let current = image.client_quotas_of(&entity);
    let mut records = Vec::new();
    for (key, value) in ops {
        let old = current.and_then(|quotas| quotas.get(key)).copied();
        let changed = match value {
            None => old.is_some(),
            Some(value) => {
                validate_value(keys, key, value)?;
                // As in Java's `Double.equals`, NaN equals NaN.
                !old.is_some_and(|old| old == value || old.is_nan() && value.is_nan())
            }
        };
        if changed {
            let entity = entity
                .iter()
                .map(|(kind, name)| EntityData { entity_type: kind.clone(), entity_name: name.clone() })
                .collect();
            let record =
                ClientQuotaRecord { entity, key: key.to_owned(), value: value.unwrap_or(0.0), remove: value.is_none() };
            records.push(VersionedRecord::new(MetadataRecord::ClientQuota(record), 0));
        }
    }
    Ok(records)
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum QuotaType {
    Double,
    Int,
    Long,
}

type QuotaKeys = &'static [(&'static str, QuotaType)];

const USER_AND_CLIENT_KEYS: QuotaKeys = &[
    (PRODUCER_BYTE_RATE, QuotaType::Long),
    (CONSUMER_BYTE_RATE, QuotaType::Long),
    (REQUEST_PERCENTAGE, QuotaType::Double),
    (CONTROLLER_MUTATION_RATE, QuotaType::Double),
];
const IP_KEYS: QuotaKeys = &[(CONNECTION_CREATION_RATE, QuotaType::Int)];

/// Validates an entity, and returns the quotas that it may have (`validateEntity`, `configKeysForEntityType`).
fn keys_of(entity: &Entity, unknown_hosts: &BTreeSet<String>) -> Result<QuotaKeys, ApiError> {
    if entity.is_empty() {
        return Err(invalid_request("Invalid empty client quota entity"));
    }
    for (kind, name) in in_java_hash_map_order(entity.iter().map(|(kind, name)| (kind.as_str(), name)).collect()) {
        if ![USER, CLIENT_ID, IP].contains(&kind) {
            return Err(invalid_request(format!("Unhandled client quota entity type: {kind}")));
        }
        if name.as_deref() == Some("") {
            return Err(invalid_request(format!("Empty {kind} not supported")));
        }
    }
    match entity.get(IP) {
        None => Ok(USER_AND_CLIENT_KEYS),
        // Kafka's message is missing the same space.
        Some(_) if entity.len() > 1 => Err(invalid_request(
            "Invalid quota entity combination, IP entity shouldnot be combined with User or ClientId",
        )),
        Some(Some(host)) if unknown_hosts.contains(host) => {
            Err(invalid_request(format!("{host} is not a valid IP or resolvable host.")))
        }
        Some(_) => Ok(IP_KEYS),
    }
}

fn validate_value(keys: QuotaKeys, key: &str, value: f64) -> Result<(), ApiError> {
    let Some((_, kind)) = keys.iter().find(|(name, _)| *name == key) else {
        return Err(invalid_request(format!("Invalid configuration key {key}")));
    };
    if !value.is_finite() {
        return Err(invalid_request(format!("Quota {key} must be a finite number")));
    }
    if value <= 0.0 {
        return Err(invalid_request(format!("Quota {key} must be greater than 0")));
    }
    let too_large = |kind| Err(invalid_request(format!("Proposed value for {key} is too large for {kind}.")));
    match kind {
        QuotaType::Double => return Ok(()),
        QuotaType::Int if value > f64::from(i32::MAX) => return too_large("an INT"),
        QuotaType::Long if value > i64::MAX as f64 => return too_large("a LONG"),
        QuotaType::Int | QuotaType::Long => {}
    }
    if (value % 1.0).abs() > 1e-6 {
        return Err(invalid_request(format!("{key} cannot be a fractional value.")));
    }
    Ok(())
}

/// One component of a DescribeClientQuotas filter.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FilterComponent {
    /// `user`, `client-id` or `ip`.
    pub entity_type: String,
    /// What to match: 0 for the name in `name`, 1 for the default entity, 2 for any.
    pub match_type: i8,
    /// Set only for match type 0.
    pub name: Option<String>,
}

/// Handles DescribeClientQuotas. Returns the entities that match every component. With `strict`, an entity must also
/// have no entity type besides those of the components.
pub fn describe<'a>(
    image: &'a MetadataImage,
    components: &[FilterComponent],
    strict: bool,
) -> Result<impl Iterator<Item = (&'a ottla_metadata::QuotaEntity, &'a imbl::OrdMap<String, f64>)>, ApiError> {
    let mut exact: BTreeMap<String, Option<String>> = BTreeMap::new();
    let mut any: BTreeSet<String> = BTreeSet::new();
    for component in components {
        let kind = component.entity_type.as_str();
        if kind.is_empty() {
            return Err(invalid_request("Invalid empty entity type."));
        }
        if exact.contains_key(kind) || any.contains(kind) {
            return Err(invalid_request(format!("Entity type {kind} cannot appear more than once in the filter.")));
        }
        if ![USER, CLIENT_ID, IP].contains(&kind) {
            return Err(ApiError::new(KafkaError::UnsupportedVersion, format!("Unsupported entity type {kind}")));
        }
        match (component.match_type, &component.name) {
            (0, None) => {
                return Err(invalid_request("Request specified MATCH_TYPE_EXACT, but set match string to null."));
            }
            (0, name) => {
                exact.insert(kind.to_owned(), name.clone());
            }
            (1, Some(_)) => {
                return Err(invalid_request(
                    "Request specified MATCH_TYPE_DEFAULT, but also specified a match string.",
                ));
            }
            (1, None) => {
                exact.insert(kind.to_owned(), None);
            }
            (2, Some(_)) => {
                return Err(invalid_request(
                    "Request specified MATCH_TYPE_SPECIFIED, but also specified a match string.",
                ));
            }
            (2, None) => {
                any.insert(kind.to_owned());
            }
            (other, _) => return Err(invalid_request(format!("Unknown match type {other}"))),
        }
    }
    let names = |kind: &str| exact.contains_key(kind) || any.contains(kind);
    if names(IP) && (names(USER) || names(CLIENT_ID)) {
        return Err(invalid_request(
            "Invalid entity filter component combination. IP filter component should not be used with user or clientId \
             filter component.",
        ));
    }
    Ok(image.client_quotas().filter(move |(entity, _)| {
        let find = |kind: &String| entity.iter().find(|(of, _)| of == kind).map(|(_, name)| name);
        (!strict || entity.len() == exact.len() + any.len())
            && exact.iter().all(|(kind, name)| find(kind) == Some(name))
            && any.iter().all(|kind| find(kind).is_some())
    }))
}

/// Sorts `entries` into the iteration order of a Java `HashMap` whose initial capacity is their number.
fn in_java_hash_map_order<T>(mut entries: Vec<(&str, T)>) -> Vec<(&str, T)> {
    let capacity = entries.len();
    ottla_java::hash_order_sized(&mut entries, capacity, |(name, _)| ottla_java::string_hash(name));
    entries
}
