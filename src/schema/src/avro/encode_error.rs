//! Why a JSON value cannot be encoded as Avro, in either of the two JSON forms.

use super::logical::{LogicalType, Unfit};
use super::quoted;
use crate::{DECODED_BYTES_MAX, DEPTH_MAX, Invalid, Work};

/// The error is boxed, because each level of an encoder's recursion keeps several results on the stack.
pub(super) type Encoded<T = ()> = Result<T, Box<EncodeError>>;

/// Each `value` is an excerpt of the offending JSON. Names that the message quotes are shortened too, because every
/// failed attempt at a branch of a union builds an error.
#[derive(Debug, thiserror::Error)]
pub(super) enum EncodeError {
    // A limit is exceeded.
    #[error("values are nested more than {DEPTH_MAX} levels deep")]
    TooDeep,
    #[error("the record has more than {DECODED_BYTES_MAX} bytes")]
    TooLarge,
    #[error("encoding takes more than {} steps", Work::STEPS_MAX)]
    TooManySteps,
    #[error("{value} {}", Unfit::BeyondLimit)]
    DecimalTooLarge { value: String },
    #[error(transparent)]
    Memory(Invalid),

    // The members of an object are not the fields of its record.
    #[error("it is missing; even a field with a default must be given")]
    MissingField,
    #[error("it is missing, and has no default")]
    MissingFieldWithoutDefault,
    #[error("'{record}' has no field '{field}'")]
    UnknownField { record: String, field: String },

    // A value fits no branch of a union. `branches` has the first names.
    #[error("{value} is not a valid value of the union, which is written as {}", wrapped_forms(.branches))]
    NotWrapped { value: String, branches: Vec<String> },
    #[error("{value} does not match any of the types {}", quoted_list(.branches))]
    NoBranch { value: String, branches: Vec<String> },

    // A value does not fit its type.
    #[error("{value} is not a valid value of type {type_name}")]
    WrongType { value: String, type_name: String },
    #[error("{value} is not a valid value of type '{type_name}'")]
    UnexpectedCollection { value: String, type_name: String },
    #[error("{value} is not a valid value of type {type_name}: it has {length} bytes instead of {size}")]
    WrongSize { value: String, type_name: String, length: usize, size: usize },
    #[error(
        "{value} is not a valid value of type bytes, which are a string with one character from \\u0000 to \\u00ff for \
         each"
    )]
    NotBytes { value: String },
    #[error("{value} is too large for a float")]
    FloatOverflow { value: String },
    #[error("{value} is too large for a double")]
    DoubleOverflow { value: String },
    #[error("{value} is not a valid {}", describe(.logical))]
    InvalidLogical { value: String, logical: LogicalType },
}

impl EncodeError {
    /// Adds the field to the message. `path` has the names of the enclosing fields, the outermost first.
    pub(super) fn at(&self, path: &[&str]) -> Invalid {
        match path {
            [] => Invalid(self.to_string()),
            _ => Invalid(format!("in the field {}: {self}", quoted(&path.join(".")))),
        }
    }
}

fn wrapped_forms(branches: &[String]) -> String {
    let forms = branches.iter().map(|name| match name.as_str() {
        "null" => "null".to_owned(),
        name => format!("{{\"{name}\": ...}}"),
    });
    Vec::from_iter(forms).join(" or ")
}

fn quoted_list(names: &[String]) -> String {
    Vec::from_iter(names.iter().map(|name| format!("'{name}'"))).join(", ")
}

fn describe(logical: &LogicalType) -> String {
    let kind = match logical {
        LogicalType::Decimal { scale } => return format!("decimal of this precision with at most {scale} places"),
        LogicalType::Uuid => "UUID",
        LogicalType::Date => "date such as 2030-01-31",
        LogicalType::Time { .. } => "time of this precision such as 23:59:59.999",
        LogicalType::Timestamp { .. } => "time of this precision such as 2030-01-31T23:59:59.999Z",
        LogicalType::LocalTimestamp { .. } => "time of this precision such as 2030-01-31T23:59:59.999",
        LogicalType::Other => "value of this type",
    };
    kind.to_owned()
}
