//! The values of `--to-datetime` and `--by-duration`, as milliseconds since 1970.

use chrono::{DateTime, FixedOffset, NaiveDateTime, Utc};
use ottla_config::value::iso_duration_nanos;

use crate::failure::Exception;

/// Parses `2024-01-31T12:00:00.000` like Kafka's `Utils.getDateTime`. The time is in UTC unless an offset follows.
pub(crate) fn of_datetime(text: &str) -> Result<i64, Exception> {
    let reject = |message: &str| Exception::new("java.text.ParseException", message).unchecked();
    let Some((_, time)) = text.split_once('T').filter(|(_, time)| !time.is_empty()) else {
        return Err(reject("Error parsing timestamp. It does not contain a 'T' according to ISO8601 format"));
    };
    let text = format!("{text}{}", if time.contains(['+', '-', 'Z']) { "" } else { "Z" });
    match parse(&text).map(|time| (time.timestamp(), time.timestamp_subsec_nanos())) {
        Some((seconds, millis @ ..1000)) => Ok(seconds * 1000 + i64::from(millis)),
        _ => Err(reject(&format!("Unparseable date: \"{text}\""))),
    }
}

/// Ignores what follows the offset, such as `[UTC]`, as `SimpleDateFormat.parse` does.
fn parse(text: &str) -> Option<DateTime<FixedOffset>> {
    // Java reads the digits after the point as an integer number of milliseconds. `%f` also reads an integer.
    let (_, rest) = NaiveDateTime::parse_and_remainder(text, "%Y-%m-%dT%H:%M:%S.%f").ok()?;
    let zone = Some(rest.trim_start()).filter(|zone| zone.starts_with(['+', '-', 'Z']))?;
    [zone, "+05:30", "+0530", "+05", "Z"].into_iter().find_map(|form| {
        DateTime::parse_from_str(text.get(..text.len() - zone.len() + form.len())?, "%Y-%m-%dT%H:%M:%S.%f%#z").ok()
    })
}

/// Subtracts an ISO 8601 duration, such as `PT1H`, from the current time.
pub(crate) fn ago(text: &str) -> Result<i64, Exception> {
    let millis = iso_duration_nanos(text).and_then(|nanos| i64::try_from(nanos / 1_000_000).ok());
    let time = millis.and_then(|millis| Utc::now().timestamp_millis().checked_sub(millis));
    time.ok_or_else(|| Exception::new("java.time.format.DateTimeParseException", "Text cannot be parsed to a Duration"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn datetime_is_in_utc_unless_it_has_an_offset() {
        for text in ["T00:00:01.005", "T00:00:01.5Z", "T02:00:01.005+02", "T05:30:01.005+05:30"] {
            assert_eq!(of_datetime(&format!("1970-01-01{text}")), Ok(1005), "{text}");
        }
    }

    #[test]
    fn text_after_the_offset_is_ignored() {
        for text in ["00:00:01.005Z[UTC]", "02:00:01.005+02[Africa/Cairo]", "05:30:01.005+05:30[Asia/Kolkata]"] {
            assert_eq!(of_datetime(&format!("1970-01-01T{text}")), Ok(1005), "{text}");
        }
        for text in ["00:00:01.005[UTC]", "00:00:01Z[UTC]", "00:00:01.005+x"] {
            assert!(of_datetime(&format!("1970-01-01T{text}")).is_err(), "{text}");
        }
    }
}
