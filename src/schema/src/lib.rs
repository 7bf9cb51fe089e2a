//! Avro, Protobuf and JSON Schema, as a schema registry needs them: parsing, printing, compatibility, and records.
//!
//! Pure: no file, socket or clock. Each language is a module with a type that implements [`Language`].
//! Each also has `encode`, which turns JSON text into a record as Confluent's console producers do.
//!
//! Invariant: no text and no record causes a panic, a stack of more than 512 KiB, or more work than [`Work`] allows.
//! Invariant: `encode_readable` of a decoded record gives the same data or an error, unless the record is [`Inexact`].
//! The bytes may differ where readers see no difference, as in the order of a map or the bits of a NaN.
//! Parsing, comparing, encoding and decoding reserve their memory, so in a node they may block the thread, or be denied.
//!
//! Avro and JSON Schema are parsed here, because stored texts and verdicts must be Java's, and the work bounded.
//! Protobuf text is parsed by `protox-parse`.

pub mod avro;
mod decimal;
#[cfg(test)]
mod encoding_tests;
pub mod json;
mod json_text;
mod memory;
pub mod protobuf;
pub mod rewrite;
mod unscaled;
mod zigzag;

pub use decimal::Decimal;
pub use json_text::canonical_json;
pub use memory::{DecodedText, Extent};

/// The largest text of a schema. Together with its references it may be sixteen times as large.
pub const TEXT_BYTES_MAX: usize = 1 << 20;
/// The deepest nesting in a schema and in a record.
pub(crate) const DEPTH_MAX: usize = 100;
/// The largest JSON text of a decoded record.
pub(crate) const DECODED_BYTES_MAX: usize = 16 << 20;
const DIFFERENCES_MAX: usize = 100;
/// Ends the text of a difference that only Confluent's rules find.
const HARMLESS: &str = ". The change is harmless, but Confluent's registry rejects it";

/// A schema that another one refers to, directly or through others.
#[derive(Clone, Copy, Debug)]
pub struct Referenced<'a> {
    /// Avro's full name, Protobuf's import path, or JSON Schema's `$ref`.
    pub name: &'a str,
    /// The schema in its stored form.
    pub text: &'a str,
}

/// The reason why a schema or a record is rejected. The message names the location and the rule.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Invalid(pub String);

/// Data of a record that its JSON cannot express.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Inexact {
    #[error("it has fields that its schema does not declare")]
    UnknownField,
    #[error("it has a google.protobuf.Value or NullValue that JSON cannot express")]
    DynamicValue,
    #[error("it has a string that is not UTF-8")]
    NotUtf8,
    #[error("it has a union whose branch cannot be selected in JSON")]
    Branch,
    #[error("it is an encoded null, and null in JSON is written as no bytes at all")]
    Null,
}

/// Why a reader cannot read what a writer writes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Difference {
    /// The rule's name, such as `READER_FIELD_MISSING_DEFAULT_VALUE`.
    pub rule: &'static str,
    /// The place in the schema.
    pub path: String,
    /// A sentence that names the field. It speaks of "the reader" and "the writer".
    pub text: String,
}

/// The remaining budget for comparing two schemas. A step costs about as much as comparing two fields.
#[derive(Debug)]
pub struct Work(u64);

impl Work {
    pub const STEPS_MAX: u64 = 5_000_000;

    pub fn spend(&mut self, steps: usize) -> Result<(), Invalid> {
        let too_much = || Invalid(format!("comparing the schemas takes more than {} steps", Work::STEPS_MAX));
        self.0 = self.0.checked_sub(steps as u64).ok_or_else(too_much)?;
        Ok(())
    }

    pub fn spent(&self) -> u64 {
        Work::STEPS_MAX - self.0
    }
}

impl Default for Work {
    fn default() -> Work {
        Work(Work::STEPS_MAX)
    }
}

/// A parsed schema, with its transitive references.
pub trait Language: Sized {
    /// Parses a schema. `references` must list each name once, with dependencies first. Nothing is fetched.
    fn parse(text: &str, references: &[Referenced<'_>]) -> Result<Self, Invalid>;

    /// Returns the text that a registry stores. Parsing and printing that text with the same references reproduces it.
    fn stored(&self, normalizes: bool) -> String;

    /// Returns a text that is equal for equivalent schemas with different stored forms, such as Avro with inlined
    /// references or reordered attributes, or Protobuf as text and as a descriptor.
    fn identity(&self) -> String {
        self.stored(false)
    }

    /// Returns the text for a `format` such as `serialized` or `resolved`, or `None` if that is the stored form.
    fn formatted(&self, _format: &str) -> Option<String> {
        None
    }

    /// Returns the first 100 reasons why this schema cannot read data of `writer`, or none if it can.
    fn differences(&self, writer: &Self, work: &mut Work) -> Result<Vec<Difference>, Invalid>;

    /// Decodes the bytes after the schema id to JSON text. For Protobuf they begin with the message indexes.
    fn decode(&self, payload: &[u8]) -> Result<String, Invalid>;
}

#[cfg(test)]
fn on_small_stack(test: impl FnOnce() + Send + 'static) {
    std::thread::Builder::new().stack_size(512 << 10).spawn(test).unwrap().join().unwrap();
}
