//! Carries out the faults that `ottla-chaos` plans. `intercept` calls it with authorized requests.
//! `producers` and `consumers` have the triggers, and `attempt` has the actions that they share. `members` evicts,
//! based on the `histories` of all brokers.
//!
//! Errors, delays and closed connections become the request's fault in its tap, like those that a test sets.
//! Evictions and moves really happen, and the request then gets whatever response follows from them.
//!
//! Invariants
//! - A request is counted at most once, and gets at most one fault.
//! - Chaos leaves a request alone if a fault that the test has set may apply to it.

mod attempt;
mod consumers;
pub(crate) mod histories;
mod members;
mod producers;

pub(crate) use attempt::UnderChaos;
pub(crate) use consumers::{fetch_wait_ms, heartbeat_interval_ms};
