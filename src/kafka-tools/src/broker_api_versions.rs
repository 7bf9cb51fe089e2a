//! `kafka-broker-api-versions`: lists the APIs of every broker. It is often used as a health check, and does not retry.

use crate::failure::{Exception, Outcome};
use crate::generated::BROKER_API_VERSIONS;
use crate::jopt::Options;
use crate::operations::traced;
use crate::{connect, jdk};
use ottla_client::Node;
use ottla_protocol::api::{APIS, Api, Listener};
use ottla_protocol::messages::api_versions_response::ApiVersion;
use std::collections::BTreeMap;
use std::time::Duration;

const PAUSE: Duration = Duration::from_millis(50);
/// The APIs of ZooKeeper-based brokers. Kafka 4 knows their names but supports no version of them.
const REMOVED_APIS: [(i16, &str); 4] =
    [(4, "LeaderAndIsr"), (5, "StopReplica"), (6, "UpdateMetadata"), (7, "ControlledShutdown")];

pub(crate) async fn main(args: Vec<String>) -> Outcome {
    traced(execute(&args).await)
}

async fn execute(args: &[String]) -> Outcome {
    let options = Options::parse(&BROKER_API_VERSIONS, args)?;
    options.help_or_version()?;
    options.require(&["bootstrap-server"])?;
    let mut properties = connect::properties_of(&options)?;
    properties.insert("client.id".into(), "admin-1".into());
    properties.entry("request.timeout.ms".into()).or_insert_with(|| "5000".into());
    // Kafka's tool uses its own client, so its errors are not wrapped like those of the admin client.
    let client = connect::admin(properties).await.map_err(|error| error.cause.as_deref().unwrap_or(&error).clone())?;
    let unreached =
        |_| Exception::runtime(format!("Request METADATA failed on brokers {}", jdk::list(&client.config().bootstrap)));
    let mut brokers = loop {
        match client.probe_brokers().await.map_err(unreached)? {
            none if none.is_empty() => tokio::time::sleep(PAUSE).await,
            brokers => break brokers,
        }
    };
    jdk::hash_order(&mut brokers, |(node, _)| hash_code(node));
    for (node, versions) in brokers {
        match versions {
            Ok(versions) => outln!("{node} -> {}", table(&versions.api_keys)),
            Err(error) => outln!("{node} -> ERROR: {error}"),
        }
    }
    Ok(())
}

/// Computes Java's `Node.hashCode`.
fn hash_code(node: &Node) -> i32 {
    const NOT_FENCED: i32 = 1237;
    let rack = node.rack.as_deref().map_or(0, jdk::string_hash);
    let parts = [jdk::string_hash(&node.host), node.id, node.port, rack, NOT_FENCED];
    parts.into_iter().fold(1, |hash: i32, part| hash.wrapping_mul(31).wrapping_add(part))
}

/// Formats one line for each API that the node offers or that a Kafka broker supports.
pub(crate) fn table(offered: &[ApiVersion]) -> String {
    let mut lines = BTreeMap::new();
    for api in APIS.iter().filter(|api| api.listeners.contains(&Listener::Broker)) {
        lines.insert(api.key, format!("{}({}): UNSUPPORTED", api.name, api.key));
    }
    lines.extend(offered.iter().map(|api| (api.api_key, line(api))));
    format!("(\n\t{}\n)", jdk::join(lines.values(), ",\n\t"))
}

fn line(offered: &ApiVersion) -> String {
    let ApiVersion { api_key: key, min_version: min, max_version: max, .. } = *offered;
    let range = if min == max { min.to_string() } else { format!("{min} to {max}") };
    let (name, verdict) = match (Api::of(key), REMOVED_APIS.iter().find(|(removed, _)| *removed == key)) {
        (Some(api), _) if api.max_version < min => (api.name, "unusable: node too new".to_owned()),
        (Some(api), _) if max < api.min_version => (api.name, "unusable: node too old".to_owned()),
        (Some(api), _) => (api.name, format!("usable: {}", max.min(api.max_version))),
        (None, Some((_, name))) => (*name, "unusable: node too new".to_owned()),
        (None, None) => return format!("UNKNOWN({key}): {range}"),
    };
    format!("{name}({key}): {range} [{verdict}]")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unusable_and_unknown_apis_are_marked() {
        for (api_key, min_version, max_version, expected) in [
            (1, 0, 3, "Fetch(1): 0 to 3 [unusable: node too old]"),
            (1, 0, 11, "Fetch(1): 0 to 11 [usable: 11]"),
            (1, 99, 99, "Fetch(1): 99 [unusable: node too new]"),
            (4, 0, 7, "LeaderAndIsr(4): 0 to 7 [unusable: node too new]"),
            (10_000, 0, 1, "UNKNOWN(10000): 0 to 1"),
        ] {
            assert_eq!(
                line(
                    &ApiVersion::default()
                        .with_api_key(api_key)
                        .with_min_version(min_version)
                        .with_max_version(max_version)
                ),
                expected
            );
        }
    }
}
