//! The reasons why masking fails. None of them holds a key, a value or a header's value.

use std::fmt;

use ottla_schema::rewrite::Unreadable;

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
    SchemaIdHeader(String),
    ShortSecret { bytes: usize, min: usize },
    Unreadable { place: Place, why: Unreadable, has_schema: bool },
    BreaksSchema { place: Place, options: Vec<String> },
    Revealed(Place),
    Unmatched(Vec<String>),
}

impl Place {
    fn advise(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Place::Key => f.write_str("Add --mask @key, or mask the field that holds it"),
            Place::Value => f.write_str("Mask the field that holds it, or leave the topic out"),
            Place::Header(name) => write!(f, "Add --mask @header.{}", name.escape_debug()),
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
                "--mask is '{option}'; it must be a field name, a path such as customer.email, @key or @header.NAME"
            ),
            MaskError::SchemaIdHeader(name) => {
                write!(f, "--mask @header.{name} is not allowed: deserializers need this header to find the schema")
            }
            MaskError::ShortSecret { bytes, min } => {
                write!(f, "the secret in --mask-key-file has {bytes} bytes; it must have at least {min}")
            }
            MaskError::Unreadable { place, why: Unreadable::NotJson(why), has_schema: false } => write!(
                f,
                "{place} cannot be decoded for --mask: it has no known schema, and {why}. \
                 Use --schema-registry if it has a schema, or leave the topic out"
            ),
            MaskError::Unreadable { place, why: why @ Unreadable::EmbeddedJson, .. } => {
                write!(f, "{place} cannot be decoded for --mask: {why}, and could reveal a masked field. ")?;
                place.advise(f)
            }
            MaskError::Unreadable { place, why, .. } => {
                write!(f, "{place} cannot be decoded for --mask: {why}. Leave the topic out, or copy later records")
            }
            MaskError::BreaksSchema { place, options } => write!(
                f,
                "after --mask {}, {place} no longer satisfies its JSON Schema, so deserializers could reject it. \
                 Check the field for a constraint such as enum, pattern, maxLength or maximum, or leave the topic out",
                options.join(", --mask ")
            ),
            MaskError::Revealed(place) => {
                write!(f, "{place} would reveal a value that is masked in the same record. ")?;
                place.advise(f)
            }
            MaskError::Unmatched(options) if options.iter().any(|option| option.contains([',', '$', '*', '['])) => {
                write!(
                    f,
                    "--mask {} matched nothing in the copied records. Repeat --mask for each field, and write a path as \
                 customer.email, without wildcards or array indexes",
                    options.join(", --mask ")
                )
            }
            MaskError::Unmatched(options) => write!(
                f,
                "--mask {} matched nothing in the copied records. Check the spelling: names are case-sensitive",
                options.join(", --mask ")
            ),
        }
    }
}

impl std::error::Error for MaskError {}
