//! The reasons why masking fails. None of them holds a key, a value or a header's value.

use std::fmt;

use ottla_schema::rewrite::Unreadable;

use crate::doctor::text::quoted;

/// A part of a record.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Place {
    Key,
    Value,
    Header(String),
}

#[derive(Debug, PartialEq)]
pub(crate) enum MaskError {
    InvalidOption(String),
    InvalidKeep(String),
    SchemaIdHeader(String),
    ShortSecret {
        bytes: usize,
        min: usize,
    },
    Unreadable {
        place: Place,
        why: Unreadable,
        has_schema: bool,
    },
    BreaksSchema {
        place: Place,
        options: Vec<String>,
    },
    Revealed(Place),
    UnknownKeySchema,
    /// A record that may be valid, but that `--mask-all` cannot rewrite.
    Unsupported(Place, Unreadable),
    KeysMerge,
    UndeclaredNames,
    /// Holds the option as it was given.
    NoTopic(String),
    /// Holds the options as they were given.
    Unmatched {
        options: Vec<String>,
        has_wildcards: bool,
    },
}

impl MaskError {
    /// Says what to do about an error in a record of `topic`.
    pub(crate) fn advice(&self, topic: &str, has_registry: bool) -> String {
        let skip = format!("To copy {topic} without this mask, name only the other topics with --mask-in TOPICS FIELD");
        let add = |mask: &str| format!("Add --mask-in {topic} {}", quoted(mask));
        let registry = if has_registry { "" } else { "Use --schema-registry if it has a schema. " };
        match self {
            MaskError::Revealed(place) | MaskError::Unreadable { place, why: Unreadable::EmbeddedJson, .. } => {
                match place {
                    Place::Key => format!("{}, or mask the field that holds it", add(super::KEY)),
                    Place::Value => format!("Mask the field that holds it. {skip}"),
                    Place::Header(name) => add(&format!("{}{name}", super::HEADER)),
                }
            }
            MaskError::UnknownKeySchema => format!("{registry}{} to mask it as a whole. {skip}", add(super::KEY)),
            MaskError::Unreadable { why: Unreadable::NotJson(_), has_schema: false, .. } => format!("{registry}{skip}"),
            MaskError::Unsupported(..) => format!("Leave {topic} out, or copy other records of it"),
            MaskError::KeysMerge => {
                format!(
                    "Add --keep @key.FIELD for the field in which they differ, or --keep @key, or leave {topic} out"
                )
            }
            MaskError::BreaksSchema { .. } => {
                format!("Check the field for a constraint such as enum, pattern, maxLength or maximum. {skip}")
            }
            _ => format!("If only old records are like this, copy later ones. {skip}"),
        }
    }
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Place::Key => f.write_str("the key"),
            Place::Value => f.write_str("the value"),
            Place::Header(name) => write!(f, "the header '{}'", name.escape_debug()),
        }
    }
}

impl fmt::Display for MaskError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            MaskError::InvalidOption(option) => write!(
                f,
                "a mask is '{option}'; it must be a field name, a path such as customer.email, @key or @header.NAME"
            ),
            MaskError::InvalidKeep(option) => write!(
                f,
                "--keep is '{option}'; it must be a field name, a path such as order.status, @key, @value or @header.NAME"
            ),
            MaskError::Unsupported(place, why) => write!(f, "{place} cannot be masked under its schema: {why}"),
            MaskError::KeysMerge => f.write_str(
                "the masked key would equal that of a different key, which changes joins and compaction. This happens \
                 if keys differ only in a boolean, an enum or the case of a UUID, or if their times run out of \
                 replacements",
            ),
            MaskError::UndeclaredNames => f.write_str(
                "Names in the masked JSON may be fields or data. Add --keep-names as shown above, or without names to \
                 mask them all",
            ),
            MaskError::SchemaIdHeader(name) => {
                write!(f, "--mask @header.{name} is not allowed: deserializers need this header to find the schema")
            }
            MaskError::ShortSecret { bytes, min } => {
                write!(f, "the secret in --mask-key-file has {bytes} bytes; it must have at least {min}")
            }
            MaskError::Unreadable { place, why: Unreadable::NotJson(why), has_schema: false } => {
                write!(f, "{place} cannot be decoded for --mask: it has no known schema, and {why}")
            }
            MaskError::Unreadable { place, why: why @ Unreadable::EmbeddedJson, .. } => {
                write!(f, "{place} cannot be decoded for --mask: {why}, and could reveal a masked field")
            }
            MaskError::Unreadable { place, why, .. } => write!(f, "{place} cannot be decoded for --mask: {why}"),
            MaskError::UnknownKeySchema => {
                f.write_str("the key cannot be decoded for --mask: it seems to have a schema id, which is not known")
            }
            MaskError::BreaksSchema { place, options } => write!(
                f,
                "after masking {}, {place} no longer satisfies its JSON Schema, so deserializers could reject it",
                options.join(", ")
            ),
            MaskError::Revealed(place) => write!(f, "{place} would reveal a value that is masked in the same record"),
            MaskError::NoTopic(option) => write!(
                f,
                "{option} matches none of the copied topics. The pattern comes first, and must match the entire name"
            ),
            MaskError::Unmatched { options, has_wildcards } => {
                write!(f, "{} matched nothing in the copied records. ", options.join(", "))?;
                f.write_str(if *has_wildcards {
                    "Repeat the option for each field, and write a path as customer.email, without wildcards or array \
                     indexes"
                } else {
                    "Check the spelling"
                })
            }
        }
    }
}

impl std::error::Error for MaskError {}
