//! Schedules ticket refreshes, and retries of failed requests.

use super::credential::Credential;
use crate::{Keys, Result};
use ottla_base::clock::Now;

/// The least time between two requests for a ticket that is still valid.
const PAUSE_MS_MIN: i64 = 1000;
/// `sasl.kerberos.min.time.before.relogin` is ignored if it would delay a refresh until this close to expiry.
const MARGIN_MS: i64 = 5000;

/// Kafka's ticket renewal settings (`KerberosLogin`).
#[derive(Clone, Copy, Debug)]
pub(super) struct Renewal {
    pub window_factor: f64,
    pub jitter: f64,
    pub relogin_ms_min: i64,
}

impl Renewal {
    pub(super) fn new(keys: &Keys) -> Result<Renewal> {
        let share = |key| match keys.number::<f64>(key)? {
            share if share.is_finite() && share >= 0.0 => Ok(share),
            _ => Err(keys.invalid(key, "it must be a fraction of a ticket's lifetime, from 0 to 1")),
        };
        Ok(Renewal {
            window_factor: share("sasl.kerberos.ticket.renew.window.factor")?,
            jitter: share("sasl.kerberos.ticket.renew.jitter")?,
            relogin_ms_min: keys.number("sasl.kerberos.min.time.before.relogin")?,
        })
    }

    /// Returns when to refresh a ticket, in ms since the epoch. If the ticket is already past its renewal window
    /// because no newer one is available, the window factor applies to its remaining lifetime.
    pub(crate) fn refresh_at_ms(&self, ticket: &Credential, wall_ms: i64, random: u8) -> i64 {
        let share = self.window_factor + self.jitter * f64::from(random) / 256.0;
        let proposed = match after(share, ticket.start_ms, ticket.end_ms) {
            past if past <= wall_ms => after(share, wall_ms, ticket.end_ms),
            ahead => ahead,
        };
        let earliest = Some(wall_ms.saturating_add(self.relogin_ms_min)).filter(|at| *at < ticket.end_ms - MARGIN_MS);
        proposed.max(earliest.unwrap_or(0)).max(wall_ms + PAUSE_MS_MIN)
    }
}

/// Returns the time at which the fraction `share` of an interval has elapsed.
pub(super) fn after(share: f64, start_ms: i64, end_ms: i64) -> i64 {
    start_ms + ((end_ms - start_ms) as f64 * share.min(1.0)) as i64
}

/// Exponential backoff.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Backoff {
    pause_ms: u64,
    /// The end of the current delay, on the monotonic clock.
    pub until_ms: u64,
}

impl Backoff {
    /// Starts a short delay, for a request that is safe to repeat soon.
    pub(super) fn pause(&mut self, now: Now) {
        self.pause_between(100, 10_000, now);
    }

    pub(crate) fn pause_between(&mut self, first_ms: u64, longest_ms: u64, now: Now) {
        self.pause_ms = self.pause_ms.saturating_mul(2).min(longest_ms).max(first_ms);
        self.until_ms = now.mono_ms.saturating_add(self.pause_ms);
    }

    pub(super) fn left_ms(&self, now: Now) -> u64 {
        self.until_ms.saturating_sub(now.mono_ms)
    }
}
