//! Replaces a date or time in text and keeps its layout, so that the application's parser still reads it.
//!
//! The fraction and the offset become zeros. So a time joins the same instant in Avro, and does not reveal its zone.
//!
//! The layouts are ISO 8601's calendar dates and times, also with a space for the `T` or with Java's region, and dates
//! such as `2026/03/01` and `01.03.2026`. `20260301` is a number, and `03/01/2026` is other text.
//!
//! A collision is likely from about 55,000 timestamps, 350 times of day with seconds, or 200 dates outside 1970 to
//! 2037.

use std::sync::LazyLock;

use chrono::{DateTime, NaiveDate, NaiveTime, Timelike};
use regex::Regex;

/// Without a `T` after them, eight digits are more likely an id.
const BASIC_DATE: &str = "%Y%m%d";
const DATES: [&str; 4] = ["%Y-%m-%d", "%Y/%m/%d", "%d.%m.%Y", BASIC_DATE];
const CLOCKS: [&str; 3] = ["%H:%M:%S", "%H:%M", "%H%M%S"];

/// What may follow the seconds: a fraction, a zone, and the region that Java's `ZonedDateTime` prints.
static TAIL: LazyLock<Regex> = LazyLock::new(|| {
    let zone = r"[Zz]|UTC|GMT|(?<sign>[+-])(?<hours>[0-9]{2})(?::?(?<minutes>[0-9]{2}))?";
    Regex::new(&format!(r"^(?:[.,](?<fraction>[0-9]+))?(?: ?(?:{zone}))?(?<region>\[[A-Za-z0-9/_+-]+\])?$"))
        .expect("the pattern is valid")
});

/// Returns `None` if `text` is not a time. `replace` maps nanoseconds since 1970 to seconds since 1970.
pub(super) fn masked(text: &str, replace: impl Fn(i128) -> u32) -> Option<String> {
    // Every layout has one of these after its first number.
    let digits = text.bytes().take_while(u8::is_ascii_digit).count();
    text.as_bytes().get(digits).filter(|next| digits > 0 && b"-/.:T".contains(next))?;
    let (nanos, layout) = parse(text)?;
    Some(DateTime::from_timestamp(replace(nanos).into(), 0)?.format(&layout).to_string())
}

/// Reads a text such as `12:34`.
pub(super) fn minute_of_day(text: &str) -> Option<u32> {
    let (time, ..) =
        Some(text).filter(|text| text.len() == 5 && text.contains(':')).and_then(|text| clock(text, "%H:%M"))?;
    Some(time.num_seconds_from_midnight() / 60)
}

/// Returns the nanoseconds since 1970, and the format for the replacement.
fn parse(text: &str) -> Option<(i128, String)> {
    let Some((day, of_date, rest)) = DATES.iter().find_map(|format| date(text, format)) else {
        return with_tail(DateTime::UNIX_EPOCH.date_naive(), clock(text, CLOCKS[0])?);
    };
    // After a date, what looks like an offset is more likely a serial number.
    let (separator, time) = match rest {
        _ if of_date == BASIC_DATE && !rest.starts_with('T') => return None,
        "" | "Z" => ("", (NaiveTime::MIN, "", rest)),
        _ => {
            let time = rest.strip_prefix(['T', 't', ' '])?;
            (&rest[..1], CLOCKS.iter().find_map(|format| clock(time, format))?)
        }
    };
    with_tail(day, time).map(|(nanos, of_time)| (nanos, [of_date, separator, &of_time].concat()))
}

fn with_tail(day: NaiveDate, (time, format, tail): (NaiveTime, &str, &str)) -> Option<(i128, String)> {
    let groups = TAIL.captures(tail)?;
    let group = |name| groups.name(name).map_or("", |it| it.as_str());
    let number = |digits: &str| digits.parse::<i128>().unwrap_or(0);
    let offset_seconds = number(group("hours")) * 3600 + number(group("minutes")) * 60;
    let local_seconds = i128::from(day.and_time(time).and_utc().timestamp());
    let seconds = if group("sign") == "-" { local_seconds + offset_seconds } else { local_seconds - offset_seconds };
    let nanos = i128::from(time.nanosecond()) + number(&format!("{:0<9.9}", group("fraction")));
    let zeroed = tail.strip_suffix(group("region"))?.replace(|it: char| it.is_ascii_digit(), "0").replace('-', "+");
    let region = if group("region").is_empty() { "" } else { "[UTC]" };
    Some((seconds * 1_000_000_000 + nanos, [format, &zeroed, region].concat()))
}

/// Printing the result again rules out short forms such as 1-2-3, which are more likely ids.
fn date<'a>(text: &'a str, format: &'a str) -> Option<(NaiveDate, &'a str, &'a str)> {
    let (date, _) = NaiveDate::parse_and_remainder(text, format).ok()?;
    Some((date, format, text.strip_prefix(&date.format(format).to_string())?))
}

fn clock<'a>(text: &'a str, format: &'a str) -> Option<(NaiveTime, &'a str, &'a str)> {
    let (time, _) = NaiveTime::parse_and_remainder(text, format).ok()?;
    Some((time, format, text.strip_prefix(&time.format(format).to_string())?))
}
