//! The configuration of topics, brokers, loggers, groups and client metrics.

use super::{check_all, missing_result};
use crate::{Client, Error, Result, To, text};
use ottla_base::errors::codes;
use ottla_protocol::messages::describe_configs_request::DescribeConfigsResource;
use ottla_protocol::messages::describe_configs_response::DescribeConfigsResourceResult;
use ottla_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use ottla_protocol::messages::{
    DescribeConfigsRequest, IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse, ListConfigResourcesRequest,
};
use std::collections::BTreeMap;

/// The type of a configuration resource, with the codes of Java's `ConfigResource.Type`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Topic = 2,
    Broker = 4,
    BrokerLogger = 8,
    ClientMetrics = 16,
    Group = 32,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Resource {
    pub kind: Kind,
    /// The name of the resource. It is empty for the default configuration of all brokers.
    pub name: String,
}

impl Resource {
    /// Returns the node to query. Only a broker itself knows its own configuration.
    fn owner(&self) -> To<'static> {
        match (self.kind, self.name.parse()) {
            (Kind::Broker | Kind::BrokerLogger, Ok(id)) => To::Node(id),
            _ => To::Any,
        }
    }

    /// Returns the source of values that are set dynamically on this resource.
    pub fn dynamic_source(&self) -> Source {
        Source(match self.kind {
            Kind::Topic => 1,
            Kind::Broker if self.name.is_empty() => 3,
            Kind::Broker => 2,
            Kind::BrokerLogger => 6,
            Kind::ClientMetrics => 7,
            Kind::Group => 8,
        })
    }
}

/// Where a value comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Source(i8);

impl Source {
    pub const DEFAULT: Source = Source(5);

    /// Returns the name that Java's `ConfigEntry.ConfigSource` has for this source.
    pub fn name(self) -> &'static str {
        match self.0 {
            1 => "DYNAMIC_TOPIC_CONFIG",
            2 => "DYNAMIC_BROKER_CONFIG",
            3 => "DYNAMIC_DEFAULT_BROKER_CONFIG",
            4 => "STATIC_BROKER_CONFIG",
            5 => "DEFAULT_CONFIG",
            6 => "DYNAMIC_BROKER_LOGGER_CONFIG",
            7 => "DYNAMIC_CLIENT_METRICS_CONFIG",
            8 => "DYNAMIC_GROUP_CONFIG",
            _ => "UNKNOWN",
        }
    }
}

#[derive(Clone, Debug)]
pub struct Entry {
    pub name: String,
    pub value: Option<String>,
    pub source: Source,
    pub sensitive: bool,
    /// The settings that could supply the value, in order of precedence.
    pub synonyms: Vec<Entry>,
}

/// Formats the entry as `name=value`, as Java does.
impl std::fmt::Display for Entry {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}={}", self.name, self.value.as_deref().unwrap_or("null"))
    }
}

/// An `AlterConfigOp` without the setting's name. The controller applies `Append` and `Subtract` to the current list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change {
    Set(String),
    Delete,
    Append(Vec<String>),
    Subtract(Vec<String>),
}

impl Client {
    /// Returns one result for each resource, in the same order.
    pub async fn describe_configs(&self, resources: &[Resource]) -> Vec<Result<Vec<Entry>>> {
        self.describe_config_properties(resources, None).await
    }

    /// Describes the configuration of each resource: only `keys`, or all keys if that is `None`.
    pub async fn describe_config_properties(
        &self,
        resources: &[Resource],
        keys: Option<&[&str]>,
    ) -> Vec<Result<Vec<Entry>>> {
        let mut results = Vec::new();
        for together in resources.chunk_by(|a, b| a.owner() == b.owner()) {
            match self.describe_configs_at(together[0].owner(), together, keys).await {
                Ok(described) => results.extend(described),
                Err(error) => results.extend(together.iter().map(|_| Err(error.clone()))),
            }
        }
        results
    }

