//! The errors of reading and validating declarations.

use ottla_base::errors::ApiError;
use ottla_base::text;
use ottla_config::ConfigError;
use ottla_schema::Invalid;
use std::fmt::Display;
use std::io;
use std::path::PathBuf;
use thiserror::Error;

/// Why the declared topics, schemas and records cannot be loaded.
#[derive(Debug, Error)]
pub enum LoadError {
    #[error("the seed {} cannot be read: {source}", path.display())]
    Unreadable { path: PathBuf, source: io::Error },
    #[error("the seed {} is a directory: name the file in it, {}", path.display(), file.display())]
    Directory { path: PathBuf, file: PathBuf },
    #[error(
        "the seed cannot be read: the directory {} has no seed.yaml. If `ottla copy` wrote it, the copy is incomplete: \
         copy again into an empty directory",
        dir.display()
    )]
    NotInDirectory { dir: PathBuf },
    /// `place` is a file and a line, a command-line option, or an entry of a variable.
    #[error("{place}: {cause}")]
    Invalid { place: String, cause: Cause },
}

impl LoadError {
    pub fn at(place: &impl Display, cause: impl Into<Cause>) -> LoadError {
        LoadError::Invalid { place: place.to_string(), cause: cause.into() }
    }

    /// Adds the form of a records file, for a file that may hold something else.
    pub fn with_form_of_records(self) -> LoadError {
        match self {
            LoadError::Invalid { place, cause } => LoadError::Invalid { place, cause: Cause::NotRecords(cause.into()) },
            other => other,
        }
    }
}

/// What is wrong with a declaration. A field named `hint` is either empty or ` (did you mean …?)`.
#[derive(Debug, Error)]
pub enum Cause {
    /// A schema file or records file that the seed refers to cannot be read.
    #[error("{} cannot be read: {source}", path.display())]
    Unreadable { path: PathBuf, source: io::Error },
    #[error(transparent)]
    Syntax(#[from] SyntaxError),
    #[error(transparent)]
    Field(#[from] FieldError),
    #[error(transparent)]
    Topic(#[from] TopicError),
    #[error(transparent)]
    Schema(#[from] SchemaError),
    #[error(transparent)]
    Record(#[from] RecordError),
    #[error(
        "{0}. A records file has JSON Lines, indented objects or a list. A record looks like \
         {{\"key\": \"k\", \"value\": {{\"id\": 1}}}}, so an event belongs in its field value"
    )]
    NotRecords(Box<Cause>),
}

/// A file is not the YAML or JSON that a seed accepts. A `key` is already quoted and shortened for display.
#[derive(Debug, Error)]
pub enum SyntaxError {
    #[error("it {0}")]
    Encoding(text::Cause),
    #[error("a control character must be written as \"\\u{code:04x}\"")]
    ControlCharacter { code: u8 },
    #[error("this is not JSON: {reason}")]
    Json { reason: String },
    #[error("this is not YAML: {reason}")]
    Yaml { reason: String },
    #[error("a second document begins here, and only one is allowed")]
    SecondDocument,
    #[error("an alias cannot be used inside its own anchor")]
    RecursiveAlias,
    #[error("the aliases expand to more than {mib_max} MiB")]
    AliasesTooLarge { mib_max: usize },
    #[error("values are nested more than 100 levels deep")]
    TooDeep,
    #[error("the tag {tag:?} is not supported; text that begins with ! needs quotes, and bytes go into value_base64")]
    UnsupportedTag { tag: String },
    #[error("a value is missing")]
    MissingValue,
    #[error("a key must be text; a value that begins with {{{{ needs quotes")]
    ComplexKey,
    #[error("{key} needs a space after its colon")]
    NoSpaceAfterColon { key: String },
    #[error(
        "{key} is read as a key without a value: inside braces a comma ends a value, so put text that contains a comma \
         in quotes"
    )]
    UnquotedComma { key: String },
    #[error("the key {key} appears twice")]
    DuplicateKey { key: String },
    #[error("JSON has no number {text}: put it in quotes if it is text, or write the number as in JSON")]
    NotJsonNumber { text: String },
}

/// A mapping does not have the expected fields.
#[derive(Debug, Error)]
pub enum FieldError {
    #[error("the field {name} is not known{hint}; {parent} may have {allowed}")]
    Unknown { name: String, hint: String, parent: &'static str, allowed: String },
    #[error("the field {name} is missing")]
    Missing { name: String },
    #[error("{name} needs {needed}")]
    Needs { name: &'static str, needed: &'static str },
    #[error("{name} is given twice")]
    Duplicate { name: String },
    #[error("{name} is {value}, but must be {allowed}")]
    InvalidValue { name: String, value: String, allowed: String },
}

/// A topic cannot be created as it is declared.
#[derive(Debug, Error)]
pub enum TopicError {
    #[error("{}", .0.message.as_deref().unwrap_or_default())]
    InvalidName(ApiError),
    #[error("{name} is an internal topic, which the broker creates itself")]
    Internal { name: String },
    #[error("{name} is already declared in {other_place}")]
    Duplicate { name: String, other_place: String },
    #[error("{name} collides with {other} of {other_place}, as . and _ count as one")]
    NameCollision { name: String, other: String, other_place: String },
    #[error("{name} has another value for {setting} in {other_place}")]
    Conflict { name: String, setting: String, other_place: String },
    #[error("{name} cannot have more replicas than there are brokers: {brokers}")]
    TooFewBrokers { name: String, brokers: i16 },
    #[error(
        "record_count is {declared}, but the number of records of {name} is {found}. Restore its records files if one \
         is truncated. If you added or removed records, update or remove record_count"
    )]
    RecordCount { name: String, declared: usize, found: usize },
    #[error("--config {text} is not of the form KEY=VALUE")]
    MalformedSetting { text: String },
    #[error("{key:?} is not a topic setting{hint}")]
    UnknownSetting { key: String, hint: String },
    #[error(transparent)]
    InvalidSetting(ConfigError),
}

