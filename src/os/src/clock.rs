//! The clocks of `std::time` as plain numbers. On Linux, `std` takes longer to convert a reading than to get it.

use std::time::Duration;

/// Returns the time since an arbitrary origin, on the clock of [`std::time::Instant`].
#[inline]
pub fn monotonic() -> Duration {
    #[cfg(target_os = "linux")]
    {
        read(libc::CLOCK_MONOTONIC)
    }
    #[cfg(not(target_os = "linux"))]
    {
        static ORIGIN: std::sync::OnceLock<std::time::Instant> = std::sync::OnceLock::new();
        ORIGIN.get_or_init(std::time::Instant::now).elapsed()
    }
}

/// Returns the time since the Unix epoch, or zero before it.
#[inline]
pub fn since_epoch() -> Duration {
    #[cfg(target_os = "linux")]
    {
        read(libc::CLOCK_REALTIME)
    }
    #[cfg(not(target_os = "linux"))]
    {
        std::time::UNIX_EPOCH.elapsed().unwrap_or_default()
    }
}

#[cfg(target_os = "linux")]
#[allow(unsafe_code)]
#[inline]
fn read(clock: libc::clockid_t) -> Duration {
    // SAFETY: zeros are a valid `timespec`. The call writes only to it, and keeps no pointer.
    let time = unsafe {
        let mut time: libc::timespec = std::mem::zeroed();
        assert!(libc::clock_gettime(clock, &raw mut time) == 0, "cannot read the clock");
        time
    };
    u64::try_from(time.tv_sec).map_or(Duration::ZERO, |seconds| Duration::new(seconds, time.tv_nsec as u32))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::{Instant, UNIX_EPOCH};

    #[test]
    fn the_clocks_agree_with_std() {
        let (outer, start, inner) = (Instant::now(), monotonic(), Instant::now());
        let walls = [UNIX_EPOCH.elapsed().unwrap(), since_epoch(), UNIX_EPOCH.elapsed().unwrap()];
        assert!(walls.is_sorted(), "{walls:?}");
        // On Windows, `std` rounds very short times to zero.
        let margin = Duration::from_micros(1);
        let nested = [inner.elapsed(), monotonic() - start + margin, outer.elapsed() + 2 * margin];
        assert!(nested.is_sorted(), "{nested:?}");
    }
}
