//! How long a broker can be sure that no other serves in place of its coordinators. The controller has not fenced it
//! in that time, and after any other change of a leader, the [new coordinator waits](crate::predecessors).
//!
//! Owner: the task that sends the broker's heartbeats.
//!
//! Invariants
//! - The lease ends before the session does at the controller. It counts from when a heartbeat was sent, and leaves a
//!   margin, because a deposed controller keeps responding until it notices.
//! - A heartbeat grants or extends the lease only when the broker has applied the metadata that the controller had at
//!   that heartbeat. So a broker that misses a change loses its lease, even if its heartbeats continue.
//! - The lease is suspended before a request that may fence the broker, which could be paused before the response.
//! - After a gap in the responses, they count only once they have continued for that margin. A node that resumes from a
//!   pause may get the first ones from its own controller, which has been deposed meanwhile.
//!
//! It is not known here whether the controller has a shorter `broker.session.timeout.ms` than the broker.

use crate::broker_lifecycle::Limits;
use ottla_base::clock::Now;

/// A heartbeat to which the controller has responded.
#[derive(Clone, Copy, Debug)]
pub struct Heartbeat {
    pub sent_ms: u64,
    pub is_fenced: bool,
    /// The metadata offset that the response depends on, or −1 if it is unknown.
    pub offset: i64,
}

/// A lease that begins, or is extended, when the broker has applied the metadata up to `offset`.
#[derive(Clone, Copy, Debug)]
struct Offer {
    offset: i64,
    until_ms: u64,
}

#[derive(Debug)]
pub struct Lease {
    duration_ms: u64,
    margin_ms: u64,
    until_ms: u64,
    offer: Option<Offer>,
    /// When the last heartbeat that got a response was sent.
    contact_ms: Option<u64>,
    /// Heartbeats that were sent before this time grant no lease.
    trusted_from_ms: u64,
    is_suspended: bool,
}

impl Lease {
    pub fn new(limits: Limits) -> Lease {
        let margin_ms = limits.session_ms / 3;
        // Only controllers need the session timeout, so a broker's may be too short for its heartbeat interval.
        let duration_ms = (limits.session_ms - margin_ms).max(limits.heartbeat_ms + limits.heartbeat_ms / 2);
        Lease {
            duration_ms,
            margin_ms,
            until_ms: 0,
            offer: None,
            contact_ms: None,
            trusted_from_ms: 0,
            is_suspended: false,
        }
    }

    /// Returns how long after a change of the metadata a broker that has not applied it can still have a lease. For the
    /// length of the margin, a deposed controller may grant one without knowing of the change.
    pub fn outlasts_change_ms(&self) -> u64 {
        self.margin_ms + self.duration_ms
    }

    /// Returns the remaining time, or 0 if the broker has no lease.
    pub fn left_ms(&self, now: Now) -> u64 {
        self.until_ms.saturating_sub(now.mono_ms)
    }

    pub fn on_heartbeat(&mut self, Heartbeat { sent_ms, is_fenced, offset }: Heartbeat, now: Now) {
        if self.contact_ms.replace(sent_ms).is_some_and(|last_ms| now.mono_ms >= last_ms + self.duration_ms) {
            self.trusted_from_ms = now.mono_ms + self.margin_ms;
        }
        if is_fenced {
            self.suspend();
        } else if !self.is_suspended && sent_ms >= self.trusted_from_ms && offset >= 0 {
            self.offer = Some(Offer { offset, until_ms: sent_ms + self.duration_ms });
        }
    }

    /// Notes the offset of the last metadata record that the broker has acted on.
    pub fn on_applied(&mut self, offset: i64) {
        if let Some(offer) = self.offer.take_if(|offer| offer.offset <= offset) {
            self.until_ms = offer.until_ms;
        }
    }

    /// Ends the lease early, because the controller may move leaderships that the broker would not learn of. The
    /// heartbeat that is in flight grants no new one.
    pub fn suspend(&mut self) {
        (self.until_ms, self.offer, self.is_suspended) = (0, None, true);
    }