/// A schema cannot be registered, or a topic cannot use it.
#[derive(Debug, Error)]
pub enum SchemaError {
    #[error(
        "schemas need the schema registry: add --schema-registry PORT, or set OTTLA_SCHEMA_REGISTRY, or add \
         `schema_registry: true` to the seed"
    )]
    NoRegistry,
    #[error("a schema needs either the field schema or the field file")]
    NotOneSource,
    #[error("compatibility is {text:?}: {allowed}")]
    InvalidLevel { text: String, allowed: String },
    /// `assumed_type` is set if the schema may be invalid only because its type was guessed.
    #[error(
        "the schema of {subject} was rejected: {reason}{}",
        assumed_type.map(|it| format!(" (without the field type, it is parsed as {it})")).unwrap_or_default()
    )]
    Rejected { subject: String, reason: String, assumed_type: Option<&'static str> },
    #[error(
        "{}the subject {subject:?} must be declared earlier in the seed",
        version.map(|it| format!("version {it} of ")).unwrap_or_default()
    )]
    UnresolvedReference { subject: String, version: Option<i32> },
    #[error("the seed has no schema for the subject {subject:?}{hint}")]
    UnknownSubject { subject: String, hint: String },
    #[error("{field} needs a Protobuf schema")]
    NotProtobuf { field: String },
    #[error(transparent)]
    UnknownMessage(Invalid),
    #[error(transparent)]
    Unparsable(Invalid),
}

/// A record cannot be written to its topic. `side` is `key` or `value`.
#[derive(Debug, Error)]
pub enum RecordError {
    #[error("the field value is missing; a tombstone has `value: null`")]
    MissingValue,
    #[error("a record of a compacted topic needs a key")]
    MissingKey,
    #[error("the topic validates the schema of each {side}, and the seed has none for it")]
    MissingSchema { side: &'static str },
    #[error("the {side} does not match the schema of {subject}: {source}")]
    SchemaMismatch { side: String, subject: String, source: Invalid },
    #[error("the record takes {bytes} bytes, and max.message.bytes or segment.bytes allows {bytes_max}")]
    TooLarge { bytes: usize, bytes_max: usize },
    #[error("the records have more than {gib_max} GiB in all")]
    TotalTooLarge { gib_max: usize },
    #[error(transparent)]
    Spool(io::Error),
}