    async fn describe_configs_at(
        &self,
        to: To<'_>,
        resources: &[Resource],
        keys: Option<&[&str]>,
    ) -> Result<Vec<Result<Vec<Entry>>>> {
        let asked = resources.iter().map(|it| {
            DescribeConfigsResource::default()
                .with_resource_type(it.kind as i8)
                .with_resource_name(text(&it.name))
                .with_configuration_keys(keys.map(|keys| keys.iter().copied().map(text).collect()))
        });
        let request = DescribeConfigsRequest::default().with_resources(asked.collect()).with_include_synonyms(true);
        let response = self.call("describeConfigs", to).send(&request).await?;
        let mut results = BTreeMap::new();
        results.extend(response.results.iter().map(|it| ((it.resource_type, it.resource_name.as_str()), it)));
        let entries = |resource: &Resource| {
            let result = results.get(&(resource.kind as i8, resource.name.as_str())).ok_or_else(missing_result)?;
            Error::check(result.error_code, result.error_message.as_deref())?;
            Ok(result.configs.iter().map(entry).collect())
        };
        Ok(resources.iter().map(entries).collect())
    }

    /// Sets the entries that have a value and deletes those with `None`. Other settings are unchanged.
    pub async fn alter_configs(&self, resource: &Resource, changes: &[(String, Option<String>)]) -> Result<()> {
        let change = |value: &Option<String>| value.clone().map_or(Change::Delete, Change::Set);
        let changes: Vec<_> = changes.iter().map(|(key, value)| (key.as_str(), change(value))).collect();
        self.change_configs(resource, &changes).await
    }

    /// Applies the changes atomically. Each setting may appear only once.
    pub async fn change_configs(&self, resource: &Resource, changes: &[(&str, Change)]) -> Result<()> {
        self.send_changes(resource, changes, IncrementalAlterConfigsRequest::default()).await
    }

    /// Returns the error that [`Client::change_configs`] would return, and changes nothing.
    pub async fn validate_configs(&self, resource: &Resource, changes: &[(&str, Change)]) -> Result<()> {
        self.send_changes(resource, changes, IncrementalAlterConfigsRequest::default().with_validate_only(true)).await
    }

    async fn send_changes(
        &self,
        resource: &Resource,
        changes: &[(&str, Change)],
        request: IncrementalAlterConfigsRequest,
    ) -> Result<()> {
        let configs = changes.iter().map(|(key, change)| {
            let (operation, value) = match change {
                Change::Set(value) => (0, value.clone()),
                Change::Delete => (1, String::new()),
                Change::Append(items) => (2, items.join(",")),
                Change::Subtract(items) => (3, items.join(",")),
            };
            AlterableConfig::default()
                .with_name(text(key))
                .with_config_operation(operation)
                .with_value(Some(text(&value)))
        });
        let altered = AlterConfigsResource::default()
            .with_resource_type(resource.kind as i8)
            .with_resource_name(text(&resource.name))
            .with_configs(configs.collect());
        let request = request.with_resources(vec![altered]);
        // A broker validates a change to its own configuration and forwards it. Controllers do not forward requests.
        let to = if self.config().to_controllers && resource.kind == Kind::Broker { To::Any } else { resource.owner() };
        let code = |response: &IncrementalAlterConfigsResponse| {
            response.responses.first().map_or(codes::NONE, |it| it.error_code)
        };
        let response = self.call("incrementalAlterConfigs", to).send_with(&|_| request.clone(), &code).await?;
        check_all(1, response.responses.iter().map(|it| (it.error_code, &it.error_message)))
    }

    /// Lists the names of the resources of one type (KIP-1142).
    pub async fn list_config_resources(&self, kind: Kind) -> Result<Vec<String>> {
        // Version 0 has no type filter and lists only client metrics.
        let versions = i16::from(kind != Kind::ClientMetrics)..=i16::MAX;
        let request = |version| {
            ListConfigResourcesRequest::default()
                .with_resource_types(Vec::from_iter((version > 0).then_some(kind as i8)))
        };
        let call = self.broker_call("listConfigResources", To::Any)?.versions(versions);
        let response = call.send_with(&request, &|_| codes::NONE).await?;
        Error::check(response.error_code, None)?;
        Ok(response.config_resources.iter().map(|it| it.resource_name.to_string()).collect())
    }
}

fn entry(config: &DescribeConfigsResourceResult) -> Entry {
    let of = |name: &str, value: Option<&str>, source| Entry {
        name: name.to_owned(),
        value: value.map(str::to_owned),
        source: Source(source),
        sensitive: config.is_sensitive,
        synonyms: Vec::new(),
    };
    let synonyms = config.synonyms.iter().map(|it| of(&it.name, it.value.as_deref(), it.source)).collect();
    Entry { synonyms, ..of(&config.name, config.value.as_deref(), config.config_source) }
}
