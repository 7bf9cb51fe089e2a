//! Formats numbers, times and lists of names for Ottla's own commands.

use chrono::{DateTime, SecondsFormat};
use std::fmt::Display;

pub(crate) use ottla_base::words::counted;

/// How many names are listed before the rest is summarised as a count.
const NAMES_MAX: usize = 3;

pub(crate) fn bytes(count: u64) -> String {
    bytesize::ByteSize(count).to_string()
}

/// Formats milliseconds since the Unix epoch in UTC, or as a number if they are beyond the calendar.
pub(crate) fn time(ms: i64) -> String {
    DateTime::from_timestamp_millis(ms)
        .map_or_else(|| ms.to_string(), |it| it.to_rfc3339_opts(SecondsFormat::AutoSi, true))
}

/// Formats a shortened list, as in `a, b, c and 7 more`.
pub(crate) fn some_of<T: Display>(all: &[T]) -> String {
    ottla_base::words::shortened(all, NAMES_MAX, ", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_and_names_are_short() {
        assert_eq!(
            [0, 1023, 1536, 50 << 20, u64::MAX].map(bytes),
            ["0 B", "1023 B", "1.5 KiB", "50.0 MiB", "16.0 EiB"]
        );
        assert_eq!([some_of(&[1, 2, 3]), some_of(&[1, 2, 3, 4, 5])], ["1, 2, 3", "1, 2, 3 and 2 more"]);
    }
}
