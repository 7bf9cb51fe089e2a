//! Quotas of users, clients and addresses (KIP-546).

use super::check_all;
use crate::{Client, Error, Result, To, text};
use ottla_protocol::messages::alter_client_quotas_request::{EntityData, EntryData, OpData};
use ottla_protocol::messages::describe_client_quotas_request::ComponentData;
use ottla_protocol::messages::{AlterClientQuotasRequest, DescribeClientQuotasRequest};

/// A quota entity: pairs of a type (`user`, `client-id` or `ip`) and a name. `None` names the default entity.
pub type Entity = Vec<(String, Option<String>)>;

#[derive(Clone, Copy, Debug)]
pub enum Match<'a> {
    Name(&'a str),
    Default,
    Any,
}

#[derive(Clone, Debug)]
pub struct Quotas {
    pub entity: Entity,
    pub values: Vec<(String, f64)>,
}

impl Client {
    /// Returns the quotas of the matching entities that have exactly the filter's types.
    pub async fn describe_quotas(&self, filter: &[(&str, Match<'_>)]) -> Result<Vec<Quotas>> {
        let components = filter.iter().map(|(entity_type, wanted)| {
            let (match_type, name) = match wanted {
                Match::Name(name) => (0, Some(text(name))),
                Match::Default => (1, None),
                Match::Any => (2, None),
            };
            ComponentData::default().with_entity_type(text(entity_type)).with_match_type(match_type).with_match(name)
        });
        let request = DescribeClientQuotasRequest::default().with_components(components.collect()).with_strict(true);
        let response = self.broker_call("describeClientQuotas", To::Any)?.send(&request).await?;
        Error::check(response.error_code, response.error_message.as_deref())?;
        let quotas = response.entries.iter().flatten().map(|entry| {
            let parts = entry.entity.iter();
            Quotas {
                entity: parts
                    .map(|it| (it.entity_type.to_string(), it.entity_name.as_deref().map(str::to_owned)))
                    .collect(),
                values: entry.values.iter().map(|it| (it.key.to_string(), it.value)).collect(),
            }
        });
        Ok(quotas.collect())
    }

    /// Sets the quotas that have a value and removes the others.
    pub async fn alter_quotas(&self, entity: &Entity, changes: &[(&str, Option<f64>)]) -> Result<()> {
        let parts = entity.iter().map(|(entity_type, name)| {
            EntityData::default().with_entity_type(text(entity_type)).with_entity_name(name.as_deref().map(text))
        });
        let ops = changes.iter().map(|(key, value)| {
            OpData::default().with_key(text(key)).with_value(value.unwrap_or_default()).with_remove(value.is_none())
        });
        let entry = EntryData::default().with_entity(parts.collect()).with_ops(ops.collect());
        let request = AlterClientQuotasRequest::default().with_entries(vec![entry]);
        let response = self.broker_call("alterClientQuotas", To::Any)?.send(&request).await?;
        check_all(1, response.entries.iter().map(|it| (it.error_code, &it.error_message)))
    }
}
