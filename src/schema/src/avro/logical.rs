//! Logical types: which ones are valid, and their values as text. One that is not valid is ignored, as Avro prescribes.

use chrono::{DateTime, NaiveTime, SecondsFormat};

use super::json::{Json, Object};
use super::types::{Kind, Primitive};

const NANOS_PER_SECOND: i64 = 1_000_000_000;
/// Java ignores the logical type of a schema that names a class for its values.
const CLASS_PROPERTIES: [&str; 4] = ["avro.java.string", "java-class", "java-key-class", "java-element-class"];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Logical {
    Decimal {
        scale: usize,
    },
    Uuid,
    Date,
    Time {
        per_second: i64,
    },
    Timestamp {
        per_second: i64,
    },
    LocalTimestamp {
        per_second: i64,
    },
    /// Valid, and shown as the type that carries it.
    Other,
}

impl Logical {
    pub fn of(kind: &Kind, properties: &Object) -> Option<Logical> {
        use Primitive::{Bytes, Int, Long, String};
        if CLASS_PROPERTIES.iter().any(|&key| properties.get(key).and_then(Json::as_str).is_some()) {
            return None;
        }
        Some(match (properties.get("logicalType")?.as_str()?, kind) {
            ("decimal", Kind::Primitive(Bytes)) => decimal(properties, f64::INFINITY)?,
            ("decimal", Kind::Fixed(size)) => decimal(properties, 2f64.log10() * (8.0 * *size as f64 - 1.0))?,
            ("uuid", Kind::Primitive(String) | Kind::Fixed(16)) => Logical::Uuid,
            ("date", Kind::Primitive(Int)) => Logical::Date,
            ("time-millis", Kind::Primitive(Int)) => Logical::Time { per_second: 1_000 },
            ("time-micros", Kind::Primitive(Long)) => Logical::Time { per_second: 1_000_000 },
            ("big-decimal", Kind::Primitive(Bytes)) | ("duration", Kind::Fixed(12)) => Logical::Other,
            (name, Kind::Primitive(Long)) => {
                let (name, unit) = name.rsplit_once('-')?;
                let per_second =
                    1_000 * 1_000i64.pow(["millis", "micros", "nanos"].iter().position(|&u| u == unit)? as u32);
                match name {
                    "timestamp" => Logical::Timestamp { per_second },
                    "local-timestamp" => Logical::LocalTimestamp { per_second },
                    _ => return None,
                }
            }
            _ => return None,
        })
    }

    /// ISO 8601. `None` for a value that is out of range.
    pub fn number_text(self, value: i64) -> Option<String> {
        let instant = |per_second: i64| {
            let nanos = value.rem_euclid(per_second) * (NANOS_PER_SECOND / per_second);
            DateTime::from_timestamp(value.div_euclid(per_second), nanos as u32)
        };
        match self {
            Logical::Date => Some(DateTime::from_timestamp(value.checked_mul(86_400)?, 0)?.date_naive().to_string()),
            Logical::Time { per_second } if (0..86_400 * per_second).contains(&value) => {
                instant(per_second).map(|instant| NaiveTime::to_string(&instant.time()))
            }
            Logical::Timestamp { per_second } => {
                Some(instant(per_second)?.to_rfc3339_opts(SecondsFormat::AutoSi, true))
            }
            Logical::LocalTimestamp { per_second } => Some(format!("{:?}", instant(per_second)?.naive_utc())),
            _ => None,
        }
    }

    /// `None` for a decimal of more than 128 bits or 100 places.
    pub fn bytes_text(self, bytes: &[u8]) -> Option<String> {
        match self {
            Logical::Uuid => {
                let hex = format!("{:032x}", u128::from_be_bytes(bytes.try_into().ok()?));
                Some([&hex[..8], &hex[8..12], &hex[12..16], &hex[16..20], &hex[20..]].join("-"))
            }
            Logical::Decimal { scale: scale @ ..=100 } => {
                let (&first, rest) = bytes.split_first()?;
                let shift_in = |value: i128, &byte| Some(value.checked_mul(256)? | i128::from(byte));
                let unscaled = rest.iter().try_fold(i128::from(first as i8), shift_in)?;
                let digits = format!("{:01$}", unscaled.unsigned_abs(), scale + 1);
                let (whole, places) = digits.split_at(digits.len() - scale);
                Some([if unscaled < 0 { "-" } else { "" }, whole, if scale > 0 { "." } else { "" }, places].concat())
            }
            _ => None,
        }
    }
}

fn decimal(properties: &Object, digits_max: f64) -> Option<Logical> {
    let precision = properties.get("precision")?.as_int()?;
    let scale = properties.get("scale").map_or(Some(0), Json::as_int)?;
    let is_valid = precision > 0 && f64::from(precision) <= digits_max && (0..=precision).contains(&scale);
    is_valid.then_some(Logical::Decimal { scale: scale as usize })
}
