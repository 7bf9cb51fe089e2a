//! The mark of an unfinished `ottla restore`, which is the topic's `retention.bytes`. The command sets it, and the
//! controller only reads it for the audit log.

use std::ops::Range;

/// No user sets such a limit, and no cluster assigns such a producer id.
pub const MARKERS: Range<i64> = 1 << 62..(1 << 62) + (1 << 61);

/// Reads a value of `retention.bytes`.
pub fn as_marker(value: &str) -> Option<i64> {
    value.parse().ok().filter(|number| MARKERS.contains(number))
}
