//! Kafka's documentation of each key, for DescribeConfigs.
//!
//! The texts are one string without pointers into it, so startup does not touch its pages. The first request for
//! documentation builds the index.

use super::def::Scope;
use super::schema_validation;
use std::collections::BTreeMap;
use std::sync::LazyLock;

/// Lines of scope, name and text, between tabs. A pilcrow stands for a line break.
const GENERATED: &str = include_str!("generated_documentation.tsv");

static INDEX: LazyLock<BTreeMap<(Scope, &str), String>> =
    LazyLock::new(|| GENERATED.lines().filter_map(parse_line).collect());

/// `AbstractConfig.documentationOf`. As in Kafka, a listener's own key has no documentation.
pub fn of(scope: Scope, name: &str) -> Option<String> {
    let own = || schema_validation::documentation(name).filter(|_| scope == Scope::Topic).map(str::to_owned);
    INDEX.get(&(scope, name)).cloned().or_else(own)
}

fn parse_line(line: &str) -> Option<((Scope, &str), String)> {
    let (scope, rest) = line.split_once('\t')?;
    let (name, text) = rest.split_once('\t')?;
    let scope = match scope {
        "Broker" => Scope::Broker,
        "Topic" => Scope::Topic,
        "Group" => Scope::Group,
        "ClientMetrics" => Scope::ClientMetrics,
        _ => return None,
    };
    Some(((scope, name), text.replace('¶', "\n")))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::table;

    #[test]
    fn every_line_is_read_and_every_public_key_has_a_text() {
        assert_eq!(INDEX.len(), GENERATED.lines().count() - 1);
        assert!(INDEX.keys().all(|(scope, name)| table::find(*scope, name).is_some()));
        for scope in [Scope::Broker, Scope::Topic, Scope::Group, Scope::ClientMetrics] {
            for def in table::all(scope).iter().filter(|def| !def.internal) {
                assert!(of(scope, def.name).is_some_and(|text| !text.contains('¶')), "{}", def.name);
            }
        }
        assert!(schema_validation::KEYS.iter().all(|def| of(Scope::Topic, def.name).is_some()));
    }
}
