//! Looks keys up in the table.
//!
//! Invariant: each table of [`generated`] is sorted by name, so look-ups are binary searches.

use super::def::{ConfigDef, Scope, Type};
use super::{generated, schema_validation};

/// Returns the settings of a scope, sorted by name. The broker scope excludes [`generated::BROKER_DYNAMIC_ONLY`].
pub fn all(scope: Scope) -> &'static [ConfigDef] {
    match scope {
        Scope::Broker => generated::BROKER,
        Scope::Topic => generated::TOPIC,
        Scope::Group => generated::GROUP,
        Scope::ClientMetrics => generated::CLIENT_METRICS,
    }
}

/// A topic has this key while a broker writes the records of a seed to it. DescribeConfigs does not show it.
pub static SEEDING: ConfigDef = schema_validation::key("ottla.seeding", Type::String, "");

/// The key called `name` in `scope`: Kafka's, one of [`schema_validation::KEYS`], or [`SEEDING`].
pub fn find(scope: Scope, name: &str) -> Option<&'static ConfigDef> {
    let table = all(scope);
    let of_kafka = table.binary_search_by(|def| def.name.cmp(name)).ok().map(|i| &table[i]);
    let other = || schema_validation::find(name).or((name == SEEDING.name).then_some(&SEEDING));
    of_kafka.or_else(|| other().filter(|def| def.scope == scope))
}

/// The key called `name` among those that a broker only has dynamically.
pub fn find_dynamic_only(name: &str) -> Option<&'static ConfigDef> {
    generated::BROKER_DYNAMIC_ONLY.iter().find(|def| def.name == name)
}
