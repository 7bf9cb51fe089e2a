//! Avro, Protobuf and JSON Schema, as a schema registry needs them: read, printed, compared, and used for records.
//!
//! Pure: no file, socket or clock. Each language is a module with a type that implements [`Language`].
//! Each also has `encode`, which makes a record of JSON text as Confluent's console producers do.
//!
//! Invariant: no text and no record causes a panic, a stack of more than 512 KiB, or more work than [`Work`] allows.

pub mod avro;

pub mod json;

pub mod protobuf;

#[cfg(test)]
mod encoding_tests;

/// Of a schema's text. With its references it may have sixteen times as much.
pub const TEXT_BYTES_MAX: usize = 1 << 20;
/// Of what stands inside each other, in a schema and in a record.
pub const DEPTH_MAX: usize = 100;
/// Of the JSON text of a decoded record.
pub const DECODED_BYTES_MAX: usize = 16 << 20;

/// A schema that another one refers to, directly or through others.
#[derive(Clone, Copy, Debug)]
pub struct Referenced<'a> {
    /// Avro's full name, Protobuf's import path, or JSON Schema's `$ref`.
    pub name: &'a str,
    /// In its stored form.
    pub text: &'a str,
}

/// Why a schema or a record is refused: a sentence that names the place and the rule.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Invalid(pub String);

/// Why a reader cannot read what a writer writes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Difference {
    /// Such as `READER_FIELD_MISSING_DEFAULT_VALUE`.
    pub rule: &'static str,
    /// The place in the schema.
    pub path: String,
    /// A sentence that names the field. It speaks of "the reader" and "the writer".
    pub text: String,
}

/// What is left for comparing two schemas. A step is about as much as comparing two fields.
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

/// A schema that is read, with all that it refers to.
pub trait Language: Sized {
    /// `references` has each name once, and each schema behind those that it refers to. Nothing is fetched.
    fn parse(text: &str, references: &[Referenced<'_>]) -> Result<Self, Invalid>;

    /// The text that a registry stores. Parsing it with the same references, and printing it, gives it again.
    fn stored(&self, normalizes: bool) -> String;

    /// Equal for two texts that a subject takes as one schema although they are stored differently: Avro with its
    /// references written out or its attributes in another order, Protobuf as text and as a descriptor.
    fn identity(&self) -> String {
        self.stored(false)
    }

    /// For the parameter `format`, such as `serialized` or `resolved`. `None` where it is the stored form.
    fn formatted(&self, _format: &str) -> Option<String> {
        None
    }

    /// Nothing if this reader can read all that `writer` writes. At most the first 100.
    fn differences(&self, writer: &Self, work: &mut Work) -> Result<Vec<Difference>, Invalid>;

    /// A record as JSON text, from the bytes behind the schema's id. For Protobuf they begin with the message's indexes.
    fn decode(&self, payload: &[u8]) -> Result<String, Invalid>;
}
