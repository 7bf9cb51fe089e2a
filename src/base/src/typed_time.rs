//! Parses a time that a person types, or pastes from the output of Java, Python, PostgreSQL or a log.
//!
//! The form is a date, a `T` or a space, and `HH:MM`, optionally with seconds and their fraction after a point or a
//! comma. The zone is `Z`, `UTC`, `+01`, `+0100` or `+01:00`. A region after it, such as `[Europe/Prague]`, is ignored.
//! The year has at least four digits, or a sign. The parsers differ only in what a missing zone means.

use chrono::format::{Parsed, StrftimeItems, parse};
use chrono::{DateTime, FixedOffset, NaiveDate, NaiveDateTime, NaiveTime, Offset, Utc};
use std::borrow::Cow;

/// Parses a time that must have a zone.
pub fn zoned(text: &str) -> Option<DateTime<Utc>> {
    let (time, zone) = split(text)?;
    Some(time.and_local_timezone(offset(&zone)?).single()?.to_utc())
}

/// Parses a time that must not have a zone.
pub fn local(text: &str) -> Option<NaiveDateTime> {
    split(text).filter(|(_, zone)| zone.is_empty()).map(|(time, _)| time)
}

/// Parses a time that is in UTC unless it has a zone. A date alone is its midnight.
pub fn utc_by_default(text: &str) -> Option<DateTime<Utc>> {
    let midnight =
        || date(text).filter(|(_, rest)| rest.trim().is_empty()).map(|(date, _)| date.and_time(NaiveTime::MIN));
    zoned(text).or_else(|| Some(local(text).or_else(midnight)?.and_utc()))
}

/// Pads a year of three digits, which Avro's timestamps accept. Unlike a shorter one, it cannot be a day or a month.
pub fn with_padded_year(text: &str) -> Cow<'_, str> {
    if leading_digits(text) == 3 { format!("0{}", text.trim_start()).into() } else { text.into() }
}

fn leading_digits(text: &str) -> usize {
    text.trim_start().bytes().take_while(u8::is_ascii_digit).count()
}

/// Returns the date and the text after it. A space in chrono's formats matches any white space or none.
fn date(text: &str) -> Option<(NaiveDate, &str)> {
    // chrono would read `01-03-26` as a date in the year 1.
    let is_short = (1..4).contains(&leading_digits(text));
    NaiveDate::parse_and_remainder(text, "%Y -%m -%d").ok().filter(|_| !is_short)
}

/// Returns the date with the time, and the text after them.
fn split(text: &str) -> Option<(NaiveDateTime, String)> {
    let (date, rest) = date(text)?;
    let rest = rest.trim_start().strip_prefix(['T', 't']).or_else(|| rest.strip_prefix(' '))?.replacen(',', ".", 1);
    let clock = |format| NaiveTime::parse_and_remainder(&rest, format).ok();
    let (time, zone) = clock("%H :%M :%S%.f").or_else(|| clock("%H :%M"))?;
    Some((date.and_time(time), zone.trim().to_owned()))
}

fn offset(zone: &str) -> Option<FixedOffset> {
    let zone = zone.strip_suffix(']').and_then(|it| it.split_once('[')).map_or(zone, |(offset, _region)| offset);
    if zone.eq_ignore_ascii_case("UTC") {
        return Some(Utc.fix());
    }
    let mut parsed = Parsed::new();
    parse(&mut parsed, zone, StrftimeItems::new("%#z")).and_then(|()| parsed.to_fixed_offset()).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOON_MS: i64 = 1_772_366_400_000;

    #[test]
    fn a_time_is_read_as_common_programs_print_it() {
        for text in [
            "2026-03-01T12:00:00Z",
            "2026-03-01t12:00:00.0000000001z",
            "2026-03-01T12:00Z",
            "2026-03-01T12:00:00Z[UTC]",
            "2026-03-01T13:00+01:00[Europe/Prague]",
            "2026-03-01 12:00:00+00",
            "2026-03-01 17:30:00.000 +0530",
            "2026-03-01T11:00:00,000−01:00",
            " 2026-3-1 12:00:00 UTC ",
        ] {
            assert_eq!(zoned(text).map(|it| it.timestamp_millis()), Some(NOON_MS), "{text}");
            assert_eq!((utc_by_default(text), local(text)), (zoned(text), None), "{text}");
        }
    }

    #[test]
    fn a_time_without_a_zone_is_local_or_in_utc() {
        for (text, ms) in [("2026-03-01T12:00", 0), ("2026-03-01 12:00:01.5", 1500), ("2026-03-01 12:00:00,007", 7)] {
            assert_eq!(local(text).map(|it| it.and_utc().timestamp_millis()), Some(NOON_MS + ms), "{text}");
            assert_eq!((utc_by_default(text), zoned(text)), (local(text).map(|it| it.and_utc()), None), "{text}");
        }
        assert_eq!(utc_by_default("2026-03-01"), zoned("2026-03-01T00:00Z"));
        assert_eq!((zoned("2026-03-01"), local("2026-03-01")), (None, None));
    }

    #[test]
    fn what_chrono_reads_keeps_its_meaning() {
        for text in ["2016-12-31T23:59:60.5Z", "+12026-03-01T12:00:00+01 00", "-1 - 3 - 1T 1 : 2 : 3 utc"] {
            assert_eq!(zoned(text), Some(text.parse::<DateTime<FixedOffset>>().unwrap().to_utc()), "{text}");
        }
        let text = "2026-03-01 T 12:00:00 ";
        assert_eq!(local(text), Some(text.parse().unwrap()));
    }

    #[test]
    fn a_short_year_is_rejected() {
        for date in ["01-03-26", "1-3-26", " 26-03-01", "202-03-01"] {
            for time in ["", " 12:00", " 12:00Z", "T12:00:00+01:00"] {
                assert_eq!(utc_by_default(&format!("{date}{time}")), None, "{date}{time}");
            }
        }
        assert_eq!(zoned("0001-01-01T00:00Z").map(|it| it.timestamp()), Some(-62_135_596_800));
        assert_eq!([" 800-12-25", "80-12-25"].map(with_padded_year), ["0800-12-25", "80-12-25"]);
    }

    #[test]
    fn anything_else_is_rejected() {
        assert_eq!([utc_by_default(""), utc_by_default("2026-02-30"), utc_by_default("20260301")], [None; 3]);
        for time in ["", "12", "12Z", "24:00Z", "12:00:75Z", "12:00.5Z", "12:00[Asia/Tokyo]", "12:00Zx", "12:00+24:00"]
        {
            assert_eq!(utc_by_default(&format!("2026-03-01T{time}")), None, "{time}");
        }
    }
}