    /// Lets the heartbeat that is about to be sent grant a lease. Any earlier one must have been abandoned.
    pub fn resume(&mut self) {
        self.is_suspended = false;
    }

    /// Whether the broker has no lease, and can get one only from a heartbeat that it has yet to send.
    pub fn is_suspended(&self) -> bool {
        self.is_suspended
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIMITS: Limits = Limits { registration_ms: 60_000, heartbeat_ms: 2_000, session_ms: 9_000 };

    fn at(mono_ms: u64) -> Now {
        Now::default().plus_ms(mono_ms)
    }

    /// Handles the response to a heartbeat at a broker that has applied offset 10. Returns the lease's remaining time.
    fn respond(lease: &mut Lease, sent_ms: u64, received_ms: u64, offset: i64) -> u64 {
        lease.resume();
        lease.on_heartbeat(Heartbeat { sent_ms, is_fenced: false, offset }, at(received_ms));
        lease.on_applied(10);
        lease.left_ms(at(received_ms))
    }

    /// Returns a lease that ends at 7 s.
    fn held() -> Lease {
        let mut lease = Lease::new(LIMITS);
        assert_eq!(respond(&mut lease, 1_000, 1_000, 10), 6_000, "the first lease needs no wait");
        lease
    }

    #[test]
    fn a_lease_counts_from_the_request_and_ends_before_the_session() {
        let mut lease = held();
        assert_eq!(respond(&mut lease, 3_000, 4_500, 10), 4_500);
        assert_eq!([8_999, 9_000].map(|ms| lease.left_ms(at(ms))), [1, 0]);
    }

    #[test]
    fn the_first_responses_after_a_pause_grant_no_lease() {
        let mut lease = held();
        assert_eq!(respond(&mut lease, 3_000, 20_000, 10), 0, "this response has waited in the socket");
        assert_eq!([20_000, 22_000].map(|ms| respond(&mut lease, ms, ms, 10)), [0, 0]);
        assert_eq!(respond(&mut lease, 24_000, 24_000, 10), 6_000);
    }

    #[test]
    fn a_broker_that_was_fenced_needs_the_controllers_metadata() {
        let mut lease = held();
        lease.on_heartbeat(Heartbeat { sent_ms: 2_000, is_fenced: true, offset: -1 }, at(2_000));
        assert_eq!(lease.left_ms(at(2_000)), 0);
        assert_eq!([-1, 11].map(|offset| respond(&mut lease, 3_000, 3_000, offset)), [0, 0]);
        lease.on_applied(11);
        assert_eq!(lease.left_ms(at(4_000)), 5_000);
    }

    #[test]
    fn heartbeats_do_not_extend_the_lease_of_a_broker_that_misses_a_change() {
        let mut lease = held();
        assert_eq!([3_000, 5_000, 7_000].map(|ms| respond(&mut lease, ms, ms, 11)), [4_000, 2_000, 0]);
        lease.on_applied(11);
        assert_eq!(lease.left_ms(at(8_000)), 5_000);
    }

    #[test]
    fn a_heartbeat_from_before_a_suspension_grants_no_lease() {
        let mut lease = held();
        lease.suspend();
        lease.on_heartbeat(Heartbeat { sent_ms: 2_000, is_fenced: false, offset: 10 }, at(2_000));
        lease.on_applied(10);
        assert_eq!((lease.left_ms(at(2_000)), lease.is_suspended()), (0, true));
        assert_eq!((respond(&mut lease, 3_000, 3_000, 10), lease.is_suspended()), (6_000, false));
    }

    #[test]
    fn a_lease_outlasts_the_heartbeat_interval() {
        let mut lease = Lease::new(Limits { heartbeat_ms: 10_000, ..LIMITS });
        assert_eq!([0, 10_100].map(|ms| respond(&mut lease, ms, ms, 10)), [15_000; 2]);
    }
}
