//! The settings of the source's registry, such as the compatibility levels of its subjects and contexts.

use super::lookups::Lookups;
use super::omission::Omission;
use ottla_kafka_tools::console::schemas::registry::in_context_of;
use serde_json::{Map, Value};
use std::collections::BTreeMap;

/// The name of the level in a request.
pub(crate) const LEVEL: &str = "compatibility";
/// The level of a registry that nobody has configured.
pub(crate) const DEFAULT_LEVEL: &str = "BACKWARD";

/// The settings of a subject or a context, as a request sets them.
pub(crate) type Config = Map<String, Value>;

/// A scope is a subject, or a context such as `:.team:`. The default context is the empty text.
#[derive(Default)]
pub(super) struct RegistrySettings {
    /// A subject has its own settings, and a context all that are in force in it.
    pub by_scope: BTreeMap<String, Config>,
    /// The scopes that could not be read, each with the reason.
    unknown: BTreeMap<String, String>,
}

impl RegistrySettings {
    /// Reading them needs a permission of its own, and records can be read without it. So a failure is an omission.
    pub(super) async fn add(&mut self, lookups: &Lookups, scope: &str) {
        if self.by_scope.contains_key(scope) || self.unknown.contains_key(scope) {
            return;
        }
        let (path, query) = request(scope);
        match lookups.get(&path, query).await {
            Ok(response) => self.by_scope.extend(config_of(response).map(|it| (scope.to_owned(), it))),
            Err(why) => self.unknown.extend([(scope.to_owned(), why.to_string())]),
        }
    }

    /// Returns the level that a seed must give to a subject. A seed has no global level, so an inherited one counts.
    pub(super) fn seeded_level(&self, subject: &str) -> Option<&str> {
        let level = |scope: &str| self.by_scope.get(scope)?.get(LEVEL)?.as_str();
        level(subject).or_else(|| level(&in_context_of(subject, "")).filter(|it| *it != DEFAULT_LEVEL))
    }

    pub(super) fn omission(&self) -> Option<Omission> {
        let (scopes, why) = (self.unknown.keys().map(|it| name_of(it)), self.unknown.values().next()?);
        Some(Omission::UnknownCompatibility { scopes: scopes.collect(), why: why.clone() })
    }
}

pub(crate) fn is_context(scope: &str) -> bool {
    scope == in_context_of(scope, "")
}

/// Names a scope in a message.
pub(crate) fn name_of(scope: &str) -> String {
    match scope {
        "" => "the registry".to_owned(),
        _ if is_context(scope) => format!("context {scope}"),
        _ => format!("subject {scope}"),
    }
}

/// Returns the path of a scope's settings, and the query that reads them.
pub(crate) fn request(scope: &str) -> (Vec<&str>, &'static [(&'static str, &'static str)]) {
    let path = ["config", scope].into_iter().filter(|it| !it.is_empty()).collect();
    (path, if is_context(scope) { &[("defaultToGlobal", "true")] } else { &[] })
}

/// Converts a response, which has another name for the level.
pub(crate) fn config_of(response: Value) -> Option<Config> {
    let Value::Object(fields) = response else { return None };
    let renamed =
        |(name, value): (String, _)| (if name == "compatibilityLevel" { LEVEL.to_owned() } else { name }, value);
    Some(fields.into_iter().filter(|(_, value)| !value.is_null()).map(renamed).collect())
}
