//! The quotas of users, clients and addresses.

use ottla_base::errors::codes;
use ottla_client::admin::quotas::{Entity, Match, Quotas};
use ottla_client::{Client, Error};
use ottla_java::parse_double;

use super::changes::Changes;
use super::credentials::is_mechanism;
use super::entities::Entities;
use super::reject;
use crate::failure::{Outcome, executed};
use crate::jdk::{self, string_hash};

const CLIENT_QUOTAS: [&str; 4] =
    ["producer_byte_rate", "consumer_byte_rate", "request_percentage", "controller_mutation_rate"];

pub(super) async fn describe(client: &Client, entities: &Entities<'_>) -> Outcome {
    let mut found = fetch(client, entities).await?;
    jdk::hash_order_sized(&mut found, 0, |quotas| entity_hash(&quotas.entity));
    for Quotas { entity, mut values } in found {
        let title = |(entity_type, title)| match entity.iter().find(|part| part.0 == entity_type)?.1.as_deref() {
            None | Some("") => Some(format!("the default {title}")),
            Some(name) => Some(format!("{title} '{name}'")),
        };
        let titles =
            [("user", "user-principal"), ("client-id", "client-id"), ("ip", "ip")].into_iter().filter_map(title);
        jdk::hash_order_sized(&mut values, 0, |(key, _)| string_hash(key));
        let values = values.iter().map(|(key, value)| format!("{key}={}", jdk::double(*value)));
        outln!("Quota configs for {} are {}", jdk::join(titles, ", "), jdk::join(values, ", "));
    }
    Ok(())
}

/// Computes Java's `ClientQuotaEntity.hashCode`.
fn entity_hash(entity: &Entity) -> i32 {
    let parts =
        entity.iter().map(|(entity_type, name)| string_hash(entity_type) ^ name.as_deref().map_or(0, string_hash));
    parts.fold(31, i32::wrapping_add)
}

/// Rejects settings that do not apply to this type of entity.
pub(super) fn check_keys(entities: &Entities, changes: &Changes) -> Outcome {
    let (what, whose, separator, allows): (_, _, _, fn(&str) -> bool) = match entities.types[..] {
        ["ips"] => ("connection quota", "ips", ", ", |key| key == "connection_creation_rate"),
        ["users"] => {
            ("quota and SCRAM credential", "users", ",", |key| CLIENT_QUOTAS.contains(&key) || is_mechanism(key))
        }
        _ => ("quota", "clients", ",", |key| CLIENT_QUOTAS.contains(&key)),
    };
    let keys: Vec<_> = changes.keys().collect();
    // For IP addresses, Kafka reports added and deleted settings in one message.
    let (deleted, added) = keys.split_at(if whose == "ips" { 0 } else { changes.deleted.len() });
    for (verb, keys) in [("added", added), ("deleted", deleted)] {
        let unexpected = jdk::hash_set(keys.iter().filter(|key| !allows(key)).map(|key| key.to_string()).collect());
        if !unexpected.is_empty() {
            return reject(format!(
                "Only {what} configs can be {verb} for '{whose}' using --bootstrap-server. Unexpected config names: {}",
                unexpected.join(separator)
            ));
        }
    }
    Ok(())
}

pub(super) async fn alter(client: &Client, entities: &Entities<'_>, changes: &Changes) -> Outcome {
    let present = fetch(client, entities).await?.pop().map(|quotas| quotas.values).unwrap_or_default();
    let absent: Vec<_> = changes.deleted.iter().filter(|key| !present.iter().any(|(known, _)| known == *key)).collect();
    if !absent.is_empty() {
        return Err(Error::with(codes::INVALID_CONFIG, format!("Invalid config(s): {}", jdk::join(absent, ","))).into());
    }
    let mut operations = Vec::new();
    for (key, text) in &changes.added {
        let Some(value) = parse_double(text.trim()) else {
            return reject(format!("Cannot parse quota configuration value for {key}: {text}"));
        };
        operations.push((key.as_str(), Some(value)));
    }
    operations.extend(changes.deleted.iter().map(|key| (key.as_str(), None)));
    let names = entities.names.iter().map(|name| (!name.is_empty()).then(|| name.to_string()));
    let entity = protocol_types(entities).map(str::to_owned).zip(names).collect();
    Ok(client.alter_quotas(&entity, &operations).await.map_err(executed)?)
}

async fn fetch(client: &Client, entities: &Entities<'_>) -> Outcome<Vec<Quotas>> {
    if entities.names.len() > entities.types.len() {
        return reject("More entity names specified than entity types");
    }
    let names = entities.names.iter().map(|name| if name.is_empty() { Match::Default } else { Match::Name(name) });
    let filter: Vec<_> = protocol_types(entities).zip(names.chain(std::iter::repeat(Match::Any))).collect();
    Ok(client.describe_quotas(&filter).await.map_err(executed)?)
}

fn protocol_types(entities: &Entities) -> impl Iterator<Item = &'static str> {
    entities.types.iter().map(|entity_type| match *entity_type {
        "users" => "user",
        "clients" => "client-id",
        _ => "ip",
    })
}
