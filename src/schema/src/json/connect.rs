//! The types in the `{"schema": …, "payload": …}` of Kafka Connect's `JsonConverter`, including Debezium's logical
//! types, and how a value of each is replaced so that it stays within its type.
//!
//! The replacements keep these types valid:
//! - An `int8`, `int16` or `Year` stays in its range. If the usual number does not fit, it joins only the same type.
//! - A decimal keeps its precision and scale, and a time or `Interval` its unit or layout.
//! - `Bits` stay within their length, so different values can become equal.
//! - An `Enum` or `EnumSet` gets its first value, `Json` keeps its structure, and `Xml` becomes one element.
//!   For an exhaustive rewriter, the list of allowed values is a name. If that is replaced, it becomes the only value.
//! - A geometry becomes the point (0, 0) with the same `srid`, and a sparse vector keeps its indexes.

use std::collections::HashMap;
use std::ops::RangeInclusive;

use base64::prelude::{BASE64_STANDARD, Engine};

use crate::json_text::{Json, Members};
use crate::rewrite::{self, NANOS_PER_SECOND, Rewriter, SECONDS_PER_DAY, Unreadable};
use crate::unscaled::Unscaled;

/// `POINT(0 0)` as well-known binary, in base64.
const ORIGIN: &str = "AQEAAAAAAAAAAAAAAAAAAAAAAAAA";
/// The range of MySQL's `YEAR`.
const YEARS: RangeInclusive<i64> = 1901..=2155;
/// The first symbol replaces each value of an enum, so a longer one could inflate a record without bound.
const SYMBOL_BYTES_MAX: usize = 255;
/// The rewriter gets the list of symbols for each value, so a longer one could take quadratic time.
const SYMBOLS_BYTES_MAX: usize = 1024;
pub(super) const VARIABLE_SCALE_DECIMAL: &str = "io.debezium.data.VariableScaleDecimal";
/// The parameters that give a type its size. Others can repeat a field's name, its comment or its default.
const SIZE_PARAMETERS: [&str; 5] = [
    "scale",
    "length",
    "connect.decimal.precision",
    "__debezium.source.column.length",
    "__debezium.source.column.scale",
];

