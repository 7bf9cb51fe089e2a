//! Logical types: which ones are valid, and their values as text. An invalid one is ignored, as Avro prescribes.

use chrono::{DateTime, NaiveDate, NaiveTime, SecondsFormat, Timelike};
use ottla_base::ids::Uuid;
use ottla_base::typed_time;

use super::types::{Kind, Primitive};
use crate::decimal::Decimal;
use crate::json_text::{Json, Members};
use crate::unscaled::{DIGITS_MAX, Unscaled};

const FIXED_DECIMAL_BYTES_MAX: usize = 1024;
const NANOS_PER_SECOND: i64 = 1_000_000_000;
/// Java ignores the logical type of a schema that names a class for its values.
const CLASS_PROPERTIES: [&str; 4] = ["avro.java.string", "java-class", "java-key-class", "java-element-class"];

/// A valid logical type. `Other` covers those that are displayed as their underlying type.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LogicalType {
    Decimal { scale: usize },
    Uuid,
    Date,
    Time { per_second: i64 },
    Timestamp { per_second: i64 },
    LocalTimestamp { per_second: i64 },
    Other,
}

/// What happens to a time that has more digits than its type.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ExtraDigits {
    Reject,
    Truncate,
}

/// Why a text has no bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum Unfit {
    #[error("is not a value of the type")]
    Invalid,
    #[error(
        "cannot be written: Ottla supports decimals of up to {DIGITS_MAX} digits and {DIGITS_MAX} places, and in a \
         fixed of up to {FIXED_DECIMAL_BYTES_MAX} bytes"
    )]
    BeyondLimit,
}

impl LogicalType {
    pub(super) fn of(kind: &Kind, properties: &Members) -> Option<LogicalType> {
        use Primitive::{Bytes, Int, Long, String};
        if CLASS_PROPERTIES.iter().any(|&key| properties.get(key).and_then(Json::as_str).is_some()) {
            return None;
        }
        Some(match (properties.get("logicalType")?.as_str()?, kind) {
            ("decimal", Kind::Primitive(Bytes)) => decimal(properties, f64::INFINITY)?,
            ("decimal", Kind::Fixed(size)) => decimal(properties, 2f64.log10() * (8.0 * *size as f64 - 1.0))?,
            ("uuid", Kind::Primitive(String) | Kind::Fixed(16)) => LogicalType::Uuid,
            ("date", Kind::Primitive(Int)) => LogicalType::Date,
            ("time-millis", Kind::Primitive(Int)) => LogicalType::Time { per_second: 1_000 },
            ("time-micros", Kind::Primitive(Long)) => LogicalType::Time { per_second: 1_000_000 },
            ("big-decimal", Kind::Primitive(Bytes)) | ("duration", Kind::Fixed(12)) => LogicalType::Other,
            (name, Kind::Primitive(Long)) => {
                let (name, unit) = name.rsplit_once('-')?;
                let per_second =
                    1_000 * 1_000i64.pow(["millis", "micros", "nanos"].iter().position(|&u| u == unit)? as u32);
                match name {
                    "timestamp" => LogicalType::Timestamp { per_second },
                    "local-timestamp" => LogicalType::LocalTimestamp { per_second },
                    _ => return None,
                }
            }
            _ => return None,
        })
    }

    /// Returns a date or time in ISO 8601, or `None` if the value is out of range.
    pub(crate) fn number_text(self, value: i64) -> Option<String> {
        let instant = |per_second: i64| {
            let nanos = value.rem_euclid(per_second) * (NANOS_PER_SECOND / per_second);
            DateTime::from_timestamp(value.div_euclid(per_second), nanos as u32)
        };
        match self {
            LogicalType::Date => {
                Some(DateTime::from_timestamp(value.checked_mul(86_400)?, 0)?.date_naive().to_string())
            }
            LogicalType::Time { per_second } if (0..86_400 * per_second).contains(&value) => {
                instant(per_second).map(|instant| NaiveTime::to_string(&instant.time()))
            }
            LogicalType::Timestamp { per_second } => {
                Some(instant(per_second)?.to_rfc3339_opts(SecondsFormat::AutoSi, true))
            }
            LogicalType::LocalTimestamp { per_second } => Some(format!("{:?}", instant(per_second)?.naive_utc())),
            _ => None,
        }
    }

