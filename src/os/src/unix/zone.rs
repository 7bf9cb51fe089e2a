//! This machine's time zone, which the C library takes from `TZ` or `/etc/localtime`. chrono's `Local` would link one of
//! Apple's frameworks.

#[allow(unsafe_code)]
pub fn utc_offset_seconds(unix_seconds: i64) -> i32 {
    // SAFETY: zeros are a valid `tm`. The call writes only to it, and keeps no pointer. It reads the environment, which
    // nothing in the product changes.
    let offset = unsafe {
        let mut local: libc::tm = std::mem::zeroed();
        if libc::localtime_r(&raw const unix_seconds, &raw mut local).is_null() { 0 } else { local.tm_gmtoff }
    };
    i32::try_from(offset).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::process::Command;

    #[test]
    fn the_offset_follows_tz_and_the_season() {
        const ZONE: &str = "CET-1CEST,M3.5.0,M10.5.0/3";
        if std::env::var("TZ").as_deref() == Ok(ZONE) {
            let (january, july) = (1_768_000_000, 1_783_000_000);
            assert_eq!([january, july, i64::MAX].map(utc_offset_seconds), [3600, 7200, 0]);
            return;
        }
        // The environment of a process with threads must not be changed, so the test runs again in a new one.
        let mut again = Command::new(std::env::current_exe().unwrap());
        let output = again.arg("the_offset_follows_tz_and_the_season").env("TZ", ZONE).output().unwrap();
        let said = String::from_utf8_lossy(&output.stdout);
        assert!(said.contains("ok. 1 passed"), "{said}");
    }
}
