//! Confluent's console tools for Avro, Protobuf and JSON Schema. Like Confluent's scripts, each is Kafka's console
//! producer with a line reader (`serializer`) or its console consumer with a formatter (`formatter`). Both ask a schema
//! registry (`registry`) and share their properties (`settings`).
//!
//! Invariant: a record is encoded with the schema whose id it carries.
//!
//! Up to draft 7 of JSON Schema, both tools check the formats `date-time`, `date`, `time`, `ipv4` and `ipv6`, and the
//! consumer prints the default of a missing property. `email` and `uri` get only a basic check.

mod credentials;
pub(super) mod formatter;
pub mod registry;
pub(super) mod serializer;
mod settings;

use ottla_record::schema_id::Side as Part;
use ottla_schema::{Invalid, Language, Referenced, Work, avro, json, protobuf};

use crate::failure::{Exception, Outcome};

const PACKAGE: &str = "io.confluent.kafka.formatter";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SchemaType {
    Avro,
    Protobuf,
    Json,
}

pub(crate) async fn produce(schema_type: SchemaType, args: Vec<String>) -> Outcome {
    let renamed = [
        ("--property", "--reader-property"),
        ("--producer-property", "--command-property"),
        ("--producer.config", "--command-config"),
        ("--broker-list", "--bootstrap-server"),
    ];
    super::producer::main(command_line(args, &renamed, "--line-reader", schema_type.class("Reader"))).await
}

pub(crate) async fn consume(schema_type: SchemaType, args: Vec<String>) -> Outcome {
    let renamed = [
        ("--property", "--formatter-property"),
        ("--consumer-property", "--command-property"),
        ("--consumer.config", "--command-config"),
    ];
    super::consumer::main(command_line(args, &renamed, "--formatter", schema_type.class("Formatter"))).await
}

/// Builds the command line for Kafka's tool, with `class` as the default of `option`. Deprecated option names are
/// replaced, because Confluent's manuals use them and Kafka's warnings would be mixed with the records.
fn command_line(mut args: Vec<String>, renamed: &[(&str, &str)], option: &str, class: String) -> Vec<String> {
    let has_name = |word: &str, name: &str| word.split('=').next() == Some(name);
    for word in &mut args {
        if let Some((old, new)) = renamed.iter().find(|(old, _)| has_name(word, old)) {
            word.replace_range(..old.len(), new);
        }
    }
    if !args.is_empty() && !args.iter().any(|word| has_name(word, option)) {
        args.splice(..0, [option.to_owned(), class]);
    }
    args
}

impl SchemaType {
    pub const ALL: [SchemaType; 3] = [SchemaType::Avro, SchemaType::Protobuf, SchemaType::Json];

    /// Returns the schema type of a Confluent class name. `role` is `Reader` or `Formatter`.
    pub(super) fn of_class(class: &str, role: &str) -> Option<SchemaType> {
        SchemaType::ALL.into_iter().find(|schema_type| schema_type.class(role) == class)
    }

    fn class(self, role: &str) -> String {
        format!("{PACKAGE}.{}Message{role}", self.pick(["Avro", "protobuf.Protobuf", "json.JsonSchema"]))
    }

    /// Returns the type's name in the registry API.
    pub fn name(self) -> &'static str {
        self.pick(["AVRO", "PROTOBUF", "JSON"])
    }

    /// Returns the type's name in Confluent's error messages.
    fn language(self) -> &'static str {
        self.pick(["Avro", "Protobuf", "JSON"])
    }

    /// Returns the exception that the Java library throws for an invalid record or schema.
    fn rejection(self, Invalid(why): Invalid) -> Exception {
        let classes = [
            "org.apache.avro.AvroTypeException",
            "com.google.protobuf.InvalidProtocolBufferException",
            "org.everit.json.schema.ValidationException",
        ];
        Exception::new(self.pick(classes), why)
    }

    fn pick(self, words: [&'static str; 3]) -> &'static str {
        words[self as usize]
    }
}

#[derive(Debug)]
pub enum Schema {
    Avro(Box<avro::Schema>),
    Protobuf(Box<protobuf::Schema>),
    Json(Box<json::Schema>),
}

impl Schema {
    fn parse(schema_type: SchemaType, text: &str, references: &[Referenced<'_>]) -> Result<Schema, Invalid> {
        Ok(match schema_type {
            SchemaType::Avro => Schema::Avro(Box::new(Language::parse(text, references)?)),
            SchemaType::Protobuf => Schema::Protobuf(Box::new(Language::parse(text, references)?)),
            SchemaType::Json => Schema::Json(Box::new(Language::parse(text, references)?)),
        })
    }

    /// Returns the first reason why this schema cannot read data that was written with `writer`, if there is one.
    fn difference(&self, writer: &Schema) -> Result<Option<String>, Invalid> {
        let work = &mut Work::default();
        let differences = match (self, writer) {
            (Schema::Avro(reader), Schema::Avro(writer)) => reader.differences(writer, work)?,
            (Schema::Protobuf(reader), Schema::Protobuf(writer)) => reader.differences(writer, work)?,
            (Schema::Json(reader), Schema::Json(writer)) => reader.differences(writer, work)?,
            _ => return Ok(Some("they are of different types".to_owned())),
        };
        Ok(differences.into_iter().next().map(|difference| difference.text))
    }
}

fn serialization_error(message: impl Into<String>) -> Exception {
    Exception::kafka("errors.SerializationException", message)
}

fn config_error(message: impl Into<String>) -> Exception {
    Exception::kafka("config.ConfigException", message)
}