    /// Reverses [`LogicalType::number_text`].
    pub(crate) fn number_of(self, text: &str, extra: ExtraDigits) -> Option<i64> {
        let units = |seconds: i64, nanos: u32, per_second: i64| {
            let (nanos, unit) = (i64::from(nanos), NANOS_PER_SECOND / per_second);
            let all = i128::from(seconds) * i128::from(per_second) + i128::from(nanos / unit);
            i64::try_from(all)
                .ok()
                .filter(|_| (extra == ExtraDigits::Truncate || nanos % unit == 0) && nanos < NANOS_PER_SECOND)
        };
        match self {
            LogicalType::Date => {
                Some(text.parse::<NaiveDate>().ok()?.and_time(NaiveTime::MIN).and_utc().timestamp() / 86_400)
            }
            LogicalType::Time { per_second } => {
                let time = text.parse::<NaiveTime>().ok()?;
                units(time.num_seconds_from_midnight().into(), time.nanosecond(), per_second)
            }
            LogicalType::Timestamp { per_second } => {
                let instant = typed_time::zoned(&typed_time::with_padded_year(text))?;
                units(instant.timestamp(), instant.timestamp_subsec_nanos(), per_second)
            }
            LogicalType::LocalTimestamp { per_second } => {
                let instant = typed_time::local(&typed_time::with_padded_year(text))?.and_utc();
                units(instant.timestamp(), instant.timestamp_subsec_nanos(), per_second)
            }
            _ => None,
        }
    }

    /// Reverses [`LogicalType::bytes_text`]. `size` is that of a fixed, and `properties` has a decimal's precision.
    pub(super) fn bytes_of(self, text: &str, size: Option<usize>, properties: &Members) -> Result<Vec<u8>, Unfit> {
        match self {
            LogicalType::Uuid => {
                Uuid::try_parse(text).ok().filter(|_| text.len() == 36).map(Vec::from).ok_or(Unfit::Invalid)
            }
            LogicalType::Decimal { scale } => {
                let precision = properties.get("precision").and_then(Json::as_int).unwrap_or(0) as usize;
                let fits = |number: &Decimal| number.precision_at(scale).is_some_and(|digits| digits <= precision);
                let number = Decimal::parse(text).filter(fits).ok_or(Unfit::Invalid)?;
                if scale > DIGITS_MAX || size.is_some_and(|size| size > FIXED_DECIMAL_BYTES_MAX) {
                    return Err(Unfit::BeyondLimit);
                }
                Unscaled::of(&number, scale).ok_or(Unfit::BeyondLimit)?.bytes(size).ok_or(Unfit::Invalid)
            }
            _ => Err(Unfit::Invalid),
        }
    }

    /// Returns a UUID or a decimal as text. A decimal beyond the limit becomes a note, so that the rest of its record
    /// can still be read.
    pub(crate) fn bytes_text(self, bytes: &[u8]) -> Option<String> {
        match self {
            LogicalType::Uuid => Some(Uuid::from_slice(bytes).ok()?.to_string()),
            LogicalType::Decimal { scale } if !bytes.is_empty() => Some(match Unscaled::of_bytes(bytes) {
                Some(value) if scale <= DIGITS_MAX => value.text(scale),
                _ => format!("(a decimal of more than {DIGITS_MAX} digits or places, which is not shown)"),
            }),
            _ => None,
        }
    }
}

fn decimal(properties: &Members, digits_max: f64) -> Option<LogicalType> {
    let precision = properties.get("precision")?.as_int()?;
    let scale = properties.get("scale").map_or(Some(0), Json::as_int)?;
    let is_valid = precision > 0 && f64::from(precision) <= digits_max && (0..=precision).contains(&scale);
    is_valid.then_some(LogicalType::Decimal { scale: scale as usize })
}
