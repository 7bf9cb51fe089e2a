//! This machine's time zone. `TZ` overrides it, except on Windows.

/// Returns how many seconds local time is ahead of UTC at a moment; 0 for a moment that the system has no date for.
pub fn utc_offset_seconds(unix_seconds: i64) -> i32 {
    crate::system::zone::utc_offset_seconds(unix_seconds)
}