pub(super) enum Type {
    /// The rules for JSON without a schema apply.
    Plain,
    /// A scalar that says how to read other values, such as a scale. It stays if [`is_structural`] holds.
    Structural,
    /// The name of a database's type. It always stays.
    Keyword,
    /// In a schema, the name of a field or a type, or the list of an enum's symbols.
    Name,
    /// A schema, or the list of a struct's fields.
    Schema,
    Parameters,
    /// A part of a schema that can hold data. A scalar stays unless it is selected by its own name.
    Annotation,
    /// Its names come from the record, so they may be data.
    Struct(HashMap<String, Type>),
    /// An object of two members whose names belong to the format.
    Pair(Box<[(&'static str, Type); 2]>),
    Array(Box<Type>),
    /// An object, or an array of pairs if the keys are not strings. It holds an `Entry`.
    Map(Box<Type>),
    Entry(Box<[Type; 2]>),
    Integer(RangeInclusive<i64>),
    Float,
    /// A double, or a time as text. Either can be a word such as "Infinity".
    Unbounded,
    Bytes,
    Bits {
        length: usize,
    },
    Decimal {
        scale: i64,
    },
    VariableScaleDecimal,
    Date,
    Time {
        per_second: i64,
    },
    Timestamp {
        per_second: i64,
    },
    Interval,
    Json,
    Xml,
    Enum {
        first: String,
        allowed: String,
    },
    /// Every value gets this replacement.
    Constant(String),
    Coordinate,
}

impl Type {
    /// Returns `None` if `schema` is not one of Connect's.
    pub(super) fn parse(schema: &Json) -> Option<Type> {
        let Json::Object(members) = schema else { return None };
        if members.iter().any(|(name, _)| matches!(Type::Schema.in_schema(name), Type::Plain)) {
            return None;
        }
        let inner = |name: &str| Type::parse(members.get(name)?);
        let name = text(schema, "name").unwrap_or_default();
        let literal = match text(schema, "type")? {
            "struct" => return Type::parse_struct(name, members),
            "array" => return Some(Type::Array(Box::new(inner("items")?))),
            "map" => return Some(Type::map(inner("keys")?, inner("values")?)),
            "int8" => Type::Integer(i8::MIN.into()..=i8::MAX.into()),
            "int16" => Type::Integer(i16::MIN.into()..=i16::MAX.into()),
            "float" => Type::Float,
            "double" => Type::Unbounded,
            "bytes" => Type::Bytes,
            "int32" | "int64" | "boolean" | "string" => Type::Plain,
            _ => return None,
        };
        Some(Type::logical(name, members.get("parameters").unwrap_or(&Json::Null)).unwrap_or(literal))
    }

    fn parse_struct(name: &str, schema: &Members) -> Option<Type> {
        let Json::Array(fields) = schema.get("fields")? else { return None };
        if name == VARIABLE_SCALE_DECIMAL {
            return Some(Type::VariableScaleDecimal);
        }
        let logical = name.strip_prefix("io.debezium.data.").unwrap_or_default();
        let (is_geometry, is_sparse) = (logical.starts_with("geometry."), logical.starts_with("Sparse"));
        let field = |field| {
            let name = text(field, "field")?;
            let kind = match name {
                "wkb" if is_geometry => Type::Constant(ORIGIN.to_owned()),
                "x" | "y" if is_geometry => Type::Coordinate,
                "srid" if is_geometry => Type::Structural,
                "dimensions" if is_sparse => Type::Structural,
                "vector" if is_sparse => Type::map(Type::Structural, Type::Unbounded),
                _ => Type::parse(field)?,
            };
            Some((name.to_owned(), kind))
        };
        fields.iter().map(field).collect::<Option<_>>().map(Type::Struct)
    }

    fn logical(name: &str, parameters: &Json) -> Option<Type> {
        Some(match logical_name(name)? {
            "Decimal" => Type::Decimal { scale: text(parameters, "scale")?.parse().ok()? },
            "Date" => Type::Date,
            "Time" => Type::Time { per_second: 1000 },
            "MicroTime" => Type::Time { per_second: 1_000_000 },
            "NanoTime" => Type::Time { per_second: 1_000_000_000 },
            "Timestamp" => Type::Timestamp { per_second: 1000 },
            "MicroTimestamp" => Type::Timestamp { per_second: 1_000_000 },
            "NanoTimestamp" => Type::Timestamp { per_second: 1_000_000_000 },
            "ZonedTimestamp" => Type::Unbounded,
            "Year" => Type::Integer(YEARS),
            "Interval" => Type::Interval,
            "Bits" => Type::Bits { length: text(parameters, "length")?.parse().ok()? },
            "Json" => Type::Json,
            "Xml" => Type::Xml,
            "Enum" | "EnumSet" => {
                let allowed = text(parameters, "allowed")?;
                Type::Enum { first: first_symbol(allowed)?, allowed: allowed.to_owned() }
            }
            _ => return None,
        })
    }

    fn map(keys: Type, values: Type) -> Type {
        Type::Map(Box::new(Type::Entry(Box::new([keys, values]))))
    }

    pub(super) fn pair(members: [(&'static str, Type); 2]) -> Type {
        Type::Pair(Box::new(members))
    }

    /// Returns the type of a member of a `Schema` or of its `Parameters`. It is `Plain` if Connect writes no such member.
    pub(crate) fn in_schema(&self, name: &str) -> &Type {
        match (self, name) {
            (Type::Schema, "type" | "optional" | "version") => &Type::Structural,
            (Type::Schema, "name" | "field") => &Type::Name,
            (Type::Schema, "fields" | "items" | "keys" | "values") => &Type::Schema,
            (Type::Schema, "parameters") => &Type::Parameters,
            (Type::Schema, "default" | "doc") => &Type::Annotation,
            (Type::Schema, _) => &Type::Plain,
            (_, "allowed") => &Type::Name,
            (_, "__debezium.source.column.type") => &Type::Keyword,
            _ if SIZE_PARAMETERS.contains(&name) => &Type::Structural,
            _ => &Type::Annotation,
        }
    }

    /// Whether the rewriter gets a value in another form than the record has, or not at all.
    pub(crate) fn is_converted(&self) -> bool {
        use Type::*;
        matches!(self, Bytes | Bits { .. } | Decimal { .. } | Enum { .. } | Constant(_) | Coordinate)
            || matches!(self, Date | Time { .. } | Timestamp { .. } | Interval)
    }

    /// Returns the type of an item, if a value of this type is a JSON array.
    pub(super) fn item(&self, index: usize) -> &Type {
        match self {
            Type::Array(item) | Type::Map(item) => item,
            Type::Schema => self,
            Type::Entry(pair) => &pair[index.min(1)],
            _ => &Type::Plain,
        }
    }

    /// Replaces a selected JSON number. One that does not fit the type is replaced as if it had none.
    pub(super) fn number(&self, rewriter: &mut impl Rewriter, token: &str) -> Result<String, Unreadable> {
        let mut seconds = |value: i64, unit_nanos: i128| i64::from(rewriter.time(i128::from(value) * unit_nanos));
        let integer = match (self, token.parse::<i64>()) {
            (Type::Date, Ok(days)) => seconds(days, NANOS_PER_SECOND * i128::from(SECONDS_PER_DAY)) / SECONDS_PER_DAY,
            (&Type::Time { per_second }, Ok(value)) => {
                seconds(value, NANOS_PER_SECOND / i128::from(per_second)) % SECONDS_PER_DAY * per_second
            }
            (&Type::Timestamp { per_second }, Ok(value)) => {
                seconds(value, NANOS_PER_SECOND / i128::from(per_second)) * per_second
            }
            (Type::Integer(range), Ok(value)) if range.contains(&value) => rewriter.integer(value, range.clone()),
            (Type::Coordinate, _) => return Ok("0.0".to_owned()),
            _ if token.contains(['e', 'E']) => return self.scientific(rewriter, token).ok_or(Unreadable::OutOfRange),
            _ => return Ok(rewriter.number(token)),
        };
        Ok(integer.to_string())
    }

    fn scientific(&self, rewriter: &mut impl Rewriter, token: &str) -> Option<String> {
        if let Type::Decimal { .. } = self {
            // With `decimal.format=NUMERIC`, the spelling of a number determines its scale.
            let (digits, exponent) = token.split_once(['e', 'E'])?;
            let places = digits.split_once('.').map_or(0, |(_, places)| places.len());
            let scale = places as i64 - i64::from(exponent.parse::<i32>().ok()?);
            let unscaled = rewrite::unscaled(rewriter, &Unscaled::of_digits(digits)?, scale)?.text(0);
            return Some(format!("{unscaled}E{}", -scale));
        }
        let value = rewrite::double(rewriter, token.parse().ok().filter(|value: &f64| value.is_finite())?).ok()?;
        let max = if let Type::Float = self { f32::MAX.into() } else { f64::MAX };
        Some(format!("{:?}", value.clamp(-max, max)))
    }

    /// Returns the replacement of a JSON string, if any. The string need not be selected.
    pub(super) fn string(&self, rewriter: &mut impl Rewriter, value: &str) -> Result<Option<Vec<u8>>, Unreadable> {
        if matches!(self, Type::Bytes | Type::Bits { .. } | Type::Decimal { .. })
            && let Ok(bytes) = BASE64_STANDARD.decode(value)
        {
            return Ok(self.bytes(rewriter, &bytes)?.map(|new| BASE64_STANDARD.encode(new).into_bytes()));
        }
        match self {
            _ if value.is_empty() || !rewriter.is_selected() => rewriter.string(value.as_bytes()),
            Type::Enum { first, .. } if !rewriter.is_exhaustive() => Ok(Some(first.clone().into_bytes())),
            Type::Enum { first, allowed } if allowed.len() <= SYMBOLS_BYTES_MAX => {
                Ok(Some(rewriter.name(allowed).unwrap_or_else(|| first.clone()).into_bytes()))
            }
            Type::Constant(constant) => Ok(Some(constant.clone().into_bytes())),
            Type::Float | Type::Unbounded
                if matches!(value.trim_start_matches('-'), "NaN" | "Infinity" | "infinity") =>
            {
                Ok(None)
            }
            Type::Interval if value.bytes().all(|byte| b"0123456789-.PYMDTHS".contains(&byte)) => {
                Ok(Some(interval(rewriter, value).into_bytes()))
            }
            // The rewriter finds objects, arrays and strings by itself, and limits their nesting.
            Type::Json if !value.contains(['{', '[', '"']) => {
                super::rewrite(value.as_bytes(), rewriter).map(Some).or_else(|_| rewriter.string(value.as_bytes()))
            }
            Type::Xml => {
                Ok(rewriter.string(value.as_bytes())?.map(|new| [b"<masked>", &new[..], b"</masked>"].concat()))
            }
            _ => rewriter.utf8(value),
        }
    }

    fn bytes(&self, rewriter: &mut impl Rewriter, value: &[u8]) -> Result<Option<Vec<u8>>, Unreadable> {
        match *self {
            Type::Decimal { .. } | Type::Bits { .. } if !rewriter.is_selected() => {
                rewriter.skipped();
                Ok(None)
            }
            Type::Decimal { scale } => rewrite::decimal(rewriter, value, scale, None).map(Some),
            Type::Bits { length } => {
                let mut new = rewriter.fixed(value);
                // The bytes are little-endian.
                if let Some(last) = new.get_mut(length / 8) {
                    *last &= (1 << (length % 8)) - 1;
                }
                Ok(Some(new))
            }
            _ => rewriter.bytes(value),
        }
    }
}

/// Returns the name without its package, if it is that of a logical type of Connect or Debezium.
pub(super) fn logical_name(name: &str) -> Option<&str> {
    let packages = ["org.apache.kafka.connect.data.", "io.debezium.time.", "io.debezium.data."];
    packages.iter().find_map(|package| name.strip_prefix(package))
}

/// Whether a scalar is a type, a flag or a size. A record's schema is not validated, so anything else may be data.
pub(super) fn is_structural(value: &str) -> bool {
    matches!(value, "true" | "false" | "struct" | "array" | "map" | "string" | "bytes" | "boolean" | "float" | "double")
        || matches!(value, "int8" | "int16" | "int32" | "int64")
        || value.parse::<i32>().is_ok()
}

fn text<'a>(object: &'a Json, name: &str) -> Option<&'a str> {
    let Json::Object(members) = object else { return None };
    members.get(name)?.as_str()
}

/// A comma inside a symbol follows a backslash.
fn first_symbol(allowed: &str) -> Option<String> {
    let end = allowed.match_indices(',').map(|(at, _)| at).find(|at| !allowed[..*at].ends_with('\\'));
    Some(allowed[..end.unwrap_or(allowed.len())].replace("\\,", ",")).filter(|it| it.len() <= SYMBOL_BYTES_MAX)
}

/// Replaces each number in a period such as `P1Y2M3DT4H5M6.78S`.
fn interval(rewriter: &mut impl Rewriter, value: &str) -> String {
    let mut out = String::new();
    for part in value.split_inclusive(char::is_alphabetic) {
        let number = part.trim_end_matches(char::is_alphabetic);
        if !number.is_empty() {
            out += &rewriter.number(number);
        }
        out += &part[number.len()..];
    }
    out
}
