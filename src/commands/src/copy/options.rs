//! What the user asks `ottla copy` to do.

use super::omission::Missing;
use super::plan::REGISTRY_TOPIC;
use chrono::Utc;
use ottla_base::typed_time;
use ottla_java::pattern::Pattern;
use std::path::PathBuf;
use std::str::FromStr;

#[derive(Clone, Debug)]
pub struct Options {
    pub bootstrap_server: String,
    pub command_config: Option<String>,
    pub schema_registry: Option<String>,
    pub topics: Vec<TopicPattern>,
    pub slice: Slice,
    pub groups: Vec<GroupPattern>,
    /// The limit for fetched bytes per second.
    pub rate: Option<u64>,
    pub masks: Vec<String>,
    pub mask_key_file: Option<PathBuf>,
    pub to: PathBuf,
    pub until: Option<Since>,
    pub grace: Option<Grace>,
    pub allow_missing: Vec<Missing>,
    /// The partitions to read in each topic. If this is empty, all are read.
    pub partitions: Vec<i32>,
    /// The masks that apply only to some topics.
    pub topic_masks: Vec<(TopicPattern, String)>,
    pub mask_all: bool,
    /// The fields that `mask_all` leaves readable.
    pub keep: Vec<String>,
    /// The names that stay in masked JSON. Without a list, frequent undeclared names fail the copy.
    pub keep_names: Option<Vec<String>>,
    pub repartition: Repartition,
    pub allow_readable: Vec<String>,
}

impl Options {
    pub(super) fn is_masked(&self) -> bool {
        self.mask_all || !self.masks.is_empty() || !self.topic_masks.is_empty()
    }

    /// Whether all subjects are copied, because a pattern such as `.*` also selects the registry's own topic. A masked
    /// copy is meant to be shared, so it has only the schemas of its topics.
    pub(super) fn selects_registry(&self) -> ottla_client::Result<bool> {
        let matches = self.topics.iter().map(|it| it.matches(REGISTRY_TOPIC));
        Ok(!self.is_masked() && matches.collect::<ottla_client::Result<Vec<_>>>()?.contains(&true))
    }
}

/// Which records of a partition are copied, unless its topic is compacted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Slice {
    All,
    Last(i64),
    Since(Since),
}

/// In which topics a record moves to the partition of its masked key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Repartition {
    /// Repartition the topics whose original keys follow a known partitioner.
    Recognized,
    Always,
    Never,
}

/// How many milliseconds past `--until` a timestamp must be to end the search for older records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Grace(pub(super) i64);

impl FromStr for Grace {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Grace, Self::Err> {
        duration_ms(text).map(Grace).ok_or("expected a duration such as 0s, 30m, 2h or 7d")
    }
}

/// A Java regular expression for entire topic names.
#[derive(Clone, Debug)]
pub struct TopicPattern {
    pub(crate) text: String,
    pub(super) pattern: Pattern,
}

impl TopicPattern {
    pub(crate) fn matches(&self, topic: &str) -> ottla_client::Result<bool> {
        self.pattern.matches(topic).map_err(|why| ottla_client::Error::kafka(why.to_string()))
    }

    /// Splits `a|b` into its parts. A pattern in which `|` may mean something else stays whole.
    pub(crate) fn alternatives(&self) -> Vec<TopicPattern> {
        let parts =
            self.text.split('|').filter(|it| !it.is_empty()).map(|it| it.parse().ok()).collect::<Option<Vec<_>>>();
        parts.filter(|it| !it.is_empty() && !self.text.contains(['(', '[', '\\'])).unwrap_or_else(|| vec![self.clone()])
    }
}

impl FromStr for TopicPattern {
    type Err = String;

    fn from_str(text: &str) -> Result<TopicPattern, String> {
        let pattern =
            Pattern::new(text).map_err(|why| format!("expected a regular expression, such as 'orders.*': {why}"))?;
        Ok(TopicPattern { text: text.to_owned(), pattern })
    }
}

