//! The properties of Confluent's serializers and deserializers.
//!
//! Invariant: a property that affects a record's bytes or text is either honoured or rejected. Others are ignored, as
//! Java ignores unknown properties.

use std::str::FromStr;

use ottla_client::Properties;

use super::{Part, config_error};
use crate::failure::Exception;

const PREFIX_SERIALIZER: &str = "io.confluent.kafka.serializers.schema.id.PrefixSchemaIdSerializer";
const DUAL_DESERIALIZER: &str = "io.confluent.kafka.serializers.schema.id.DualSchemaIdDeserializer";

/// Properties that are not implemented, each with the only value that is accepted because it has no effect.
const FIXED: [(&str, &str); 18] = [
    ("avro.fail.on.trailing.data", "false"),
    ("context.name.strategy", "io.confluent.kafka.serializers.context.NullContextNameStrategy"),
    ("json.indent.output", "false"),
    ("key.rule.set", ""),
    ("key.schema.id.deserializer", DUAL_DESERIALIZER),
    ("key.schema.id.serializer", PREFIX_SERIALIZER),
    ("proxy.host", ""),
    ("reference.subject.name.strategy", "io.confluent.kafka.serializers.subject.DefaultReferenceSubjectNameStrategy"),
    ("rule.actions", ""),
    ("rule.executors", ""),
    ("schema.format", ""),
    ("schema.reflection", "false"),
    ("specific.avro.reader", "false"),
    ("use.latest.with.metadata", ""),
    ("use.schema.guid", ""),
    ("value.rule.set", ""),
    ("value.schema.id.deserializer", DUAL_DESERIALIZER),
    ("value.schema.id.serializer", PREFIX_SERIALIZER),
];

/// Whether this is an unimplemented property that does not matter to a client which only reads schemas.
pub(super) fn is_for_serializers(key: &str) -> bool {
    key != "proxy.host" && FIXED.iter().any(|(fixed, _)| *fixed == key)
}

#[derive(Clone, Copy)]
pub(super) struct Settings<'a>(pub &'a Properties);

#[derive(Clone, Copy, PartialEq)]
pub(super) enum SubjectStrategy {
    Topic,
    Record,
    TopicAndRecord,
}

impl<'a> Settings<'a> {
    pub(super) fn new(properties: &'a Properties) -> Result<Settings<'a>, Exception> {
        let settings = Settings(properties);
        FIXED.iter().try_for_each(|(key, value)| settings.only(key, value))?;
        Ok(settings)
    }

    /// Returns the trimmed value, or `None` if it is missing or empty.
    pub(super) fn get(self, key: &str) -> Option<&'a str> {
        self.0.get(key).map(|value| value.trim()).filter(|value| !value.is_empty())
    }

    /// Fails unless the property is unset or has the value `allowed`.
    pub(super) fn only(self, key: &str, allowed: &str) -> Result<(), Exception> {
        match self.get(key) {
            Some(value) if value.eq_ignore_ascii_case(allowed) => Ok(()),
            Some(_) if allowed.is_empty() => Err(self.invalid(key, "it is not implemented; leave it out")),
            Some(_) => Err(self.invalid(key, &format!("only {allowed} is implemented"))),
            None => Ok(()),
        }
    }

    pub(super) fn flag(self, key: &str, default: bool) -> Result<bool, Exception> {
        let flag = self.get(key).map_or(Ok(default), |value| value.to_ascii_lowercase().parse());
        flag.map_err(|_| self.invalid(key, "Expected value to be either true or false"))
    }

    pub(super) fn number<T: FromStr>(self, key: &str) -> Result<Option<T>, Exception> {
        self.get(key).map(str::parse).transpose().map_err(|_| self.invalid(key, "Not a number of type INT"))
    }

    pub(crate) fn subject_strategy(self, part: Part) -> Result<SubjectStrategy, Exception> {
        const PACKAGE: &str = "io.confluent.kafka.serializers.subject.";
        let key = format!("{part}.subject.name.strategy");
        match self.get(&key).map(|class| class.strip_prefix(PACKAGE)) {
            None | Some(Some("TopicNameStrategy")) => Ok(SubjectStrategy::Topic),
            Some(Some("RecordNameStrategy")) => Ok(SubjectStrategy::Record),
            Some(Some("TopicRecordNameStrategy")) => Ok(SubjectStrategy::TopicAndRecord),
            _ => {
                let known =
                    format!("it must be {PACKAGE}TopicNameStrategy, RecordNameStrategy or TopicRecordNameStrategy");
                Err(self.invalid(&key, &known))
            }
        }
    }

    /// Creates an error that includes the property's value. Precondition: the value is not a secret.
    pub(super) fn invalid(self, key: &str, why: &str) -> Exception {
        let value = ottla_config::secrets::shown(key, self.get(key).unwrap_or_default());
        config_error(format!("Invalid value {value} for configuration {key}: {why}"))
    }
}
