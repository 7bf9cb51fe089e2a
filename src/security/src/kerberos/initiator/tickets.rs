//! The service ticket of each host, which all connections to that host share.
//!
//! A ticket is replaced before it expires, so that it still has time left when a KDC outage begins. It is used until
//! there is a new one. A host without a valid ticket is evicted soon after the last login has asked for it.

use super::credential::Credential;
use super::error::TicketError;
use super::renewal::Backoff;
use ottla_base::clock::Now;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// Beyond this many hosts, the least recently used one is evicted.
pub(crate) const HOSTS_MAX: usize = 4096;
const IDLE_EVICTION_MS: u64 = 60_000;
/// How long logins wait for an unresponsive KDC. It is less than `request.timeout.ms`, so that a tool reports the
/// cause.
const FETCH_TIMEOUT_MS: u64 = 20_000;

#[derive(Default)]
pub(crate) struct Tickets {
    hosts: BTreeMap<String, Host>,
}

#[derive(Default)]
struct Host {
    ticket: Option<Arc<Credential>>,
    /// When to refresh the ticket, in ms since the epoch. The other times are on the monotonic clock.
    refresh_at_ms: i64,
    last_used_ms: u64,
    /// Since when logins have been waiting.
    waiting_ms: Option<u64>,
    /// Why the last fetch has failed.
    failure: Option<TicketError>,
    backoff: Backoff,
    /// Whether the host has rejected the current ticket.
    is_rejected: bool,
    /// Whether the host has accepted a ticket since a rejected one was last replaced.
    has_accepted: bool,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Next {
    Fetch(String),
    Wait(Duration),
}

impl Tickets {
    /// Returns a valid ticket or the reason why there is none, or `None` while it is being fetched.
    pub(crate) fn ticket(&mut self, name: &str, now: Now) -> Option<Result<Arc<Credential>, TicketError>> {
        if self.hosts.len() >= HOSTS_MAX && !self.hosts.contains_key(name) {
            let oldest = self.hosts.iter().min_by_key(|(_, host)| host.last_used_ms).map(|(name, _)| name.clone());
            self.hosts.remove(&oldest.unwrap_or_default());
        }
        let host = self.hosts.entry(name.to_owned()).or_default();
        host.last_used_ms = now.mono_ms;
        if let Some(ticket) = host.valid(now) {
            return Some(Ok(Arc::clone(ticket)));
        }
        let is_overdue = now.mono_ms >= *host.waiting_ms.get_or_insert(now.mono_ms) + FETCH_TIMEOUT_MS;
        let silent = || is_overdue.then_some(TicketError::TimedOut { seconds: FETCH_TIMEOUT_MS / 1000 });
        host.failure.clone().or_else(silent).map(Err)
    }

    pub(crate) fn accepted(&mut self, name: &str) {
        if let Some(host) = self.hosts.get_mut(name) {
            host.has_accepted = true;
        }
    }

    /// Marks a rejected ticket for replacement, because the host's key may have been rotated. Returns whether that is
    /// the likely cause.
    pub(crate) fn rejected(&mut self, name: &str, ticket: &Arc<Credential>) -> bool {
        let is_current = |host: &&mut Host| host.ticket.as_ref().is_some_and(|own| Arc::ptr_eq(own, ticket));
        let Some(host) = self.hosts.get_mut(name).filter(is_current) else { return true };
        host.is_rejected = true;
        host.has_accepted
    }

    /// Chooses the next ticket to fetch. Hosts without a valid ticket come first, the least recently tried one first.
    pub(crate) fn next(&mut self, now: Now) -> Next {
        self.hosts.retain(|_, host| host.valid(now).is_some() || now.mono_ms < host.last_used_ms + IDLE_EVICTION_MS);
        let turn = |host: &Host| (host.due_in_ms(now), host.valid(now).is_some(), host.backoff.until_ms);
        match self.hosts.iter().min_by_key(|(_, host)| turn(host)) {
            Some((name, host)) if host.due_in_ms(now) == 0 => Next::Fetch(name.clone()),
            Some((_, host)) => Next::Wait(Duration::from_millis(host.due_in_ms(now))),
            None => Next::Wait(Duration::MAX),
        }
    }

    /// Stores a ticket with its refresh time, or a failure. Returns whether to log it: the failure differs from the
    /// previous one, or the host has recovered.
    pub(crate) fn store(&mut self, name: &str, fetched: Result<(Credential, i64), TicketError>, now: Now) -> bool {
        let Some(host) = self.hosts.get_mut(name) else { return false };
        let before = std::mem::replace(&mut host.failure, fetched.as_ref().err().cloned());
        if let Ok((ticket, refresh_at_ms)) = fetched {
            // The backoff keeps growing for a host that rejects every ticket.
            match std::mem::take(&mut host.is_rejected) {
                true => host.has_accepted = false,
                false => host.backoff = Backoff::default(),
            }
            host.ticket = Some(Arc::new(ticket));
            host.refresh_at_ms = refresh_at_ms;
            host.waiting_ms = None;
        }
        host.backoff.pause(now);
        before != host.failure
    }
}

impl Host {
    fn valid(&self, now: Now) -> Option<&Arc<Credential>> {
        self.ticket.as_ref().filter(|ticket| ticket.is_valid(now.wall_ms))
    }

    fn due_in_ms(&self, now: Now) -> u64 {
        let is_good = self.valid(now).is_some() && !self.is_rejected;
        let good_for_ms = if is_good { u64::try_from(self.refresh_at_ms - now.wall_ms).unwrap_or(0) } else { 0 };
        good_for_ms.max(self.backoff.left_ms(now))
    }
}
