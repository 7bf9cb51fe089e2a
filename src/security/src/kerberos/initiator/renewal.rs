//! When a ticket is replaced, and when a request that has failed is repeated.

use super::credential::Credential;
use crate::{Keys, Result};
use ottla_base::clock::Now;

/// The least time between two requests for a ticket that is still valid.
const PAUSE_MS_MIN: i64 = 1000;
/// What `sasl.kerberos.min.time.before.relogin` leaves of a ticket's life at least.
const MARGIN_MS: i64 = 5000;

/// Kafka's keys (`KerberosLogin`).
#[derive(Clone, Copy, Debug)]
pub struct Renewal {
    pub window_factor: f64,
    pub jitter: f64,
    pub relogin_ms_min: i64,
}

impl Renewal {
    pub fn new(keys: &Keys) -> Result<Renewal> {
        let share = |key| match keys.number::<f64>(key)? {
            share if share.is_finite() && share >= 0.0 => Ok(share),
            _ => Err(keys.invalid(key, "it is a share of a ticket's life, from 0 to 1")),
        };
        Ok(Renewal {
            window_factor: share("sasl.kerberos.ticket.renew.window.factor")?,
            jitter: share("sasl.kerberos.ticket.renew.jitter")?,
            relogin_ms_min: keys.number("sasl.kerberos.min.time.before.relogin")?,
        })
    }

    /// When to replace a ticket, in ms since the epoch. One that is past its window already, because there is no later
    /// one to be had, gets the same share of the time that it has left.
    pub fn refresh_at_ms(&self, ticket: &Credential, wall_ms: i64, random: u8) -> i64 {
        let share = self.window_factor + self.jitter * f64::from(random) / 256.0;
        let proposed = match after(share, ticket.start_ms, ticket.end_ms) {
            past if past <= wall_ms => after(share, wall_ms, ticket.end_ms),
            ahead => ahead,
        };
        let earliest = Some(wall_ms.saturating_add(self.relogin_ms_min)).filter(|at| *at < ticket.end_ms - MARGIN_MS);
        proposed.max(earliest.unwrap_or(0)).max(wall_ms + PAUSE_MS_MIN)
    }
}

/// The moment at which `share` of the time between two others is over.
pub fn after(share: f64, start_ms: i64, end_ms: i64) -> i64 {
    start_ms + ((end_ms - start_ms) as f64 * share.min(1.0)) as i64
}

/// Pauses that double.
#[derive(Clone, Copy, Debug, Default)]
pub struct Backoff {
    pause_ms: u64,
    /// On the monotonic clock.
    pub until_ms: u64,
}

impl Backoff {
    /// After a request that a KDC may get again soon.
    pub fn pause(&mut self, now: Now) {
        self.pause_between(100, 10_000, now);
    }

    pub fn pause_between(&mut self, first_ms: u64, longest_ms: u64, now: Now) {
        self.pause_ms = self.pause_ms.saturating_mul(2).min(longest_ms).max(first_ms);
        self.until_ms = now.mono_ms.saturating_add(self.pause_ms);
    }

    pub fn left_ms(&self, now: Now) -> u64 {
        self.until_ms.saturating_sub(now.mono_ms)
    }
}
