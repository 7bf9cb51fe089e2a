//! The configurations of topics, brokers, loggers, client metrics and groups.

use ottla_base::errors::codes;
use ottla_client::admin::configs::{Kind, Resource};
use ottla_client::{Client, Error};
use ottla_controller::topics::validate_topic_name;

use super::changes::Changes;
use super::entities::Entities;
use crate::failure::{Outcome, executed};
use crate::jdk;
use crate::jopt::Options;

pub(super) async fn describe(client: &Client, kind: Kind, entities: &Entities<'_>, options: &Options) -> Outcome {
    let (all, singular) = (options.has("all"), entities.singular());
    let names = match entities.names.first() {
        None => list(client, kind).await?.names,
        Some(&name) => {
            if kind == Kind::Topic {
                validate_topic_name(name)
                    .map_err(|why| Error::with(codes::INVALID_TOPIC_EXCEPTION, why.message.unwrap_or_default()))?;
            }
            if !all && list(client, kind).await?.is_missing(name) {
                outln!("The {singular} '{name}' doesn't exist and doesn't have dynamic config.");
                return Ok(());
            }
            vec![name.to_owned()]
        }
    };
    let resources: Vec<_> = names.into_iter().map(|name| Resource { kind, name }).collect();
    for (resource, entries) in resources.iter().zip(client.describe_configs(&resources).await) {
        match resource.name.as_str() {
            "" => outln!("Default configs for {} in the cluster are:", entities.types[0]),
            name => outln!("{} configs for {singular} {name} are:", if all { "All" } else { "Dynamic" }),
        }
        let mut entries = entries.map_err(executed)?;
        entries.retain(|entry| all || entry.source == resource.dynamic_source());
        entries.sort_by_cached_key(|entry| entry.name.clone());
        for entry in entries {
            let synonyms = jdk::join(entry.synonyms.iter().map(|it| format!("{}:{it}", it.source.name())), ", ");
            outln!("  {entry} sensitive={} synonyms={{{synonyms}}}", entry.sensitive);
        }
    }
    Ok(())
}

struct Listing {
    names: Vec<String>,
    /// Whether `names` has every resource. Older brokers do not list the groups that have nothing but a configuration.
    is_complete: bool,
}

impl Listing {
    fn is_missing(&self, name: &str) -> bool {
        self.is_complete && !self.names.iter().any(|known| known == name)
    }
}

async fn list(client: &Client, kind: Kind) -> Outcome<Listing> {
    let names = match kind {
        Kind::Topic => {
            jdk::hash_set(client.list_topics().await.map_err(executed)?.into_iter().map(|it| it.name).collect())
        }
        Kind::Broker | Kind::BrokerLogger => {
            let mut nodes = client.nodes("listNodes").await.map_err(executed)?;
            jdk::hash_order(&mut nodes, |node| node.id);
            nodes.iter().map(|node| node.id.to_string()).chain([String::new()]).collect()
        }
        Kind::ClientMetrics => client.list_config_resources(kind).await.map_err(executed)?,
        Kind::Group => return list_groups(client).await,
    };
    Ok(Listing { names, is_complete: true })
}

async fn list_groups(client: &Client) -> Outcome<Listing> {
    let groups = client.list_groups(&[], &[]).await.map_err(executed)?;
    let names = jdk::hash_set(groups.into_iter().map(|group| group.id).collect());
    match client.list_config_resources(Kind::Group).await {
        Ok(mut configured) => {
            configured.retain(|name| !names.contains(name));
            Ok(Listing { names: [names, configured].concat(), is_complete: true })
        }
        Err(Error { code: codes::UNSUPPORTED_VERSION | codes::CLUSTER_AUTHORIZATION_FAILED, .. }) => {
            Ok(Listing { names, is_complete: false })
        }
        Err(error) => Err(error.into()),
    }
}

pub(super) async fn alter(client: &Client, kind: Kind, name: &str, changes: &Changes) -> Outcome {
    let resource = Resource { kind, name: name.to_owned() };
    if kind == Kind::BrokerLogger {
        let loggers = client.describe_configs(std::slice::from_ref(&resource)).await.remove(0).map_err(executed)?;
        let unknown: Vec<_> = changes.keys().filter(|key| !loggers.iter().any(|logger| logger.name == *key)).collect();
        if !unknown.is_empty() {
            return Err(
                Error::with(codes::INVALID_CONFIG, format!("Invalid broker logger(s): {}", unknown.join(","))).into()
            );
        }
    }
    let deleted = changes.deleted.iter().map(|key| (key.clone(), None));
    let added = changes.added.iter().map(|(key, value)| (key.clone(), Some(value.clone())));
    match client.alter_configs(&resource, &Vec::from_iter(deleted.chain(added))).await {
        Err(error) if error.code == codes::UNSUPPORTED_VERSION => super::reject(
            "The INCREMENTAL_ALTER_CONFIGS API is not supported by the cluster. The API is supported starting from \
             version 2.3.0. You may want to use an older version of this tool to interact with your cluster, or \
             upgrade your brokers to version 2.3.0 or newer to avoid this error.",
        ),
        altered => Ok(altered.map_err(executed)?),
    }
}
