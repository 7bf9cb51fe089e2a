//! Warns at startup about settings of the command line that a dynamic setting overrides.
//!
//! As in Kafka, a dynamic setting takes precedence. That is easy to miss with `min.insync.replicas`, whose first value
//! the controller stores as a dynamic setting. Startup continues, because an operator's change with `kafka-configs`
//! must not prevent the next restart. `ottla cluster` recognizes these warnings by this module's name.

use ottla_config::dynamic::{BrokerResource, usable};
use ottla_config::secrets::{is_secret, shown};
use ottla_config::{Origin, Scope, Settings, table};
use ottla_server::node::Node;
use ottla_server::node::configs::DynamicMaps;
use tracing::warn;

/// Call this after the node has caught up with the metadata log.
pub(super) fn log(node: &Node) {
    let dynamic = DynamicMaps::of(node.id, &node.metadata.image());
    for warning in warnings(node.id, &node.config.settings, &dynamic) {
        warn!("{warning}");
    }
}

fn warnings(node_id: i32, settings: &Settings, dynamic: &DynamicMaps) -> Vec<String> {
    // In order of precedence.
    let layers = [
        (usable(&dynamic.broker, BrokerResource::Own), format!("--entity-name {node_id}")),
        (usable(&dynamic.cluster, BrokerResource::Cluster), "--entity-default".to_owned()),
    ];
    let stored = || layers.iter().flat_map(|(map, entity)| map.iter().map(move |(name, value)| (name, value, entity)));
    let options = settings.iter().filter(|(_, setting)| matches!(setting.origin, Origin::Flag(_)));
    options
        .filter_map(|(key, setting)| {
            let (name, value, entity) = stored().find(|(name, ..)| replaces(name, key))?;
            (name != key || value.trim() != setting.value.trim()).then(|| {
                format!(
                    "{} on the command line has no effect, because the cluster has stored the dynamic setting {}. \
                     Change that with `kafka-configs --alter --entity-type brokers {entity}`.",
                    assignment(key, &setting.value),
                    assignment(name, value)
                )
            })
        })
        .collect()
}

/// Whether the dynamic setting `name` replaces the static setting `key`.
fn replaces(name: &str, key: &str) -> bool {
    name == key || table::find(Scope::Broker, name).is_some_and(|def| def.synonyms.iter().any(|it| it.name == key))
}

fn assignment(key: &str, value: &str) -> String {
    if is_secret(key) { format!("{key}=[hidden]") } else { format!("{key}={}", shown(key, value)) }
}

#[cfg(test)]
mod tests {
    use super::*;

    type Pairs<'a> = &'a [(&'a str, &'a str)];

    fn warnings_for(key: &str, value: &str, origin: Origin, broker: Pairs<'_>, cluster: Pairs<'_>) -> Vec<String> {
        let map =
            |pairs: Pairs<'_>| pairs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect();
        let mut settings = Settings::default();
        settings.set(key, value, origin);
        warnings(7, &settings, &DynamicMaps { broker: map(broker), cluster: map(cluster) })
    }

    fn flag() -> Origin {
        Origin::Flag(String::new())
    }

    #[test]
    fn an_overridden_option_is_reported_with_both_values_and_the_remedy() {
        assert_eq!(
            warnings_for("min.insync.replicas", "1", flag(), &[], &[("min.insync.replicas", "2")]),
            ["min.insync.replicas=1 on the command line has no effect, because the cluster has stored the dynamic \
              setting min.insync.replicas=2. Change that with `kafka-configs --alter --entity-type brokers \
              --entity-default`."]
        );
    }

    #[test]
    fn only_an_option_that_differs_from_the_value_in_effect_is_reported() {
        let key = "message.max.bytes";
        assert!(warnings_for(key, "1000", flag(), &[], &[]).is_empty());
        assert!(warnings_for(key, "1000", flag(), &[(key, "1000")], &[(key, "2000")]).is_empty());
        assert!(warnings_for(key, "1000", Origin::Sample, &[], &[(key, "2000")]).is_empty());
    }

    #[test]
    fn a_synonym_overrides_an_option() {
        let text = warnings_for("log.retention.hours", "1", flag(), &[("log.retention.ms", "5")], &[]).concat();
        assert!(text.contains("log.retention.ms=5") && text.contains("--entity-name 7"), "{text}");
    }

    #[test]
    fn secrets_are_hidden() {
        let key = "listener.name.ssl.ssl.key.password";
        let text = warnings_for(key, "first-secret", flag(), &[(key, "second-secret")], &[]).concat();
        assert!(text.contains(key) && !text.contains("-secret"), "{text}");
    }
}
