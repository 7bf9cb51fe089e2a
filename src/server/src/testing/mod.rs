//! The features for tests: injected faults, `--chaos`, the diagnoses and seeds.
//!
//! `intercept` stands between the handlers and these features. `chaos` carries out the faults of `--chaos`, [`eviction`]
//! removes a group member, and `observe` shows requests to the diagnoses. [`state`] is what they keep in the node.
//!
//! Invariant: a feature may delay, fail or change a request, but grants nothing.

pub(crate) mod chaos;
pub mod eviction;
pub(crate) mod intercept;
pub(crate) mod observe;
pub mod state;
