//! Names the rule of `--strict` behind an error, so that a report can tell it from a mistake with the same error code.
//!
//! The names are those of `docs/reference/strict.md`. The rules for logins, ACLs and the schema registry are absent, because
//! their own messages mention `--strict`.

use ottla_base::errors::KafkaError;
use ottla_config::strict::Strictness;

/// What strict mode hides for a moment after its first use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FirstUse {
    /// All topics that have failed in the request.
    Topics,
    /// The internal topic of the request's coordinator.
    Coordinator,
    ProducerIds,
}

/// Returns the cause of an error that strict mode returns to correct clients, and that ends when they retry.
/// `was_hidden` says what was hidden when the request arrived.
pub fn retriable_cause(api: &str, error: KafkaError, was_hidden: impl Fn(FirstUse) -> bool) -> Option<String> {
    use KafkaError::*;
    let (when, rule) = match (api, error) {
        ("Metadata", UnknownTopicOrPartition | LeaderNotAvailable) if was_hidden(FirstUse::Topics) => {
            ("while it auto-creates a topic", "auto-creation")
        }
        ("FindCoordinator", CoordinatorNotAvailable)
        | ("OffsetFetch" | "OffsetCommit" | "DescribeGroups", NotCoordinator)
            if was_hidden(FirstUse::Coordinator) =>
        {
            ("at the first use of a coordinator", "first-coordinator")
        }
        ("InitProducerId", CoordinatorLoadInProgress) if was_hidden(FirstUse::ProducerIds) => {
            ("for a broker's first producer id", "first-producer-id")
        }
        ("InitProducerId", ConcurrentTransactions) => {
            ("until the previous transaction has ended", "abort-at-init or immediate-markers")
        }
        (_, ConcurrentTransactions) => ("until the previous transaction's markers are written", "immediate-markers"),
        _ => return Option::None,
    };
    Some(format!("like Kafka, strict mode returns this error {when} (rule {rule}). The client must retry"))
}

/// Returns the rules that can cause a lasting error. The same error can also have a cause that is independent of them.
pub fn possible_rules(api: &str, error: KafkaError, strictness: Strictness) -> Option<&'static str> {
    use KafkaError::*;
    let has_release = strictness.release().is_some();
    Some(match (api, error) {
        _ if !strictness.is_strict() => return Option::None,
        ("ConsumerGroupHeartbeat" | "StreamsGroupHeartbeat", UnreleasedInstanceId) => "static-rejoin",
        ("ConsumerGroupHeartbeat" | "ShareGroupHeartbeat" | "DeleteGroups", UnknownServerError) => "split-group-writes",
        ("StreamsGroupHeartbeat", UnknownServerError) => "early-streams-endpoint or split-group-writes",
        ("ListOffsets", InvalidRecord) => "large-record-search",
        ("Produce", NotEnoughReplicas) if strictness.is_before(3, 7) => "capped-min-isr",
        ("CreateTopics" | "AlterConfigs" | "IncrementalAlterConfigs", InvalidConfig) => {
            if has_release {
                "extra-topic-settings or newer-topic-settings"
            } else {
                "extra-topic-settings"
            }
        }
        _ => return Option::None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use ottla_config::strict::Leniency;
    use std::collections::BTreeSet;

    #[test]
    fn a_first_use_is_the_cause_only_while_it_is_hidden() {
        let cause = |hidden| retriable_cause("Metadata", KafkaError::UnknownTopicOrPartition, |it| it == hidden);
        assert!(cause(FirstUse::Topics).unwrap().contains("(rule auto-creation)"));
        assert_eq!(cause(FirstUse::Coordinator), None);
        assert_eq!(retriable_cause("Produce", KafkaError::UnknownTopicOrPartition, |_| true), None);
        assert_eq!(possible_rules("ListOffsets", KafkaError::InvalidRecord, Strictness::default()), None);
    }

    #[test]
    fn every_named_rule_exists() {
        let apis = "Metadata FindCoordinator InitProducerId ConsumerGroupHeartbeat StreamsGroupHeartbeat ListOffsets \
                    Produce CreateTopics";
        let mut names = BTreeSet::new();
        for (api, error) in
            apis.split(' ').flat_map(|api| (-1..200).filter_map(KafkaError::from_code).map(move |it| (api, it)))
        {
            let cause = retriable_cause(api, error, |_| true);
            let certain = cause.as_ref().and_then(|it| it.split_once("(rule ")?.1.split(')').next());
            let rules = certain.or(possible_rules(api, error, Strictness::strict(Some("3.6"))));
            names.extend(rules.into_iter().flat_map(|it| it.split(" or ")).map(str::to_owned));
        }
        assert_eq!(names.len(), 12, "{names:?}");
        names.retain(|name| Leniency::ALL.iter().all(|it| it.name() != name));
        assert!(names.is_empty(), "{names:?}");
    }
}