/// The name of a group, or a Java regular expression for entire names. A name may have any characters, so it always
/// matches itself.
#[derive(Clone, Debug)]
pub struct GroupPattern {
    pub(super) text: String,
    pattern: Option<Pattern>,
}

impl GroupPattern {
    pub(super) fn is_name(&self) -> bool {
        self.pattern.is_none()
    }

    pub(super) fn matches(&self, group: &str) -> ottla_client::Result<bool> {
        let pattern = self.pattern.as_ref().filter(|_| group != self.text);
        let matches = pattern.map_or(Ok(group == self.text), |it| it.matches(group));
        matches.map_err(|why| ottla_client::Error::kafka(why.to_string()))
    }
}

impl From<&str> for GroupPattern {
    fn from(text: &str) -> GroupPattern {
        // A dot alone is part of a name far more often than a wildcard.
        let is_pattern = text.contains(['*', '+', '?', '|', '(', '[', '{', '\\']);
        GroupPattern { text: text.to_owned(), pattern: Pattern::new(text).ok().filter(|_| is_pattern) }
    }
}

/// A time in milliseconds since 1970. It is never negative, because ListOffsets gives such times other meanings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Since(pub(crate) i64);

impl FromStr for Since {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Since, Self::Err> {
        // As milliseconds, seconds since 1970 or an age without its unit would select every record.
        if matches!(text.parse::<i64>(), Ok(1..100_000_000_000)) {
            return Err(
                "as milliseconds since 1970, this is before 1974. Multiply seconds by 1000, or give an age its \
                        unit, as in 30m",
            );
        }
        time_ms(text, Utc::now().timestamp_millis()).map(|ms| Since(ms.max(0))).ok_or(
            "expected an age such as 90s, 30m, 2h or 7d, a time such as 2026-03-01T12:00:00Z, a date, or milliseconds \
             since 1970",
        )
    }
}

fn time_ms(text: &str, now_ms: i64) -> Option<i64> {
    if let Some(age_ms) = duration_ms(text) {
        return now_ms.checked_sub(age_ms);
    }
    // A time without a zone is in UTC, as for kafka-consumer-groups.
    number(text).or_else(|| Some(typed_time::utc_by_default(text)?.timestamp_millis()))
}

fn duration_ms(text: &str) -> Option<i64> {
    let units = [('s', 1000), ('m', 60_000), ('h', 3_600_000), ('d', 86_400_000)];
    units.into_iter().find_map(|(unit, unit_ms)| number(text.strip_suffix(unit)?)?.checked_mul(unit_ms))
}

fn number(digits: &str) -> Option<i64> {
    digits.parse().ok().filter(|number| *number >= 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_group_is_a_name_or_a_pattern() {
        let matches = |text: &str, group| GroupPattern::from(text).matches(group).unwrap();
        assert!(matches("billing.*", "billing-eu") && matches("a|b", "b") && !matches("billing.*", "old-billing"));
        assert!(matches("a+b", "a+b") && matches("open(", "open(") && !matches("my.app", "my-app"));
    }

    #[test]
    fn since_is_an_age_or_a_time() {
        for text in ["2h", "120m", "86400000", "1970-01-02", "1970-01-02 00:00", "1970-01-02T01:00:00.000+01:00"] {
            assert_eq!(time_ms(text, 26 * 3_600_000), Some(86_400_000), "{text}");
        }
        assert_eq!(time_ms("1970-01-02T01:00+01:00[Europe/Prague]", 0), Some(86_400_000));
        for text in ["", "h", "-1", "-2h", "yesterday", "9223372036854775807d"] {
            assert_eq!(time_ms(text, 0), None, "{text}");
        }
        assert_eq!("1969-12-31T23:59:59.999Z".parse(), Ok(Since(0)));
    }

    #[test]
    fn since_rejects_numbers_that_are_not_meant_as_milliseconds() {
        for text in ["30", "20260301", "1772366400"] {
            assert!(text.parse::<Since>().is_err(), "{text}");
        }
        assert_eq!(["0", "1772366400000"].map(Since::from_str), [Ok(Since(0)), Ok(Since(1_772_366_400_000))]);
    }
}
