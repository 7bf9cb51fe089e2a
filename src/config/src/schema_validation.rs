//! Confluent's topic keys for schema validation at the broker. Apache Kafka does not have them.
//!
//! Invariant: [`super::table::find`] knows these keys and [`super::table::all`] does not list them, so a topic shows
//! them only where they are set.

use super::def::{ConfigDef, Default, DynamicMode, Importance, Scope, Type, Validator};
use super::value::{ConfigError, Value, parse_value};
use std::collections::BTreeMap;

const KEY_VALIDATION: ConfigDef = key("confluent.key.schema.validation", Type::Boolean, "false");
const VALUE_VALIDATION: ConfigDef = key("confluent.value.schema.validation", Type::Boolean, "false");
const KEY_STRATEGY: ConfigDef = strategy_key("confluent.key.subject.name.strategy");
const VALUE_STRATEGY: ConfigDef = strategy_key("confluent.value.subject.name.strategy");
const CONTEXT: ConfigDef = key("confluent.schema.validation.context.name", Type::String, DEFAULT_CONTEXT);

/// The definitions, sorted by name.
pub(crate) static KEYS: [ConfigDef; 5] = [KEY_VALIDATION, KEY_STRATEGY, CONTEXT, VALUE_VALIDATION, VALUE_STRATEGY];

const TOPIC_NAME: &str = "io.confluent.kafka.serializers.subject.TopicNameStrategy";
const RECORD_NAME: &str = "io.confluent.kafka.serializers.subject.RecordNameStrategy";
const TOPIC_RECORD_NAME: &str = "io.confluent.kafka.serializers.subject.TopicRecordNameStrategy";
const DEFAULT_CONTEXT: &str = "default";
const CONTEXT_BYTES_MAX: usize = 255;

/// How the subject of a record's schema is named.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum SubjectNameStrategy {
    /// `TOPIC-key` or `TOPIC-value`.
    TopicName,
    /// The full name of the schema's record.
    RecordName,
    /// `TOPIC-` and the full name of the schema's record.
    TopicRecordName,
}

/// What a topic validates: its keys, its values, or both.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct SchemaValidation {
    /// `None` if keys are not validated.
    pub key: Option<SubjectNameStrategy>,
    /// `None` if values are not validated.
    pub value: Option<SubjectNameStrategy>,
    /// The name of the registry's context, with its leading dot. `None` is the default context.
    pub context: Option<String>,
}

impl SchemaValidation {
    /// Reads a topic's overrides. A bad value is an error even while validation is off.
    pub fn of(overrides: &BTreeMap<String, String>) -> Result<Option<SchemaValidation>, ConfigError> {
        if !KEYS.iter().any(|def| overrides.contains_key(def.name)) {
            return Ok(None);
        }
        let key = strategy(overrides, &KEY_VALIDATION, &KEY_STRATEGY)?;
        let value = strategy(overrides, &VALUE_VALIDATION, &VALUE_STRATEGY)?;
        let context = context(overrides.get(CONTEXT.name).map_or(DEFAULT_CONTEXT, String::as_str))?;
        Ok((key.is_some() || value.is_some()).then_some(SchemaValidation { key, value, context }))
    }
}

fn strategy(
    overrides: &BTreeMap<String, String>,
    switch: &ConfigDef,
    class: &ConfigDef,
) -> Result<Option<SubjectNameStrategy>, ConfigError> {
    let read = |def: &ConfigDef| parse_value(def, overrides.get(def.name).map(|text| Some(text.as_str())));
    let strategy = match read(class)? {
        Some(Value::String(class)) if class == RECORD_NAME => SubjectNameStrategy::RecordName,
        Some(Value::String(class)) if class == TOPIC_RECORD_NAME => SubjectNameStrategy::TopicRecordName,
        _ => SubjectNameStrategy::TopicName,
    };
    Ok(matches!(read(switch)?, Some(Value::Boolean(true))).then_some(strategy))
}

fn context(text: &str) -> Result<Option<String>, ConfigError> {
    let text = text.trim();
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || ['.', '_', '-'].contains(&c);
    if text.len() > CONTEXT_BYTES_MAX || !text.chars().all(is_allowed) {
        let allowed = format!(
            "Value must be {DEFAULT_CONTEXT}, or a context's name of at most {CONTEXT_BYTES_MAX} ASCII letters, digits, \
             '.', '_' and '-'"
        );
        return Err(ConfigError::invalid(CONTEXT.name, text, allowed));
    }
    let name = text.strip_prefix('.').unwrap_or(text);
    Ok((text != DEFAULT_CONTEXT && !name.is_empty()).then(|| format!(".{name}")))
}

/// The definition of one of these keys.
pub fn find(name: &str) -> Option<&'static ConfigDef> {
    KEYS.iter().find(|def| def.name == name)
}

/// The text that DescribeConfigs has for one of these keys.
pub(super) fn documentation(name: &str) -> Option<&'static str> {
    let texts = [
        (KEY_VALIDATION.name, "Whether the broker rejects keys whose schema is not registered under the subject."),
        (VALUE_VALIDATION.name, "Whether the broker rejects values whose schema is not registered under the subject."),
        (KEY_STRATEGY.name, "How the subject is named under which the schema of a key must be registered."),
        (VALUE_STRATEGY.name, "How the subject is named under which the schema of a value must be registered."),
        (CONTEXT.name, "The context of the schema registry in which the broker looks for subjects and schema ids."),
    ];
    texts.into_iter().find(|(key, _)| *key == name).map(|(_, text)| text)
}

pub(super) const fn key(name: &'static str, ty: Type, default: &'static str) -> ConfigDef {
    ConfigDef {
        name,
        scope: Scope::Topic,
        ty,
        default: Default::Text(default),
        validator: Validator::Any,
        valid_values: "",
        importance: Importance::Medium,
        dynamic: DynamicMode::ClusterWide,
        synonyms: &[],
        internal: true,
        position: 0,
    }
}

const fn strategy_key(name: &'static str) -> ConfigDef {
    ConfigDef {
        validator: Validator::OneOf(&[TOPIC_NAME, RECORD_NAME, TOPIC_RECORD_NAME]),
        valid_values: "[TopicNameStrategy, RecordNameStrategy, TopicRecordNameStrategy] of that package",
        ..key(name, Type::String, TOPIC_NAME)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(pairs: &[(&ConfigDef, &str)]) -> Result<Option<SchemaValidation>, ConfigError> {
        SchemaValidation::of(&pairs.iter().map(|(def, text)| (def.name.to_owned(), (*text).to_owned())).collect())
    }

    #[test]
    fn a_strategy_or_a_context_alone_validates_nothing() {
        assert_eq!(of(&[(&VALUE_STRATEGY, RECORD_NAME), (&CONTEXT, ".a"), (&KEY_VALIDATION, "false")]), Ok(None));
        assert!(of(&[(&KEY_STRATEGY, "com.example.Own")]).is_err());
        assert!(of(&[(&CONTEXT, ":.a:")]).is_err());
    }

    #[test]
    fn a_context_may_omit_its_dot() {
        for (text, context) in [("default", None), (".", None), ("", None), ("a", Some(".a")), (".a.b", Some(".a.b"))] {
            let validation = of(&[(&KEY_VALIDATION, " TRUE"), (&CONTEXT, text)]).unwrap().unwrap();
            assert_eq!(validation.context.as_deref(), context, "{text}");
            assert_eq!((validation.key, validation.value), (Some(SubjectNameStrategy::TopicName), None));
        }
    }
}
